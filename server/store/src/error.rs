//! Errors: one struct per cause, one enum per operation. The texts are for logs; the wire has its own table.

use std::io::ErrorKind;
use std::path::PathBuf;

use crate::AuthError;

/// The requested revision is below the compaction floor.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("revision {requested} has been compacted, the oldest readable one is {compacted}")]
pub struct Compacted {
    pub requested: i64,
    pub compacted: i64,
}

/// The requested revision does not exist yet.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("revision {requested} is in the future, the newest one is {current}")]
pub struct FutureRevision {
    pub requested: i64,
    pub current: i64,
}

/// A put wants to keep the value or lease of a key that does not exist.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("key not found")]
pub struct KeyNotFound;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("lease {0:016x} not found")]
pub struct LeaseNotFound(pub i64);

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("lease {0:016x} already exists")]
pub struct LeaseExists(pub i64);

/// The NOSPACE alarm is active: requests that add data are refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("database space exceeded")]
pub struct NoSpace;

/// The CORRUPT alarm is active: requests that concern keys or leases are refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("corrupt cluster")]
pub struct Corrupt;

/// Why an entry was refused. The reason is the same on every member.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ApplyError {
    #[error(transparent)]
    Compacted(#[from] Compacted),
    #[error(transparent)]
    FutureRevision(#[from] FutureRevision),
    #[error(transparent)]
    KeyNotFound(#[from] KeyNotFound),
    #[error(transparent)]
    LeaseNotFound(#[from] LeaseNotFound),
    #[error(transparent)]
    LeaseExists(#[from] LeaseExists),
    #[error(transparent)]
    NoSpace(#[from] NoSpace),
    #[error(transparent)]
    Corrupt(#[from] Corrupt),
    #[error(transparent)]
    Auth(#[from] AuthError),
    /// An entry that this version does not understand, or that no member should have proposed.
    #[error("malformed entry: {0}")]
    Malformed(String),
}

/// Why a read could not be answered.
#[derive(Debug, thiserror::Error)]
pub enum RangeError {
    /// The result exceeds its allowance and cannot be read in batches.
    #[error("the response does not fit into memory")]
    TooLarge,
    #[error(transparent)]
    Compacted(#[from] Compacted),
    #[error(transparent)]
    FutureRevision(#[from] FutureRevision),
    #[error(transparent)]
    Failure(#[from] StoreFailure),
}

/// Why history could not be read.
#[derive(Debug, thiserror::Error)]
pub enum EventsError {
    #[error(transparent)]
    Compacted(#[from] Compacted),
    #[error(transparent)]
    Failure(#[from] StoreFailure),
}

/// The storage engine failed or returned invalid data. The member must stop, because a failed write or fsync leaves
/// unknown bytes on disk.
#[derive(Debug, thiserror::Error)]
pub enum StoreFailure {
    /// The engine's own error only says that it is poisoned.
    #[error("the storage engine has stopped writing, because an earlier write failed: is the disk full or broken?")]
    Stopped,
    #[error("the storage engine has stopped writing, and has finished no table for two minutes: does the disk hang?")]
    Stalled,
    #[error("storage engine: {0}")]
    Engine(fjall::Error),
    #[error("stored record is damaged: {0}")]
    Damaged(String),
    #[error("I/O error: {0}")]
    Io(#[from] std::io::Error),
}

impl From<fjall::Error> for StoreFailure {
    fn from(why: fjall::Error) -> Self {
        match why {
            fjall::Error::Poisoned => Self::Stopped,
            why => Self::Engine(why),
        }
    }
}

impl StoreFailure {
    /// Returns whether the disk was full. Data that could not be written is still in memory or in the log.
    pub fn is_no_space(&self) -> bool {
        matches!(self.io_kind(), Some(ErrorKind::StorageFull | ErrorKind::QuotaExceeded))
    }

    pub(crate) fn io_kind(&self) -> Option<ErrorKind> {
        match self {
            Self::Io(why) | Self::Engine(fjall::Error::Io(why) | fjall::Error::Storage(fjall::LsmError::Io(why))) => {
                Some(why.kind())
            }
            Self::Stopped | Self::Stalled => Some(ErrorKind::Other),
            Self::Engine(_) | Self::Damaged(_) => None,
        }
    }
}

/// Ends each error that refuses a damaged data directory.
pub const DAMAGE_ADVICE: &str = "if the cluster still has a quorum, remove this member and add it again empty; otherwise \
    restore a snapshot, which `taffrail snapshot save FILE --data-dir DIR --salvage` can create from the remaining data";

/// Why a store could not be opened. Each text says what to do.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error("{dir} holds format {found}, this version reads up to {known}: start a newer version on it", dir = .dir.display())]
    Newer { dir: PathBuf, found: u64, known: u64 },
    #[error("{dir} is in use by another process: stop that one first", dir = .dir.display())]
    InUse { dir: PathBuf },
    #[error("{dir} is damaged ({why}): {DAMAGE_ADVICE}", dir = .dir.display())]
    Damaged { dir: PathBuf, why: String },
    #[error(transparent)]
    Failure(#[from] StoreFailure),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_disk_is_distinguished_from_a_broken_one() {
        let full = || std::io::Error::from(ErrorKind::StorageFull);
        assert!(StoreFailure::from(full()).is_no_space());
        assert!(StoreFailure::from(fjall::Error::Io(full())).is_no_space());
        assert!(StoreFailure::from(fjall::Error::Storage(fjall::LsmError::Io(full()))).is_no_space());
        assert!(!StoreFailure::from(fjall::Error::Poisoned).is_no_space());
        assert!(!StoreFailure::from(std::io::Error::from(ErrorKind::InvalidData)).is_no_space());
    }
}
