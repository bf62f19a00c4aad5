//! Restrictions for clients over plain HTTP.

use taffrail_e2e::http::request;
use taffrail_e2e::{Exit, Member};

const RANGE: &str = r#"{"key":"Zm9v"}"#;

#[tokio::test]
async fn the_gateway_can_be_disabled() {
    let member = Member::builder().arg("--enable-grpc-gateway=false").start().await;
    for path in ["/v3/kv/range", "/v3beta/kv/range"] {
        let response = member.http_post(path, RANGE).await;
        assert_eq!((response.status, response.body.as_str()), (404, "404 page not found\n"));
    }
    assert_eq!(member.http_get("/health").await.status, 200);
}

#[tokio::test]
async fn all_origins_are_allowed_by_default() {
    let member = Member::fresh().await;
    for (method, path) in [
        ("POST", "/v3/kv/range"),
        ("OPTIONS", "/v3/kv/range"),
        ("GET", "/health"),
    ] {
        let response = request(&member.address(), method, path, "Host: 127.0.0.1\r\n", RANGE).await;
        assert_eq!(response.status, 200, "{method} {path}");
        for header in [
            "access-control-allow-origin: *",
            "access-control-allow-methods: post, get, options, put, delete",
            "access-control-allow-headers: accept, content-type, authorization",
        ] {
            assert!(response.headers.contains(header), "{}", response.headers);
        }
    }
}

#[tokio::test]
async fn origins_that_are_not_listed_get_no_cors_headers() {
    let member = Member::builder().arg("--cors=https://good.example:8443").start().await;
    let options = async |origin: &str| {
        let headers = format!("Host: h\r\nOrigin: {origin}\r\n");
        request(&member.address(), "OPTIONS", "/v3/kv/range", &headers, "").await
    };
    let good = options("https://good.example:8443").await;
    let allowed = "access-control-allow-origin: https://good.example:8443";
    assert!(good.headers.contains(allowed), "{}", good.headers);
    let bad = options("https://bad.example").await;
    assert_eq!(bad.status, 200);
    assert!(!bad.headers.contains("access-control"), "{}", bad.headers);
}

#[tokio::test]
async fn hosts_that_are_not_whitelisted_are_refused() {
    let builder = Member::builder().arg("--host-whitelist=good.example,127.0.0.1");
    let member = builder.start().await;
    let range = async |host: &str| {
        let headers = format!("Host: {host}\r\n");
        request(&member.address(), "POST", "/v3/kv/range", &headers, RANGE).await
    };
    assert_eq!(range("good.example:2379").await.status, 200);
    assert_eq!(range(&member.address()).await.status, 200);
    let bad = range("bad.example").await;
    assert_eq!(bad.status, 421);
    for text in [
        "the Host header was unrecognized",
        r#"etcd --host-whitelist "bad.example""#,
    ] {
        assert!(bad.body.contains(text), "{}", bad.body);
    }
}

/// Otherwise a web page could send such a request after DNS rebinding.
#[tokio::test]
async fn the_whitelist_also_applies_to_grpc_over_http_1() {
    let member = Member::builder().arg("--host-whitelist=good.example").start().await;
    // All keys: a frame of six bytes, in which key and range_end are a zero byte each.
    let range = "\0\0\0\0\x06\x0a\x01\0\x12\x01\0";
    let headers = "Host: bad.example\r\nContent-Type: application/grpc\r\n";
    let response = request(&member.address(), "POST", "/etcdserverpb.KV/Range", headers, range).await;
    assert_eq!(response.status, 421);
}

#[tokio::test]
async fn an_allowed_origin_must_be_a_url() {
    let Exit { code, log } = Member::builder().arg("--cors=example.com").start_refused().await;
    assert_ne!(code, Some(0));
    assert!(log.contains("--cors=example.com"), "{log}");
}
