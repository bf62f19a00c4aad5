//! Random sequences of recording, storing, merging and pruning, with crashes in between: no change may get lost.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use jiff::Timestamp;
use proptest::prelude::*;
use taffrail_crds::{Artifact, PointInTime};

use super::upload::Uploader;
use super::*;
use crate::request::StoreChanges;
use crate::store::BackupStore;
use crate::testing::*;

#[derive(Clone, Copy, Debug)]
enum Event {
    /// The recorder writes a file with this many revisions.
    Record(i64),
    /// The recorder merges its small files.
    Merge,
    /// The process that stores them stops after this many steps.
    Store(usize),
    /// Another pod starts with an empty folder.
    ReplacePod,
    /// The oldest backup is now this many revisions old. Changes that only older ones needed are deleted.
    Prune(i64),
}

fn events() -> impl Strategy<Value = Vec<Event>> {
    let event = prop_oneof![
        4 => (1..4_i64).prop_map(Event::Record),
        2 => Just(Event::Merge),
        4 => (0..40_usize).prop_map(Event::Store),
        1 => Just(Event::ReplacePod),
        1 => (0..6_i64).prop_map(Event::Prune),
    ];
    proptest::collection::vec(event, 1..40)
}

struct World {
    root: tempfile::TempDir,
    store: BackupStore,
    request: StoreChanges,
    /// The last revision of the cluster that was recorded.
    recorded: i64,
    small: Vec<(i64, i64)>,
    backup: Artifact,
}

impl World {
    fn new() -> Self {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir(root.path().join("local")).unwrap();
        let mount_paths = mount_paths(root.path());
        let request = store_changes_of(volume(), &root.path().join("local"));
        Self {
            store: BackupStore::open(&request.target, &mount_paths, Arc::default(), STALL.as_secs()).unwrap(),
            root,
            request,
            recorded: 0,
            small: Vec::new(),
            backup: Artifact {
                changes: Some(CHANGES.into()),
                ..Artifact::default()
            },
        }
    }

    fn path(&self, (first, last): (i64, i64)) -> PathBuf {
        let second = first % 60;
        Path::new(&self.request.folder).join(format!("{first:020}-{last:020}-20261222T0100{second:02}.000Z.changes"))
    }

    /// The content of a file are its revisions.
    fn write(&self, revisions: (i64, i64)) {
        let content: Vec<_> = (revisions.0..=revisions.1)
            .map(|revision| revision.to_string())
            .collect();
        fs::write(self.path(revisions), content.join("\n") + "\n").unwrap();
    }

    async fn apply(&mut self, event: Event) {
        match event {
            Event::Record(count) => {
                let revisions = (self.recorded + 1, self.recorded + count);
                self.write(revisions);
                self.small.push(revisions);
                self.recorded = revisions.1;
            }
            Event::Merge if self.small.len() > 1 => {
                let small = std::mem::take(&mut self.small);
                self.write((small[0].0, self.recorded));
                small.iter().for_each(|one| fs::remove_file(self.path(*one)).unwrap());
            }
            Event::Merge => {}
            Event::Store(steps) => drop(Crashing(Box::pin(self.store_new_files()), steps).await),
            Event::ReplacePod => {
                fs::remove_dir_all(&self.request.folder).unwrap();
                fs::create_dir(&self.request.folder).unwrap();
                self.small.clear();
                // The cluster still has the revisions that were not stored.
                self.recorded = last_revision(&stored(&self.store, CHANGES).await.unwrap());
            }
            Event::Prune(age) => {
                self.backup.revision = self.backup.revision.max(self.recorded - age);
                let listed = self.store.list("ns").await.unwrap();
                let listed = listed.into_iter().map(|one| (one.key.clone(), one)).collect();
                let folders = ["ns/demo/nightly"].into();
                prune(&self.store, &listed, &folders, &[&self.backup], Timestamp::now())
                    .await
                    .unwrap();
            }
        }
    }

    async fn store_new_files(&self) {
        let mount_paths = mount_paths(self.root.path());
        let mut uploader = Uploader::open(&self.store, &self.request, &mount_paths).await.unwrap();
        uploader.store_new_files().await.unwrap();
    }

    /// Returns the revisions after the backup that a restore gets.
    async fn restored(&self) -> Vec<i64> {
        let until = PointInTime {
            revision: Some(self.recorded),
            time: None,
        };
        if self.recorded == 0 {
            return Vec::new();
        }
        if self.recorded > self.backup.revision {
            check(&self.store, Some(&self.backup), &until, &[]).await.unwrap();
        }
        let folder = self.root.path().join("fetched");
        fetch(&self.store, Some(&self.backup), &until, &[], &folder)
            .await
            .unwrap();
        let files = fs::read_dir(folder)
            .unwrap()
            .map(|file| fs::read_to_string(file.unwrap().path()).unwrap());
        let mut revisions: Vec<i64> = files
            .flat_map(|text| text.lines().map(|line| line.parse().unwrap()).collect::<Vec<_>>())
            .collect();
        revisions.sort_unstable();
        revisions.dedup();
        revisions.retain(|revision| *revision > self.backup.revision);
        revisions
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    #[ignore = "slow"]
    fn no_change_is_lost(events in events()) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let mut world = World::new();
            for event in events {
                world.apply(event).await;
            }
            world.store_new_files().await;
            let expected: Vec<i64> = (world.backup.revision + 1..=world.recorded).collect();
            assert_eq!(world.restored().await, expected);
        });
    }
}
