//! An EtcdCluster of a test.

use k8s_openapi::api::core::v1::{Pod, Secret};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::api::{ListParams, Patch, PatchParams, PostParams};
use kube::{Api, ResourceExt};
use serde_json::{Value, json};
use taffrail_crds::{CLUSTER, EtcdCluster, EtcdClusterStatus, EtcdMember};

use crate::command::{CommandError, expect_success};
use crate::{Namespace, images, wait};

/// Name of every EtcdCluster that [`Cluster::create`] creates.
const NAME: &str = "safe";

/// The program that members run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Image {
    Taffrail,
    Stock,
}

impl Image {
    pub fn name(self) -> String {
        match self {
            Self::Taffrail => images::member(),
            Self::Stock => images::stock_etcd(),
        }
    }
}

pub struct Cluster {
    pub namespace: Namespace,
    pub name: String,
    pub image: Image,
}

impl Cluster {
    /// Creates an EtcdCluster. `spec` is merged into defaults that give it three members with TLS everywhere.
    pub async fn create(namespace: Namespace, image: Image, spec: Value) -> Self {
        let mut merged = json!({
            "image": image.name(),
            "storage": {"size": "1Gi"},
            "podTemplate": {"terminationGracePeriodSeconds": 10},
        });
        merge(&mut merged, spec);
        let object = json!({"apiVersion": "etcd.taffrail.dev/v1alpha1", "kind": "EtcdCluster",
                            "metadata": {"name": NAME}, "spec": merged});
        let object = serde_json::from_value(object).expect("the object is an EtcdCluster");
        let api: Api<EtcdCluster> = namespace.api();
        api.create(&PostParams::default(), &object)
            .await
            .expect("the spec is valid");
        let name = NAME.to_owned();
        Self { namespace, name, image }
    }

    /// Creates an EtcdCluster and waits until it is running.
    pub async fn start(namespace: Namespace, image: Image, spec: Value) -> Self {
        let cluster = Self::create(namespace, image, spec).await;
        cluster.wait_until_settled().await;
        cluster
    }

    pub async fn get(&self) -> EtcdCluster {
        let api: Api<EtcdCluster> = self.namespace.api();
        wait::until("the API server answers", async || api.get(&self.name).await.ok()).await
    }

    pub async fn status(&self) -> EtcdClusterStatus {
        self.get().await.status.unwrap_or_default()
    }

    /// Applies a merge patch to the spec.
    pub async fn update(&self, spec: Value) {
        self.patch(json!({"spec": spec})).await;
    }

    pub async fn annotate(&self, annotations: Value) {
        self.patch(json!({"metadata": {"annotations": annotations}})).await;
    }

    async fn patch(&self, patch: Value) {
        let api: Api<EtcdCluster> = self.namespace.api();
        let patched = api
            .patch(&self.name, &PatchParams::default(), &Patch::Merge(patch))
            .await;
        patched.expect("the patch is valid");
    }

    /// Waits until every member is ready and has the desired spec, and the operator has nothing left to do.
    pub async fn wait_until_settled(&self) -> EtcdClusterStatus {
        self.wait_until_object("it has reached its desired state", |cluster, status| {
            let desired = cluster.spec.replicas;
            let counts = [status.replicas, status.ready_replicas, status.updated_replicas];
            // A hibernated cluster keeps its members.
            let is_complete = desired == 0 || counts.iter().all(|count| *count == desired);
            is_complete
                && status.observed_generation == cluster.metadata.generation
                && status.phase.as_deref() == Some(if desired == 0 { "Hibernated" } else { "Running" })
                && has_condition(status, "Progressing", "False")
        })
        .await
    }

    /// Waits until the status meets a condition, and returns it.
    pub async fn wait_until(&self, what: &str, is_met: impl Fn(&EtcdClusterStatus) -> bool) -> EtcdClusterStatus {
        self.wait_until_object(what, |_, status| is_met(status)).await
    }

    async fn wait_until_object(
        &self,
        what: &str,
        is_met: impl Fn(&EtcdCluster, &EtcdClusterStatus) -> bool,
    ) -> EtcdClusterStatus {
        let mut last = EtcdClusterStatus::default();
        let poll = async || {
            let cluster = self.get().await;
            last = cluster.status.clone().unwrap_or_default();
            is_met(&cluster, &last).then(|| last.clone())
        };
        let status = wait::try_until(wait::TIMEOUT, poll).await;
        status.unwrap_or_else(|| panic!("timed out while waiting until {what}; last status: {:#}", json!(last)))
    }

    /// Waits until a condition has this status, and returns it.
    pub async fn wait_for_condition(&self, kind: &str, value: &str) -> Condition {
        let what = format!("{kind} is {value}");
        let status = self
            .wait_until(&what, |status| has_condition(status, kind, value))
            .await;
        let condition = status.conditions.into_iter().find(|one| one.type_ == kind);
        condition.expect("the status has the condition")
    }

    pub async fn members(&self) -> Vec<EtcdMember> {
        let api: Api<EtcdMember> = self.namespace.api();
        let members = api.list(&ListParams::default()).await;
        let mut members = members.map(|list| list.items).unwrap_or_default();
        members.sort_by_key(|one| one.spec.serial);
        members
    }

    pub async fn member_names(&self) -> Vec<String> {
        self.members().await.iter().map(ResourceExt::name_any).collect()
    }

    /// Waits until another member has replaced this one, and the cluster has settled.
    pub async fn wait_until_replaced(&self, member: &str) {
        wait::until(&format!("{member} is replaced"), async || {
            let names = self.member_names().await;
            (!names.is_empty() && names.iter().all(|name| name != member)).then_some(())
        })
        .await;
        self.wait_until_settled().await;
    }

    pub async fn leader(&self) -> String {
        let status = self
            .wait_until("there is a leader", |status| status.leader.is_some())
            .await;
        status.leader.expect("the status has a leader")
    }

    pub async fn follower(&self) -> String {
        let leader = self.leader().await;
        let mut names = self.member_names().await.into_iter();
        names.find(|name| *name != leader).expect("there are several members")
    }

    /// Returns etcd's ID of a member in hexadecimal digits.
    pub async fn member_id(&self, member: &str) -> String {
        let status = self.status().await;
        let summary = status.members.into_iter().find(|one| one.name == member);
        summary.and_then(|one| one.id).expect("the member has an ID")
    }

    pub async fn pod(&self, member: &str) -> Option<Pod> {
        self.namespace.api::<Pod>().get_opt(member).await.ok()?
    }

    pub async fn pod_uid(&self, member: &str) -> Option<String> {
        self.pod(member).await?.uid()
    }

    /// Returns the client address of a member's pod.
    pub async fn address(&self, member: &str) -> String {
        self.namespace.kubernetes.require_pod_network().await;
        let ip = self.pod(member).await.and_then(|pod| pod.status?.pod_ip);
        format!("{}:2379", ip.expect("the pod has an address"))
    }

    /// Returns the nodes on which members run, with the names of the members, sorted by node.
    pub async fn nodes(&self) -> Vec<(String, String)> {
        let mut nodes = Vec::new();
        for name in self.member_names().await {
            let pod = self.pod(&name).await;
            nodes.extend(pod.and_then(|pod| pod.spec?.node_name).map(|node| (node, name)));
        }
        nodes.sort();
        nodes
    }

    /// Deletes a member's pod, and waits until the cluster has settled with a new one.
    pub async fn replace_pod(&self, member: &str, options: &str) {
        let before = self.pod_uid(member).await;
        self.namespace.kubectl(&format!("delete pod {member} {options}")).await;
        wait::until("there is a new pod", async || {
            (self.pod(member).await?.uid() != before).then_some(())
        })
        .await;
        self.wait_until_settled().await;
    }

    /// Returns names and UIDs of the members' pods, sorted by name.
    pub async fn pod_uids(&self) -> Vec<(String, String)> {
        let params = ListParams::default().labels(&format!("{CLUSTER}={}", self.name));
        let pods = self.namespace.api::<Pod>().list(&params).await;
        let pods = pods.map(|list| list.items).unwrap_or_default();
        let mut uids: Vec<_> = pods
            .iter()
            .map(|pod| (pod.name_any(), pod.uid().unwrap_or_default()))
            .collect();
        uids.sort();
        uids
    }

    /// Runs etcdctl in a pod with the certificate of the client Secret. Panics if it fails.
    pub async fn etcdctl(&self, args: &str) -> String {
        expect_success(self.try_etcdctl(args).await)
    }

    pub async fn try_etcdctl(&self, args: &str) -> Result<String, CommandError> {
        self.etcdctl_with_secret(&format!("{}-client", self.name), args).await
    }

    /// The first call for a Secret creates the pod. `args` are separated by white space.
    pub async fn etcdctl_with_secret(&self, secret: &str, args: &str) -> Result<String, CommandError> {
        let pod = format!("as-{secret}");
        self.create_client_pod(&pod, secret).await;
        let endpoint = format!("--endpoints=https://{}-client:2379", self.name);
        let tls = ["--cacert=/tls/ca.crt", "--cert=/tls/tls.crt", "--key=/tls/tls.key"];
        let mut command = vec!["etcdctl", &endpoint, "--command-timeout=20s"];
        command.extend(tls.into_iter().chain(args.split_whitespace()));
        self.namespace.exec(&pod, &command).await
    }

    async fn create_client_pod(&self, name: &str, secret: &str) {
        let pods: Api<Pod> = self.namespace.api();
        if pods.get_opt(name).await.ok().flatten().is_none() {
            let mut pod = client_pod(name);
            pod["spec"]["containers"][0]["volumeMounts"] = json!([{"name": "tls", "mountPath": "/tls"}]);
            pod["spec"]["volumes"] = json!([{"name": "tls", "secret": {"secretName": secret}}]);
            self.namespace.apply(&pod.to_string()).await;
        }
        wait::until(&format!("{name} is running"), async || {
            let phase = pods.get_opt(name).await.ok()??.status?.phase;
            (phase.as_deref() == Some("Running")).then_some(())
        })
        .await;
    }

    pub async fn secret(&self, name: &str) -> Option<Secret> {
        self.namespace.api::<Secret>().get_opt(name).await.ok()?
    }

    pub async fn secret_field(&self, secret: &str, field: &str) -> Option<Vec<u8>> {
        self.secret(secret).await?.data?.remove(field).map(|text| text.0)
    }

    /// Starts the rotation of a CA, `client` or `peer`, and waits until only the new one is left.
    pub async fn rotate_ca(&self, kind: &str) {
        let secret = format!("{}-{kind}", self.name);
        let before = self.secret_field(&secret, "ca.crt").await.expect("the Secret exists");
        self.update(json!({"tls": {kind: {"caRotation": "1"}}})).await;
        wait::until(&format!("{secret} has only the new CA"), async || {
            let pem = self.secret_field(&secret, "ca.crt").await?;
            let count = String::from_utf8_lossy(&pem).matches("BEGIN CERTIFICATE").count();
            (count == 1 && pem != before).then_some(())
        })
        .await;
        self.wait_until("the rotation is finished", |status| {
            status.certificates.iter().all(|one| one.rotation.is_none())
        })
        .await;
        self.wait_until_settled().await;
    }
}

pub fn has_condition(status: &EtcdClusterStatus, kind: &str, value: &str) -> bool {
    status
        .conditions
        .iter()
        .any(|one| one.type_ == kind && one.status == value)
}

/// Whether a pod has the condition Ready.
pub fn is_ready(pod: &Pod) -> bool {
    let conditions = pod.status.as_ref().and_then(|status| status.conditions.as_ref());
    conditions.is_some_and(|all| all.iter().any(|one| one.type_ == "Ready" && one.status == "True"))
}

/// Returns a pod with etcdctl and a shell that does nothing.
pub fn client_pod(name: &str) -> Value {
    let container = json!({
        "name": "client", "image": images::client(), "command": ["sleep", "3600"],
        "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
    });
    let user = json!({"runAsNonRoot": true, "runAsUser": 1000, "fsGroup": 1000,
                      "seccompProfile": {"type": "RuntimeDefault"}});
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": {
        "containers": [container], "securityContext": user, "terminationGracePeriodSeconds": 0,
        "automountServiceAccountToken": false,
    }})
}

/// Merges like a JSON merge patch (RFC 7396), but keeps null.
fn merge(into: &mut Value, from: Value) {
    match (into, from) {
        (Value::Object(into), Value::Object(from)) => {
            for (key, value) in from {
                merge(into.entry(key).or_insert(Value::Null), value);
            }
        }
        (into, from) => *into = from,
    }
}
