//! `taffrail snapshot save --salvage` saves a state that the member once had, or nothing.
#![expect(clippy::unwrap_used, reason = "a panic fails the test")]

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;

use sha2::{Digest, Sha256};
use taffrail_e2e::calls::revision;
use taffrail_e2e::random::Random;
use taffrail_e2e::requests::{With, compact, delete, everything, grant, put};
use taffrail_e2e::restore::run;
use taffrail_e2e::{Exit, Member, is_thorough, program};
use tempfile::TempDir;

const SEGMENT: &str = "member/wal/0000000000000001.log";

fn shell(dir: &Path, script: &str) -> String {
    run(Path::new("sh"), &["-ec", &format!("cd '{}'; {script}", dir.display())]).success()
}

/// Files may vanish while a member runs, so `cp` may fail.
fn copy(dir: &Path) -> TempDir {
    let copy = tempfile::tempdir().unwrap();
    Command::new("cp")
        .arg("-r")
        .arg(dir.join("member"))
        .arg(copy.path())
        .output()
        .unwrap();
    copy
}

/// Returns what the command printed, and a member that was restored from its snapshot.
async fn salvage(dir: &Path) -> (String, Option<Member>) {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("saved.db");
    let listing = || shell(dir, "find . -printf '%p %s %C@\\n' | sort");
    let before = listing();
    let args = [
        "snapshot",
        "save",
        file.to_str().unwrap(),
        "--data-dir",
        dir.to_str().unwrap(),
        "--salvage",
    ];
    let Exit { code, log } = run(program::taffrail(), &args);
    assert_eq!(listing(), before);
    if code != Some(0) {
        assert!(
            code == Some(1) && log.contains("has no consistent state") && !file.exists(),
            "{log}"
        );
        return (log, None);
    }
    assert!(log.contains("may be missing"), "{log}");
    let mut member = Member::builder().build();
    member.restore(program::taffrail(), &file, &[]).success();
    member.start().await;
    (log, Some(member))
}

/// Returns a member that was stopped after six puts, and a copy from after the third.
async fn stopped() -> (Member, TempDir) {
    let mut member = Member::fresh().await;
    let mut early = None;
    for number in 1..=6 {
        member.put(put("key", format!("value-{number}"))).await;
        early = early.or((number == 3).then(|| copy(member.data_dir())));
    }
    member.terminate().await;
    (member, early.unwrap())
}

fn overwrite(value: &str) -> String {
    format!("printf X | dd of={SEGMENT} bs=1 conv=notrunc seek=$(grep -abo {value} {SEGMENT} | cut -d: -f1)")
}

fn take_from(early: &TempDir, part: &str) -> String {
    format!(
        "rm -r member/{part}; cp -r '{}/member/{part}' member",
        early.path().display()
    )
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn what_other_commands_refuse_is_salvaged_and_they_say_so() {
    let (member, early) = stopped().await;
    let old_store = take_from(&early, "store");
    for (damage, value, text) in [
        (overwrite("value-2"), "value-6", "is damaged or incomplete at byte"),
        ("rm -r member/wal".into(), "value-6", "use --wal-dir"),
        (take_from(&early, "wal"), "value-6", "the readable log ends at"),
        (
            format!("{old_store}; {}", overwrite("value-2")),
            "value-6",
            "3 from the raft log",
        ),
        (
            format!("{old_store}; {}", overwrite("TaffrLog")),
            "value-6",
            "at byte 0",
        ),
        (
            format!("{old_store}; {}", overwrite("value-5")),
            "value-4",
            "are missing",
        ),
        ("rm member/identity.json".into(), "value-6", "saved revision 7"),
        (
            "rm member/store/engine/keyspaces/1/v*".into(),
            "value-6",
            "took 0 entries from the store",
        ),
    ] {
        let damaged = copy(member.data_dir());
        shell(damaged.path(), &damage);
        let (log, restored) = salvage(damaged.path()).await;
        assert!(log.contains(text), "{damage}: {log}");
        assert_eq!(restored.unwrap().text("key").await.unwrap(), value, "{damage}: {log}");

        let dir = damaged.path().to_str().unwrap();
        let out = format!("{dir}/out");
        let offline = |command: &[&str]| run(program::taffrail(), &[command, &["--data-dir", dir]].concat());
        let start = || Member::builder().data_dir(damaged.path());
        for Exit { code, log } in [
            offline(&["check"]),
            offline(&["snapshot", "save", &out]),
            offline(&["migrate", "--to-etcd-dir", &out]),
            start().start_refused().await,
            start().arg("--force-new-cluster").start_refused().await,
        ] {
            assert!(code == Some(1) && log.contains("--salvage"), "{damage}: {log}");
        }
    }
    shell(early.path(), "rm -r member/wal member/store/engine/keyspaces/1");
    assert!(salvage(early.path()).await.1.is_none());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_read_only_directory_is_salvaged() {
    let (_member, early) = stopped().await;
    // Root ignores permissions unless it gives up that capability.
    let script = format!(
        "chmod -R a-w member; trap 'chmod -R u+w member' EXIT
        [ $(id -u) != 0 ] || limited='setpriv --bounding-set -dac_override --inh-caps -dac_override'
        if $limited touch member/probe; then exit 1; fi
        $limited '{}' snapshot save saved.db --data-dir . --salvage",
        program::taffrail().display()
    );
    let log = shell(early.path(), &script);
    assert!(log.contains("saved revision 4") && !log.contains("note:"), "{log}");
}

#[derive(Debug, Clone, Default, PartialEq)]
struct State {
    revision: i64,
    /// The hash of each value, its revision and its version.
    keys: BTreeMap<Vec<u8>, (Vec<u8>, i64, i64)>,
    leases: BTreeSet<i64>,
}

impl State {
    async fn read(member: &Member) -> Self {
        let kvs = member.range(everything()).await.kvs;
        let keys = kvs.iter().map(|kv| {
            (
                kv.key.to_vec(),
                (Sha256::digest(&kv.value).to_vec(), kv.mod_revision, kv.version),
            )
        });
        Self {
            revision: member.revision().await,
            keys: keys.collect(),
            leases: member.lease_ids().await.into_iter().collect(),
        }
    }

    fn apply(&mut self, write: &Write) {
        match write.clone() {
            Write::Put(key, hash) => {
                self.revision += 1;
                let version = self.keys.get(&key).map_or(1, |(.., version)| version + 1);
                self.keys.insert(key, (hash, self.revision, version));
            }
            Write::Delete(key) => self.revision += i64::from(self.keys.remove(&key).is_some()),
            Write::Grant(id) => self.leases.extend([id]),
        }
    }

    fn once_existed(&self, history: &[Write]) -> bool {
        let mut state = State {
            revision: 1,
            ..State::default()
        };
        history.iter().any(|write| {
            state.apply(write);
            state == *self
        })
    }
}

#[derive(Clone)]
enum Write {
    Put(Vec<u8>, Vec<u8>),
    Delete(Vec<u8>),
    Grant(i64),
}

/// All values have the same size, so that a lost overwrite changes no total.
async fn write(member: &Member, random: &mut Random, noise: &[u8], history: &mut Vec<Write>) {
    let (number, key) = (
        history.len() as i64 + 1,
        format!("key {}", random.below(200)).into_bytes(),
    );
    if random.percent(3) {
        member.grant(grant(100_000, number)).await;
        history.push(Write::Grant(number));
    } else if random.percent(5) {
        member.delete(delete(key.clone())).await;
        history.push(Write::Delete(key));
    } else {
        let value = [&number.to_be_bytes(), noise].concat();
        history.push(Write::Put(key.clone(), Sha256::digest(&value).to_vec()));
        let reached = revision(&member.put(put(key, value)).await.header);
        if reached % 1000 == 0 {
            member
                .kv()
                .compact(compact(reached - 10).with(|request| request.physical = false))
                .await
                .unwrap();
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn copies_made_under_writes_yield_only_states_that_existed() {
    // With small memtables, flushes and merges are frequent. With a short log, it cannot replace the store.
    let flags = [
        "--max-memory-bytes=67108864",
        "--snapshot-count=100",
        "--snapshot-catchup-entries=10",
    ];
    let member = Member::builder().flags(flags).start().await;
    let (mut random, mut history) = (Random::new(1), Vec::new());
    let noise = random.bytes(16 << 10);
    let (copies, mut salvaged) = (if is_thorough() { 50 } else { 3 }, 0);
    for _ in 0..copies {
        for _ in 0..random.between(100, 400) {
            write(&member, &mut random, &noise, &mut history).await;
        }
        let (dir, before) = (member.data_dir().to_owned(), member.revision().await);
        let copying = std::thread::spawn(move || copy(&dir));
        while !copying.is_finished() {
            write(&member, &mut random, &noise, &mut history).await;
        }
        let (log, restored) = salvage(copying.join().unwrap().path()).await;
        println!(
            "copied during revisions {before} to {}:\n{log}",
            member.revision().await
        );
        if let Some(restored) = restored {
            let state = State::read(&restored).await;
            assert!(state.once_existed(&history), "{log}");
            let (found, expected) = (restored.hash_kv(0).await, member.hash_kv(0).await);
            if found.compact_revision == expected.compact_revision {
                assert_eq!(found.hash, member.hash_kv(state.revision).await.hash, "{log}");
            }
            salvaged += 1;
        }
    }
    println!("salvaged {salvaged} of {copies} copies, after {} writes", history.len());
    assert!(salvaged > 0);
}
