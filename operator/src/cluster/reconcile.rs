//! Reconciles one EtcdCluster: observe and prepare, plan, update the status, apply one step, repeat.

use std::sync::Arc;
use std::time::Duration;

use kube::ResourceExt;
use kube::runtime::controller::Action;
use taffrail_crds::EtcdCluster;

use super::apply::{StepExecutor, StepResult};
use super::desired::{DesiredState, desired, mounts};
use super::events::record_step;
use super::observe::{self, Observed};
use super::plan::{self, Plan, Step, plan};
use super::prepare::secure::{self, CachedCertificates};
use super::prepare::{auth, children};
use super::status::{self, SecurityState};
use super::{ownership, rollback, upkeep};
use crate::error::Error;
use crate::kube::objects;
use crate::names::{ObjectNames, key_of};
use crate::state::context::Context;
use taffrail_etcd_client::EtcdSession;

/// Maximum steps per reconcile. Then other clusters get their turn.
const STEPS_MAX: usize = 24;
/// Requeue interval of a cluster with an unhealthy member, which may be due for replacement.
const UNHEALTHY_INTERVAL: Duration = Duration::from_secs(5);
const CONFLICT_PAUSE: Duration = Duration::from_millis(200);

/// Brings one cluster closer to its desired state.
pub async fn reconcile(cluster: Arc<EtcdCluster>, context: Arc<Context>) -> Result<Action, Error> {
    let mut cached_certificates = None;
    for step_number in 1..=STEPS_MAX {
        let Some(fresh) = read(&context, &cluster).await? else {
            return Ok(Action::await_change());
        };
        let fresh = match ownership::claim(&context, fresh).await {
            Ok(Some(own)) => own,
            Ok(None) => return Ok(Action::requeue(ownership::FOREIGN_INTERVAL)),
            Err(error) if error.is_conflict() => return Ok(Action::requeue(CONFLICT_PAUSE)),
            Err(error) => return Err(error),
        };
        let iteration = Iteration::observe(&context, fresh, step_number == 1, &mut cached_certificates).await?;
        let pause = match iteration.apply_step(&context).await {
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
        observed.credentials.user = auth::user(context, &observed.cluster).await?;
        observe::query_members(context, &mut observed).await;
        let auth_enabled = secure::passwords(context, &mut observed).await?;
        update_watchlist(context, &observed);
        let certificates = secure::rotate(context, &mut observed, certificates).await?;
        rollback::admit(context, &mut observed).await;
        observe::work(context, &mut observed).await?;
        rollback::report(context, &mut observed).await;
        let desired = desire(context, &mut observed);
        if let Some((name, schedule)) = plan::upgrade_backup(&observed, &desired) {
            observe::upgrade_backup(context, &mut observed, &name, &schedule).await?;
        }
        let plan = plan_among_others(context, &mut observed, &desired);
        if !matches!(plan.step, Step::Nothing | Step::Wait(_)) {
            observed
                .problems
                .extend(context.outlets.refusals.of(&key_of(&*observed.cluster)));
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
    async fn apply_step(&self, context: &Context) -> Result<Option<Duration>, Error> {
        match &self.plan.step {
            Step::Nothing | Step::Wait(_) => {
                context.outlets.refusals.forget(&key_of(&*self.observed.cluster));
                Ok(Some(self.requeue_after(context)))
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
                    .note(key_of(&*self.observed.cluster), outcome.as_ref().err());
                record_step(context, &self.observed.cluster, &self.plan, outcome.as_ref().err()).await;
                Ok((outcome? == StepResult::NotYet).then_some(Duration::from_secs(1)))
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

/// Tells the poller which members to query and how, until the next reconcile.
fn update_watchlist(context: &Context, observed: &Observed) {
    let members = observed.members.iter();
    let watched = EtcdSession {
        credentials: observed.credentials.clone(),
        endpoints: members.filter_map(|member| observed.endpoint(member)).collect(),
    };
    context.outlets.watchlist.set(key_of(&*observed.cluster), watched);
}

/// Returns the desired state, and adds what is wrong with the spec to the problems.
fn desire(context: &Context, observed: &mut Observed) -> DesiredState {
    let mounts = mounts(&observed.cluster, &observed.names, &observed.members);
    match desired(observed, &context.settings, mounts.clone()) {
        Ok(desired) => {
            observed.problems.extend(desired.blocks_roll.clone());
            desired
        }
        Err(problem) => {
            observed.problems.insert(0, problem.clone());
            DesiredState::invalid(observed, &context.settings, mounts, &problem)
        }
    }
}

/// Plans the next step. Tells the other clusters how this one is, and takes a place among the disturbed ones if the step
/// needs it.
fn plan_among_others(context: &Context, observed: &mut Observed, desired: &DesiredState) -> Plan {
    let (fleet, key) = (&context.outlets.fleet, key_of(&*observed.cluster));
    let is_unhealthy = observed.cluster_id().is_some() && observed.members.iter().any(|member| !member.is_healthy());
    fleet.note(&key, is_unhealthy && desired.replicas > 0, false);
    observed.fleet_trouble = fleet.why_unhealthy();
    let plan = plan(observed, desired);
    if plan.step == Step::Nothing && !is_unhealthy {
        fleet.note(&key, false, true);
    }
    let places = context.settings.clusters_disturbed_max;
    let place = plan::disturbs(observed, desired, &plan).then(|| fleet.disrupt(&key, plan.step.name(), places));
    match place {
        Some(Err(why)) => Plan::blocked(plan.phase, why),
        _ => plan,
    }
}
