//! Connects to peers with the protocol given by their URL.

use std::io;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use anyhow::{Context, Result};
use futures::future::BoxFuture;
use rustls::ClientConfig;
use rustls::client::Resumption;
use rustls::pki_types::ServerName;
use rustls::sign::SingleCertAndKey;
use taffrail_consensus::{ByteStream, Dialer, PlainDialer};
use tokio::net::{TcpStream, UnixStream};
use tokio_rustls::TlsConnector;

use super::peer_stream::{PeerTlsStream, log_failure};
use super::reject::LogQuota;
use super::reloaded::Reloaded;
use super::server_check::ServerCheck;
use super::{chain_check, ciphers, files, text};
use crate::config::{KeyPair, Offer, Security, Url};

/// Dials `http`, `https`, `unix` and `unixs` URLs.
pub struct PeerDialer(Arc<Inner>);

struct Inner {
    security: Security,
    offer: Offer,
    /// Created at start if certificates for peers are configured, otherwise with the first TLS connection.
    config: OnceLock<Arc<Reloaded<ClientConfig>>>,
    quota: Arc<LogQuota>,
}

impl PeerDialer {
    pub fn new(security: Security, offer: Offer) -> Result<Self> {
        let inner = Inner {
            config: OnceLock::new(),
            quota: Arc::new(LogQuota::new()),
            security,
            offer,
        };
        let client_pair = client_pair(&inner.security).is_some();
        if client_pair || inner.security.authorities.is_some() {
            inner.config().context("cannot dial peers with TLS")?;
        }
        Ok(PeerDialer(Arc::new(inner)))
    }
}

impl Dialer for PeerDialer {
    fn dial(&self, url: &str) -> BoxFuture<'static, io::Result<Box<dyn ByteStream>>> {
        let (inner, url) = (self.0.clone(), url.to_owned());
        Box::pin(async move { inner.dial(&url).await })
    }
}

impl Inner {
    async fn dial(&self, url: &str) -> io::Result<Box<dyn ByteStream>> {
        match Url::parse(url).map_err(io::Error::other)? {
            Url::Tcp { secure: false, .. } => PlainDialer.dial(url).await,
            Url::Unix { secure: false, path } => Ok(Box::new(UnixStream::connect(path).await?)),
            Url::Unix { secure: true, path } => self.secure(UnixStream::connect(path).await?, url, "localhost").await,
            parsed @ Url::Tcp { port, .. } => {
                let host = parsed.host().unwrap_or_default();
                let stream = TcpStream::connect((host, port)).await?;
                // Disable Nagle's algorithm. Otherwise each small message waits for the acknowledgement of the previous
                // one.
                stream.set_nodelay(true)?;
                self.secure(stream, url, host).await
            }
        }
    }

    async fn secure(&self, stream: impl ByteStream, url: &str, host: &str) -> io::Result<Box<dyn ByteStream>> {
        let config = self.config().map_err(io::Error::other)?.current().await;
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        match chain_check::explained(TlsConnector::from(config).connect(name, stream)).await {
            Ok(stream) => Ok(Box::new(PeerTlsStream::new(stream, url.to_owned(), self.quota.clone()))),
            Err(error) => {
                let message = text::of(&error);
                log_failure(url, &message, &self.quota);
                Err(io::Error::new(error.kind(), message))
            }
        }
    }

    fn config(&self) -> Result<&Arc<Reloaded<ClientConfig>>> {
        if let Some(config) = self.config.get() {
            return Ok(config);
        }
        let (security, offer) = (self.security.clone(), self.offer.clone());
        let files = files_of(&security);
        let made = Reloaded::new("peer dialer", files, move || client_config(&security, &offer))?;
        Ok(self.config.get_or_init(|| made))
    }
}

fn client_pair(security: &Security) -> Option<&KeyPair> {
    security.dialling.as_ref().or(security.own.as_ref())
}

fn files_of(security: &Security) -> Vec<PathBuf> {
    let client_pair = client_pair(security)
        .into_iter()
        .flat_map(|pair| [&pair.cert, &pair.key]);
    client_pair.chain(&security.authorities).cloned().collect()
}

fn client_config(security: &Security, offer: &Offer) -> Result<ClientConfig> {
    let provider = ciphers::provider(offer)?;
    let builder = ClientConfig::builder_with_provider(provider.clone());
    let builder = builder.with_protocol_versions(&ciphers::versions(offer))?;
    let check = ServerCheck::new(security, provider.clone())?;
    let builder = builder.dangerous().with_custom_certificate_verifier(check);
    let mut config = match client_pair(security) {
        Some(pair) => {
            let pair = files::certified(pair, &provider)?;
            builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(pair)))
        }
        None => builder.with_no_client_auth(),
    };
    config.alpn_protocols = vec![b"h2".to_vec()];
    config.resumption = Resumption::disabled();
    Ok(config)
}
