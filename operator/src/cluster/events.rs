//! Logs and counts the steps of a cluster, and records their events.

use k8s_openapi::api::core::v1::ObjectReference;
use kube::runtime::events::EventType;
use kube::{Resource, ResourceExt};
use taffrail_crds::{EtcdCluster, EtcdMember};

use super::plan::{Plan, Step};
use crate::error::Error;
use crate::names::ObjectNames;
use crate::state::context::Context;

/// Logs a step with its reason, and records an event for it or its error.
pub async fn record_step(context: &Context, cluster: &EtcdCluster, plan: &Plan, failed: Option<&Error>) {
    tracing::info!(
        cluster = cluster.name_any(),
        step = plan.step.name(),
        why = plan.why,
        "step"
    );
    let events = &context.outlets.events;
    match failed {
        Some(error) => {
            let note = format!("{}: {}", plan.step.name(), error.text());
            events.warn(cluster, "StepFailed", &note).await;
        }
        None => {
            context.outlets.metrics.step_applied(plan.step.name());
            if !plan.step.is_bookkeeping() {
                let member = match &plan.step {
                    Step::CreateMember { serial, .. } => Some(ObjectNames::of(cluster, "").member(*serial)),
                    step => step.member().map(str::to_owned),
                };
                let member = member.map(|name| member_reference(cluster, &name));
                let kind = if plan.step.is_removal() {
                    EventType::Warning
                } else {
                    EventType::Normal
                };
                events.publish(cluster, member, kind, plan.step.name(), &plan.why).await;
            }
        }
    }
}

/// Reference to the member of an event. It makes Kubernetes count the events of each member separately.
fn member_reference(cluster: &EtcdCluster, name: &str) -> ObjectReference {
    ObjectReference {
        api_version: Some(EtcdMember::api_version(&()).into()),
        kind: Some(EtcdMember::kind(&()).into()),
        name: Some(name.to_owned()),
        namespace: cluster.namespace(),
        ..ObjectReference::default()
    }
}
