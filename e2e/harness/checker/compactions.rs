//! The lowest and the highest revision that may have been compacted at a given time.

use crate::history::{History, Request};

pub struct Compactions {
    /// Times of acknowledgements, with the highest revision acknowledged until then.
    acknowledged: Vec<(u64, i64)>,
    /// Times of requests, with the highest revision requested until then.
    requested: Vec<(u64, i64)>,
}

impl Compactions {
    pub fn gather(history: &History) -> Self {
        let (mut acknowledged, mut requested) = (Vec::new(), Vec::new());
        for operation in &history.operations {
            let Request::Compact { revision } = operation.request else {
                continue;
            };
            if operation.refusal().is_none() {
                requested.push((operation.invoked, revision));
            }
            if operation.answer().is_some() {
                acknowledged.push((operation.returned, revision));
            }
        }
        Self {
            acknowledged: cumulative(acknowledged),
            requested: cumulative(requested),
        }
    }

    /// After `time`, reads below the returned revision must be refused.
    pub fn acknowledged_before(&self, time: u64) -> i64 {
        highest_before(&self.acknowledged, time)
    }

    /// Until `time`, reads from the returned revision on must succeed.
    pub fn requested_before(&self, time: u64) -> i64 {
        highest_before(&self.requested, time)
    }
}

/// Sorts by time and replaces each revision by the highest one so far.
fn cumulative(mut revisions: Vec<(u64, i64)>) -> Vec<(u64, i64)> {
    revisions.sort_unstable();
    let mut highest = 0;
    for (_, revision) in &mut revisions {
        highest = highest.max(*revision);
        *revision = highest;
    }
    revisions
}

fn highest_before(revisions: &[(u64, i64)], time: u64) -> i64 {
    let earlier = revisions.partition_point(|&(at, _)| at < time);
    earlier.checked_sub(1).map_or(0, |last| revisions[last].1)
}
