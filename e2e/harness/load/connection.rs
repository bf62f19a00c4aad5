//! A client's connection to one member.

use std::time::Duration;

use tonic::transport::Channel;

use super::{call, outcome, shared::Shared};
use crate::history::{Operation, Outcome, Record, Request};

/// Shorter than etcd's timeout for a proposal, so that some outcomes stay unknown.
pub const CALL_TIMEOUT: Duration = Duration::from_secs(4);
const RECONNECT_PAUSE: Duration = Duration::from_millis(100);

pub struct Connection {
    pub member: usize,
    channel: Option<Channel>,
}

impl Connection {
    pub fn new(member: usize) -> Self {
        Self { member, channel: None }
    }

    /// Sends a request and records it with its outcome. Returns None after a short pause if the member is unreachable.
    pub async fn call(&mut self, shared: &Shared, client: u32, request: Request) -> Option<Operation> {
        let channel = self.channel(shared).await?;
        let (id, invoked) = (shared.recorder.id(), shared.recorder.clock.now());
        let outcome = match tokio::time::timeout(shared.scaled(CALL_TIMEOUT), call::call(channel, &request)).await {
            Ok(Ok(answer)) => Outcome::Ok(answer),
            Ok(Err(status)) => outcome::of(&status),
            Err(_) => Outcome::Unknown("no response in time".to_owned()),
        };
        let returned = shared.recorder.clock.now();
        if matches!(outcome, Outcome::Unknown(_)) {
            self.channel = None;
        }
        let operation = Operation {
            id,
            client,
            member: self.member,
            invoked,
            returned,
            request,
            outcome,
        };
        shared.count(&operation);
        shared.recorder.write(&Record::Operation(operation.clone()));
        Some(operation)
    }

    pub async fn channel(&mut self, shared: &Shared) -> Option<Channel> {
        if self.channel.is_none() {
            self.channel = shared.endpoints.connect(self.member).await.ok();
        }
        if self.channel.is_none() {
            shared.figures.count_unreached();
            tokio::time::sleep(shared.scaled(RECONNECT_PAUSE)).await;
        }
        self.channel.clone()
    }

    pub fn switch_to(&mut self, member: usize) {
        if member != self.member {
            *self = Self::new(member);
        }
    }
}
