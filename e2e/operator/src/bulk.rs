//! Writes large amounts of data to a cluster whose clients need no certificates.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use futures::StreamExt;
use futures::stream::iter;
use taffrail_e2e::client::Client;
use taffrail_e2e::random::Random;
use taffrail_e2e::requests;
use tokio::task::JoinSet;

use crate::Cluster;

const VALUE_BYTES: usize = 64 << 10;
const CONCURRENT_PUTS: usize = 8;
const WRITERS: usize = 16;
const SMALL_VALUE_BYTES: usize = 256;
const PREFIX: &str = "bulk/";
/// End of the range of all keys with [`PREFIX`].
const RANGE_END: &str = "bulk0";

/// Returns a client of the leader.
pub async fn client(cluster: &Cluster) -> Client {
    Client::new(cluster.address(&cluster.leader().await).await)
}

/// Writes until `refusals` writes were rejected because the quota is reached.
pub async fn exceed_quota(cluster: &Cluster, refusals: usize) {
    let (mut kv, mut random, mut refused) = (client(cluster).await.kv(), Random::new(2), 0);
    for number in 0.. {
        let put = requests::put(format!("{PREFIX}over/{number:08}"), random.bytes(VALUE_BYTES));
        refused += usize::from(kv.put(put).await.is_err());
        if refused > refusals {
            return;
        }
    }
}

/// Deletes and compacts this much of what [`fill`] has written.
pub async fn remove(cluster: &Cluster, mebibytes: usize) {
    let client = client(cluster).await;
    let end = format!("{PREFIX}{:08}", (mebibytes << 20) / VALUE_BYTES);
    let deleted = client.delete(requests::delete_range(PREFIX, end)).await;
    client.compact(deleted.header.map_or(0, |header| header.revision)).await;
}

/// Clients that write as fast as possible.
pub struct Writers {
    writes: Arc<AtomicU64>,
    tasks: JoinSet<()>,
}

impl Writers {
    pub async fn start(cluster: &Cluster) -> Self {
        let (client, writes, mut tasks) = (client(cluster).await, Arc::<AtomicU64>::default(), JoinSet::new());
        for number in 0..WRITERS {
            let (mut kv, writes) = (client.kv(), writes.clone());
            tasks.spawn(async move {
                loop {
                    let put = requests::put(format!("small/{number}"), vec![b'v'; SMALL_VALUE_BYTES]);
                    kv.put(put).await.expect("the write is accepted");
                    writes.fetch_add(1, Ordering::Relaxed);
                }
            });
        }
        Self { writes, tasks }
    }

    /// Returns the writes per second, measured over this time.
    pub async fn rate(&self, duration: Duration) -> f64 {
        let (start, before) = (Instant::now(), self.writes.load(Ordering::Relaxed));
        tokio::time::sleep(duration).await;
        (self.writes.load(Ordering::Relaxed) - before) as f64 / start.elapsed().as_secs_f64()
    }

    /// Stops the clients. Panics if a write has failed.
    pub fn stop(mut self) {
        assert!(self.tasks.try_join_next().is_none(), "a write has failed");
    }
}

/// Writes this much and returns the number of keys.
pub async fn fill(cluster: &Cluster, mebibytes: usize) -> i64 {
    let client = client(cluster).await;
    let (mut random, keys) = (Random::new(1), (mebibytes << 20) / VALUE_BYTES);
    let puts = (0..keys).map(|number| {
        let put = requests::put(format!("{PREFIX}{number:08}"), random.bytes(VALUE_BYTES));
        let mut kv = client.kv();
        async move { kv.put(put).await.expect("the write is accepted") }
    });
    iter(puts)
        .buffer_unordered(CONCURRENT_PUTS)
        .for_each(|_| async {})
        .await;
    count(cluster).await
}

pub async fn count(cluster: &Cluster) -> i64 {
    let mut request = requests::range(PREFIX, RANGE_END);
    request.count_only = true;
    client(cluster).await.range(request).await.count
}
