//! Leases and their keys.

use std::time::{Duration, Instant};

use futures::StreamExt;
use taffrail_e2e::cluster::LocalCluster;
use taffrail_e2e::requests::{With, get, grant, in_frames, op, put, txn, watch_range};
use taffrail_e2e::{Client, Member, calls::revision, wait};
use taffrail_proto::etcdserverpb::request_op::Request;
use taffrail_proto::etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse, PutRequest};
use taffrail_proto::mvccpb::event::EventType;
use tonic::Streaming;

const LONG_S: i64 = 600;

fn attached(key: &'static str, lease: i64) -> PutRequest {
    put(key, "v").with(|put| put.lease = lease)
}

async fn grant_many(member: &Member, count: i64, ttl: i64) {
    let grants = futures::stream::iter(1..=count);
    let grant = async |id| drop(member.grant(grant(ttl, id)).await);
    grants.for_each_concurrent(64, grant).await;
}

async fn keep_alive(
    client: &Client,
    requests: impl futures::Stream<Item = LeaseKeepAliveRequest> + Send + 'static,
) -> Streaming<LeaseKeepAliveResponse> {
    let responses = client.lease().lease_keep_alive(requests).await;
    responses.expect("the stream opens").into_inner()
}

/// Returns id and TTL of the next response.
async fn next(responses: &mut Streaming<LeaseKeepAliveResponse>) -> (i64, i64) {
    let response = responses.message().await.expect("the connection stays open");
    let response = response.expect("the stream continues");
    (response.id, response.ttl)
}

#[tokio::test]
async fn the_client_or_the_member_chooses_the_id() {
    let member = Member::fresh().await;
    let by_client = member.grant(grant(LONG_S, 42)).await;
    assert_eq!(
        (by_client.id, by_client.ttl, revision(&by_client.header)),
        (42, LONG_S, 1)
    );
    let by_member = member.grant(grant(LONG_S, 0)).await;
    assert!(by_member.id > 0 && by_member.id != 42);
    let mut expected = vec![42, by_member.id];
    expected.sort_unstable();
    assert_eq!(member.lease_ids().await, expected);
}

#[tokio::test]
async fn each_put_attaches_the_key_to_another_lease_or_none() {
    let member = Member::fresh().await;
    member.grant(grant(LONG_S, 1)).await;
    member.grant(grant(LONG_S, 2)).await;
    for key in ["b", "a", "c"] {
        member.put(attached(key, 1)).await;
    }
    member.put(put("a", "v")).await;
    member.put(attached("b", 2)).await;
    member.put(put("c", "w").with(|put| put.ignore_lease = true)).await;
    assert_eq!(member.time_to_live(1).await.keys, ["c"]);
    assert_eq!(member.time_to_live(2).await.keys, ["b"]);
    assert_eq!(member.range(get("c")).await.kvs[0].lease, 1);
}

#[tokio::test]
async fn a_revocation_deletes_all_keys_in_one_revision() {
    let member = Member::fresh().await;
    member.grant(grant(LONG_S, 7)).await;
    let puts = ["k3", "k1", "k2"].map(|key| op(Request::RequestPut(attached(key, 7))));
    member.txn(txn(vec![], puts.to_vec(), vec![])).await;
    let mut stream = member.watch().await;
    stream.create(watch_range("k", "l", 0)).await;
    assert_eq!(member.revoke(7).await, 3);
    let response = stream.next().await;
    let deleted = response.events.iter().map(|event| event.kv.as_ref().unwrap());
    let deleted: Vec<_> = deleted.map(|kv| (&kv.key[..], kv.mod_revision)).collect();
    assert_eq!(deleted, [(&b"k1"[..], 3), (b"k2", 3), (b"k3", 3)]);
    assert_eq!(member.lease_ids().await, [0i64; 0]);
}

#[tokio::test]
async fn an_unknown_lease_has_a_time_to_live_of_minus_one() {
    let member = Member::fresh().await;
    let response = member.time_to_live(99).await;
    assert_eq!((response.ttl, response.granted_ttl, response.keys.len()), (-1, 0, 0));
    assert_eq!(member.keep_alive(99).await.ttl, 0);
}

#[tokio::test]
async fn the_shortest_ttl_is_two_seconds() {
    let member = Member::fresh().await;
    assert_eq!(member.grant(grant(1, 5)).await.ttl, 2);
}

#[tokio::test]
async fn a_lease_expires_after_its_ttl_and_not_before() {
    let member = Member::fresh().await;
    let start = Instant::now();
    member.grant(grant(2, 5)).await;
    member.put(attached("k", 5)).await;
    let mut stream = member.watch().await;
    stream.create(watch_range("k", "", 0)).await;
    assert_eq!(stream.events(1).await[0].r#type(), EventType::Delete);
    let lived = start.elapsed();
    assert!(lived >= Duration::from_secs(2), "it expired after {lived:?}");
    wait::until("the lease to be deleted", async || member.lease_ids().await.is_empty()).await;
}

#[tokio::test]
async fn a_keepalive_extends_a_lease_by_its_full_ttl() {
    let member = Member::fresh().await;
    member.grant(grant(3, 5)).await;
    let start = Instant::now();
    member.put(attached("k", 5)).await;
    let mut last = Instant::now();
    while start.elapsed() < Duration::from_secs(5) {
        last = Instant::now();
        assert_eq!(member.keep_alive(5).await.ttl, 3);
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    assert!(member.text("k").await.is_some());
    wait::until("the key to be deleted", async || member.text("k").await.is_none()).await;
    assert!(last.elapsed() >= Duration::from_secs(3));
}

#[tokio::test]
#[ignore = "slow"]
async fn one_client_can_keep_thousands_of_leases_alive() {
    const LEASES: i64 = 10_000;
    let member = Member::fresh().await;
    grant_many(&member, LEASES, LONG_S).await;
    let requests = in_frames((1..=LEASES).map(|id| LeaseKeepAliveRequest { id }));
    let mut responses = keep_alive(&member, requests).await;
    for id in 1..=LEASES {
        assert_eq!(next(&mut responses).await, (id, LONG_S));
    }
}

#[tokio::test]
#[ignore = "takes a minute"]
async fn ten_thousand_leases_of_one_client_live_for_three_ttls() {
    const LEASES: i64 = 10_000;
    const TTL_S: i64 = 20;
    let member = Member::fresh().await;
    grant_many(&member, LEASES, TTL_S).await;
    let (requests, outgoing) = futures::channel::mpsc::unbounded();
    let mut responses = keep_alive(&member, outgoing).await;
    let start = Instant::now();
    while start.elapsed() < Duration::from_secs(3 * TTL_S as u64) {
        for id in 1..=LEASES {
            let sent = requests.unbounded_send(LeaseKeepAliveRequest { id });
            sent.expect("the stream is open");
        }
        for id in 1..=LEASES {
            assert_eq!(next(&mut responses).await, (id, TTL_S));
        }
        // As often as etcd's own client.
        tokio::time::sleep(Duration::from_secs(TTL_S as u64 / 3)).await;
    }
    assert_eq!(member.lease_ids().await.len(), LEASES as usize);
}

/// Alone, each keepalive waits for a round trip to the quorum.
#[tokio::test]
#[ignore = "slow"]
async fn simultaneous_keepalives_share_the_confirmation_of_leadership() {
    const LEASES: u32 = 1_000;
    const ALONE: u32 = 100;
    let cluster = LocalCluster::three().await;
    cluster.client(0).grant(grant(LONG_S, 1)).await;
    for member in 0..3 {
        let (requests, outgoing) = futures::channel::mpsc::unbounded();
        let mut responses = keep_alive(cluster.client(member), outgoing).await;
        let send = || {
            let sent = requests.unbounded_send(LeaseKeepAliveRequest { id: 1 });
            sent.expect("the stream is open");
        };
        let start = Instant::now();
        for _ in 0..ALONE {
            send();
            next(&mut responses).await;
        }
        let alone = start.elapsed() / ALONE;
        let start = Instant::now();
        (0..LEASES).for_each(|_| send());
        for _ in 0..LEASES {
            next(&mut responses).await;
        }
        let together = start.elapsed() / LEASES;
        assert!(
            together < alone / 3,
            "m{member}: {alone:?} alone, {together:?} together"
        );
    }
}
