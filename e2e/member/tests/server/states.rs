//! Errors that depend on the state of the member or its cluster.

use taffrail_e2e::calls::assert_refused;
use taffrail_e2e::requests::{get, put, watch};
use taffrail_e2e::{Member, assert_refusals, wait};
use taffrail_proto::etcdserverpb::downgrade_request::DowngradeAction;
use taffrail_proto::etcdserverpb::{AlarmType, DowngradeRequest};
use tonic::Code;

#[tokio::test]
async fn a_corrupt_cluster_accepts_no_writes() {
    let member = Member::fresh().await;
    let id = member.member_id().await;
    member.raise(AlarmType::Corrupt, id).await;
    assert_refusals! { member.kv().put(put("k", "v")) => DataLoss, "corrupt cluster"; }
}

#[tokio::test]
async fn only_one_downgrade_is_possible_at_a_time() {
    let member = Member::fresh().await;
    let enable = || DowngradeRequest {
        action: DowngradeAction::Enable.into(),
        version: "3.6.0".into(),
    };
    let mut maintenance = member.maintenance();
    wait::until("the cluster version", async || {
        maintenance.downgrade(enable()).await.is_ok()
    })
    .await;
    let second = maintenance.downgrade(enable()).await;
    let text = "cluster has a downgrade job in progress";
    assert_refused(second, Code::FailedPrecondition, text);
}

#[tokio::test]
async fn streams_end_with_an_error_when_the_member_stops() {
    let mut member = Member::fresh().await;
    let mut stream = member.watch().await;
    stream.create(watch("k", 0)).await;
    member.signal("TERM");
    let end = wait::timeout("the end of the stream", stream.try_next()).await;
    assert_refused(end, Code::Unavailable, "server stopped");
    // Requests that had arrived are still answered.
    wait::until("requests to be refused", async || {
        member.kv().range(get("k")).await.is_err()
    })
    .await;
    assert_eq!(member.exit().await.code.unwrap_or(0), 0);
}
