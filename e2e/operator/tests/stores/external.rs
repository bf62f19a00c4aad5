//! A stock etcd is restored by hand while it is recorded. It keeps its cluster ID.

use std::path::PathBuf;

use serde_json::{Value, json};
use taffrail_crds::Artifact;
use taffrail_e2e::requests::{put, range};
use taffrail_e2e::{Member, ports, program, restore, wait};
use taffrail_etcd_client::{Etcd, MemberClient};
use taffrail_worker::catalog::split;
use taffrail_worker::request::RecorderStatus;
use taffrail_worker::{Outcome, Reason, WorkFailure, run};
use tokio::sync::watch;

use crate::{Scene, address, restored};

const FOLDER: &str = "shop/demo/nightly";

struct Recorder {
    port: u16,
    cluster_id: String,
    stop: watch::Sender<bool>,
    task: tokio::task::JoinHandle<()>,
}

fn take_request(scene: &Scene, key: &str) -> Value {
    let origin = json!({"namespace": "shop", "cluster": "demo", "clusterUid": "1", "backup": key, "backupUid": key});
    json!({"do": "take", "target": scene.target, "compression": "Zstd", "members": [address(&scene.member)], "key": key, "origin": origin})
}

impl Recorder {
    async fn start(scene: &Scene) -> Self {
        Self::of_members(scene, json!([address(&scene.member)])).await
    }

    async fn of_members(scene: &Scene, members: Value) -> Self {
        let cluster_id = format!("{:x}", scene.member.hash_kv(0).await.header.unwrap().cluster_id);
        let (local, port) = (tempfile::tempdir_in(&scene.root).unwrap().keep(), ports::free());
        let mut request = json!({"do": "storeChanges", "target": scene.target, "compression": "Zstd", "folder": local,
            "key": format!("{FOLDER}/changes/{cluster_id}"), "statusPort": port, "cluster": address(&scene.member),
            "clusterId": cluster_id, "interval": "50ms", "base": take_request(scene, FOLDER)});
        request["base"]["members"] = members;
        let (request, paths, (stop, stopped)) = (
            serde_json::from_value(request).unwrap(),
            scene.mount_paths.clone(),
            watch::channel(false),
        );
        let work = move || {
            tokio::runtime::Handle::current().block_on(run::work(&request, &paths, Default::default(), stopped))
        };
        let task = tokio::task::spawn_blocking(|| assert_eq!(work(), Ok(Outcome::ChangesStored)));
        Self {
            port,
            cluster_id,
            stop,
            task,
        }
    }

    fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    /// Waits for a history other than `old` that has a backup and this revision.
    async fn history(&self, old: &str, revision: i64) -> String {
        wait::until("the history is restorable", async || {
            let page: RecorderStatus =
                serde_json::from_str(&MemberClient::default().status_page(&self.url()).await.ok()?).ok()?;
            let id = split(&page.folder).1;
            (page.recoverable.is_some() && page.changes.revision >= revision && !["", old].contains(&id))
                .then(|| id.to_owned())
        })
        .await
    }

    async fn take(&self, scene: &Scene, number: u8, stall_seconds: u64) -> Result<Artifact, WorkFailure> {
        let mut request = take_request(scene, &format!("{FOLDER}/20261122T00000{number}Z-0a1b2c3d"));
        request["changes"] = json!(format!("{FOLDER}/changes/{}", self.cluster_id));
        request["external"] = json!({"clusterId": self.cluster_id, "recorder": self.url()});
        request["stallSeconds"] = json!(stall_seconds);
        let Outcome::Taken { artifact } = scene.work(request).await? else {
            unreachable!()
        };
        Ok(artifact)
    }
}

impl Drop for Recorder {
    fn drop(&mut self) {
        self.stop.send_replace(true);
    }
}

async fn write(member: &Member, count: usize, value: &'static str) -> i64 {
    for number in 0..count {
        member.put(put(format!("key/{number}"), value)).await;
    }
    member.revision().await
}

/// Replaces the data by this many other writes.
async fn restore_by_hand(scene: &mut Scene, writes: usize, flags: &[&str]) {
    let (other, file): (_, PathBuf) = (
        Member::builder().program(&program::etcd()).start().await,
        scene.root.path().join("other.db"),
    );
    write(&other, writes, "other").await;
    restore::run(
        &program::required("etcdctl"),
        &[
            &format!("--endpoints={}", other.address()),
            "snapshot",
            "save",
            file.to_str().unwrap(),
        ],
    )
    .success();
    scene.member.kill();
    std::fs::remove_dir_all(scene.member.data_dir()).unwrap();
    scene
        .member
        .restore(&program::required("etcdutl"), &file, flags)
        .success();
    scene.member.start().await;
}

async fn assert_histories_stay_apart(before: usize, after: usize, flags: &[&str]) {
    let mut scene = Scene::encrypted(&program::etcd()).await;
    let mut recorder = Recorder::start(&scene).await;
    let first = recorder.history("", 0).await;
    if before > 0 {
        recorder.history("", write(&scene.member, before, "first").await).await;
    }
    let hash = scene.member.hash_kv(0).await.hash;
    restore_by_hand(&mut scene, after, flags).await;
    let second = recorder.history(&first, 0).await;
    let revision = write(&scene.member, 12, "second").await;
    assert_eq!(recorder.history(&first, revision).await, second);
    // After a bump, etcd and Taffrail have different hashes.
    let (downloaded, all) = (restored(&scene.download(&[]).unwrap()).await, range("\0", "\0"));
    assert_eq!(
        downloaded.range(all.clone()).await.kvs,
        scene.member.range(all).await.kvs
    );
    assert_eq!(
        restored(&scene.download(&["--history", &first]).unwrap())
            .await
            .hash_kv(0)
            .await
            .hash,
        hash
    );
    assert_eq!(scene.member.revision().await, revision, "only the test has written");
    recorder.stop.send_replace(true);
    (&mut recorder.task).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn each_kind_of_restore_by_hand_begins_a_new_history() {
    tokio::join!(
        assert_histories_stay_apart(10, 5, &[]),
        assert_histories_stay_apart(10, 10, &[]),
        assert_histories_stay_apart(10, 15, &[]),
        assert_histories_stay_apart(0, 5, &[]),
        assert_histories_stay_apart(10, 5, &["--bump-revision=1000000000", "--mark-compacted"]),
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_backup_joins_a_history_only_while_its_recorder_vouches_for_it() {
    let mut scene = Scene::encrypted(&program::etcd()).await;
    let mut recorder = Recorder::start(&scene).await;
    recorder.history("", 0).await;
    let history = recorder.history("", write(&scene.member, 10, "first").await).await;
    scene.member.restart().await;
    assert_eq!(
        recorder.history("", write(&scene.member, 1, "restarted").await).await,
        history
    );
    assert!(
        recorder
            .take(&scene, 1, 60)
            .await
            .unwrap()
            .changes
            .unwrap()
            .ends_with(&history)
    );

    recorder.stop.send_replace(true);
    (&mut recorder.task).await.unwrap();
    restore_by_hand(&mut scene, 15, &[]).await;
    assert_eq!(recorder.take(&scene, 2, 6).await.unwrap().changes, None);
    scene.assert_downloads(&[], 16).await;
    recorder.cluster_id = "abc".into();
    assert_eq!(
        recorder.take(&scene, 3, 6).await.unwrap_err().reason,
        Reason::ClusterIdMismatch
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn the_two_sides_of_a_split_brain_are_not_mixed() {
    let mut scene = Scene::encrypted(&program::etcd()).await;
    let mut twin = Member::builder().program(&program::etcd()).build();
    scene.member.terminate().await;
    std::fs::create_dir_all(twin.data_dir()).unwrap();
    restore::run(
        "cp".as_ref(),
        &[
            "-rT",
            scene.member.data_dir().to_str().unwrap(),
            twin.data_dir().to_str().unwrap(),
        ],
    )
    .success();
    tokio::join!(scene.member.start(), twin.start());
    let mut recorder = Recorder::of_members(&scene, json!([address(&scene.member), address(&twin)])).await;
    let history = recorder.history("", 0).await;
    write(&scene.member, 1, "old").await;
    wait::until("the write is stored", async || {
        scene.download(&["--history", &history, "--revision=2"]).is_ok()
    })
    .await;
    write(&twin, 2, "new").await;
    wait::until("the history has ended", async || {
        let page = MemberClient::default().status_page(&recorder.url()).await.unwrap();
        !serde_json::from_str::<RecorderStatus>(&page)
            .unwrap()
            .folder
            .ends_with(&history)
    })
    .await;
    recorder.stop.send_replace(true);
    (&mut recorder.task).await.unwrap();
    scene.assert_downloads(&["--history", &history], 2).await;
}
