//! Keeps the leases of the new cluster equal to those of the old one.
//!
//! Only the old cluster decides when a lease ends, and deletes its keys. So no lease may expire on the new cluster before
//! clients use it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use tokio::sync::Mutex;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use super::cluster::Cluster;
use super::switch::Remote;

/// For a lease that the old cluster has revoked by now. It is revoked on the new one, too, once its keys are deleted.
const REVOKED_TTL_S: i64 = 3600;
const EXPIRED: &str = "a lease has expired on the new cluster, and its keys with it: create the new cluster again from a new \
                       snapshot, and start this command before it";
const KEEPALIVE_INTERVAL: Duration = Duration::from_millis(500);
const REQUESTS_MAX: usize = 64;

/// TTLs in seconds, by ID.
pub type Ttls = BTreeMap<i64, i64>;

/// The leases of the new cluster. Locked during renewals, so that a revoked one is not taken for an expired one.
type Known = Arc<Mutex<BTreeMap<i64, KnownLease>>>;

struct KnownLease {
    /// 0 until it is known, so that the lease is always due.
    ttl_s: i64,
    renewed_at: Instant,
}

pub struct Leases {
    new: Cluster,
    known: Known,
    /// Ends if a lease has expired.
    renewing: JoinHandle<()>,
}

impl Leases {
    pub async fn read(new: &Cluster) -> Result<Self> {
        let (ids, renewed_at) = (new.leases().await?, Instant::now());
        ensure!(new.renew(&ids).await? == ids.len(), EXPIRED);
        let known = ids.iter().map(|id| (*id, KnownLease { ttl_s: 0, renewed_at }));
        let known = Arc::new(Mutex::new(known.collect()));
        let leases = Self {
            new: new.clone(),
            renewing: tokio::spawn(keep_alive(new.clone(), Arc::clone(&known))),
            known,
        };
        let ttls = read_ttls(ids, new).await?;
        for (id, lease) in leases.known.lock().await.iter_mut() {
            lease.ttl_s = ttls.get(id).copied().unwrap_or(0);
        }
        Ok(leases)
    }

    /// Fails if a lease has expired.
    pub fn check(&self) -> Result<()> {
        ensure!(!self.renewing.is_finished(), EXPIRED);
        Ok(())
    }

    async fn ids(&self) -> BTreeSet<i64> {
        self.known.lock().await.keys().copied().collect()
    }

    /// Grants those leases that the new cluster lacks. Returns those that a client has granted again with another TTL.
    pub async fn ensure(&self, ids: impl IntoIterator<Item = i64>, old: &Cluster) -> Result<Ttls> {
        let mut missing: BTreeSet<i64> = ids.into_iter().collect();
        if missing.is_empty() {
            return Ok(Ttls::new());
        }
        let ttls = loop {
            match read_ttls(missing.iter().copied(), old).await {
                Ok(ttls) => break ttls,
                Err(error) => tracing::warn!(error = format!("{error:#}"), "will try again"),
            }
            sleep(KEEPALIVE_INTERVAL).await;
        };
        let (known, mut changed) = (self.known.lock().await, ttls.clone());
        missing.retain(|id| !known.contains_key(id));
        changed.retain(|id, ttl_s| known.get(id).is_some_and(|lease| lease.ttl_s != *ttl_s));
        drop(known);
        let grant = |id| self.grant(id, ttls.get(&id).copied().unwrap_or(REVOKED_TTL_S));
        stream::iter(missing)
            .map(Ok)
            .try_for_each_concurrent(REQUESTS_MAX, grant)
            .await?;
        Ok(changed)
    }

    async fn grant(&self, id: i64, ttl_s: i64) -> Result<()> {
        let renewed_at = Instant::now();
        self.new.grant(id, ttl_s).await?;
        self.known.lock().await.insert(id, KnownLease { ttl_s, renewed_at });
        Ok(())
    }

    /// Gives these leases their `changed` TTL, unless they have keys.
    pub async fn grant_anew(&self, ids: impl IntoIterator<Item = i64>, changed: &mut Ttls) -> Result<()> {
        for id in ids {
            if let Some(&ttl_s) = changed.get(&id)
                && self.revoke_if_unused(id).await?
            {
                changed.remove(&id);
                self.grant(id, ttl_s).await?;
            }
        }
        Ok(())
    }

    /// Finds new and changed leases without keys, which no event mentions.
    pub async fn compare_all(&self, old: &Cluster) -> Result<()> {
        let mut changed = self.ensure(old.leases().await?, old).await?;
        self.grant_anew(changed.clone().into_keys(), &mut changed).await
    }

    /// Like [`Self::compare_all`], but quick, because it only looks for new ones.
    pub async fn grant_missing(&self, old: &Cluster) -> Result<()> {
        let known = self.ids().await;
        let missing = old.leases().await?.into_iter().filter(|id| !known.contains(id));
        self.ensure(missing, old).await.map(drop)
    }

    /// Gives all leases their full time: clients may have renewed them on the old cluster at the last moment.
    pub async fn renew_all(&self) -> Result<()> {
        let ids = Vec::from_iter(self.ids().await);
        ensure!(self.new.renew(&ids).await? == ids.len(), EXPIRED);
        Ok(())
    }

    /// Returns the leases that the old cluster has revoked. Those that are granted meanwhile are not among them.
    pub async fn revoked(&self, old: &Cluster) -> Result<Vec<i64>> {
        let before = self.ids().await;
        let left: BTreeSet<i64> = old.leases().await?.into_iter().collect();
        Ok(before.difference(&left).copied().collect())
    }

    /// Revokes leases on the new cluster. Returns false if some stay because they have keys, as one that a client has
    /// granted again.
    pub async fn revoke(&self, ids: Vec<i64>) -> Result<bool> {
        let revoked = stream::iter(ids).map(|id| self.revoke_if_unused(id));
        let revoked: Vec<bool> = revoked.buffer_unordered(REQUESTS_MAX).try_collect().await?;
        Ok(!revoked.contains(&false))
    }

    async fn revoke_if_unused(&self, id: i64) -> Result<bool> {
        if self.new.has_keys(id).await? {
            return Ok(false);
        }
        self.known.lock().await.remove(&id);
        self.new.revoke(id).await.map(|()| true)
    }
}

impl Drop for Leases {
    fn drop(&mut self) {
        self.renewing.abort();
    }
}

/// Leaves out leases that do not exist.
async fn read_ttls(ids: impl IntoIterator<Item = i64>, cluster: &Cluster) -> Result<Ttls> {
    let ttls = stream::iter(ids).map(async |id| anyhow::Ok(cluster.granted_ttl_s(id).await?.map(|ttl_s| (id, ttl_s))));
    let ttls: Vec<_> = ttls.buffer_unordered(REQUESTS_MAX).try_collect().await?;
    Ok(ttls.into_iter().flatten().collect())
}

/// Renews each lease when it has used up a third of its time. Returns if one has expired.
async fn keep_alive(new: Cluster, known: Known) {
    loop {
        sleep(KEEPALIVE_INTERVAL).await;
        let (mut known, now) = (known.lock().await, Instant::now());
        let is_due = |lease: &KnownLease| now - lease.renewed_at >= Duration::from_secs(lease.ttl_s.unsigned_abs()) / 3;
        let (ids, due): (Vec<i64>, Vec<_>) = known.iter_mut().filter(|(_, lease)| is_due(lease)).unzip();
        if ids.is_empty() {
            continue;
        }
        match new.renew(&ids).await {
            Ok(renewed) if renewed < ids.len() => return,
            Ok(_) => due.into_iter().for_each(|lease| lease.renewed_at = now),
            Err(error) => tracing::warn!(error = format!("{error:#}"), "will try again"),
        }
    }
}
