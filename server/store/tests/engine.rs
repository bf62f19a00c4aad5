//! What the storage engine does not do by itself: report that it has stopped, and delete its journals.

mod common;

use std::fs;
use std::path::Path;
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use common::*;
use taffrail_proto::etcdserverpb::PutRequest;
use taffrail_store::{Options, Store, StoreFailure};

/// From now on no table can be written.
fn break_tables(dir: &Path) {
    for keyspace in fs::read_dir(dir.join("engine/keyspaces")).expect("a folder") {
        let tables = keyspace.expect("an entry").path().join("tables");
        if tables.exists() {
            fs::remove_dir_all(&tables).expect("removed");
            fs::write(&tables, "").expect("written");
        }
    }
}

#[test]
fn waiting_for_a_stopped_engine_fails() {
    let mut fixture = Fixture::new();
    for value in ["1", "2", "3"] {
        fixture.put("k", value);
    }
    fixture.compact(3);
    fixture.store.check_alive().unwrap();
    break_tables(fixture.path());
    let (cleaned, told) = mpsc::channel();
    let store = fixture.store.clone();
    thread::spawn(move || cleaned.send(store.clean()));
    let told = told
        .recv_timeout(Duration::from_secs(60))
        .expect("it does not wait for ever");
    assert!(matches!(told, Err(StoreFailure::Stopped)), "{told:?}");
    assert!(matches!(fixture.store.check_alive(), Err(StoreFailure::Stopped)));
}

fn journals(dir: &Path) -> usize {
    let files = fs::read_dir(dir.join("engine")).expect("a folder");
    let paths = files.map(|file| file.expect("an entry").path());
    paths
        .filter(|path| path.extension().is_some_and(|kind| kind == "jnl"))
        .count()
}

#[test]
fn journals_are_deleted_even_if_no_old_version_is_left() {
    let dir = tempfile::tempdir().unwrap();
    let options = Options {
        unwritten_history_bytes: 0,
        ..Options::default()
    };
    let (store, applier) = Store::open(dir.path(), &options).unwrap();
    let mut fixture = Fixture {
        dir,
        store,
        applier,
        index: 0,
    };
    let put_large = |fixture: &mut Fixture, key: String| {
        let put = PutRequest::new(key, vec![7; 1 << 20]);
        fixture.apply(put);
    };
    // A journal is closed when it has 64 MB. This one contains old versions, which are then dropped.
    for number in 0..34 {
        put_large(&mut fixture, format!("overwritten {}", number % 3));
    }
    fixture.compact(35);
    fixture.store.clean().unwrap();
    for number in 0..150 {
        put_large(&mut fixture, format!("new {number}"));
    }
    wait_for_few_journals(&fixture);
}

#[test]
fn journals_are_deleted_even_if_no_large_value_is_left() {
    let mut fixture = Fixture::new();
    // This key is not separated from its value, so it fills journals without a write to `values`.
    let ballast = |mib| vec![put("\0", &"x".repeat(1 << 20)); mib];
    let large = put("large", &"x".repeat(2_000));
    fixture.apply(large);
    fixture.apply_all(&[ballast(65), vec![delete("large", "")]].concat());
    fixture.store.reclaim().unwrap();
    for _ in 0..3 {
        fixture.apply_all(&ballast(65));
        fixture.compact(fixture.view().revision());
        fixture.store.clean().unwrap();
    }
    wait_for_few_journals(&fixture);
}

/// The engine's workers delete journals after they have written a table.
fn wait_for_few_journals(fixture: &Fixture) {
    let deadline = Instant::now() + Duration::from_secs(20);
    while journals(fixture.path()) > 2 {
        assert!(Instant::now() < deadline, "{} journals", journals(fixture.path()));
        thread::sleep(Duration::from_millis(10));
    }
}
