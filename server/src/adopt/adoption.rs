//! Copies every revision to the new cluster, and moves the clients.

use std::time::Duration;

use anyhow::{Error, Result, anyhow, ensure};
use taffrail_changes::{ChangeWatch, Revision, WatchError};
use taffrail_client::RETRY_PAUSE;
use tokio::sync::mpsc;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, sleep_until, timeout, timeout_at};

use super::Clusters;
use super::cluster::Cluster;
use super::confirmation::Confirmation;
use super::copy::copy;
use super::leases::Leases;
use super::owner::Ownership;
use super::port::CHECK_HOLDS;
use super::progress::{Phase, SharedProgress};
use super::switch::{Attempt, Remote, Verdict};
use crate::proxy::MovableProxy;

/// How often leases and the distance to the old cluster are checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const REPORT_INTERVAL: Duration = Duration::from_secs(5);
const REVISIONS_BETWEEN_REPORTS: usize = 1000;
/// With so few missing revisions, the rest is copied during the switch.
const LEVEL_REVISIONS: i64 = 100;
/// How long calls may keep others waiting while clients are slowed down.
const OPEN_CALLS_MAX: Duration = Duration::from_secs(2);
const SWITCH_RETRY_PAUSE: Duration = Duration::from_secs(10);
/// Messages of the watch that wait to be copied.
const QUEUE_MESSAGES_MAX: usize = 64;
/// The same while clients have to wait for the copies.
const HELD_MESSAGES_MAX: usize = 16;
/// While clients are slowed down, changes are copied for this long before their calls get the next turn. It grows as long
/// as the distance does.
const HOLD_MIN: Duration = Duration::from_millis(500);
const HOLD_MAX: Duration = Duration::from_secs(2);

pub struct Adoption<'a> {
    clusters: &'a Clusters,
    ownership: &'a Ownership,
    leases: Leases,
    changes: mpsc::Receiver<Result<Vec<Revision>>>,
    /// The last revision that the new cluster has.
    copied: i64,
    /// Leases that the old cluster had revoked at this revision.
    revoked: Option<(i64, Vec<i64>)>,
    /// How long it takes to compare all data.
    comparison: Duration,
    /// The revision up to which all data was compared.
    compared: i64,
    /// After a switch that took too long, the next one waits.
    not_before: Instant,
    reported: Report,
    progress: SharedProgress,
}

/// What was logged last.
struct Report {
    at: Instant,
    copied: i64,
}

impl<'a> Adoption<'a> {
    /// Checks that the new cluster was created from a snapshot of the old one.
    pub async fn begin(clusters: &'a Clusters, ownership: &'a Ownership, progress: SharedProgress) -> Result<Self> {
        let Clusters { old, new, .. } = clusters;
        // No lease may expire while the data is compared.
        let leases = Leases::read(new).await?;
        clusters.check_ids_differ().await?;
        old.check_alarms().await?;
        let (copied, last) = (new.revision().await?, old.revision().await?);
        ensure!(
            copied <= last,
            "the new cluster is at revision {copied} and the old one at {last}: create the new one again from a snapshot \
             of the old one"
        );
        tracing::info!(
            revision = copied,
            behind = last - copied,
            "comparing the data of both clusters"
        );
        let started = Instant::now();
        clusters.compare(copied).await?;
        let comparison = started.elapsed();
        {
            let mut progress = progress.lock();
            (progress.phase, progress.error) = (Phase::Copying, None);
            (progress.revision, progress.revisions_behind) = (copied, last - copied);
        }
        Ok(Self {
            changes: mpsc::channel(1).1,
            leases,
            copied,
            revoked: None,
            comparison,
            compared: copied,
            not_before: Instant::now(),
            reported: Report {
                at: Instant::now(),
                copied,
            },
            progress,
            clusters,
            ownership,
        })
    }

    /// Returns when the switch can begin. Data that takes too long to compare during the pause is compared here.
    pub async fn prepare(
        &mut self,
        confirmation: &mut Confirmation,
        proxy: Option<&MovableProxy>,
        max_pause: Duration,
    ) -> Result<()> {
        self.follow(confirmation, proxy).await?;
        if !self.can_compare_within(max_pause) && self.compared < self.copied {
            tracing::info!(
                revision = self.copied,
                "comparing the data of both clusters before the pause"
            );
            self.clusters.compare(self.copied).await?;
            self.compared = self.copied;
            self.follow(&mut Confirmation::not_needed(), proxy).await?;
        }
        Ok(())
    }

    fn can_compare_within(&self, max_pause: Duration) -> bool {
        self.comparison < max_pause / 4
    }

    /// Copies changes until the new cluster is level and the switch is confirmed.
    async fn follow(&mut self, confirmation: &mut Confirmation, proxy: Option<&MovableProxy>) -> Result<()> {
        let mut check = interval(CHECK_INTERVAL);
        check.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let (mut is_confirmed, mut behind) = (false, i64::MAX);
        // Set if clients write faster than the new cluster can follow.
        let mut slowed = None;
        let mut hold = Duration::ZERO;
        self.start_copying().await;
        loop {
            let messages_max = if slowed.is_some() {
                HELD_MESSAGES_MAX
            } else {
                QUEUE_MESSAGES_MAX
            };
            tokio::select! {
                changes = next_batch(&mut self.changes, messages_max) => {
                    let held = match slowed {
                        Some(proxy) => Some(MovableProxy::hold(proxy, OPEN_CALLS_MAX).await),
                        None => None,
                    };
                    let until = Instant::now() + hold;
                    self.copy_and_report(&changes?).await?;
                    if held.is_some() && self.catch_up(until).await? && Instant::now() >= self.not_before {
                        return Ok(());
                    }
                }
                () = confirmation.given(), if !is_confirmed => {
                    is_confirmed = true;
                    // With many leases, this takes too long for the pause of the switch.
                    if let Err(error) = self.leases.compare_all(&self.clusters.old).await {
                        tracing::warn!(error = format!("{error:#}"), "cannot compare the TTLs of leases");
                    }
                }
                _ = check.tick() => {
                    let before = std::mem::replace(&mut behind, self.check().await?.unwrap_or(i64::MAX));
                    let is_level = behind <= LEVEL_REVISIONS;
                    if is_level && !is_confirmed && before > LEVEL_REVISIONS {
                        tracing::info!("the new cluster is level: {}", confirmation.hint());
                    }
                    if is_confirmed && is_level && Instant::now() >= self.not_before {
                        return Ok(());
                    }
                    if is_confirmed && before > LEVEL_REVISIONS && behind >= before {
                        if hold.is_zero() {
                            let remedy = proxy.map_or("so the switch waits until they write less", |_| "slowing them down");
                            tracing::warn!(behind, "clients write faster than the new cluster can follow, {remedy}");
                        }
                        (slowed, hold) = (proxy, (hold * 2).clamp(HOLD_MIN, HOLD_MAX));
                    }
                }
            }
        }
    }

    /// Returns whether the new cluster got level in time. Each client writes once between two holds, so a fixed number of
    /// changes for each hold would be too few for some number of clients.
    async fn catch_up(&mut self, until: Instant) -> Result<bool> {
        let Ok(Ok(last)) = timeout_at(until, self.clusters.old.revision()).await else {
            return Ok(false);
        };
        while self.copied < last && Instant::now() < until {
            if let Ok(changes) = timeout_at(until, next_batch(&mut self.changes, HELD_MESSAGES_MAX)).await {
                self.copy_and_report(&changes?).await?;
            }
        }
        Ok(self.copied >= last)
    }

    async fn copy_and_report(&mut self, revisions: &[Revision]) -> Result<()> {
        for part in revisions.chunks(REVISIONS_BETWEEN_REPORTS) {
            self.copy(part).await?;
            if self.reported.at.elapsed() >= REPORT_INTERVAL {
                self.check().await?;
            }
        }
        Ok(())
    }

    /// After a switch that was undone, some changes that were being copied may have arrived.
    async fn start_copying(&mut self) {
        self.copied = loop {
            match self.clusters.new.revision().await {
                Ok(revision) => break revision,
                Err(error) => tracing::warn!(error = format!("{error:#}"), "will try again"),
            }
            sleep(RETRY_PAUSE).await;
        };
        self.changes = receive(ChangeWatch::from(self.copied + 1), &self.clusters.old);
    }

    async fn copy(&mut self, revisions: &[Revision]) -> Result<()> {
        let Clusters { old, new, .. } = self.clusters;
        let mut changed = self
            .leases
            .ensure(revisions.iter().flat_map(Revision::leases), old)
            .await?;
        // A lease can be granted anew only between the deletion of its old keys and its first new one.
        let step = if changed.is_empty() { revisions.len().max(1) } else { 1 };
        for part in revisions.chunks(step) {
            self.leases
                .grant_anew(part.iter().flat_map(Revision::leases), &mut changed)
                .await?;
            if let Err(error) = copy(new, part, &mut self.copied).await {
                // An expired lease has deleted its keys, at a revision of its own.
                self.leases.renew_all().await?;
                return Err(error);
            }
        }
        Ok(())
    }

    /// Looks after leases and fences. Returns how many revisions are missing, or None if the old cluster does not answer.
    async fn check(&mut self) -> Result<Option<i64>> {
        self.leases.check()?;
        let last = async {
            // The fence of an attempt that was undone may arrive late.
            self.clusters.settle().await?;
            self.clusters.old.revision().await
        };
        let last = match last.await {
            Ok(last) => last,
            Err(error) => {
                tracing::warn!(error = format!("{error:#}"), "will try again");
                return Ok(None);
            }
        };
        if self.reported.at.elapsed() >= REPORT_INTERVAL {
            self.report(last).await;
            self.revoke_leases().await?;
        }
        Ok(Some(last - self.copied))
    }

    async fn report(&mut self, last: i64) {
        let seconds = self.reported.at.elapsed().as_secs_f64();
        let per_second = (self.copied - self.reported.copied) as f64 / seconds;
        let behind = last - self.copied;
        let seconds_left = (per_second > 0.0).then(|| (behind as f64 / per_second).ceil() as i64);
        let keys = self.clusters.new.keys(b"\0", b"\0").await.ok();
        let progress = {
            let mut progress = self.progress.lock();
            progress.keys = keys.unwrap_or(progress.keys);
            (progress.revision, progress.revisions_behind) = (self.copied, behind);
            (progress.revisions_per_second, progress.seconds_left) = (per_second.round() as i64, seconds_left);
            progress.clone()
        };
        tracing::info!(
            keys = progress.keys,
            revision = progress.revision,
            behind,
            per_second = progress.revisions_per_second,
            level_in_s = seconds_left,
            "copying the changes of the old cluster"
        );
        self.reported = Report {
            at: Instant::now(),
            copied: self.copied,
        };
    }

    /// Revokes the leases that the old cluster has revoked, once the deletion of their keys is copied.
    async fn revoke_leases(&mut self) -> Result<()> {
        let old = &self.clusters.old;
        match self.revoked.take() {
            Some((revision, ids)) if revision <= self.copied => drop(self.leases.revoke(ids).await?),
            None => {
                if let Ok(ids) = self.leases.revoked(old).await {
                    // Their keys were deleted at this revision, at the latest.
                    self.revoked = old.revision().await.ok().map(|revision| (revision, ids));
                }
            }
            waiting => self.revoked = waiting,
        }
        Ok(())
    }

    /// Moves the clients. Returns false if that takes too long, and fails if the clusters differ. In both cases, the old
    /// cluster goes on.
    pub async fn switch(&mut self, proxy: Option<&MovableProxy>, max_pause: Duration) -> Result<bool> {
        let started = Instant::now();
        self.not_before = started + SWITCH_RETRY_PAUSE;
        let held = match proxy {
            Some(proxy) => match timeout(max_pause, proxy.hold(max_pause / 2)).await {
                Ok(held) => Some(held),
                Err(_) => {
                    tracing::warn!("requests take longer than the maximum pause, will try again");
                    return Ok(false);
                }
            },
            None => None,
        };
        let attempt = Attempt::random();
        let finish = self.ownership.during(self.finish(attempt, max_pause));
        let finished = timeout(max_pause + CHECK_HOLDS, finish).await.ok().flatten();
        if !matches!(finished, Some(Ok(()))) || self.propose(attempt).await == Verdict::Abandoned {
            self.resume_old(attempt).await;
            drop(held);
            tracing::warn!(pause_ms = started.elapsed().as_millis(), "the switch was undone");
            return finished.transpose().map(|_| false);
        }
        if let Some(proxy) = proxy {
            proxy.move_to(&self.clusters.new.client);
        }
        drop(held);
        tracing::info!(
            revision = self.copied,
            data_compared_up_to = self.compared,
            pause_ms = started.elapsed().as_millis(),
            "switched to the new cluster"
        );
        Ok(true)
    }

    async fn finish(&mut self, attempt: Attempt, max_pause: Duration) -> Result<()> {
        tracing::info!("switch: stopping writes on the old cluster");
        self.clusters.begin(attempt).await?;
        let fenced_at = Instant::now();
        tracing::info!("switch: copying the last changes");
        let last = self.clusters.old.revision().await?;
        while self.copied < last {
            let changes = next_batch(&mut self.changes, QUEUE_MESSAGES_MAX).await?;
            self.copy(&changes).await?;
        }
        let Clusters { old, new, .. } = self.clusters;
        tracing::info!("switch: comparing leases, users and revisions");
        let revoked = self.leases.revoked(old).await?;
        ensure!(
            self.leases.revoke(revoked).await?,
            "the new cluster still has keys of a lease that the old one has revoked"
        );
        self.leases.grant_missing(old).await?;
        if self.can_compare_within(max_pause) {
            self.clusters.compare(last).await?;
            self.compared = last;
        } else {
            self.clusters.compare_auth().await?;
        }
        // Until then, the ports of other processes may let reads through to the old cluster.
        sleep_until(fenced_at + CHECK_HOLDS).await;
        self.leases.renew_all().await?;
        ensure!(
            new.revision().await? == last,
            "the new cluster has changes that the old one does not have: let nobody use it"
        );
        old.check_alarms().await?;
        ensure!(
            self.clusters.is_fenced_by(attempt).await? && old.revision().await? == last,
            "the old cluster accepts writes again: do not disarm its alarm during the switch"
        );
        Ok(())
    }

    /// From the first call on, only the new cluster can tell the outcome, because an answer may have been lost.
    async fn propose(&self, attempt: Attempt) -> Verdict {
        tracing::info!("switch: recording the decision");
        loop {
            match self.clusters.end(attempt, Verdict::switched_at(self.copied)).await {
                Ok(verdict) => return verdict,
                Err(error) => tracing::error!(
                    error = format!("{error:#}"),
                    "clients wait until the new cluster has recorded the switch, will try again"
                ),
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Lets the old cluster accept writes again, however long it takes to reach it.
    async fn resume_old(&self, attempt: Attempt) {
        while let Err(error) = self.clusters.undo(attempt).await {
            tracing::error!(
                error = format!("{error:#}"),
                "the old cluster refuses writes until this works, will try again; `taffrail adopt --abandon` does the same"
            );
            // Another process may reach it.
            self.ownership.let_expire();
            sleep(RETRY_PAUSE).await;
        }
    }
}

fn receive(mut watch: ChangeWatch, old: &Cluster) -> mpsc::Receiver<Result<Vec<Revision>>> {
    let (queue, received) = mpsc::channel(QUEUE_MESSAGES_MAX);
    let old = old.clone();
    tokio::spawn(async move {
        loop {
            let next = watch.next(&old.client).await.map(|changes| changes.revisions);
            let next = next.map_err(no_more_changes);
            let ends = next.is_err();
            if queue.send(next).await.is_err() || ends {
                return;
            }
        }
    });
    received
}

fn no_more_changes(why: WatchError) -> Error {
    match why {
        WatchError::Compacted { .. } => anyhow!(
            "{why}: create the new cluster again from a new snapshot, or let the old one keep its history for longer"
        ),
        why => why.into(),
    }
}

/// Waits for changes, and returns all that are there. Loses nothing if it is cancelled.
async fn next_batch(changes: &mut mpsc::Receiver<Result<Vec<Revision>>>, messages_max: usize) -> Result<Vec<Revision>> {
    let mut batch = Vec::new();
    changes.recv_many(&mut batch, messages_max).await;
    ensure!(!batch.is_empty(), "the watch of the old cluster has ended");
    let revisions: Result<Vec<_>> = batch.into_iter().collect();
    Ok(revisions?.into_iter().flatten().collect())
}
