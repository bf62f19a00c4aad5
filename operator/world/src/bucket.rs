//! Reads the simulated bucket with the worker's own catalog. Revision N is the Nth write in a log.

use taffrail_crds::Artifact;
use taffrail_worker::WorkFailure;
use taffrail_worker::catalog::{Catalog, Wanted};
use taffrail_worker::manifest::Manifest;
use taffrail_worker::request::Fetch;
use taffrail_worker::store::Listed;

use crate::{State, Stored};

pub fn artifact_of(key: &str, stored: &Stored) -> Artifact {
    Artifact {
        uri: format!("volume://shelf/{key}"),
        key: key.into(),
        revision: stored.log.len() as i64,
        taken_at: stored.taken_at.to_string(),
        changes: stored.changes.clone(),
        ..Artifact::default()
    }
}

impl State {
    pub fn catalog(&self, folder: &str) -> Catalog {
        let prefix = format!("{folder}/");
        let keys = self
            .bucket
            .keys()
            .chain(self.changes.keys())
            .filter(|key| key.starts_with(&prefix));
        let listed: Vec<Listed> = keys
            .map(|key| Listed {
                key: key.clone(),
                bytes: 0,
                modified: self.now,
            })
            .collect();
        let backups = self.bucket.iter().filter(|(key, _)| key.starts_with(&prefix));
        let manifests = backups.map(|(key, stored)| {
            (
                key.as_str(),
                Ok(Manifest::new(artifact_of(key, stored), Default::default())),
            )
        });
        Catalog::new(&listed, manifests.collect())
    }

    /// Returns the backup that a pod would choose from a folder, and its data after the changes are applied.
    pub fn restore_from(
        &self,
        folder: &str,
        history: Option<&str>,
        wanted: Wanted,
    ) -> Result<(Artifact, Stored), WorkFailure> {
        let mut catalog = self.catalog(folder);
        history.map_or(Ok(()), |history| catalog.select_history(history))?;
        let choice = catalog.choose(wanted)?;
        let mut data = self.bucket[&choice.backup.key].clone();
        for object in &choice.range.changes {
            let last = match wanted {
                Wanted::NewestBackup => break,
                Wanted::Time(time) if object.since > time => break,
                Wanted::Revision(revision) => revision.min(object.last),
                _ => object.last,
            };
            let log = &self.changes[&format!("{folder}/changes/{}/{}", choice.history.id, object.name)];
            data.log
                .extend(log.get(data.log.len()..last as usize).unwrap_or_default());
        }
        Ok((choice.backup.clone(), data))
    }

    pub(crate) fn fetch_from_folder(&self, fetch: &Fetch) -> Result<(Artifact, Stored), WorkFailure> {
        let history = fetch
            .in_folder
            .as_ref()
            .and_then(|selection| selection.history.as_deref());
        self.restore_from(&fetch.key, history, Wanted::until(fetch.until.as_ref(), self.now))
    }
}
