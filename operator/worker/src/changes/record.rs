//! Records the changes of the cluster to files, with the mounted certificate and password.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use jiff::SignedDuration;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use taffrail_changes::Recording;
use taffrail_client::{ClientUser, Connection, Connector, EtcdClient, KeepalivePings};
use taffrail_etcd_client::ClientTls;
use tokio::net::TcpStream;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::time::sleep;
use tokio_rustls::TlsConnector;

use super::status::SharedStatus;
use super::upload::local_files;
use crate::mount_paths::MountPaths;
use crate::request::StoreChanges;
use crate::run::{Stop, stop_requested};
use crate::{Reason, WorkFailure};

const DIAL_MAX: Duration = Duration::from_secs(5);
const REQUEST_MAX: Duration = Duration::from_secs(60);
/// After this time without a failure, an earlier one is no longer shown.
const RECOVERED_AFTER: Duration = Duration::from_secs(10);

/// Records until the process should stop, or until a failure.
pub async fn record(
    request: &StoreChanges,
    mount_paths: &MountPaths,
    status: &SharedStatus,
    stop: Stop,
) -> Result<(), WorkFailure> {
    let after_revision = match local_files(request)?.is_empty() {
        false => 0,
        true => tokio::select! {
            revision = status.stored_before() => revision,
            () = stop_requested(stop.clone()) => return Ok(()),
        },
    };
    let recovered = async {
        sleep(RECOVERED_AFTER).await;
        status.set_recording_error(None);
        std::future::pending().await
    };
    tokio::select! {
        never = recovered => never,
        ended = record_after(after_revision, request, mount_paths, stop) => ended,
    }
}

pub async fn record_after(
    revision: i64,
    request: &StoreChanges,
    mount_paths: &MountPaths,
    stop: Stop,
) -> Result<(), WorkFailure> {
    let failure = |error: anyhow::Error| WorkFailure::new(Reason::Failed, format!("{error:#}"));
    let recording = recording(request, revision).map_err(failure)?;
    let cluster = Arc::new(client(request, mount_paths)?);
    // On a thread of its own, neither its fsyncs nor the compression of uploads delay the other. It ends with this call.
    let (_alive, left) = oneshot::channel::<()>();
    let ended = futures::future::select(Box::pin(stop_requested(stop)), left);
    let recorder = tokio::task::spawn_blocking(move || Handle::current().block_on(recording.run(cluster, ended)));
    recorder.await.map_err(Into::into).flatten().map_err(failure)
}

fn recording(request: &StoreChanges, after_revision: i64) -> Result<Recording> {
    let interval: SignedDuration = request.interval.parse().context("invalid interval")?;
    Ok(Recording {
        dir: request.folder.clone().into(),
        // An external etcd may advertise URLs that pods cannot reach.
        all_members: request.base.is_none(),
        ends_at_doubt: request.base.is_some(),
        interval: interval.unsigned_abs(),
        after_revision,
        cluster_id: Some(u64::from_str_radix(&request.cluster_id, 16).context("invalid cluster ID")?),
    })
}

fn client(request: &StoreChanges, mount_paths: &MountPaths) -> Result<EtcdClient, WorkFailure> {
    let user = mount_paths.member_credentials(&request.cluster.url)?.user;
    let members = request
        .base
        .as_ref()
        .map_or(std::slice::from_ref(&request.cluster), |base| &base.members);
    let mount_paths = mount_paths.clone();
    let connector = Connector {
        urls: members.iter().map(|member| member.url.clone()).collect(),
        dial: Arc::new(move |url| {
            let (url, mount_paths) = (url.to_owned(), mount_paths.clone());
            Box::pin(async move { dial(&url, &mount_paths).await.map_err(io::Error::other) })
        }),
        dial_max: DIAL_MAX,
        pings: Some(KeepalivePings::QUICK),
    };
    let user = user.map(|(name, password)| ClientUser { name, password });
    Ok(EtcdClient::new(connector, user, REQUEST_MAX))
}

/// Reads the certificates for each connection, because they are renewed.
async fn dial(url: &str, mount_paths: &MountPaths) -> Result<Box<dyn Connection>> {
    let uri: http::Uri = url.parse()?;
    let (host, port) = uri.host().zip(uri.port_u16()).context("the URL lacks host or port")?;
    let host = host.trim_matches(['[', ']']);
    let stream = TcpStream::connect((host, port)).await?;
    stream.set_nodelay(true)?;
    let Some(tls) = mount_paths.member_credentials(url)?.tls else {
        return Ok(Box::new(stream));
    };
    let connector = TlsConnector::from(Arc::new(tls_config(&tls)?));
    Ok(Box::new(
        connector
            .connect(ServerName::try_from(host.to_owned())?, stream)
            .await?,
    ))
}

fn tls_config(tls: &ClientTls) -> Result<ClientConfig> {
    let certificates = |pem: &str| CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<Vec<_>, _>>();
    let mut authorities = RootCertStore::empty();
    authorities.add_parsable_certificates(certificates(&tls.authorities)?);

    let config = ClientConfig::builder().with_root_certificates(authorities);
    let mut config = if tls.is_anonymous() {
        config.with_no_client_auth()
    } else {
        config.with_client_auth_cert(
            certificates(&tls.certificate)?,
            PrivateKeyDer::from_pem_slice(tls.key.as_bytes())?,
        )?
    };
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(config)
}
