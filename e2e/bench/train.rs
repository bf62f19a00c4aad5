//! Sends requests to members that were built to count how often each part of their code runs. `release/member` gives
//! these counts to the compiler, which then makes the code faster that runs most.
//!
//! One load is the benchmark's imitation of kube-apiserver. The other has small values and every kind of request that
//! must be fast, because the compiler optimises code that never ran for size.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::Result;
use clap::Parser;
use taffrail_e2e::apiserver::{Datastore, List, Workload};
use taffrail_e2e::certificates::{self, Authority};
use taffrail_e2e::cluster::LocalCluster;
use taffrail_e2e::random::Random;
use taffrail_e2e::requests::{With, delete, get, grant, op_get, op_put, put, range, txn, version_is, watch_range};
use taffrail_e2e::{Client, Member};
use tokio::task::JoinSet;

#[derive(Parser)]
struct Args {
    /// The program of the members
    program: PathBuf,
    /// How long a single member is under each load, and then a cluster of three
    #[arg(long, default_value_t = 30)]
    seconds: u64,
}

const CONNECTIONS: usize = 16;
/// Requests that a connection has open at the same time.
const REQUESTS: usize = 16;
const WATCHERS: usize = 16;
const KEYS: u64 = 20_000;
const VALUE_BYTES: usize = 256;
const PUTS_PER_TXN: u64 = 10;
const PAGE_KEYS: i64 = 100;
const LEASE: i64 = 7;
/// The data grows with the duration: a short run stays short, and a full one flushes and merges tables.
const PODS_PER_SECOND: u64 = 400;
const PODS_MAX: u64 = 40_000;

#[derive(Clone, Copy)]
enum Kind {
    Put,
    Get,
    Serializable,
    Page,
    /// Changes a key if nobody else has changed it, as kube-apiserver does.
    Update,
    PutMany,
    KeepAlive,
    Delete,
}

const WEIGHTS: [(u64, Kind); 8] = [
    (30, Kind::Put),
    (25, Kind::Get),
    (10, Kind::Serializable),
    (2, Kind::Page),
    (20, Kind::Update),
    (3, Kind::PutMany),
    (5, Kind::KeepAlive),
    (5, Kind::Delete),
];

#[tokio::main]
async fn main() -> Result<()> {
    let Args { program, seconds } = Args::parse();
    let time = Duration::from_secs(seconds);
    let (authority, files) = Authority::with_member_files();

    let config = certificates::client(&[&authority], None);
    let member = Member::builder().program(&program).flags(files.own_flags());
    let mut member = member.secure(config.clone()).start().await;
    load(|_| Client::secure(member.address(), config.clone()), time).await;
    member.restart().await;
    member.terminate().await;

    let cluster = LocalCluster::of(3).program(&program);
    let mut cluster = cluster.secure_peers(3, files.flags("peer-")).start().await;
    load(|number| Client::new(cluster.client(number % 3).address()), time).await;
    for member in 0..3 {
        cluster.terminate(member).await;
    }

    apiserver_load(&program, 1, time).await?;
    apiserver_load(&program, 3, time).await
}

async fn apiserver_load(program: &Path, members: usize, time: Duration) -> Result<()> {
    let mut datastore = Datastore::start(program, members, &[]).await;
    let pods = (time.as_secs().max(1) * PODS_PER_SECOND).min(PODS_MAX);
    let end = Instant::now() + time;
    let mut workload = Workload::prepare(&datastore, 0, pods, false).await?;
    // A steady rate makes small batches, and an unlimited one makes large batches.
    for (turn, per_second) in [1500, 0].into_iter().cycle().enumerate() {
        workload.run_round(pods / 2, per_second).await?;
        for list in List::ALL {
            workload.list(list, turn).await?;
        }
        if Instant::now() >= end {
            break;
        }
    }
    drop(workload);
    // A member writes its counts when it exits.
    for member in &mut datastore.members {
        member.terminate().await;
    }
    Ok(())
}

async fn load(connect: impl Fn(usize) -> Client, time: Duration) {
    let client = connect(0);
    client.grant(grant(3600, LEASE)).await;
    // A client that waits for each response takes other paths than many at once.
    send_until(Instant::now() + time / 4, client.clone(), Random::new(0)).await;

    let mut watchers = JoinSet::new();
    for _ in 0..WATCHERS {
        watchers.spawn(watch(client.clone()));
    }
    let end = Instant::now() + time * 3 / 4;
    let mut senders = JoinSet::new();
    for connection in 0..CONNECTIONS {
        let client = connect(connection);
        for request in 0..REQUESTS {
            let random = Random::new((connection * REQUESTS + request) as u64);
            senders.spawn(send_until(end, client.clone(), random));
        }
    }
    senders.join_all().await;
    watchers.shutdown().await;

    client.compact(client.revision().await).await;
    client.hash_kv(0).await;
    client.snapshot().await;
}

async fn watch(client: Client) {
    let mut stream = client.watch().await;
    stream.create(watch_range("/registry/", "/registry0", 0)).await;
    while stream.try_next().await.is_ok() {}
}

async fn send_until(end: Instant, client: Client, mut random: Random) {
    while Instant::now() < end {
        send(&client, &mut random).await;
    }
}

async fn send(client: &Client, random: &mut Random) {
    let kind = random.weighted(&WEIGHTS);
    let number = random.below(KEYS);
    let (key, value) = (pod(number), || vec![b'v'; VALUE_BYTES]);
    match kind {
        Kind::Put => _ = client.put(put(key, value())).await,
        Kind::Get => _ = client.range(get(key)).await,
        Kind::Serializable => _ = client.range(get(key).with(|get| get.serializable = true)).await,
        Kind::Page => {
            let page = range(key, "/registry0").with(|range| range.limit = PAGE_KEYS);
            client.range(page).await;
        }
        Kind::Update => {
            let old = client.range(get(key.clone())).await;
            let version = old.kvs.first().map_or(0, |kv| kv.version);
            let unchanged = version_is(key.clone(), version);
            let update = txn(vec![unchanged], vec![op_put(key.clone(), value())], vec![op_get(key)]);
            client.txn(update).await;
        }
        Kind::PutMany => {
            let puts = (number..number + PUTS_PER_TXN).map(|number| op_put(pod(number), value()));
            client.txn(txn(vec![], puts.collect(), vec![])).await;
        }
        Kind::KeepAlive => _ = client.keep_alive(LEASE).await,
        Kind::Delete => _ = client.delete(delete(key)).await,
    }
}

fn pod(number: u64) -> String {
    format!("/registry/pods/{number:05}")
}
