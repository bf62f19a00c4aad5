//! Refused changes of users and roles, with etcd's codes and texts.

use taffrail_e2e::assert_refusals;
use taffrail_e2e::calls::assert_status;
use taffrail_e2e::users::{change_password, grant_permission, grant_role, permission, revoke_role, role, user};
use taffrail_proto::authpb::permission::Type;
use taffrail_proto::etcdserverpb as pb;
use tonic::Code;

use crate::member::AuthMember;

#[tokio::test]
async fn wrong_changes_of_users_are_refused() {
    let server = AuthMember::fresh().await;
    server.add_user("alice").await;
    let mut auth = server.root.auth();
    assert_refusals! {
        auth.user_add(user("", "x")) => InvalidArgument, "user name is empty";
        auth.user_add(user("alice", "x")) => FailedPrecondition, "user name already exists";
        auth.user_get(pb::AuthUserGetRequest { name: "bob".into() }) => FailedPrecondition, "user name not found";
        auth.user_delete(pb::AuthUserDeleteRequest { name: "bob".into() }) => FailedPrecondition, "user name not found";
        auth.user_change_password(change_password("bob", "x")) => FailedPrecondition, "user name not found";
    }
    let too_long = auth.user_add(user("carol", &"x".repeat(73))).await;
    assert_status(too_long, Code::Unknown, "bcrypt: password length exceeds 72 bytes");
}

#[tokio::test]
async fn wrong_changes_of_roles_are_refused() {
    let server = AuthMember::fresh().await;
    server.add_role("reader").await;
    let mut auth = server.root.auth();
    assert_refusals! {
        auth.role_add(role("")) => InvalidArgument, "role name is empty";
        auth.role_add(role("reader")) => FailedPrecondition, "role name already exists";
        auth.role_get(pb::AuthRoleGetRequest { role: "none".into() }) => FailedPrecondition, "role name not found";
        auth.role_delete(pb::AuthRoleDeleteRequest { role: "none".into() }) => FailedPrecondition, "role name not found";
        auth.user_grant_role(grant_role("root", "none")) => FailedPrecondition, "role name not found";
        auth.user_revoke_role(revoke_role("root", "reader")) => FailedPrecondition, "role is not granted to the user";
    }
}

#[tokio::test]
async fn wrong_changes_of_permissions_are_refused() {
    let server = AuthMember::fresh().await;
    server.add_role("reader").await;
    let mut auth = server.root.auth();
    let backwards = grant_permission("reader", Some(permission(Type::Read, "b", "a")));
    let (role, key, range_end) = ("reader".into(), "a".into(), "".into());
    let revoke = pb::AuthRoleRevokePermissionRequest { role, key, range_end };
    assert_refusals! {
        auth.role_grant_permission(grant_permission("reader", None)) => InvalidArgument, "permission not given";
        auth.role_grant_permission(backwards) => InvalidArgument, "invalid auth management";
        auth.role_revoke_permission(revoke) => FailedPrecondition, "permission is not granted to the role";
    }
}

#[tokio::test]
async fn nobody_can_log_in_while_authentication_is_disabled() {
    let server = AuthMember::fresh().await;
    server
        .root
        .auth()
        .auth_disable(pb::AuthDisableRequest {})
        .await
        .unwrap();
    assert_refusals! {
        server.member.authenticate("root", "root") => FailedPrecondition, "authentication is not enabled";
    }
}
