//! A TCP relay that can delay or cut connections.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

/// The sender may be a pod that has yet to start.
const TIMEOUT: Duration = Duration::from_secs(420);
const CHUNK_BYTES: usize = 64 << 10;
const POLL_INTERVAL: Duration = Duration::from_millis(10);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mode {
    Pass,
    Delay(Duration),
    Hold,
    Cut,
}

#[derive(Default)]
struct Traffic {
    sent_bytes: AtomicU64,
    received_bytes: AtomicU64,
}

/// Closes all connections when it is dropped.
pub struct Relay {
    pub address: String,
    mode: watch::Sender<Mode>,
    traffic: Arc<Traffic>,
}

impl Relay {
    /// Listens on a free port of `host` and connects to `server`.
    pub async fn start(host: IpAddr, server: String) -> io::Result<Self> {
        let listener = TcpListener::bind((host, 0)).await?;
        let address = listener.local_addr()?.to_string();
        let (mode, watched) = watch::channel(Mode::Pass);
        let traffic = Arc::<Traffic>::default();
        tokio::spawn(accept(listener, server, watched, traffic.clone()));
        Ok(Self { address, mode, traffic })
    }

    pub async fn on_loopback(server: String) -> Self {
        Self::start([127, 0, 0, 1].into(), server)
            .await
            .expect("a port is free")
    }

    /// Lets everything arrive this much later.
    pub fn delay(&self, by: Duration) {
        self.mode.send_replace(Mode::Delay(by));
    }

    pub fn resume(&self) {
        self.mode.send_replace(Mode::Pass);
    }

    /// Keeps connections open without transferring data.
    pub fn hold(&self) {
        self.mode.send_replace(Mode::Hold);
    }

    /// Closes all connections, and every new one.
    pub fn cut(&self) {
        self.mode.send_replace(Mode::Cut);
    }

    /// Waits until this many more bytes were sent to the server, and holds the rest. Returns in the middle of a
    /// transfer.
    pub async fn hold_after_sending(&self, bytes: u64) {
        self.hold_after(&self.traffic.sent_bytes, bytes).await;
    }

    /// Waits until this many more bytes were received from the server, and holds the rest.
    pub async fn hold_after_receiving(&self, bytes: u64) {
        self.hold_after(&self.traffic.received_bytes, bytes).await;
    }

    async fn hold_after(&self, counter: &AtomicU64, bytes: u64) {
        let goal = counter.load(Ordering::Relaxed) + bytes;
        let start = std::time::Instant::now();
        while counter.load(Ordering::Relaxed) < goal {
            assert!(start.elapsed() < TIMEOUT, "the relay transferred no data");
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        self.hold();
    }
}

async fn accept(listener: TcpListener, server: String, mode: watch::Receiver<Mode>, traffic: Arc<Traffic>) {
    let mut dropped = mode.clone();
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            () = wait_until_dropped(&mut dropped) => return,
        };
        let Ok((client, _)) = accepted else { continue };
        tokio::spawn(relay(client, server.clone(), mode.clone(), traffic.clone()));
    }
}

async fn wait_until_dropped(mode: &mut watch::Receiver<Mode>) {
    while mode.changed().await.is_ok() {}
}

/// Returns when one side closes the connection, or the relay cuts it.
async fn relay(mut client: TcpStream, server: String, mut mode: watch::Receiver<Mode>, traffic: Arc<Traffic>) {
    let Ok(mut server) = TcpStream::connect(server).await else {
        return;
    };
    let _ = (client.set_nodelay(true), server.set_nodelay(true));
    let (up_mode, down_mode) = (mode.clone(), mode.clone());
    let (mut client_read, mut client_write) = client.split();
    let (mut server_read, mut server_write) = server.split();
    let up = copy(&mut client_read, &mut server_write, up_mode, &traffic.sent_bytes);
    let down = copy(&mut server_read, &mut client_write, down_mode, &traffic.received_bytes);
    tokio::select! {
        // First, so that nothing is forwarded by a connection that was opened since.
        biased;
        _ = mode.wait_for(|mode| *mode == Mode::Cut) => {}
        _ = up => {}
        _ = down => {}
    }
}

async fn copy(
    from: &mut (impl AsyncRead + Unpin),
    to: &mut (impl AsyncWrite + Unpin),
    mut mode: watch::Receiver<Mode>,
    traffic: &AtomicU64,
) -> io::Result<()> {
    let mut chunk = vec![0; CHUNK_BYTES];
    loop {
        let count = from.read(&mut chunk).await?;
        if count == 0 {
            return Ok(());
        }
        let current = *mode.borrow();
        if let Mode::Delay(by) = current {
            tokio::time::sleep(by).await;
        }
        let resumed = mode.wait_for(|mode| *mode != Mode::Hold).await;
        resumed.map_err(|_| io::ErrorKind::ConnectionAborted)?;
        to.write_all(&chunk[..count]).await?;
        traffic.fetch_add(count as u64, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn echo() -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                tokio::spawn(async move {
                    let (mut read, mut write) = stream.split();
                    tokio::io::copy(&mut read, &mut write).await
                });
            }
        });
        address
    }

    #[tokio::test]
    async fn relay_forwards_holds_and_cuts_connections() {
        let relay = Relay::start([127, 0, 0, 1].into(), echo().await).await.unwrap();
        let mut client = TcpStream::connect(&relay.address).await.unwrap();
        let mut received = [0; 4];
        client.write_all(b"word").await.unwrap();
        client.read_exact(&mut received).await.unwrap();
        assert_eq!(&received, b"word");

        relay.hold();
        client.write_all(b"more").await.unwrap();
        let held = tokio::time::timeout(Duration::from_millis(100), client.read_exact(&mut received)).await;
        assert!(held.is_err());
        relay.resume();
        client.read_exact(&mut received).await.unwrap();
        assert_eq!(&received, b"more");

        relay.cut();
        assert_eq!(client.read(&mut received).await.unwrap_or(0), 0);
        let mut next = TcpStream::connect(&relay.address).await.unwrap();
        assert_eq!(next.read(&mut received).await.unwrap_or(0), 0);
    }
}
