//! The network between simulated hosts: connections with delays, losses and partitions.
//!
//! A connection carries bytes in order, like TCP. A lost packet delays everything behind it, and a partition holds
//! everything back until it heals. Both sides live in different processes, one of which may be gone.

use std::collections::{BTreeMap, VecDeque};
use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::{Buf, Bytes};
use futures::future::BoxFuture;
use taffrail_consensus::{ByteStream, Dialer};
use taffrail_e2e::client::connector;
use taffrail_e2e::random::Random;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::mpsc;
use tonic::transport::{Channel, Endpoint};

use crate::machine::{self, ProcessId, Sleeper, WORLD};

/// A host has one address, and processes that run there one after the other.
pub type HostId = usize;
/// The host of all clients.
pub const CLIENTS: HostId = usize::MAX;

/// Bytes that may be on their way in one direction of a connection.
const WINDOW_BYTES: usize = 1 << 20;
const MILLI: u64 = 1_000_000;
const RETRANSMIT_NANOS: (u64, u64) = (200 * MILLI, 900 * MILLI);
const HELD: u64 = u64::MAX;

/// Delays between hosts.
#[derive(Debug, Clone, Copy)]
pub struct Latency {
    pub min_micros: u64,
    pub max_micros: u64,
    /// One packet in this many is lost. 0 for none.
    pub lost_one_in: u64,
}

#[derive(Clone)]
pub struct Network(Arc<Mutex<Hosts>>);

struct Hosts {
    random: Random,
    latency: Latency,
    listeners: BTreeMap<String, Listener>,
    /// Names of hosts besides `m0`, `m1` and so on.
    names: BTreeMap<String, HostId>,
    /// Directions in which nothing arrives.
    blocked: Vec<(HostId, HostId)>,
    /// Hosts without power: they do not even refuse connections.
    dark: Vec<HostId>,
    pipes: Vec<Weak<Pipe>>,
}

#[derive(Clone)]
struct Listener {
    host: HostId,
    process: ProcessId,
    accepted: mpsc::UnboundedSender<Stream>,
}

/// One direction of a connection.
struct Pipe {
    from: (HostId, ProcessId),
    to: (HostId, ProcessId),
    state: Mutex<PipeState>,
}

#[derive(Default)]
struct PipeState {
    /// With the time of their arrival. An empty packet ends the stream.
    packets: VecDeque<(u64, Bytes)>,
    bytes: usize,
    reset: bool,
    reader: Option<Sleeper>,
    writer: Option<Sleeper>,
}

/// One end of a connection.
pub struct Stream {
    network: Network,
    incoming: Arc<Pipe>,
    outgoing: Arc<Pipe>,
}

impl Network {
    pub fn new(random: Random, latency: Latency) -> Self {
        Self(Arc::new(Mutex::new(Hosts {
            random,
            latency,
            listeners: BTreeMap::new(),
            names: BTreeMap::new(),
            blocked: Vec::new(),
            dark: Vec::new(),
            pipes: Vec::new(),
        })))
    }

    fn hosts(&self) -> MutexGuard<'_, Hosts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Replaces the additional names of a host, which may be DNS names and IP addresses.
    pub fn set_names(&self, host: HostId, names: impl IntoIterator<Item = String>) {
        let mut hosts = self.hosts();
        hosts.names.retain(|_, named| *named != host);
        hosts.names.extend(names.into_iter().map(|name| (name, host)));
    }

    /// Accepts connections to an address, as the process of the caller.
    pub fn listen(&self, address: &str, host: HostId, process: ProcessId) -> mpsc::UnboundedReceiver<Stream> {
        let (accepted, connections) = mpsc::unbounded_channel();
        let listener = Listener {
            host,
            process,
            accepted,
        };
        self.hosts().listeners.insert(address.to_owned(), listener);
        connections
    }

    /// Connects to an address. Takes as long as the network is interrupted.
    pub async fn connect(&self, address: String, host: HostId, process: ProcessId) -> io::Result<Stream> {
        loop {
            let (delay, reached) = self.hosts().try_connect(self, &address, (host, process));
            tokio::time::sleep(Duration::from_nanos(delay)).await;
            match reached {
                Some(Ok((stream, listener, other))) => {
                    if machine::is_alive(listener.process) && listener.accepted.send(other).is_ok() {
                        return Ok(stream);
                    }
                    std::mem::forget(listener);
                    return Err(ErrorKind::ConnectionRefused.into());
                }
                Some(Err(error)) => return Err(error),
                None => {}
            }
        }
    }

    /// Connects a client to an endpoint.
    pub async fn connect_client(self, endpoint: Endpoint) -> Result<Channel, tonic::transport::Error> {
        let address = endpoint.uri().authority().map(ToString::to_string).unwrap_or_default();
        let connector = connector(move || {
            let (network, address) = (self.clone(), address.clone());
            async move { network.connect(address, CLIENTS, WORLD).await }
        });
        endpoint.connect_with_connector(connector).await
    }

    pub fn set_latency(&self, latency: Latency) {
        self.hosts().latency = latency;
    }

    /// Stops everything from one host to another.
    pub fn block(&self, from: HostId, to: HostId) {
        self.hosts().blocked.push((from, to));
    }

    /// Ends all interruptions.
    pub fn heal(&self) {
        let mut hosts = self.hosts();
        hosts.blocked.clear();
        let now = machine::now();
        let mut readers = Vec::new();
        for pipe in hosts.live_pipes() {
            let mut state = pipe.state();
            let mut arrival = now + hosts.random.below(400 * MILLI);
            for (at, _) in &mut state.packets {
                if *at == HELD {
                    *at = arrival;
                    arrival += 1;
                }
            }
            readers.push((pipe.to.1, state.reader.take()));
        }
        drop(hosts);
        wake_all(readers);
    }

    /// A process has ended. Its connections are reset, unless its host has lost power: then nobody hears of it.
    pub fn process_ended(&self, host: HostId, process: ProcessId, has_power: bool) {
        let mut hosts = self.hosts();
        let (ended, listeners) = std::mem::take(&mut hosts.listeners)
            .into_iter()
            .partition(|(_, listener)| listener.process == process);
        hosts.listeners = listeners;
        // Dropping these would wake tasks of the process.
        std::mem::forget::<BTreeMap<String, Listener>>(ended);
        if !has_power {
            hosts.dark.push(host);
        }
        let mut wakers = Vec::new();
        for pipe in hosts.live_pipes() {
            if has_power && (pipe.from.1 == process || pipe.to.1 == process) {
                wakers.extend(pipe.reset());
            }
        }
        drop(hosts);
        wake_all(wakers);
    }

    /// A host has power again and resets what it does not know.
    pub fn host_started(&self, host: HostId) {
        let mut hosts = self.hosts();
        if !hosts.dark.contains(&host) {
            return;
        }
        hosts.dark.retain(|dark| *dark != host);
        let concerned = |pipe: &Arc<Pipe>| pipe.from.0 == host || pipe.to.0 == host;
        let wakers: Vec<_> = hosts
            .live_pipes()
            .iter()
            .filter(|pipe| concerned(pipe))
            .flat_map(|pipe| pipe.reset())
            .collect();
        drop(hosts);
        wake_all(wakers);
    }
}

type Reached = io::Result<(Stream, Listener, Stream)>;

impl Hosts {
    /// Returns how long the attempt takes, and its result. Without one, it must be repeated.
    fn try_connect(&mut self, network: &Network, address: &str, from: (HostId, ProcessId)) -> (u64, Option<Reached>) {
        const RETRY_NANOS: u64 = 250 * MILLI;
        let (name, port) = address.rsplit_once(':').unwrap_or((address, ""));
        let numbered = || name.strip_prefix('m')?.parse().ok();
        let to: HostId = self.names.get(name).copied().or_else(numbered).unwrap_or(CLIENTS);
        if self.is_blocked(from.0, to) || self.is_blocked(to, from.0) || self.dark.contains(&to) {
            return (RETRY_NANOS, None);
        }
        let delay = self.delay() + self.delay();
        let Some(listener) = self.listeners.get(&format!("m{to}:{port}")).cloned() else {
            return (delay, Some(Err(ErrorKind::ConnectionRefused.into())));
        };
        let to = (listener.host, listener.process);
        let pipe = |from, to| {
            Arc::new(Pipe {
                from,
                to,
                state: Mutex::default(),
            })
        };
        let (there, back) = (pipe(from, to), pipe(to, from));
        self.pipes.retain(|pipe| pipe.strong_count() > 0);
        self.pipes.extend([Arc::downgrade(&there), Arc::downgrade(&back)]);
        let near = Stream::new(network, back.clone(), there.clone());
        let far = Stream::new(network, there, back);
        (delay, Some(Ok((near, listener, far))))
    }

    fn is_blocked(&self, from: HostId, to: HostId) -> bool {
        self.blocked.contains(&(from, to))
    }

    fn delay(&mut self) -> u64 {
        let Latency {
            min_micros,
            max_micros,
            lost_one_in,
        } = self.latency;
        let lost = lost_one_in > 0 && self.random.below(lost_one_in) == 0;
        let retransmit = if lost {
            self.random.between(RETRANSMIT_NANOS.0, RETRANSMIT_NANOS.1)
        } else {
            0
        };
        self.random.between(min_micros * 1_000, max_micros * 1_000) + retransmit
    }

    fn live_pipes(&self) -> Vec<Arc<Pipe>> {
        self.pipes.iter().filter_map(Weak::upgrade).collect()
    }
}

/// Wakes tasks of other processes. Nothing of a process that has ended may run, not even a destructor.
fn wake_all(sleepers: impl IntoIterator<Item = (ProcessId, Option<Sleeper>)>) {
    for (process, sleeper) in sleepers {
        match sleeper {
            Some(sleeper) if machine::is_alive(process) => sleeper.wake(),
            sleeper => std::mem::forget(sleeper),
        }
    }
}

impl Pipe {
    fn state(&self) -> MutexGuard<'_, PipeState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns those who wait, with their processes.
    fn reset(&self) -> [(ProcessId, Option<Sleeper>); 2] {
        let mut state = self.state();
        state.reset = true;
        [(self.to.1, state.reader.take()), (self.from.1, state.writer.take())]
    }

    /// Sends a packet. An empty one ends the stream.
    fn send(&self, network: &Network, packet: Bytes) {
        let arrival = {
            let mut hosts = network.hosts();
            let delay = hosts.delay();
            if hosts.is_blocked(self.from.0, self.to.0) {
                HELD
            } else {
                machine::now() + delay
            }
        };
        let mut state = self.state();
        let arrival = arrival.max(state.packets.back().map_or(0, |(at, _)| *at));
        state.bytes += packet.len();
        state.packets.push_back((arrival, packet));
        if arrival != HELD
            && let Some(reader) = state.reader.take()
        {
            reader.wake_at(arrival);
        }
    }
}

impl Stream {
    fn new(network: &Network, incoming: Arc<Pipe>, outgoing: Arc<Pipe>) -> Self {
        Self {
            network: network.clone(),
            incoming,
            outgoing,
        }
    }
}

impl AsyncRead for Stream {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let pipe = self.incoming.clone();
        let mut state = pipe.state();
        if state.reset {
            return Poll::Ready(Err(ErrorKind::ConnectionReset.into()));
        }
        match state.packets.front_mut() {
            Some((at, packet)) if *at <= machine::now() => {
                let bytes = packet.len().min(buffer.remaining());
                if bytes == 0 {
                    return Poll::Ready(Ok(()));
                }
                buffer.put_slice(&packet[..bytes]);
                packet.advance(bytes);
                if packet.is_empty() {
                    state.packets.pop_front();
                }
                state.bytes -= bytes;
                let writer = state.writer.take();
                drop(state);
                wake_all([(pipe.from.1, writer)]);
                return Poll::Ready(Ok(()));
            }
            Some((HELD, _)) | None => state.reader = Some(Sleeper::new(cx)),
            Some((at, _)) => Sleeper::new(cx).wake_at(*at),
        }
        Poll::Pending
    }
}

impl AsyncWrite for Stream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let mut state = self.outgoing.state();
        if state.reset {
            return Poll::Ready(Err(ErrorKind::ConnectionReset.into()));
        }
        if state.bytes >= WINDOW_BYTES {
            state.writer = Some(Sleeper::new(cx));
            return Poll::Pending;
        }
        drop(state);
        if !bytes.is_empty() {
            self.outgoing.send(&self.network, Bytes::copy_from_slice(bytes));
        }
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.outgoing.send(&self.network, Bytes::new());
        Poll::Ready(Ok(()))
    }
}

impl Drop for Stream {
    /// The other side reads what was sent, and cannot write any more.
    fn drop(&mut self) {
        self.outgoing.send(&self.network, Bytes::new());
        wake_all(self.incoming.reset());
    }
}

/// Opens the connections of one process to its peers.
pub struct HostDialer {
    pub network: Network,
    pub host: HostId,
    pub process: ProcessId,
}

impl Dialer for HostDialer {
    fn dial(&self, url: &str) -> BoxFuture<'static, io::Result<Box<dyn ByteStream>>> {
        let address = url.trim_start_matches("http://").to_owned();
        let (network, host, process) = (self.network.clone(), self.host, self.process);
        Box::pin(async move {
            let stream = network.connect(address, host, process).await?;
            Ok(Box::new(stream) as Box<dyn ByteStream>)
        })
    }
}
