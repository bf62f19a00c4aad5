//! Keeps the Deployment that records changes as declared, and reports what is stored.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::api::Api;
use taffrail_crds::{EtcdBackupSchedule, RecordedChanges};

use super::plan::{ScheduleStatusBuilder, ScheduleStep};
use crate::kube::conditions::{CHANGES_RECORDED, unset};
use crate::kube::objects::has_hash_of;
use crate::kube::owner::is_owned_by;

use crate::state::context::Context;
use crate::work::recorder::{Recorder, newest_recorder, recorder_name};
use crate::work::result::read_status;
use taffrail_worker::request::RecorderStatus;

/// Changes may be stored this much later than they were made. The same limit is in the alert TaffrailChangesNotStored.
const LAG_MAX: SignedDuration = SignedDuration::from_secs(60);
/// The time in the status is updated this often, so that it does not change all the time.
const UPDATE_INTERVAL: SignedDuration = SignedDuration::from_secs(60);

/// The recorder as it is.
#[derive(Clone, Default)]
pub struct ObservedRecorder {
    pub deployment: Option<Deployment>,
    /// What its pod reports, or why it does not.
    pub stored: Option<Result<RecorderStatus, String>>,
}

/// `of_schedule`: all pods of the schedule.
pub async fn observe(
    context: &Context,
    schedule: &EtcdBackupSchedule,
    of_schedule: &[Pod],
) -> Result<ObservedRecorder, kube::Error> {
    let namespace = schedule.namespace().unwrap_or_default();
    let deployments = Api::<Deployment>::namespaced(context.client.clone(), &namespace);
    let conditions = schedule.status.iter().flat_map(|status| &status.conditions);
    let was_recording = conditions.into_iter().any(|one| one.type_ == CHANGES_RECORDED);
    let found = match schedule.spec.record_changes.is_some() || was_recording {
        true => deployments.get_opt(&recorder_name(schedule)).await?,
        false => None,
    };
    let deployment = found.filter(|found| is_owned_by(&found.metadata, schedule.uid().as_deref()));
    let pod = newest_recorder(of_schedule);
    context.outlets.recorders.note(schedule, deployment.as_ref().and(pod));
    let stored = match (&deployment, pod) {
        (None, _) => None,
        (Some(_), None) => Some(Err("its pod was not created yet".into())),
        (Some(_), Some(pod)) => Some(read_status(context, pod).await),
    };
    Ok(ObservedRecorder { deployment, stored })
}

impl ScheduleStatusBuilder<'_> {
    /// Returns the next step for the Deployment, if it is not as declared.
    pub(super) fn record(&mut self) -> Option<ScheduleStep> {
        let state = self.state;
        let found = state.recorder.deployment.as_ref();
        let stop = |found: &Deployment| ScheduleStep::StopRecording(found.name_any(), found.uid().unwrap_or_default());
        let Some(recording) = &state.schedule.spec.record_changes else {
            self.status.changes = None;
            // While the status has the condition, the Deployment may still exist.
            if found.is_none() {
                unset(&mut self.status.conditions, CHANGES_RECORDED);
            }
            return found.map(stop);
        };
        let Some(cluster) = state.cluster.as_ref().filter(|source| !source.is_hibernated()) else {
            self.set(
                CHANGES_RECORDED,
                false,
                "ClusterNotRunning",
                "the cluster is not running, so it does not change",
            );
            return found.map(stop);
        };
        let recorder = Recorder {
            schedule: &state.schedule,
            recording,
            cluster,
            settings: self.settings,
        };
        let desired = state.missing.clone().map_or_else(|| recorder.deployment(), Err);
        match (desired, found) {
            (Err(problem), _) => {
                self.set(CHANGES_RECORDED, false, problem.reason, &problem.message);
                None
            }
            (Ok(desired), None) => {
                self.set(
                    CHANGES_RECORDED,
                    false,
                    "Starting",
                    "the pod that records changes is being created",
                );
                Some(ScheduleStep::Record(Box::new(desired)))
            }
            // It is created again at once.
            (Ok(desired), Some(found)) if !has_hash_of(found, &desired) => Some(stop(found)),
            (Ok(_), Some(_)) => {
                self.report();
                None
            }
        }
    }

    fn report(&mut self) {
        let before = self.status.changes.clone().unwrap_or_default();
        let changes = match self.state.recorder.stored.clone() {
            Some(Ok(page)) => page.changes,
            other => RecordedChanges {
                error: other.and_then(Result::err),
                ..before.clone()
            },
        };
        let at = complete_until(&changes);
        let lag = at.map(|at| self.state.now.duration_since(at));
        match (lag, &changes.error) {
            (Some(lag), _) if lag <= LAG_MAX && self.lacks_base().is_some() => {
                let message = "all changes are stored, but they can only be restored once there is a backup from after the \
                    last restore, roll-back or recovery";
                self.set(CHANGES_RECORDED, false, "NoBackup", message);
            }
            (Some(lag), _) if lag <= LAG_MAX => {
                let message = "all changes are stored, except those of the last seconds";
                self.set(CHANGES_RECORDED, true, "UpToDate", message);
            }
            (_, error) => {
                let since = at.map_or_else(
                    || "No changes are stored yet".into(),
                    |at| format!("Changes since {at} are not stored yet"),
                );
                let why = error.as_ref().map(|error| format!(": {error}")).unwrap_or_default();
                let message = format!("{since}. They would be lost together with the cluster{why}");
                self.set(CHANGES_RECORDED, false, "Behind", &message);
            }
        }
        let is_old = at > complete_until(&before).and_then(|before| before.checked_add(UPDATE_INTERVAL).ok());
        if is_old || changes.error != before.error || changes.complete_since != before.complete_since {
            self.status.changes = Some(changes);
        }
    }
}

pub fn complete_until(changes: &RecordedChanges) -> Option<Timestamp> {
    changes.complete_until.as_ref()?.parse().ok()
}
