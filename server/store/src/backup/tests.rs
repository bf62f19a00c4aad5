use std::io::Write;

use bytes::Bytes;
use prost::Message;
use taffrail_proto::authpb::{Permission, Role, User, UserAddOptions};
use taffrail_proto::etcdserverpb::AlarmMember;
use taffrail_proto::etcdserverpb::Member;
use taffrail_proto::mvccpb::KeyValue;

use super::*;
use crate::{Extent, IsWanted, Lease, RangeError, Revision, StoreFailure, StoredRevision};

#[derive(Default, Clone)]
struct Fake {
    /// The revision of the last record, if not set.
    revision: Option<i64>,
    compacted: i64,
    records: Vec<StoredRevision>,
    leases: Vec<Lease>,
    alarms: Vec<AlarmMember>,
    auth: AuthRecords,
}

impl BackupSource for Fake {
    fn revision(&self) -> i64 {
        let last = self.records.last().map_or(1, |last| last.revision.main);
        self.revision.unwrap_or(last.max(self.compacted))
    }
    fn compacted(&self) -> i64 {
        self.compacted
    }
    fn records<'a>(
        &'a self,
        _: IsWanted<'a>,
    ) -> Result<impl Iterator<Item = Result<StoredRevision, StoreFailure>>, RangeError> {
        Ok(self.records.iter().cloned().map(Ok))
    }
    fn extents<'a>(
        &'a self,
        _: IsWanted<'a>,
    ) -> Result<impl Iterator<Item = Result<Extent, StoreFailure>>, RangeError> {
        Ok(self.records.iter().map(|stored| Ok(extent(stored))))
    }
    fn leases(&self) -> Result<Vec<Lease>, StoreFailure> {
        Ok(self.leases.clone())
    }
    fn alarms(&self) -> Vec<AlarmMember> {
        self.alarms.clone()
    }
    fn auth(&self) -> AuthRecords {
        self.auth.clone()
    }
}

fn extent(stored: &StoredRevision) -> Extent {
    Extent {
        revision: stored.revision,
        tombstone: stored.tombstone,
        kv_bytes: stored.kv.encoded_len(),
    }
}

fn put(main: i64, key: &str, create: i64, version: i64, value: &str, lease: i64) -> StoredRevision {
    let kv = KeyValue {
        key: Bytes::copy_from_slice(key.as_bytes()),
        create_revision: create,
        mod_revision: main,
        version,
        value: Bytes::copy_from_slice(value.as_bytes()),
        lease,
    };
    StoredRevision {
        revision: Revision { main, sub: 0 },
        tombstone: false,
        kv,
    }
}

fn delete(main: i64, key: &str) -> StoredRevision {
    let kv = KeyValue {
        key: Bytes::copy_from_slice(key.as_bytes()),
        ..KeyValue::default()
    };
    StoredRevision {
        revision: Revision { main, sub: 0 },
        tombstone: true,
        kv,
    }
}

fn sample() -> Fake {
    let mut records = vec![
        put(2, "a", 2, 1, "one", 0),
        put(3, "b", 3, 1, "two", 7),
        put(4, "a", 2, 2, "three", 0),
    ];
    records.push(delete(5, "b"));
    records.extend((6..2_000).map(|main| put(main, &format!("k{:04}", main % 500), main, 1, "value", 0)));
    let leases = vec![
        Lease {
            id: 7,
            ttl_s: 60,
            remaining_ttl_s: 0,
        },
        Lease {
            id: i64::MAX,
            ttl_s: 9,
            remaining_ttl_s: 4,
        },
    ];
    Fake {
        compacted: 2,
        records,
        leases,
        ..Fake::default()
    }
}

fn facts() -> BackupFacts {
    let member = Member {
        id: 0x8e9e_05c5_2164_694d,
        name: "default".into(),
        peer_ur_ls: vec!["http://localhost:2380".into()],
        client_ur_ls: vec!["http://localhost:2379".into()],
        is_learner: false,
    };
    BackupFacts {
        term: 2,
        index: 2_100,
        cluster_version: Some("3.6.0".into()),
        storage_version: "3.6.0".into(),
        members: vec![member],
        removed_members: vec![1],
    }
}

/// Returns the file as a client saves it.
fn save(source: &Fake) -> tempfile::NamedTempFile {
    let outgoing = BackupStream::new(source.clone(), facts()).unwrap();
    let mut saved = tempfile::NamedTempFile::new().unwrap();
    let mut last_remaining = u64::MAX;
    outgoing
        .send(|chunk| {
            assert!(chunk.remaining_bytes <= last_remaining);
            last_remaining = chunk.remaining_bytes;
            saved.write_all(&chunk.bytes)
        })
        .unwrap();
    assert_eq!(
        saved.as_file().metadata().unwrap().len(),
        outgoing.summary().bytes + CHECKSUM_BYTES
    );
    saved
}

fn open_checked(path: &std::path::Path) -> Result<Backup, OpenBackupError> {
    super::open::check(&std::fs::File::open(path).unwrap())?;
    Backup::open(path)
}

#[test]
fn written_records_are_read_back() {
    let mut source = sample();
    source.alarms = vec![AlarmMember { member_id: 5, alarm: 1 }];
    source.auth = AuthRecords {
        enabled: true,
        revision: 9,
        users: vec![User {
            name: "root".into(),
            ..User::default()
        }],
        roles: vec![Role {
            name: "root".into(),
            ..Role::default()
        }],
    };
    let backup = open_checked(save(&source).path()).unwrap();
    assert_eq!(
        backup.records().unwrap().collect::<Result<Vec<_>, _>>().unwrap(),
        source.records
    );
    assert_eq!(backup.leases().unwrap(), source.leases);
    assert_eq!(backup.alarms().unwrap(), source.alarms);
    assert_eq!(backup.auth().unwrap(), source.auth);
    assert_eq!(backup.compacted().unwrap(), 2);
    assert_eq!(backup.storage_version().unwrap().as_deref(), Some("3.6.0"));
}

/// etcd's tools have accepted these bytes. Equal content must produce equal bytes, however it is written.
#[test]
fn the_bytes_of_a_file_stay_the_same() {
    let mut source = sample();
    source.records.push(put(2_000, "leased", 2_000, 1, "v", 7));
    let saved = std::fs::read(save(&source).path()).unwrap();
    let checksum: String = saved[saved.len() - 32..]
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect();
    assert_eq!(
        checksum,
        "2189b33123bf91523b4e0f5cc732aa8903110260cb5d818f5710249c4d420b71"
    );
}

#[test]
fn status_counts_live_keys() {
    let status = status(save(&sample()).path()).unwrap();
    assert_eq!(
        (status.revision, status.total_keys, status.version.as_str()),
        (1_999, 501, "3.6.0")
    );
    assert_eq!(status.total_size % 4096, 0);
}

#[test]
fn a_checksum_that_is_missing_or_wrong_is_refused() {
    let saved = save(&sample());
    let mut bytes = std::fs::read(saved.path()).unwrap();
    bytes[10_000] ^= 1;
    std::fs::write(saved.path(), &bytes).unwrap();
    assert!(matches!(
        open_checked(saved.path()),
        Err(OpenBackupError::WrongChecksum { .. })
    ));
    bytes.truncate(bytes.len() - 32);
    std::fs::write(saved.path(), &bytes).unwrap();
    assert!(matches!(open_checked(saved.path()), Err(OpenBackupError::NoChecksum)));
    assert!(Backup::open(saved.path()).is_ok());
}

#[test]
fn records_that_end_early_are_refused() {
    let mut short = sample();
    short.revision = Some(2_500);
    assert!(matches!(
        BackupStream::new(short, facts()),
        Err(BackupError::Incomplete {
            reached: 1_999,
            expected: 2_500
        })
    ));
}

#[test]
fn a_backup_ends_before_it_is_laid_out_if_nobody_waits() {
    let ended = BackupStream::new_while(|| false, sample(), facts());
    assert!(matches!(ended, Err(BackupError::Unwanted)));
}

#[test]
fn sending_ends_when_the_client_disconnects() {
    let outgoing = BackupStream::new(sample(), facts()).unwrap();
    let mut chunks = 0;
    let sent = outgoing.send(|_| {
        chunks += 1;
        Err(std::io::ErrorKind::BrokenPipe.into())
    });
    assert!(sent.is_err());
    assert_eq!(chunks, 1);
}

fn restored(
    path: &std::path::Path,
    options: RestoreOptions,
) -> Result<(RestoreSummary, crate::Store, tempfile::TempDir), RestoreError> {
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path().join("store");
    let summary = restore(path, &dir, &options, None)?;
    let (store, _applier) = crate::Store::open(&dir, &crate::Options::default()).unwrap();
    Ok((summary, store, folder))
}

#[test]
fn a_restored_store_gives_the_same_backup() {
    let source = sample();
    let (summary, store, _folder) = restored(save(&source).path(), RestoreOptions::default()).unwrap();
    assert_eq!((summary.revision, summary.compacted, summary.leases), (1_999, 2, 2));
    let view = store.view();
    assert_eq!((view.revision(), view.compacted()), (1_999, 2));
    assert_eq!(
        view.revisions(1_999).unwrap().collect::<Result<Vec<_>, _>>().unwrap(),
        source.records
    );
    let mut again = Vec::new();
    let outgoing = BackupStream::new(view, facts()).unwrap();
    outgoing.send(|chunk| again.write_all(&chunk.bytes)).unwrap();
    assert!(again == std::fs::read(save(&source).path()).unwrap());
}

#[test]
fn a_bumped_restore_keeps_only_what_is_current() {
    let options = RestoreOptions {
        bump_revision: 1_000,
        mark_compacted: true,
        ..RestoreOptions::default()
    };
    let (summary, store, _folder) = restored(save(&sample()).path(), options).unwrap();
    assert_eq!(
        (summary.revision, summary.compacted, summary.records),
        (2_999, 2_999, 501)
    );
    assert_eq!((store.view().revision(), store.view().compacted()), (2_999, 2_999));
}

#[test]
fn bumping_the_revision_requires_marking_it_compacted() {
    let saved = save(&sample());
    for (bump_revision, mark_compacted) in [(5, false), (0, true)] {
        let options = RestoreOptions {
            bump_revision,
            mark_compacted,
            ..RestoreOptions::default()
        };
        assert!(matches!(restored(saved.path(), options), Err(RestoreError::HalfBump)));
    }
    let options = RestoreOptions {
        bump_revision: u64::MAX,
        mark_compacted: true,
        ..RestoreOptions::default()
    };
    assert!(matches!(
        restored(saved.path(), options),
        Err(RestoreError::BumpTooFar { .. })
    ));
}

#[test]
fn a_restored_store_has_the_same_users_and_roles() {
    let mut source = sample();
    source.auth = AuthRecords {
        enabled: true,
        revision: 9,
        users: vec![user("root", &["root"]), user("someone", &["reader"])],
        roles: vec![Role {
            name: "reader".into(),
            key_permission: vec![Permission {
                perm_type: 0,
                key: "a".into(),
                range_end: "c".into(),
            }],
        }],
    };
    let (_, store, _folder) = restored(save(&source).path(), RestoreOptions::default()).unwrap();
    let view = store.view();
    assert_eq!(BackupSource::auth(&view), source.auth);
    let someone = crate::Caller {
        user: "someone".into(),
        auth_revision: 9,
    };
    assert_eq!(view.auth().permit_read(&someone, b"b", b""), Ok(()));
    assert!(view.auth().permit_read(&someone, b"c", b"").is_err());
    assert!(view.auth().permit_write(&someone, b"b", b"").is_err());
}

#[test]
fn a_restored_store_without_users_has_the_first_auth_revision() {
    let (_, store, _folder) = restored(save(&sample()).path(), RestoreOptions::default()).unwrap();
    assert!(store.view().auth().is_untouched());
}

fn user(name: &'static str, roles: &[&str]) -> User {
    User {
        name: name.into(),
        password: "$2a$10$hash".into(),
        roles: roles.iter().map(|&role| role.to_owned()).collect(),
        options: Some(UserAddOptions { no_password: false }),
    }
}

#[test]
fn a_compaction_that_was_only_started_is_finished() {
    let survivors_of = |floor| {
        let saved = save(&Fake {
            compacted: floor,
            ..sample()
        });
        let (summary, store, _folder) = restored(saved.path(), RestoreOptions::default()).unwrap();
        let left: Vec<_> = store.view().revisions(1_999).unwrap().map(Result::unwrap).collect();
        assert_eq!(summary.records, left.len() as u64);
        left[..3]
            .iter()
            .map(|record| (record.revision.main, record.tombstone))
            .collect::<Vec<_>>()
    };
    assert_eq!(survivors_of(-1), [(2, false), (3, false), (4, false)]);
    assert_eq!(survivors_of(4), [(3, false), (4, false), (5, true)]);
    assert_eq!(survivors_of(5), [(4, false), (5, true), (6, false)]);
    assert_eq!(survivors_of(6), [(4, false), (6, false), (7, false)]);
}

#[test]
fn restoring_into_an_existing_folder_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("something"), "").unwrap();
    let refused = restore(save(&sample()).path(), folder.path(), &RestoreOptions::default(), None);
    assert!(matches!(refused, Err(RestoreError::NotEmpty(_))));
}

#[test]
fn large_values_are_restored_from_their_place_in_the_file() {
    let mut source = sample();
    let large = |letter: &str| letter.repeat(100_000);
    source.records.extend([
        put(2_000, "z", 2_000, 1, &large("a"), 0),
        put(2_001, "y", 2_001, 1, &large("b"), 7),
        put(2_002, "z", 2_000, 2, &large("c"), 0),
        put(2_003, "y", 2_001, 2, &"d".repeat(5_000), 7),
    ]);
    for cached_bytes_max in [0, u64::MAX] {
        let options = RestoreOptions {
            cached_bytes_max,
            ..RestoreOptions::default()
        };
        let (_, store, _folder) = restored(save(&source).path(), options).unwrap();
        let view = store.view();
        let revisions = Vec::from_iter(view.revisions(2_003).unwrap().map(Result::unwrap));
        assert!(revisions == source.records);
        assert!(view.lease_keys(7).unwrap().contains(&"y".into()));
    }
}

#[test]
fn a_damaged_file_is_refused_for_its_checksum_and_leaves_nothing() {
    let saved = save(&sample());
    let whole = std::fs::read(saved.path()).unwrap();
    for (at, cached_bytes_max) in (16..whole.len())
        .step_by(whole.len() / 9)
        .zip([0, u64::MAX, u64::MAX].repeat(4))
    {
        let mut damaged = whole.clone();
        damaged[at] ^= 1;
        std::fs::write(saved.path(), damaged).unwrap();
        let options = RestoreOptions {
            cached_bytes_max,
            ..RestoreOptions::default()
        };
        let folder = tempfile::tempdir().unwrap();
        let refused = restore(saved.path(), &folder.path().join("store"), &options, None);
        assert!(matches!(
            refused,
            Err(RestoreError::Snapshot(OpenBackupError::WrongChecksum { .. }))
        ));
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0);
    }
}
