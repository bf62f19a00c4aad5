//! Presents chains to a running member, and tells which of them it accepts. Only a TLS alert counts as a refusal.

use std::io;
use std::process::Command;
use std::sync::{Arc, Mutex};

use futures::{StreamExt, stream};
use rustls::crypto::ring;
use rustls::pki_types::PrivateKeyDer;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ServerConfig, SupportedProtocolVersion};
use taffrail_e2e::certificates::{self, Authority, CertificateFiles, TlsClientOptions, Trust};
use taffrail_e2e::child::Helper;
use taffrail_e2e::{Member, ports, program, wait};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

use crate::chain::{Chain, pem};

/// A member pauses between its attempts to reach a peer, so it gets many peers.
const PEERS: usize = 50;

pub type Versions = &'static [&'static SupportedProtocolVersion];
pub static TLS12: Versions = &[&rustls::version::TLS12];
pub static TLS13: Versions = &[&rustls::version::TLS13];

pub struct Probe {
    pub member: Member,
    files: CertificateFiles,
}

impl Probe {
    pub async fn trusting(chains: &[Chain]) -> Self {
        let trusted = chains.iter().flat_map(|chain| &chain.trusted);
        Self::start(&trusted.map(|der| pem("CERTIFICATE", der)).collect::<String>()).await
    }

    pub async fn start(trusted: &str) -> Self {
        let (authority, files) = Authority::with_member_files();
        files.write("ca.pem", (authority.pem() + trusted).as_bytes());
        let builder = Member::builder()
            .secure(certificates::client(&[&authority], None))
            .secure_peer();
        // The comparison of a peer's names with its address has its own tests.
        let builder = builder.arg("--peer-skip-client-san-verification");
        let member = builder.flags(files.flags("")).flags(files.flags("peer-")).start().await;
        Probe { member, files }
    }

    /// Returns a verdict for each chain: `c` if the client port accepts it, `p` for the peer port, `o` for an outgoing
    /// connection, and `-` in place of each that refuses it.
    pub async fn verdicts(&self, chains: &[Chain], versions: Versions) -> Vec<String> {
        let peer_url = self.member.peer_url();
        let at_port = async |address: &str| -> Vec<bool> {
            stream::iter(chains)
                .map(|chain| incoming(address, chain, versions))
                .buffered(8)
                .collect()
                .await
        };
        let client = at_port(&self.member.address()).await;
        let peer = at_port(peer_url.trim_start_matches("https://")).await;
        let columns = [(client, 'c'), (peer, 'p'), (self.outgoing(chains, versions).await, 'o')];
        let verdict = |index: usize| {
            columns
                .iter()
                .map(|(accepted, letter)| if accepted[index] { *letter } else { '-' })
                .collect()
        };
        (0..chains.len()).map(verdict).collect()
    }

    /// Starts another member, whose peers are listeners of this test. Each connection gets the next chain.
    async fn outgoing(&self, chains: &[Chain], versions: Versions) -> Vec<bool> {
        let (client, peer) = (
            format!("http://127.0.0.1:{}", ports::free()),
            format!("https://127.0.0.1:{}", ports::free()),
        );
        let (mut cluster, mut listeners) = (format!("--initial-cluster=default={peer}"), Vec::new());
        for number in 0..PEERS.min(chains.len()) {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            cluster += &format!(",m{number}=https://{}", listener.local_addr().unwrap());
            listeners.push(listener);
        }
        let data = tempfile::tempdir().unwrap();
        let mut command = Command::new(program::taffrail());
        command
            .arg("--data-dir")
            .arg(data.path())
            .arg(cluster)
            .args(self.files.flags("peer-"));
        command.args(["--listen-client-urls", &client, "--advertise-client-urls", &client]);
        command.args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer]);
        let _member = Helper::spawn(command.args(["--heartbeat-interval=40", "--election-timeout=200"]));

        let (waiting, accepted) = (Mutex::new(0..chains.len()), Mutex::new(vec![false; chains.len()]));
        let next = || waiting.lock().unwrap().next();
        let serve = async |listener: TcpListener| {
            while let Some(index) = next() {
                let verdict = present(&listener, &chains[index], versions).await;
                accepted.lock().unwrap()[index] = verdict;
            }
        };
        futures::future::join_all(listeners.into_iter().map(serve)).await;
        accepted.into_inner().unwrap()
    }
}

/// Presents the chain as a server, and returns whether the next client accepts it.
async fn present(listener: &TcpListener, chain: &Chain, versions: Versions) -> bool {
    let builder = ServerConfig::builder_with_provider(ring::default_provider().into());
    let builder = builder.with_protocol_versions(versions).unwrap().with_no_client_auth();
    let acceptor = TlsAcceptor::from(Arc::new(builder.with_cert_resolver(resolver(chain))));
    wait::until("an outgoing handshake", async || {
        let (stream, _) = wait::timeout("a connection", listener.accept()).await.unwrap();
        stream.set_nodelay(true).unwrap();
        verdict(acceptor.accept(stream).await)
    })
    .await
}

async fn incoming(address: &str, chain: &Chain, versions: Versions) -> bool {
    let options = TlsClientOptions {
        versions,
        ..TlsClientOptions::new(Trust::AnyServer, None)
    };
    let mut config = Arc::unwrap_or_clone(options.config());
    config.client_auth_cert_resolver = resolver(chain);
    config.alpn_protocols.clear();
    let attempt = async || {
        let mut stream = certificates::connect(address.to_owned(), config.clone().into()).await?;
        // If the member has already closed the connection, the read still finds its alert.
        let _ = stream
            .write_all(b"GET /version HTTP/1.1\r\nHost: localhost\r\n\r\n")
            .await;
        stream.read_u8().await
    };
    wait::until("an answer or an alert", async || verdict(attempt().await)).await
}

fn verdict<T>(result: io::Result<T>) -> Option<bool> {
    let Err(error) = result else { return Some(true) };
    matches!(error.get_ref()?.downcast_ref()?, rustls::Error::AlertReceived(_)).then_some(false)
}

fn resolver(chain: &Chain) -> Arc<SingleCertAndKey> {
    let key = ring::sign::any_supported_type(&PrivateKeyDer::Pkcs8(chain.key.serialize_der().into()));
    Arc::new(CertifiedKey::new(chain.sent.clone(), key.unwrap()).into())
}
