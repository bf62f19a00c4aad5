//! A mixed workload whose requests and responses are recorded.
//!
//! Clients of all kinds run at the same time, each connected to one member. A [`Recorder`] stores every request with its
//! outcome, except those that could not be sent. Only revisions that a collector has received are compacted, so the
//! checker knows every write.

mod call;
mod clear;
mod clients;
mod compactor;
mod connection;
mod endpoints;
mod figures;
mod lease_holder;
mod mix;
mod outcome;
mod reader;
mod shared;
mod stream;
mod watcher;

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use tokio::task::JoinSet;

pub use clear::clear;
pub use endpoints::Endpoints;
pub use figures::{Figures, Totals};
pub use reader::Reader;
pub use shared::{Settings, Shared};

use crate::history::Recorder;
use crate::random::Random;

/// How long a healthy cluster may take to answer the last requests and to deliver the last events.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(60);

pub struct Load {
    pub shared: Arc<Shared>,
    writers: JoinSet<()>,
    watchers: JoinSet<()>,
}

impl Load {
    pub fn start(endpoints: impl Into<Endpoints>, recorder: Recorder, random: &Random, settings: Settings) -> Self {
        let shared = Arc::new(Shared::new(endpoints.into(), recorder, settings));
        let (mut writers, mut watchers) = (JoinSet::new(), JoinSet::new());
        let random = || random.split(shared.recorder.id());
        for member in 0..shared.endpoints.slots() {
            watchers.spawn(watcher::collect(shared.clone(), member));
            for _ in 0..settings.clients_per_member {
                writers.spawn(clients::run(shared.clone(), member, random()));
            }
            for _ in 0..settings.lease_holders_per_member {
                writers.spawn(lease_holder::run(shared.clone(), member, random()));
            }
            for _ in 0..settings.watchers_per_member {
                watchers.spawn(watcher::roam(shared.clone(), random()));
            }
        }
        writers.spawn(compactor::run(shared.clone(), random()));
        Self {
            shared,
            writers,
            watchers,
        }
    }

    /// Stops the writers, waits until the watchers have received everything, and compares the members.
    pub async fn finish(mut self) -> Result<Arc<Shared>> {
        self.shared.stop_writing();
        while self.writers.join_next().await.is_some() {}
        self.shared.wait_until_leases_expired().await;
        let last = self.shared.write_last_revision().await?;
        self.shared.compare_members(last).await;
        self.shared.drain_until(last);
        while self.watchers.join_next().await.is_some() {}
        self.shared.recorder.flush()?;
        Ok(self.shared)
    }
}
