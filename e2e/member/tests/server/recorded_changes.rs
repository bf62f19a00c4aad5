//! `taffrail changes`: recording a cluster, and going back to any revision or moment.

use std::path::{Path, PathBuf};

use taffrail_e2e::calls::revision;
use taffrail_e2e::child::Helper;
use taffrail_e2e::cluster::LocalCluster;
use taffrail_e2e::requests::{With, delete, delete_range, grant, op_delete, op_put, put, txn};
use taffrail_e2e::restore::run;
use taffrail_e2e::users::ROOT;
use taffrail_e2e::{Client, Exit, Member, program, wait};
use taffrail_proto::etcdserverpb::AlarmType;

/// A running `taffrail changes record`, and a snapshot from its start.
struct Recording {
    dir: tempfile::TempDir,
    snapshot: PathBuf,
    record: Helper,
}

impl Recording {
    async fn start(member: &Client, flags: &[&str]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let record = record(dir.path(), member, flags).await;
        let snapshot = dir.path().join("snapshot.db");
        member.save_snapshot(&snapshot).await;
        Self { dir, snapshot, record }
    }

    /// Waits until this revision is in a file.
    async fn until(&self, revision: i64) {
        let last = || {
            let names = std::fs::read_dir(self.dir.path()).unwrap().flatten();
            let names = names.filter_map(|entry| entry.file_name().into_string().ok());
            let lasts = names.filter_map(|name| name.strip_suffix(".changes")?.split('-').nth(1)?.parse::<i64>().ok());
            lasts.max()
        };
        wait::until("the revision is recorded", async || last() >= Some(revision)).await;
    }

    fn changes(&self, command: &str, more: &[&str]) -> Exit {
        let dir = format!("--dir={}", self.dir.path().display());
        let args = [&["changes", command, &dir], more].concat();
        run(program::taffrail(), &args)
    }

    fn replay(&self, new: &Path, flags: &[&str]) -> Exit {
        let (from, to) = (self.snapshot.display().to_string(), new.display().to_string());
        self.changes("replay", &[&[&*from, &*to], flags].concat())
    }

    /// Creates a later snapshot, and starts a member from it.
    async fn restored(&self, flags: &[&str]) -> Member {
        let folder = tempfile::tempdir().unwrap();
        let new = folder.path().join("new.db");
        self.replay(&new, flags).success();
        let mut member = Member::builder().program(program::taffrail()).build();
        member.restore(program::taffrail(), &new, &[]).success();
        member.start().await;
        member
    }
}

async fn record(dir: &Path, member: &Client, flags: &[&str]) -> Helper {
    let dir = format!("--dir={}", dir.display());
    let endpoints = format!("--endpoints={}", member.address());
    let args = [&["changes", "record", &dir, &endpoints, "--interval=50ms"], flags].concat();
    let record = Helper::start(&args.iter().map(ToString::to_string).collect::<Vec<_>>());
    record.until_logged("recording the changes").await;
    record
}

/// Writes everything that a revision can contain, with two new leases. Returns the last revision.
async fn write(member: &Client, leases: [i64; 2]) -> i64 {
    for lease in leases {
        member.grant(grant(600, lease)).await;
        member
            .put(put(format!("leased/{lease}"), "v").with(|put| put.lease = lease))
            .await;
    }
    member.revoke(leases[0]).await;
    let several = vec![op_put("a", "1"), op_delete("old", ""), op_put("b", "2")];
    member.txn(txn(vec![], several, vec![])).await;
    for number in 0..50 {
        member
            .put(put(format!("many/{}", number % 20), vec![number; 100]))
            .await;
    }
    member.delete(delete_range("many/1", "many/2")).await;
    revision(&member.delete(delete("a")).await.header)
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_lost_cluster_is_restored_to_any_revision() {
    for program in [program::taffrail().to_path_buf(), program::etcd()] {
        let member = Member::builder().program(&program).start().await;
        member.put(put("old", "v")).await;
        let recording = Recording::start(&member, &[]).await;
        let middle = write(&member, [1, 2]).await;
        let at_middle = member.hash_kv(middle).await.hash;
        let end = write(&member, [3, 4]).await;
        let at_end = member.hash_kv(end).await.hash;
        recording.until(end).await;
        drop(member);

        let restored = recording.restored(&[&format!("--revision={middle}")]).await;
        assert_eq!(restored.hash_kv(0).await.hash, at_middle);
        // Nothing tells that the first one was revoked. Without keys, it ends by itself.
        assert_eq!(restored.lease_ids().await, [1, 2]);
        let restored = recording.restored(&[]).await;
        assert_eq!(restored.hash_kv(0).await.hash, at_end);
    }
}

#[tokio::test]
async fn a_moment_between_two_writes_has_only_the_first() {
    let member = Member::fresh().await;
    let recording = Recording::start(&member, &[]).await;
    let second = recording.changes("record", &[&format!("--endpoints={}", member.address())]);
    assert!(
        second.code == Some(1) && second.log.contains("another process records to"),
        "{second:?}"
    );
    recording
        .until(revision(&member.put(put("k", "first")).await.header))
        .await;
    let moment = jiff::Timestamp::now();
    // Times are recorded in milliseconds.
    tokio::time::sleep(std::time::Duration::from_millis(5)).await;
    recording
        .until(revision(&member.put(put("k", "second")).await.header))
        .await;
    let restored = recording.restored(&[&format!("--time={moment}")]).await;
    assert_eq!(restored.text("k").await.unwrap(), "first");
    let history = recording.changes("history", &["k"]).success();
    assert_eq!(history.lines().count(), 2, "{history}");
    assert_eq!(recording.changes("history", &["k", "--revision=2"]).success(), "first");
}

#[tokio::test]
async fn users_and_alarms_in_the_snapshot_do_not_matter() {
    let mut member = Member::fresh().await;
    member.enable_auth(&[(ROOT, ROOT)]).await;
    let root = member.log_in(ROOT).await;
    root.raise(AlarmType::Nospace, 1).await;
    let recording = Recording::start(&root, &[&format!("--user={ROOT}:{ROOT}")]).await;
    root.disarm(AlarmType::Nospace, 1).await;
    recording.until(revision(&root.put(put("k", "old")).await.header)).await;
    // The member forgets the recorder's token.
    member.restart().await;
    let root = member.log_in(ROOT).await;
    recording.until(revision(&root.put(put("k", "v")).await.header)).await;
    let refused = record(
        &tempfile::tempdir().unwrap().path().join("new"),
        &root,
        &[&format!("--user={ROOT}:wrong")],
    )
    .await;
    let refused = refused.exit().await;
    assert!(refused.log.contains("authentication failed"), "{}", refused.log);
    let restored = recording.restored(&[]).await;
    let root = restored.log_in(ROOT).await;
    assert_eq!(root.text("k").await.unwrap(), "v");
    root.put(put("k", "no alarm")).await;
}

/// Its revisions are used again for other changes, so both must not get into one recording.
#[tokio::test]
async fn a_cluster_restored_in_place_is_not_mistaken_for_the_old_one() {
    let folder = tempfile::tempdir().unwrap();
    let mut member = Member::fresh().await;
    member.put(put("k", "kept")).await;
    let snapshot = folder.path().join("old.db");
    member.save_snapshot(&snapshot).await;
    let recording = Recording::start(&member, &[]).await;
    recording
        .until(revision(&member.put(put("k", "lost")).await.header))
        .await;
    member.kill();
    std::fs::remove_dir_all(member.data_dir()).unwrap();
    member.restore(program::taffrail(), &snapshot, &[]).success();
    member.start().await;
    member.put(put("k", "other")).await;
    member.put(put("k", "later")).await;
    let exit = recording.record.exit().await;
    assert!(exit.log.contains("was restored from earlier data"), "{}", exit.log);
}

/// Nothing is created from changes that are incomplete.
#[tokio::test]
async fn missing_and_damaged_files_are_noticed() {
    let member = Member::fresh().await;
    let recording = Recording::start(&member, &[]).await;
    for value in ["2", "3", "4"] {
        recording
            .until(revision(&member.put(put("k", value)).await.header))
            .await;
    }
    let file = |revision: i64| {
        let name = format!("{revision:020}-{revision:020}-");
        let mut files = std::fs::read_dir(recording.dir.path()).unwrap().flatten();
        let file = files.find(|file| file.file_name().to_string_lossy().starts_with(&name));
        file.unwrap().path()
    };
    let new = recording.dir.path().join("new.db");
    let refused = |text: &str| {
        let exit = recording.replay(&new, &[]);
        assert!(exit.code == Some(1) && exit.log.contains(text), "{}", exit.log);
        assert!(!new.exists());
    };
    let bytes = std::fs::read(file(3)).unwrap();
    std::fs::write(file(3), &bytes[..bytes.len() - 1]).unwrap();
    refused("is damaged: restore a copy of it");
    std::fs::remove_file(file(3)).unwrap();
    refused("revisions 3 to 3 are missing");

    // A recording that continues has the rest, unless it was compacted.
    drop(recording.record);
    member.put(put("k", "5")).await;
    let last = revision(&member.put(put("k", "6")).await.header);
    member.compact(last).await;
    let again = record(recording.dir.path(), &member, &[]).await;
    again
        .until_logged("compacted revisions before they were recorded")
        .await;
    drop(again);
    // Another cluster needs another folder.
    let other = Member::fresh().await;
    for value in ["1", "2", "3", "4", "5", "6", "7"] {
        other.put(put("k", value)).await;
    }
    let refused = record(recording.dir.path(), &other, &[]).await.exit().await;
    assert!(refused.log.contains("use another folder"), "{}", refused.log);
}

#[tokio::test]
async fn recording_goes_on_before_anybody_notices_that_its_member_hangs() {
    let mut cluster = LocalCluster::three().await;
    let (leader, followers) = cluster.roles().await;
    let recording = Recording::start(cluster.client(followers[0]), &["--cluster"]).await;
    let is_watched = async || cluster.client(leader).metric("etcd_debugging_mvcc_watcher_total").await == 1;
    wait::until("the other members are watched", is_watched).await;
    cluster.pause(followers[0]);
    let last = write(cluster.client(leader), [1, 2]).await;
    recording.until(last).await;
    assert!(!recording.record.log().contains("broke"));
    let restored = recording.restored(&[]).await;
    assert_eq!(
        restored.hash_kv(0).await.hash,
        cluster.client(leader).hash_kv(last).await.hash
    );
}

#[tokio::test]
async fn a_lease_that_was_granted_again_does_not_end_early() {
    let member = Member::fresh().await;
    let attach = async |lease| {
        revision(
            &member
                .put(put(format!("k{lease}"), "v").with(|put| put.lease = lease))
                .await
                .header,
        )
    };
    member.grant(grant(100, 1)).await;
    let recording = Recording::start(&member, &[]).await;
    member.grant(grant(100, 2)).await;
    for lease in [1, 2] {
        recording.until(attach(lease).await).await;
        member.revoke(lease).await;
        member.grant(grant(900, lease)).await;
        attach(lease).await;
    }
    // TTLs may be recorded with later changes.
    wait::until("the longer TTLs are restored", async || {
        recording.until(attach(0).await).await;
        let restored = recording.restored(&[]).await;
        restored.time_to_live(1).await.granted_ttl == 900 && restored.time_to_live(2).await.granted_ttl == 900
    })
    .await;
}
