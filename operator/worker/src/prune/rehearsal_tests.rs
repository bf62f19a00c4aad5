//! A rehearsed recovery starts a second operator with the same names, UIDs and bucket.

use object_store::memory::InMemory;
use proptest::prelude::*;
use serde_json::json;
use taffrail_crds::Artifact;

use super::*;
use crate::request::Origin;
use crate::testing::{STALL, origin};

const FOLDER: &str = "ns/demo/nightly";

fn at(hour: i64) -> Timestamp {
    Timestamp::from_second(1_800_000_000 + 3600 * hour).unwrap()
}

fn stamp(time: Timestamp) -> String {
    time.strftime("%Y%m%dT%H%M%SZ").to_string()
}

struct Operator<'a> {
    store: &'a BackupStore,
    uid: &'static str,
    /// When its recorder started.
    history: Option<Timestamp>,
    last: i32,
}

impl Operator<'_> {
    async fn record(&self, hour: i64) -> Option<String> {
        let folder = format!("{FOLDER}/changes/c1-{}", stamp(self.history?));
        let key = format!("{folder}/{0}-{0}-{1}.changes", hour + 2, stamp(at(hour)));
        self.store.create(&key, "".into()).await.unwrap();
        Some(folder)
    }

    /// Returns the keys that retention deletes afterwards.
    async fn back_up(&self, hour: i64) -> Vec<String> {
        let key = format!("{FOLDER}/{}-{}.snap", stamp(at(hour)), self.uid);
        let artifact = Artifact {
            key: key.clone(),
            revision: hour + 2,
            cluster_id: "c1".into(),
            taken_at: at(hour).to_string(),
            changes: self.record(hour).await,
            ..Artifact::default()
        };
        let manifest = Manifest::new(
            artifact,
            Origin {
                backup: format!("nightly-{hour}"),
                ..origin()
            },
        );
        self.store.create(&key, "".into()).await.unwrap();
        self.store
            .create(&Manifest::key_of(&key), manifest.encode().unwrap().into())
            .await
            .unwrap();
        self.prune(&key, json!({"last": self.last}), hour).await
    }

    async fn prune(&self, key: &str, retention: serde_json::Value, hour: i64) -> Vec<String> {
        let request = json!({"target": {}, "retention": retention, "schedule": "ns/nightly", "clusterUid": "cluster-uid", "externalAfter": key});
        let outcome = within(self.store, &serde_json::from_value(request).unwrap(), at(hour)).await;
        let Ok(Outcome::Pruned { keys, .. }) = outcome else {
            panic!("{outcome:?}")
        };
        keys
    }
}

fn store() -> BackupStore {
    BackupStore::around(Arc::new(InMemory::new()), Arc::default(), STALL)
}

/// Each step is an hour: whether each recorder restarts, and whether the copy's backup comes first.
#[tokio::main(flavor = "current_thread")]
async fn rehearse(records: bool, fork: usize, steps: Vec<(bool, bool, bool)>) {
    let store = &store();
    let mut original = Operator {
        store,
        uid: "aaaaaaaa",
        history: None,
        last: 3,
    };
    let mut copy = Operator {
        store,
        uid: "bbbbbbbb",
        history: None,
        last: if records { 1 } else { 3 },
    };
    for (hour, (original_restarts, copy_restarts, copy_is_first)) in (0..).zip(steps) {
        let started = |minutes| records.then(|| at(hour) - SignedDuration::from_mins(minutes));
        if hour == 0 || original_restarts {
            original.history = started(30);
        }
        if hour <= fork as i64 || copy_restarts {
            copy.history = started(20);
        }
        original.record(hour).await;
        let mut deleted = Vec::new();
        for is_copy in [copy_is_first, !copy_is_first] {
            if !is_copy {
                deleted.extend(original.back_up(hour).await);
            } else if hour >= fork as i64 {
                let by_copy = copy.back_up(hour).await;
                assert!(
                    !records || by_copy.iter().all(|key| key.contains(copy.uid)),
                    "{by_copy:?} in hour {hour}"
                );
                deleted.extend(by_copy);
            }
        }
        let is_needed = |key: &String| key.contains(original.uid) && catalog::requested_at(key) > Some(at(hour - 3));
        assert!(!deleted.iter().any(is_needed), "{deleted:?} in hour {hour}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(60))]
    #[test]
    fn a_copy_costs_the_original_no_backup(
        records: bool,
        fork in 1..12usize,
        steps in prop::collection::vec((prop::bool::weighted(0.1), prop::bool::weighted(0.1), any::<bool>()), 30),
    ) {
        rehearse(records, fork, steps);
    }
}

#[tokio::test]
async fn a_successor_takes_over_the_retention_after_six_hours() {
    let store = &store();
    let mut operator = Operator {
        store,
        uid: "aaaaaaaa",
        history: Some(at(0)),
        last: 1,
    };
    operator.back_up(0).await;
    operator.history = Some(at(1));
    let mut deleted = Vec::new();
    for hour in 1..=8 {
        deleted.push(operator.back_up(hour).await.len());
    }
    assert_eq!(deleted, [0, 1, 1, 1, 1, 1, 2, 1]);
}

#[tokio::test]
async fn without_a_recorder_one_more_backup_is_kept() {
    let operator = Operator {
        store: &store(),
        uid: "aaaaaaaa",
        history: None,
        last: 1,
    };
    for (hour, deleted) in [(0, 0), (1, 0), (2, 1), (3, 1)] {
        assert_eq!(operator.back_up(hour).await.len(), deleted);
    }
}

#[tokio::test]
async fn neither_daily_rules_nor_an_outdated_copy_shorten_a_range() {
    let mut operator = Operator {
        store: &store(),
        uid: "aaaaaaaa",
        history: Some(at(0)),
        last: 100,
    };
    operator.back_up(0).await;
    operator.history = Some(at(24));
    for hour in 24..=26 {
        operator.back_up(hour).await;
    }
    let key = |hour| format!("{FOLDER}/{}-aaaaaaaa.snap", stamp(at(hour)));
    assert_eq!(operator.prune(&key(25), json!({"last": 1}), 40).await, [""; 0]);
    assert_eq!(operator.prune(&key(26), json!({"daily": 14}), 26).await, [key(25)]);
}
