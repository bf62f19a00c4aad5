//! Acknowledged writes survive SIGKILL at any time.
//!
//! `TAFFRAIL_KILL_ROUNDS` sets how often the member is killed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use taffrail_e2e::requests::{With, get, grant, put};
use taffrail_e2e::{Client, Member, calls::revision};

use crate::data::Data;

const WRITERS: usize = 8;
const ROUNDS_DEFAULT: u64 = 8;

#[derive(Default)]
struct Acknowledged {
    /// The last number and its revision, by key.
    last: BTreeMap<String, (u64, i64)>,
    revisions: BTreeSet<i64>,
    reused: Vec<i64>,
}

/// Counts upwards in one key until the member is gone. Returns the last number that was sent.
async fn write_until_killed(client: Client, key: String, mut number: u64, acknowledged: &Mutex<Acknowledged>) -> u64 {
    loop {
        number += 1;
        let Ok(response) = client.kv().put(put(key.clone(), number.to_string())).await else {
            return number;
        };
        let revision = revision(&response.get_ref().header);
        let mut acknowledged = acknowledged.lock().unwrap();
        acknowledged.last.insert(key.clone(), (number, revision));
        if !acknowledged.revisions.insert(revision) {
            acknowledged.reused.push(revision);
        }
    }
}

async fn assert_kept(member: &Member, acknowledged: &Acknowledged) {
    let reused = &acknowledged.reused;
    assert!(reused.is_empty(), "revisions were assigned twice: {reused:?}");
    let newest = member.revision().await;
    let last = acknowledged.revisions.last().copied().unwrap_or(0);
    assert!(last <= newest, "the revision went back from {last} to {newest}");
    for (key, &(number, revision)) in &acknowledged.last {
        let found = member.text(key).await.expect("an acknowledged key exists");
        assert!(
            found.parse::<u64>().unwrap() >= number,
            "{key}: {number} was acknowledged, but it is {found}"
        );
        let past = get(key.clone()).with(|range| range.revision = revision);
        let past = member.range(past).await;
        assert_eq!(past.kvs[0].value, number.to_string(), "{key} at revision {revision}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_acknowledged_write_is_lost_and_no_revision_is_assigned_twice() {
    let rounds = std::env::var("TAFFRAIL_KILL_ROUNDS")
        .ok()
        .and_then(|rounds| rounds.parse().ok());
    let rounds = rounds.unwrap_or(ROUNDS_DEFAULT);
    let mut member = Member::fresh().await;
    let acknowledged = Arc::new(Mutex::new(Acknowledged::default()));
    let mut numbers = [0; WRITERS];
    for round in 0..rounds {
        let mut writers = Vec::new();
        for (writer, number) in numbers.iter().enumerate() {
            let (client, acknowledged, number) = ((*member).clone(), acknowledged.clone(), *number);
            writers.push(tokio::spawn(async move {
                write_until_killed(client, format!("writer-{writer}"), number, &acknowledged).await
            }));
        }
        // This is not a wait for a condition: the time of the kill varies.
        tokio::time::sleep(Duration::from_millis(150 + 97 * (round % 7))).await;
        member.kill();
        for (number, writer) in numbers.iter_mut().zip(writers) {
            *number = writer.await.unwrap();
        }
        member.start().await;
        let so_far = std::mem::take(&mut *acknowledged.lock().unwrap());
        assert_kept(&member, &so_far).await;
        *acknowledged.lock().unwrap() = so_far;
    }
    let written = acknowledged.lock().unwrap().revisions.len() as u64;
    assert!(written > rounds, "only {written} writes");
    let before = Data::of(&member, 0).await;
    member.restart().await;
    assert_eq!(Data::of(&member, 0).await, before);
}

#[tokio::test(flavor = "multi_thread")]
async fn leases_and_their_keys_survive() {
    let mut member = Member::fresh().await;
    for round in 1..=3 {
        member.grant(grant(600, round)).await;
        let request = put(format!("k{round}"), "v").with(|put| put.lease = round);
        member.put(request).await;
        member.kill();
        member.start().await;
        assert_eq!(member.lease_ids().await, (1..=round).collect::<Vec<_>>());
        assert_eq!(member.time_to_live(round).await.keys, [format!("k{round}")]);
    }
}
