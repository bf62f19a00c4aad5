//! Recovery from the permanent loss of a quorum.

use taffrail_e2e::child::Helper;
use taffrail_e2e::cluster::{JoinAs, LocalCluster};
use taffrail_e2e::requests::put;
use taffrail_e2e::wait;

use crate::membership::add_and_start;

#[tokio::test]
async fn one_member_becomes_a_new_cluster_with_all_data() {
    let mut cluster = LocalCluster::of(3).spare(1).start().await;
    for number in 0..20 {
        cluster.client(number % 3).put(put(format!("k{number}"), "v")).await;
    }
    let (_, followers) = cluster.roles().await;
    let survivor = followers[0];
    let client = cluster.client(survivor).clone();
    let before = client.revision().await;
    let (id, hash) = (client.member_id().await, client.hash_kv(before).await.hash);
    (0..3).for_each(|member| cluster.kill(member));

    cluster.start_with(survivor, &["--force-new-cluster"]).unwrap();
    client.put_when_possible("new", "v").await;
    assert_eq!(client.revision().await, before + 1);
    assert_eq!(client.hash_kv(before).await.hash, hash);
    let members: Vec<_> = client.members().await.iter().map(|member| member.id).collect();
    assert_eq!(members, [id]);

    cluster.kill(survivor);
    cluster.run(survivor);
    client.put_when_possible("k", "v").await;
    add_and_start(&mut cluster, survivor, 3, false).await;
    cluster.client(3).put_when_possible("k", "w").await;
    assert_eq!(cluster.client(3).text("k19").await.as_deref(), Some("v"));
}

const FORCE: &[&str] = &["--force-new-cluster"];

/// Member 0 survives. The two lost members have a write that it lacks.
async fn recovered() -> LocalCluster {
    let mut cluster = LocalCluster::of(3)
        .spare(1)
        .arg("--strict-reconfig-check=false")
        .start()
        .await;
    cluster.kill(0);
    cluster.client(1).put_when_possible("k", "newer").await;
    assert_eq!(cluster.client(2).text("k").await.as_deref(), Some("newer"));
    (1..3).for_each(|member| cluster.kill(member));
    cluster.start_with(0, FORCE).expect("it starts");
    cluster.client(0).put_when_possible("k", "recovered").await;
    cluster
}

async fn assert_lost_members_exit(cluster: &mut LocalCluster, code: i32) {
    (1..3).for_each(|member| cluster.run(member));
    for member in 1..3 {
        let exit = cluster.exit(member).await;
        assert!(
            exit.log.contains("a peer reported that this member was removed"),
            "{}",
            exit.log
        );
        assert_eq!(exit.code, Some(code));
    }
}

#[tokio::test]
async fn returning_members_stay_out_until_the_recovery_is_undone() {
    let mut cluster = recovered().await;
    assert_lost_members_exit(&mut cluster, 0).await;
    cluster.kill(0);
    assert_lost_members_exit(&mut cluster, 1).await;

    for member in 1..3 {
        std::fs::remove_file(cluster.data_dir(member).join("member/removal-reported")).unwrap();
        cluster.run(member);
    }
    cluster.client(1).put_when_possible("other", "v").await;
    assert_eq!(cluster.client(1).text("k").await.as_deref(), Some("newer"));
}

#[tokio::test]
async fn a_second_member_can_be_forced_only_after_the_first_has_stopped() {
    let mut cluster = recovered().await;
    cluster.start_with(1, FORCE).unwrap();
    assert!(cluster.exit(1).await.log.contains("a peer reported"));
    cluster.kill(0);
    for flags in [FORCE, &[]] {
        cluster.start_with(1, flags).unwrap();
        cluster.client(1).put_when_possible("other", "v").await;
        assert_eq!(cluster.client(1).text("k").await.as_deref(), Some("newer"));
        cluster.kill(1);
    }
}

#[tokio::test]
async fn the_successor_of_the_survivor_reports_the_removal_too() {
    let mut cluster = recovered().await;
    cluster.add(3, JoinAs::Learner).await.unwrap();
    cluster.replace(0, JoinAs::Learner).await.unwrap();
    assert_lost_members_exit(&mut cluster, 0).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_running_majority_reports_the_split_brain_and_keeps_serving() {
    let mut cluster = LocalCluster::three().await;
    let (leader, followers) = cluster.roles().await;
    let client = cluster.client(leader).clone();
    let split_brain_is = async |expected| (client.metric("taffrail_split_brain").await == expected).then_some(());
    cluster.kill(followers[0]);
    cluster.start_with(followers[0], FORCE).unwrap();
    wait::until("the metric to rise", async || split_brain_is(1).await).await;
    wait::until("the error", async || {
        cluster.log(leader).contains("split brain").then_some(())
    })
    .await;
    assert!(
        cluster
            .client(followers[0])
            .metric("taffrail_removed_peer_requests_total")
            .await
            > 0
    );
    client.put_when_possible("k", "v").await;
    cluster.kill(followers[0]);
    wait::until("the metric to fall", async || split_brain_is(0).await).await;
}

#[tokio::test]
async fn the_peer_url_changes_only_if_its_flag_is_given() {
    let mut cluster = LocalCluster::of(1).start().await;
    cluster.kill(0);
    let mut by_hand = Helper::start(&[
        FORCE[0].to_owned(),
        format!("--data-dir={}", cluster.data_dir(0).display()),
        format!("--listen-client-urls={}", cluster.client_url(0)),
        format!("--advertise-client-urls={}", cluster.client_url(0)),
        format!("--listen-peer-urls={}", cluster.peer_url(0)),
    ]);
    cluster.client(0).put_when_possible("k", "v").await;
    assert_eq!(cluster.client(0).members().await[0].peer_ur_ls, [cluster.peer_url(0)]);
    by_hand.kill();

    cluster
        .start_with(0, &[FORCE[0], "--initial-advertise-peer-urls=http://localhost:2380"])
        .unwrap();
    cluster.client(0).put_when_possible("k", "v").await;
    assert_eq!(
        cluster.client(0).members().await[0].peer_ur_ls,
        ["http://localhost:2380"]
    );
}
