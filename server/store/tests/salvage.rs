//! A store whose files are from different moments yields a state that once existed, or none.

mod common;

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use common::{Fixture, compact, copy_folder, delete, grant, put};
use taffrail_proto::etcdserverpb::InternalRaftRequest;
use taffrail_store::SalvagedStore;
use tempfile::TempDir;

struct History {
    fixture: Fixture,
    /// The hash of the state after each entry.
    hashes: BTreeMap<u64, u32>,
    /// Copies of the closed store, with their last entries.
    moments: Vec<(TempDir, u64)>,
}

impl History {
    fn new() -> Self {
        let fixture = Fixture::new();
        let hashes = BTreeMap::from([(0, fixture.view().hash().expect("a hash"))]);
        Self {
            fixture,
            hashes,
            moments: Vec::new(),
        }
    }

    fn apply(&mut self, request: InternalRaftRequest) {
        self.fixture.apply(request);
        self.hashes
            .insert(self.fixture.index, self.fixture.view().hash().expect("a hash"));
    }

    /// After the first time, this changes no count and no size.
    fn write(mut self, prefix: &str) -> Self {
        self.apply(grant(self.fixture.index as i64 + 1, 60));
        for number in 0..12 {
            self.apply(put(
                &format!("{prefix}{}", number % 4),
                &format!("{:04}", self.fixture.index).repeat(1 + number % 2 * 300),
            ));
        }
        self
    }

    /// Also flushes all keyspaces.
    fn compact(mut self) -> Self {
        self.apply(compact(self.fixture.view().revision()));
        self.fixture.store.clean().expect("cleaned");
        self
    }

    /// Makes the next flush begin a new journal.
    fn fill_journal(mut self) -> Self {
        let mut requests = vec![put("ballast", &"x".repeat(1 << 20)); 65];
        requests.push(delete("ballast", ""));
        self.fixture.apply_all(&requests);
        self
    }

    fn moment(mut self) -> Self {
        let Fixture {
            dir,
            store,
            applier,
            index,
        } = self.fixture;
        drop((store, applier));
        self.moments.push((copy_of(dir.path()), index));
        self.fixture = Fixture::open(dir, index);
        self
    }

    /// Returns the last entry of the salvaged state.
    fn salvage(&self, dir: &Path, case: &str) -> u64 {
        let SalvagedStore { state, notes } = SalvagedStore::open(dir).expect(case);
        let view = state.store().view();
        let index = view.position().index;
        assert_eq!(
            view.hash().ok().as_ref(),
            self.hashes.get(&index),
            "{case}: entry {index}, {notes:?}"
        );
        index
    }
}

fn copy_of(dir: &Path) -> TempDir {
    let copy = tempfile::tempdir().expect("a folder");
    copy_folder(dir, copy.path());
    copy
}

fn replace(part: &str, from: &TempDir, into: &TempDir) {
    fs::remove_dir_all(into.path().join(part)).expect("removed");
    copy_folder(&from.path().join(part), &into.path().join(part));
}

#[test]
#[ignore = "slow"]
fn files_of_different_moments_yield_no_mixed_state() {
    let history = History::new().write("a").write("b").compact().moment();
    let history = history.write("a").fill_journal().compact().write("b").moment();
    let history = history.write("b").compact().write("b").moment();
    assert!(!history.moments[2].0.path().join("engine/0.jnl").exists());
    for (base, index) in &history.moments {
        assert_eq!(history.salvage(base.path(), "intact"), *index);
        for (other, other_index) in history.moments.iter().filter(|(_, other)| other != index) {
            for keyspaces in 1..32 {
                let mixed = copy_of(base.path());
                for id in (1..=5).filter(|id| keyspaces >> (id - 1) & 1 == 1) {
                    replace(&format!("engine/keyspaces/{id}"), other, &mixed);
                }
                history.salvage(
                    mixed.path(),
                    &format!("entry {index} with keyspaces {keyspaces:05b} of entry {other_index}"),
                );
            }
        }
    }
}

#[test]
fn a_flush_during_the_copy_is_survived() {
    let history = History::new()
        .write("a")
        .compact()
        .write("a")
        .moment()
        .write("b")
        .compact()
        .moment();
    let [(early, early_index), (late, late_index)] = &history.moments[..] else {
        panic!("two moments")
    };
    let keyspace = "engine/keyspaces/1";

    let mixed = copy_of(early.path());
    copy_folder(&late.path().join(keyspace), &mixed.path().join(keyspace));
    assert_eq!(
        history.salvage(mixed.path(), "a manifest after the journal"),
        *early_index
    );

    let mixed = copy_of(late.path());
    replace(keyspace, early, &mixed);
    let head = |dir: &TempDir| dir.path().join(keyspace).join("current");
    fs::copy(head(late), head(&mixed)).unwrap();
    assert_eq!(history.salvage(mixed.path(), "a missing manifest"), *late_index);

    let mixed = copy_of(early.path());
    replace("engine/keyspaces", late, &mixed);
    assert_eq!(
        history.salvage(mixed.path(), "all tables after the journal"),
        *late_index
    );
}
