//! Compares Taffrail with upstream etcd under the same load, on the same machine, one after the other.
//!
//! `cargo bench-etcd` prints tables for one member and for three. It begins with the workload of kube-apiserver. Then it
//! runs etcd's synthetic benchmark, first on a quiet machine and then beside threads that use all CPU time they get. It
//! needs the programs of `e2e/tools/build`. The load generator runs on the same cores, so CPU per operation is more
//! reliable than throughput.

mod access;
mod bulk;
mod kube;
mod load;
mod servers;
mod table;
mod usage;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use anyhow::{Context, Result, ensure};
use clap::Parser;
use taffrail_e2e::program;

#[derive(Parser)]
struct Args {
    /// Run a tenth of the operations, and the cases kube-apiserver and bulk with a tenth of the keys
    #[arg(long)]
    quick: bool,
    /// Members in the cluster of each program; one and then three by default
    #[arg(long)]
    members: Option<usize>,
    /// Threads that use all CPU time they get, like other programs on the machine; none and then four by default
    #[arg(long)]
    busy_threads: Option<usize>,
    /// Run only cases whose name contains this, such as `kube`, `put` or `bulk`; may be repeated
    #[arg(long)]
    only: Vec<String>,
    /// Runs of each case, of which the median is printed
    #[arg(long, default_value_t = 1)]
    repeat: usize,
    /// The program in the first column, instead of upstream etcd
    #[arg(long)]
    upstream: Option<PathBuf>,
    /// The program in the second column, instead of the built Taffrail
    #[arg(long)]
    taffrail: Option<PathBuf>,
    /// A flag for both servers, as `--name=value`; may be repeated
    #[arg(long)]
    flag: Vec<String>,
    /// How clients authenticate, except for kube-apiserver, which uses mTLS; anything but `plain` only with one member
    #[arg(long, value_enum, default_value = "plain")]
    access: access::Method,
    #[command(flatten)]
    kube: kube::Options,
}

impl Args {
    fn scaled(&self, count: u64) -> u64 {
        if self.quick { count / 10 } else { count }
    }

    fn wants(&self, case: &str) -> bool {
        self.only.is_empty() || self.only.iter().any(|only| case.contains(only.as_str()))
    }
}

struct Programs {
    /// Both programs, in the order of the table's columns.
    servers: [PathBuf; 2],
    /// Generates the load.
    benchmark: PathBuf,
}

#[tokio::main]
async fn main() -> Result<()> {
    let args = Args::parse();
    let upstream = args.upstream.clone().or_else(|| program::tool("upstream/etcd"));
    let taffrail = args.taffrail.clone();
    ensure!(args.members != Some(0), "--members must be at least 1");
    let servers = [
        upstream.context("no upstream etcd: run e2e/tools/build")?,
        taffrail.unwrap_or_else(|| program::taffrail().to_path_buf()),
    ];
    let sizes = match args.members {
        Some(members) => vec![members],
        None if args.access == access::Method::Plain => vec![1, 3],
        None => vec![1],
    };
    if args.wants(kube::NAME) {
        let _busy = BusyThreads::start(args.busy_threads.unwrap_or(0));
        for members in &sizes {
            kube::compare(&servers, &args, *members).await?;
        }
    }
    if load::is_wanted(&args) || args.wants(bulk::NAME) {
        let benchmark = program::tool("benchmark").context("no benchmark tool: run e2e/tools/build")?;
        compare_synthetic(&Programs { servers, benchmark }, &args, &sizes).await?;
    }
    Ok(())
}

async fn compare_synthetic(programs: &Programs, args: &Args, sizes: &[usize]) -> Result<()> {
    for members in sizes.iter().filter(|_| load::is_wanted(args)) {
        for busy_threads in args.busy_threads.map_or(vec![0, 4], |threads| vec![threads]) {
            let _busy = BusyThreads::start(busy_threads);
            table::print_head(&format!("Members: {members}, busy threads beside them: {busy_threads}"));
            load::compare(programs, args, *members).await?;
        }
    }
    if sizes[0] == 1 && args.wants(bulk::NAME) {
        bulk::compare(programs, args).await?;
    }
    Ok(())
}

/// Threads that run until this is dropped.
struct BusyThreads(Arc<AtomicBool>);

impl BusyThreads {
    fn start(count: usize) -> Self {
        let stopped = Arc::new(AtomicBool::new(false));
        for _ in 0..count {
            let stopped = stopped.clone();
            std::thread::spawn(move || while !stopped.load(Relaxed) {});
        }
        Self(stopped)
    }
}

impl Drop for BusyThreads {
    fn drop(&mut self) {
        self.0.store(true, Relaxed);
    }
}
