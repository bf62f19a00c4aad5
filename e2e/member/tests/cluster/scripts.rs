//! What scripts and tools that were written for etcd read from a member.

use serde_json::{Value, json};
use taffrail_e2e::cluster::LocalCluster;
use taffrail_e2e::{http, program, wait};

use crate::membership::add;

fn address(url: &str) -> &str {
    url.trim_start_matches("http://")
}

#[tokio::test]
async fn the_peer_port_lists_members_and_versions() {
    let cluster = LocalCluster::of(1).spare(1).start().await;
    let (client, peer) = (cluster.client(0), cluster.peer_url(0));
    let own = client.members().await.remove(0);
    let learner = add(client, &cluster.peer_url(1), true).await.unwrap();
    let page = http::get(address(&peer), "/members").await;
    let mut expected = [
        json!({"id": own.id, "peerURLs": [peer], "name": own.name, "clientURLs": own.client_ur_ls}),
        json!({"id": learner.id, "peerURLs": learner.peer_ur_ls, "isLearner": true}),
    ];
    expected.sort_by_key(|member| member["id"].as_u64());
    assert_eq!(serde_json::from_str::<Vec<Value>>(&page.body).unwrap(), expected);
    let cluster_id = client.status().await.header.unwrap().cluster_id;
    assert!(page.headers.contains(&format!("x-etcd-cluster-id: {cluster_id:x}")));
    assert!(
        http::get(address(&peer), "/version")
            .await
            .body
            .starts_with(r#"{"etcdserver":"3."#)
    );
    for (method, path, status) in [
        ("GET", "/raft/probing", 200),
        ("POST", "/members", 405),
        ("POST", "/v3/kv/range", 404),
    ] {
        assert_eq!(
            http::request(address(&peer), method, path, "", "").await.status,
            status,
            "{path}"
        );
    }
    if program::is_taffrail() {
        let as_etcd = http::request(
            address(&peer),
            "GET",
            "/members",
            "User-Agent: Go-http-client/1.1\r\n",
            "",
        )
        .await;
        assert!(as_etcd.headers.contains("x-etcd-cluster-id: stock etcd cannot join"));
    }
}

#[tokio::test]
async fn unclean_paths_are_redirected() {
    let cluster = LocalCluster::of(1).start().await;
    for url in [cluster.client_url(0), cluster.peer_url(0)] {
        for (method, path, location) in [
            ("GET", "//health?serializable=true", "/health?serializable=true"),
            ("GET", "/a/../../version/.", "/version"),
            ("GET", "/./readyz//", "/readyz/"),
            ("GET", "//", "/"),
            ("POST", "/v3//kv/range", "/v3/kv/range"),
        ] {
            let response = http::request(address(&url), method, path, "", "").await;
            assert_eq!(response.status, 307, "{path}");
            assert!(
                response
                    .headers
                    .lines()
                    .any(|header| header == format!("location: {location}")),
                "{response:?}"
            );
        }
    }
}

#[tokio::test]
async fn the_message_that_bitnami_awaits_is_logged() {
    let cluster = LocalCluster::of(2).start().await;
    let message = "established TCP streaming connection with remote peer";
    wait::until(message, async || {
        (0..2).all(|member| cluster.log(member).contains(message)).then_some(())
    })
    .await;
}
