//! Status, member list, hashes, alarms, snapshots and defragmentation.

use sha2::{Digest, Sha256};
use taffrail_e2e::requests::{With, delete, delete_range, get, grant, op_delete, op_put, put, txn};
use taffrail_e2e::{Member, assert_refusals, program, wait};
use taffrail_proto::etcdserverpb::{
    AlarmType, DefragmentRequest, MemberListRequest, SnapshotRequest, SnapshotResponse,
};

#[tokio::test]
async fn status_contains_version_leader_indexes_and_sizes() {
    let member = Member::fresh().await;
    member.put(put("k", vec![1; 100_000])).await;
    let status = member.status().await;
    let header = status.header.unwrap();
    assert!(status.version.starts_with("3."), "{}", status.version);
    assert_eq!((status.leader, status.is_learner), (header.member_id, false));
    assert!(status.raft_index >= status.raft_applied_index && status.raft_applied_index > 0 && status.raft_term > 0);
    assert!(status.db_size_in_use > 0 && status.db_size >= status.db_size_in_use);
    assert_eq!(status.db_size_quota, 2 << 30);
    assert_eq!(status.errors.len(), 0);
}

#[tokio::test]
async fn the_member_list_contains_addresses() {
    let member = Member::fresh().await;
    let request = MemberListRequest { linearizable: true };
    let listed = member.cluster().member_list(request).await.unwrap().into_inner();
    let header = listed.header.unwrap();
    assert_eq!((listed.members.len(), header.revision), (1, 0));
    let listed = &listed.members[0];
    assert_eq!((listed.id, listed.name.as_str()), (header.member_id, "m1"));
    assert_eq!(listed.client_ur_ls, [format!("http://{}", member.address())]);
}

#[tokio::test]
async fn members_with_the_same_data_have_the_same_hash() {
    let (one, two) = (Member::fresh().await, Member::fresh().await);
    for member in [&one, &two] {
        for number in 0..50 {
            member.put(put(format!("k{}", number % 20), format!("v{number}"))).await;
        }
        member.delete(delete("k3")).await;
    }
    let (first, second) = (one.hash_kv(0).await, two.hash_kv(0).await);
    assert_eq!(first.hash, second.hash);
    assert_eq!((first.hash_revision, first.compact_revision), (52, -1));
    assert_ne!(one.hash_kv(40).await.hash, first.hash);
    one.compact(30).await;
    two.compact(30).await;
    assert_eq!(one.hash_kv(0).await.compact_revision, 30);
    assert_eq!(one.hash_kv(0).await.hash, two.hash_kv(0).await.hash);
}

/// A random number generator.
struct Dice(u64);

impl Dice {
    fn below(&mut self, sides: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.0 >> 33) % sides
    }
}

/// Makes the same random change at all members. Returns the revision if it is a compaction.
async fn change(members: &[Member], dice: &mut Dice, compacted: i64) -> Option<i64> {
    let (kind, key) = (dice.below(20), format!("k{}", dice.below(8)));
    let (other, value) = (format!("k{}", dice.below(8)), format!("v{}", dice.below(100)));
    let newest = members[0].revision().await;
    let compaction = (compacted + 1).max(2) + dice.below(20) as i64;
    for member in members {
        match kind {
            0 if compaction <= newest => member.compact(compaction).await,
            1..=3 => drop(member.delete(delete(key.clone())).await),
            4 => drop(member.delete(delete_range(key.clone(), "k9")).await),
            5..=7 if key != other => {
                let ops = vec![op_put(key.clone(), value.clone()), op_delete(other.clone(), "")];
                member.txn(txn(vec![], ops, vec![])).await;
            }
            _ => {
                let lease = 7 * i64::from(kind == 8);
                let request = put(key.clone(), value.clone()).with(|put| put.lease = lease);
                member.put(request).await;
            }
        }
    }
    (kind == 0 && compaction <= newest).then_some(compaction)
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn hashes_are_the_same_as_those_of_etcd() {
    let etcd = program::etcd();
    let mut members = [Member::builder().program(&etcd).start().await, Member::fresh().await];
    for member in &members {
        member.grant(grant(600, 7)).await;
    }
    let (mut dice, mut compacted) = (Dice(1), -1);
    for round in 0..40 {
        for _ in 0..10 {
            compacted = change(&members, &mut dice, compacted).await.unwrap_or(compacted);
        }
        // Until it is restarted, etcd returns the hash from its last compaction.
        let is_restarted = round % 10 == 9;
        if is_restarted {
            members[0].terminate().await;
            members[0].start().await;
        }
        let newest = members[0].revision().await;
        let first = compacted.max(1) + i64::from(!is_restarted);
        let between = first + dice.below((newest - first + 1).max(1) as u64) as i64;
        for revision in [0, first, between] {
            if revision > newest {
                continue;
            }
            let [etcd, taffrail] = [members[0].hash_kv(revision).await, members[1].hash_kv(revision).await]
                .map(|hash| (hash.hash, hash.compact_revision, hash.hash_revision));
            assert_eq!(taffrail, etcd, "at {revision} of {newest}, compacted at {compacted}");
        }
    }
    assert!(compacted > 100, "{compacted}");
}

#[tokio::test]
async fn the_nospace_alarm_stops_writes_until_it_is_disarmed() {
    let member = Member::nearly_full().await;
    member.put(put("k", "v")).await;
    member.raise_nospace().await;
    let full = "mvcc: database space exceeded";
    assert_refusals! { member.kv().put(put("k", "w")) => ResourceExhausted, full; }
    assert_eq!(member.range(get("k")).await.count, 1);
    assert_eq!(member.status().await.errors.len(), 1);
    assert_eq!(member.alarms().await.len(), 1);
    member.delete(delete("k")).await;
    let disarmed = member.disarm(AlarmType::Nospace, member.member_id().await).await;
    assert_eq!(disarmed.len(), 1);
    member.put(put("k", "w")).await;
}

#[tokio::test]
async fn a_snapshot_ends_with_its_sha256() {
    let member = Member::fresh().await;
    for number in 0..200 {
        member.put(put(format!("k{number}"), vec![7; 1000])).await;
    }
    let mut messages = member.snapshot().await;
    let last = messages.pop().unwrap();
    assert_eq!((last.blob.len(), last.remaining_bytes), (32, 0));
    let data: Vec<u8> = messages.iter().flat_map(|message| message.blob.to_vec()).collect();
    assert_eq!(Sha256::digest(&data).as_slice(), &last.blob[..]);
    assert_eq!(data.len() % 4096, 0);
    let mut sent = 0;
    for message in &messages {
        sent += message.blob.len() as u64;
        assert_eq!(message.remaining_bytes, data.len() as u64 - sent);
    }
}

/// Larger than all buffers between the member and a client that does not read.
const SNAPSHOT_MIB: u64 = 40;

async fn start_snapshot(member: &Member) -> tonic::Streaming<SnapshotResponse> {
    let stream = member.maintenance().snapshot(SnapshotRequest {}).await;
    let mut stream = stream.expect("a snapshot").into_inner();
    let first = stream.message().await.expect("a message");
    assert!(first.is_some_and(|first| !first.blob.is_empty()));
    stream
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
async fn a_snapshot_uses_no_disk_space_and_ends_with_its_client() {
    let member = Member::fresh().await;
    for number in 0..SNAPSHOT_MIB {
        member.put(put(format!("k{number}"), vec![number as u8; 1 << 20])).await;
    }
    let first = start_snapshot(&member).await;
    if let (Some(pid), true) = (member.pid(), program::is_taffrail()) {
        let files = std::fs::read_dir(format!("/proc/{pid}/fd")).unwrap();
        let files = files.filter_map(|file| std::fs::read_link(file.unwrap().path()).ok());
        let is_deleted = |file: &std::path::PathBuf| file.to_string_lossy().ends_with("(deleted)");
        let deleted: Vec<_> = files
            .filter(|file| file.starts_with(member.data_dir()) && is_deleted(file))
            .collect();
        assert!(deleted.is_empty(), "{deleted:?}");
    }
    // At most two snapshots are made at a time, so the third starts when the first ends.
    let _second = start_snapshot(&member).await;
    let third = wait::timeout("a third snapshot", start_snapshot(&member));
    tokio::join!(third, async { drop(first) });
}

#[tokio::test]
async fn defragmentation_changes_no_data() {
    let member = Member::fresh().await;
    member.put(put("k", "v")).await;
    let before = member.hash_kv(0).await.hash;
    let response = member.maintenance().defragment(DefragmentRequest {}).await;
    assert!(response.unwrap().into_inner().header.is_none());
    assert_eq!(member.hash_kv(0).await.hash, before);
}
