//! Applies the declared authentication to etcd: on or off, and root's password.
//!
//! Input: the EtcdCluster and members that answer. Output: whether authentication is enabled, and the user for the
//! operator. Invariant: a password is stored before it is set in etcd, so that after a crash both the old and the new
//! one are known.

mod password;

#[cfg(test)]
mod tests;

use taffrail_crds::{Auth, EtcdCluster};

use crate::error::AuthReconcileError;
use crate::problem::Problem;
use crate::state::context::Context;
use password::RootPasswords;
use taffrail_etcd_client::{ClientTls, EtcdError, EtcdSession};
use taffrail_pki::facts;

/// User name and password.
pub type UserCredentials = (String, String);

const ROOT: &str = "root";

/// State of authentication in etcd.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct AuthState {
    /// Whether authentication is enabled in etcd.
    pub enabled: bool,
    /// The operator's user. None if its certificate is enough.
    pub user: Option<UserCredentials>,
    pub problems: Vec<Problem>,
}

/// Returns the operator's user for requests before [`reconcile`] has run. None if its certificate is enough or
/// authentication has not been configured yet.
pub async fn user(
    context: &Context,
    cluster: &EtcdCluster,
    tls: Option<&ClientTls>,
) -> Result<Option<UserCredentials>, AuthReconcileError> {
    let on = cluster.status.as_ref().is_some_and(|status| status.auth_enabled);
    let is_root = |tls: &ClientTls| facts(&tls.certificate).is_ok_and(|facts| facts.common_name == ROOT);
    if !on || tls.is_some_and(is_root) {
        return Ok(None);
    }
    let passwords = RootPasswords::read(context, cluster).await?;
    Ok(passwords.known().into_iter().next().map(root))
}

/// Configures authentication as declared. `session`: with the members that answer. Without any, etcd is not queried.
pub async fn reconcile(
    context: &Context,
    cluster: &EtcdCluster,
    session: EtcdSession,
) -> Result<AuthState, AuthReconcileError> {
    let was_on = cluster.status.as_ref().is_some_and(|status| status.auth_enabled);
    // A restored or adopted cluster may have authentication enabled although the spec does not mention it.
    let restored = cluster.status.as_ref().is_some_and(|status| status.restore.is_some());
    let adopted = cluster
        .spec
        .bootstrap
        .as_ref()
        .is_some_and(|begin| begin.existing_volumes.is_some());
    if cluster.spec.auth.is_none() && !was_on && !restored && !adopted {
        return Ok(AuthState::default());
    }
    let passwords = RootPasswords::read(context, cluster).await?;
    let manager = AuthManager {
        context,
        session,
        passwords,
    };
    let is_founded = cluster
        .status
        .as_ref()
        .is_some_and(|status| status.cluster_id.is_some());
    if manager.session.endpoints.is_empty() || !is_founded {
        return Ok(manager.state(was_on));
    }
    match &cluster.spec.auth {
        // The spec does not say whether it should be enabled.
        None => manager.observe_only().await,
        // Until the clients are moved, the old cluster decides.
        Some(_) if cluster.is_adopting() => manager.observe_only().await,
        Some(Auth { enabled: false, .. }) => manager.disable().await,
        Some(Auth { enabled: true, .. }) => manager.enable().await,
    }
}

struct AuthManager<'a> {
    context: &'a Context,
    session: EtcdSession,
    passwords: RootPasswords,
}

impl AuthManager<'_> {
    async fn observe_only(mut self) -> Result<AuthState, AuthReconcileError> {
        let Some(enabled) = self.authenticate().await? else {
            return Ok(self.access_refused());
        };
        Ok(self.state(enabled))
    }

    async fn disable(mut self) -> Result<AuthState, AuthReconcileError> {
        let Some(enabled) = self.authenticate().await? else {
            return Ok(self.access_refused());
        };
        if enabled {
            self.context.etcd.disable_auth(&self.session).await?;
        }
        self.session.credentials.user = None;
        // While authentication is disabled, a missing root password is no problem.
        self.passwords.problems.clear();
        Ok(self.state(false))
    }

    async fn enable(mut self) -> Result<AuthState, AuthReconcileError> {
        let Some(enabled) = self.authenticate().await? else {
            return Ok(self.access_refused());
        };
        if !self.passwords.problems.is_empty() {
            return Ok(self.state(enabled));
        }
        self.set_password(enabled).await?;
        if !enabled {
            self.context.etcd.enable_auth(&self.session).await?;
            return self.authenticate_again().await;
        }
        Ok(self.state(true))
    }

    /// Finds out whether the operator authenticates by certificate or as root, after authentication was enabled.
    async fn authenticate_again(mut self) -> Result<AuthState, AuthReconcileError> {
        match self.authenticate().await? {
            Some(enabled) => Ok(self.state(enabled)),
            None => Ok(self.access_refused()),
        }
    }

    /// Sets root's password unless it is already set. The password is stored before and after.
    async fn set_password(&mut self, enabled: bool) -> Result<(), AuthReconcileError> {
        let Some(desired) = self.passwords.desired.clone() else {
            return Ok(());
        };
        if enabled && self.passwords.is_applied(&desired) {
            return Ok(());
        }
        self.passwords.store_next(&desired).await?;
        self.context.etcd.set_root(&self.session, &desired).await?;
        self.passwords.store_applied(&desired).await?;
        if self.session.credentials.user.is_some() {
            self.session.credentials.user = Some(root(desired));
        }
        Ok(())
    }

    /// Checks whether authentication is enabled, and finds credentials that work: first the certificate, then root with
    /// each password that may be set, newest first. Returns None if etcd refuses all of them.
    async fn authenticate(&mut self) -> Result<Option<bool>, AuthReconcileError> {
        let known = self.passwords.known().into_iter().map(root).map(Some);
        for user in std::iter::once(None).chain(known) {
            self.session.credentials.user = user;
            match self.context.etcd.auth_enabled(&self.session).await {
                Ok(false) => return Ok(Some(false)),
                Ok(true) if self.is_root().await? => return Ok(Some(true)),
                Ok(true) | Err(EtcdError::Denied(_)) => {}
                Err(error) => return Err(error.into()),
            }
        }
        self.session.credentials.user = None;
        Ok(None)
    }

    /// Checks for root's permissions by reading a user: unlike the auth status, only root may do that.
    async fn is_root(&self) -> Result<bool, AuthReconcileError> {
        match self.context.etcd.user(&self.session, ROOT).await {
            Ok(user) => Ok(user.is_some()),
            Err(EtcdError::Denied(_)) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    fn state(self, enabled: bool) -> AuthState {
        AuthState {
            enabled,
            user: self.session.credentials.user,
            problems: self.passwords.problems,
        }
    }

    fn access_refused(self) -> AuthState {
        let mut state = self.state(true);
        state.problems.push(Problem::new(
            "RootPasswordRefused",
            "etcd refuses the operator's certificate and every known password of root. Put root's current etcd \
            password into the Secret that spec.auth.rootSecretRef names",
        ));
        state
    }
}

fn root(password: String) -> UserCredentials {
    (ROOT.into(), password)
}
