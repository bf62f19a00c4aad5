//! Compares a user in etcd with its EtcdUser, and plans the changes.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;
use kube::api::Api;
use sha2::{Digest, Sha256};
use taffrail_crds::{EtcdUser, PasswordRef};

use super::observe::EtcdTarget;
use super::{AccessFields, AccessKind, AccessObject, AccessPlan};
use crate::error::Error;
use crate::kube::secrets::text;
use crate::problem::Problem;
use crate::state::context::Context;
use taffrail_etcd_client::AccessChange;

/// A user in etcd, and what it needs to match its EtcdUser.
#[derive(Clone)]
pub struct UserState {
    /// None if the user does not exist.
    pub roles: Option<BTreeSet<String>>,
    /// Declared roles that do not exist in etcd.
    pub absent: BTreeSet<String>,
    /// None for a user that authenticates with a certificate.
    pub password: Result<Option<Password>, Problem>,
    /// Whether etcd already has this password.
    pub password_set: bool,
}

impl AccessObject for EtcdUser {
    const KIND: AccessKind = AccessKind::User;
    type State = UserState;

    fn fields(&self) -> AccessFields<'_> {
        AccessFields {
            cluster_ref: &self.spec.cluster_ref,
            given_name: &self.spec.user_name,
            deletion_policy: self.spec.deletion_policy,
            status: &self.status,
        }
    }

    async fn read(context: &Context, target: &EtcdTarget, user: &Self) -> Result<UserState, Error> {
        let name = user.name_in_etcd();
        let password = read_password(context, user).await?;
        let roles = context.etcd.user(&target.session, &name).await?;
        let mut absent = BTreeSet::new();
        for role in ungranted(user, roles.as_ref()) {
            if context.etcd.role(&target.session, &role).await?.is_none() {
                absent.insert(role);
            }
        }
        let password_set = match &password {
            Ok(Some(password)) => is_password_set(context, target, user, password, roles.is_some()).await?,
            _ => true,
        };
        Ok(UserState {
            roles,
            absent,
            password,
            password_set,
        })
    }

    fn plan(user: &Self, found: &UserState, fresh: bool) -> AccessPlan {
        let before = user.last_status().and_then(|status| status.password_hash.clone());
        let password_hash = match &found.password {
            Ok(password) => password.as_ref().map(|password| password.digest.clone()),
            Err(_) => before.clone(),
        };
        AccessPlan {
            changes: changes(user, found, fresh),
            problem: problem(found),
            made: found.password.is_ok() || (found.roles.is_some() && !fresh),
            declared_anew: before != password_hash,
            password_hash,
        }
    }
}

fn changes(user: &EtcdUser, found: &UserState, fresh: bool) -> Vec<AccessChange> {
    let delete = AccessChange::DeleteUser {
        name: user.name_in_etcd(),
    };
    match (&found.roles, &found.password) {
        (None, Err(_)) => Vec::new(),
        (None, Ok(password)) => create(user, found, password.as_ref()),
        // The user comes from an unknown source and may have another password or none, so it is created anew.
        (Some(_), Ok(password)) if fresh => {
            let create = create(user, found, password.as_ref());
            std::iter::once(delete).chain(create).collect()
        }
        (Some(roles), password) => {
            let new_password = password.as_ref().ok().and_then(Option::as_ref);
            let new_password =
                new_password
                    .filter(|_| !found.password_set)
                    .map(|password| AccessChange::ChangePassword {
                        name: user.name_in_etcd(),
                        password: password.text.clone(),
                    });
            let excess = excess(user, roles).into_iter();
            excess
                .chain(new_password)
                .chain(grants(user, found, Some(roles)))
                .collect()
        }
    }
}

fn create(user: &EtcdUser, found: &UserState, password: Option<&Password>) -> Vec<AccessChange> {
    let add = AccessChange::AddUser {
        name: user.name_in_etcd(),
        password: password.map(|password| password.text.clone()),
    };
    std::iter::once(add).chain(grants(user, found, None)).collect()
}

fn grants(user: &EtcdUser, found: &UserState, granted: Option<&BTreeSet<String>>) -> Vec<AccessChange> {
    let grantable = ungranted(user, granted).filter(|role| !found.absent.contains(role));
    let grant = |role| AccessChange::GrantRole {
        user: user.name_in_etcd(),
        role,
    };
    grantable.map(grant).collect()
}

/// Returns the problem with the password first: without a password the user may not even exist.
fn problem(found: &UserState) -> Option<Problem> {
    let absent = (!found.absent.is_empty()).then(|| role_missing(&found.absent));
    found.password.as_ref().err().cloned().or(absent)
}

/// Returns whether etcd already has the password. A Secret may change and contain the same password: then nothing is
/// set, and clients need not authenticate again.
async fn is_password_set(
    context: &Context,
    target: &EtcdTarget,
    user: &EtcdUser,
    password: &Password,
    exists: bool,
) -> Result<bool, Error> {
    let before = user.last_status().and_then(|status| status.password_hash.as_ref());
    if !exists || before == Some(&password.digest) {
        return Ok(exists);
    }
    if !target.auth {
        return Ok(false);
    }
    let name = user.name_in_etcd();
    let taken = context.etcd.authenticates(&target.session, &name, &password.text);
    // Any error counts as: the password was not accepted.
    Ok(taken.await.unwrap_or(false))
}

fn ungranted(user: &EtcdUser, granted: Option<&BTreeSet<String>>) -> impl Iterator<Item = String> {
    let has = |role: &String| granted.is_some_and(|granted| granted.contains(role));
    let lacking: BTreeSet<String> = user.spec.roles.iter().filter(|role| !has(role)).cloned().collect();
    lacking.into_iter()
}

fn excess(user: &EtcdUser, granted: &BTreeSet<String>) -> Vec<AccessChange> {
    let revoke = |role: &String| AccessChange::RevokeRole {
        user: user.name_in_etcd(),
        role: role.clone(),
    };
    let excess = granted.iter().filter(|role| !user.spec.roles.contains(role));
    excess.map(revoke).collect()
}

fn role_missing(absent: &BTreeSet<String>) -> Problem {
    let names: Vec<&str> = absent.iter().map(String::as_str).collect();
    let message = format!(
        "etcd has no role {}: it will be granted once it exists",
        names.join(", ")
    );
    Problem::new("RoleMissing", message)
}

/// The maximum of bcrypt, which etcd uses.
const PASSWORD_BYTES_MAX: usize = 72;

/// A password. It cannot be printed, and is stored nowhere.
#[derive(Clone, PartialEq, Eq)]
pub struct Password {
    pub text: String,
    /// Hash of the Secret's version, not of the password, so that people who can read an EtcdUser cannot test passwords
    /// against it.
    pub digest: String,
}

/// Returns the declared password, or None for a user that authenticates with a certificate. A Secret that the operator
/// may not read is a problem for the user, not an error.
async fn read_password(context: &Context, user: &EtcdUser) -> Result<Result<Option<Password>, Problem>, Error> {
    let Some(reference) = &user.spec.password_secret_ref else {
        return Ok(Ok(None));
    };
    let api: Api<Secret> = Api::namespaced(context.client.clone(), &user.namespace().unwrap_or_default());
    match api.get_opt(&reference.name).await {
        Ok(secret) => Ok(password_of(user, reference, secret.as_ref()).map(Some)),
        Err(kube::Error::Api(status)) if status.code == 403 => {
            Ok(Err(Problem::new("SecretForbidden", status.message.clone())))
        }
        Err(error) => Err(error.into()),
    }
}

pub fn password_of(user: &EtcdUser, reference: &PasswordRef, secret: Option<&Secret>) -> Result<Password, Problem> {
    let PasswordRef { name, key } = reference;
    let secret = secret.ok_or_else(|| Problem::new("SecretMissing", format!("Secret {name} does not exist")))?;
    // Editors tend to add a trailing newline.
    let text = text(secret, key).unwrap_or_default();
    let text = text.trim_end_matches(['\n', '\r']);
    match text.len() {
        0 => Err(Problem::new(
            "PasswordMissing",
            format!("Secret {name} has no text in the key {key}"),
        )),
        length if length > PASSWORD_BYTES_MAX => Err(Problem::new(
            "PasswordTooLong",
            format!("the password in Secret {name} is longer than {PASSWORD_BYTES_MAX} bytes, the maximum of etcd"),
        )),
        _ => Ok(Password {
            text: text.into(),
            digest: digest(user, secret, key),
        }),
    }
}

fn digest(user: &EtcdUser, secret: &Secret, key: &str) -> String {
    let parts = [
        user.uid(),
        secret.uid(),
        secret.resource_version(),
        Some(key.to_owned()),
    ];
    let mut hash = Sha256::new();
    for part in parts.iter().flatten() {
        hash.update(part.len().to_be_bytes());
        hash.update(part);
    }
    hash.finalize().iter().map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
#[path = "users_tests.rs"]
mod tests;
