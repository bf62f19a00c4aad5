//! Compacts now and then, but only revisions that a collector has received.

use std::sync::Arc;
use std::time::Duration;

use super::connection::Connection;
use super::shared::{DRIVER, Shared};
use crate::history::Request;
use crate::random::Random;

const PAUSE_MILLIS: (u64, u64) = (500, 6_000);

pub async fn run(shared: Arc<Shared>, mut random: Random) {
    while shared.is_writing() && shared.settings.compactions {
        let pause = Duration::from_millis(random.between(PAUSE_MILLIS.0, PAUSE_MILLIS.1));
        shared.pause(shared.scaled(pause)).await;
        compact(&shared, shared.any_slot(&mut random), &mut random).await;
    }
}

pub async fn compact(shared: &Shared, member: usize, random: &mut Random) {
    let (from, to) = (shared.compacted(), shared.collected());
    // Compacting the newest revision tests how compaction treats keys that were just deleted.
    let revision = if random.percent(30) {
        to
    } else {
        from + random.below((to - from).max(1) as u64) as i64
    };
    if revision > from {
        shared.raise_compacted(revision);
        Connection::new(member)
            .call(shared, DRIVER, Request::Compact { revision })
            .await;
    }
}
