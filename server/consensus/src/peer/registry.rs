//! The other members: their addresses, the connections to them, and which of them are active.

use std::collections::{BTreeMap, BTreeSet};

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use tonic::{Request, Response, Status};

use super::Peer;
use super::append_stream::SILENT_ELECTIONS_MAX;
use super::channel::{ChannelKind, PeerChannel, Timing, open};
use super::dial::{ByteStream, Dialer, dial_any};
use super::identity::{ANY_MEMBER, PeerCaller, PeerIdentity, Refusal};
use super::quorum::Quorum;
use super::reverse::ReverseConnection;
use crate::buffers::BufferSizes;
use crate::metrics::NodeMetrics;
use crate::removal::Removal;
use crate::shared::FatalCause;
use crate::state::StateReader;

/// A member that has not answered for this long is inactive (etcd rafthttp/peer.go, DefaultConnReadTimeout).
const STALLED_AFTER: Duration = Duration::from_secs(5);

/// Unknown callers can invent any number of IDs. After this many reports, only those about members are logged.
const REPORTED_MAX: usize = 256;

/// How long the log is kept for a member that has received the whole state, because it continues from there (etcd
/// server.go, releaseDelayAfterSnapshot).
const LOG_KEPT_AFTER_SNAPSHOT: Duration = Duration::from_secs(30);

/// How long a member is refused that lacks entries which it had acknowledged. It learns this from its next call. If it
/// comes back with the same data, it is detected again.
const ROLLED_BACK_REFUSED: Duration = Duration::from_secs(30);

#[derive(Default)]
struct PeerEntry {
    urgency: Arc<CommitUrgency>,
    too_far_behind: Arc<Notify>,
    urls: Vec<String>,
    /// Whether it has accepted a connection at one of these URLs.
    accepts_connections: bool,
    /// Its URLs before `member update`. It listens there until it restarts, so they are used until it misses a ping.
    former_urls: Vec<String>,
    /// Whether new connections fail although pings succeed on an established one.
    new_connections_fail: bool,
    clients: BTreeMap<ChannelKind, PeerChannel>,
    active_since: Option<Instant>,
    /// When the first ping after the last answer was missed.
    silent_since: Option<Instant>,
    /// What it has acknowledged, as (term in which this member led, index of the last entry).
    acknowledged: Option<(u64, u64)>,
    /// When it was found to lack entries that it had acknowledged.
    rolled_back: Option<Instant>,
    /// A connection that the other member has opened for this one to use.
    reverse_connection: Arc<ReverseConnection>,
}

#[derive(Default)]
struct PeerTable {
    peers: BTreeMap<u64, PeerEntry>,
    removed: BTreeSet<u64>,
    /// A member that has reported this member's removal since that was last checked.
    removal_reporter: Option<u64>,
    /// Incarnations that are known to be in the replicated state.
    incarnations: BTreeMap<u64, u64>,
    /// Refusals that were already logged.
    reported: BTreeSet<(u64, &'static str)>,
    /// The members to which the state is being sent, and when they last took a part of it.
    snapshot_transfers: BTreeMap<u64, Instant>,
    snapshot_arrived: Option<Instant>,
}

/// A state that is being sent to another member.
pub struct SnapshotTransfer {
    registry: Arc<PeerRegistry>,
    to: u64,
    pub arrived: bool,
}

impl Drop for SnapshotTransfer {
    fn drop(&mut self) {
        let mut table = self.registry.table();
        table.snapshot_transfers.remove(&self.to);
        if self.arrived {
            table.snapshot_arrived = Some(Instant::now());
        }
    }
}

pub struct PeerRegistry {
    pub identity: PeerIdentity,
    pub timing: Timing,
    pub buffers: BufferSizes,
    /// The runtime on which this node was started. All traffic between members runs there.
    pub runtime: Handle,
    pub metrics: Arc<NodeMetrics>,
    dialer: Arc<dyn Dialer>,
    state: Arc<dyn StateReader>,
    failure: FatalCause,
    pub quorum: Quorum,
    /// Whether this member has learned that it was removed.
    pub removed: watch::Sender<Option<Removal>>,
    table: Mutex<PeerTable>,
}

impl PeerRegistry {
    pub fn new(
        identity: PeerIdentity,
        timing: Timing,
        buffers: BufferSizes,
        dialer: Arc<dyn Dialer>,
        state: Arc<dyn StateReader>,
        failure: FatalCause,
        metrics: Arc<NodeMetrics>,
    ) -> Arc<Self> {
        Arc::new(Self {
            identity,
            timing,
            buffers,
            metrics,
            dialer,
            state,
            failure,
            runtime: Handle::current(),
            quorum: Quorum::default(),
            removed: watch::Sender::new(None),
            table: Mutex::default(),
        })
    }

    fn table(&self) -> MutexGuard<'_, PeerTable> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sets the current members. Connections to those that left are closed.
    pub fn update(&self, members: &BTreeMap<u64, Peer>) {
        let mut table = self.table();
        table.peers.retain(|id, _| members.contains_key(id));
        for (id, peer) in members.iter().filter(|(id, _)| **id != self.identity.member_id) {
            let known = table.peers.entry(*id).or_default();
            if known.urls != peer.peer_urls {
                if known.accepts_connections {
                    known.former_urls.clone_from(&known.urls);
                }
                known.urls.clone_from(&peer.peer_urls);
                known.accepts_connections = false;
            }
        }
    }

    pub fn add_removed(&self, removed: BTreeSet<u64>) {
        self.table().removed.extend(removed);
    }

    pub fn take_removal_reporter(&self) -> Option<u64> {
        self.table().removal_reporter.take()
    }

    pub fn was_removed(&self, id: u64) -> bool {
        self.table().removed.contains(&id)
    }

    pub fn others(&self) -> Vec<u64> {
        self.table().peers.keys().copied().collect()
    }

    pub fn urls(&self, id: u64) -> Vec<String> {
        self.table()
            .peers
            .get(&id)
            .map_or_else(Vec::new, |peer| peer.urls.clone())
    }

    /// Opens a connection to a member. If the member cannot be reached, it may have opened one itself, which is used
    /// instead.
    pub async fn dial(&self, id: u64) -> std::io::Result<Box<dyn ByteStream>> {
        if let Some(stream) = self.dial_former_urls(id).await {
            return Ok(stream);
        }
        let reverse_connection = self.reverse_connection(id);
        let offered = async {
            tokio::time::sleep(self.timing.heartbeat).await;
            reverse_connection.taken().await
        };
        tokio::select! {
            dialled = dial_any(self.dialer.clone(), self.urls(id), self.timing.election / 2) => match dialled {
                Ok(stream) => {
                    self.record_accepted(id);
                    Ok(stream)
                }
                Err(error) => reverse_connection.take().ok_or_else(|| {
                    self.record_failed_dial(id);
                    if error.kind() != std::io::ErrorKind::TimedOut && self.is_silent(id) {
                        // No process is running there, which is more than a delay.
                        self.mark_inactive(id);
                    }
                    error
                }),
            },
            wire = offered => Ok(wire),
        }
    }

    async fn dial_former_urls(&self, id: u64) -> Option<Box<dyn ByteStream>> {
        let urls = self.table().peers.get(&id)?.former_urls.clone();
        let dialled = dial_any(self.dialer.clone(), urls, self.timing.election / 2).await;
        if dialled.is_err() {
            self.table().peers.get_mut(&id)?.former_urls.clear();
        }
        dialled.ok()
    }

    fn record_failed_dial(&self, id: u64) {
        if let Some(peer) = self.table().peers.get_mut(&id) {
            peer.new_connections_fail = peer.active_since.is_some() && peer.silent_since.is_none();
        }
    }

    fn record_accepted(&self, id: u64) {
        if let Some(peer) = self.table().peers.get_mut(&id) {
            peer.accepts_connections = true;
            peer.new_connections_fail = false;
        }
    }

    /// Returns whether a member refuses connections at all its peer URLs after it accepted some, so its process does not
    /// run. One that never accepted any may be running behind a firewall.
    pub async fn refuses_connections(&self, id: u64) -> bool {
        let accepted = |peer: &PeerEntry| peer.accepts_connections.then(|| peer.urls.clone());
        let Some(urls) = self.table().peers.get(&id).and_then(accepted) else {
            return false;
        };
        for url in &urls {
            match tokio::time::timeout(self.timing.heartbeat, self.dialer.dial(url)).await {
                Ok(Err(error)) if error.kind() == std::io::ErrorKind::ConnectionRefused => {}
                _ => return false,
            }
        }
        true
    }

    pub fn reverse_connection(&self, id: u64) -> Arc<ReverseConnection> {
        self.table().peers.entry(id).or_default().reverse_connection.clone()
    }

    /// Returns a client for a member. It connects at its first use, and again whenever the connection breaks.
    pub fn client(self: &Arc<Self>, id: u64, kind: ChannelKind, urls: &[String]) -> PeerChannel {
        let mut table = self.table();
        let peer = table.peers.entry(id).or_default();
        if peer.urls.is_empty() {
            peer.urls = urls.to_vec();
        }
        let open = || {
            // The first caller may be a client's request, whose runtime may be busy when raft needs the connection
            // next.
            let _entered = self.runtime.enter();
            open(Arc::downgrade(self), id, self.timing)
        };
        peer.clients.entry(kind).or_insert_with(open).clone()
    }

    pub fn commit_urgency(&self, id: u64) -> Arc<CommitUrgency> {
        self.table().peers.entry(id).or_default().urgency.clone()
    }

    /// Notified when entries that are being sent to a member must no longer be waited for.
    pub fn too_far_behind(&self, id: u64) -> Arc<Notify> {
        self.table().peers.entry(id).or_default().too_far_behind.clone()
    }

    /// The transfer ends when the returned value is dropped.
    pub fn begin_snapshot_transfer(self: &Arc<Self>, to: u64) -> SnapshotTransfer {
        self.table().snapshot_transfers.insert(to, Instant::now());
        SnapshotTransfer {
            registry: self.clone(),
            to,
            arrived: false,
        }
    }

    /// Records that a member has taken another part of the state.
    pub fn snapshot_progressed(&self, to: u64) {
        if let Some(progressed) = self.table().snapshot_transfers.get_mut(&to) {
            *progressed = Instant::now();
        }
    }

    /// Returns whether another member needs the log from the position of a state that it is receiving, or received
    /// recently. One whose disk hangs may never finish, so it does not count.
    pub fn needs_log(&self) -> bool {
        let patience = SILENT_ELECTIONS_MAX * self.timing.election;
        let table = self.table();
        let arrived = |at: Instant| at.elapsed() < LOG_KEPT_AFTER_SNAPSHOT;
        let mut transfers = table.snapshot_transfers.values();
        transfers.any(|progressed| progressed.elapsed() < patience) || table.snapshot_arrived.is_some_and(arrived)
    }

    /// Reports that a follower waits for a commit, so the commit index must not wait for more entries.
    pub fn urge_commit(&self, id: u64) {
        if let Some(peer) = self.table().peers.get(&id) {
            peer.urgency.request();
        }
    }

    /// Returns a request that names this member as the caller.
    pub fn request_to<T>(&self, to: u64, message: T) -> Request<T> {
        let mut request = Request::new(message);
        let caller = PeerCaller { who: self.identity, to };
        caller.stamp(request.metadata_mut());
        request
    }

    /// Returns a response that names this member as the sender.
    pub fn response<T>(&self, message: T) -> Response<T> {
        let mut response = Response::new(message);
        self.identity.sign(response.metadata_mut());
        response
    }

    /// Returns the ID of the caller if it may call. Raft messages are accepted from members that are not known here
    /// yet: a member that lags must be able to hear from a leader that joined later.
    pub fn admit<T>(&self, request: &Request<T>, only_members: bool) -> Result<u64, Status> {
        let caller = PeerCaller::read(request.metadata())
            .ok_or_else(|| Status::unauthenticated("the request does not name its caller"))?;
        match self.refusal_for(caller, only_members) {
            None => Ok(caller.who.member_id),
            Some(refusal) => {
                if refusal == Refusal::Removed {
                    self.metrics.removed_peer_requests.inc();
                }
                self.report(caller.who.member_id, refusal, "refused a peer");
                Err(refusal.status())
            }
        }
    }

    fn refusal_for(&self, caller: PeerCaller, only_members: bool) -> Option<Refusal> {
        let PeerCaller { who, to } = caller;
        if who.cluster_id != self.identity.cluster_id {
            return Some(Refusal::Cluster);
        }
        if to != self.identity.member_id && !(to == ANY_MEMBER && self.was_removed(who.member_id)) {
            return Some(Refusal::Target);
        }
        if self.was_removed(who.member_id) {
            return Some(Refusal::Removed);
        }
        if only_members && !self.table().peers.contains_key(&who.member_id) {
            return Some(Refusal::UnknownCaller);
        }
        (!self.has_its_data(who)).then_some(Refusal::Incarnation)
    }

    /// Records that another member acknowledged all entries up to `index` while this member led in `term`.
    pub fn acknowledged(&self, id: u64, term: u64, index: u64) {
        if let Some(peer) = self.table().peers.get_mut(&id) {
            peer.acknowledged = peer.acknowledged.max(Some((term, index)));
        }
    }

    /// Returns whether a member has acknowledged the entry at `index` while this member led in `term`.
    pub fn has_acknowledged(&self, id: u64, term: u64, index: u64) -> bool {
        let acknowledged = self.table().peers.get(&id).and_then(|peer| peer.acknowledged);
        acknowledged.is_some_and(|(led, last)| led == term && last >= index)
    }

    /// Refuses a member that lacks entries which it had acknowledged, and tells it to stop. Its data directory is an
    /// older copy, or its disk lost synced data, so its votes and acknowledgements are worthless.
    pub fn rolled_back(&self, id: u64) -> Status {
        if let Some(peer) = self.table().peers.get_mut(&id) {
            peer.rolled_back = Some(Instant::now());
        }
        self.report(
            id,
            Refusal::Incarnation,
            "a peer lacks entries that it had acknowledged",
        );
        Refusal::Incarnation.status()
    }

    /// Returns whether a member still has the data with which it joined the cluster.
    fn has_its_data(&self, who: PeerIdentity) -> bool {
        let rolled_back = self.table().peers.get(&who.member_id).and_then(|peer| peer.rolled_back);
        if rolled_back.is_some_and(|found| found.elapsed() < ROLLED_BACK_REFUSED) {
            return false;
        }
        if self.table().incarnations.get(&who.member_id) == Some(&who.incarnation) {
            return true;
        }
        match self.state.incarnation(who.member_id) {
            0 => true,
            recorded => {
                self.table().incarnations.insert(who.member_id, recorded);
                recorded == who.incarnation
            }
        }
    }

    /// Checks that a response comes from the member that the request was sent to.
    pub fn verify_response<T>(&self, from: u64, answer: Result<Response<T>, Status>) -> Result<T, Status> {
        let answer = answer.inspect_err(|status| self.refused(from, status))?;
        let who = PeerIdentity::signature(answer.metadata())
            .ok_or_else(|| Status::unavailable("the response does not name its sender"))?;
        let expected = PeerIdentity {
            member_id: from,
            incarnation: who.incarnation,
            ..self.identity
        };
        if who != expected {
            self.report(from, Refusal::Target, "another member answers at the address of a peer");
            return Err(Status::unavailable("another member answers at this address"));
        }
        if !self.has_its_data(who) {
            self.report(from, Refusal::Incarnation, "a peer has lost its data");
            return Err(Status::unavailable("the peer has lost its data"));
        }
        self.mark_active(from);
        Ok(answer.into_inner())
    }

    /// Handles a refusal of this member by another one.
    fn refused(&self, by: u64, status: &Status) {
        match Refusal::read(status) {
            Some(Refusal::Removed) => self.table().removal_reporter = Some(by),
            Some(Refusal::Incarnation) => self.failure.set(format!(
                "member {by:016x} knows this member with other data: the data directory was lost, replaced or put \
                 back to an older copy. Remove this member from the cluster and add it again empty"
            )),
            Some(refusal) => self.report(by, refusal, "a peer refuses this member"),
            None => {}
        }
    }

    fn report(&self, id: u64, refusal: Refusal, what: &'static str) {
        let mut table = self.table();
        let is_member = table.peers.contains_key(&id);
        if (is_member || table.reported.len() < REPORTED_MAX) && table.reported.insert((id, what)) {
            tracing::warn!(remote_peer_id = format!("{id:016x}"), %refusal, "{what}");
        }
    }

    /// Records that a member has answered. Every answer counts, not only one to a ping, because a member that has just
    /// started receives entries before the next ping.
    fn mark_active(&self, id: u64) {
        let mut table = self.table();
        let Some(peer) = table.peers.get_mut(&id) else { return };
        peer.silent_since = None;
        if peer.active_since.is_none() {
            peer.active_since = Some(Instant::now());
            tracing::info!(peer_id = format!("{id:016x}"), "peer became active");
            // Bitnami's start script waits for this message of etcd.
            tracing::info!(
                remote_peer_id = format!("{id:016x}"),
                "established TCP streaming connection with remote peer"
            );
        }
    }

    /// Records that a ping was not answered in time. This happens on a busy machine, so a member becomes inactive only
    /// after a long silence.
    pub fn ping_missed(&self, id: u64) {
        let mut table = self.table();
        let Some(peer) = table.peers.get_mut(&id) else { return };
        peer.former_urls.clear();
        peer.new_connections_fail = false;
        let since = *peer.silent_since.get_or_insert_with(Instant::now);
        drop(table);
        if since.elapsed() >= STALLED_AFTER {
            self.mark_inactive(id);
        }
    }

    /// Returns whether the last ping was missed. Other connections may fail while the one for pings works.
    fn is_silent(&self, id: u64) -> bool {
        let table = self.table();
        table.peers.get(&id).is_some_and(|peer| peer.silent_since.is_some())
    }

    /// Returns whether a member accepts no new connections, or has not answered for two election timeouts, which is more
    /// than a delay.
    pub fn cannot_reach(&self, id: u64) -> bool {
        let is_long_ago = |since: Instant| since.elapsed() >= 2 * self.timing.election;
        let is_unreachable = |peer: &PeerEntry| peer.new_connections_fail || peer.silent_since.is_some_and(is_long_ago);
        self.table().peers.get(&id).is_some_and(is_unreachable)
    }

    fn mark_inactive(&self, id: u64) {
        let touch = self
            .table()
            .peers
            .get_mut(&id)
            .and_then(|peer| peer.active_since.take());
        if touch.is_some() {
            tracing::warn!(peer_id = format!("{id:016x}"), "peer became inactive");
            self.metrics.peer_disconnected(self.identity.member_id, id);
        }
    }

    pub fn active_peers(&self) -> BTreeMap<u64, Duration> {
        let table = self.table();
        let active_for = |(id, peer): (&u64, &PeerEntry)| Some((*id, peer.active_since?.elapsed()));
        table.peers.iter().filter_map(active_for).collect()
    }
}

/// A member that sent a request waits for the commit that follows. The commit comes within this time.
const URGENT_FOR: Duration = Duration::from_millis(50);

/// Whether a follower waits for a commit index. The index is then sent immediately instead of with the next entries.
#[derive(Default)]
pub struct CommitUrgency {
    until: Mutex<Option<Instant>>,
    requested: Notify,
}

impl CommitUrgency {
    /// Returns whether the follower waits now, or did a moment ago.
    pub fn is_urgent(&self) -> bool {
        let until = *self.until.lock().unwrap_or_else(PoisonError::into_inner);
        until.is_some_and(|until| Instant::now() < until)
    }

    pub fn request(&self) {
        *self.until.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now() + URGENT_FOR);
        self.requested.notify_waiters();
    }

    /// Waits until the commit becomes urgent, but at most this long.
    pub async fn wait(&self, linger: Duration) {
        // An error only means that the time is up.
        let _ = tokio::time::timeout(linger, self.requested.notified()).await;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use futures::future::BoxFuture;

    use super::*;
    use crate::metrics::NodeMetrics;
    use crate::peer::PlainDialer;
    use crate::tests::fake::FakeState;

    /// Opens connections while the process at the other end runs.
    #[derive(Default)]
    struct Listening(AtomicBool);

    impl Dialer for Listening {
        fn dial(&self, _: &str) -> BoxFuture<'static, std::io::Result<Box<dyn ByteStream>>> {
            let accepted = self.0.load(Ordering::Relaxed);
            Box::pin(async move {
                match accepted {
                    true => Ok(Box::new(tokio::io::duplex(1).0) as Box<dyn ByteStream>),
                    false => Err(std::io::ErrorKind::ConnectionRefused.into()),
                }
            })
        }
    }

    fn registry() -> Arc<PeerRegistry> {
        registry_with(Arc::new(PlainDialer))
    }

    /// Returns the registry of member 1, which knows member 2.
    fn registry_with(dialer: Arc<dyn Dialer>) -> Arc<PeerRegistry> {
        let identity = PeerIdentity {
            cluster_id: 1,
            member_id: 1,
            incarnation: 1,
        };
        let timing = Timing {
            heartbeat: Duration::from_millis(100),
            election: Duration::from_secs(1),
            started: Instant::now(),
        };
        let state = Arc::new(FakeState::default());
        let metrics = Arc::new(NodeMetrics::default());
        let registry = PeerRegistry::new(
            identity,
            timing,
            BufferSizes::default(),
            dialer,
            state,
            FatalCause::new(),
            metrics,
        );
        registry.update(&[(2, Peer::default())].into());
        registry
    }

    #[tokio::test(start_paused = true)]
    async fn a_member_becomes_inactive_after_a_long_silence_but_not_after_a_late_answer() {
        let registry = registry();
        registry.mark_active(2);
        tokio::time::advance(STALLED_AFTER).await;
        registry.ping_missed(2);
        assert!(!registry.cannot_reach(2));
        assert_eq!(registry.active_peers()[&2], STALLED_AFTER);
        tokio::time::advance(2 * registry.timing.election).await;
        assert!(registry.cannot_reach(2));
        registry.mark_active(2);
        assert!(!registry.cannot_reach(2));
        assert!(registry.active_peers()[&2] > STALLED_AFTER);

        registry.ping_missed(2);
        tokio::time::advance(STALLED_AFTER).await;
        registry.ping_missed(2);
        assert!(registry.active_peers().is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn the_log_is_kept_for_a_member_that_receives_the_state_unless_it_hangs() {
        let registry = registry();
        let patience = SILENT_ELECTIONS_MAX * registry.timing.election;
        let transfer = registry.begin_snapshot_transfer(2);
        tokio::time::advance(patience / 2).await;
        registry.snapshot_progressed(2);
        tokio::time::advance(patience / 2).await;
        assert!(registry.needs_log());
        tokio::time::advance(patience / 2).await;
        assert!(!registry.needs_log());
        drop(transfer);
    }

    #[tokio::test]
    async fn only_a_member_that_accepted_connections_can_refuse_them() {
        let process = Arc::new(Listening::default());
        let registry = registry_with(process.clone());
        let at = |url: &str| {
            let peer = Peer {
                peer_urls: vec![url.to_owned()],
                ..Peer::default()
            };
            registry.update(&[(2, peer)].into());
        };
        at("http://one:2380");
        assert!(!registry.refuses_connections(2).await, "it may run behind a firewall");

        process.0.store(true, Ordering::Relaxed);
        registry.dial(2).await.unwrap();
        assert!(!registry.refuses_connections(2).await, "it runs");
        process.0.store(false, Ordering::Relaxed);
        assert!(registry.refuses_connections(2).await);

        at("http://two:2380");
        assert!(
            !registry.refuses_connections(2).await,
            "nothing is known about its new address"
        );
    }

    #[tokio::test]
    async fn a_failed_dial_asks_for_a_reverse_connection_although_pings_succeed() {
        let registry = registry();
        registry.mark_active(2);
        assert!(registry.dial(2).await.is_err());
        registry.mark_active(2);
        assert!(registry.cannot_reach(2));
        registry.ping_missed(2);
        assert!(!registry.cannot_reach(2), "it is restarting");
    }

    #[tokio::test]
    async fn unknown_callers_cannot_fill_the_memory() {
        let registry = registry();
        for id in 1000..10_000 {
            registry.report(id, Refusal::UnknownCaller, "refused a peer");
        }
        registry.report(2, Refusal::Target, "refused a peer");
        let reported = &registry.table().reported;
        assert_eq!(reported.len(), REPORTED_MAX + 1);
        assert!(reported.contains(&(2, "refused a peer")), "members are always reported");
    }
}
