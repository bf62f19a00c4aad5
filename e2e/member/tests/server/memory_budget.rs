//! Requests and responses that exceed a member's byte budget.

use futures::future::join_all;
use serde_json::Value;
use taffrail_e2e::requests::{
    delete, delete_range, everything, get, grant, op_put, op_txn, put, txn, watch, watch_range,
};
use taffrail_e2e::{Client, Member, process, wait};
use taffrail_proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use taffrail_proto::etcdserverpb::watch_request::RequestUnion;
use taffrail_proto::etcdserverpb::{
    LeaseKeepAliveRequest, LeaseRevokeRequest, PutRequest, RangeRequest, WatchCreateRequest,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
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

/// Sends a request and reads only the first byte of its response.
async fn stop_reading(member: &Member, path: &str, json: &str) -> TcpStream {
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.set_recv_buffer_size(4096).expect("a valid size");
    let mut stream = socket
        .connect(member.address().parse().expect("an address"))
        .await
        .expect("it listens");
    let request = format!(
        "POST {path} HTTP/1.1\r\nHost: x\r\nContent-Length: {}\r\n\r\n{json}",
        json.len()
    );
    stream.write_all(request.as_bytes()).await.expect("it reads");
    stream.read_u8().await.expect("it responds");
    stream
}

fn peak_mib(member: &Member) -> f64 {
    process::peak_rss_mib(member.pid().expect("it runs")).expect("it runs")
}

async fn until_released(member: &Member) {
    wait::until("all reservations to be released", async || {
        member.metric("taffrail_request_memory_bytes").await == 0
            && member.metric("taffrail_watch_memory_bytes").await == 0
    })
    .await;
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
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
        stalled.push(stop_reading(&member, "/v3/kv/range", EVERYTHING).await);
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

#[tokio::test]
async fn a_write_that_replaces_too_much_is_refused_and_works_in_parts() {
    let member = small_member().await;
    member.lease().lease_grant(grant(3600, 1)).await.unwrap();
    for number in 0..12 {
        member
            .put(PutRequest {
                lease: 1,
                ..put(key(number), vec![7; 1 << 19])
            })
            .await;
    }
    let nested = op_txn(txn(vec![], vec![delete_range("k", "l").into()], vec![]));
    let overwrites = (0..12).map(|number| op_put(key(number), "")).collect();
    for refused in [
        member.kv().delete_range(delete_range("k", "l")).await.map(drop),
        member.kv().txn(txn(vec![], vec![nested], vec![])).await.map(drop),
        member.kv().txn(txn(vec![], overwrites, vec![])).await.map(drop),
        member
            .lease()
            .lease_revoke(LeaseRevokeRequest { id: 1 })
            .await
            .map(drop),
    ] {
        assert!(refused.unwrap_err().message().contains("several smaller requests"));
    }
    let half = member.kv().delete_range(delete_range("k", key(6))).await.unwrap();
    assert_eq!(half.into_inner().deleted, 6);
    member.lease().lease_revoke(LeaseRevokeRequest { id: 1 }).await.unwrap();
    assert_eq!(member.range(everything()).await.count, 0);
}

#[tokio::test]
#[ignore = "slow"]
async fn a_lease_with_too_much_data_expires_after_a_part_is_deleted() {
    let member = small_member().await;
    member.lease().lease_grant(grant(5, 1)).await.unwrap();
    for number in 0..17 {
        let renewal = futures::stream::iter([LeaseKeepAliveRequest { id: 1 }]);
        let _renewing = member.lease().lease_keep_alive(renewal).await.unwrap();
        member
            .put(PutRequest {
                lease: 1,
                ..put(key(number), vec![7; 1 << 20])
            })
            .await;
    }
    wait::until("a message", async || {
        member.log().contains("its keys do not fit into memory")
    })
    .await;
    let part = member.kv().delete_range(delete_range("k", key(3))).await.unwrap();
    assert_eq!(part.into_inner().deleted, 3);
    wait::until("the expiry", async || member.range(get(key(16))).await.count == 0).await;
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
async fn a_large_deletion_is_not_encoded_for_all_watchers_at_once() {
    let member = small_member().await;
    for number in 0..3 {
        member.put(put(key(number), vec![7; 1 << 20])).await;
    }
    let mut streams = Vec::new();
    for _ in 0..60 {
        let mut stream = Client::new(member.address()).watch().await;
        stream
            .create(WatchCreateRequest {
                prev_kv: true,
                range_end: "l".into(),
                ..watch("k", 0)
            })
            .await;
        streams.push(stream);
    }
    let before = peak_mib(&member);
    member.kv().delete_range(delete_range("k", "l")).await.unwrap();
    assert_eq!(
        join_all(streams.iter_mut().map(|stream| stream.revisions(3))).await,
        [[5; 3]; 60]
    );
    let grown = peak_mib(&member) - before;
    assert!(grown < 64.0, "{grown} MiB");
}

#[tokio::test]
#[ignore = "slow"]
async fn small_writes_that_replace_large_values_do_not_add_up() {
    let member = small_member().await;
    for number in 0..150 {
        member.put(put(key(number), vec![7; 1 << 20])).await;
    }
    let before = peak_mib(&member);
    let remove = async |number| {
        member
            .kv()
            .delete_range(delete(key(number)))
            .await
            .unwrap()
            .into_inner()
            .deleted
    };
    assert_eq!(join_all((30..150).map(remove)).await, [1; 120]);
    let replace = |number| {
        member.put(PutRequest {
            prev_kv: true,
            ..put(key(number), "")
        })
    };
    for response in join_all((0..30).map(replace)).await {
        assert_eq!(response.prev_kv.unwrap().value.len(), 1 << 20);
    }
    let grown = peak_mib(&member) - before;
    assert!(grown < 64.0, "{grown} MiB");
    until_released(&member).await;
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
async fn many_watch_streams_receive_large_events_in_bounded_memory() {
    let member = small_member().await;
    member.put(put("k", vec![7; 1 << 20])).await;
    let before = peak_mib(&member);
    let receive = async |_| {
        let mut stream = member.watch().await;
        stream.create(watch("k", 2)).await;
        assert_eq!(stream.revisions(1).await, [2]);
        stream
    };
    let mut streams = join_all((0..120).map(receive)).await;
    // On another connection, because the unread events fill the window of this one.
    Client::new(member.address()).put(put("k", vec![8; 1 << 20])).await;
    assert_eq!(
        join_all(streams.iter_mut().map(|stream| stream.revisions(1))).await,
        [[3]; 120]
    );
    let grown = peak_mib(&member) - before;
    assert!(grown < 64.0, "{grown} MiB for events of 240 MiB");
    until_released(&member).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn watchers_that_stop_reading_are_disconnected_and_others_miss_nothing() {
    for in_json in [false, true] {
        let member = small_member().await;
        let (mut sockets, mut streams) = (Vec::new(), Vec::new());
        for _ in 0..6 {
            if in_json {
                sockets.push(stop_reading(&member, "/v3/watch", r#"{"create_request":{"key":"aw=="}}"#).await);
            } else {
                let mut stream = Client::new(member.address()).watch().await;
                stream.create(watch("k", 0)).await;
                streams.push(stream);
            }
        }
        let mut reading = Client::new(member.address()).watch().await;
        reading
            .create(WatchCreateRequest {
                prev_kv: true,
                ..watch("k", 0)
            })
            .await;
        let write = async {
            for _ in 0..12 {
                member.put(put("k", vec![7; 1 << 20])).await;
            }
        };
        let ((), revisions) = tokio::join!(write, reading.revisions(12));
        assert_eq!(revisions, (2..14).collect::<Vec<_>>());
        wait::until("a connection to be closed", async || {
            member.metric("taffrail_stalled_connections_closed_total").await > 0
        })
        .await;
        drop((sockets, streams));
        until_released(&member).await;
    }
}

#[tokio::test]
async fn watchers_streams_and_their_messages_are_limited_per_connection() {
    const REFUSAL: &str = "too many watchers and streams";
    let member = small_member().await;
    assert!(member.metric("taffrail_client_connections_max").await <= 512);
    let mut stream = member.watch().await;
    let mut watchers = 0;
    let wide = watch_range(vec![1; 4000], vec![2; 4000], 0);
    while !stream.create(wide.clone()).await.cancel_reason.contains(REFUSAL) {
        watchers += 1;
        assert!(watchers < 1000);
    }
    assert!(watchers > 500, "{watchers}");
    assert!(
        member
            .watch()
            .await
            .try_next()
            .await
            .unwrap_err()
            .message()
            .contains(REFUSAL)
    );
    let mut other = Client::new(member.address()).watch().await;
    assert!(!other.create(wide.clone()).await.canceled);

    stream.send(RequestUnion::CreateRequest(watch(vec![1; 30_000], 0)));
    assert!(stream.try_next().await.unwrap_err().message().contains(REFUSAL));
    wait::until("the watchers of the ended stream to be removed", async || {
        member.metric("etcd_debugging_mvcc_watcher_total").await == 1
    })
    .await;
    assert!(!member.watch().await.create(wide).await.canceled);
}
