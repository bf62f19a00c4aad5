//! Builds a new store from the data directory of a stopped etcd member.
//!
//! The database of a member lags behind its log: the last acknowledged writes are only in the log. So the entries after
//! the last one in the database are applied here, in the order in which etcd applies them when it starts.

use std::collections::BTreeMap;
use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};

use bytes::Bytes;

use super::layout;
use super::open::{Backup, OpenBackupError};
use super::replay::EtcdRules;
use super::restore::{ClusterStart, RestoreError, load_backup};
use super::wal::{ADD, ADD_LEARNER, EtcdContent, EtcdLog, REMOVE, UPDATE, WalError};
use crate::{OpenError, Options, Position, Store, StoreFailure};

const ENTRIES_BETWEEN_REPORTS: u64 = 512;

/// Why a member's directory could not be migrated. Each text says what to do.
#[derive(Debug, thiserror::Error)]
pub enum MigrateError {
    #[error("{db} cannot be opened: is this the data directory of an etcd member? ({source})", db = .db.display())]
    NoDatabase { db: PathBuf, source: std::io::Error },
    #[error("{db} is in use by etcd: stop that member first", db = .0.display())]
    InUse(PathBuf),
    #[error(transparent)]
    Database(#[from] OpenBackupError),
    #[error(transparent)]
    Log(#[from] WalError),
    #[error(
        "the member was receiving a snapshot from its leader (entry {snapshot}) when it stopped, its database ends at \
         entry {applied}: start etcd on it once more, or migrate another member"
    )]
    Receiving { snapshot: u64, applied: u64 },
    #[error(
        "the result of entry {index} of etcd's log is uncertain ({why}): start etcd on this directory, write any key, \
         stop it with SIGTERM, and try again"
    )]
    Entry { index: u64, why: String },
    #[error(transparent)]
    Restore(#[from] RestoreError),
    #[error(transparent)]
    Open(#[from] OpenError),
    #[error(transparent)]
    Store(#[from] StoreFailure),
}

/// A stopped etcd member. Holds the lock that etcd itself would take.
pub struct EtcdMember {
    backup: Backup,
    log: EtcdLog,
    wal: PathBuf,
    applied: Position,
    /// Member IDs, and whether each member votes.
    members: BTreeMap<u64, bool>,
    description: Option<Bytes>,
    _lock: File,
}

/// How the entries that the database lacks are applied.
#[derive(Debug, Clone, Copy)]
pub struct ReplayOptions {
    /// If the cluster had several members, applies everything in the log instead of what is known to be committed.
    pub all_entries: bool,
    /// etcd raises shorter TTLs to this one, which depends on its election timeout.
    pub lease_ttl_min_s: i64,
}

impl Default for ReplayOptions {
    /// Assumes etcd's default election timeout.
    fn default() -> Self {
        Self {
            all_entries: false,
            lease_ttl_min_s: 2,
        }
    }
}

/// Summary of a migration.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Migrated {
    pub revision: i64,
    pub compacted: i64,
    pub records: u64,
    pub leases: u64,
    /// Entries that were applied because they were missing in the database.
    pub replayed: u64,
    /// Entries that were left out because it is unknown whether they were committed.
    pub skipped_entries: u64,
}

impl EtcdMember {
    /// Reads the database and the log. Changes nothing.
    pub fn open(data_dir: &Path, wal_dir: Option<&Path>) -> Result<Self, MigrateError> {
        let member = data_dir.join("member");
        let db = member.join("snap").join("db");
        let lock = lock_database(&db)?;
        let backup = Backup::open(&db)?;
        // If the member was killed soon after its first start, everything is still in its log.
        let applied = backup.position()?.unwrap_or_default();
        let wal = wal_dir.map_or_else(|| member.join("wal"), Path::to_path_buf);
        let log = EtcdLog::open(&wal, applied.index)?;
        if log.snapshot.index > applied.index {
            return Err(MigrateError::Receiving {
                snapshot: log.snapshot.index,
                applied: applied.index,
            });
        }
        let mut opened = Self {
            members: backup.member_votes()?,
            description: backup.value(layout::MEMBERS, &layout::member_key(log.owner.member_id))?,
            backup,
            log,
            wal,
            applied,
            _lock: lock,
        };
        opened.apply_membership_changes()?;
        Ok(opened)
    }

    /// Applies the membership changes that are in the log.
    fn apply_membership_changes(&mut self) -> Result<(), MigrateError> {
        for entry in self.log.entries(u64::MAX) {
            let EtcdContent::Configuration(change) = entry?.content else {
                continue;
            };
            // A second addition is a promotion, which has no URLs.
            let describes = change.kind == UPDATE || (change.kind != REMOVE && self.description.is_none());
            if describes && change.member_id == self.log.owner.member_id {
                self.description = Some(change.description);
            }
            match change.kind {
                ADD => drop(self.members.insert(change.member_id, true)),
                ADD_LEARNER => drop(self.members.insert(change.member_id, false)),
                REMOVE => drop(self.members.remove(&change.member_id)),
                _ => {}
            }
        }
        Ok(())
    }

    pub fn member_id(&self) -> u64 {
        self.log.owner.member_id
    }

    pub fn cluster_id(&self) -> u64 {
        self.log.owner.cluster_id
    }

    /// Returns the member IDs, and whether each member votes.
    pub fn members(&self) -> &BTreeMap<u64, bool> {
        &self.members
    }

    /// Returns this member as JSON, if the database or the log has it.
    pub fn description(&self) -> Option<&Bytes> {
        self.description.as_ref()
    }

    /// Returns the highest term and index that the member can have reported to a client.
    pub fn last_position(&self) -> Position {
        let term = self.log.term.max(self.log.last.term).max(self.applied.term);
        Position::new(term, self.log.last.index.max(self.applied.index))
    }

    /// Returns all members as JSON if the directory comes from a restore, and no leader has written to it since. Its log
    /// then has one entry of the first term for each member.
    pub fn founders(&self) -> Result<Option<Vec<Bytes>>, MigrateError> {
        if self.log.last.term != 1 || self.log.snapshot != self.log.last {
            return Ok(None);
        }
        let log = EtcdLog::open(&self.wal, 0)?;
        let added = log.entries(u64::MAX).map(|entry| match entry?.content {
            EtcdContent::Configuration(change) if change.kind == ADD => Ok(Some(change.description)),
            _ => Ok(None),
        });
        added.collect()
    }

    /// Returns the file and offset at which the last write was cut short.
    pub fn torn(&self) -> Option<(&Path, u64)> {
        self.log.torn.as_ref().map(|(path, at)| (path.as_path(), *at))
    }

    /// Returns the last entry to apply. A single voter commits everything in its log: etcd does so at its next start.
    /// With several members, only entries that the log marks as committed count.
    fn last_index(&self, all_entries: bool) -> u64 {
        let is_alone = self.members.len() <= 1;
        if is_alone || all_entries {
            self.log.last.index
        } else {
            self.log.commit.max(self.applied.index)
        }
    }

    /// Builds a store in `store_dir`, which must be absent or empty. `progress` is called with the number of entries
    /// applied so far.
    pub fn migrate(
        &self,
        store_dir: &Path,
        base: &ClusterStart,
        options: ReplayOptions,
        progress: &mut dyn FnMut(u64),
    ) -> Result<Migrated, MigrateError> {
        let summary = load_backup(&self.backup, store_dir, self.applied)?;
        let (store, mut applier) = Store::open(store_dir, &Options::default())?;
        let last_index = self.last_index(options.all_entries);
        let rules = EtcdRules {
            lease_ttl_min_s: options.lease_ttl_min_s,
            may_predate_3_6: self.backup.storage_version()?.is_none(),
        };
        let mut replayed = 0;
        for entry in self.log.entries(last_index) {
            rules.apply(entry?, &store.view(), &mut applier)?;
            replayed += 1;
            if replayed % ENTRIES_BETWEEN_REPORTS == 0 {
                progress(replayed);
            }
        }
        applier.rebase(base)?;
        store.persist()?;
        let view = store.view();
        Ok(Migrated {
            revision: view.revision(),
            compacted: view.compacted(),
            records: summary.records,
            leases: view.leases()?.len() as u64,
            replayed,
            skipped_entries: self.log.last.index.saturating_sub(last_index.max(self.applied.index)),
        })
    }
}

/// Takes the lock of the database file. etcd takes the same lock whenever it opens the file.
pub fn lock_database(db: &Path) -> Result<File, MigrateError> {
    let no_database = |source| MigrateError::NoDatabase {
        db: db.to_path_buf(),
        source,
    };
    let file = File::open(db).map_err(no_database)?;
    match file.try_lock_shared() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(MigrateError::InUse(db.to_path_buf())),
        Err(TryLockError::Error(source)) => Err(no_database(source)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fixture() -> PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/etcd-3.6")
    }

    fn base() -> ClusterStart {
        ClusterStart {
            position: Position { term: 0, index: 1 },
            membership: Bytes::from_static(b"the founders"),
        }
    }

    /// The numbers are those that etcd 3.6.14 returned before it was killed.
    #[test]
    fn entries_that_are_only_in_the_log_are_migrated() {
        let dir = tempfile::tempdir().unwrap();
        let member = EtcdMember::open(&fixture(), None).unwrap();
        assert_eq!(member.members().len(), 1);
        let migrated = member
            .migrate(dir.path(), &base(), ReplayOptions::default(), &mut |_| {})
            .unwrap();
        assert_eq!((migrated.revision, migrated.skipped_entries), (8, 0));
        assert!(migrated.replayed > 0);
        let (store, applier) = Store::open(dir.path(), &Options::default()).unwrap();
        let view = store.view();
        assert_eq!(view.hash_kv(0).unwrap().hash, 2_705_762_144);
        assert_eq!(view.leases().unwrap().len(), 1);
        assert_eq!(view.auth().users().count(), 1);
        assert_eq!(view.auth().roles().count(), 1);
        assert_eq!(applier.position(), base().position);
        assert_eq!(view.installed(), Some(base().position));
        assert_eq!(view.consensus_membership(), Some((base().position, base().membership)));
    }

    #[test]
    fn a_directory_in_use_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let snap = dir.path().join("member/snap");
        std::fs::create_dir_all(&snap).unwrap();
        std::fs::copy(fixture().join("member/snap/db"), snap.join("db")).unwrap();
        let etcd = File::open(snap.join("db")).unwrap();
        etcd.try_lock().unwrap();
        let refused = EtcdMember::open(dir.path(), None);
        assert!(matches!(refused, Err(MigrateError::InUse(_))));
    }
}
