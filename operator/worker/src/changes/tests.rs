use std::fs;
use std::path::PathBuf;

use age::pq::Identity;
use age::secrecy::ExposeSecret;
use jiff::{SignedDuration, Timestamp};
use taffrail_crds::{Artifact, BackupTarget, PointInTime};

use super::upload::Uploader;
use super::*;
use crate::request::StoreChanges;
use crate::testing::*;

struct Scene {
    root: tempfile::TempDir,
    store: BackupStore,
    request: StoreChanges,
}

impl Scene {
    fn new() -> Self {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir(root.path().join("local")).unwrap();
        let request = StoreChanges {
            identity: true,
            ..store_changes_of(BackupTarget::default(), &root.path().join("local"))
        };
        let scene = Self {
            store: memory(),
            request,
            root,
        };
        let key = Identity::generate().to_string();
        fs::write(scene.mount_paths().identity.join("identity"), key.expose_secret()).unwrap();
        scene
    }

    fn mount_paths(&self) -> MountPaths {
        mount_paths(self.root.path())
    }

    fn local(&self, first: i64, last: i64) -> PathBuf {
        let name = format!("{first:020}-{last:020}-20261222T0100{:02}.000Z.changes", first % 60);
        PathBuf::from(&self.request.folder).join(name)
    }

    fn record(&self, first: i64, last: i64) {
        fs::write(self.local(first, last), format!("{first} to {last}")).unwrap();
    }

    async fn uploader(&self) -> Uploader<'_> {
        Uploader::open(&self.store, &self.request, &self.mount_paths())
            .await
            .unwrap()
    }

    async fn revisions(&self) -> Vec<(i64, i64)> {
        let stored = stored(&self.store, CHANGES).await.unwrap();
        stored.iter().map(|one| (one.first, one.last)).collect()
    }
}

#[tokio::test]
async fn merged_changes_replace_the_small_ones() {
    let scene = Scene::new();
    let mut uploader = scene.uploader().await;
    for revision in 1..=3 {
        scene.record(revision, revision);
        uploader.store_new_files().await.unwrap();
    }
    assert_eq!(scene.revisions().await, [(1, 1), (2, 2), (3, 3)]);
    scene.record(2, 3);
    fs::remove_file(scene.local(2, 2)).unwrap();
    uploader.store_new_files().await.unwrap();
    assert_eq!(scene.revisions().await, [(1, 1), (2, 3)]);
    assert!(!scene.local(1, 1).exists() && scene.local(2, 3).exists());

    // Another pod goes on. The revisions 4 and 5 were compacted in the meantime.
    let mut status = crate::request::RecorderStatus::default();
    scene.uploader().await.update(&mut status);
    assert_eq!(status.changes.revision, 3);
    scene.record(6, 6);
    let mut uploader = scene.uploader().await;
    uploader.store_new_files().await.unwrap();
    uploader.update(&mut status);
    assert_eq!(status.changes.complete_since.as_deref(), Some("2026-12-22T01:00:06Z"));
}

#[tokio::test]
async fn an_interrupted_merge_is_finished_later() {
    let scene = Scene::new();
    scene.record(1, 1);
    scene.record(2, 2);
    scene.uploader().await.store_new_files().await.unwrap();
    let other = Scene {
        store: scene.store.clone(),
        ..Scene::new()
    };
    other.record(1, 2);
    other.uploader().await.store_new_files().await.unwrap();
    scene.uploader().await;
    assert_eq!(scene.revisions().await, [(1, 2)]);
}

#[tokio::test]
async fn recording_goes_on_if_merged_changes_cannot_be_deleted() {
    let server = FakeS3::start().await;
    server.trouble(Trouble::Locked(""));
    let mut scene = Scene::new();
    scene.store = BackupStore::open(&s3(&server, "bucket"), &scene.mount_paths(), Default::default(), 5).unwrap();
    for revision in 1..=2 {
        scene.record(revision, revision);
    }
    let mut uploader = scene.uploader().await;
    uploader.store_new_files().await.unwrap();
    scene.record(1, 2);
    uploader.store_new_files().await.unwrap();
    // Also after a restart.
    let mut uploader = scene.uploader().await;
    scene.record(3, 3);
    uploader.store_new_files().await.unwrap();
    assert_eq!(scene.revisions().await, [(1, 2), (1, 1), (2, 2), (3, 3)]);

    let identities = crate::keys::identities(&scene.mount_paths().identity, true).unwrap();
    let until = PointInTime {
        revision: Some(3),
        time: None,
    };
    let artifact = Artifact {
        changes: Some(CHANGES.into()),
        ..Artifact::default()
    };
    let folder = scene.root.path().join("fetched");
    fetch(&scene.store, Some(&artifact), &until, &identities, &folder)
        .await
        .unwrap();
    assert_eq!(fs::read_dir(&folder).unwrap().count(), 2, "the merged ones are ignored");

    server.trouble(Trouble::None);
    scene.uploader().await;
    assert_eq!(scene.revisions().await, [(1, 2), (3, 3)]);
}

#[tokio::test]
async fn a_restore_gets_the_files_as_they_were_recorded() {
    let scene = Scene::new();
    for revision in [5, 6, 7] {
        scene.record(revision, revision);
    }
    scene.uploader().await.store_new_files().await.unwrap();
    let identities = crate::keys::identities(&scene.mount_paths().identity, true).unwrap();
    let until = PointInTime {
        revision: Some(6),
        time: None,
    };
    let artifact = Artifact {
        revision: 5,
        changes: Some(CHANGES.into()),
        ..Artifact::default()
    };
    let folder = scene.root.path().join("fetched");
    fetch(&scene.store, Some(&artifact), &until, &identities, &folder)
        .await
        .unwrap();
    let fetched: Vec<_> = fs::read_dir(&folder)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .collect();
    assert_eq!(fetched, [folder.join(scene.local(6, 6).file_name().unwrap())]);
    assert_eq!(fs::read_to_string(&fetched[0]).unwrap(), "6 to 6");

    let manual = Artifact::default();
    let failure = fetch(&scene.store, Some(&manual), &until, &identities, &folder)
        .await
        .unwrap_err();
    assert_eq!(failure.reason, crate::Reason::ChangesMissing);
}

#[tokio::test]
async fn only_changes_that_a_backup_needs_are_kept() {
    let scene = Scene::new();
    for revision in [5, 6, 7] {
        scene.record(revision, revision);
    }
    scene.uploader().await.store_new_files().await.unwrap();
    let prune = async |backups: &[&Artifact], hours| {
        let listed = scene.store.list("ns").await.unwrap();
        let listed = listed.into_iter().map(|one| (one.key.clone(), one)).collect();
        let now = Timestamp::now() + SignedDuration::from_hours(hours);
        prune(&scene.store, &listed, &["ns/demo/nightly"].into(), backups, now)
            .await
            .unwrap();
        scene.revisions().await
    };
    let backup = |revision| Artifact {
        revision,
        changes: Some(CHANGES.into()),
        ..Artifact::default()
    };
    assert_eq!(prune(&[&backup(5), &backup(7)], 0).await, [(6, 6), (7, 7)]);
    // Recording continues after the newest one.
    assert_eq!(prune(&[&backup(9)], 0).await, [(7, 7)]);
    // A cluster that was restored has another folder. Its first backup may still be running.
    assert_eq!(prune(&[], 1).await, [(7, 7)]);
    assert_eq!(prune(&[], 25).await, []);
}

#[tokio::test]
async fn protected_changes_do_not_keep_newer_ones() {
    let server = FakeS3::start().await;
    let mut scene = Scene::new();
    scene.store = BackupStore::open(&s3(&server, "bucket"), &scene.mount_paths(), Default::default(), 5).unwrap();
    for revision in [5, 6, 7] {
        scene.record(revision, revision);
    }
    scene.uploader().await.store_new_files().await.unwrap();
    server.trouble(Trouble::Locked("changes/c1/00000000000000000005"));
    let listed = scene.store.list("ns").await.unwrap();
    let listed = listed.into_iter().map(|one| (one.key.clone(), one)).collect();
    let backup = Artifact {
        revision: 7,
        changes: Some(CHANGES.into()),
        ..Artifact::default()
    };
    prune(
        &scene.store,
        &listed,
        &["ns/demo/nightly"].into(),
        &[&backup],
        Timestamp::now(),
    )
    .await
    .unwrap();
    assert_eq!(scene.revisions().await, [(5, 5), (7, 7)]);
}

#[tokio::test(start_paused = true)]
async fn new_changes_do_not_wait_for_the_deletion_of_merged_ones() {
    use object_store::throttle::{ThrottleConfig, ThrottledStore};
    let second = std::time::Duration::from_secs(1);
    let config = ThrottleConfig {
        wait_delete_per_call: 10 * second,
        ..Default::default()
    };
    let slow = ThrottledStore::new(object_store::memory::InMemory::new(), config);
    let scene = Scene {
        store: BackupStore::around(Arc::new(slow), Arc::default(), 60 * second),
        ..Scene::new()
    };
    let mut uploader = scene.uploader().await;
    (1..=2).for_each(|revision| scene.record(revision, revision));
    uploader.store_new_files().await.unwrap();
    scene.record(1, 2);
    let meanwhile = async {
        tokio::time::sleep(second).await;
        scene.record(3, 3);
        tokio::time::sleep(second).await;
        assert!(scene.revisions().await.contains(&(3, 3)));
    };
    tokio::join!(uploader.store_new_files(), meanwhile).0.unwrap();
    assert_eq!(scene.revisions().await, [(1, 2), (3, 3)]);
}
