//! Processes that tests start, with a log for each run.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};

use anyhow::{Context, Result};
use tempfile::TempDir;

use crate::{program, wait};

/// Lines of the log that are printed when a test fails.
const LOG_LINES_SHOWN: usize = 60;

/// How a process ended, and what it printed.
#[derive(Debug)]
pub struct Exit {
    pub code: Option<i32>,
    pub log: String,
}

/// A run that ended without [`ChildProcess::kill`].
#[derive(Debug)]
pub struct EndedRun {
    pub status: ExitStatus,
    pub log: PathBuf,
}

/// Runs at most one process at a time, and kills it when dropped.
pub struct ChildProcess {
    name: String,
    logs: PathBuf,
    child: Option<Child>,
    paused: bool,
    runs: u32,
}

impl From<EndedRun> for Exit {
    fn from(EndedRun { status, log }: EndedRun) -> Self {
        let (code, log) = (status.code(), read_log(&log));
        Exit { code, log }
    }
}

impl ChildProcess {
    /// `logs` is the folder for log files, whose names begin with `name`.
    pub fn new(name: impl Into<String>, logs: &Path) -> Self {
        Self {
            name: name.into(),
            logs: logs.to_path_buf(),
            child: None,
            paused: false,
            runs: 0,
        }
    }

    pub fn is_running(&self) -> bool {
        self.child.is_some()
    }
    pub fn is_paused(&self) -> bool {
        self.paused
    }
    pub fn pid(&self) -> Option<u32> {
        self.child.as_ref().map(Child::id)
    }
    /// Returns what the last run has printed so far.
    pub fn log(&self) -> String {
        read_log(&self.log_path())
    }
    pub fn log_tail(&self) -> String {
        let log = self.log();
        let lines: Vec<_> = log.lines().collect();
        lines[lines.len().saturating_sub(LOG_LINES_SHOWN)..].join("\n")
    }
    fn log_path(&self) -> PathBuf {
        self.logs.join(format!("{}-{}.log", self.name, self.runs))
    }

    pub fn spawn(&mut self, command: &mut Command) -> Result<()> {
        self.runs += 1;
        let log = File::create(self.log_path()).context("the folder of logs is writable")?;
        let errors = log.try_clone()?;
        let child = command.stdin(Stdio::null()).stdout(log).stderr(errors).spawn();
        self.child = Some(child.with_context(|| format!("cannot run {command:?}"))?);
        Ok(())
    }

    /// Sends SIGKILL, so that the process cannot clean up.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
        self.paused = false;
    }
    pub fn pause(&mut self) {
        self.paused = self.signal("STOP");
    }
    pub fn resume(&mut self) {
        self.signal("CONT");
        self.paused = false;
    }
    /// Sends a signal by its name without `SIG`. Returns false if the process does not run.
    pub fn signal(&self, name: &str) -> bool {
        let Some(pid) = self.pid() else { return false };
        let sent = Command::new("kill")
            .args([&format!("-{name}"), &pid.to_string()])
            .status();
        sent.is_ok_and(|status| status.success())
    }

    /// Returns the last run if it ended since the last call.
    pub fn ended(&mut self) -> Option<EndedRun> {
        let status = self.child.as_mut()?.try_wait().ok()??;
        self.child = None;
        let log = self.log_path();
        Some(EndedRun { status, log })
    }

    /// Waits until the process ends by itself.
    pub async fn exit(&mut self) -> Exit {
        wait::until("the process to end", async || self.ended()).await.into()
    }
}

impl Drop for ChildProcess {
    fn drop(&mut self) {
        self.kill();
        if std::thread::panicking() && self.runs > 0 {
            eprintln!("---- log of {}, run {} ----\n{}", self.name, self.runs, self.log_tail());
        }
    }
}

fn read_log(path: &Path) -> String {
    std::fs::read(path).map_or(String::new(), |log| String::from_utf8_lossy(&log).into_owned())
}

/// A process that is not a member, such as a gateway or a proxy. It runs in a temporary folder.
pub struct Helper {
    process: ChildProcess,
    _folder: TempDir,
}

impl Helper {
    /// Starts `taffrail ARGS` without waiting for anything.
    pub fn start(args: &[String]) -> Self {
        Self::spawn(Command::new(program::taffrail()).args(args))
    }

    pub fn spawn(command: &mut Command) -> Self {
        let folder = tempfile::tempdir().expect("the temp folder is writable");
        let mut process = ChildProcess::new("helper", folder.path());
        process
            .spawn(command.current_dir(folder.path()))
            .expect("the program can be run");
        Helper {
            process,
            _folder: folder,
        }
    }

    pub fn log(&self) -> String {
        self.process.log()
    }
    pub async fn until_logged(&self, text: &str) {
        wait::until(text, async || self.log().contains(text)).await;
    }
    pub fn kill(&mut self) {
        self.process.kill();
    }
    pub fn pause(&mut self) {
        self.process.pause();
    }
    pub fn resume(&mut self) {
        self.process.resume();
    }
    pub async fn terminate(self) -> Exit {
        self.process.signal("TERM");
        self.exit().await
    }
    /// Waits until the process ends by itself.
    pub async fn exit(mut self) -> Exit {
        self.process.exit().await
    }
}
