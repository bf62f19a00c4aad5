//! Network namespaces: a hub with two bridges, and a namespace for each member with a link to both.
//!
//! ```text
//!  hub:  driver -- 10.77.2.254 -- clients (bridge) --- c1 .. cN
//!                                 peers   (bridge) --- p1 .. pN
//!  mI:   client 10.77.2.I   peer 10.77.1.I
//! ```

use std::collections::BTreeSet;
use std::process::Command;

use anyhow::{Context, Result, ensure};

/// The hub's name is this and the id of the process that created it. Namespaces of members are named after their hub.
const PREFIX: &str = "taffrail-";

/// Namespaces that exist. This process runs in their hub.
pub struct Network {
    hub: String,
    members: usize,
    /// Pairs of members of which the first cannot send to the second.
    dropped: BTreeSet<(usize, usize)>,
    down: BTreeSet<usize>,
}

impl Network {
    pub(super) fn entered(hub: String, members: usize) -> Self {
        Self {
            hub,
            members,
            dropped: BTreeSet::new(),
            down: BTreeSet::new(),
        }
    }

    pub fn client_ip(member: usize) -> String {
        format!("10.77.2.{}", member + 1)
    }
    pub fn peer_ip(member: usize) -> String {
        format!("10.77.1.{}", member + 1)
    }
    pub fn namespace(&self, member: usize) -> String {
        namespace(&self.hub, member)
    }
    pub fn members(&self) -> usize {
        self.members
    }

    /// Drops the packets from one member to another.
    pub fn drop_packets(&mut self, from: usize, to: usize) -> Result<()> {
        if from != to && self.dropped.insert((from, to)) {
            self.route("add", from, to)?;
        }
        Ok(())
    }

    /// Takes down the link between a member and its peers.
    pub fn take_link_down(&mut self, member: usize) -> Result<()> {
        self.down.insert(member);
        ip(&format!("link set p{member} down"))
    }

    pub fn heal(&mut self) -> Result<()> {
        for (from, to) in std::mem::take(&mut self.dropped) {
            self.route("del", from, to)?;
        }
        for member in std::mem::take(&mut self.down) {
            ip(&format!("link set p{member} up"))?;
        }
        Ok(())
    }

    fn route(&self, verb: &str, from: usize, to: usize) -> Result<()> {
        let (own, peer) = (self.namespace(from), Self::peer_ip(to));
        ip(&format!("-n {own} route {verb} blackhole {peer}/32"))
    }
}

fn namespace(hub: &str, member: usize) -> String {
    format!("{hub}-m{}", member + 1)
}

/// Creates the namespaces and returns the name of the hub, which this process has not entered yet.
pub(super) fn create(members: usize) -> Result<String> {
    remove_stale();
    let hub = format!("{PREFIX}{}", std::process::id());
    ip(&format!("netns add {hub}"))?;
    for bridge in ["peers", "clients"] {
        ip(&format!("-n {hub} link add {bridge} type bridge"))?;
        ip(&format!("-n {hub} link set {bridge} up"))?;
    }
    ip(&format!("-n {hub} link set lo up"))?;
    ip(&format!("-n {hub} addr add 10.77.2.254/24 dev clients"))?;
    for member in 0..members {
        let own = namespace(&hub, member);
        ip(&format!("netns add {own}"))?;
        ip(&format!("-n {own} link set lo up"))?;
        let (peer, client) = (Network::peer_ip(member), Network::client_ip(member));
        link(&hub, &own, &format!("p{member}"), "peer", "peers", &peer)?;
        link(&hub, &own, &format!("c{member}"), "client", "clients", &client)?;
    }
    Ok(hub)
}

/// Links a bridge in the hub with a member's namespace.
fn link(hub: &str, own: &str, outer: &str, inner: &str, bridge: &str, address: &str) -> Result<()> {
    ip(&format!(
        "-n {hub} link add {outer} type veth peer name {inner} netns {own}"
    ))?;
    ip(&format!("-n {hub} link set {outer} master {bridge}"))?;
    ip(&format!("-n {hub} link set {outer} up"))?;
    ip(&format!("-n {own} addr add {address}/24 dev {inner}"))?;
    ip(&format!("-n {own} link set {inner} up"))
}

/// Kills all processes in the namespaces and deletes them.
pub(super) fn remove(hub: &str) {
    let members = format!("{hub}-");
    for namespace in namespaces() {
        if namespace != hub && !namespace.starts_with(&members) {
            continue;
        }
        for pid in output(&["netns", "pids", &namespace]).split_whitespace() {
            let _ = Command::new("kill").args(["-9", pid]).status();
        }
        let _ = ip(&format!("netns del {namespace}"));
    }
}

/// Removes namespaces whose creator no longer runs.
fn remove_stale() {
    let creator = |name: &String| name.strip_prefix(PREFIX)?.split('-').next()?.parse::<u32>().ok();
    for pid in namespaces().iter().filter_map(creator).collect::<BTreeSet<_>>() {
        if !std::path::Path::new(&format!("/proc/{pid}")).exists() {
            remove(&format!("{PREFIX}{pid}"));
        }
    }
}

fn namespaces() -> Vec<String> {
    let list = output(&["netns", "list"]);
    let names = list.lines().filter_map(|line| line.split_whitespace().next());
    names.map(str::to_owned).collect()
}

fn output(args: &[&str]) -> String {
    let output = Command::new("ip").args(args).output();
    output.map_or(String::new(), |output| {
        String::from_utf8_lossy(&output.stdout).into_owned()
    })
}

/// Runs `ip` with arguments that are separated by spaces.
fn ip(args: &str) -> Result<()> {
    let output = Command::new("ip").args(args.split(' ')).output();
    let output = output.context("the program `ip` can be run")?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "ip {args} failed: {errors}");
    Ok(())
}
