//! The cluster, its history, and the final check of a run.

use std::collections::HashSet;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, Result};
use taffrail_e2e::checker;
use taffrail_e2e::child::EndedRun;
use taffrail_e2e::cluster::{Cluster, ClusterOptions, Network};
use taffrail_e2e::history::{History, Recorder, Table};
use taffrail_e2e::random::Random;

use crate::args::TestbedArgs;

/// How long a cluster may take to become healthy again.
pub const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);
const LOG_LINES_SHOWN: usize = 3;

pub struct Testbed {
    pub cluster: Cluster,
    pub recorder: Recorder,
    pub random: Random,
    /// Members that may end by themselves because their disk was full.
    pub full_disks: HashSet<usize>,
    dir: PathBuf,
    tolerate: Vec<String>,
}

impl Testbed {
    /// Starts a cluster whose first `founders` slots are its members, and waits until it is healthy.
    pub async fn start(args: TestbedArgs, network: Network, founders: usize) -> Result<Self> {
        let seed = args.seed.unwrap_or_else(seed_from_clock);
        let default_dir = || std::env::temp_dir().join(format!("faults-{seed}"));
        let dir = args.dir.unwrap_or_else(default_dir);
        std::fs::create_dir_all(&dir).with_context(|| format!("cannot create {}", dir.display()))?;
        println!("seed {seed}, history and logs in {}", dir.display());
        let options = ClusterOptions {
            program: std::path::absolute(&args.program)?,
            slots: network.members(),
            args: args.args,
            dir: dir.clone(),
            disk_bytes: args.disk_mb << 20,
            secure_peers: 0,
        };
        let mut cluster = Cluster::in_network(options, network, founders)?;
        (0..founders).try_for_each(|member| cluster.start(member))?;
        cluster.wait_until_healthy(RECOVERY_TIMEOUT).await?;
        let recorder = Recorder::create(&dir.join("history.jsonl"))?;
        recorder.note(format!("seed {seed}"));
        Ok(Self {
            cluster,
            recorder,
            random: Random::new(seed),
            full_disks: HashSet::new(),
            dir,
            tolerate: args.tolerate,
        })
    }

    /// Prints and records what happens.
    pub fn note(&self, text: impl Into<String>) {
        let text = text.into();
        println!("{:>8.1} s  {text}", self.recorder.clock.now() as f64 / 1e6);
        self.recorder.note(text);
    }

    /// Prints and records a violation, which fails the run.
    pub fn violation(&self, text: impl Into<String>) {
        let text = text.into();
        println!("{:>8.1} s  VIOLATION: {text}", self.recorder.clock.now() as f64 / 1e6);
        self.recorder.violation(text);
    }

    /// Reports members that have ended without a reason.
    pub fn check_processes(&mut self) {
        for (member, ended) in self.cluster.ended() {
            if self.full_disks.contains(&member) {
                self.note(format!("m{} ended with a full disk ({})", member + 1, ended.status));
            } else {
                self.report_crash(member, &ended, "while it was left alone");
            }
        }
    }

    /// Reports a member that did not end cleanly after it was asked to.
    pub fn check_exit(&self, member: usize, ended: &EndedRun, when: &str) {
        let terminated = ended.status.signal() == Some(libc::SIGTERM);
        if !ended.status.success() && !terminated {
            self.report_crash(member, ended, when);
        }
    }

    fn report_crash(&self, member: usize, EndedRun { status, log }: &EndedRun, when: &str) {
        let (member, lines, log) = (member + 1, crash_lines(log), log.display());
        self.violation(format!("m{member} crashed {when} ({status}), see {log}: {lines}"));
    }

    /// Stops the cluster and checks the history.
    pub fn finish(self) -> Result<ExitCode> {
        self.recorder.flush()?;
        drop(self.cluster);
        check(&self.dir.join("history.jsonl"), &self.tolerate)
    }
}

/// Checks a history file. The exit code is 0 if there is no violation.
pub fn check(path: &Path, tolerate: &[String]) -> Result<ExitCode> {
    let start = Instant::now();
    let history = History::read(path)?;
    println!("{}", Table::of(&history));
    let mut report = checker::check(&history);
    report.tolerate(tolerate);
    println!("{report}");
    println!("checked in {:.1} s", start.elapsed().as_secs_f64());
    Ok(if report.is_clean() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

/// Returns the first lines of a log that look like a crash.
fn crash_lines(log: &Path) -> String {
    let text = std::fs::read(log).unwrap_or_default();
    let text = String::from_utf8_lossy(&text);
    let is_crash = |line: &&str| ["panic", "fatal", "FATAL"].iter().any(|word| line.contains(word));
    let lines = text.lines().filter(is_crash).take(LOG_LINES_SHOWN);
    let lines: Vec<String> = lines.map(|line| line.chars().take(300).collect()).collect();
    lines.join(" | ")
}

fn seed_from_clock() -> u64 {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    since.map_or(1, |since| since.as_millis() as u64 % 1_000_000_000)
}
