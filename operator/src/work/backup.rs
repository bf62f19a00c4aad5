//! Builds the Jobs of an EtcdBackup. Pure: the same spec gives the same Jobs.

use jiff::Timestamp;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{Container, LocalObjectReference, PodSpec, VolumeMount};
use kube::ResourceExt;
use taffrail_crds::{Artifact, DEFAULT_ETCD_VERSION, EtcdBackup, EtcdBackupSpec, SCHEDULE, STORED_AS};

use super::job::{JobKind, JobLimits, job, name, uid8};
use super::needs;
use super::pod::{ETCDUTL, STALL_SECONDS, allocator_settings, container, spec, tool, volumes};
use super::source::BackupSource;
use crate::kube::pod_spec::{mount, scratch, variable};
use crate::names::COMPATIBILITY_VERSION;
use crate::problem::Problem;
use crate::state::context::OperatorSettings;
use taffrail_worker::request::{Check, ExternalSource, Fetch, Lookup, MemberAddress, Origin, Request, Take};

/// Size of one part of an upload. A few parts are in memory at a time.
const PART_BYTES: usize = 8 << 20;
const SCRATCH: &str = "/scratch";
pub const TIME_FORMAT: &str = "%Y%m%dT%H%M%SZ";
const CLIENT_URL: &str = "http://127.0.0.1:2379";
const PEER_URL: &str = "http://localhost:2380";
/// The temporary member is only read from and must never reach its quota, so it gets etcd's suggested maximum.
const QUOTA_BYTES: u64 = 8 << 30;

/// Returns the key in the annotation [`STORED_AS`]. A manifest that was copied under another name is a new backup.
pub fn stored_as(backup: &EtcdBackup) -> Option<&str> {
    let (name, key) = backup.annotations().get(STORED_AS)?.split_once('/')?;
    (name == backup.name_any()).then_some(key)
}

/// Returns when the backup was first requested, which for a recreated EtcdBackup is only known from its key.
pub fn requested_at(backup: &EtcdBackup) -> Option<Timestamp> {
    let in_key = stored_as(backup).and_then(taffrail_worker::catalog::requested_at);
    in_key.or(backup.creation_timestamp().map(|time| time.0))
}

/// Inputs for the Jobs.
#[derive(Clone, Copy)]
pub struct Inputs<'a> {
    pub backup: &'a EtcdBackup,
    pub cluster: Option<&'a BackupSource>,
    /// URL of the schedule's recorder.
    pub recorder: Option<&'a str>,
    pub settings: &'a OperatorSettings,
}

impl Inputs<'_> {
    fn identity(&self) -> Option<&str> {
        self.backup.spec.encryption.as_ref()?.identity_secret()
    }

    fn root(&self) -> Option<String> {
        self.cluster?.root_secret()
    }

    fn pull_secrets(&self) -> Vec<LocalObjectReference> {
        self.cluster.map(BackupSource::pull_secrets).unwrap_or_default()
    }

    fn job(&self, work: JobKind, round: u32, pod: PodSpec) -> Job {
        let limits = JobLimits {
            retries: self.backup.spec.retries,
            deadline_seconds: self.backup.spec.deadline_seconds,
        };
        let uid = self.backup.uid().unwrap_or_default();
        let name = name(&self.backup.name_any(), &uid, work, round);
        job(self.backup, work, round, name, limits, &self.backup.spec.pod, pod)
    }

    /// What must exist before the Job can run.
    pub fn needs(&self, work: JobKind) -> Vec<needs::Need> {
        let mut all = needs::of_target(&self.backup.spec.target, self.identity());
        if work == JobKind::Take && stored_as(self.backup).is_some() {
            return all;
        }
        let of_client = self.cluster.map(BackupSource::needs);
        let root = self.root();
        // A temporary member does not use TLS, so the client certificate is not needed for verification.
        let is_relevant = |need: &needs::Need| match need {
            needs::Need::Secret { name, .. } => work == JobKind::Take || Some(name) == root.as_ref(),
            needs::Need::Claim { .. } => true,
        };
        all.extend(of_client.unwrap_or_default().into_iter().filter(is_relevant));
        all
    }

    /// The Job that takes a snapshot and stores it. `members` are tried in order.
    pub fn take(&self, image: &str, members: Vec<MemberAddress>, round: u32) -> Job {
        let spec_ = &self.backup.spec;
        let external = self
            .cluster
            .filter(|source| source.external().is_some())
            .map(|source| ExternalSource {
                cluster_id: source.cluster_id().unwrap_or_default().into(),
                recorder: self.recorder.map(String::from),
            });
        let request = Request::Take(Box::new(Take {
            changes: schedule(self.backup).and_then(|schedule| self.cluster?.changes_folder(schedule)),
            external,
            ..take_request(spec_, members, key(self.backup), origin(self.backup, self.cluster))
        }));
        let (all, mounts) = self
            .cluster
            .map(|source| source.volumes(&spec_.target, self.identity()))
            .unwrap_or_default();
        let container = tool("take", image, &request, &spec_.pod, mounts);
        self.job(
            JobKind::Take,
            round,
            spec(&spec_.pod, &self.pull_secrets(), vec![container], all),
        )
    }

    /// The Job that replaces [`Self::take`] if the backup is already stored under `key`.
    pub fn lookup(&self, image: &str, key: &str, round: u32) -> Job {
        let (target, pod) = (&self.backup.spec.target, &self.backup.spec.pod);
        let request = Request::Lookup(Box::new(Lookup {
            target: target.clone(),
            key: key.into(),
            stall_seconds: STALL_SECONDS,
        }));
        let (all, mounts) = volumes(Some(target), None, None, None);
        let container = tool("take", image, &request, pod, mounts);
        self.job(
            JobKind::Take,
            round,
            spec(pod, &self.pull_secrets(), vec![container], all),
        )
    }

    /// The Job that verifies a backup: the operator's image downloads it, the member's image restores and serves it,
    /// and the operator's image compares the data.
    pub fn verify(&self, image: &str, artifact: &Artifact, round: u32) -> Result<Job, Problem> {
        let spec_ = &self.backup.spec;
        let root = self.root();
        let (mut all, _) = volumes(Some(&spec_.target), self.identity(), None, root.as_deref());
        all.push(scratch("scratch", spec_.pod.scratch_size.as_deref()));
        let check = self.check(image, artifact, root.as_deref());
        let own_image = self.cluster.and_then(BackupSource::image);
        let member_image = self.settings.member_image(own_image)?;
        let mut pod = spec(&spec_.pod, &self.pull_secrets(), vec![check], all);
        pod.init_containers = Some(vec![
            self.fetch(image, artifact),
            self.restore(&member_image, artifact),
            self.member(&member_image, artifact),
        ]);
        Ok(self.job(JobKind::Verify, round, pod))
    }

    fn fetch(&self, image: &str, artifact: &Artifact) -> Container {
        let spec_ = &self.backup.spec;
        let request = Request::Fetch(Box::new(Fetch {
            target: spec_.target.clone(),
            key: artifact.key.clone(),
            in_folder: None,
            artifact: Some(artifact.clone()),
            until: None,
            identity: artifact.encrypted,
            folder: SCRATCH.into(),
            data_dir: None,
            stall_seconds: STALL_SECONDS,
        }));
        let (_, mut mounts) = volumes(Some(&spec_.target), self.identity(), None, None);
        mounts.push(scratch_mount());
        tool("fetch", image, &request, &spec_.pod, mounts)
    }

    fn restore(&self, image: &str, artifact: &Artifact) -> Container {
        let file = format!("{SCRATCH}/{}", Fetch::SNAPSHOT);
        let args = ["snapshot", "restore", &file, "--data-dir", &data_dir()].map(String::from);
        self.member_container("restore", image, ETCDUTL, args.into(), artifact)
    }

    /// A native sidecar: it runs until the check has finished.
    fn member(&self, image: &str, artifact: &Artifact) -> Container {
        let flags = [
            "--name=default".into(),
            format!("--data-dir={}", data_dir()),
            format!("--listen-client-urls={CLIENT_URL}"),
            format!("--advertise-client-urls={CLIENT_URL}"),
            "--listen-peer-urls=http://127.0.0.1:2380".into(),
            format!("--initial-advertise-peer-urls={PEER_URL}"),
            format!("--initial-cluster=default={PEER_URL}"),
            format!("--quota-backend-bytes={QUOTA_BYTES}"),
        ];
        Container {
            restart_policy: Some("Always".into()),
            ..self.member_container("member", image, "/usr/local/bin/etcd", flags.into(), artifact)
        }
    }

    fn member_container(
        &self,
        name: &str,
        image: &str,
        program: &str,
        args: Vec<String>,
        artifact: &Artifact,
    ) -> Container {
        let managed = self.cluster.and_then(BackupSource::managed);
        let version = match managed {
            Some(cluster) => &cluster.spec.version,
            // Taffrail reads snapshots of more versions than it can imitate.
            None if self.backup.spec.cluster_ref.is_external() => DEFAULT_ETCD_VERSION,
            None => &artifact.etcd_version,
        };
        Container {
            image_pull_policy: managed.and_then(|one| one.spec.pod_template.image_pull_policy.clone()),
            env: Some(vec![variable(COMPATIBILITY_VERSION, version), allocator_settings()]),
            resources: self.backup.spec.pod.resources.clone(),
            ..container(name, (image, program), args, vec![scratch_mount()])
        }
    }

    fn check(&self, image: &str, artifact: &Artifact, root: Option<&str>) -> Container {
        let request = Request::Check(Box::new(Check {
            url: CLIENT_URL.into(),
            is_other_implementation: self.backup.spec.cluster_ref.is_external()
                && self.cluster.and_then(BackupSource::image).is_none(),
            target: Some(self.backup.spec.target.clone()),
            artifact: artifact.clone(),
            patience_seconds: u64::try_from(self.backup.spec.deadline_seconds / 2).unwrap_or(STALL_SECONDS),
        }));
        let (_, mounts) = volumes(Some(&self.backup.spec.target), None, None, root);
        tool("check", image, &request, &self.backup.spec.pod, mounts)
    }
}

/// Returns the request for a backup without later changes.
pub fn take_request(spec: &EtcdBackupSpec, members: Vec<MemberAddress>, key: String, origin: Origin) -> Take {
    let encryption = spec.encryption.clone().unwrap_or_default();
    Take {
        target: spec.target.clone(),
        compression: spec.compression,
        identity: encryption.identity_secret().is_some(),
        recipients: encryption.recipients,
        members,
        key,
        changes: None,
        external: None,
        origin,
        part_bytes: PART_BYTES,
        stall_seconds: STALL_SECONDS,
    }
}

fn data_dir() -> String {
    format!("{SCRATCH}/data")
}

fn scratch_mount() -> VolumeMount {
    mount("scratch", SCRATCH, false)
}

/// Key of the stored object: `NAMESPACE/CLUSTER/SCHEDULE/20261122T041500Z-UID8`, with `manual` for a backup without a
/// schedule. It depends on the EtcdBackup alone, so that every attempt writes the same object.
pub fn key(backup: &EtcdBackup) -> String {
    let made = backup.creation_timestamp().map(|time| time.0).unwrap_or_default();
    let uid = backup.uid().unwrap_or_default();
    let folder = schedule_folder(
        &backup.namespace().unwrap_or_default(),
        &backup.spec.cluster_ref.name,
        schedule(backup).unwrap_or("manual"),
    );
    format!("{folder}/{}-{}", made.strftime(TIME_FORMAT), uid8(&uid))
}

/// Folder of a schedule's backups in the target.
pub fn schedule_folder(namespace: &str, cluster: &str, schedule: &str) -> String {
    format!("{namespace}/{cluster}/{schedule}")
}

/// Name of the schedule that created the backup.
pub fn schedule(backup: &EtcdBackup) -> Option<&str> {
    backup.metadata.labels.as_ref()?.get(SCHEDULE).map(String::as_str)
}

fn origin(backup: &EtcdBackup, cluster: Option<&BackupSource>) -> Origin {
    let namespace = backup.namespace().unwrap_or_default();
    Origin {
        schedule: schedule(backup).map(|schedule| format!("{namespace}/{schedule}")),
        namespace,
        cluster: backup.spec.cluster_ref.name.clone(),
        cluster_uid: cluster.and_then(BackupSource::owner).unwrap_or_default(),
        backup: backup.name_any(),
        backup_uid: backup.uid().unwrap_or_default(),
    }
}
