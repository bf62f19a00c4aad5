//! Sample data, and comparisons of all data of two members.

use bytes::Bytes;
use taffrail_e2e::requests::{With, delete, everything, grant, put};
use taffrail_e2e::{Client, calls::revision};
use taffrail_proto::mvccpb::KeyValue;

/// The revision at which [`Data`] contains old versions. It must not be compacted.
pub const PAST: i64 = 320;

/// Everything that a client can read.
#[derive(Debug, PartialEq)]
pub struct Data {
    pub revision: i64,
    pub kvs: Vec<KeyValue>,
    past: Vec<KeyValue>,
    pub hash: u32,
    compacted: i64,
    /// Id, granted TTL and keys.
    leases: Vec<(i64, i64, Vec<Bytes>)>,
}

impl Data {
    pub async fn of(member: &Client, past: i64) -> Self {
        let newest = member.range(everything()).await;
        let hash = member.hash_kv(0).await;
        let mut leases = Vec::new();
        for id in member.lease_ids().await {
            let lease = member.time_to_live(id).await;
            leases.push((id, lease.granted_ttl, lease.keys));
        }
        Self {
            revision: revision(&newest.header),
            kvs: newest.kvs,
            past: member.range(everything().with(|range| range.revision = past)).await.kvs,
            hash: hash.hash,
            compacted: hash.compact_revision,
            leases,
        }
    }
}

/// Writes 501 revisions with a lease, a deletion and a compaction at revision 300.
pub async fn write_history(member: &Client) {
    member.grant(grant(600, 7)).await;
    for number in 0..500 {
        let lease = if number % 50 == 0 { 7 } else { 0 };
        let request = put(format!("k{}", number % 120), format!("v{number}"));
        member.put(request.with(|put| put.lease = lease)).await;
    }
    member.delete(delete("k3")).await;
    member.compact(300).await;
}
