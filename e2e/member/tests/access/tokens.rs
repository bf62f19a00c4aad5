//! Invalid, old and expired tokens.

use std::io::Write;

use taffrail_e2e::requests::get;
use taffrail_e2e::users::permission;
use taffrail_e2e::{Client, Member, assert_refusals, wait};
use taffrail_proto::authpb::permission::Type;
use tonic::Code;

use crate::member::AuthMember;

async fn is_valid(client: &Client) -> bool {
    let Err(status) = client.kv().range(get("a")).await else {
        return true;
    };
    assert_eq!(
        (status.code(), status.message()),
        (Code::Unauthenticated, "etcdserver: invalid auth token")
    );
    false
}

/// Starts a member that issues JSON web tokens. Returns the file with its secret too, which must exist as long.
async fn with_web_tokens(ttl: &str) -> (AuthMember, tempfile::NamedTempFile) {
    let mut secret = tempfile::NamedTempFile::new().unwrap();
    secret.write_all(b"a secret that nobody knows").unwrap();
    let path = secret.path().display();
    let flag = format!("--auth-token=jwt,sign-method=HS256,priv-key={path},ttl={ttl}");
    (AuthMember::start(Member::builder().arg(flag)).await, secret)
}

#[tokio::test]
async fn a_simple_token_expires_if_it_is_not_used() {
    let server = AuthMember::start(Member::builder().arg("--auth-token-ttl=1")).await;
    let root = server.member.log_in("root").await;
    assert!(is_valid(&root).await);
    // Each use extends the token, so the pauses must grow.
    let mut pause = std::time::Duration::from_millis(600);
    wait::until("the token to expire", async || {
        tokio::time::sleep(pause).await;
        pause += pause / 2;
        !is_valid(&root).await
    })
    .await;
}

#[tokio::test]
async fn tokens_that_were_never_issued_are_refused() {
    let server = AuthMember::fresh().await;
    let tokens = ",x,abcdefghijklmnop.1,a.b.c,Bearer,Bearer abcdefghijklmnop.2";
    for token in tokens.split(',') {
        assert!(!is_valid(&server.member.with_token(token)).await, "{token:?}");
    }
}

#[tokio::test]
async fn a_web_token_expires_after_its_ttl_or_when_users_change() {
    let (mut server, _secret) = with_web_tokens("2s").await;
    let alice = server.user_with("alice", vec![permission(Type::Read, "a", "")]).await;
    assert!(is_valid(&alice).await);
    server.root = server.member.log_in("root").await;
    server.add_user("bob").await;
    assert_refusals! { alice.kv().range(get("a")) => InvalidArgument, "revision of auth store is old"; }
    let alice = server.member.log_in("alice").await;
    assert!(is_valid(&alice).await);
    wait::until("the token to expire", async || !is_valid(&alice).await).await;
}

#[tokio::test]
async fn forged_web_tokens_are_refused() {
    let (server, _secret) = with_web_tokens("5m").await;
    let response = server.member.authenticate("root", "root").await;
    let token = response.unwrap().into_inner().token;
    let parts: Vec<&str> = token.split('.').collect();
    let unsigned = "eyJhbGciOiJub25lIiwidHlwIjoiSldUIn0";
    for forged in [
        format!("{}.{}.", parts[0], parts[1]),
        format!("{unsigned}.{}.", parts[1]),
        format!("{unsigned}.{}.{}", parts[1], parts[2]),
        format!("{}.{}.{}", parts[0], parts[1], &parts[2][1..]),
        format!("{}.{}", parts[0], parts[1]),
        "..".to_owned(),
    ] {
        assert!(!is_valid(&server.member.with_token(&forged)).await, "{forged}");
    }
    assert!(is_valid(&server.member.with_token(&format!("Bearer {token}"))).await);
}

#[tokio::test]
async fn members_refuse_to_start_with_keys_that_cannot_sign_or_verify() {
    for (flag, reason) in [
        ("--auth-token=kerberos", "neither simple nor jwt"),
        ("--auth-token=jwt,sign-method=RS256", "missing key data"),
        ("--auth-token=jwt,sign-method=RS257,priv-key=/dev/null", "RS257"),
        ("--auth-token=jwt,sign-method=RS256,priv-key=/nowhere", "/nowhere"),
    ] {
        let exit = Member::builder().arg(flag).start_refused().await;
        assert_eq!(exit.code, Some(1), "{flag}");
        assert!(exit.log.contains(reason), "{flag}: {}", exit.log);
    }
}
