//! Events that need a healthy cluster and check something of their own, each in one function.

use std::time::Duration;

use anyhow::Result;
use taffrail_e2e::client::Client;
use taffrail_e2e::history::{Answer, Body, Operation, Outcome, Record, Request};
use taffrail_e2e::requests::get;
use taffrail_store::HashKv;

use super::driver::{CALL_TIMEOUT, Driver};
use super::schedule::Target;
use super::{backup, locks, space, users};
use crate::cluster::retry;

/// Numbers of election timeouts: after the first, a leader with a hanging disk has passed on its leadership. After the
/// second, nothing waits for its disk any more.
const STALLED_LEADER_ELECTIONS: u32 = 20;
const DEAD_DISK_ELECTIONS: u32 = 80;
/// Entries that a leader may keep in addition, because it purges its log step by step.
const KEPT_ENTRIES: u64 = 100;
/// Makes it take a while to receive the state.
const RETURNING_DISK_SLOWER: u64 = 100;
/// How often clients send a burst of requests to reach something.
const ROUNDS_MAX: usize = 10;
/// A member that receives the state is killed within so many percent of a heartbeat, as a power of two.
const KILL_WITHIN_PERCENT_LOG2_MAX: u64 = 10;

impl Driver {
    /// Records the hash of the restored data like that of a member, for the checker to compare.
    pub(super) async fn back_up(&mut self, member: usize) -> Result<()> {
        self.backups += 1;
        let file = self.folder.join(format!("backup-{}.db", self.backups));
        let saved = backup::save(self.cluster.connect(member).await?, &file);
        let saved = tokio::time::timeout(CALL_TIMEOUT, saved).await;
        if let Err(error) = saved.map_err(anyhow::Error::from).flatten() {
            self.violation(&format!("m{member} cannot be backed up: {error:#}"));
            return Ok(());
        }
        let folder = self.folder.join(format!("restored-{}", self.backups));
        let (from, into) = (file.clone(), folder.clone());
        let restored = tokio::task::spawn_blocking(move || backup::restored_hash(&from, &into)).await?;
        // Errors only cost memory.
        let _ = (std::fs::remove_file(file), std::fs::remove_dir_all(folder));
        match restored {
            Ok(restored) => self.record_hash(restored).await,
            Err(error) => self.violation(&format!("the backup of m{member} cannot be restored: {error:#}")),
        }
        Ok(())
    }

    async fn record_hash(&self, restored: HashKv) {
        let (recorder, revision) = (&self.shared.recorder, restored.hash_revision);
        let now = recorder.clock.now();
        recorder.write(&Record::Operation(Operation {
            id: recorder.id(),
            client: 0,
            member: self.cluster.members(),
            invoked: now,
            returned: now,
            request: Request::Hash { revision },
            outcome: Outcome::Ok(Answer {
                revision,
                body: Body::Hash {
                    hash: restored.hash,
                    compacted: restored.compact_revision,
                },
            }),
        }));
        self.shared.hash_members(revision).await;
    }

    async fn client(&mut self) -> Result<Client> {
        let member = self.shared.any_slot(&mut self.random);
        Ok(Client::over(format!("m{member}"), self.cluster.connect(member).await?))
    }

    async fn revision(&mut self) -> Result<i64> {
        let client = self.client().await?;
        let read = retry(async || Ok(client.kv().range(get("none")).await?)).await?;
        Ok(read.into_inner().header.map_or(0, |header| header.revision))
    }

    /// Tells the checker that keys outside of the workload were written since this revision.
    async fn record_other_writes(&mut self, after: i64) -> Result<()> {
        let up_to = self.revision().await?;
        self.shared.recorder.write(&Record::OtherWrites { after, up_to });
        Ok(())
    }

    /// A request that fails on a healthy cluster is a violation, too.
    fn report(&self, what: &str, found: Result<Vec<String>>) {
        match found {
            Ok(violations) => violations.iter().for_each(|violation| self.violation(violation)),
            Err(error) => self.violation(&format!("{what} on a healthy cluster: {error:#}")),
        }
    }

    pub(super) async fn check_users(&mut self) -> Result<()> {
        // The other clients have no users.
        self.shared.set_calm(true);
        let after = self.revision().await?;
        let found = users::check(&self.client().await?, &self.client().await?).await;
        self.report("users cannot be checked", found);
        self.shared.set_calm(false);
        self.record_other_writes(after).await
    }

    pub(super) async fn check_locks(&mut self) -> Result<()> {
        let after = self.revision().await?;
        let clients = [self.client().await?, self.client().await?, self.client().await?];
        let found = locks::check(&clients).await;
        self.report("clients do not get a lock", found);
        self.record_other_writes(after).await
    }

    /// Returns a value that cannot be compressed.
    fn large_value(&mut self) -> Vec<u8> {
        let words = std::iter::repeat_with(|| self.random.next_u64().to_le_bytes());
        words.take(self.large_value_bytes / 8).flatten().collect()
    }

    /// After large values were deleted and compacted, writes must be accepted again.
    pub(super) async fn fill_quota(&mut self) -> Result<()> {
        let after = self.revision().await?;
        let client = self.client().await?;
        let filled = space::fill(&client, &self.large_value()).await;
        self.report("large values cannot be deleted", filled.map(|()| Vec::new()));
        let deadline = tokio::time::Instant::now() + self.patience();
        while !space::has_space(&client).await {
            if tokio::time::Instant::now() > deadline {
                self.violation("writes are still refused after space was freed");
                break;
            }
            let member = self.shared.any_slot(&mut self.random);
            self.shared.compact_now(member, &mut self.random).await;
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        self.record_other_writes(after).await
    }

    /// While the disk of one member hangs, another one must lead, and the log must not grow without bound.
    pub(super) async fn go_on_without_disk(&mut self, member: usize) -> Result<()> {
        let election = self.node.election_timeout;
        self.set_disk(Target::Member(member), |faults| faults.hangs = true);
        tokio::time::sleep(STALLED_LEADER_ELECTIONS * election).await;
        if self.cluster.leader() == Some(member) {
            self.violation(&format!("m{member} still leads although its disk hangs"));
        }
        self.write_more_than_is_kept().await;
        let Some(leader) = self.cluster.leader() else {
            return Ok(());
        };
        let needed_from = self.cluster.log(leader)?.last.index;
        tokio::time::sleep(DEAD_DISK_ELECTIONS * election).await;
        self.write_more_than_is_kept().await;
        let log = self.cluster.log(leader)?;
        if log.purged.index + self.kept_entries() < needed_from {
            self.violation(&format!(
                "m{leader} has purged its log only up to entry {} of {}, because the disk of m{member} hangs",
                log.purged.index, log.last.index
            ));
        }
        Ok(())
    }

    /// Returns how many entries a leader keeps in its log at most, if nothing needs them.
    fn kept_entries(&self) -> u64 {
        self.node.snapshot_catchup_entries + 2 * self.node.snapshot_count_entries + KEPT_ENTRIES
    }

    async fn write_more_than_is_kept(&self) {
        let enough = self.last_entry() + self.kept_entries();
        for _ in 0..ROUNDS_MAX {
            self.shared.start_burst(self.kept_entries() as usize);
            self.shared.end_burst(self.shared.scaled(CALL_TIMEOUT)).await;
            if self.last_entry() >= enough {
                break;
            }
        }
    }

    fn last_entry(&self) -> u64 {
        let logs = (0..self.cluster.members()).filter_map(|member| self.cluster.log(member).ok());
        logs.map(|log| log.last.index).max().unwrap_or(0)
    }

    /// Starts a member after it was away for so long that it needs the whole state.
    async fn return_late(&mut self, member: usize) -> Result<()> {
        self.cluster.kill(member, false);
        self.write_more_than_is_kept().await;
        self.set_disk(Target::Member(member), |faults| faults.slower = RETURNING_DISK_SLOWER);
        self.cluster.start(member)
    }

    /// A member that was away needs the whole state only once, however much is written meanwhile.
    pub(super) async fn return_under_load(&mut self, member: usize) -> Result<()> {
        let states = self.cluster.received_states(member)?;
        self.return_late(member).await?;
        let leader_changes = self.cluster.leader_changes();
        for _ in 0..ROUNDS_MAX {
            self.write_more_than_is_kept().await;
            if self.cluster.received_states(member)? > states {
                break;
            }
        }
        self.recover().await?;
        let received = self.cluster.received_states(member)? - states;
        // Another leader may have purged more of its log.
        if received > 1 && self.cluster.leader_changes() == leader_changes {
            self.violation(&format!(
                "m{member} needed the whole state {received} times to catch up"
            ));
        }
        Ok(())
    }

    /// The process ends while it receives the whole state.
    pub(super) async fn interrupt_snapshot(&mut self, member: usize, power_cut: bool) -> Result<()> {
        self.return_late(member).await?;
        let heartbeat = self.node.heartbeat_interval;
        let deadline = tokio::time::Instant::now() + self.node.election_timeout;
        while !self.cluster.is_receiving_state(member)? && tokio::time::Instant::now() < deadline {
            tokio::time::sleep(heartbeat / 100).await;
        }
        let percent = 1 << self.random.below(KILL_WITHIN_PERCENT_LOG2_MAX);
        tokio::time::sleep(heartbeat * percent / 100).await;
        self.cluster.kill(member, power_cut);
        Ok(())
    }
}
