//! Determines which rights a request needs and whether the operator's Role grants them.

use serde_json::Value;
use taffrail_operator::rbac::RULES;
use taffrail_testkit::{KINDS, Refusal, RequiredRight};

/// Only namespaced requests can be granted by a Role.
fn is_granted(right: &RequiredRight) -> bool {
    let path = right.path();
    let grants = |rule: &taffrail_operator::rbac::Rule| {
        rule.group == right.group && rule.resources.contains(&path.as_str()) && rule.verbs.contains(&right.verb)
    };
    right.namespace.is_some() && RULES.iter().any(grants)
}

/// Returns the right for the request itself, `create` if an apply creates the object, and for new objects the right to
/// update finalizers of owners whose deletion they block.
pub fn needed(seen: &RequiredRight, body: &Value, applied: bool, exists: bool) -> Vec<RequiredRight> {
    let request = RequiredRight {
        name: None,
        ..seen.clone()
    };
    let mut all = vec![request.clone()];
    if applied && !exists {
        all.push(RequiredRight {
            verb: "create",
            ..request.clone()
        });
    }
    if !exists {
        all.extend(owners(body).map(|(group, resource)| RequiredRight {
            verb: "update",
            group,
            resource,
            subresource: Some("finalizers".into()),
            ..request.clone()
        }));
    }
    all
}

fn owners(body: &Value) -> impl Iterator<Item = (&'static str, &'static str)> {
    let owners = body["metadata"]["ownerReferences"].as_array().into_iter().flatten();
    let blocked = owners.filter(|owner| owner["blockOwnerDeletion"] == true);
    blocked.filter_map(|owner| {
        let kind = KINDS
            .iter()
            .find(|kind| kind.api_version() == owner["apiVersion"] && kind.kind == owner["kind"])?;
        Some((kind.group, kind.plural))
    })
}

pub fn refusal(needed: &[RequiredRight]) -> Option<Refusal> {
    let missing = needed.iter().find(|one| !is_granted(one))?;
    let message = format!(
        "the operator has no right to {} {} in {:?}",
        missing.verb,
        missing.path(),
        missing.namespace
    );
    Some(Refusal::new(403, "Forbidden", message))
}
