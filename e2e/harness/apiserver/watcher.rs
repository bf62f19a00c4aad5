//! Watches one resource, and checks that the events are the acknowledged writes, in order.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use anyhow::{Context, Result, bail, ensure};
use taffrail_proto::etcdserverpb::WatchProgressRequest;
use taffrail_proto::etcdserverpb::watch_request::RequestUnion;
use tokio::sync::{Notify, watch};
use tokio::task::JoinHandle;

use super::object::Version;
use super::plan::Resource;
use crate::client::WatchStream;
use crate::requests::{With, watch_range};
use crate::{Client, calls, wait};

/// Summarises a set of changes, whatever their order.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Changes {
    count: u64,
    checksum: u64,
}

impl Changes {
    pub fn add(&mut self, key: &[u8], before: &Version, after: &Version) {
        let mut hasher = DefaultHasher::new();
        for Version { revision, value } in [before, after] {
            // Hashing whole values would take CPU time from the servers.
            (key, revision, value.len(), value.last_chunk::<32>()).hash(&mut hasher);
        }
        self.count += 1;
        self.checksum = self.checksum.wrapping_add(hasher.finish());
    }
}

pub struct Watcher {
    pub resource: Resource,
    received: watch::Receiver<Changes>,
    progress: Arc<Notify>,
    task: JoinHandle<Result<()>>,
}

impl Watcher {
    /// Watches the changes after `revision`.
    pub async fn start(client: &Client, resource: Resource, revision: i64) -> Self {
        let (start, end) = super::bounds(resource.directory());
        let request = watch_range(start, end, revision + 1).with(|watch| {
            watch.prev_kv = true;
            watch.progress_notify = true;
        });
        let mut stream = client.watch_with_leader().await;
        stream.create(request).await;
        let (sender, received) = watch::channel(Changes::default());
        let progress = Arc::new(Notify::new());
        let task = tokio::spawn(receive(stream, revision, progress.clone(), sender));
        Self {
            resource,
            received,
            progress,
            task,
        }
    }

    pub fn request_progress(&self) {
        self.progress.notify_one();
    }

    /// Waits for the events of these changes, and fails if others have arrived.
    pub async fn verify(&mut self, written: Changes) -> Result<()> {
        let directory = self.resource.directory();
        let complete = self.received.wait_for(|received| received.count >= written.count);
        _ = tokio::time::timeout(wait::TIMEOUT, complete).await;
        if self.received.has_changed().is_err() {
            (&mut self.task)
                .await?
                .with_context(|| format!("the watch of {directory} failed"))?;
        }
        let received = *self.received.borrow();
        ensure!(
            received == written,
            "the watch of {directory} received {received:?} instead of {written:?}"
        );
        Ok(())
    }
}

impl Drop for Watcher {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn receive(
    mut stream: WatchStream,
    mut revision: i64,
    progress: Arc<Notify>,
    received: watch::Sender<Changes>,
) -> Result<()> {
    loop {
        let response = tokio::select! {
            response = stream.try_next() => response?,
            () = progress.notified() => {
                stream.send(RequestUnion::ProgressRequest(WatchProgressRequest {}));
                continue;
            }
        };
        if response.canceled {
            bail!("the member cancelled it: {response:?}");
        }
        if response.events.is_empty() {
            revision = revision.max(calls::revision(&response.header));
        }
        for event in response.events {
            let kv = event.kv.context("an event has no key")?;
            ensure!(
                kv.mod_revision > revision,
                "revision {} arrived after {revision}",
                kv.mod_revision
            );
            revision = kv.mod_revision;
            let (before, after) = (Version::of(event.prev_kv.as_ref()), Version::of(Some(&kv)));
            received.send_modify(|changes| changes.add(&kv.key, &before, &after));
        }
    }
}
