//! Certificates and TLS modes change while clients work.

use serde_json::json;
use taffrail_e2e_kubernetes::{Cluster, Image, LoadTest, wait};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_ca_for_clients_is_rotated_without_a_failed_request() {
    let test = LoadTest::create(Image::Taffrail, json!({})).await;
    let pods = test.cluster.pod_uids().await;
    test.during("client_authority_rotated", test.cluster.rotate_ca("client"))
        .await;
    test.cluster.etcdctl("get hello").await;
    assert_eq!(test.cluster.pod_uids().await, pods);
    let verdict = test.finish().await;
    assert_eq!((verdict.failed_requests, verdict.unreached), (0, 0), "{verdict}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_ca_for_peers_is_rotated_without_replacing_members() {
    let test = LoadTest::create(Image::Taffrail, json!({})).await;
    let members = test.cluster.member_names().await;
    test.during("peer_authority_rotated", test.cluster.rotate_ca("peer"))
        .await;
    assert_eq!(test.cluster.member_names().await, members);
    test.finish().await;
}

async fn accepts_plain_http(cluster: &Cluster) -> bool {
    let address = cluster.address(&cluster.leader().await).await;
    let request = async {
        let mut stream = TcpStream::connect(&address).await?;
        stream.write_all(b"GET /version HTTP/1.0\r\n\r\n").await?;
        let mut response = Vec::new();
        stream.read_to_end(&mut response).await?;
        std::io::Result::Ok(response)
    };
    let response = request.await.unwrap_or_default();
    response.windows(6).any(|word| word == b"200 OK")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_can_be_moved_to_tls() {
    let test = LoadTest::create(Image::Taffrail, json!({"tls": {"client": {"mode": "Disabled"}}})).await;
    let cluster = &test.cluster;
    assert!(accepts_plain_http(cluster).await);
    let both = json!({"tls": {"client": {"mode": "Operator", "acceptPlaintext": true}}});
    test.update("clients_plain_to_both", both).await;
    let plain = async || accepts_plain_http(cluster).await.then_some(());
    wait::until("clients without TLS are still accepted", plain).await;
    cluster.etcdctl("get hello").await;
    let only_tls = json!({"tls": {"client": {"acceptPlaintext": null}}});
    test.update("clients_both_to_tls", only_tls).await;
    assert!(!accepts_plain_http(cluster).await);
    cluster.etcdctl("get hello").await;
    test.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn peers_are_moved_to_tls_by_replacing_members() {
    let test = LoadTest::create(Image::Taffrail, json!({"tls": {"peer": {"mode": "Disabled"}}})).await;
    let before = test.cluster.member_names().await;
    test.update("peers_plain_to_tls", json!({"tls": {"peer": {"mode": "Operator"}}}))
        .await;
    let members = test.cluster.members().await;
    assert!(members.iter().all(|one| one.spec.peer_url.starts_with("https://")));
    assert!(
        test.cluster
            .member_names()
            .await
            .iter()
            .all(|name| !before.contains(name))
    );
    test.finish().await;
}
