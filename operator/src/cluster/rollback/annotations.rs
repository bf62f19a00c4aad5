//! Turns the annotations that request a rollback into an EtcdRollback.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};
use taffrail_crds::{
    BACKUP_OF, EtcdCluster, EtcdRollback, HANDLED_REQUESTS, MANAGED_BY, MANAGER, ROLL_BACK_ANNOTATIONS,
    ROLL_BACK_REQUEST, ROLL_BACK_TO, ROLL_BACK_UNTIL,
};

use super::continue_with;
use super::verdict::DEFAULT_DEADLINE;
use crate::cluster::observe::Observed;
use crate::error::Error;
use crate::kube::objects::create;
use crate::names::short_hash;
use crate::problem::Problem;
use crate::state::context::Context;

/// Creates the EtcdRollback for a new request, then removes the annotations.
pub async fn convert(context: &Context, observed: &mut Observed) -> Result<(), Error> {
    let Some(text) = observed.new_roll_back_request().filter(|_| observed.accepts_rollback()) else {
        return copy_handled(context, observed).await;
    };
    let request = match object(&observed.cluster, &text) {
        Ok(request) => request,
        Err(problem) => {
            observed.problems.push(problem);
            return Ok(());
        }
    };
    if !create(&observed.api(context), &request).await? {
        let note = format!(
            "the request to {text} already exists as EtcdRollback {}. For a new one, change {ROLL_BACK_REQUEST}",
            request.name_any()
        );
        context
            .outlets
            .events
            .warn(&*observed.cluster, "RequestRepeated", &note)
            .await;
    }
    let mut status = observed.cluster.status.clone().unwrap_or_default();
    observed.remember_roll_back(&mut status);
    annotate(context, observed, &status.handled_requests, &ROLL_BACK_ANNOTATIONS).await
}

/// Updates the annotation with the handled requests if the status has more, for example from an earlier release.
async fn copy_handled(context: &Context, observed: &mut Observed) -> Result<(), Error> {
    let handled = observed.handled_requests();
    if handled.is_empty() || observed.cluster.annotations().get(HANDLED_REQUESTS) == Some(&json!(handled).to_string()) {
        return Ok(());
    }
    annotate(context, observed, &handled, &[]).await
}

/// Stores the handled requests in an annotation, which backup tools restore, and removes others in the same write. Fails
/// with a conflict if the cluster has changed since it was read.
async fn annotate(
    context: &Context,
    observed: &mut Observed,
    handled: &[String],
    removed: &[&str],
) -> Result<(), Error> {
    let mut annotations: Value = removed.iter().map(|key| (*key, Value::Null)).collect();
    annotations[HANDLED_REQUESTS] = json!(handled).to_string().into();
    let patch =
        json!({"metadata": {"resourceVersion": observed.cluster.resource_version(), "annotations": annotations}});
    let api = observed.api(context);
    let written = api
        .patch(&observed.names.cluster, &PatchParams::default(), &Patch::Merge(patch))
        .await?;
    continue_with(context, observed, written);
    Ok(())
}

/// The same request gets the same name. The object has no owner, so it still prevents a repetition after the
/// EtcdCluster was recreated.
fn object(cluster: &EtcdCluster, text: &str) -> Result<EtcdRollback, Problem> {
    let annotations = cluster.annotations();
    let until = annotations.get(ROLL_BACK_UNTIL).map(|until| {
        let invalid = |why| {
            Problem::new(
                "InvalidPointInTime",
                format!("the annotation {ROLL_BACK_UNTIL}={until} {why}"),
            )
        };
        until.parse().map_err(invalid)
    });
    let name = format!("{}-{}", cluster.name_any(), short_hash(text.as_bytes()));
    let backup = annotations.get(ROLL_BACK_TO).map_or("", String::as_str);
    let mut request = EtcdRollback::for_cluster(&name, cluster, backup, until.transpose()?);
    request.labels_mut().insert(MANAGED_BY.into(), MANAGER.into());
    if let Some(token) = annotations.get(ROLL_BACK_REQUEST) {
        request
            .annotations_mut()
            .insert(ROLL_BACK_REQUEST.into(), token.clone());
    }
    request.spec.backup_of = annotations.get(BACKUP_OF).cloned();
    let deadline = annotated_at(cluster).and_then(|time| time.checked_add(DEFAULT_DEADLINE).ok());
    request.spec.deadline = deadline.map(Time);
    Ok(request)
}

/// Returns the latest time at which the annotations can have been set. An earlier operator may have ignored them for
/// weeks.
fn annotated_at(cluster: &EtcdCluster) -> Option<Timestamp> {
    let times = cluster.managed_fields().iter().filter_map(|entry| {
        let owned = &entry.fields_v1.as_ref()?.0["f:metadata"]["f:annotations"];
        ROLL_BACK_ANNOTATIONS
            .iter()
            .find_map(|key| owned.get(format!("f:{key}")))?;
        Some(entry.time.as_ref()?.0)
    });
    times.max()
}
