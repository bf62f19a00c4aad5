//! What a member keeps across a restart.

use taffrail_e2e::Member;
use taffrail_e2e::requests::{put, watch_range};

use crate::data::{Data, PAST, write_history};

#[tokio::test]
async fn a_restarted_member_has_all_data() {
    let mut member = Member::fresh().await;
    write_history(&member).await;
    let before = Data::of(&member, PAST).await;
    member.restart().await;
    assert_eq!(Data::of(&member, PAST).await, before);
}

#[tokio::test]
async fn a_member_keeps_its_identity() {
    let mut member = Member::fresh().await;
    let before = member.put(put("k", "v")).await.header.unwrap();
    member.restart().await;
    let after = member.put(put("k", "v")).await.header.unwrap();
    assert_eq!(
        (after.cluster_id, after.member_id),
        (before.cluster_id, before.member_id)
    );
    assert_eq!(after.revision, 3);
    assert!(after.raft_term >= before.raft_term);
}

#[tokio::test]
async fn old_events_can_still_be_watched() {
    let mut member = Member::fresh().await;
    for number in 0..100 {
        member.put(put(format!("k{number}"), "v")).await;
    }
    member.restart().await;
    let mut stream = member.watch().await;
    stream.create(watch_range("k", "l", 2)).await;
    assert_eq!(stream.events(100).await.len(), 100);
}

#[tokio::test]
async fn alarms_stay_raised() {
    let mut member = Member::nearly_full().await;
    member.raise_nospace().await;
    member.restart().await;
    assert!(member.kv().put(put("k", "v")).await.is_err());
}

#[tokio::test]
async fn sigterm_ends_a_member_cleanly() {
    let mut member = Member::fresh().await;
    member.put(put("k", "v")).await;
    let exit = member.terminate().await;
    // etcd cleans up and then lets the signal end it, so that it has no exit code.
    assert!(matches!(exit.code, Some(0) | None), "{:?}", exit.code);
}

#[tokio::test]
async fn a_member_that_is_ready_accepts_writes() {
    let mut member = Member::fresh().await;
    for _ in 0..5 {
        member.kill();
        member.start().await;
        member.put(put("k", "v")).await;
    }
}

/// The kernel gives signals to the main thread, which cannot handle them while it waits for a disk that hangs.
#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
async fn the_main_thread_has_no_part_in_writes() {
    let member = Member::fresh().await;
    let pid = member.pid().unwrap();
    let waits = || {
        let status = std::fs::read_to_string(format!("/proc/{pid}/task/{pid}/status")).unwrap();
        let count = |line: &str| line.strip_prefix("voluntary_ctxt_switches:")?.trim().parse().ok();
        status.lines().find_map(count).unwrap()
    };
    let before: u64 = waits();
    for _ in 0..50 {
        member.put(put("key", "value")).await;
    }
    assert!(waits() < before + 10, "from {before} to {}", waits());
}

#[tokio::test]
async fn the_log_of_another_data_directory_is_refused() {
    use taffrail_e2e::{program, restore::run};
    let (mut own, mut other) = (Member::fresh().await, Member::fresh().await);
    other.put(put("foreign", "v")).await;
    own.terminate().await;
    other.terminate().await;
    let wal_dir = format!("--wal-dir={}", other.data_dir().join("member/wal").display());
    let exit = Member::builder()
        .data_dir(own.data_dir())
        .arg(&wal_dir)
        .start_refused()
        .await;
    assert!(exit.log.contains("belongs to another data directory"), "{}", exit.log);
    let (dir, file) = (own.data_dir().to_str().unwrap(), other.data_dir().join("saved.db"));
    for salvage in ["--salvage=true", "--salvage=false"] {
        run(
            program::taffrail(),
            &[
                "snapshot",
                "save",
                file.to_str().unwrap(),
                "--data-dir",
                dir,
                &wal_dir,
                salvage,
            ],
        );
        assert!(!file.exists());
    }
    own.start().await;
    assert_eq!(own.text("foreign").await, None);
}
