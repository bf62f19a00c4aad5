//! TLS for the client ports, the peer ports and connections to peers.
//!
//! Input: the TLS flags, and sockets. Output: encrypted streams with the identity of the other side. Invariants: if a
//! certificate is required, there is no stream before it has been verified. Changed files are used for new connections
//! within a second, and an invalid file changes nothing. Sessions are not resumed, so that every connection is verified
//! by the current rules.

mod auto;
mod certificate;
mod chain_check;
mod ciphers;
mod client_check;
mod crl;
mod dialer;
mod ecdsa_sha512;
mod files;
mod hosts;
mod listener;
mod peer_stream;
mod reject;
mod reloaded;
mod server_check;
#[cfg(test)]
mod testing;
mod text;

use std::path::Path;
use std::sync::Arc;

use anyhow::{Result, ensure};

use crate::config::{Config, Security};

pub use dialer::PeerDialer;
pub use listener::{HANDSHAKE_MAX, TlsConnection, TlsListener};

/// TLS for listeners and outgoing connections. A listener is None if no endpoint uses TLS.
pub struct Tls {
    pub client: Option<Arc<TlsListener>>,
    pub peer: Option<Arc<TlsListener>>,
    pub dialer: Arc<PeerDialer>,
}

impl Tls {
    /// Reads all required files and generates missing certificates. Errors name the flag and the path of an unusable
    /// file.
    pub fn new(config: &Config) -> Result<Self> {
        let (listen, tls, years) = (&config.listen, &config.tls, config.tls.validity_years);
        let folder = config.data_dir.join("fixtures");
        let client = with_certificate(&tls.client, &folder.join("client"), &listen.client_hosts, years)?;
        let peer = with_certificate(&tls.peer, &folder.join("peer"), &listen.peer_hosts, years)?;
        let client_places = [&listen.client, &listen.client_http, &listen.metrics];
        let secure_client = client_places
            .iter()
            .any(|places| places.iter().any(|place| place.secure));
        let secure_peer = listen.peer.iter().any(|place| place.secure);
        let listener = |needed: bool, make: &dyn Fn() -> Result<TlsListener>| needed.then(make).transpose();
        Ok(Tls {
            client: listener(secure_client, &|| TlsListener::for_clients(&client, &tls.offer))?.map(Arc::new),
            peer: listener(secure_peer, &|| TlsListener::for_peers(&peer, &tls.offer))?.map(Arc::new),
            dialer: Arc::new(PeerDialer::new(peer, tls.offer.clone())?),
        })
    }
}

/// Refuses a client certificate of a proxy that has a common name, because all clients would become that user. Fails
/// with etcd's error text (transport.TLSInfo, EmptyCN).
pub fn check_no_common_name(path: &Path) -> Result<()> {
    let name = certificate::common_name(&files::certificates(path)?[0]);
    ensure!(
        name.is_empty(),
        "cert has non empty Common Name ({name}): {}",
        path.display()
    );
    Ok(())
}

/// Returns the settings with a certificate, which is generated if necessary.
pub fn with_certificate(security: &Security, folder: &Path, hosts: &[String], years: u32) -> Result<Security> {
    let mut security = security.clone();
    if security.auto {
        security.own = Some(auto::certificate(folder, hosts, years)?);
    }
    Ok(security)
}
