use super::*;
use crate::testing::ApiServer;

const PATH: &str = "/apis/coordination.k8s.io/v1/namespaces/ns/leases/l";

fn timings() -> LeaseTimings {
    LeaseTimings {
        lease: Duration::from_millis(300),
        renew: Duration::from_millis(200),
        retry: Duration::from_millis(20),
        attempt: Duration::from_millis(20),
    }
}

fn candidate(api_server: &ApiServer, identity: &str) -> Candidate {
    Candidate::new(api_server.client("ns"), "ns", "l", identity.into(), timings())
}

fn held_by(api_server: &ApiServer) -> String {
    api_server.object(PATH).unwrap()["spec"]["holderIdentity"]
        .as_str()
        .unwrap()
        .into()
}

#[tokio::test]
async fn only_one_operator_holds_the_lease() {
    let api_server = ApiServer::default();
    let (mut a, mut b) = (candidate(&api_server, "a"), candidate(&api_server, "b"));
    assert!(a.try_acquire().await.unwrap());
    for _ in 0..3 {
        assert!(!b.try_acquire().await.unwrap());
        assert!(a.try_acquire().await.unwrap());
    }
    assert_eq!(held_by(&api_server), "a");
}

#[tokio::test]
async fn released_lease_is_acquired_immediately() {
    let api_server = ApiServer::default();
    let (mut a, mut b) = (candidate(&api_server, "a"), candidate(&api_server, "b"));
    a.acquire().await;
    a.release().await;
    assert!(b.try_acquire().await.unwrap());
    a.release().await;
    assert_eq!(held_by(&api_server), "b", "only the holder can release the Lease");
    let spec = &api_server.object(PATH).unwrap()["spec"];
    assert_eq!(spec["leaseTransitions"], 3);
}

#[test]
fn lease_expiry_uses_the_local_clock() {
    let rt = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    let _in = rt.enter();
    let mut b = candidate(&ApiServer::default(), "b");
    let lease = |version: &str| Lease {
        metadata: ObjectMeta {
            resource_version: Some(version.into()),
            ..ObjectMeta::default()
        },
        spec: Some(LeaseSpec {
            holder_identity: Some("a".into()),
            lease_duration_seconds: Some(15),
            renew_time: Some(MicroTime("2001-01-01T00:00:00Z".parse().unwrap())),
            ..LeaseSpec::default()
        }),
    };
    let start = Instant::now();
    let after = |seconds: u64| start + Duration::from_secs(seconds);
    assert_eq!(
        b.decide(&lease("1"), after(0)),
        LeaseAction::Wait,
        "an old timestamp may come from a different clock"
    );
    assert_eq!(b.decide(&lease("1"), after(14)), LeaseAction::Wait);
    assert_eq!(
        b.decide(&lease("2"), after(15)),
        LeaseAction::Wait,
        "the Lease was renewed"
    );
    assert_eq!(b.decide(&lease("2"), after(29)), LeaseAction::Wait);
    assert_eq!(b.decide(&lease("2"), after(30)), LeaseAction::Take);
}

#[tokio::test]
async fn leader_stops_before_its_lease_expires() {
    let api_server = ApiServer::default();
    let mut a = candidate(&api_server, "a");
    a.acquire().await;
    api_server.fail_after(Some(0));
    let began = Instant::now();
    a.hold().await;
    assert!(began.elapsed() < timings().lease, "{:?}", began.elapsed());
}

#[tokio::test]
async fn replaced_leader_stops_immediately() {
    let api_server = ApiServer::default();
    let (mut a, mut b) = (candidate(&api_server, "a"), candidate(&api_server, "b"));
    a.acquire().await;
    a.release().await;
    b.acquire().await;
    tokio::time::timeout(Duration::from_millis(150), a.hold())
        .await
        .unwrap();
}
