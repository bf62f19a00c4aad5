//! Authentication: requests about users and roles, and members on which it is enabled.

use taffrail_proto::authpb::{Permission, UserAddOptions, permission::Type};
use taffrail_proto::etcdserverpb as pb;
use tonic::{Response, Status};

use crate::client::Client;

pub const ROOT: &str = "root";

impl Client {
    /// Adds users, given by name and password with root among them, and enables authentication.
    pub async fn enable_auth(&self, users: &[(&str, &str)]) {
        let mut auth = self.auth();
        for (name, password) in users {
            auth.user_add(user(name, password)).await.expect("added");
        }
        auth.user_grant_role(grant_role(ROOT, ROOT)).await.expect("granted");
        auth.auth_enable(pb::AuthEnableRequest {}).await.expect("enabled");
    }

    pub async fn authenticate(&self, name: &str, password: &str) -> Result<Response<pb::AuthenticateResponse>, Status> {
        let (name, password) = (name.into(), password.into());
        self.auth()
            .authenticate(pb::AuthenticateRequest { name, password })
            .await
    }

    /// Returns a client with a token of this user, whose password must be its name.
    pub async fn log_in(&self, name: &str) -> Client {
        let response = self.authenticate(name, name).await.expect("the password is right");
        self.with_token(&response.into_inner().token)
    }
}

pub fn user(name: &str, password: &str) -> pb::AuthUserAddRequest {
    pb::AuthUserAddRequest {
        name: name.into(),
        password: password.into(),
        ..Default::default()
    }
}
/// A user that authenticates by certificate only.
pub fn user_without_password(name: &str) -> pb::AuthUserAddRequest {
    pb::AuthUserAddRequest {
        options: Some(UserAddOptions { no_password: true }),
        ..user(name, "")
    }
}
pub fn change_password(name: &str, password: &str) -> pb::AuthUserChangePasswordRequest {
    pb::AuthUserChangePasswordRequest {
        name: name.into(),
        password: password.into(),
        ..Default::default()
    }
}
pub fn role(name: &str) -> pb::AuthRoleAddRequest {
    pb::AuthRoleAddRequest { name: name.into() }
}
pub fn grant_role(user: &str, role: &str) -> pb::AuthUserGrantRoleRequest {
    let (user, role) = (user.into(), role.into());
    pb::AuthUserGrantRoleRequest { user, role }
}
pub fn revoke_role(user: &str, role: &str) -> pb::AuthUserRevokeRoleRequest {
    let (name, role) = (user.into(), role.into());
    pb::AuthUserRevokeRoleRequest { name, role }
}
pub fn permission(kind: Type, key: &str, range_end: &str) -> Permission {
    Permission {
        perm_type: kind.into(),
        key: key.to_owned().into(),
        range_end: range_end.to_owned().into(),
    }
}
pub fn grant_permission(role: &str, permission: Option<Permission>) -> pb::AuthRoleGrantPermissionRequest {
    let (name, perm) = (role.into(), permission);
    pb::AuthRoleGrantPermissionRequest { name, perm }
}
