//! Adding members, and changes of the membership that are refused.

use std::time::Duration;

use taffrail_e2e::calls::assert_refused;
use taffrail_e2e::cluster::LocalCluster;
use taffrail_e2e::requests::put;
use taffrail_e2e::{Exit, assert_refusals, wait};
use taffrail_proto::etcdserverpb::MoveLeaderRequest;
use tonic::Code;

use crate::membership::{add, add_and_start, promote, remove, update};

#[tokio::test]
async fn a_new_voter_counts_for_the_quorum_once_it_has_started() {
    let mut cluster = LocalCluster::of(1).spare(2).start().await;
    let url = cluster.peer_url(1);
    let added = add(cluster.client(0), &url, false).await.unwrap();
    assert_eq!((added.name.as_str(), added.is_learner), ("", false));
    cluster.client(0).put(put("k", "alone")).await;
    let text = "re-configuration failed due to not enough started members";
    let third = add(cluster.client(0), &cluster.peer_url(2), false).await;
    assert_refused(third, Code::Unknown, text);

    cluster.join_existing(1, &[0]);
    cluster.run_until_up(1).await;
    let target_id = added.id;
    wait::until("the new member to vote, so that it can lead", async || {
        let mut leader = cluster.client(0).maintenance();
        leader.move_leader(MoveLeaderRequest { target_id }).await.ok()
    })
    .await;
    cluster.client(0).put(put("k", "both")).await;
    cluster.kill(1);
    let alone = cluster.client(0).kv().put(put("k", "no quorum")).await;
    assert!(alone.is_err(), "one of two members is no quorum");
}

#[tokio::test]
#[ignore = "slow"]
async fn a_fourth_member_joins_with_strict_checks() {
    let mut cluster = LocalCluster::of(3).spare(1).start().await;
    let (leader, followers) = cluster.roles().await;
    cluster.client(leader).put(put("k", "v")).await;
    add_and_start(&mut cluster, followers[0], 3, false).await;
    cluster.client(3).put_when_possible("k", "w").await;
    assert_eq!(cluster.client(leader).text("k").await.as_deref(), Some("w"));
    let listed = cluster.client(followers[1]).members().await;
    assert_eq!(listed.iter().filter(|member| !member.name.is_empty()).count(), 4);
}

fn assert_failed(Exit { code, log }: Exit, texts: &[&str]) {
    assert_ne!(code, Some(0));
    assert!(texts.iter().all(|text| log.contains(text)), "{log}");
}

#[tokio::test]
async fn members_refuse_to_start_with_a_wrong_initial_cluster() {
    let mut cluster = LocalCluster::of(1).spare(2).start().await;
    add(cluster.client(0), &cluster.peer_url(1), false).await.unwrap();
    cluster.join_existing(1, &[0, 2]);
    let exit = cluster.run_refused(1).await;
    assert_failed(exit, &["error validating peerURLs", "member count is unequal"]);

    cluster.join_existing(2, &[0]);
    let exit = cluster.run_refused(2).await;
    assert_failed(
        exit,
        &["error validating peerURLs", "no match found for existing member"],
    );
}

#[tokio::test]
async fn a_member_that_lost_its_data_refuses_to_start() {
    let mut cluster = LocalCluster::three().await;
    cluster.client(0).put(put("k", "v")).await;
    let (_, followers) = cluster.roles().await;
    cluster.kill(followers[0]);
    cluster.wipe(followers[0]).unwrap();
    let exit = cluster.run_refused(followers[0]).await;
    assert_failed(exit, &["has already been bootstrapped"]);
    cluster
        .start_with(followers[0], &["--initial-cluster-state=existing"])
        .unwrap();
    assert_failed(
        cluster.exit(followers[0]).await,
        &["has already been bootstrapped", "member remove"],
    );
    let (leader, _) = cluster.roles().await;
    cluster.client(leader).put(put("k", "w")).await;
    assert_eq!(cluster.client(followers[1]).text("k").await.as_deref(), Some("w"));
}

#[tokio::test]
async fn all_members_refuse_invalid_changes() {
    let cluster = LocalCluster::of(3).arg("--strict-reconfig-check=false").start().await;
    let (used, own) = (&cluster.peer_url(1), cluster.client(0).member_id().await);
    for member in 0..3 {
        let client = cluster.client(member);
        assert_refusals! {
            add(client, used, false) => FailedPrecondition, "Peer URLs already exists";
            update(client, own, used) => FailedPrecondition, "Peer URLs already exists";
            add(client, "not a url", false) => InvalidArgument, "given member URLs are invalid";
            promote(client, 1) => NotFound, "member not found";
            remove(client, 1) => NotFound, "member not found";
            update(client, 1, "http://127.0.0.1:1") => NotFound, "member not found";
            promote(client, own) => FailedPrecondition, "can only promote a learner member";
        }
    }
}

/// This happens on a busy machine.
#[tokio::test]
#[ignore = "slow"]
async fn a_member_that_answers_late_stays_healthy() {
    // Longer than the timeout of a ping, shorter than the election timeout.
    const LATE: Duration = Duration::from_millis(900);
    let mut cluster = LocalCluster::three().await;
    let (leader, followers) = cluster.roles().await;
    let client = cluster.client(leader).clone();
    let added = wait::until("members to be connected long enough", async || {
        add(&client, "http://127.0.0.1:1", true).await.ok()
    })
    .await;
    remove(&client, added.id).await.unwrap();
    cluster.pause(followers[0]);
    tokio::time::sleep(LATE).await;
    cluster.resume(followers[0]);
    add(&client, "http://127.0.0.1:2", true).await.unwrap();
}
