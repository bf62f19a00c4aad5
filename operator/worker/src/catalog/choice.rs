//! Chooses the backup and the changes for a moment. Pure.
//!
//! Invariant: the choice yields the requested moment. If there is no such choice, or more than one history has the
//! moment, the error lists the alternatives and a person decides.

use std::collections::BTreeSet;

use jiff::Timestamp;
use taffrail_changes::ChangesName;
use taffrail_crds::{Artifact, PointInTime};

use super::{Catalog, History, Moment, RestorableRange, requested_at, split};
use crate::{Reason, WorkFailure};

/// Maximum number of alternatives in a message.
const NAMED_MAX: usize = 5;
const CHOOSE: &str = "Choose one with --history, source.folder.history, or history in an EtcdRollback";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wanted {
    /// The newest backup without later changes.
    NewestBackup,
    /// Everything that is stored.
    Latest,
    Revision(i64),
    Time(Timestamp),
}

impl Wanted {
    /// Interprets the field `until` of a restore.
    pub fn until(until: Option<&PointInTime>, now: Timestamp) -> Self {
        match until.map(|until| (until.revision, until.time.as_ref())) {
            None => Self::NewestBackup,
            Some((Some(revision), _)) => Self::Revision(revision),
            Some((_, Some(time))) if time.0 <= now => Self::Time(time.0),
            Some(_) => Self::Latest,
        }
    }

    /// Returns how far `moment` lies after the wanted one. It is negative for earlier ones.
    pub(crate) fn distance(self, moment: Moment) -> i128 {
        match self {
            Self::Revision(revision) => i128::from(moment.revision) - i128::from(revision),
            Self::Time(time) => moment.time.as_nanosecond() - time.as_nanosecond(),
            Self::Latest | Self::NewestBackup => Self::Time(Timestamp::MAX).distance(moment),
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub struct Choice<'a> {
    pub history: &'a History,
    pub range: &'a RestorableRange,
    pub backup: &'a Artifact,
}

impl Catalog {
    /// Forgets all other histories.
    pub fn select_history(&mut self, id: &str) -> Result<(), WorkFailure> {
        if !self.histories.iter().any(|history| history.id == id) {
            let message = format!(
                "there is no history {id:?}; the newest ones are: {}",
                describe(self.histories.iter())
            );
            return Err(WorkFailure::new(Reason::BackupMissing, message));
        }
        self.histories.retain(|history| history.id == id);
        Ok(())
    }

    pub fn choose(&self, wanted: Wanted) -> Result<Choice<'_>, WorkFailure> {
        self.check_one_folder()?;
        if self.ranges().next().is_none() {
            let message = format!(
                "there is no complete backup in the folder: check its path{}",
                self.damage()
            );
            return Err(WorkFailure::new(Reason::BackupMissing, message));
        }
        let mut candidates: Vec<(&History, &RestorableRange)> = match wanted {
            Wanted::Latest | Wanted::NewestBackup => {
                let newest = self.newest_history(wanted)?;
                if let Some(earlier) = self.histories.iter().rfind(|earlier| newest.lacks_data_of(earlier)) {
                    let message = format!(
                        "the cluster seems to have started empty in its newest history, after one with more data: {}. {CHOOSE}",
                        describe([earlier, newest].into_iter())
                    );
                    return Err(WorkFailure::new(Reason::BackupAmbiguous, message));
                }
                let last = newest
                    .ranges
                    .last()
                    .filter(|range| wanted == Wanted::NewestBackup || self.has_everything(newest, range));
                last.map(|range| (newest, range)).into_iter().collect()
            }
            _ => self
                .ranges()
                .filter(|(_, range)| wanted.distance(range.from) <= 0 && wanted.distance(range.until) >= 0)
                .collect(),
        };
        // A backup that was taken during a recording of the same cluster is no alternative to it.
        if let [first, second] = candidates[..] {
            let is_inside = |(alone, backup): (&History, &RestorableRange),
                             (recorded, range): (&History, &RestorableRange)| {
                alone.stands_beside(recorded) && (range.from.time..=range.until.time).contains(&backup.from.time)
            };
            candidates.retain(|candidate| !is_inside(*candidate, first) && !is_inside(*candidate, second));
        }
        check_one_history(candidates.iter().map(|(history, _)| *history))?;
        let choice = candidates.last().and_then(|&(history, range)| {
            let base = range.backups.iter().rfind(|base| wanted.distance(base.from) <= 0)?;
            Some(Choice {
                history,
                range,
                backup: &base.artifact,
            })
        });
        choice.ok_or_else(|| self.not_restorable(wanted))
    }

    /// Returns the history with the newest data. The catalog must not be empty.
    fn newest_history(&self, wanted: Wanted) -> Result<&History, WorkFailure> {
        let is_alone = |history: &&History| {
            history.started_at().is_none() && self.histories.iter().any(|other| history.stands_beside(other))
        };
        let (alone, others): (Vec<&History>, Vec<&History>) = self.histories.iter().partition(is_alone);
        let newest = others[others.len() - 1];
        check_one_history(others.into_iter().filter(|history| history.end.time >= newest.begin))?;
        let Some(alone) = alone.into_iter().max_by_key(|history| history.end.time) else {
            return Ok(newest);
        };
        let last_backup = |history: &History| Some(history.last_backup()?.taken_at.clone());
        if wanted == Wanted::NewestBackup {
            return Ok(if last_backup(alone) > last_backup(newest) {
                alone
            } else {
                newest
            });
        }
        if alone.end.time <= newest.end.time {
            return Ok(newest);
        }
        // The last object may have changes from after that backup, because its name only tells when it begins.
        let last = newest.ranges.last().and_then(|range| range.changes.last());
        if last.is_some_and(|object| (object.first..object.last).contains(&alone.end.revision)) {
            check_one_history([newest, alone].into_iter())?;
        }
        Ok(alone)
    }

    pub(crate) fn ranges(&self) -> impl Iterator<Item = (&History, &RestorableRange)> {
        self.histories
            .iter()
            .flat_map(|history| history.ranges.iter().map(move |range| (history, range)))
    }

    /// Returns false if the store has later data than the range: changes after a gap, or damaged objects.
    fn has_everything(&self, history: &History, range: &RestorableRange) -> bool {
        let is_later = |key: &String| {
            let (folder, name) = split(key);
            match ChangesName::parse(name) {
                Some(changes) => split(folder).1 == history.id && changes.last > range.until.revision,
                None => requested_at(key) > Some(history.end.time),
            }
        };
        range.until.revision >= history.end.revision && !self.damaged.keys().any(is_later)
    }

    fn check_one_folder(&self) -> Result<(), WorkFailure> {
        let folders: BTreeSet<&str> = self.histories.iter().map(|history| history.folder.as_str()).collect();
        if folders.len() <= 1 {
            return Ok(());
        }
        let named: Vec<&str> = folders.iter().copied().take(NAMED_MAX).collect();
        let message = format!(
            "there are backups in {} folders: add one to the path, such as {named:?}",
            folders.len()
        );
        Err(WorkFailure::new(Reason::BackupAmbiguous, message))
    }

    fn not_restorable(&self, wanted: Wanted) -> WorkFailure {
        let what = match wanted {
            Wanted::Revision(revision) => format!(
                "revision {revision} cannot be restored, because it was not recorded or has no backup before it"
            ),
            Wanted::Time(time) => {
                format!("{time} cannot be restored, because it was not recorded or has no backup before it")
            }
            _ => "the newest data cannot be restored, because a backup or changes before it are missing".into(),
        };
        WorkFailure::new(
            Reason::ChangesMissing,
            format!("{what}{}{}", self.nearest(wanted), self.damage()),
        )
    }

    /// Returns sentences that name the nearest ends of ranges.
    fn nearest(&self, wanted: Wanted) -> String {
        let nearest = |(side, sign): (&str, i128)| {
            let ends = self
                .ranges()
                .flat_map(|(history, range)| [(history, range.until), (history, range.from)]);
            let on_side = ends.filter(|(_, moment)| wanted.distance(*moment).signum() == sign);
            let (history, moment) = on_side
                .min_by_key(|(_, moment)| (wanted.distance(*moment).abs(), sign * i128::from(moment.revision)))?;
            Some(format!(
                ". The nearest {side} choices are {moment}, in the history {}",
                history.id
            ))
        };
        [("earlier", -1), ("later", 1)]
            .into_iter()
            .filter_map(nearest)
            .collect()
    }

    fn damage(&self) -> String {
        self.damaged
            .last_key_value()
            .map_or_else(String::new, |(key, why)| format!(". {key} is unusable: {why}"))
    }
}

fn check_one_history<'a>(histories: impl Iterator<Item = &'a History>) -> Result<(), WorkFailure> {
    let mut histories: Vec<&History> = histories.collect();
    histories.dedup_by(|next, kept| next.id == kept.id);
    if histories.len() <= 1 {
        return Ok(());
    }
    let message = format!(
        "several histories have this moment: {}. {CHOOSE}",
        describe(histories.into_iter())
    );
    Err(WorkFailure::new(Reason::BackupAmbiguous, message))
}

fn describe<'a>(histories: impl DoubleEndedIterator<Item = &'a History>) -> String {
    let named = histories
        .rev()
        .take(NAMED_MAX)
        .map(|history| format!("{} ({} to {})", history.id, history.begin, history.end.time));
    named.collect::<Vec<_>>().join(", ")
}
