//! The endpoints of the members under load.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, Result};
use futures::future::BoxFuture;
use rustls::ClientConfig;
use tonic::transport::{Channel, Endpoint};

use crate::certificates;
use crate::client::connector;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns the current addresses of all members.
type FindMembers = Box<dyn Fn() -> Vec<String> + Send + Sync>;
/// Returns the current TLS configuration, or None for plain HTTP.
type FindTls = Box<dyn Fn() -> Option<Arc<ClientConfig>> + Send + Sync>;

/// Opens a connection to the member of a slot.
type Connect = Box<dyn Fn(usize) -> BoxFuture<'static, Result<Channel>> + Send + Sync>;

/// Connects each client, which has a slot, to a member.
pub struct Endpoints {
    slots: usize,
    kind: Kind,
}

enum Kind {
    /// Each slot is a member of its own, by its URL.
    Fixed(Vec<String>),
    /// Each slot is a member of its own that this function connects to.
    Connected(Connect),
    /// Members come and go, so a slot is connected to any member, like a client with several endpoints.
    Any {
        members: FindMembers,
        next: AtomicUsize,
        tls: FindTls,
    },
}

impl From<Vec<String>> for Endpoints {
    fn from(urls: Vec<String>) -> Self {
        Self {
            slots: urls.len(),
            kind: Kind::Fixed(urls),
        }
    }
}

impl Endpoints {
    /// `addresses`, hosts with ports, and `tls` are called before each connection, because members and certificates
    /// change.
    pub fn any_member(
        slots: usize,
        addresses: impl Fn() -> Vec<String> + Send + Sync + 'static,
        tls: impl Fn() -> Option<Arc<ClientConfig>> + Send + Sync + 'static,
    ) -> Self {
        let kind = Kind::Any {
            members: Box::new(addresses),
            next: AtomicUsize::new(0),
            tls: Box::new(tls),
        };
        Self { slots, kind }
    }

    /// `connect` opens a connection to the member of a slot.
    pub fn connected_by(
        slots: usize,
        connect: impl Fn(usize) -> BoxFuture<'static, Result<Channel>> + Send + Sync + 'static,
    ) -> Self {
        let kind = Kind::Connected(Box::new(connect));
        Self { slots, kind }
    }

    pub fn slots(&self) -> usize {
        self.slots
    }

    /// Returns the URL of each slot, or nothing if they have none.
    pub fn members(&self) -> &[String] {
        match &self.kind {
            Kind::Fixed(urls) => urls,
            Kind::Any { .. } | Kind::Connected(_) => &[],
        }
    }

    /// Connects at once, so that nothing is sent to a member that is down.
    pub async fn connect(&self, slot: usize) -> Result<Channel> {
        let (members, next, tls) = match &self.kind {
            Kind::Fixed(urls) => return connect(&urls[slot]).await,
            Kind::Connected(connect) => return connect(slot).await,
            Kind::Any { members, next, tls } => (members(), next, tls()),
        };
        // Start with another member each time, so that clients leave a member that accepts connections but hangs.
        let first = next.fetch_add(1, Ordering::Relaxed);
        let mut result = Err(anyhow::anyhow!("no address is known"));
        for offset in 0..members.len() {
            let address = &members[(first + offset) % members.len()];
            result = match &tls {
                Some(tls) => connect_securely(address.clone(), tls.clone()).await,
                None => connect(&format!("http://{address}")).await,
            };
            if result.is_ok() {
                break;
            }
        }
        result
    }
}

async fn connect(url: &str) -> Result<Channel> {
    let endpoint = Endpoint::from_shared(url.to_owned())?;
    let endpoint = endpoint.connect_timeout(CONNECT_TIMEOUT).tcp_nodelay(true);
    in_time(endpoint.connect()).await
}

async fn connect_securely(address: String, tls: Arc<ClientConfig>) -> Result<Channel> {
    let connector = connector(move || certificates::connect(address.clone(), tls.clone()));
    in_time(Endpoint::from_static("http://member").connect_with_connector(connector)).await
}

async fn in_time(connecting: impl Future<Output = Result<Channel, tonic::transport::Error>>) -> Result<Channel> {
    let connected = tokio::time::timeout(CONNECT_TIMEOUT, connecting).await;
    Ok(connected.context("no connection in time")??)
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn addresses_that_refuse_connections_are_skipped() {
        let member = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let alive = member.local_addr().unwrap().to_string();
        let endpoints = Endpoints::any_member(1, move || vec!["127.0.0.1:1".to_owned(), alive.clone()], || None);
        for _ in 0..2 {
            assert!(endpoints.connect(0).await.is_ok());
        }
        assert!(Endpoints::any_member(1, Vec::new, || None).connect(0).await.is_err());
    }
}
