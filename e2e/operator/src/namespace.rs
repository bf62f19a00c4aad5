//! A namespace for one test.

use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};

use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::core::v1::Namespace as Object;
use kube::api::PostParams;
use kube::{Api, Resource};
use serde_json::{Value, json};

use crate::command::{CommandError, expect_success, kubectl, run};
use crate::{Kubernetes, diagnostics};

const LABEL_LENGTH_MAX: usize = 63;

pub struct Namespace {
    pub kubernetes: Kubernetes,
    name: String,
}

impl Namespace {
    pub(crate) async fn create(kubernetes: &Kubernetes) -> Self {
        let name = unused_name();
        let object: Object = serde_json::from_value(json!({"metadata": {"name": name, "labels": {
            "pod-security.kubernetes.io/enforce": "restricted",
            "pod-security.kubernetes.io/warn": "restricted",
            "taffrail.dev/test": label(std::thread::current().name().unwrap_or("unnamed")),
        }}}))
        .expect("the object is a Namespace");
        let api: Api<Object> = Api::all(kubernetes.client.clone());
        api.create(&PostParams::default(), &object)
            .await
            .expect("the name is unused");
        Self {
            kubernetes: kubernetes.clone(),
            name,
        }
    }

    /// Creates a namespace after installing the operator, if that is necessary.
    pub async fn with_operator() -> Self {
        let kubernetes = Kubernetes::from_env().await;
        kubernetes.install_operator().await;
        kubernetes.namespace().await
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    pub fn api<K>(&self) -> Api<K>
    where
        K: Resource<Scope = NamespaceResourceScope>,
        K::DynamicType: Default,
    {
        Api::namespaced(self.kubernetes.client.clone(), &self.name)
    }

    /// Runs kubectl in this namespace and returns its output. Panics if it fails.
    pub async fn kubectl(&self, args: &str) -> String {
        expect_success(self.try_kubectl(args).await)
    }

    pub async fn try_kubectl(&self, args: &str) -> Result<String, CommandError> {
        self.kubectl_with_input(args, "").await
    }

    pub async fn kubectl_with_input(&self, args: &str, input: &str) -> Result<String, CommandError> {
        kubectl(&format!("-n {} {args}", self.name), Some(input)).await
    }

    /// Applies manifests that do not name a namespace.
    pub async fn apply(&self, yaml: &str) {
        expect_success(self.kubectl_with_input("apply -f -", yaml).await);
    }

    /// Creates or updates a Secret. `data` has the fields as text.
    pub async fn apply_secret(&self, name: &str, data: Value) {
        let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": data});
        self.apply(&secret.to_string()).await;
    }

    /// Runs a command in a pod.
    pub async fn exec(&self, pod: &str, command: &[&str]) -> Result<String, CommandError> {
        run(
            "kubectl",
            &[&["-n", &self.name, "exec", pod, "--"], command].concat(),
            None,
        )
        .await
    }

    /// Evicts a pod like `kubectl drain` does. The client of the kube crate would retry for minutes if the disruption
    /// budget forbids it, because the API server then answers "too many requests".
    pub async fn evict(&self, pod: &str) -> Result<String, CommandError> {
        let path = format!("/api/v1/namespaces/{}/pods/{pod}/eviction", self.name);
        let eviction = json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}});
        kubectl(&format!("create --raw {path} -f -"), Some(&eviction.to_string())).await
    }
}

/// Returns the part of a test's name that fits into a label.
fn label(test: &str) -> String {
    let name: String = test.replace("::", ".").chars().take(LABEL_LENGTH_MAX).collect();
    name.trim_end_matches(['.', '_', '-']).to_owned()
}

/// Returns a name that is unique among parallel tests and among consecutive runs on the same cluster.
fn unused_name() -> String {
    static NEXT: AtomicU32 = AtomicU32::new(1);
    let since_epoch = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    let millis = since_epoch.map_or(0, |duration| duration.as_millis()) % 100_000_000;
    format!("test-{millis}-{}", NEXT.fetch_add(1, Ordering::Relaxed))
}

/// A failed test first prints the state of its namespace. With TAFFRAIL_KEEP set, the namespace is not deleted then.
impl Drop for Namespace {
    fn drop(&mut self) {
        if std::thread::panicking() {
            diagnostics::print(&self.name);
            if std::env::var_os("TAFFRAIL_KEEP").is_some() {
                return eprintln!("namespace {} is kept", self.name);
            }
        }
        let mut kubectl = Command::new("kubectl");
        kubectl
            .args(["delete", "namespace", &self.name, "--wait=false"])
            .stdout(Stdio::null());
        if let Err(error) = kubectl.status() {
            eprintln!("cannot delete namespace {}: {error}", self.name);
        }
    }
}
