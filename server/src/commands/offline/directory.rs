//! The data directory of a stopped member, locked so that no member can start on it.

use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};

use crate::data_dir::{self, Identity};

/// The data directory of a member that is not running.
pub struct StoppedMember {
    pub root: PathBuf,
    pub wal: PathBuf,
    pub identity: Identity,
    /// None in a directory that was restored and never started.
    _lock: Option<File>,
}

impl StoppedMember {
    /// Takes the member's lock without writing anything. Each error says what to do: there is no member, it is running,
    /// or its identity is damaged.
    pub fn open(data_dir: &Path, wal_dir: Option<&Path>) -> Result<Self> {
        let (root, lock) = lock_member(data_dir)?;
        let Some(identity) = data_dir::read_identity(&root)? else {
            bail!(
                "{} is not the data directory of a member: {} is missing. If only that file was lost, use `taffrail \
                snapshot save FILE --data-dir DIR --salvage`",
                data_dir.display(),
                root.join("identity.json").display()
            );
        };
        let wal = wal_dir.map_or_else(|| root.join("wal"), Path::to_owned);
        crate::log_owner::check(&wal, &identity)?;
        Ok(Self {
            wal,
            root,
            identity,
            _lock: lock,
        })
    }

    pub fn store(&self) -> PathBuf {
        data_dir::store_in(&self.root)
    }
}

/// Returns the folder `member` and its lock.
pub(super) fn lock_member(data_dir: &Path) -> Result<(PathBuf, Option<File>)> {
    let root = data_dir.join("member");
    if crate::data_dir::has_etcd_database(&root) {
        bail!(
            "{} is the data directory of an etcd member: import it with `taffrail migrate --from-etcd-dir`",
            data_dir.display()
        );
    }
    let lock = lock(&root)?;
    Ok((root, lock))
}

fn lock(root: &Path) -> Result<Option<File>> {
    let path = root.join("LOCK");
    let file = match File::open(&path) {
        Ok(file) => file,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error).with_context(|| format!("cannot open {}", path.display())),
    };
    match file.try_lock() {
        Ok(()) => Ok(Some(file)),
        Err(TryLockError::WouldBlock) => bail!("{} is in use by a running member: stop it first", root.display()),
        Err(TryLockError::Error(error)) => Err(error).with_context(|| format!("cannot lock {}", path.display())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(dir: &Path) -> String {
        format!("{:#}", StoppedMember::open(dir, None).err().expect("refused"))
    }

    #[test]
    fn a_directory_without_a_stopped_member_is_rejected() {
        let dir = tempfile::tempdir().expect("temp dir");
        assert!(refusal(dir.path()).contains("identity.json is missing"));
        let root = dir.path().join("member");
        std::fs::create_dir_all(root.join("snap")).expect("made");
        let running = File::create(root.join("LOCK")).expect("made");
        running.try_lock().expect("locked");
        assert!(refusal(dir.path()).contains("stop it first"));
        std::fs::write(root.join("snap/db"), b"bolt").expect("written");
        assert!(refusal(dir.path()).contains("taffrail migrate --from-etcd-dir"));
    }
}
