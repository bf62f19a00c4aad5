//! Writes a million keys, and measures memory, disk and the time of a restart.

use std::path::Path;
use std::time::Instant;

use anyhow::{Context, Result};
use taffrail_e2e::{Member, process, requests};

use crate::access::Access;
use crate::servers::{Target, start_member};
use crate::table::{self, Goal, NOT_MORE};
use crate::{Args, Programs, load};

pub const NAME: &str = "bulk: 1M keys";
const KEYS: usize = 1_000_000;
const PUT: &str = "put --sequential-keys --key-size=32 --val-size=256 --clients=1000 --conns=100";

struct Figures {
    put: load::Figures,
    rss_mib: f64,
    disk_mib: f64,
    stop_s: f64,
    restart_s: f64,
    rss_after_restart_mib: f64,
}

/// Runs one program after the other, because a million keys need memory.
pub async fn compare(programs: &Programs, args: &Args) -> Result<()> {
    let keys = if args.quick { KEYS / 10 } else { KEYS };
    let [upstream, taffrail] = &programs.servers;
    let figures = [
        measure(upstream, &programs.benchmark, args, keys).await?,
        measure(taffrail, &programs.benchmark, args, keys).await?,
    ];
    table::print_head(&format!("{keys} sequential keys of 32 B, values of 256 B"));
    let print = |case: &str, figure: &str, goal, of: fn(&Figures) -> f64| {
        table::print_row(case, figure, goal, [of(&figures[0]), of(&figures[1])]);
    };
    print("put", "per second", Goal::AtLeast(1.5), |of| of.put.per_second);
    print("", "p99 ms", Goal::AtMost(0.7), |of| of.put.p99_ms);
    print("", "CPU us", Goal::AtMost(0.4), |of| of.put.cpu_us);
    print("afterwards", "resident MiB", NOT_MORE, |of| of.rss_mib);
    print("", "disk MiB", NOT_MORE, |of| of.disk_mib);
    print("", "stop s", NOT_MORE, |of| of.stop_s);
    print("", "restart s", NOT_MORE, |of| of.restart_s);
    print("after a restart", "resident MiB", NOT_MORE, |of| {
        of.rss_after_restart_mib
    });
    Ok(())
}

async fn measure(program: &Path, tool: &Path, args: &Args, keys: usize) -> Result<Figures> {
    let access = Access::new(args.access);
    let mut member = start_member(program, args, &access).await;
    access.prepare(&member).await;
    let put = format!("{PUT} --key-space-size={keys} --total");
    let put = load::run(tool, &Target::member(&member, &access)?, &put, keys)?;
    let rss_mib = process::rss_mib(pid(&member)?)?;
    let disk_mib = process::disk_mib(member.data_dir())?;
    let begin = Instant::now();
    member.terminate().await;
    let stop_s = begin.elapsed().as_secs_f64();
    let begin = Instant::now();
    member.start().await;
    // The member must answer, not only log that it is ready.
    member.range(requests::get("foo")).await;
    let restart_s = begin.elapsed().as_secs_f64();
    let rss_after_restart_mib = process::rss_mib(pid(&member)?)?;
    Ok(Figures {
        put,
        rss_mib,
        disk_mib,
        stop_s,
        restart_s,
        rss_after_restart_mib,
    })
}

fn pid(member: &Member) -> Result<u32> {
    member.pid().context("the member runs")
}
