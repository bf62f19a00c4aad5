//! Reconciles one EtcdCluster: observe, plan, update the status, apply one step, repeat.

use std::sync::Arc;
use std::time::Duration;

use kube::ResourceExt;
use kube::runtime::controller::Action;
use taffrail_crds::{EtcdCluster, RecoveryPhase, RollBackPhase};

use super::apply::{StepExecutor, StepResult};
use super::desired::{DesiredState, desired};
use super::observe::{self, Observed};
use super::plan::{Phase, Plan, Step, are_caused_by_operator, ensure_running, plan};
use super::secure::{self, CachedCertificates};
use super::status::{self, SecurityState};
use super::{Error, adoption, backup_first, children, ownership, restore};
use crate::context::Context;
use crate::names::ObjectNames;
use crate::problem::Problem;
use crate::runtime::objects;
use crate::runtime::poller::ClusterKey;
use taffrail_etcd_client::EtcdSession;

/// Maximum steps per reconcile. Then other clusters get their turn.
const STEPS_MAX: usize = 24;
/// Requeue interval of a cluster with an unhealthy member, which may be due for replacement.
const UNHEALTHY_INTERVAL: Duration = Duration::from_secs(5);
const CONFLICT_PAUSE: Duration = Duration::from_millis(200);

/// Brings one cluster closer to its desired state.
pub async fn reconcile(cluster: Arc<EtcdCluster>, context: Arc<Context>) -> Result<Action, Error> {
    let mut cached_certificates = None;
    for step_number in 0..STEPS_MAX {
        let Some(fresh) = read(&context, &cluster).await? else {
            return Ok(Action::await_change());
        };
        let fresh = match ownership::claim(&context, fresh).await {
            Ok(Some(own)) => own,
            Ok(None) => return Ok(Action::requeue(ownership::FOREIGN_INTERVAL)),
            Err(error) if error.is_conflict() => return Ok(Action::requeue(CONFLICT_PAUSE)),
            Err(error) => return Err(error),
        };
        let iteration = Iteration::observe(&context, fresh, step_number == 0, &mut cached_certificates).await?;
        match iteration.apply_step(&context).await {
            Ok(Some(requeue)) => return Ok(requeue),
            Ok(None) => {}
            // Somebody else has changed the object: start again from its new state.
            Err(error) if error.is_conflict() => return Ok(Action::requeue(CONFLICT_PAUSE)),
            Err(error) => return Err(error),
        }
    }
    Ok(Action::requeue(Duration::ZERO))
}

/// Reads the current EtcdCluster. Returns None if it is deleted or being deleted; the garbage collector deletes its
/// objects.
async fn read(context: &Context, cluster: &EtcdCluster) -> Result<Option<EtcdCluster>, Error> {
    let namespace = cluster.namespace().unwrap_or_default();
    let fresh = objects::read(&context.client, &namespace, &cluster.name_any()).await?;
    Ok(fresh)
}

/// The observed state and the step that follows from it.
struct Iteration {
    observed: Observed,
    desired: DesiredState,
    plan: Plan,
}

impl Iteration {
    async fn observe(
        context: &Context,
        cluster: EtcdCluster,
        first: bool,
        cached_certificates: &mut Option<CachedCertificates>,
    ) -> Result<Self, Error> {
        let declared = cluster.spec.clone();
        let cluster = Arc::new(context.settings.with_defaults(cluster));
        let names = ObjectNames::of(&cluster, &context.settings.cluster_domain);
        let objects = observe::objects(context, &cluster).await?;
        let mut observed = Observed::of(cluster, names, context.now(), objects);
        observed.declared = declared;
        observed.watched_since = context.outlets.fleet.watched_since(observed.now);
        if first && !observed.cluster.spec.paused {
            children::apply(context, &mut observed).await?;
        }
        let certificates = secure::certificates(context, &mut observed, cached_certificates).await?;
        observed.credentials.user = super::auth::user(context, &observed.cluster).await?;
        observe::query_members(context, &mut observed).await;
        let auth_enabled = secure::passwords(context, &mut observed).await?;
        update_watchlist(context, &observed);
        let certificates = secure::rotate(context, &mut observed, certificates).await?;
        restore::observe_restore(context, &mut observed).await?;
        adoption::observe(context, &mut observed).await?;
        let (desired, plan) = decide(context, &mut observed);
        let plan = backup_first::with_backup_first(context, &observed, &desired, plan).await?;
        let plan = limit_disruption(context, &observed, &desired, plan);
        if !matches!(plan.step, Step::Nothing | Step::Wait(_)) {
            observed.problems.extend(context.outlets.refusals.of(&key(&observed)));
        }
        let security = SecurityState {
            certificates,
            auth_enabled,
        };
        let new_status = status::status(&observed, &desired, &plan, &security);
        // The next write needs the new resource version.
        if let Some(written) = status::write(context, &observed, &new_status).await? {
            observed.cluster = Arc::new(context.settings.with_defaults(written));
        }
        Ok(Self {
            observed,
            desired,
            plan,
        })
    }

    /// Applies the step. Returns when to reconcile again, or None to continue at once.
    async fn apply_step(&self, context: &Context) -> Result<Option<Action>, Error> {
        match &self.plan.step {
            Step::Nothing | Step::Wait(_) => {
                context.outlets.refusals.forget(&key(&self.observed));
                Ok(Some(Action::requeue(self.requeue_after(context))))
            }
            step => {
                let executor = StepExecutor {
                    context,
                    observed: &self.observed,
                    desired: &self.desired,
                };
                let outcome = match step {
                    Step::DeletePod { pod, .. } if self.plan.is_restart() => executor.note_restart(pod).await,
                    _ => Ok(()),
                };
                let outcome = match outcome {
                    Ok(()) => executor.execute(step).await,
                    Err(error) => Err(error),
                };
                context
                    .outlets
                    .refusals
                    .note(key(&self.observed), outcome.as_ref().err());
                context
                    .record_step(&self.observed.cluster, &self.plan, outcome.as_ref().err())
                    .await;
                Ok((outcome? == StepResult::NotYet).then(|| Action::requeue(Duration::from_secs(1))))
            }
        }
    }

    fn requeue_after(&self, context: &Context) -> Duration {
        match &self.plan.step {
            Step::Wait(requeue_after) => *requeue_after,
            _ => self.idle_interval(context),
        }
    }

    fn idle_interval(&self, context: &Context) -> Duration {
        let unhealthy = self.observed.members.iter().any(|member| !member.is_healthy());
        let rotating = self
            .observed
            .cluster
            .status
            .iter()
            .any(|status| status.certificates.iter().any(|one| one.rotation.is_some()));
        match (unhealthy && self.desired.replicas > 0) || rotating {
            true => UNHEALTHY_INTERVAL,
            false => context.settings.resync,
        }
    }
}

/// Holds a step back that is right for one cluster but dangerous for many clusters at the same time.
fn limit_disruption(context: &Context, observed: &Observed, desired: &DesiredState, plan: Plan) -> Plan {
    let (fleet, key) = (&context.outlets.fleet, key(observed));
    let is_unhealthy = observed.cluster_id().is_some() && observed.members.iter().any(|member| !member.is_healthy());
    fleet.note(
        &key,
        is_unhealthy && desired.replicas > 0,
        plan.step == Step::Nothing && !is_unhealthy,
    );
    if let Some(why) = plan
        .step
        .replaces_failed_member()
        .then(|| fleet.why_unhealthy())
        .flatten()
    {
        return Plan::blocked(plan.phase, format!("{}; held back: {why}", plan.why));
    }
    let restarts =
        matches!(plan.step, Step::DeletePod { .. } | Step::MoveLeader { .. }) && plan.phase == Phase::Updating;
    if !restarts || observed.member_list.is_err() || !are_caused_by_operator(observed, desired) {
        return plan;
    }
    match fleet.disrupt(&key, plan.step.name(), context.settings.clusters_disturbed_max) {
        Ok(()) => plan,
        Err(why) => Plan::blocked(plan.phase, why),
    }
}

fn key(observed: &Observed) -> ClusterKey {
    (observed.names.namespace.clone(), observed.names.cluster.clone())
}

/// Tells the poller which members to query and how, until the next reconcile.
fn update_watchlist(context: &Context, observed: &Observed) {
    let members = observed.members.iter();
    let watched = EtcdSession {
        credentials: observed.credentials.clone(),
        endpoints: members.filter_map(|member| observed.endpoint(member)).collect(),
    };
    context.outlets.watchlist.set(key(observed), watched);
}

/// Plans the next step. If the spec is invalid, only the status changes.
fn decide(context: &Context, observed: &mut Observed) -> (DesiredState, Plan) {
    let mounts = secure::mounts(&observed.cluster, &observed.names, &observed.members);
    let desired = match desired(observed, &context.settings, mounts.clone()) {
        Ok(desired) => desired,
        Err(problem) => {
            observed.problems.insert(0, problem.clone());
            let desired = DesiredState::invalid(observed, &context.settings, mounts, &problem);
            let running = may_restart_lost_pods(observed, &desired)
                .then(|| ensure_running(observed, &desired))
                .flatten();
            return (desired, running.unwrap_or_else(|| blocked_plan(&problem)));
        }
    };
    observed.problems.extend(desired.blocks_roll.clone());
    let locked_out =
        observed.cluster.spec.tls.client.is_on() && observed.credentials.tls.is_none() && !observed.members.is_empty();
    let plan_or_block = match observed.blocked_pods.clone().filter(|_| locked_out) {
        Some(problem) => ensure_running(observed, &desired).unwrap_or_else(|| blocked_plan(&problem)),
        None => plan(observed, &desired),
    };
    (desired, plan_or_block)
}

/// Returns whether members that ran before can start again although the spec is invalid.
fn may_restart_lost_pods(observed: &Observed, desired: &DesiredState) -> bool {
    let (spec, status) = (&observed.cluster.spec, observed.cluster.status.as_ref());
    let is_interrupted = status.is_some_and(|status| {
        let rolls_back = status
            .roll_back
            .as_ref()
            .is_some_and(|one| one.phase != RollBackPhase::Done);
        let recovers = status
            .recovery
            .as_ref()
            .is_some_and(|one| one.phase != RecoveryPhase::Done);
        rolls_back || recovers
    });
    let runs = observed.cluster_id().is_some() && spec.replicas > 0 && !spec.paused;
    runs && !is_interrupted && desired.has_proven_pods()
}

fn blocked_plan(problem: &Problem) -> Plan {
    Plan::blocked(
        super::plan::Phase::Invalid,
        format!("{}: {}", problem.reason, problem.message),
    )
}
