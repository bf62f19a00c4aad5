//! A failure can be repeated only if the same seed gives the same run, to the last decision of the scheduler.
#![cfg(target_os = "linux")]

use std::process::Command;
use std::thread;

/// Returns what the run prints, with a fingerprint of all its decisions.
fn replay(seed: &str) -> String {
    let mut simulator = Command::new(env!("CARGO_BIN_EXE_sim"));
    let run = simulator.args(["replay", seed, "--seconds", "50"]).output();
    let run = run.expect("the simulator starts");
    let text = String::from_utf8_lossy(&run.stdout).into_owned();
    assert!(run.status.success() && text.contains("fingerprint"), "{run:?}");
    text
}

#[test]
#[ignore = "slow"]
fn the_same_seed_gives_the_same_run() {
    let runs = ["1", "1", "2"].map(|seed| thread::spawn(move || replay(seed)));
    let [first, same, other] = runs.map(|run| run.join().expect("the run succeeds"));
    assert_eq!(first, same);
    assert_ne!(first, other);
}
