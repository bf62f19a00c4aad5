//! Applies the Services and the disruption budget, and corrects the owners of pods and volume claims.

use std::fmt::Debug;

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::api::{Api, Patch, PatchParams};
use kube::core::NamespaceResourceScope;
use kube::{Resource, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;

use super::failure::Task;
use crate::cluster::observe::Observed;
use crate::cluster::resources;
use crate::error::Error;
use crate::kube::objects::{hashed, matches_desired};
use crate::kube::owner::{is_left_behind, is_owned_by};
use crate::kube::secrets::name_taken;
use crate::names::FIELD_MANAGER;
use crate::problem::Problem;
use crate::state::context::Context;

/// Applies the Services and the disruption budget, and reverts changes that others made to them.
/// Returns what could not be applied. Fails only with a conflict.
pub async fn apply(context: &Context, observed: &Observed) -> Result<Vec<Problem>, Error> {
    let peers = resources::peer_service(&observed.cluster, &observed.names);
    let clients = resources::client_service(&observed.cluster, &observed.names);
    let budget = resources::budget(&observed.cluster);
    let outcomes = [
        (
            format!("Service {}", peers.name_any()),
            apply_owned(context, observed, "Service", &peers).await,
        ),
        (
            format!("Service {}", clients.name_any()),
            apply_owned(context, observed, "Service", &clients).await,
        ),
        (
            format!("PodDisruptionBudget {}", budget.name_any()),
            apply_owned(context, observed, "PodDisruptionBudget", &budget).await,
        ),
        (
            "pods".into(),
            adopt_restored_pods(context, observed).await.map(|()| None),
        ),
        (
            "volume claims".into(),
            update_volumes(context, observed).await.map(|()| None),
        ),
    ];
    let mut problems = Vec::new();
    for (what, outcome) in outcomes {
        match outcome {
            Ok(problem) => problems.extend(problem),
            Err(error) => problems.push(Task::Update(&what).failed(context, &observed.cluster, error).await?),
        }
    }
    Ok(problems)
}

/// Sets the owner of pods that a backup tool restored without one. They would remain when their EtcdMembers are
/// deleted.
async fn adopt_restored_pods(context: &Context, observed: &Observed) -> Result<(), Error> {
    let api: Api<Pod> = Api::namespaced(context.client.clone(), &observed.names.namespace);
    for member in &observed.members {
        let without_owner = |pod: &&Pod| is_left_behind(&pod.metadata, &observed.names.cluster);
        let Some(pod) = member.pod.as_ref().filter(without_owner) else {
            continue;
        };
        let owner: Vec<_> = member.record.controller_owner_ref(&()).into_iter().collect();
        let patch = json!({"metadata": {"uid": pod.uid(), "ownerReferences": owner}});
        api.patch(&pod.name_any(), &PatchParams::default(), &Patch::Merge(patch))
            .await?;
    }
    Ok(())
}

/// Applies an object, unless the name is taken by an object of somebody else.
async fn apply_owned<K>(
    context: &Context,
    observed: &Observed,
    kind: &str,
    desired: &K,
) -> Result<Option<Problem>, Error>
where
    K: Resource<Scope = NamespaceResourceScope> + Clone + Serialize + DeserializeOwned + Debug,
    K::DynamicType: Default,
{
    let api: Api<K> = Api::namespaced(context.client.clone(), &observed.names.namespace);
    let name = desired.name_any();
    // A field that is no longer desired is only noticed by the hash. Applying the object again removes the field.
    let desired = &hashed(desired);
    let found = api.get_opt(&name).await?;
    if let Some(found) = &found {
        let is_ours = is_owned_by(found.meta(), observed.cluster.metadata.uid.as_deref());
        if !is_ours && !is_left_behind(found.meta(), &observed.names.cluster) {
            return Ok(Some(name_taken(kind, &name)));
        }
        if matches_desired(found, desired) {
            return Ok(None);
        }
    }
    let as_manager = PatchParams::apply(FIELD_MANAGER).force();
    api.patch(&name, &as_manager, &Patch::Apply(desired)).await?;
    Ok(None)
}

/// Sets the owners of volume claims by the current retention policy, and the annotations that say whose data they hold.
async fn update_volumes(context: &Context, observed: &Observed) -> Result<(), Error> {
    let owners = resources::owner_by_retention(&observed.cluster).unwrap_or_default();
    let api: Api<PersistentVolumeClaim> = Api::namespaced(context.client.clone(), &observed.names.namespace);
    for member in &observed.members {
        let Some(claim) = &member.volume else { continue };
        let identity = resources::identity(&observed.cluster, &member.record);
        let has_owner = |claim: &PersistentVolumeClaim| claim.owner_references().iter().any(|one| owners.contains(one));
        let as_declared = if owners.is_empty() {
            claim.owner_references().is_empty()
        } else {
            has_owner(claim)
        };
        let is_named = identity
            .iter()
            .all(|(key, id)| claim.annotations().get(key) == Some(id));
        if !(as_declared && is_named) && claim.metadata.deletion_timestamp.is_none() {
            let patch = json!({"metadata": {"ownerReferences": owners, "annotations": identity}});
            api.patch(&claim.name_any(), &PatchParams::default(), &Patch::Merge(patch))
                .await?;
        }
    }
    Ok(())
}
