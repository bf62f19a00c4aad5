//! Checks that the operator's Role grants exactly what it needs: every scenario rejects other requests, and every
//! granted right is used by some scenario.

use std::collections::BTreeSet;

use taffrail_operator::rbac::RULES;

use crate::runner::production;
use crate::world::run;

type Right = (&'static str, String, &'static str);

/// Rights that no scenario uses, with the reason why they are granted.
fn is_needed_elsewhere((group, resource, verb): &Right) -> Option<&'static str> {
    match (*group, resource.as_str(), *verb) {
        (_, _, "watch") => Some("for the controllers' watches, which scenarios replace by direct calls of reconcile"),
        (_, "etcdclusters" | "externaletcds" | "secrets" | "services" | "poddisruptionbudgets", "list") => {
            Some("every watch starts with a list")
        }
        (_, "etcdmembers", "get") => Some("belongs to list"),
        ("", "persistentvolumeclaims", "get") => Some("to find the owner of a claim if the name is taken"),
        (_, "etcdbackups/finalizers" | "etcdbackupschedules/finalizers", "update")
        | (_, "etcdclusters/finalizers" | "etcdmembers/finalizers", "update") => {
            Some("for API servers that require it to set owner references")
        }
        ("batch", "jobs", "get") => Some("to find the owner of a Job if the name is taken"),
        ("events.k8s.io", _, _) => Some("scenarios record no events"),
        ("cert-manager.io", _, _) => Some("the simulation has no cert-manager"),
        _ => None,
    }
}

fn granted() -> BTreeSet<Right> {
    let mut all = BTreeSet::new();
    for rule in &RULES {
        for resource in rule.resources {
            all.extend(
                rule.verbs
                    .iter()
                    .map(|verb| (rule.group, (*resource).to_owned(), *verb)),
            );
        }
    }
    all
}

#[test]
#[ignore = "slow"]
fn every_granted_right_is_used() {
    run(async {
        let mut used = BTreeSet::new();
        for scenario in crate::all() {
            let (world, _, _) = scenario.await.once(&production()).await;
            let state = world.state();
            used.extend(state.requests.iter().map(|seen| (seen.group, seen.path(), seen.verb)));
        }
        let idle = |right: &&Right| !used.contains(*right) && is_needed_elsewhere(right).is_none();
        let idle: Vec<Right> = granted().iter().filter(idle).cloned().collect();
        assert!(idle.is_empty(), "never used: {idle:#?}");
    });
}
