//! Leases expire, quotas are enforced, alarms are disarmed.

mod common;

use std::time::Duration;

use common::{Living, NOBODY, member, until};
use taffrail_member::{LeaseError, WriteError};
use taffrail_proto::etcdserverpb::alarm_request::AlarmAction;
use taffrail_proto::etcdserverpb::{
    AlarmRequest, AlarmType, LeaseGrantRequest, LeaseRevokeRequest, PutRequest, RangeRequest,
};
use tokio::time::Instant;

async fn count(m: &Living, key: &'static str) -> i64 {
    let range = RangeRequest::new(key, "");
    m.member.range(&NOBODY, range).await.expect("range").count
}

async fn attach(m: &Living, key: &'static str, lease: i64) {
    let put = PutRequest {
        lease,
        ..PutRequest::new(key, "")
    };
    m.member.put(&NOBODY, put).await.expect("put");
}

#[tokio::test]
async fn a_lease_expires_with_its_keys_and_not_too_early() {
    let m = member(|_| {}).await;
    let started = Instant::now();
    let grant = LeaseGrantRequest { ttl: 1, id: 0 };
    let grant = m.member.grant(&NOBODY, grant).await.expect("granted");
    attach(&m, "k", grant.id).await;
    let left = m.member.time_to_live(&NOBODY, grant.id, true).await;
    assert_eq!(left.expect("there").keys, ["k"]);
    until(async || count(&m, "k").await == 0).await;
    assert!(started.elapsed() >= Duration::from_secs(1));
    let left = m.member.time_to_live(&NOBODY, grant.id, false).await;
    assert_eq!(left.expect("answered").remaining_s, -1);
    assert_eq!(m.member.keep_alive(&NOBODY, grant.id).await.expect("answered"), 0);
}

#[tokio::test]
async fn wrong_ids_and_ttls_have_their_errors() {
    let m = member(|_| {}).await;
    let grant = |ttl, id| m.member.grant(&NOBODY, LeaseGrantRequest { ttl, id });
    assert!(matches!(grant(9_000_000_001, 0).await, Err(LeaseError::TtlTooLarge(_))));
    assert_eq!(grant(-5, 3).await.expect("raised to the minimum").ttl, 1);
    assert!(matches!(
        grant(10, 3).await,
        Err(LeaseError::Write(WriteError::Refused(_)))
    ));
    assert!(m.member.revoke(&NOBODY, LeaseRevokeRequest { id: 4 }).await.is_err());
    m.member
        .revoke(&NOBODY, LeaseRevokeRequest { id: 3 })
        .await
        .expect("revoked");
}

#[tokio::test]
async fn the_quota_rejects_writes_until_space_is_free_again() {
    let m = member(|config| config.quota_bytes = Some(20_000)).await;
    let put = || PutRequest::new("k", vec![0; 1_000]);
    let refused = loop {
        if let Err(error) = m.member.put(&NOBODY, put()).await {
            break error;
        }
    };
    assert!(matches!(refused, WriteError::NoSpace));
    assert_eq!(m.member.status().alarms.len(), 1);
    let revision = m.member.view().revision();
    m.compact(revision).await;
    until(async || m.member.status().alarms.is_empty()).await;
    m.member.put(&NOBODY, put()).await.expect("there is room again");
}

#[tokio::test(start_paused = true)]
async fn an_alarm_stays_active_until_space_is_freed() {
    let m = member(|config| config.quota_bytes = Some(20_000)).await;
    let large = PutRequest::new("k", vec![0; 30_000]);
    assert!(matches!(m.member.put(&NOBODY, large).await, Err(WriteError::NoSpace)));
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert_eq!(
        m.member.status().alarms.len(),
        1,
        "nearly all is free, but it was so before"
    );
}

#[tokio::test]
#[ignore = "slow"]
async fn every_alarm_lasts_long_enough_to_be_noticed() {
    let m = member(|_| {}).await;
    for _ in 0..2 {
        let alarm = AlarmRequest {
            action: AlarmAction::Activate as i32,
            member_id: m.member.id(),
            alarm: AlarmType::Nospace as i32,
        };
        m.member.alarm(&NOBODY, alarm).await.expect("raised");
        let raised = Instant::now();
        until(async || m.member.status().alarms.is_empty()).await;
        assert!(raised.elapsed() >= Duration::from_secs(4), "{:?}", raised.elapsed());
    }
}

#[tokio::test]
async fn a_request_too_large_is_not_proposed() {
    let m = member(|config| config.limits.request_bytes_max = 100).await;
    let put = PutRequest::new("k", vec![0; 200]);
    assert!(matches!(
        m.member.put(&NOBODY, put).await,
        Err(WriteError::TooLarge { max: 100, .. })
    ));
    assert_eq!(count(&m, "k").await, 0);
}
