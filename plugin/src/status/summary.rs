//! Summary of a cluster. Its fields are the output of `-o json`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt;
use serde::Serialize;
use taffrail_crds::{
    BackupSummary, CertificateStatus, ConditionType, EtcdBackupSchedule, EtcdCluster, EtcdClusterStatus, ExternalEtcd,
    MemberSummary, Recoverable, RestorePhase, RollBackPhase, is_true,
};

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ClusterSummary {
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub external: bool,
    pub name: String,
    pub namespace: String,
    pub phase: String,
    pub ready: String,
    pub version: Option<String>,
    pub leader: Option<String>,
    pub cluster_id: Option<String>,
    pub doing: Option<String>,
    /// Exceptional operations in progress: a rollout, a restore, a roll-back, a recovery.
    pub under_way: Vec<String>,
    /// NOSPACE and CORRUPT.
    pub alarms: Vec<String>,
    pub members: Vec<MemberReport>,
    pub conditions: Vec<Condition>,
    pub certificates: Vec<CertificateStatus>,
    pub backup: Option<BackupSummary>,
    pub schedules: Vec<ScheduleReport>,
}

#[derive(Serialize)]
pub struct MemberReport {
    #[serde(flatten)]
    pub seen: MemberSummary,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub live: Option<LiveStatus>,
}

/// The status that a member has just reported.
#[derive(Serialize, Default)]
#[serde(rename_all = "camelCase")]
pub struct LiveStatus {
    pub revision: i64,
    pub db_size_bytes: i64,
    pub db_size_in_use_bytes: i64,
    pub raft_term: u64,
    pub raft_index: u64,
    pub raft_applied_index: u64,
    pub leads: bool,
    pub errors: Vec<String>,
    /// Why the member could not be queried. The other fields are then empty.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unreached: Option<String>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ScheduleReport {
    pub name: String,
    pub schedule: String,
    pub suspend: bool,
    pub next: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recoverable: Option<Recoverable>,
}

impl ClusterSummary {
    pub fn of_external(external: &ExternalEtcd, schedules: &[EtcdBackupSchedule]) -> Self {
        let status = external.status.clone().unwrap_or_default();
        let members = status.members.iter().cloned().map(|member| MemberSummary {
            name: member.endpoint,
            id: member.id,
            role: member.role,
            version: member.version,
            healthy: member.error.is_none(),
            reason: member.error,
            ..MemberSummary::default()
        });
        let is_ready = is_true(&status.conditions, ConditionType::Ready.name());
        Self {
            external: true,
            name: external.name_any(),
            namespace: external.namespace().unwrap_or_default(),
            phase: if is_ready { "External" } else { "ExternalNotReady" }.into(),
            ready: format!(
                "{}/{}",
                members.clone().filter(|member| member.healthy).count(),
                external.spec.endpoints.len()
            ),
            version: status.version,
            leader: members
                .clone()
                .find(|member| member.role.as_deref() == Some("leader"))
                .map(|member| member.name),
            cluster_id: status.cluster_id,
            doing: None,
            under_way: Vec::new(),
            alarms: status.alarms,
            members: members.map(|seen| MemberReport { seen, live: None }).collect(),
            conditions: status.conditions,
            certificates: status.certificates,
            backup: status.backup,
            schedules: schedules.iter().map(ScheduleReport::of).collect(),
        }
    }

    pub fn of(cluster: &EtcdCluster, schedules: Vec<EtcdBackupSchedule>) -> Self {
        let status = cluster.status.clone().unwrap_or_default();
        let nothing_yet = || "not reconciled yet".to_owned();
        Self {
            external: false,
            name: cluster.name_any(),
            namespace: cluster.namespace().unwrap_or_default(),
            phase: status.phase.clone().unwrap_or_else(nothing_yet),
            ready: status
                .ready
                .clone()
                .unwrap_or_else(|| format!("0/{}", cluster.spec.replicas)),
            alarms: alarms(&status),
            under_way: under_way(&status),
            version: status.version,
            leader: status.leader,
            cluster_id: status.cluster_id,
            doing: status.doing,
            members: status
                .members
                .into_iter()
                .map(|seen| MemberReport { seen, live: None })
                .collect(),
            conditions: status.conditions,
            certificates: status.certificates,
            backup: status.backup,
            schedules: schedules.iter().map(ScheduleReport::of).collect(),
        }
    }
}

impl ScheduleReport {
    fn of(schedule: &EtcdBackupSchedule) -> Self {
        Self {
            name: schedule.name_any(),
            schedule: schedule.spec.schedule.clone(),
            suspend: schedule.spec.suspend,
            recoverable: schedule.status.as_ref().and_then(|status| status.recoverable.clone()),
            next: schedule
                .status
                .as_ref()
                .and_then(|status| status.next_schedule_time.clone()),
        }
    }
}

fn alarms(status: &EtcdClusterStatus) -> Vec<String> {
    let no_space = status.has(ConditionType::NoSpace);
    let reasons = status.members.iter().filter_map(|member| member.reason.as_deref());
    let corrupt = reasons.map(str::to_uppercase).any(|reason| reason.contains("CORRUPT"));
    [(no_space, "NOSPACE"), (corrupt, "CORRUPT")]
        .into_iter()
        .filter(|(is_so, _)| *is_so)
        .map(|(_, name)| name.into())
        .collect()
}

fn under_way(status: &EtcdClusterStatus) -> Vec<String> {
    let upgrade = status
        .upgrade
        .as_ref()
        .filter(|_| status.updated_replicas < status.replicas)
        .map(|one| {
            let blocked = one
                .blocked_by
                .as_ref()
                .map(|what| format!(", blocked: {what}"))
                .unwrap_or_default();
            match one.from == one.to {
                true => format!("rollout of a new configuration: {}{blocked}", one.progress),
                false => format!("rollout from {} to {}: {}{blocked}", one.from, one.to, one.progress),
            }
        });
    let restore = status
        .restore
        .as_ref()
        .filter(|one| one.phase != RestorePhase::Restored)
        .map(|one| {
            let why = one.message.as_ref().map(|why| format!(": {why}")).unwrap_or_default();
            format!("restore of {}: {:?}{why}", one.source(), one.phase)
        });
    let roll_back = status.roll_back.as_ref().filter(|one| one.phase != RollBackPhase::Done);
    let roll_back = roll_back.map(|one| format!("roll-back to {}: {:?}", one.to, one.phase));
    let recovery = status
        .recovery
        .as_ref()
        .filter(|one| one.phase != taffrail_crds::RecoveryPhase::Done);
    let recovery = recovery.map(|one| format!("recovery from {}: {:?}", one.survivor, one.phase));
    [upgrade, restore, roll_back, recovery].into_iter().flatten().collect()
}
