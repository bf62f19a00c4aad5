//! What compaction deletes, and what it keeps.

use taffrail_e2e::requests::{With, compact, delete, everything, get, put, watch};
use taffrail_e2e::{Member, assert_refusals, wait};

const COMPACTED: &str = "mvcc: required revision has been compacted";

async fn with_five_versions() -> Member {
    let member = Member::fresh().await;
    for value in ["1", "2", "3", "4", "5"] {
        member.put(put("k", value)).await;
    }
    member
}

#[tokio::test]
async fn the_compacted_revision_itself_stays_readable() {
    let member = with_five_versions().await;
    member.compact(4).await;
    let at = |revision| get("k").with(|range| range.revision = revision);
    assert_eq!(member.range(at(4)).await.kvs[0].value, "3");
    assert_refusals! { member.kv().range(at(3)) => OutOfRange, COMPACTED; }
}

#[tokio::test]
async fn the_newest_version_of_each_key_is_kept() {
    let member = with_five_versions().await;
    member.put(put("rarely written", "v")).await;
    member.put(put("deleted", "v")).await;
    member.delete(delete("deleted")).await;
    let before = member.range(everything()).await;
    member.compact(member.revision().await).await;
    assert_eq!(member.range(everything()).await.kvs, before.kvs);
    assert_eq!(member.revision().await, 9);
}

#[tokio::test]
async fn compaction_creates_no_revision_and_cannot_be_repeated() {
    let member = with_five_versions().await;
    member.compact(4).await;
    assert_eq!(member.revision().await, 6);
    assert_refusals! { member.kv().compact(compact(4)) => OutOfRange, COMPACTED; }
}

#[tokio::test]
async fn events_can_be_watched_from_the_compacted_revision_on() {
    let member = with_five_versions().await;
    member.compact(4).await;
    let mut stream = member.watch().await;
    stream.create(watch("k", 4)).await;
    assert_eq!(stream.revisions(3).await, [4, 5, 6]);
}

/// etcd reads the previous version when it sends the event.
#[tokio::test]
async fn events_come_without_previous_versions_that_are_compacted() {
    let mut member = with_five_versions().await;
    member.compact(4).await;
    for restarted in [false, true] {
        if restarted {
            member.terminate().await;
            member.start().await;
        }
        let mut stream = member.watch().await;
        stream.create(watch("k", 4).with(|watch| watch.prev_kv = true)).await;
        let events = stream.events(3).await.into_iter();
        let previous: Vec<_> = events.map(|event| event.prev_kv.map(|kv| kv.mod_revision)).collect();
        assert_eq!(previous, [None, Some(4), Some(5)], "restarted: {restarted}");
    }
}

/// Other tests and tools wait for this line.
#[tokio::test]
async fn the_end_of_a_compaction_is_logged_even_if_it_deleted_nothing() {
    let member = Member::fresh().await;
    member.put(put("k", "v")).await;
    member.compact(2).await;
    let line = "finished scheduled compaction";
    wait::until(line, async || member.log().contains(line)).await;
}
