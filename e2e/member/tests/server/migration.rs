//! Migration from etcd and back with snapshots, and by starting on its directory.

use std::path::Path;

use taffrail_e2e::requests::{With, delete_range, grant, put};
use taffrail_e2e::restore::{run, snapshot_tool};
use taffrail_e2e::{Member, ports, program};

use crate::data::Data;

const KEYS: usize = 10_000;
const WRITERS: usize = 50;
const COMPACTED: i64 = 6_000;

async fn fill(member: &Member) {
    for id in 1..=20 {
        member.grant(grant(600 + id, id)).await;
    }
    let mut writers = Vec::new();
    for writer in 0..WRITERS {
        let client = (**member).clone();
        writers.push(tokio::spawn(async move {
            for number in (writer..KEYS * 3 / 2).step_by(WRITERS) {
                let lease = if number % 100 == 0 { 1 + (number % 20) as i64 } else { 0 };
                let value = vec![number as u8; number % 700];
                let request = put(format!("/registry/things/{}", number % KEYS), value);
                client.put(request.with(|put| put.lease = lease)).await;
            }
        }));
    }
    for writer in writers {
        writer.await.expect("the writer ends");
    }
    let deleted = delete_range("/registry/things/77", "/registry/things/78");
    member.delete(deleted).await;
    member.compact(COMPACTED).await;
}

/// Saves a snapshot with `etcdctl`, restores it with `tool`, and starts `program` on it.
async fn migrate(from: &Member, etcdctl: &Path, tool: &Path, program: &Path) -> Member {
    let folder = tempfile::tempdir().expect("the temp folder is writable");
    let file = folder.path().join("snapshot.db");
    let (endpoint, path) = (from.address(), file.display().to_string());
    run(etcdctl, &["--endpoints", &endpoint, "snapshot", "save", &path]).success();
    let mut member = Member::builder().program(program).build();
    member.restore(tool, &file, &[]).success();
    member.start().await;
    member
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn all_data_survives_a_migration_to_etcd_and_back() {
    let [etcdctl, etcdutl, etcd] = ["etcdctl", "etcdutl", "upstream/etcd"].map(program::required);
    let own_tool = snapshot_tool().unwrap();
    let first = Member::fresh().await;
    fill(&first).await;
    let expected = Data::of(&first, COMPACTED + 1_000).await;
    let second = migrate(&first, &etcdctl, &etcdutl, &etcd).await;
    assert_eq!(Data::of(&second, COMPACTED + 1_000).await, expected);
    let third = migrate(&second, &etcdctl, &own_tool, program::taffrail()).await;
    assert_eq!(Data::of(&third, COMPACTED + 1_000).await, expected);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_directory_of_a_killed_etcd_is_taken_over_even_if_that_is_interrupted() {
    let versions = program::required_releases("upstream/etcd").into_iter();
    for (etcd, has_wal_dir) in versions.zip([false, true].repeat(2)).filter(|_| program::is_taffrail()) {
        let folder = tempfile::tempdir().unwrap();
        let dir = folder.path().join("data");
        let wal_dir = has_wal_dir.then(|| format!("--wal-dir={}", folder.path().join("wal").display()));
        let builder = || Member::builder().data_dir(&dir).flags(wal_dir.clone());
        let mut old = builder().program(&etcd).start().await;
        assert!(builder().start_refused().await.log.contains("in use by etcd"));
        old.grant(grant(600, 1)).await;
        old.put(put("k", "last").with(|put| put.lease = 1)).await;
        let expected = (old.member_id().await, old.hash_kv(0).await.hash);
        old.kill();

        // What a start has left that was killed before its first rename, and then between its two.
        std::fs::create_dir_all(dir.join("converted/member/store")).unwrap();
        let mut new = builder().start().await;
        new.kill();
        std::fs::create_dir(dir.join("converted")).unwrap();
        std::fs::rename(dir.join("member"), dir.join("converted/member")).unwrap();
        new.start().await;
        assert_eq!((new.member_id().await, new.hash_kv(0).await.hash), expected);
        assert!(dir.join("member.etcd/snap/db").exists());

        new.put(put("k", "later").with(|put| put.lease = 1)).await;
        new.kill();
        builder().program(&etcd).start_refused().await;
        new.start().await;
        assert_eq!(new.text("k").await.unwrap(), "later");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn directories_from_etcdutl_start_unless_several_members_of_etcd_have_run_on_them() {
    let releases = program::required_releases("upstream/etcd");
    for (number, (etcd, etcdutl)) in releases.iter().zip(program::required_releases("etcdutl")).enumerate() {
        if number == 0 {
            start_restored_directories(program::taffrail(), etcd, &etcdutl).await;
        }
        start_restored_directories(etcd, etcd, &etcdutl).await;
    }
}

/// `source` is the program that makes the snapshot.
async fn start_restored_directories(source: &Path, etcd: &Path, etcdutl: &Path) {
    let source = Member::builder().program(source).start().await;
    source.put(put("k", "v")).await;
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("snapshot.db");
    source.save_snapshot(&file).await;
    for (count, program) in [(1, program::taffrail()), (3, program::taffrail()), (3, etcd)] {
        let urls: Vec<_> = (0..count)
            .map(|_| format!("http://127.0.0.1:{}", ports::free()))
            .collect();
        let pairs: Vec<_> = urls
            .iter()
            .enumerate()
            .map(|(number, url)| format!("m{number}={url}"))
            .collect();
        let started = urls.iter().enumerate().map(async |(number, url)| {
            let (name, listen) = (format!("--name=m{number}"), format!("--listen-peer-urls={url}"));
            let mut member = Member::builder().program(program).flags([&name, &listen]).build();
            let (own, all) = (
                format!("--initial-advertise-peer-urls={url}"),
                format!("--initial-cluster={}", pairs.join(",")),
            );
            member.restore(etcdutl, &file, &[&name, &own, &all]).success();
            member.start().await;
            member
        });
        let mut members = futures::future::join_all(started).await;
        members[0].put(put("later", "v")).await;
        for member in &members {
            assert_eq!(member.text("later").await.unwrap(), "v");
            assert_eq!(member.hash_kv(2).await.hash, source.hash_kv(2).await.hash);
        }
        if program == etcd && program::is_taffrail() {
            members[0].kill();
            let refused = Member::builder().data_dir(members[0].data_dir()).start_refused().await;
            assert!(refused.log.contains("taffrail adopt"), "{refused:?}");
            members[0].start().await;
        }
    }
}
