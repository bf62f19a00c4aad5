//! Starts a cluster.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};

use crate::args::ClusterOptions;
use crate::component::Component;
use crate::node::{Node, config};
use crate::state::State;
use crate::wait::Progress;
use crate::{addons, cgroup, control_plane, host, images, kubeconfig, namespaces, network, pki, registries, wait};

const NODE_TIMEOUT: Duration = Duration::from_secs(120);

/// Runs on the host: checks and prepares the machine, then continues within the new namespaces.
pub fn start(state: &State, mut options: ClusterOptions) -> Result<ExitCode> {
    ensure!(
        !namespaces::is_inside(),
        "`up` cannot run inside a cluster: run it outside"
    );
    host::check(&mut options)?;
    ensure!(
        namespaces::holder(state, "cluster").is_none(),
        "a cluster is already running in {}: stop it with `kubernetes down`",
        state.dir().display()
    );
    host::save_sysctls()?;
    state.save_options(&options)?;
    state.write(
        "resolv.conf",
        &format!("nameserver {}\nsearch svc.cluster.local\n", network::DNS_SERVICE),
    )?;
    state.write("unreachable.conf", "nameserver 127.0.0.1\n")?;
    let mounts = format!("mount --bind {} /etc/resolv.conf", state.text("resolv.conf"));
    namespaces::create(state, "cluster", &format!("{}/control", cgroup::name(state)), &mounts)?;
    let args = ["--state", &state.dir().display().to_string(), "inside"].map(str::to_owned);
    let program = std::env::current_exe()?.display().to_string();
    namespaces::exec(state, &program, &args).context("cannot enter the cluster's namespaces")
}

/// Runs within the cluster's namespaces: starts the cluster itself.
pub fn start_inside(state: &State) -> Result<ExitCode> {
    let options = state.options()?;
    let progress = Progress::start();
    let nodes: Vec<_> = (1..=options.nodes).map(|number| Node::new(state, number)).collect();
    network::create_bridge()?;
    pki::issue_all(state)?;
    kubeconfig::write_all(state, options.nodes)?;
    control_plane::start_datastore(state, &options)?;
    control_plane::start_api(state, &options)?;
    progress.print("datastore and API server started");
    if !options.only_api {
        boot_nodes(&nodes, &options, &progress)?;
    }
    control_plane::wait_for_api(state, &options)?;
    progress.print("API server ready");
    if !options.only_api {
        start_kubernetes(state, &options, &nodes, &progress)?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Boots all nodes in parallel, because importing images takes most of the time.
fn boot_nodes(nodes: &[Node<'_>], options: &ClusterOptions, progress: &Progress) -> Result<()> {
    std::thread::scope(|scope| {
        let boots: Vec<_> = nodes
            .iter()
            .map(|node| scope.spawn(|| boot(node, options, progress)))
            .collect();
        let mut results = boots.into_iter().map(|boot| boot.join());
        results.try_for_each(|result| result.unwrap_or_else(|_| bail!("the thread that boots a node panicked")))
    })
}

fn boot(node: &Node<'_>, options: &ClusterOptions, progress: &Progress) -> Result<()> {
    node.create(options.nodes)?;
    node.start_containerd()?;
    for archive in images::archives(&options.images)? {
        node.import(&archive.display().to_string())?;
    }
    progress.print(&format!("{}: containerd ready, images imported", node.name()));
    Ok(())
}

fn start_kubernetes(state: &State, options: &ClusterOptions, nodes: &[Node<'_>], progress: &Progress) -> Result<()> {
    control_plane::start_controllers(state, options)?;
    for node in nodes {
        node.start_kubelet()?;
        node.start_proxy()?;
    }
    if options.registries {
        registries::start(state)?;
    }
    addons::apply(state, options)?;
    control_plane::start_provisioner(state)?;
    for node in nodes {
        wait_for_node(state, options, &node.name())?;
        progress.print(&format!("{} Ready", node.name()));
    }
    Component::new("proxy", config::proxy_command(state, "node1", "proxy.json")?).start(state)?;
    addons::wait(state, options)?;
    progress.print("cluster DNS ready");
    Ok(())
}

fn wait_for_node(state: &State, options: &ClusterOptions, node: &str) -> Result<()> {
    let path = "jsonpath={.status.conditions[?(@.type=='Ready')].status}";
    wait::until(
        &format!("{node} is Ready (see log/kubelet.{node}.log)"),
        NODE_TIMEOUT,
        || {
            let result = control_plane::kubectl(state, options)
                .args(["get", "node", node, "-o", path])
                .output();
            result.is_ok_and(|output| output.stdout == b"True")
        },
    )
}
