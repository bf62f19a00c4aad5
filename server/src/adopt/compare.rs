//! Compares the data of both clusters.

use anyhow::{Result, ensure};

use super::Clusters;

/// Both clusters may compact their history between two hashes.
const HASH_ATTEMPTS: usize = 5;

impl Clusters {
    /// The clusters count raft terms and indexes independently, and clients compare them if the ID is the same.
    pub async fn check_ids_differ(&self) -> Result<()> {
        let id = self.old.id().await?;
        ensure!(
            id != self.new.id().await?,
            "both clusters have the ID {id:x}, so clients such as Patroni could take the new one for a stale member: \
             restore the snapshot again with another --initial-cluster-token"
        );
        Ok(())
    }

    /// Compares users and roles, in a time that does not depend on the data.
    pub async fn compare_auth(&self) -> Result<()> {
        ensure!(
            self.old.auth().await? == self.new.auth().await?,
            "users, roles or passwords of the old cluster have changed since the snapshot: create the new cluster again \
             from a new one"
        );
        Ok(())
    }

    /// Compares all keys and their history up to a revision, and users.
    pub async fn compare(&self, revision: i64) -> Result<()> {
        self.compare_auth().await?;
        for _ in 0..HASH_ATTEMPTS {
            let expected = self.old.hash(revision).await?;
            let mut found = self.new.hash(revision).await?;
            // The hash depends on it, and a watch does not report compactions.
            if found.compact_revision < expected.compact_revision {
                self.new.compact(expected.compact_revision).await?;
                found = self.new.hash(revision).await?;
            }
            if found == expected {
                return Ok(());
            }
            ensure!(found.compact_revision != expected.compact_revision, differ_at(revision));
        }
        // At the revision of its last compaction, etcd returns a hash of what was there before.
        self.compare_keys(revision).await
    }

    async fn compare_keys(&self, revision: i64) -> Result<()> {
        let mut first = b"\0".to_vec();
        loop {
            let page = self.old.page(&first, revision).await?;
            ensure!(page == self.new.page(&first, revision).await?, differ_at(revision));
            let Some(last) = page.last() else { return Ok(()) };
            first = [&last.key[..], b"\0"].concat();
        }
    }
}

fn differ_at(revision: i64) -> String {
    format!(
        "the data of the clusters differs at revision {revision}: create the new cluster again from a snapshot of the old \
         one, without another revision, and let nobody use it"
    )
}
