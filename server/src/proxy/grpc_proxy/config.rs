//! Validates the flags and converts them to settings.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use taffrail_client::KeepalivePings;

use super::args::Start;
use crate::bootstrap::srv::{SrvEndpoint, resolve};
use crate::config::{Address, KeyPair, ListenEndpoint, Offer, Security, Url, pair};
use crate::etcd_client::EtcdClientConfig;
use crate::proxy::split;
use crate::tls;

/// etcd's dial timeout of the proxy.
const DIAL_MAX: Duration = Duration::from_secs(5);
/// Timeout for the proxy's own requests.
const REQUEST_MAX: Duration = Duration::from_secs(5);

/// Checks the flags with etcd's error texts (checkArgs).
pub fn check(start: &Start) -> Result<()> {
    let (prefix, ttl) = (&start.resolver_prefix, start.resolver_ttl);
    ensure!(prefix.is_empty() || ttl >= 1, "invalid resolver-ttl {ttl}");
    ensure!(!prefix.is_empty() || ttl <= 0, "invalid resolver-prefix {prefix:?}");
    let url = &start.advertise_client_url;
    ensure!(
        prefix.is_empty() || !url.is_empty(),
        "invalid advertise-client-url {url:?}"
    );
    ensure!(
        !start.auto_tls || start.self_signed_cert_validity > 0,
        "selfSignedCertValidity is invalid,it should be greater than 0"
    );
    offer(start).map(drop)
}

fn offer(start: &Start) -> Result<Offer> {
    Offer::new(
        &start.tls_min_version,
        &start.tls_max_version,
        start.listen_cipher_suites.clone(),
    )
}

fn file(path: &str) -> Option<PathBuf> {
    (!path.is_empty()).then(|| path.into())
}

fn key_pair(cert: &str, key: &str) -> Result<Option<KeyPair>> {
    pair("KeyFile and CertFile must both be present", file(cert), file(key))
}

/// Returns the settings for connections to the members.
pub async fn upstream(start: &Start) -> Result<EtcdClientConfig> {
    let security = Security {
        dialling: key_pair(&start.cert, &start.key)?,
        authorities: file(&start.cacert),
        auto: start.insecure_skip_tls_verify,
        ..Security::default()
    };
    if let Some(client_pair) = &security.dialling {
        tls::check_no_common_name(&client_pair.cert)?;
    }
    if security.auto {
        tracing::warn!("--insecure-skip-tls-verify is set: members are not verified; for tests only");
    }
    let uses_tls = security.dialling.is_some() || security.authorities.is_some() || security.auto;
    let pings = (!start.dial_keepalive_time.is_zero()).then_some(KeepalivePings {
        interval: start.dial_keepalive_time,
        timeout: start.dial_keepalive_timeout,
        while_idle: start.permit_without_stream,
    });
    let found = start.proxy.discover(&start.cacert).await?;
    Ok(EtcdClientConfig {
        endpoints: match found.is_empty() {
            true => start.proxy.endpoints.clone(),
            false => found.iter().map(SrvEndpoint::url).collect(),
        },
        security: uses_tls.then_some(security),
        offer: Offer::anything(),
        user: None,
        dial_max: DIAL_MAX,
        request_max: REQUEST_MAX,
        pings,
    })
}

/// Returns the TLS settings of the proxy's own ports. None means plain text.
pub fn listener(start: &Start) -> Result<Option<tls::TlsListener>> {
    let security = Security {
        own: key_pair(&start.cert_file, &start.key_file)?,
        authorities: file(&start.trusted_ca_file),
        revoked: file(&start.client_crl_file),
        skip_names: true,
        ..Security::default()
    };
    let auto = start.auto_tls && security.own.is_none() && security.authorities.is_none();
    if !auto && security.own.is_none() && security.authorities.is_none() {
        return Ok(None);
    }
    let security = Security { auto, ..security };
    let (host, _) = listen(&start.proxy.listen_addr)?;
    let folder = start.data_dir.join("fixtures").join("proxy");
    let security = tls::with_certificate(&security, &folder, &[host.to_owned()], start.self_signed_cert_validity)?;
    tls::TlsListener::for_clients(&security, &offer(start)?).map(Some)
}

/// Without a host, the proxy listens on all addresses.
fn listen(address: &str) -> Result<(&str, u16)> {
    let (host, port) = split(address)?;
    Ok((if host.is_empty() { "0.0.0.0" } else { host }, port))
}

/// Returns the endpoint for clients.
pub fn endpoint(address: &str, secure: bool) -> Result<ListenEndpoint> {
    let (host, port) = listen(address)?;
    Ok(ListenEndpoint {
        address: Address::Tcp(resolve(host, port)?),
        plain: !secure,
        secure,
    })
}

/// Returns the endpoint for metrics.
pub fn metrics_place(url: &str) -> Result<ListenEndpoint> {
    match Url::parse(url).with_context(|| format!("cannot parse {url:?}"))? {
        parsed @ Url::Tcp { secure, port, .. } => Ok(ListenEndpoint {
            address: Address::Tcp(resolve(parsed.host().unwrap_or_default(), port)?),
            plain: !secure,
            secure,
        }),
        Url::Unix { secure, path } => Ok(ListenEndpoint {
            address: Address::Unix(path.into()),
            plain: !secure,
            secure,
        }),
    }
}
