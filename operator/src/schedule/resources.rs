//! Builds the EtcdBackups of a schedule. Pure.

use jiff::Timestamp;
use kube::ResourceExt;
use kube::api::ObjectMeta;
use taffrail_crds::{BACKED_UP, EtcdBackup, EtcdBackupSchedule, MANAGED_BY, MANAGER, SCHEDULE};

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
