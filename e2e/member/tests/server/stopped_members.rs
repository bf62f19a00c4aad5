//! Sub-commands that work on the data directory of a stopped member.

use std::fs;
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::{Path, PathBuf};

use taffrail_e2e::requests::{With, grant, put};
use taffrail_e2e::restore::run;
use taffrail_e2e::{Exit, Member, program};

use crate::data::Data;

const KEYS: usize = 500;

/// Runs `taffrail COMMAND --data-dir DATA_DIR FLAGS`. The words of the command are separated by spaces.
fn taffrail(command: &str, data_dir: &Path, flags: &[&str]) -> Exit {
    let data_dir = data_dir.display().to_string();
    let command: Vec<_> = command.split(' ').chain(["--data-dir", &data_dir]).collect();
    run(program::taffrail(), &[&command, flags].concat())
}

fn assert_refused(Exit { code, log }: Exit, text: &str) {
    assert!(code == Some(1) && log.contains(text), "{log}");
}

async fn fill(member: &Member) {
    member.grant(grant(600, 7)).await;
    for number in 0..KEYS {
        let lease = if number % 50 == 0 { 7 } else { 0 };
        let request = put(format!("key {}", number % 100), vec![number as u8; 1000]);
        member.put(request.with(|put| put.lease = lease)).await;
    }
    member.compact(200).await;
    for number in 0..KEYS {
        member.put(put(format!("late {number}"), "value")).await;
    }
}

/// Returns a member that was filled and killed, with the hash and the revision of its data.
async fn killed() -> (Member, u32, i64) {
    let mut member = Member::fresh().await;
    fill(&member).await;
    let hash = member.hash_kv(0).await;
    member.kill();
    (member, hash.hash, hash.hash_revision)
}

/// Returns all files that are not empty.
pub fn files(dir: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).unwrap().map(Result::unwrap) {
        if entry.file_type().unwrap().is_dir() {
            found.extend(files(&entry.path()));
        } else if entry.metadata().unwrap().len() > 0 {
            found.push(entry.path());
        }
    }
    found.sort();
    found
}

/// Returns a copy of a folder, and the path of one of its files in the copy.
pub fn copy(dir: &Path, file: &Path) -> (tempfile::TempDir, PathBuf) {
    let copy = tempfile::tempdir().unwrap();
    let mut command = std::process::Command::new("cp");
    let copied = command.arg("-a").arg(dir.join(".")).arg(copy.path()).status();
    assert!(copied.unwrap().success());
    let file = copy.path().join(file.strip_prefix(dir).unwrap());
    (copy, file)
}

pub fn flip_bit(file: &Path, at: u64) {
    let file = fs::File::options().read(true).write(true).open(file).unwrap();
    let mut byte = [0];
    file.read_exact_at(&mut byte, at).unwrap();
    file.write_all_at(&[byte[0] ^ 0x10], at).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn migrate_takes_over_all_data_of_a_killed_etcd() {
    let etcd = program::etcd();
    let slow_commits = "--backend-batch-interval=60s";
    let mut from = Member::builder().program(&etcd).arg(slow_commits).start().await;
    fill(&from).await;
    let command = format!("migrate --from-etcd-dir {}", from.data_dir().display());
    let mut to = Member::builder().build();
    assert_refused(taffrail(&command, to.data_dir(), &[]), "in use by etcd");
    from.kill();
    let flags = to.bootstrap_flags();
    let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
    let report = taffrail(&command, to.data_dir(), &flags).success();
    assert!(!report.contains("skipped"), "{report}");
    from.start().await;
    to.start().await;
    assert_eq!(Data::of(&to, 0).await, Data::of(&from, 0).await);
    to.put(put("it accepts", "writes")).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn snapshot_save_writes_a_file_that_etcd_can_restore() {
    if !program::is_taffrail() {
        return;
    }
    let (member, hash, revision) = killed().await;
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("snapshot.db").display().to_string();
    taffrail(&format!("snapshot save {file}"), member.data_dir(), &[]).success();
    let mode = fs::metadata(&file).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600, "it contains secrets");
    let expected = format!("{hash}, {revision}, 200\n");
    let found = run(program::taffrail(), &["snapshot", "hashkv", &file]).success();
    assert!(found.starts_with(&expected), "{found}");
    let (etcdutl, etcd) = (program::required("etcdutl"), program::etcd());
    for format in ["simple", "json", "table", "fields"] {
        let of = |program: &Path| run(program, &["snapshot", "status", &file, "-w", format]).success();
        assert_eq!(of(program::taffrail()), of(&etcdutl), "{format}");
    }
    // `etcdutl hashkv` is not compared, because it crashes on files in which a key has a lease.
    let mut restored = Member::builder().program(&etcd).build();
    restored.restore(&etcdutl, Path::new(&file), &[]).success();
    restored.start().await;
    let restored = restored.hash_kv(0).await;
    assert_eq!((restored.hash, restored.hash_revision), (hash, revision));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn check_finds_flipped_bits_in_the_log_and_in_tables() {
    if !program::is_taffrail() {
        return;
    }
    let (member, ..) = killed().await;
    let dir = member.data_dir();
    // This writes the data into tables. Until then, small data is only in the journal of the storage engine.
    taffrail("defragment", dir, &[]).success();
    let intact = taffrail("check", dir, &[]).success();
    assert!(intact.contains("no damage found"), "{intact}");
    let is_log = |path: &PathBuf| path.extension().is_some_and(|extension| extension == "log");
    let is_table = |path: &PathBuf| path.parent().is_some_and(|parent| parent.ends_with("tables"));
    let size = |path: &PathBuf| fs::metadata(path).unwrap().len();
    for largest in [
        files(dir).into_iter().filter(is_log).max_by_key(size),
        files(dir).into_iter().filter(is_table).max_by_key(size),
    ] {
        let (copy, file) = copy(dir, &largest.unwrap());
        flip_bit(&file, 2000);
        let name = file.file_name().unwrap().to_string_lossy();
        assert_refused(taffrail("check", copy.path(), &[]), &name);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn log_dump_prints_entries_and_no_command_touches_a_running_member() {
    if !program::is_taffrail() {
        return;
    }
    let mut member = Member::fresh().await;
    member.put(put("shown", "in the dump")).await;
    for command in ["check", "defragment", "log dump", "snapshot save /nowhere"] {
        assert_refused(taffrail(command, member.data_dir(), &[]), "stop it first");
    }
    assert_eq!(taffrail("check --no-such-flag", member.data_dir(), &[]).code, Some(2));
    member.kill();
    let puts = taffrail("log dump", member.data_dir(), &["--type", "put"]).success();
    assert_eq!(puts.lines().count(), 1, "{puts}");
    assert!(puts.contains(r#"key="shown" value="in the dump""#), "{puts}");
    let json = taffrail("log dump", member.data_dir(), &["--json"]).success();
    let lines: Vec<serde_json::Value> = json.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    for kind in ["membership", "vote"] {
        assert!(lines.iter().any(|line| line["type"] == kind), "{kind} is missing");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn defragment_frees_disk_space_and_changes_no_data() {
    if !program::is_taffrail() {
        return;
    }
    let mut member = Member::fresh().await;
    for number in 0..3_000u32 {
        member.put(put("the same", vec![(number % 251) as u8; 4_000])).await;
    }
    member.compact(member.revision().await).await;
    let hash = member.hash_kv(0).await.hash;
    member.kill();
    let report = taffrail("defragment", member.data_dir(), &[]).success();
    let size = |line: &str| line.strip_suffix(" bytes")?.rsplit(' ').next()?.parse().ok();
    let sizes: Vec<u64> = report.lines().filter_map(size).collect();
    assert!(sizes.len() == 2 && sizes[1] < sizes[0], "{report}");
    member.start().await;
    assert_eq!(member.hash_kv(0).await.hash, hash);
}
