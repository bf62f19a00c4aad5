//! What an earlier version has stored opens whole: data directories, snapshot files and recorded changes.
//!
//! `e2e/member/released/` has a folder for each released version: its data, and `expected.json` with what must be in it.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::Path;
use std::process::Command;

use serde::Deserialize;
use taffrail_e2e::child::ChildProcess;
use taffrail_e2e::requests::{With, everything, get, put};
use taffrail_e2e::restore::run;
use taffrail_e2e::users::ROOT;
use taffrail_e2e::{Client, Member, program, wait};
use tempfile::TempDir;

const RELEASED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/member/released");
/// Members know each other by URLs with fixed ports, so they run in a network of their own.
const THREE: &str = r#"
    ip link set lo up
    while read -r name url; do
        "$0" --name="$name" --data-dir="three/$name.etcd" --listen-peer-urls="$url" \
            --listen-client-urls="unix://$PWD/$name.sock" --advertise-client-urls="unix://$PWD/$name.sock" &
    done <members
    wait
"#;

#[derive(Deserialize)]
struct Expected {
    one: One,
    three: Three,
}

#[derive(Deserialize)]
struct One {
    revision: i64,
    hash: u32,
    keys: i64,
    /// The value of `/app/001/1` at revision 500.
    old_value: String,
    lease: i64,
    /// Names and passwords.
    users: BTreeMap<String, String>,
}

#[derive(Deserialize)]
struct Three {
    revision: i64,
    hash: u32,
    /// Names and peer URLs.
    members: BTreeMap<String, String>,
}

/// Unpacks the data of every released version, and returns it with what is expected in it.
fn released() -> Vec<(TempDir, Expected)> {
    let entries = std::fs::read_dir(RELEASED).unwrap().map(|entry| entry.unwrap().path());
    let versions: Vec<_> = entries.filter(|path| path.is_dir()).collect();
    assert!(!versions.is_empty());
    versions
        .iter()
        .map(|version| (unpacked(version), expected(version)))
        .collect()
}

fn expected(version: &Path) -> Expected {
    serde_json::from_reader(File::open(version.join("expected.json")).unwrap()).unwrap()
}

fn unpacked(version: &Path) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    for entry in std::fs::read_dir(version).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_str().unwrap();
        let Some(name) = name.strip_suffix(".zst") else {
            continue;
        };
        let mut content = zstd::Decoder::new(File::open(&path).unwrap()).unwrap();
        if name.ends_with(".tar") {
            tar::Archive::new(content).unpack(folder.path()).unwrap();
        } else {
            std::io::copy(&mut content, &mut File::create(folder.path().join(name)).unwrap()).unwrap();
        }
    }
    folder
}

/// The hash of a snapshot file and the revision it belongs to.
fn hash_of(snapshot: &Path) -> (u32, i64) {
    let output = run(
        program::taffrail(),
        &["snapshot", "hashkv", "-w=json", snapshot.to_str().unwrap()],
    )
    .success();
    let json: serde_json::Value =
        serde_json::from_str(output.lines().find(|line| line.starts_with('{')).unwrap()).unwrap();
    (
        json["hash"].as_u64().unwrap() as u32,
        json["hashRevision"].as_i64().unwrap(),
    )
}

#[tokio::test]
async fn a_member_has_everything_that_an_earlier_version_stored() {
    for (folder, Expected { one, .. }) in released() {
        let data_dir = folder.path().join("one.etcd");
        run(
            program::taffrail(),
            &["check", "--data-dir", data_dir.to_str().unwrap()],
        )
        .success();
        let salvaged = folder.path().join("salvaged.db");
        let (file, dir) = (salvaged.to_str().unwrap(), data_dir.to_str().unwrap());
        let log = run(
            program::taffrail(),
            &["snapshot", "save", file, "--data-dir", dir, "--salvage"],
        )
        .success();
        assert!(!log.contains("note:"), "{log}");
        assert_eq!(hash_of(&salvaged), (one.hash, one.revision));
        let member = Member::builder().data_dir(&data_dir).start().await;
        for (name, password) in &one.users {
            member.authenticate(name, password).await.unwrap();
        }
        let token = member
            .authenticate(ROOT, &one.users[ROOT])
            .await
            .unwrap()
            .into_inner()
            .token;
        let root = member.with_token(&token);
        assert_eq!(root.revision().await, one.revision);
        assert_eq!(root.hash_kv(one.revision).await.hash, one.hash);
        assert_eq!(root.range(everything()).await.count, one.keys);
        let old = root
            .range(get("/app/001/1").with(|request| request.revision = 500))
            .await;
        assert_eq!(old.kvs[0].value, one.old_value);
        assert_eq!(root.lease_ids().await, [one.lease]);
        // The snapshot is older than the member.
        let (hash, revision) = hash_of(&folder.path().join("snapshot.db"));
        assert_eq!(root.hash_kv(revision).await.hash, hash);
        root.put(put("new", "value")).await;
        assert_eq!(root.revision().await, one.revision + 1);
    }
}

#[test]
fn changes_that_an_earlier_version_recorded_lead_to_its_last_revision() {
    let with_changes = released()
        .into_iter()
        .filter(|(folder, _)| folder.path().join("changes").exists());
    let replayed = with_changes.map(|(folder, Expected { one, .. })| {
        let [old, new, changes] = ["snapshot.db", "new.db", "changes"].map(|name| folder.path().join(name));
        let args = [
            "changes",
            "replay",
            old.to_str().unwrap(),
            new.to_str().unwrap(),
            "--dir",
            changes.to_str().unwrap(),
        ];
        run(program::taffrail(), &args).success();
        assert_eq!(hash_of(&new), (one.hash, one.revision));
    });
    assert!(replayed.count() > 0);
}

#[tokio::test]
#[ignore = "needs root"]
async fn three_members_of_an_earlier_version_are_a_cluster_again() {
    let namespace = ["--map-root-user", "--net", "--pid", "--fork", "--kill-child"];
    for (folder, Expected { three, .. }) in released() {
        let lines = three.members.iter().map(|(name, url)| format!("{name} {url}\n"));
        std::fs::write(folder.path().join("members"), lines.collect::<String>()).unwrap();
        let mut command = Command::new("unshare");
        command
            .args(namespace)
            .args(["sh", "-c", THREE])
            .arg(program::taffrail());
        let mut processes = ChildProcess::new("three", folder.path());
        processes.spawn(command.current_dir(folder.path())).unwrap();
        for name in three.members.keys() {
            let member = Client::unix(&folder.path().join(format!("{name}.sock")));
            wait::until("the member to have a leader", async || {
                member.kv().range(get("k")).await.is_ok()
            })
            .await;
            let names: Vec<_> = member.members().await.into_iter().map(|member| member.name).collect();
            assert!(
                three.members.keys().all(|name| names.contains(name)) && names.len() == three.members.len(),
                "{names:?}"
            );
            assert_eq!(member.hash_kv(three.revision).await.hash, three.hash);
            member.put(put("k", name.clone())).await;
        }
    }
}
