//! The control plane and its datastore.

use std::process::Command;
use std::time::Duration;

use anyhow::Result;

use crate::args::ClusterOptions;
use crate::component::Component;
use crate::network::{CONTROL, PODS, SERVICES};
use crate::state::State;
use crate::wait;

const TIMEOUT: Duration = Duration::from_secs(180);

/// Splits a command line at white space.
fn command_line(program: &str, flags: &str) -> Vec<String> {
    std::iter::once(program)
        .chain(flags.split_whitespace())
        .map(str::to_owned)
        .collect()
}

fn client_url(member: u8) -> String {
    format!("http://127.0.0.1:{member}2379")
}
fn peer_url(member: u8) -> String {
    format!("http://127.0.0.1:{member}2380")
}
fn joined(members: u8, each: impl Fn(u8) -> String) -> String {
    (1..=members).map(each).collect::<Vec<_>>().join(",")
}

pub fn start_datastore(state: &State, options: &ClusterOptions) -> Result<()> {
    let initial_cluster = joined(options.members, |member| format!("k{member}={}", peer_url(member)));
    // Run a copy, so that a build in the meantime does not change the program that is restarted after a stop.
    let program = state.folder("bin")?.join("datastore");
    if !program.exists() {
        std::fs::copy(&options.datastore, &program)?;
    }
    for member in 1..=options.members {
        let (client, peer, data) = (
            client_url(member),
            peer_url(member),
            state.text(&format!("datastore/{member}")),
        );
        state.folder("datastore")?;
        let flags = format!(
            "--name=k{member} --data-dir={data} --listen-client-urls={client} --advertise-client-urls={client}
            --listen-peer-urls={peer} --initial-advertise-peer-urls={peer} --initial-cluster={initial_cluster}"
        );
        Component::new(
            &format!("datastore{member}"),
            command_line(&program.display().to_string(), &flags),
        )
        .start(state)?;
    }
    Ok(())
}

fn tool(options: &ClusterOptions, name: &str) -> String {
    options.tools.join(name).display().to_string()
}

pub fn start_api(state: &State, options: &ClusterOptions) -> Result<()> {
    let (pki, members) = (state.text("pki"), joined(options.members, client_url));
    // With these tolerations, pods of a lost node are evicted within a minute.
    let flags = format!(
        "--etcd-servers={members} --advertise-address={CONTROL} --secure-port=6443 --service-cluster-ip-range={SERVICES}
        --authorization-mode=Node,RBAC --enable-admission-plugins=NodeRestriction --allow-privileged
        --client-ca-file={pki}/ca.crt --tls-cert-file={pki}/apiserver.crt --tls-private-key-file={pki}/apiserver.key
        --kubelet-client-certificate={pki}/kubelet-client.crt --kubelet-client-key={pki}/kubelet-client.key
        --kubelet-preferred-address-types=InternalIP --service-account-key-file={pki}/tokens.pub
        --service-account-issuer=https://kubernetes.default.svc.cluster.local
        --service-account-signing-key-file={pki}/tokens.key
        --default-not-ready-toleration-seconds=30 --default-unreachable-toleration-seconds=30"
    );
    Component::new("apiserver", command_line(&tool(options, "kube-apiserver"), &flags)).start(state)
}

pub fn wait_for_api(state: &State, options: &ClusterOptions) -> Result<()> {
    wait::until("the API server is ready (see log/apiserver.log)", TIMEOUT, || {
        is_ready(state, options)
    })
}

fn is_ready(state: &State, options: &ClusterOptions) -> bool {
    let result = kubectl(state, options).args(["get", "--raw", "/readyz"]).output();
    result.is_ok_and(|output| output.stdout == b"ok")
}

pub fn kubectl(state: &State, options: &ClusterOptions) -> Command {
    let mut kubectl = Command::new(tool(options, "kubectl"));
    kubectl.args(["--kubeconfig", &state.kubeconfig()]);
    kubectl
}

pub fn start_controllers(state: &State, options: &ClusterOptions) -> Result<()> {
    let (pki, dir) = (state.text("pki"), state.dir().display());
    // With the default rate limits it takes seconds until all controllers are up to date.
    let flags = format!(
        "--kubeconfig={dir}/controller-manager.kubeconfig --leader-elect=false --kube-api-qps=500 --kube-api-burst=1000
        --use-service-account-credentials --root-ca-file={pki}/ca.crt --cluster-cidr={PODS}
        --service-account-private-key-file={pki}/tokens.key --cluster-signing-cert-file={pki}/ca.crt
        --cluster-signing-key-file={pki}/ca.key --flex-volume-plugin-dir={dir}/plugins
        --node-monitor-period=2s --node-monitor-grace-period=16s"
    );
    Component::new(
        "controller-manager",
        command_line(&tool(options, "kube-controller-manager"), &flags),
    )
    .start(state)?;
    let flags = format!("--kubeconfig={dir}/scheduler.kubeconfig --leader-elect=false");
    Component::new("scheduler", command_line(&tool(options, "kube-scheduler"), &flags)).start(state)
}

pub fn start_provisioner(state: &State) -> Result<()> {
    let own = std::env::current_exe()?.display().to_string();
    let flags = format!("--state={} provision", state.dir().display());
    Component::new("provisioner", command_line(&own, &flags)).start(state)
}
