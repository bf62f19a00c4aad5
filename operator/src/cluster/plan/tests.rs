//! Tests the planner: each observed state leads to exactly one step.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod, PodStatus};
use serde_json::json;
use taffrail_crds::{EtcdCluster, EtcdMember, LeavingReason};

use super::{Decision, Phase, Plan, Step, proposals};
use crate::cluster::desired::{DesiredState, desired};
use crate::cluster::observe::{Objects, Observed, ObservedMember};
use crate::cluster::resources::{self, Mounts};
use crate::names::ObjectNames;
use crate::problem::Problem;
use crate::state::context::OperatorSettings;
use taffrail_etcd_client::{Alarm, AlarmKind, DataHash, Downgrade, EtcdError, ListedMember, MemberFacts, MemberList};

const NOW: &str = "2026-01-01T00:10:00Z";

/// An observed cluster of healthy members, which tests modify.
pub(super) struct Fixture {
    pub observed: Observed,
}

fn cluster(replicas: i32) -> EtcdCluster {
    let manifest = json!({
        "apiVersion": "etcd.taffrail.dev/v1alpha1",
        "kind": "EtcdCluster",
        "metadata": {"name": "demo", "namespace": "shop", "uid": "uid-1"},
        "spec": {"replicas": replicas, "tls": {"client": {"mode": "Disabled"}, "peer": {"mode": "Disabled"}}},
        "status": {"clusterId": "c1", "nextSerial": replicas},
    });
    serde_json::from_value(manifest).unwrap()
}

impl Fixture {
    /// A cluster with `existing` members, the first of which leads, and `declared` replicas.
    pub fn of(existing: i64, declared: i32) -> Self {
        let mut cluster = cluster(declared);
        cluster.status.as_mut().unwrap().next_serial = existing;
        let names = ObjectNames::of(&cluster, "cluster.local");
        let objects = Objects::default();
        let now: Timestamp = NOW.parse().unwrap();
        let mut fixture = Self {
            observed: Observed::of(Arc::new(cluster), names, now, objects),
        };
        for serial in 0..existing {
            let record = fixture.record(serial);
            fixture.observed.members.push(ObservedMember {
                data_loss: None,
                record,
                pod: None,
                volume: None,
                facts: Err(EtcdError::Unreachable("no".into())),
            });
        }
        for serial in 0..existing {
            fixture.run(serial as usize);
        }
        fixture.observed.member_list = Ok(fixture.member_list());
        fixture.observed.cluster_version = Some("3.7.0".into());
        fixture
    }

    fn record(&self, serial: i64) -> EtcdMember {
        let name = format!("demo-{serial}");
        let url = format!("http://{}:2380", self.observed.names.member_host(&name));
        let mut record = resources::member(&self.observed.cluster, name, serial, serial == 0, url);
        record.metadata.uid = Some(format!("record-{serial}"));
        record.spec.member_id = Some(format!("{:x}", serial + 1));
        record.spec.volume_uid = Some(format!("volume-{serial}"));
        record
    }

    fn desired(&self) -> DesiredState {
        self.try_desired().unwrap()
    }

    fn try_desired(&self) -> Result<DesiredState, Problem> {
        let settings = OperatorSettings {
            member_image: Some("taffrail:1".into()),
            ..OperatorSettings::default()
        };
        desired(&self.observed, &settings, Mounts::default())
    }

    /// Gives the member a pod, a volume and the status of a healthy voter with the declared configuration.
    fn run(&mut self, at: usize) {
        let desired = self.desired();
        let member = &mut self.observed.members[at];
        let serial = member.record.spec.serial;
        let mut pod = resources::pod(&desired.pods, &member.record);
        pod.metadata.uid = Some(format!("pod-{serial}"));
        pod.metadata
            .labels
            .as_mut()
            .unwrap()
            .insert(taffrail_crds::ROLE.into(), "voter".into());
        pod.status = Some(
            serde_json::from_value(json!({
                "phase": "Running", "podIP": format!("10.0.0.{serial}"),
                "conditions": [{"type": "Ready", "status": "True"}],
            }))
            .unwrap(),
        );
        let mut claim = resources::volume(&self.observed.cluster, &member.record);
        claim.metadata.uid = Some(format!("volume-{serial}"));
        member.pod = Some(pod);
        member.volume = Some(claim);
        member.facts = Ok(MemberFacts {
            member_id: serial as u64 + 1,
            cluster_id: 0xc1,
            leader_id: 1,
            version: "3.7.4".into(),
            ..MemberFacts::default()
        });
    }

    fn member_list(&self) -> MemberList {
        let listed = self.observed.members.iter().map(|member| ListedMember {
            id: member.id().unwrap(),
            name: member.name().to_owned(),
            peer_urls: vec![member.record.spec.peer_url.clone()],
            ..ListedMember::default()
        });
        MemberList {
            cluster_id: 0xc1,
            members: listed.collect(),
        }
    }

    pub fn change(&mut self, change: impl FnOnce(&mut EtcdCluster)) {
        change(Arc::make_mut(&mut self.observed.cluster));
    }

    /// Changes the configuration of all members.
    fn change_option(&mut self) {
        self.change(|cluster| drop(cluster.spec.options.insert("heartbeat-interval".into(), "200".into())));
    }

    /// All members report this leader.
    fn lead(&mut self, id: u64) {
        for member in &mut self.observed.members {
            member.facts.as_mut().unwrap().leader_id = id;
        }
    }

    /// The container of the member crashes, and the member does not answer.
    fn crash(&mut self, at: usize, restarts: i32) {
        let member = &mut self.observed.members[at];
        member.facts = Err(EtcdError::Unreachable("refused".into()));
        let status = pod_status(member);
        status.conditions = None;
        status.container_statuses = Some(vec![
            serde_json::from_value(json!({
                "name": "etcd", "image": "i", "imageID": "i", "ready": false, "restartCount": restarts,
                "state": {"waiting": {"reason": "CrashLoopBackOff"}}, "lastState": {"terminated": {"exitCode": 1}},
            }))
            .unwrap(),
        ]);
    }

    fn away_since(&mut self, at: usize, since: &str) {
        self.crash(at, 1);
        let status = self.observed.members[at].record.status.get_or_insert_default();
        status.failing_since = Some(since.into());
    }

    fn without_quorum(&mut self) {
        self.observed.member_list = Err(EtcdError::NoQuorum("no leader".into()));
        for member in &mut self.observed.members {
            if let Ok(facts) = &mut member.facts {
                facts.leader_id = 0;
            }
            if let Some(status) = member.pod.as_mut().and_then(|pod| pod.status.as_mut()) {
                status.conditions = None;
            }
        }
    }

    pub fn plan(&self) -> Plan {
        let (observed, desired) = (&self.observed, &self.desired());
        Decision::of(observed, desired, proposals(observed, desired), &[], |_| Ok(())).shown
    }

    pub fn step(&self) -> Step {
        self.plan().step
    }
}

fn pod_status(member: &mut ObservedMember) -> &mut PodStatus {
    member.pod.as_mut().unwrap().status.as_mut().unwrap()
}

fn assert_waits(fixture: &Fixture, why: &str) {
    assert!(matches!(fixture.step(), Step::Wait(_)), "{why}");
}

fn leaving(step: Step) -> (String, LeavingReason) {
    match step {
        Step::StartMemberRemoval { member, leaving } => (member, leaving.reason),
        other => panic!("{other:?}"),
    }
}

#[test]
fn cluster_in_desired_state_is_not_changed() {
    for replicas in [1, 3, 5] {
        let plan = Fixture::of(replicas, replicas as i32).plan();
        assert_eq!((plan.step, plan.phase), (Step::Nothing, Phase::Running), "{}", plan.why);
    }
}

#[test]
fn only_the_first_member_bootstraps() {
    let mut fixture = Fixture::of(0, 3);
    let seed = |step| matches!(step, Step::CreateMember { seed: true, .. });
    assert!(
        matches!(fixture.plan().phase, Phase::QuorumLost),
        "with a recorded cluster ID nothing is bootstrapped"
    );
    fixture.change(|cluster| cluster.status.as_mut().unwrap().cluster_id = None);
    assert!(seed(fixture.step()));
    let mut grown = Fixture::of(1, 3);
    assert_eq!(grown.step(), Step::CreateMember { serial: 1, seed: false });
    grown.observed.members[0].volume = None;
    grown.without_quorum();
    assert_waits(
        &grown,
        "the first member lost its volume: the cluster is not bootstrapped again",
    );
}

#[test]
fn member_name_of_an_existing_volume_is_not_reused() {
    let mut fixture = Fixture::of(1, 3);
    fixture.observed.highest_serial_of_volumes = Some(7);
    assert_eq!(fixture.step(), Step::CreateMember { serial: 8, seed: false });
}

#[test]
fn new_member_gets_volume_then_joins_as_learner_then_votes() {
    let mut fixture = Fixture::of(2, 2);
    let fresh = fixture.record(2);
    fixture.change(|cluster| cluster.spec.replicas = 3);
    let mut record = fresh.clone();
    (record.spec.member_id, record.spec.volume_uid) = (None, None);
    fixture.observed.members.push(ObservedMember {
        data_loss: None,
        record,
        pod: None,
        volume: None,
        facts: Err(EtcdError::Unreachable("no pod".into())),
    });
    let name = || "demo-2".to_owned();
    assert_eq!(fixture.step(), Step::CreateVolume { member: name() });
    let mut claim: PersistentVolumeClaim = resources::volume(&fixture.observed.cluster, &fresh);
    claim.metadata.uid = Some("volume-2".into());
    fixture.observed.members[2].volume = Some(claim);
    let uid = "volume-2".to_owned();
    assert_eq!(
        fixture.step(),
        Step::RecordVolume {
            member: name(),
            uid: uid.clone()
        }
    );
    fixture.observed.members[2].record.spec.volume_uid = Some(uid);
    assert_eq!(fixture.step(), Step::AddLearner { member: name() });
    let learner = ListedMember {
        id: 3,
        peer_urls: vec![fresh.spec.peer_url.clone()],
        is_learner: true,
        ..ListedMember::default()
    };
    fixture.observed.member_list.as_mut().unwrap().members.push(learner);
    let Step::RecordMemberId {
        id: 3, initial_cluster, ..
    } = fixture.step()
    else {
        panic!("{:?}", fixture.step());
    };
    assert_eq!(initial_cluster.split(',').count(), 3);
    assert!(initial_cluster.contains("demo-2=http://demo-2.demo-peers.shop.svc.cluster.local:2380"));
    fixture.observed.members[2].record.spec.member_id = Some("3".into());
    assert_eq!(fixture.step(), Step::CreatePod { member: name() });
    fixture.run(2);
    fixture.observed.members[2].facts.as_mut().unwrap().is_learner = true;
    let labels = |fixture: &mut Fixture| fixture.observed.members[2].pod.as_mut().unwrap().metadata.labels.take();
    let without_role = labels(&mut fixture);
    let label = Step::LabelPod {
        pod: name(),
        role: "voter",
    };
    assert_eq!(
        fixture.step(),
        label,
        "the client Service selects it as soon as it is ready"
    );
    fixture.observed.members[2].pod.as_mut().unwrap().metadata.labels = without_role;
    assert_eq!(fixture.step(), Step::PromoteLearner { member: name(), id: 3 });
}

#[test]
fn scaling_down_removes_unhealthy_or_newest_members_first() {
    let fixture = Fixture::of(3, 2);
    assert_eq!(leaving(fixture.step()), ("demo-2".into(), LeavingReason::ScaleIn));
    let mut unhealthy = Fixture::of(3, 2);
    unhealthy.crash(1, 1);
    assert_eq!(leaving(unhealthy.step()).0, "demo-1");
    let mut newest_leads = Fixture::of(3, 2);
    newest_leads.lead(3);
    assert_eq!(leaving(newest_leads.step()).0, "demo-1");
}

fn with_a_leaving_member(reason: LeavingReason) -> Fixture {
    let mut fixture = Fixture::of(3, 2);
    fixture.observed.members[2].record.spec.leaving = Some(taffrail_crds::Leaving {
        reason,
        message: "x".into(),
    });
    fixture
}

#[test]
fn healthy_member_stays_until_the_others_have_been_ready_for_a_while() {
    for (since, waits) in [
        ("00:09:56", true),
        ("00:09:55", false),
        ("00:10:02", true),
        ("03:00:00", false),
    ] {
        let mut fixture = with_a_leaving_member(LeavingReason::ScaleIn);
        let ready = json!([{"type": "Ready", "status": "True", "lastTransitionTime": format!("2026-01-01T{since}Z")}]);
        let pod = fixture.observed.members[1].pod.as_mut().unwrap();
        pod.status.as_mut().unwrap().conditions = serde_json::from_value(ready).unwrap();
        assert_eq!(matches!(fixture.step(), Step::Wait(_)), waits, "{since}");
        assert_eq!(matches!(fixture.step(), Step::RemoveMember { .. }), !waits, "{since}");
    }
}

#[test]
fn removal_that_waits_for_an_evicted_member_does_not_keep_it_from_starting() {
    let mut fixture = with_a_leaving_member(LeavingReason::Lost);
    fixture.crash(2, 1);
    fixture.observed.members[1].pod = None;
    assert_eq!(
        fixture.step(),
        Step::CreatePod {
            member: "demo-1".into()
        }
    );
}

#[test]
fn leadership_is_transferred_before_the_leader_is_removed() {
    let mut fixture = Fixture::of(3, 2);
    let plan = super::repair::start_removal(
        Phase::Scaling,
        &fixture.observed.members[0],
        LeavingReason::ScaleIn,
        "x",
    );
    let Step::StartMemberRemoval { leaving, .. } = plan.step else {
        panic!()
    };
    fixture.observed.members[0].record.spec.leaving = Some(leaving);
    assert!(matches!(fixture.step(), Step::MoveLeader { to: 2, .. }));
    fixture.lead(2);
    assert!(matches!(fixture.step(), Step::RemoveMember { id: 1, .. }));
    fixture.crash(2, 1);
    let keep = Step::CancelMemberRemoval {
        member: "demo-0".into(),
    };
    assert_eq!(fixture.step(), keep, "two members would remain, one of them unhealthy");
    fixture.run(2);
    fixture.observed.member_list.as_mut().unwrap().members.remove(0);
    assert!(matches!(fixture.step(), Step::DeletePod { .. }));
    fixture.observed.members[0].pod = None;
    assert!(
        matches!(fixture.step(), Step::DeleteVolume { .. }),
        "whenScaled is Delete by default"
    );
    fixture.change(|cluster| cluster.spec.storage.retention.when_scaled = taffrail_crds::WhenGone::Retain);
    assert!(matches!(fixture.step(), Step::RetainVolume { .. }));
    fixture.observed.members[0].volume = None;
    assert!(matches!(fixture.step(), Step::DeleteMember { .. }));
}

#[test]
fn missing_pod_is_recreated_and_finished_pod_deleted() {
    let mut fixture = Fixture::of(3, 3);
    fixture.crash(1, 0);
    pod_status(&mut fixture.observed.members[1]).phase = Some("Failed".into());
    assert!(matches!(fixture.step(), Step::DeletePod { pod, .. } if pod == "demo-1"));
    fixture.observed.members[1].pod = None;
    assert_eq!(
        fixture.step(),
        Step::CreatePod {
            member: "demo-1".into()
        }
    );
}

#[test]
fn member_without_volume_is_replaced_if_the_others_have_quorum() {
    let mut fixture = Fixture::of(3, 3);
    fixture.observed.members[2].volume = None;
    fixture.crash(2, 0);
    assert_eq!(leaving(fixture.step()), ("demo-2".into(), LeavingReason::DataLost));
    fixture.crash(1, 0);
    assert!(
        !matches!(fixture.step(), Step::StartMemberRemoval { .. }),
        "one of three is no quorum"
    );
}

#[test]
fn crashing_member_is_replaced_unless_a_change_is_the_cause() {
    let mut fixture = Fixture::of(3, 3);
    fixture.crash(2, 5);
    assert_eq!(leaving(fixture.step()), ("demo-2".into(), LeavingReason::DataLost));
    // An invalid option: the first updated member crashes, the others still run with the old configuration.
    let mut rolled = Fixture::of(3, 3);
    rolled.change(|cluster| {
        cluster.spec.options.insert("nonsense".into(), "1".into());
    });
    rolled.run(1);
    rolled.crash(1, 9);
    let plan = rolled.plan();
    assert!(
        matches!(&plan.step, Step::DeletePod { pod, .. } if pod == "demo-1") && !plan.is_restart(),
        "{plan:?}"
    );
    // The option is removed: the crashing member is updated immediately.
    rolled.change(|cluster| cluster.spec.options.clear());
    assert!(matches!(rolled.step(), Step::DeletePod { pod, .. } if pod == "demo-1"));
}

#[test]
fn unavailable_member_is_replaced_only_after_the_timeout() {
    let mut fixture = Fixture::of(3, 3);
    fixture.away_since(1, "2026-01-01T00:06:00Z");
    assert_eq!(fixture.step(), Step::Nothing);
    fixture.away_since(1, "2026-01-01T00:05:00Z");
    assert_eq!(leaving(fixture.step()), ("demo-1".into(), LeavingReason::Lost));
    fixture.change(|cluster| cluster.spec.repair.replace_after_seconds = 0);
    assert_eq!(fixture.step(), Step::Nothing, "0 is never");
}

#[test]
fn a_cluster_that_was_taken_over_keeps_refusing_writes() {
    let mut fixture = Fixture::of(3, 3);
    for member_id in [
        u64::from_be_bytes(*b"taffrail"),
        u64::from_be_bytes(*b"taffr\xc1\x02\x03"),
    ] {
        fixture.observed.alarms = vec![Alarm {
            member_id,
            kind: AlarmKind::Corrupt,
        }];
        let plan = fixture.plan();
        assert!(matches!(plan.step, Step::Wait(_)), "{plan:?}");
        assert!(plan.why.contains("taken over"), "{plan:?}");
    }
}

#[test]
fn corrupt_member_is_replaced_before_its_alarm_is_cleared() {
    let mut fixture = Fixture::of(3, 3);
    let alarm = Alarm {
        member_id: 2,
        kind: AlarmKind::Corrupt,
    };
    fixture.observed.alarms = vec![alarm];
    // With a CORRUPT alarm no member is ready.
    for member in &mut fixture.observed.members {
        member.facts.as_mut().unwrap().errors = vec!["memberID:2 alarm:CORRUPT ".into()];
        let status = pod_status(member);
        status.conditions.as_mut().unwrap()[0].status = "False".into();
    }
    assert_eq!(leaving(fixture.step()), ("demo-1".into(), LeavingReason::Corrupt));
    fixture.observed.members.remove(1);
    fixture.observed.member_list = Ok(fixture.member_list());
    assert_eq!(fixture.step(), Step::DisarmAlarm(alarm));
}

#[test]
fn unknown_member_is_removed_from_the_member_list() {
    let mut fixture = Fixture::of(3, 3);
    let phantom = ListedMember {
        id: 99,
        peer_urls: vec!["http://elsewhere:2380".into()],
        ..ListedMember::default()
    };
    fixture.observed.member_list.as_mut().unwrap().members.push(phantom);
    assert!(matches!(fixture.step(), Step::RemoveMember { id: 99, .. }));
    fixture.crash(2, 1);
    assert!(matches!(fixture.step(), Step::Wait(_)) || matches!(fixture.step(), Step::RemoveMember { .. }));
}

#[test]
fn unowned_pod_with_member_labels_is_ignored() {
    let mut fixture = Fixture::of(3, 3);
    let mut copy = fixture.observed.members[0].pod.clone().unwrap();
    copy.metadata.name = Some("demo-0-copy".into());
    fixture.observed.strays = vec![copy];
    assert!(matches!(fixture.step(), Step::ReleasePod { pod } if pod == "demo-0-copy"));
    fixture.observed.strays[0].metadata.deletion_timestamp = serde_json::from_value(json!(NOW)).unwrap();
    assert_eq!(fixture.step(), Step::Nothing);
}

#[test]
fn deleted_member_objects_are_recreated_from_volumes() {
    let mut fixture = Fixture::of(3, 3);
    let gone = fixture.observed.members.remove(2);
    fixture.observed.orphans = vec![gone.volume.unwrap()];
    assert!(matches!(fixture.step(), Step::RecreateMember { member, .. } if member == "demo-2"));
}

#[test]
fn rolling_update_restarts_the_leader_last() {
    let mut fixture = Fixture::of(3, 3);
    fixture.change_option();
    for expected in ["demo-1", "demo-2"] {
        assert!(matches!(fixture.step(), Step::DeletePod { pod, .. } if pod == expected));
        let at = if expected == "demo-1" { 1 } else { 2 };
        fixture.observed.members[at].facts = Err(EtcdError::Unreachable("starting".into()));
        fixture.observed.members[at].pod = None;
        assert!(matches!(fixture.step(), Step::CreatePod { member } if member == expected));
        fixture.run(at);
        fixture.observed.members[at].facts.as_mut().unwrap().leader_id = 0;
        assert_waits(&fixture, "the next waits until this one is healthy");
        fixture.run(at);
    }
    assert!(matches!(fixture.step(), Step::MoveLeader { .. }));
    fixture.lead(2);
    assert!(matches!(fixture.step(), Step::DeletePod { pod, .. } if pod == "demo-0"));
    fixture.run(0);
    fixture.observed.members[0].facts.as_mut().unwrap().leader_id = 2;
    assert_eq!(fixture.step(), Step::Nothing);
}

#[test]
fn single_member_is_restarted_in_place() {
    let mut fixture = Fixture::of(1, 1);
    fixture.change_option();
    assert!(matches!(fixture.step(), Step::DeletePod { .. }));
}

#[test]
fn unhealthy_member_blocks_a_rolling_update_unless_forced() {
    let mut fixture = Fixture::of(3, 3);
    fixture.change_option();
    fixture.crash(2, 1);
    assert!(matches!(fixture.step(), Step::Wait(_)));
    fixture.change(|cluster| cluster.spec.repair.at_target_version = true);
    assert!(matches!(fixture.step(), Step::DeletePod { pod, .. } if pod == "demo-2"));
}

#[test]
fn upgrades_are_one_minor_at_a_time_and_downgrades_are_announced() {
    let versioned = |version: &str| {
        let mut fixture = Fixture::of(3, 3);
        fixture.change(|cluster| {
            cluster.spec.version = version.into();
            cluster.spec.image = Some(format!("etcd:{version}"));
        });
        fixture
    };
    assert!(matches!(versioned("3.8.0").step(), Step::DeletePod { .. }));
    for refused in ["3.9.0", "3.5.0", "4.0.0"] {
        let plan = versioned(refused).plan();
        assert_eq!(plan.phase, Phase::Invalid, "{refused}: {plan:?}");
    }
    let mut down = versioned("3.6.0");
    let expected_step = Step::Downgrade {
        action: Downgrade::Enable,
        version: "3.6.0".into(),
    };
    assert_eq!(down.step(), expected_step);
    down.observed.cluster_version = Some("3.6.0".into());
    assert!(matches!(down.step(), Step::DeletePod { .. }));
}

#[test]
fn default_image_supports_only_the_versions_of_its_release() {
    let mut fixture = Fixture::of(3, 3);
    for (version, is_supported) in [("3.5.30", false), ("3.6.0", true), ("3.7.9", true), ("3.8.0", false)] {
        fixture.change(|cluster| cluster.spec.version = version.into());
        let problem = fixture.try_desired().err();
        assert_eq!(
            problem.map(|problem| problem.reason),
            (!is_supported).then_some("UnsupportedVersion")
        );
    }
}

#[test]
fn missing_member_image_is_a_problem_unless_the_spec_names_one() {
    let mut fixture = Fixture::of(3, 3);
    let desired = |fixture: &Fixture| desired(&fixture.observed, &OperatorSettings::default(), Mounts::default());
    assert_eq!(desired(&fixture).err().unwrap().reason, "NoMemberImage");
    fixture.change(|cluster| cluster.spec.image = Some("etcd:3.7.4".into()));
    assert!(desired(&fixture).is_ok());
}

#[test]
fn new_storage_class_adds_a_member_before_removing_one() {
    let mut fixture = Fixture::of(3, 3);
    fixture.change(|cluster| cluster.spec.storage.class_name = Some("fast".into()));
    assert_eq!(fixture.step(), Step::CreateMember { serial: 3, seed: false });
    let mut fourth = fixture.record(3);
    fourth.spec.class_name = Some("fast".into());
    fixture.observed.members.push(ObservedMember {
        data_loss: None,
        record: fourth,
        pod: None,
        volume: None,
        facts: Err(EtcdError::Unreachable("no".into())),
    });
    fixture.run(3);
    fixture.observed.member_list = Ok(fixture.member_list());
    let (member, reason) = leaving(fixture.step());
    assert_eq!(reason, LeavingReason::Replaced);
    assert_ne!(member, "demo-3");
    assert_ne!(member, "demo-0", "the leader is restarted last");
}

#[test]
fn volumes_are_expanded_but_never_shrunk() {
    let mut fixture = Fixture::of(3, 3);
    fixture.change(|cluster| cluster.spec.storage.size = "16Gi".into());
    assert!(matches!(fixture.step(), Step::ExpandVolume { size, .. } if size == "16Gi"));
    fixture.change(|cluster| cluster.spec.storage.size = "1Gi".into());
    assert_eq!(fixture.step(), Step::Nothing);
}

#[test]
fn zero_replicas_stop_all_members_and_keep_their_data() {
    let mut fixture = Fixture::of(3, 0);
    for expected in ["demo-1", "demo-2", "demo-0"] {
        let Step::DeletePod { pod, .. } = fixture.step() else {
            panic!("{:?}", fixture.step())
        };
        assert_eq!(pod, expected);
        let member = fixture
            .observed
            .members
            .iter_mut()
            .find(|member| member.name() == pod)
            .unwrap();
        (member.pod, member.facts) = (None, Err(EtcdError::Unreachable("asleep".into())));
    }
    fixture.without_quorum();
    let plan = fixture.plan();
    assert_eq!((plan.step, plan.phase), (Step::Nothing, Phase::Hibernated));
    fixture.change(|cluster| cluster.spec.replicas = 3);
    assert!(matches!(fixture.step(), Step::CreatePod { .. }));
}

#[test]
fn nothing_is_done_while_paused() {
    let mut fixture = Fixture::of(3, 5);
    fixture.change(|cluster| cluster.spec.paused = true);
    assert_eq!(fixture.step(), Step::Nothing);
}

#[test]
fn lost_quorum_is_recovered_only_on_request() {
    let mut fixture = Fixture::of(3, 3);
    for at in [1, 2] {
        fixture.observed.members[at].volume = None;
        fixture.crash(at, 0);
    }
    fixture.without_quorum();
    assert!(matches!(
        fixture.plan(),
        Plan {
            step: Step::Wait(_),
            phase: Phase::QuorumLost,
            ..
        }
    ));
    let annotate = |cluster: &mut EtcdCluster, pairs: &[(&str, &str)]| {
        let pairs = pairs.iter().map(|(key, value)| (key.to_string(), value.to_string()));
        cluster.metadata.annotations = Some(pairs.collect::<BTreeMap<_, _>>());
    };
    let consent = [
        (taffrail_crds::RECOVER_FROM, "demo-0"),
        (taffrail_crds::ACCEPT_DATA_LOSS, "demo"),
    ];
    fixture.change(|cluster| annotate(cluster, &consent));
    assert_waits(&fixture, "the status does not report a lost quorum yet");
    let lost = json!([{"type": "QuorumLost", "status": "True", "reason": "r", "message": "m",
                       "lastTransitionTime": NOW}]);
    fixture.change(|cluster| cluster.status.as_mut().unwrap().conditions = serde_json::from_value(lost).unwrap());
    assert!(matches!(fixture.step(), Step::RecoverQuorum(Some(recovery)) if recovery.survivor == "demo-0"));
    fixture.change(|cluster| annotate(cluster, &consent[..1]));
    assert_waits(&fixture, "the loss was not accepted");
    fixture.change(|cluster| cluster.spec.quorum_recovery = taffrail_crds::QuorumRecovery::Automatic);
    assert!(matches!(fixture.step(), Step::RecoverQuorum(Some(recovery)) if recovery.survivor == "demo-0"));
    fixture.change(|cluster| cluster.spec.quorum_recovery = taffrail_crds::QuorumRecovery::Disabled);
    assert!(matches!(fixture.step(), Step::Wait(_)));
}

#[test]
fn unneeded_recovery_request_is_removed() {
    let mut fixture = Fixture::of(3, 3);
    let request = BTreeMap::from([(taffrail_crds::RECOVER_FROM.to_owned(), "demo-0".to_owned())]);
    fixture.change(|cluster| cluster.metadata.annotations = Some(request));
    assert_eq!(fixture.step(), Step::RecoverQuorum(None));
}

#[test]
fn quorum_with_existing_volumes_is_not_recovered_by_force() {
    let mut fixture = Fixture::of(3, 3);
    fixture.change(|cluster| cluster.spec.quorum_recovery = taffrail_crds::QuorumRecovery::Automatic);
    for at in [1, 2] {
        fixture.crash(at, 9);
    }
    fixture.without_quorum();
    assert_waits(&fixture, "the volumes still exist");
}

#[test]
fn only_the_first_start_waits_for_certificates() {
    let mut fixture = Fixture::of(1, 1);
    fixture.observed.members[0].pod = None::<Pod>;
    fixture.observed.blocked_pods = Some(crate::problem::Problem::new("SecretMissing", "no Secret"));
    assert!(matches!(fixture.step(), Step::CreatePod { .. }));
    fixture.observed.members[0].record.spec.member_id = None;
    fixture.observed.members[0].facts = Err(EtcdError::Unreachable("the member never ran".into()));
    fixture.without_quorum();
    fixture.change(|cluster| cluster.status.as_mut().unwrap().cluster_id = None);
    assert_eq!(fixture.plan().phase, Phase::Invalid);
}

#[test]
fn starting_member_is_not_treated_as_unhealthy() {
    let mut fixture = Fixture::of(4, 3);
    fixture.change(|cluster| cluster.spec.storage.class_name = Some("fast".into()));
    fixture.observed.members[3].record.spec.class_name = Some("fast".into());
    fixture.crash(3, 0);
    assert!(matches!(fixture.step(), Step::Wait(_)), "{:?}", fixture.plan());
    fixture.run(3);
    assert_eq!(leaving(fixture.step()).1, LeavingReason::Replaced);
}

/// demo-2 is in the member list as a learner but does not start.
fn with_a_learner_that_does_not_start(declared: i32) -> Fixture {
    let mut fixture = Fixture::of(3, declared);
    fixture.observed.member_list.as_mut().unwrap().members[2].is_learner = true;
    fixture.crash(2, 0);
    fixture.observed.members[2].record.status.get_or_insert_default().role = Some("learner".into());
    fixture
}

#[test]
fn failing_learner_does_not_block_its_fix() {
    let mut fixture = with_a_learner_that_does_not_start(3);
    assert!(matches!(fixture.step(), Step::Wait(_)));
    fixture.change(|cluster| cluster.spec.image = Some("one-that-is-there:1".into()));
    assert_waits(&fixture, "the proven pod gets time to start");
    fixture.away_since(2, "2026-01-01T00:08:00Z");
    assert!(matches!(fixture.step(), Step::DeletePod { pod, .. } if pod == "demo-2"));
    let mut undone = with_a_learner_that_does_not_start(2);
    assert_eq!(leaving(undone.step()), ("demo-2".into(), LeavingReason::ScaleIn));
    undone.change(|cluster| cluster.spec.replicas = 3);
    undone.away_since(2, "2026-01-01T00:01:00Z");
    assert_eq!(leaving(undone.step()), ("demo-2".into(), LeavingReason::Stuck));
}

#[test]
fn pod_stuck_on_a_lost_node_is_not_awaited_forever() {
    let mut fixture = Fixture::of(3, 3);
    let leaving = taffrail_crds::Leaving {
        reason: LeavingReason::DataLost,
        message: "x".into(),
    };
    fixture.observed.members[2].record.spec.leaving = Some(leaving);
    fixture.observed.member_list.as_mut().unwrap().members.pop();
    let mut deleted_at = |time: &str| {
        let pod = fixture.observed.members[2].pod.as_mut().unwrap();
        pod.metadata.deletion_timestamp = Some(serde_json::from_value(json!(time)).unwrap());
        fixture.step()
    };
    assert!(matches!(deleted_at("2026-01-01T00:09:30Z"), Step::Wait(_)));
    assert!(matches!(deleted_at("2026-01-01T00:08:00Z"), Step::RetireVolume { .. }));
}

/// The operator reaches no member, although the kubelets report all pods as ready.
fn cut_off() -> Fixture {
    let mut fixture = Fixture::of(3, 3);
    fixture.observed.member_list = Err(EtcdError::Unreachable("no member answers".into()));
    for member in &mut fixture.observed.members {
        member.facts = Err(EtcdError::TimedOut(5));
    }
    fixture
}

#[test]
fn disconnected_operator_restarts_no_member() {
    let mut fixture = cut_off();
    fixture.change_option();
    let plan = fixture.plan();
    assert!(
        matches!(plan.step, Step::Wait(_)) && plan.phase == Phase::Unreachable && plan.why.contains("NetworkPolicy"),
        "{plan:?}"
    );
    // If no member is ready, there is no quorum, and the declared change may be the fix. Members are still updated one
    // at a time.
    for member in &mut fixture.observed.members {
        let status = pod_status(member);
        status.conditions = None;
        member.record.status.get_or_insert_default().failing_since = Some("2026-01-01T00:05:00Z".into());
    }
    assert!(matches!(fixture.step(), Step::DeletePod { pod, .. } if pod == "demo-0"));
    let running = json!([{"name": "etcd", "image": "i", "imageID": "i", "ready": false, "restartCount": 0,
                          "state": {"running": {}}}]);
    let fresh = fixture.observed.members[0].pod.as_mut().unwrap();
    fresh.metadata.creation_timestamp = Some(serde_json::from_value(json!("2026-01-01T00:09:30Z")).unwrap());
    fresh.status.as_mut().unwrap().container_statuses = Some(serde_json::from_value(running).unwrap());
    assert!(matches!(fixture.step(), Step::Wait(_)), "{:?}", fixture.plan());
}

#[test]
fn member_seen_by_kubelet_or_peers_is_not_replaced() {
    let mut fixture = Fixture::of(3, 3);
    fixture.observed.members[1].facts = Err(EtcdError::TimedOut(5));
    let status = fixture.observed.members[1].record.status.get_or_insert_default();
    status.failing_since = Some("2026-01-01T00:01:00Z".into());
    assert_eq!(fixture.step(), Step::Nothing, "ready");
    pod_status(&mut fixture.observed.members[1]).conditions = None;
    fixture.observed.connected_peers = [2].into();
    assert_eq!(fixture.step(), Step::Nothing, "connected");
    fixture.observed.connected_peers.clear();
    fixture.observed.watched_since = "2026-01-01T00:08:00Z".parse().unwrap();
    assert_eq!(
        fixture.step(),
        Step::Nothing,
        "the operator has not observed the failure for long enough"
    );
    fixture.observed.watched_since = Timestamp::MIN;
    assert_eq!(leaving(fixture.step()).1, LeavingReason::Lost);
}

#[test]
fn members_with_deleted_claims_are_replaced_before_removal() {
    let mut fixture = Fixture::of(3, 3);
    for member in &mut fixture.observed.members {
        let claim = member.volume.as_mut().unwrap();
        claim.metadata.deletion_timestamp = Some(serde_json::from_value(json!(NOW)).unwrap());
    }
    assert_eq!(fixture.step(), Step::CreateMember { serial: 3, seed: false });
    fixture.change_option();
    assert_eq!(
        fixture.step(),
        Step::CreateMember { serial: 3, seed: false },
        "a restart would lose the data"
    );
    fixture.change(|cluster| cluster.spec.replicas = 0);
    assert_waits(&fixture, "hibernation would lose the data as well");
}

#[test]
fn corrupt_alarm_without_a_member_is_cleared_once_data_are_equal() {
    let mut fixture = Fixture::of(3, 3);
    let alarm = Alarm {
        member_id: 0,
        kind: AlarmKind::Corrupt,
    };
    fixture.observed.alarms = vec![alarm];
    let hash = |hash| DataHash {
        hash,
        compact_revision: 1,
    };
    fixture.observed.data_hashes = [(1, hash(7)), (2, hash(8))].into();
    assert_waits(&fixture, "the hash of one member is unknown");
    fixture.observed.data_hashes.insert(3, hash(7));
    assert_eq!(leaving(fixture.step()), ("demo-1".into(), LeavingReason::Corrupt));
    fixture.observed.data_hashes.insert(3, hash(9));
    assert_waits(&fixture, "three opinions");
    let doubted = [(taffrail_crds::REPLACE.to_owned(), "corrupt".to_owned())];
    fixture.observed.members[2].record.metadata.annotations = Some(doubted.into());
    assert_eq!(leaving(fixture.step()).0, "demo-2", "a person decides");
    fixture.observed.members[2].record.metadata.annotations = None;
    fixture.observed.data_hashes = [(1, hash(7)), (2, hash(7)), (3, hash(7))].into();
    assert_eq!(fixture.step(), Step::DisarmAlarm(alarm));
}

#[test]
fn restarts_for_operator_upgrades_wait_for_window_or_approval() {
    let mut fixture = Fixture::of(3, 3);
    let generations = |fixture: &mut Fixture, generation_of: &str| {
        fixture.change(|cluster| cluster.metadata.generation = Some(4));
        for member in &mut fixture.observed.members {
            let annotations = member.pod.as_mut().unwrap().metadata.annotations.as_mut().unwrap();
            annotations.insert(taffrail_crds::GENERATION.into(), generation_of.into());
            annotations.insert(taffrail_crds::POD_HASH.into(), "of another release".into());
        }
    };
    generations(&mut fixture, "4");
    assert!(
        matches!(fixture.step(), Step::DeletePod { .. }),
        "no update window is set"
    );
    let updates = |fixture: &mut Fixture, updates: serde_json::Value| {
        fixture.change(|cluster| cluster.spec.updates = serde_json::from_value(updates).unwrap());
    };
    updates(&mut fixture, json!({"confirmedRelease": "0.0.1"}));
    let plan = fixture.plan();
    assert!(
        plan.step == Step::Nothing && plan.why.contains("confirmedRelease"),
        "{plan:?}"
    );
    updates(&mut fixture, json!({"confirmedRelease": env!("CARGO_PKG_VERSION")}));
    assert!(matches!(fixture.step(), Step::DeletePod { .. }));
    // The current time is 00:10.
    for (schedule, is_open) in [("0 0 * * *", true), ("0 12 * * *", false)] {
        updates(
            &mut fixture,
            json!({"window": {"schedule": schedule, "durationMinutes": 60}}),
        );
        assert_eq!(matches!(fixture.step(), Step::DeletePod { .. }), is_open, "{schedule}");
    }
    fixture.change(|cluster| cluster.spec.replicas = 4);
    assert!(
        matches!(fixture.step(), Step::CreateMember { .. }),
        "only restarts wait for the window"
    );
    fixture.change(|cluster| cluster.spec.replicas = 3);
    generations(&mut fixture, "3");
    assert!(matches!(fixture.step(), Step::DeletePod { .. }), "the spec has changed");
}

#[test]
fn a_copy_that_fails_is_explained_and_an_evicted_one_starts_again() {
    let mut fixture = Fixture::of(3, 3);
    let recovery = json!({"survivor": "demo-0", "phase": "KeepingAside", "started": "2026-01-01T00:00:00Z"});
    fixture
        .change(|cluster| cluster.status.get_or_insert_default().recovery = serde_json::from_value(recovery).unwrap());
    let mut with = |status| {
        let pod = json!({"metadata": {"uid": "u"}, "spec": {"containers": [], "restartPolicy": "OnFailure"}, "status": status});
        fixture.observed.copy_pod = serde_json::from_value(pod).unwrap();
        fixture.plan()
    };
    let crashing = json!({"name": "copy", "restartCount": 2, "state": {"waiting": {"reason": "CrashLoopBackOff"}},
                          "lastState": {"terminated": {"exitCode": 1, "message": "No space left on device"}}});
    let plan = with(json!({"phase": "Running", "containerStatuses": [crashing]}));
    assert!(
        matches!(plan.step, Step::CopyVolume { .. }) && plan.why.contains("StorageFull"),
        "{plan:?}"
    );
    let plan = with(json!({"phase": "Failed", "reason": "Evicted", "message": "low on memory"}));
    assert!(
        matches!(plan.step, Step::DeletePod { .. }) && plan.why.contains("low on memory"),
        "{plan:?}"
    );
}

#[test]
fn canary_is_not_replaced_while_its_failed_pod_terminates() {
    let mut fixture = Fixture::of(3, 3);
    fixture.change_option();
    fixture.run(1);
    fixture.away_since(1, "2026-01-01T00:01:00Z");
    assert!(matches!(fixture.step(), Step::DeletePod { .. }));
    let mut due_at = |time: &str| {
        let pod = fixture.observed.members[1].pod.as_mut().unwrap();
        pod.metadata.deletion_timestamp = serde_json::from_value(json!(time)).unwrap();
        fixture.step()
    };
    assert!(matches!(due_at(NOW), Step::Wait(_)));
    assert_eq!(
        leaving(due_at("2026-01-01T00:08:00Z")).1,
        LeavingReason::Lost,
        "its node is lost"
    );
}

#[test]
fn high_water_mark_from_before_a_rollback_proves_no_loss() {
    for (rolled_back, is_loss) in [("2026-01-01T00:01:00Z", true), ("2026-01-01T00:03:00Z", false)] {
        let mut fixture = Fixture::of(1, 1);
        let mark = json!({"term": 1, "index": 9, "revision": 9, "image": "", "observedAt": "2026-01-01T00:02:00Z"});
        let rollback = json!({"phase": "Done", "to": "a", "startedAt": rolled_back});
        let status = json!({"clusterId": "c1", "highWaterMark": mark, "rollBack": rollback});
        fixture.change(|cluster| cluster.status = serde_json::from_value(status).unwrap());
        let loss = crate::cluster::safety::trust::regression(&fixture.observed, &fixture.observed.members[0]);
        assert_eq!(loss.is_some(), is_loss);
    }
}

#[test]
fn rollback_that_ran_with_a_leftover_token_does_not_run_again_without_it() {
    for (backup, is_new) in [("a", false), ("b", true)] {
        let mut fixture = Fixture::of(1, 1);
        let request = json!({taffrail_crds::ROLL_BACK_TO: backup, taffrail_crds::ACCEPT_DATA_LOSS: "demo"});
        fixture.change(|cluster| {
            cluster.metadata.annotations = serde_json::from_value(request).unwrap();
            cluster.status.as_mut().unwrap().handled_requests = vec!["roll back to a by 566".into()];
        });
        assert_eq!(fixture.observed.new_roll_back_request().is_some(), is_new);
    }
}
