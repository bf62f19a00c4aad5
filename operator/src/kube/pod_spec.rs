//! The parts from which all pods are built. A change here may restart all members.

use k8s_openapi::api::core::v1::{
    Capabilities, ContainerPort, EmptyDirVolumeSource, EnvVar, KeyToPath, PersistentVolumeClaimVolumeSource,
    PodSecurityContext, PodSpec, ResourceRequirements, SeccompProfile, SecretVolumeSource, SecurityContext, Volume,
    VolumeMount,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use taffrail_crds::PodTemplate;

/// A user ID that exists on no node.
pub const NOBODY: i64 = 65532;

/// Returns the settings of `spec.podTemplate` for every pod that uses a member's volume or serves its clients.
pub fn of_template(template: &PodTemplate) -> PodSpec {
    // Without `..`, so that a new field does not compile until it is decided which pods get it.
    let PodTemplate {
        affinity,
        node_selector,
        tolerations,
        priority_class_name,
        scheduler_name,
        runtime_class_name,
        image_pull_secrets,
        termination_grace_period_seconds,
        run_as_user,
        // These are not part of a pod's spec.
        metadata: _,
        image_pull_policy: _,
        resources: _,
        // These are only for members.
        topology_spread_constraints: _,
        env: _,
    } = template.clone();
    PodSpec {
        automount_service_account_token: Some(false),
        enable_service_links: Some(false),
        termination_grace_period_seconds: Some(termination_grace_period_seconds.unwrap_or(30)),
        security_context: Some(security(run_as_user.unwrap_or(NOBODY))),
        affinity,
        node_selector: (!node_selector.is_empty()).then_some(node_selector),
        tolerations: (!tolerations.is_empty()).then_some(tolerations),
        priority_class_name,
        scheduler_name,
        runtime_class_name,
        image_pull_secrets: (!image_pull_secrets.is_empty()).then_some(image_pull_secrets),
        ..PodSpec::default()
    }
}

/// Returns the resources of a container in such a pod.
pub fn resources_of(template: &PodTemplate) -> ResourceRequirements {
    template.resources.clone().unwrap_or_else(default_requests)
}

/// Default requests. Pods without any are evicted first; these are small enough for every node.
fn default_requests() -> ResourceRequirements {
    let requests = [("cpu", "10m"), ("memory", "64Mi")];
    ResourceRequirements {
        requests: Some(
            requests
                .map(|(what, much)| (what.to_owned(), Quantity(much.into())))
                .into(),
        ),
        ..ResourceRequirements::default()
    }
}

/// Meets the restricted Pod Security Standard.
pub fn security(user: i64) -> PodSecurityContext {
    PodSecurityContext {
        run_as_non_root: Some(true),
        run_as_user: Some(user),
        run_as_group: Some(user),
        fs_group: Some(user),
        fs_group_change_policy: Some("OnRootMismatch".into()),
        seccomp_profile: Some(SeccompProfile {
            type_: "RuntimeDefault".into(),
            localhost_profile: None,
        }),
        ..PodSecurityContext::default()
    }
}

/// The same for containers.
pub fn container_security() -> SecurityContext {
    SecurityContext {
        allow_privilege_escalation: Some(false),
        read_only_root_filesystem: Some(true),
        capabilities: Some(Capabilities {
            drop: Some(vec!["ALL".into()]),
            add: None,
        }),
        ..SecurityContext::default()
    }
}

pub fn port(name: &str, port: i32) -> ContainerPort {
    ContainerPort {
        name: Some(name.into()),
        container_port: port,
        ..ContainerPort::default()
    }
}

/// An emptyDir volume.
pub fn scratch(name: &str, size: Option<&str>) -> Volume {
    Volume {
        name: name.into(),
        empty_dir: Some(EmptyDirVolumeSource {
            size_limit: size.map(|size| Quantity(size.into())),
            ..EmptyDirVolumeSource::default()
        }),
        ..Volume::default()
    }
}

pub fn mount(name: &str, path: &str, read_only: bool) -> VolumeMount {
    VolumeMount {
        name: name.into(),
        mount_path: path.into(),
        read_only: read_only.then_some(true),
        ..VolumeMount::default()
    }
}

pub fn variable(name: &str, value: &str) -> EnvVar {
    EnvVar {
        name: name.into(),
        value: Some(value.into()),
        value_from: None,
    }
}

/// `keys`: the keys to mount. Empty means all.
pub fn secret(name: &str, secret: &str, path: &str, keys: &[&str]) -> (Volume, VolumeMount) {
    let item = |key: &&str| KeyToPath {
        key: (*key).into(),
        path: (*key).into(),
        ..KeyToPath::default()
    };
    let source = SecretVolumeSource {
        secret_name: Some(secret.into()),
        default_mode: Some(0o440),
        items: (!keys.is_empty()).then(|| keys.iter().map(item).collect()),
        ..SecretVolumeSource::default()
    };
    let volume = Volume {
        name: name.into(),
        secret: Some(source),
        ..Volume::default()
    };
    (volume, mount(name, path, true))
}

pub fn claim(name: &str, claim: &str, path: &str) -> (Volume, VolumeMount) {
    let volume = Volume {
        name: name.into(),
        persistent_volume_claim: Some(PersistentVolumeClaimVolumeSource {
            claim_name: claim.into(),
            read_only: None,
        }),
        ..Volume::default()
    };
    (volume, mount(name, path, false))
}
