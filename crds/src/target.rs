//! Targets of backups, and their compression and encryption.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::SecretRef;
use crate::tls::is_false;

/// Where backups are stored. Set exactly one field.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq, Default)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("[has(self.s3), has(self.gcs), has(self.azure), has(self.volume)].filter(one, one).size() == 1").message("must have exactly one of s3, gcs, azure and volume"))]
pub struct BackupTarget {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub s3: Option<S3Target>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gcs: Option<GcsTarget>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub azure: Option<AzureTarget>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub volume: Option<VolumeTarget>,
}

/// S3, or any compatible object store.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq, Default)]
#[serde(rename_all = "camelCase")]
pub struct S3Target {
    #[schemars(length(min = 3, max = 63))]
    pub bucket: String,
    /// Prefix for the names of objects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    #[x_kube(validation = Rule::new("!self.startsWith('/') && !self.contains('//')").message("must be a path without a leading slash"))]
    pub prefix: Option<String>,
    /// Region of the bucket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub region: Option<String>,
    /// URL of the server, if it is not AWS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    #[x_kube(validation = Rule::new("isURL(self) && (self.startsWith('http://') || self.startsWith('https://'))").message("must be a URL, for example https://s3.example.org"))]
    pub endpoint: Option<String>,
    /// Put the name of the bucket into the path of URLs instead of the host name. Many compatible stores require this.
    #[serde(default, skip_serializing_if = "is_false")]
    pub force_path_style: bool,
    /// Asks the store to encrypt each object, as some bucket policies demand: `AES256`, `aws:kms` or `aws:kms:dsse`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16), regex(pattern = "^(AES256|aws:kms|aws:kms:dsse)$"))]
    pub server_side_encryption: Option<String>,
    /// ID or ARN of the key for that. On its own, it means `aws:kms`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 2048))]
    pub kms_key_id: Option<String>,
    /// A Secret with `accessKeyId` and `secretAccessKey`, and optionally `sessionToken` and `ca.crt`. Absent, or with
    /// `ca.crt` alone: the pod's identity is used (`serviceAccountName`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credentials_secret_ref: Option<SecretRef>,
}

/// Google Cloud Storage.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct GcsTarget {
    #[schemars(length(min = 3, max = 222))]
    pub bucket: String,
    /// Prefix for the names of objects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    #[x_kube(validation = Rule::new("!self.startsWith('/') && !self.contains('//')").message("must be a path without a leading slash"))]
    pub prefix: Option<String>,
    /// A Secret with `credentials.json`, the key of a service account. Absent: the pod's identity is used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credentials_secret_ref: Option<SecretRef>,
}

/// Azure Blob Storage.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct AzureTarget {
    /// Name of the storage account.
    #[schemars(length(min = 3, max = 24))]
    pub account: String,
    #[schemars(length(min = 3, max = 63))]
    pub container: String,
    /// Prefix for the names of objects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    #[x_kube(validation = Rule::new("!self.startsWith('/') && !self.contains('//')").message("must be a path without a leading slash"))]
    pub prefix: Option<String>,
    /// URL of the server, if it is not Azure's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    #[x_kube(validation = Rule::new("isURL(self) && (self.startsWith('http://') || self.startsWith('https://'))").message("must be a URL, for example https://account.blob.core.windows.net"))]
    pub endpoint: Option<String>,
    /// A Secret with `accountKey`, or `sasToken`, or `tenantId`, `clientId` and `clientSecret`. Absent: the pod's identity
    /// is used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credentials_secret_ref: Option<SecretRef>,
}

/// A volume in the same namespace.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct VolumeTarget {
    /// A PersistentVolumeClaim that is used only for backups.
    #[schemars(length(min = 1, max = 253))]
    pub claim_name: String,
    /// A directory on the volume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    #[x_kube(validation = Rule::new("!self.startsWith('/') && !self.contains('..')").message("must be a relative path within the volume"))]
    pub prefix: Option<String>,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum Compression {
    #[default]
    Zstd,
    None,
}

/// Encrypts backups with age before they leave the pod. Set at least one field.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq, Default)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("has(self.identitySecretRef) || (has(self.recipients) && self.recipients.size() > 0)").message("must have recipients or identitySecretRef"))]
pub struct Encryption {
    /// Public keys (`age1pq1...` or classic `age1...`, not both). The identity of any of them can decrypt the backup.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), inner(length(max = 1959)))]
    #[x_kube(validation = Rule::new("self.all(one, one.matches('^age1[02-9ac-hj-np-z]{58}$') || (size(one) == 1959 && one.matches('^age1pq1[02-9ac-hj-np-z]+$')))").message("recipients must be public age keys: age1 followed by 58 letters and digits, or age1pq1 followed by 1952"))]
    pub recipients: Vec<String>,
    /// A Secret with the key `identity`, which holds lines `AGE-SECRET-KEY-...`. Backups are also encrypted for them.
    /// Verification and restore need it to decrypt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity_secret_ref: Option<SecretRef>,
}

impl Encryption {
    /// The Secret with the key to decrypt.
    pub fn identity_secret(&self) -> Option<&str> {
        Some(&self.identity_secret_ref.as_ref()?.name)
    }
}
