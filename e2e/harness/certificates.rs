//! Certificate authorities and certificates for tests, and TLS clients that use them.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, SystemTime};

use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, CertifiedIssuer, DnType,
    ExtendedKeyUsagePurpose, IsCa, KeyIdMethod, KeyPair, KeyUsagePurpose, RevokedCertParams, SerialNumber,
    date_time_ymd,
};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme, SupportedProtocolVersion};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

/// The names of a certificate for this machine.
const LOCAL: [&str; 2] = ["127.0.0.1", "localhost"];

/// A certificate authority.
pub struct Authority(CertifiedIssuer<'static, KeyPair>);

/// A certificate and its key, both PEM.
#[derive(Clone)]
pub struct CertificateAndKey {
    pub cert: String,
    pub key: String,
    serial: Vec<u8>,
}

impl Authority {
    /// Creates an authority, and the files of a local member whose certificate it has signed.
    pub fn with_member_files() -> (Self, CertificateFiles) {
        let authority = Self::new("authority");
        let files = CertificateFiles::new(&authority.issue_local("member"), &[&authority]);
        (authority, files)
    }

    pub fn new(name: &str) -> Self {
        let mut params = CertificateParams::new(Vec::new()).expect("no names are valid names");
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let key = KeyPair::generate().expect("a key can be made");
        Self(CertifiedIssuer::self_signed(params, key).expect("an authority can be made"))
    }

    pub fn pem(&self) -> String {
        self.0.pem()
    }

    /// Issues a certificate for clients and servers on this machine.
    pub fn issue_local(&self, common_name: &str) -> CertificateAndKey {
        self.issue(common_name, &LOCAL)
    }

    /// Issues a certificate for clients and servers.
    pub fn issue(&self, common_name: &str, hosts: &[&str]) -> CertificateAndKey {
        self.issue_with(common_name, hosts, |_| {})
    }

    /// Issues a certificate that expires after `span`.
    pub fn issue_for(&self, span: Duration, common_name: &str, hosts: &[&str]) -> CertificateAndKey {
        let end = SystemTime::now() + span;
        self.issue_with(common_name, hosts, |params| params.not_after = end.into())
    }

    fn issue_with(
        &self,
        common_name: &str,
        hosts: &[&str],
        more: impl FnOnce(&mut CertificateParams),
    ) -> CertificateAndKey {
        let hosts: Vec<String> = hosts.iter().map(|host| (*host).to_owned()).collect();
        let mut params = CertificateParams::new(hosts).expect("the names are valid");
        let serial = serial();
        params.distinguished_name.push(DnType::CommonName, common_name);
        params.serial_number = Some(SerialNumber::from_slice(&serial));
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        more(&mut params);
        let key = KeyPair::generate().expect("a key can be made");
        let cert = params.signed_by(&key, &self.0).expect("a certificate can be signed");
        CertificateAndKey {
            cert: cert.pem(),
            key: key.serialize_pem(),
            serial: serial.to_vec(),
        }
    }

    /// Returns a revocation list with these certificates, DER.
    pub fn revoke(&self, revoked: &[&CertificateAndKey]) -> Vec<u8> {
        let revoked = revoked.iter().map(|own| RevokedCertParams {
            serial_number: SerialNumber::from_slice(&own.serial),
            revocation_time: date_time_ymd(2024, 1, 1),
            reason_code: None,
            invalidity_date: None,
        });
        let list = CertificateRevocationListParams {
            this_update: date_time_ymd(2024, 1, 1),
            next_update: date_time_ymd(2100, 1, 1),
            crl_number: SerialNumber::from_slice(&[1]),
            issuing_distribution_point: None,
            revoked_certs: revoked.collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        list.signed_by(&self.0).expect("a list can be signed").der().to_vec()
    }
}

impl CertificateAndKey {
    pub fn of(cert: String, key: String) -> Self {
        Self {
            cert,
            key,
            serial: Vec::new(),
        }
    }
}

/// Returns a serial number that is unique in this process. Its first bit is set, so that DER puts a zero byte before it.
fn serial() -> [u8; 5] {
    static NEXT: AtomicU32 = AtomicU32::new(1);
    let [a, b, c, d] = NEXT.fetch_add(1, Ordering::Relaxed).to_be_bytes();
    [0x90, a, b, c, d]
}

/// The certificate files of a member, in a temporary folder.
pub struct CertificateFiles(tempfile::TempDir);

impl CertificateFiles {
    pub fn new(own: &CertificateAndKey, trusted: &[&Authority]) -> Self {
        let files = Self(tempfile::tempdir().expect("a temp folder can be made"));
        files.write_own(own);
        files.write_trusted(trusted);
        files
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }
    /// Returns `--FLAG=PATH`.
    pub fn flag(&self, flag: &str, name: &str) -> String {
        format!("--{flag}={}", self.path(name).display())
    }
    /// Returns the flags for certificate, key and authorities. `prefix` is `peer-` or empty.
    pub fn flags(&self, prefix: &str) -> Vec<String> {
        let flag = |flag: &str, name| self.flag(&format!("{prefix}{flag}"), name);
        vec![
            flag("cert-file", "cert.pem"),
            flag("key-file", "key.pem"),
            flag("trusted-ca-file", "ca.pem"),
        ]
    }

    /// Returns the flags for certificate and key only, for members that accept clients without certificates.
    pub fn own_flags(&self) -> Vec<String> {
        self.flags("").into_iter().take(2).collect()
    }
    /// Returns the flags `--PREFIXcert`, `--PREFIXkey` and `--PREFIXcacert` of sub-commands that are clients.
    pub fn client_flags(&self, prefix: &str) -> [String; 3] {
        let files = [("cert", "cert.pem"), ("key", "key.pem"), ("cacert", "ca.pem")];
        files.map(|(flag, name)| self.flag(&format!("{prefix}{flag}"), name))
    }

    pub fn write_own(&self, own: &CertificateAndKey) {
        self.write("cert.pem", own.cert.as_bytes());
        self.write("key.pem", own.key.as_bytes());
    }
    pub fn write_trusted(&self, authorities: &[&Authority]) {
        let pem: String = authorities.iter().map(|authority| authority.pem()).collect();
        self.write("ca.pem", pem.as_bytes());
    }

    /// Replaces a file atomically, as programs do that rotate certificates.
    pub fn write(&self, name: &str, bytes: &[u8]) {
        let fresh = self.path("fresh");
        std::fs::write(&fresh, bytes).expect("the temp folder is writable");
        std::fs::rename(&fresh, self.path(name)).expect("the temp folder is writable");
    }
}

/// Which servers a client trusts.
pub enum Trust<'a> {
    Authorities(&'a [&'a Authority]),
    /// The certificate file of the member itself.
    File(&'a Path),
    /// Certificates of authorities.
    Pem(&'a str),
    AnyServer,
}

/// Options of a TLS client. By default it supports all versions and cipher suites.
pub struct TlsClientOptions<'a> {
    pub trust: Trust<'a>,
    pub own: Option<&'a CertificateAndKey>,
    pub versions: &'static [&'static SupportedProtocolVersion],
    pub cipher_suites: fn(&rustls::SupportedCipherSuite) -> bool,
}

impl<'a> TlsClientOptions<'a> {
    pub fn new(trust: Trust<'a>, own: Option<&'a CertificateAndKey>) -> Self {
        TlsClientOptions {
            trust,
            own,
            versions: rustls::ALL_VERSIONS,
            cipher_suites: |_| true,
        }
    }

    pub fn config(self) -> Arc<ClientConfig> {
        let mut provider = ring::default_provider();
        provider.cipher_suites.retain(self.cipher_suites);
        let provider = Arc::new(provider);
        let builder = ClientConfig::builder_with_provider(provider.clone());
        let builder = builder.with_protocol_versions(self.versions);
        let builder = builder.expect("a version is left");
        let builder = match roots(&self.trust) {
            Some(roots) => builder.with_root_certificates(roots),
            None => {
                let verifier = Arc::new(NoVerification(provider));
                builder.dangerous().with_custom_certificate_verifier(verifier)
            }
        };
        let mut config = match self.own {
            Some(own) => {
                let key = PrivateKeyDer::from_pem_slice(own.key.as_bytes()).expect("it is PEM");
                let config = builder.with_client_auth_cert(chain(&own.cert), key);
                config.expect("the key belongs to the certificate")
            }
            None => builder.with_no_client_auth(),
        };
        config.alpn_protocols = vec![b"h2".to_vec()];
        Arc::new(config)
    }
}

/// Returns the configuration of a client that trusts these authorities and presents its own certificate, if it has one.
pub fn client(trusted: &[&Authority], own: Option<&CertificateAndKey>) -> Arc<ClientConfig> {
    TlsClientOptions::new(Trust::Authorities(trusted), own).config()
}

/// Connects and completes the handshake. With TLS 1.3 the client learns only from its first read if it was refused.
pub async fn connect(address: String, config: Arc<ClientConfig>) -> io::Result<TlsStream<TcpStream>> {
    let stream = TcpStream::connect(&address).await?;
    stream.set_nodelay(true)?;
    let host = address.rsplit_once(':').map_or(&*address, |(host, _)| host).to_owned();
    let name = ServerName::try_from(host).map_err(io::Error::other)?;
    TlsConnector::from(config).connect(name, stream).await
}

fn roots(trust: &Trust<'_>) -> Option<RootCertStore> {
    let certificates: Vec<_> = match trust {
        Trust::Authorities(authorities) => authorities.iter().map(|authority| authority.0.der().clone()).collect(),
        Trust::File(path) => chain(&std::fs::read_to_string(path).expect("the file exists")),
        Trust::Pem(text) => chain(text),
        Trust::AnyServer => return None,
    };
    let mut roots = RootCertStore::empty();
    for certificate in certificates {
        roots.add(certificate).expect("it is a certificate");
    }
    Some(roots)
}

fn chain(pem: &str) -> Vec<CertificateDer<'static>> {
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem.as_bytes()).collect();
    found.expect("it is PEM")
}

/// Accepts every server, as `--insecure-skip-tls-verify` does.
#[derive(Debug)]
struct NoVerification(Arc<CryptoProvider>);

impl ServerCertVerifier for NoVerification {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }
    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }
    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }
    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}
