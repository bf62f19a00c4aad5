//! A member with authentication enabled, and changes of its users and roles.

use taffrail_e2e::users::{ROOT, grant_permission, grant_role, role, user};
use taffrail_e2e::{Client, Member, MemberBuilder};
use taffrail_proto::authpb::Permission;

pub struct AuthMember {
    pub member: Member,
    /// A client with a token of root.
    pub root: Client,
}

impl AuthMember {
    pub async fn fresh() -> Self {
        Self::start(Member::builder()).await
    }

    pub async fn start(builder: MemberBuilder) -> Self {
        // The cheapest hash, to save time.
        let member = builder.arg("--bcrypt-cost=4").start().await;
        member.enable_auth(&[(ROOT, ROOT)]).await;
        let root = member.log_in(ROOT).await;
        Self { member, root }
    }

    /// Adds a user whose password is its name.
    pub async fn add_user(&self, name: &str) {
        self.root.auth().user_add(user(name, name)).await.expect("added");
    }
    pub async fn add_role(&self, name: &str) {
        self.root.auth().role_add(role(name)).await.expect("added");
    }
    pub async fn grant_role(&self, user: &str, role: &str) {
        let granted = self.root.auth().user_grant_role(grant_role(user, role)).await;
        granted.expect("granted");
    }
    pub async fn grant_permission(&self, role: &str, permission: Permission) {
        let request = grant_permission(role, Some(permission));
        let granted = self.root.auth().role_grant_permission(request).await;
        granted.expect("granted");
    }

    /// Adds a user with these permissions, and returns a client with its token.
    pub async fn user_with(&self, name: &str, permissions: Vec<Permission>) -> Client {
        self.add_user(name).await;
        self.add_role(name).await;
        for permission in permissions {
            self.grant_permission(name, permission).await;
        }
        self.grant_role(name, name).await;
        self.member.log_in(name).await
    }
}
