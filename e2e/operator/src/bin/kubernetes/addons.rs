//! Adds CoreDNS and storage classes to a new cluster.

use std::io::Write;
use std::process::Stdio;

use anyhow::{Context, Result, ensure};

use crate::args::ClusterOptions;
use crate::control_plane;
use crate::network::DNS_SERVICE;
use crate::state::State;

const COREDNS: &str = include_str!("addons/coredns.yaml");
const STORAGE: &str = include_str!("addons/storage.yaml");

pub fn apply(state: &State, options: &ClusterOptions) -> Result<()> {
    let coredns = COREDNS
        .replace("DNS_SERVICE", DNS_SERVICE)
        .replace("VERSION", env!("CARGO_PKG_VERSION"));
    let mut kubectl = control_plane::kubectl(state, options);
    kubectl
        .args(["apply", "-f", "-"])
        .stdin(Stdio::piped())
        .stdout(Stdio::null());
    let mut kubectl = kubectl.spawn().context("cannot run kubectl")?;
    let input = kubectl.stdin.take().context("kubectl has no input")?;
    { input }.write_all(format!("{coredns}---\n{STORAGE}").as_bytes())?;
    ensure!(
        kubectl.wait()?.success(),
        "cannot apply the manifests of CoreDNS and the storage classes"
    );
    Ok(())
}

pub fn wait(state: &State, options: &ClusterOptions) -> Result<()> {
    let mut kubectl = control_plane::kubectl(state, options);
    kubectl
        .args([
            "-n",
            "kube-system",
            "rollout",
            "status",
            "deploy/coredns",
            "--timeout=120s",
        ])
        .stdout(Stdio::null());
    ensure!(
        kubectl.status()?.success(),
        "CoreDNS did not become ready: see `kubernetes kubectl -n kube-system describe pod`"
    );
    Ok(())
}
