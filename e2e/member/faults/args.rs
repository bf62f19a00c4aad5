//! Command-line arguments.

use std::path::PathBuf;

use clap::{Args as ClapArgs, Parser, Subcommand, ValueEnum};

#[derive(Parser)]
pub struct Args {
    #[command(subcommand)]
    pub command: Command,
}

#[derive(Subcommand)]
pub enum Command {
    /// Injects random faults under random load, and checks all guarantees
    Run(Run),
    /// Checks a recorded history again
    Check(Check),
    /// Kills members while clients write; no acknowledged write may be lost
    Acknowledged(Rounds),
    /// Pauses the leader past its election timeout, and reads from it the moment it resumes
    Stale(Rounds),
    /// Grows the cluster from 1 to 5 members and shrinks it again, and replaces every member, under load
    Grow(Grow),
}

#[derive(ClapArgs, Clone)]
pub struct TestbedArgs {
    /// The program under test, which must take etcd's flags
    #[arg(long)]
    pub program: PathBuf,
    /// Seed of all random decisions
    #[arg(long)]
    pub seed: Option<u64>,
    /// Folder for history and logs; a new one by default
    #[arg(long)]
    pub dir: Option<PathBuf>,
    /// A flag for all members; may be repeated
    #[arg(long = "arg", allow_hyphen_values = true)]
    pub args: Vec<String>,
    /// Size of each member's disk
    #[arg(long, default_value_t = 768)]
    pub disk_mb: u64,
    /// List violations whose text contains this, but do not fail because of them; may be repeated
    #[arg(long)]
    pub tolerate: Vec<String>,
}

#[derive(ClapArgs)]
pub struct Run {
    #[command(flatten)]
    pub testbed: TestbedArgs,
    #[arg(long, default_value_t = 3)]
    pub members: usize,
    #[arg(long, default_value_t = 5.0)]
    pub minutes: f64,
    /// Kinds of faults; all by default
    #[arg(long, value_delimiter = ',')]
    pub mix: Vec<Kind>,
    /// Operations per second of all clients together
    #[arg(long, default_value_t = 400)]
    pub rate: u64,
    /// Skip transactions that read old revisions, with which members of etcd 3.6 diverge
    #[arg(long)]
    pub no_old_reads_in_txns: bool,
}

#[derive(ClapArgs)]
pub struct Rounds {
    #[command(flatten)]
    pub testbed: TestbedArgs,
    #[arg(long, default_value_t = 3)]
    pub members: usize,
    #[arg(long, default_value_t = 20)]
    pub rounds: u64,
}

#[derive(ClapArgs)]
pub struct Grow {
    #[command(flatten)]
    pub testbed: TestbedArgs,
    #[arg(long, default_value_t = 200)]
    pub rate: u64,
}

#[derive(ClapArgs)]
pub struct Check {
    pub history: PathBuf,
    /// List violations whose text contains this, but do not fail because of them; may be repeated
    #[arg(long)]
    pub tolerate: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Kind {
    /// SIGKILL of one member, a majority or all
    Kill,
    /// SIGSTOP for longer than the election timeout
    Pause,
    /// Links between peers that drop packets in one or both directions
    Partition,
    /// SIGTERM and start, one member after the other
    Restart,
    /// Removal of a member, and an empty one in its place
    Replace,
    /// A full disk
    Disk,
    /// Many compactions in a row
    Compaction,
}
