//! Tries specs at a real API server without keeping the objects.

use kube::api::{ApiResource, DynamicObject, Patch, PatchParams, PostParams};
use kube::core::GroupVersionKind;
use kube::core::response::StatusCause;
use kube::{Api, ResourceExt};
use serde_json::{Value, json};
use taffrail_crds::KINDS;
use taffrail_e2e_kubernetes::{Kubernetes, Namespace, wait};

use crate::specs::Row;

pub const CRDS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../crds");

/// A reason why the API server has rejected an object.
#[derive(Debug, Clone)]
pub struct Refusal {
    pub field: String,
    pub message: String,
}

impl Refusal {
    /// Whether the message contains this text. A number at its end must be complete: 25 does not match 253.
    pub fn says(&self, text: &str) -> bool {
        let rest = self.message.split_once(text).map(|(_, rest)| rest);
        rest.is_some_and(|rest| !rest.starts_with(|letter: char| letter.is_ascii_digit()))
    }
}

pub struct ApiServer {
    namespace: Namespace,
}

impl ApiServer {
    /// Replaces older versions of the CRDs, and waits until all kinds are served.
    pub async fn with_crds() -> Self {
        let kubernetes = Kubernetes::from_env().await;
        kubernetes
            .kubectl(&format!("apply --server-side --force-conflicts -f {CRDS}"))
            .await;
        let server = Self {
            namespace: kubernetes.namespace().await,
        };
        for kind in KINDS {
            let list = async || server.api(kind.name).list(&Default::default()).await.ok();
            wait::until("every kind can be listed", list).await;
        }
        server
    }

    fn api(&self, kind: &str) -> Api<DynamicObject> {
        let resource = ApiResource::from_gvk(&GroupVersionKind::gvk("etcd.taffrail.dev", "v1alpha1", kind));
        let client = self.namespace.kubernetes.client.clone();
        Api::namespaced_with(client, self.namespace.name(), &resource)
    }

    /// Returns why a new object is rejected, or nothing if it is accepted.
    pub async fn refusals(&self, object: Value) -> Vec<Refusal> {
        let params = PostParams {
            dry_run: true,
            ..PostParams::default()
        };
        let api = self.api(object["kind"].as_str().unwrap_or_default());
        refusals(api.create(&params, &parse(object)).await)
    }

    /// Returns why the spec of a row, or its patch, is rejected. An object that is patched exists for a moment.
    pub async fn refusals_of_row(&self, row: &Row) -> Vec<Refusal> {
        let Some(patch) = row.patch else {
            return self.refusals(object(row.kind, "created", row.spec)).await;
        };
        let api = self.api(row.kind);
        let object = parse(object(row.kind, "patched", row.spec));
        let created = api.create(&PostParams::default(), &object).await;
        let name = created
            .unwrap_or_else(|error| panic!("{}: {error}", row.spec))
            .name_any();
        let params = PatchParams {
            dry_run: true,
            ..PatchParams::default()
        };
        let patch = Patch::Merge(json!({"spec": spec(patch)}));
        let refusals = refusals(api.patch(&name, &params, &patch).await);
        api.delete(&name, &Default::default())
            .await
            .expect("the object can be deleted");
        refusals
    }
}

fn refusals(result: kube::Result<DynamicObject>) -> Vec<Refusal> {
    let status = match result {
        Ok(_) => return Vec::new(),
        Err(kube::Error::Api(status)) => status,
        Err(error) => panic!("the API server does not answer: {error}"),
    };
    let causes = status.details.map(|details| details.causes).unwrap_or_default();
    assert!(!causes.is_empty(), "rejected without a cause: {}", status.message);
    let refusal = |cause: StatusCause| Refusal {
        field: cause.field,
        // Kubernetes 1.29 words this rule differently.
        message: cause.message.replace("may not be longer than", "may not be more than"),
    };
    causes.into_iter().map(refusal).collect()
}

fn parse(object: Value) -> DynamicObject {
    serde_json::from_value(object).expect("the value is an object")
}

/// Returns an object with this spec, and with required fields that the spec does not mention.
pub fn object(kind: &str, name: &str, yaml: &str) -> Value {
    let backup = json!({"clusterRef": {"name": "a"}, "target": {"volume": {"claimName": "shelf"}}});
    let mut merged = match kind {
        "EtcdBackup" => backup,
        "EtcdDefragmentation" | "EtcdRole" => json!({"clusterRef": {"name": "a"}}),
        "EtcdRollback" => {
            json!({"clusterRef": {"name": "a"}, "backupName": "b", "acceptDataLoss": {"clusterUid": "u"}})
        }
        "ExternalEtcd" => json!({"endpoints": ["http://a:2379"]}),
        "EtcdUser" => json!({"clusterRef": {"name": "a"}, "noPassword": true}),
        "EtcdBackupSchedule" => json!({"schedule": "@daily", "template": backup}),
        _ => json!({}),
    };
    let fields = merged.as_object_mut().expect("the spec is a map");
    fields.extend(spec(yaml).as_object().cloned().unwrap_or_default());
    if kind != "EtcdCluster" {
        fields.retain(|_, value| !value.is_null());
    }
    json!({"apiVersion": "etcd.taffrail.dev/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": merged})
}

fn spec(yaml: &str) -> Value {
    let value = serde_yaml_ng::from_str(yaml).unwrap_or_else(|error| panic!("invalid YAML: {yaml}: {error}"));
    expand(value)
}

/// Replaces `@9` by nine letters and `@@9` by nine items.
fn expand(value: Value) -> Value {
    let size = |text: &str, mark: &str| text.strip_prefix(mark).and_then(|digits| digits.parse().ok());
    match value {
        Value::String(text) => size(&text, "@").map_or(Value::String(text), |letters| "a".repeat(letters).into()),
        Value::Array(items) => match items.first().and_then(Value::as_str).and_then(|text| size(text, "@@")) {
            Some(count) => (0..count).map(|number: usize| json!(format!("item{number}"))).collect(),
            None => items.into_iter().map(expand).collect(),
        },
        Value::Object(fields) => match fields.keys().next().and_then(|key| size(key, "@@")) {
            Some(count) => (0..count)
                .map(|number: usize| (format!("key{number}"), json!("x")))
                .collect(),
            None => fields.into_iter().map(|(key, field)| (key, expand(field))).collect(),
        },
        other => other,
    }
}
