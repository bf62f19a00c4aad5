//! Users that are identified by the common names of their certificates.

use std::sync::Arc;

use rustls::ClientConfig;
use taffrail_e2e::calls::assert_refused;
use taffrail_e2e::certificates::{self, Authority, CertificateFiles, client};
use taffrail_e2e::requests::{get, put, watch};
use taffrail_e2e::users::{ROOT, grant_permission, grant_role, permission, role, user_without_password};
use taffrail_e2e::{Client, Member, http};
use taffrail_proto::authpb::permission::Type;
use taffrail_proto::etcdserverpb as pb;
use tonic::Code;

const DENIED: &str = "permission denied";

/// A member with the users root and alice. Alice may write `a`.
struct CertificateMember {
    member: Member,
    authority: Authority,
    _files: CertificateFiles,
}

impl CertificateMember {
    async fn start(flags: &[&str]) -> Self {
        let (authority, files) = Authority::with_member_files();
        let root = authority.issue_local(ROOT);
        let builder = Member::builder().secure(client(&[&authority], Some(&root)));
        let builder = builder.flags(files.flags("")).arg("--client-cert-auth=true");
        let member = builder.flags(flags.iter().copied()).start().await;
        let mut auth = member.auth();
        for name in [ROOT, "alice"] {
            auth.user_add(user_without_password(name)).await.unwrap();
        }
        auth.role_add(role("writer")).await.unwrap();
        let write_a = grant_permission("writer", Some(permission(Type::Readwrite, "a", "")));
        auth.role_grant_permission(write_a).await.unwrap();
        for (user, role) in [(ROOT, ROOT), ("alice", "writer")] {
            auth.user_grant_role(grant_role(user, role)).await.unwrap();
        }
        auth.auth_enable(pb::AuthEnableRequest {}).await.unwrap();
        Self {
            member,
            authority,
            _files: files,
        }
    }

    fn config(&self, name: &str) -> Arc<ClientConfig> {
        client(&[&self.authority], Some(&self.authority.issue_local(name)))
    }

    fn client_of(&self, name: &str) -> Client {
        Client::secure(self.member.address(), self.config(name))
    }

    /// Sends JSON to the gateway with a certificate of this name.
    async fn http_range(&self, name: &str, body: &str) -> http::Response {
        let mut config = (*self.config(name)).clone();
        config.alpn_protocols.clear();
        let stream = certificates::connect(self.member.address(), Arc::new(config)).await;
        http::request_over(stream.unwrap(), "POST", "/v3/kv/range", body).await
    }
}

#[tokio::test]
async fn a_certificate_identifies_its_user() {
    let auth = CertificateMember::start(&[]).await;
    let alice = auth.client_of("alice");
    alice.put(put("a", "v")).await;
    assert_refused(alice.kv().put(put("b", "v")).await, Code::PermissionDenied, DENIED);
    auth.member.put(put("b", "v")).await;
}

#[tokio::test]
async fn certificates_of_unknown_users_have_no_permissions() {
    let auth = CertificateMember::start(&[]).await;
    for name in ["mallory", ""] {
        let refused = auth.client_of(name).kv().range(get("a")).await.unwrap_err();
        assert_eq!(refused.code(), Code::PermissionDenied, "{name:?}");
    }
}

#[tokio::test]
async fn certificates_identify_users_on_streams_from_before_authentication_was_enabled() {
    let server = CertificateMember::start(&[]).await;
    let mut auth = server.member.auth();
    auth.auth_disable(pb::AuthDisableRequest {}).await.unwrap();
    let mut stream = server.client_of("alice").watch().await;
    stream.create(watch("b", 0)).await;
    auth.auth_enable(pb::AuthEnableRequest {}).await.unwrap();
    assert!(!stream.create(watch("a", 0)).await.canceled);
    assert!(stream.create(watch("b", 0)).await.canceled);
}

#[tokio::test]
async fn a_token_takes_precedence_over_a_certificate() {
    let auth = CertificateMember::start(&[]).await;
    let refused = auth.member.with_token("made-up.1").kv().range(get("a")).await;
    assert_refused(refused, Code::Unauthenticated, "invalid auth token");
}

#[tokio::test]
async fn the_gateway_refuses_certificates_instead_of_tokens() {
    let auth = CertificateMember::start(&[]).await;
    let response = auth.http_range(ROOT, r#"{"key":"YQ=="}"#).await;
    assert_eq!(response.status, 400);
    assert!(response.body.contains("CommonName of client"), "{}", response.body);
    let nameless = auth.http_range("", r#"{"key":"YQ=="}"#).await;
    assert!(nameless.body.contains("user name is empty"), "{}", nameless.body);
}

#[tokio::test]
async fn the_host_whitelist_does_not_apply_to_tls() {
    let auth = CertificateMember::start(&["--host-whitelist=good.example"]).await;
    assert_ne!(auth.http_range("", "{}").await.status, 421);
}
