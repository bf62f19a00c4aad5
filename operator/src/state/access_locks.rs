//! Keeps removals of users and roles apart from other changes of them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::{OwnedRwLockReadGuard, OwnedRwLockWriteGuard, RwLock};

use crate::names::ClusterKey;

/// One lock per cluster. Unused locks are dropped.
#[derive(Clone, Default)]
pub struct AccessLocks(Arc<Mutex<BTreeMap<ClusterKey, Arc<RwLock<()>>>>>);

impl AccessLocks {
    /// Locks for creating and changing users and roles. Many may do so at the same time.
    pub async fn lock_shared(&self, key: &ClusterKey) -> OwnedRwLockReadGuard<()> {
        self.of(key).read_owned().await
    }

    /// Locks for removing users and roles. Excludes everybody else.
    pub async fn lock_exclusive(&self, key: &ClusterKey) -> OwnedRwLockWriteGuard<()> {
        self.of(key).write_owned().await
    }

    fn of(&self, key: &ClusterKey) -> Arc<RwLock<()>> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|other, lock| other == key || Arc::strong_count(lock) > 1);
        all.entry(key.clone()).or_default().clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn removal_locks_out_other_changes_of_the_same_cluster_only() {
        let (locks, key) = (AccessLocks::default(), ("ns".to_owned(), "a".to_owned()));
        let creating = (locks.lock_shared(&key).await, locks.lock_shared(&key).await);
        assert!(locks.of(&key).try_write_owned().is_err());
        drop(creating);
        let _removing = locks.lock_exclusive(&key).await;
        assert!(locks.of(&key).try_read_owned().is_err());
        let _other = locks.lock_shared(&("ns".to_owned(), "b".to_owned())).await;
        assert_eq!(locks.0.lock().unwrap().len(), 2);
    }
}
