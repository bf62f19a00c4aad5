//! Tests of the engine as a whole: merges on a small volume, and directories that were created with other options.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::time::Instant;

use fjall::KeyspaceCreateOptions;
use lsm_tree::compaction::{CompactionStrategy, MoveDown};
use taffrail_proto::etcdserverpb::{DeleteRangeRequest, InternalRaftRequest, PutRequest, RangeRequest};
use tempfile::TempDir;
use xxhash_rust::xxh3::xxh3_64;

use super::merge_plan::{Budget, Goal, Plan};
use super::*;
use crate::schema::record::Record;
use crate::{Applier, Entry, Position, Store};

const MIB: u64 = 1 << 20;
/// With values of 16 KiB, these are 32 MiB.
const KEYS: u64 = 2_048;

/// A pretended disk that holds only the tables or the blob files of one keyspace.
pub(super) struct Volume {
    tables: PathBuf,
    pub bytes: u64,
}

impl Volume {
    pub fn free_bytes(&self) -> u64 {
        self.bytes.saturating_sub(files_bytes(&self.tables))
    }
}

fn files_bytes(dir: &Path) -> u64 {
    let files = fs::read_dir(dir).expect("a folder").flatten();
    files.filter_map(|file| Some(file.metadata().ok()?.len())).sum()
}

fn hash(number: u64) -> u64 {
    xxh3_64(&number.to_le_bytes())
}

fn key(number: u64) -> String {
    format!("{number:05}")
}

fn with_memtables(memtable_bytes: u64) -> Options {
    Options {
        memtable_bytes,
        separates_values: false,
        ..Options::default()
    }
}

struct Filled {
    store: Store,
    applier: Applier,
    engine: Arc<Engine>,
    incompressible: Vec<u8>,
    index: u64,
    _dir: TempDir,
}

impl Filled {
    fn on_volume(mib: u64, separates_values: bool) -> Self {
        let dir = tempfile::tempdir().expect("a folder");
        let (store, applier) = Store::open(
            dir.path(),
            &Options {
                separates_values,
                ..with_memtables(MIB)
            },
        )
        .expect("opened");
        let mut filled = Self {
            engine: store.shared().newest().engine.clone(),
            store,
            applier,
            incompressible: (0..2_048).flat_map(|number| hash(number).to_le_bytes()).collect(),
            index: 0,
            _dir: dir,
        };
        (0..KEYS).for_each(|number| filled.put(number));
        filled.store.reclaim().expect("merged");
        let (tables, bytes) = (filled.folder(), mib * MIB);
        *filled.engine.merger.gate.volume.lock().expect("no panic") = Some(Volume { tables, bytes });
        filled
    }

    fn apply(&mut self, request: impl Into<InternalRaftRequest>) {
        self.index += 1;
        let entry = Entry::request(Position::new(1, self.index), request.into());
        self.applier.apply(&[entry]).expect("applied");
    }

    fn put(&mut self, number: u64) {
        self.apply(PutRequest::new(key(number), self.incompressible.clone()));
    }

    fn folder(&self) -> PathBuf {
        match &self.engine.values {
            Some(values) => values.path().join(BLOBS_FOLDER),
            None => self.engine.current.path().join("tables"),
        }
    }

    fn used_mib(&self) -> u64 {
        files_bytes(&self.folder()) / MIB
    }

    fn versions(&self) -> u64 {
        let all = self.store.view().range(&RangeRequest::new("0", "9")).expect("read");
        all.kvs.iter().map(|kv| kv.version as u64).sum()
    }
}

#[test]
#[ignore = "slow"]
fn overwritten_values_are_freed_without_room_for_a_copy_of_the_data() {
    for mut filled in [Filled::on_volume(52, false), Filled::on_volume(52, true)] {
        for number in 1..=KEYS {
            filled.put(hash(number) % KEYS);
            if number % 256 == 0 {
                filled.store.reclaim().unwrap();
                assert!(filled.used_mib() <= 34, "{} MiB", filled.used_mib());
            }
        }
        assert_eq!(filled.versions(), 2 * KEYS);
    }
}

#[test]
fn deleted_values_leave_a_nearly_full_disk_without_another_write() {
    for mut filled in [Filled::on_volume(40, false), Filled::on_volume(40, true)] {
        filled.apply(DeleteRangeRequest::new(key(512), key(1_536)));
        // The deleted values are history now, for which the pretended volume has no space.
        filled.engine.flush(&filled.engine.log).unwrap();
        while filled.engine.database.write_buffer_size() > 2 * MIB {
            thread::yield_now();
        }
        filled.store.reclaim().unwrap();
        assert_eq!((filled.used_mib(), filled.versions()), (16, KEYS / 2));
    }
}

#[test]
fn a_merge_that_runs_out_of_space_leaves_no_files_and_a_working_store() {
    let mut filled = Filled::on_volume(40, false);
    let engine = filled.engine.clone();
    assert!(engine.merger.merge_all(&engine.current).unwrap_err().is_no_space());
    assert_eq!(filled.used_mib(), 32);
    filled.put(0);
    filled.store.reclaim().unwrap();
    engine.merger.gate.seems_full.store(true, Ordering::Relaxed);
    assert!(filled.store.reclaim().unwrap_err().is_no_space());
    filled.store.check_alive().unwrap();
    assert_eq!(filled.versions(), KEYS + 1);
}

#[test]
#[ignore = "slow"]
fn stale_values_are_collected_in_the_background() {
    let mut filled = Filled::on_volume(60, true);
    for number in 0..3 * KEYS {
        filled.put(hash(number) % KEYS);
        let deadline = Instant::now() + Duration::from_secs(120);
        while number % 64 == 0 && filled.used_mib() > 48 {
            assert!(Instant::now() < deadline, "{} MiB", filled.used_mib());
            filled.engine.merger.wake();
            thread::sleep(FLUSH_PAUSE);
        }
    }
    assert_eq!(filled.versions(), 4 * KEYS);
}

#[test]
fn an_old_view_reads_collected_values_without_filling_the_disk() {
    let mut filled = Filled::on_volume(56, true);
    let (old, all) = (filled.store.view(), RangeRequest::new("0", "9"));
    let before = old.range(&all).unwrap();
    (0..KEYS).step_by(8).for_each(|number| filled.put(number));
    filled.store.reclaim().unwrap();
    assert!((38..50).contains(&filled.used_mib()), "{} MiB", filled.used_mib());
    assert!(old.range(&all).unwrap() == before);
    drop(old);
    filled.store.limit_old_states().unwrap();
    filled.store.reclaim().unwrap();
    assert_eq!((filled.used_mib(), filled.versions()), (32, KEYS + KEYS / 8));
}

/// Fails if the engine's strategies choose other tables than the plan predicts.
#[test]
#[ignore = "slow"]
fn each_kind_of_merge_stays_within_its_room_and_keeps_the_newest_rows() {
    let dir = tempfile::tempdir().unwrap();
    let database = Database::builder(&dir).worker_threads(1).open().unwrap();
    let rows = database
        .keyspace(CURRENT, || keyspaces::create_options(CURRENT, &Options::default()))
        .unwrap();
    let (mut expected, mut kinds) = (BTreeMap::new(), std::collections::HashSet::new());
    let noise = Vec::from_iter((0..1_024).flat_map(|number| hash(number).to_le_bytes()));
    for round in 0..90 {
        for number in round * 60..(round + 1) * 60 {
            let (key, value) = (key(hash(number) % 1_500), &noise[number as usize % 1_000..]);
            if number % 7 == 0 {
                rows.remove(&key).unwrap();
                expected.remove(&key);
            } else {
                rows.insert(&key, value).unwrap();
                expected.insert(key, value);
            }
        }
        rows.tree.flush_active_memtable(0).unwrap();
        if round < 3 {
            // Earlier versions used several levels.
            rows.tree.compact(Arc::new(MoveDown(0, 6 - round as u8)), 0).unwrap();
            continue;
        }
        let budget = Budget {
            room_bytes: if round < 20 { 100 * MIB } else { 7 * MIB },
            live_bytes: None,
            is_cautious: true,
        };
        let goal = if round == 8 { Goal::EmptyAll } else { Goal::Upkeep };
        loop {
            let (tiers, first_id) = (levels::tiers(&rows), rows.tree.next_table_id());
            let plan = tiers.plan(budget, goal);
            assert_ne!(plan, Plan::NoRoom, "round {round}");
            let Plan::Merge(merge) = plan else { break };
            assert!(levels::merge(&rows, &tiers, merge, u64::MAX).unwrap(), "{merge:?}");
            let version = rows.tree.current_version();
            let written = version.iter_tables().filter(|table| table.id() >= first_id);
            assert!(written.map(|table| table.metadata.file_size).sum::<u64>() <= budget.room_bytes);
            kinds.insert(std::mem::discriminant(&merge));
        }
        for key in (0..1_500).map(key) {
            assert!(
                rows.get(&key).unwrap().as_deref() == expected.get(&key).copied(),
                "{key} in round {round}"
            );
        }
    }
    assert_eq!(kinds.len(), 5);
}

#[test]
fn stored_options_follow_a_raised_memory_limit_and_this_version() {
    let dir = tempfile::tempdir().unwrap();
    drop(Store::open(dir.path(), &with_memtables(MIB)).unwrap());
    fs::remove_dir_all(dir.path().join("engine")).unwrap();
    let database = Database::builder(dir.path().join("engine")).open().unwrap();
    for name in [CURRENT, LOG, HISTORY, SYSTEM] {
        database
            .keyspace(name, || KeyspaceCreateOptions::default().max_memtable_size(1_000))
            .unwrap();
    }
    drop(database);
    let (store, mut applier) = Store::open(dir.path(), &with_memtables(8 * MIB)).unwrap();
    for index in 1..=20 {
        let put = PutRequest::new("k", vec![7; 100_000]);
        applier.apply(&[Entry::request(Position::new(1, index), put)]).unwrap();
    }
    let engine = &store.shared().newest().engine;
    // The worker handles requests in order, so it would have sealed `current` before this.
    engine.flush(&engine.log).unwrap();
    assert!(engine.current.tree.active_memtable().size() > 2_000_000);
    assert!((1..100_000).contains(&engine.log.disk_space()), "history is compressed");
    let strategy = &engine.current.config.compaction_strategy;
    assert_eq!(strategy.get_config(), levels::worker_strategy().get_config());
}

#[test]
fn a_compressed_journal_of_an_earlier_version_is_read() {
    let dir = tempfile::tempdir().unwrap();
    let value: Vec<u8> = (0..100_000u32).flat_map(|number| (number / 7).to_be_bytes()).collect();
    let request = PutRequest::new("k", value.clone());
    let (store, mut applier) = Store::open(dir.path(), &with_memtables(MIB)).unwrap();
    let entry = Entry::request(Position { term: 1, index: 1 }, request);
    applier.apply(&[entry]).unwrap();
    drop((store, applier));
    // Write the same row as earlier versions of the store did.
    let database = Database::builder(dir.path().join("engine")).open().unwrap();
    let current = database.keyspace("current", KeyspaceCreateOptions::default).unwrap();
    let row = current.get("k").unwrap().unwrap();
    assert_eq!(Record::parse(row.clone().into()).unwrap().value(), value);
    let before = journal::written_bytes(&std::fs::read(dir.path().join("engine/0.jnl")).unwrap());
    assert!(before > value.len(), "it is not compressed");
    current.insert("k", row).unwrap();
    drop((current, database));
    let after = journal::written_bytes(&std::fs::read(dir.path().join("engine/0.jnl")).unwrap());
    assert!(after - before < value.len() / 2, "it is compressed");
    let (store, _applier) = Store::open(dir.path(), &Options::default()).unwrap();
    let request = RangeRequest::new("k", "");
    assert_eq!(store.view().range(&request).unwrap().kvs[0].value, value);
}
