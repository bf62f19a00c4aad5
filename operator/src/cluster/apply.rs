//! Applies one step. Every step is idempotent: what already exists, or is already deleted, counts as done.

mod pods;

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::api::Api;
use kube::{Resource, ResourceExt};

use serde_json::{Value, json};
use taffrail_crds::{
    ACCEPT_DATA_LOSS, CLUSTER, CLUSTER_UID, EtcdCluster, EtcdClusterStatus, EtcdMember, GENERATION, KEPT, KEPT_SINCE,
    POD_HASH, RECOVER_FROM, RECOVERY, ROLE, RecoveryPhase, RecoveryStatus, RestorePhase, SWITCH,
};

use super::desired::DesiredState;
use super::observe::{Observed, own_pod};
use super::plan::Step;
use super::safety::Approved;
use super::{resources, rollback, status};
use crate::error::Error;
use crate::kube::objects::{Managed, create, create_owned, delete, merge};
use crate::kube::owner::{is_owned_by, owner};
use crate::state::context::Context;
use crate::work::adopter::{Adopter, adopter};
use crate::work::copy::{copy_pod, is_complete, kept_claim, kept_name};
use crate::work::result;
use taffrail_etcd_client::EtcdError;

/// Annotation of disruption budgets: the pod that was removed from the cluster last.
const DISOWNED: &str = "etcd.taffrail.dev/disowned";

/// Whether the step is complete, so that the next one can be planned at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StepResult {
    Done,
    /// etcd cannot do it yet. Retry later.
    NotYet,
}

/// One step on one cluster.
pub struct StepExecutor<'a> {
    pub context: &'a Context,
    pub observed: &'a Observed,
    pub desired: &'a DesiredState,
}

impl StepExecutor<'_> {
    /// Applies the step. After an error it may still have been applied.
    pub async fn execute(&self, approved: &Approved) -> Result<StepResult, Error> {
        let plan = approved.plan();
        match &plan.step {
            Step::Nothing | Step::Wait(_) => Ok(()),
            Step::CreateMember { serial, seed } => self.create_member(*serial, *seed).await,
            Step::RecreateMember { claim, .. } => self.recreate_member(claim).await,
            Step::AdoptVolume { claim } => {
                let labels = json!({"metadata": {"labels": {CLUSTER_UID: self.observed.cluster.uid()}}});
                merge(&self.api::<PersistentVolumeClaim>(), claim, labels).await
            }
            Step::AdoptMember { member, volume_uid } => {
                let mut patch = json!({"metadata": {"ownerReferences": owner(&self.observed.cluster)}});
                if let Some(uid) = volume_uid {
                    patch["spec"] = json!({"volumeUid": uid});
                }
                merge(&self.api::<EtcdMember>(), member, patch).await
            }
            Step::CreateVolume { member } => self.create_volume(member).await,
            Step::RecordVolume { member, uid } => self.patch_member_spec(member, json!({"volumeUid": uid})).await,
            Step::AddLearner { member } => return self.add_learner(member).await,
            Step::RecordMemberId {
                member,
                id,
                initial_cluster,
            } => self.store_member_id(member, *id, initial_cluster).await,
            Step::RecordClusterId { id } => {
                self.change_status(|status| {
                    status.cluster_id = Some(format!("{id:x}"));
                    if status.roll_back.is_none() {
                        // Requests in the manifest of a new cluster were meant for an earlier one.
                        self.observed.remember_roll_back(status);
                        self.observed.remember_recovery(status);
                    }
                })
                .await
            }
            Step::CreatePod { member } => self.create_pod(member).await,
            Step::DeletePod { pod, uid } => self.delete_pod(pod, uid, plan.is_restart()).await,
            Step::LabelPod { pod, role } => {
                let labels = json!({"metadata": {"labels": {ROLE: role}}});
                merge(&self.api::<Pod>(), pod, labels).await
            }
            Step::RecordGeneration { pod, generation } => {
                let annotations = json!({"metadata": {"annotations": {GENERATION: generation.to_string()}}});
                merge(&self.api::<Pod>(), pod, annotations).await
            }
            Step::ReleasePod { pod } => self.disown_pod(pod).await,
            Step::PromoteLearner { id, .. } => return self.promote(*id).await,
            Step::MoveLeader { from, to } => Ok(self
                .context
                .etcd
                .move_leader(&self.observed.session().at(from), *to)
                .await?),
            Step::StartMemberRemoval { member, leaving } => {
                self.patch_member_spec(member, json!({"leaving": leaving})).await
            }
            Step::CancelMemberRemoval { member } => self.patch_member_spec(member, json!({"leaving": null})).await,
            Step::RemoveMember { id, .. } => return self.remove(*id).await,
            Step::DeleteVolume { claim, uid } => delete(&self.api::<PersistentVolumeClaim>(), claim, uid, None).await,
            Step::RetainVolume { claim, reason } => self.keep_volume(claim, reason).await,
            Step::RetireVolume { claim, reason } => {
                let kept =
                    json!({"metadata": {"annotations": {KEPT: reason, KEPT_SINCE: self.observed.now.to_string()}}});
                merge(&self.api::<PersistentVolumeClaim>(), claim, kept).await
            }
            Step::ReviveVolume { claim, .. } => {
                let used = json!({"metadata": {"annotations": {KEPT: null, KEPT_SINCE: null}}});
                merge(&self.api::<PersistentVolumeClaim>(), claim, used).await
            }
            Step::ExpandVolume { claim, size } => {
                let spec = json!({"spec": {"resources": {"requests": {"storage": size}}}});
                merge(&self.api::<PersistentVolumeClaim>(), claim, spec).await
            }
            Step::DeleteMember { member } => self.delete_member(member).await,
            Step::DisarmAlarm(alarm) => Ok(self.context.etcd.disarm(&self.observed.session(), *alarm).await?),
            Step::Downgrade { action, version } => Ok(self
                .context
                .etcd
                .downgrade(&self.observed.session(), *action, version)
                .await?),
            Step::CreateBackup(backup) => create_owned(&self.api(), "EtcdBackup", backup.as_ref()).await,
            Step::RecoverQuorum(recovery) => self.store_recovery(recovery.as_ref()).await,
            Step::CopyVolume { survivor, claim } => return self.keep_aside(survivor, claim).await,
            Step::ForceNewCluster { member, on } => {
                self.patch_member_spec(member, json!({"forceNewCluster": on})).await
            }
            Step::Restore(restore) => {
                self.change_status(|status| status.restore = Some(*restore.clone()))
                    .await
            }
            Step::RestoreVolume { member } => self.run_restore(member).await,
            Step::CompleteRestore { member, key } => self.remember_restored(member, key).await,
            Step::StartAdoption => self.start_adoption().await,
            Step::MoveClients { pod } => {
                let annotations = json!({"metadata": {"annotations": {SWITCH: "now"}}});
                merge(&self.api::<Pod>(), pod, annotations).await
            }
            Step::CheckBackup(backup) => rollback::check_backup(self.context, self.observed, backup).await,
            Step::RollBack { roll_back, restore } => {
                rollback::store_progress(self.context, self.observed, roll_back, restore.as_deref()).await
            }
        }
        .map(|()| StepResult::Done)
    }

    fn api<K: Managed>(&self) -> Api<K> {
        self.observed.api(self.context)
    }

    /// Reserves the serial number before the name is used, so that it is never used again, even if the creation fails.
    async fn create_member(&self, serial: i64, seed: bool) -> Result<(), Error> {
        self.change_status(|status| status.next_serial = serial + 1).await?;
        let name = self.observed.names.member(serial);
        let peer_url = self.desired.peer_url(&self.observed.names, &name);
        let mut record = resources::member(&self.observed.cluster, name, serial, seed, peer_url);
        let default = &self.context.settings.member_defaults.storage_class_name;
        record.spec.class_name = record.spec.class_name.take().or(default.clone());
        create_owned(&self.api(), "EtcdMember", &record).await
    }

    async fn recreate_member(&self, claim: &str) -> Result<(), Error> {
        let claim = self.observed.orphans.iter().find(|one| one.name_any() == claim);
        let record = claim.and_then(|claim| resources::recreated_from_claim(&self.observed.cluster, claim));
        let record = record.ok_or_else(|| Error::Gone("the volume claim".into()))?;
        create_owned(&self.api(), "EtcdMember", &record).await
    }

    async fn create_volume(&self, member: &str) -> Result<(), Error> {
        let claim = resources::volume(&self.observed.cluster, self.record(member)?);
        self.create_claim(&claim).await
    }

    async fn create_claim(&self, claim: &PersistentVolumeClaim) -> Result<(), Error> {
        match create(&self.api(), claim).await? {
            true => Ok(()),
            // The operator may have created the claim a moment ago and not observed it yet.
            false => self.check_existing_claim(claim).await,
        }
    }

    /// Accepts an existing claim only if it belongs to this member.
    async fn check_existing_claim(&self, desired: &PersistentVolumeClaim) -> Result<(), Error> {
        let name = desired.name_any();
        let found = self.api::<PersistentVolumeClaim>().get(&name).await?;
        let same = |key: &str| found.labels().get(key) == desired.labels().get(key);
        if same(taffrail_crds::CLUSTER_UID) && same(taffrail_crds::MEMBER) {
            return Ok(());
        }
        let kind = "PersistentVolumeClaim";
        Err(Error::Foreign { kind, name })
    }

    fn on_platform(&self, mut pod: Pod) -> Pod {
        pod.spec = pod.spec.map(|spec| self.context.settings.on_platform(spec));
        pod
    }

    /// Removes the cluster label from a pod. Kubernetes recomputes a disruption budget only when the budget or one of
    /// its pods changes, and this pod is no longer one of them. So the budget is changed as well.
    async fn disown_pod(&self, pod: &str) -> Result<(), Error> {
        let labels = json!({"metadata": {"labels": {CLUSTER: null}}});
        merge(&self.api::<Pod>(), pod, labels).await?;
        let (budgets, name) = (self.api::<PodDisruptionBudget>(), &self.observed.names.cluster);
        let found = budgets.get_opt(name).await?;
        if !found.is_some_and(|budget| self.is_owned(&budget)) {
            return Ok(());
        }
        let note = json!({"metadata": {"annotations": {DISOWNED: pod}}});
        merge(&budgets, name, note).await
    }

    async fn add_learner(&self, member: &str) -> Result<StepResult, Error> {
        let peer_url = &self.record(member)?.spec.peer_url;
        let added = self.context.etcd.add_learner(&self.observed.session(), peer_url).await;
        match added {
            Ok(_) | Err(EtcdError::PeerUrlExists) => Ok(StepResult::Done),
            Err(EtcdError::TooManyLearners | EtcdError::Unhealthy(_)) => Ok(StepResult::NotYet),
            Err(error) => Err(error.into()),
        }
    }

    async fn store_member_id(&self, member: &str, id: u64, initial_cluster: &str) -> Result<(), Error> {
        let mut note = json!({"memberId": format!("{id:x}")});
        if self.record(member)?.spec.initial_cluster.is_none() && !self.record(member)?.spec.seed {
            note["initialCluster"] = json!(initial_cluster);
        }
        self.patch_member_spec(member, note).await
    }

    async fn promote(&self, id: u64) -> Result<StepResult, Error> {
        match self.context.etcd.promote(&self.observed.session(), id).await {
            Ok(()) | Err(EtcdError::NotLearner) => Ok(StepResult::Done),
            Err(EtcdError::LearnerNotReady | EtcdError::Unhealthy(_)) => Ok(StepResult::NotYet),
            Err(error) => Err(error.into()),
        }
    }

    /// Reads the member list again, because the decision to remove a member must still be valid.
    async fn remove(&self, id: u64) -> Result<StepResult, Error> {
        let now = self.context.etcd.member_list(&self.observed.session()).await?;
        if self.observed.member_list.as_ref() != Ok(&now) {
            return Ok(StepResult::NotYet);
        }
        match self.context.etcd.remove(&self.observed.session(), id).await {
            Ok(()) | Err(EtcdError::MemberNotFound) => Ok(StepResult::Done),
            Err(EtcdError::Unhealthy(_)) => Ok(StepResult::NotYet),
            Err(error) => Err(error.into()),
        }
    }

    /// Keeps the claim for people. From now on it is not deleted with the cluster.
    async fn keep_volume(&self, claim: &str, reason: &str) -> Result<(), Error> {
        let kept = json!({"metadata": {"annotations": {KEPT: reason}, "ownerReferences": null}});
        merge(&self.api::<PersistentVolumeClaim>(), claim, kept).await
    }

    async fn delete_member(&self, member: &str) -> Result<(), Error> {
        let uid = self.record(member)?.uid().unwrap_or_default();
        delete(&self.api::<EtcdMember>(), member, &uid, None).await
    }

    async fn store_recovery(&self, recovery: Option<&RecoveryStatus>) -> Result<(), Error> {
        if let Some(done) = recovery.filter(|one| one.phase == RecoveryPhase::Done) {
            self.delete_copy_pod(&kept_name(done)).await?;
        }
        let before = self
            .observed
            .cluster
            .status
            .as_ref()
            .and_then(|status| status.recovery.as_ref());
        let is_new = |before: &&RecoveryStatus| recovery.is_none_or(|recovery| recovery.started != before.started);
        if let Some(cancelled) = before
            .filter(|before| before.phase != RecoveryPhase::Done)
            .filter(is_new)
        {
            self.delete_partial_copy(&kept_name(cancelled)).await?;
        }
        self.change_status(|status| {
            status.recovery = recovery.cloned();
            // The survivor's volume may have been restored by hand, which gives the cluster another ID.
            if let (Some(_), Ok(list)) = (self.observed.forced_survivor(), &self.observed.member_list) {
                status.cluster_id = Some(format!("{:x}", list.cluster_id));
            }
            self.observed.remember_recovery(status);
        })
        .await?;
        self.remove_request(RECOVER_FROM).await?;
        match recovery.is_none_or(|recovery| recovery.phase >= RecoveryPhase::Forcing) {
            true => self.remove_request(RECOVERY).await,
            false => Ok(()),
        }
    }

    /// Deletes the pod that copies and an incomplete copy.
    async fn delete_partial_copy(&self, name: &str) -> Result<(), Error> {
        self.delete_copy_pod(name).await?;
        let is_partial = |claim: &&PersistentVolumeClaim| claim.name_any() == name && !is_complete(claim);
        match self.observed.kept.iter().find(is_partial) {
            Some(claim) => {
                delete(
                    &self.api::<PersistentVolumeClaim>(),
                    name,
                    &claim.uid().unwrap_or_default(),
                    None,
                )
                .await
            }
            None => Ok(()),
        }
    }

    fn operator_image(&self) -> Result<&str, Error> {
        let image = self.context.settings.operator_image.as_deref();
        image.ok_or(Error::NoOperatorImage)
    }

    async fn run_restore(&self, member: &str) -> Result<(), Error> {
        let taffrail = self.context.settings.taffrail_image(&self.desired.pods.image);
        let images = (self.operator_image()?, taffrail);
        let restore = self.observed.restore_status();
        let restore = restore.ok_or_else(|| Error::Gone("status.restore".into()))?;
        let record = self.record(member)?;
        let mut pod = resources::restore_pod(&self.desired.pods, record, restore, images);
        pod.annotations_mut()
            .insert(POD_HASH.into(), self.desired.pod_hash(record));
        create(&self.api(), &self.on_platform(pod)).await?;
        Ok(())
    }

    async fn start_adoption(&self) -> Result<(), Error> {
        let image = self.context.settings.taffrail_image(&self.desired.pods.image);
        let restore = self.observed.restore_status();
        let source = restore.and_then(|restore| restore.cluster.as_ref());
        let source = source.ok_or_else(|| Error::Gone("status.restore.cluster".into()))?;
        let pods = &self.desired.pods;
        let inputs = Adopter {
            cluster: &pods.cluster,
            names: &pods.names,
            server_secret: pods.mounts.client.as_deref(),
            ipv6: pods.ipv6,
        };
        let adopter = adopter(&inputs, source, image);
        create_owned(&self.api(), "Pod", &self.on_platform(adopter)).await
    }

    /// Update the EtcdMember first: it prevents that the volume is restored again.
    async fn remember_restored(&self, member: &str, key: &str) -> Result<(), Error> {
        self.patch_member_spec(member, json!({"restoredFrom": key})).await?;
        let now = self.observed.now.to_string();
        let warning = self.observed.restore_pod.as_ref().and_then(result::warning);
        let artifact = self.observed.restore_pod.as_ref().and_then(result::artifact);
        self.change_status(|status| {
            if let Some(restore) = &mut status.restore {
                restore.phase = RestorePhase::Restored;
                restore.finished_at = Some(now);
                restore.artifact = artifact
                    .filter(|_| restore.folder.is_some())
                    .or(restore.artifact.take());
                // Leaving out later changes is the purpose of a rollback.
                let warning = warning.filter(|_| restore.until.is_some() || !restore.roll_back);
                let reason = if restore.until.is_some() {
                    "PerhapsIncomplete"
                } else {
                    "ChangesLeftOut"
                };
                restore.reason = warning.is_some().then(|| reason.into());
                restore.message = warning;
            }
        })
        .await
    }

    /// Removes the annotations of a request after it has been carried out, so that each confirmation counts only once.
    async fn remove_request(&self, of: &str) -> Result<(), Error> {
        let annotations = json!({of: Value::Null, ACCEPT_DATA_LOSS: Value::Null});
        let used = json!({"metadata": {"annotations": annotations}});
        match self.observed.cluster.annotations().contains_key(of) {
            true => merge(&self.api::<EtcdCluster>(), &self.observed.names.cluster, used).await,
            false => Ok(()),
        }
    }

    /// Creates the claim and the pod that copies, waits for the pod and marks the copy as complete. Skips what is
    /// already done.
    async fn keep_aside(&self, survivor: &str, name: &str) -> Result<StepResult, Error> {
        let member = self.observed.member(survivor).and_then(|member| member.volume.as_ref());
        let volume = member.ok_or_else(|| Error::Gone("the survivor's volume".into()))?;
        let image = self.operator_image()?;
        self.create_claim(&kept_claim(&self.observed.cluster, volume, name.to_owned()))
            .await?;
        let from = volume.name_any();
        let copy_pod = copy_pod(&self.observed.cluster, image, (&from, name), name.to_owned());
        create(&self.api(), &self.on_platform(copy_pod)).await?;
        let pods = self.api::<Pod>();
        let pod = pods.get(name).await?;
        if !self.is_owned(&pod) {
            let (kind, name) = ("Pod", name.to_owned());
            return Err(Error::Foreign { kind, name });
        }
        if result::phase(&pod) != "Succeeded" {
            return Ok(StepResult::NotYet);
        }
        // Delete the pod first: once the claim is marked as complete, nothing looks for the pod any more.
        delete(&pods, name, &pod.uid().unwrap_or_default(), None).await?;
        self.keep_volume(name, "BeforeQuorumRecovery").await?;
        Ok(StepResult::Done)
    }

    fn is_owned(&self, object: &impl Resource) -> bool {
        is_owned_by(object.meta(), self.observed.cluster.metadata.uid.as_deref())
    }

    /// Deletes the pod that copies. A delayed request of the operator may have created it again after the copy was
    /// complete.
    async fn delete_copy_pod(&self, name: &str) -> Result<(), Error> {
        match own_pod(self.context, self.observed, name).await? {
            Some(pod) => delete(&self.api::<Pod>(), name, &pod.uid().unwrap_or_default(), None).await,
            None => Ok(()),
        }
    }

    fn record(&self, member: &str) -> Result<&EtcdMember, Error> {
        let member_found = self.observed.member(member);
        member_found
            .map(|found| &found.record)
            .ok_or_else(|| Error::Gone(member.to_owned()))
    }

    /// Stores fields in the spec of an EtcdMember.
    async fn patch_member_spec(&self, member: &str, spec: Value) -> Result<(), Error> {
        merge(&self.api::<EtcdMember>(), member, json!({"spec": spec})).await
    }

    /// Changes the cluster's status. Fails with a conflict if it has changed since it was read.
    async fn change_status(&self, change: impl FnOnce(&mut EtcdClusterStatus)) -> Result<(), Error> {
        status::change(self.context, &self.observed.cluster, change)
            .await
            .map(drop)
    }
}
