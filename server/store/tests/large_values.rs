//! Values that are stored apart from their keys.

mod common;

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use common::*;
use taffrail_proto::etcdserverpb::RangeRequest;
use taffrail_proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use taffrail_store::{OpenError, StoppedStore, Store};

fn value(number: usize) -> String {
    format!("{number:04}").repeat(500)
}

/// Returns a store with all values in one blob file, and the path of that file.
fn filled(keys: usize) -> (Fixture, PathBuf) {
    let mut source = Fixture::with_format(false);
    source.apply_all(&Vec::from_iter(
        (0..keys).map(|number| put(&format!("k{number:04}"), &value(number))),
    ));
    let mut fixture = Fixture {
        index: source.index,
        ..Fixture::new()
    };
    transfer(&source.view(), &fixture.store, &mut fixture.applier);
    let file = fixture.path().join("installed-2/engine/keyspaces/5/blobs/0");
    (fixture, file)
}

#[test]
fn a_range_reads_only_the_values_that_it_returns() {
    let (mut fixture, file) = filled(1_500);
    fixture.put("k0000", "small");
    fs::write(file, "").unwrap();
    let all = || RangeRequest::new("k", "l");
    assert!(fixture.view().range(&all()).is_err());
    let newest_first = RangeRequest {
        sort_target: SortTarget::Mod.into(),
        sort_order: SortOrder::Descend.into(),
        ..all()
    };
    for (request, rows) in [
        (
            RangeRequest {
                keys_only: true,
                ..all()
            },
            1_500,
        ),
        (
            RangeRequest {
                keys_only: true,
                revision: 1_501,
                ..all()
            },
            1_500,
        ),
        (
            RangeRequest {
                count_only: true,
                ..all()
            },
            0,
        ),
        (RangeRequest { limit: 1, ..all() }, 1),
        (
            RangeRequest {
                min_mod_revision: 1_502,
                ..all()
            },
            1,
        ),
        (
            RangeRequest {
                limit: 1,
                ..newest_first
            },
            1,
        ),
    ] {
        let response = fixture.view().range(&request).unwrap();
        assert_eq!((response.count, response.kvs.len()), (1_500, rows), "{request:?}");
    }
}

#[test]
fn scans_find_values_at_each_distance() {
    let (mut fixture, _) = filled(200);
    for step in [1, 2, 15, 16, 17, 30] {
        let min_mod_revision = fixture.view().revision() + 1;
        let numbers = (0..200).step_by(step);
        fixture.apply_all(&Vec::from_iter(
            numbers
                .clone()
                .map(|number| put(&format!("k{number:04}"), &value(number + step))),
        ));
        fixture.store.reclaim().unwrap();
        let found = fixture
            .view()
            .range(&RangeRequest {
                min_mod_revision,
                ..RangeRequest::new("k", "l")
            })
            .unwrap();
        assert!(
            found
                .kvs
                .into_iter()
                .map(|kv| kv.value)
                .eq(numbers.map(|number| value(number + step))),
            "{step}"
        );
    }
}

#[test]
fn a_flipped_bit_does_not_yield_a_wrong_value() {
    let (fixture, path) = filled(2);
    let (file, intact) = (
        File::options().write(true).open(&path).unwrap(),
        fs::read(&path).unwrap(),
    );
    let read = || fixture.view().range(&RangeRequest::new("k", "l"));
    let (expected, mut failures) = (read().unwrap(), 0);
    for (offset, byte) in (0..).zip(&intact) {
        file.write_all_at(&[byte ^ (1 << (offset % 8))], offset).unwrap();
        match read() {
            Ok(found) => assert!(found == expected, "byte {offset}"),
            Err(_) => failures += 1,
        }
        file.write_all_at(&[*byte], offset).unwrap();
    }
    assert!(failures > 100, "{failures}");

    file.write_all_at(&[!intact[50]], 50).unwrap();
    let findings = StoppedStore::open(fixture.path()).unwrap().check(&mut |_| {}).findings;
    assert_eq!(findings[0].file, Some(path.canonicalize().unwrap()));
    assert_eq!(findings[1].key.as_deref(), Some(&b"k0000"[..]));
}

#[test]
fn a_store_without_a_blob_file_or_their_folder_is_refused() {
    let (
        Fixture {
            dir, store, applier, ..
        },
        file,
    ) = filled(2);
    drop((store, applier));
    let is_refused = || matches!(Store::open(dir.path(), &options()), Err(OpenError::Damaged { .. }));
    assert!(!is_refused());
    fs::remove_file(&file).unwrap();
    assert!(is_refused());
    fs::remove_dir(file.parent().unwrap()).unwrap();
    assert!(is_refused());
}

#[test]
fn an_older_store_keeps_its_format_when_it_receives_a_snapshot() {
    let (source, mut target) = (filled(20).0, Fixture::with_format(false).reopen());
    transfer(&source.view(), &target.store, &mut target.applier);
    assert_eq!(fs::read_to_string(target.path().join("format")).unwrap(), "3\n");
    assert!(!target.path().join("installed-2/engine/keyspaces/5").exists());
    assert_eq!(target.view().hash().unwrap(), source.view().hash().unwrap());
}
