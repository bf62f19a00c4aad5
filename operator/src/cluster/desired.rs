//! The desired state: the spec with defaults, and problems that block a rollout.

use std::sync::Arc;

use k8s_openapi::api::core::v1::Pod;
use taffrail_crds::{EtcdCluster, EtcdClusterSpec, EtcdMember, MEMBER_MINOR_VERSIONS};

use super::observe::{Observed, ObservedMember};
use super::resources::{self, Mounts};
use super::rollout::Rollout;
use super::version::{EtcdVersion, skew};
use crate::names::{ObjectNames, PEER_PORT, Surface};
use crate::problem::Problem;
use crate::state::context::OperatorSettings;

/// The spec with all defaults applied.
#[derive(Clone)]
pub struct DesiredState {
    pub replicas: usize,
    pub version: EtcdVersion,
    pub class_name: Option<String>,
    pub peer_tls: bool,
    /// Why running members must not be restarted.
    pub blocks_roll: Option<Problem>,
    /// Why the spec cannot be used. Then the rest is a substitute.
    pub invalid: Option<Problem>,
    pub pods: resources::PodInputs,
    pub rollout: Rollout,
    /// The inputs for `status.provenSpec`, with the operator's present image and defaults.
    proven: Option<resources::PodInputs>,
    /// Hashes of the declared pod, for members with an http and an https peer URL.
    pod_hashes: [String; 2],
}

/// Returns the desired state, or a problem if the spec is invalid and the API server should have refused it.
pub fn desired(observed: &Observed, settings: &OperatorSettings, mounts: Mounts) -> Result<DesiredState, Problem> {
    let spec = &observed.cluster.spec;
    let version = spec.version.parse::<EtcdVersion>();
    let version = version.map_err(|error| Problem::new("InvalidVersion", format!("spec.version {error}")))?;
    let image = image(spec, version, settings)?;
    let pods = pods(observed, observed.cluster.clone(), settings, image, version, mounts);
    Ok(DesiredState {
        proven: proven(observed, settings),
        replicas: usize::try_from(spec.replicas).unwrap_or(0),
        version,
        class_name: spec.storage.class_name.clone(),
        peer_tls: spec.tls.peer.is_on(),
        blocks_roll: skew(observed, version),
        invalid: None,
        pod_hashes: pod_hashes(&pods),
        pods,
        rollout: Rollout::default(),
    }
    .with_rollout(observed))
}

impl DesiredState {
    /// Creates a substitute for an invalid spec, which suffices to compute the status.
    pub fn invalid(observed: &Observed, settings: &OperatorSettings, mounts: Mounts, problem: &Problem) -> Self {
        let version = EtcdVersion {
            major: 3,
            minor: 6,
            patch: 0,
        };
        let image = settings.member_image(observed.cluster.spec.image.as_deref());
        let peer_tls = mounts.peer.is_some();
        let cluster = observed.cluster.clone();
        let pods = pods(observed, cluster, settings, image.unwrap_or_default(), version, mounts);
        Self {
            proven: proven(observed, settings),
            replicas: observed.members.len(),
            version,
            class_name: None,
            peer_tls,
            blocks_roll: Some(problem.clone()),
            invalid: Some(problem.clone()),
            pod_hashes: pod_hashes(&pods),
            pods,
            rollout: Rollout::default(),
        }
        .with_rollout(observed)
    }
}

fn pod_hashes(pods: &resources::PodInputs) -> [String; 2] {
    let member = |peer_url: &str| resources::member(&pods.cluster, String::new(), 0, false, peer_url.into());
    ["http://", "https://"].map(|peer_url| resources::pod_hash(pods, &member(peer_url)))
}

fn proven(observed: &Observed, settings: &OperatorSettings) -> Option<resources::PodInputs> {
    let spec = observed.cluster.status.as_ref()?.proven_spec.as_ref()?;
    let mut cluster = EtcdCluster::clone(&observed.cluster);
    cluster.spec = serde_json::from_str(spec).ok()?;
    let cluster = settings.with_defaults(cluster);
    let version = cluster.spec.version.parse().ok()?;
    let image = image(&cluster.spec, version, settings).ok()?;
    let mounts = self::mounts(&cluster, &observed.names, &observed.members);
    Some(pods(observed, Arc::new(cluster), settings, image, version, mounts))
}

fn pods(
    observed: &Observed,
    cluster: Arc<EtcdCluster>,
    settings: &OperatorSettings,
    image: String,
    version: EtcdVersion,
    mounts: Mounts,
) -> resources::PodInputs {
    resources::PodInputs {
        cluster,
        names: observed.names.clone(),
        image,
        version,
        ipv6: settings.ipv6,
        mounts,
    }
}

/// The operator's default image behaves like any etcd version that this release supports.
fn image(spec: &EtcdClusterSpec, version: EtcdVersion, settings: &OperatorSettings) -> Result<String, Problem> {
    let is_supported = version.major == 3 && MEMBER_MINOR_VERSIONS.contains(&version.minor);
    if spec.image.is_none() && !is_supported {
        let (oldest, newest) = (MEMBER_MINOR_VERSIONS.start(), MEMBER_MINOR_VERSIONS.end());
        let message = format!(
            "members of this release behave like etcd 3.{oldest} to 3.{newest}, not {version}: change spec.version, or \
            set spec.image to a stock image of that version"
        );
        return Err(Problem::new("UnsupportedVersion", message));
    }
    settings.member_image(spec.image.as_deref())
}

impl DesiredState {
    /// Hash of the configuration from which the member's pod is built.
    pub fn pod_hash(&self, record: &EtcdMember) -> String {
        self.pod_hashes[usize::from(record.spec.peer_url.starts_with("https://"))].clone()
    }

    /// Returns whether a pod with this hash has the declared configuration.
    pub fn is_declared(&self, hash: &str) -> bool {
        self.pod_hashes.iter().any(|declared| declared == hash)
    }

    /// Returns whether no change of the spec since the last complete rollout concerns pods.
    pub fn has_proven_spec(&self, record: &EtcdMember) -> bool {
        let hash = |proven| resources::pod_hash(proven, record);
        self.proven
            .as_ref()
            .is_some_and(|proven| hash(proven) == self.pod_hash(record))
    }

    /// The substitute for the proven pod if an earlier release left only the spec and no working member.
    pub(super) fn pod_of_proven_spec(&self, record: &EtcdMember) -> Option<Pod> {
        Some(resources::pod(self.proven.as_ref()?, record))
    }

    pub fn peer_scheme_prefix(&self) -> &'static str {
        if self.peer_tls { "https://" } else { "http://" }
    }

    /// The URL that a new member will advertise to its peers.
    pub fn peer_url(&self, names: &ObjectNames, member: &str) -> String {
        format!("{}{}:{PEER_PORT}", self.peer_scheme_prefix(), names.member_host(member))
    }
}

/// Returns the Secrets that pods mount. They depend on the spec alone, so that a Secret that is temporarily broken does
/// not restart pods. TLS between peers stays on as long as any member has an https peer URL.
pub fn mounts(cluster: &EtcdCluster, names: &ObjectNames, members: &[ObservedMember]) -> Mounts {
    let tls = &cluster.spec.tls;
    let speaks_tls = members
        .iter()
        .any(|member| member.record.spec.peer_url.starts_with("https://"));
    Mounts {
        client: tls
            .client
            .is_on()
            .then(|| names.mounted_secret(Surface::Client, tls.client.mode)),
        peer: (tls.peer.is_on() || speaks_tls).then(|| names.mounted_secret(Surface::Peer, tls.peer.mode)),
    }
}
