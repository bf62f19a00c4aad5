//! The operator's CRDs: their YAML, and waiting until they are installed.

use std::fmt::Debug;
use std::time::Duration;

use kube::Client;
use kube::api::{Api, ListParams, PartialObjectMeta};
use kube::core::NamespaceResourceScope;
use serde::de::DeserializeOwned;
use taffrail_crds::{
    EtcdBackup, EtcdBackupSchedule, EtcdCluster, EtcdDefragmentation, EtcdMember, EtcdRole, EtcdRollback, EtcdUser,
    ExternalEtcd, KINDS, yaml_of,
};

const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Returns the YAML of all CRDs.
pub fn yaml() -> anyhow::Result<String> {
    let texts = KINDS.iter().map(|kind| yaml_of(&(kind.definition)()));
    Ok(texts.collect::<Result<Vec<_>, _>>()?.join("---\n"))
}

/// Returns once every kind can be listed, which means that the CRDs are installed and RBAC allows it.
pub async fn wait(client: &Client, namespaces: &[Option<String>]) {
    for namespace in namespaces {
        listed::<EtcdCluster>(&scoped(client, namespace.as_deref())).await;
        listed::<EtcdMember>(&scoped(client, namespace.as_deref())).await;
        listed::<EtcdBackup>(&scoped(client, namespace.as_deref())).await;
        listed::<EtcdBackupSchedule>(&scoped(client, namespace.as_deref())).await;
        listed::<EtcdDefragmentation>(&scoped(client, namespace.as_deref())).await;
        listed::<EtcdRollback>(&scoped(client, namespace.as_deref())).await;
        listed::<EtcdUser>(&scoped(client, namespace.as_deref())).await;
        listed::<ExternalEtcd>(&scoped(client, namespace.as_deref())).await;
        listed::<EtcdRole>(&scoped(client, namespace.as_deref())).await;
    }
}

async fn listed<K>(api: &Api<PartialObjectMeta<K>>)
where
    K: kube::Resource + Clone + Debug + DeserializeOwned,
{
    let one = ListParams::default().limit(1);
    while let Err(error) = api.list(&one).await {
        tracing::warn!(%error, url = api.resource_url(),
            "cannot list objects, will retry: is the CRD installed, and does RBAC allow it?");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns the API for one namespace or for all.
pub fn scoped<K>(client: &Client, namespace: Option<&str>) -> Api<K>
where
    K: kube::Resource<Scope = NamespaceResourceScope>,
    K::DynamicType: Default,
{
    match namespace {
        Some(namespace) => Api::namespaced(client.clone(), namespace),
        None => Api::all(client.clone()),
    }
}
