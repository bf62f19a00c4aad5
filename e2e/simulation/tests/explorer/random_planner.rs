//! Puts random destructive steps before those of the real planner, so that only the safety check protects the data.

use std::sync::{Arc, Mutex};

use kube::ResourceExt;
use taffrail_crds::{Leaving, LeavingReason};
use taffrail_operator::cluster::desired::DesiredState;
use taffrail_operator::cluster::observe::Observed;
use taffrail_operator::cluster::plan::{Phase, Plan, Step, proposals};
use taffrail_operator::cluster::reconcile_with;

use crate::case::{Kind, disk_fault, node_fault, pod_fault};
use crate::oracles::Oracle;
use crate::search::{search, seeds};
use crate::simulation::Subject;
use crate::world::{Random, Reconcile, World, operator, run};

const WHY: &str = "proposed at random";
/// Most are vetoed.
const PROPOSALS: usize = 12;

fn random_plan(observed: &Observed, random: &mut Random) -> Option<Plan> {
    use LeavingReason::{Corrupt, DataLost, Lost, QuorumRecovery, Replaced, RolledBack, ScaleIn, Stuck};
    let victim = observed.members.get(random.below(observed.members.len().max(1)))?;
    let member = victim.name().to_owned();
    let claims: Vec<_> = victim
        .volume
        .iter()
        .chain(&observed.orphans)
        .chain(&observed.kept)
        .collect();
    let claim = claims.get(random.below(claims.len().max(1)));
    let step = match random.below(11) {
        0 => Step::DeletePod {
            pod: member,
            uid: victim.pod.as_ref()?.uid()?,
        },
        1 => {
            let reason = random.pick([
                ScaleIn,
                Replaced,
                Lost,
                DataLost,
                Corrupt,
                Stuck,
                QuorumRecovery,
                RolledBack,
            ]);
            let leaving = Leaving {
                reason,
                message: WHY.into(),
            };
            Step::StartMemberRemoval { member, leaving }
        }
        2 => Step::RemoveMember {
            id: victim.id()?,
            member,
        },
        3 => Step::DeleteVolume {
            claim: claim?.name_any(),
            uid: claim?.uid()?,
        },
        4 => Step::RetainVolume {
            claim: claim?.name_any(),
            reason: WHY.into(),
        },
        5 => Step::RetireVolume {
            claim: claim?.name_any(),
            reason: WHY.into(),
        },
        6 => Step::DeleteMember { member },
        7 => Step::PromoteLearner {
            id: victim.id()?,
            member,
        },
        8 => Step::ForceNewCluster { member, on: true },
        9 => Step::RestoreVolume { member },
        _ => Step::CreateMember {
            serial: observed.members.last()?.record.spec.serial + 1,
            seed: true,
        },
    };
    let phase = random.pick([Phase::Updating, Phase::Repairing, Phase::Recovering, Phase::Restoring]);
    Some(Plan::new(phase, step, WHY))
}

fn reckless_operator(_: &World) -> Reconcile {
    let random = Mutex::new(Random(0));
    let planner = Arc::new(move |observed: &Observed, desired: &DesiredState| -> Vec<Plan> {
        let mut random = random.lock().expect("not poisoned");
        // The pauses of the case make the proposals differ between seeds.
        random.0 ^= observed.now.as_second().unsigned_abs();
        // Without calm phases, harmless steps would keep the cluster from ever being repaired.
        let count = random.pick([0, 0, 0, PROPOSALS]);
        let plans = (0..count).filter_map(|_| random_plan(observed, &mut random));
        plans.chain(proposals(observed, desired)).collect()
    });
    operator(move |cluster, context| {
        let planner = planner.clone();
        async move { reconcile_with(cluster, context, &*planner).await }
    })
}

#[test]
#[ignore = "slow"]
fn safety_check_alone_prevents_data_loss() {
    let subject = Subject {
        reconcile: reckless_operator,
        oracles: &[Oracle::Safety],
    };
    let faults: [Kind; 3] = [disk_fault, node_fault, pod_fault];
    let mut applied = 0;
    // These seeds lose data if the check approves everything.
    run(search(seeds(6..8), &faults, subject, |trace| {
        applied += trace.matches(WHY).count()
    }));
    assert!(applied > 0, "no random step has reached the executor");
}
