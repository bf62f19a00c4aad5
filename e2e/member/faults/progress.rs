//! Prints a line every ten seconds.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use taffrail_e2e::cluster::status;
use taffrail_e2e::load::Shared;
use tokio::task::JoinHandle;

const LINE_PAUSE: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(500);

pub struct Progress {
    counters: Counters,
    tasks: [JoinHandle<()>; 2],
}

#[derive(Clone)]
struct Counters {
    shared: Arc<Shared>,
    leader_changes: Arc<AtomicU64>,
}

impl Progress {
    pub fn start(shared: Arc<Shared>) -> Self {
        let leader_changes = Arc::default();
        let counters = Counters { shared, leader_changes };
        let tasks = [
            tokio::spawn(counters.clone().count_leader_changes()),
            tokio::spawn(counters.clone().print_lines()),
        ];
        Self { counters, tasks }
    }

    pub fn line(&self) -> String {
        self.counters.line()
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.tasks.iter().for_each(JoinHandle::abort);
    }
}

impl Counters {
    async fn count_leader_changes(self) {
        let mut newest = None;
        loop {
            for url in self.shared.endpoints.members() {
                let Ok(status) = status(url).await else { continue };
                let leader = (status.raft_term, status.leader);
                if status.leader != 0 && Some(leader) > newest {
                    let is_change = u64::from(newest.is_some());
                    self.leader_changes.fetch_add(is_change, Ordering::Relaxed);
                    newest = Some(leader);
                }
            }
            tokio::time::sleep(POLL).await;
        }
    }

    async fn print_lines(self) {
        loop {
            tokio::time::sleep(LINE_PAUSE).await;
            println!(
                "{:>8.1} s  {}",
                self.shared.recorder.clock.now() as f64 / 1e6,
                self.line()
            );
        }
    }

    fn line(&self) -> String {
        let totals = self.shared.figures.totals();
        let operations = format!(
            "{} ok, {} refused, {} unknown",
            totals.ok, totals.refused, totals.unknown
        );
        let (newest, compacted) = (self.shared.newest(), self.shared.compacted());
        let faults = format!(
            "{} faults, {} leader changes",
            totals.faults,
            self.leader_changes.load(Ordering::Relaxed)
        );
        format!(
            "ops {operations}; {} events; revision {newest}, compacted {compacted}; {faults}",
            totals.events
        )
    }
}
