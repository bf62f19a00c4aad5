//! Builds a new store from the data directory of a stopped etcd member.
//!
//! The database of a member lags behind its log: the last acknowledged writes are only in the log. So the entries after
//! the last one in the database are applied here, in the order in which etcd applies them when it starts.

use std::collections::BTreeMap;
use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use prost::Message;
use taffrail_proto::etcdserverpb::InternalRaftRequest;

use super::layout;
use super::open::{Backup, OpenBackupError};
use super::restore::{ClusterStart, RestoreError, load_backup};
use super::wal::{ADD, ADD_LEARNER, EtcdContent, EtcdEntry, EtcdLog, REMOVE, WalError};
use crate::{ApplyError, Content, Entry, OpenError, Options, Position, Store, StoreFailure};

/// Limits of one engine batch: number of entries, and bytes of their requests.
const BATCH_ENTRIES_MAX: usize = 512;
const BATCH_BYTES_MAX: usize = 4 << 20;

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
    #[error("entry {index} cannot be applied ({why}): stop etcd with SIGTERM instead of a kill, and try again")]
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
    _lock: File,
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
        let lock = lock(&db)?;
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

    /// Returns this member as JSON, if the database has it.
    pub fn description(&self) -> Result<Option<Bytes>, MigrateError> {
        Ok(self
            .backup
            .value(layout::MEMBERS, &layout::member_key(self.member_id()))?)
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

    /// Builds a store in `store_dir`, which must be absent or empty. If the cluster had several members, `all_entries`
    /// applies everything in the log instead of only what is known to be committed. `progress` is called with the
    /// number of entries applied so far.
    pub fn migrate(
        &self,
        store_dir: &Path,
        base: &ClusterStart,
        all_entries: bool,
        progress: &mut dyn FnMut(u64),
    ) -> Result<Migrated, MigrateError> {
        let summary = load_backup(&self.backup, store_dir, self.applied)?;
        let (store, mut applier) = Store::open(store_dir, &Options::default())?;
        let last_index = self.last_index(all_entries);
        let (mut batch, mut bytes, mut replayed) = (Vec::new(), 0, 0);
        for entry in self.log.entries(last_index) {
            let entry = translate(entry?)?;
            bytes += request_bytes(&entry);
            batch.push(entry);
            if batch.len() >= BATCH_ENTRIES_MAX || bytes >= BATCH_BYTES_MAX {
                replayed += apply(&mut applier, &mut batch)?;
                bytes = 0;
                progress(replayed);
            }
        }
        replayed += apply(&mut applier, &mut batch)?;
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
fn lock(db: &Path) -> Result<File, MigrateError> {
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

fn apply(applier: &mut crate::Applier, batch: &mut Vec<Entry>) -> Result<u64, MigrateError> {
    for applied in applier.apply(batch)? {
        if let Err(ApplyError::Malformed(why)) = applied.answer {
            return Err(MigrateError::Entry {
                index: applied.position.index,
                why,
            });
        }
    }
    let count = batch.len() as u64;
    batch.clear();
    Ok(count)
}

/// Converts an entry. Members, versions and requests of etcd's v2 API are dropped, because they belong to the old
/// cluster.
fn translate(entry: EtcdEntry) -> Result<Entry, MigrateError> {
    let position = entry.position;
    let content = match entry.content {
        EtcdContent::Configuration(_) => Content::Blank,
        EtcdContent::Request(bytes) => request(bytes).map_err(|why| MigrateError::Entry {
            index: position.index,
            why,
        })?,
    };
    Ok(Entry { position, content })
}

fn request(bytes: Bytes) -> Result<Content, String> {
    if bytes.is_empty() || is_v2_request(&bytes) {
        return Ok(Content::Blank);
    }
    let request = InternalRaftRequest::decode(bytes.clone()).map_err(|why| why.to_string())?;
    let of_the_cluster = request.cluster_version_set.is_some()
        || request.cluster_member_attr_set.is_some()
        || request.downgrade_info_set.is_some()
        || request.downgrade_version_test.is_some();
    let added = request.auth_user_add.as_ref();
    let changed = request.auth_user_change_password.as_ref();
    let unhashed = added.is_some_and(|add| !add.password.is_empty() && add.hashed_password.is_empty())
        || changed.is_some_and(|change| !change.password.is_empty() && change.hashed_password.is_empty());
    if unhashed {
        return Err("it carries a password that etcd 3.4 hashes when it starts".to_owned());
    }
    // Old versions of etcd sent reads through the log. They change nothing.
    let changes_nothing = request.range.is_some() || of_the_cluster;
    Ok(if changes_nothing {
        Content::Blank
    } else {
        Content::Request(bytes)
    })
}

/// Returns whether this is a request of the v2 API. etcd up to 3.5 logs them for members and versions, either bare or
/// as field 2 of the envelope.
fn is_v2_request(bytes: &Bytes) -> bool {
    #[derive(Clone, PartialEq, prost::Message)]
    struct V2Envelope {
        #[prost(bytes = "bytes", optional, tag = "2")]
        old: Option<Bytes>,
    }
    V2Envelope::decode(bytes.clone()).is_ok_and(|envelope| envelope.old.is_some())
}

fn request_bytes(entry: &Entry) -> usize {
    match &entry.content {
        Content::Request(bytes) | Content::Membership(bytes) => bytes.len(),
        Content::Blank => 0,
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
        let migrated = member.migrate(dir.path(), &base(), false, &mut |_| {}).unwrap();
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

    #[test]
    fn requests_of_the_v2_api_are_recognised() {
        // ID 7, method "PUT", path "/0/members": as etcd 3.4 logs a member's name.
        let old = Bytes::from_static(b"\x08\x07\x12\x03PUT\x1a\x0a/0/members");
        assert!(matches!(request(old), Ok(Content::Blank)));
        let put = InternalRaftRequest::from(taffrail_proto::etcdserverpb::PutRequest::default());
        assert!(matches!(request(put.encode_to_vec().into()), Ok(Content::Request(_))));
    }
}
