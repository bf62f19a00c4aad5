//! Reads the state of Jobs, with the results of their pods.

use std::collections::BTreeMap;

use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, ListParams};
use kube::{Client, ResourceExt};
use taffrail_crds::{ROUND, WORK};

use super::job::{JobKind, selector};
use super::result::{self, Failure};
use taffrail_worker::request::Outcome;

/// All Jobs and pods of one owner.
#[derive(Clone, Default)]
pub struct JobResults {
    pub jobs: Vec<Job>,
    pub pods: Vec<Pod>,
}

/// State of one kind of work.
#[derive(Clone, Debug, PartialEq)]
pub enum JobState {
    /// There is no Job.
    None,
    /// `attempts`: so far. `why`: what the pod is waiting for.
    Running { attempts: i32, why: Option<String> },
    /// A pod reported success.
    Done(Box<Outcome>),
    Failed {
        attempts: i32,
        reason: String,
        message: String,
    },
    /// The Job has ended, but its pods were deleted before their result was read.
    ResultLost { round: u32 },
}

impl JobResults {
    pub async fn of(client: &Client, namespace: &str, uid: &str) -> Result<Self, kube::Error> {
        let params = ListParams::default().labels(&selector(uid));
        let jobs = Api::<Job>::namespaced(client.clone(), namespace);
        let pods = Api::<Pod>::namespaced(client.clone(), namespace);
        // List the Jobs first: if a Job has ended by then, its pods already have their termination messages.
        let jobs = jobs.list(&params).await?.items;
        let pods = pods.list(&params).await?.items;
        Ok(Self { jobs, pods })
    }

    /// Returns only the newest Job of this kind and its pods.
    pub fn latest_round(&self, work: JobKind) -> Self {
        let round_of = self.latest(work).map(round);
        let of_it = |labels: &BTreeMap<String, String>| number(labels) == round_of.unwrap_or(0);
        Self {
            jobs: self.jobs.iter().filter(|job| of_it(job.labels())).cloned().collect(),
            pods: self.pods.iter().filter(|pod| of_it(pod.labels())).cloned().collect(),
        }
    }

    /// Returns the state of one kind of work. The pod's result wins over the Job's status: a backup that finished
    /// counts, even if the deadline passed.
    pub fn state_of(&self, work: JobKind) -> JobState {
        let mut pods: Vec<&Pod> = self.pods.iter().filter(|pod| is_of(*pod, work)).collect();
        pods.sort_by_key(|pod| pod.creation_timestamp());
        if let Some(outcome) = pods.iter().rev().find_map(|pod| result::success(pod)) {
            return JobState::Done(Box::new(outcome));
        }
        let Some(job) = self.latest(work) else {
            return JobState::None;
        };
        let attempts = attempts(job);
        match ended(job) {
            None => JobState::Running {
                attempts,
                why: pods.last().and_then(|pod| result::obstacle(pod)),
            },
            Some(Ok(())) => JobState::ResultLost { round: round(job) },
            Some(Err(failure)) => {
                let of_pod = pods.iter().rev().find_map(|pod| result::failed_container(pod));
                let Failure { reason, message, .. } = of_pod.unwrap_or(failure);
                JobState::Failed {
                    attempts,
                    reason,
                    message,
                }
            }
        }
    }

    fn latest(&self, work: JobKind) -> Option<&Job> {
        self.jobs
            .iter()
            .filter(|job| is_of(*job, work))
            .max_by_key(|job| round(job))
    }

    /// Returns the Jobs that have not ended and are not being deleted.
    pub fn unfinished(&self) -> impl Iterator<Item = &Job> {
        let alive = |job: &&Job| job.metadata.deletion_timestamp.is_none() && ended(job).is_none();
        self.jobs.iter().filter(alive)
    }
}

fn is_of<K: ResourceExt>(object: &K, work: JobKind) -> bool {
    object.labels().get(WORK).is_some_and(|word| word == work.word())
}

fn round(job: &Job) -> u32 {
    number(job.labels())
}

fn number(labels: &BTreeMap<String, String>) -> u32 {
    labels.get(ROUND).and_then(|text| text.parse().ok()).unwrap_or(0)
}

fn attempts(job: &Job) -> i32 {
    let Some(status) = &job.status else { return 0 };
    let counts = [status.active, status.failed, status.succeeded];
    counts.into_iter().flatten().sum()
}

fn ended(job: &Job) -> Option<Result<(), Failure>> {
    let conditions = job.status.as_ref()?.conditions.as_ref()?;
    let is = |kind: &str| conditions.iter().find(|one| one.type_ == kind && one.status == "True");
    if let Some(failed) = is("Failed") {
        let reason = failed.reason.as_deref().unwrap_or("Failed");
        return Some(Err(Failure::new(reason, failed.message.as_deref().unwrap_or_default())));
    }
    is("Complete").map(|_| Ok(()))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn job(round: u32, status: Value) -> Job {
        let labels = json!({WORK: "take", ROUND: round.to_string()});
        serde_json::from_value(json!({"metadata": {"name": "j", "labels": labels}, "status": status})).unwrap()
    }

    fn pod(status: Value) -> Pod {
        let meta = json!({"name": "p", "labels": {WORK: "take"}, "creationTimestamp": "2026-01-01T00:00:00Z"});
        serde_json::from_value(json!({"metadata": meta, "status": status})).unwrap()
    }

    fn said(name: &str, code: i32, message: &str) -> Value {
        json!({"name": name, "ready": false, "restartCount": 0, "image": "", "imageID": "",
               "state": {"terminated": {"exitCode": code, "reason": "Error", "message": message}}})
    }

    fn state_of(jobs: Vec<Job>, pods: Vec<Pod>) -> JobState {
        JobResults { jobs, pods }.state_of(JobKind::Take)
    }

    fn failed(state: JobState) -> (String, String) {
        match state {
            JobState::Failed { reason, message, .. } => (reason, message),
            other => panic!("{other:?}"),
        }
    }

    const FAILED: &str = r#"{"conditions": [{"type": "Failed", "status": "True", "reason": "DeadlineExceeded", "message": "too long"}]}"#;

    fn over() -> Value {
        serde_json::from_str(FAILED).unwrap()
    }

    #[test]
    fn finished_backup_counts_even_after_the_deadline() {
        let outcome = serde_json::to_string(&Outcome::Finished).unwrap();
        let done = pod(json!({"containerStatuses": [said("take", 0, &outcome)]}));
        assert_eq!(
            state_of(vec![job(1, over())], vec![done]),
            JobState::Done(Box::new(Outcome::Finished))
        );
    }

    #[test]
    fn failure_message_comes_from_the_pod_or_else_the_job() {
        let said_so = Outcome::Failed {
            reason: "NoSuchBucket".into(),
            message: "make it".into(),
            permanent: true,
        };
        let spoke = pod(json!({"containerStatuses": [said("take", 78, &serde_json::to_string(&said_so).unwrap())]}));
        assert_eq!(
            failed(state_of(vec![job(1, over())], vec![spoke])),
            ("NoSuchBucket".into(), "make it".into())
        );
        let failure_text = failed(state_of(vec![job(1, over())], vec![]));
        assert_eq!(failure_text, ("DeadlineExceeded".into(), "too long".into()));
    }

    #[test]
    fn failed_init_container_is_named() {
        for (text, reason) in [
            ("wrong hash", "RestoreFailed"),
            ("write: no space left on device", "StorageFull"),
        ] {
            let ended = pod(json!({"initContainerStatuses": [said("restore", 1, text)]}));
            let failure_text = failed(state_of(vec![job(1, over())], vec![ended]));
            assert!(
                failure_text.0 == reason && failure_text.1.contains(text),
                "{failure_text:?}"
            );
        }
    }

    #[test]
    fn finished_job_without_a_result_is_reported_as_unheard() {
        let complete = json!({"conditions": [{"type": "Complete", "status": "True"}]});
        let found = state_of(vec![job(1, over()), job(2, complete)], vec![]);
        assert_eq!(found, JobState::ResultLost { round: 2 });
    }

    #[test]
    fn pod_start_failure_is_explained() {
        let waits = json!([{"name": "take", "ready": false, "restartCount": 0, "image": "", "imageID": "",
            "state": {"waiting": {"reason": "ImagePullBackOff", "message": "no such image"}}}]);
        let found = state_of(
            vec![job(1, json!({"active": 1}))],
            vec![pod(json!({"containerStatuses": waits}))],
        );
        let why = Some("ImagePullBackOff: no such image".to_owned());
        assert_eq!(found, JobState::Running { attempts: 1, why });
        assert_eq!(state_of(vec![], vec![]), JobState::None);
    }
}
