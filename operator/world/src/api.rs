//! Connects a `kube::Client` to the in-memory API server and injects crashes of the operator.

use std::convert::Infallible;
use std::sync::Arc;

use http::{Request, Response};
use kube::client::Body;
use taffrail_testkit::{ApiRequest, reply};
pub use taffrail_testkit::{Key, Refusal, RequiredRight, Store, kind_named};

use super::{FaultInjector, State, World, invariants, rights};

/// Returns a client for this instance of the operator.
pub fn client(world: &World, fault_injector: &Arc<FaultInjector>) -> kube::Client {
    let (world, fault_injector) = (world.clone(), fault_injector.clone());
    let service = tower::service_fn(move |request: Request<Body>| {
        let (world, fault_injector) = (world.clone(), fault_injector.clone());
        async move { Ok::<_, Infallible>(respond(&world, &fault_injector, request).await) }
    });
    kube::Client::new(service, "default")
}

/// Returns a client for a person, who has all rights and whose requests do not fail.
pub fn user_client(world: &World) -> kube::Client {
    let world = world.clone();
    let service = tower::service_fn(move |request: Request<Body>| {
        let world = world.clone();
        async move {
            let request = ApiRequest::read(request).await;
            Ok::<_, Infallible>(reply(
                request.and_then(|request| request.handle(&mut world.state().api)),
            ))
        }
    });
    kube::Client::new(service, "default")
}

async fn respond(world: &World, fault_injector: &Arc<FaultInjector>, request: Request<Body>) -> Response<Body> {
    let ask = match ApiRequest::read(request).await {
        Ok(ask) => ask,
        Err(refusal) => return reply(Err(refusal)),
    };
    let seen = ask.right();
    let is_change = !matches!(seen.verb, "get" | "list" | "watch");
    // Events influence no behaviour, so that they do not count as writes.
    let counts = is_change && seen.resource != "events";
    let what = format!(
        "{} {}/{}",
        seen.verb,
        seen.resource,
        seen.name.as_deref().unwrap_or_default()
    );
    let answer = fault_injector.call(world, &what, counts, |state| {
        let answer = allowed(state, &ask, &seen).and_then(|()| ask.handle(&mut state.api));
        if counts && answer.is_ok() {
            invariants::after_request(state, &seen);
        }
        let items = answer.as_ref().ok().and_then(|object| object["items"].as_array());
        state.objects_listed += items.map_or(0, Vec::len);
        answer
    });
    reply(answer.await)
}

/// Records the rights that the request needs and rejects it if they are not granted.
fn allowed(state: &mut State, ask: &ApiRequest, seen: &RequiredRight) -> Result<(), Refusal> {
    let namespace = ask.target.namespace.as_deref().unwrap_or_default();
    let name = ask.target.name.as_ref();
    let exists = name.is_some_and(|name| {
        let key = Key::new(ask.target.kind.kind, namespace, name);
        state.api.objects.contains_key(&key)
    });
    let applied = ask.content == "application/apply-patch+yaml";
    let needed = rights::needed(seen, &ask.body, applied, exists);
    state.requests.extend(needed.iter().cloned());
    if state
        .controls
        .failing_requests
        .contains(&format!("{} {}", seen.verb, seen.path()))
    {
        let message = "Internal error occurred: failed calling webhook: connection refused";
        return Err(Refusal::new(500, "InternalError", message));
    }
    let is_missing =
        |class: &str| state.controls.no_priority_classes || state.controls.missing_priority_classes.contains(class);
    let priority = ask.body["spec"]["priorityClassName"].as_str();
    if let Some(class) = priority.filter(|class| is_missing(class) && seen.resource == "pods") {
        let message = format!("pods is forbidden: no PriorityClass with name {class} was found");
        return Err(Refusal::new(403, "Forbidden", message));
    }
    if state.controls.no_pods && seen.resource == "pods" && seen.verb == "create" {
        return Err(Refusal::new(
            403,
            "Forbidden",
            "pods is forbidden: exceeded quota".to_owned(),
        ));
    }
    match rights::refusal(&needed).filter(|_| state.controls.only_what_is_granted) {
        Some(refusal) => {
            state.violated(&refusal.message);
            Err(refusal)
        }
        None => Ok(()),
    }
}
