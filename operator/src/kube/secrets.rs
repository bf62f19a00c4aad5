//! Secrets that belong to a cluster. Secrets of other owners are never written.
//!
//! They are created with POST and updated with PUT and the resource version that was read. If two operators act at
//! once, one of the requests fails, so a CA is never overwritten. (Server-side apply cannot create without
//! overwriting.)

use std::collections::BTreeMap;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::api::{Api, ObjectMeta};
use kube::{Client, Resource};
use taffrail_crds::{CLUSTER, CLUSTER_UID, EtcdCluster, MANAGED_BY, MANAGER};

use super::objects::post;
use super::owner::{is_left_behind, is_owned_by};
use crate::problem::Problem;

pub type Data = BTreeMap<String, Vec<u8>>;

/// The Secrets of one cluster.
#[derive(Clone)]
pub struct Secrets {
    api: Api<Secret>,
    owner: Option<OwnerReference>,
    labels: BTreeMap<String, String>,
}

/// Result of looking up a Secret of the cluster by name.
pub enum SecretLookup {
    Absent,
    Owned(Box<Secret>),
    /// The name is taken by a Secret of another owner.
    Foreign(Problem),
}

impl SecretLookup {
    /// Returns the contents of a Secret that belongs to the cluster.
    pub fn data(&self) -> Option<Data> {
        match self {
            Self::Owned(secret) => Some(data_of(secret)),
            Self::Absent | Self::Foreign(_) => None,
        }
    }
}

impl Secrets {
    pub fn of(client: &Client, cluster: &EtcdCluster) -> Self {
        let meta = &cluster.metadata;
        Self {
            api: Api::namespaced(client.clone(), meta.namespace.as_deref().unwrap_or_default()),
            owner: cluster.controller_owner_ref(&()),
            labels: BTreeMap::from([
                (MANAGED_BY.into(), MANAGER.into()),
                (CLUSTER.into(), meta.name.clone().unwrap_or_default()),
                (CLUSTER_UID.into(), meta.uid.clone().unwrap_or_default()),
            ]),
        }
    }

    /// Returns a writer of Secrets that are deleted with the cluster, or that remain.
    pub fn owning(&self, is_owned: bool) -> Self {
        Self {
            owner: self.owner.clone().filter(|_| is_owned),
            ..self.clone()
        }
    }

    /// Reads any Secret, whoever owns it.
    pub async fn read(&self, name: &str) -> Result<Option<Secret>, kube::Error> {
        self.api.get_opt(name).await
    }

    pub async fn find(&self, name: &str) -> Result<SecretLookup, kube::Error> {
        Ok(match self.read(name).await? {
            None => SecretLookup::Absent,
            Some(secret) if self.is_owned(&secret.metadata) => SecretLookup::Owned(Box::new(secret)),
            Some(_) => SecretLookup::Foreign(name_taken("Secret", name)),
        })
    }

    /// Returns whether the object belongs to this cluster.
    pub fn is_owned(&self, meta: &ObjectMeta) -> bool {
        let cluster = self.labels.get(CLUSTER).map_or("", String::as_str);
        self.has_owner(meta) || is_left_behind(meta, cluster)
    }

    /// Returns whether the object has the owner that a write would set.
    pub fn has_owner(&self, meta: &ObjectMeta) -> bool {
        match &self.owner {
            Some(owner) => is_owned_by(meta, Some(&owner.uid)),
            None => meta.owner_references.as_ref().is_none_or(Vec::is_empty),
        }
    }

    /// Makes the Secret contain exactly `data`. Writes nothing if it already does. Fails with code 409 if it has
    /// changed since it was read.
    pub async fn ensure(&self, name: &str, before: Option<&Secret>, data: Data) -> Result<(), kube::Error> {
        match before {
            Some(before) if data_of(before) == data && self.has_owner(&before.metadata) => Ok(()),
            Some(before) => self.replace(name, before, data).await,
            None => self.create(name, data).await,
        }
    }

    async fn create(&self, name: &str, data: Data) -> Result<(), kube::Error> {
        let secret = Secret {
            metadata: self.metadata(name),
            data: Some(bytes(data)),
            type_: Some("Opaque".into()),
            ..Secret::default()
        };
        self.api.create(&post(), &secret).await.map(drop)
    }

    async fn replace(&self, name: &str, before: &Secret, data: Data) -> Result<(), kube::Error> {
        let mut secret = before.clone();
        secret.data = Some(bytes(data));
        let labels = secret.metadata.labels.get_or_insert_default();
        labels.extend(self.labels.clone());
        secret.metadata.owner_references = self.owner.clone().map(|owner| vec![owner]);
        self.api.replace(name, &post(), &secret).await.map(drop)
    }

    /// Metadata for a new object of this cluster.
    pub fn metadata(&self, name: &str) -> ObjectMeta {
        ObjectMeta {
            name: Some(name.into()),
            labels: Some(self.labels.clone()),
            owner_references: self.owner.clone().map(|owner| vec![owner]),
            ..ObjectMeta::default()
        }
    }
}

/// The problem that an object of another owner already has the name.
pub fn name_taken(kind: &str, name: &str) -> Problem {
    Problem::new(
        "NameTaken",
        format!("{kind} {name} already exists and does not belong to this cluster: rename or delete it"),
    )
}

pub fn data_of(secret: &Secret) -> Data {
    let data = secret.data.clone().unwrap_or_default();
    data.into_iter().map(|(key, value)| (key, value.0)).collect()
}

/// Returns a value as text. None if it is absent, empty or not UTF-8.
pub fn text(secret: &Secret, key: &str) -> Option<String> {
    let value = secret.data.as_ref()?.get(key)?;
    String::from_utf8(value.0.clone()).ok().filter(|text| !text.is_empty())
}

fn bytes(data: Data) -> BTreeMap<String, ByteString> {
    data.into_iter().map(|(key, value)| (key, ByteString(value))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{ApiServer, cluster};

    fn data(value: &str) -> Data {
        Data::from([("k".to_owned(), value.into())])
    }

    #[tokio::test]
    async fn foreign_secret_is_never_overwritten() {
        let api_server = ApiServer::default();
        let secrets = Secrets::of(&api_server.client("ns"), &cluster());
        api_server.put_secret("a-server", &[("k", "theirs")]);
        assert!(matches!(
            secrets.find("a-server").await.unwrap(),
            SecretLookup::Foreign(_)
        ));
        let refused = secrets.ensure("a-server", None, data("ours")).await;
        assert!(matches!(refused, Err(kube::Error::Api(status)) if status.code == 409));
        assert_eq!(api_server.secret("a-server")["k"], "theirs");
    }

    #[tokio::test]
    async fn concurrent_write_is_rejected() {
        let api_server = ApiServer::default();
        let secrets = Secrets::of(&api_server.client("ns"), &cluster());
        secrets.ensure("a-server", None, data("1")).await.unwrap();
        let SecretLookup::Owned(seen) = secrets.find("a-server").await.unwrap() else {
            panic!("ours")
        };
        secrets.ensure("a-server", Some(&seen), data("2")).await.unwrap();
        let refused = secrets.ensure("a-server", Some(&seen), data("3")).await;
        assert!(matches!(refused, Err(kube::Error::Api(status)) if status.code == 409));
        assert_eq!(api_server.secret("a-server")["k"], "2");
    }

    #[tokio::test]
    async fn unchanged_secret_is_not_written() {
        let api_server = ApiServer::default();
        let secrets = Secrets::of(&api_server.client("ns"), &cluster());
        secrets.ensure("a-server", None, data("1")).await.unwrap();
        let SecretLookup::Owned(seen) = secrets.find("a-server").await.unwrap() else {
            panic!("ours")
        };
        let before = api_server.writes();
        secrets.ensure("a-server", Some(&seen), data("1")).await.unwrap();
        assert_eq!(api_server.writes(), before);
    }
}
