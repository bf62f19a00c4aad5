//! Keeps the clients of a port away from the old cluster once another process may have switched.
//!
//! A fenced cluster still answers reads. So a call passes only if a check for fences, which began at most
//! [`CHECK_HOLDS`] before the call arrived, found none. And no switch is completed sooner than that after its fence.

use std::convert::Infallible;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

use super::Clusters;
use super::PAUSE_WHILE_UNKNOWN;
use super::switch::Remote;
use crate::proxy::MovableProxy;

pub const CHECK_HOLDS: Duration = Duration::from_millis(250);
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// Checks overlap, so that clients do not wait for the timeout of one that was lost with a leader.
const CHECKS_MAX: usize = 128;

/// Lets clients use the old cluster whenever it has no fence. If it has one for longer than a switch takes, this process
/// may be cut off from the new cluster. Then streams end, so that no client believes that its lease is renewed.
pub async fn admit_while_unfenced(proxy: &MovableProxy, clusters: &Clusters, switch_max: Duration) -> Infallible {
    let (mut ticks, mut checks) = (interval(CHECK_INTERVAL), FuturesUnordered::new());
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let (mut unfenced_at, mut admitted_at) = (None, Instant::now());
    loop {
        tokio::select! {
            _ = ticks.tick(), if checks.len() < CHECKS_MAX => checks.push(async { (Instant::now(), clusters.old.fences().await) }),
            Some((began, fences)) = checks.next() => {
                let Ok(fences) = fences else { continue };
                if fences.is_empty() {
                    // An attempt is undone sooner. So this one may be complete, and a person has disarmed the alarm.
                    if began > admitted_at + 2 * (switch_max + CHECK_HOLDS) && !is_undecided(clusters).await {
                        checks.clear();
                        continue;
                    }
                    admitted_at = admitted_at.max(began);
                    proxy.confirm(began, CHECK_HOLDS);
                    unfenced_at = unfenced_at.max(Some(began));
                } else if unfenced_at.take_if(|at| began > *at + switch_max).is_some() {
                    tracing::warn!("the old cluster refuses writes, and clients wait until the switch is completed or undone");
                    proxy.end_streams();
                }
            }
        }
    }
}

async fn is_undecided(clusters: &Clusters) -> bool {
    let verdict = clusters.verdict().await;
    if let Err(error) = &verdict {
        tracing::warn!(
            error = format!("{error:#}"),
            "the old cluster accepts writes again, but clients wait until the new one confirms that there was no switch"
        );
        sleep(PAUSE_WHILE_UNKNOWN).await;
    }
    matches!(verdict, Ok(None))
}
