//! The folders of a store, one of which contains its current state.
//!
//! ```text
//! DIR/format                               format version of everything below
//! DIR/{engine, keyspaces, scratch}         the first state of the store
//! DIR/installed-N/{engine, keyspaces, …}   a state received from another member; the highest N is current
//! DIR/incoming-K.partial/{engine, …}       a state that is still being received
//! ```
//!
//! Renaming `incoming-K.partial` to the next `installed-N` makes it the current state and all older ones obsolete. So a
//! crash can never leave two current states or none. An obsolete folder is deleted with its last reader, or at the next
//! open.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

const INSTALLED: &str = "installed-";
const INCOMING: &str = "incoming-";
const PARTIAL: &str = ".partial";
/// Content of the first state, which shares its folder with all later ones.
const FIRST: [&str; 3] = ["engine", "keyspaces", SCRATCH];
/// The folder of temporary files in each state.
pub(crate) const SCRATCH: &str = "scratch";

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum StateDirKind {
    Incoming(u64),
    First,
    Installed(u64),
}

/// One of these folders. Whoever uses it drops it last.
#[derive(Debug)]
pub(crate) struct StateDir {
    root: PathBuf,
    kind: StateDirKind,
    /// The folder is deleted on drop.
    obsolete: AtomicBool,
}

impl StateDir {
    /// Returns the folder of the current state in `root`.
    pub(crate) fn newest(root: &Path) -> io::Result<Self> {
        let places = places(root)?;
        let place = places.into_iter().max().unwrap_or(StateDirKind::First);
        Ok(Self::new(root, place.max(StateDirKind::First)))
    }

    /// Returns the folder for a state that will be received. It is deleted on drop unless it is
    /// [installed](Self::install_after).
    pub(crate) fn incoming(root: &Path, number: u64) -> Self {
        let state_dir = Self::new(root, StateDirKind::Incoming(number));
        state_dir.mark_obsolete();
        state_dir
    }

    fn new(root: &Path, kind: StateDirKind) -> Self {
        Self {
            root: root.to_path_buf(),
            kind,
            obsolete: AtomicBool::new(false),
        }
    }

    pub(crate) fn path(&self) -> PathBuf {
        match self.kind {
            StateDirKind::First => self.root.clone(),
            StateDirKind::Installed(number) => self.root.join(format!("{INSTALLED}{number}")),
            StateDirKind::Incoming(number) => self.root.join(format!("{INCOMING}{number}{PARTIAL}")),
        }
    }

    /// Makes a received state, which must be durable, the current one for the next open. The change is durable when
    /// this returns.
    pub(crate) fn install_after(self, live: &Self) -> io::Result<Self> {
        let number = match live.kind {
            StateDirKind::Installed(number) => number + 1,
            StateDirKind::First | StateDirKind::Incoming(_) => 2,
        };
        let installed = Self::new(&self.root, StateDirKind::Installed(number));
        fs::rename(self.path(), installed.path())?;
        File::open(&self.root)?.sync_all()?;
        Ok(installed)
    }

    pub(crate) fn is_in(&self, root: &Path) -> bool {
        self.root == root
    }

    /// Deletes the folder when it is dropped.
    pub(crate) fn mark_obsolete(&self) {
        self.obsolete.store(true, Ordering::Release);
    }

    /// Deletes folders that were left behind by a crash, or by a reader that outlived its store.
    pub(crate) fn remove_others(&self) -> io::Result<()> {
        let mut others = places(&self.root)?;
        others.retain(|place| *place != self.kind);
        if others.is_empty() {
            return Ok(());
        }
        // A crash may have happened between the rename and its fsync.
        File::open(&self.root)?.sync_all()?;
        others
            .into_iter()
            .try_for_each(|other| Self::new(&self.root, other).remove())
    }

    fn remove(&self) -> io::Result<()> {
        match self.kind {
            StateDirKind::First => FIRST.iter().try_for_each(|name| remove(&self.root.join(name))),
            StateDirKind::Installed(_) | StateDirKind::Incoming(_) => remove(&self.path()),
        }
    }
}

impl Drop for StateDir {
    fn drop(&mut self) {
        if *self.obsolete.get_mut() {
            // If this fails, the next open tries again.
            let _ = self.remove();
        }
    }
}

/// Returns the state folders that exist.
fn places(root: &Path) -> io::Result<Vec<StateDirKind>> {
    let mut places = Vec::new();
    for entry in fs::read_dir(root)? {
        places.extend(entry?.file_name().to_str().and_then(place));
    }
    Ok(places)
}

fn place(name: &str) -> Option<StateDirKind> {
    if FIRST.contains(&name) {
        return Some(StateDirKind::First);
    }
    let incoming = name.strip_prefix(INCOMING).and_then(|rest| rest.strip_suffix(PARTIAL));
    let installed = name.strip_prefix(INSTALLED);
    let incoming = incoming
        .and_then(|number| number.parse().ok())
        .map(StateDirKind::Incoming);
    incoming.or_else(|| installed?.parse().ok().map(StateDirKind::Installed))
}

pub(crate) fn remove(path: &Path) -> io::Result<()> {
    let removed = match fs::symlink_metadata(path) {
        Ok(found) if found.is_dir() => fs::remove_dir_all(path),
        Ok(_) => fs::remove_file(path),
        Err(why) => Err(why),
    };
    removed.or_else(|why| match why.kind() {
        ErrorKind::NotFound => Ok(()),
        _ => Err(why),
    })
}

/// Syncs everything in the folder, and the folder itself.
pub(crate) fn sync_tree(dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            sync_tree(&entry.path())?;
        } else {
            File::open(entry.path())?.sync_all()?;
        }
    }
    File::open(dir)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(root: &Path) -> Vec<String> {
        let names = fs::read_dir(root).unwrap();
        let mut names: Vec<_> = names
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .collect();
        names.sort();
        names
    }

    fn folder(names: &[&str]) -> tempfile::TempDir {
        let root = tempfile::tempdir().unwrap();
        for name in names {
            fs::create_dir_all(root.path().join(name).join("inside")).unwrap();
        }
        root
    }

    #[test]
    fn the_highest_number_is_current_and_the_others_are_removed() {
        for (there, newest) in [
            (&["engine", "scratch"][..], ""),
            (&["engine", "incoming-7.partial"], ""),
            (&["engine", "installed-2", "incoming-0.partial"], "installed-2"),
            (&["installed-9", "installed-10", "scratch"], "installed-10"),
            (&["incoming-3.partial"], ""),
        ] {
            let root = folder(there);
            fs::write(root.path().join("format"), "3\n").unwrap();
            let state_dir = StateDir::newest(root.path()).unwrap();
            assert_eq!(state_dir.path(), root.path().join(newest), "{there:?}");
            state_dir.remove_others().unwrap();
            let kept = names(root.path());
            assert!(kept.contains(&"format".to_owned()));
            assert!(!kept.iter().any(|name| name.ends_with(PARTIAL)), "{kept:?}");
            assert_eq!(
                kept.contains(&"engine".to_owned()),
                newest.is_empty() && there[0] == "engine"
            );
        }
    }

    #[test]
    fn a_received_state_is_deleted_unless_it_is_installed() {
        let root = folder(&["engine", "incoming-1.partial", "incoming-2.partial"]);
        let live = StateDir::newest(root.path()).unwrap();
        drop(StateDir::incoming(root.path(), 1));
        let installed = StateDir::incoming(root.path(), 2).install_after(&live).unwrap();
        live.mark_obsolete();
        drop((live, installed));
        assert_eq!(names(root.path()), ["installed-2"]);
    }

    #[test]
    fn unknown_names_are_ignored() {
        for name in ["format", "installed-", "installed-x", "incoming-1", "lost+found"] {
            assert_eq!(place(name), None, "{name}");
        }
    }
}
