//! Linux namespaces: one set for the whole cluster, and within it one for every node.
//!
//! Process 1 of each set does nothing but hold it. When that process is killed, the kernel kills everything inside,
//! nodes included, and releases all mounts, so nothing has to be cleaned up piece by piece.

use std::fs;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, ExitCode, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::state::State;
use crate::{cgroup, host, registries, wait};

/// Set for all processes within the cluster's namespaces.
const INSIDE: &str = "TAFFRAIL_KUBERNETES_INSIDE";
const TIMEOUT: Duration = Duration::from_secs(10);
/// With SIGCHLD ignored, the kernel reaps orphaned processes.
const HOLD: &str = "exec env --ignore-signal=CHLD sleep infinity";

pub fn is_inside() -> bool {
    std::env::var_os(INSIDE).is_some()
}

/// Creates namespaces that `holder` holds, runs the shell script `mounts` in them, and puts all processes into a
/// cgroup.
pub fn create(state: &State, holder: &str, group: &str, mounts: &str) -> Result<u32> {
    cgroup::create(group)?;
    let command =
        "exec unshare --net --mount --pid --fork --kill-child --mount-proc --propagation private sh -ec \"$0\"";
    let script = format!("mount --make-rshared /\n{mounts}\n{HOLD}");
    let log = fs::File::create(state.folder("log")?.join(format!("{holder}.log")))?;
    let mut unshare = Command::new("sh");
    unshare.args(["-c", &format!("{}{command}", cgroup::enter_command(group)), &script]);
    unshare
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log)
        .process_group(0);
    let mut unshare = unshare.spawn().context("cannot run unshare")?;
    let mut found = None;
    let what = format!("the namespaces of {holder} exist (see log/{holder}.log)");
    wait::until(&what, TIMEOUT, || {
        found = child(unshare.id()).filter(|&pid| is_holder(pid));
        found.is_some() || !matches!(unshare.try_wait(), Ok(None))
    })?;
    let pid = found.with_context(|| format!("cannot create the namespaces of {holder}: see log/{holder}.log"))?;
    state.write(
        &format!("hold/{holder}"),
        &format!("{pid} {}", pid_namespace(pid)?.display()),
    )?;
    Ok(pid)
}

/// Returns the only child of a process once it exists.
pub fn child(pid: u32) -> Option<u32> {
    let children = fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).ok()?;
    children.split_whitespace().next()?.parse().ok()
}

fn is_holder(pid: u32) -> bool {
    fs::read_to_string(format!("/proc/{pid}/comm")).is_ok_and(|name| name.trim() == "sleep")
}

fn pid_namespace(pid: u32) -> Result<PathBuf> {
    Ok(fs::read_link(format!("/proc/{pid}/ns/pid"))?)
}

/// Returns the process ID of a running holder. A reused process ID is recognized by its different PID namespace.
pub fn holder(state: &State, holder: &str) -> Option<u32> {
    let line = state.read(&format!("hold/{holder}")).ok()?;
    let (pid, expected) = line.split_once(' ')?;
    let pid = pid.parse().ok()?;
    pid_namespace(pid)
        .is_ok_and(|found| found.as_os_str() == expected)
        .then_some(pid)
}

/// Kills all processes in the namespaces.
pub fn destroy(state: &State, name: &str) -> Result<()> {
    if let Some(pid) = holder(state, name) {
        host::run("kill", &["-KILL", &pid.to_string()])?;
        wait::until(&format!("{name} is gone"), TIMEOUT, || holder(state, name).is_none())?;
    }
    state.remove_file(&format!("hold/{name}"));
    Ok(())
}

/// Returns a command that enters the namespaces of a holder.
pub fn nsenter(pid: u32) -> Command {
    let mut nsenter = Command::new("nsenter");
    nsenter.args(["-t", &pid.to_string(), "-n", "-m", "-p"]);
    nsenter
}

/// Runs `act` within the cluster's namespaces. Outside of them, this process restarts itself there.
pub fn run_inside<T>(state: &State, act: impl FnOnce() -> Result<T>) -> Result<ExitCode> {
    if is_inside() {
        act()?;
        return Ok(ExitCode::SUCCESS);
    }
    let args: Vec<_> = std::env::args().skip(1).collect();
    let program = std::env::current_exe()?.display().to_string();
    exec(state, &program, &args)
}

/// Replaces this process by `program`, within the cluster's namespaces.
pub fn exec(state: &State, program: &str, args: &[String]) -> Result<ExitCode> {
    let mut command = if is_inside() {
        Command::new(program)
    } else {
        host::require_root()?;
        let pid = holder(state, "cluster").with_context(|| {
            format!(
                "no cluster is running in {}: start one with `kubernetes up`",
                state.dir().display()
            )
        })?;
        let mut nsenter = nsenter(pid);
        let current_dir = std::env::current_dir()?;
        nsenter
            .arg(format!("--wdns={}", current_dir.display()))
            .arg("--")
            .arg(program);
        nsenter
    };
    Err(environment(state, command.args(args))?.exec()).with_context(|| format!("cannot run {program}"))
}

/// Replaces this process, which is within the cluster's namespaces, by a command on one of its nodes.
pub fn exec_on_node(state: &State, node: &str, command: &[String]) -> Result<()> {
    let pid = holder(state, node).with_context(|| format!("{node} does not exist or is not running"))?;
    let error = nsenter(pid).arg("--").args(command).exec();
    Err(error).context("cannot run nsenter")
}

fn environment<'a>(state: &State, command: &'a mut Command) -> Result<&'a mut Command> {
    let tools = state.options()?.tools;
    ensure!(tools.is_absolute(), "the folder of the tools is not an absolute path");
    let path = std::env::var("PATH").unwrap_or_default();
    command
        .env(INSIDE, "1")
        .env("KUBECONFIG", state.kubeconfig())
        .env("TAFFRAIL_KUBERNETES", state.dir())
        .env("REGISTRY_PLAIN_HTTP", registries::addresses())
        .env("TAFFRAIL_KUBERNETES_PROGRAM", std::env::current_exe()?)
        .env("PATH", format!("{}:{path}:/usr/sbin:/sbin", tools.display()));
    Ok(command)
}
