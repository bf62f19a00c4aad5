//! Restoring snapshots.

use std::path::{Path, PathBuf};

use taffrail_e2e::requests::{With, get, put, watch};
use taffrail_e2e::restore::{run, snapshot_tool};
use taffrail_e2e::{Member, assert_refusals, calls::revision, program};

use crate::data::{Data, PAST, write_history};

const COMPACTED: &str = "mvcc: required revision has been compacted";

async fn with_snapshot() -> (Member, tempfile::TempDir, PathBuf) {
    let member = Member::fresh().await;
    write_history(&member).await;
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("snapshot.db");
    member.save_snapshot(&path).await;
    (member, folder, path)
}

async fn restored(path: &Path, flags: &[&str]) -> Member {
    let mut member = Member::builder().build();
    member.restore(&snapshot_tool().unwrap(), path, flags).success();
    member.start().await;
    member
}

#[tokio::test]
async fn a_restored_member_has_all_data() {
    let (old, _folder, path) = with_snapshot().await;
    let new = restored(&path, &[]).await;
    assert_eq!(Data::of(&new, PAST).await, Data::of(&old, PAST).await);
    let compacted = get("k1").with(|range| range.revision = 299);
    assert_refusals! { new.kv().range(compacted) => OutOfRange, COMPACTED; }
    assert_eq!(revision(&new.put(put("k", "v")).await.header), 503);
}

#[tokio::test]
async fn a_restored_member_can_be_restarted_and_backed_up_again() {
    let (_old, folder, path) = with_snapshot().await;
    let mut new = restored(&path, &[]).await;
    new.put(put("after", "v")).await;
    let hash = new.hash_kv(0).await.hash;
    new.kill();
    new.start().await;
    assert_eq!(new.hash_kv(0).await.hash, hash);
    let again = folder.path().join("again.db");
    new.save_snapshot(&again).await;
    assert_eq!(restored(&again, &[]).await.hash_kv(0).await.hash, hash);
}

#[tokio::test]
async fn a_bumped_revision_is_higher_than_all_that_clients_have_seen() {
    let (old, _folder, path) = with_snapshot().await;
    let new = restored(&path, &["--bump-revision=1000000", "--mark-compacted"]).await;
    let (before, after) = (
        Data::of(&old, PAST).await,
        new.range(taffrail_e2e::requests::everything()).await,
    );
    assert_eq!((revision(&after.header), after.kvs), (1_000_502, before.kvs));
    let past = get("k1").with(|range| range.revision = 502);
    assert_refusals! { new.kv().range(past) => OutOfRange, COMPACTED; }
    let mut stream = new.watch().await;
    stream.create(watch("k1", 400)).await;
    assert_eq!(stream.next().await.compact_revision, 1_000_502);
    assert_eq!(revision(&new.put(put("k", "v")).await.header), 1_000_503);
}

#[tokio::test]
async fn damaged_snapshots_are_refused() {
    let (_member, folder, path) = with_snapshot().await;
    let good = std::fs::read(&path).unwrap();
    let mut flipped = good.clone();
    flipped[good.len() / 2] ^= 1;
    let file = folder.path().join("bad.db");
    let restore = |bytes: &[u8], flags: &[&str]| {
        std::fs::write(&file, bytes).unwrap();
        Member::builder()
            .build()
            .restore(&snapshot_tool().unwrap(), &file, flags)
    };
    let without_hash = &good[..good.len() - 32];
    for (damage, bytes) in [
        ("flipped", &flipped[..]),
        ("without hash", without_hash),
        ("empty", &[]),
    ] {
        let exit = restore(bytes, &[]);
        assert!(exit.code.is_some_and(|code| code != 0), "{damage}: {exit:?}");
        assert!(!exit.log.contains("panicked"), "{damage}: {exit:?}");
    }
    restore(without_hash, &["--skip-hash-check"]).success();
}

#[tokio::test]
async fn an_existing_data_directory_is_not_overwritten() {
    let (mut member, _folder, path) = with_snapshot().await;
    member.terminate().await;
    assert_ne!(member.restore(&snapshot_tool().unwrap(), &path, &[]).code, Some(0));
    member.start().await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn snapshot_status_prints_the_same_as_etcdutl() {
    let etcdutl = program::required("etcdutl");
    let (_member, _folder, path) = with_snapshot().await;
    let status = ["snapshot", "status", path.to_str().unwrap(), "--write-out=json"];
    let expected = run(&etcdutl, &status).success();
    assert_eq!(run(&snapshot_tool().unwrap(), &status).success(), expected);
}
