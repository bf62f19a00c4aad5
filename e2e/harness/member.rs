//! A member of a cluster of one, as a process.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use rustls::ClientConfig;
use tempfile::TempDir;

use crate::child::{ChildProcess, Exit};
use crate::client::Client;
use crate::{ports, program, wait};

/// The log line that members and etcd write once they serve clients.
pub const READY: &str = "ready to serve client requests";

#[derive(Default)]
pub struct MemberBuilder {
    program: Option<PathBuf>,
    /// A command that gets the program and its flags as further arguments.
    starter: Vec<String>,
    args: Vec<String>,
    variables: Vec<(String, String)>,
    data_dir: Option<PathBuf>,
    metrics: bool,
    /// Schemes of the client URLs; plain HTTP if there are none.
    schemes: Vec<&'static str>,
    tls: Option<Arc<ClientConfig>>,
    secure_peer: bool,
}

/// Killed when dropped. Dereferences to a [`Client`] of the member.
pub struct Member {
    options: MemberBuilder,
    name: String,
    /// None if this is the only member.
    initial_cluster: Option<String>,
    data_dir: PathBuf,
    client_port: u16,
    peer_port: u16,
    metrics_port: Option<u16>,
    client: Client,
    process: ChildProcess,
    _folder: TempDir,
}

impl MemberBuilder {
    /// Runs this program instead of the one under test.
    pub fn program(mut self, program: &Path) -> Self {
        self.program = Some(program.to_path_buf());
        self
    }
    /// Appends the member's command line to this command, which must replace itself with it.
    pub fn started_by(mut self, command: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.starter = command.into_iter().map(Into::into).collect();
        self
    }
    /// Adds a flag, as `--name=value`.
    pub fn arg(mut self, arg: impl Into<String>) -> Self {
        self.args.push(arg.into());
        self
    }
    pub fn flags(mut self, flags: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.args.extend(flags.into_iter().map(Into::into));
        self
    }
    /// Sets an environment variable.
    pub fn variable(mut self, name: &str, value: &str) -> Self {
        self.variables.push((name.to_owned(), value.to_owned()));
        self
    }
    /// Uses a data directory that outlives the member.
    pub fn data_dir(mut self, dir: &Path) -> Self {
        self.data_dir = Some(dir.to_path_buf());
        self
    }
    /// Serves clients over TLS, and connects the member's own client with `config`.
    pub fn secure(mut self, config: Arc<ClientConfig>) -> Self {
        self.schemes.insert(0, "https");
        self.tls = Some(config);
        self
    }
    pub fn secure_peer(mut self) -> Self {
        self.secure_peer = true;
        self
    }
    /// Serves clients without TLS too, on the same port.
    pub fn plain(mut self) -> Self {
        self.schemes.push("http");
        self
    }
    /// Adds a separate listener for metrics and health.
    pub fn metrics(mut self) -> Self {
        self.metrics = true;
        self
    }

    /// Starts the member and waits until it serves.
    pub async fn start(self) -> Member {
        let mut member = self.build();
        member.start().await;
        member
    }

    /// Starts a member that must refuse to run, and waits until it has ended.
    pub async fn start_refused(self) -> Exit {
        let mut member = self.build();
        member.spawn();
        member.exit().await
    }

    /// Prepares the member without starting it.
    pub fn build(mut self) -> Member {
        let folder = tempfile::Builder::new().prefix("taffrail-e2e-").tempdir();
        let folder = folder.expect("the temp folder is writable");
        let client_port = ports::free();
        let address = format!("127.0.0.1:{client_port}");
        if self.schemes.is_empty() {
            self.schemes.push("http");
        }
        let client = match self.tls.take() {
            Some(config) => Client::secure(address, config),
            None => Client::new(address),
        };
        Member {
            data_dir: self.data_dir.clone().unwrap_or_else(|| folder.path().join("data")),
            name: "m1".to_owned(),
            initial_cluster: None,
            client_port,
            peer_port: ports::free(),
            metrics_port: self.metrics.then(ports::free),
            client,
            process: ChildProcess::new("member", folder.path()),
            options: self,
            _folder: folder,
        }
    }
}

impl Member {
    /// Starts a member with default flags and an empty data directory.
    pub async fn fresh() -> Self {
        Self::builder().start().await
    }
    pub fn builder() -> MemberBuilder {
        MemberBuilder::default()
    }

    /// Starts the founders of one cluster, and waits until all of them serve.
    pub async fn start_cluster(builders: impl Iterator<Item = MemberBuilder>) -> Vec<Self> {
        let mut members = Vec::from_iter(builders.map(MemberBuilder::build));
        let mut peers = Vec::new();
        for (number, member) in (1..).zip(&mut members) {
            member.name = format!("m{number}");
            peers.push(format!("{}={}", member.name, member.peer_url()));
        }
        for member in &mut members {
            member.initial_cluster = Some(peers.join(","));
        }
        futures::future::join_all(members.iter_mut().map(Self::start)).await;
        members
    }

    pub fn metrics_address(&self) -> Option<String> {
        self.metrics_port.map(|port| format!("127.0.0.1:{port}"))
    }
    pub fn data_dir(&self) -> &Path {
        &self.data_dir
    }
    pub fn pid(&self) -> Option<u32> {
        self.process.pid()
    }
    /// Returns a path that also leads to a disk that the running member has mounted for itself.
    pub fn path_from_outside(&self, path: &Path) -> PathBuf {
        let pid = self.pid().expect("the member runs");
        format!("/proc/{pid}/root{}", path.display()).into()
    }
    /// Returns what the member has logged since its last start.
    pub fn log(&self) -> String {
        self.process.log()
    }

    /// Starts the member, with the ports and data of an earlier run if there was one.
    pub async fn start(&mut self) {
        if let Err(exit) = self.try_start().await {
            panic!("the member ended with {:?} instead of serving", exit.code);
        }
    }

    /// Returns an error if the member ends instead of serving.
    pub async fn try_start(&mut self) -> Result<(), Exit> {
        self.spawn();
        wait::until("the member to be ready", async || match self.process.ended() {
            Some(ended) => Some(Err(ended.into())),
            None => self.log().contains(READY).then_some(Ok(())),
        })
        .await
    }

    /// Sends SIGKILL: what was not on disk is lost.
    pub fn kill(&mut self) {
        self.process.kill();
    }
    /// Sends SIGTERM and waits until the member has ended.
    pub async fn terminate(&mut self) -> Exit {
        self.signal("TERM");
        self.exit().await
    }
    pub async fn restart(&mut self) {
        let Exit { code, log } = self.terminate().await;
        assert!(
            code.is_none_or(|code| code == 0),
            "a member asked to stop failed with {code:?}: {log}"
        );
        self.start().await;
    }
    pub fn signal(&self, name: &str) {
        assert!(self.process.signal(name), "cannot send SIG{name}");
    }
    /// Waits until the member ends by itself.
    pub async fn exit(&mut self) -> Exit {
        self.process.exit().await
    }

    fn spawn(&mut self) {
        assert!(!self.process.is_running(), "the member runs already");
        let options = &self.options;
        let program = options.program.as_deref().unwrap_or_else(|| program::taffrail());
        let mut words = options.starter.iter().map(Path::new).chain([program]);
        let mut command = Command::new(words.next().unwrap_or(program));
        command.args(words).args(self.flags()).args(&options.args);
        command.envs(options.variables.iter().cloned());
        self.process
            .spawn(&mut command)
            .expect("the program under test can be run");
    }

    fn flags(&self) -> Vec<String> {
        let schemes = self.options.schemes.iter();
        let urls = schemes.map(|scheme| format!("{scheme}://127.0.0.1:{}", self.client_port));
        let client = urls.collect::<Vec<_>>().join(",");
        let mut flags = vec![
            format!("--data-dir={}", self.data_dir.display()),
            format!("--listen-client-urls={client}"),
            format!("--advertise-client-urls={client}"),
            format!("--listen-peer-urls={}", self.peer_url()),
        ];
        flags.extend(self.bootstrap_flags());
        let metrics = self.metrics_address();
        flags.extend(metrics.map(|address| format!("--listen-metrics-urls=http://{address}")));
        flags
    }

    /// Flags that say which member of which cluster this is. Restoring a snapshot needs them too.
    pub fn bootstrap_flags(&self) -> Vec<String> {
        let (name, peer) = (&self.name, self.peer_url());
        let cluster = self.initial_cluster.clone().unwrap_or_else(|| format!("{name}={peer}"));
        vec![
            format!("--name={name}"),
            format!("--initial-advertise-peer-urls={peer}"),
            format!("--initial-cluster={cluster}"),
            "--initial-cluster-token=e2e".to_owned(),
        ]
    }

    pub fn peer_url(&self) -> String {
        let scheme = if self.options.secure_peer { "https" } else { "http" };
        format!("{scheme}://127.0.0.1:{}", self.peer_port)
    }
}

impl std::ops::Deref for Member {
    type Target = Client;

    fn deref(&self) -> &Client {
        &self.client
    }
}
