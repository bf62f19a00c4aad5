//! Builds the pod that restores a backup to the first member's volume, with the containers fetch, restore and finish.
//! It has the member's scheduling rules, because a volume may be bound to the zone or node of its first use. To restore a
//! point in time, the container replay applies the changes after the backup before restore runs.

use k8s_openapi::api::core::v1::{
    Container, Pod, ProjectedVolumeSource, ServiceAccountTokenProjection, Volume, VolumeMount, VolumeProjection,
};
use kube::ResourceExt;
use taffrail_crds::{CLUSTER, EtcdCluster, EtcdMember, MEMBER, POD_HASH, PointInTime, ROLE, RestoreStatus, SecretRef};

use super::pod::{self, STALL_SECONDS};
use crate::kube::pod_spec::{mount, scratch};
use crate::names::{DATA, ObjectNames, short_hash};
use taffrail_worker::request::{Fetch, FetchSnapshot, Finish, MemberAddress, Request, Selection};

/// Name of the data directory on the volume.
const DATA_DIR: &str = "etcd";
/// Name of the restore pod of a member.
pub fn restore_name(member: &str) -> String {
    format!("{member}-restore")
}

/// The programs in the restore pod.
pub struct RestoreImages<'a> {
    pub operator: &'a str,
    /// Applies changes to a snapshot, which a stock etcd cannot do.
    pub taffrail: &'a str,
    /// Restores the backup, so that the member can certainly read the result.
    pub member: &'a str,
    /// etcdutl before 3.6 cannot raise the revision.
    pub bumps_revision: bool,
}

/// `made`: the pod of the member.
pub fn restore_pod(
    cluster: &EtcdCluster,
    mut made: Pod,
    record: &EtcdMember,
    restore: &RestoreStatus,
    images: &RestoreImages<'_>,
) -> Pod {
    made.metadata.name = Some(restore_name(&record.name_any()));
    pod::add_metadata(&mut made.metadata, &restore.pod);
    // The pod belongs to the cluster but is not a member.
    for label in [CLUSTER, MEMBER, ROLE] {
        made.metadata.labels.get_or_insert_default().remove(label);
    }
    made.metadata.annotations.get_or_insert_default().remove(POD_HASH);
    let (fetch, (volumes, mut mounts)) = fetch(restore);
    mounts.push(mount("data", DATA, false));
    let Some(spec) = made.spec.as_mut() else { return made };
    let tool = |name: &str, request: Request| pod::tool(name, images.operator, &request, &restore.pod, mounts.clone());
    let finish = Request::Finish(Finish {
        folder: DATA.into(),
        data_dir: DATA_DIR.into(),
    });
    let on_volume = |name, program, args| Container {
        image_pull_policy: cluster.spec.pod_template.image_pull_policy.clone(),
        env: Some(vec![pod::allocator_settings()]),
        resources: restore.pod.resources.clone(),
        ..pod::container(name, program, args, vec![mount("data", DATA, false)])
    };
    let mut steps = vec![tool("fetch", fetch)];
    let replay = restore.until.as_ref().map(replay_args);
    steps.extend(replay.map(|args| on_volume("replay", (images.taffrail, pod::TAFFRAIL), args)));
    let args = restore_args(cluster, record, restore, images.bumps_revision);
    steps.push(on_volume("restore", (images.member, pod::ETCDUTL), args));
    spec.init_containers = Some(steps);
    spec.containers = vec![tool("finish", finish)];
    spec.restart_policy = Some("Never".into());
    spec.hostname = None;
    spec.subdomain = None;
    pod::set_se_linux_level(spec, &restore.pod);
    let all = spec.volumes.get_or_insert_default();
    all.retain(|volume| volume.name == "data");
    all.extend(volumes);
    if let Some(account) = &restore.pod.service_account_name {
        give_account_to_fetch(&mut made, account);
    }
    made
}

/// Only fetch uses the store. The other containers get no token, because they may run an image that the user chose.
fn give_account_to_fetch(pod: &mut Pod, account: &str) {
    // The webhooks for workload identity would add their own tokens to every container.
    for (webhook, separator) in [("eks.amazonaws.com", ","), ("azure.workload.identity", ";")] {
        let skipped = ["replay", "restore", "finish"].join(separator);
        pod.annotations_mut()
            .insert(format!("{webhook}/skip-containers"), skipped);
    }
    let Some(spec) = pod.spec.as_mut() else { return };
    spec.service_account_name = Some(account.to_owned());
    spec.automount_service_account_token = Some(false);
    let token = VolumeProjection {
        service_account_token: Some(ServiceAccountTokenProjection {
            path: "token".into(),
            ..Default::default()
        }),
        ..VolumeProjection::default()
    };
    spec.volumes.get_or_insert_default().push(Volume {
        name: "token".into(),
        projected: Some(ProjectedVolumeSource {
            sources: Some(vec![token]),
            ..ProjectedVolumeSource::default()
        }),
        ..Volume::default()
    });
    if let Some(fetch) = spec.init_containers.iter_mut().flatten().next() {
        let token = mount("token", "/var/run/secrets/kubernetes.io/serviceaccount", true);
        fetch.volume_mounts.get_or_insert_default().push(token);
    }
}

/// Name of the pod that checks a backup before a roll-back.
pub fn check_name(names: &ObjectNames) -> String {
    format!("{}-check-backup", names.cluster)
}

/// Annotation of that pod: hash of what it checks, and the UID of the EtcdRollback.
pub const CHECKED: &str = "etcd.taffrail.dev/checked-backup";

pub fn backup_hash(backup: &RestoreStatus) -> String {
    let checked = (backup.stored(), &backup.artifact, &backup.until);
    short_hash(&serde_json::to_vec(&checked).unwrap_or_default())
}

/// Builds the pod that checks a backup before a roll-back. `image` is the operator's own.
pub fn check_pod(cluster: &EtcdCluster, names: &ObjectNames, backup: &RestoreStatus, image: &str) -> Pod {
    let (request, (mut volumes, mut mounts)) = fetch(backup);
    if backup.folder.is_some() {
        volumes.push(scratch("scratch", backup.pod.scratch_size.as_deref()));
        mounts.push(mount("scratch", DATA, false));
    }
    let request = match request {
        Request::Fetch(fetch) => Request::CheckBackup(fetch),
        other => other,
    };
    let mut metadata = pod::metadata(cluster, check_name(names));
    pod::add_metadata(&mut metadata, &backup.pod);
    let container = pod::tool("check", image, &request, &backup.pod, mounts);
    let pull_secrets = &cluster.spec.pod_template.image_pull_secrets;
    Pod {
        metadata,
        spec: Some(pod::spec(&backup.pod, pull_secrets, vec![container], volumes)),
        status: None,
    }
}

/// Returns the request that puts a snapshot on the volume, and the Secrets and volumes that it needs.
fn fetch(restore: &RestoreStatus) -> (Request, (Vec<Volume>, Vec<VolumeMount>)) {
    let (folder, data_dir) = (DATA.to_owned(), Some(DATA_DIR.to_owned()));
    if let Some(cluster) = &restore.cluster {
        let request = FetchSnapshot {
            members: cluster.endpoints.iter().map(|url| MemberAddress::of_url(url)).collect(),
            folder,
            data_dir,
            stall_seconds: STALL_SECONDS,
        };
        let secret = |of: &Option<SecretRef>| of.as_ref().map(|secret| secret.name.clone());
        let (client, root) = (secret(&cluster.client_secret_ref), secret(&cluster.root_secret_ref));
        let volumes = pod::volumes(None, None, client.as_deref(), root.as_deref());
        return (Request::FetchSnapshot(request), volumes);
    }
    let object = restore.stored().unwrap_or_default();
    let volumes = pod::volumes(Some(&object.target), object.identity_secret(), None, None);
    let request = Fetch {
        identity: object.identity_secret().is_some(),
        target: object.target,
        key: object.key,
        in_folder: restore.folder.as_ref().map(|folder| Selection {
            history: folder.history.clone(),
        }),
        artifact: restore.artifact.clone(),
        until: restore.until.clone(),
        folder,
        data_dir,
        stall_seconds: STALL_SECONDS,
    };
    (Request::Fetch(Box::new(request)), volumes)
}

/// Makes a later snapshot from the one in the backup.
fn replay_args(until: &PointInTime) -> Vec<String> {
    let revision = until.revision.map(|revision| format!("--revision={revision}"));
    let time = until.time.as_ref().map(|time| format!("--time={}", time.0));
    let mut args = vec![
        "changes".into(),
        "replay".into(),
        format!("{DATA}/{}", Fetch::SNAPSHOT),
        later_snapshot(),
        format!("--dir={DATA}/{}", Fetch::CHANGES),
    ];
    args.extend(revision.into_iter().chain(time));
    args
}

fn later_snapshot() -> String {
    format!("{DATA}/{}/later.db", Fetch::CHANGES)
}

fn restore_args(cluster: &EtcdCluster, record: &EtcdMember, restore: &RestoreStatus, bumps: bool) -> Vec<String> {
    let name = record.name_any();
    let url = &record.spec.peer_url;
    let mut restore_args = vec![
        "snapshot".into(),
        "restore".into(),
        match restore.until {
            Some(_) => later_snapshot(),
            None => format!("{DATA}/{}", Fetch::SNAPSHOT),
        },
        format!("--data-dir={DATA}/{}", Fetch::RESTORING),
        format!("--name={name}"),
        format!("--initial-cluster={name}={url}"),
        format!("--initial-cluster-token={}", cluster.uid().unwrap_or_default()),
        format!("--initial-advertise-peer-urls={url}"),
    ];
    if restore.bump_revision > 0 && bumps {
        restore_args.push(format!("--bump-revision={}", restore.bump_revision));
        if restore.mark_compacted {
            restore_args.push("--mark-compacted".into());
        }
    }
    restore_args
}
