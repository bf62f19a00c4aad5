//! What a directory of etcd contains, and which member of which cluster it becomes.

use std::fs::File;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use taffrail_consensus::{first_membership, with_former_members};
use taffrail_store::backup::{
    self, Backup, ClusterStart, EtcdMember, MigrateError, ReplayOptions, RestoreOptions, WalError,
};

use crate::config::{Config, InitialMember, InitialMembersSource, MemberAssignment, peers};

/// Holds the lock of etcd's database.
pub enum Source {
    Member(Box<EtcdMember>),
    /// A database without a log. It is a snapshot if it ends with a checksum.
    Database {
        path: PathBuf,
        is_snapshot: bool,
        _lock: File,
    },
}

impl Source {
    /// Returns None if etcd has stored nothing, as after a failed attempt to join.
    pub fn open(config: &Config) -> Result<Option<Self>> {
        let wal = match EtcdMember::open(&config.data_dir, config.wal_dir.as_deref()) {
            Err(MigrateError::Log(WalError::None(wal))) => wal,
            member => return Ok(Some(Self::Member(Box::new(member?)))),
        };
        let path = config.data_dir.join("member/snap/db");
        let lock = backup::lock_database(&path)?;
        let is_snapshot = backup::has_checksum(lock.metadata()?.len());
        let database = Backup::open(&path)?;
        if !is_snapshot && database.position()?.is_none() && database.buckets().all(|(name, _)| name != "key") {
            return Ok(None);
        }
        ensure!(
            is_snapshot || is_forced(config),
            "{} holds no write-ahead log of etcd, so the database may lack the last writes: set --wal-dir as for etcd. \
             If the log is lost, replace this member. If no other member has the data, start once with \
             --force-new-cluster, or use `taffrail snapshot restore --skip-hash-check`",
            wal.display()
        );
        Ok(Some(Self::Database {
            path,
            is_snapshot,
            _lock: lock,
        }))
    }

    /// As in etcd, the IDs come from the log, and from the flags only if there is no log.
    pub fn assignment(&self, config: &Config) -> Result<MemberAssignment> {
        match self {
            Self::Member(member) => stored_assignment(member, config),
            Self::Database { .. } => new_assignment(config),
        }
    }

    /// Writes the store of the new member.
    pub fn convert(&self, config: &Config, assignment: &MemberAssignment, store: &Path) -> Result<()> {
        let (position, membership) = first_membership(&peers(&assignment.initial_members))?;
        let mut start = ClusterStart { position, membership };
        match self {
            Self::Member(member) => {
                // A forced takeover drops the others. They are told so if they return.
                start.membership = with_former_members(&start.membership, member.members().keys().copied())
                    .map_err(anyhow::Error::msg)?;
                // Several members come from a restore. They have served no client, and must all start alike.
                if assignment.initial_members.len() == 1 {
                    start = start.not_before(member.last_position());
                }
                let options = ReplayOptions {
                    all_entries: false,
                    lease_ttl_min_s: config.member.lease_ttl_min_s,
                };
                let mut progress = |entries: u64| tracing::info!(entries, "applying the entries of etcd's log");
                let migrated = member.migrate(store, &start, options, &mut progress)?;
                tracing::info!(
                    migrated.revision,
                    migrated.records,
                    migrated.leases,
                    migrated.replayed,
                    migrated.skipped_entries,
                    "converted the data of etcd"
                );
            }
            Self::Database { path, is_snapshot, .. } => {
                let start = start.not_before(Backup::open(path)?.position()?.unwrap_or_default());
                let options = RestoreOptions {
                    skip_hash_check: !is_snapshot,
                    ..config.memory.restore_options()
                };
                let restored = backup::restore(path, store, &options, Some(start))?;
                tracing::warn!(
                    restored.revision,
                    "found a database without a log, and restored it as a new cluster"
                );
            }
        }
        Ok(())
    }
}

fn is_forced(config: &Config) -> bool {
    config.node.force_new_cluster.is_some()
}

/// Nothing shows that other members have the same database, so the new cluster has only this one.
fn new_assignment(config: &Config) -> Result<MemberAssignment> {
    let mut assignment = config.bootstrap.new_cluster_assignment()?;
    let is_alone = assignment.initial_members.len() == 1
        && !config.bootstrap.joining
        && matches!(config.initial_members_source, InitialMembersSource::Named);
    ensure!(
        is_alone || is_forced(config),
        "there is a database without a log, and the flags describe a cluster with other members: run `taffrail snapshot \
         restore` with the same file for each member, or start this one alone with --force-new-cluster"
    );
    assignment
        .initial_members
        .retain(|member| member.id == assignment.member_id);
    Ok(assignment)
}

fn stored_assignment(member: &EtcdMember, config: &Config) -> Result<MemberAssignment> {
    let member_id = member.member_id();
    let initial_members = match member.founders()? {
        Some(founders) if !is_forced(config) => founders.iter().map(|json| described(json)).collect::<Result<_>>()?,
        _ => {
            ensure!(
                is_forced(config) || member.members().keys().eq([&member_id]),
                "member {member_id:x} is not the only one of its cluster, and members of etcd and Taffrail cannot work \
                 together: start etcd on it again and move the cluster with `taffrail adopt`, or stop all members and \
                 use `taffrail migrate --force-single`"
            );
            // With --force-new-cluster, the start that follows replaces the peer URLs if the flags name some.
            vec![match member.description() {
                Some(json) => described(json)?,
                None => InitialMember {
                    id: member_id,
                    name: config.bootstrap.name.clone(),
                    peer_urls: config.bootstrap.peer_urls.clone(),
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
