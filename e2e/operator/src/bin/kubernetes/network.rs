//! Addresses and routes. The nodes share one network, and the pods of each node have a subnet behind it.
//!
//! The control plane is on the network of the nodes too. It reaches nodes and pods directly, and services through a
//! kube-proxy of its own.

use anyhow::Result;

use crate::host;

pub const CONTROL: &str = "10.250.0.254";
pub const SERVICES: &str = "10.96.0.0/16";
/// The API server's service, which gets the first address of [`SERVICES`].
pub const API_SERVICE: &str = "10.96.0.1";
pub const DNS_SERVICE: &str = "10.96.0.10";
pub const PODS: &str = "10.244.0.0/16";
/// Certificates for this many nodes are issued in advance.
pub const NODES_MAX: u8 = 9;
const BRIDGE: &str = "lan";

pub fn address(node: u8) -> String {
    format!("10.250.0.{node}")
}
pub fn pod_subnet(node: u8) -> String {
    format!("10.244.{node}.0/24")
}

fn ip(args: &str) -> Result<()> {
    host::run("ip", &args.split(' ').collect::<Vec<_>>()).map(drop)
}

/// Creates the bridge that connects the nodes.
pub fn create_bridge() -> Result<()> {
    ip("link set lo up")?;
    ip(&format!("link add {BRIDGE} type bridge"))?;
    ip(&format!("addr add {CONTROL}/24 dev {BRIDGE}"))?;
    ip(&format!("link set {BRIDGE} up"))?;
    // Packets to services need a route before kube-proxy's rules redirect them to a pod.
    ip(&format!("route add {SERVICES} dev {BRIDGE}"))?;
    Ok(std::fs::write("/proc/sys/net/ipv4/ip_forward", "1")?)
}

/// Connects a node, whose namespaces process `pid` holds, to the bridge. The link disappears with the node.
pub fn connect_node(node: u8, nodes: u8, pid: u32) -> Result<()> {
    ip(&format!("link add node{node} type veth peer name eth0 netns {pid}"))?;
    ip(&format!("link set node{node} master {BRIDGE} up"))?;
    ip(&format!("route replace {} via {}", pod_subnet(node), address(node)))?;
    run_on_node(pid, "ip link set lo up")?;
    run_on_node(pid, &format!("ip addr add {}/24 dev eth0", address(node)))?;
    run_on_node(pid, "ip link set eth0 up")?;
    run_on_node(pid, &format!("ip route add default via {CONTROL}"))?;
    for other in (1..=nodes).filter(|&other| other != node) {
        run_on_node(
            pid,
            &format!("ip route add {} via {}", pod_subnet(other), address(other)),
        )?;
    }
    run_on_node(pid, "sysctl -qw net.ipv4.ip_forward=1")
}

fn run_on_node(pid: u32, command: &str) -> Result<()> {
    let pid = pid.to_string();
    let mut args = vec!["-t", &pid, "-n", "-m"];
    args.extend(command.split(' '));
    host::run("nsenter", &args).map(drop)
}
