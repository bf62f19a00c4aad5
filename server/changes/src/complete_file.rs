//! Writes files that are either complete and durable, or missing.

use std::fs::{self, File};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

/// Writes a temporary file, syncs it and renames it. Returns the result of `content`. Only the owner may read the file,
/// because snapshots and recorded changes contain secrets.
pub fn write<T>(path: &Path, content: impl FnOnce(&mut File) -> Result<T>) -> Result<T> {
    let mut partial = path.as_os_str().to_owned();
    partial.push(".part");
    let partial = PathBuf::from(partial);
    let write = || -> Result<T> {
        // An old temporary file may be readable by others.
        let _ = fs::remove_file(&partial);
        let options = &mut File::options();
        let mut file = options.write(true).create_new(true).mode(0o600).open(&partial)?;
        let written = content(&mut file)?;
        file.sync_all()?;
        Ok(written)
    };
    let written = write().with_context(|| format!("cannot write {}", partial.display()));
    let written = written.inspect_err(|_| drop(fs::remove_file(&partial)))?;
    fs::rename(&partial, path).with_context(|| format!("cannot write {}", path.display()))?;
    let dir = path.parent().filter(|dir| !dir.as_os_str().is_empty());
    sync_dir(dir.unwrap_or(Path::new(".")))?;
    Ok(written)
}

pub fn sync_dir(dir: &Path) -> Result<()> {
    File::open(dir)
        .and_then(|dir| dir.sync_all())
        .with_context(|| format!("cannot sync {}", dir.display()))
}
