//! Backups: writes the whole state to a file that `etcdutl` and etcd accept, and builds a new store from such a file.
//!
//! Input: a [`View`](crate::View) with a few facts about the member; a snapshot file of Taffrail or of etcd 3.4 or
//! newer; or the directory of a stopped etcd member ([`EtcdMember`]). Output: the file, in chunks for a client or
//! written to a folder ([`BackupStream`]); its summary ([`status`]); a new store folder ([`restore`]). Invariants: a
//! written file reaches the revision of its view. Every length and offset in a file is checked before it is used. A
//! wrong checksum is refused unless the caller asks to skip the check. Users and roles are never silently dropped.

mod bolt;
mod checksum;
mod layout;
mod member;
mod open;
mod replay;
mod restore;
mod source;
mod status;
mod wal;
mod write;

#[cfg(test)]
mod tests;

pub use bolt::{BoltReadError, BoltWriteError};
pub use checksum::{BackupChunk, CHECKSUM_BYTES, has_checksum};
pub(crate) use layout::revision_key;
pub use member::{EtcdMember, MigrateError, Migrated, ReplayOptions, lock_database};
pub use open::{Backup, OpenBackupError};
pub use restore::{ClusterStart, RestoreError, RestoreOptions, RestoreSummary, restore};
pub use source::{AuthRecords, BackupFacts, BackupSource, BackupSummary};
pub use status::{Status, status};
pub use wal::{EtcdContent, EtcdEntry, EtcdLog, WalError};
pub use write::{BackupError, BackupStream};
