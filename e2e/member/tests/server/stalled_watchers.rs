//! Thousands of watchers, of which a tenth belongs to clients that do not read.
//!
//! The other clients keep up, memory stays bounded, and a client that reads again receives everything.
//! `TAFFRAIL_WATCHERS` sets the number of watchers.

use taffrail_e2e::client::WatchStream;
use taffrail_e2e::requests::{self, watch};
use taffrail_e2e::{Client, Member, calls::revision, process};
use tonic::transport::Endpoint;

/// Events of the key that all stalled clients watch. They are more than all buffers between member and client hold.
const HOT_EVENTS: usize = 1_500;
const VALUE_BYTES: usize = 1_000;
const LIVE_PER_STREAM: usize = 50;
/// Stalled clients share connections, whose window of 5 MiB must hold all that they do not read.
const STALLED_PER_CONNECTION: usize = 50;
/// Memory that a stalled client may cost the member, including its share of the connection.
const KIB_PER_STALLED_MAX: f64 = 512.0;

/// Opens another connection, whose streams have small windows, so that clients that do not read stall early.
async fn connect(member: &Member) -> Client {
    let endpoint = Endpoint::from_shared(format!("http://{}", member.address())).unwrap();
    let channel = endpoint.initial_stream_window_size(65_535).connect().await;
    Client::over(member.address(), channel.unwrap())
}

async fn watch_keys(client: &Client, keys: impl Iterator<Item = String>) -> WatchStream {
    let mut stream = client.watch().await;
    for key in keys {
        stream.create(watch(key, 0)).await;
    }
    stream
}

async fn watch_hot(client: &Client) -> WatchStream {
    watch_keys(client, ["hot".to_owned()].into_iter()).await
}

async fn put(member: &Member, key: &str) -> i64 {
    let request = requests::put(key.to_owned(), vec![b'x'; VALUE_BYTES]);
    revision(&member.put(request).await.header)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn stalled_clients_cost_little_memory_and_lose_no_events() {
    let watchers: usize = std::env::var("TAFFRAIL_WATCHERS").map_or(1_000, |text| text.parse().unwrap());
    let (stalled_count, live_count) = (watchers / 10, watchers * 9 / 10);
    let member = Member::fresh().await;
    let mut stalled = Vec::new();
    for first in (0..stalled_count).step_by(STALLED_PER_CONNECTION) {
        let client = connect(&member).await;
        for _ in first..stalled_count.min(first + STALLED_PER_CONNECTION) {
            stalled.push(watch_hot(&client).await);
        }
    }
    let client = connect(&member).await;
    let mut live = Vec::new();
    for first in (0..live_count).step_by(LIVE_PER_STREAM) {
        let keys = first..live_count.min(first + LIVE_PER_STREAM);
        live.push(watch_keys(&client, keys.map(|key| format!("cold/{key}"))).await);
    }
    let mut follower = watch_hot(&connect(&member).await).await;
    let rss_mib = || process::rss_mib(member.pid().unwrap()).unwrap();
    let before = rss_mib();

    let mut revisions = Vec::new();
    for _ in 0..HOT_EVENTS {
        let revision = put(&member, "hot").await;
        // Each event must arrive before the next put.
        assert_eq!(follower.revisions(1).await, [revision]);
        revisions.push(revision);
    }
    for (index, stream) in live.iter_mut().enumerate() {
        let revision = put(&member, &format!("cold/{}", index * LIVE_PER_STREAM)).await;
        assert_eq!(stream.revisions(1).await, [revision]);
    }
    let grown = rss_mib() - before;
    println!("{stalled_count} stalled watchers of {watchers}: {grown:.1} MiB more memory");
    let allowed = 128.0 + stalled_count as f64 * KIB_PER_STALLED_MAX / 1024.0;
    assert!(grown < allowed, "{grown:.1} MiB more memory, allowed are {allowed:.1}");

    for stream in &mut stalled {
        assert_eq!(stream.revisions(HOT_EVENTS).await, revisions);
    }
    let last = put(&member, "hot").await;
    for stream in &mut stalled {
        assert_eq!(stream.revisions(1).await, [last], "it receives new events");
    }
}
