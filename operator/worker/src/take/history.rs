//! Finds the history of a snapshot from an external etcd, which keeps its cluster ID when it is restored by hand.
//!
//! Invariant: a backup names a folder of changes only if that folder's recorder has followed the cluster from before the
//! snapshot until after it. Otherwise the backup stands alone, so that no changes of another history are applied to it.

use std::time::Duration;

use taffrail_etcd_client::{Etcd, MemberClient, MemberFacts};
use tokio::time::{sleep, timeout};

use crate::request::{RecorderStatus, Take};
use crate::{Reason, WorkFailure};

const CALL_MAX: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// A recorder that followed the cluster before the snapshot began.
pub struct Witness<'a> {
    url: &'a str,
    folder: String,
    patience: Duration,
}

impl<'a> Witness<'a> {
    pub async fn find(request: &'a Take) -> Option<Self> {
        let url = request.external.as_ref()?.recorder.as_deref()?;
        let (prefix, patience) = (
            format!("{}-", request.changes.as_ref()?),
            Duration::from_secs(request.stall_seconds / 2),
        );
        let status = wait_for(url, patience, |status| {
            status.confirmations > 0 && status.folder.starts_with(&prefix)
        })
        .await?;
        let patience = patience.saturating_add(Duration::from_secs(status.interval_seconds).saturating_mul(2));
        Some(Self {
            url,
            folder: status.folder,
            patience,
        })
    }

    /// Returns the folder of the history if it continues after the snapshot.
    pub async fn confirm(self) -> Option<String> {
        // The next confirmation may have begun before the snapshot ended.
        let needed = wait_for(self.url, self.patience, |_| true).await?.confirmations + 2;
        let status = wait_for(self.url, self.patience, |status| {
            status.folder != self.folder || status.confirmations >= needed
        })
        .await?;
        (status.folder == self.folder).then_some(self.folder)
    }
}

async fn wait_for(url: &str, patience: Duration, is_done: impl Fn(&RecorderStatus) -> bool) -> Option<RecorderStatus> {
    let client = MemberClient::new(CALL_MAX);
    let polling = async {
        loop {
            let page = client.status_page(url).await.unwrap_or_default();
            if let Some(status) = serde_json::from_str(&page).ok().filter(&is_done) {
                return status;
            }
            sleep(POLL_INTERVAL).await;
        }
    };
    let status = timeout(patience, polling).await.ok();
    if status.is_none() {
        tracing::warn!(
            url,
            "the recorder does not confirm the history, so recorded changes cannot be applied to this backup"
        );
    }
    status
}

pub fn check_cluster_id(member: &str, facts: &MemberFacts, expected: &str) -> Result<(), WorkFailure> {
    let found = format!("{:x}", facts.cluster_id);
    if found == expected {
        return Ok(());
    }
    let message =
        format!("{member} belongs to the cluster {found} instead of {expected}: see the status of the ExternalEtcd");
    Err(WorkFailure::new(Reason::ClusterIdMismatch, message))
}
