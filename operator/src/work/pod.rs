//! What the pods that are no members have in common.
//!
//! Those that use a store run where the backup's `pod` says. Those that use a member's volume or serve its clients run
//! where members do. The mounts follow the contract in [`taffrail_worker::request`].

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{
    Affinity, Container, EnvVar, HTTPGetAction, LocalObjectReference, Pod, PodSpec, Probe, Volume, VolumeMount,
};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::api::ObjectMeta;
use taffrail_crds::{BackupPod, BackupTarget, CLUSTER, EtcdCluster};
use taffrail_worker::request::{CLIENT, CREDENTIALS, IDENTITY, REQUEST, ROOT, Request, TARGET_VOLUME};

use crate::kube::owner::meta;
use crate::kube::pod_spec::{
    NOBODY, claim, container_security, mount, of_template, resources_of, scratch, secret, security, variable,
};
use crate::names::METRICS_PORT;

/// Seconds without progress after which a transfer is aborted.
pub const STALL_SECONDS: u64 = 60;
/// Path of etcdutl in every member image.
pub const ETCDUTL: &str = "/usr/local/bin/etcdutl";
/// Path of the operator's program in its image.
pub const PROGRAM: &str = "/usr/local/bin/taffrail-operator";
/// Path of Taffrail's own program in the image of its members.
pub const TAFFRAIL: &str = "/usr/local/bin/taffrail";
/// The only writable directory of the read-only root filesystem.
const TEMPORARY: &str = "tmp";
/// Size of [`TEMPORARY`]. It is for small files only, because parts of an upload are buffered in memory.
const TEMPORARY_SIZE: &str = "64Mi";

/// Returns the volumes and mounts of a container that accesses `target`. Secrets are mounted with only the keys of the
/// contract. Credentials are mounted completely, because their keys depend on the kind of store.
///
/// `identity`, `client` and `root` are names of Secrets.
pub fn volumes(
    target: Option<&BackupTarget>,
    identity: Option<&str>,
    client: Option<&str>,
    root: Option<&str>,
) -> (Vec<Volume>, Vec<VolumeMount>) {
    let credentials = target.and_then(credentials);
    let secrets = [
        credentials.map(|name| secret("credentials", name, CREDENTIALS, &[])),
        identity.map(|name| secret("identity", name, IDENTITY, &["identity"])),
        client.map(|name| secret("client", name, CLIENT, &["ca.crt", "tls.crt", "tls.key"])),
        root.map(|name| secret("root", name, ROOT, &[])),
    ];
    let stored = target.and_then(|target| target.volume.as_ref());
    let stored = stored.map(|volume| claim("target", &volume.claim_name, TARGET_VOLUME));
    let own = Some((
        scratch(TEMPORARY, Some(TEMPORARY_SIZE)),
        mount(TEMPORARY, "/tmp", false),
    ));
    secrets.into_iter().chain([stored, own]).flatten().unzip()
}

/// The Secret with the store's credentials, if one is set.
pub fn credentials(target: &BackupTarget) -> Option<&str> {
    let BackupTarget {
        s3,
        gcs,
        azure,
        volume: _,
    } = target;
    let named = [
        s3.as_ref().map(|one| &one.credentials_secret_ref),
        gcs.as_ref().map(|one| &one.credentials_secret_ref),
        azure.as_ref().map(|one| &one.credentials_secret_ref),
    ];
    let mut named = named.into_iter().flatten().flatten();
    named.next().map(|secret| secret.name.as_str())
}

/// Builds a container that executes `request`.
pub fn tool(name: &str, image: &str, request: &Request, pod: &BackupPod, mounts: Vec<VolumeMount>) -> Container {
    let mut env = vec![variable(REQUEST, &text(request))];
    for (name, value) in [("HTTPS_PROXY", &pod.https_proxy), ("NO_PROXY", &pod.no_proxy)] {
        env.extend(value.iter().map(|value| variable(name, &value.replace('$', "$$"))));
    }
    Container {
        env: Some(env),
        resources: pod.resources.clone(),
        ..container(name, (image, PROGRAM), vec!["backup".into()], mounts)
    }
}

/// Builds a container that runs a program of an image. If it fails without a result, the end of its log tells why.
pub fn container(name: &str, (image, program): (&str, &str), args: Vec<String>, mounts: Vec<VolumeMount>) -> Container {
    Container {
        name: name.into(),
        image: Some(image.into()),
        command: Some(vec![program.into()]),
        args: Some(args),
        volume_mounts: Some(mounts),
        security_context: Some(container_security()),
        termination_message_policy: Some("FallbackToLogsOnError".into()),
        ..Container::default()
    }
}

/// Returns the metadata of a pod that belongs to the cluster, without the label that would make it look like a member.
pub fn metadata(cluster: &EtcdCluster, name: String) -> ObjectMeta {
    let mut metadata = meta(cluster, name);
    metadata.labels.get_or_insert_default().remove(CLUSTER);
    metadata
}

/// Builds a pod with the settings of `spec.podTemplate`. It does not keep its distance from members as they may from each
/// other, because then no node might be left for it.
pub fn among_members(
    cluster: &EtcdCluster,
    name: String,
    restart: &str,
    container: Container,
    volumes: Vec<Volume>,
) -> Pod {
    let template = &cluster.spec.pod_template;
    let mut metadata = metadata(cluster, name);
    add(&mut metadata.annotations, &template.metadata.annotations);
    let container = Container {
        image_pull_policy: template.image_pull_policy.clone(),
        resources: Some(resources_of(template)),
        ..container
    };
    let spec = PodSpec {
        restart_policy: Some(restart.into()),
        affinity: template.affinity.clone().map(|all| Affinity {
            pod_anti_affinity: None,
            ..all
        }),
        containers: vec![container],
        volumes: Some(volumes),
        ..of_template(template)
    };
    Pod {
        metadata,
        spec: Some(spec),
        status: None,
    }
}

/// For containers whose page `/status` the operator reads.
pub fn status_probe() -> Probe {
    Probe {
        http_get: Some(HTTPGetAction {
            path: Some("/status".into()),
            port: IntOrString::Int(METRICS_PORT),
            ..HTTPGetAction::default()
        }),
        ..Probe::default()
    }
}

/// Builds the rest of a pod that uses a store. Kubernetes never restarts its containers, so that its owner decides about another
/// attempt.
pub fn spec(
    pod: &BackupPod,
    pull_secrets: &[LocalObjectReference],
    containers: Vec<Container>,
    volumes: Vec<Volume>,
) -> PodSpec {
    let mut spec = PodSpec {
        restart_policy: Some("Never".into()),
        service_account_name: pod.service_account_name.clone(),
        automount_service_account_token: Some(pod.service_account_name.is_some()),
        enable_service_links: Some(false),
        security_context: Some(security(NOBODY)),
        node_selector: (!pod.node_selector.is_empty()).then(|| pod.node_selector.clone()),
        tolerations: (!pod.tolerations.is_empty()).then(|| pod.tolerations.clone()),
        image_pull_secrets: (!pull_secrets.is_empty()).then(|| pull_secrets.to_vec()),
        containers,
        volumes: Some(volumes),
        ..PodSpec::default()
    };
    set_se_linux_level(&mut spec, pod);
    spec
}

pub fn set_se_linux_level(spec: &mut PodSpec, pod: &BackupPod) {
    if let Some(level) = &pod.se_linux_level {
        let security = spec.security_context.get_or_insert_default();
        security.se_linux_options.get_or_insert_default().level = Some(level.clone());
    }
}

/// Adds the labels and annotations that the user wants, except those that are set already.
pub fn add_metadata(metadata: &mut ObjectMeta, pod: &BackupPod) {
    add(&mut metadata.labels, &pod.labels);
    add(&mut metadata.annotations, &pod.annotations);
}

/// Adds the entries whose keys are not set yet.
pub fn add(own: &mut Option<BTreeMap<String, String>>, wanted: &BTreeMap<String, String>) {
    *own = Some(
        wanted
            .clone()
            .into_iter()
            .chain(own.take().into_iter().flatten())
            .collect(),
    );
}

/// Environment variable for member programs that restore a backup. Their allocator keeps freed memory for a second by
/// default, so that a short run would need a higher memory limit. A stock etcd ignores the variable.
pub fn allocator_settings() -> EnvVar {
    variable("MIMALLOC_PURGE_DELAY", "200")
}

/// A request consists of texts and numbers, so its serialization cannot fail. Kubernetes would expand `$`.
fn text(request: &Request) -> String {
    serde_json::to_string(request)
        .unwrap_or_default()
        .replace('$', r"\u0024")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use taffrail_worker::request::Finish;

    fn target(value: serde_json::Value) -> BackupTarget {
        serde_json::from_value(value).unwrap()
    }

    fn paths(mounts: &[VolumeMount]) -> Vec<&str> {
        mounts.iter().map(|one| one.mount_path.as_str()).collect()
    }

    fn request() -> Request {
        Request::Finish(Finish {
            folder: "/$(data)".into(),
            data_dir: "etcd".into(),
        })
    }

    #[test]
    fn mounts_match_the_worker_contract() {
        let s3 = target(json!({"s3": {"bucket": "abc", "credentialsSecretRef": {"name": "keys"}}}));
        let (all, mounts) = volumes(Some(&s3), Some("age"), Some("a-client"), Some("root"));
        assert_eq!(paths(&mounts), [CREDENTIALS, IDENTITY, CLIENT, ROOT, "/tmp"]);
        assert_eq!(all.len(), mounts.len());
        assert_eq!(all[0].secret.as_ref().unwrap().secret_name.as_deref(), Some("keys"));
        let volume = target(json!({"volume": {"claimName": "shelf"}}));
        assert_eq!(
            paths(&volumes(Some(&volume), None, None, None).1),
            [TARGET_VOLUME, "/tmp"]
        );
        let ambient = target(json!({"gcs": {"bucket": "abc"}}));
        assert_eq!(paths(&volumes(Some(&ambient), None, None, None).1), ["/tmp"]);
    }

    #[test]
    fn only_temporary_and_target_volumes_are_writable() {
        let volume = target(json!({"volume": {"claimName": "shelf"}}));
        let (_, mounts) = volumes(Some(&volume), Some("age"), Some("a-client"), Some("root"));
        let writable = mounts.iter().filter(|one| one.read_only != Some(true));
        assert_eq!(
            writable.map(|one| one.mount_path.as_str()).collect::<Vec<_>>(),
            [TARGET_VOLUME, "/tmp"]
        );
        let container = tool("take", "image", &request(), &BackupPod::default(), mounts);
        assert_eq!(container.security_context, Some(container_security()));
    }

    #[test]
    fn token_is_mounted_only_with_a_service_account() {
        let mut pod = BackupPod::default();
        assert_eq!(
            spec(&pod, &[], vec![], vec![]).automount_service_account_token,
            Some(false)
        );
        pod.service_account_name = Some("backups".into());
        let made = spec(&pod, &[], vec![], vec![]);
        assert_eq!(made.automount_service_account_token, Some(true));
        assert_eq!(made.service_account_name.as_deref(), Some("backups"));
    }

    #[test]
    fn request_is_passed_in_an_environment_variable() {
        let container = tool("x", "image", &request(), &BackupPod::default(), vec![]);
        let value = container.env.unwrap()[0].value.clone().unwrap();
        assert!(!value.contains('$'));
        assert_eq!(serde_json::from_str::<Request>(&value).unwrap(), request());
    }

    #[test]
    fn proxy_is_passed_as_it_is_written() {
        let pod = BackupPod {
            https_proxy: Some("http://me:pa$$@proxy".into()),
            ..BackupPod::default()
        };
        let env = tool("x", "image", &request(), &pod, vec![]).env.unwrap();
        assert_eq!(env[1..], [variable("HTTPS_PROXY", "http://me:pa$$$$@proxy")]);
    }
}
