//! What the pods of backups need to know about the etcd that they read, whoever manages it.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{LocalObjectReference, Volume, VolumeMount};
use kube::ResourceExt;
use kube::api::Api;
use taffrail_crds::{BackupTarget, EtcdCluster, ExternalEtcd, SourceRef};

use super::backup::{TIME_FORMAT, schedule_folder};
use super::needs::{self, Need};
use super::pod;
use crate::names::ObjectNames;
use crate::state::context::Context;

#[derive(Clone)]
pub enum BackupSource {
    Managed(Box<EtcdCluster>),
    External(Box<ExternalEtcd>),
}

impl BackupSource {
    /// Reads the object, and applies the operator's defaults to it.
    pub async fn read(context: &Context, namespace: &str, source: &SourceRef) -> Result<Option<Self>, kube::Error> {
        let client = context.client.clone();
        if !source.is_external() {
            let cluster = Api::namespaced(client, namespace).get_opt(&source.name).await?;
            return Ok(cluster.map(|cluster| Self::Managed(context.settings.with_defaults(cluster).into())));
        }
        let external = Api::<ExternalEtcd>::namespaced(client, namespace)
            .get_opt(&source.name)
            .await?;
        Ok(external.map(|mut external| {
            if external.spec.image_pull_secrets.is_empty() {
                external
                    .spec
                    .image_pull_secrets
                    .clone_from(&context.settings.member_defaults.image_pull_secrets);
            }
            Self::External(external.into())
        }))
    }

    pub fn managed(&self) -> Option<&EtcdCluster> {
        match self {
            Self::Managed(cluster) => Some(cluster),
            Self::External(_) => None,
        }
    }

    pub fn external(&self) -> Option<&ExternalEtcd> {
        match self {
            Self::Managed(_) => None,
            Self::External(external) => Some(external),
        }
    }

    /// Returns whether it is an ExternalEtcd that another operator backs up, or that none has claimed yet.
    pub fn is_foreign(&self, context: &Context) -> bool {
        let (Some(external), Some(own)) = (self.external(), &context.settings.namespace) else {
            return false;
        };
        let operator = external.status.as_ref().and_then(|status| status.operator.as_ref());
        operator.is_none_or(|operator| operator.namespace != *own)
    }

    pub fn is_hibernated(&self) -> bool {
        self.managed().is_some_and(|cluster| cluster.spec.replicas == 0)
    }

    pub fn cluster_id(&self) -> Option<&str> {
        match self {
            Self::Managed(cluster) => cluster.status.as_ref()?.cluster_id.as_deref(),
            Self::External(external) => external.status.as_ref()?.cluster_id.as_deref(),
        }
    }

    /// Retention only deletes backups with the same owner. The UID of an ExternalEtcd is not enough, because a rehearsed
    /// recovery copies it together with the etcd that stores it.
    pub fn owner(&self) -> Option<String> {
        match self {
            Self::Managed(cluster) => cluster.uid(),
            Self::External(external) => Some(format!("{}/{}", external.uid()?, self.cluster_id()?)),
        }
    }

    /// Returns the folder for the changes that a schedule records, or None before the cluster has started. After a restore
    /// or a quorum recovery, the cluster uses revisions again for other changes. So these go to another folder. For an
    /// external etcd only the recorder notices that, so it completes the name.
    pub fn changes_folder(&self, schedule: &str) -> Option<String> {
        let names = self.names();
        let folder = schedule_folder(&names.namespace, &names.cluster, schedule);
        let recovered: Option<Timestamp> = self
            .managed()
            .and_then(|cluster| cluster.status.as_ref()?.recovery.as_ref()?.started.parse().ok());
        let recovered = recovered.map_or_else(String::new, |time| format!("-{}", time.strftime(TIME_FORMAT)));
        Some(format!("{folder}/changes/{}{recovered}", self.cluster_id()?))
    }

    /// Names of objects, but not of hosts.
    fn names(&self) -> ObjectNames {
        let (namespace, cluster) = match self {
            Self::Managed(cluster) => crate::names::key_of(&**cluster),
            Self::External(external) => crate::names::key_of(&**external),
        };
        ObjectNames {
            cluster,
            namespace,
            domain: String::new(),
        }
    }

    /// Name of the Secret with the CA and the client certificate.
    pub fn client_secret(&self) -> Option<String> {
        match self {
            Self::Managed(cluster) => needs::client(cluster, &self.names()),
            Self::External(external) => Some(external.spec.client_secret_ref.as_ref()?.name.clone()),
        }
    }

    /// Name of the Secret with root's password.
    pub fn root_secret(&self) -> Option<String> {
        match self {
            Self::Managed(cluster) => needs::root(cluster, &self.names()),
            Self::External(external) => Some(external.spec.root_secret_ref.as_ref()?.name.clone()),
        }
    }

    pub fn needs(&self) -> Vec<Need> {
        match self {
            Self::Managed(cluster) => needs::of_client(cluster, &self.names()),
            Self::External(external) => needs::of_external(external),
        }
    }

    /// Returns the volumes and mounts of a container that reads this etcd and writes to the target.
    pub fn volumes(&self, target: &BackupTarget, identity: Option<&str>) -> (Vec<Volume>, Vec<VolumeMount>) {
        let (client, root) = (self.client_secret(), self.root_secret());
        let (mut volumes, mounts) = pod::volumes(Some(target), identity, client.as_deref(), root.as_deref());
        let client = volumes
            .iter_mut()
            .find(|volume| volume.name == "client" && self.external().is_some());
        if let Some(secret) = client.and_then(|volume| volume.secret.as_mut()) {
            // It may have only a CA.
            secret.optional = Some(true);
        }
        (volumes, mounts)
    }

    pub fn image(&self) -> Option<&str> {
        match self {
            Self::Managed(cluster) => cluster.spec.image.as_deref(),
            Self::External(external) => external.spec.image.as_deref(),
        }
    }

    pub fn pull_secrets(&self) -> Vec<LocalObjectReference> {
        match self {
            Self::Managed(cluster) => cluster.spec.pod_template.image_pull_secrets.clone(),
            Self::External(external) => external.spec.image_pull_secrets.clone(),
        }
    }
}
