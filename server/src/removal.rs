//! Keeps a removed member from starting again.
//!
//! A peer's report is recorded too. Otherwise the members that a forced recovery dropped would form a second cluster
//! whenever they restart while the survivor is down. Unlike a committed removal, the user can override a report.

use std::io::ErrorKind;

use anyhow::{Context, Result, ensure};
use taffrail_consensus::{Removal, StartError};
use taffrail_member::OpenMemberError;

use crate::data_dir::{DataDir, REMOVED};

const REPORTED: &str = "removal-reported";
/// etcd's message, which scripts look for.
const MESSAGE: &str = "the member has been permanently removed from the cluster";

/// Logs a removal and records it durably.
pub fn record(dir: &DataDir, removal: Removal) -> Result<()> {
    tracing::warn!("{MESSAGE}");
    match removal {
        Removal::Committed => {
            tracing::info!("the data-dir used by this member must be removed");
            dir.create_marker(REMOVED)
        }
        Removal::ReportedBy(reporter) => {
            tracing::error!(remote_peer_id = format!("{reporter:016x}"), "{}", advice(dir));
            dir.create_marker(REPORTED)
        }
    }
}

/// Records a removal that was reported during the start. Any other error is returned.
pub fn record_or_fail(dir: &DataDir, error: anyhow::Error) -> Result<()> {
    match error.downcast_ref() {
        Some(OpenMemberError::Log(StartError::RemovalReported(reporter))) => {
            record(dir, Removal::ReportedBy(*reporter))
        }
        _ => Err(error),
    }
}

/// Fails if a peer reported the removal earlier, unless this member is forced to be the survivor.
pub fn refuse_reported(dir: &DataDir, is_forced: bool) -> Result<()> {
    ensure!(
        is_forced || !dir.marker(REPORTED).exists(),
        "{MESSAGE}: {}",
        advice(dir)
    );
    Ok(())
}

/// Forgets a report that `--force-new-cluster` has overridden.
pub fn forget_report(dir: &DataDir) -> Result<()> {
    let marker = dir.marker(REPORTED);
    match std::fs::remove_file(&marker) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed.with_context(|| format!("cannot delete {}", marker.display())),
    }
}

fn advice(dir: &DataDir) -> String {
    format!(
        "a peer reported that this member was removed, by `member remove` or --force-new-cluster. Its data is kept and may \
         contain writes that the cluster lacks: `taffrail snapshot save` exports it. To rejoin, add the member again with \
         an empty data directory. If --force-new-cluster was a mistake, or if this member was just restored from a \
         snapshot: stop the members of the other cluster, move their data directories away, delete {} and start this member \
         again",
        dir.marker(REPORTED).display()
    )
}
