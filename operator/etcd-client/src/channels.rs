//! Keeps connections to members open between calls.

use std::collections::HashMap;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use sha2::{Digest, Sha256};
use taffrail_client::AuthToken;
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Endpoint as Dial, Identity};

use super::{ClientCredentials, ClientTls, Endpoint, EtcdError, refusal};

/// Maximum number of open connections. Beyond it, the least recently used one is closed. Members are polled in turn, so
/// with fewer connections than members every call would have to reconnect. This suffices for 1,300 clusters of three
/// members.
pub(super) const CONNECTIONS_MAX: usize = 4096;
const KEEPALIVE: Duration = Duration::from_secs(30);

/// A connection and its auth token.
#[derive(Clone, Debug)]
pub(super) struct MemberConnection {
    pub channel: Channel,
    pub token: AuthToken,
}

/// Opens a connection to an endpoint.
pub(super) type Connect = Arc<dyn Fn(Dial) -> Connecting + Send + Sync>;
pub type Connecting = Pin<Box<dyn Future<Output = Result<Channel, tonic::transport::Error>> + Send>>;

/// Connections by member and credentials. Of the credentials only a hash is stored.
pub(super) struct Channels {
    pub connect: Connect,
    kept: Mutex<ConnectionCache>,
}

#[derive(Default)]
struct ConnectionCache {
    connections: HashMap<ConnectionKey, (u64, MemberConnection)>,
    uses: u64,
}

type ConnectionKey = (Endpoint, [u8; 32]);

impl Channels {
    pub(super) fn new(connect: Connect) -> Self {
        Self {
            connect,
            kept: Mutex::default(),
        }
    }

    /// Returns the existing connection or a new one.
    pub(super) async fn open(
        &self,
        credentials: &ClientCredentials,
        at: &Endpoint,
    ) -> Result<MemberConnection, EtcdError> {
        let key = key(credentials, at);
        if let Some(connection) = self.kept().get_and_touch(&key) {
            return Ok(connection);
        }
        let unreachable = |error: tonic::transport::Error| refusal::connection_error(&error);
        let dial = dial(credentials.tls.as_ref(), at).map_err(unreachable)?;
        let channel = (self.connect)(dial).await.map_err(unreachable)?;
        let connection = MemberConnection {
            channel,
            token: AuthToken::default(),
        };
        self.kept().put(key, connection.clone());
        Ok(connection)
    }

    /// Stores the connection with its new token for later calls.
    pub(super) fn keep_token(&self, credentials: &ClientCredentials, at: &Endpoint, connection: &MemberConnection) {
        self.kept().put(key(credentials, at), connection.clone());
    }

    /// Drops the connection, so that the next call connects again.
    pub(super) fn close(&self, credentials: &ClientCredentials, at: &Endpoint) {
        self.kept().connections.remove(&key(credentials, at));
    }

    fn kept(&self) -> MutexGuard<'_, ConnectionCache> {
        self.kept.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ConnectionCache {
    fn get_and_touch(&mut self, key: &ConnectionKey) -> Option<MemberConnection> {
        self.uses += 1;
        let (used, connection) = self.connections.get_mut(key)?;
        *used = self.uses;
        Some(connection.clone())
    }

    fn put(&mut self, key: ConnectionKey, connection: MemberConnection) {
        self.uses += 1;
        self.connections.insert(key, (self.uses, connection));
        if self.connections.len() > CONNECTIONS_MAX {
            let idle = self
                .connections
                .iter()
                .min_by_key(|(_, (used, _))| *used)
                .map(|(key, _)| key.clone());
            idle.map(|key| self.connections.remove(&key));
        }
    }
}

fn key(credentials: &ClientCredentials, at: &Endpoint) -> ConnectionKey {
    (at.clone(), fingerprint(credentials))
}

/// Hashes the credentials. Lengths are included to separate adjacent parts.
fn fingerprint(credentials: &ClientCredentials) -> [u8; 32] {
    let tls = credentials
        .tls
        .iter()
        .flat_map(|tls| [&tls.authorities, &tls.certificate, &tls.key]);
    let user = credentials.user.iter().flat_map(|(name, password)| [name, password]);
    let mut hash = Sha256::new();
    hash.update([
        u8::from(credentials.tls.is_some()),
        u8::from(credentials.user.is_some()),
    ]);
    for part in tls.chain(user) {
        hash.update((part.len() as u64).to_le_bytes());
        hash.update(part.as_bytes());
    }
    hash.finalize().into()
}

fn dial(tls: Option<&ClientTls>, at: &Endpoint) -> Result<Dial, tonic::transport::Error> {
    let dial = Dial::from_shared(at.url.clone())?
        .tcp_nodelay(true)
        .http2_keep_alive_interval(KEEPALIVE)
        .keep_alive_timeout(KEEPALIVE);
    match tls {
        Some(tls) => dial.tls_config(config(tls, at)),
        None => Ok(dial),
    }
}

fn config(tls: &ClientTls, at: &Endpoint) -> ClientTlsConfig {
    let config = ClientTlsConfig::new()
        .ca_certificate(Certificate::from_pem(&tls.authorities))
        .domain_name(at.server_name.clone());
    if tls.is_anonymous() {
        config
    } else {
        config.identity(Identity::from_pem(&tls.certificate, &tls.key))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn connection() -> MemberConnection {
        MemberConnection {
            channel: Dial::from_static("http://[::1]:1").connect_lazy(),
            token: AuthToken::default(),
        }
    }

    fn member(number: usize) -> ConnectionKey {
        let at = Endpoint::plain(format!("http://{number}"));
        key(&ClientCredentials::default(), &at)
    }

    #[tokio::test]
    async fn least_recently_used_connection_is_evicted() {
        let mut kept = ConnectionCache::default();
        (0..CONNECTIONS_MAX).for_each(|number| kept.put(member(number), connection()));
        assert!(kept.get_and_touch(&member(0)).is_some());
        kept.put(member(CONNECTIONS_MAX), connection());
        assert_eq!(kept.connections.len(), CONNECTIONS_MAX);
        assert!(kept.get_and_touch(&member(0)).is_some() && kept.get_and_touch(&member(1)).is_none());
    }

    #[test]
    fn different_credentials_use_different_connections() {
        let user = |name: &str, password: &str| ClientCredentials {
            tls: None,
            user: Some((name.into(), password.into())),
        };
        assert_ne!(fingerprint(&user("ab", "c")), fingerprint(&user("a", "bc")));
        assert_ne!(fingerprint(&user("", "")), fingerprint(&ClientCredentials::default()));
    }
}
