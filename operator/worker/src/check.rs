//! Compares the data of a temporary member, restored from a backup, with what was recorded when the backup was made.

use std::time::Duration;

use jiff::Timestamp;
use taffrail_crds::{Artifact, Verification};
use tokio::time::{Instant, sleep};

use super::manifest::UNUSABLE_ENDING;
use super::mount_paths::MountPaths;
use super::request::Check;
use super::store::BackupStore;
use super::{Outcome, Reason, WorkFailure};
use taffrail_etcd_client::{DataError, DataHash, Endpoint, Etcd, EtcdError, EtcdSession, MemberClient};

const QUICK: Duration = Duration::from_secs(5);
const LONG: Duration = Duration::from_secs(600);
const MARK_STALL_SECONDS: u64 = 60;
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Fails if the member does not serve, cannot be queried, or has other data.
pub async fn check(request: &Check, mount_paths: &MountPaths) -> Result<Outcome, WorkFailure> {
    let result = compare_member(request, mount_paths).await;
    if let (Err(failure), Some(target)) = (&result, &request.target)
        && failure.reason == Reason::DataMismatch
    {
        // A restore from the bucket alone finds damage by its checksums, but not this.
        let marked = async {
            let store = BackupStore::open(target, mount_paths, Default::default(), MARK_STALL_SECONDS)?;
            store
                .create(
                    &format!("{}{UNUSABLE_ENDING}", request.artifact.key),
                    failure.message.clone().into(),
                )
                .await
        };
        if let Err(failure) = marked.await {
            tracing::warn!(%failure, "cannot mark the backup as unusable in the store");
        }
    }
    result
}

async fn compare_member(request: &Check, mount_paths: &MountPaths) -> Result<Outcome, WorkFailure> {
    let credentials = mount_paths.member_credentials(&request.url)?;
    let at = Endpoint {
        url: request.url.clone(),
        server_name: "localhost".into(),
    };
    let session = EtcdSession::new(&credentials, &[at]);
    let wait_until_ready = wait_until_ready(&session, Duration::from_secs(request.patience_seconds)).await?;
    let found = read_restored_data(&session, request.artifact.revision, wait_until_ready).await?;
    let message = compare(&request.artifact, &found, request.is_other_implementation)
        .map_err(|why| WorkFailure::new(Reason::DataMismatch, why))?;
    let verification = Verification {
        verified_at: Some(Timestamp::now().strftime("%Y-%m-%dT%H:%M:%SZ").to_string()),
        revision: found.revision,
        keys: found.keys,
        hash_kv: i64::from(found.hashed.hash),
        message: Some(message),
    };
    Ok(Outcome::Checked { verification })
}

/// What the restored member has.
#[derive(Clone, Debug, PartialEq, Eq)]
struct RestoredData {
    /// Its newest revision.
    revision: i64,
    /// Number of keys at the backup's revision.
    keys: i64,
    hashed: DataHash,
}

/// Waits until the member serves, and returns its revision. A linearizable read proves that it has a quorum, of itself.
async fn wait_until_ready(session: &EtcdSession, patience: Duration) -> Result<i64, WorkFailure> {
    let (client, end) = (MemberClient::new(QUICK), Instant::now() + patience);
    loop {
        let error = match client.newest_revision(session).await {
            Ok(revision) => return Ok(revision),
            Err(EtcdError::Denied(message)) => return Err(denied(&message)),
            Err(error) => error,
        };
        if Instant::now() >= end {
            let seconds = patience.as_secs();
            let message = format!("the restored member did not become ready within {seconds} s: see its log ({error})");
            return Err(WorkFailure::new(Reason::NoMemberAvailable, message));
        }
        sleep(POLL_INTERVAL).await;
    }
}

async fn read_restored_data(
    session: &EtcdSession,
    at_revision: i64,
    revision: i64,
) -> Result<RestoredData, WorkFailure> {
    let client = MemberClient::new(LONG);
    if revision < at_revision {
        let why = format!("the restored member is at revision {revision}, the backup was taken at {at_revision}");
        return Err(WorkFailure::new(Reason::DataMismatch, why));
    }
    let counted = client
        .count(session, at_revision)
        .await
        .map_err(|error| unanswered(&error, at_revision))?;
    let hashed = client
        .data_hash(session, at_revision)
        .await
        .map_err(|error| unanswered(&error.into(), at_revision))?;
    let corrupt = client.alarms(session).await;
    match corrupt
        .unwrap_or_default()
        .iter()
        .find(|alarm| alarm.kind == taffrail_etcd_client::AlarmKind::Corrupt)
    {
        Some(_) => Err(WorkFailure::new(
            Reason::DataMismatch,
            "the restored member raises the alarm CORRUPT",
        )),
        None => Ok(RestoredData {
            revision,
            keys: counted.keys,
            hashed,
        }),
    }
}

/// Returns a text for users: what matches, or as the error what differs.
fn compare(artifact: &Artifact, found: &RestoredData, is_other_implementation: bool) -> Result<String, String> {
    let Artifact {
        revision,
        keys,
        hash_kv,
        compact_revision,
        ..
    } = artifact;
    if found.keys != *keys {
        return Err(format!(
            "the cluster had {keys} keys at revision {revision}, but {} were restored",
            found.keys
        ));
    }
    // Both -1 and 0 mean that there was no compaction.
    let (then, now) = ((*compact_revision).max(0), found.hashed.compact_revision.max(0));
    if then != now {
        return Ok(format!(
            "the revision and {keys} keys match; HashKV was not compared, because the compaction revision is {now} \
            instead of {then}"
        ));
    }
    // A bump includes a compaction.
    if is_other_implementation && then > 0 && i64::from(found.hashed.hash) != *hash_kv {
        return Ok(format!(
            "the revision and {keys} keys match; HashKV differs, as it does between etcd and Taffrail after a restore with \
             --bump-revision. To compare it, set spec.image of the ExternalEtcd"
        ));
    }
    match i64::from(found.hashed.hash) == *hash_kv {
        true => Ok(format!("revision {revision}, {keys} keys and HashKV {hash_kv} match")),
        false => Err(format!(
            "HashKV at revision {revision} was {hash_kv}, but is {} after the restore",
            found.hashed.hash
        )),
    }
}

fn unanswered(error: &DataError, revision: i64) -> WorkFailure {
    match error {
        DataError::Compacted => {
            let message = format!(
                "revision {revision} of the backup cannot be read from the restored member, because it was compacted"
            );
            WorkFailure::new(Reason::DataMismatch, message)
        }
        DataError::Etcd(EtcdError::Denied(message)) => denied(message),
        error => WorkFailure::new(
            Reason::NoMemberAvailable,
            format!("the restored member does not answer: {error}"),
        ),
    }
}

fn denied(message: &str) -> WorkFailure {
    let message = format!(
        "the restored data cannot be read: authentication is enabled in the backup, and root's password has changed \
        since ({message})"
    );
    WorkFailure::new(Reason::MemberAccessDenied, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn artifact() -> Artifact {
        Artifact {
            revision: 9,
            keys: 5,
            hash_kv: 77,
            compact_revision: -1,
            ..Default::default()
        }
    }

    fn found(keys: i64, hash: u32, compact_revision: i64) -> RestoredData {
        RestoredData {
            revision: 11,
            keys,
            hashed: DataHash { hash, compact_revision },
        }
    }

    #[test]
    fn verification_requires_equal_key_count_and_hash() {
        assert!(compare(&artifact(), &found(5, 77, 0), false).is_ok());
        assert!(compare(&artifact(), &found(4, 77, 0), false).is_err());
        assert!(compare(&artifact(), &found(5, 78, 0), false).is_err());
    }

    #[test]
    fn only_another_implementation_may_hash_a_bumped_snapshot_differently() {
        let bumped = Artifact {
            compact_revision: 4,
            ..artifact()
        };
        assert!(compare(&bumped, &found(5, 78, 4), true).unwrap().contains("spec.image"));
        assert!(compare(&bumped, &found(5, 78, 4), false).is_err());
        assert!(compare(&bumped, &found(6, 78, 4), true).is_err());
        assert!(compare(&artifact(), &found(5, 78, 0), true).is_err());
    }

    #[test]
    fn hash_over_other_revisions_is_skipped_and_reported() {
        let message = compare(&artifact(), &found(5, 78, 4), false).unwrap();
        assert!(message.contains("was not compared"), "{message}");
        assert!(compare(&artifact(), &found(6, 77, 4), false).is_err());
    }
}
