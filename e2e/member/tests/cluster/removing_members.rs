//! Removing and updating members.

use taffrail_e2e::assert_refusals;
use taffrail_e2e::cluster::LocalCluster;

use crate::membership::{remove, update};

const REMOVED: &str = "the member has been permanently removed from the cluster";

async fn three() -> LocalCluster {
    // With strict checks, changes are refused until the members have been connected for five seconds.
    LocalCluster::of(3).arg("--strict-reconfig-check=false").start().await
}

/// Asserts that the process of a removed member ends cleanly, and does not start again.
async fn assert_ends_for_good(cluster: &mut LocalCluster, member: usize) {
    let exit = cluster.exit(member).await;
    assert!(exit.log.contains(REMOVED), "{}", exit.log);
    assert_eq!(exit.code, Some(0), "{}", exit.log);
    let restarted = cluster.run_refused(member).await;
    assert_ne!(restarted.code, Some(0));
    assert!(restarted.log.contains(REMOVED), "{}", restarted.log);
}

async fn assert_others_serve(cluster: &LocalCluster, others: &[usize]) {
    for &member in others {
        cluster.client(member).put_when_possible("k", "after").await;
        assert_eq!(cluster.client(member).members().await.len(), others.len());
    }
}

#[tokio::test]
async fn a_removed_follower_ends_and_does_not_start_again() {
    let mut cluster = three().await;
    let (leader, followers) = cluster.roles().await;
    let id = cluster.client(followers[0]).member_id().await;
    let left = remove(cluster.client(leader), id).await.unwrap();
    assert!(left.iter().all(|member| member.id != id) && left.len() == 2);
    assert_ends_for_good(&mut cluster, followers[0]).await;
    assert_others_serve(&cluster, &[leader, followers[1]]).await;
    assert_refusals! { remove(cluster.client(leader), id) => NotFound, "member not found"; }
}

#[tokio::test]
async fn a_leader_that_is_removed_through_a_follower_transfers_leadership_and_ends() {
    let mut cluster = three().await;
    let (leader, followers) = cluster.roles().await;
    let id = cluster.client(leader).member_id().await;
    remove(cluster.client(followers[0]), id).await.unwrap();
    assert_ends_for_good(&mut cluster, leader).await;
    assert_others_serve(&cluster, &followers).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn members_can_be_removed_through_themselves() {
    let mut cluster = three().await;
    let (leader, followers) = cluster.roles().await;
    for own in [followers[0], leader] {
        let id = cluster.client(own).member_id().await;
        let left = remove(cluster.client(own), id).await.unwrap();
        assert!(left.iter().all(|member| member.id != id));
        assert_ends_for_good(&mut cluster, own).await;
    }
    assert_others_serve(&cluster, &followers[1..]).await;
}

#[tokio::test]
async fn a_member_that_was_down_learns_of_its_removal_when_it_starts() {
    let mut cluster = three().await;
    let (leader, followers) = cluster.roles().await;
    let id = cluster.client(followers[0]).member_id().await;
    cluster.kill(followers[0]);
    remove(cluster.client(leader), id).await.unwrap();
    assert_others_serve(&cluster, &[leader, followers[1]]).await;
    cluster.run(followers[0]);
    assert_ends_for_good(&mut cluster, followers[0]).await;
}

#[tokio::test]
async fn an_update_changes_only_the_peer_url() {
    let cluster = three().await;
    let (leader, followers) = cluster.roles().await;
    let id = cluster.client(followers[0]).member_id().await;
    let url = "http://127.0.0.1:1";
    update(cluster.client(leader), id, url).await.unwrap();
    for member in [leader, followers[1]] {
        let listed = cluster.client(member).members().await;
        let updated = listed.iter().find(|listed| listed.id == id).unwrap();
        assert_eq!(updated.peer_ur_ls, [url]);
        assert!(!updated.is_learner && !updated.name.is_empty());
    }
}

#[tokio::test]
async fn members_serve_between_the_update_of_their_peer_urls_and_their_restart() {
    let cluster = three().await;
    let (leader, followers) = cluster.roles().await;
    for member in 0..3 {
        let id = cluster.client(member).member_id().await;
        update(
            cluster.client(leader),
            id,
            &cluster.peer_url(member).replace("http", "https"),
        )
        .await
        .unwrap();
    }
    // Nobody has forwarded a request to the next leader yet, so that needs new connections.
    let target_id = cluster.client(followers[0]).member_id().await;
    let request = taffrail_proto::etcdserverpb::MoveLeaderRequest { target_id };
    cluster.client(leader).maintenance().move_leader(request).await.unwrap();
    assert_others_serve(&cluster, &[0, 1, 2]).await;
}
