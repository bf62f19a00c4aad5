//! Takes over a data directory that etcd or `etcdutl snapshot restore` has written.
//!
//! The data is converted into `DATA/converted/member`. Then etcd's `member` becomes `member.etcd`, and the new one takes
//! its place. A start that was interrupted before the first rename begins again; after it, the next one finishes.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use taffrail_changes::complete_file::sync_dir;
use taffrail_consensus::first_membership;
use taffrail_store::backup::{ClusterStart, EtcdMember};

use crate::config::{Config, InitialMember, MemberAssignment, peers};
use crate::data_dir;

const MEMBER: &str = "member";
const CONVERTED: &str = "converted";
/// etcd's files stay under this name, in the data directory and in `--wal-dir`.
const KEPT: &str = "member.etcd";

/// Does nothing to other directories. Blocks until all data is converted.
pub fn take_over(config: &Config) -> Result<()> {
    let dir = &config.data_dir;
    let (root, converted) = (dir.join(MEMBER), dir.join(CONVERTED));
    let is_of_etcd = || data_dir::has_etcd_database(&root) && matches!(data_dir::read_identity(&root), Ok(None));
    let is_unfinished = || !root.exists() && converted.join(MEMBER).exists() && dir.join(KEPT).exists();
    if !is_of_etcd() && !is_unfinished() {
        return Ok(());
    }
    let steps = || {
        let lock = File::open(dir)?;
        lock.try_lock()
            .context("another process is converting it: wait for that one")?;
        if is_of_etcd() {
            convert(config)?;
        }
        if is_unfinished() {
            finish(config)?;
        }
        anyhow::Ok(())
    };
    steps().with_context(|| {
        format!("cannot take over the data of etcd in {}; nothing is lost, and `taffrail snapshot restore` of a snapshot is another way", dir.display())
    })
}

fn convert(config: &Config) -> Result<()> {
    let (dir, converted) = (&config.data_dir, config.data_dir.join(CONVERTED));
    // Keeps etcd from starting until its directory is renamed.
    let member = EtcdMember::open(dir, config.wal_dir.as_deref())?;
    let assignment = assignment(&member, config)?;
    tracing::info!(dir = %dir.display(), members = assignment.initial_members.len(), "found data of etcd, converting it");
    // etcd may have run since an earlier attempt.
    if converted.join(MEMBER).exists() {
        fs::remove_dir_all(converted.join(MEMBER))?;
    }
    let (position, membership) = first_membership(&peers(&assignment.initial_members))?;
    data_dir::restore_into(&converted, &assignment, |store| {
        let mut progress = |entries: u64| tracing::info!(entries, "applying the entries of etcd's log");
        let migrated = member.migrate(store, &ClusterStart { position, membership }, false, &mut progress)?;
        tracing::info!(
            migrated.revision,
            migrated.records,
            migrated.leases,
            migrated.skipped_entries,
            "converted the data of etcd"
        );
        Ok(())
    })?;
    for folder in config.wal_dir.iter().chain([dir]) {
        keep_earlier_copy(folder)?;
        sync_dir(folder)?;
    }
    fs::rename(dir.join(MEMBER), dir.join(KEPT))?;
    sync_dir(dir)
}

/// A restore script may have replaced `member` alone.
fn keep_earlier_copy(folder: &Path) -> io::Result<()> {
    let mut names = (1..u32::MAX).map(|number| folder.join(format!("{KEPT}.{number}")));
    match names.find(|name| !name.exists()) {
        Some(unused) if folder.join(KEPT).exists() => fs::rename(folder.join(KEPT), unused),
        _ => Ok(()),
    }
}

fn finish(config: &Config) -> Result<()> {
    let dir = &config.data_dir;
    if let Some(wal_dir) = config.wal_dir.as_deref().filter(|wal_dir| wal_dir.exists()) {
        let kept = wal_dir.join(KEPT);
        fs::create_dir_all(&kept)?;
        for entry in fs::read_dir(wal_dir)?.collect::<io::Result<Vec<_>>>()? {
            if entry
                .path()
                .extension()
                .is_some_and(|kind| kind == "wal" || kind == "tmp")
            {
                fs::rename(entry.path(), kept.join(entry.file_name()))?;
            }
        }
        sync_dir(&kept)?;
        sync_dir(wal_dir)?;
    }
    fs::rename(dir.join(CONVERTED).join(MEMBER), dir.join(MEMBER))?;
    // It stays if somebody else has files there.
    let _ = fs::remove_dir(dir.join(CONVERTED));
    sync_dir(dir)?;
    tracing::warn!(
        kept = %dir.join(KEPT).display(),
        "took over the data of etcd and kept its files, which you may delete. To go back to etcd with all later writes, \
         stop this member and run `taffrail migrate --to-etcd-dir`"
    );
    Ok(())
}

/// Members and cluster keep their IDs. As in etcd, the directory counts, not the flags.
fn assignment(member: &EtcdMember, config: &Config) -> Result<MemberAssignment> {
    let (member_id, is_forced) = (member.member_id(), config.node.force_new_cluster.is_some());
    let initial_members = match member.founders()? {
        Some(founders) if !is_forced => founders.iter().map(|json| described(json)).collect::<Result<_>>()?,
        _ => {
            ensure!(
                is_forced || member.members().keys().eq([&member_id]),
                "member {member_id:x} is not the only one of its cluster, and members of etcd and Taffrail cannot work \
                 together: start etcd on it again and move the cluster with `taffrail adopt`, or stop all members and \
                 use `taffrail migrate --force-single`"
            );
            let (name, peer_urls) = (config.bootstrap.name.clone(), config.bootstrap.peer_urls.clone());
            vec![match member.description()? {
                Some(json) if !is_forced => described(&json)?,
                _ => InitialMember {
                    id: member_id,
                    name,
                    peer_urls,
                },
            }]
        }
    };
    Ok(MemberAssignment {
        member_id,
        cluster_id: member.cluster_id(),
        initial_members,
    })
}

fn described(json: &[u8]) -> Result<InitialMember> {
    #[derive(Deserialize)]
    struct Described {
        id: u64,
        #[serde(default)]
        name: String,
        #[serde(rename = "peerURLs")]
        peer_urls: Vec<String>,
    }
    let Described { id, name, peer_urls } =
        serde_json::from_slice(json).context("a member's description is damaged")?;
    Ok(InitialMember { id, name, peer_urls })
}
