//! A client that grants leases, attaches keys to them, and mostly lets them expire.

use std::sync::Arc;
use std::time::Duration;

use super::connection::Connection;
use super::mix;
use super::shared::Shared;
use crate::history::{Body, Delete, Key, Operation, Put, Request, Span};
use crate::random::Random;

const KEYS_MAX: u64 = 3;
const KEEPALIVES_MAX: u64 = 12;

pub async fn run(shared: Arc<Shared>, member: usize, random: Random) {
    let client = shared.recorder.id() as u32;
    let mut holder = LeaseHolder {
        shared: &shared,
        client,
        connection: Connection::new(member),
        random,
    };
    while shared.is_writing() {
        holder.use_lease().await;
        shared.pause(Duration::ZERO).await;
    }
}

struct LeaseHolder<'a> {
    shared: &'a Shared,
    client: u32,
    connection: Connection,
    random: Random,
}

impl LeaseHolder<'_> {
    /// Returns None if the lease could not be granted or has ended early.
    async fn use_lease(&mut self) -> Option<()> {
        let lease = self.shared.recorder.id() as i64;
        let (shortest, longest) = self.shared.settings.lease_ttl_seconds;
        let ttl = self.random.between(shortest, longest) as i64 * i64::from(self.shared.settings.time_factor);
        let granted = self.call(Request::Grant { lease, ttl }).await?;
        // Members raise a TTL that is short compared with their election timeout.
        let &Body::Lease { ttl } = &granted.answer()?.body else {
            return None;
        };
        let mut keys = Vec::new();
        for _ in 0..=self.random.below(KEYS_MAX) {
            let value = self.shared.recorder.id();
            let key = mix::lease_key(value);
            let put = Put::new(key, value);
            self.call(Request::Put(Put { lease, ..put })).await;
            keys.push(key);
        }
        self.keep_alive(lease, ttl).await?;
        self.end_lease(lease, &keys).await
    }

    async fn keep_alive(&mut self, lease: i64, ttl: i64) -> Option<()> {
        for _ in 0..self.random.below(KEEPALIVES_MAX) {
            if !self.shared.is_writing() {
                return None;
            }
            let ttl_millis = ttl as u64 * 1000;
            // Early, or when not much time is left.
            let (min_percent, max_percent) = self.random.weighted(&[(1, (2, 40)), (1, (65, 90))]);
            let pause_millis = ttl_millis * self.random.between(min_percent, max_percent) / 100;
            tokio::time::sleep(Duration::from_millis(pause_millis)).await;
            let kept = self.call(Request::KeepAlive { lease }).await;
            if kept.as_ref().is_some_and(has_ended) {
                return None;
            }
        }
        Some(())
    }

    async fn end_lease(&mut self, lease: i64, keys: &[Key]) -> Option<()> {
        match self.random.below(6) {
            0 | 1 => drop(self.call(Request::Revoke { lease }).await?),
            2 => drop(self.call(delete(keys[0], false)).await?),
            3 => self.detach(keys[0]).await?,
            // It expires.
            _ => {}
        }
        Some(())
    }

    /// Detaches a key from its lease and deletes it, because the lease no longer does.
    async fn detach(&mut self, key: Key) -> Option<()> {
        self.call(mix::plain_put(key, self.shared.recorder.id())).await?;
        while self.shared.is_writing() {
            let deleted = self.call(delete(key, true)).await;
            if deleted.is_some_and(|deleted| !deleted.is_unknown()) {
                break;
            }
        }
        Some(())
    }

    async fn call(&mut self, request: Request) -> Option<Operation> {
        if self.random.percent(5) {
            self.connection.switch_to(self.shared.any_slot(&mut self.random));
        }
        self.connection.call(self.shared, self.client, request).await
    }
}

fn delete(key: Key, prev: bool) -> Request {
    Request::Delete(Delete::new(Span::single(key), prev))
}

fn has_ended(operation: &Operation) -> bool {
    let body = operation.answer().map(|answer| &answer.body);
    matches!(body, Some(Body::Lease { ttl: ..=0 }))
}
