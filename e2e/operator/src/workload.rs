//! Clients that use an etcd cluster, and a check of the answers that they got.
//!
//! The clients continuously put, read and delete keys, run transactions, hold leases and watch. The checker of the
//! fault tests then verifies the whole history. Existing data are no problem, but no other client may write in the
//! meantime, because the checker accounts for every revision.

use std::fmt::{Display, Formatter};
use std::sync::Arc;
use std::time::Duration;

use taffrail_e2e::checker;
use taffrail_e2e::history::{History, Recorder};
pub use taffrail_e2e::load::Settings;
use taffrail_e2e::load::{Endpoints, Load, clear};
use taffrail_e2e::random::Random;
use tempfile::TempDir;

use crate::wait;

/// Connections of each kind, as many as a cluster of three members would have.
const SLOTS: usize = 3;
/// A low rate, because the machine also runs a whole Kubernetes.
const OPERATIONS_PER_SECOND: u64 = 20;

pub struct Workload {
    load: Load,
    folder: TempDir,
    base: i64,
}

/// Figures of a workload that violated no guarantee.
#[derive(Debug)]
pub struct Verdict {
    /// Longest time between two acknowledged writes of any clients, since it was last taken.
    pub longest_write_pause: Duration,
    pub acknowledged: u64,
    /// Requests whose outcome is unknown because they got no response.
    pub failed_requests: u64,
    /// How often a client could not connect to any member.
    pub unreached: u64,
}

/// Returns settings whose guarantees upstream's etcd meets too. Every slot has a single watcher for all revisions.
pub fn settings_for_stock_etcd() -> Settings {
    Settings {
        clients_per_member: 2,
        lease_holders_per_member: 1,
        watchers_per_member: 0,
        operations_per_second: OPERATIONS_PER_SECOND,
        // Such reads make the data of members of etcd 3.6 diverge.
        old_reads_in_txns: false,
        ..Settings::default()
    }
}

/// Returns settings with reads of old revisions in transactions, and with further watchers that come and go, start at
/// past and future revisions, and share streams. Upstream's etcd sometimes stops sending progress on such a stream.
pub fn thorough_settings() -> Settings {
    Settings {
        watchers_per_member: 1,
        old_reads_in_txns: true,
        ..settings_for_stock_etcd()
    }
}

impl Workload {
    /// Starts the clients. They call `addresses` (hosts with ports) and `tls` before every connection, because members
    /// and certificates are replaced.
    pub async fn start(
        addresses: impl Fn() -> Vec<String> + Send + Sync + 'static,
        tls: impl Fn() -> Option<Arc<rustls::ClientConfig>> + Send + Sync + 'static,
        settings: Settings,
    ) -> Self {
        let folder = tempfile::tempdir().expect("a temporary folder can be created");
        let recorder = Recorder::with_first_id(unused_numbers(), &folder.path().join("history.jsonl"));
        let recorder = recorder.expect("the temporary folder is writable");
        let endpoints = Endpoints::any_member(SLOTS, addresses, tls);
        let base = clear(&endpoints).await.expect("the cluster answers");
        let load = Load::start(endpoints, recorder, &Random::new(1), Settings { base, ..settings });
        Self { load, folder, base }
    }

    /// Adds a note to the history, which is printed next to violations.
    pub fn note(&self, text: &str) {
        self.load.shared.recorder.note(text);
    }

    /// Waits until this many more requests were acknowledged.
    pub async fn wait_for_requests(&self, count: u64) {
        let acknowledged = || self.load.shared.figures.totals().ok;
        let goal = acknowledged() + count;
        wait::until("clients get responses", async || (acknowledged() >= goal).then_some(())).await;
    }

    /// Returns the longest time between two acknowledged writes since the last call, including the current pause.
    pub fn take_longest_write_pause(&self) -> Duration {
        let shared = &self.load.shared;
        shared.figures.take_longest_pause(shared.recorder.clock.now())
    }

    /// Stops the clients once all watchers have received every event, and checks the history: no acknowledged write was
    /// lost, no read was stale, and watchers got every event once and in order. Panics if there is a violation; the
    /// history is kept then.
    pub async fn finish(self) -> Verdict {
        let totals = self.load.shared.figures.totals();
        let verdict = Verdict {
            longest_write_pause: self.take_longest_write_pause(),
            acknowledged: totals.ok,
            failed_requests: totals.unknown,
            unreached: totals.unreached,
        };
        self.load.finish().await.expect("the cluster answers at the end");
        let history = History::read(&self.folder.path().join("history.jsonl")).expect("the history is readable");
        for operation in history.operations.iter().filter(|operation| operation.is_unknown()) {
            println!("without a response: {operation:?}");
        }
        let report = checker::check(&history.since(self.base));
        assert!(
            report.is_clean(),
            "{report}\nhistory in {}",
            self.folder.keep().display()
        );
        println!("{verdict}");
        verdict
    }
}

/// Returns a number from which lease IDs are unused, because leases of an earlier run may still exist. Keys contain the
/// numbers too, so they must stay below a hundred million.
fn unused_numbers() -> u64 {
    let since_epoch = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    since_epoch.map_or(1, |duration| duration.as_secs() % 86_400 * 500 + 1)
}

impl Display for Verdict {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "no violation, {} requests acknowledged, {} without a response, {} times no member was reachable, longest \
             write pause {:.2} s",
            self.acknowledged,
            self.failed_requests,
            self.unreached,
            self.longest_write_pause.as_secs_f64(),
        )
    }
}
