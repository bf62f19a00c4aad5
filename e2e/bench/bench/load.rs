//! Cases for etcd's `benchmark` tool.

use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use taffrail_e2e::requests;

use crate::access::Access;
use crate::servers::{Servers, Target};
use crate::table::{self, Goal, NOT_MORE};
use crate::{Args, Programs};

/// Name, requests without `--quick`, and arguments of the tool. `KEYS` and `MANY` stand for the arguments below.
const CASES: &str = "
put, 1 client                          | 10000  | put KEYS --target-leader --total
put, 1000 clients                      | 200000 | put KEYS MANY --total
linearizable range, 1 client           | 20000  | range foo --target-leader --total
serializable range, 1 client           | 20000  | range foo --consistency=s --target-leader --total
linearizable range, 1000 clients       | 200000 | range foo MANY --total
serializable range, 1000 clients       | 200000 | range foo --consistency=s MANY --total
range of 1000 keys, 10 clients         | 5000   | range range/ range0 --clients=10 --conns=10 --total
transaction of 10 puts, 1000 clients   | 50000  | txn-put --txn-ops=10 KEYS MANY --total
lease keepalive, 100 clients           | 100000 | lease-keepalive --clients=100 --conns=10 --total
watch, 1000 watchers of each event     | 1000   | watch --streams=100 --watch-per-stream=10 --clients=10 --conns=10 --put-total
watch latency, 100 puts a second       | 3000   | watch-latency --put-total
";
const KEYS: &str = "--val-size=256 --key-space-size=100000";
const MANY: &str = "--clients=1000 --conns=100";
const KEYS_IN_RANGE: usize = 1000;

struct Case<'a> {
    name: &'a str,
    requests: usize,
    args: &'a str,
}

fn cases(args: &Args) -> Vec<Case<'static>> {
    let rows = CASES.trim().lines().map(|row| {
        let mut cells = row.split('|').map(str::trim);
        let mut cell = || cells.next().expect("a row has three cells");
        let (name, requests, args) = (cell(), cell(), cell());
        let requests = requests.parse().expect("a number of requests");
        Case { name, requests, args }
    });
    rows.filter(|case| args.wants(case.name)).collect()
}

pub fn is_wanted(args: &Args) -> bool {
    !cases(args).is_empty()
}

/// The result of one run.
#[derive(Debug, Clone, Copy, Default)]
pub struct Figures {
    pub per_second: f64,
    pub p50_ms: f64,
    pub p99_ms: f64,
    /// For each request, or for each event that a watcher received.
    pub cpu_us: f64,
}

type Row = (&'static str, Goal, fn(&Figures) -> f64);

const PER_SECOND: Row = ("per second", Goal::AtLeast(1.5), |of| of.per_second);
const P50: Row = ("p50 ms", NOT_MORE, |of| of.p50_ms);
const P99: Row = ("p99 ms", Goal::AtMost(0.7), |of| of.p99_ms);
const CPU: Row = ("CPU us", Goal::AtMost(0.4), |of| of.cpu_us);

impl Case<'_> {
    fn rows(&self) -> &'static [Row] {
        match self.args.split(' ').next() {
            // The tool measures no latency here, and no throughput there.
            Some("watch") => &[PER_SECOND, CPU],
            Some("watch-latency") => &[P50, P99, CPU],
            _ => &[PER_SECOND, P50, P99, CPU],
        }
    }
}

/// Runs every wanted case on the servers of one program and then on those of the other. All run the whole time.
pub async fn compare(programs: &Programs, args: &Args, members: usize) -> Result<()> {
    let access = Access::new(args.access);
    let [upstream, taffrail] = &programs.servers;
    let servers = [
        Servers::start(upstream, members, args, &access).await,
        Servers::start(taffrail, members, args, &access).await,
    ];
    let targets = [servers[0].target(&access)?, servers[1].target(&access)?];
    let print_memory = |when: &str| {
        let resident = [targets[0].rss_mib()?, targets[1].rss_mib()?];
        table::print_row(when, "resident MiB", NOT_MORE, resident);
        anyhow::Ok(())
    };
    print_memory("nothing stored")?;
    for servers in &servers {
        store_keys(servers).await;
        servers.prepare(&access).await;
    }
    for case in cases(args) {
        compare_case(&case, &targets, &programs.benchmark, args)?;
    }
    print_memory("after these cases")
}

async fn store_keys(servers: &Servers) {
    let (client, value) = (servers.client(), vec![b'v'; 256]);
    client.put(requests::put("foo", value.clone())).await;
    for number in 0..KEYS_IN_RANGE {
        client
            .put(requests::put(format!("range/{number:04}"), value.clone()))
            .await;
    }
}

fn compare_case(case: &Case<'_>, targets: &[Target; 2], tool: &Path, args: &Args) -> Result<()> {
    let requests = if args.quick { case.requests / 10 } else { case.requests };
    let mut runs = [Vec::new(), Vec::new()];
    for _ in 0..args.repeat.max(1) {
        for (target, runs) in targets.iter().zip(&mut runs) {
            runs.push(run(tool, target, case.args, requests)?);
        }
    }
    let figures = runs.map(median);
    let mut name = case.name;
    for (figure, goal, of) in case.rows() {
        table::print_row(
            std::mem::take(&mut name),
            figure,
            *goal,
            [of(&figures[0]), of(&figures[1])],
        );
    }
    Ok(())
}

fn median(mut runs: Vec<Figures>) -> Figures {
    runs.sort_by(|one, other| one.cpu_us.total_cmp(&other.cpu_us));
    runs.get(runs.len() / 2).copied().unwrap_or_default()
}

/// Runs the load generator once. `args` are separated by spaces, and the last one takes the number of requests.
pub fn run(tool: &Path, target: &Target, args: &str, requests: usize) -> Result<Figures> {
    let before = target.cpu_us()?;
    let args = format!("{args}={requests}");
    let output = Command::new(tool)
        .args(args.replace("KEYS", KEYS).replace("MANY", MANY).split(' '))
        .args(&target.tool)
        .arg(format!("--endpoints={}", target.endpoints))
        .arg("--precise")
        // The tool logs every connection there.
        .stderr(Stdio::null())
        .output()?;
    let used_us = target.cpu_us()? - before;
    ensure!(output.status.success(), "the benchmark tool failed on {args}");
    let report = String::from_utf8_lossy(&output.stdout);
    // Failed operations are fast, so the figures would be too good.
    if let Some((_, errors)) = report.split_once("Error distribution:") {
        eprintln!("operations failed: {}", errors.trim());
    }
    parse(&report, used_us).with_context(|| format!("the report of the benchmark tool is incomplete: {report}"))
}

/// Reads the last part of the report. For watches, the first one is about their creation.
fn parse(report: &str, used_us: f64) -> Option<Figures> {
    let (_, last) = report.rsplit_once("Summary:")?;
    let after = |label: &str| {
        let value = last.lines().find_map(|line| line.trim_start().strip_prefix(label))?;
        value.split_whitespace().next()?.parse::<f64>().ok()
    };
    // The tool leaves out a percentile of zero: an event may arrive before the answer to its put.
    let percentile_ms = |label| after(label).unwrap_or_default() * 1e3;
    let per_second = after("Requests/sec:")?;
    Some(Figures {
        per_second,
        p50_ms: percentile_ms("50% in"),
        p99_ms: percentile_ms("99% in"),
        cpu_us: used_us / (per_second * after("Total:")?),
    })
}
