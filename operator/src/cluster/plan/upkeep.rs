//! Decides which defragmentations are due by a cluster's schedule, which old ones to delete, and how to free space when
//! the quota is reached. Pure.
//!
//! A stock etcd keeps the alarm until somebody clears it. Taffrail clears it by itself once there is space. The
//! remedies are the same for both, and clearing an alarm twice does no harm.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use taffrail_crds::{
    CAUSE, ClusterRef, ConditionType, DefragmentationThresholds, EtcdCluster, EtcdDefragmentation,
    EtcdDefragmentationSpec,
};

use crate::cluster::observe::Observed;
use crate::cluster::space::{DiskUsage, quota_bytes};
use crate::cron::Timetable;
use crate::kube::owner::{is_owned_by, labels, owner};
use taffrail_etcd_client::{Alarm, AlarmKind, MemberFacts};

/// Completed EtcdDefragmentations to keep for people to inspect.
const KEPT: usize = 3;
/// A scheduled time that was missed by more than this is skipped.
const LATE_MAX: SignedDuration = SignedDuration::from_mins(15);
/// Maximum interval between two checks of a schedule.
const PAUSE_MAX: Duration = Duration::from_secs(300);
const TIMEOUT_SECONDS: i64 = 300;
/// Value of [`CAUSE`].
pub const POLICY: &str = "policy";

/// The changes that a policy requires now.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PolicyActions {
    pub make: Option<EtcdDefragmentation>,
    pub delete: Vec<EtcdDefragmentation>,
    /// When to check again.
    pub requeue_after: Option<Duration>,
}

/// `all`: the defragmentations of this cluster.
pub fn due(cluster: &EtcdCluster, all: &[EtcdDefragmentation], now: Timestamp) -> PolicyActions {
    let delete = beyond_limit(cluster, all);
    let policy = cluster.spec.defragmentation.as_ref().filter(|one| !one.suspend);
    let table = policy.and_then(|one| Timetable::new(&one.schedule, one.time_zone.as_deref()).ok());
    let (Some(policy), Some(table)) = (policy, table) else {
        return PolicyActions {
            delete,
            ..PolicyActions::default()
        };
    };
    let busy = all.iter().any(|one| !one.is_over());
    let last = table.last(since(cluster, all, now), now).filter(|_| !busy);
    let make = last.map(|time| task(cluster, POLICY, time, policy.thresholds()));
    let until = table.next(now).map(|next| next.duration_since(now));
    let requeue_after = until.and_then(|until| Duration::try_from(until).ok());
    PolicyActions {
        make,
        delete,
        requeue_after: Some(requeue_after.unwrap_or(PAUSE_MAX).min(PAUSE_MAX)),
    }
}

/// Returns the time after which a defragmentation may be due: that of the last one, or [`LATE_MAX`] ago if that is
/// later.
fn since(cluster: &EtcdCluster, all: &[EtcdDefragmentation], now: Timestamp) -> Timestamp {
    let made = all.iter().filter(|one| is_of(one, POLICY)).filter_map(minute);
    let born = cluster.creation_timestamp().map(|time| time.0);
    let earliest = now.checked_sub(LATE_MAX).unwrap_or(now);
    made.chain(born).chain([earliest]).max().unwrap_or(earliest)
}

/// Returns the scheduled time from the object's name.
fn minute(task: &EtcdDefragmentation) -> Option<Timestamp> {
    let name = task.name_any();
    let minutes: i64 = name.rsplit_once('-')?.1.parse().ok()?;
    Timestamp::from_second(minutes.checked_mul(60)?).ok()
}

pub fn is_of(task: &EtcdDefragmentation, cause: &str) -> bool {
    task.labels().get(CAUSE).is_some_and(|one| one == cause)
}

/// Returns the completed defragmentations that the operator created for this cluster, except for the newest ones.
fn beyond_limit(cluster: &EtcdCluster, all: &[EtcdDefragmentation]) -> Vec<EtcdDefragmentation> {
    let uid = cluster.uid();
    let is_own = |one: &&EtcdDefragmentation| {
        let owned = is_owned_by(&one.metadata, uid.as_deref());
        one.labels().contains_key(CAUSE) && owned && one.is_over()
    };
    let mut over: Vec<&EtcdDefragmentation> = all.iter().filter(is_own).collect();
    over.sort_by_key(|one| std::cmp::Reverse((minute(one), one.name_any())));
    over.into_iter().skip(KEPT).cloned().collect()
}

/// `CLUSTER-CAUSE-29631234`: the time in minutes since 1970, so that two operators create the same object.
pub fn task(
    cluster: &EtcdCluster,
    cause: &str,
    time: Timestamp,
    only_if: Option<DefragmentationThresholds>,
) -> EtcdDefragmentation {
    let name = cluster.name_any();
    let minutes = time.as_second().div_euclid(60);
    let spec = EtcdDefragmentationSpec {
        cluster_ref: ClusterRef { name: name.clone() },
        only_if,
        timeout_seconds: TIMEOUT_SECONDS,
    };
    let mut task = EtcdDefragmentation::new(&format!("{name}-{cause}-{minutes}"), spec);
    let mut labels = labels(cluster);
    labels.insert(CAUSE.into(), cause.into());
    task.metadata.namespace = cluster.namespace();
    task.metadata.labels = Some(labels);
    task.metadata.owner_references = Some(owner(cluster));
    task
}

/// Revisions that are kept for clients that watch or read older data.
const REVISIONS_KEPT: i64 = 1000;
/// Long enough to retry a compaction that failed.
const JUST_NOW: SignedDuration = SignedDuration::from_secs(30);
/// Minimum time between two defragmentations, because an earlier one would free nothing more.
const BETWEEN: SignedDuration = SignedDuration::from_mins(10);
/// Value of the label that says why an EtcdDefragmentation was created.
pub const NOSPACE: &str = "nospace";

/// The next step to free space.
#[derive(Clone, Debug, PartialEq)]
pub enum Remedy {
    /// There is no such alarm.
    None,
    /// A member does not answer, or a defragmentation is in progress.
    Wait,
    /// Compact the history before this revision.
    Compact(i64),
    Defragment(Box<EtcdDefragmentation>),
    Disarm(Alarm),
    /// The data themselves exceed the quota. A person must decide.
    Full,
    /// The volume is full, not the quota. A person must enlarge it or delete data.
    DiskFull,
}

/// `all`: the defragmentations of this cluster. `compacted`: a compaction has just been done.
pub fn remedy(observed: &Observed, all: &[EtcdDefragmentation], compacted: bool) -> Remedy {
    let Some(alarm) = observed.alarms.iter().find(|alarm| alarm.kind == AlarmKind::NoSpace) else {
        return Remedy::None;
    };
    let facts: Option<Vec<&MemberFacts>> = observed
        .members
        .iter()
        .map(|member| member.facts.as_ref().ok())
        .collect();
    let Some(facts) = facts.filter(|_| observed.member_list.is_ok()) else {
        return Remedy::Wait;
    };
    if facts.iter().any(|one| one.is_disk_full()) {
        let compact = compactable(&facts).filter(|_| !compacted).map(Remedy::Compact);
        return compact.unwrap_or(Remedy::DiskFull);
    }
    let quota = quota_bytes(&observed.cluster.spec);
    let sizes: Vec<DiskUsage> = facts.iter().map(|one| DiskUsage::of(one)).collect();
    if sizes.iter().all(|one| !one.is_full(quota)) {
        return Remedy::Disarm(*alarm);
    }
    if all.iter().any(|one| !one.is_over()) {
        return Remedy::Wait;
    }
    let much = sizes.iter().any(|one| one.is_nearly_full(quota));
    match (much, compactable(&facts).filter(|_| !compacted)) {
        (true, Some(revision)) => Remedy::Compact(revision),
        (true, None) => Remedy::Full,
        (false, _) => defragment(&observed.cluster, all, observed.now),
    }
}

/// Returns the revision to compact a cluster without `spec.compaction` to, before its history fills the quota. This is
/// only done when space has just become low: if it stays low, the history was not the cause.
pub fn early_compaction(observed: &Observed) -> Option<i64> {
    let (cluster, is_available) = (&observed.cluster, observed.member_list.is_ok());
    let mut conditions = cluster.status.as_ref()?.conditions.iter();
    let low = conditions.find(|condition| condition.type_ == ConditionType::SpaceLow.name())?;
    let is_new = low.status == "True" && observed.now.duration_since(low.last_transition_time.0) < JUST_NOW;
    let facts: Vec<&MemberFacts> = observed.members.iter().flat_map(|member| &member.facts).collect();
    compactable(&facts)
        .filter(|_| is_new && is_available && cluster.spec.compaction.is_none() && !cluster.is_adopting())
}

fn compactable(facts: &[&MemberFacts]) -> Option<i64> {
    let newest = facts.iter().map(|one| one.revision).max()?;
    Some(newest - REVISIONS_KEPT).filter(|revision| *revision > 0)
}

fn defragment(cluster: &EtcdCluster, all: &[EtcdDefragmentation], now: Timestamp) -> Remedy {
    let born = |one: &EtcdDefragmentation| one.creation_timestamp().map(|time| time.0);
    let last = all.iter().filter(|one| is_of(one, NOSPACE)).filter_map(born).max();
    match last {
        Some(last) if now.duration_since(last) < BETWEEN => Remedy::Wait,
        _ => Remedy::Defragment(Box::new(task(cluster, NOSPACE, now, None))),
    }
}
