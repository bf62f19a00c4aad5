//! A full disk stops writes, but not the member.

use taffrail_e2e::disk::OwnDisk;
use taffrail_e2e::random::Random;
use taffrail_e2e::requests::{delete, delete_range, everything, get, put};
use taffrail_e2e::{Member, wait};
use taffrail_proto::etcdserverpb::CompactionRequest;

const DISK_MIB: usize = 320;
const VALUE_BYTES: usize = 1_000_000;
const KEYS: usize = 5;

/// Overwrites so many keys until a put is refused.
async fn fill(member: &Member, keys: usize) -> tonic::Status {
    let mut random = Random::new(1);
    for number in 0..usize::MAX {
        let value = random.bytes(VALUE_BYTES);
        if let Err(refused) = member.kv().put(put(format!("key {}", number % keys), value)).await {
            return refused;
        }
    }
    unreachable!("the disk is full before")
}

#[tokio::test]
#[ignore = "needs root"]
async fn writes_are_refused_until_a_compaction_frees_space() {
    let disk = OwnDisk::in_memory(DISK_MIB).expect("mounting a small disk needs root");
    let small_log = ["--snapshot-count=200", "--snapshot-catchup-entries=100"];
    let member = Member::builder().flags(small_log).data_dir(&disk.path("data"));
    let member = disk.mounted_by(member).start().await;
    let refused = fill(&member, KEYS).await;
    assert_eq!(refused.message(), "etcdserver: mvcc: database space exceeded");
    assert!(member.log().contains("the disk is nearly full"));
    let errors = member.status().await.errors;
    assert!(
        errors.iter().any(|error| error == "the disk is nearly full"),
        "{errors:?}"
    );
    assert_eq!(member.range(everything()).await.count, KEYS as i64);
    member.compact(member.revision().await).await;
    member.put_when_possible("after", "").await;
    assert_eq!(member.range(get("after")).await.count, 1);
}

#[tokio::test]
#[ignore = "needs root"]
async fn deletions_do_not_exhaust_a_full_disk_and_free_it_in_parts() {
    let disk = OwnDisk::in_memory(DISK_MIB).expect("mounting a small disk needs root");
    let member = disk
        .mounted_by(Member::builder().data_dir(&disk.path("data")))
        .start()
        .await;
    fill(&member, usize::MAX).await;
    let refused = member.kv().delete_range(delete_range("k", "l")).await.unwrap_err();
    assert!(refused.message().contains("no space for the history"), "{refused}");
    for number in 0..DISK_MIB {
        wait::until("a deletion to fit", async || {
            let Err(refused) = member.kv().delete_range(delete(format!("key {number}"))).await else {
                return true;
            };
            assert!(refused.message().contains("no space for the history"), "{refused}");
            let compaction = CompactionRequest {
                revision: member.revision().await,
                physical: true,
            };
            // Fails if the last attempt has compacted this revision.
            let _ = member.kv().compact(compaction).await;
            false
        })
        .await;
    }
    member.compact(member.revision().await).await;
    member.put_when_possible("after", "").await;
    assert_eq!(member.range(everything()).await.count, 1);
}
