//! Builds the objects that a schedule creates: EtcdBackups, and Jobs that prune old ones. Pure.

use jiff::Timestamp;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::LocalObjectReference;
use kube::ResourceExt;
use kube::api::ObjectMeta;
use taffrail_crds::{BACKED_UP, BackupRetention, EtcdBackup, EtcdBackupSchedule, MANAGED_BY, MANAGER, SCHEDULE};

use crate::controllers::backup::jobs::{JobKind, JobLimits, job, name};
use crate::controllers::backup::pods::{spec, tool, volumes};
use taffrail_worker::request::{Prune, Request};

/// Annotation of a prune Job: UID of the EtcdBackup after which it runs.
pub const AFTER: &str = "etcd.taffrail.dev/after";
const STALL_SECONDS: u64 = 60;

/// Builds the backup that is due at `time`. It has no owner, so that it outlives its schedule.
pub fn backup(schedule: &EtcdBackupSchedule, time: Timestamp, verify: bool) -> EtcdBackup {
    let mut made = EtcdBackup::new(&backup_name(&schedule.name_any(), time), schedule.spec.template.clone());
    made.spec.verify |= verify;
    made.metadata = ObjectMeta {
        namespace: schedule.namespace(),
        labels: Some(
            [(MANAGED_BY, MANAGER.to_owned()), (SCHEDULE, schedule.name_any())]
                .map(|(key, value)| (key.to_owned(), value))
                .into(),
        ),
        ..made.metadata
    };
    // No cluster has a name that does not fit into a label.
    let cluster = Some(made.spec.cluster_ref.name.clone()).filter(|name| name.len() <= 63);
    made.labels_mut()
        .extend(cluster.map(|name| (BACKED_UP.to_owned(), name)));
    made
}

/// `SCHEDULE-29631234`: the time in minutes since 1970, as in the names of a CronJob's Jobs.
pub fn backup_name(schedule: &str, time: Timestamp) -> String {
    format!("{schedule}-{}", time.as_second().div_euclid(60))
}

/// Inputs for a prune Job. There is one Job per successful backup.
pub struct Pruning<'a> {
    pub schedule: &'a EtcdBackupSchedule,
    pub retention: &'a BackupRetention,
    pub cluster_uid: String,
    pub keep: Vec<String>,
    pub unusable: Vec<String>,
    pub pull_secrets: Vec<LocalObjectReference>,
    /// The EtcdBackup that has succeeded.
    pub after: &'a EtcdBackup,
}

impl Pruning<'_> {
    pub fn job(self, image: &str) -> Job {
        let (schedule, template) = (self.schedule, &self.schedule.spec.template);
        let after = self.after.uid().unwrap_or_default();
        let request = Request::Prune(Box::new(Prune {
            target: template.target.clone(),
            retention: self.retention.clone(),
            schedule: format!("{}/{}", schedule.namespace().unwrap_or_default(), schedule.name_any()),
            cluster_uid: self.cluster_uid,
            keep: self.keep,
            unusable: self.unusable,
            stall_seconds: STALL_SECONDS,
        }));
        let (all, mounts) = volumes(Some(&template.target), None, None, None);
        let container = tool("prune", image, &request, &template.pod, mounts);
        let pod = spec(&template.pod, &self.pull_secrets, vec![container], all);
        let limits = JobLimits {
            retries: template.retries,
            deadline_seconds: template.deadline_seconds,
        };
        let name = name(&self.after.name_any(), &after, JobKind::Prune, 1);
        let made = self
            .after
            .creation_timestamp()
            .map_or(0, |time| time.0.as_second().div_euclid(60));
        let round = u32::try_from(made).unwrap_or(1);
        let mut made = job(schedule, JobKind::Prune, round, name, limits, &template.pod, pod);
        let annotations = made.metadata.annotations.get_or_insert_default();
        annotations.insert(AFTER.into(), after);
        made
    }
}
