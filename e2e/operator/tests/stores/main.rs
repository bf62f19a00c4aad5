//! The life of backups with real members in a real store: taken, checked, restored, verified, pruned.
//!
//! The store is a folder, unless `e2e/operator/stores` sets `STORE_TARGET` (JSON) and `STORE_SECRET` (a folder with its keys).
//! `STORE_PROTECTED` expects that deletions are refused.
#![expect(clippy::unwrap_used, reason = "a panic fails the test")]

mod download;
mod external;

use std::env;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde_json::{Value, json};
use taffrail_crds::Artifact;
use taffrail_e2e::random::Random;
use taffrail_e2e::requests::put;
use taffrail_e2e::{Member, ports, program, restore, wait};
use taffrail_etcd_client::{Etcd, MemberClient};
use taffrail_worker::mount_paths::MountPaths;
use taffrail_worker::request::Fetch;
use taffrail_worker::{Outcome, WorkFailure, run};
use tokio::sync::watch;

const PREFIX: &str = "Müller & Co/etcd+backup 100%";
const CHANGES: &str = "shop/demo/nightly/changes/1";
/// The smallest that S3 takes.
const PART_BYTES: usize = 5 << 20;

struct Scene {
    root: tempfile::TempDir,
    mount_paths: MountPaths,
    target: Value,
    member: Member,
}

fn address(member: &Member) -> Value {
    json!({"name": "demo-0", "url": format!("http://{}", member.address()), "serverName": ""})
}

async fn restored(snapshot: &Path) -> Member {
    let mut member = Member::builder().build();
    member.restore(program::taffrail(), snapshot, &[]).success();
    member.start().await;
    member
}

impl Scene {
    async fn new() -> Self {
        let root = tempfile::tempdir().unwrap();
        let mut mount_paths = MountPaths::below(root.path());
        std::fs::create_dir(&mount_paths.volume).unwrap();
        let mut target = json!({"volume": {"claimName": "backups"}});
        if let Ok(store) = env::var("STORE_TARGET") {
            target = serde_json::from_str(&store).unwrap();
            mount_paths.credentials = env::var("STORE_SECRET").unwrap().into();
        }
        for store in target.as_object_mut().unwrap().values_mut() {
            store["prefix"] = json!(PREFIX);
            store["credentialsSecretRef"] = json!({"name": "keys"});
        }
        Self {
            root,
            mount_paths,
            target,
            member: Member::fresh().await,
        }
    }

    async fn work(&self, request: Value) -> Result<Outcome, WorkFailure> {
        self.work_until(request, watch::channel(false).1).await
    }

    async fn work_until(&self, mut request: Value, stop: run::Stop) -> Result<Outcome, WorkFailure> {
        request["target"] = self.target.clone();
        request["compression"] = json!("Zstd");
        run::work(
            &serde_json::from_value(request).unwrap(),
            &self.mount_paths,
            Arc::default(),
            stop,
        )
        .await
    }

    async fn take(&self, number: u8) -> Artifact {
        let name = format!("20261122T00000{number}Z-0a1b2c3{number}");
        let origin = json!({"namespace": "shop", "cluster": "demo", "clusterUid": "1", "backup": name,
                            "backupUid": name, "schedule": "shop/nightly"});
        let take = json!({"do": "take", "members": [address(&self.member)], "key": format!("shop/demo/nightly/{name}"),
                          "changes": CHANGES, "origin": origin, "partBytes": PART_BYTES});
        match self.work(take).await.unwrap() {
            Outcome::Taken { artifact } => artifact,
            other => panic!("{other:?}"),
        }
    }

    async fn fetch(&self, how: &str, artifact: &Artifact, until: Value) -> Result<PathBuf, WorkFailure> {
        let folder = tempfile::tempdir_in(&self.root).unwrap().keep();
        let fetch = json!({"do": how, "key": artifact.key, "artifact": artifact, "until": until, "folder": folder});
        self.work(fetch).await.map(|_| folder)
    }

    /// Like a new pod: continues after what is stored, and stores three more changes, each in an object of its own.
    async fn record(&self) {
        let (local, port) = (tempfile::tempdir().unwrap(), ports::free());
        let cluster_id = self.member.put(put("started", "")).await.header.unwrap().cluster_id;
        let store = json!({"do": "storeChanges", "key": CHANGES, "folder": local.path(), "statusPort": port,
                           "cluster": address(&self.member), "clusterId": format!("{cluster_id:x}"), "interval": "50ms"});
        let (stop, stopped) = watch::channel(false);
        let writes = async {
            let client = MemberClient::default();
            for number in 0..3 {
                self.member.put(put("changed", number.to_string())).await;
                let stored = format!("\"revision\":{}", self.member.revision().await);
                wait::until("the change is stored", async || {
                    let page = client.status_page(&format!("http://127.0.0.1:{port}")).await;
                    page.is_ok_and(|page| page.contains(&stored))
                })
                .await;
            }
            stop.send_replace(true);
        };
        let (ended, ()) = tokio::join!(self.work_until(store, stopped), writes);
        assert_eq!(ended, Ok(Outcome::ChangesStored));
    }

    async fn go_back_by_recorded_changes(&self, base: &Artifact) {
        self.record().await;
        self.record().await;
        let revision = self.member.revision().await - 1;
        let folder = self.fetch("fetch", base, json!({"revision": revision})).await.unwrap();
        let [snapshot, changes, later] =
            [Fetch::SNAPSHOT, Fetch::CHANGES, "later"].map(|name| folder.join(name).display().to_string());
        let replay = [
            "changes",
            "replay",
            &snapshot,
            &later,
            "--dir",
            &changes,
            "--revision",
            &revision.to_string(),
        ];
        restore::run(program::taffrail(), &replay).success();
        let hash = restored(later.as_ref()).await.hash_kv(0).await.hash;
        assert_eq!(hash, self.member.hash_kv(revision).await.hash);
    }

    async fn verify(&self, artifact: &Artifact) {
        let folder = self.fetch("fetch", artifact, Value::Null).await.unwrap();
        let member = restored(&folder.join(Fetch::SNAPSHOT)).await;
        let mut check =
            json!({"do": "check", "url": address(&member)["url"], "artifact": artifact, "patienceSeconds": 60});
        self.work(check.clone()).await.unwrap();
        check["artifact"]["keys"] = json!(artifact.keys + 1);
        self.work(check).await.unwrap_err();
        let listing =
            json!({"do": "prune", "folder": "shop/demo/nightly", "schedule": "shop/nightly", "clusterUid": "1"});
        let Ok(Outcome::Pruned {
            recoverable: Some(listed),
            count: 0,
            ..
        }) = self.work(listing).await
        else {
            unreachable!()
        };
        assert!(
            listed
                .ranges
                .iter()
                .all(|range| range.until_revision < artifact.revision),
            "the store knows the verdict: {listed:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backups_and_changes_are_stored_restored_and_pruned() {
    let scene = Scene::new().await;
    scene.member.put(put("first", "v")).await;
    let small = scene.take(1).await;
    assert_eq!(scene.take(1).await, small, "a repeated attempt finds its backup");
    scene.fetch("checkBackup", &small, Value::Null).await.unwrap();
    scene.go_back_by_recorded_changes(&small).await;

    // Three parts, which are sent at the same time.
    let mut random = Random::new(1);
    for number in 0..14 {
        let noise: Vec<u8> = (0..1 << 17).flat_map(|_| random.next_u64().to_le_bytes()).collect();
        scene.member.put(put(format!("large/{number}"), noise)).await;
    }
    let large = scene.take(2).await;

    let from_folder = json!({"do": "fetch", "key": "shop/demo/nightly", "inFolder": {}, "folder": scene.root.path().join("chosen"),
                             "until": {"revision": small.revision + 1}});
    let chosen = scene.work(from_folder).await.unwrap();
    assert!(
        matches!(&chosen, Outcome::Fetched { artifact: Some(backup), .. } if *backup == small),
        "{chosen:?}"
    );
    scene.assert_downloads_by_url(large.revision);
    let found = scene.work(json!({"do": "lookup", "key": small.key})).await;
    assert_eq!(
        found,
        Ok(Outcome::Taken {
            artifact: small.clone()
        })
    );
    let snapshot_only =
        json!({"do": "fetch", "key": small.key, "folder": scene.root.path().join("only"), "dataDir": "etcd"});
    assert!(format!("{:?}", scene.work(snapshot_only).await.unwrap()).contains("were left out"));

    let prune = json!({"do": "prune", "retention": {"last": 1}, "schedule": "shop/nightly", "clusterUid": "1"});
    let Outcome::Pruned {
        count, kept, refused, ..
    } = scene.work(prune).await.unwrap()
    else {
        unreachable!()
    };
    let is_protected = env::var_os("STORE_PROTECTED").is_some();
    assert_eq!((count, kept, refused), if is_protected { (0, 1, 1) } else { (1, 1, 0) });
    assert_eq!(
        scene.fetch("checkBackup", &small, Value::Null).await.is_ok(),
        is_protected
    );
    scene.verify(&large).await;
}
