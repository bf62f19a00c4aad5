//! Measures an operator with very many clusters: its memory, its calls to the API server, and how soon it notices a
//! failed member.
//!
//! The API server and the operator are real. Kubelets and members are fakes: see [`pods`] and [`members`]. Run by
//! e2e/operator/fleet.

mod backups;
mod etcd;
mod measure;
mod members;
mod pods;

use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context, Result};
use clap::Parser;

/// Measures an operator that manages very many EtcdClusters.
#[derive(Parser)]
pub struct Arguments {
    /// Number of EtcdClusters.
    #[arg(long, default_value_t = 1000)]
    pub clusters: usize,
    /// Members of each.
    #[arg(long, default_value_t = 3)]
    pub replicas: usize,
    /// Put all into one namespace, and give each a schedule that records changes.
    #[arg(long)]
    pub backups: bool,
    /// Process ID of the operator.
    #[arg(long)]
    pub operator: u32,
    /// Audit log of the API server, with the operator's requests only.
    #[arg(long)]
    pub audit: PathBuf,
    /// Number of members that stop answering, one after the other.
    #[arg(long, default_value_t = 20)]
    pub failures: usize,
    /// How long the operator's calls are counted on idle clusters.
    #[arg(long, default_value_t = 300)]
    pub rest_seconds: u64,
}

#[tokio::main]
async fn main() -> Result<()> {
    let arguments = Arguments::parse();
    drop(rustls::crypto::ring::default_provider().install_default());
    let client = kube::Client::try_default()
        .await
        .context("KUBECONFIG names no API server")?;
    let fakes = Arc::new(members::FakeMembers::default());
    tokio::spawn(etcd::serve(fakes.clone(), client.clone()));
    tokio::spawn(pods::run(fakes.clone(), client.clone()));
    tokio::spawn(pods::bind_volumes(client.clone()));
    measure::run(&arguments, &fakes, client).await
}
