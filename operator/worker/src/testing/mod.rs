//! Test doubles: a member and an S3 server with injectable errors.

mod member;
mod s3;

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use object_store::memory::InMemory;
use taffrail_crds::{BackupTarget, Compression, S3Target, SecretRef, VolumeTarget};

use super::mount_paths::MountPaths;
use super::request::{Fetch, MemberAddress, Origin, StoreChanges, Take};
use super::store::BackupStore;

pub use member::{FakeMember, Fault};
pub use s3::{FakeS3, Trouble};

pub const KEY: &str = "ns/demo/nightly/20261122T041300Z-0a1b2c3d";
/// Folder for the changes after that backup.
pub const CHANGES: &str = "ns/demo/nightly/changes/c1";
pub const STALL: Duration = Duration::from_secs(5);

pub fn origin() -> Origin {
    Origin {
        namespace: "ns".into(),
        cluster: "demo".into(),
        cluster_uid: "cluster-uid".into(),
        backup: "nightly-1".into(),
        backup_uid: "0a1b2c3d-1111".into(),
        schedule: Some("ns/nightly".into()),
    }
}

pub fn take_of(members: &[&FakeMember], target: BackupTarget) -> Take {
    let members = members.iter().enumerate().map(|(number, member)| MemberAddress {
        name: format!("demo-{number}"),
        url: member.url.clone(),
        server_name: String::new(),
    });
    Take {
        target,
        compression: Compression::Zstd,
        recipients: Vec::new(),
        identity: false,
        members: members.collect(),
        key: KEY.into(),
        changes: None,
        external: None,
        origin: origin(),
        part_bytes: 1,
        stall_seconds: STALL.as_secs(),
    }
}

pub fn fetch_of(key: &str, target: BackupTarget, folder: &std::path::Path) -> Fetch {
    Fetch {
        target,
        key: key.into(),
        in_folder: None,
        artifact: None,
        until: None,
        identity: false,
        folder: folder.display().to_string(),
        data_dir: Some("etcd".into()),
        stall_seconds: STALL.as_secs(),
    }
}

/// `folder`: that of the recorder.
pub fn store_changes_of(target: BackupTarget, folder: &std::path::Path) -> StoreChanges {
    StoreChanges {
        target,
        compression: Compression::Zstd,
        recipients: Vec::new(),
        identity: false,
        key: CHANGES.into(),
        folder: folder.display().to_string(),
        cluster: MemberAddress {
            name: "demo".into(),
            url: "http://127.0.0.1:1".into(),
            server_name: String::new(),
        },
        cluster_id: "c1".into(),
        interval: "500ms".into(),
        base: None,
        status_port: 0,
        stall_seconds: STALL.as_secs(),
    }
}

pub fn memory() -> BackupStore {
    BackupStore::around(Arc::new(InMemory::new()), Arc::default(), STALL)
}

pub fn volume() -> BackupTarget {
    let volume = VolumeTarget {
        claim_name: "backups".into(),
        prefix: Some("etcd/prod".into()),
    };
    BackupTarget {
        volume: Some(volume),
        ..Default::default()
    }
}

pub fn s3(server: &FakeS3, bucket: &str) -> BackupTarget {
    let s3 = S3Target {
        bucket: bucket.into(),
        prefix: Some("etcd".into()),
        endpoint: Some(server.url.clone()),
        force_path_style: true,
        credentials_secret_ref: Some(SecretRef { name: "keys".into() }),
        ..S3Target::default()
    };
    BackupTarget {
        s3: Some(s3),
        ..Default::default()
    }
}

/// Creates the directories of a pod, with credentials and a volume.
pub fn mount_paths(root: &std::path::Path) -> MountPaths {
    let mount_paths = MountPaths::below(root);
    for folder in [&mount_paths.credentials, &mount_paths.volume, &mount_paths.identity] {
        std::fs::create_dir_all(folder).unwrap();
    }
    std::fs::write(mount_paths.credentials.join("accessKeyId"), "id").unwrap();
    std::fs::write(mount_paths.credentials.join("secretAccessKey"), "secret").unwrap();
    mount_paths
}

/// Polls a future this many times and then drops it, as a crash would.
pub struct Crashing<F>(pub Pin<Box<F>>, pub usize);

impl<F: Future> Future for Crashing<F> {
    /// None if the future was dropped.
    type Output = Option<F::Output>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        if self.1 == 0 {
            return Poll::Ready(None);
        }
        self.1 -= 1;
        self.0.as_mut().poll(context).map(Some)
    }
}
