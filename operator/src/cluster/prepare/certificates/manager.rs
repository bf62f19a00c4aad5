//! State of one reconcile of a cluster's certificates.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::api::ObjectMeta;
use taffrail_crds::{CertificateStatus, EtcdCluster, TlsSource};

use super::Certificates;
use crate::cluster::observe::Observed;
use crate::cluster::safety::authority::{ApprovedSecret, Dependents, approve};
use crate::error::CertificatesError;
use crate::kube::secrets::{Data, SecretLookup, Secrets};
use crate::names::{ObjectNames, Surface};
use crate::problem::Problem;
use crate::state::context::Context;
use taffrail_pki::{RotationStep, facts};

const DAY: Duration = Duration::from_secs(24 * 3600);
const LEAF_DAYS: u32 = 90;
const AUTHORITY_DAYS: u32 = 3650;

pub(super) struct CertificateManager<'a> {
    pub context: &'a Context,
    pub cluster: &'a EtcdCluster,
    pub names: ObjectNames,
    pub observed: &'a Observed,
    pub now: Timestamp,
    pub result: Certificates,
    pub errors: Vec<CertificatesError>,
    /// Private, so that every write goes through [`Self::write`].
    secrets: Secrets,
}

impl<'a> CertificateManager<'a> {
    pub fn new(context: &'a Context, observed: &'a Observed) -> Self {
        Self {
            context,
            cluster: &observed.cluster,
            names: observed.names.clone(),
            observed,
            now: context.now(),
            result: Certificates::default(),
            errors: Vec::new(),
            secrets: Secrets::of(&context.client, &observed.cluster),
        }
    }

    pub async fn read(&self, name: &str) -> Result<Option<Secret>, kube::Error> {
        self.secrets.read(name).await
    }

    pub async fn find(&self, name: &str) -> Result<SecretLookup, kube::Error> {
        self.secrets.find(name).await
    }

    pub fn owns(&self, metadata: &ObjectMeta) -> bool {
        self.secrets.is_owned(metadata)
    }

    pub fn metadata(&self, name: &str) -> ObjectMeta {
        self.secrets.metadata(name)
    }

    pub fn approve(
        &self,
        name: &str,
        before: &Data,
        after: Data,
        dependents: &Dependents,
    ) -> Result<ApprovedSecret, CertificatesError> {
        approve(before, after, dependents, self.now).map_err(|veto| CertificatesError::Vetoed {
            secret: name.to_owned(),
            why: veto.to_string(),
        })
    }

    /// Writes a Secret if it differs. Returns false, and reports it, if the name is taken.
    pub async fn write(
        &mut self,
        name: &str,
        found: &SecretLookup,
        approved: &ApprovedSecret,
    ) -> Result<bool, CertificatesError> {
        let before = match found {
            SecretLookup::Absent => None,
            SecretLookup::Owned(secret) => Some(&**secret),
            SecretLookup::Foreign(problem) => {
                self.result.problems.push(problem.clone());
                return Ok(false);
            }
        };
        let (data, is_owned) = (approved.data(), !approved.outlives_cluster());
        let changes_owner = before.is_some_and(|secret| self.secrets.has_owner(&secret.metadata) != is_owned);
        match self.secrets.owning(is_owned).ensure(name, before, data.clone()).await {
            // Some API servers, such as OpenShift's, let only those change an owner who may delete the object.
            Err(kube::Error::Api(status)) if status.code == 403 && changes_owner => {
                self.secrets
                    .owning(!is_owned)
                    .ensure(name, before, data.clone())
                    .await?;
                let fate = if is_owned { "remain after" } else { "be deleted with" };
                let note = format!("the Secret {name} will {fate} the cluster: {}", status.message);
                self.context
                    .outlets
                    .events
                    .warn(self.cluster, "SecretOwnerUnchanged", &note)
                    .await;
            }
            written => written?,
        }
        Ok(true)
    }

    /// Stores an error for the status, so that the remaining work can continue.
    pub fn or_report<T>(&mut self, outcome: Result<T, CertificatesError>) -> Option<T> {
        outcome.map_err(|error| self.errors.push(error)).ok()
    }

    pub fn source(&self, surface: Surface) -> &'a TlsSource {
        match surface {
            Surface::Client => &self.cluster.spec.tls.client,
            Surface::Peer => &self.cluster.spec.tls.peer,
        }
    }

    pub fn leaf_life(&self, surface: Surface) -> Duration {
        days(self.source(surface).validity_days, LEAF_DAYS)
    }

    pub fn authority_life(&self, surface: Surface) -> Duration {
        days(self.source(surface).ca_validity_days, AUTHORITY_DAYS)
    }

    pub fn problem(&mut self, reason: &'static str, message: impl Into<String>) {
        self.result.problems.push(Problem::new(reason, message));
    }

    pub fn has_problem(&self, reason: &str) -> bool {
        self.result.problems.iter().any(|problem| problem.reason == reason)
    }

    /// Sets the status of a certificate.
    pub fn note(&mut self, name: &str, certificate: &str, rotation: RotationStep) {
        let Ok(read) = facts(certificate) else { return };
        self.result.statuses.retain(|status| status.name != name);
        self.result.statuses.push(CertificateStatus {
            name: name.into(),
            not_after: read.not_after.to_string(),
            rotation: (rotation != RotationStep::Steady).then(|| rotation.word().into()),
        });
    }

    /// Returns the hostnames of all members and of the next one to be created.
    pub fn member_hosts(&self) -> Vec<String> {
        let status = self.cluster.status.clone().unwrap_or_default();
        let next = self.names.member(status.next_serial);
        let member_names = status.members.into_iter().map(|member| member.name);
        member_names
            .chain([next])
            .map(|name| self.names.member_host(&name))
            .collect()
    }
}

fn days(declared: Option<i32>, default: u32) -> Duration {
    DAY * declared.and_then(|days| u32::try_from(days).ok()).unwrap_or(default)
}
