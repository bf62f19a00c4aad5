//! Turns a snapshot and later changes into a later snapshot, for `taffrail changes replay` and `kubectl taffrail download`.

use std::collections::{BTreeSet, HashMap};
use std::io::Write;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use jiff::Timestamp;
use taffrail_changes::{ChangeFile, ChangeFolder, Revision, by_revision, complete_file, last_revision, parse_time};
use taffrail_proto::etcdserverpb::alarm_request::AlarmAction;
use taffrail_proto::etcdserverpb::{
    AlarmRequest, InternalRaftRequest, LeaseGrantRequest, LeaseRevokeRequest, RequestHeader,
};
use taffrail_proto::taffrailpb::RecordedChanges;
use taffrail_store::backup::{self, Backup, BackupFacts, BackupStream, RestoreOptions};
use taffrail_store::{Applied, Applier, Entry, Options, Position, ROOT, Store, View};

/// Snapshots of etcd 3.5 have no storage version, and that release ignores it.
const OLDEST_STORAGE_VERSION: &str = "3.6.0";
const PROGRESS_LINES_MAX: usize = 20;
const BATCH_REQUESTS_MAX: usize = 512;
/// For a lease that was revoked before its TTL was recorded.
const UNKNOWN_TTL_S: i64 = 3600;

#[derive(Args)]
pub struct Replay {
    /// A snapshot file of the cluster from before the moment
    pub snapshot: PathBuf,
    /// The snapshot file to create; restore it like any other
    pub new_snapshot: PathBuf,
    /// The folder with the recorded changes
    #[arg(long)]
    pub dir: PathBuf,
    /// The last revision to include; by default all that were recorded
    #[arg(long)]
    pub revision: Option<i64>,
    /// The last moment to include, such as 2026-12-21T10:15:00Z or "10m ago"
    #[arg(long, value_parser = parse_time, conflicts_with = "revision")]
    pub time: Option<Timestamp>,
    /// Accept a snapshot file without a valid checksum, such as one copied from a data directory
    #[arg(long)]
    pub skip_hash_check: bool,
    /// The caller knows that the folder has all changes up to `time`, although it may have no later ones.
    #[arg(skip)]
    pub is_time_covered: bool,
}

impl Replay {
    /// Returns the revision of the new snapshot.
    pub fn run(&self, options: RestoreOptions) -> Result<i64> {
        let new = &self.new_snapshot;
        ensure!(!new.exists(), "{} already exists: choose another file", new.display());
        let folder = ChangeFolder::open(&self.dir)?;
        let beside = new.parent().filter(|parent| !parent.as_os_str().is_empty());
        let work = tempfile::tempdir_in(beside.unwrap_or(Path::new("."))).context("cannot create a folder")?;
        eprintln!("reading {} ...", self.snapshot.display());
        let options = RestoreOptions {
            skip_hash_check: self.skip_hash_check,
            ..options
        };
        let dir = work.path().join("store");
        backup::restore(&self.snapshot, &dir, &options, None)?;
        let (store, applier) = Store::open(&dir, &Options::default())?;
        let mut state = ReplayedSnapshot::new(store, applier);
        self.check_begin(&folder, state.revision)?;
        self.replay(&folder, &mut state)?;
        // etcd refuses to start on the storage version of a later release.
        let storage_version = Backup::open(&self.snapshot)?.storage_version()?;
        let facts = BackupFacts {
            storage_version: storage_version.unwrap_or_else(|| OLDEST_STORAGE_VERSION.into()),
            ..BackupFacts::default()
        };
        write_snapshot(state.store.view(), facts, new)
    }

    /// Fails if the snapshot has changes from after the moment.
    fn check_begin(&self, folder: &ChangeFolder, revision: i64) -> Result<()> {
        if let Some(last) = self.revision {
            ensure!(
                last >= revision,
                "the snapshot has revision {revision}, which is later than {last}: use an earlier snapshot"
            );
        }
        let (Some(until), Some(file)) = (self.time, folder.chain(revision).files.first().copied()) else {
            return Ok(());
        };
        for changes in file.read()? {
            let changes = changes?;
            if last_revision(&changes) >= Some(revision) {
                let reached = received_at(&changes)?;
                ensure!(
                    reached <= until,
                    "the snapshot has revision {revision}, which was recorded at {reached}: use an earlier snapshot"
                );
                break;
            }
        }
        Ok(())
    }

    fn replay(&self, folder: &ChangeFolder, state: &mut ReplayedSnapshot) -> Result<()> {
        let chain = folder.chain(state.revision + 1);
        let is_reached = self.revision == Some(state.revision) || self.apply(&chain.files, state)?;
        state.finish()?;
        match (chain.gap, self.revision) {
            _ if is_reached => {}
            (Some((first, last)), _) => bail!(
                "revisions {first} to {last} are missing in {}: use a snapshot with revision {last} or later, or copy the \
                 missing files there",
                self.dir.display()
            ),
            (None, Some(wanted)) => bail!("revision {wanted} was not recorded: the last one is {}", state.revision),
            (None, None) if self.time.is_some() && !self.is_time_covered => {
                eprintln!("nothing was recorded after revision {}", state.revision);
            }
            (None, None) => {}
        }
        Ok(())
    }

    /// Returns whether the wanted revision or moment was reached.
    fn apply(&self, files: &[&ChangeFile], state: &mut ReplayedSnapshot) -> Result<bool> {
        let survey = Survey::of(files, self.time)?;
        state.ttls.extend(survey.ttls);
        let mut wanted = survey.records_wanted;
        for (number, file) in files.iter().enumerate() {
            if number % files.len().div_ceil(PROGRESS_LINES_MAX) == 0 {
                eprintln!("applying changes: file {} of {} ...", number + 1, files.len());
            }
            for changes in file.read()? {
                if wanted == 0 {
                    return Ok(true);
                }
                wanted -= 1;
                state.add(changes?, self.revision.unwrap_or(i64::MAX))?;
                if self.revision == Some(state.revision) {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }
}

/// Returns the revision of the snapshot.
pub fn write_snapshot(view: View, facts: BackupFacts, path: &Path) -> Result<i64> {
    eprintln!("writing {}.part ...", path.display());
    complete_file::write(path, |file| {
        let outgoing = BackupStream::new(view, facts)?;
        outgoing.send(|chunk| file.write_all(&chunk.bytes))?;
        Ok(outgoing.summary().revision)
    })
}

/// What must be known before the first change is applied.
#[derive(Debug, Default, PartialEq)]
struct Survey {
    /// The TTL of a lease may be recorded later than its first key. If an ID was granted again, the longest one counts, so
    /// that no lease ends early.
    ttls: HashMap<i64, i64>,
    /// Up to the last one that was received at the moment. Earlier ones may have later times, if the clock was ahead.
    records_wanted: usize,
}

impl Survey {
    fn of(files: &[&ChangeFile], until: Option<Timestamp>) -> Result<Self> {
        let mut survey = Self::default();
        let mut records = 0;
        for file in files {
            for changes in file.read()? {
                let changes = changes?;
                records += 1;
                if until.is_none_or(|until| changes.received_unix_ms <= until.as_millisecond()) {
                    survey.records_wanted = records;
                }
                for LeaseGrantRequest { id, ttl } in changes.leases {
                    let longest = survey.ttls.entry(id).or_default();
                    *longest = ttl.max(*longest);
                }
            }
        }
        Ok(survey)
    }
}

fn received_at(changes: &RecordedChanges) -> Result<Timestamp> {
    Ok(Timestamp::from_millisecond(changes.received_unix_ms)?)
}

/// The state of a snapshot, to which later revisions are applied.
struct ReplayedSnapshot {
    store: Store,
    applier: Applier,
    /// Of the last applied entry.
    index: u64,
    /// The last revision, which may still wait.
    revision: i64,
    /// Requests that wait to be applied together, with the revisions that they must result in.
    waiting: Vec<(InternalRaftRequest, Option<Revision>)>,
    /// Leases that are known to exist.
    leases: BTreeSet<i64>,
    /// The recorded TTLs.
    ttls: HashMap<i64, i64>,
}

impl ReplayedSnapshot {
    /// Alarms would refuse changes. A member raises them again if their reason persists.
    fn new(store: Store, applier: Applier) -> Self {
        let view = store.view();
        let disarm = view.alarms().into_iter().map(|alarm| {
            let request = AlarmRequest {
                action: AlarmAction::Deactivate as i32,
                member_id: alarm.member_id,
                alarm: alarm.alarm,
            };
            (request.into(), None)
        });
        Self {
            applier,
            index: 0,
            revision: view.revision(),
            waiting: disarm.collect(),
            leases: BTreeSet::new(),
            ttls: HashMap::new(),
            store,
        }
    }

    /// Adds the revisions up to `last` that the state does not have yet.
    fn add(&mut self, changes: RecordedChanges, last: i64) -> Result<()> {
        for revision in by_revision(changes.events) {
            if revision.number <= self.revision || revision.number > last {
                continue;
            }
            for id in revision.leases() {
                self.grant_if_missing(id)?;
            }
            self.revision = revision.number;
            self.waiting
                .push((revision.clone().into_txn(None).into(), Some(revision)));
            if self.waiting.len() >= BATCH_REQUESTS_MAX {
                self.finish()?;
            }
        }
        Ok(())
    }

    fn grant_if_missing(&mut self, id: i64) -> Result<()> {
        if self.leases.contains(&id) {
            return Ok(());
        }
        let recorded = self.ttls.get(&id).copied();
        let in_snapshot = self.store.view().lease(id)?;
        let is_shorter = in_snapshot.is_some_and(|lease| Some(lease.ttl_s) < recorded);
        if is_shorter {
            // It was granted again, which is only possible once its keys are deleted.
            self.finish()?;
            if !self.store.view().lease_keys(id)?.is_empty() {
                return Ok(());
            }
            self.waiting.push((LeaseRevokeRequest { id }.into(), None));
        }
        if is_shorter || in_snapshot.is_none() {
            let ttl = recorded.unwrap_or(UNKNOWN_TTL_S);
            self.waiting.push((LeaseGrantRequest { id, ttl }.into(), None));
        }
        self.leases.insert(id);
        Ok(())
    }

    /// Applies everything that waits.
    fn finish(&mut self) -> Result<()> {
        // If the snapshot has authentication enabled, it also has this user.
        let header = RequestHeader {
            username: ROOT.into(),
            auth_revision: u64::MAX,
            ..RequestHeader::default()
        };
        let (mut entries, mut expected) = (Vec::new(), Vec::new());
        for (request, revision) in self.waiting.drain(..) {
            self.index += 1;
            let request = InternalRaftRequest {
                header: Some(header.clone()),
                ..request
            };
            entries.push(Entry::request(Position::new(1, self.index), request));
            expected.push(revision);
        }
        for (applied, expected) in self.applier.apply(&entries)?.iter().zip(&expected) {
            if let Err(refused) = &applied.answer {
                bail!(
                    "a recorded change after revision {} cannot be applied: {refused}",
                    applied.revision
                );
            }
            if let Some(revision) = expected {
                ensure!(
                    is_same(revision, applied),
                    "revision {} does not fit the one before: the snapshot and the changes are from different clusters",
                    revision.number
                );
            }
        }
        Ok(())
    }
}

/// Returns whether the entry resulted in exactly this revision, with the same versions of all keys.
fn is_same(revision: &Revision, applied: &Applied) -> bool {
    let recorded = revision.events().iter().map(|event| (event.r#type, &event.kv));
    let repeated = applied.events.iter().map(|event| (event.r#type, &event.kv));
    applied.revision == revision.number && recorded.eq(repeated)
}

#[cfg(test)]
mod tests {
    use taffrail_proto::mvccpb::{Event, KeyValue};

    use super::*;
    use taffrail_changes::write_record;

    #[test]
    fn a_clock_that_was_ahead_hides_no_later_changes() {
        let dir = tempfile::tempdir().unwrap();
        let times = [(1, 100), (2, 900), (3, 200), (4, 300)];
        let records = |out: &mut dyn std::io::Write| {
            Ok(times.into_iter().try_for_each(|(mod_revision, received_unix_ms)| {
                let kv = KeyValue {
                    mod_revision,
                    ..KeyValue::default()
                };
                let event = Event {
                    kv: Some(kv),
                    ..Event::default()
                };
                let changes = RecordedChanges {
                    received_unix_ms,
                    events: vec![event],
                    ..RecordedChanges::default()
                };
                write_record(out, &changes)
            })?)
        };
        let file = ChangeFile::write(dir.path(), 1, (1, 4), Timestamp::UNIX_EPOCH, records).unwrap();
        let wanted = |until: Option<i64>| {
            let until = until.map(|ms| Timestamp::from_millisecond(ms).unwrap());
            Survey::of(&[&file], until).unwrap().records_wanted
        };
        assert_eq!(
            [50, 150, 250, 350, 950].map(|until| wanted(Some(until))),
            [0, 1, 3, 4, 4]
        );
        assert_eq!(wanted(None), 4);
    }
}
