//! Conditions of EtcdBackups, EtcdBackupSchedules and EtcdDefragmentations.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

use taffrail_crds::condition;

/// EtcdBackup: the backup is stored. EtcdDefragmentation: it has succeeded.
pub const COMPLETE: &str = "Complete";
/// EtcdBackup: the restored data matched the cluster's. Only if verification was requested.
pub const VERIFIED: &str = "Verified";
/// EtcdBackupSchedule: the next backup will be created.
pub const SCHEDULED: &str = "Scheduled";
/// EtcdBackupSchedule: old backups are pruned. Only with a retention.
pub const RETAINED: &str = "RetentionApplied";
/// EtcdBackupSchedule: the changes between the backups are stored. Only with `recordChanges`.
pub const CHANGES_RECORDED: &str = "ChangesRecorded";
/// EtcdBackupSchedule: another schedule uses the same target.
pub const SHARED: &str = "TargetShared";

/// Sets a condition. Its transition time changes only with its status.
pub fn set(
    all: &mut Vec<Condition>,
    kind: &str,
    status: bool,
    (reason, message): (&str, &str),
    (now, generation): (Timestamp, Option<i64>),
) {
    let text = (one_word(reason), shortened(message));
    let condition = condition(all, kind, status, (&text.0, &text.1), (Time(now), generation));
    all.retain(|one| one.type_ != kind);
    all.push(condition);
    all.sort_by(|one, other| one.type_.cmp(&other.type_));
}

/// Formats a time as RFC 3339 in whole seconds, so that the texts can be compared.
pub fn stamp(time: Timestamp) -> String {
    Timestamp::from_second(time.as_second()).unwrap_or(time).to_string()
}

/// Removes a condition that no longer applies.
pub fn unset(all: &mut Vec<Condition>, kind: &str) {
    all.retain(|one| one.type_ != kind);
}

/// Maximum length of a message in characters. Conditions allow more, but nobody reads it.
const MESSAGE_CHARACTERS_MAX: usize = 1024;

/// Returns a valid reason for a condition: letters and digits only.
pub fn one_word(reason: &str) -> String {
    let word: String = reason.chars().filter(char::is_ascii_alphanumeric).take(64).collect();
    match word.starts_with(|first: char| first.is_ascii_alphabetic()) {
        true => word,
        false => format!("Failed{word}"),
    }
}

pub fn shortened(text: &str) -> String {
    text.chars().take(MESSAGE_CHARACTERS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reasons_are_converted_to_valid_condition_reasons() {
        assert_eq!(one_word("No such-bucket!"), "Nosuchbucket");
        assert_eq!(one_word("403"), "Failed403");
    }

    #[test]
    fn transition_time_changes_only_with_the_status() {
        let mut all = Vec::new();
        let at = |second| (Timestamp::from_second(second).unwrap(), Some(1));
        set(&mut all, COMPLETE, false, ("Running", "x"), at(1));
        set(&mut all, COMPLETE, false, ("Pending", "y"), at(2));
        assert_eq!(
            (all[0].reason.as_str(), all[0].last_transition_time.0.as_second()),
            ("Pending", 1)
        );
        set(&mut all, COMPLETE, true, ("Stored", "z"), at(3));
        assert_eq!((all.len(), all[0].last_transition_time.0.as_second()), (1, 3));
        unset(&mut all, COMPLETE);
        assert!(all.is_empty());
    }
}
