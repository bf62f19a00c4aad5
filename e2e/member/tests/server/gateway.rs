//! The JSON gateway: unary calls.

use serde_json::{Value, json};
use taffrail_e2e::requests::{everything, get, put};
use taffrail_e2e::{Client, Member};

async fn post(member: &Client, path: &str, body: &str) -> (u16, Value) {
    let response = member.http_post(path, body).await;
    let parsed = serde_json::from_str(&response.body);
    let parsed = parsed.unwrap_or_else(|_| panic!("{path} returned {:?}", response.body));
    (response.status, parsed)
}

async fn ok(member: &Client, path: &str, body: &str) -> Value {
    let (status, response) = post(member, path, body).await;
    assert_eq!(status, 200, "{path}: {response}");
    response
}

async fn assert_error(member: &Client, path: &str, body: &str, status: u16, code: u16, message: &str) {
    let error = json!({"code":code,"message":message});
    assert_eq!(post(member, path, body).await, (status, error), "{path}");
}

#[tokio::test]
async fn keys_are_put_read_and_deleted() {
    let member = Member::fresh().await;
    let response = member.http_post("/v3/kv/put", r#"{"key":"Zm9v","value":"YmFy"}"#).await;
    assert!(
        response.headers.contains("content-type: application/json"),
        "{}",
        response.headers
    );
    let put: Value = serde_json::from_str(&response.body).unwrap();
    let id = member.member_id().await.to_string();
    assert_eq!(
        (&put["header"]["revision"], &put["header"]["member_id"]),
        (&json!("2"), &json!(id))
    );
    assert_eq!(member.text("foo").await.unwrap(), "bar");
    let found = ok(&member, "/v3/kv/range", r#"{"key":"Zm9v","rangeEnd":"AA=="}"#).await;
    let kv = json!({"key":"Zm9v","create_revision":"2","mod_revision":"2","version":"1","value":"YmFy"});
    assert_eq!((&found["kvs"], &found["count"]), (&json!([kv]), &json!("1")));
    let deleted = ok(&member, "/v3beta/kv/deleterange", r#"{"key":"Zm9v"}"#).await;
    assert_eq!(deleted["deleted"], "1");
    let found = ok(&member, "/v3/kv/range", r#"{"key":"Zm9v"}"#).await;
    assert_eq!(found.get("count"), None);
    ok(&member, "/v3/kv/compaction", r#"{"revision":"3"}"#).await;
    let text = "etcdserver: mvcc: required revision has been compacted";
    assert_error(&member, "/v3/kv/range", r#"{"key":"Zm9v","revision":1}"#, 400, 11, text).await;
}

#[tokio::test]
async fn transactions_return_a_response_for_each_operation() {
    let member = Member::fresh().await;
    member.put(put("foo", "bar")).await;
    let txn = r#"{"compare":[{"key":"Zm9v","target":"VALUE","value":"YmFy"}],
        "success":[{"requestPut":{"key":"Zm9v","value":"YmF6"}},{"request_range":{"key":"Zm9v"}}]}"#;
    let response = ok(&member, "/v3/kv/txn", txn).await;
    assert_eq!(response["succeeded"], true);
    let responses = &response["responses"];
    assert_eq!(responses[0], json!({"response_put":{"header":{"revision":"3"}}}));
    assert_eq!(responses[1]["response_range"]["kvs"][0]["value"], "YmF6");
}

#[tokio::test]
async fn an_executed_request_is_not_called_refused_if_its_response_finds_no_slot() {
    let flags = ["--max-long-reads=1", "--max-request-wait=1ms"];
    let member = Member::builder().flags(flags).start().await;
    // In base64, the keys are AA== to ZA==.
    for key in 0..26 {
        member.put(put(vec![key << 2], vec![b'v'; 1_000_000])).await;
    }
    let delete = async |letter| {
        let body = format!(r#"{{"key":"{letter}A==","prev_kv":true}}"#);
        post(&member, "/v3/kv/deleterange", &body).await
    };
    for (status, response) in futures::future::join_all(('A'..='Z').map(delete)).await {
        let is_timeout = response["message"] == "etcdserver: request timed out";
        assert!(status == 200 || is_timeout, "{response}");
    }
    assert!(member.range(everything()).await.kvs.is_empty());
}

#[tokio::test]
async fn leases_have_two_paths() {
    let member = Member::fresh().await;
    let granted = ok(&member, "/v3/lease/grant", r#"{"TTL":600,"ID":"7"}"#).await;
    assert_eq!((&granted["ID"], &granted["TTL"]), (&json!("7"), &json!("600")));
    for root in ["/v3/lease", "/v3/kv/lease"] {
        let left = ok(&member, &format!("{root}/timetolive"), r#"{"ID":7,"keys":true}"#).await;
        assert_eq!(left["grantedTTL"], "600", "{left}");
        let leases = ok(&member, &format!("{root}/leases"), "{}").await;
        assert_eq!(leases["leases"], json!([{"ID":"7"}]));
    }
    ok(&member, "/v3/kv/lease/revoke", r#"{"ID":7}"#).await;
    let text = "etcdserver: requested lease not found";
    assert_error(&member, "/v3/lease/revoke", r#"{"ID":7}"#, 404, 5, text).await;
}

#[tokio::test]
async fn maintenance_cluster_and_auth_have_paths() {
    let member = Member::fresh().await;
    let status = ok(&member, "/v3/maintenance/status", "").await;
    assert_eq!(status["version"], member.status().await.version);
    assert_eq!(status["downgradeInfo"], json!({}));
    let members = ok(&member, "/v3/cluster/member/list", "{}").await;
    assert_eq!(members["members"][0]["name"], "m1");
    let hash = ok(&member, "/v3/maintenance/hashkv", "{}").await;
    assert!(hash["hash"].is_number() && hash["compact_revision"] == "-1", "{hash}");
    assert_eq!(ok(&member, "/v3/maintenance/defragment", "{}").await, json!({}));
    let auth = ok(&member, "/v3/auth/status", "{}").await;
    assert_eq!((auth.get("enabled"), &auth["authRevision"]), (None, &json!("1")));
    let (path, text) = (
        "/v3/maintenance/transfer-leadership",
        "etcdserver: bad leader transferee",
    );
    assert_error(&member, path, r#"{"targetID":1}"#, 400, 9, text).await;
}

#[tokio::test]
async fn locks_and_elections_have_paths() {
    let member = Member::fresh().await;
    ok(&member, "/v3/lease/grant", r#"{"TTL":600,"ID":7}"#).await;
    let locked = ok(&member, "/v3/lock/lock", r#"{"name":"bXlsb2Nr","lease":"7"}"#).await;
    assert_eq!(locked["key"], "bXlsb2NrLzc=");
    ok(&member, "/v3/lock/unlock", r#"{"key":"bXlsb2NrLzc="}"#).await;
    assert_eq!(member.range(get("mylock/7")).await.count, 0);
    let campaign = r#"{"name":"ZQ==","lease":"7","value":"dg=="}"#;
    let won = ok(&member, "/v3/election/campaign", campaign).await;
    assert_eq!(won["leader"]["key"], "ZS83");
    let leader = ok(&member, "/v3/election/leader", r#"{"name":"ZQ=="}"#).await;
    assert_eq!(leader["kv"]["value"], "dg==");
    assert_error(
        &member,
        "/v3/election/leader",
        r#"{"name":"eA=="}"#,
        500,
        2,
        "election: no leader",
    )
    .await;
}

#[tokio::test]
async fn invalid_json_is_refused_with_the_reason() {
    let member = Member::fresh().await;
    for (body, text) in [
        ("", "etcdserver: key is not provided"),
        (r#"{"key":"Zm9v""#, "EOF while parsing an object at line 1 column 13"),
        ("hello", "expected value at line 1 column 1"),
        (r#"{"limit":"x"}"#, "invalid digit found in string at line 1 column 12"),
        (
            r#"{"key":"@@"}"#,
            "invalid base64: Invalid symbol 64, offset 0. at line 1 column 11",
        ),
    ] {
        let (status, error) = post(&member, "/v3/kv/range", body).await;
        assert_eq!((status, &error["code"]), (400, &json!(3)), "{body}");
        assert_eq!(error["message"], text, "{body}");
    }
    let found = ok(&member, "/v3/kv/range", r#"{"key":"Zm9v","nope":{"a":[1]}}"#).await;
    assert!(found["header"].is_object());
}

#[tokio::test]
async fn unknown_paths_and_other_methods_than_post_are_refused() {
    let member = Member::fresh().await;
    let get = member.http_get("/v3/kv/range").await;
    assert_eq!(get.status, 501);
    assert!(get.body.contains("Method Not Allowed"), "{}", get.body);
    for path in ["/v3/kv/nope", "/v3/", "/v3/kv/range/", "/v3/kv/rangestream"] {
        assert_error(&member, path, "{}", 404, 5, "Not Found").await;
    }
    assert_eq!(member.http_post("/v3alpha/kv/range", "{}").await.status, 404);
}

#[tokio::test]
async fn requests_that_are_too_large_are_refused() {
    let member = Member::fresh().await;
    let put = |bytes: usize| format!(r#"{{"key":"Zm9v","value":"{}"}}"#, "eHh4".repeat(bytes / 3));
    let text = "etcdserver: request is too large";
    assert_error(&member, "/v3/kv/put", &put(1_800_000), 400, 3, text).await;
    for bytes in [2_500_000, 9_000_000] {
        let (status, error) = post(&member, "/v3/kv/put", &put(bytes)).await;
        assert_eq!((status, &error["code"]), (429, &json!(8)));
        let text = error["message"].as_str().unwrap();
        assert!(text.starts_with("grpc: received message larger than max"), "{text}");
    }
    assert_eq!(member.text("foo").await, None);
}

#[tokio::test]
async fn calls_are_counted_in_the_grpc_metrics() {
    let member = Member::fresh().await;
    ok(&member, "/v3/kv/put", r#"{"key":"Zm9v"}"#).await;
    let page = member.http_get("/metrics").await;
    let line = r#"grpc_server_handled_total{grpc_code="OK",grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary"} 1"#;
    assert!(page.body.contains(line));
}
