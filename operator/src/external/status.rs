//! Derives the status of an ExternalEtcd from the responses of its endpoints. Pure.

use jiff::Timestamp;
use taffrail_crds::ConditionType::{BackupReady, Ready};
use taffrail_crds::{CertificateStatus, ExternalEtcd, ExternalEtcdStatus, ExternalMember};
use taffrail_etcd_client::{EtcdError, EtcdResult, MemberFacts};
use taffrail_pki::{CertificateFacts, Flaw};

use crate::kube::conditions::{set, shortened, stamp, unset};
use crate::problem::Problem;

#[derive(Default)]
pub struct Observation {
    /// A Secret that is missing.
    pub missing: Option<Problem>,
    pub certificate: Option<Result<CertificateFacts, Flaw>>,
    /// By endpoint.
    pub answers: Vec<(String, EtcdResult<MemberFacts>)>,
}

impl Observation {
    fn answering(&self) -> impl Iterator<Item = (&str, &MemberFacts)> {
        self.answers
            .iter()
            .filter_map(|(url, answer)| Some((url.as_str(), answer.as_ref().ok()?)))
    }
}

pub fn update(status: &mut ExternalEtcdStatus, external: &ExternalEtcd, seen: &Observation, now: Timestamp) {
    let at = (now, external.metadata.generation);
    status.observed_generation = at.1;
    status.members = seen.answers.iter().map(|(url, answer)| member(url, answer)).collect();
    let leader = seen
        .answering()
        .max_by_key(|(_, facts)| facts.member_id == facts.leader_id);
    status.version = leader.map(|(_, facts)| facts.version.clone()).or(status.version.take());
    let is_raised = |alarm: &&str| {
        seen.answering()
            .flat_map(|(_, facts)| &facts.errors)
            .any(|error| error.contains(alarm))
    };
    status.alarms = ["CORRUPT", "NOSPACE"]
        .into_iter()
        .filter(is_raised)
        .map(String::from)
        .collect();
    status.certificates = seen
        .certificate
        .iter()
        .flatten()
        .map(|certificate| CertificateStatus {
            name: "client".into(),
            not_after: stamp(certificate.not_after),
            rotation: None,
        })
        .collect();
    let expected = external.spec.cluster_id.as_ref().or(status.cluster_id.as_ref());
    match check_credentials(seen, now).and_then(|()| cluster_id(seen, expected)) {
        Ok(cluster_id) => {
            status.cluster_id = Some(cluster_id);
            let usable = status.members.iter().filter(|member| member.error.is_none()).count();
            let message = format!("{usable} of {} endpoints can be backed up", status.members.len());
            set(&mut status.conditions, Ready.name(), true, ("Reachable", &message), at);
        }
        Err(problem) => set(
            &mut status.conditions,
            Ready.name(),
            false,
            (problem.reason, &problem.message),
            at,
        ),
    }
    match &status.backup {
        Some(backup) => set(
            &mut status.conditions,
            BackupReady.name(),
            backup.ready,
            (&backup.reason, &backup.message),
            at,
        ),
        None => unset(&mut status.conditions, BackupReady.name()),
    }
}

fn member(url: &str, answer: &EtcdResult<MemberFacts>) -> ExternalMember {
    let facts = answer.as_ref().ok();
    let role = |facts: &MemberFacts| {
        if facts.is_learner {
            "learner"
        } else if facts.member_id == facts.leader_id {
            "leader"
        } else {
            "follower"
        }
    };
    ExternalMember {
        endpoint: url.into(),
        id: facts.map(|facts| format!("{:x}", facts.member_id)),
        role: facts.map(role).map(String::from),
        version: facts.map(|facts| facts.version.clone()),
        error: match answer {
            Ok(facts) => (facts.leader_id == 0).then(|| "it has no leader".into()),
            Err(error) => Some(shortened(&error.to_string())),
        },
    }
}

/// An open connection outlives its certificate, but the next pod could not connect.
fn check_credentials(seen: &Observation, now: Timestamp) -> Result<(), Problem> {
    let flaw = match &seen.certificate {
        Some(Err(flaw)) => format!("is unusable ({flaw})"),
        Some(Ok(certificate)) if certificate.not_after < now => format!("expired at {}", certificate.not_after),
        _ => return seen.missing.clone().map_or(Ok(()), Err),
    };
    Err(Problem::new(
        "CertificateInvalid",
        format!("the client certificate {flaw}: put a valid one into the Secret of spec.clientSecretRef"),
    ))
}

/// Returns the ID of the cluster if it can be backed up.
fn cluster_id(seen: &Observation, expected: Option<&String>) -> Result<String, Problem> {
    let Some((url, first)) = seen.answering().next() else {
        return Err(unreachable(seen));
    };
    let found = format!("{:x}", first.cluster_id);
    if let Some((other_url, other)) = seen.answering().find(|(_, facts)| facts.cluster_id != first.cluster_id) {
        let message = format!(
            "{url} belongs to the cluster {found}, but {other_url} to {:x}: correct spec.endpoints",
            other.cluster_id
        );
        return Err(Problem::new("MixedClusters", message));
    }
    if seen
        .answering()
        .any(|(_, facts)| seen.answering().any(|(_, other)| facts.disagrees_with(other)))
    {
        let message = "the endpoints follow different leaders. If that lasts, the cluster has split: stop the old members, or remove them from spec.endpoints";
        return Err(Problem::new("MixedClusters", message));
    }
    if let Some(expected) = expected.filter(|expected| **expected != found) {
        let message = format!(
            "the endpoints belong to the cluster {found} instead of {expected}, so no backups are taken. If it was restored \
             or replaced on purpose, set spec.clusterId to \"{found}\". Earlier backups are kept"
        );
        return Err(Problem::new("ClusterIdChanged", message));
    }
    if seen.answering().all(|(_, facts)| facts.leader_id == 0) {
        return Err(Problem::new(
            "NoQuorum",
            "no member has a leader: backups continue once etcd has a quorum",
        ));
    }
    Ok(found)
}

fn unreachable(seen: &Observation) -> Problem {
    let is_refusal = |error: &EtcdError| matches!(error, EtcdError::Denied(_) | EtcdError::Tls(_));
    let errors = seen
        .answers
        .iter()
        .filter_map(|(url, answer)| Some((url, answer.as_ref().err()?)));
    match errors.max_by_key(|(_, error)| is_refusal(error)) {
        Some((url, error)) if is_refusal(error) => Problem::new(
            "MemberAccessDenied",
            format!("check the Secrets of spec.clientSecretRef and spec.rootSecretRef. {url}: {error}"),
        ),
        last => {
            let example = last.map(|(url, error)| format!(". {url}: {error}")).unwrap_or_default();
            Problem::new(
                "NoMemberAvailable",
                format!("no endpoint answers: check spec.endpoints and that pods can reach them{example}"),
            )
        }
    }
}
