//! Several clients want the same lock, and the lease of one of them ends while it waits.

use std::time::Duration;

use anyhow::{Context, Result};
use bytes::Bytes;
use taffrail_e2e::client::Client;
use taffrail_e2e::requests::{With, get, grant, range};
use taffrail_proto::etcdserverpb::LeaseRevokeRequest;
use taffrail_proto::v3lockpb::{LockRequest, LockResponse, UnlockRequest};

use crate::cluster::retry;

const NAME: &str = "locks/one";
/// Longer than the check takes.
const LEASE_TTL_S: i64 = 600;
const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns locks that were granted wrongly. The clients may use different members.
pub async fn check(clients: &[Client; 3]) -> Result<Vec<String>> {
    let [holder, loser, heir] = clients;
    let mut leases = Vec::new();
    for client in clients {
        let granted = retry(async || Ok(client.lease().lease_grant(grant(LEASE_TTL_S, 0)).await?)).await?;
        leases.push(granted.into_inner().id);
    }
    let held = retry(|| lock(holder, leases[0])).await.context("a free lock")?.key;
    let waiting = [(loser, leases[1]), (heir, leases[2])].map(|(client, lease)| {
        let client = client.clone();
        tokio::spawn(async move { lock(&client, lease).await })
    });
    retry(|| is_waited_for(holder, 3)).await?;
    retry(|| revoke(holder, leases[1])).await?;
    let unlock = UnlockRequest { key: held.clone() };
    retry(async || Ok(holder.lock().unlock(unlock.clone()).await?)).await?;
    let mut violations = Vec::new();
    for waiting in waiting {
        // A client that has lost its connection gets no answer.
        if let Ok(Ok(Ok(answer))) = tokio::time::timeout(ANSWER_TIMEOUT, waiting).await {
            violations.extend(violation(holder, &held, &answer).await);
        }
    }
    retry(|| lock(heir, leases[2]))
        .await
        .context("a lock that was released")?;
    for lease in [leases[0], leases[2]] {
        retry(|| revoke(holder, lease)).await?;
    }
    Ok(violations)
}

async fn lock(client: &Client, lease: i64) -> Result<LockResponse> {
    let request = LockRequest {
        name: NAME.into(),
        lease,
    };
    Ok(client.lock().lock(request).await?.into_inner())
}

async fn is_waited_for(client: &Client, clients: i64) -> Result<()> {
    let queue = range(format!("{NAME}/"), format!("{NAME}0")).with(|range| range.count_only = true);
    let count = client.kv().range(queue).await?.into_inner().count;
    anyhow::ensure!(count == clients, "{count} clients wait for the lock");
    Ok(())
}

async fn revoke(client: &Client, id: i64) -> Result<()> {
    match client.lease().lease_revoke(LeaseRevokeRequest { id }).await {
        // An earlier attempt had succeeded.
        Err(status) if status.code() == tonic::Code::NotFound => Ok(()),
        result => Ok(result.map(drop)?),
    }
}

/// When a client gets the lock, its key must exist, and that of the previous holder must not.
async fn violation(client: &Client, held: &Bytes, answer: &LockResponse) -> Option<String> {
    let revision = answer.header.as_ref()?.revision;
    let existed = async |key: &Bytes| {
        let at_revision = get(key.clone()).with(|range| range.revision = revision);
        let found = client.kv().range(at_revision).await.ok()?;
        Some(!found.into_inner().kvs.is_empty())
    };
    if !existed(&answer.key).await? {
        Some("a client got a lock although its lease had ended".to_owned())
    } else if existed(held).await? {
        Some("a client got a lock that another one held".to_owned())
    } else {
        None
    }
}
