//! A client that sends one request after the other.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use super::connection::Connection;
use super::mix::Mix;
use super::shared::Shared;
use crate::history::{Body, Operation, Pair, Request};
use crate::random::Random;

pub async fn run(shared: Arc<Shared>, member: usize, random: Random) {
    let client = shared.recorder.id() as u32;
    let mut connection = Connection::new(member);
    let mut mix = Mix {
        shared: &shared,
        random,
        seen: HashMap::new(),
    };
    while shared.is_writing() {
        let request = mix.request();
        if let Some(operation) = connection.call(&shared, client, request).await {
            remember_pairs(&mut mix, &operation);
        }
        let pause = pause(&shared, &mut mix.random);
        shared.pause(pause).await;
    }
}

/// Returns a random pause. On average, all clients together keep the configured rate.
fn pause(shared: &Shared, random: &mut Random) -> Duration {
    let clients = (shared.settings.clients_per_member * shared.endpoints.slots()) as u64;
    let average_micros = clients * 1_000_000 / shared.settings.operations_per_second.max(1);
    shared.scaled(Duration::from_micros(random.below(2 * average_micros)))
}

fn remember_pairs(mix: &mut Mix<'_>, operation: &Operation) {
    let Some(answer) = operation.answer() else { return };
    let mut remember = |pairs: &[Pair]| mix.seen.extend(pairs.iter().map(|pair| (pair.key, *pair)));
    match (&operation.request, &answer.body) {
        (Request::Range(range), Body::Range { pairs, .. }) if range.revision == 0 => remember(pairs),
        (_, Body::Txn { steps, .. }) => steps.iter().for_each(|step| {
            if let Body::Range { pairs, .. } = step {
                remember(pairs);
            }
        }),
        _ => {}
    }
}
