//! Transactions of very many operations take far more memory decoded than on the wire. So they take turns.

use futures::future::join_all;
use taffrail_e2e::hostile::send_empty_operations;
use taffrail_e2e::requests::{get, op_put, op_txn, txn};
use taffrail_e2e::{Member, http, process, wait};

const CLIENTS: usize = 12;
const TOO_MANY: &str = "etcdserver: too many operations in txn request";

async fn patient_member() -> Member {
    let memory = "--max-memory-bytes=8589934592";
    let flags = ["--max-request-wait=10m", "--max-long-reads=12", memory];
    Member::builder().flags(flags).start().await
}

/// `send` gets the number of clients.
async fn assert_many_take_little_more_memory_than_one(send: impl AsyncFn(&Member, usize)) {
    let member = patient_member().await;
    let peak = || process::peak_rss_mib(member.pid().unwrap()).unwrap();
    let idle = peak();
    send(&member, 1).await;
    let one = peak() - idle;
    send(&member, CLIENTS).await;
    let many = peak() - idle;
    assert!(many < 4.0 * one, "{one} MiB for one client, {many} MiB for {CLIENTS}");
}

fn empty_ranges(operations: usize) -> String {
    format!(
        r#"{{"success":[{}]}}"#,
        vec![r#"{"request_range":{}}"#; operations].join(",")
    )
}

async fn assert_too_many(member: &Member, json: &str) {
    // The last client waits for the turns of all others.
    let limit = wait::TIMEOUT * CLIENTS as u32;
    let response = http::post_within(limit, &member.address(), "/v3/kv/txn", json).await;
    assert!(
        response.status == 400 && response.body.contains(TOO_MANY),
        "{response:?}"
    );
}

#[tokio::test]
#[ignore = "slow"]
async fn many_clients_take_little_more_memory_than_one() {
    assert_many_take_little_more_memory_than_one(async |member, clients| {
        let refusals = send_empty_operations(member, clients, 1_000_000).await;
        assert_eq!(refusals, vec![TOO_MANY; clients]);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn many_clients_with_json_take_little_more_memory_than_one() {
    let json = empty_ranges(50_000);
    assert_many_take_little_more_memory_than_one(async |member, clients| {
        join_all((0..clients).map(|_| assert_too_many(member, &json))).await;
    })
    .await;
}

#[tokio::test]
async fn json_with_too_many_objects_is_refused_before_it_is_parsed() {
    let cut_off = empty_ranges(70_000).replace("]}", "");
    assert_too_many(&Member::fresh().await, &cut_off).await;
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
async fn a_member_refuses_what_it_has_no_memory_to_decode() {
    let member = Member::builder().flags(["--max-memory-bytes=134217728"]).start().await;
    let peak = || process::peak_rss_mib(member.pid().unwrap()).unwrap();
    let idle = peak();
    assert_eq!(send_empty_operations(&member, 1, 1_000_000).await, [TOO_MANY]);
    assert_too_many(&member, &empty_ranges(60_000)).await;
    assert!(peak() - idle < 64.0, "from {idle} to {} MiB", peak());
}

#[tokio::test]
async fn max_txn_ops_holds_however_little_memory_there_is() {
    let flags = ["--max-memory-bytes=67108864", "--max-txn-ops=20000"];
    let member = Member::builder().flags(flags).start().await;
    let ranges = txn(vec![], vec![get("k").into(); 20_000], vec![]);
    assert_eq!(member.txn(ranges).await.responses.len(), 20_000);
    let json = empty_ranges(5_000).replace("{}", r#"{"key":"aw=="}"#);
    assert_eq!(member.http_post("/v3/kv/txn", &json).await.status, 200);
}

#[tokio::test]
async fn valid_transactions_of_many_operations_all_succeed() {
    let member = patient_member().await;
    let inner = |outer| (0..60).map(move |n| op_put(format!("{outer}/{n}"), "")).collect();
    let operations = (0..60).map(|outer| op_txn(txn(vec![], inner(outer), vec![])));
    let request = txn(vec![], operations.collect(), vec![]);
    let answers = join_all((0..3).map(|_| member.txn(request.clone()))).await;
    assert!(answers.iter().all(|answer| answer.responses.len() == 60));
    assert_eq!(member.metric("taffrail_requests_waiting").await, 0);
}
