//! Reads the observed state from Kubernetes and etcd. Writes nothing.

mod adoption;
pub mod backup_check;
mod member_list;
mod restore;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::future::join_all;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::api::{Api, ListParams};
use kube::{Resource, ResourceExt};
use taffrail_crds::{
    AdoptionStatus, CLUSTER, CLUSTER_UID, EtcdBackup, EtcdBackupSchedule, EtcdCluster, EtcdClusterSpec,
    EtcdDefragmentation, EtcdMember, KEPT, MEMBER, RecoveryPhase, RecoveryStatus, RestoreStatus, RollBackPhase,
    TlsSource,
};

use crate::error::Error;
use crate::kube::objects::Managed;
use crate::kube::owner::is_owned_by;
use crate::kube::pods;
use crate::names::{CLIENT_PORT, CLIENT_SCHEME, METRICS_PORT, ObjectNames, PEER_PORT, volume_claim};
use crate::problem::Problem;
use crate::state::context::Context;
use crate::work::copy::kept_name;
use backup_check::BackupCheck;
use taffrail_etcd_client::{
    Alarm, ClientCredentials, DataHash, Endpoint, EtcdError, EtcdSession, MemberFacts, MemberList,
};

/// Everything that the planner decides from.
#[derive(Clone)]
pub struct Observed {
    pub cluster: Arc<EtcdCluster>,
    /// The spec without the operator's defaults.
    pub declared: EtcdClusterSpec,
    pub names: ObjectNames,
    pub now: Timestamp,
    /// When this operator process started to watch clusters.
    pub watched_since: Timestamp,
    /// Sorted by serial number.
    pub members: Vec<ObservedMember>,
    /// Pods that carry the cluster's label but belong to none of its members.
    pub strays: Vec<Pod>,
    /// Volume claims of this cluster (same UID) whose EtcdMember is gone, without those that are kept for people.
    pub orphans: Vec<PersistentVolumeClaim>,
    /// Volume claims of a deleted EtcdCluster with the same name, without those that are kept for people.
    pub left_claims: Vec<PersistentVolumeClaim>,
    /// EtcdMembers that were deliberately left behind when their EtcdCluster was deleted.
    pub left_records: Vec<EtcdMember>,
    /// The highest serial number on any volume claim for this cluster name, including claims of deleted clusters.
    pub highest_serial_of_volumes: Option<i64>,
    /// Claims of removed members, and copies of a survivor's data from before a quorum recovery.
    pub kept: Vec<PersistentVolumeClaim>,
    /// Only a list that a majority of the recorded voters confirms.
    pub member_list: Result<MemberList, EtcdError>,
    /// A member serves a member list that lacks most recorded voters.
    pub has_foreign_list: bool,
    pub alarms: Vec<Alarm>,
    /// IDs of members that other members are connected to. Only queried if a running member does not answer.
    pub connected_peers: BTreeSet<u64>,
    /// Data hash by member ID, all at the same revision. Only queried if etcd raised a corruption alarm without naming
    /// a member.
    pub data_hashes: BTreeMap<u64, DataHash>,
    /// For example `3.6.0`.
    pub cluster_version: Option<String>,
    pub credentials: ClientCredentials,
    /// The backup to bootstrap or roll back from. None if the cluster needs no restore now.
    pub restore_source: Option<Result<RestoreStatus, Problem>>,
    /// See [`Self::confirmed_rollback`].
    pub rollback: Option<taffrail_crds::EtcdRollback>,
    /// The check of that backup before a roll-back.
    pub backup_check: BackupCheck,
    /// The pod that restores the backup to the first member's volume.
    pub restore_pod: Option<Pod>,
    /// How far the cluster is with taking over another one. None if it does not.
    pub adoption: Option<AdoptionStatus>,
    /// The pod that does it.
    pub adopter: Option<Pod>,
    /// The pod that copies a survivor's volume.
    pub copy_pod: Option<Pod>,
    /// The backup that must be complete before the next upgrade.
    pub upgrade_backup: Option<EtcdBackup>,
    /// The schedule that says how it is made. Only read while that backup is missing.
    pub upgrade_schedule: Option<EtcdBackupSchedule>,
    /// Why the last step failed.
    pub step_failure: Option<Problem>,
    /// Names of members that must restart to trust the next CA of a rotation.
    pub needs_restart_for_ca: Vec<String>,
    /// Why no pod can be created: Secrets are missing.
    pub blocked_pods: Option<Problem>,
    /// Why a part of this state could not be read. What is missing here may then exist.
    pub incomplete: Option<Problem>,
    pub problems: Vec<Problem>,
}

/// One member: its EtcdMember, pod, volume claim and the status that etcd reports.
#[derive(Clone)]
pub struct ObservedMember {
    pub record: EtcdMember,
    pub pod: Option<Pod>,
    pub volume: Option<PersistentVolumeClaim>,
    /// The status that the member reports. An error if its pod does not run.
    pub facts: Result<MemberFacts, EtcdError>,
    /// The evidence that it has lost committed data. Then its answers are ignored.
    pub data_loss: Option<String>,
}

/// The Kubernetes objects of one cluster.
#[derive(Default)]
pub struct Objects {
    pub members: Vec<ObservedMember>,
    pub strays: Vec<Pod>,
    pub orphans: Vec<PersistentVolumeClaim>,
    pub left_claims: Vec<PersistentVolumeClaim>,
    pub left_records: Vec<EtcdMember>,
    pub highest_serial_of_volumes: Option<i64>,
    pub kept: Vec<PersistentVolumeClaim>,
}

/// Reads the objects of a cluster from the API server, not from a cache: a decision must not be based on stale state.
pub async fn objects(context: &Context, cluster: &EtcdCluster) -> Result<Objects, Error> {
    let namespace = cluster.namespace().unwrap_or_default();
    let uid = cluster.uid().unwrap_or_default();
    let of_cluster = ListParams::default().labels(&format!("{CLUSTER}={}", cluster.name_any()));
    let pods = Api::<Pod>::namespaced(context.client.clone(), &namespace);
    let claims = Api::<PersistentVolumeClaim>::namespaced(context.client.clone(), &namespace);
    let records = Api::<EtcdMember>::namespaced(context.client.clone(), &namespace);
    let (pods, claims, records) = futures::try_join!(
        pods.list(&of_cluster),
        claims.list(&of_cluster),
        records.list(&of_cluster)
    )?;
    let mut pods: BTreeMap<String, Pod> = pods.items.into_iter().map(|pod| (pod.name_any(), pod)).collect();
    let highest_serial_of_volumes = claims.items.iter().filter_map(serial_of).max();
    let (kept, claims): (Vec<_>, Vec<_>) = claims.items.into_iter().partition(is_kept);
    let with_names = claims.into_iter().filter_map(with_member_name);
    let (mut claims, left_claims): (BTreeMap<_, _>, BTreeMap<_, _>) =
        with_names.partition(|(_, claim)| claim.labels().get(CLUSTER_UID) == Some(&uid));
    let (records, other_records): (Vec<_>, Vec<_>) = records
        .items
        .into_iter()
        .partition(|record| is_owned_by(&record.metadata, Some(&uid)));
    let left_records = other_records
        .into_iter()
        .filter(|record| record.owner_references().is_empty());
    let mut members: Vec<ObservedMember> = records
        .into_iter()
        .map(|record| collect_member(record, &mut pods, &mut claims))
        .collect();
    members.sort_by_key(|member| member.record.spec.serial);
    Ok(Objects {
        members,
        strays: pods.into_values().filter(has_no_controller).collect(),
        orphans: claims.into_values().collect(),
        left_claims: left_claims.into_values().collect(),
        left_records: left_records.collect(),
        highest_serial_of_volumes,
        kept,
    })
}

fn collect_member(
    record: EtcdMember,
    pods: &mut BTreeMap<String, Pod>,
    claims: &mut BTreeMap<String, PersistentVolumeClaim>,
) -> ObservedMember {
    let name = record.name_any();
    ObservedMember {
        pod: pods.remove(&name),
        volume: claims.remove(&name),
        data_loss: None,
        facts: Err(EtcdError::Unreachable("its pod is not running".into())),
        record,
    }
}

/// Returns the claim with the name of its member. A copy that carries the labels of the original has another name and
/// is ignored.
fn with_member_name(claim: PersistentVolumeClaim) -> Option<(String, PersistentVolumeClaim)> {
    let member = claim.labels().get(MEMBER)?.clone();
    (claim.name_any() == volume_claim(&member)).then_some((member, claim))
}

/// Returns whether no controller owns the pod. Pods of a controller are deleted with their owner; if only the pod were
/// changed, the controller would create another one.
fn has_no_controller(pod: &Pod) -> bool {
    pod.owner_references()
        .iter()
        .all(|owner| owner.controller != Some(true))
}

fn serial_of(claim: &PersistentVolumeClaim) -> Option<i64> {
    claim.labels().get(MEMBER)?.rsplit_once('-')?.1.parse().ok()
}

fn is_kept(claim: &PersistentVolumeClaim) -> bool {
    claim.annotations().contains_key(KEPT)
}

/// Reads the pods that restore, adopt or copy data, and the backup to restore. Makes no request unless such work is due.
pub async fn work(context: &Context, observed: &mut Observed) -> Result<(), Error> {
    restore::observe_restore(context, observed).await?;
    adoption::observe(context, observed).await?;
    let recovery = observed
        .cluster
        .status
        .as_ref()
        .and_then(|status| status.recovery.as_ref());
    if let Some(recovery) = recovery.filter(|one| one.phase == RecoveryPhase::KeepingAside) {
        observed.copy_pod = own_pod(context, observed, &kept_name(recovery)).await?;
    }
    Ok(())
}

/// Returns a pod if it belongs to the cluster.
pub async fn own_pod(context: &Context, observed: &Observed, name: &str) -> Result<Option<Pod>, Error> {
    let pod = observed.api::<Pod>(context).get_opt(name).await?;
    Ok(pod.filter(|pod| is_owned_by(&pod.metadata, observed.cluster.metadata.uid.as_deref())))
}

/// Reads the backup before an upgrade, or else the schedule for it.
pub async fn upgrade_backup(
    context: &Context,
    observed: &mut Observed,
    name: &str,
    schedule: &str,
) -> Result<(), Error> {
    observed.upgrade_backup = observed.api(context).get_opt(name).await?;
    if observed.upgrade_backup.is_none() {
        observed.upgrade_schedule = observed.api(context).get_opt(schedule).await?;
    }
    Ok(())
}

/// Returns the defragmentations of a cluster. A namespace may have a thousand clusters, so those that the operator has made
/// for the others are not read.
pub async fn defragmentations(
    context: &Context,
    namespace: &str,
    cluster: &str,
) -> Result<Vec<EtcdDefragmentation>, Error> {
    let api = Api::<EtcdDefragmentation>::namespaced(context.client.clone(), namespace);
    let mut all = Vec::new();
    // No cluster has a name that does not fit into a label.
    let own = (cluster.len() <= 63).then(|| format!("{CLUSTER}={cluster}"));
    for labels in own.into_iter().chain([format!("!{CLUSTER}")]) {
        all.extend(api.list(&ListParams::default().labels(&labels)).await?);
    }
    all.retain(|one| one.spec.cluster_ref.name == cluster);
    Ok(all)
}

/// Queries every running member, and through them the member list, the alarms and the cluster version.
pub async fn query_members(context: &Context, observed: &mut Observed) {
    member_list::read(context, observed).await;
    observed.connected_peers = connected_peers(context, observed).await;
    let session = observed.session();
    if observed.member_list.is_err() {
        return;
    }
    observed.alarms = context.etcd.alarms(&session).await.unwrap_or_default();
    if observed.alarms.iter().any(Alarm::is_unattributed) {
        observed.data_hashes = data_hashes(context, observed).await;
    }
    if let Some(first) = session.endpoints.first() {
        observed.cluster_version = context.etcd.cluster_version(&session.at(first)).await.ok();
    }
}

/// Returns the peers that healthy members are connected to. Queries only if a running member does not answer.
async fn connected_peers(context: &Context, observed: &Observed) -> BTreeSet<u64> {
    let is_silent = |member: &ObservedMember| member.facts.is_err() && member.running().is_some();
    if !observed.members.iter().any(is_silent) {
        return BTreeSet::new();
    }
    let answering = observed.members.iter().filter(|member| member.facts.is_ok());
    let urls: Vec<String> = answering.filter_map(|member| observed.metrics_url(member)).collect();
    let requests = urls.iter().map(|url| context.etcd.connected_peers(url));
    join_all(requests).await.into_iter().flatten().flatten().collect()
}

async fn data_hashes(context: &Context, observed: &Observed) -> BTreeMap<u64, DataHash> {
    let facts = observed.members.iter().filter_map(|member| member.facts.as_ref().ok());
    let Some(revision) = facts.map(|facts| facts.revision).min() else {
        return BTreeMap::new();
    };
    let voters = observed.members.iter().filter(|member| member.is_responsive_voter());
    let requests = voters.filter_map(|member| Some((member.id()?, observed.endpoint(member)?)));
    let answers = requests.map(async |(id, at)| {
        Some((
            id,
            context
                .etcd
                .data_hash(&observed.session().at(&at), revision)
                .await
                .ok()?,
        ))
    });
    join_all(answers).await.into_iter().flatten().collect()
}

async fn facts(context: &Context, observed: &Observed, member: &ObservedMember) -> Result<MemberFacts, EtcdError> {
    match observed.endpoint(member) {
        Some(endpoint) => context.etcd.facts(&observed.session().at(&endpoint)).await,
        None => Err(EtcdError::Unreachable("its pod is not running".into())),
    }
}

impl Observed {
    /// Creates an observed state that knows only the Kubernetes objects; etcd has not been queried yet.
    pub fn of(cluster: Arc<EtcdCluster>, names: ObjectNames, now: Timestamp, objects: Objects) -> Self {
        Self {
            declared: cluster.spec.clone(),
            cluster,
            names,
            now,
            watched_since: Timestamp::MIN,
            members: objects.members,
            strays: objects.strays,
            orphans: objects.orphans,
            left_claims: objects.left_claims,
            left_records: objects.left_records,
            highest_serial_of_volumes: objects.highest_serial_of_volumes,
            kept: objects.kept,
            member_list: Err(EtcdError::Unreachable("not queried yet".into())),
            has_foreign_list: false,
            alarms: Vec::new(),
            connected_peers: BTreeSet::new(),
            data_hashes: BTreeMap::new(),
            cluster_version: None,
            credentials: ClientCredentials::default(),
            restore_source: None,
            rollback: None,
            backup_check: BackupCheck::default(),
            restore_pod: None,
            adoption: None,
            adopter: None,
            copy_pod: None,
            upgrade_backup: None,
            upgrade_schedule: None,
            step_failure: None,
            needs_restart_for_ca: Vec::new(),
            blocked_pods: None,
            incomplete: None,
            problems: Vec::new(),
        }
    }

    /// Returns the API for the cluster's namespace.
    pub fn api<K: Managed>(&self, context: &Context) -> Api<K> {
        Api::namespaced(context.client.clone(), &self.names.namespace)
    }

    /// Returns the client endpoint of a member, if its pod has an address.
    pub fn endpoint(&self, member: &ObservedMember) -> Option<Endpoint> {
        let scheme = member.client_scheme(&self.cluster.spec.tls.client);
        self.at(member, scheme, CLIENT_PORT)
    }

    /// Returns the peer endpoint of a member, if its pod has an address.
    pub fn peer_endpoint(&self, member: &ObservedMember) -> Option<Endpoint> {
        let scheme = if member.record.spec.peer_url.starts_with("https") {
            "https"
        } else {
            "http"
        };
        self.at(member, scheme, PEER_PORT)
    }

    pub fn metrics_url(&self, member: &ObservedMember) -> Option<String> {
        self.at(member, "http", METRICS_PORT).map(|endpoint| endpoint.url)
    }

    fn at(&self, member: &ObservedMember, scheme: &str, port: i32) -> Option<Endpoint> {
        let host = pods::host(member.running()?)?;
        Some(Endpoint {
            url: format!("{scheme}://{host}:{port}"),
            server_name: self.names.member_host(&member.record.name_any()),
        })
    }

    /// Returns a session for requests that any member can serve: with all voters that answer, leader first.
    pub fn session(&self) -> EtcdSession {
        let mut voters: Vec<&ObservedMember> = self
            .members
            .iter()
            .filter(|member| member.is_responsive_voter())
            .collect();
        voters.sort_by_key(|member| !member.is_leader());
        EtcdSession {
            credentials: self.credentials.clone(),
            endpoints: voters.iter().filter_map(|member| self.endpoint(member)).collect(),
        }
    }

    pub fn member(&self, name: &str) -> Option<&ObservedMember> {
        self.members.iter().find(|member| member.name() == name)
    }

    /// Returns the members that are not being removed.
    pub fn staying(&self) -> impl Iterator<Item = &ObservedMember> {
        self.members.iter().filter(|member| !member.is_leaving())
    }

    /// Returns the quorum recovery that is in progress.
    pub fn recovery(&self) -> Option<&RecoveryStatus> {
        let recovery = self.cluster.status.as_ref()?.recovery.as_ref();
        recovery.filter(|recovery| recovery.phase != RecoveryPhase::Done)
    }

    /// Returns the survivor of that recovery once it may run alone.
    pub fn forced_survivor(&self) -> Option<&str> {
        let recovery = self.recovery()?;
        (recovery.phase >= RecoveryPhase::Forcing).then_some(&recovery.survivor)
    }

    pub fn is_rolling_back(&self) -> bool {
        let rollback = self
            .cluster
            .status
            .as_ref()
            .and_then(|status| status.roll_back.as_ref());
        rollback.is_some_and(|rollback| rollback.phase != RollBackPhase::Done)
    }

    /// Returns whether an EtcdMember has yet to be recreated from its volume claim.
    pub fn has_orphans(&self) -> bool {
        self.orphans
            .iter()
            .any(|claim| claim.metadata.deletion_timestamp.is_none())
    }

    pub fn leader(&self) -> Option<&ObservedMember> {
        self.members.iter().find(|member| member.is_leader())
    }

    /// Returns whether only the operator is cut off: no member answers it, but the kubelet reports a member as ready,
    /// which takes a quorum.
    pub fn is_cut_off(&self) -> bool {
        self.member_list.is_err()
            && !self.has_foreign_list
            && self.cluster_id().is_some()
            && self.members.iter().any(ObservedMember::is_ready)
    }
}

impl ObservedMember {
    pub fn name(&self) -> &str {
        self.record.meta().name.as_deref().unwrap_or_default()
    }

    /// Returns the pod if its containers run and it is not being deleted.
    pub fn running(&self) -> Option<&Pod> {
        let pod = self.pod.as_ref()?;
        let phase = pod.status.as_ref()?.phase.as_deref()?;
        (phase == "Running" && pod.meta().deletion_timestamp.is_none()).then_some(pod)
    }

    /// Returns whether the member answers and is a voter.
    fn is_responsive_voter(&self) -> bool {
        self.facts.as_ref().is_ok_and(|facts| !facts.is_learner)
    }

    pub fn is_leader(&self) -> bool {
        let is_leader = |facts: &MemberFacts| facts.leader_id != 0 && facts.leader_id == facts.member_id;
        self.facts.as_ref().is_ok_and(is_leader)
    }

    pub fn is_ready(&self) -> bool {
        self.running().and_then(pods::ready).is_some() && self.data_loss.is_none()
    }

    /// Returns whether the member answers, knows a leader, and has a ready pod.
    pub fn is_healthy(&self) -> bool {
        self.why_unhealthy().is_none()
    }

    /// etcd's member ID, as stored in the EtcdMember.
    pub fn id(&self) -> Option<u64> {
        u64::from_str_radix(self.record.spec.member_id.as_deref()?, 16).ok()
    }

    pub fn is_leaving(&self) -> bool {
        self.record.spec.leaving.is_some()
    }

    /// Returns the scheme that the pod was created with. A change of the cluster's spec affects it only after a
    /// restart.
    fn client_scheme(&self, desired: &TlsSource) -> &'static str {
        let made_for = self.pod.as_ref().and_then(|pod| pod.annotations().get(CLIENT_SCHEME));
        match made_for.map(String::as_str) {
            Some("https") => "https",
            Some("http") => "http",
            _ if desired.is_on() => "https",
            _ => "http",
        }
    }

    /// Returns a text for users that says why the member is unhealthy.
    pub fn why_unhealthy(&self) -> Option<String> {
        if let Some(evidence) = &self.data_loss {
            return Some(format!("it has lost data: {evidence}"));
        }
        let Some(pod) = &self.pod else {
            return Some("it has no pod".into());
        };
        if pod.meta().deletion_timestamp.is_some() {
            return Some("its pod is being deleted".into());
        }
        if self.running().is_none() {
            return Some(pods::why_not_running(pod));
        }
        match &self.facts {
            Err(error) => Some(pods::why_not_answering(pod, error)),
            Ok(facts) if facts.leader_id == 0 => Some("it knows no leader".into()),
            Ok(facts) if facts.corrupt().any(|id| id == facts.member_id) => {
                Some("its data are corrupt: etcd found that they differ from the other members'".into())
            }
            // While a corruption alarm is active no member reports ready, whichever member is corrupt, so the pod's
            // readiness says nothing here.
            Ok(facts) if facts.corrupt().next().is_some() => None,
            Ok(_) if !self.is_ready() => Some("its pod is not ready".into()),
            Ok(_) => None,
        }
    }
}
