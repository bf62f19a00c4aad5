//! Creates a store from a target and the files of its Secret.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, Checksum};
use object_store::azure::MicrosoftAzureBuilder;
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::local::LocalFileSystem;
use object_store::{BackoffConfig, ObjectStore, RetryConfig};
use taffrail_crds::{AzureTarget, BackupTarget, GcsTarget, S3Target, VolumeTarget};

use super::http::HttpClientFactory;
use super::{BackupStore, spelling};
use crate::mount_paths::{MountPaths, needed, text};
use crate::progress::TransferProgress;
use crate::{Reason, WorkFailure};

/// Default region, which S3-compatible servers other than AWS expect.
const REGION: &str = "us-east-1";
/// Retries end after a time, not after a number: a store that restarts refuses many requests within seconds.
const RETRIES_MAX: usize = 1000;

impl BackupStore {
    /// Fails if the target or its Secret is invalid, or a volume is not mounted. Does not connect yet. Transfers without
    /// progress are aborted after `stall_seconds`, and refused requests are repeated for twice that time.
    pub fn open(
        target: &BackupTarget,
        mount_paths: &MountPaths,
        progress: Arc<TransferProgress>,
        stall_seconds: u64,
    ) -> Result<Self, WorkFailure> {
        spelling::check(target, &mount_paths.credentials)?;
        let BackupTarget { s3, gcs, azure, volume } = target;
        let stall = Duration::from_secs(stall_seconds.max(1));
        let retries = RetryConfig {
            backoff: BackoffConfig {
                init_backoff: Duration::from_millis(200),
                // A pause must not look like a stalled transfer.
                max_backoff: stall / 6,
                base: 2.,
            },
            max_retries: RETRIES_MAX,
            retry_timeout: stall * 2,
        };
        let (objects, mounted, prefix, uri) = match (s3, gcs, azure, volume) {
            (Some(s3), None, None, None) => (
                amazon(s3, mount_paths, &progress, retries)?,
                None,
                &s3.prefix,
                format!("s3://{}", s3.bucket),
            ),
            (None, Some(gcs), None, None) => (
                google(gcs, mount_paths, &progress, retries)?,
                None,
                &gcs.prefix,
                format!("gs://{}", gcs.bucket),
            ),
            (None, None, Some(azure), None) => {
                let uri = format!("azure://{}/{}", azure.account, azure.container);
                (
                    microsoft(azure, mount_paths, &progress, retries)?,
                    None,
                    &azure.prefix,
                    uri,
                )
            }
            (None, None, None, Some(volume)) => {
                let (objects, root) = local(volume, mount_paths)?;
                (
                    objects,
                    Some(root),
                    &volume.prefix,
                    format!("volume://{}", volume.claim_name),
                )
            }
            _ => return Err(invalid("the target must have exactly one of s3, gcs, azure and volume")),
        };
        let prefix = prefix.as_deref().unwrap_or_default().trim_matches('/').to_owned();
        let uri = format!("{uri}/{prefix}").trim_end_matches('/').to_owned();
        Ok(Self {
            objects,
            mounted,
            prefix,
            uri,
            progress,
            stall,
            deletion_refused: Arc::default(),
            lacks_conditions: Arc::default(),
        })
    }
}

type SharedObjectStore = Arc<dyn ObjectStore>;

/// Such a Secret goes with the identity of the pod. The kubelet adds files whose names begin with dots.
fn has_only_ca(secret: &Path) -> bool {
    let names = std::fs::read_dir(secret)
        .into_iter()
        .flatten()
        .flatten()
        .map(|file| file.file_name());
    names
        .filter(|name| !name.as_encoded_bytes().starts_with(b"."))
        .eq(["ca.crt"])
}

/// No bucket can be put in front of an IP address.
fn is_path_style(target: &S3Target) -> bool {
    let endpoint = target.endpoint.as_deref().and_then(|url| url::Url::parse(url).ok());
    target.force_path_style || endpoint.is_some_and(|url| url.domain().is_none())
}

fn amazon(
    target: &S3Target,
    mount_paths: &MountPaths,
    progress: &Arc<TransferProgress>,
    retries: RetryConfig,
) -> Result<SharedObjectStore, WorkFailure> {
    let builder = match target.credentials_secret_ref.is_some() && !has_only_ca(&mount_paths.credentials) {
        true => s3_keys(&mount_paths.credentials)?,
        false => AmazonS3Builder::from_env(),
    };
    let builder = s3_settings(builder, target)?
        .with_retry(retries)
        .with_http_connector(connector(&mount_paths.credentials, progress)?);
    Ok(Arc::new(builder.build().map_err(|error| invalid_target(&error))?))
}

fn s3_settings(mut builder: AmazonS3Builder, target: &S3Target) -> Result<AmazonS3Builder, WorkFailure> {
    let region = target
        .region
        .clone()
        .or_else(|| builder.get_config_value(&AmazonS3ConfigKey::Region));
    // The library's default for web identities is in the domain amazonaws.com, which China's regions are not.
    if let Some(region) = region.as_ref().filter(|region| region.starts_with("cn-"))
        && builder.get_config_value(&AmazonS3ConfigKey::StsEndpoint).is_none()
    {
        builder = builder.with_config(
            AmazonS3ConfigKey::StsEndpoint,
            format!("https://sts.{region}.amazonaws.com.cn"),
        );
    }
    builder = builder
        .with_bucket_name(&target.bucket)
        .with_region(region.unwrap_or_else(|| REGION.into()))
        // Some S3-compatible servers do not support bulk deletion.
        .with_disable_bulk_delete(true)
        .with_virtual_hosted_style_request(!is_path_style(target));
    if let Some(endpoint) = &target.endpoint {
        builder = builder.with_allow_http(true).with_endpoint(address(endpoint, target)?);
    }
    if let Some(key) = &target.kms_key_id {
        builder = builder.with_sse_kms_encryption(key);
    }
    if let Some(kind) = &target.server_side_encryption {
        let setting = "aws_server_side_encryption"
            .parse()
            .map_err(|error| invalid_target(&error))?;
        builder = builder.with_config(setting, kind);
    }
    // AWS requires a checksum in buckets with object lock. Some other servers do not support it.
    let endpoint = builder.get_config_value(&AmazonS3ConfigKey::Endpoint);
    Ok(match endpoint.is_none_or(|endpoint| is_aws(&endpoint)) {
        true => builder.with_checksum_algorithm(Checksum::SHA256),
        false => builder,
    })
}

fn is_aws(endpoint: &str) -> bool {
    let url = url::Url::parse(endpoint).ok();
    let host = url.as_ref().and_then(url::Url::host_str).unwrap_or_default();
    [".amazonaws.com", ".amazonaws.com.cn"]
        .iter()
        .any(|domain| host.ends_with(domain))
}

fn s3_keys(folder: &Path) -> Result<AmazonS3Builder, WorkFailure> {
    let builder = AmazonS3Builder::new()
        .with_access_key_id(needed(folder, "accessKeyId")?)
        .with_secret_access_key(needed(folder, "secretAccessKey")?);
    Ok(match text(folder, "sessionToken")? {
        Some(token) => builder.with_token(token),
        None => builder,
    })
}

/// Returns the endpoint. With virtual-hosted-style requests the bucket is part of the hostname.
fn address(endpoint: &str, target: &S3Target) -> Result<String, WorkFailure> {
    let endpoint = endpoint.trim_end_matches('/');
    let (scheme, host) = endpoint
        .split_once("://")
        .ok_or_else(|| invalid(&format!("{endpoint} is not a valid URL")))?;
    Ok(match is_path_style(target) {
        true => endpoint.to_owned(),
        false => format!("{scheme}://{}.{host}", target.bucket),
    })
}

fn google(
    target: &GcsTarget,
    mount_paths: &MountPaths,
    progress: &Arc<TransferProgress>,
    retries: RetryConfig,
) -> Result<SharedObjectStore, WorkFailure> {
    let builder = match target.credentials_secret_ref.is_some() && !has_only_ca(&mount_paths.credentials) {
        true => GoogleCloudStorageBuilder::new()
            .with_service_account_key(needed(&mount_paths.credentials, "credentials.json")?),
        false => GoogleCloudStorageBuilder::from_env(),
    };
    let builder = builder
        .with_bucket_name(&target.bucket)
        .with_retry(retries)
        .with_http_connector(connector(&mount_paths.credentials, progress)?);
    Ok(Arc::new(builder.build().map_err(|error| invalid_target(&error))?))
}

fn microsoft(
    target: &AzureTarget,
    mount_paths: &MountPaths,
    progress: &Arc<TransferProgress>,
    retries: RetryConfig,
) -> Result<SharedObjectStore, WorkFailure> {
    let mut builder = match target.credentials_secret_ref.is_some() && !has_only_ca(&mount_paths.credentials) {
        true => azure_keys(&mount_paths.credentials)?,
        false => MicrosoftAzureBuilder::from_env(),
    };
    builder = builder
        .with_account(&target.account)
        .with_container_name(&target.container)
        .with_retry(retries)
        .with_http_connector(connector(&mount_paths.credentials, progress)?);
    if let Some(endpoint) = &target.endpoint {
        builder = builder
            .with_allow_http(true)
            .with_endpoint(endpoint.trim_end_matches('/').into());
    }
    Ok(Arc::new(builder.build().map_err(|error| invalid_target(&error))?))
}

fn azure_keys(folder: &Path) -> Result<MicrosoftAzureBuilder, WorkFailure> {
    let builder = MicrosoftAzureBuilder::new();
    match (text(folder, "accountKey")?, text(folder, "sasToken")?) {
        (Some(key), _) => Ok(builder.with_access_key(key)),
        (None, Some(token)) => {
            let pairs = pairs(&token);
            Ok(builder.with_sas_authorization(pairs))
        }
        (None, None) => match text(folder, "clientSecret")? {
            Some(secret) => Ok(builder.with_client_secret_authorization(
                needed(folder, "clientId")?,
                secret,
                needed(folder, "tenantId")?,
            )),
            None => Err(invalid(
                "the Secret of the target needs accountKey, sasToken or clientSecret",
            )),
        },
    }
}

/// Parses a SAS token, which is a percent-encoded URL query: `sv=...&sig=...`.
fn pairs(token: &str) -> Vec<(String, String)> {
    let token = token.trim_start_matches('?');
    url::form_urlencoded::parse(token.as_bytes()).into_owned().collect()
}

fn local(target: &VolumeTarget, mount_paths: &MountPaths) -> Result<(SharedObjectStore, PathBuf), WorkFailure> {
    let root = std::fs::canonicalize(&mount_paths.volume).map_err(|error| {
        let message = format!(
            "the volume {} is not mounted at {}: {error}",
            target.claim_name,
            mount_paths.volume.display()
        );
        WorkFailure::new(Reason::NoSuchBucket, message)
    })?;
    let files = LocalFileSystem::new_with_prefix(&root).map_err(|error| invalid_target(&error))?;
    Ok((Arc::new(files), root))
}

fn connector(credentials: &Path, progress: &Arc<TransferProgress>) -> Result<HttpClientFactory, WorkFailure> {
    Ok(HttpClientFactory::new(text(credentials, "ca.crt")?, progress.clone()))
}

fn invalid_target(error: &object_store::Error) -> WorkFailure {
    super::refusal::unusable(error)
}

fn invalid(message: &str) -> WorkFailure {
    WorkFailure::new(Reason::InvalidConfiguration, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_keys_of_a_secret_say_how_to_log_in() {
        let secret = tempfile::tempdir().unwrap();
        let add = |keys: &[&str]| {
            keys.iter()
                .for_each(|key| std::fs::write(secret.path().join(key), "x").unwrap())
        };
        add(&["..data", "ca.crt"]);
        assert!(has_only_ca(secret.path()));
        add(&["clientId", "clientSecret"]);
        assert!(!has_only_ca(secret.path()));
        assert!(azure_keys(secret.path()).unwrap_err().message.contains("tenantId"));
        add(&["tenantId"]);
        assert!(azure_keys(secret.path()).is_ok());
    }

    #[test]
    fn web_identities_in_china_use_its_token_service() {
        let endpoint = |builder: AmazonS3Builder, region: &str| {
            let builder = s3_settings(builder.with_region(region), &S3Target::default()).unwrap();
            builder.get_config_value(&AmazonS3ConfigKey::StsEndpoint)
        };
        assert_eq!(
            endpoint(AmazonS3Builder::new(), "cn-north-1").unwrap(),
            "https://sts.cn-north-1.amazonaws.com.cn"
        );
        assert_eq!(endpoint(AmazonS3Builder::new(), "eu-west-1"), None);
        let configured = AmazonS3Builder::new().with_config(AmazonS3ConfigKey::StsEndpoint, "https://sts.example");
        assert_eq!(endpoint(configured, "cn-north-1").unwrap(), "https://sts.example");
    }

    #[test]
    fn uploads_to_aws_have_a_checksum() {
        let table = [
            (None, true),
            (Some("https://s3.eu-west-1.amazonaws.com"), true),
            (Some("https://s3.cn-north-1.amazonaws.com.cn/"), true),
            (Some("http://minio.storage.svc:9000"), false),
            (Some("https://amazonaws.com.example.com"), false),
        ];
        for (endpoint, expected) in table {
            for force_path_style in [true, false] {
                let target = S3Target {
                    bucket: "backups".into(),
                    endpoint: endpoint.map(String::from),
                    force_path_style,
                    ..S3Target::default()
                };
                let builder = s3_settings(AmazonS3Builder::new(), &target).unwrap();
                let checksum = builder.get_config_value(&AmazonS3ConfigKey::Checksum);
                assert_eq!(checksum.as_deref(), expected.then_some("sha256"), "{endpoint:?}");
            }
        }
    }
}
