//! Reads and stores root's password: the declared one, and those that may be set in etcd.

use k8s_openapi::api::core::v1::Secret;
use taffrail_crds::EtcdCluster;

use crate::kube::secrets::{Data, SecretLookup, Secrets, text};
use crate::names::ObjectNames;
use crate::problem::Problem;
use crate::state::context::Context;

/// The passwords that may be set in etcd are in a Secret of the operator: `password` was set last, `next` is being set,
/// and `cluster` is the ID of the etcd cluster that has `password`. After a restore the ID differs, and another
/// password may be in force.
pub(super) struct RootPasswords {
    secrets: Secrets,
    name: String,
    pub desired: Option<String>,
    current: Option<String>,
    next: Option<String>,
    /// IDs of the present etcd cluster and of the one that has `current`.
    cluster: Option<String>,
    applied_to_cluster: Option<String>,
    pub problems: Vec<Problem>,
}

impl RootPasswords {
    pub async fn read(context: &Context, cluster: &EtcdCluster) -> Result<Self, kube::Error> {
        let names = ObjectNames::of(cluster, &context.settings.cluster_domain);
        let mut passwords = Self {
            secrets: Secrets::of(&context.client, cluster),
            name: names.applied_password_secret(),
            desired: None,
            current: None,
            next: None,
            cluster: cluster.status.as_ref().and_then(|status| status.cluster_id.clone()),
            applied_to_cluster: None,
            problems: Vec::new(),
        };
        passwords.read_desired(cluster).await?;
        passwords.read_applied().await?;
        Ok(passwords)
    }

    async fn read_desired(&mut self, cluster: &EtcdCluster) -> Result<(), kube::Error> {
        let Some(reference) = cluster
            .spec
            .auth
            .as_ref()
            .and_then(|auth| auth.root_secret_ref.as_ref())
        else {
            return Ok(());
        };
        let secret = self.secrets.read(&reference.name).await?;
        match desired(&reference.name, secret.as_ref()) {
            Ok(password) => self.desired = Some(password),
            Err(problem) => self.problems.push(problem),
        }
        Ok(())
    }

    async fn read_applied(&mut self) -> Result<(), kube::Error> {
        match self.secrets.find(&self.name).await? {
            SecretLookup::Absent => {}
            SecretLookup::Foreign(problem) => self.problems.push(problem),
            SecretLookup::Owned(secret) => {
                self.current = text(&secret, "password");
                self.next = text(&secret, "next");
                self.applied_to_cluster = text(&secret, "cluster");
            }
        }
        Ok(())
    }

    /// Returns whether this password is certainly set in etcd.
    pub fn is_applied(&self, password: &str) -> bool {
        self.current.as_deref() == Some(password) && self.next.is_none() && self.applied_to_cluster == self.cluster
    }

    /// Returns every password that root may have, the most likely first: the one that was being set, the one before,
    /// and the declared one, which a person may have put there because etcd has it.
    pub fn known(&self) -> Vec<String> {
        let mut known: Vec<String> = Vec::new();
        for password in [&self.next, &self.current, &self.desired].into_iter().flatten() {
            if !known.contains(password) {
                known.push(password.clone());
            }
        }
        known
    }

    /// Stores the password before it is set in etcd.
    pub async fn store_next(&mut self, password: &str) -> Result<(), kube::Error> {
        self.next = Some(password.into());
        self.write().await
    }

    /// Stores that the password is set in etcd.
    pub async fn store_applied(&mut self, password: &str) -> Result<(), kube::Error> {
        self.current = Some(password.into());
        self.next = None;
        self.applied_to_cluster = self.cluster.clone();
        self.write().await
    }

    async fn write(&self) -> Result<(), kube::Error> {
        let entries = [
            ("password", &self.current),
            ("next", &self.next),
            ("cluster", &self.applied_to_cluster),
        ];
        let data: Data = entries
            .into_iter()
            .filter_map(|(key, value)| Some((key.to_owned(), value.clone()?.into_bytes())))
            .collect();
        let before = match self.secrets.find(&self.name).await? {
            SecretLookup::Owned(secret) => Some(secret),
            // If the Secret belongs to somebody else, creating it fails and nothing is overwritten.
            SecretLookup::Absent | SecretLookup::Foreign(_) => None,
        };
        self.secrets.ensure(&self.name, before.as_deref(), data).await
    }
}

/// Returns the declared password without a trailing newline, which editors tend to add.
fn desired(name: &str, secret: Option<&Secret>) -> Result<String, Problem> {
    let Some(secret) = secret else {
        let message = format!(
            "Secret {name} of spec.auth.rootSecretRef does not exist: create it with root's password in the key \
            password"
        );
        return Err(Problem::new("RootSecretMissing", message));
    };
    let username = text(secret, "username").unwrap_or_else(|| super::ROOT.into());
    if username.trim_end() != super::ROOT {
        let message = format!(
            "username in Secret {name} is {username}, but etcd's administrator is always root: change or remove it"
        );
        return Err(Problem::new("RootUsernameWrong", message));
    }
    let password = text(secret, "password").unwrap_or_default();
    match password.trim_end_matches(['\n', '\r']) {
        "" => Err(Problem::new(
            "RootPasswordMissing",
            format!("Secret {name} has no password: add root's password in the key password"),
        )),
        password => Ok(password.into()),
    }
}
