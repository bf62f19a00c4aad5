//! Clusters with certificates of cert-manager, whose own controllers run here. This is a separate program because it
//! installs the CRDs of cert-manager.

use std::path::{Path, PathBuf};
use std::process::Stdio;

use serde_json::{Value, json};
use taffrail_e2e_kubernetes::{Cluster, Image, Kubernetes, LoadTest, Namespace, wait};
use tokio::process::{Child, Command};

fn tool(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../../target/tools/bin")
        .join(name)
}

/// Installs the CRDs and starts the controllers, which e2e/tools/build has built. They stop when the value is dropped.
async fn start_cert_manager(kubernetes: &Kubernetes) -> Child {
    let crds = tool("cert-manager-kinds").display().to_string();
    kubernetes.kubectl(&format!("apply --server-side -f {crds}")).await;
    kubernetes
        .kubectl(&format!("wait --for=condition=established --timeout=60s -f {crds}"))
        .await;
    let mut program = Command::new(tool("cert-manager"));
    program.stdout(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true);
    program.spawn().expect("e2e/tools/build has built cert-manager")
}

/// Returns a CA and an issuer that signs with it.
fn issuer(name: &str) -> String {
    format!(
        r#"
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {{name: {name}-ca}}
spec:
  isCA: true
  commonName: {name}-ca
  secretName: {name}-ca
  privateKey: {{algorithm: ECDSA, size: 256}}
  issuerRef: {{name: self-signed}}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {{name: {name}}}
spec: {{ca: {{secretName: {name}-ca}}}}
---
"#
    )
}

async fn create_issuers(namespace: &Namespace) {
    let root = "apiVersion: cert-manager.io/v1\nkind: Issuer\nmetadata: {name: self-signed}\nspec: {selfSigned: {}}\n";
    namespace
        .apply(&format!("{}{}{root}", issuer("clients"), issuer("peers")))
        .await;
}

fn tls(issuer: &str) -> Value {
    json!({"mode": "CertManager", "certManager": {"issuerRef": {"name": issuer}}})
}

/// Makes cert-manager issue new certificates for members and applications, as it does before they expire.
async fn renew_certificates(cluster: &Cluster) {
    for used in ["safe-server", "safe-client"] {
        let issued = format!("{used}-issued");
        let before = cluster.secret_field(used, "tls.crt").await.expect("the Secret exists");
        cluster.namespace.kubectl(&format!("delete secret {issued}")).await;
        wait::until(&format!("{used} has the new certificate"), async || {
            let certificate = cluster.secret_field(&issued, "tls.crt").await?;
            let is_used = cluster.secret_field(used, "tls.crt").await? == certificate;
            (certificate != before && is_used).then_some(())
        })
        .await;
    }
    cluster.wait_until_settled().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_wait_for_the_issuer_and_use_renewed_certificates() {
    let kubernetes = Kubernetes::from_env().await;
    let _controllers = start_cert_manager(&kubernetes).await;
    kubernetes.install_operator().await;
    let spec = json!({"tls": {"client": tls("clients"), "peer": tls("peers")}});
    let cluster = Cluster::create(kubernetes.namespace().await, Image::Taffrail, spec).await;
    let condition = cluster.wait_for_condition("CertificatesValid", "False").await;
    assert!(
        condition.message.contains("kubectl describe certificate"),
        "{}",
        condition.message
    );
    create_issuers(&cluster.namespace).await;
    cluster.wait_until_settled().await;
    let test = LoadTest::start(cluster).await;
    let cluster = &test.cluster;
    let authority = cluster.secret_field("safe-client", "ca.crt").await;
    assert_eq!(
        authority,
        cluster.secret_field("clients-ca", "tls.crt").await,
        "the issuer signed"
    );
    cluster.etcdctl("get hello").await;
    let pods = cluster.pod_uids().await;
    test.during("renewed_by_cert_manager", renew_certificates(cluster))
        .await;
    assert_eq!(cluster.pod_uids().await, pods, "a member was restarted");
    let verdict = test.finish().await;
    assert_eq!((verdict.failed_requests, verdict.unreached), (0, 0), "{verdict}");
}
