//! How a member learns that it is no longer part of its cluster.
//!
//! Its own log is proof. A peer's report is not: that peer may have been started with `--force-new-cluster` by mistake.
//! So a report stops a member that is starting or has no leader, and only raises an alert in a working majority.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::StreamExt;
use futures::stream::FuturesUnordered;

use crate::config::NodeConfig;
use crate::peer::discover::reports_removal;
use crate::peer::{Dialer, Peer};

/// Number of election timeouts within which a member finds a leader if it still belongs to the cluster.
const LEADERLESS_ELECTIONS: u32 = 3;
/// Bounds for how long a silent peer delays a start.
const ASK_TIMEOUT_MIN: Duration = Duration::from_secs(2);
const ASK_TIMEOUT_MAX: Duration = Duration::from_secs(10);

/// The evidence that this member was removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Removal {
    /// This member saw the membership change commit.
    Committed,
    /// The member with this ID says so. After a forced recovery, this member may have the newer data.
    ReportedBy(u64),
}

/// Asks all peers concurrently, and returns the first that reports this member's removal.
pub async fn ask_peers(config: &NodeConfig, peers: &BTreeMap<u64, Peer>, dialer: &Arc<dyn Dialer>) -> Option<u64> {
    let timeout = (2 * config.settings.election_timeout).clamp(ASK_TIMEOUT_MIN, ASK_TIMEOUT_MAX);
    let mut answers = FuturesUnordered::new();
    for (&id, peer) in peers.iter().filter(|(id, _)| **id != config.identity.member_id) {
        for url in &peer.peer_urls {
            let question = reports_removal(dialer.clone(), url.clone(), config.identity, id);
            answers.push(async move { (id, tokio::time::timeout(timeout, question).await) });
        }
    }
    while let Some((id, answer)) = answers.next().await {
        if answer == Ok(true) {
            return Some(id);
        }
    }
    None
}

/// What reports of its removal mean for a running member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    Continue,
    Leave {
        reporter: u64,
    },
    /// This member has a leader, while the reporter belongs to another cluster with the same ID.
    SplitBrain {
        reporter: u64,
    },
}

/// The reports that a running member has received.
pub struct RemovalReports {
    patience: Duration,
    /// When a leader was last known, or when this member started.
    last_leader_at: Instant,
    streak: Option<Streak>,
}

/// Reports without a long gap between them.
#[derive(Clone, Copy)]
struct Streak {
    reporter: u64,
    first: Instant,
    last: Instant,
}

impl RemovalReports {
    pub fn new(election_timeout: Duration, now: Instant) -> Self {
        Self {
            patience: LEADERLESS_ELECTIONS * election_timeout,
            last_leader_at: now,
            streak: None,
        }
    }

    /// `reporter` has reported the removal since the previous call.
    pub fn judge(&mut self, reporter: Option<u64>, has_leader: bool, now: Instant) -> Verdict {
        if has_leader {
            self.last_leader_at = now;
        }
        self.streak = self.streak.filter(|streak| now - streak.last <= self.patience);
        if let Some(reporter) = reporter {
            if now - self.last_leader_at > self.patience {
                return Verdict::Leave { reporter };
            }
            let first = self.streak.map_or(now, |streak| streak.first);
            self.streak = Some(Streak {
                reporter,
                first,
                last: now,
            });
        }
        match self.streak {
            // After an ordinary removal, the leader is believed to be alive for one more election timeout.
            Some(Streak { reporter, first, .. }) if self.last_leader_at > first + self.patience => {
                Verdict::SplitBrain { reporter }
            }
            _ => Verdict::Continue,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each character is one election timeout.
    fn verdicts(reports: &str, leaders: &str) -> String {
        let (start, election) = (Instant::now(), Duration::from_secs(1));
        let mut state = RemovalReports::new(election, start);
        let steps = reports.chars().zip(leaders.chars()).zip(0..);
        let verdicts = steps.map(|((report, leader), step)| {
            match state.judge((report == 'r').then_some(7), leader == 'l', start + election * step) {
                Verdict::Continue => '.',
                Verdict::Leave { .. } => 'x',
                Verdict::SplitBrain { .. } => 's',
            }
        });
        verdicts.collect()
    }

    #[test]
    fn an_ordinary_removal_raises_no_alert() {
        assert_eq!(verdicts(".rrrrrr", "lll...."), "......x");
    }

    #[test]
    fn a_majority_alerts_until_the_reports_end() {
        assert_eq!(verdicts("rrrrrrr.....", "lllll.llllll"), "....ssssss..");
    }

    #[test]
    fn an_old_report_does_not_stop_a_member_that_loses_its_leader() {
        assert_eq!(verdicts("r.......", "ll......"), "........");
    }
}
