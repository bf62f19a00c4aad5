//! Reconciles one EtcdCluster: observe and prepare, plan, check safety, update the status, apply one step, repeat.

use std::sync::Arc;
use std::time::Duration;

use kube::ResourceExt;
use kube::runtime::controller::Action;
use taffrail_crds::EtcdCluster;

use super::apply::{StepExecutor, StepResult};
use super::desired::{DesiredState, desired, mounts};
use super::events::record_step;
use super::observe::{self, Observed, ObservedMember};
use super::plan::{self, Decision, Plan, Step};
use super::prepare::{self, Prepared};
use super::status::{self, SecurityState};
use super::{ownership, rollout, upkeep};
use crate::error::Error;
use crate::kube::objects;
use crate::names::{ObjectNames, key_of};
use crate::problem::Problem;
use crate::state::context::Context;

/// Maximum steps per reconcile. Then other clusters get their turn.
const STEPS_MAX: usize = 24;
/// Requeue interval of a cluster with an unhealthy member, which may be due for replacement.
const UNHEALTHY_INTERVAL: Duration = Duration::from_secs(5);
const CONFLICT_PAUSE: Duration = Duration::from_millis(200);

/// Proposes steps, the most urgent first.
pub type Planner<'a> = &'a (dyn Fn(&Observed, &DesiredState) -> Vec<Plan> + Sync);

/// Brings one cluster closer to its desired state.
pub async fn reconcile(cluster: Arc<EtcdCluster>, context: Arc<Context>) -> Result<Action, Error> {
    reconcile_with(cluster, context, &plan::proposals).await
}

/// Like [`reconcile`], with another planner. The safety check is the same.
pub async fn reconcile_with(
    cluster: Arc<EtcdCluster>,
    context: Arc<Context>,
    planner: Planner<'_>,
) -> Result<Action, Error> {
    let mut prepared = Prepared::default();
    // Steps that have failed since the last one that succeeded. They do not hold up the others.
    let mut failed: Vec<Plan> = Vec::new();
    for _ in 0..STEPS_MAX {
        let Some(fresh) = read(&context, &cluster).await? else {
            return Ok(Action::await_change());
        };
        let fresh = match ownership::claim(&context, fresh).await {
            Ok(Some(own)) => own,
            Ok(None) => return Ok(Action::requeue(ownership::FOREIGN_INTERVAL)),
            Err(error) if error.is_conflict() => return Ok(Action::requeue(CONFLICT_PAUSE)),
            Err(error) => return Err(error),
        };
        let (observed, desired, security) = match Iteration::observe(&context, fresh.clone(), &mut prepared).await {
            Ok(state) => state,
            Err(error) if error.is_conflict() => return Ok(Action::requeue(CONFLICT_PAUSE)),
            Err(error) => return status::write_unknown(&context, &fresh, &error).await.and(Err(error)),
        };
        let mut iteration = Iteration::decide(&context, observed, desired, planner, &failed);
        let outcome = match iteration.write_status(&context, &security).await {
            // What the status records must be stored before the operator acts on it. Only a lost pod cannot wait.
            Err(error) if error.is_conflict() || !iteration.recreates_pod() => Err(error),
            _ => match iteration.apply_step(&context).await {
                Err(error) if !error.is_conflict() && iteration.decision.has_alternative => {
                    failed.extend(iteration.decision.next.map(|approved| approved.plan().clone()));
                    continue;
                }
                outcome => outcome,
            },
        };
        failed.clear();
        let pause = match outcome {
            Ok(Some(pause)) => Ok(pause),
            Ok(None) => continue,
            // Somebody else has changed the object: start again from its new state.
            Err(error) if error.is_conflict() => return Ok(Action::requeue(CONFLICT_PAUSE)),
            Err(error) => Err(error),
        };
        // Space is freed whatever else waits or fails.
        let upkeep_pause = upkeep::run(&context, iteration.observed).await;
        return Ok(Action::requeue(pause?.min(upkeep_pause)));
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
    decision: Decision,
}

impl Iteration {
    async fn observe(
        context: &Context,
        cluster: EtcdCluster,
        prepared: &mut Prepared,
    ) -> Result<(Observed, DesiredState, SecurityState), Error> {
        let declared = cluster.spec.clone();
        let cluster = Arc::new(context.settings.with_defaults(cluster));
        let names = ObjectNames::of(&cluster, &context.settings.cluster_domain);
        let objects = observe::objects(context, &cluster).await?;
        let mut observed = Observed::of(cluster, names, context.now(), objects);
        observed.declared = declared;
        observed.watched_since = context.outlets.fleet.watched_since(observed.now);
        let security = prepare::run(context, &mut observed, prepared).await?;
        let desired = desire(context, &mut observed);
        prepare::upgrade_backup(context, &mut observed, &desired).await?;
        Ok((observed, desired, security))
    }

    /// Chooses the next step within the limits for all clusters, and tells those limits how this cluster is.
    fn decide(
        context: &Context,
        mut observed: Observed,
        desired: DesiredState,
        planner: Planner,
        failed: &[Plan],
    ) -> Self {
        let (fleet, key) = (&context.outlets.fleet, key_of(&*observed.cluster));
        let is_unhealthy =
            observed.cluster_id().is_some() && observed.members.iter().any(|member| !member.is_healthy());
        // A member that fails with a new configuration says nothing about the infrastructure.
        let has_failed = |member: &ObservedMember| !member.is_healthy() && desired.runs_proven_pod(member);
        fleet.note(
            &key,
            desired.replicas > 0 && observed.members.iter().any(has_failed),
            false,
        );
        observed.step_failure = context.outlets.refusals.of(&key);
        observed.problems.extend(plan::stranded_pods(&observed));
        let admit = |plan: &Plan| {
            if plan.step.replaces_failed_member() {
                fleet.replace(&key, observed.now)
            } else if plan::disturbs(&observed, &desired, plan) {
                fleet.disrupt(&key, plan.step.name(), context.settings.clusters_disturbed_max)
            } else {
                Ok(())
            }
        };
        let decision = Decision::of(&observed, &desired, planner(&observed, &desired), failed, admit);
        if decision.shown.step == Step::Nothing && !is_unhealthy {
            fleet.note(&key, false, true);
        }
        if decision.shown.acts() {
            observed.problems.extend(observed.step_failure.clone());
        } else {
            context.outlets.refusals.forget(&key);
        }
        Self {
            observed,
            desired,
            decision,
        }
    }

    async fn write_status(&mut self, context: &Context, security: &SecurityState) -> Result<(), Error> {
        let members = status::write_members(context, &self.observed).await;
        self.observed
            .problems
            .extend(members.as_ref().err().and_then(step_problem));
        let new_status = status::status(&self.observed, &self.desired, &self.decision, security);
        // The next write needs the new resource version.
        if let Some(written) = status::write(context, &self.observed, &new_status).await? {
            self.observed.cluster = Arc::new(context.settings.with_defaults(written));
        }
        members
    }

    fn recreates_pod(&self) -> bool {
        let step = self.decision.next.as_ref().map(|approved| &approved.plan().step);
        matches!(step, Some(Step::CreatePod { .. })) && self.observed.cluster_id().is_some()
    }

    /// Applies the step. Returns when to reconcile again, or None to continue at once.
    async fn apply_step(&self, context: &Context) -> Result<Option<Duration>, Error> {
        let Some(approved) = &self.decision.next else {
            return Ok(Some(self.requeue_after(context)));
        };
        let executor = StepExecutor {
            context,
            observed: &self.observed,
            desired: &self.desired,
        };
        let outcome = executor.execute(approved).await;
        if *approved.plan() == self.decision.shown {
            let problem = outcome.as_ref().err().and_then(step_problem);
            context.outlets.refusals.set(key_of(&*self.observed.cluster), problem);
        }
        record_step(context, &self.observed.cluster, approved.plan(), outcome.as_ref().err()).await;
        Ok((outcome? == StepResult::NotYet).then_some(Duration::from_secs(1)))
    }

    fn requeue_after(&self, context: &Context) -> Duration {
        match &self.decision.shown.step {
            Step::Wait(requeue_after) => *requeue_after,
            Step::Nothing => self.idle_interval(context),
            _ => UNHEALTHY_INTERVAL,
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

/// Returns the desired state, and adds what is wrong with the spec to the problems.
fn desire(context: &Context, observed: &mut Observed) -> DesiredState {
    let mounts = mounts(&observed.cluster, &observed.names, &observed.members);
    match desired(observed, &context.settings, mounts.clone()) {
        Ok(desired) => {
            observed.problems.extend(desired.blocks_roll.clone());
            let failed = desired
                .rollout
                .failed
                .as_ref()
                .filter(|failed| !failed.replaces_members && desired.replicas > 0);
            observed
                .problems
                .extend(failed.map(|failed| rollout::problem(observed, failed)));
            desired
        }
        Err(problem) => {
            observed.problems.insert(0, problem.clone());
            DesiredState::invalid(observed, &context.settings, mounts, &problem)
        }
    }
}

/// Returns what the status shows about a failed request until it succeeds. Failures of etcd show in the members' health.
fn step_problem(error: &Error) -> Option<Problem> {
    let is_shown = matches!(error, Error::Kubernetes(_)) && !error.is_conflict();
    error
        .refusal()
        .or_else(|| is_shown.then(|| Problem::new("StepFailed", error.to_string())))
}
