//! Makes a backup before an upgrade, if `spec.updates.backupSchedule` is set.

use kube::ResourceExt;
use kube::api::ObjectMeta;
use taffrail_crds::{BackupPhase, EtcdBackup, EtcdBackupSchedule, MANAGED_BY, MANAGER};

use super::{Phase, Plan, Step};
use crate::cluster::desired::DesiredState;
use crate::cluster::observe::Observed;
use crate::cluster::resources::pod;
use crate::kube::pods;
use crate::names::short_hash;

/// Returns the names of the backup and of its schedule, if healthy members are about to change to another image or etcd
/// version.
pub fn upgrade_backup(observed: &Observed, desired: &DesiredState) -> Option<(String, String)> {
    let schedule = observed.cluster.spec.updates.as_ref()?.backup_schedule.clone()?;
    if !observed.members.iter().all(|member| member.is_healthy()) {
        return None;
    }
    let pods = observed.members.iter().filter_map(|member| member.pod.as_ref());
    let running: Vec<String> = pods.filter_map(pods::image_and_version).collect();
    let desired_pod = pod(&desired.pods, &observed.members.first()?.record);
    let (from, to) = (running.first()?, pods::image_and_version(&desired_pod)?);
    let generation = observed.cluster.metadata.generation.unwrap_or_default();
    let change = short_hash(format!("{generation} {from} {to}").as_bytes());
    let name = format!("{}-before-{}", observed.names.cluster, &change[..8]);
    // Once a member has changed, the upgrade has already started.
    (!running.contains(&to)).then_some((name, schedule))
}

/// Returns whether giving a member the declared pod would begin an upgrade that needs a backup.
pub fn is_due(observed: &Observed, desired: &DesiredState) -> bool {
    let is_wanted = observed
        .cluster
        .spec
        .updates
        .as_ref()
        .is_some_and(|updates| updates.backup_schedule.is_some());
    let is_upgrade = observed.members.first().is_some_and(|member| {
        pods::image_and_version(&desired.pod(member, true)) != pods::image_and_version(&desired.pod(member, false))
    });
    is_wanted && is_upgrade && !desired.rollout.has_begun
}

/// Returns a step that creates or awaits the backup, if the plan would start an upgrade.
pub fn hold_back(observed: &Observed, desired: &DesiredState, plan: &Plan) -> Option<Plan> {
    let changes = matches!(
        plan.step,
        Step::DeletePod { .. } | Step::MoveLeader { .. } | Step::Downgrade { .. }
    );
    if !changes || plan.phase != Phase::Updating {
        return None;
    }
    let (name, schedule) = upgrade_backup(observed, desired)?;
    if let Some(backup) = &observed.upgrade_backup {
        return await_backup(backup);
    }
    let own_schedule = observed.upgrade_schedule.as_ref();
    Some(
        match own_schedule.filter(|one| one.spec.template.cluster_ref.cluster_name() == observed.names.cluster) {
            Some(schedule) => {
                let why = format!("creating the backup {name} before the upgrade");
                Plan::new(
                    Phase::Updating,
                    Step::CreateBackup(Box::new(backup_object(observed, schedule, &name))),
                    why,
                )
            }
            None => {
                let why = format!(
                    "the upgrade waits for a backup, but this cluster has no EtcdBackupSchedule {schedule}: create it, or \
                name another one in spec.updates.backupSchedule"
                );
                Plan::blocked(Phase::Updating, why)
            }
        },
    )
}

fn await_backup(backup: &EtcdBackup) -> Option<Plan> {
    let name = backup.name_any();
    let status = backup.status.clone().unwrap_or_default();
    Some(match status.phase {
        BackupPhase::Succeeded | BackupPhase::Expired => return None,
        BackupPhase::Failed | BackupPhase::Unusable => {
            let why = format!(
                "the upgrade waits for the backup {name}, which failed: {}. Delete the EtcdBackup to try again, or \
                remove spec.updates.backupSchedule to continue without a backup",
                status.message.unwrap_or_default()
            );
            Plan::blocked(Phase::Updating, why)
        }
        BackupPhase::Pending | BackupPhase::Running | BackupPhase::Verifying => {
            Plan::wait(Phase::Updating, format!("the upgrade waits for the backup {name}"))
        }
    })
}

/// Uses the schedule's template, but without its label: retention ignores the backup, which stays until somebody
/// deletes it.
fn backup_object(observed: &Observed, schedule: &EtcdBackupSchedule, name: &str) -> EtcdBackup {
    let mut backup = EtcdBackup::new(name, schedule.spec.template.clone());
    backup.metadata = ObjectMeta {
        namespace: Some(observed.names.namespace.clone()),
        labels: Some([(MANAGED_BY.to_owned(), MANAGER.to_owned())].into()),
        ..backup.metadata
    };
    backup
}
