//! Slow requests are logged without values.

use serde_json::Value;
use taffrail_e2e::requests::{get, op_put, put, txn, value_is};
use taffrail_e2e::{Member, wait};

/// Starts a member that considers every request slow.
async fn impatient() -> Member {
    let flags = ["--warning-apply-duration=1ns", "--warning-unary-request-duration=1ns"];
    Member::builder().flags(flags).start().await
}

fn lines(member: &Member, message: &str) -> Vec<Value> {
    let log = member.log();
    let lines = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    lines.filter(|line| line["msg"] == message).collect()
}

async fn first_line(member: &Member, message: &str) -> Value {
    wait::until(message, async || lines(member, message).into_iter().next()).await
}

#[tokio::test]
async fn a_slow_call_is_logged_with_sizes_but_without_its_value() {
    let member = impatient().await;
    member.put(put("key", "secret")).await;
    let line = first_line(&member, "request stats").await;
    assert_eq!(line["level"], "warn");
    assert_eq!(line["response type"], "/etcdserverpb.KV/Put");
    assert_eq!(line["request content"], r#"key:"key" value_size:6"#);
    assert_eq!(
        (&line["request count"], &line["response count"]),
        (&1.into(), &0.into())
    );
    assert!(line["request size"].as_i64() > Some(6) && line["response size"].as_i64() > Some(0));
    assert!(line["remote"].as_str().unwrap().starts_with("127.0.0.1:"), "{line}");
    assert!(
        line["time spent"].is_string() && line["start time"].is_string(),
        "{line}"
    );
    assert!(!member.log().contains("secret"));
}

#[tokio::test]
async fn slow_entries_and_reads_are_counted_and_logged() {
    let member = impatient().await;
    let line = first_line(&member, "apply request took too long").await;
    assert_eq!(line["expected-duration"], "1ns");
    for field in ["request", "response", "took"] {
        assert!(line[field].is_string(), "{line}");
    }
    let before = member.metric("etcd_server_slow_apply_total").await;
    member.put(put("k", "secret")).await;
    member.range(get("k")).await;
    let compares = vec![value_is("k", "secret")];
    member.txn(txn(compares, vec![op_put("k", "secret")], vec![])).await;
    assert_eq!(member.metric("etcd_server_slow_apply_total").await, before + 3);
    assert!(!member.log().contains("secret"));
}

#[tokio::test]
async fn many_slow_calls_are_logged_only_once_a_second() {
    let member = impatient().await;
    for _ in 0..200 {
        member.put(put("k", "v")).await;
    }
    let count = lines(&member, "request stats").len();
    assert!((1..50).contains(&count), "{count} lines");
}

#[tokio::test]
async fn all_calls_are_logged_at_level_debug() {
    let member = Member::builder().arg("--log-level=debug").start().await;
    for _ in 0..20 {
        member.range(get("k")).await;
    }
    wait::until("twenty lines", async || lines(&member, "request stats").len() >= 20).await;
}
