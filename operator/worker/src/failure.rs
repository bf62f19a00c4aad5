//! Failures of a pod's work: a reason for a condition, a message that says what to do, and whether to retry.

use super::Outcome;

/// A termination message may have 4096 bytes in total, but the response of a store can be a whole HTML page.
const MESSAGE_CHARACTERS_MAX: usize = 1200;

/// Reason for a condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// The request, a Secret or a key is invalid.
    InvalidConfiguration,
    NoSuchBucket,
    AccessDenied,
    CredentialsExpired,
    /// The store's certificate is not trusted, or the store does not trust ours.
    CertificateNotTrusted,
    /// No progress within the time limit.
    Stalled,
    StoreUnreachable,
    /// The store answers with a temporary error.
    StoreUnavailable,
    StorageFull,
    /// A disk failed, or a file is unreadable.
    DiskError,
    /// The object does not exist.
    NotFound,
    /// A folder has no backup yet.
    BackupMissing,
    /// Several folders or histories match.
    BackupAmbiguous,
    /// Changes after the backup are not stored.
    ChangesMissing,
    /// An object of this name exists already.
    AlreadyExists,
    /// The directory contains other files.
    DirectoryNotEmpty,
    Truncated,
    ChecksumMismatch,
    DecryptionFailed,
    NotASnapshot,
    /// The manifest and the EtcdBackup contradict each other.
    ManifestMismatch,
    /// The backup was made by a newer version.
    NewerFormat,
    NoMemberAvailable,
    MemberBehind,
    /// An endpoint belongs to another cluster.
    ClusterIdMismatch,
    MemberAccessDenied,
    NoQuorum,
    /// The alarm CORRUPT is active.
    MemberCorrupt,
    /// The restored data differ from those that were backed up.
    DataMismatch,
    /// The pod was stopped.
    PodStopped,
    Failed,
}

impl Reason {
    fn permanent(self) -> bool {
        use Reason::*;
        match self {
            InvalidConfiguration
            | NoSuchBucket
            | AccessDenied
            | CredentialsExpired
            | CertificateNotTrusted
            | StorageFull
            | NotFound
            | ChangesMissing
            | BackupAmbiguous
            | ClusterIdMismatch
            | AlreadyExists
            | DirectoryNotEmpty
            | ChecksumMismatch
            | DecryptionFailed
            | NotASnapshot
            | ManifestMismatch
            | NewerFormat
            | MemberAccessDenied
            | DataMismatch => true,
            Stalled | StoreUnreachable | StoreUnavailable | DiskError | Truncated | NoMemberAvailable
            | MemberBehind | NoQuorum | MemberCorrupt | BackupMissing | PodStopped | Failed => false,
        }
    }
}

/// Why the work failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason:?}: {message}")]
pub struct WorkFailure {
    pub reason: Reason,
    pub message: String,
    /// Another attempt would fail as well.
    pub permanent: bool,
}

impl WorkFailure {
    pub fn new(reason: Reason, message: impl Into<String>) -> Self {
        Self {
            reason,
            message: message.into(),
            permanent: reason.permanent(),
        }
    }

    /// Creates a failure for a file that cannot be read or written.
    pub fn disk(path: &std::path::Path, error: &std::io::Error) -> Self {
        use std::io::ErrorKind::{PermissionDenied, QuotaExceeded, ReadOnlyFilesystem, StorageFull};
        let (reason, hint) = match error.kind() {
            StorageFull | QuotaExceeded => (Reason::StorageFull, ": the volume is full: enlarge it or free space"),
            PermissionDenied => (
                Reason::AccessDenied,
                ": the pod's user needs write access (see the volume's fsGroup)",
            ),
            ReadOnlyFilesystem => (Reason::AccessDenied, ": the volume is mounted read-only"),
            _ => (Reason::DiskError, ""),
        };
        Self::new(reason, format!("{}: {error}{hint}", path.display()))
    }

    /// Returns whether the data arrived damaged or are of the wrong kind, although the transfer itself did not fail.
    pub fn is_damage(&self) -> bool {
        use Reason::{ChecksumMismatch, DecryptionFailed, NotASnapshot, Truncated};
        matches!(
            self.reason,
            ChecksumMismatch | DecryptionFailed | NotASnapshot | Truncated
        )
    }

    pub fn outcome(&self) -> Outcome {
        Outcome::Failed {
            reason: format!("{:?}", self.reason),
            message: self.message.chars().take(MESSAGE_CHARACTERS_MAX).collect(),
            permanent: self.permanent,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Error, ErrorKind};
    use std::path::Path;

    use super::*;

    #[test]
    fn full_volume_is_a_permanent_failure() {
        let failure = WorkFailure::disk(Path::new("/backups/a"), &Error::from(ErrorKind::StorageFull));
        assert_eq!((failure.reason, failure.permanent), (Reason::StorageFull, true));
        assert!(failure.message.starts_with("/backups/a: "), "{failure}");
    }

    #[test]
    fn long_error_is_cut_to_the_termination_message() {
        let outcome = WorkFailure::new(Reason::StoreUnavailable, "<p>".repeat(5000)).outcome();
        assert!(serde_json::to_string(&outcome).unwrap().len() < 4096);
        let expected = |permanent| {
            matches!(&outcome, Outcome::Failed { reason, permanent: h, .. } if reason ==
            "StoreUnavailable" && *h == permanent)
        };
        assert!(expected(false));
    }
}
