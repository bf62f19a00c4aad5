//! Listens on a port or Unix socket, accepts connections and does the TLS handshake.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::AsFd;
use std::os::unix::fs::FileTypeExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use taffrail_api::ClientCertificate;
use tokio::io::AsyncBufReadExt;
use tokio::net::{TcpListener, TcpSocket, TcpStream, UnixListener, UnixStream};
use tokio::sync::OwnedSemaphorePermit;
use tokio_rustls::server::TlsStream;

use super::limit::{ConnectionLimit, NewConnection};
use crate::config::{Address, ListenEndpoint};
use tokio_util::either::Either;

use crate::tls::{HANDSHAKE_MAX, TlsConnection, TlsListener};

/// Length of the kernel's queue of connections to accept.
const BACKLOG_CONNECTIONS: u32 = 4096;
/// Maximum time until the first byte of a connection (etcd's ReadHeaderTimeout).
pub(super) const SILENCE_MAX: Duration = Duration::from_secs(5 * 60);
/// Pause after the process ran out of file descriptors.
const ACCEPT_RETRY: Duration = Duration::from_millis(50);
/// The first byte of a TLS handshake (RFC 8446 section 5.1).
const HANDSHAKE_RECORD: u8 = 0x16;

pub(super) type Socket = Either<TcpStream, UnixStream>;
pub(super) type ConnectionStream = Either<Socket, Box<TlsStream<Socket>>>;

pub struct Listener {
    socket: Either<TcpListener, UnixListener>,
    pub endpoint: ListenEndpoint,
    protocols: Protocols,
    limit: ConnectionLimit,
}

/// How the TCP sockets of a process are opened.
#[derive(Default)]
pub struct SocketOptions {
    reuse_port: bool,
    /// Ports for which an IPv6 address is configured. There, `0.0.0.0` is only IPv4.
    ipv6_ports: Vec<u16>,
}

/// Whether a listener serves TLS, plain text, or both.
#[derive(Clone)]
struct Protocols {
    plain: bool,
    tls: Option<Arc<TlsListener>>,
}

/// An accepted connection before its handshake.
pub struct PendingConnection {
    socket: Socket,
    remote: Option<IpAddr>,
    remote_text: String,
    protocols: Protocols,
    permit: OwnedSemaphorePermit,
    new_connection: Arc<NewConnection>,
}

/// A connection after its handshake.
pub struct AcceptedConnection {
    pub stream: ConnectionStream,
    /// Only set if client certificates identify users.
    pub certificate: Option<ClientCertificate>,
    /// Releases the slot for the next connection when this one closes.
    pub permit: OwnedSemaphorePermit,
}

enum Protocol {
    Plain,
    Tls(Arc<TlsListener>),
}

impl SocketOptions {
    /// `endpoints` are all that the process listens on.
    pub fn new<'a>(reuse_port: bool, endpoints: impl IntoIterator<Item = &'a ListenEndpoint>) -> Self {
        let ipv6_port = |endpoint: &ListenEndpoint| match &endpoint.address {
            Address::Tcp(address) if address.is_ipv6() => Some(address.port()),
            _ => None,
        };
        SocketOptions {
            reuse_port,
            ipv6_ports: endpoints.into_iter().filter_map(ipv6_port).collect(),
        }
    }
}

impl Listener {
    /// Fails if the address is in use or does not belong to this machine.
    pub fn open(
        endpoint: &ListenEndpoint,
        options: &SocketOptions,
        tls: Option<&Arc<TlsListener>>,
        limit: &ConnectionLimit,
    ) -> Result<Self> {
        // The configuration ensures this. The check guarantees that a TLS endpoint never serves plain text.
        ensure!(
            tls.is_some() || !endpoint.secure,
            "{} has no certificate for TLS",
            endpoint.address
        );
        let socket = match &endpoint.address {
            Address::Tcp(address) => tcp(*address, options).map(Either::Left),
            Address::Unix(path) => unix(path).map(Either::Right),
        };
        let protocols = Protocols {
            plain: endpoint.plain,
            tls: tls.filter(|_| endpoint.secure).cloned(),
        };
        Ok(Listener {
            socket: socket.with_context(|| format!("cannot listen on {}: is the port in use?", endpoint.address))?,
            endpoint: endpoint.clone(),
            protocols,
            limit: limit.clone(),
        })
    }

    /// Accepts the next connection. Can be cancelled.
    pub async fn accept(&self) -> PendingConnection {
        let permit = self.limit.acquire().await;
        loop {
            match self.accept_socket().await {
                Ok((socket, remote, remote_text)) => {
                    return PendingConnection {
                        socket,
                        remote,
                        remote_text,
                        protocols: self.protocols.clone(),
                        permit,
                        new_connection: Arc::new(self.limit.new_connection()),
                    };
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a connection");
                    tokio::time::sleep(ACCEPT_RETRY).await;
                }
            }
        }
    }

    async fn accept_socket(&self) -> io::Result<(Socket, Option<IpAddr>, String)> {
        match &self.socket {
            Either::Left(listener) => {
                let (stream, remote) = listener.accept().await?;
                let remote = canonical(remote);
                Ok((Either::Left(stream), Some(remote.ip()), remote.to_string()))
            }
            Either::Right(listener) => Ok((Either::Right(listener.accept().await?.0), None, "@".to_owned())),
        }
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        if let Address::Unix(path) = &self.endpoint.address {
            // The socket file may already be gone.
            let _ = std::fs::remove_file(path);
        }
    }
}

impl PendingConnection {
    /// Returns the remote address for logs.
    pub fn remote(&self) -> Arc<str> {
        Arc::from(self.remote_text.as_str())
    }

    /// The socket belongs to the runtime of its listener, whose thread would have to pass on every event.
    pub fn move_to_this_runtime(mut self) -> io::Result<Self> {
        self.socket = match self.socket {
            Either::Left(stream) => Either::Left(TcpStream::from_std(stream.into_std()?)?),
            Either::Right(stream) => Either::Right(UnixStream::from_std(stream.into_std()?)?),
        };
        Ok(self)
    }

    /// Returns None if the client sent nothing or was rejected.
    pub async fn handshake(self) -> Option<AcceptedConnection> {
        let new_connection = Arc::clone(&self.new_connection);
        tokio::select! {
            accepted = self.negotiate() => accepted,
            () = new_connection.must_close() => None,
        }
    }

    async fn negotiate(self) -> Option<AcceptedConnection> {
        if let Either::Left(stream) = &self.socket
            && let Err(error) = stream.set_nodelay(true)
        {
            // Disable Nagle's algorithm. Otherwise each small response waits for the acknowledgement of the previous
            // one.
            tracing::debug!(%error, "connection closed immediately");
            return None;
        }
        let PendingConnection { socket, permit, .. } = match self.protocol().await? {
            Protocol::Plain => self,
            Protocol::Tls(tls) => return self.tls_handshake(&tls).await,
        };
        Some(AcceptedConnection {
            stream: Either::Left(socket),
            certificate: None,
            permit,
        })
    }

    async fn tls_handshake(self, tls: &TlsListener) -> Option<AcceptedConnection> {
        let TlsConnection {
            mut stream,
            certificate,
        } = tls.accept(self.socket, self.remote, &self.remote_text).await?;
        // Wait for the first byte, so that a silent client does not keep its slot forever.
        let first = tokio::time::timeout(SILENCE_MAX, stream.fill_buf()).await;
        first.ok()?.ok().filter(|bytes| !bytes.is_empty())?;
        Some(AcceptedConnection {
            stream: Either::Right(Box::new(stream)),
            certificate,
            permit: self.permit,
        })
    }

    /// Detects the protocol by the first byte if both are served. Returns None if the client sends nothing.
    async fn protocol(&self) -> Option<Protocol> {
        match (&self.protocols.tls, self.protocols.plain) {
            (Some(tls), false) => Some(Protocol::Tls(Arc::clone(tls))),
            (Some(tls), true) => match self.first_byte(HANDSHAKE_MAX).await? {
                HANDSHAKE_RECORD => Some(Protocol::Tls(Arc::clone(tls))),
                _ => Some(Protocol::Plain),
            },
            (None, _) => self.first_byte(SILENCE_MAX).await.map(|_| Protocol::Plain),
        }
    }

    async fn first_byte(&self, patience: Duration) -> Option<u8> {
        let Either::Left(stream) = &self.socket else {
            return Some(0);
        };
        let mut first = [0];
        let peeked = tokio::time::timeout(patience, stream.peek(&mut first)).await;
        matches!(peeked, Ok(Ok(1))).then_some(first[0])
    }
}

/// `0.0.0.0` means all addresses, also those of IPv6, as in Go.
fn tcp(address: SocketAddr, options: &SocketOptions) -> io::Result<TcpListener> {
    let port = address.port();
    if address.ip() == Ipv4Addr::UNSPECIFIED
        && !options.ipv6_ports.contains(&port)
        && let Ok(listener) = both_families(port, options.reuse_port)
    {
        return Ok(listener);
    }
    // Also if this machine has no IPv6, or another process uses the port there.
    let socket = if address.is_ipv4() {
        TcpSocket::new_v4()?
    } else {
        TcpSocket::new_v6()?
    };
    listen(socket, address, options.reuse_port)
}

fn both_families(port: u16, reuse_port: bool) -> io::Result<TcpListener> {
    let socket = TcpSocket::new_v6()?;
    // tokio cannot set this option. The copy is the same socket.
    let copy = std::net::TcpListener::from(socket.as_fd().try_clone_to_owned()?);
    #[expect(
        deprecated,
        reason = "it has no effect on a bound socket, but this one is not bound yet"
    )]
    copy.set_only_v6(false)?;
    listen(socket, (Ipv6Addr::UNSPECIFIED, port).into(), reuse_port)
}

fn listen(socket: TcpSocket, address: SocketAddr, reuse_port: bool) -> io::Result<TcpListener> {
    // Go sets this on every listener, so that a restart does not have to wait for old connections.
    socket.set_reuseaddr(true)?;
    if reuse_port {
        socket.set_reuseport(true)?;
    }
    socket.bind(address)?;
    socket.listen(BACKLOG_CONNECTIONS)
}

/// Returns the IPv4 address of a client that reached an IPv6 socket over IPv4.
fn canonical(address: SocketAddr) -> SocketAddr {
    match address.ip().to_canonical() {
        ip @ IpAddr::V4(_) => SocketAddr::new(ip, address.port()),
        // Keeps the interface of a link-local address.
        IpAddr::V6(_) => address,
    }
}

/// Removes an existing socket, as etcd does: it was left by a process that was killed.
fn unix(path: &Path) -> io::Result<UnixListener> {
    if std::fs::symlink_metadata(path).is_ok_and(|found| found.file_type().is_socket()) {
        std::fs::remove_file(path)?;
    }
    UnixListener::bind(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn endpoint(address: SocketAddr) -> ListenEndpoint {
        ListenEndpoint {
            address: Address::Tcp(address),
            plain: true,
            secure: false,
        }
    }

    fn open(address: SocketAddr, options: &SocketOptions) -> (Listener, u16) {
        let listener = Listener::open(&endpoint(address), options, None, &ConnectionLimit::new(8)).expect("it is free");
        let Either::Left(socket) = &listener.socket else {
            panic!("a TCP socket");
        };
        let port = socket.local_addr().expect("it is bound").port();
        (listener, port)
    }

    fn has_ipv6() -> bool {
        std::net::TcpListener::bind((Ipv6Addr::LOCALHOST, 0)).is_ok()
    }

    #[tokio::test]
    async fn any_address_serves_both_families_and_reports_canonical_addresses() {
        let (listener, port) = open((Ipv4Addr::UNSPECIFIED, 0).into(), &SocketOptions::default());
        let mut clients = vec![IpAddr::from(Ipv4Addr::LOCALHOST)];
        clients.extend(has_ipv6().then_some(IpAddr::from(Ipv6Addr::LOCALHOST)));
        for ip in clients {
            let client = TcpStream::connect((ip, port)).await.expect("it listens");
            let pending = listener.accept().await;
            let address = client.local_addr().expect("it is connected");
            assert_eq!(pending.remote, Some(ip));
            assert_eq!(*pending.remote(), *address.to_string());
        }
    }

    #[tokio::test]
    async fn any_address_leaves_ipv6_to_another_listener_on_the_port() {
        if !has_ipv6() {
            return;
        }
        let (_, port) = open((Ipv4Addr::LOCALHOST, 0).into(), &SocketOptions::default());
        let any = SocketAddr::from((Ipv4Addr::UNSPECIFIED, port));
        let ipv6 = SocketAddr::from((Ipv6Addr::LOCALHOST, port));
        let options = SocketOptions::new(false, &[endpoint(any), endpoint(ipv6)]);
        let first = open(any, &options);
        let second = open(ipv6, &options);
        drop(first);
        // The other listener may also belong to another process.
        open(any, &SocketOptions::default());
        drop(second);
    }
}
