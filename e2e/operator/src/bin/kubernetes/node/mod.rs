//! A node: containerd, kubelet and kube-proxy in Linux namespaces of their own.

pub mod config;

use std::time::Duration;

use anyhow::Result;

use crate::component::Component;
use crate::network;
use crate::state::State;
use crate::{cgroup, host, namespaces, registries, wait};

const TIMEOUT: Duration = Duration::from_secs(60);
const SOCKET: &str = "/run/containerd/containerd.sock";

pub struct Node<'a> {
    state: &'a State,
    number: u8,
}

impl<'a> Node<'a> {
    pub fn new(state: &'a State, number: u8) -> Self {
        Self { state, number }
    }
    /// Returns None if the cluster has no node of this name.
    pub fn by_name(state: &'a State, name: &str) -> Option<Self> {
        let number = name.strip_prefix("node")?.parse().ok()?;
        let nodes = state.options().ok()?.nodes;
        (1..=nodes).contains(&number).then_some(Self { state, number })
    }
    pub fn name(&self) -> String {
        format!("node{}", self.number)
    }
    fn cgroup(&self) -> String {
        format!("{}/{}", cgroup::name(self.state), self.name())
    }
    pub fn system_cgroup(&self) -> String {
        format!("{}/system", self.cgroup())
    }
    fn dir(&self) -> String {
        self.state.text(&self.name())
    }
    fn path(&self, file: &str) -> String {
        format!("{}/{file}", self.name())
    }

    /// Leaves the node like a machine that was just switched on: nothing is mounted, /run is empty, and disks are
    /// unchanged.
    pub fn create(&self, nodes: u8) -> Result<()> {
        for folder in ["kubelet", "containerd", "log", "cni", "opt", "manifests"] {
            self.state.folder(&self.path(folder))?;
        }
        let dir = self.dir();
        let mounts = format!(
            "mount -t tmpfs -o mode=755 tmpfs /run
             mkdir -p /run/netns /run/containerd /run/lock /var/lib/kubelet /var/lib/cni
             mount --bind {dir}/kubelet /var/lib/kubelet
             mount -t tmpfs tmpfs /var/lib/cni
             mount --bind {dir}/log /var/log
             mkdir -p /var/log/pods /var/log/containers"
        );
        let pid = namespaces::create(self.state, &self.name(), &self.system_cgroup(), &mounts)?;
        network::connect_node(self.number, nodes, pid)
    }

    pub fn start_containerd(&self) -> Result<()> {
        let dir = self.dir();
        self.state
            .write(&self.path("containerd.toml"), &config::containerd(&dir))?;
        self.state.write(
            &self.path("cni/10-pods.conflist"),
            &config::pod_network(self.number).to_string(),
        )?;
        for address in registries::addresses().split(',') {
            self.state.write(
                &self.path(&format!("registries/{address}/hosts.toml")),
                &config::registry(address),
            )?;
        }
        let command = ["containerd", "-c", &format!("{dir}/containerd.toml")].map(str::to_owned);
        self.start("containerd", command.to_vec())?;
        let what = format!("containerd of {} answers (see log/containerd.{0}.log)", self.name());
        wait::until(&what, TIMEOUT, || self.ctr(&["version"]).is_ok())
    }

    pub fn import(&self, archive: &str) -> Result<()> {
        self.ctr(&["-n", "k8s.io", "images", "import", archive]).map(drop)
    }

    fn ctr(&self, args: &[&str]) -> Result<String> {
        let pid = namespaces::holder(self.state, &self.name())
            .unwrap_or_default()
            .to_string();
        let mut nsenter = vec!["-t", &pid, "-n", "-m", "-p", "ctr", "--address", SOCKET];
        nsenter.extend(args);
        host::run("nsenter", &nsenter)
    }

    pub fn start_kubelet(&self) -> Result<()> {
        let tools = self.state.options()?.tools;
        let (name, dir, state) = (self.name(), self.dir(), self.state.dir().display());
        self.state.write(
            &self.path("kubelet.json"),
            &config::kubelet(self, &format!("{state}/pki")).to_string(),
        )?;
        let command = format!(
            "{}/kubelet --config={dir}/kubelet.json --kubeconfig={state}/kubelet.{name}.kubeconfig
            --hostname-override={name} --node-ip={} --node-labels=topology.kubernetes.io/zone=zone{}",
            tools.display(),
            network::address(self.number),
            self.number
        );
        self.start("kubelet", command.split_whitespace().map(str::to_owned).collect())
    }

    pub fn start_proxy(&self) -> Result<()> {
        self.start(
            "proxy",
            config::proxy_command(self.state, &self.name(), &self.path("proxy.json"))?,
        )
    }

    fn start(&self, name: &str, command: Vec<String>) -> Result<()> {
        Component::on(name, self.number, command).start(self.state)
    }

    pub fn restart(&self) -> Result<()> {
        self.create(self.state.options()?.nodes)?;
        self.start_containerd()?;
        self.start_kubelet()?;
        self.start_proxy()
    }
}
