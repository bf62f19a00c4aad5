//! Formats one or many clusters as text.

use jiff::Timestamp;

use super::summary::{ClusterSummary, LiveStatus, MemberReport};
use crate::show::{ago, bytes, or_dash, table, yes_no};

/// A table with one line per cluster.
pub fn all(summaries: &[ClusterSummary], with_namespace: bool, now: Timestamp) -> Vec<String> {
    let head = [
        "NAMESPACE",
        "NAME",
        "PHASE",
        "READY",
        "VERSION",
        "LEADER",
        "DB SIZE",
        "ALARMS",
        "CERTIFICATES",
        "LAST BACKUP",
    ];
    let first = usize::from(!with_namespace);
    let row = |summary: &ClusterSummary| row_of(summary, now).split_off(first);
    table(&head[first..], &summaries.iter().map(row).collect::<Vec<_>>())
}

fn row_of(summary: &ClusterSummary, now: Timestamp) -> Vec<String> {
    let size = summary
        .members
        .iter()
        .filter_map(|member| member.seen.db_size_bytes)
        .max();
    let soonest = summary.certificates.iter().map(|one| one.not_after.as_str()).min();
    let backup = summary
        .backup
        .as_ref()
        .and_then(|backup| backup.last_successful_backup.as_deref());
    vec![
        summary.namespace.clone(),
        summary.name.clone(),
        summary.phase.clone(),
        summary.ready.clone(),
        or_dash(summary.version.as_deref()),
        or_dash(summary.leader.as_deref()),
        size.map_or_else(|| "-".into(), bytes),
        or_dash(Some(&summary.alarms.join(","))),
        soonest.map_or_else(|| "-".into(), |time| ago(now, time)),
        backup.map_or_else(|| "-".into(), |time| ago(now, time)),
    ]
}

/// All details of one cluster.
pub fn one(summary: &ClusterSummary, now: Timestamp) -> Vec<String> {
    let mut lines = top(summary);
    for part in [
        members(summary),
        conditions(summary, now),
        certificates(summary, now),
        backups(summary, now),
    ] {
        if !part.is_empty() {
            lines.push(String::new());
            lines.extend(part);
        }
    }
    lines
}

fn top(summary: &ClusterSummary) -> Vec<String> {
    let mut lines = vec![
        format!(
            "{} {}/{}: {}, {} ready",
            if summary.external {
                "ExternalEtcd"
            } else {
                "EtcdCluster"
            },
            summary.namespace,
            summary.name,
            summary.phase,
            summary.ready
        ),
        format!(
            "version {}, leader {}, cluster ID {}, alarms {}",
            or_dash(summary.version.as_deref()),
            or_dash(summary.leader.as_deref()),
            or_dash(summary.cluster_id.as_deref()),
            if summary.alarms.is_empty() {
                "none".into()
            } else {
                summary.alarms.join(", ")
            },
        ),
    ];
    lines.extend(
        summary
            .doing
            .iter()
            .filter(|doing| !doing.is_empty())
            .map(|doing| format!("current step: {doing}")),
    );
    lines.extend(summary.under_way.iter().map(|what| format!("in progress: {what}")));
    lines
}

fn members(summary: &ClusterSummary) -> Vec<String> {
    if summary.members.is_empty() {
        return vec!["no members".into()];
    }
    let mut head = vec!["MEMBER", "ID", "ROLE", "HEALTHY", "VERSION", "DB SIZE", "TERM", "INDEX"];
    let is_live = summary.members.iter().any(|member| member.live.is_some());
    head.extend(
        is_live
            .then_some(["REVISION", "IN USE", "ERRORS"])
            .into_iter()
            .flatten(),
    );
    table(&head, &summary.members.iter().map(member).collect::<Vec<_>>())
}

/// Formats a member. Live values replace those that the operator reported.
fn member(member: &MemberReport) -> Vec<String> {
    let MemberReport { seen, live } = member;
    let reachable = live.as_ref().filter(|live| live.unreached.is_none());
    let number = |value: Option<i64>| value.map_or_else(|| "-".into(), |value| value.to_string());
    let size = reachable.map(|live| live.db_size_bytes).or(seen.db_size_bytes);
    let term = reachable.map(|live| live.raft_term as i64).or(seen.raft_term);
    let index = reachable.map(|live| live.raft_index as i64).or(seen.raft_index);
    let healthy = match &seen.reason {
        Some(reason) if !seen.healthy => format!("no: {reason}"),
        _ => yes_no(seen.healthy),
    };
    let mut row = vec![
        seen.name.clone(),
        or_dash(seen.id.as_deref()),
        or_dash(seen.role.as_deref()),
        healthy,
        or_dash(seen.version.as_deref()),
        size.map_or_else(|| "-".into(), bytes),
        number(term),
        number(index),
    ];
    row.extend(live.iter().flat_map(live_cells));
    row
}

fn live_cells(live: &LiveStatus) -> [String; 3] {
    match &live.unreached {
        Some(why) => ["-".into(), "-".into(), why.clone()],
        None => [
            live.revision.to_string(),
            bytes(live.db_size_in_use_bytes),
            or_dash(Some(&live.errors.join("; "))),
        ],
    }
}

fn conditions(summary: &ClusterSummary, now: Timestamp) -> Vec<String> {
    if summary.conditions.is_empty() {
        return Vec::new();
    }
    let row = |one: &k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition| {
        let since = ago(now, &one.last_transition_time.0.to_string());
        vec![
            one.type_.clone(),
            one.status.clone(),
            since,
            one.reason.clone(),
            one.message.clone(),
        ]
    };
    table(
        &["CONDITION", "STATUS", "SINCE", "REASON", "MESSAGE"],
        &summary.conditions.iter().map(row).collect::<Vec<_>>(),
    )
}

fn certificates(summary: &ClusterSummary, now: Timestamp) -> Vec<String> {
    if summary.certificates.is_empty() {
        return Vec::new();
    }
    let row = |one: &taffrail_crds::CertificateStatus| {
        vec![
            one.name.clone(),
            ago(now, &one.not_after),
            one.not_after.clone(),
            or_dash(one.rotation.as_deref()),
        ]
    };
    table(
        &["CERTIFICATE", "ENDS", "AT", "ROTATION"],
        &summary.certificates.iter().map(row).collect::<Vec<_>>(),
    )
}

fn backups(summary: &ClusterSummary, now: Timestamp) -> Vec<String> {
    let Some(backup) = &summary.backup else {
        let mut lines = vec!["no backups".into()];
        lines.extend(schedules(summary, now));
        return lines;
    };
    let when = |time: &Option<String>| time.as_deref().map_or_else(|| "never".into(), |time| ago(now, time));
    let details: Vec<_> = [
        backup.last_backup_name.clone(),
        backup.last_revision.map(|number| format!("revision {number}")),
    ]
    .into_iter()
    .flatten()
    .collect();
    let details = if details.is_empty() {
        String::new()
    } else {
        format!(" ({})", details.join(", "))
    };
    let mut lines = vec![
        format!("last good backup: {}{details}", when(&backup.last_successful_backup)),
        format!("last verified backup: {}", when(&backup.last_verified_backup)),
    ];
    if let Some(failed) = &backup.last_failed_backup {
        let why = or_dash(backup.last_failure.as_deref());
        lines.push(format!("last failed backup: {}: {why}", ago(now, failed)));
    }
    lines.extend(schedules(summary, now));
    lines
}

fn schedules(summary: &ClusterSummary, now: Timestamp) -> Vec<String> {
    let line = |one: &super::summary::ScheduleReport| {
        let next = match (one.suspend, &one.next) {
            (true, _) => "suspended".into(),
            (false, Some(next)) => format!("next {}", ago(now, next)),
            (false, None) => "not reconciled yet".into(),
        };
        format!("schedule {}: {}, {next}", one.name, one.schedule)
    };
    summary
        .schedules
        .iter()
        .flat_map(|schedule| std::iter::once(line(schedule)).chain(schedule.recoverable.iter().flat_map(ranges)))
        .collect()
}

fn ranges(recoverable: &taffrail_crds::Recoverable) -> Vec<String> {
    let mut lines = Vec::new();
    for (position, range) in recoverable.ranges.iter().enumerate() {
        if position == 1 && recoverable.omitted > 0 {
            lines.push(format!(
                "  {} more ranges, which `kubectl taffrail backups` lists",
                recoverable.omitted
            ));
        } else if position > 0 {
            lines.push("  gap".into());
        }
        lines.push(format!(
            "  recoverable: {} to {}, revisions {}-{}, history {}",
            range.from, range.until, range.from_revision, range.until_revision, range.history
        ));
    }
    if lines.is_empty() {
        lines.push("  recoverable: unknown until retention has finished".into());
    }
    lines
}
