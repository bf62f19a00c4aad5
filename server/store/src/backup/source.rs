//! The interface through which a backup is read from the store.

use taffrail_proto::authpb::{Role, User};
use taffrail_proto::etcdserverpb::{AlarmMember, Member};

use crate::mvcc::{self, Extent, IsWanted};
use crate::{Lease, RangeError, StoreFailure, StoredRevision, View};

/// Everything that a backup reads from the store, at one revision.
pub trait BackupSource {
    /// The newest revision.
    fn revision(&self) -> i64;
    /// The compaction floor, -1 if there was no compaction.
    fn compacted(&self) -> i64;
    /// Returns the history in ascending order of revisions: everything above the floor, and the versions that were
    /// current at the floor.
    fn records<'a>(
        &'a self,
        is_wanted: IsWanted<'a>,
    ) -> Result<impl Iterator<Item = Result<StoredRevision, StoreFailure>>, RangeError>;
    /// Returns the size of each record.
    fn extents<'a>(
        &'a self,
        is_wanted: IsWanted<'a>,
    ) -> Result<impl Iterator<Item = Result<Extent, StoreFailure>>, RangeError>;
    fn leases(&self) -> Result<Vec<Lease>, StoreFailure>;
    fn alarms(&self) -> Vec<AlarmMember>;
    fn auth(&self) -> AuthRecords;
}

impl BackupSource for View {
    fn revision(&self) -> i64 {
        self.revision()
    }
    fn compacted(&self) -> i64 {
        self.compacted()
    }
    fn records<'a>(
        &'a self,
        is_wanted: IsWanted<'a>,
    ) -> Result<impl Iterator<Item = Result<StoredRevision, StoreFailure>>, RangeError> {
        Ok(mvcc::revisions(self.pinned(), self.kept(self.revision())?, is_wanted))
    }
    fn extents<'a>(
        &'a self,
        is_wanted: IsWanted<'a>,
    ) -> Result<impl Iterator<Item = Result<Extent, StoreFailure>>, RangeError> {
        Ok(mvcc::extents(self.pinned(), self.kept(self.revision())?, is_wanted))
    }
    fn leases(&self) -> Result<Vec<Lease>, StoreFailure> {
        self.leases()
    }
    fn alarms(&self) -> Vec<AlarmMember> {
        self.alarms()
    }
    fn auth(&self) -> AuthRecords {
        let auth = View::auth(self);
        AuthRecords {
            enabled: auth.enabled(),
            revision: auth.revision(),
            users: auth.users().cloned().collect(),
            roles: auth.roles().cloned().collect(),
        }
    }
}

/// Users, roles, and whether authentication is enabled.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct AuthRecords {
    pub enabled: bool,
    /// 0 if it was never written, which means the first revision, 1.
    pub revision: u64,
    pub users: Vec<User>,
    pub roles: Vec<Role>,
}

/// What a backup contains about the member that writes it.
#[derive(Debug, Clone, Default)]
pub struct BackupFacts {
    /// Log position of the state.
    pub term: u64,
    pub index: u64,
    /// The cluster version, such as `3.6.0`. None until it is decided.
    pub cluster_version: Option<String>,
    /// The version of the format, such as `3.6.0`.
    pub storage_version: String,
    pub members: Vec<Member>,
    pub removed_members: Vec<u64>,
}

/// Summary of a written backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BackupSummary {
    pub revision: i64,
    pub records: u64,
    pub bytes: u64,
}
