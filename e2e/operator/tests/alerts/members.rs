//! Members that are slow, stopped or lost.

use std::time::Duration;

use futures::future::join_all;
use taffrail_e2e::requests;
use taffrail_e2e_kubernetes::bulk::client;
use taffrail_e2e_kubernetes::{Cluster, Machine};
use taffrail_proto::etcdserverpb::AlarmType;

use crate::monitor::Monitor;

const CLIENTS: usize = 1_500;
/// Short enough for few flushes: one of a hundred must be slow, and a fast disk does hundreds within a few of these.
const RUN_TIME: Duration = Duration::from_millis(10);

pub async fn break_members(monitor: &Monitor, three: &Cluster, small: &Cluster, stock: &Cluster) {
    report_corruption(small).await;
    monitor
        .wait_for("the data of a member differ", &["TaffrailMemberCorrupt"])
        .await;
    for _ in 0..6 {
        change_leader(&monitor.machine, three).await;
    }
    monitor
        .wait_for("the leader changes again and again", &["etcdHighNumberOfLeaderChanges"])
        .await;
    let slow = [
        "etcdGRPCRequestsSlow",
        "etcdHighFsyncDurations",
        "etcdHighCommitDurations",
    ];
    let leader = stock.leader().await;
    tokio::select! {
        () = stop_repeatedly(&monitor.machine, stock, &leader, Duration::from_millis(1_300)) => {}
        () = write(stock) => {}
        () = monitor.wait_for("the leader stops for a moment again and again", &slow) => {}
    }
    monitor.machine.signal(stock, &leader, "CONT").await;
    let follower = three.follower().await;
    tokio::select! {
        () = stop_repeatedly(&monitor.machine, three, &follower, Duration::from_millis(400)) => {}
        () = monitor.wait_for("a follower stops for a moment again and again", &["etcdMemberCommunicationSlow"]) => {}
    }
    monitor.wait_for("a member does not answer", &["etcdMembersDown"]).await;
    monitor.machine.signal(three, &follower, "CONT").await;
    three.wait_until_settled().await;
    lose_quorum(monitor, three).await;
}

/// Stops the leader until another member has taken over.
async fn change_leader(machine: &Machine, cluster: &Cluster) {
    let leader = cluster.leader().await;
    machine.signal(cluster, &leader, "STOP").await;
    cluster
        .wait_until("there is a new leader", |status| {
            status.leader.as_ref().is_some_and(|name| *name != leader)
        })
        .await;
    machine.signal(cluster, &leader, "CONT").await;
}

async fn stop_repeatedly(machine: &Machine, cluster: &Cluster, member: &str, stop_time: Duration) {
    loop {
        machine.signal(cluster, member, "STOP").await;
        tokio::time::sleep(stop_time).await;
        machine.signal(cluster, member, "CONT").await;
        tokio::time::sleep(RUN_TIME).await;
    }
}

async fn write(cluster: &Cluster) {
    let client = client(cluster).await;
    let write = async || loop {
        drop(client.kv().put(requests::put("busy", "value")).await);
    };
    join_all((0..4).map(|_| write())).await;
}

async fn lose_quorum(monitor: &Monitor, cluster: &Cluster) {
    let survivor = cluster.leader().await;
    let client = client(cluster).await;
    let names = cluster.member_names().await;
    let lost = names.iter().filter(|name| **name != survivor);
    let objects: Vec<String> = lost.map(|name| format!("pvc/data-{name} pod/{name}")).collect();
    let delete = format!("delete --wait=false --force --grace-period=0 {}", objects.join(" "));
    cluster.namespace.kubectl(&delete).await;
    let alerts = [
        "etcdInsufficientMembers",
        "etcdNoLeader",
        "TaffrailClusterUnavailable",
        "TaffrailQuorumLost",
    ];
    monitor.wait_for("two of three volumes were deleted", &alerts).await;
    let writes = (0..CLIENTS).map(|number| {
        let mut kv = client.kv();
        async move {
            loop {
                drop(kv.put(requests::put(format!("lost/{number}"), "value")).await);
            }
        }
    });
    tokio::select! {
        _ = join_all(writes) => {}
        () = monitor.wait_for("writes fail", &["etcdHighNumberOfFailedProposals"]) => {}
    }
}

/// Raises the alarm of a member whose data differ from the others'.
async fn report_corruption(cluster: &Cluster) {
    let client = client(cluster).await;
    client.raise(AlarmType::Corrupt, client.member_id().await).await;
}
