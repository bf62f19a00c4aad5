//! The JSON gateway: streams.

use serde_json::{Value, json};
use taffrail_e2e::http::ChunkedPost;
use taffrail_e2e::requests::{grant, put};
use taffrail_e2e::{Member, wait};

fn parse(line: &str) -> Value {
    serde_json::from_str(line).unwrap()
}

/// Each message of a stream is a line.
async fn next(stream: &mut ChunkedPost) -> Value {
    let line = stream.receive().await;
    assert!(line.ends_with('\n'), "{line:?}");
    parse(&line)
}

#[tokio::test]
async fn a_watch_continues_after_the_end_of_its_requests() {
    let member = Member::fresh().await;
    let mut watch = ChunkedPost::start(&member.address(), "/v3/watch").await;
    // A body from a file ends with a newline.
    watch.send("{\"create_request\":{\"key\":\"Zm9v\"}}\n").await;
    watch.send("").await;
    assert_eq!(next(&mut watch).await["result"]["created"], true);
    assert!(watch.head().to_lowercase().contains("content-type: application/json"));
    for value in ["1", "2"] {
        member.put(put("foo", value)).await;
        assert_eq!(next(&mut watch).await["result"]["events"][0]["kv"]["version"], value);
    }
}

#[tokio::test]
async fn requests_are_handled_while_the_response_continues() {
    let member = Member::fresh().await;
    let mut watch = ChunkedPost::start(&member.address(), "/v3/watch").await;
    // A chunk may end within a request, or contain several.
    watch.send("{\"create_request\":{\"key\":\"Zm9v\",").await;
    let rest = r#""watch_id":"7"}} {"create_request":{"key":"YmFy","watch_id":8}}"#;
    watch.send(rest).await;
    for id in ["7", "8"] {
        assert_eq!(next(&mut watch).await["result"]["watch_id"], id);
    }
    member.put(put("bar", "v")).await;
    assert_eq!(next(&mut watch).await["result"]["watch_id"], "8");
    watch.send(r#"{"cancel_request":{"watch_id":8}}"#).await;
    let cancelled = &next(&mut watch).await["result"];
    assert_eq!(
        (&cancelled["watch_id"], &cancelled["canceled"]),
        (&json!("8"), &json!(true))
    );
}

#[tokio::test]
async fn invalid_requests_end_a_stream_with_an_error() {
    let member = Member::fresh().await;
    let refused = member.http_post("/v3/watch", r#"{"create_request":{"key":5}}"#).await;
    assert_eq!(refused.status, 400);
    assert!(refused.body.ends_with('\n'));
    assert_eq!(parse(&refused.body)["error"]["code"], 3);
    let mut watch = ChunkedPost::start(&member.address(), "/v3/watch").await;
    watch.send(r#"{"create_request":{"key":"Zm9v"}}"#).await;
    assert_eq!(next(&mut watch).await["result"]["created"], true);
    watch.send("nope").await;
    assert_eq!(next(&mut watch).await["error"]["code"], 3);
    assert_eq!(watch.receive().await, "");
}

#[tokio::test]
async fn endless_requests_are_refused() {
    let member = Member::fresh().await;
    let mut leases = ChunkedPost::start(&member.address(), "/v3/lease/keepalive").await;
    let part = "x".repeat(1 << 20);
    leases.send("{\"ID\":\"").await;
    for _ in 0..5 {
        leases.send(&part).await;
    }
    assert_eq!(next(&mut leases).await["error"]["code"], 8);
    assert!(leases.head().starts_with("HTTP/1.1 429"), "{}", leases.head());
}

#[tokio::test]
async fn each_keepalive_is_answered_by_a_line() {
    let member = Member::fresh().await;
    member.grant(grant(600, 7)).await;
    let requests = r#"{"ID":7}{"ID":"7"} {"ID":9}"#;
    let response = member.http_post("/v3/lease/keepalive", requests).await;
    let ttls: Vec<_> = response
        .body
        .lines()
        .map(|line| parse(line)["result"]["TTL"].clone())
        .collect();
    assert_eq!(ttls, [json!("600"), json!("600"), Value::Null]);
    let mut leases = ChunkedPost::start(&member.address(), "/v3/lease/keepalive").await;
    for _ in 0..3 {
        leases.send(r#"{"ID":7}"#).await;
        assert_eq!(next(&mut leases).await["result"]["TTL"], "600");
    }
    leases.send("").await;
    assert_eq!(leases.receive().await, "");
}

#[tokio::test]
async fn each_part_of_a_snapshot_is_a_line() {
    let member = Member::fresh().await;
    let response = member.http_post("/v3/maintenance/snapshot", "{}").await;
    let lines: Vec<Value> = response.body.lines().map(parse).collect();
    assert!(lines.iter().all(|line| line["result"]["blob"].is_string()));
    let last = &lines.last().unwrap()["result"];
    assert_eq!(last.get("remaining_bytes"), None, "nothing remains");
}

#[tokio::test]
async fn elections_can_be_observed() {
    let member = Member::fresh().await;
    member.grant(grant(600, 7)).await;
    let mut observed = ChunkedPost::start(&member.address(), "/v3/election/observe").await;
    observed.send(r#"{"name":"ZQ=="}"#).await;
    observed.send("").await;
    let campaign = r#"{"name":"ZQ==","lease":7,"value":"dg=="}"#;
    assert_eq!(member.http_post("/v3/election/campaign", campaign).await.status, 200);
    assert_eq!(next(&mut observed).await["result"]["kv"]["value"], "dg==");
}

#[tokio::test]
async fn a_disconnected_client_no_longer_waits_for_a_lock() {
    let member = Member::fresh().await;
    member.grant(grant(600, 1)).await;
    member.grant(grant(600, 2)).await;
    let lock = |lease| format!(r#"{{"name":"bA==","lease":"{lease}"}}"#);
    assert_eq!(member.http_post("/v3/lock/lock", &lock(1)).await.status, 200);
    let mut waiting = ChunkedPost::start(&member.address(), "/v3/lock/lock").await;
    waiting.send(&lock(2)).await;
    waiting.send("").await;
    wait::until("the waiter to be queued", async || member.text("l/2").await).await;
    drop(waiting);
    wait::until("its key to be deleted", async || member.text("l/2").await.is_none()).await;
}
