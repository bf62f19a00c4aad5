//! Builds the Deployment that records the changes between the backups of a schedule. Pure.
//!
//! One container of its pod writes the changes to files, the other stores them in the target of the backups.

use std::collections::BTreeMap;

use k8s_openapi::api::apps::v1::{Deployment, DeploymentSpec, DeploymentStrategy};
use k8s_openapi::api::core::v1::{
    Container, EnvVar, EnvVarSource, PodSpec, PodTemplateSpec, SecretKeySelector, VolumeMount,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::api::ObjectMeta;
use kube::{Resource, ResourceExt};
use taffrail_crds::{APP, ChangeRecording, EtcdBackupSchedule, EtcdCluster, MANAGED_BY, MANAGER, WORK, WORK_OF};

use crate::context::OperatorSettings;
use crate::controllers::backup::resources::changes_folder;
use crate::controllers::backup::{pods, secret_refs};
use crate::controllers::cluster::resources::{container_security, port};
use crate::names::{CLIENT_PORT, METRICS_PORT, ObjectNames};
use crate::problem::Problem;
use crate::runtime::objects::hashed;
use taffrail_worker::request::{CLIENT, FindChanges, MemberAddress, Request, StoreChanges};

/// The value of the label [`WORK`].
const RECORD: &str = "record";
/// The files of the recorder.
const FOLDER: &str = "/changes";
const STALL_SECONDS: u64 = 60;
const PASSWORD: &str = "ROOT_PASSWORD";

pub fn recorder_name(schedule: &EtcdBackupSchedule) -> String {
    format!("{}-changes", schedule.name_any())
}

/// Returns whether the pod belongs to a recorder, among other pods of the schedule.
pub fn is_recorder(labels: &BTreeMap<String, String>) -> bool {
    labels.get(WORK).is_some_and(|work| work == RECORD)
}

pub struct Recorder<'a> {
    pub schedule: &'a EtcdBackupSchedule,
    pub recording: &'a ChangeRecording,
    pub cluster: &'a EtcdCluster,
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

    fn pod(&self) -> Result<PodSpec, Problem> {
        let template = &self.schedule.spec.template;
        let names = self.names();
        let (client, root) = (
            secret_refs::client(self.cluster, &names),
            secret_refs::root(self.cluster, &names),
        );
        let (mut volumes, mut mounts) = pods::volumes(
            Some(&template.target),
            self.identity(),
            client.as_deref(),
            root.as_deref(),
        );
        volumes.push(pods::scratch("changes", template.pod.scratch_size.as_deref()));
        mounts.push(pods::mount("changes", FOLDER, false));
        let image = self.settings.operator_image.as_deref().ok_or_else(|| {
            let message =
                "the operator needs its own image to store changes, but does not know it: set --operator-image";
            Problem::new("NoOperatorImage", message)
        })?;
        let key = changes_folder(self.cluster, &self.schedule.name_any()).ok_or_else(not_started)?;
        let find = Request::FindChanges(Box::new(FindChanges {
            target: template.target.clone(),
            key: key.clone(),
            file: after_file(),
            stall_seconds: STALL_SECONDS,
        }));
        let record = self.record(client.is_some(), root, &mounts)?;
        let store = self.store(image, key, client.is_some(), mounts.clone());
        let pull_secrets = &self.cluster.spec.pod_template.image_pull_secrets;
        Ok(PodSpec {
            restart_policy: Some("Always".into()),
            init_containers: Some(vec![pods::tool("find", image, &find, &template.pod, mounts)]),
            ..pods::spec(&template.pod, pull_secrets, vec![record, store], volumes)
        })
    }

    fn names(&self) -> ObjectNames {
        ObjectNames::of(self.cluster, &self.settings.cluster_domain)
    }

    fn identity(&self) -> Option<&str> {
        self.schedule.spec.template.encryption.as_ref()?.identity_secret()
    }

    fn cluster_id(&self) -> Result<&str, Problem> {
        let status = self.cluster.status.as_ref();
        status
            .and_then(|status| status.cluster_id.as_deref())
            .ok_or_else(not_started)
    }

    fn url(&self, uses_tls: bool) -> (String, String) {
        let names = self.names();
        let host = names.service_host(&names.client_service());
        let scheme = if uses_tls { "https" } else { "http" };
        (format!("{scheme}://{host}:{CLIENT_PORT}"), host)
    }

    fn record(&self, uses_tls: bool, root: Option<String>, mounts: &[VolumeMount]) -> Result<Container, Problem> {
        let own = self.settings.member_image(self.cluster.spec.image.as_deref())?;
        let mut args = vec![
            "changes".into(),
            "record".into(),
            format!("--dir={FOLDER}"),
            format!("--endpoints={}", self.url(uses_tls).0),
            format!("--cluster-id={}", self.cluster_id()?),
            format!("--after-file={}", after_file()),
            format!("--interval={}", self.recording.interval),
        ];
        // Members of the operator's release take the password by itself, and remove a final newline from it.
        let env = root.map(|secret| match &self.cluster.spec.image {
            None => {
                args.push("--user=root".into());
                vec![password("ETCDCTL_PASSWORD", secret)]
            }
            Some(_) => user(secret),
        });
        // A variable, because earlier versions would refuse the flag.
        let all_members = pods::variable("TAFFRAIL_RECORD_CLUSTER", "true");
        let env = Some(env.into_iter().flatten().chain([all_members]).collect());
        if uses_tls {
            let files = [("cacert", "ca.crt"), ("cert", "tls.crt"), ("key", "tls.key")];
            args.extend(files.map(|(flag, file)| format!("--{flag}={CLIENT}/{file}")));
        }
        Ok(Container {
            name: RECORD.into(),
            image: Some(self.settings.taffrail_image(&own).into()),
            image_pull_policy: self.cluster.spec.pod_template.image_pull_policy.clone(),
            command: Some(vec![pods::TAFFRAIL.into()]),
            args: Some(args),
            env,
            volume_mounts: Some(
                mounts
                    .iter()
                    .filter(|mount| [FOLDER, CLIENT].contains(&&*mount.mount_path))
                    .cloned()
                    .collect(),
            ),
            resources: self.schedule.spec.template.pod.resources.clone(),
            security_context: Some(container_security()),
            termination_message_policy: Some("FallbackToLogsOnError".into()),
            ..Container::default()
        })
    }

    fn store(&self, image: &str, key: String, uses_tls: bool, mounts: Vec<VolumeMount>) -> Container {
        let template = &self.schedule.spec.template;
        let (url, server_name) = self.url(uses_tls);
        let request = Request::StoreChanges(Box::new(StoreChanges {
            target: template.target.clone(),
            compression: template.compression,
            recipients: template.encryption.clone().unwrap_or_default().recipients,
            identity: self.identity().is_some(),
            key,
            folder: FOLDER.into(),
            cluster: MemberAddress {
                name: self.cluster.name_any(),
                url,
                server_name,
            },
            status_port: u16::try_from(METRICS_PORT).unwrap_or_default(),
            stall_seconds: STALL_SECONDS,
        }));
        Container {
            ports: Some(vec![port("metrics", METRICS_PORT)]),
            readiness_probe: Some(pods::status_probe()),
            ..pods::tool("store", image, &request, &template.pod, mounts)
        }
    }
}

fn not_started() -> Problem {
    Problem::new("ClusterNotStarted", "waiting for the cluster to start")
}

fn after_file() -> String {
    format!("{FOLDER}/stored-revision")
}

/// The password is not in the arguments, which every process on the node can read.
fn password(variable: &str, secret: String) -> EnvVar {
    EnvVar {
        name: variable.into(),
        value: None,
        value_from: Some(EnvVarSource {
            secret_key_ref: Some(SecretKeySelector {
                name: secret,
                key: "password".into(),
                optional: None,
            }),
            ..EnvVarSource::default()
        }),
    }
}

fn user(secret: String) -> Vec<EnvVar> {
    vec![
        password(PASSWORD, secret),
        pods::variable("ETCDCTL_USER", &format!("root:$({PASSWORD})")),
    ]
}
