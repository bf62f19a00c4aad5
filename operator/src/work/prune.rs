//! Builds the Jobs that prune old backups of a schedule. Pure.

use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::LocalObjectReference;
use kube::ResourceExt;
use taffrail_crds::{BackupRetention, EtcdBackup, EtcdBackupSchedule};
use taffrail_worker::request::{Prune, Request};

use super::backup::schedule_folder;
use super::job::{JobKind, JobLimits, job, name};
use super::pod::{STALL_SECONDS, spec, tool, volumes};

/// Annotation of a prune Job: UID of the EtcdBackup after which it runs.
pub const AFTER: &str = "etcd.taffrail.dev/after";

/// Inputs for a prune Job. There is one Job per successful backup.
pub struct Pruning<'a> {
    pub schedule: &'a EtcdBackupSchedule,
    /// Without it, the Job only lists the store.
    pub retention: Option<&'a BackupRetention>,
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
        let stored = self.after.status.as_ref().and_then(|status| status.artifact.clone());
        let request = Request::Prune(Box::new(Prune {
            target: template.target.clone(),
            retention: self.retention.cloned(),
            folder: Some(schedule_folder(
                &schedule.namespace().unwrap_or_default(),
                &template.cluster_ref.name,
                &schedule.name_any(),
            )),
            external_after: template
                .cluster_ref
                .is_external()
                .then(|| stored.unwrap_or_default().key),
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
