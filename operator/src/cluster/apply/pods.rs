//! Creates and deletes the pods of members.

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::api::PostParams;
use serde_json::json;
use taffrail_crds::{EtcdMember, RESTARTED_FOR, ROLE};

use super::{StepExecutor, merge};
use crate::cluster::observe::ObservedMember;
use crate::cluster::plan::VOTER;
use crate::cluster::rollout;
use crate::error::Error;
use crate::kube::objects::{create_owned, delete};
use crate::kube::pods;

impl StepExecutor<'_> {
    /// Creates the proven or the declared pod, or the other one if Kubernetes accepts only that.
    pub(super) async fn create_pod(&self, name: &str) -> Result<(), Error> {
        let member = self.observed.member(name).ok_or_else(|| Error::Gone(name.to_owned()))?;
        let is_declared = self.desired.gets_declared_pod(member);
        let pod = self.member_pod(member, is_declared);
        let Err(refusal) = create_owned(&self.api(), "Pod", &pod).await else {
            return self.note_choice(member, is_declared).await;
        };
        if refusal.refusal().is_none() {
            return Err(refusal);
        }
        let Some((other, is_other_declared)) = self.accepted_alternative(member, is_declared).await else {
            return Err(refusal);
        };
        // Rules out a temporary refusal, such as a quota that still counted the last pod.
        if self.dry_run(&pod).await.is_ok() {
            return Err(refusal);
        }
        if is_declared {
            let failed = rollout::failed(self.observed, self.desired, member, &refusal.text());
            self.change_status(|status| status.failed_rollout = Some(failed))
                .await?;
        }
        create_owned(&self.api(), "Pod", &other).await?;
        self.note_choice(member, is_other_declared).await
    }

    /// Returns a pod that Kubernetes accepts instead of the refused one, and whether it is the declared pod.
    async fn accepted_alternative(&self, member: &ObservedMember, is_declared: bool) -> Option<(Pod, bool)> {
        let other = Some((self.member_pod(member, !is_declared), !is_declared))
            .filter(|_| self.desired.has_pending_rollout() && self.desired.blocks_roll.is_none());
        let mut candidates = [
            other,
            self.proven_with_declared_priority(member).map(|pod| (pod, false)),
        ];
        if self.desired.rollout.failed.is_some() {
            candidates.reverse();
        }
        for (pod, is_declared) in candidates.into_iter().flatten() {
            if !rollout::is_too_old(self.observed, &pod) && self.dry_run(&pod).await.is_ok() {
                return Some((pod, is_declared));
            }
        }
        None
    }

    /// The PriorityClass of the proven pod may have been deleted, and it has no effect on whether a member works.
    fn proven_with_declared_priority(&self, member: &ObservedMember) -> Option<Pod> {
        let (mut pod, declared) = (
            self.member_pod(member, false),
            self.member_pod(member, true).spec?.priority_class_name,
        );
        let proven = std::mem::replace(&mut pod.spec.as_mut()?.priority_class_name, declared.clone());
        (proven != declared).then_some(pod)
    }

    /// Deletes a pod. If a member is to start again, Kubernetes must accept its next pod first.
    pub(super) async fn delete_pod(&self, name: &str, uid: &str, is_restart: bool) -> Result<(), Error> {
        let observed = self.observed;
        let all_stop = self.desired.replicas == 0 || observed.is_rolling_back() || observed.recovery().is_some();
        let restarts = |member: &&ObservedMember| {
            member.name() == name && (is_restart || !all_stop) && !member.pod.as_ref().is_some_and(pods::has_ended)
        };
        if let Some(member) = observed.staying().find(restarts) {
            let is_declared = is_restart || self.desired.gets_declared_pod(member);
            if let Err(refusal) = self.dry_run_successor(&self.member_pod(member, is_declared)).await {
                let substitute = self.proven_with_declared_priority(member).filter(|_| !is_declared);
                self.dry_run_successor(&substitute.ok_or(refusal)?).await?;
            }
            self.note_choice(member, is_declared).await?;
        }
        delete(&self.api::<Pod>(), name, uid, None).await
    }

    async fn dry_run_successor(&self, pod: &Pod) -> Result<(), kube::Error> {
        match self.dry_run(pod).await {
            // The present pod has the name, and its resources count for a quota.
            Err(kube::Error::Api(status)) if status.code == 409 || status.message.contains("exceeded quota") => Ok(()),
            result => result,
        }
    }

    async fn dry_run(&self, pod: &Pod) -> Result<(), kube::Error> {
        let trial = PostParams {
            dry_run: true,
            ..PostParams::default()
        };
        self.api::<Pod>().create(&trial, pod).await.map(drop)
    }

    fn member_pod(&self, member: &ObservedMember, is_declared: bool) -> Pod {
        let mut pod = self.desired.pod(member, is_declared);
        // A former voter gets the label at once, so that clients find it when it is ready even if the operator cannot
        // reach it.
        if member.was_voter() && member.data_loss.is_none() {
            pod.labels_mut().insert(ROLE.into(), VOTER.into());
        }
        self.on_platform(pod)
    }

    /// Stores whether the rollout has reached the member, so that it gets the same pod after an eviction.
    async fn note_choice(&self, member: &ObservedMember, is_declared: bool) -> Result<(), Error> {
        let hash = (is_declared && self.desired.has_pending_rollout()).then(|| self.desired.pod_hash(&member.record));
        if member.record.annotations().get(RESTARTED_FOR) == hash.as_ref() {
            return Ok(());
        }
        let note = json!({"metadata": {"annotations": {RESTARTED_FOR: hash}}});
        merge(&self.api::<EtcdMember>(), member.name(), note).await
    }
}
