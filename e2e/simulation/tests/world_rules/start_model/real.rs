//! Members that are processes on loopback ports.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use taffrail_e2e::child::ChildProcess;
use taffrail_e2e::{http, ports};
use taffrail_etcd_client::{Endpoint, Etcd, EtcdSession, MemberClient};
use tempfile::TempDir;

use super::{Members, Volume};

pub struct Real {
    program: PathBuf,
    processes: [ChildProcess; 3],
    client_ports: [u16; 3],
    peer_ports: [u16; 3],
    client: MemberClient,
    directory: TempDir,
}

impl Real {
    pub fn new(program: &Path) -> Self {
        let directory = TempDir::new().unwrap();
        Self {
            program: program.into(),
            processes: ["m0", "m1", "m2"].map(|name| ChildProcess::new(name, directory.path())),
            client_ports: std::array::from_fn(|_| ports::free()),
            peer_ports: std::array::from_fn(|_| ports::free()),
            client: MemberClient::new(Duration::from_secs(3)),
            directory,
        }
    }

    fn client_url(&self, member: usize) -> String {
        format!("http://127.0.0.1:{}", self.client_ports[member])
    }

    fn shell(&self, script: &str) {
        let status = Command::new("sh")
            .args(["-c", script])
            .current_dir(&self.directory)
            .status();
        assert!(status.unwrap().success(), "{script}");
    }
}

impl Members for Real {
    fn client(&self) -> &dyn Etcd {
        &self.client
    }

    fn session(&self, member: usize) -> EtcdSession {
        [Endpoint::plain(self.client_url(member))].into()
    }

    fn peer_url(&self, member: usize) -> String {
        format!("http://127.0.0.1:{}", self.peer_ports[member])
    }

    fn start(&mut self, member: usize, state: &str, listed: usize) {
        let initial: Vec<_> = (0..listed)
            .map(|peer| format!("m{peer}={}", self.peer_url(peer)))
            .collect();
        let mut command = Command::new(&self.program);
        command.current_dir(&self.directory).args([
            format!("--name=m{member}"),
            format!("--data-dir=m{member}"),
            format!("--initial-cluster={}", initial.join(",")),
            format!("--initial-cluster-state={state}"),
            format!("--listen-peer-urls={}", self.peer_url(member)),
            format!("--initial-advertise-peer-urls={}", self.peer_url(member)),
            format!("--listen-client-urls={}", self.client_url(member)),
            format!("--advertise-client-urls={}", self.client_url(member)),
        ]);
        self.processes[member].spawn(&mut command).unwrap();
    }

    fn kill(&mut self, member: usize) {
        self.processes[member].kill();
    }

    fn poll(&mut self, member: usize) -> Option<String> {
        let process = &mut self.processes[member];
        process.ended().map(|_| process.log())
    }

    async fn write(&mut self) {
        let address = format!("127.0.0.1:{}", self.client_ports[0]);
        let response = http::request(
            &address,
            "POST",
            "/v3/kv/put",
            "Host: localhost\r\n",
            r#"{"key": "YQ=="}"#,
        )
        .await;
        assert_eq!(response.status, 200, "{}", response.body);
    }

    fn snapshot_first_volume(&mut self) {
        self.shell("cp -a m0 older");
    }

    fn set_first_volume(&mut self, volume: Volume) {
        match volume {
            Volume::Unchanged => {}
            Volume::Empty => self.shell("rm -rf m0"),
            Volume::Older => self.shell("rm -rf m0 && cp -a older m0"),
        }
    }
}
