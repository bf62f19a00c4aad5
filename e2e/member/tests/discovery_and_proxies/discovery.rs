//! Discovery through another etcd.

use taffrail_e2e::Member;
use taffrail_e2e::requests::put;

use crate::founder::start;

const TOKEN: &str = "8A591FAB-1D72-41FA-BDF2-A27162FDA1E0";

pub async fn set_size(registry: &Member, size: &str) {
    let key = format!("/_etcd/registry/{TOKEN}/_config/size");
    registry.put(put(key, size.to_owned())).await;
}

pub fn flags(endpoints: &str) -> Vec<String> {
    vec![
        format!("--discovery-token={TOKEN}"),
        format!("--discovery-endpoints={endpoints}"),
    ]
}

#[tokio::test]
async fn three_members_find_each_other_and_a_fourth_is_refused() {
    let registry = Member::fresh().await;
    set_size(&registry, "3").await;
    let folder = tempfile::tempdir().unwrap();
    // The first endpoint does not answer.
    let flags = flags(&format!("http://127.0.0.1:1,{}", registry.address()));
    let founders = ["a", "b", "c"].map(|name| start(folder.path(), name, &flags));
    for founder in &founders {
        founder.until_ready().await;
    }
    founders[0].client.put(put("k", "v")).await;
    assert_eq!(founders[2].client.text("k").await.as_deref(), Some("v"));
    assert_eq!(founders[1].client.members().await.len(), 3);

    let late = start(folder.path(), "d", &flags).process.exit().await;
    assert_eq!(late.code, Some(1));
    assert!(late.log.contains("discovery: cluster is full"), "{}", late.log);
}

#[tokio::test]
async fn members_with_data_restart_without_discovery() {
    let registry = Member::fresh().await;
    set_size(&registry, "1").await;
    let folder = tempfile::tempdir().unwrap();
    let flags = flags(&registry.address());
    let founder = start(folder.path(), "a", &flags);
    founder.until_ready().await;
    founder.client.put(put("k", "v")).await;
    drop(founder);
    drop(registry);
    let restarted = start(folder.path(), "a", &flags);
    restarted.until_ready().await;
    restarted.process.until_logged("discovery token is ignored").await;
    assert_eq!(restarted.client.text("k").await.as_deref(), Some("v"));
}

#[tokio::test]
async fn invalid_discovery_tokens_are_refused() {
    let registry = Member::fresh().await;
    let folder = tempfile::tempdir().unwrap();
    let flags = flags(&registry.address());
    let unknown = start(folder.path(), "a", &flags).process.exit().await;
    assert!(unknown.log.contains("discovery: size key not found"), "{}", unknown.log);
    set_size(&registry, "many").await;
    let bad = start(folder.path(), "a", &flags).process.exit().await;
    assert!(bad.log.contains("discovery: size key is bad"), "{}", bad.log);
}
