//! Opens a store outside of Kubernetes, from a URL or a directory and the clouds' environment variables.

use std::path::Path;
use std::sync::Arc;

use taffrail_crds::{AzureTarget, BackupTarget, GcsTarget, S3Target, VolumeTarget};

use super::BackupStore;
use crate::mount_paths::MountPaths;
use crate::{Reason, WorkFailure};

const STALL_SECONDS: u64 = 20;

impl BackupStore {
    /// `location` is a directory, or a URL as in the status of an EtcdBackup.
    pub fn open_location(location: &str) -> Result<Self, WorkFailure> {
        let invalid = |why: &str| {
            WorkFailure::new(
                Reason::InvalidConfiguration,
                format!(
                    "{location:?} {why}: name a directory, s3://BUCKET/PATH, gs://BUCKET/PATH or azure://ACCOUNT/CONTAINER/PATH"
                ),
            )
        };
        // There are no Secrets.
        let mut mount_paths = MountPaths::below(Path::new("/nonexistent"));
        let mut target = BackupTarget::default();
        let (scheme, rest) = location.split_once("://").unwrap_or(("file", location));
        let (bucket, prefix) = first_segment(rest);
        match scheme.to_lowercase().as_str() {
            "file" if Path::new(rest).is_dir() => {
                mount_paths.volume = rest.into();
                target.volume = Some(VolumeTarget {
                    claim_name: rest.into(),
                    prefix: None,
                });
            }
            "file" => return Err(invalid("is not a directory")),
            _ if bucket.is_empty() => return Err(invalid("has no bucket")),
            "s3" => {
                let endpoint = variable(&["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"]);
                target.s3 = Some(S3Target {
                    bucket,
                    prefix,
                    force_path_style: endpoint.is_some(),
                    endpoint,
                    ..S3Target::default()
                });
            }
            "gs" => {
                target.gcs = Some(GcsTarget {
                    bucket,
                    prefix,
                    credentials_secret_ref: None,
                })
            }
            "azure" => {
                let (container, prefix) = first_segment(&prefix.ok_or_else(|| invalid("has no container"))?);
                let endpoint = variable(&["AZURE_STORAGE_ENDPOINT"]);
                target.azure = Some(AzureTarget {
                    account: bucket,
                    container,
                    prefix,
                    endpoint,
                    credentials_secret_ref: None,
                });
            }
            _ => return Err(invalid("is not supported")),
        }
        let store = Self::open(&target, &mount_paths, Arc::default(), STALL_SECONDS)?;
        Ok(Self {
            uri: location.trim_end_matches('/').into(),
            ..store
        })
    }
}

fn first_segment(path: &str) -> (String, Option<String>) {
    let (first, rest) = path.split_once('/').unwrap_or((path, ""));
    (first.into(), (!rest.is_empty()).then(|| rest.into()))
}

fn variable(names: &[&str]) -> Option<String> {
    names
        .iter()
        .filter_map(|name| std::env::var(name).ok())
        .find(|value| !value.is_empty())
}
