//! Discovery by SRV records. The test runs a name server in a network namespace, where port 53 is free.

use std::net::{Ipv4Addr, UdpSocket};
use std::path::PathBuf;
use std::process::Command;

use taffrail_e2e::child::Helper;
use taffrail_e2e::member::READY;

use crate::founder::member_flags;

/// The variable with the records for the name server, as `service=port,port` pairs.
const RECORDS: &str = "TAFFRAIL_E2E_RECORDS";
const SRV: u16 = 33;
const A: u16 = 1;

/// A network namespace in which programs resolve names with the test's name server. It is removed when dropped.
struct Namespace {
    name: String,
    _server: Helper,
}

impl Namespace {
    async fn with(records: &str) -> Self {
        let name = format!("taffrail-names-{}", std::process::id());
        assert!(
            ip(&["netns", "add", &name]),
            "creating a network namespace needs root and iproute2"
        );
        std::fs::create_dir_all(folder(&name)).unwrap();
        std::fs::write(folder(&name).join("resolv.conf"), "nameserver 127.0.0.1\n").unwrap();
        assert!(ip(&["-n", &name, "link", "set", "lo", "up"]));
        let mut command = inside(&name);
        command.arg(std::env::current_exe().unwrap()).env(RECORDS, records);
        command.args([
            "--exact",
            "srv_records::members_and_gateways_find_members_by_srv_records",
            "--ignored",
            "--nocapture",
        ]);
        let server = Helper::spawn(&mut command);
        server.until_logged("answering").await;
        Self { name, _server: server }
    }

    fn start(&self, args: &[String]) -> Helper {
        let mut command = inside(&self.name);
        Helper::spawn(command.arg(taffrail_e2e::program::taffrail()).args(args))
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        ip(&["netns", "delete", &self.name]);
        let _ = std::fs::remove_dir_all(folder(&self.name));
    }
}

fn folder(name: &str) -> PathBuf {
    PathBuf::from("/etc/netns").join(name)
}

fn ip(args: &[&str]) -> bool {
    let status = Command::new("ip").args(args).status();
    status.is_ok_and(|status| status.success())
}

fn inside(name: &str) -> Command {
    let mut command = Command::new("ip");
    command.args(["netns", "exec", name]);
    command
}

fn serve_names(records: &str) -> ! {
    let socket = UdpSocket::bind("127.0.0.1:53").unwrap();
    println!("answering");
    let mut question = [0; 512];
    loop {
        let (length, from) = socket.recv_from(&mut question).unwrap();
        socket.send_to(&answer(&question[..length], records), from).unwrap();
    }
}

/// Resolves all hosts to this machine, and services to their ports in `records`.
fn answer(question: &[u8], records: &str) -> Vec<u8> {
    let (name, end) = name_of(question);
    let kind = u16::from_be_bytes([question[end], question[end + 1]]);
    let mut answer = question[..end + 4].to_vec();
    // Do not repeat the additional records of the question.
    answer[8..12].fill(0);
    answer[2] |= 0x80;
    let service = format!("{name}=");
    let ports = records.split(';').find_map(|pair| pair.strip_prefix(&service));
    match (kind, ports) {
        (SRV, None) => answer[3] |= 3,
        (SRV, Some(ports)) => {
            for port in ports.split(',') {
                let (port, target) = (port.parse::<u16>().unwrap(), b"\x02m1\x07example\x04test\x00");
                record(&mut answer, SRV, &[&[0; 4], &port.to_be_bytes()[..], target].concat());
            }
        }
        (A, _) => record(&mut answer, A, &Ipv4Addr::LOCALHOST.octets()),
        _ => {}
    }
    answer
}

fn record(answer: &mut Vec<u8>, kind: u16, data: &[u8]) {
    answer[7] += 1;
    answer.extend([0xc0, 12]);
    answer.extend(kind.to_be_bytes());
    answer.extend([0, 1, 0, 0, 0, 60, 0, data.len() as u8]);
    answer.extend(data);
}

fn name_of(question: &[u8]) -> (String, usize) {
    let (mut labels, mut at) = (Vec::new(), 12);
    while question[at] != 0 {
        let length = usize::from(question[at]);
        labels.push(String::from_utf8_lossy(&question[at + 1..at + 1 + length]).into_owned());
        at += 1 + length;
    }
    (labels.join("."), at + 1)
}

#[tokio::test]
#[ignore = "needs root"]
async fn members_and_gateways_find_members_by_srv_records() {
    let records = "_etcd-server._tcp.example.test=2380,2381,2382;_etcd-client-east._tcp.example.test=2390,2391";
    // The test starts itself again inside the namespace, as the name server.
    if let Ok(records) = std::env::var(RECORDS) {
        serve_names(&records);
    }
    let namespace = Namespace::with(records).await;
    let folder = tempfile::tempdir().unwrap();
    let member = |index: u16, domain: &str| {
        let flags = member_flags(folder.path(), &format!("n{index}"), 2390 + index, 2380 + index);
        namespace.start(&[&flags[..], &[format!("--discovery-srv={domain}")]].concat())
    };
    let members = [0, 1, 2].map(|index| member(index, "example.test"));
    for member in &members {
        member.until_logged(READY).await;
        member.until_logged("got bootstrap from DNS for etcd-server").await;
    }
    for (domain, text) in [
        ("example.test", r#"cannot find local etcd member \"n9\" in SRV records"#),
        ("other.test", "no such host"),
    ] {
        let refused = member(9, domain).exit().await;
        assert!(refused.log.contains(text), "{}", refused.log);
    }

    let args = "gateway start --discovery-srv=example.test --discovery-srv-name=east --insecure-discovery";
    let gateway = namespace.start(&args.split(' ').map(str::to_owned).collect::<Vec<_>>());
    gateway.until_logged("ready to proxy client requests").await;
    assert!(gateway.log().contains("m1.example.test:2391"), "{}", gateway.log());
    gateway.until_logged("discovered").await;
}
