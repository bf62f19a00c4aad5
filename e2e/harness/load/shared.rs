//! State that all clients of a workload share.

use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result};
use tokio::sync::{Semaphore, watch};
use tokio::time::Instant;

use super::connection::Connection;
use super::endpoints::Endpoints;
use super::figures::Figures;
use super::{DRAIN_TIMEOUT, compactor, mix};
use crate::history::{Body, Operation, Range, Recorder, Request, Span};
use crate::random::Random;

/// The client number of requests that belong to no client.
pub const DRIVER: u32 = 0;
const RETRY_PAUSE: Duration = Duration::from_millis(100);
const CALM_PAUSE: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Copy)]
pub struct Settings {
    pub clients_per_member: usize,
    pub lease_holders_per_member: usize,
    pub watchers_per_member: usize,
    /// Of all clients together, except lease holders.
    pub operations_per_second: u64,
    /// The shortest and the longest TTL that leases are requested with.
    pub lease_ttl_seconds: (u64, u64),
    /// Clients pause and wait this many times as long, for clusters with long election timeouts. Their leases last
    /// longer, too, and they send fewer operations.
    pub time_factor: u32,
    /// Includes transactions that read old revisions. With them, members of etcd 3.6 diverge.
    pub old_reads_in_txns: bool,
    pub compactions: bool,
    /// The revision at which the run begins, without any of the keys it uses. 1 for a new cluster.
    pub base: i64,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            clients_per_member: 4,
            lease_holders_per_member: 2,
            watchers_per_member: 2,
            operations_per_second: 400,
            lease_ttl_seconds: (2, 7),
            time_factor: 1,
            old_reads_in_txns: true,
            compactions: true,
            base: 1,
        }
    }
}

pub struct Shared {
    pub endpoints: Endpoints,
    pub recorder: Recorder,
    pub settings: Settings,
    pub figures: Figures,
    /// The highest revision in any response.
    newest: AtomicI64,
    /// A collector has received all events up to this revision.
    collected: AtomicI64,
    compacted: AtomicI64,
    writing: AtomicBool,
    /// Clients send almost nothing while this is true.
    calm: watch::Sender<bool>,
    /// How many requests clients may send without a pause before them.
    burst: Semaphore,
    /// Set at the end: watchers stop once they have received everything up to this revision.
    last: OnceLock<i64>,
}

impl Shared {
    pub fn new(endpoints: Endpoints, recorder: Recorder, settings: Settings) -> Self {
        Self {
            endpoints,
            recorder,
            settings,
            figures: Figures::default(),
            newest: AtomicI64::new(settings.base),
            collected: AtomicI64::new(settings.base),
            compacted: AtomicI64::new(if settings.base > 1 { settings.base } else { 0 }),
            writing: AtomicBool::new(true),
            calm: watch::Sender::new(false),
            burst: Semaphore::new(0),
            last: OnceLock::new(),
        }
    }

    /// Returns a duration as this run's clients use it.
    pub fn scaled(&self, duration: Duration) -> Duration {
        duration * self.settings.time_factor
    }

    pub fn count(&self, operation: &Operation) {
        self.figures.count(operation);
        if let Some(answer) = operation.answer() {
            self.newest.fetch_max(answer.revision, Ordering::Relaxed);
        }
    }
    pub fn newest(&self) -> i64 {
        self.newest.load(Ordering::Relaxed)
    }
    pub fn raise_collected(&self, revision: i64) {
        self.collected.fetch_max(revision, Ordering::Relaxed);
        self.newest.fetch_max(revision, Ordering::Relaxed);
    }
    pub fn collected(&self) -> i64 {
        self.collected.load(Ordering::Relaxed)
    }
    pub fn raise_compacted(&self, revision: i64) {
        self.compacted.fetch_max(revision, Ordering::Relaxed);
    }
    pub fn compacted(&self) -> i64 {
        self.compacted.load(Ordering::Relaxed)
    }
    pub fn is_writing(&self) -> bool {
        self.writing.load(Ordering::Relaxed)
    }
    pub fn stop_writing(&self) {
        self.set_calm(false);
        self.writing.store(false, Ordering::Relaxed);
    }
    /// Lets all clients rest, until this is called again with false or the run ends.
    pub fn set_calm(&self, calm: bool) {
        self.calm.send_replace(calm);
    }
    pub fn is_calm(&self) -> bool {
        *self.calm.borrow()
    }
    /// Lets clients send the next requests without pauses.
    pub fn start_burst(&self, requests: usize) {
        self.burst.add_permits(requests);
    }
    /// Waits until clients have sent everything that they should send without pauses, but not longer than `timeout`.
    pub async fn end_burst(&self, timeout: Duration) {
        let deadline = Instant::now() + timeout;
        while self.burst.available_permits() > 0 && Instant::now() < deadline {
            tokio::time::sleep(self.scaled(RETRY_PAUSE)).await;
        }
        self.burst.forget_permits(usize::MAX);
    }
    /// Pauses a client, for much longer in calm times.
    pub async fn pause(&self, pause: Duration) {
        if let Ok(Ok(permit)) = tokio::time::timeout(pause, self.burst.acquire()).await {
            return permit.forget();
        }
        if self.is_calm() {
            // Either way the client continues.
            let _ = tokio::time::timeout(self.scaled(CALM_PAUSE), self.calm.subscribe().wait_for(|calm| !calm)).await;
        }
    }
    pub fn drain_until(&self, revision: i64) {
        self.last.get_or_init(|| revision);
    }
    /// Returns the last revision of the run once it is known.
    pub fn last(&self) -> Option<i64> {
        self.last.get().copied()
    }
    pub fn any_slot(&self, random: &mut Random) -> usize {
        random.below(self.endpoints.slots() as u64) as usize
    }

    /// Waits until all leases have expired, because no client renews them any more.
    pub async fn wait_until_leases_expired(&self) {
        let deadline = Instant::now() + self.scaled(DRAIN_TIMEOUT);
        let mut connection = Connection::new(0);
        loop {
            let left = self.retry(&mut connection, mix::read(mix::lease_keys()), true).await;
            match left.as_ref().and_then(attached) {
                Some(0) => return,
                _ if Instant::now() > deadline => {
                    let left = left.map_or("no member answers".to_owned(), |left| left.to_string());
                    let text = format!("leases did not expire after their last renewal: {left}");
                    return self.recorder.violation(text);
                }
                _ => tokio::time::sleep(self.scaled(RETRY_PAUSE)).await,
            }
        }
    }

    /// Returns the last revision of the run.
    ///
    /// It writes often enough to pass every revision that a watcher starts from. Until then etcd sends no progress to
    /// any watcher of that stream.
    pub async fn write_last_revision(&self) -> Result<i64> {
        let mut last = None;
        for _ in 0..=mix::FUTURE_REVISIONS {
            let put = mix::plain_put(mix::MARK, self.recorder.id());
            let written = self.retry(&mut Connection::new(0), put, true).await;
            last = written
                .as_ref()
                .and_then(Operation::answer)
                .map(|answer| answer.revision);
        }
        last.context("no member accepts a last write")
    }

    /// Records all data of each member and its hash, for the checker to compare.
    pub async fn compare_members(&self, revision: i64) {
        let serializable = Range {
            serializable: true,
            ..Range::new(Span::all())
        };
        let requests = [
            mix::read(Span::all()),
            Request::Range(serializable),
            Request::Hash { revision },
        ];
        for member in 0..self.endpoints.slots() {
            let mut connection = Connection::new(member);
            for request in &requests {
                if self.retry(&mut connection, request.clone(), false).await.is_none() {
                    let text = format!("m{member} does not answer although the cluster is healthy: {request}");
                    self.recorder.violation(text);
                }
            }
        }
    }

    /// Compares the hashes of all members at the newest collected revision.
    pub async fn members_agree(&self) -> bool {
        self.hash_members(self.collected()).await
    }

    /// Records the hash of each member at one revision, and returns whether they are equal. Members that have compacted
    /// it are skipped.
    pub async fn hash_members(&self, revision: i64) -> bool {
        let mut hashes = BTreeMap::new();
        let mut agree = true;
        for member in 0..self.endpoints.slots() {
            let hashed = Connection::new(member)
                .call(self, DRIVER, Request::Hash { revision })
                .await;
            let body = hashed.as_ref().and_then(Operation::answer).map(|answer| &answer.body);
            if let Some(&Body::Hash { hash, compacted }) = body {
                agree &= *hashes.entry(compacted).or_insert(hash) == hash;
            }
        }
        agree
    }

    pub async fn compact_now(&self, member: usize, random: &mut Random) {
        compactor::compact(self, member, random).await;
    }

    /// Repeats a request until it succeeds, on another member each time if `switch` is true. Each attempt of a put writes
    /// another value, because an earlier one may have succeeded too.
    async fn retry(&self, connection: &mut Connection, request: Request, switch: bool) -> Option<Operation> {
        let deadline = Instant::now() + self.scaled(DRAIN_TIMEOUT);
        while Instant::now() < deadline {
            let request = mix::with_new_value(&request, || self.recorder.id());
            let operation = connection.call(self, DRIVER, request).await;
            if let Some(operation) = operation.filter(|operation| operation.answer().is_some()) {
                return Some(operation);
            }
            if switch {
                connection.switch_to((connection.member + 1) % self.endpoints.slots());
            }
            tokio::time::sleep(self.scaled(RETRY_PAUSE)).await;
        }
        None
    }
}

/// Returns how many of the keys are attached to a lease.
fn attached(operation: &Operation) -> Option<usize> {
    match &operation.answer()?.body {
        Body::Range { pairs, .. } => Some(pairs.iter().filter(|pair| pair.lease != 0).count()),
        _ => None,
    }
}
