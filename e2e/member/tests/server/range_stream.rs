//! KV.RangeStream of etcd 3.7, which returns large ranges in several responses.

use taffrail_e2e::calls::{assert_refused, assert_status, revision};
use taffrail_e2e::requests::{With, compact, delete, get, put, range};
use taffrail_e2e::{Member, wait};
use taffrail_proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use taffrail_proto::etcdserverpb::{RangeRequest, RangeResponse};
use tonic::{Code, Status};

const COMPACTED: &str = "mvcc: required revision has been compacted";

fn all() -> RangeRequest {
    range("k", "l")
}

async fn stream(member: &Member, request: RangeRequest) -> Result<Vec<RangeResponse>, Status> {
    let mut stream = member.kv().range_stream(request).await?.into_inner();
    let mut responses = Vec::new();
    while let Some(response) = wait::timeout("a response", stream.message()).await? {
        responses.push(response.range_response.unwrap());
    }
    Ok(responses)
}

async fn with_keys(keys: usize, value_bytes: usize) -> Member {
    let member = Member::fresh().await;
    for key in 0..keys {
        member.put(put(format!("k{key:04}"), vec![b'v'; value_bytes])).await;
    }
    member
}

fn sizes(responses: &[RangeResponse]) -> Vec<usize> {
    responses.iter().map(|response| response.kvs.len()).collect()
}

#[tokio::test]
async fn members_with_the_behaviour_of_3_6_do_not_implement_it() {
    let older = Member::builder().variable("ETCD_COMPATIBILITY_VERSION", "3.6.17");
    let refused = stream(&older.start().await, get("k")).await;
    let text = "unknown method RangeStream for service etcdserverpb.KV";
    assert_status(refused, Code::Unimplemented, text);
}

#[tokio::test]
async fn the_last_response_contains_header_and_count() {
    let member = with_keys(35, 1).await;
    let whole = member.range(all()).await;
    let responses = stream(&member, all()).await.unwrap();
    assert_eq!(sizes(&responses), [10, 20, 5]);
    let (last, before) = responses.split_last().unwrap();
    for response in before {
        assert!(response.header.is_none() && !response.more && response.count == 0);
    }
    assert_eq!((last.count, last.more, last.header), (35, false, whole.header));
    let kvs: Vec<_> = responses.into_iter().flat_map(|response| response.kvs).collect();
    assert_eq!(kvs, whole.kvs);
}

#[tokio::test]
async fn a_limit_ends_the_stream_but_does_not_affect_the_count() {
    let member = with_keys(35, 1).await;
    for (limit, expected, more) in [
        (10, vec![10], true),
        (25, vec![10, 15], true),
        (35, vec![10, 20, 5], false),
    ] {
        let responses = stream(&member, all().with(|range| range.limit = limit)).await.unwrap();
        assert_eq!(sizes(&responses), expected);
        let last = responses.last().unwrap();
        assert_eq!((last.count, last.more), (35, more), "limit {limit}");
    }
}

#[tokio::test]
async fn all_responses_have_the_same_revision_while_keys_are_written() {
    let member = with_keys(100, 30_000).await;
    let mut stream = member.kv().range_stream(all()).await.unwrap().into_inner();
    let mut last = stream.message().await.unwrap().unwrap().range_response.unwrap();
    let mut received = last.kvs.len();
    member.delete(delete("k0099")).await;
    member.put(put("k0100", "late")).await;
    while let Some(response) = stream.message().await.unwrap() {
        last = response.range_response.unwrap();
        received += last.kvs.len();
    }
    assert_eq!((received, last.count, revision(&last.header)), (100, 100, 101));
}

#[tokio::test]
async fn old_revisions_have_the_newest_header() {
    let member = with_keys(20, 1).await;
    let request = all().with(|range| range.revision = 13);
    let responses = stream(&member, request.clone()).await.unwrap();
    let last = responses.last().unwrap();
    assert_eq!((last.count, revision(&last.header)), (12, 21));
    member.kv().compact(compact(15)).await.unwrap();
    assert_refused(stream(&member, request).await, Code::OutOfRange, COMPACTED);
}

#[tokio::test]
async fn small_results_are_one_response() {
    let member = with_keys(35, 1).await;
    for (request, count, keys) in [
        (all().with(|range| range.count_only = true), 35, 0),
        (get("k0001"), 1, 1),
        (get("none"), 0, 0),
        (range("x", "z"), 0, 0),
    ] {
        let responses = stream(&member, request).await.unwrap();
        assert_eq!(sizes(&responses), [keys]);
        assert_eq!((responses[0].count, revision(&responses[0].header)), (count, 36));
    }
}

#[tokio::test]
async fn unsupported_options_are_refused_so_that_clients_use_range() {
    let member = Member::fresh().await;
    let sorted = all().with(|range| {
        range.sort_order = SortOrder::Descend.into();
        range.sort_target = SortTarget::Mod.into();
    });
    let text = "RangeStream does not support custom sort orders";
    assert_status(stream(&member, sorted).await, Code::Unimplemented, text);
    let filtered = all().with(|range| range.min_mod_revision = 1);
    let text = "RangeStream does not support revision filters";
    assert_status(stream(&member, filtered).await, Code::Unimplemented, text);
    assert_refused(
        stream(&member, get("")).await,
        Code::InvalidArgument,
        "key is not provided",
    );
}

#[tokio::test]
async fn a_compaction_ends_the_stream_of_a_slow_client() {
    let member = with_keys(100, 50_000).await;
    let mut stream = member.kv().range_stream(all()).await.unwrap().into_inner();
    assert!(stream.message().await.unwrap().is_some());
    // The member reads only a little ahead of the client.
    member.put(put("later", "v")).await;
    member.compact(102).await;
    let ended = loop {
        match wait::timeout("the end of the stream", stream.message()).await {
            Ok(response) => assert!(response.is_some(), "the stream ended as if it were complete"),
            Err(status) => break status,
        }
    };
    assert_refused(Err::<(), _>(ended), Code::OutOfRange, COMPACTED);
}
