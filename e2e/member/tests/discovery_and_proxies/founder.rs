//! A new member that finds its peers by discovery.

use std::path::Path;
use std::process::Command;

use taffrail_e2e::child::Helper;
use taffrail_e2e::member::READY;
use taffrail_e2e::{Client, ports, program};

pub struct Founder {
    pub process: Helper,
    pub client: Client,
    pub peer_url: String,
}

impl Founder {
    pub async fn until_ready(&self) {
        self.process.until_logged(READY).await;
    }
}

/// Starts the member `name` with its data below `folder`.
pub fn start(folder: &Path, name: &str, flags: &[String]) -> Founder {
    let (client, peer) = (ports::free(), ports::free());
    let mut command = Command::new(program::taffrail());
    let process = Helper::spawn(command.args(member_flags(folder, name, client, peer)).args(flags));
    Founder {
        process,
        client: Client::new(format!("127.0.0.1:{client}")),
        peer_url: format!("http://127.0.0.1:{peer}"),
    }
}

pub fn member_flags(folder: &Path, name: &str, client_port: u16, peer_port: u16) -> [String; 6] {
    [
        format!("--name={name}"),
        format!("--data-dir={}", folder.join(name).display()),
        format!("--listen-client-urls=http://127.0.0.1:{client_port}"),
        format!("--advertise-client-urls=http://127.0.0.1:{client_port}"),
        format!("--listen-peer-urls=http://127.0.0.1:{peer_port}"),
        format!("--initial-advertise-peer-urls=http://127.0.0.1:{peer_port}"),
    ]
}
