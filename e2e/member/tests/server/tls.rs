//! TLS on the client port: certificates, names, versions and cipher suites.

use std::sync::Arc;

use rustls::version::{TLS12, TLS13};
use rustls::{CipherSuite, ClientConfig, ProtocolVersion, SupportedProtocolVersion};
use taffrail_e2e::certificates::{
    Authority, CertificateAndKey, CertificateFiles, TlsClientOptions, Trust, client, connect,
};
use taffrail_e2e::requests::{get, put};
use taffrail_e2e::{Client, Member, http, ports, wait};

const REJECTED: &str = "rejected connection on client endpoint";
const SUITE: CipherSuite = CipherSuite::TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384;

static ONLY_TLS12: [&SupportedProtocolVersion; 1] = [&TLS12];
static ONLY_TLS13: [&SupportedProtocolVersion; 1] = [&TLS13];

/// Starts a member that verifies client certificates, with a client that has one.
async fn verifying(authority: &Authority, files: &CertificateFiles, flags: &[&str]) -> Member {
    let config = client(&[authority], Some(&authority.issue_local("client")));
    let member = Member::builder().secure(config).flags(files.flags(""));
    member.flags(flags.iter().copied()).start().await
}

/// A client that does not negotiate a protocol uses HTTP/1.
fn http1_client(authority: &Authority, own: &CertificateAndKey) -> Arc<ClientConfig> {
    let mut config = (*client(&[authority], Some(own))).clone();
    config.alpn_protocols.clear();
    Arc::new(config)
}

async fn assert_rejected(member: &Member, config: Arc<ClientConfig>) {
    let rejected = Client::secure(member.address(), config).kv().range(get("k")).await;
    assert!(rejected.is_err(), "the client was accepted");
}

/// Waits for a log line that contains all of these texts.
async fn until_logged(member: &Member, texts: &[&str]) {
    wait::until(&texts.join(" ... "), async || {
        let log = member.log();
        log.lines().any(|line| texts.iter().all(|text| line.contains(text)))
    })
    .await;
}

#[tokio::test]
async fn clients_need_a_certificate_of_the_trusted_authority() {
    let (authority, files) = Authority::with_member_files();
    let member = verifying(&authority, &files, &["--client-cert-auth=true"]).await;
    member.put(put("k", "v")).await;

    assert_rejected(&member, client(&[&authority], None)).await;
    let reason = "tls: client didn't provide a certificate";
    until_logged(&member, &[REJECTED, reason, "remote-addr", "server-name"]).await;
    let foreign = Authority::new("foreign").issue_local("client");
    assert_rejected(&member, client(&[&authority], Some(&foreign))).await;
    until_logged(&member, &[REJECTED, "x509: certificate signed by unknown authority"]).await;
    member.put(put("k", "still")).await;
}

#[tokio::test]
async fn a_trusted_authority_is_enough_to_require_certificates() {
    let (authority, files) = Authority::with_member_files();
    let member = verifying(&authority, &files, &[]).await;
    member.put(put("k", "v")).await;
    assert_rejected(&member, client(&[&authority], None)).await;
}

#[tokio::test]
async fn clients_reject_a_member_of_an_authority_that_they_do_not_trust() {
    let (authority, files) = Authority::with_member_files();
    let member = verifying(&authority, &files, &[]).await;
    let foreign = client(&[&Authority::new("foreign")], None);
    assert!(connect(member.address(), foreign).await.is_err());
}

#[tokio::test]
async fn revoked_certificates_are_rejected_on_grpc_and_http_ports() {
    let (authority, files) = Authority::with_member_files();
    let (revoked, good) = (authority.issue_local("client"), authority.issue_local("client"));
    files.write("crl", &authority.revoke(&[&revoked]));
    let revoked = client(&[&authority], Some(&revoked));
    let http_address = format!("127.0.0.1:{}", ports::free());
    let flags = [
        &*files.flag("client-crl-file", "crl"),
        &*format!("--listen-client-http-urls=https://{http_address}"),
    ];
    let member = verifying(&authority, &files, &flags).await;
    member.put(put("k", "v")).await;
    assert_rejected(&member, revoked.clone()).await;
    until_logged(&member, &[REJECTED, "transport: certificate serial 90", "revoked"]).await;

    let stream = connect(http_address.clone(), http1_client(&authority, &good)).await;
    let health = http::request_over(stream.unwrap(), "GET", "/health", "").await;
    assert_eq!(health.status, 200);
    let before = member.log().matches("revoked").count();
    let _ = Client::secure(http_address, revoked).kv().range(get("k")).await;
    wait::until("the other port to reject it too", async || {
        member.log().matches("revoked").count() > before
    })
    .await;
}

#[tokio::test]
async fn certificates_need_an_allowed_hostname() {
    let (authority, files) = Authority::with_member_files();
    let allowed = authority.issue("client", &["client.example"]);
    let member = Member::builder().secure(client(&[&authority], Some(&allowed)));
    let flag = "--client-cert-allowed-hostname=client.example";
    let member = member.flags(files.flags("")).arg(flag).start().await;
    member.put(put("k", "v")).await;
    let other = authority.issue("client.example", &["other.example"]);
    assert_rejected(&member, client(&[&authority], Some(&other))).await;
    until_logged(&member, &[REJECTED, "client certificate authentication failed"]).await;
}

#[tokio::test]
async fn a_self_signed_certificate_is_accepted_if_it_is_trusted() {
    let key = rcgen::KeyPair::generate().unwrap();
    let mut params = rcgen::CertificateParams::new(["127.0.0.1", "localhost"].map(str::to_owned)).unwrap();
    params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    params.distinguished_name.push(rcgen::DnType::CommonName, "root");
    let cert = params.self_signed(&key).unwrap().pem();
    let (authority, files) = Authority::with_member_files();
    files.write("ca.pem", format!("{}{cert}", authority.pem()).as_bytes());
    let member = verifying(&authority, &files, &["--client-cert-auth"]).await;
    let own = CertificateAndKey::of(cert, key.serialize_pem());
    let root = Client::secure(member.address(), client(&[&authority], Some(&own)));
    root.put(put("k", "v")).await;
}

#[tokio::test]
async fn auto_tls_generates_a_certificate_and_keeps_it() {
    let config = TlsClientOptions::new(Trust::AnyServer, None).config();
    let flags = ["--auto-tls", "--self-signed-cert-validity=2"];
    let mut member = Member::builder().secure(config).flags(flags).start().await;
    member.put(put("k", "v")).await;
    let file = member.data_dir().join("fixtures/client/cert.pem");
    assert!(member.data_dir().join("fixtures/client/key.pem").is_file());
    let generated = std::fs::read_to_string(&file).unwrap();
    let trusting = TlsClientOptions::new(Trust::File(&file), None).config();
    connect(member.address(), trusting)
        .await
        .expect("a client can trust the file");
    member.restart().await;
    assert_eq!(std::fs::read_to_string(&file).unwrap(), generated);
    assert_eq!(member.range(get("k")).await.count, 1);
}

#[tokio::test]
async fn one_port_can_serve_clients_with_and_without_tls() {
    let (authority, files) = Authority::with_member_files();
    let member = Member::builder().secure(client(&[&authority], None)).plain();
    let member = member.flags(files.own_flags()).start().await;
    member.put(put("k", "secure")).await;
    let plain = Client::new(member.address());
    assert_eq!(plain.text("k").await.as_deref(), Some("secure"));
    assert_eq!(plain.http_get("/health").await.status, 200);
    let log = member.log();
    assert!(
        log.contains("ignoring key and cert files"),
        "there should be a warning for the plain URL"
    );
    assert!(log.contains("serving client traffic securely"));
}

#[tokio::test]
async fn unix_sockets_are_served_and_removed() {
    let folder = tempfile::tempdir().unwrap();
    let socket = folder.path().join("socket");
    let urls = format!("--listen-client-urls=unix://{}", socket.display());
    let mut member = Member::builder().arg(urls).start().await;
    let local = Client::unix(&socket);
    local.put(put("k", "v")).await;
    member.kill();
    member.start().await;
    assert_eq!(Client::unix(&socket).text("k").await.as_deref(), Some("v"));
    member.terminate().await;
    assert!(!socket.exists());
}

#[tokio::test]
async fn tls_versions_can_be_limited() {
    let (authority, files) = Authority::with_member_files();
    for (flag, good, bad) in [
        ("--tls-min-version=TLS1.3", &ONLY_TLS13, &ONLY_TLS12),
        ("--tls-max-version=TLS1.2", &ONLY_TLS12, &ONLY_TLS13),
    ] {
        let member = Member::builder().secure(client(&[&authority], None));
        let member = member.flags(files.own_flags()).arg(flag).start().await;
        let config = |versions| {
            let trusted = [&authority];
            let mut options = TlsClientOptions::new(Trust::Authorities(&trusted), None);
            options.versions = versions;
            options.config()
        };
        connect(member.address(), config(good)).await.expect(flag);
        assert!(connect(member.address(), config(bad)).await.is_err(), "{flag}");
        until_logged(&member, &[REJECTED, "unsupported versions"]).await;
    }
}

#[tokio::test]
async fn cipher_suites_can_be_selected() {
    let (authority, files) = Authority::with_member_files();
    let member = Member::builder()
        .secure(client(&[&authority], None))
        .flags(files.own_flags());
    let flag = "--cipher-suites=TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384";
    let member = member.arg(flag).start().await;
    let config = |suites| {
        let trusted = [&authority];
        let mut options = TlsClientOptions::new(Trust::Authorities(&trusted), None);
        (options.versions, options.cipher_suites) = (&ONLY_TLS12, suites);
        options.config()
    };
    let stream = connect(member.address(), config(|_| true)).await.unwrap();
    let session = stream.get_ref().1;
    assert_eq!(session.protocol_version(), Some(ProtocolVersion::TLSv1_2));
    assert_eq!(session.negotiated_cipher_suite().unwrap().suite(), SUITE);
    assert_eq!(session.alpn_protocol(), Some(&b"h2"[..]));
    let others = config(|suite| suite.suite() != SUITE);
    assert!(connect(member.address(), others).await.is_err());
}

#[tokio::test]
async fn the_metrics_port_uses_the_certificate_of_the_client_port() {
    let (authority, files) = Authority::with_member_files();
    let address = format!("127.0.0.1:{}", ports::free());
    let flag = format!("--listen-metrics-urls=https://{address}");
    let _member = verifying(&authority, &files, &[&flag]).await;
    let own = authority.issue("prometheus", &["elsewhere.example"]);
    let stream = connect(address, http1_client(&authority, &own)).await;
    let metrics = http::request_over(stream.unwrap(), "GET", "/metrics", "").await;
    assert_eq!(metrics.status, 200);
}

#[tokio::test]
async fn a_member_starts_with_the_flags_of_kubeadm() {
    let (authority, files) = Authority::with_member_files();
    let own = authority.issue("kube-apiserver-etcd-client", &[]);
    let member = Member::builder().secure(client(&[&authority], Some(&own)));
    let member = member
        .metrics()
        .secure_peer()
        .flags(files.flags(""))
        .flags(files.flags("peer-"));
    let flags = [
        "--client-cert-auth=true",
        "--peer-client-cert-auth=true",
        "--feature-gates=InitialCorruptCheck=true",
        "--snapshot-count=10000",
        "--watch-progress-notify-interval=5s",
    ];
    let member = member.flags(flags).start().await;
    member.put(put("/registry/k", "v")).await;
    let probes = member.metrics_address().unwrap();
    for path in ["/livez", "/readyz"] {
        assert_eq!(http::get(&probes, path).await.status, 200, "{path}");
    }
}

#[tokio::test]
async fn missing_and_invalid_handshakes_do_not_affect_other_clients() {
    use tokio::io::AsyncWriteExt;
    let (authority, files) = Authority::with_member_files();
    let member = verifying(&authority, &files, &[]).await;
    let mut silent = Vec::new();
    for _ in 0..50 {
        silent.push(tokio::net::TcpStream::connect(member.address()).await.unwrap());
    }
    for _ in 0..100 {
        let mut invalid = tokio::net::TcpStream::connect(member.address()).await.unwrap();
        let _ = invalid.write_all(b"GET / HTTP/1.1\r\n\r\n").await;
    }
    member.put(put("k", "v")).await;
    until_logged(&member, &[REJECTED, "tls: "]).await;
    let lines = member.log().matches(REJECTED).count();
    assert!(lines <= 60, "{lines} lines for a hundred rejections");
}
