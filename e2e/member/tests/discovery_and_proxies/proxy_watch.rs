//! The gRPC proxy merges equal watchers.

use taffrail_e2e::Member;
use taffrail_e2e::calls::revision;
use taffrail_e2e::requests::{With, delete, put, watch, watch_range};
use taffrail_proto::etcdserverpb::watch_request::RequestUnion;
use taffrail_proto::etcdserverpb::{WatchCancelRequest, WatchProgressRequest};

use crate::running_proxy::{proxy_of, until_watchers};

const WATCHERS: usize = 100;

#[tokio::test]
async fn a_hundred_equal_watchers_are_one_at_the_member() {
    let member = Member::fresh().await;
    let proxy = proxy_of(&member).await;
    let mut streams = Vec::new();
    for _ in 0..WATCHERS {
        let mut stream = proxy.watch().await;
        stream.create(watch_range("a", "b", 0)).await;
        streams.push(stream);
    }
    until_watchers(&member, 1).await;
    proxy.put(put("a1", "v")).await;
    proxy.put(put("a2", "v")).await;
    for stream in &mut streams {
        let changes = stream.changes(2).await;
        assert_eq!([&changes[0].key, &changes[1].key], ["a1", "a2"]);
    }
    drop(streams);
    until_watchers(&member, 0).await;
}

#[tokio::test]
async fn a_watcher_from_an_old_revision_is_merged_once_it_has_caught_up() {
    let member = Member::fresh().await;
    let proxy = proxy_of(&member).await;
    let mut live = proxy.watch().await;
    live.create(watch("k", 0)).await;
    let first = revision(&proxy.put(put("k", "0")).await.header);
    for step in 1..10 {
        proxy.put(put("k", step.to_string())).await;
    }
    assert_eq!(live.events(10).await.len(), 10);
    let mut late = proxy.watch().await;
    late.create(watch("k", first + 3)).await;
    assert_eq!(late.revisions(7).await[0], first + 3);
    until_watchers(&member, 1).await;
    proxy.put(put("k", "last")).await;
    assert_eq!(late.changes(1).await[0].value, "last");
    assert_eq!(live.changes(1).await[0].value, "last");
}

#[tokio::test]
async fn merged_watchers_keep_their_own_options() {
    let member = Member::fresh().await;
    let proxy = proxy_of(&member).await;
    proxy.put(put("k", "old")).await;
    let mut plain = proxy.watch().await;
    plain.create(watch("k", 0)).await;
    let mut puts_only = proxy.watch().await;
    let request = watch("k", 0).with(|watch| {
        watch.prev_kv = true;
        watch.filters = vec![1];
    });
    puts_only.create(request).await;
    until_watchers(&member, 1).await;
    proxy.delete(delete("k")).await;
    proxy.put(put("k", "new")).await;
    let all = plain.events(2).await;
    assert!(all[0].prev_kv.is_none() && all[0].r#type == 1);
    assert_eq!(puts_only.changes(1).await[0].value, "new");
}

#[tokio::test]
async fn watchers_of_compacted_revisions_are_cancelled() {
    let member = Member::fresh().await;
    let proxy = proxy_of(&member).await;
    for step in 0..5 {
        member.put(put("k", step.to_string())).await;
    }
    let newest = member.revision().await;
    member.compact(newest).await;
    let mut stream = proxy.watch().await;
    stream.create(watch("k", 1)).await;
    let cancelled = stream.next().await;
    assert_eq!((cancelled.canceled, cancelled.compact_revision), (true, newest));
    until_watchers(&member, 0).await;
}

#[tokio::test]
async fn cancelling_a_watcher_does_not_affect_equal_ones() {
    let member = Member::fresh().await;
    let proxy = proxy_of(&member).await;
    let mut stream = proxy.watch().await;
    let first = stream.create(watch("k", 0)).await.watch_id;
    let second = stream.create(watch("k", 0)).await.watch_id;
    assert_ne!(first, second);
    until_watchers(&member, 1).await;
    stream.send(RequestUnion::CancelRequest(WatchCancelRequest { watch_id: first }));
    let cancelled = stream.next().await;
    assert!(cancelled.canceled && cancelled.watch_id == first);
    proxy.put(put("k", "v")).await;
    let response = stream.next().await;
    assert_eq!((response.watch_id, response.events.len()), (second, 1));
}

#[tokio::test]
async fn progress_is_reported_on_request() {
    let member = Member::fresh().await;
    let proxy = proxy_of(&member).await;
    let mut stream = proxy.watch().await;
    stream.create(watch("k", 0)).await;
    stream.create(watch("l", 0)).await;
    member.put(put("other", "v")).await;
    let newest = member.revision().await;
    stream.send(RequestUnion::ProgressRequest(WatchProgressRequest {}));
    let progress = stream.next().await;
    assert!(progress.events.is_empty() && progress.watch_id == -1);
    assert_eq!(revision(&progress.header), newest);
}
