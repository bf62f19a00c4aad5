//! `taffrail check`: verifies all data of a stopped member.

use std::path::PathBuf;

use anyhow::{Result, bail};
use clap::Args;
use taffrail_consensus::log::{LogSummary, StoppedLog};
use taffrail_store::{CheckReport, DAMAGE_ADVICE, Finding, StoppedStore, View};

use super::StoppedMember;
use crate::hex::hex;

#[derive(Args)]
pub struct CheckArgs {
    #[arg(long)]
    data_dir: PathBuf,
    /// Directory of the raft log, if it is not in the data directory
    #[arg(long)]
    wal_dir: Option<PathBuf>,
}

/// The damage found so far.
#[derive(Default)]
struct DamageReport {
    damages: u64,
    first: Option<String>,
}

impl DamageReport {
    fn damage(&mut self, what: String) {
        println!("damage: {what}");
        self.damages += 1;
        self.first
            .get_or_insert_with(|| what.replace(&format!(": {DAMAGE_ADVICE}"), ""));
    }
}

pub fn run(options: &CheckArgs) -> Result<()> {
    let dir = StoppedMember::open(&options.data_dir, options.wal_dir.as_deref())?;
    let mut report = DamageReport::default();
    let identity = &dir.identity;
    println!(
        "identity: member {:x} of cluster {:x}, founders: {}",
        identity.member_id,
        identity.cluster_id,
        identity.initial_members.len()
    );
    if dir.root.join("removed").exists() {
        println!("note: the member was removed from its cluster and will not start again");
    }
    let log = check_log(&dir, &mut report);
    check_store(&dir, log.as_ref(), &mut report);
    match report.first {
        None => println!("no damage found"),
        Some(first) => bail!(
            "{} problems found, the first: {first}. To recover: {DAMAGE_ADVICE}",
            report.damages
        ),
    }
    Ok(())
}

fn check_log(dir: &StoppedMember, report: &mut DamageReport) -> Option<StoppedLog> {
    eprintln!("checking the raft log ...");
    match StoppedLog::open(&dir.wal) {
        Ok(log) => {
            print_log(log.summary());
            Some(log)
        }
        Err(why) => {
            report.damage(why.to_string());
            None
        }
    }
}

fn print_log(summary: &LogSummary) {
    let LogSummary {
        vote,
        first_index,
        last,
        committed,
        purged,
        segments,
        bytes,
        cut,
    } = summary;
    println!(
        "raft log: entries {first_index} to {}, term {}, known to be committed {}, purged {}, \
         segments of {bytes} bytes: {segments}",
        last.index, last.term, committed.index, purged.index
    );
    if let Some(vote) = vote {
        println!("vote: term {} for {:x}", vote.term, vote.voted_for);
    }
    if let Some((file, stretch)) = cut {
        println!(
            "note: the last write to {file} is incomplete, bytes {} to {}: it is dropped at the next start",
            stretch.start, stretch.end
        );
    }
}

fn check_store(dir: &StoppedMember, log: Option<&StoppedLog>, report: &mut DamageReport) {
    eprintln!("opening the store ...");
    let state = match StoppedStore::open(&dir.store()) {
        Ok(state) => state,
        Err(why) => return report.damage(why.to_string()),
    };
    for cut in state.cut_journals() {
        println!(
            "note: {} cannot be read from byte {} on ({} bytes): they are restored from the raft log at the next start",
            cut.file.display(),
            cut.offset,
            cut.lost_bytes
        );
    }
    let view = state.store().view();
    print_state(&view);
    if let Some(Err(why)) = log.map(|log| log.fits(view.position(), view.installed())) {
        report.damage(why);
    }
    drop(view);
    print_store(&state.check(&mut |what| eprintln!("checking {what} ...")), report);
}

fn print_state(view: &View) {
    let position = view.position();
    println!(
        "state: applied entry {} of term {}, revision {}, compacted at {}",
        position.index,
        position.term,
        view.revision(),
        view.compacted()
    );
}

fn print_store(checked: &CheckReport, report: &mut DamageReport) {
    let CheckReport {
        tables,
        table_bytes,
        keys,
        log_rows,
        history_rows,
        system_rows,
        leases,
        attached_keys,
        users,
        roles,
        findings,
        damages,
    } = checked;
    println!("store: {tables} tables of {table_bytes} bytes");
    println!("rows: current {keys}, log {log_rows}, history {history_rows}, system {system_rows}");
    println!("leases: {leases} with {attached_keys} keys; users: {users}; roles: {roles}");
    for finding in findings {
        report.damage(text(finding));
    }
    let omitted = damages - findings.len() as u64;
    if omitted > 0 {
        println!("... and {omitted} more");
        report.damages += omitted;
    }
}

fn text(finding: &Finding) -> String {
    let Finding {
        keyspace,
        key,
        file,
        why,
    } = finding;
    let key = key.as_ref().map(|key| format!(", key {}", hex(key)));
    let file = file.as_ref().map(|file| format!(", file {}", file.display()));
    format!(
        "keyspace {keyspace}{}{}: {why}",
        key.unwrap_or_default(),
        file.unwrap_or_default()
    )
}
