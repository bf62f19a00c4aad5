//! An operator that helm installs.

use std::collections::BTreeMap;
use std::path::Path;

use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::ListParams;
use kube::{Api, ResourceExt};
use taffrail_e2e_kubernetes::{Helm, Kubernetes, Namespace, OPERATOR_NAMESPACE, images};

pub const DEPLOYMENT: &str = "keeper-etcd-operator";
pub const CRD: &str = "etcdclusters.etcd.taffrail.dev";

/// The release `keeper` in a namespace of its own.
pub struct Release {
    pub kubernetes: Kubernetes,
    pub helm: Helm,
    pub namespace: Namespace,
}

impl Release {
    /// Deletes operators and CRDs of other tests. Nothing is installed yet.
    pub async fn new() -> Self {
        let kubernetes = Kubernetes::from_env().await;
        let operator = format!("-n {OPERATOR_NAMESPACE} deployment taffrail-operator");
        kubernetes
            .kubectl(&format!("delete --ignore-not-found {operator}"))
            .await;
        for kind in taffrail_crds::KINDS {
            let name = (kind.definition)().name_any();
            kubernetes
                .kubectl(&format!("delete --ignore-not-found crd {name}"))
                .await;
        }
        let namespace = kubernetes.namespace().await;
        let helm = Helm::new();
        Self {
            kubernetes,
            helm,
            namespace,
        }
    }

    /// Runs `helm install` or `helm upgrade` with the image under test, and waits for the Deployment.
    pub async fn deploy(&self, command: &str, chart: &Path, values: &[&str]) {
        let values: String = values.iter().map(|value| format!(" --set {value}")).collect();
        self.run(&format!(
            "{command} keeper {} --set registry={}{values}",
            chart.display(),
            images::registry()
        ))
        .await;
        self.wait_until_ready().await;
    }

    /// Runs helm in the namespace of the release.
    pub async fn run(&self, args: &str) {
        self.helm
            .run(&format!("{args} --namespace {}", self.namespace.name()))
            .await;
    }

    pub async fn wait_until_ready(&self) {
        self.namespace
            .kubectl(&format!("rollout status deployment/{DEPLOYMENT} --timeout=180s"))
            .await;
    }

    /// Returns the replicas and the arguments of the operator.
    pub async fn deployment(&self) -> (i32, Vec<String>) {
        let deployment = self
            .namespace
            .api::<Deployment>()
            .get(DEPLOYMENT)
            .await
            .expect("the Deployment exists");
        let spec = deployment.spec;
        let args = spec.template.spec.expect("a template has a spec").containers[0]
            .args
            .clone();
        (spec.replicas.unwrap_or_default(), args.unwrap_or_default())
    }

    /// Whether `kubectl get etcd` has the column that the older chart lacks.
    pub async fn has_leader_column(&self) -> bool {
        let crds: Api<CustomResourceDefinition> = Api::all(self.kubernetes.client.clone());
        let crd = crds.get(CRD).await.expect("the CRD exists");
        let mut columns = crd.spec.versions[0].additional_printer_columns.iter().flatten();
        columns.any(|one| one.name == "Leader")
    }

    /// Returns the size of the largest Secret in which helm stores the release.
    pub async fn secret_bytes(&self) -> usize {
        let params = ListParams::default().labels("owner=helm");
        let secrets = self
            .namespace
            .api::<Secret>()
            .list(&params)
            .await
            .expect("Secrets can be listed");
        let fields = secrets
            .iter()
            .flat_map(|secret| secret.data.iter().flat_map(BTreeMap::values));
        fields.map(|data| data.0.len()).max().unwrap_or_default()
    }
}
