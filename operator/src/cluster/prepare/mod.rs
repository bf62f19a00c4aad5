//! Completes the observed state, and writes what does not wait for the plan: Services, the disruption budget,
//! certificates and passwords.
//!
//! Invariant: a failure becomes a problem in the status and a warning, and the reconcile continues. Only a write
//! conflict ends it, because what was read is then out of date.

pub mod auth;
mod certificates;
mod children;
mod conversion;
mod failure;
mod secure;

use super::desired::DesiredState;
use super::observe::{self, Observed};
use super::space::{HIGH_USAGE_PERCENT, quota_bytes};
use super::status::SecurityState;
use super::{plan, rollback};
use crate::error::Error;
use crate::names::key_of;
use crate::problem::Problem;
use crate::state::context::Context;
use failure::Task;
use taffrail_etcd_client::EtcdSession;

/// Results of earlier steps of the same reconcile. Reading all Services and Secrets again after each step would cause
/// most of the operator's requests to the API server.
#[derive(Default)]
pub struct Prepared {
    problems_of_children: Option<Vec<Problem>>,
    certificates: Option<secure::CachedCertificates>,
}

/// Prepares the cluster and queries its members. Fails only with a conflict.
pub async fn run(context: &Context, observed: &mut Observed, prepared: &mut Prepared) -> Result<SecurityState, Error> {
    if prepared.problems_of_children.is_none() && !observed.cluster.spec.paused {
        prepared.problems_of_children = Some(children::apply(context, observed).await?);
        conversion::warn(context, observed).await;
    }
    observed
        .problems
        .extend(prepared.problems_of_children.iter().flatten().cloned());
    let certificates = secure::certificates(context, observed, &mut prepared.certificates).await?;
    secure::user(context, observed).await?;
    observe::query_members(context, observed).await;
    let auth_enabled = secure::passwords(context, observed).await?;
    update_watchlist(context, observed);
    rollback::admit(context, observed).await;
    if let Err(error) = observe::work(context, observed).await {
        let status = observed.cluster.status.as_ref();
        observed.adoption = status.and_then(|status| status.adoption.clone());
        mark_incomplete(context, observed, error).await?;
    } else {
        rollback::report(context, observed).await;
    }
    Ok(SecurityState {
        certificates,
        auth_enabled,
    })
}

/// Reads the backup that must precede an upgrade, if one is due. Fails only with a conflict.
pub async fn upgrade_backup(context: &Context, observed: &mut Observed, desired: &DesiredState) -> Result<(), Error> {
    if let Some((name, schedule)) = plan::upgrade_backup(observed, desired)
        && let Err(error) = observe::upgrade_backup(context, observed, &name, &schedule).await
    {
        mark_incomplete(context, observed, error).await?;
    }
    Ok(())
}

/// Keeps the planner from concluding that what could not be read does not exist.
async fn mark_incomplete(context: &Context, observed: &mut Observed, error: Error) -> Result<(), Error> {
    let problem = Task::Observation.failed(context, &observed.cluster, error).await?;
    observed.problems.push(problem.clone());
    observed.incomplete = Some(problem);
    Ok(())
}

/// Tells the poller which members to query and how, until the next reconcile.
fn update_watchlist(context: &Context, observed: &Observed) {
    let members = observed.members.iter();
    let watched = EtcdSession {
        credentials: observed.credentials.clone(),
        endpoints: members.filter_map(|member| observed.endpoint(member)).collect(),
    };
    let space_low_bytes = quota_bytes(&observed.cluster.spec).saturating_mul(HIGH_USAGE_PERCENT) / 100;
    context
        .outlets
        .watchlist
        .set(key_of(&*observed.cluster), watched, space_low_bytes);
}
