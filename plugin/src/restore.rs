//! `restore`: creates a new EtcdCluster from a backup or a running cluster.

use kube::ResourceExt;
use taffrail_crds::{
    BackupPhase, BackupPod, Bootstrap, ConditionType, DEFAULT_BUMP, EtcdBackup, EtcdBackupSchedule, EtcdCluster,
    EtcdClusterSpec, RestorePhase, RestoreSource, RestoreStatus, RunningCluster, SecretRef,
};

use crate::args::RestoreFlags;
use crate::failure::CommandError;
use crate::follow::{OperationProgress, follow};
use crate::session::Session;
use crate::{create, find};

pub async fn run(session: &Session, flags: Box<RestoreFlags>) -> Result<(), CommandError> {
    let source = source(session, &flags).await?;
    let mut cluster = EtcdCluster::new(&flags.new_cluster, spec(session, &flags, source).await?);
    cluster.metadata.namespace = Some(session.namespace.clone());
    let made = create::create(session, &cluster, flags.dry_run).await;
    made.map_err(|failure| explain(failure, &flags.new_cluster))?;
    match flags.wait.wait {
        true => follow(session, &flags.new_cluster, &flags.wait, progress).await,
        false => Ok(()),
    }
}

fn explain(failure: CommandError, name: &str) -> CommandError {
    match failure {
        CommandError::Wrong(why) if why.contains("already exists") => CommandError::Wrong(format!(
            "the EtcdCluster {name} already exists: restore creates a new cluster and never changes an existing one. \
            To roll back a running cluster, use roll-back"
        )),
        other => other,
    }
}

/// Checks the source first, to report a wrong one at once.
async fn source(session: &Session, flags: &RestoreFlags) -> Result<RestoreSource, CommandError> {
    if let Some(name) = &flags.from_backup {
        check_usable(&find::named(session, name).await?)?;
    }
    if let Some(name) = &flags.from_schedule {
        find::named::<EtcdBackupSchedule>(session, name).await?;
    }
    Ok(RestoreSource {
        backup_name: flags.from_backup.clone(),
        schedule_name: flags.from_schedule.clone(),
        cluster: running_cluster(flags),
        ..RestoreSource::default()
    })
}

fn running_cluster(flags: &RestoreFlags) -> Option<RunningCluster> {
    let secret = |name: &Option<String>| name.clone().map(|name| SecretRef { name });
    (!flags.from_endpoints.is_empty()).then(|| RunningCluster {
        endpoints: flags.from_endpoints.clone(),
        client_secret_ref: secret(&flags.client_secret),
        root_secret_ref: secret(&flags.root_secret),
    })
}

/// Checks that the EtcdBackup can be restored. An unfinished backup is accepted, because the operator waits for it.
pub fn check_usable(backup: &EtcdBackup) -> Result<(), CommandError> {
    let phase = backup.status.as_ref().map(|status| status.phase).unwrap_or_default();
    match phase {
        BackupPhase::Failed | BackupPhase::Unusable | BackupPhase::Expired => {
            let name = backup.name_any();
            Err(CommandError::Wrong(format!(
                "the EtcdBackup {name} cannot be restored: its phase is {phase:?}"
            )))
        }
        BackupPhase::Pending | BackupPhase::Running | BackupPhase::Verifying | BackupPhase::Succeeded => Ok(()),
    }
}

async fn spec(session: &Session, flags: &RestoreFlags, source: RestoreSource) -> Result<EtcdClusterSpec, CommandError> {
    let mut spec = match &flags.like {
        Some(other) => find::cluster(session, other).await?.spec,
        None => serde_json::from_str("{}").expect("every field has a default"),
    };
    spec.bootstrap = Some(Bootstrap {
        restore: Some(taffrail_crds::Restore {
            source,
            until: flags.until.get(),
            bump_revision: DEFAULT_BUMP,
            mark_compacted: true,
            pod: BackupPod::default(),
        }),
        ..Bootstrap::default()
    });
    // These name objects of the other cluster.
    spec.connection_secrets.clear();
    if let Some(updates) = &mut spec.updates {
        updates.backup_schedule = None;
    }
    // Do not copy the pause of the other cluster.
    spec.paused = false;
    if let Some(replicas) = flags.replicas {
        spec.replicas = replicas;
    }
    if let Some(size) = &flags.size {
        spec.storage.size = size.clone();
    }
    Ok(spec)
}

fn progress(cluster: &EtcdCluster) -> OperationProgress {
    let name = cluster.name_any();
    let status = cluster.status.clone().unwrap_or_default();
    match &status.restore {
        Some(restore) if restore.phase == RestorePhase::Failed => OperationProgress::Failed(failed(&name, restore)),
        Some(restore) if restore.phase == RestorePhase::Restored && is_complete(cluster) => {
            let warning = restore
                .message
                .as_ref()
                .map(|message| format!(": {message}"))
                .unwrap_or_default();
            OperationProgress::Done(format!("{name} serves the data of {}{warning}", restore.source()))
        }
        _ => OperationProgress::Going(in_progress(&name, cluster)),
    }
}

pub fn failed(name: &str, restore: &RestoreStatus) -> String {
    let (reason, message) = (restore.reason.as_deref(), restore.message.as_deref());
    format!(
        "{name}: {}: {}",
        reason.unwrap_or("Failed"),
        message.unwrap_or("the restore failed")
    )
}

/// Returns whether all declared members are ready.
pub fn is_complete(cluster: &EtcdCluster) -> bool {
    let status = cluster.status.clone().unwrap_or_default();
    status.has(ConditionType::Available)
        && status.cluster_id.is_some()
        && status.ready_replicas >= cluster.spec.replicas
}

pub fn in_progress(name: &str, cluster: &EtcdCluster) -> String {
    let status = cluster.status.clone().unwrap_or_default();
    let phase = status.phase.unwrap_or_else(|| "not reconciled yet".into());
    let doing = status.doing.filter(|text| !text.is_empty());
    format!(
        "{name} {phase}{}",
        doing.map(|text| format!(": {text}")).unwrap_or_default()
    )
}
