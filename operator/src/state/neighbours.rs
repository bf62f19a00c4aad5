//! What a schedule must know of the other clusters and schedules in its namespace. All schedules share one reading of them,
//! because each would otherwise read all others: with a thousand schedules, a million objects.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use kube::api::{Api, ListParams};
use kube::core::DeserializeGuard;
use taffrail_crds::{BackupTarget, EtcdBackupSchedule, EtcdCluster, EtcdRollback, ROLL_BACK_TO, RestorePhase};

use super::context::Context;

/// Nothing is deleted because of an older reading.
const AGE_MAX: SignedDuration = SignedDuration::from_secs(15);

/// The last reading of each namespace.
#[derive(Clone, Default)]
pub struct Neighbours(Arc<Mutex<HashMap<String, LastReading>>>);

/// Locked while it is read again, so that the others wait for the result.
type LastReading = Arc<tokio::sync::Mutex<Option<Arc<Reading>>>>;

pub struct Reading {
    pub at: Timestamp,
    /// Backups that clusters are being restored from.
    pub restored: RestoreSources,
    /// Name, UID and target of each schedule.
    pub schedules: Vec<(String, Option<String>, BackupTarget)>,
    /// Their names, by cluster.
    pub schedules_of: HashMap<String, Vec<String>>,
}

impl Reading {
    pub fn has(&self, schedule: &EtcdBackupSchedule) -> bool {
        let names = self.schedules_of.get(&schedule.spec.template.cluster_ref.name);
        names.is_some_and(|names| names.contains(&schedule.name_any()))
    }
}

impl Neighbours {
    /// Returns a reading that is at most some seconds old and suffices, or a new one.
    pub async fn read(
        &self,
        context: &Context,
        namespace: &str,
        suffices: impl Fn(&Reading) -> bool,
    ) -> Result<Arc<Reading>, kube::Error> {
        let shared = self.of(namespace);
        let mut last = shared.lock().await;
        let now = context.now();
        if let Some(last) = last
            .clone()
            .filter(|last| now.duration_since(last.at) <= AGE_MAX && suffices(last))
        {
            return Ok(last);
        }
        let every = ListParams::default();
        let clusters = Api::<EtcdCluster>::namespaced(context.client.clone(), namespace);
        let schedules = Api::<EtcdBackupSchedule>::namespaced(context.client.clone(), namespace);
        let schedules = schedules.list(&every).await?.items.into_iter();
        let mut schedules_of = HashMap::<_, Vec<_>>::new();
        for one in schedules.as_slice() {
            schedules_of
                .entry(one.spec.template.cluster_ref.name.clone())
                .or_default()
                .push(one.name_any());
        }
        // In this order, because a request moves from the cluster's annotations to an EtcdRollback.
        let mut restored = restored(&clusters.list(&every).await?.items);
        let rollbacks = Api::<DeserializeGuard<EtcdRollback>>::namespaced(context.client.clone(), namespace);
        let rollbacks = rollbacks
            .list(&every)
            .await?
            .into_iter()
            .filter_map(|guarded| guarded.0.ok());
        let open = rollbacks.filter(|request| !request.phase().is_final());
        for request in open {
            match request.spec.schedule_name {
                Some(schedule) => restored.folders.push(schedule),
                None => restored.backups.push(request.spec.backup_name),
            }
        }
        let reading = Arc::new(Reading {
            schedules_of,
            at: now,
            restored,
            schedules: schedules
                .map(|one| (one.name_any(), one.uid(), location(&one.spec.template.target)))
                .collect(),
        });
        *last = Some(reading.clone());
        Ok(reading)
    }

    fn of(&self, namespace: &str) -> LastReading {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.entry(namespace.to_owned()).or_default().clone()
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RestoreSources {
    pub backups: Vec<String>,
    pub keys: Vec<String>,
    /// Names of schedules and paths of folders, from which a pod is about to choose a backup.
    pub folders: Vec<String>,
}

/// Returns the backups that clusters are about to be bootstrapped from or rolled back to.
pub fn restored(clusters: &[EtcdCluster]) -> RestoreSources {
    let back = clusters.iter().filter_map(|one| one.annotations().get(ROLL_BACK_TO));
    let unfounded = clusters
        .iter()
        .filter(|one| one.status.as_ref().is_none_or(|status| status.cluster_id.is_none()));
    let restores = unfounded.filter_map(|one| one.spec.bootstrap.as_ref()?.restore.as_ref());
    let sources: Vec<_> = restores.map(|restore| &restore.source).collect();
    // The status keeps the choice before the cluster loses its ID.
    let decided = clusters.iter().filter_map(|one| one.status.as_ref()?.restore.as_ref());
    let decided = decided.filter(|restore| restore.phase != RestorePhase::Restored);
    let choosing = decided
        .clone()
        .filter(|restore| restore.phase == RestorePhase::Restoring);
    RestoreSources {
        folders: choosing
            .filter_map(|restore| Some(restore.folder.as_ref()?.path.trim_matches('/').to_owned()))
            .collect(),
        backups: sources
            .iter()
            .filter_map(|source| source.backup_name.clone())
            .chain(back.cloned())
            .collect(),
        keys: sources
            .iter()
            .filter_map(|source| Some(source.object.as_ref()?.key.clone()))
            .chain(decided.filter_map(|restore| Some(restore.object.as_ref()?.key.clone())))
            .collect(),
    }
}

/// Returns the target without its credentials, for comparison.
pub fn location(target: &BackupTarget) -> BackupTarget {
    let mut location = target.clone();
    if let Some(s3) = &mut location.s3 {
        s3.credentials_secret_ref = None;
    }
    if let Some(gcs) = &mut location.gcs {
        gcs.credentials_secret_ref = None;
    }
    if let Some(azure) = &mut location.azure {
        azure.credentials_secret_ref = None;
    }
    location
}
