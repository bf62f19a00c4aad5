//! Checks the requirements on this machine, and restores the sysctls that kubelets change.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail, ensure};

use crate::args::ClusterOptions;

/// Programs that are not built here, with their Debian packages. Those of nodes are marked as such.
const PACKAGES: &str = include_str!("../../../../tools/packages.txt");
const FOLDERS: [&str; 6] = [
    "/usr/local/sbin",
    "/usr/local/bin",
    "/usr/sbin",
    "/usr/bin",
    "/sbin",
    "/bin",
];
pub const CNI_PLUGINS: &str = "/usr/lib/cni";
/// The machine's own values while any cluster is up.
const SAVED: &str = "/run/taffrail-kubernetes.sysctls";
/// kubelet sets these for the whole machine, whatever namespaces it runs in.
const SYSCTLS: [&str; 6] = [
    "vm/overcommit_memory",
    "vm/panic_on_oom",
    "kernel/panic",
    "kernel/panic_on_oops",
    "kernel/keys/root_maxkeys",
    "kernel/keys/root_maxbytes",
];
const TOOLS: [&str; 2] = ["kube-apiserver", "kubectl"];
const NODE_TOOLS: [&str; 4] = ["kube-controller-manager", "kube-scheduler", "kubelet", "kube-proxy"];

pub fn require_root() -> Result<()> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let effective = status.lines().find_map(|line| line.strip_prefix("Uid:"));
    let is_root = effective.and_then(|ids| ids.split_whitespace().nth(1)) == Some("0");
    ensure!(is_root, "creating namespaces, mounts and cgroups requires root");
    Ok(())
}

/// Checks that everything that `up` starts is installed. Makes paths absolute.
pub fn check(options: &mut ClusterOptions) -> Result<()> {
    require_root()?;
    for path in [&mut options.datastore, &mut options.tools, &mut options.images] {
        *path = std::path::absolute(&*path)?;
    }
    let datastore = options.datastore.display();
    ensure!(
        options.datastore.is_file(),
        "there is no datastore at {datastore}: run `cargo build -p taffrail`, or pass --datastore PROGRAM"
    );
    tools(options)?;
    // Without nodes, only the network of the API server is needed.
    packages(|program| !options.only_api || program == "ip")?;
    if !options.only_api {
        images(&options.images)?;
    }
    Ok(())
}

fn tools(options: &ClusterOptions) -> Result<()> {
    let required = TOOLS.iter().chain(if options.only_api { &[][..] } else { &NODE_TOOLS });
    let missing: Vec<_> = required
        .filter(|name| !options.tools.join(name).exists())
        .copied()
        .collect();
    let (missing, tools) = (missing.join(", "), options.tools.display());
    ensure!(
        missing.is_empty(),
        "{tools} lacks {missing}: run `e2e/tools/build etcd kubernetes node`, or pass --tools DIR"
    );
    Ok(())
}

fn packages(is_needed: impl Fn(&str) -> bool) -> Result<()> {
    let absent = |program: &str| !FOLDERS.iter().any(|folder| Path::new(folder).join(program).exists());
    let mut missing: Vec<_> = PACKAGES
        .lines()
        .filter_map(|line| line.strip_prefix("node ")?.split_once(' '))
        .filter(|(program, _)| is_needed(program) && absent(program))
        .map(|(_, package)| package)
        .collect();
    missing.dedup();
    ensure!(
        missing.is_empty(),
        "programs are missing: run `apt-get install {}`",
        missing.join(" ")
    );
    Ok(())
}

fn images(folder: &Path) -> Result<()> {
    for kind in ["pause", "coredns"] {
        let archive = folder.join(format!("{kind}.tar"));
        ensure!(
            archive.exists(),
            "there is no {0}: run `images/build {kind} --out {0}`",
            archive.display()
        );
    }
    Ok(())
}

fn sysctl(name: &str) -> PathBuf {
    Path::new("/proc/sys").join(name)
}

/// Keeps an existing file: it has the values from before the first cluster.
pub fn save_sysctls() -> Result<()> {
    if Path::new(SAVED).exists() {
        return Ok(());
    }
    let lines = SYSCTLS.iter().filter_map(|name| {
        let value = std::fs::read_to_string(sysctl(name)).ok()?;
        Some(format!("{name} {}\n", value.trim()))
    });
    std::fs::write(SAVED, lines.collect::<String>()).with_context(|| format!("cannot write {SAVED}"))
}

/// Called after the last cluster has stopped.
pub fn restore_sysctls() -> Result<()> {
    let Ok(saved) = std::fs::read_to_string(SAVED) else {
        return Ok(());
    };
    for (name, value) in saved.lines().filter_map(|line| line.split_once(' ')) {
        std::fs::write(sysctl(name), value).with_context(|| format!("cannot restore {name}"))?;
    }
    std::fs::remove_file(SAVED).with_context(|| format!("cannot delete {SAVED}"))
}

/// Runs a program to its end and returns its output.
pub fn run(program: &str, args: &[&str]) -> Result<String> {
    let output = Command::new(program).args(args).output();
    let output = output.with_context(|| format!("cannot run {program}"))?;
    if !output.status.success() {
        let stderr = String::from_utf8_lossy(&output.stderr);
        bail!("{program} {}: {}", args.join(" "), stderr.trim());
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
