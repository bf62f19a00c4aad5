//! `kubectl taffrail backups` and `download` on a directory, without Kubernetes.

use std::fs;
use std::path::{Path, PathBuf};

use k8s_openapi::jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use taffrail_e2e::{Exit, Member, program, restore, wait};

use crate::{CHANGES, Scene, restored};

/// Encrypts nothing but the data of these tests.
const IDENTITY: &str = "AGE-SECRET-KEY-1QURSWPC8QURSWPC8QURSWPC8QURSWPC8QURSWPC8QURSWPC8QURSKMP32K";

impl Scene {
    pub async fn encrypted(program: &Path) -> Self {
        let mut scene = Self::new().await;
        scene.member = Member::builder().program(program).start().await;
        scene.target = json!({"volume": {"claimName": "backups"}});
        fs::create_dir(&scene.mount_paths.identity).unwrap();
        fs::write(
            scene.identity(),
            format!("\u{feff}# saved by Notepad\r\n{IDENTITY}\r\n"),
        )
        .unwrap();
        scene
    }

    /// Passes the store's credentials in the variables of its cloud.
    pub fn assert_downloads_by_url(&self, revision: i64) {
        let (kind, store) = self.target.as_object().unwrap().iter().next().unwrap();
        let field = |name: &str| store[name].as_str().unwrap_or_default().to_owned();
        let secret = |name: &str| fs::read_to_string(self.mount_paths.credentials.join(name)).unwrap_or_default();
        let (root, variables) = match kind.as_str() {
            "s3" => (
                format!("s3://{}", field("bucket")),
                vec![
                    ("AWS_ENDPOINT_URL", field("endpoint")),
                    ("AWS_ACCESS_KEY_ID", secret("accessKeyId")),
                    ("AWS_SECRET_ACCESS_KEY", secret("secretAccessKey")),
                ],
            ),
            "gcs" => (
                format!("gs://{}", field("bucket")),
                vec![(
                    // Unlike application default credentials, this file can name another server.
                    "GOOGLE_SERVICE_ACCOUNT",
                    self.mount_paths
                        .credentials
                        .join("credentials.json")
                        .display()
                        .to_string(),
                )],
            ),
            "azure" => (
                format!("azure://{}/{}", field("account"), field("container")),
                vec![
                    ("AZURE_STORAGE_ENDPOINT", field("endpoint")),
                    ("AZURE_STORAGE_ACCOUNT_KEY", secret("accountKey")),
                    ("AZURE_STORAGE_SAS_TOKEN", secret("sasToken")),
                ],
            ),
            _ => (self.mount_paths.volume.display().to_string(), Vec::new()),
        };
        let mut plugin = std::process::Command::new(program::plugin());
        plugin.envs(variables.into_iter().filter(|(_, value)| !value.is_empty()));
        let output = plugin
            .arg("download")
            .arg(format!("{root}/{}", crate::PREFIX))
            .arg(self.root.path().join("by-url.db"))
            .output()
            .unwrap();
        assert!(
            String::from_utf8_lossy(&output.stdout).contains(&format!("saved revision {revision} ")),
            "{output:?}"
        );
    }

    fn identity(&self) -> PathBuf {
        self.mount_paths.identity.join("identity")
    }

    fn plugin(&self, command: &str, args: &[&str]) -> Exit {
        let folder = self.mount_paths.volume.join("shop/demo/nightly");
        restore::run(
            program::plugin(),
            &[&[command, folder.to_str().unwrap()], args].concat(),
        )
    }

    /// Returns the file, or the output of the failure.
    pub fn download(&self, args: &[&str]) -> Result<PathBuf, String> {
        let dir = tempfile::tempdir_in(&self.root).unwrap().keep();
        let (file, identity) = (dir.join("then.db"), self.identity());
        let exit = self.plugin(
            "download",
            &[&[file.to_str().unwrap(), "-i", identity.to_str().unwrap()], args].concat(),
        );
        let is_saved = exit.code == Some(0);
        assert_eq!(
            fs::read_dir(dir).unwrap().count(),
            usize::from(is_saved),
            "{}",
            exit.log
        );
        if is_saved { Ok(file) } else { Err(exit.log) }
    }

    pub async fn assert_downloads(&self, args: &[&str], revision: i64) {
        let member = restored(&self.download(args).unwrap()).await;
        assert_eq!(member.revision().await, revision, "{args:?}");
        assert_eq!(member.hash_kv(0).await.hash, self.member.hash_kv(revision).await.hash);
    }
}

fn flip_last_byte(file: &Path) {
    let mut bytes = fs::read(file).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    fs::write(file, bytes).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn the_requested_moment_is_downloaded_or_nothing() {
    let scene = Scene::encrypted(program::taffrail()).await;
    let (_, restorable_from) = scene.take(1).await.latest_content();
    wait::until("the backup to be in the past", async || {
        Timestamp::now() > restorable_from
    })
    .await;
    scene.record().await;
    let (middle, time) = (scene.member.revision().await, Timestamp::now());
    let second = scene.take(2).await;
    scene.record().await;
    let last = scene.member.revision().await;

    let catalog: Value = serde_json::from_str(&scene.plugin("backups", &["-ojson"]).success()).unwrap();
    assert_eq!(catalog["histories"][0]["ranges"][0]["until"]["revision"], last);
    assert!(scene.plugin("backups", &[]).success().contains(&format!(" 1-{last} ")));
    scene.assert_downloads(&[], last).await;
    scene.assert_downloads(&["--revision=3"], 3).await;
    scene
        .assert_downloads(&["--time", &time.to_string().replace('T', " ")], middle)
        .await;

    let future = (time + SignedDuration::from_hours(1)).to_string();
    assert!(
        scene
            .download(&["--time", &future])
            .unwrap_err()
            .contains(&format!("revision {last},"))
    );
    assert!(
        scene
            .download(&["--time=1h ago"])
            .unwrap_err()
            .contains("nearest later")
    );
    let without_key = scene.plugin("download", &[scene.root.path().join("no.db").to_str().unwrap()]);
    assert!(
        without_key.code == Some(4) && without_key.log.contains("--identity"),
        "{}",
        without_key.log
    );

    flip_last_byte(&scene.mount_paths.volume.join(second.key));
    scene.assert_downloads(&[], last).await;
    for file in fs::read_dir(scene.mount_paths.volume.join(CHANGES)).unwrap().flatten() {
        if file.file_name().to_str().unwrap() >= format!("{:020}", middle + 1).as_str() {
            flip_last_byte(&file.path());
        }
    }
    let refusal = scene.download(&[]).unwrap_err();
    assert!(refusal.contains(&format!("revision {middle},")), "{refusal}");
    scene
        .assert_downloads(&["--revision", &middle.to_string()], middle)
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn each_release_of_etcd_starts_on_a_download_of_its_own_data() {
    for (etcd, etcdutl) in program::required_releases("upstream/etcd")
        .iter()
        .zip(program::required_releases("etcdutl"))
    {
        let scene = Scene::encrypted(etcd).await;
        scene.take(1).await;
        scene.record().await;
        let mut member = Member::builder().program(etcd).build();
        member.restore(&etcdutl, &scene.download(&[]).unwrap(), &[]).success();
        member.start().await;
        assert_eq!(member.revision().await, scene.member.revision().await, "{etcd:?}");
        assert_eq!(
            member.hash_kv(0).await.hash,
            scene.member.hash_kv(0).await.hash,
            "{etcd:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wrong_key_names_the_nearest_backup_that_it_reads() {
    const OTHER: &str = "AGE-SECRET-KEY-1GFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPQ4EGAEX";
    let scene = Scene::encrypted(program::taffrail()).await;
    scene.take(1).await;
    fs::write(scene.identity(), OTHER).unwrap();
    let refusal = scene.download(&[]).unwrap_err();
    assert!(refusal.contains("read none"), "{refusal}");
    scene.member.put(crate::put("rotated", "")).await;
    scene.take(2).await;
    fs::write(scene.identity(), IDENTITY).unwrap();
    let refusal = scene.download(&[]).unwrap_err();
    assert!(refusal.contains("or revision 1,"), "{refusal}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_time_while_the_recorder_was_away_gets_a_warning() {
    let scene = Scene::encrypted(program::taffrail()).await;
    let time = scene.take(1).await.latest_content().1 + SignedDuration::from_secs(3);
    scene.member.put(crate::put("received late", "")).await;
    wait::until("that time has passed", async || Timestamp::now() > time).await;
    scene.record().await;
    let (file, identity) = (scene.root.path().join("then.db"), scene.identity());
    let exit = scene.plugin(
        "download",
        &[
            file.to_str().unwrap(),
            "-i",
            identity.to_str().unwrap(),
            "--time",
            &time.to_string(),
        ],
    );
    assert!(exit.log.contains("the recorder was interrupted"), "{}", exit.log);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_names_the_damaged_backup_that_it_skips() {
    let scene = Scene::encrypted(program::taffrail()).await;
    scene.take(1).await;
    let newest = scene.take(2).await.key;
    flip_last_byte(&scene.mount_paths.volume.join(&newest));
    let fetch =
        json!({"do": "fetch", "key": "shop/demo/nightly", "inFolder": {}, "folder": scene.root.path().join("chosen")});
    let outcome = format!("{:?}", scene.work(fetch).await);
    assert!(
        outcome.contains(&format!("the newer backup {newest} was left out")),
        "{outcome}"
    );
}
