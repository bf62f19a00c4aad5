//! State of one reconcile of a cluster's certificates.

use std::time::Duration;

use jiff::Timestamp;
use taffrail_crds::{CertificateStatus, EtcdCluster, TlsSource};

use super::Trust;
use crate::kube::secrets::Secrets;
use crate::names::{ObjectNames, Surface};
use crate::problem::Problem;
use crate::state::context::Context;
use taffrail_pki::{Pair, RotationStep, facts};

const DAY: Duration = Duration::from_secs(24 * 3600);
const LEAF_DAYS: u32 = 90;
const AUTHORITY_DAYS: u32 = 3650;

pub(super) struct CertificateManager<'a> {
    pub context: &'a Context,
    pub cluster: &'a EtcdCluster,
    pub names: ObjectNames,
    pub secrets: Secrets,
    pub trust: Trust,
    pub now: Timestamp,
    pub statuses: Vec<CertificateStatus>,
    pub problems: Vec<Problem>,
}

impl<'a> CertificateManager<'a> {
    pub fn new(context: &'a Context, cluster: &'a EtcdCluster, trust: Trust) -> Self {
        Self {
            context,
            cluster,
            names: ObjectNames::of(cluster, &context.settings.cluster_domain),
            secrets: Secrets::of(&context.client, cluster),
            trust,
            now: context.now(),
            statuses: Vec::new(),
            problems: Vec::new(),
        }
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
        self.problems.push(Problem::new(reason, message));
    }

    pub fn note(&mut self, name: &str, pair: &Pair, rotation: RotationStep) {
        let Ok(read) = facts(&pair.certificate) else { return };
        self.statuses.push(CertificateStatus {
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
