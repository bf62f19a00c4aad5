//! Attacks in which 15 MB of puts a second meet a disk that pauses, or readers that keep an old state open.

use std::time::Duration;

use futures::StreamExt;
use taffrail_proto::etcdserverpb::{RangeRequest, SnapshotRequest};
use tokio::time::{Instant, sleep, sleep_until};

use crate::disk::OwnDisk;
use crate::random::Random;
use crate::{Client, Member, requests, wait};

pub(super) const DISK_PAUSE: Duration = Duration::from_secs(3);
pub(super) const MEMORY_MAX_MIB: i64 = 512;
/// Short, so that the engine is still writing tables when the next pause begins. A worker that sends work to its own
/// full queue gets stuck then: nearly always on a busy machine, seldom on an idle one.
const BETWEEN_PAUSES: Duration = Duration::from_secs(1);
const PAUSES: usize = 7;
const BYTES_PER_S: f64 = 15e6;
const KEYS: usize = 300;
const PUTS_AT_ONCE: usize = 8;

pub(super) async fn with_disk_pauses(member: &Member, disk: &OwnDisk) {
    let pauses = async {
        for _ in 0..PAUSES {
            sleep(BETWEEN_PAUSES).await;
            let _hanging = disk.hang(member);
            sleep(DISK_PAUSE).await;
        }
    };
    tokio::join!(overwrite(member, 22_500, 20_000), pauses);
}

pub(super) async fn with_open_views(member: &Member) {
    overwrite(member, 2_500, 100_000).await;
    let first_page = RangeRequest {
        limit: 1,
        ..requests::everything()
    };
    member.range(first_page).await;
    let mut client = Client::new(member.address()).maintenance();
    let mut backup = client.snapshot(SnapshotRequest {}).await.expect("a backup starts");
    let read_slowly = async {
        while let Some(part) = backup.get_mut().message().await.expect("the backup goes on") {
            sleep(Duration::from_secs_f64(part.blob.len() as f64 / 200e3)).await;
        }
    };
    tokio::select! {
        () = overwrite(member, 2_500, 100_000) => {}
        () = read_slowly => panic!("the backup ended before the puts"),
    }
}

/// Puts values that cannot be compressed. It repeats a put that timed out, and catches up after a delay.
async fn overwrite(member: &Member, puts: usize, value_bytes: usize) {
    let (client, started) = (&Client::new(member.address()), Instant::now());
    let put = |number: usize| async move {
        sleep_until(started + Duration::from_secs_f64((number * value_bytes) as f64 / BYTES_PER_S)).await;
        let value = Random::new(number as u64).bytes(value_bytes);
        let request = requests::put(format!("large/{}", number % KEYS), value);
        wait::until("a large put", async || client.kv().put(request.clone()).await.ok()).await;
    };
    futures::stream::iter(0..puts)
        .for_each_concurrent(PUTS_AT_ONCE, put)
        .await;
}
