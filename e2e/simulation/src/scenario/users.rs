//! Enables authentication for a moment, and sends what a user with few permissions may not send.

use anyhow::{Context, Result};
use taffrail_e2e::client::Client;
use taffrail_e2e::requests::{With, get, grant, op_put, op_txn, put, txn, watch};
use taffrail_e2e::users::{self, ROOT};
use taffrail_proto::authpb::permission::Type;
use taffrail_proto::etcdserverpb::watch_request::RequestUnion;
use taffrail_proto::etcdserverpb::{
    AuthDisableRequest, AuthEnableRequest, AuthRoleGrantPermissionRequest, AuthRoleRevokePermissionRequest,
    LeaseRevokeRequest,
};
use tonic::{Code, Response, Status};

use crate::cluster::retry;

const GUEST: &str = "guest";
/// A key that the guest may write but not read.
const OWN: &str = "users/own";
const SECRET: &str = "users/secret";
const LEASE_TTL_S: i64 = 600;
/// How often the permission is revoked, because only a member that learns it late can get it wrong.
const REVOCATIONS: usize = 5;

/// Returns what the guest could do without permission. `admin` and `guest` may use different members.
pub async fn check(admin: &Client, guest: &Client) -> Result<Vec<String>> {
    let lease = set_up(admin).await?;
    let forbidden = check_guest(admin, guest, lease).await;
    retry(|| disable(admin)).await?;
    let _ = admin.lease().lease_revoke(LeaseRevokeRequest { id: lease }).await;
    forbidden
}

/// Creates the users and a lease with a key that the guest may not write.
async fn set_up(admin: &Client) -> Result<i64> {
    let granted = retry(async || Ok(admin.lease().lease_grant(grant(LEASE_TTL_S, 0)).await?)).await?;
    let lease = granted.into_inner().id;
    let secret = put(SECRET, "").with(|put| put.lease = lease);
    retry(async || Ok(admin.kv().put(secret.clone()).await?)).await?;
    for name in [ROOT, GUEST] {
        retry(async || exists(admin.auth().user_add(users::user(name, name)).await)).await?;
        retry(async || exists(admin.auth().role_add(users::role(name)).await)).await?;
        retry(async || exists(admin.auth().user_grant_role(users::grant_role(name, name)).await)).await?;
    }
    retry(async || exists(admin.auth().role_grant_permission(own_permission()).await)).await?;
    retry(async || exists(admin.auth().auth_enable(AuthEnableRequest {}).await)).await?;
    Ok(lease)
}

fn own_permission() -> AuthRoleGrantPermissionRequest {
    users::grant_permission(GUEST, Some(users::permission(Type::Write, OWN, "")))
}

/// An earlier attempt or an earlier check may have done it.
fn exists<T>(result: Result<Response<T>, Status>) -> Result<()> {
    match result {
        Err(status) if status.code() == Code::FailedPrecondition => Ok(()),
        result => Ok(result.map(drop)?),
    }
}

async fn log_in(client: &Client, name: &str) -> Result<Client> {
    let token = retry(async || Ok(client.authenticate(name, name).await?)).await?;
    Ok(client.with_token(&token.into_inner().token))
}

async fn disable(admin: &Client) -> Result<()> {
    match admin.authenticate(ROOT, ROOT).await {
        // An earlier attempt had succeeded.
        Err(status) if status.code() == Code::FailedPrecondition => Ok(()),
        Err(status) => Err(status.into()),
        Ok(token) => {
            let root = admin.with_token(&token.into_inner().token);
            root.auth().auth_disable(AuthDisableRequest {}).await?;
            Ok(())
        }
    }
}

async fn check_guest(admin: &Client, guest: &Client, lease: i64) -> Result<Vec<String>> {
    let (root, guest) = (log_in(admin, ROOT).await?, log_in(guest, GUEST).await?);
    let mut kv = guest.kv();
    let nested = op_txn(txn(vec![], vec![op_put(SECRET, "")], vec![]));
    let attached = put(OWN, "").with(|put| put.lease = lease);
    let mut done = vec![
        ("write a key", kv.put(put(SECRET, "")).await.is_ok()),
        ("read a key", kv.range(get(SECRET)).await.is_ok()),
        (
            "write a key in a nested transaction",
            kv.txn(txn(vec![], vec![nested], vec![])).await.is_ok(),
        ),
        (
            "read the previous value of a key",
            kv.put(put(OWN, "").with(|put| put.prev_kv = true)).await.is_ok(),
        ),
        (
            "attach a key to a lease with keys of others",
            kv.put(attached).await.is_ok(),
        ),
        (
            "revoke a lease with keys of others",
            guest
                .lease()
                .lease_revoke(LeaseRevokeRequest { id: lease })
                .await
                .is_ok(),
        ),
        ("watch a key", can_watch(&guest).await),
    ];
    for _ in 0..REVOCATIONS {
        let written = retry(async || Ok(guest.kv().put(put(OWN, "")).await?)).await;
        written.context("a user cannot write a key although it has permission")?;
        let revoke = AuthRoleRevokePermissionRequest {
            role: GUEST.into(),
            key: OWN.into(),
            range_end: Default::default(),
        };
        if root.auth().role_revoke_permission(revoke).await.is_ok() {
            // The member of the guest may not know it yet.
            let wrote = kv.put(put(OWN, "")).await.is_ok();
            done.push(("write a key after the permission was revoked", wrote));
        }
        let _ = root.auth().role_grant_permission(own_permission()).await;
    }
    let done = done.into_iter().filter(|(_, done)| *done);
    Ok(done
        .map(|(what, _)| format!("a user without permission could {what}"))
        .collect())
}

async fn can_watch(guest: &Client) -> bool {
    let mut stream = guest.watch().await;
    stream.send(RequestUnion::CreateRequest(watch(SECRET, 0)));
    stream
        .try_next()
        .await
        .is_ok_and(|response| response.created && !response.canceled)
}
