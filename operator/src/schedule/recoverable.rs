//! Reports which moments can be restored. Pure.
//!
//! The operator has no access to the store, so pods list it, and the recorder reports what it has added since.
//! Invariant: a moment is withdrawn from the status before retention can delete it.

use jiff::Timestamp;
use taffrail_crds::{Recoverable, RecoverableRange};
use taffrail_worker::request::Outcome;

use super::plan::ScheduleStatusBuilder;
use crate::work::job::JobKind;
use crate::work::job_result::JobState;

impl ScheduleStatusBuilder<'_> {
    pub(super) fn update_recoverable(&mut self, starts_job: bool) {
        let state = self.state;
        let spec = &state.schedule.spec;
        if spec.retention.is_none() && spec.record_changes.is_none() {
            self.status.recoverable = None;
            return;
        }
        let page = state.recorder.stored.as_ref().and_then(|page| page.as_ref().ok());
        let job = state.results.latest_round(JobKind::Prune).state_of(JobKind::Prune);
        let shown = &mut self.status.recoverable;
        let may_delete = spec.retention.is_some()
            && (starts_job || matches!(job, JobState::Running { .. } | JobState::Failed { .. }));
        if may_delete {
            *shown = shown.take().map(|shown| Recoverable {
                listed_at: shown.listed_at,
                ..Recoverable::default()
            });
            return;
        }
        let of_job = match job {
            JobState::Done(outcome) => match *outcome {
                Outcome::Pruned { recoverable, .. } => recoverable,
                _ => None,
            },
            _ => None,
        };
        let listed_at = |listing: &Recoverable| time(&listing.listed_at);
        let newest = of_job
            .into_iter()
            .chain(page.and_then(|page| page.recoverable.clone()))
            .max_by_key(listed_at);
        let is_new = newest.as_ref().map(listed_at) > shown.as_ref().map(listed_at);
        if is_new {
            *shown = newest;
        }
        // It follows `status.changes`, because a status that is stored in the recorded etcd must not chase itself.
        let is_due = is_new
            || state
                .schedule
                .status
                .as_ref()
                .is_none_or(|before| before.changes != self.status.changes);
        if let (Some(shown), Some(run)) = (shown, page.and_then(|page| page.run.as_ref()).filter(|_| is_due)) {
            extend(&mut shown.ranges, run);
        }
    }
}

/// Adds recorded changes to the range that they continue.
fn extend(ranges: &mut [RecoverableRange], run: &RecoverableRange) {
    let continued = ranges.iter_mut().rfind(|range| {
        range.history == run.history && (run.from_revision - 1..run.until_revision).contains(&range.until_revision)
    });
    let Some(range) = continued else { return };
    let later = |first: &str, second: &str| time(first).max(time(second)).to_string();
    // As in the catalog, times mean nothing before the recorder has caught up with the backup.
    if run.from_revision <= range.from_revision {
        range.from = later(&range.from, &run.from);
    }
    (range.until, range.until_revision) = (later(&range.until, &run.until), run.until_revision);
}

fn time(text: &str) -> Timestamp {
    text.parse().unwrap_or_default()
}
