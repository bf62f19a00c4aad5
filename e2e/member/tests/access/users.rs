//! Users, their tokens, and the rules that keep administrators from locking themselves out.

use std::path::Path;

use taffrail_e2e::cluster::LocalCluster;
use taffrail_e2e::requests::{With, get, grant, put, watch};
use taffrail_e2e::users::{ROOT, change_password, permission, revoke_role, user, user_without_password};
use taffrail_e2e::{Member, assert_refusals, calls::assert_status, wait};
use taffrail_proto::authpb::permission::Type;
use taffrail_proto::etcdserverpb as pb;
use tonic::Code;

use crate::member::AuthMember;

#[tokio::test]
async fn requests_need_a_user_and_users_need_their_password() {
    let server = AuthMember::fresh().await;
    let failed = "authentication failed, invalid user ID or password";
    assert_refusals! {
        server.member.kv().range(get("k")) => InvalidArgument, "user name is empty";
        server.member.authenticate("root", "wrong") => InvalidArgument, failed;
        server.member.authenticate("root", "") => InvalidArgument, failed;
        server.member.authenticate("nobody", "root") => InvalidArgument, failed;
        server.member.authenticate("", "") => InvalidArgument, failed;
    }
}

#[tokio::test]
async fn a_user_without_password_gets_no_token() {
    let server = AuthMember::fresh().await;
    let added = server.root.auth().user_add(user_without_password("certified")).await;
    added.unwrap();
    let text = "auth: authentication failed, password was given for no password user";
    assert_status(server.member.authenticate("certified", "").await, Code::Unknown, text);
}

#[tokio::test]
async fn administrators_cannot_lock_themselves_out() {
    let server = AuthMember::fresh().await;
    server.add_role("root").await;
    let mut auth = server.root.auth();
    assert_refusals! {
        auth.user_delete(pb::AuthUserDeleteRequest { name: ROOT.into() }) => InvalidArgument, "invalid auth management";
        auth.user_revoke_role(revoke_role(ROOT, ROOT)) => InvalidArgument, "invalid auth management";
        auth.role_delete(pb::AuthRoleDeleteRequest { role: ROOT.into() }) => InvalidArgument, "invalid auth management";
    }
}

#[tokio::test]
async fn authentication_cannot_be_enabled_without_an_administrator() {
    let member = Member::builder().arg("--bcrypt-cost=4").start().await;
    let mut auth = member.auth();
    let enable = pb::AuthEnableRequest {};
    assert_refusals! { auth.auth_enable(enable) => FailedPrecondition, "root user does not exist"; }
    auth.user_add(user(ROOT, ROOT)).await.unwrap();
    assert_refusals! { auth.auth_enable(enable) => FailedPrecondition, "root user does not have root role"; }
}

#[tokio::test]
async fn a_stream_stays_open_when_a_watcher_is_refused() {
    let server = AuthMember::fresh().await;
    let alice = server.user_with("alice", vec![permission(Type::Read, "a", "b")]).await;
    let mut stream = alice.watch().await;
    let refused = stream.create(watch("x", 0)).await;
    assert!(refused.canceled);
    let text = "rpc error: code = PermissionDenied desc = etcdserver: permission denied";
    assert_eq!(refused.cancel_reason, text);
    let created = stream.create(watch("a1", 0)).await;
    assert!(!created.canceled);
    server.root.put(put("a1", "v")).await;
    assert_eq!(stream.events(1).await.len(), 1);
}

#[tokio::test]
async fn leases_expire_while_authentication_is_enabled() {
    let server = AuthMember::fresh().await;
    let alice = server
        .user_with("alice", vec![permission(Type::Readwrite, "a", "")])
        .await;
    assert!(alice.grant(grant(1, 5)).await.ttl >= 1);
    alice.put(put("a", "v").with(|put| put.lease = 5)).await;
    // This makes the auth revision old with which the lease was granted.
    server.add_user("bob").await;
    wait::until("the key to expire", async || alice.text("a").await.is_none()).await;
}

#[tokio::test]
async fn users_survive_a_restart_and_simple_tokens_do_not() {
    let mut server = AuthMember::fresh().await;
    let alice = server.user_with("alice", vec![permission(Type::Read, "a", "")]).await;
    server.member.restart().await;
    assert_refusals! { alice.kv().range(get("a")) => Unauthenticated, "invalid auth token"; }
    server.member.log_in("alice").await.range(get("a")).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn passwords_and_tokens_are_not_logged_and_passwords_are_not_stored() {
    let server = AuthMember::fresh().await;
    server.add_user("alice").await;
    let secret = "correct-horse-battery-staple";
    let changed = server
        .root
        .auth()
        .user_change_password(change_password("alice", secret))
        .await;
    changed.unwrap();
    assert!(server.member.authenticate("alice", "wrong-horse").await.is_err());
    let token = server
        .member
        .authenticate("alice", secret)
        .await
        .unwrap()
        .into_inner()
        .token;
    let made_up = server.member.with_token("made-up-token.1");
    assert!(made_up.kv().range(get("a")).await.is_err());
    let log = server.member.log();
    for word in [secret, "wrong-horse", "made-up-token", &token] {
        assert!(!log.contains(word), "{word} is in the log");
    }
    // The random part of a token is in the raft log, so that all members know it.
    assert_no_file_contains(server.member.data_dir(), &[secret, "wrong-horse"]);
}

fn assert_no_file_contains(dir: &Path, words: &[&str]) {
    for entry in std::fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            assert_no_file_contains(&path, words);
            continue;
        }
        let bytes = std::fs::read(&path).unwrap();
        for word in words {
            let found = bytes.windows(word.len()).any(|window| window == word.as_bytes());
            assert!(!found, "{} contains {word}", path.display());
        }
    }
}

#[tokio::test]
async fn a_token_is_valid_on_all_members_at_once() {
    let cluster = LocalCluster::of(3).arg("--bcrypt-cost=4").start().await;
    cluster.client(0).enable_auth(&[(ROOT, ROOT)]).await;
    for issuer in 0..3 {
        let response = cluster.client(issuer).authenticate(ROOT, ROOT).await;
        let token = response.unwrap().into_inner().token;
        for member in 0..3 {
            let put = cluster.client(member).with_token(&token).kv().put(put("k", "v")).await;
            put.unwrap_or_else(|error| panic!("issued by {issuer}, used on {member}: {error}"));
        }
    }
}
