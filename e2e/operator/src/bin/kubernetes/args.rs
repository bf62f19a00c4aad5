//! Command line of the `kubernetes` program.

use std::path::PathBuf;

use clap::{Parser, Subcommand};
use serde::{Deserialize, Serialize};

use crate::network::NODES_MAX;

#[derive(Debug, Parser)]
#[command(about = "Runs a real Kubernetes on this machine, in Linux namespaces of its own")]
pub struct Args {
    /// Folder for data, logs, certificates and process IDs.
    #[arg(
        long,
        global = true,
        env = "TAFFRAIL_KUBERNETES",
        default_value = "/tmp/taffrail-kubernetes"
    )]
    pub state: PathBuf,
    #[command(subcommand)]
    pub command: Command,
}

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Starts a cluster. Returns when its nodes and CoreDNS are ready.
    Up(ClusterOptions),
    /// Stops the cluster. The next `up` continues with its data.
    Down {
        /// Also deletes the data.
        #[arg(long)]
        wipe: bool,
    },
    /// Imports images (docker-archives) on every node.
    Load {
        #[arg(required = true)]
        archives: Vec<PathBuf>,
    },
    /// Starts a component or node that was stopped, such as apiserver, kubelet.node1 or node2.
    Start { name: String },
    /// Sends a signal to a component, or kills a whole node like a power failure.
    Stop {
        name: String,
        #[arg(default_value = "TERM")]
        signal: String,
    },
    /// Runs kubectl as cluster-admin.
    #[command(disable_help_flag = true)]
    Kubectl {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        args: Vec<String>,
    },
    /// Runs a command that can reach the API server, pods and services, with KUBECONFIG and PATH set.
    #[command(disable_help_flag = true)]
    Run {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, required = true)]
        args: Vec<String>,
    },
    /// Runs a command in the namespaces of a node: `on node2 iptables -S`.
    #[command(disable_help_flag = true)]
    On {
        node: String,
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, required = true)]
        args: Vec<String>,
    },
    /// Creates, resizes and deletes volumes. Runs as a component of the cluster.
    #[command(hide = true)]
    Provision,
    /// The part of `up` that runs inside the cluster's namespaces.
    #[command(hide = true)]
    Inside,
}

#[derive(Debug, Clone, clap::Args, Serialize, Deserialize)]
pub struct ClusterOptions {
    /// The etcd-compatible program that stores the API server's data.
    #[arg(long, default_value = "target/debug/taffrail")]
    pub datastore: PathBuf,
    /// Members of the API server's etcd cluster.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=5))]
    pub members: u8,
    /// Nodes that run pods.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=i64::from(NODES_MAX)))]
    pub nodes: u8,
    /// Folder with the programs that e2e/tools/build builds.
    #[arg(long, env = "TAFFRAIL_TOOLS", default_value = "target/tools/bin")]
    pub tools: PathBuf,
    /// Folder with docker-archives that are imported on every node, among them pause.tar and coredns.tar.
    #[arg(long, default_value = "target/images")]
    pub images: PathBuf,
    /// Also starts two image registries, from which the nodes can pull: 10.250.0.254:5000 for everybody, and
    /// 10.250.0.254:5001 for the user `user` with the password `password`.
    #[arg(long)]
    pub registries: bool,
    /// Starts only the datastore and the API server.
    #[arg(long)]
    pub only_api: bool,
}
