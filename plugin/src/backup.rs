//! `backup`: creates an EtcdBackup of a cluster.

use kube::ResourceExt;
use kube::api::ListParams;
use taffrail_crds::{BackupPhase, EtcdBackup, EtcdBackupSchedule, EtcdBackupSpec, SourceRef};

use crate::args::BackupFlags;
use crate::failure::CommandError;
use crate::follow::{OperationProgress, follow};
use crate::session::Session;
use crate::show::bytes;
use crate::{create, find};

pub async fn run(session: &Session, flags: BackupFlags) -> Result<(), CommandError> {
    let source = match find::source(session, &flags.cluster).await? {
        find::Source::Cluster(cluster) => SourceRef::cluster(&cluster.name_any()),
        find::Source::External(external) => SourceRef::external(&external.name_any()),
    };
    let mut spec = spec(session, &source, &flags).await?;
    spec.verify |= flags.verify;
    let stamped = || format!("{}-{}", source.name, session.stamp());
    let name = flags.name.clone().unwrap_or_else(stamped);
    let verify = spec.verify;
    let mut backup = EtcdBackup::new(&name, spec);
    backup.metadata.namespace = Some(session.namespace.clone());
    create::create(session, &backup, flags.dry_run).await?;
    match flags.wait.wait {
        true => follow(session, &name, &flags.wait, |backup| progress(backup, verify)).await,
        false => Ok(()),
    }
}

async fn spec(session: &Session, source: &SourceRef, flags: &BackupFlags) -> Result<EtcdBackupSpec, CommandError> {
    if let Some(target) = flags.target.target() {
        return Ok(EtcdBackupSpec {
            target,
            encryption: flags.target.encryption(),
            ..plain(source)
        });
    }
    let schedule = match &flags.schedule {
        Some(name) => find::named(session, name).await?,
        None => single_schedule(session, &source.qualified_name()).await?,
    };
    of_schedule(&source.qualified_name(), &schedule)
}

fn plain(cluster_ref: &SourceRef) -> EtcdBackupSpec {
    let least = serde_json::json!({"clusterRef": cluster_ref, "target": {}});
    serde_json::from_value(least).expect("every other field has a default")
}

/// Returns the schedule's template. Refuses a schedule of another cluster, whose target is not meant for this cluster.
fn of_schedule(cluster: &str, schedule: &EtcdBackupSchedule) -> Result<EtcdBackupSpec, CommandError> {
    let spec = &schedule.spec.template;
    if spec.cluster_ref.qualified_name() != cluster {
        let (name, other) = (schedule.name_any(), &spec.cluster_ref.qualified_name());
        return Err(CommandError::Wrong(format!(
            "the schedule {name} belongs to the cluster {other}, not to {cluster}"
        )));
    }
    Ok(spec.clone())
}

async fn single_schedule(session: &Session, cluster: &str) -> Result<EtcdBackupSchedule, CommandError> {
    let list = session.api::<EtcdBackupSchedule>().list(&ListParams::default()).await;
    let list = list.map_err(|error| CommandError::of(error, "list EtcdBackupSchedules"))?;
    let mut of_it = list
        .items
        .into_iter()
        .filter(|one| one.spec.template.cluster_ref.qualified_name() == cluster);
    let (first, others) = (of_it.next(), of_it.map(|one| one.name_any()).collect::<Vec<_>>());
    match first {
        Some(only) if others.is_empty() => {
            session
                .notes
                .line(&format!("using the target of the schedule {}", only.name_any()));
            Ok(only)
        }
        Some(first) => {
            let names = [vec![first.name_any()], others].concat().join(", ");
            Err(CommandError::Wrong(format!(
                "{cluster} has several schedules, choose one with --schedule: {names}"
            )))
        }
        None => Err(CommandError::Wrong(format!(
            "there is no target for the backup, because {cluster} has no schedule: set --s3-bucket, --gcs-bucket, \
            --azure-container or --volume"
        ))),
    }
}

fn progress(backup: &EtcdBackup, verify: bool) -> OperationProgress {
    let name = backup.name_any();
    let status = backup.status.clone().unwrap_or_default();
    let phase = format!("{:?}", status.phase);
    let reason = status.reason.as_deref().filter(|reason| *reason != phase);
    let why = [reason, status.message.as_deref()];
    let why: Vec<_> = why.into_iter().flatten().filter(|text| !text.is_empty()).collect();
    let why = if why.is_empty() {
        String::new()
    } else {
        format!(": {}", why.join(": "))
    };
    match status.phase {
        BackupPhase::Pending | BackupPhase::Running | BackupPhase::Verifying => {
            OperationProgress::Going(format!("{name} {phase}{why}"))
        }
        BackupPhase::Succeeded | BackupPhase::Expired if verify && !is_verified(&status) => {
            OperationProgress::Failed(format!("{name} is stored, but could not be verified{why}"))
        }
        BackupPhase::Succeeded | BackupPhase::Expired => OperationProgress::Done(stored(&name, &status)),
        BackupPhase::Failed => OperationProgress::Failed(format!("{name} failed{why}")),
        BackupPhase::Unusable => OperationProgress::Failed(format!(
            "{name} is stored, but is unusable, because its verification failed{why}"
        )),
    }
}

fn is_verified(status: &taffrail_crds::EtcdBackupStatus) -> bool {
    let verified = status.verification.as_ref();
    verified.is_some_and(|one| one.verified_at.is_some())
}

fn stored(name: &str, status: &taffrail_crds::EtcdBackupStatus) -> String {
    let artifact = status.artifact.clone().unwrap_or_default();
    let verified = if is_verified(status) { ", verified" } else { "" };
    let (uri, size, revision) = (artifact.uri, bytes(artifact.size_bytes), artifact.revision);
    format!("{name} Succeeded: {uri}, {size}, revision {revision}{verified}")
}
