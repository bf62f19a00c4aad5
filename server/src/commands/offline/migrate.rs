//! `taffrail migrate`: converts the data of a stopped etcd member, and back.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use clap::{ArgGroup, Args};
use taffrail_consensus::first_membership;
use taffrail_store::backup::{ClusterStart, EtcdMember, Migrated, ReplayOptions};

use super::{NewClusterArgs, ReplayedState, StoppedMember};
use crate::commands::snapshot;
use crate::config::peers;
use crate::data_dir;

#[derive(Args)]
#[command(group(ArgGroup::new("direction").required(true).args(["from_etcd_dir", "to_etcd_dir"])))]
pub struct MigrateArgs {
    /// Data directory of a stopped etcd member, 3.4 to 3.7; it is not changed
    #[arg(long, value_name = "DIR")]
    from_etcd_dir: Option<PathBuf>,
    /// Data directory for a new etcd member: writes DIR.snapshot.db and prints the etcdutl command that creates DIR
    /// from it
    #[arg(long, value_name = "DIR")]
    to_etcd_dir: Option<PathBuf>,
    /// Data directory of Taffrail: created by --from-etcd-dir, read by --to-etcd-dir
    #[arg(long)]
    data_dir: PathBuf,
    /// Directory of the raft log, if it is not in the directory that is read
    #[arg(long)]
    wal_dir: Option<PathBuf>,
    #[command(flatten)]
    new_cluster: NewClusterArgs,
    /// Create a new cluster from the data of this one member, although its cluster has more members. Entries that only
    /// the others have are lost
    #[arg(long)]
    force_single: bool,
    /// With --force-single: also take entries of the log that may not be committed; the other members may have
    /// acknowledged them
    #[arg(long, requires = "force_single")]
    all_entries: bool,
}

pub fn run(options: &MigrateArgs) -> Result<()> {
    match (&options.from_etcd_dir, &options.to_etcd_dir) {
        (Some(etcd_dir), _) => from_etcd(etcd_dir, options),
        (_, Some(etcd_dir)) => to_etcd(etcd_dir, options),
        (None, None) => bail!("use --from-etcd-dir or --to-etcd-dir"),
    }
}

fn from_etcd(etcd_dir: &Path, options: &MigrateArgs) -> Result<()> {
    let assignment = options.new_cluster.assignment()?;
    let (position, membership) = first_membership(&peers(&assignment.initial_members))?;
    let mut base = ClusterStart { position, membership };
    eprintln!("reading {} ...", etcd_dir.display());
    let member = EtcdMember::open(etcd_dir, options.wal_dir.as_deref())?;
    check_alone(&member, options.force_single)?;
    if assignment.initial_members.len() == 1 {
        base = base.not_before(member.last_position());
    } else {
        // All members must start at the same position, and the logs that they are converted from may differ.
        ensure!(
            assignment.cluster_id != member.cluster_id(),
            "the new cluster would have the ID of the old one but a lower raft term, which clients such as Patroni \
             refuse: choose another --initial-cluster-token"
        );
    }
    let replay = ReplayOptions {
        all_entries: options.all_entries,
        ..ReplayOptions::default()
    };
    if let Some((file, offset)) = member.torn() {
        eprintln!(
            "the last write to {} is incomplete from byte {offset} on and is dropped, as by etcd",
            file.display()
        );
    }
    let mut migrated = Migrated::default();
    let mut progress = |entries: u64| eprintln!("applied {entries} entries of the log ...");
    data_dir::restore_into(&options.data_dir, &assignment, |store| {
        migrated = member.migrate(store, &base, replay, &mut progress)?;
        Ok(())
    })?;
    report(&migrated);
    println!(
        "start it with: taffrail --data-dir {} --name {} and the URLs of the member",
        options.data_dir.display(),
        options.new_cluster.name
    );
    Ok(())
}

/// Refuses a member of a larger cluster: the other members could continue without it, or it without them.
fn check_alone(member: &EtcdMember, forced: bool) -> Result<()> {
    let members = member.members();
    let own = member.member_id();
    ensure!(
        forced || members.len() <= 1,
        "member {own:x} is one of {} in cluster {:x}: stop all members, import the one that was stopped last with \
        --force-single, and add members to the new cluster; or take a snapshot with `etcdctl snapshot save`",
        members.len(),
        member.cluster_id()
    );
    ensure!(
        forced || members.is_empty() || members.contains_key(&own),
        "member {own:x} was removed from its cluster: import a member that is still in it, or use --force-single"
    );
    Ok(())
}

fn report(migrated: &Migrated) {
    let Migrated {
        revision,
        compacted,
        records,
        leases,
        replayed,
        skipped_entries,
    } = *migrated;
    println!("imported revision {revision}, compacted at {compacted}, with {leases} leases");
    println!("{records} records came from the database, {replayed} newer entries from the log");
    if skipped_entries > 0 {
        println!("skipped {skipped_entries} entries that may not be committed; --all-entries includes them");
    }
}

fn to_etcd(etcd_dir: &Path, options: &MigrateArgs) -> Result<()> {
    let file = etcd_dir.with_file_name(format!(
        "{}.snapshot.db",
        etcd_dir
            .file_name()
            .context("--to-etcd-dir has no name")?
            .to_string_lossy()
    ));
    let dir = StoppedMember::open(&options.data_dir, options.wal_dir.as_deref())?;
    snapshot::save_to(&ReplayedState::open(&dir)?, &file)?;
    let (mut new_cluster, old_id) = (options.new_cluster.clone(), dir.identity.cluster_id);
    if new_cluster.assignment().is_ok_and(|new| new.cluster_id == old_id) {
        new_cluster.initial_cluster_token += &format!("-{old_id:x}");
        eprintln!(
            "the command has another --initial-cluster-token, so that the cluster gets a new ID: etcdutl resets the raft \
             term, and clients such as Patroni refuse a lower term under the same ID"
        );
    }
    println!(
        "now run: etcdutl snapshot restore {} --data-dir {} {}",
        file.display(),
        etcd_dir.display(),
        new_cluster.etcdutl_flags()
    );
    Ok(())
}
