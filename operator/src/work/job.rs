//! Builds Jobs with a limited number of attempts and a deadline for each. A permanent failure ends the Job early.
//!
//! A Job is deleted together with its owner. Its name is derived from the owner, so that two operators create the same
//! one.

use std::collections::BTreeMap;

use k8s_openapi::api::batch::v1::{
    Job, JobSpec, PodFailurePolicy, PodFailurePolicyOnExitCodesRequirement, PodFailurePolicyOnPodConditionsPattern,
    PodFailurePolicyRule,
};
use k8s_openapi::api::core::v1::{PodSpec, PodTemplateSpec};
use kube::api::{Api, ObjectMeta};
use kube::{Client, Resource, ResourceExt};
use strum::IntoStaticStr;
use taffrail_crds::{APP, BackupPod, MANAGED_BY, MANAGER, ROUND, WORK, WORK_OF};

use taffrail_worker::request::PERMANENT_FAILURE;

use crate::error::Error;
use crate::kube::objects::{create_owned, delete};
use crate::state::context::OperatorSettings;

/// The purpose of a Job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum JobKind {
    Take,
    Verify,
    Prune,
}

/// Limits of the number and duration of attempts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JobLimits {
    /// Attempts after the first.
    pub retries: i32,
    /// Duration of one attempt in seconds.
    pub deadline_seconds: i64,
}

/// Characters of the owner's name in a Job's name. Job names with all suffixes may have 63.
const BASE_LETTERS_MAX: usize = 38;
/// Kubernetes waits 10 s before the second attempt, and doubles that before each further one, up to ten minutes.
const FIRST_PAUSE_SECONDS: i64 = 10;
const PAUSE_SECONDS_MAX: i64 = 600;

impl JobKind {
    pub fn word(self) -> &'static str {
        self.into()
    }
}

/// The first eight characters of a UID, enough to distinguish objects with the same name.
pub fn uid8(uid: &str) -> &str {
    uid.get(..8).unwrap_or(uid)
}

/// `BASE-UID8-WORK-ROUND`
pub fn name(base: &str, uid: &str, work: JobKind, round: u32) -> String {
    let plain = base.replace('.', "-");
    let base: String = plain.chars().take(BASE_LETTERS_MAX).collect();
    let base = base.trim_end_matches('-');
    format!("{base}-{}-{}-{round}", uid8(uid), work.word())
}

/// Label selector for the Jobs and pods of an owner.
pub fn selector(uid: &str) -> String {
    format!("{WORK_OF}={uid}")
}

/// Builds a Job of `owner`.
pub fn job<K>(
    owner: &K,
    work: JobKind,
    round: u32,
    name: String,
    limits: JobLimits,
    pod: &BackupPod,
    spec: PodSpec,
) -> Job
where
    K: Resource<DynamicType = ()>,
{
    let labels = labels(owner.uid().as_deref().unwrap_or_default(), work, round);
    let mut pod_labels = pod.labels.clone();
    pod_labels.extend(labels.clone());
    let template = PodTemplateSpec {
        metadata: Some(ObjectMeta {
            labels: Some(pod_labels),
            annotations: (!pod.annotations.is_empty()).then(|| pod.annotations.clone()),
            ..ObjectMeta::default()
        }),
        spec: Some(PodSpec {
            active_deadline_seconds: Some(limits.deadline_seconds),
            ..spec
        }),
    };
    Job {
        metadata: ObjectMeta {
            name: Some(name),
            namespace: owner.namespace(),
            labels: Some(labels),
            owner_references: Some(owner.controller_owner_ref(&()).into_iter().collect()),
            ..ObjectMeta::default()
        },
        spec: Some(JobSpec {
            backoff_limit: Some(limits.retries),
            active_deadline_seconds: Some(whole_seconds(limits)),
            pod_failure_policy: Some(policy()),
            template,
            ..JobSpec::default()
        }),
        status: None,
    }
}

fn labels(uid: &str, work: JobKind, round: u32) -> BTreeMap<String, String> {
    let round = round.to_string();
    let pairs = [
        (MANAGED_BY, MANAGER),
        (APP, "etcd-backup"),
        (WORK_OF, uid),
        (WORK, work.word()),
        (ROUND, round.as_str()),
    ];
    pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).into()
}

/// Deadline of the whole Job: all attempts and the pauses between them.
fn whole_seconds(limits: JobLimits) -> i64 {
    let doubled = |retry: i32| FIRST_PAUSE_SECONDS << retry.min(10);
    let pauses: i64 = (0..limits.retries)
        .map(|retry| doubled(retry).min(PAUSE_SECONDS_MAX))
        .sum();
    limits.deadline_seconds.saturating_mul(i64::from(limits.retries) + 1) + pauses
}

/// A permanent failure ends the Job. A pod that was evicted or whose node went down does not count as an attempt.
fn policy() -> PodFailurePolicy {
    let permanent = PodFailurePolicyRule {
        action: "FailJob".into(),
        on_exit_codes: Some(PodFailurePolicyOnExitCodesRequirement {
            container_name: None,
            operator: "In".into(),
            values: vec![PERMANENT_FAILURE],
        }),
        on_pod_conditions: None,
    };
    let disrupted = PodFailurePolicyRule {
        action: "Ignore".into(),
        on_exit_codes: None,
        on_pod_conditions: Some(vec![PodFailurePolicyOnPodConditionsPattern {
            type_: "DisruptionTarget".into(),
            status: Some("True".into()),
        }]),
    };
    PodFailurePolicy {
        rules: vec![permanent, disrupted],
    }
}

/// The Jobs of one namespace.
pub struct JobApi(Api<Job>);

impl JobApi {
    pub fn of(client: &Client, namespace: &str) -> Self {
        Self(Api::namespaced(client.clone(), namespace))
    }

    /// Creates the Job if it does not exist yet. Fails with [`Error::Foreign`] if the name is taken by a Job of another
    /// owner.
    pub async fn make(&self, job: &Job, settings: &OperatorSettings) -> Result<(), Error> {
        let mut job = job.clone();
        if let Some(spec) = &mut job.spec {
            spec.template.spec = spec.template.spec.take().map(|pod| settings.on_platform(pod));
        }
        create_owned(&self.0, "Job", &job).await
    }

    /// Deletes Jobs by name and UID, together with their pods.
    pub async fn stop(&self, all: &[(String, String)]) -> Result<(), Error> {
        for (name, uid) in all {
            delete(&self.0, name, uid, None).await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::cluster;

    const UID: &str = "12345678-0000-4000-8000-000000000001";

    #[test]
    fn job_names_leave_room_for_suffixes() {
        for base in ["a", "nightly-29631234", &"a.b-".repeat(15), &"x".repeat(63)] {
            for work in [JobKind::Take, JobKind::Verify, JobKind::Prune] {
                let name = name(base, UID, work, 3);
                assert!(
                    name.len() + "-abcde".len() <= 63 && !name.contains('.') && !name.contains("--"),
                    "{name}"
                );
            }
        }
        assert_ne!(name("a", UID, JobKind::Take, 1), name("a", UID, JobKind::Take, 2));
    }

    #[test]
    fn attempts_have_individual_and_total_deadlines() {
        let limits = JobLimits {
            retries: 3,
            deadline_seconds: 100,
        };
        let made = job(
            &cluster(),
            JobKind::Take,
            1,
            "x".into(),
            limits,
            &BackupPod::default(),
            PodSpec::default(),
        );
        let spec = made.spec.unwrap();
        assert_eq!(spec.backoff_limit, Some(3));
        assert_eq!(spec.active_deadline_seconds, Some(400 + 10 + 20 + 40));
        assert_eq!(spec.template.spec.unwrap().active_deadline_seconds, Some(100));
    }

    #[test]
    fn deadline_leaves_time_for_the_longest_pauses() {
        let limits = JobLimits {
            retries: 8,
            deadline_seconds: 100,
        };
        let pauses = 10 + 20 + 40 + 80 + 160 + 320 + 600 + 600;
        assert_eq!(whole_seconds(limits), 900 + pauses);
    }

    #[test]
    fn permanent_failures_are_not_tried_again() {
        let rules = policy().rules;
        let codes = rules[0].on_exit_codes.as_ref().unwrap();
        assert_eq!(
            (rules[0].action.as_str(), codes.values.as_slice()),
            ("FailJob", [78].as_slice())
        );
        assert_eq!(rules[1].action, "Ignore");
    }

    #[test]
    fn users_cannot_override_operator_labels_on_backup_pods() {
        let mut pod = BackupPod::default();
        pod.labels.insert(WORK_OF.into(), "another".into());
        let limits = JobLimits {
            retries: 0,
            deadline_seconds: 10,
        };
        let made = job(
            &cluster(),
            JobKind::Take,
            1,
            "x".into(),
            limits,
            &pod,
            PodSpec::default(),
        );
        let labels = made.spec.unwrap().template.metadata.unwrap().labels.unwrap();
        assert_eq!(labels[WORK_OF], "uid-a");
        assert!(
            !labels.contains_key(taffrail_crds::CLUSTER),
            "backup pods must not look like members"
        );
    }
}
