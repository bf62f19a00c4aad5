//! Pages on the client port and on the metrics port.

use flate2::read::GzDecoder;
use taffrail_e2e::requests::put;
use taffrail_e2e::{Client, Member, http};

#[tokio::test]
async fn a_healthy_member_passes_all_checks() {
    let member = Member::fresh().await;
    let health = member.http_get("/health").await;
    assert_eq!(
        (health.status, health.body.as_str()),
        (200, r#"{"health":"true","reason":""}"#)
    );
    for path in [
        "/livez",
        "/readyz",
        "/livez/serializable_read",
        "/readyz/linearizable_read",
        "/readyz/data_corruption",
    ] {
        let page = member.http_get(path).await;
        assert_eq!((page.status, page.body.trim_end()), (200, "ok"), "{path}");
    }
    let verbose = member.http_get("/readyz?verbose").await;
    assert!(verbose.body.contains("[+]serializable_read ok"), "{}", verbose.body);
}

#[tokio::test]
async fn a_full_member_is_unhealthy_but_ready() {
    let member = Member::nearly_full().await;
    member.raise_nospace().await;
    let health = member.http_get("/health").await;
    let expected = r#"{"health":"false","reason":"ALARM NOSPACE"}"#;
    assert_eq!((health.status, health.body.trim_end()), (503, expected));
    for path in ["/health?exclude=NOSPACE", "/readyz", "/livez"] {
        assert_eq!(member.http_get(path).await.status, 200, "{path}");
    }
}

#[tokio::test]
async fn health_accepts_only_get() {
    let member = Member::fresh().await;
    let response = member.http_post("/health", "").await;
    assert_eq!(response.status, 405);
    assert!(response.headers.contains("allow: get"), "{}", response.headers);
}

#[tokio::test]
async fn the_version_page_contains_the_versions_of_server_cluster_and_storage() {
    let member = Member::fresh().await;
    let page = member.http_get("/version").await;
    let version: serde_json::Value = serde_json::from_str(&page.body).unwrap();
    assert_eq!(version["etcdserver"], member.status().await.version);
    let has_others = version["etcdcluster"].is_string() && version["storage"].is_string();
    assert!(has_others, "{}", page.body);
}

#[tokio::test]
async fn both_ports_serve_metrics() {
    let member = Member::builder().metrics().start().await;
    member.put(put("k", "v")).await;
    for address in [member.address(), member.metrics_address().unwrap()] {
        let page = Client::new(address.clone()).http_get("/metrics").await;
        assert_eq!(page.status, 200);
        for line in [
            "etcd_server_has_leader 1",
            "etcd_server_is_leader 1",
            "etcd_mvcc_put_total 1",
            "etcd_server_proposals_committed_total",
            "etcd_disk_wal_fsync_duration_seconds_bucket",
            "etcd_mvcc_db_total_size_in_bytes",
            "process_resident_memory_bytes",
            "grpc_server_handled_total",
        ] {
            assert!(page.body.contains(line), "{line} is missing on {address}");
        }
    }
}

#[tokio::test]
async fn metrics_are_compressed_if_the_client_accepts_gzip() {
    let member = Member::fresh().await;
    let page = http::get_bytes(&member.address(), "/metrics").await;
    let text = std::io::read_to_string(GzDecoder::new(page.as_slice())).unwrap();
    assert!(text.contains("\netcd_server_has_leader 1\n"));
    assert!(page.len() < text.len() / 4, "{} of {} bytes", page.len(), text.len());
}

#[tokio::test]
async fn the_metrics_port_serves_health_but_no_keys() {
    let member = Member::builder().metrics().start().await;
    let port = Client::new(member.metrics_address().unwrap());
    assert_eq!(port.http_get("/health").await.status, 200);
    assert_eq!(port.http_get("/readyz").await.status, 200);
    assert_eq!(port.http_post("/v3/kv/range", r#"{"key":"aw=="}"#).await.status, 404);
}
