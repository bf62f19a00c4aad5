//! The cluster of a member that is created from other data. Flags and rules are the same as for the first start of a
//! member.

use anyhow::Result;
use clap::Args;

use crate::args::Settings;
use crate::config::{BootstrapConfig, MemberAssignment};

#[derive(Args, Clone)]
pub struct NewClusterArgs {
    /// Name of the member
    #[arg(long, default_value = "default")]
    pub name: String,
    /// NAME=URL pairs of the members of the new cluster
    #[arg(long, default_value = "")]
    pub initial_cluster: String,
    /// Token that distinguishes clusters with the same URLs
    #[arg(long, default_value = "etcd-cluster")]
    pub initial_cluster_token: String,
    /// Peer URLs of this member
    #[arg(long, default_value = "http://localhost:2380")]
    pub initial_advertise_peer_urls: String,
}

impl NewClusterArgs {
    /// Fails if the flags contradict each other.
    pub fn assignment(&self) -> Result<MemberAssignment> {
        let words = [
            ("name", &self.name),
            ("initial-cluster", &self.initial_cluster),
            ("initial-cluster-token", &self.initial_cluster_token),
            ("initial-advertise-peer-urls", &self.initial_advertise_peer_urls),
        ];
        let words = words.iter().map(|(name, value)| format!("--{name}={value}"));
        BootstrapConfig::new(&Settings::read(words, std::iter::empty())?, &self.name)?.new_cluster_assignment()
    }

    /// Returns the flags with which `etcdutl` creates the same cluster.
    pub fn etcdutl_flags(&self) -> String {
        let NewClusterArgs {
            name,
            initial_cluster,
            initial_cluster_token,
            initial_advertise_peer_urls: urls,
        } = self;
        let own = || format!("{name}={}", urls.replace(',', &format!(",{name}=")));
        let cluster = Some(initial_cluster.clone()).filter(|given| !given.is_empty());
        format!(
            "--name {name} --initial-cluster {} --initial-cluster-token {initial_cluster_token} \
             --initial-advertise-peer-urls {urls}",
            cluster.unwrap_or_else(own)
        )
    }
}
