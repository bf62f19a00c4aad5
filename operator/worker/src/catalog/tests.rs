use std::collections::BTreeSet;

use jiff::Timestamp;
use proptest::collection::{btree_set, vec};
use proptest::prelude::*;

use super::*;
use crate::testing::origin;

fn at(minute: i64) -> Timestamp {
    Timestamp::from_second(1_800_000_000 + 60 * minute).unwrap()
}

#[derive(Default)]
struct Bucket {
    keys: Vec<String>,
    backups: Vec<Artifact>,
}

impl Bucket {
    fn backup(&mut self, history: &str, revision: i64, minute: i64) -> &mut Self {
        let key = format!("f/{}-0a1b2c3d.snap", at(minute).strftime("%Y%m%dT%H%M%SZ"));
        self.keys.push(key.clone());
        self.backups.push(Artifact {
            key,
            revision,
            taken_at: at(minute).to_string(),
            changes: Some(format!("before-the-move/changes/{history}")),
            ..Artifact::default()
        });
        self
    }

    fn changes(&mut self, history: &str, (first, last): (i64, i64), minute: i64) -> &mut Self {
        self.keys.push(format!(
            "f/changes/{history}/{first}-{last}-{}.changes",
            at(minute).strftime("%Y%m%dT%H%M%SZ")
        ));
        self
    }

    fn catalog(&self) -> Catalog {
        let listed: Vec<_> = self
            .keys
            .iter()
            .map(|key| Listed {
                key: key.clone(),
                bytes: 0,
                modified: at(0),
            })
            .collect();
        let manifests = self
            .backups
            .iter()
            .map(|backup| (backup.key.as_str(), Ok(Manifest::new(backup.clone(), origin()))));
        Catalog::new(&listed, manifests.collect())
    }

    /// Returns the revision of the chosen backup.
    fn choose(&self, wanted: Wanted) -> Result<i64, Reason> {
        self.catalog()
            .choose(wanted)
            .map(|choice| choice.backup.revision)
            .map_err(|failure| failure.reason)
    }
}

proptest! {
    /// Revision N is written in minute N. Objects overlap and leave gaps.
    #[test]
    fn exactly_the_reachable_revisions_are_restorable(
        backups in btree_set(1..40i64, 1..5),
        objects in vec((1..40i64, 0..8i64), 0..14),
    ) {
        let (mut bucket, mut recorded) = (Bucket::default(), BTreeSet::new());
        for &revision in &backups {
            bucket.backup("a", revision, revision);
        }
        for (first, more) in objects {
            bucket.changes("a", (first, first + more), first);
            recorded.extend(first..=first + more);
        }
        let base = |revision| {
            let base = *backups.range(..=revision).last()?;
            (base + 1..=revision).all(|change| recorded.contains(&change)).then_some(base)
        };
        let catalog = bucket.catalog();
        let choose = |wanted| catalog.choose(wanted).ok().map(|choice| choice.backup.revision);
        for revision in 1..50 {
            prop_assert_eq!(choose(Wanted::Revision(revision)), base(revision));
            let by_time = choose(Wanted::Time(at(revision) + jiff::SignedDuration::from_secs(30)));
            prop_assert!(by_time.is_none() || by_time == base(revision));
        }
        prop_assert_eq!(choose(Wanted::Latest), base(*backups.union(&recorded).max().unwrap()));
        for range in &catalog.histories[0].ranges {
            prop_assert!(choose(Wanted::Time(range.from.time)).and(choose(Wanted::Time(range.until.time))).is_some());
        }
    }
}

#[test]
fn a_moment_in_a_gap_is_refused_with_its_neighbours() {
    let mut bucket = Bucket::default();
    bucket
        .backup("a", 10, 0)
        .changes("a", (11, 20), 1)
        .changes("a", (31, 40), 5)
        .backup("a", 35, 6);
    for wanted in [Wanted::Revision(25), Wanted::Time(at(3))] {
        let message = bucket.catalog().choose(wanted).unwrap_err().message;
        assert!(
            message.contains("revision 20,") && message.contains("revision 35,"),
            "{message}"
        );
    }
}

#[test]
fn histories_are_ordered_by_time_although_revisions_go_back() {
    let mut bucket = Bucket::default();
    bucket
        .backup("b", 10, 0)
        .changes("b", (11, 90), 5)
        .changes("a", (21, 30), 11);
    assert_eq!(
        bucket.choose(Wanted::Latest),
        Err(Reason::ChangesMissing),
        "undone changes must not return"
    );
    bucket.backup("a", 20, 10);
    assert_eq!(bucket.choose(Wanted::Latest), Ok(20));
    assert_eq!(bucket.choose(Wanted::Time(at(4))), Ok(10));
    assert_eq!(bucket.choose(Wanted::Revision(25)), Err(Reason::BackupAmbiguous));
}

#[test]
fn a_rehearsal_in_the_same_folder_is_not_taken_for_the_original() {
    let mut bucket = Bucket::default();
    bucket
        .backup("original", 10, 0)
        .backup("rehearsal", 1000, 5)
        .changes("original", (11, 20), 6);
    assert_eq!(bucket.choose(Wanted::Latest), Err(Reason::BackupAmbiguous));
    let mut catalog = bucket.catalog();
    assert!(catalog.select_history("typo").unwrap_err().message.contains("original"));
    catalog.select_history("original").unwrap();
    assert_eq!(catalog.choose(Wanted::Latest).unwrap().backup.revision, 10);
}

#[test]
fn a_lost_backup_is_replaced_only_if_changes_lead_past_it() {
    let mut bucket = Bucket::default();
    bucket.backup("a", 10, 0).backup("a", 20, 5).keys.pop();
    assert_eq!(bucket.choose(Wanted::Latest), Err(Reason::ChangesMissing));
    bucket.changes("a", (11, 20), 1).changes("a", (21, 22), 6);
    assert_eq!(bucket.choose(Wanted::Latest), Ok(10));
}

#[test]
fn a_cluster_that_started_empty_does_not_hide_its_predecessor() {
    for (revision, keys, expected) in [
        (1, 0, Err(Reason::BackupAmbiguous)),
        (200, 190, Err(Reason::BackupAmbiguous)),
        (4000, 900, Ok(4000)),
        (1_000_000_200, 190, Ok(1_000_000_200)),
    ] {
        let mut bucket = Bucket::default();
        bucket.backup("a", 5000, 0).backup("b", revision, 5);
        (bucket.backups[0].keys, bucket.backups[1].keys) = (1000, keys);
        assert_eq!(bucket.choose(Wanted::Latest), expected);
    }
}

#[test]
fn a_backup_without_a_history_counts_only_after_the_recording() {
    const RECORDED: &str = "c1-20270115T080000.000Z";
    for (revision, minute, expected) in [
        (15, 3, Ok(10)),
        (40, 7, Ok(40)),
        (12, 7, Ok(12)),
        (25, 7, Err(Reason::BackupAmbiguous)),
    ] {
        let mut bucket = Bucket::default();
        bucket
            .backup(RECORDED, 10, 0)
            .changes(RECORDED, (11, 20), 1)
            .changes(RECORDED, (21, 30), 6)
            .backup("", revision, minute);
        (bucket.backups[1].changes, bucket.backups[1].cluster_id) = (None, "c1".into());
        assert_eq!(bucket.choose(Wanted::Latest), expected);
        assert_eq!(bucket.choose(Wanted::Revision(15)), Ok(10));
    }
}

#[test]
fn a_backup_that_failed_its_verification_is_not_chosen() {
    let mut bucket = Bucket::default();
    bucket.backup("a", 10, 0).backup("a", 20, 5).changes("a", (11, 22), 6);
    assert_eq!(bucket.choose(Wanted::Latest), Ok(20));
    bucket.keys.push(format!("{}{UNUSABLE_ENDING}", bucket.backups[1].key));
    assert_eq!(bucket.choose(Wanted::Latest), Ok(10));
}
