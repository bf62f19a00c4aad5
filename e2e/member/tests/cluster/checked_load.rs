//! A mixed workload on three members, without faults, whose history the checker must accept.

use taffrail_e2e::cluster::LocalCluster;
use taffrail_e2e::history::{History, Recorder};
use taffrail_e2e::load::{Load, Settings};
use taffrail_e2e::random::Random;
use taffrail_e2e::{checker, wait};

const SEED: u64 = 1;
const REVISIONS: i64 = 500;

#[tokio::test]
#[ignore = "slow"]
async fn three_members_keep_all_guarantees() {
    let cluster = LocalCluster::three().await;
    let folder = tempfile::tempdir().expect("the temp folder is writable");
    let path = folder.path().join("history.jsonl");
    let recorder = Recorder::create(&path).expect("the temp folder is writable");

    let load = Load::start(cluster.client_urls(), recorder, &Random::new(SEED), Settings::default());
    let shared = load.shared.clone();
    wait::until("enough writes", async || shared.newest() > REVISIONS).await;
    load.finish().await.expect("the members accept a last write");

    let report = checker::check(&History::read(&path).expect("the history was written"));
    assert!(report.is_clean(), "{report}");
}
