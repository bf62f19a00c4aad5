//! Decides which EtcdRollback may start, and the status of each. Pure.

use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use taffrail_crds::EtcdRollbackPhase::{self, Cancelled, Failed, Pending, Running, Succeeded};
use taffrail_crds::{
    ClusterIdentity, ConditionType, EtcdRollback, EtcdRollbackStatus, MANAGED_BY, MANAGER, ROLL_BACK_REQUEST,
    RestorePhase, RollBackPhase, SeenRollback,
};

use crate::cluster::observe::Observed;
use crate::cluster::observe::backup_check::BackupCheck;
use crate::kube::conditions::{self, COMPLETE, shortened, stamp};
use crate::names::short_hash;
use crate::problem::Problem;

/// Time within which a request without `spec.deadline` must start.
pub const DEFAULT_DEADLINE: SignedDuration = SignedDuration::from_hours(1);
const SEEN_MAX: usize = 100;
/// States of an EtcdBackup that waiting does not change.
const UNUSABLE_BACKUP: [&str; 3] = ["BackupUnusable", "BackupFailed", "BackupExpired"];

/// The state of one request.
pub struct Verdict {
    phase: EtcdRollbackPhase,
    reason: String,
    message: String,
}

impl Verdict {
    fn new(phase: EtcdRollbackPhase, reason: &str, message: &str) -> Self {
        Self {
            phase,
            reason: reason.into(),
            message: shortened(message),
        }
    }

    fn refused(reason: &str, why: &str) -> Self {
        let message =
            format!("{why}. This request has changed nothing and is not retried. To roll back, make a new one");
        Self::new(Failed, reason, &message)
    }

    pub fn starting() -> Self {
        Self::new(Running, "Restoring", "the rollback is starting")
    }

    pub fn status(&self, request: &EtcdRollback, now: Timestamp) -> EtcdRollbackStatus {
        let mut conditions = request.status.clone().unwrap_or_default().conditions;
        let at = (now, request.metadata.generation);
        conditions::set(
            &mut conditions,
            COMPLETE,
            self.phase == Succeeded,
            (&self.reason, &self.message),
            at,
        );
        EtcdRollbackStatus {
            phase: self.phase,
            reason: self.reason.clone(),
            message: self.message.clone(),
            completed_at: self.phase.is_final().then(|| stamp(now)),
            conditions,
        }
    }
}

pub fn seen(observed: &Observed) -> &[SeenRollback] {
    observed
        .cluster
        .status
        .as_ref()
        .map_or(&[], |status| &status.seen_rollbacks)
}

/// Returns `status.seenRollbacks` with the new requests.
pub fn seen_with(observed: &Observed, requests: &[EtcdRollback]) -> Vec<SeenRollback> {
    let mut seen = seen(observed).to_vec();
    for request in requests.iter().filter(|request| request.status.is_none()) {
        let (hash, uid) = (hash(request), request.uid().unwrap_or_default());
        if seen.iter().all(|entry| entry.hash != hash) {
            seen.push(SeenRollback {
                hash,
                uid,
                started: false,
            });
        }
    }
    seen.split_off(seen.len().saturating_sub(SEEN_MAX))
}

fn hash(request: &EtcdRollback) -> String {
    let spec = &request.spec;
    let identity = (request.name_any(), &spec.accept_data_loss, &spec.source(), &spec.until);
    short_hash(&serde_json::to_vec(&identity).unwrap_or_default())
}

fn position(observed: &Observed, request: &EtcdRollback) -> Option<usize> {
    seen(observed)
        .iter()
        .position(|entry| Some(&entry.uid) == request.metadata.uid.as_ref())
}

fn deadline(request: &EtcdRollback) -> Timestamp {
    let default = || request.creation_timestamp()?.0.checked_add(DEFAULT_DEADLINE).ok();
    let declared = request.spec.deadline.as_ref().map(|time| time.0);
    declared.or_else(default).unwrap_or(Timestamp::MIN)
}

/// Returns the newest request that may start, and the state of all others that have not ended.
pub fn decide<'a>(
    observed: &Observed,
    requests: &'a [EtcdRollback],
) -> (Option<&'a EtcdRollback>, Vec<(&'a EtcdRollback, Verdict)>) {
    let (mut valid, mut others) = (Vec::new(), Vec::new());
    for request in requests.iter().filter(|request| !request.phase().is_final()) {
        match why_not_startable(observed, request) {
            Some(verdict) => others.push((request, verdict)),
            None => valid.push(request),
        }
    }
    valid.sort_by_key(|request| position(observed, request));
    let confirmed = valid.pop();
    others.extend(valid.into_iter().map(|request| (request, superseded())));
    (confirmed, others)
}

fn superseded() -> Verdict {
    Verdict::new(
        Cancelled,
        "Superseded",
        "a newer EtcdRollback of this cluster has replaced this one",
    )
}

fn why_not_startable(observed: &Observed, request: &EtcdRollback) -> Option<Verdict> {
    let last = observed.last_rollback().and_then(|last| last.object_uid.as_ref());
    if last.is_some() && last == request.metadata.uid.as_ref() {
        return Some(progress(observed, request));
    }
    let Some(position) = position(observed, request) else {
        let why = "this object is a copy of an earlier request with the same name";
        return Some(Verdict::refused("RequestRepeated", why));
    };
    if seen(observed)[position].started {
        return Some(superseded());
    }
    if request.spec.cancel || request.metadata.deletion_timestamp.is_some() {
        return Some(Verdict::new(
            Cancelled,
            "Cancelled",
            "cancelled before the cluster was changed",
        ));
    }
    let identity = ClusterIdentity::of(&observed.cluster);
    if request.spec.accept_data_loss != identity {
        let why = format!(
            "spec.acceptDataLoss does not match the cluster, which has the UID {} and the ID {}",
            identity.cluster_uid,
            identity.cluster_id.as_deref().unwrap_or("(none)")
        );
        return Some(Verdict::refused("ClusterChanged", &why));
    }
    if observed.now >= deadline(request) {
        let last = request
            .status
            .as_ref()
            .map(|status| format!(" (last reason: {})", status.reason));
        let why = format!(
            "the rollback did not start by {}{}",
            stamp(deadline(request)),
            last.unwrap_or_default()
        );
        return Some(Verdict::refused("DeadlineExceeded", &why));
    }
    let why = "the cluster is being created or rolled back";
    (!observed.accepts_rollback()).then(|| Verdict::refused("ClusterBusy", why))
}

/// Returns the state of the request that started last.
fn progress(observed: &Observed, request: &EtcdRollback) -> Verdict {
    let (name, backup) = (&observed.names.cluster, &request.spec.source());
    let status = observed.cluster.status.clone().unwrap_or_default();
    let are_old_members_gone = observed
        .last_rollback()
        .is_some_and(|last| last.phase == RollBackPhase::Done);
    let serves = status.cluster_id.is_some()
        && status.has(ConditionType::Available)
        && status.ready_replicas >= observed.cluster.spec.replicas;
    match status.restore.filter(|_| are_old_members_gone) {
        Some(restore) if restore.phase == RestorePhase::Failed => {
            let message = format!(
                "{name} is stopped and its old volumes are kept. Remove the cause or choose another backup, then run \
                kubectl taffrail roll-back {name} --to BACKUP --accept-data-loss {name}. The restore failed: {}",
                restore.message.unwrap_or_default()
            );
            Verdict::new(Failed, restore.reason.as_deref().unwrap_or("RestoreFailed"), &message)
        }
        Some(restore) if restore.phase == RestorePhase::Restored && serves => {
            let warning = restore
                .message
                .map(|warning| format!("; {warning}"))
                .unwrap_or_default();
            let message = format!("{name} serves the data of {backup}; the old volumes are kept{warning}");
            Verdict::new(Succeeded, "RolledBack", &message)
        }
        _ if request.spec.cancel => {
            let message = "the rollback continues, because it had started before it was cancelled";
            Verdict::new(Running, "Restoring", message)
        }
        restore => {
            let message = match restore {
                None => format!("stopping the members of {name} and retaining their volumes"),
                Some(_) if observed.cluster.spec.replicas == 0 => {
                    format!("{backup} is restored once spec.replicas of {name} is above 0")
                }
                Some(restore) if restore.phase == RestorePhase::Restored => format!("starting the members of {name}"),
                Some(restore) => {
                    let failure = restore.message.map(|why| format!("; the last attempt failed: {why}"));
                    format!("restoring {backup}{}", failure.unwrap_or_default())
                }
            };
            Verdict::new(
                Running,
                "Restoring",
                &format!("{message}. Details: kubectl taffrail status {name}"),
            )
        }
    }
}

/// Returns the state of the confirmed request after its backup was looked up.
pub fn of_confirmed(observed: &Observed, request: &EtcdRollback) -> Verdict {
    let is_permanent = matches!(observed.backup_check, BackupCheck::Failed { permanent: true, .. });
    let blocked = observed.cluster.status.as_ref().filter(|status| {
        status.phase.as_deref() == Some("Invalid") && matches!(observed.backup_check, BackupCheck::None)
    });
    let (reason, why) = match &observed.restore_source {
        Some(Err(problem)) if is_permanent || UNUSABLE_BACKUP.contains(&problem.reason) => {
            return Verdict::refused(problem.reason, &problem.message);
        }
        Some(Err(problem)) => (problem.reason, problem.message.as_str()),
        _ if observed.cluster.spec.paused => ("Paused", "waiting until spec.paused of the cluster is false"),
        _ if observed.must_save_volumes_first() => (
            "ClusterBusy",
            "waiting for the replacement of members whose volume claims are being deleted",
        ),
        _ => match blocked.and_then(|status| status.doing.as_deref()) {
            Some(why) => ("Invalid", why),
            None => ("CheckingBackup", "checking the backup before any member stops"),
        },
    };
    let message = format!(
        "{why}. The rollback has not started yet, and may start until {}. To cancel it: kubectl taffrail roll-back {} --cancel",
        stamp(deadline(request)),
        observed.names.cluster
    );
    Verdict::new(Pending, reason, &message)
}

/// Returns why the backup of the last request was refused, until its deadline, if annotations made the request. Their
/// author looks for the result in the cluster's conditions.
pub fn recent_failure(observed: &Observed, requests: &[EtcdRollback]) -> Option<Problem> {
    let last = &seen(observed).last()?.uid;
    let request = requests
        .iter()
        .find(|request| request.metadata.uid.as_ref() == Some(last))?;
    request.labels().get(MANAGED_BY).filter(|manager| *manager == MANAGER)?;
    let status = request.status.as_ref().filter(|status| status.phase == Failed)?;
    let mut reasons = UNUSABLE_BACKUP.into_iter().chain(["BackupCheckFailed"]);
    let reason = reasons.find(|reason| *reason == status.reason)?;
    let message = format!(
        "{}, with another value of {ROLL_BACK_REQUEST}. To clear this message: kubectl delete etcdrollback {}",
        status.message,
        request.name_any()
    );
    (observed.now < deadline(request)).then(|| Problem::new(reason, message))
}
