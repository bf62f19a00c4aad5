//! Several nodes in one process, connected over loopback.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU16, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use openraft::async_runtime::WatchReceiver;
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio_stream::wrappers::TcpListenerStream;
use tonic::transport::Server;

use super::fake::{FakeState, config, log_options, parts};
use super::gates::{Gated, Gates};
use crate::log::memory_disk::{FaultDecision, MemoryDisk, Step};
use crate::start::start;
use crate::{
    ByteStream, ChangeError, Dialer, MemberChange, Node, NodeConfig, Peer, PeerRequestError, PeerRequestHandler,
    PlainDialer, discover, first_membership,
};

fn request(number: u64) -> Bytes {
    Bytes::from(format!("request {number}"))
}

/// What survives a restart of a node.
#[derive(Clone)]
struct Home {
    id: u64,
    port: u16,
    disk: MemoryDisk,
    state: FakeState,
    config: NodeConfig,
    gates: Gates,
    dialer: Arc<dyn Dialer>,
    kept_log_bytes_max: u64,
}

struct Living {
    home: Home,
    node: Node,
    /// Each node has a runtime of its own, which can be stopped like a process.
    runtime: Runtime,
}

impl Home {
    async fn new(id: u64) -> (Home, TcpListener) {
        let door = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = door.local_addr().unwrap().port();
        let mut config = config();
        (config.identity.member_id, config.identity.incarnation) = (id, id * 100);
        config.initial_members = None;
        let home = Home {
            id,
            port,
            disk: MemoryDisk::default(),
            state: FakeState::default(),
            config,
            gates: Gates::default(),
            dialer: Arc::new(PlainDialer),
            kept_log_bytes_max: log_options().kept_bytes_max,
        };
        (home, door)
    }

    fn peer(&self, learner: bool) -> Peer {
        Peer {
            peer_urls: vec![format!("http://127.0.0.1:{}", self.port)],
            learner,
        }
    }

    async fn restart(self) -> Living {
        let door = TcpListener::bind(("127.0.0.1", self.port)).await.unwrap();
        self.wake(door).await
    }

    async fn wake(self, door: TcpListener) -> Living {
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        let home = self.clone();
        let door = door.into_std().unwrap();
        let wake = async move || {
            let mut parts = parts(Arc::new(home.disk.clone()), &home.state);
            parts.log.kept_bytes_max = home.kept_log_bytes_max;
            parts.log.purge_above_bytes = home.config.settings.log.purge_above_bytes;
            parts.dialer = home.dialer.clone();
            let node = start(home.config.clone(), parts).await.unwrap();
            let service = Server::builder().add_service(Gated::new(node.peer_service(), home.gates.clone()));
            let door = TcpListenerStream::new(TcpListener::from_std(door).unwrap());
            tokio::spawn(service.serve_with_incoming(door));
            node
        };
        // Rust 1.90 cannot prove that this future is `Send`, which `spawn` requires.
        let woken = runtime.spawn_blocking(move || Handle::current().block_on(wake()));
        let node = woken.await.unwrap();
        Living {
            home: self,
            node,
            runtime,
        }
    }
}

impl Living {
    async fn change(&self, change: MemberChange) {
        self.node.change_members(change).await.unwrap();
    }

    async fn kill(self) -> Home {
        self.node.shutdown().await;
        let runtime = self.runtime;
        let ended = tokio::task::spawn_blocking(move || runtime.shutdown_timeout(Duration::from_secs(5)));
        ended.await.unwrap();
        self.home
    }
}

async fn founded(count: u64) -> Vec<Living> {
    founded_with(count, |_| {}).await
}

async fn founded_with(count: u64, mut change: impl FnMut(&mut Home)) -> Vec<Living> {
    let mut homes = Vec::new();
    for id in 1..=count {
        let (mut home, door) = Home::new(id).await;
        change(&mut home);
        homes.push((home, door));
    }
    let initial_members: BTreeMap<u64, Peer> = homes.iter().map(|(home, _)| (home.id, home.peer(false))).collect();
    let mut living = Vec::new();
    for (mut home, door) in homes {
        home.config.initial_members = Some(initial_members.clone());
        living.push(home.wake(door).await);
    }
    living
}

async fn in_time<T>(what: &str, awaited: impl Future<Output = T>) -> T {
    let ended = tokio::time::timeout(Duration::from_secs(20), awaited).await;
    ended.unwrap_or_else(|_| panic!("it should come in time: {what}"))
}

async fn leader(nodes: &[Living]) -> usize {
    let found = async {
        loop {
            for (at, living) in nodes.iter().enumerate() {
                let now = *living.node.leadership().borrow();
                if now.leader == Some(living.home.id) {
                    return at;
                }
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    in_time("a leader", found).await
}

/// Proposes requests one after the other.
async fn propose_all(living: &Living, numbers: Range<u64>) {
    for number in numbers {
        living.node.propose(number, request(number)).await.unwrap().unwrap();
    }
}

async fn until(what: &str, mut holds: impl FnMut() -> bool) {
    let waited = async {
        while !holds() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    in_time(what, waited).await;
}

async fn close(nodes: Vec<Living>) {
    for living in nodes {
        living.kill().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_member_takes_proposals_and_reads_what_was_acknowledged() {
    let nodes = founded(3).await;
    leader(&nodes).await;
    for number in 0..30 {
        let at = (number % 3) as usize;
        nodes[at].node.propose(number, request(number)).await.unwrap().unwrap();
        let elsewhere = &nodes[(at + 1) % 3];
        elsewhere.node.read_barrier().await.unwrap();
        assert_eq!(elsewhere.home.state.requests().len() as u64, number + 1);
    }
    let expected: Vec<Bytes> = (0..30).map(request).collect();
    for living in &nodes {
        living.node.read_barrier().await.unwrap();
        assert_eq!(living.home.state.requests(), expected);
    }
    close(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_thousand_forwarded_proposals_are_applied_once_each() {
    let nodes = founded(3).await;
    let follower = (leader(&nodes).await + 1) % 3;
    let tasks: Vec<_> = (0..1000)
        .map(|number| {
            let node = nodes[follower].node.clone();
            tokio::spawn(async move { node.propose(number, request(number)).await })
        })
        .collect();
    for task in tasks {
        task.await.unwrap().unwrap().unwrap();
    }
    let mut applied = nodes[follower].home.state.requests();
    applied.sort();
    applied.dedup();
    assert_eq!(applied.len(), 1000);
    assert_eq!(nodes[follower].home.state.requests().len(), 1000);
    close(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_others_continue_without_a_dead_leader_and_it_can_return() {
    let mut nodes = founded(3).await;
    let dead = leader(&nodes).await;
    nodes[dead].node.propose(0, request(0)).await.unwrap().unwrap();
    let home = nodes.remove(dead).kill().await;
    // Requests wait meanwhile for the next leader.
    nodes[0].node.propose(1, request(1)).await.unwrap().unwrap();
    nodes[1].node.propose(2, request(2)).await.unwrap().unwrap();

    let back = home.restart().await;
    back.node.read_barrier().await.unwrap();
    assert_eq!(back.home.state.requests(), [request(0), request(1), request(2)]);
    nodes.push(back);
    close(nodes).await;
}

/// An election after a timeout would come too late for this test.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_leader_whose_process_has_ended_is_replaced_without_a_timeout() {
    let mut nodes = founded_with(3, |home| {
        home.config.settings.heartbeat_interval = Duration::from_millis(500);
        home.config.settings.election_timeout = Duration::from_secs(20);
    })
    .await;
    let dead = leader(&nodes).await;
    nodes[dead].node.propose(0, request(0)).await.unwrap().unwrap();
    nodes.remove(dead).kill().await;
    let next = leader(&nodes).await;
    nodes[next].node.propose(1, request(1)).await.unwrap().unwrap();
    close(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_is_transferred_on_request() {
    let nodes = founded(3).await;
    let from = leader(&nodes).await;
    let term = nodes[from].node.progress().term;
    let to = (from + 1) % 3;
    nodes[from].node.transfer_leadership(nodes[to].home.id).await.unwrap();
    assert_eq!(leader(&nodes).await, to);
    assert_eq!(nodes[to].node.progress().term, term + 1);
    nodes[from].node.propose(1, request(1)).await.unwrap().unwrap();
    nodes[to].node.yield_leadership().await;
    assert_ne!(leader(&nodes).await, to);
    close(nodes).await;
}

/// A leader refuses proposals while it transfers its leadership. The refusals may arrive after the next leader has
/// appended them.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn nothing_is_appended_twice_while_leadership_moves() {
    const CLIENTS: u64 = 24;
    let nodes = founded(3).await;
    leader(&nodes).await;
    let moving = Arc::new(AtomicBool::new(true));
    let propose = |client: u64| {
        let (node, moving) = (nodes[client as usize % 3].node.clone(), moving.clone());
        tokio::spawn(async move {
            for number in (client..).step_by(CLIENTS as usize) {
                // It may remain unknown whether the request was applied.
                let _ = node.propose(number, request(number)).await;
                if !moving.load(Ordering::Relaxed) {
                    return;
                }
            }
        })
    };
    let clients: Vec<_> = (0..CLIENTS).map(propose).collect();
    for _ in 0..20 {
        let from = leader(&nodes).await;
        let done = nodes[from].home.state.requests().len();
        until("clients get on", || nodes[from].home.state.requests().len() > done + 60).await;
        let to = nodes[(from + 1) % 3].home.id;
        // The node may lose its leadership in the meantime.
        let _ = nodes[from].node.transfer_leadership(to).await;
    }
    moving.store(false, Ordering::Relaxed);
    futures::future::join_all(clients).await;
    nodes[0].node.read_barrier().await.unwrap();
    let applied = nodes[0].home.state.requests();
    let once: BTreeSet<_> = applied.iter().collect();
    assert_eq!(applied.len(), once.len());
    close(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_grows_and_shrinks() {
    let mut nodes = founded(1).await;
    leader(&nodes).await;
    nodes[0].node.propose(0, request(0)).await.unwrap().unwrap();

    // A member that is not running yet does not affect the quorum.
    let (home, door) = Home::new(2).await;
    let add = |peer| MemberChange::Add { id: 2, peer };
    nodes[0].change(add(home.peer(false))).await;
    assert!(matches!(
        nodes[0].node.change_members(add(home.peer(false))).await,
        Err(ChangeError::Refused(_))
    ));
    nodes[0].node.propose(1, request(1)).await.unwrap().unwrap();
    nodes.push(home.wake(door).await);
    until("two voters", || nodes[0].node.voters().len() == 2).await;

    let (home, door) = Home::new(3).await;
    let add = MemberChange::Add {
        id: 3,
        peer: home.peer(true),
    };
    let lead = leader(&nodes).await;
    nodes[lead].change(add).await;
    nodes.push(home.wake(door).await);
    nodes[2].node.propose(2, request(2)).await.unwrap().unwrap();
    assert!(nodes[2].node.members()[&3].learner);
    nodes[lead].change(MemberChange::Promote { id: 3 }).await;
    assert_eq!(nodes[lead].node.voters().len(), 3);

    // The leader removes itself. The others continue, and it learns of its removal.
    let own = nodes[lead].home.id;
    nodes[lead].change(MemberChange::Remove { id: own }).await;
    let removed = nodes.remove(lead);
    in_time("the removal", removed.node.removed()).await;
    removed.kill().await;
    nodes[0].node.propose(3, request(3)).await.unwrap().unwrap();
    assert!(nodes[0].node.was_removed(own));
    close(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_member_that_was_away_learns_of_its_removal() {
    let mut nodes = founded(3).await;
    let lead = leader(&nodes).await;
    let away = nodes.remove((lead + 1) % 3).kill().await;
    let lead = leader(&nodes).await;
    nodes[lead].change(MemberChange::Remove { id: away.id }).await;
    let started = start(away.config.clone(), parts(Arc::new(away.disk.clone()), &away.state)).await;
    match started {
        Err(error) => assert!(matches!(error, crate::StartError::RemovalReported(_)), "{error}"),
        // It was killed before its first vote, so it counts as new and learns of its removal while it runs.
        Ok(node) => {
            assert!(matches!(
                in_time("the removal", node.removed()).await,
                crate::Removal::ReportedBy(_)
            ));
            node.shutdown().await;
        }
    }
    close(nodes).await;
}

fn keep_a_short_log(home: &mut Home) {
    home.config.settings.snapshot_count_entries = 20;
    home.config.settings.snapshot_catchup_entries = 5;
}

fn purged_index(living: &Living) -> u64 {
    let metrics = living.node.inner.raft.metrics();
    let purged = metrics.borrow_watched().purged;
    purged.map_or(0, |id| id.index() + 1)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_is_too_far_behind_gets_the_whole_state() {
    let mut nodes = founded_with(3, keep_a_short_log).await;
    let lead = leader(&nodes).await;
    let away = nodes.remove((lead + 1) % 3).kill().await;
    propose_all(&nodes[0], 0..200).await;
    let short = |living: &Living| purged_index(living) > 100;
    until("the logs to be short", || nodes.iter().all(short)).await;
    let back = away.restart().await;
    back.node.read_barrier().await.unwrap();
    assert_eq!(back.home.state.requests().len(), 200);
    assert!(back.home.state.0.lock().unwrap().installed.is_some());
    back.node.propose(200, request(200)).await.unwrap().unwrap();

    // It starts again from there.
    let home = back.kill().await;
    let back = home.restart().await;
    back.node.read_barrier().await.unwrap();
    assert_eq!(back.home.state.requests().len(), 201);
    nodes.push(back);
    close(nodes).await;
}

/// Eight of these fill a segment.
fn large_request(number: u64) -> Bytes {
    Bytes::from(format!("{number:>8000}"))
}

async fn propose_large(living: &Living, numbers: Range<u64>) {
    for number in numbers {
        living
            .node
            .propose(number, large_request(number))
            .await
            .unwrap()
            .unwrap();
    }
}

fn segments(living: &Living) -> usize {
    let names = living.home.disk.names();
    names.iter().filter(|name| name.ends_with(".log")).count()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn the_log_is_purged_by_size_and_a_member_that_was_away_needs_one_snapshot() {
    let mut nodes = founded_with(3, |home| home.config.settings.log.purge_above_bytes = 256 << 10).await;
    let lead = leader(&nodes).await;
    let away = nodes.remove((lead + 1) % 3).kill().await;
    propose_large(&nodes[0], 0..200).await;
    until("short logs", || nodes.iter().all(|living| segments(living) <= 4)).await;
    assert!(nodes.iter().all(|living| segments(living) >= 2));

    away.state.0.lock().unwrap().writing_takes = Duration::from_millis(5);
    let back = away.restart().await;
    let writes = async {
        let mut next = 200;
        while back.home.state.requests().len() as u64 + 10 < next {
            propose_large(&nodes[0], next..next + 1).await;
            next += 1;
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    in_time("the member to catch up under writes", writes).await;
    assert_eq!(back.home.state.0.lock().unwrap().installs, 1);
    nodes.push(back);
    close(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn abandoned_proposals_count_against_the_limit_of_the_leader() {
    let nodes = founded_with(3, |home| {
        home.config.settings.buffers.message_bytes = 4000;
        // A new leader would append an entry of its own.
        home.config.settings.election_timeout = Duration::from_secs(5);
    })
    .await;
    let lead = &nodes[leader(&nodes).await];
    propose_all(lead, 0..1).await;
    let before = lead.node.progress().applied_index;
    for living in &nodes {
        // Otherwise the answer to a new entry could pass the gate together with an earlier answer.
        living.node.wait_applied(before).await;
        living.home.gates.entries.close_from(before + 1);
    }
    for (number, living) in (1..30).zip(nodes.iter().cycle()) {
        let proposed = living.node.propose(number, large_request(number));
        assert!(tokio::time::timeout(Duration::from_millis(5), proposed).await.is_err());
    }
    // Three of its own and three forwarded ones.
    until("the limit to be reached", || lead.node.last_index() >= before + 6).await;
    assert_eq!(lead.node.last_index(), before + 6);
    for living in &nodes {
        living.home.gates.entries.open();
    }
    for (first, living) in (30..).step_by(10).zip(&nodes) {
        in_time("later proposals", propose_large(living, first..first + 10)).await;
    }
    close(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_log_can_be_trimmed_early_while_all_members_continue() {
    let nodes = founded(3).await;
    let lead = leader(&nodes).await;
    propose_large(&nodes[lead], 0..50).await;
    for living in &nodes {
        living.node.read_barrier().await.unwrap();
        assert_eq!(purged_index(living), 0);
        living.node.set_disk_short(true);
        until("one file to be left", || living.home.disk.names().len() == 1).await;
    }
    for (number, living) in (50..).zip(&nodes) {
        living.node.propose(number, request(number)).await.unwrap().unwrap();
    }
    close(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_lost_its_data_is_refused() {
    let mut nodes = founded(3).await;
    let lead = leader(&nodes).await;
    let victim = nodes.remove((lead + 1) % 3).kill().await;
    for living in &nodes {
        living.home.state.0.lock().unwrap().incarnations = [(victim.id, victim.config.identity.incarnation)].into();
    }
    let (mut empty, _) = Home::new(victim.id).await;
    (empty.port, empty.config.initial_members) = (victim.port, victim.config.initial_members.clone());
    empty.config.identity.incarnation += 1;
    let empty = empty.restart().await;
    let cause = in_time("the failure", empty.node.failed()).await;
    assert!(cause.contains("the data directory was lost"), "{cause}");
    empty.kill().await;
    nodes[0].node.propose(1, request(1)).await.unwrap().unwrap();
    close(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_with_an_older_copy_of_its_disk_is_told_to_stop() {
    let mut nodes = founded(3).await;
    let lead = leader(&nodes).await;
    let follower = nodes.remove((lead + 1) % 3).kill().await;
    let (old_disk, old_state) = (follower.disk.after_crash(0, || true), follower.state.copy());
    let follower = follower.restart().await;
    propose_all(&nodes[0], 0..20).await;
    until("the follower to have everything", || {
        follower.home.state.requests().len() == 20
    })
    .await;
    let mut follower = follower.kill().await;
    (follower.disk, follower.state) = (old_disk, old_state);
    let follower = follower.restart().await;
    let cause = in_time("the failure", follower.node.failed()).await;
    assert!(cause.contains("put back to an older copy"), "{cause}");
    follower.kill().await;
    nodes[0].node.propose(20, request(20)).await.unwrap().unwrap();
    close(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_of_another_cluster_is_refused() {
    let nodes = founded(1).await;
    leader(&nodes).await;
    let (mut stranger, door) = Home::new(2).await;
    stranger.config.identity.cluster_id += 1;
    let initial_members = [(1, nodes[0].home.peer(false)), (2, stranger.peer(false))];
    stranger.config.initial_members = Some(initial_members.into());
    let stranger = stranger.wake(door).await;
    let asked = stranger.node.call_peer(1, Bytes::new(), Duration::from_secs(5)).await;
    assert!(matches!(asked, Err(PeerRequestError::Unreachable(1))), "{asked:?}");
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert_eq!(stranger.node.leadership().borrow().leader, None);
    close(nodes).await;
    stranger.kill().await;
}

struct Echo;

impl PeerRequestHandler for Echo {
    fn handle(&self, from: u64, question: Bytes) -> BoxFuture<'static, Result<Bytes, String>> {
        Box::pin(async move {
            match question.is_empty() {
                true => Err(format!("{from} asks nothing")),
                false => Ok(question),
            }
        })
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_ask_each_other_and_describe_their_cluster() {
    let nodes = founded(3).await;
    leader(&nodes).await;
    nodes[1].node.handle_peer_requests(Arc::new(Echo));
    let ask = |question: &'static [u8]| {
        let node = nodes[0].node.clone();
        async move {
            node.call_peer(2, Bytes::from_static(question), Duration::from_secs(5))
                .await
        }
    };
    assert_eq!(ask(b"hello").await.unwrap(), "hello");
    assert!(matches!(ask(b"").await, Err(PeerRequestError::Refused(why)) if why == "1 asks nothing"));
    let facts = discover(Arc::new(crate::PlainDialer), &nodes[2].home.peer(false).peer_urls[0])
        .await
        .unwrap();
    assert_eq!((facts.cluster_id, facts.members.len()), (1, 3));
    close(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_survivor_starts_a_cluster_of_its_own() {
    let mut nodes = founded(3).await;
    leader(&nodes).await;
    nodes[0].node.propose(0, request(0)).await.unwrap().unwrap();
    nodes[1].node.read_barrier().await.unwrap();
    let mut survivor = nodes.remove(1).kill().await;
    close(nodes).await;
    survivor.config.settings.force_new_cluster = Some(crate::ForceNewCluster {
        peer_urls: survivor.peer(false).peer_urls,
        peer_urls_are_explicit: true,
    });
    let alone = survivor.restart().await;
    alone.node.propose(1, request(1)).await.unwrap().unwrap();
    assert_eq!(alone.home.state.requests(), [request(0), request(1)]);
    assert_eq!(alone.node.members().len(), 1);
    assert!(alone.node.was_removed(1) && alone.node.was_removed(3));
    alone.kill().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn entries_are_applied_only_once_they_are_in_the_own_log() {
    let nodes = founded(3).await;
    let lead = leader(&nodes).await;
    let slow = &nodes[(lead + 1) % 3];
    slow.node.read_barrier().await.unwrap();
    let hangs = hang_the_disk(&slow.home.disk);
    // The other two form a quorum.
    propose_all(&nodes[lead], 0..20).await;
    let other = &nodes[(lead + 2) % 3];
    other.node.read_barrier().await.unwrap();
    assert_eq!(other.home.state.requests().len(), 20);
    assert_eq!(slow.home.state.requests().len(), 0);
    hangs.store(false, Ordering::Release);
    slow.node.read_barrier().await.unwrap();
    assert_eq!(slow.home.state.requests().len(), 20);
    close(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_joins_a_restored_cluster_gets_the_restored_state() {
    let (mut home, door) = Home::new(1).await;
    let initial_members: BTreeMap<u64, Peer> = [(1, home.peer(false))].into();
    let (position, membership) = first_membership(&initial_members).unwrap();
    {
        let mut restored = home.state.0.lock().unwrap();
        restored.position = position;
        restored.membership = Some((position, membership));
        restored.installed = Some(position);
        restored.requests = vec![request(0)];
    }
    home.config.initial_members = Some(initial_members);
    let mut nodes = vec![home.wake(door).await];
    leader(&nodes).await;
    // So many entries that raft needs several attempts to find the end of the new member's log.
    propose_all(&nodes[0], 1..40).await;

    let (home, door) = Home::new(2).await;
    let peer = home.peer(false);
    nodes[0].change(MemberChange::Add { id: 2, peer }).await;
    nodes.push(home.wake(door).await);
    nodes[1].node.read_barrier().await.unwrap();
    let expected: Vec<Bytes> = (0..40).map(request).collect();
    assert_eq!(nodes[1].home.state.requests(), expected);
    close(nodes).await;
}

/// The process is alive, so heartbeats and pings are answered.
fn hang_the_disk(disk: &MemoryDisk) -> Arc<AtomicBool> {
    let hangs = Arc::new(AtomicBool::new(true));
    let still = hangs.clone();
    disk.inject_faults(move |step| {
        while step == Step::Sync && still.load(Ordering::Acquire) {
            std::thread::sleep(Duration::from_millis(1));
        }
        FaultDecision::Works
    });
    hangs
}

async fn the_log_shrinks_although_a_disk_hangs(change: impl Fn(&mut Home)) {
    let nodes = founded_with(3, |home| {
        keep_a_short_log(home);
        change(home);
    })
    .await;
    let lead = leader(&nodes).await;
    let slow = &nodes[(lead + 1) % 3];
    slow.node.read_barrier().await.unwrap();
    let hangs = hang_the_disk(&slow.home.disk);
    let payload = Bytes::from(vec![1; 4 << 10]);
    for _ in 0..100 {
        nodes[lead].node.propose(0, payload.clone()).await.unwrap().unwrap();
    }
    until("the leader to let go of its log", || purged_index(&nodes[lead]) > 50).await;
    hangs.store(false, Ordering::Release);
    // It gets the whole state, and then the entries after it.
    until("the follower to catch up", || slow.home.state.requests().len() == 100).await;
    close(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_follower_whose_disk_hangs_does_not_keep_the_log_of_its_leader() {
    let impatient = |home: &mut Home| {
        home.config.settings.heartbeat_interval = Duration::from_millis(30);
        home.config.settings.election_timeout = Duration::from_millis(300);
    };
    the_log_shrinks_although_a_disk_hangs(impatient).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_log_that_is_too_large_is_not_kept_for_a_follower() {
    let patient = |home: &mut Home| {
        // So long that the follower's silence alone has no effect during the test.
        home.config.settings.election_timeout = Duration::from_secs(2);
        home.kept_log_bytes_max = 128 << 10;
    };
    the_log_shrinks_although_a_disk_hangs(patient).await;
}

#[tokio::test]
async fn a_whole_state_under_writes_is_sent_once() {
    let mut nodes = founded_with(3, keep_a_short_log).await;
    let lead = leader(&nodes).await;
    let away = nodes.remove((lead + 1) % 3).kill().await;
    let lead = leader(&nodes).await;
    propose_all(&nodes[lead], 0..200).await;
    until("the log to be short", || purged_index(&nodes[lead]) > 100).await;
    let writing = Arc::new(AtomicBool::new(true));
    let writer = {
        let (node, writing) = (nodes[lead].node.clone(), writing.clone());
        tokio::spawn(async move {
            while writing.load(Ordering::Acquire) {
                node.propose(0, request(0)).await.unwrap().unwrap();
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        })
    };
    // Meanwhile far more is written than the log keeps.
    away.state.0.lock().unwrap().writing_takes = Duration::from_millis(5);
    let back = away.restart().await;
    until("the member to catch up under writes", || {
        back.home.state.requests().len() + 10 > nodes[lead].home.state.requests().len()
    })
    .await;
    assert_eq!(back.home.state.0.lock().unwrap().installs, 1);
    writing.store(false, Ordering::Release);
    writer.await.unwrap();
    nodes.push(back);
    close(nodes).await;
}

/// After a pause of the leader, answers from before the pause may arrive when another member already leads.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_read_is_not_confirmed_by_answers_to_what_was_sent_before_it() {
    let nodes = founded_with(3, |home| home.config.settings.election_timeout = Duration::from_secs(3)).await;
    let lead = leader(&nodes).await;
    let (first, second) = (&nodes[(lead + 1) % 3], &nodes[(lead + 2) % 3]);
    let node = &nodes[lead].node;
    node.propose(0, request(0)).await.unwrap().unwrap();
    node.read_barrier().await.unwrap();
    // Entries are streamed only after raft has found the end of a follower's log.
    until("both followers to be known", || {
        let followers = node.followers().unwrap_or_default();
        followers.len() == 2
            && followers
                .values()
                .all(|follower| follower.matched_index == node.last_index())
    })
    .await;
    let entry = node.last_index() + 1;
    for follower in [first, second] {
        follower.home.gates.entries.close_from(entry);
    }
    let write = {
        let node = node.clone();
        tokio::spawn(async move { node.propose(1, request(1)).await })
    };
    until("both followers to hold the entry", || {
        [first, second]
            .iter()
            .all(|follower| follower.node.last_index() == entry)
    })
    .await;
    for follower in [first, second] {
        follower.home.gates.heartbeats.close_from(0);
    }
    let read = {
        let node = node.clone();
        tokio::spawn(async move { node.try_barrier().await })
    };
    // The pauses only give a wrong confirmation enough time to appear.
    tokio::time::sleep(Duration::from_millis(100)).await;
    first.home.gates.entries.let_one_through();
    write.await.unwrap().unwrap().unwrap();
    tokio::time::sleep(Duration::from_millis(100)).await;
    second.home.gates.entries.let_one_through();
    let read = read.await.unwrap();
    assert!(
        read.is_err(),
        "no answer has come to what was sent after the read began"
    );
    for follower in [first, second] {
        follower.home.gates.heartbeats.open();
        follower.home.gates.entries.open();
    }
    node.read_barrier().await.unwrap();
    close(nodes).await;
}

/// Refuses connections to one port, like a firewall in front of it.
struct Firewall(Arc<AtomicU16>);

impl Dialer for Firewall {
    fn dial(&self, url: &str) -> BoxFuture<'static, std::io::Result<Box<dyn ByteStream>>> {
        if url.ends_with(&format!(":{}", self.0.load(Ordering::Acquire))) {
            Box::pin(async { Err(std::io::ErrorKind::ConnectionRefused.into()) })
        } else {
            PlainDialer.dial(url)
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_cannot_be_reached_can_lead_and_follow() {
    let closed = Arc::new(AtomicU16::new(0));
    let mut homes = Vec::new();
    let mut nodes = founded_with(3, |home| {
        home.dialer = Arc::new(Firewall(closed.clone()));
        homes.push(home.port);
    })
    .await;
    // Existing connections would continue to work.
    let lead = leader(&nodes).await;
    closed.store(homes[lead], Ordering::Release);
    let hidden = lead;
    for at in [(lead + 1) % 3, (lead + 2) % 3] {
        let home = nodes.remove(at).kill().await;
        nodes.insert(at, home.restart().await);
    }
    let mut written = 0;
    for _ in 0..2 {
        for living in &nodes {
            let write = living.node.propose(written, request(written));
            in_time("a write", write).await.unwrap().unwrap();
            written += 1;
        }
        for living in &nodes {
            in_time("a read", living.node.read_barrier()).await.unwrap();
            assert_eq!(living.home.state.requests().len() as u64, written);
        }
        // It leads once and follows once.
        let next = if leader(&nodes).await == hidden {
            (hidden + 1) % 3
        } else {
            hidden
        };
        loop {
            let lead = leader(&nodes).await;
            if lead == next {
                break;
            }
            // Repeated if another member leads in the meantime.
            let _ = nodes[lead].node.transfer_leadership(nodes[next].home.id).await;
        }
    }
    close(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_leader_whose_store_hangs_transfers_leadership() {
    let nodes = founded(3).await;
    let lead = leader(&nodes).await;
    let state = nodes[lead].home.state.clone();
    let write = {
        let hangs = state.1.lock().unwrap();
        let node = nodes[lead].node.clone();
        let write = tokio::spawn(async move { node.propose(0, request(0)).await });
        let others = [(lead + 1) % 3, (lead + 2) % 3];
        let leads = |at: &usize| nodes[*at].node.leadership().borrow().leader == Some(nodes[*at].home.id);
        tokio::task::block_in_place(|| {
            let began = std::time::Instant::now();
            while !others.iter().any(leads) {
                assert!(began.elapsed() < Duration::from_secs(30), "somebody else should lead");
                std::thread::sleep(Duration::from_millis(10));
            }
        });
        drop(hangs);
        write
    };
    write.await.unwrap().unwrap().unwrap();
    close(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_entry_that_is_slow_on_every_member_does_not_change_the_leader() {
    let nodes = founded(3).await;
    let lead = leader(&nodes).await;
    let before = *nodes[lead].node.leadership().borrow();
    let write = tokio::task::block_in_place(|| {
        let slow: Vec<_> = nodes.iter().map(|living| living.home.state.1.lock().unwrap()).collect();
        let node = nodes[lead].node.clone();
        let write = tokio::spawn(async move { node.propose(0, request(0)).await });
        std::thread::sleep(3 * nodes[lead].home.config.settings.election_timeout);
        drop(slow);
        write
    });
    write.await.unwrap().unwrap().unwrap();
    assert_eq!(*nodes[lead].node.leadership().borrow(), before);
    close(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_forced_into_its_own_cluster_stops_no_other_member() {
    let mut nodes = founded_with(3, |home| {
        home.config.settings.election_timeout = Duration::from_millis(500)
    })
    .await;
    leader(&nodes).await;
    let mut mistaken = nodes.remove(0).kill().await;
    mistaken.config.settings.force_new_cluster = Some(crate::ForceNewCluster {
        peer_urls: mistaken.peer(false).peer_urls,
        peer_urls_are_explicit: true,
    });
    let mistaken = mistaken.restart().await;
    // A member without a leader believes a reported removal only after three election timeouts.
    for number in 0..60 {
        nodes[0].node.propose(number, request(number)).await.unwrap().unwrap();
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert!(
        nodes
            .iter()
            .all(|living| living.node.inner.registry.removed.borrow().is_none())
    );
    mistaken.kill().await;
    close(nodes).await;
}
