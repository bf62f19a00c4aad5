//! Chooses the member for the snapshot: the first that answers, is not corrupt, and has all acknowledged writes.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::mount_paths::MountPaths;
use crate::request::MemberAddress;
use crate::{Reason, WorkFailure};
use taffrail_etcd_client::{AlarmKind, DataError, Endpoint, Etcd, EtcdError, EtcdSession, MemberClient, MemberFacts};

/// Timeout for quick calls.
const QUICK: Duration = Duration::from_secs(10);
/// Timeout for counting, hashing or sorting all keys.
const LONG: Duration = Duration::from_secs(600);
/// Time that a member gets to reach the newest revision.
const CATCH_UP: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The member that the snapshot is taken from.
pub struct SourceMember {
    pub name: String,
    /// With this member only.
    pub session: EtcdSession,
    pub facts: MemberFacts,
    /// All members, because a learner refuses HashKV.
    pub all_members: EtcdSession,
    pub quick: MemberClient,
    pub long: MemberClient,
}

/// Fails if no member is suitable. The message contains the reason for each.
pub async fn choose(members: &[MemberAddress], mount_paths: &MountPaths) -> Result<SourceMember, WorkFailure> {
    let first = members
        .first()
        .ok_or_else(|| WorkFailure::new(Reason::NoMemberAvailable, "the cluster has no members"))?;
    let credentials = mount_paths.member_credentials(&first.url)?;
    let (quick, long) = (MemberClient::new(QUICK), MemberClient::new(LONG));
    let endpoints: Vec<Endpoint> = members.iter().map(MemberAddress::endpoint).collect();
    let all_members = EtcdSession::new(&credentials, &endpoints);
    let newest = quick
        .newest_revision(&all_members)
        .await
        .map_err(|error| revision_error(&error))?;
    let corrupt = corrupt(&quick, &all_members).await?;
    let mut unsuitable = Vec::new();
    for member in members {
        let session = all_members.at(&member.endpoint());
        match check_suitability(&quick, &session, newest, &corrupt).await {
            Ok(facts) => {
                tracing::info!(
                    member = member.name,
                    revision = facts.revision,
                    version = facts.version,
                    "taking the snapshot from this member"
                );
                return Ok(SourceMember {
                    name: member.name.clone(),
                    session,
                    facts,
                    all_members,
                    quick,
                    long,
                });
            }
            Err(why) => {
                tracing::warn!(member = member.name, %why, "skipping a member");
                unsuitable.push((member.name.clone(), why));
            }
        }
    }
    Err(no_suitable_member(&unsuitable))
}

/// Why a member is not suitable.
#[derive(Debug, thiserror::Error)]
enum Unsuitable {
    #[error("{0}")]
    Error(EtcdError),
    #[error("its revision {has} is behind {newest}")]
    Behind { has: i64, newest: i64 },
    #[error("its data are corrupt according to etcd's alarm")]
    Corrupt,
    #[error("it has not joined the cluster yet")]
    Young,
}

/// Returns the members with the alarm CORRUPT. 0 stands for all of them.
async fn corrupt(client: &MemberClient, session: &EtcdSession) -> Result<Vec<u64>, WorkFailure> {
    let alarms = client.alarms(session).await.map_err(|error| revision_error(&error))?;
    Ok(alarms
        .into_iter()
        .filter(|alarm| alarm.kind == AlarmKind::Corrupt)
        .map(|alarm| alarm.member_id)
        .collect())
}

async fn check_suitability(
    client: &MemberClient,
    session: &EtcdSession,
    newest: i64,
    corrupt: &[u64],
) -> Result<MemberFacts, Unsuitable> {
    let facts = client.facts(session).await.map_err(Unsuitable::Error)?;
    if facts.cluster_id == 0 {
        return Err(Unsuitable::Young);
    }
    if corrupt.iter().any(|member| [0, facts.member_id].contains(member)) {
        return Err(Unsuitable::Corrupt);
    }
    caught_up(client, session, newest).await?;
    Ok(facts)
}

/// Waits until the member has applied the newest revision.
async fn caught_up(client: &MemberClient, session: &EtcdSession, newest: i64) -> Result<(), Unsuitable> {
    let end = Instant::now() + CATCH_UP;
    loop {
        let has = match client.revision_of(session).await {
            Ok(has) => has,
            Err(DataError::Etcd(error)) => return Err(Unsuitable::Error(error)),
            Err(error) => return Err(Unsuitable::Error(EtcdError::Refused(error.to_string()))),
        };
        match has >= newest {
            true => return Ok(()),
            false if Instant::now() >= end => return Err(Unsuitable::Behind { has, newest }),
            false => sleep(POLL_INTERVAL).await,
        }
    }
}

pub fn revision_error(error: &EtcdError) -> WorkFailure {
    let (reason, hint) = match error {
        EtcdError::Denied(_) => (
            Reason::MemberAccessDenied,
            "the pod needs root's user name and password",
        ),
        EtcdError::Tls(_) => (
            Reason::MemberAccessDenied,
            "the pod needs a certificate that members accept",
        ),
        EtcdError::Refused(message) if message == "corrupt cluster" => (
            Reason::MemberCorrupt,
            "the alarm CORRUPT is active: replace the corrupt member first",
        ),
        EtcdError::NoQuorum(_) | EtcdError::TimedOut(_) => (
            Reason::NoQuorum,
            "the cluster has no quorum, so the newest revision is unknown: restore the quorum first",
        ),
        _ => (Reason::NoMemberAvailable, "no member answers"),
    };
    WorkFailure::new(reason, format!("{hint} ({error})"))
}

fn no_suitable_member(unsuitable: &[(String, Unsuitable)]) -> WorkFailure {
    let all: Vec<String> = unsuitable.iter().map(|(name, why)| format!("{name}: {why}")).collect();
    let has = |condition: fn(&Unsuitable) -> bool| unsuitable.iter().any(|(_, why)| condition(why));
    let reason = match () {
        () if has(|why| matches!(why, Unsuitable::Behind { .. })) => Reason::MemberBehind,
        () if has(|why| matches!(why, Unsuitable::Corrupt)) => Reason::MemberCorrupt,
        () if has(|why| matches!(why, Unsuitable::Error(EtcdError::Denied(_)))) => Reason::MemberAccessDenied,
        () => Reason::NoMemberAvailable,
    };
    WorkFailure::new(
        reason,
        format!("no member is suitable for a snapshot: {}", all.join("; ")),
    )
}
