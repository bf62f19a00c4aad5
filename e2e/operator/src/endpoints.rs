//! Addresses and certificates for clients, kept up to date while members and certificates are replaced.

use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::Api;
use kube::api::ListParams;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::ring;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme};
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::{Cluster, Namespace, wait};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The latest value of a background task, which ends when the last clone is dropped.
#[derive(Clone)]
pub struct Latest<T> {
    value: watch::Receiver<T>,
    _task: Arc<JoinSet<()>>,
}

impl<T: Clone> Latest<T> {
    fn new<F: Future<Output = ()> + Send + 'static>(first: T, update: impl FnOnce(watch::Sender<T>) -> F) -> Self {
        let (sender, value) = watch::channel(first);
        let mut task = JoinSet::new();
        task.spawn(update(sender));
        let _task = Arc::new(task);
        Self { value, _task }
    }

    pub fn get(&self) -> T {
        self.value.borrow().clone()
    }
}

/// Returns the addresses of the pods that a label selector finds, once there are any. While the API server does not
/// answer, they stay as they are.
pub async fn pod_addresses(namespace: &Namespace, selector: &str, port: u16) -> Latest<Vec<String>> {
    namespace.kubernetes.require_pod_network().await;
    let (pods, params) = (namespace.api::<Pod>(), ListParams::default().labels(selector));
    let list = async move || {
        let pods = pods.list(&params).await.ok()?;
        let ips = pods.into_iter().filter_map(|pod| pod.status?.pod_ip);
        Some(ips.map(|ip| format!("{ip}:{port}")).collect::<Vec<_>>())
    };
    let first = wait::until("a pod has an address", async || {
        list().await.filter(|found| !found.is_empty())
    })
    .await;
    Latest::new(first, |latest| async move {
        loop {
            list().await.map(|addresses| latest.send_replace(addresses));
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    })
}

/// Returns how clients of a cluster use TLS, according to its client Secret. None is plain HTTP.
pub async fn client_tls(cluster: &Cluster) -> Latest<Option<Arc<ClientConfig>>> {
    let (secrets, name) = (cluster.namespace.api::<Secret>(), format!("{}-client", cluster.name));
    let names = server_names(&cluster.name, cluster.namespace.name());
    let first = secrets.get_opt(&name).await.ok().flatten();
    let config = first.as_ref().and_then(|secret| tls_config(secret, &names));
    Latest::new(config, |latest| follow(secrets, name, names, first, latest))
}

async fn follow(
    secrets: Api<Secret>,
    name: String,
    names: [ServerName<'static>; 2],
    mut last: Option<Secret>,
    latest: watch::Sender<Option<Arc<ClientConfig>>>,
) {
    loop {
        let secret = secrets.get_opt(&name).await.ok().flatten();
        if secret.is_some() && secret != last {
            latest.send_replace(secret.as_ref().and_then(|secret| tls_config(secret, &names)));
            last = secret;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns names that every member's certificate must contain: that of the Service, and that of a member.
fn server_names(cluster: &str, namespace: &str) -> [ServerName<'static>; 2] {
    [format!("{cluster}-client"), format!("any.{cluster}-peers")].map(|host| {
        let name = format!("{host}.{namespace}.svc");
        ServerName::try_from(name).expect("the name is valid")
    })
}

/// Returns None if the Secret has no certificates.
fn tls_config(secret: &Secret, names: &[ServerName<'static>; 2]) -> Option<Arc<ClientConfig>> {
    let data = secret.data.as_ref()?;
    let certificates = |key: &str| {
        CertificateDer::pem_slice_iter(&data.get(key)?.0)
            .collect::<Result<Vec<_>, _>>()
            .ok()
    };
    let (authorities, chain) = (certificates("ca.crt")?, certificates("tls.crt")?);
    let key = PrivateKeyDer::from_pem_slice(&data.get("tls.key")?.0).ok()?;
    let provider = Arc::new(ring::default_provider());
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(authorities);
    let verifier = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider.clone());
    let verifier = Arc::new(NameVerifier {
        verifier: verifier.build().ok()?,
        names: names.clone(),
    });
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .ok()?;
    let config = config.dangerous().with_custom_certificate_verifier(verifier);
    let mut config = config.with_client_auth_cert(chain, key).ok()?;
    config.alpn_protocols = vec![b"h2".to_vec()];
    Some(Arc::new(config))
}

/// Clients connect to the addresses of pods, which certificates do not contain. So this verifies names instead.
#[derive(Debug)]
struct NameVerifier {
    verifier: Arc<WebPkiServerVerifier>,
    names: [ServerName<'static>; 2],
}

impl ServerCertVerifier for NameVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        for name in &self.names {
            self.verifier
                .verify_server_cert(certificate, intermediates, name, ocsp, now)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.verifier.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.verifier.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.verifier.supported_verify_schemes()
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::ByteString;
    use taffrail_e2e::certificates::Authority;

    use super::*;

    #[test]
    fn a_secret_without_certificates_means_plain_http() {
        let authority = Authority::new("test");
        let pair = authority.issue("app", &[]);
        let files = [
            ("ca.crt", authority.pem()),
            ("tls.crt", pair.cert),
            ("tls.key", pair.key),
        ];
        let secret = |count: usize| Secret {
            data: Some(
                files
                    .iter()
                    .take(count)
                    .map(|(key, pem)| ((*key).into(), ByteString(pem.clone().into())))
                    .collect(),
            ),
            ..Secret::default()
        };
        let config = |count| tls_config(&secret(count), &server_names("a", "n"));
        assert!(config(0).is_none() && config(2).is_none() && config(3).is_some());
    }
}
