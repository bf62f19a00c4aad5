//! Requests and responses that exceed a member's byte budget.

use futures::future::join_all;
use serde_json::Value;
use taffrail_e2e::requests::{everything, get, op_put, put, txn};
use taffrail_e2e::{Client, Member, process, wait};
use taffrail_proto::etcdserverpb::RangeRequest;
use taffrail_proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpSocket;
use tonic::Code;

/// Together 24 MB. One response may use 4 MB.
const KEYS: usize = 240;
const VALUE_BYTES: usize = 100_000;
const EVERYTHING: &str = r#"{"key":"AA==","range_end":"AA=="}"#;

fn key(number: usize) -> String {
    format!("k{number:03}")
}

async fn small_member() -> Member {
    Member::builder()
        .flags(["--max-memory-bytes=67108864", "--max-request-wait=2m"])
        .start()
        .await
}

async fn filled() -> Member {
    let member = small_member().await;
    for number in 0..KEYS {
        member.put(put(key(number), vec![number as u8; VALUE_BYTES])).await;
    }
    member
}

fn sorted(target: SortTarget, limit: i64) -> RangeRequest {
    RangeRequest {
        sort_target: target.into(),
        sort_order: SortOrder::Descend.into(),
        limit,
        ..everything()
    }
}

async fn assert_rows(client: &Client, request: RangeRequest, expected: impl Iterator<Item = usize>) {
    let response = client
        .kv()
        .max_decoding_message_size(usize::MAX)
        .range(request)
        .await
        .expect("it is served")
        .into_inner();
    let expected: Vec<usize> = expected.collect();
    assert_eq!((response.count, response.kvs.len()), (KEYS as i64, expected.len()));
    for (kv, number) in response.kvs.iter().zip(expected) {
        assert!(
            kv.key == key(number) && kv.value == vec![number as u8; VALUE_BYTES],
            "{number}"
        );
    }
}

async fn until_released(member: &Member) {
    wait::until("all reservations to be released", async || {
        member.metric("taffrail_request_memory_bytes").await == 0
    })
    .await;
}

#[tokio::test]
async fn ranges_larger_than_the_budget_are_streamed() {
    let member = filled().await;
    let before = process::peak_rss_mib(member.pid().unwrap()).unwrap();
    join_all((0..8).map(|_| assert_rows(&member, everything(), 0..KEYS))).await;
    assert_rows(&member, sorted(SortTarget::Mod, 0), (0..KEYS).rev()).await;
    assert_rows(&member, sorted(SortTarget::Value, 15), (225..KEYS).rev()).await;
    assert_rows(
        &member,
        RangeRequest {
            min_mod_revision: 52,
            limit: 100,
            ..everything()
        },
        50..150,
    )
    .await;
    assert_rows(
        &member,
        RangeRequest {
            limit: 10,
            ..everything()
        },
        0..10,
    )
    .await;

    let json: Value = serde_json::from_str(&member.http_post("/v3/kv/range", EVERYTHING).await.body).unwrap();
    assert_eq!(
        (json["kvs"].as_array().unwrap().len(), json["count"].as_str()),
        (KEYS, Some("240"))
    );
    let mut chunks = member.kv().range_stream(everything()).await.unwrap().into_inner();
    let mut keys = Vec::new();
    while let Some(chunk) = chunks.message().await.unwrap() {
        keys.extend(chunk.range_response.unwrap().kvs.into_iter().map(|kv| kv.key));
    }
    assert_eq!(keys, (0..KEYS).map(key).collect::<Vec<_>>());
    let grown = process::peak_rss_mib(member.pid().unwrap()).unwrap() - before;
    assert!(grown < 64.0, "{grown} MiB for lists of 192 MB");
    until_released(&member).await;
}

#[tokio::test]
async fn what_cannot_be_streamed_is_refused_and_says_whether_it_was_applied() {
    let member = filled().await;
    let by_value = member
        .kv()
        .range(sorted(SortTarget::Value, 0))
        .await
        .map(drop)
        .unwrap_err();
    let read = member
        .kv()
        .txn(txn(vec![], vec![everything().into()], vec![]))
        .await
        .map(drop)
        .unwrap_err();
    for refusal in [by_value, read] {
        assert_eq!(refusal.code(), Code::ResourceExhausted);
        assert!(refusal.message().contains("use a limit"), "{refusal}");
    }
    let write = member
        .kv()
        .txn(txn(vec![], vec![op_put("new", "v"), everything().into()], vec![]))
        .await;
    assert!(write.map(drop).unwrap_err().message().contains("was applied"));
    assert_eq!(member.text("new").await.as_deref(), Some("v"));
    until_released(&member).await;
}

#[tokio::test]
async fn large_requests_on_one_connection_wait_for_each_other() {
    let member = small_member().await;
    join_all((0..40).map(|_| member.put(put("k", vec![7; 1 << 20])))).await;
    for response in join_all((0..40).map(|_| member.range(get("k")))).await {
        assert_eq!((response.kvs[0].version, response.kvs[0].value.len()), (40, 1 << 20));
    }
    until_released(&member).await;
}

#[tokio::test]
async fn clients_that_stop_reading_cannot_hold_the_budget() {
    let member = filled().await;
    let mut stalled = Vec::new();
    for _ in 0..3 {
        let socket = TcpSocket::new_v4().unwrap();
        socket.set_recv_buffer_size(4096).unwrap();
        let mut stream = socket.connect(member.address().parse().unwrap()).await.unwrap();
        let request = format!(
            "POST /v3/kv/range HTTP/1.1\r\nHost: x\r\nContent-Length: {}\r\n\r\n{EVERYTHING}",
            EVERYTHING.len()
        );
        stream.write_all(request.as_bytes()).await.unwrap();
        stream.read_u8().await.unwrap();
        stalled.push(stream);
    }
    let closed = async || member.metric("taffrail_stalled_connections_closed_total").await;
    member.put(put(key(0), vec![0; VALUE_BYTES])).await;
    assert_eq!(member.range(get(key(0))).await.count, 1);
    assert_eq!(closed().await, 0, "small requests have not waited");
    assert_rows(&member, everything(), 0..KEYS).await;
    assert!(closed().await > 0);
    drop(stalled);
    until_released(&member).await;
}
