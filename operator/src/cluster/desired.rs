//! The desired state: the spec with defaults, and problems that block a rollout.

use std::collections::BTreeMap;
use std::sync::Arc;

use kube::ResourceExt;
use taffrail_crds::{EtcdCluster, EtcdClusterSpec, EtcdMember, MEMBER_MINOR_VERSIONS, RESTARTED_FOR, TlsSource};

use super::observe::{Observed, ObservedMember};
use super::resources::{self, Mounts};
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
    /// The same for the last spec with which a member was healthy.
    proven: Option<resources::PodInputs>,
    /// By the name of the member. They are compared several times while a step is planned.
    pod_hashes: BTreeMap<String, String>,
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
        pod_hashes: pod_hashes(observed, &pods),
        pods,
    })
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
            pod_hashes: pod_hashes(observed, &pods),
            pods,
        }
    }
}

fn pod_hashes(observed: &Observed, pods: &resources::PodInputs) -> BTreeMap<String, String> {
    let records = observed.members.iter().map(|member| &member.record);
    records
        .map(|record| (record.name_any(), resources::pod_hash(pods, record)))
        .collect()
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
        let known = self.pod_hashes.get(&record.name_any()).cloned();
        known.unwrap_or_else(|| resources::pod_hash(&self.pods, record))
    }

    /// Returns whether a member was healthy with pods like those of the present spec.
    pub fn is_proven(&self, record: &EtcdMember) -> bool {
        let hash = |proven| resources::pod_hash(proven, record);
        self.proven
            .as_ref()
            .is_some_and(|proven| hash(proven) == self.pod_hash(record))
    }

    /// Returns from what a missing pod is created. A change that is refused, waits or has not worked yet reaches only
    /// the member that was restarted for it.
    pub fn pods_of(&self, record: &EtcdMember) -> &resources::PodInputs {
        let is_restarted = record.annotations().get(RESTARTED_FOR) == Some(&self.pod_hash(record));
        match &self.proven {
            Some(proven) if !is_restarted || self.blocks_roll.is_some() => proven,
            _ => &self.pods,
        }
    }

    pub fn has_proven_pods(&self) -> bool {
        self.proven.is_some()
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
        client: secret(&tls.client, names, Surface::Client).filter(|_| tls.client.is_on()),
        peer: secret(&tls.peer, names, Surface::Peer).filter(|_| tls.peer.is_on() || speaks_tls),
    }
}

fn secret(source: &TlsSource, names: &ObjectNames, surface: Surface) -> Option<String> {
    let given = source.secrets.as_ref().map(|secrets| secrets.server.clone());
    given.or_else(|| Some(names.member_secret(surface)))
}
