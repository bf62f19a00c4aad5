//! The settings of a client for another etcd cluster.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use taffrail_client::{ClientUser, Connection, Connector, EtcdClient, KeepalivePings};
use taffrail_consensus::Dialer;

use crate::config::{Offer, Security, Url};
use crate::tls::PeerDialer;

#[derive(Debug, Clone)]
pub struct EtcdClientConfig {
    pub endpoints: Vec<String>,
    /// None means plain text for endpoints without the scheme `https`.
    pub security: Option<Security>,
    pub offer: Offer,
    pub user: Option<ClientUser>,
    pub dial_max: Duration,
    pub request_max: Duration,
    pub pings: Option<KeepalivePings>,
}

impl EtcdClientConfig {
    /// Does not connect yet. Fails on an invalid endpoint or an unusable certificate file.
    pub fn client(self) -> Result<Arc<EtcdClient>> {
        ensure!(!self.endpoints.is_empty(), "no endpoints found");
        let secure = self.security.is_some();
        let urls: Result<Vec<_>> = self.endpoints.iter().map(|each| endpoint_url(each, secure)).collect();
        let urls = urls?;
        let dialer = PeerDialer::new(self.security.unwrap_or_default(), self.offer)?;
        let connector = Connector {
            urls,
            dial: Arc::new(move |url| {
                let dialled = dialer.dial(url);
                Box::pin(async { Ok(Box::new(dialled.await?) as Box<dyn Connection>) })
            }),
            dial_max: self.dial_max,
            pings: self.pings,
        };
        Ok(Arc::new(EtcdClient::new(connector, self.user, self.request_max)))
    }
}

/// An endpoint is a URL, `host:port`, or a Unix socket as `unix:path`. Without a scheme, `secure` decides about TLS;
/// `http://` always means plain text.
fn endpoint_url(endpoint: &str, secure: bool) -> Result<String> {
    let endpoint = endpoint.trim();
    ensure!(!endpoint.is_empty(), "an endpoint must not be empty");
    let url = match endpoint.split_once(':') {
        Some(("unix", path)) => format!("{}://{}", if secure { "unixs" } else { "unix" }, without_slashes(path)),
        Some(("unixs", path)) => format!("unixs://{}", without_slashes(path)),
        _ if endpoint.contains("://") => endpoint.to_owned(),
        _ => format!("{}://{endpoint}", if secure { "https" } else { "http" }),
    };
    Url::parse(&url).with_context(|| format!("endpoint {endpoint:?}"))?;
    Ok(url)
}

fn without_slashes(path: &str) -> &str {
    path.strip_prefix("//").unwrap_or(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_scheme_is_derived_from_the_tls_settings() {
        for (endpoint, secure, expected) in [
            ("127.0.0.1:2379", false, "http://127.0.0.1:2379"),
            ("127.0.0.1:2379", true, "https://127.0.0.1:2379"),
            ("http://a:1", true, "http://a:1"),
            ("https://a:1", false, "https://a:1"),
            ("unix:///run/e.sock", false, "unix:///run/e.sock"),
            ("unix:e.sock", true, "unixs://e.sock"),
        ] {
            assert_eq!(endpoint_url(endpoint, secure).expect(endpoint), expected);
        }
    }

    #[test]
    fn invalid_endpoints_are_rejected() {
        for endpoint in ["", " ", "a", "ftp://a:1", "a:port"] {
            assert!(endpoint_url(endpoint, false).is_err(), "{endpoint}");
        }
    }
}
