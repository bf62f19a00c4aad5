//! Builds the Deployment that records the changes between the backups of a schedule. Pure.

use std::collections::BTreeMap;

use k8s_openapi::api::apps::v1::{Deployment, DeploymentSpec, DeploymentStrategy};
use k8s_openapi::api::core::v1::{Container, Pod, PodSpec, PodTemplateSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::api::ObjectMeta;
use kube::{Resource, ResourceExt};
use taffrail_crds::{APP, ChangeRecording, Encryption, EtcdBackupSchedule, MANAGED_BY, MANAGER, WORK, WORK_OF};

use super::backup::{schedule_folder, take_request};
use super::pod;
use super::source::BackupSource;
use crate::kube::objects::hashed;
use crate::kube::pod_spec::{mount, port, scratch};
use crate::names::{CLIENT_PORT, METRICS_PORT, ObjectNames};
use crate::problem::Problem;
use crate::state::context::OperatorSettings;
use taffrail_worker::request::{MemberAddress, Origin, Request, StoreChanges, Take};

/// The value of the label [`WORK`].
const RECORD: &str = "record";
/// The files of the recorder.
const FOLDER: &str = "/changes";
pub fn recorder_name(schedule: &EtcdBackupSchedule) -> String {
    format!("{}-changes", schedule.name_any())
}

/// Returns the recorder among the pods of a schedule.
pub fn newest_recorder(pods: &[Pod]) -> Option<&Pod> {
    let is_recorder = |pod: &&Pod| {
        pod.labels().get(WORK).is_some_and(|work| work == RECORD) && !crate::kube::pods::is_terminating(pod)
    };
    pods.iter()
        .filter(is_recorder)
        .max_by_key(|pod| pod.creation_timestamp())
}

pub struct Recorder<'a> {
    pub schedule: &'a EtcdBackupSchedule,
    pub recording: &'a ChangeRecording,
    pub cluster: &'a BackupSource,
    pub settings: &'a OperatorSettings,
}

impl Recorder<'_> {
    pub fn deployment(&self) -> Result<Deployment, Problem> {
        let template = &self.schedule.spec.template.pod;
        let labels = [
            (MANAGED_BY, MANAGER),
            (APP, "etcd-backup"),
            (WORK_OF, &self.schedule.uid().unwrap_or_default()),
            (WORK, RECORD),
        ];
        let labels: BTreeMap<_, _> = labels.map(|(key, value)| (key.into(), value.into())).into();
        let mut pod_labels = template.labels.clone();
        pod_labels.extend(labels.clone());
        let spec = DeploymentSpec {
            replicas: Some(1),
            selector: LabelSelector {
                match_labels: Some(labels.clone()),
                ..LabelSelector::default()
            },
            strategy: Some(DeploymentStrategy {
                type_: Some("Recreate".into()),
                ..DeploymentStrategy::default()
            }),
            template: PodTemplateSpec {
                metadata: Some(ObjectMeta {
                    labels: Some(pod_labels),
                    annotations: Some(template.annotations.clone()),
                    ..ObjectMeta::default()
                }),
                spec: Some(self.settings.on_platform(self.pod()?)),
            },
            ..DeploymentSpec::default()
        };
        Ok(hashed(&Deployment {
            metadata: ObjectMeta {
                name: Some(recorder_name(self.schedule)),
                namespace: self.schedule.namespace(),
                labels: Some(labels),
                owner_references: Some(self.schedule.controller_owner_ref(&()).into_iter().collect()),
                ..ObjectMeta::default()
            },
            spec,
            status: None,
        }))
    }

    /// They depend on the spec alone, so that the recorder keeps running while members fail.
    fn members(&self) -> Vec<MemberAddress> {
        match self.cluster {
            BackupSource::External(external) => external
                .spec
                .endpoints
                .iter()
                .map(|url| MemberAddress::of_url(url))
                .collect(),
            BackupSource::Managed(cluster) => {
                let names = ObjectNames::of(cluster, &self.settings.cluster_domain);
                let host = names.service_host(&names.client_service());
                let scheme = if self.cluster.client_secret().is_some() {
                    "https"
                } else {
                    "http"
                };
                vec![MemberAddress {
                    name: cluster.name_any(),
                    url: format!("{scheme}://{host}:{CLIENT_PORT}"),
                    server_name: host,
                }]
            }
        }
    }

    fn base(&self, members: Vec<MemberAddress>) -> Take {
        let (template, (namespace, name)) = (&self.schedule.spec.template, crate::names::key_of(self.schedule));
        let folder = schedule_folder(&namespace, &template.cluster_ref.name, &name);
        let origin = Origin {
            schedule: Some(format!("{namespace}/{name}")),
            namespace,
            cluster: template.cluster_ref.name.clone(),
            cluster_uid: self.cluster.owner().unwrap_or_default(),
            ..Origin::default()
        };
        take_request(template, members, folder, origin)
    }

    fn pod(&self) -> Result<PodSpec, Problem> {
        let template = &self.schedule.spec.template;
        let identity = template.encryption.as_ref().and_then(Encryption::identity_secret);
        let (mut volumes, mut mounts) = self.cluster.volumes(&template.target, identity);
        volumes.push(scratch("changes", template.pod.scratch_size.as_deref()));
        mounts.push(mount("changes", FOLDER, false));
        let image = self.settings.operator_image()?;
        let members = self.members();
        let request = Request::StoreChanges(Box::new(StoreChanges {
            target: template.target.clone(),
            compression: template.compression,
            recipients: template.encryption.clone().unwrap_or_default().recipients,
            identity: identity.is_some(),
            key: self
                .cluster
                .changes_folder(&self.schedule.name_any())
                .ok_or_else(not_started)?,
            folder: FOLDER.into(),
            cluster: members.first().cloned().ok_or_else(not_started)?,
            cluster_id: self.cluster.cluster_id().ok_or_else(not_started)?.into(),
            base: self.cluster.external().map(|_| self.base(members)),
            interval: self.recording.interval.clone(),
            status_port: u16::try_from(METRICS_PORT).unwrap_or_default(),
            stall_seconds: pod::STALL_SECONDS,
        }));
        let container = Container {
            ports: Some(vec![port("metrics", METRICS_PORT)]),
            readiness_probe: Some(pod::status_probe()),
            ..pod::tool(RECORD, image, &request, &template.pod, mounts)
        };
        let pull_secrets = &self.cluster.pull_secrets();
        Ok(PodSpec {
            restart_policy: Some("Always".into()),
            ..pod::spec(&template.pod, pull_secrets, vec![container], volumes)
        })
    }
}

fn not_started() -> Problem {
    Problem::new("ClusterNotStarted", "waiting for the cluster to start: see its status")
}
