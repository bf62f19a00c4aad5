//! A cluster on loopback for ordinary tests. Its methods panic if something goes wrong.

use std::ops::{Deref, DerefMut};
use std::path::{Path, PathBuf};

use tempfile::TempDir;

use super::start::{Cluster, ClusterOptions};
use crate::client::Client;
use crate::{Exit, program, wait};

#[derive(Default)]
pub struct LocalClusterBuilder {
    program: Option<PathBuf>,
    founders: usize,
    spare: usize,
    args: Vec<String>,
    secure_peers: usize,
}

/// A [`Cluster`] with a client for each member.
pub struct LocalCluster {
    cluster: Cluster,
    clients: Vec<Client>,
    _folder: TempDir,
}

impl LocalClusterBuilder {
    /// Runs this program instead of the one under test.
    pub fn program(mut self, program: &Path) -> Self {
        self.program = Some(program.to_path_buf());
        self
    }
    /// Reserves slots for members that join later.
    pub fn spare(mut self, spare: usize) -> Self {
        self.spare = spare;
        self
    }
    /// Adds a flag for all members, as `--name=value`.
    pub fn arg(mut self, arg: impl Into<String>) -> Self {
        self.args.push(arg.into());
        self
    }
    /// Lets the first `members` use TLS between peers, with these flags for all members.
    pub fn secure_peers(mut self, members: usize, flags: impl IntoIterator<Item = String>) -> Self {
        self.secure_peers = members;
        self.args.extend(flags);
        self
    }

    /// Starts the founders and waits until all of them serve.
    pub async fn start(self) -> LocalCluster {
        let founders = self.founders;
        let mut cluster = self.build();
        (0..founders).for_each(|member| cluster.run(member));
        let healthy = cluster.wait_until_healthy(wait::TIMEOUT).await;
        healthy.expect("the cluster becomes healthy");
        cluster
    }

    /// Prepares the cluster without starting members.
    pub fn build(self) -> LocalCluster {
        let folder = tempfile::tempdir().expect("the temp folder is writable");
        let options = ClusterOptions {
            program: self.program.unwrap_or_else(|| program::taffrail().to_path_buf()),
            slots: self.founders + self.spare,
            args: self.args,
            dir: folder.path().to_path_buf(),
            disk_bytes: 0,
            secure_peers: self.secure_peers,
        };
        let cluster = Cluster::on_loopback(options, self.founders).expect("the temp folder is writable");
        let urls = cluster.client_urls().into_iter();
        let clients = urls.map(|url| Client::new(url.trim_start_matches("http://").to_owned()));
        LocalCluster {
            clients: clients.collect(),
            cluster,
            _folder: folder,
        }
    }
}

impl LocalCluster {
    pub fn of(founders: usize) -> LocalClusterBuilder {
        LocalClusterBuilder {
            founders,
            ..LocalClusterBuilder::default()
        }
    }
    pub async fn three() -> Self {
        Self::of(3).start().await
    }

    pub fn client(&self, member: usize) -> &Client {
        &self.clients[member]
    }

    /// Starts a member without waiting for it.
    pub fn run(&mut self, member: usize) {
        self.start(member).expect("the program under test can be run");
    }
    /// Starts a member and waits until it returns its status, which learners do too.
    pub async fn run_until_up(&mut self, member: usize) {
        self.run(member);
        self.until_up(member).await;
    }
    pub async fn until_up(&self, member: usize) {
        let url = self.client_url(member);
        wait::until("the member to be up", async || super::status(&url).await.ok()).await;
    }

    /// Returns the leader and the followers.
    pub async fn roles(&self) -> (usize, Vec<usize>) {
        let leader = wait::until("a leader", async || self.leader().await).await;
        let members = self.responsive().into_iter();
        (leader, members.filter(|member| *member != leader).collect())
    }

    /// Waits until a member ends by itself.
    pub async fn exit(&mut self, member: usize) -> Exit {
        self.cluster.processes[member].exit().await
    }
    /// Starts a member that must refuse to run, and waits until it has ended.
    pub async fn run_refused(&mut self, member: usize) -> Exit {
        self.run(member);
        self.exit(member).await
    }
}

impl Deref for LocalCluster {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.cluster
    }
}

impl DerefMut for LocalCluster {
    fn deref_mut(&mut self) -> &mut Cluster {
        &mut self.cluster
    }
}
