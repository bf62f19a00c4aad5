//! The manifest: a small JSON object next to each backup. It is written last, so a backup with a manifest is complete.
//!
//! A SHA-256 over the bytes of `backup` protects the contents. Later versions may add fields.

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use sha2::{Digest, Sha256};
use taffrail_crds::Artifact;

use super::request::Origin;
use super::{Reason, WorkFailure};

/// Identifies manifests among other JSON files.
const FORMAT: &str = "taffrail-etcd-backup";
/// Increased only for changes that older readers would misunderstand, not for new fields.
const VERSION: u32 = 1;
/// Maximum size of a manifest.
pub const MANIFEST_BYTES_MAX: u64 = 64 << 10;
/// File name extension of manifests.
pub const ENDING: &str = ".json";

/// An object with this extension beside a backup marks it as having failed its verification.
pub const UNUSABLE_ENDING: &str = ".unusable";

/// The contents of a manifest.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Manifest {
    pub artifact: Artifact,
    pub origin: Origin,
    /// Name and version of the program that wrote it.
    #[serde(default)]
    pub made_by: String,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct ManifestEnvelope<'a> {
    format: String,
    version: u32,
    /// SHA-256 of the bytes of `backup`, in hexadecimal.
    sha256: String,
    #[serde(borrow)]
    backup: &'a RawValue,
}

impl Manifest {
    pub fn new(artifact: Artifact, origin: Origin) -> Self {
        let made_by = concat!("taffrail-operator ", env!("CARGO_PKG_VERSION")).into();
        Self {
            artifact,
            origin,
            made_by,
        }
    }

    /// Returns the key of an object's manifest.
    pub fn key_of(object: &str) -> String {
        format!("{object}{ENDING}")
    }

    pub fn encode(&self) -> Result<Vec<u8>, WorkFailure> {
        let backup = serde_json::value::to_raw_value(self).map_err(|error| unwritable(&error))?;
        let envelope = ManifestEnvelope {
            format: FORMAT.into(),
            version: VERSION,
            sha256: hex(Sha256::digest(backup.get()).as_slice()),
            backup: &backup,
        };
        serde_json::to_vec(&envelope).map_err(|error| unwritable(&error))
    }

    /// Fails if the manifest is damaged, or was made by a newer version.
    pub fn decode(text: &[u8]) -> Result<Self, WorkFailure> {
        let envelope: ManifestEnvelope<'_> =
            serde_json::from_slice(text).map_err(|error| damaged(&error.to_string()))?;
        if envelope.format != FORMAT {
            return Err(damaged(&format!("its format is {:?}", envelope.format)));
        }
        match envelope.version {
            0 => return Err(damaged("its version is 0")),
            VERSION => {}
            version => return Err(newer(version)),
        }
        if hex(Sha256::digest(envelope.backup.get()).as_slice()) != envelope.sha256 {
            return Err(damaged("its checksum does not match its contents"));
        }
        serde_json::from_str(envelope.backup.get()).map_err(|error| damaged(&error.to_string()))
    }
}

pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn unwritable(error: &serde_json::Error) -> WorkFailure {
    WorkFailure::new(Reason::Failed, format!("cannot encode the manifest: {error}"))
}

fn damaged(why: &str) -> WorkFailure {
    let message = format!("the object's manifest is damaged: {why}; use another backup");
    WorkFailure::new(Reason::ChecksumMismatch, message)
}

fn newer(version: u32) -> WorkFailure {
    let message =
        format!("the manifest has version {version}, but this operator supports only {VERSION}: use a newer operator");
    WorkFailure::new(Reason::NewerFormat, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn manifest() -> Manifest {
        let artifact = Artifact {
            key: "ns/demo/nightly/20261122T000000Z-1a2b3c4d.snap".into(),
            revision: 7,
            ..Default::default()
        };
        Manifest::new(
            artifact,
            Origin {
                schedule: Some("ns/nightly".into()),
                ..Default::default()
            },
        )
    }

    #[test]
    fn manifest_describes_the_object() {
        assert_eq!(Manifest::decode(&manifest().encode().unwrap()), Ok(manifest()));
    }

    #[test]
    fn corrupt_manifest_is_rejected() {
        let written = manifest().encode().unwrap();
        for at in 0..written.len() {
            for bit in [0x01, 0x04, 0x20] {
                let mut flipped = written.clone();
                flipped[at] ^= bit;
                assert!(Manifest::decode(&flipped).is_err(), "byte {at} bit {bit}");
            }
        }
    }

    #[test]
    fn unknown_fields_are_ignored_and_newer_formats_rejected() {
        let backup = r#"{"artifact":{"key":"a","colour":"red"},"origin":{"namespace":"n","cluster":"c","clusterUid":"u","backup":"b","backupUid":"v"},"new":[1]}"#;
        let text = |version: u32| {
            let sha256 = hex(Sha256::digest(backup).as_slice());
            format!(r#"{{"format":"{FORMAT}","version":{version},"sha256":"{sha256}","backup":{backup}}}"#)
        };
        assert_eq!(Manifest::decode(text(1).as_bytes()).unwrap().artifact.key, "a");
        assert_eq!(
            Manifest::decode(text(2).as_bytes()).unwrap_err().reason,
            Reason::NewerFormat
        );
    }
}
