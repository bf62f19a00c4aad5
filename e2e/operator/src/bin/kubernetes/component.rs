//! Starts, stops and restarts the programs of the cluster.

use std::fs;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use serde::{Deserialize, Serialize};

use crate::node::Node;
use crate::state::State;
use crate::{cgroup, host, namespaces, wait};

const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Component {
    /// Also the name of the log file.
    pub name: String,
    /// None: the program runs on the control plane.
    pub node: Option<u8>,
    pub command_line: Vec<String>,
}

impl Component {
    pub fn new(name: &str, command_line: Vec<String>) -> Self {
        let name = name.to_owned();
        Self {
            name,
            node: None,
            command_line,
        }
    }
    pub fn on(name: &str, node: u8, command_line: Vec<String>) -> Self {
        let name = format!("{name}.node{node}");
        Self {
            name,
            node: Some(node),
            command_line,
        }
    }

    /// Starts the program and stores its command line for a later restart.
    pub fn start(&self, state: &State) -> Result<()> {
        if let Some(pid) = pid(state, &self.name) {
            bail!("{} is already running: process {pid}", self.name);
        }
        state.write(
            &format!("components/{}.json", self.name),
            &serde_json::to_string_pretty(self)?,
        )?;
        let mut child = self
            .command(state)?
            .spawn()
            .with_context(|| format!("cannot start {}", self.name))?;
        let pid = match self.node {
            None => child.id(),
            Some(_) => self.child_pid(&mut child)?,
        };
        state.write(&format!("pid/{}", self.name), &pid.to_string())?;
        Ok(())
    }

    fn command(&self, state: &State) -> Result<Command> {
        let path = state.folder("log")?.join(format!("{}.log", self.name));
        let log = fs::OpenOptions::new().create(true).append(true).open(path)?;
        let group = match self.node {
            None => format!("{}/control", cgroup::name(state)),
            Some(node) => Node::new(state, node).system_cgroup(),
        };
        let mut command = Command::new("sh");
        command
            .arg("-c")
            .arg(format!("{}exec \"$@\"", cgroup::enter_command(&group)))
            .arg("sh");
        if let Some(node) = self.node {
            let pid =
                namespaces::holder(state, &format!("node{node}")).with_context(|| format!("node{node} is down"))?;
            let nsenter = namespaces::nsenter(pid);
            command.arg(nsenter.get_program()).args(nsenter.get_args()).arg("--");
        }
        command
            .args(&self.command_line)
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .process_group(0);
        Ok(command)
    }

    /// nsenter forks to enter a PID namespace, so the program is its child.
    fn child_pid(&self, nsenter: &mut Child) -> Result<u32> {
        let mut found = None;
        wait::until(&format!("{} has started", self.name), TIMEOUT, || {
            found = namespaces::child(nsenter.id());
            found.is_some() || !matches!(nsenter.try_wait(), Ok(None))
        })?;
        found.with_context(|| format!("{} exited immediately: see its log", self.name))
    }
}

/// Returns the process ID of a running component.
pub fn pid(state: &State, name: &str) -> Option<u32> {
    let pid = state.read(&format!("pid/{name}")).ok()?.trim().parse().ok()?;
    let status = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    let is_zombie = status
        .rsplit(')')
        .next()
        .is_some_and(|rest| rest.trim_start().starts_with('Z'));
    (!is_zombie).then_some(pid)
}

pub fn restart(state: &State, name: &str) -> Result<()> {
    if let Some(node) = Node::by_name(state, name) {
        return node.restart();
    }
    let component = state.read(&format!("components/{name}.json"));
    let component =
        component.with_context(|| format!("no component {name}; components: {}", names(state).join(" ")))?;
    serde_json::from_str::<Component>(&component)?.start(state)
}

/// Returns when the process has ended, if the signal is one that ends processes.
pub fn stop(state: &State, name: &str, signal: &str) -> Result<()> {
    if Node::by_name(state, name).is_some() {
        return namespaces::destroy(state, name);
    }
    let running =
        pid(state, name).with_context(|| format!("{name} is not running; components: {}", names(state).join(" ")))?;
    let signal = signal.trim_start_matches("SIG");
    host::run("kill", &["-s", signal, &running.to_string()])?;
    if ["TERM", "KILL", "INT", "QUIT"].contains(&signal) {
        wait::until(&format!("{name} has stopped"), TIMEOUT, || {
            pid(state, name) != Some(running)
        })?;
    }
    Ok(())
}

fn names(state: &State) -> Vec<String> {
    let entries = fs::read_dir(state.path("components")).into_iter().flatten().flatten();
    let mut names: Vec<_> = entries
        .filter_map(|entry| entry.path().file_stem().map(|stem| stem.to_string_lossy().into_owned()))
        .collect();
    names.sort();
    names
}
