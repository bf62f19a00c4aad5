//! The data directory and the identity of the member in it.
//!
//! ```text
//! DATA/member/LOCK           locked while a process uses the directory
//! DATA/member/identity.json  member and cluster ids; written before anything else
//! DATA/member/removed        exists once the member knows that it was removed from its cluster
//! DATA/member/removal-reported  exists once a peer has reported that removal
//! DATA/member/snap           empty; keeps etcd from starting here
//! DATA/member/wal/           segments of the raft log
//! DATA/member/store/         the state
//! ```

use std::collections::hash_map::RandomState;
use std::fs::{self, File, TryLockError};
use std::hash::{BuildHasher, Hasher};
use std::io::Write;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use serde::{Deserialize, Serialize};
use taffrail_changes::complete_file::sync_dir;

use crate::config::{InitialMember, MemberAssignment};

/// The format that this version writes. Newer formats cannot be read.
const FORMAT: u64 = 1;

/// An open, locked data directory.
pub struct DataDir {
    root: PathBuf,
    wal: PathBuf,
    pub identity: Identity,
    _lock: File,
}

/// A directory that has been locked.
pub enum LockedDir {
    /// The directory belongs to a member. Flags about the initial cluster are ignored.
    Claimed(DataDir),
    /// The directory is empty. Determine the member's identity, then call [`Unclaimed::claim`].
    Unclaimed(Unclaimed),
}

/// An empty, locked data directory.
pub struct Unclaimed {
    root: PathBuf,
    wal: PathBuf,
    lock: File,
}

/// The identity of the member in this directory. Never changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    format: u64,
    pub cluster_id: u64,
    pub member_id: u64,
    /// Random number chosen when the directory was created. Distinguishes a member that lost its data from the one that
    /// had it. 0 in directories of the first release.
    #[serde(default)]
    pub incarnation: u64,
    /// The initial members, if this member is one of them. Empty for a member that joined later.
    #[serde(rename = "members", default)]
    pub initial_members: Vec<InitialMember>,
}

/// Only the existence of this file matters.
pub const REMOVED: &str = "removed";

impl DataDir {
    /// Creates the directory if it is missing, and locks it. Each error says what to do: directory in use, owned by
    /// something else, of a newer version, damaged, of a removed member, or not writable.
    pub fn lock(data_dir: &Path, wal_dir: Option<&Path>) -> Result<LockedDir> {
        let root = data_dir.join("member");
        refuse_etcd(data_dir, &root)?;
        create(&root)?;
        let lock = lock(&root)?;
        refuse_removed(data_dir, &root)?;
        let wal = wal_dir.map_or_else(|| root.join("wal"), Path::to_owned);
        match read_identity(&root)? {
            Some(identity) => DataDir::of(root, wal, lock, identity).map(LockedDir::Claimed),
            None => {
                refuse_unidentified_data(&root, &wal)?;
                Ok(LockedDir::Unclaimed(Unclaimed { root, wal, lock }))
            }
        }
    }

    fn of(root: PathBuf, wal: PathBuf, lock: File, identity: Identity) -> Result<DataDir> {
        let dir = DataDir {
            root,
            wal,
            identity,
            _lock: lock,
        };
        create(&dir.wal)?;
        crate::log_owner::claim(&dir.wal, &dir.identity)?;
        keep_etcd_out(&dir.root);
        Ok(dir)
    }

    /// Returns the path of an empty file whose existence records a fact.
    pub fn marker(&self, name: &str) -> PathBuf {
        self.root.join(name)
    }

    pub fn create_marker(&self, name: &str) -> Result<()> {
        let path = self.marker(name);
        let written = File::create(&path).and_then(|file| file.sync_all());
        written.with_context(|| format!("cannot write {}", path.display()))?;
        sync_dir(&self.root)
    }

    pub fn wal(&self) -> &Path {
        &self.wal
    }

    pub fn store(&self) -> PathBuf {
        store_in(&self.root)
    }
}

impl Unclaimed {
    /// Writes the identity and thereby assigns the directory to this member.
    pub fn claim(self, assignment: &MemberAssignment) -> Result<DataDir> {
        let identity = Identity::new(assignment);
        write_identity(&self.root, &identity)?;
        DataDir::of(self.root, self.wal, self.lock, identity)
    }
}

/// Creates a member whose store is written by `fill`, for a restore. Fails if the directory is not empty or `fill`
/// fails, and then leaves nothing behind.
pub fn restore_into(
    data_dir: &Path,
    assignment: &MemberAssignment,
    fill: impl FnOnce(&Path) -> Result<()>,
) -> Result<()> {
    let root = data_dir.join("member");
    ensure!(
        !root.exists(),
        "data-dir {data_dir:?} not empty or could not be read: restore into an empty one"
    );
    // Write to a temporary directory and rename it, so that a crash leaves no incomplete member.
    let temporary = data_dir.join("member.restoring");
    if temporary.exists() {
        fs::remove_dir_all(&temporary).with_context(|| format!("cannot remove {}", temporary.display()))?;
    }
    create(&temporary)?;
    let filled = fill(&store_in(&temporary)).and_then(|()| write_identity(&temporary, &Identity::new(assignment)));
    if let Err(error) = filled {
        // If this fails, the next attempt removes the directory.
        let _ = fs::remove_dir_all(&temporary);
        return Err(error);
    }
    keep_etcd_out(&temporary);
    fs::rename(&temporary, &root).with_context(|| format!("cannot move into {}", root.display()))?;
    sync_dir(data_dir)
}

impl Identity {
    fn new(assignment: &MemberAssignment) -> Self {
        Identity {
            format: FORMAT,
            cluster_id: assignment.cluster_id,
            member_id: assignment.member_id,
            incarnation: random_id(),
            initial_members: assignment.initial_members.clone(),
        }
    }
}

/// Returns a unique random number. The hasher of std is seeded by the system.
fn random_id() -> u64 {
    RandomState::new().build_hasher().finish().max(1)
}

pub(crate) fn store_in(root: &Path) -> PathBuf {
    root.join("store")
}

pub(crate) fn has_etcd_database(root: &Path) -> bool {
    root.join("snap").join("db").exists()
}

/// etcd would take the directory for empty, delete the raft log, and serve a new cluster. It stops if it cannot create
/// its folder `snap`. A full disk must not prevent a start, so an error is ignored.
fn keep_etcd_out(root: &Path) {
    let _ = File::create_new(root.join("snap"));
}

fn refuse_etcd(data_dir: &Path, root: &Path) -> Result<()> {
    if has_etcd_database(root) {
        bail!(
            "{} contains data of etcd: stop etcd and import the data with `taffrail migrate --from-etcd-dir` into a \
            new directory, or take a snapshot with `etcdctl snapshot save` and restore it with `taffrail snapshot \
            restore`",
            data_dir.display()
        );
    }
    Ok(())
}

fn refuse_removed(data_dir: &Path, root: &Path) -> Result<()> {
    ensure!(
        !root.join(REMOVED).exists(),
        "the member has been permanently removed from the cluster: to use {} again, delete the directory, add the \
        member to the cluster again and start it with --initial-cluster-state=existing",
        data_dir.display()
    );
    Ok(())
}

/// Adds the user of this process and the owner of the directory to a permission error, if they differ.
pub fn explain_permissions(error: anyhow::Error, data_dir: &Path) -> anyhow::Error {
    let mut io_errors = error.chain().filter_map(|cause| cause.downcast_ref::<std::io::Error>());
    let is_denied = io_errors.any(|cause| cause.kind() == std::io::ErrorKind::PermissionDenied);
    let user = rustix::process::geteuid().as_raw();
    match fs::metadata(data_dir).map(|metadata| metadata.uid()) {
        Ok(owner) if is_denied && owner != user => anyhow::anyhow!(
            "{error:#}. This process runs as user {user}, but {} belongs to user {owner}: run it as that user, or change \
             the owner. In kubeadm's static pod, use Taffrail's kubeadm image, which runs as root",
            data_dir.display()
        ),
        _ => error,
    }
}

/// Only the owner may read the directory, as in etcd.
fn create(dir: &Path) -> Result<()> {
    let made = fs::DirBuilder::new().recursive(true).mode(0o700).create(dir);
    made.with_context(|| format!("cannot create {}: is it writable?", dir.display()))
}

fn lock(root: &Path) -> Result<File> {
    let path = root.join("LOCK");
    let file = File::create(&path).with_context(|| format!("cannot write {}: is it writable?", path.display()))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => {
            bail!(
                "{} is in use by another process: stop that process first, or use another --data-dir",
                root.display()
            )
        }
        Err(TryLockError::Error(error)) => Err(error).with_context(|| format!("cannot lock {}", path.display())),
    }
}

pub(crate) fn read_identity(root: &Path) -> Result<Option<Identity>> {
    let path = root.join("identity.json");
    let text = match fs::read_to_string(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error).with_context(|| format!("cannot read {}", path.display())),
    };
    parse_identity(&text)
        .with_context(|| path.display().to_string())
        .map(Some)
}

fn parse_identity(text: &str) -> Result<Identity> {
    #[derive(Deserialize)]
    struct Format {
        format: u64,
    }
    let damaged = || format!("the file is damaged: {}", taffrail_store::DAMAGE_ADVICE);
    let Format { format } = serde_json::from_str(text).with_context(damaged)?;
    ensure!(
        format <= FORMAT,
        "format {format} is newer than this version supports ({FORMAT}): use a newer version"
    );
    serde_json::from_str(text).with_context(damaged)
}

fn refuse_unidentified_data(root: &Path, wal: &Path) -> Result<()> {
    let orphaned = [wal.to_owned(), store_in(root)]
        .into_iter()
        .find(|dir| has_entries(dir));
    if let Some(dir) = orphaned {
        bail!(
            "{} contains data, but identity.json is missing, so it is unknown which member the data belongs to. \
            Restore that file, or restore a snapshot into an empty directory. `taffrail snapshot save FILE --data-dir \
            DIR --salvage` creates one from this data",
            dir.display()
        );
    }
    Ok(())
}

fn has_entries(dir: &Path) -> bool {
    fs::read_dir(dir).is_ok_and(|mut entries| entries.next().is_some())
}

/// Writes a temporary file, syncs it and renames it, so that the file is either complete or missing.
fn write_identity(root: &Path, identity: &Identity) -> Result<()> {
    let (temporary, path) = (root.join("identity.json.new"), root.join("identity.json"));
    let write = || -> Result<()> {
        let mut file = File::create(&temporary)?;
        file.write_all(&serde_json::to_vec_pretty(identity)?)?;
        file.sync_all()?;
        fs::rename(&temporary, &path)?;
        sync_dir(root)
    };
    write().with_context(|| format!("cannot write {}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assignment() -> MemberAssignment {
        let peer_urls = vec!["http://localhost:2380".to_owned()];
        MemberAssignment {
            member_id: 7,
            cluster_id: 9,
            initial_members: vec![InitialMember {
                id: 7,
                name: "a".into(),
                peer_urls,
            }],
        }
    }

    fn open(dir: &Path) -> Result<DataDir> {
        match DataDir::lock(dir, None)? {
            LockedDir::Claimed(dir) => Ok(dir),
            LockedDir::Unclaimed(empty) => empty.claim(&assignment()),
        }
    }

    fn refusal(dir: &Path) -> String {
        format!("{:#}", open(dir).err().expect("refused"))
    }

    #[test]
    fn an_identity_survives_a_restart() {
        let dir = tempfile::tempdir().expect("temp dir");
        let identity = open(dir.path()).expect("fresh").identity;
        assert_eq!((identity.member_id, identity.cluster_id), (7, 9));
        assert_eq!(open(dir.path()).expect("known").identity, identity);
    }

    #[test]
    fn a_recreated_directory_has_a_new_incarnation() {
        let (one, other) = (tempfile::tempdir().expect("dir"), tempfile::tempdir().expect("dir"));
        let incarnation = |dir: &Path| open(dir).expect("fresh").identity.incarnation;
        assert_ne!(incarnation(one.path()), incarnation(other.path()));
        assert_ne!(incarnation(one.path()), 0);
    }

    #[test]
    fn directories_of_the_first_release_are_read() {
        let text = r#"{"format":1,"cluster_id":9,"member_id":7,"members":[{"id":7,"name":"a","peer_urls":["u"]}]}"#;
        let identity = parse_identity(text).expect("valid");
        assert_eq!((identity.incarnation, identity.initial_members.len()), (0, 1));
    }

    #[test]
    fn a_removed_member_does_not_start_again() {
        let dir = tempfile::tempdir().expect("temp dir");
        open(dir.path()).expect("fresh").create_marker(REMOVED).expect("marked");
        let refusal = refusal(dir.path());
        let sentence = "the member has been permanently removed from the cluster: ";
        assert!(refusal.starts_with(sentence), "{refusal}");
    }

    #[test]
    fn two_processes_do_not_share_a_directory() {
        let dir = tempfile::tempdir().expect("temp dir");
        let _first = open(dir.path()).expect("fresh");
        assert!(refusal(dir.path()).contains("in use by another process"));
    }

    #[test]
    fn the_directory_of_an_etcd_member_is_not_changed() {
        let dir = tempfile::tempdir().expect("temp dir");
        fs::create_dir_all(dir.path().join("member/snap")).expect("made");
        fs::write(dir.path().join("member/snap/db"), b"bolt").expect("written");
        assert!(refusal(dir.path()).contains("taffrail snapshot restore"));
    }

    #[test]
    fn newer_damaged_and_unidentified_directories_are_rejected() {
        let dir = tempfile::tempdir().expect("temp dir");
        drop(open(dir.path()).expect("fresh"));
        let identity = dir.path().join("member/identity.json");
        fs::write(&identity, "{\"format\": 2}").expect("written");
        assert!(refusal(dir.path()).contains("use a newer version"));
        fs::write(&identity, "{\"form").expect("written");
        assert!(refusal(dir.path()).contains("the file is damaged"));
        fs::remove_file(&identity).expect("removed");
        fs::write(dir.path().join("member/wal/1"), b"x").expect("written");
        assert!(refusal(dir.path()).contains("identity.json is missing"));
    }

    #[test]
    fn a_failed_restore_leaves_nothing() {
        let dir = tempfile::tempdir().expect("temp dir");
        assert!(restore_into(dir.path(), &assignment(), |_| bail!("no")).is_err());
        assert!(!has_entries(dir.path()));
        restore_into(dir.path(), &assignment(), |store| Ok(fs::create_dir_all(store)?)).expect("restored");
        assert!(restore_into(dir.path(), &assignment(), |_| Ok(())).is_err());
        assert_eq!(open(dir.path()).expect("restored").identity.cluster_id, 9);
    }
}
