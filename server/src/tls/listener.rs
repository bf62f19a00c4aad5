//! TLS handshakes with clients and peers.

use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use rustls::ServerConfig;
use rustls::server::{Acceptor, NoServerSessionStorage};
use rustls::sign::SingleCertAndKey;
use taffrail_api::ClientCertificate;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::server::TlsStream;

use super::client_check::ClientCheck;
use super::reject::{LogQuota, Rejected};
use super::reloaded::Reloaded;
use super::{certificate, chain_check, ciphers, files, hosts};
use crate::config::{Offer, Security};

/// etcd's tlsHandshakeTimeout.
pub const HANDSHAKE_MAX: Duration = Duration::from_secs(10);

/// Does the handshakes for the client or the peer ports.
pub struct TlsListener {
    config: Arc<Reloaded<ServerConfig>>,
    endpoint: &'static str,
    /// Compares names in a peer's certificate with its address.
    check_hosts: bool,
    /// Certificates identify users.
    cert_auth: bool,
    quota: LogQuota,
}

/// A connection whose client was accepted.
pub struct TlsConnection<IO> {
    pub stream: TlsStream<IO>,
    /// Only set if client certificates identify users.
    pub certificate: Option<ClientCertificate>,
}

impl TlsListener {
    pub fn for_clients(security: &Security, offer: &Offer) -> Result<Self> {
        let listener = Self::new(security, offer, "client", &["h2", "http/1.1"]);
        listener.context("cannot serve clients with TLS")
    }

    pub fn for_peers(security: &Security, offer: &Offer) -> Result<Self> {
        // With generated certificates, there is no CA to verify peers with.
        let mut security = security.clone();
        if security.auto {
            security.authorities = None;
            security.cert_auth = false;
        }
        let listener = Self::new(&security, offer, "peer", &["h2", "http/1.1"]);
        listener.context("cannot serve peers with TLS")
    }

    fn new(security: &Security, offer: &Offer, endpoint: &'static str, protocols: &'static [&str]) -> Result<Self> {
        let (made_of, offer) = (security.clone(), offer.clone());
        let config = Reloaded::new(endpoint, files_of(security), move || {
            server_config(&made_of, &offer, protocols)
        });
        let config = config?;
        tracing::info!("starting with {endpoint} TLS");
        Ok(TlsListener {
            config,
            endpoint,
            check_hosts: !security.skip_names,
            cert_auth: security.cert_auth,
            quota: LogQuota::new(),
        })
    }

    /// Returns None if the client was rejected, which has been logged.
    pub async fn accept<IO>(&self, io: IO, remote: Option<IpAddr>, remote_text: &str) -> Option<TlsConnection<IO>>
    where
        IO: AsyncRead + AsyncWrite + Unpin,
    {
        let accepting = tokio::time::timeout(HANDSHAKE_MAX, self.handshake(io, remote));
        let accepted = accepting
            .await
            .unwrap_or_else(|_| Err(Rejected::timed_out(HANDSHAKE_MAX)));
        accepted
            .inspect_err(|rejected| rejected.log_failure(self.endpoint, remote_text, &self.quota))
            .ok()
    }

    async fn handshake<IO>(&self, io: IO, remote: Option<IpAddr>) -> Result<TlsConnection<IO>, Rejected>
    where
        IO: AsyncRead + AsyncWrite + Unpin,
    {
        let config = self.config.current().await;
        let hello = LazyConfigAcceptor::new(Acceptor::default(), io).await;
        let hello = hello.map_err(|error| Rejected::new(&error, String::new()))?;
        let server_name = hello.client_hello().server_name().unwrap_or_default().to_owned();
        let stream = chain_check::explained(hello.into_stream(config)).await;
        let stream = stream.map_err(|error| Rejected::new(&error, server_name.clone()))?;
        let leaf = stream.get_ref().1.peer_certificates().and_then(|chain| chain.first());
        if let (true, Some(leaf), Some(remote)) = (self.check_hosts, leaf, remote) {
            let fits = hosts::check(leaf, remote).await;
            fits.map_err(|error| Rejected::after_handshake(leaf, error, server_name))?;
        }
        let certificate = leaf.filter(|_| self.cert_auth).map(|leaf| ClientCertificate {
            common_name: certificate::common_name(leaf).into(),
        });
        Ok(TlsConnection { stream, certificate })
    }
}

/// Returns all files that [`server_config`] reads.
pub(super) fn files_of(security: &Security) -> Vec<PathBuf> {
    let own = security.own.iter().flat_map(|own| [&own.cert, &own.key]);
    own.chain(&security.authorities)
        .chain(&security.revoked)
        .cloned()
        .collect()
}

/// `protocols` are the ALPN protocols. Clients without ALPN are served as well.
pub(super) fn server_config(security: &Security, offer: &Offer, protocols: &[&str]) -> Result<ServerConfig> {
    let provider = ciphers::provider(offer)?;
    let own = security
        .own
        .as_ref()
        .context("KeyFile and CertFile are not presented")?;
    let own = files::certified(own, &provider)?;
    let builder = ServerConfig::builder_with_provider(provider.clone());
    let builder = builder.with_protocol_versions(&ciphers::versions(offer))?;
    let builder = if security.requires_client_certificates() {
        builder.with_client_cert_verifier(ClientCheck::new(security, &provider)?)
    } else {
        builder.with_no_client_auth()
    };
    let mut config = builder.with_cert_resolver(Arc::new(SingleCertAndKey::from(own)));
    config.alpn_protocols = protocols.iter().map(|name| name.as_bytes().to_vec()).collect();
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(config)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{AllowedNames, TlsConfig};
    use crate::tls::testing::{Authority, connect};

    fn offer() -> Offer {
        let none = crate::args::Settings::default();
        TlsConfig::new(&none).expect("valid").offer
    }

    /// Returns the result for a client from `remote` with a certificate for `hosts`.
    async fn accepted(
        security: Security,
        peers: bool,
        hosts: &[&str],
        remote: &str,
    ) -> Option<TlsConnection<tokio::io::DuplexStream>> {
        let authority = Authority::new();
        let security = authority.secure(security);
        let made = if peers {
            TlsListener::for_peers
        } else {
            TlsListener::for_clients
        };
        let listener = made(&security, &offer()).expect("a listener");
        let (ours, theirs) = tokio::io::duplex(1 << 16);
        let pair = authority.issue("root", hosts);
        let dialled = tokio::spawn(connect(theirs, authority.trusting(&pair)));
        let accepted = listener
            .accept(ours, Some(remote.parse().expect("an address")), remote)
            .await;
        dialled.abort();
        accepted
    }

    fn certificates_count() -> Security {
        Security {
            cert_auth: true,
            skip_names: true,
            ..Security::default()
        }
    }

    #[tokio::test]
    async fn a_certificate_identifies_a_user_only_if_configured() {
        let entered_with = async |cert_auth| {
            let security = Security {
                cert_auth,
                ..certificates_count()
            };
            accepted(security, false, &[], "192.0.2.1")
                .await
                .expect("let in")
                .certificate
        };
        let root = ClientCertificate {
            common_name: "root".into(),
        };
        assert_eq!(entered_with(true).await, Some(root));
        assert_eq!(entered_with(false).await, None);
    }

    #[tokio::test]
    async fn a_certificate_without_an_allowed_name_is_rejected() {
        let named = |name: &str| Security {
            allowed: AllowedNames::CommonNames(vec![name.to_owned()]),
            ..certificates_count()
        };
        assert!(accepted(named("root"), false, &[], "192.0.2.1").await.is_some());
        assert!(accepted(named("other"), false, &[], "192.0.2.1").await.is_none());
    }

    #[tokio::test]
    async fn the_address_of_a_peer_must_match_its_certificate() {
        let strict = || Security {
            skip_names: false,
            ..certificates_count()
        };
        assert!(accepted(strict(), true, &["192.0.2.1"], "192.0.2.1").await.is_some());
        assert!(accepted(strict(), true, &["192.0.2.1"], "192.0.2.2").await.is_none());
        assert!(
            accepted(certificates_count(), true, &["192.0.2.1"], "192.0.2.2")
                .await
                .is_some()
        );
    }
}
