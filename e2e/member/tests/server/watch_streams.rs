//! Streams with several watchers: ids, cancellation and progress.

use taffrail_e2e::requests::{With, in_frames, put, watch, watch_range};
use taffrail_e2e::{Member, calls::revision};
use taffrail_proto::etcdserverpb::watch_client::WatchClient;
use taffrail_proto::etcdserverpb::watch_request::RequestUnion;
use taffrail_proto::etcdserverpb::{WatchCancelRequest, WatchCreateRequest, WatchProgressRequest, WatchRequest};

fn with_id(key: &'static str, id: i64) -> WatchCreateRequest {
    watch(key, 0).with(|watch| watch.watch_id = id)
}

fn cancel(watch_id: i64) -> RequestUnion {
    RequestUnion::CancelRequest(WatchCancelRequest { watch_id })
}

#[tokio::test]
async fn the_client_or_the_member_chooses_ids() {
    let member = Member::fresh().await;
    let mut stream = member.watch().await;
    assert_eq!(stream.create(watch("a", 0)).await.watch_id, 0);
    assert_eq!(stream.create(watch("a", 0)).await.watch_id, 1);
    assert_eq!(stream.create(with_id("a", 7)).await.watch_id, 7);
    member.put(put("a", "v")).await;
    let mut ids = Vec::new();
    for _ in 0..3 {
        ids.push(stream.next().await.watch_id);
    }
    ids.sort_unstable();
    assert_eq!(ids, [0, 1, 7]);
}

#[tokio::test]
async fn an_id_in_use_is_refused_and_the_stream_continues() {
    let member = Member::fresh().await;
    let mut stream = member.watch().await;
    stream.create(with_id("a", 7)).await;
    let refused = stream.create(with_id("b", 7)).await;
    assert!(refused.canceled);
    let expected = (-1, "mvcc: duplicate watch ID provided on the WatchStream");
    assert_eq!((refused.watch_id, refused.cancel_reason.as_str()), expected);
    member.put(put("a", "v")).await;
    assert_eq!(stream.next().await.watch_id, 7);
}

#[tokio::test]
async fn an_empty_range_is_refused() {
    let member = Member::fresh().await;
    let refused = member.watch().await.create(watch_range("b", "a", 0)).await;
    assert_eq!((refused.canceled, refused.watch_id), (true, -1));
    assert_eq!(refused.cancel_reason, "mvcc: watcher range is empty");
}

#[tokio::test]
async fn a_negative_start_is_refused_as_compacted() {
    let member = Member::fresh().await;
    let refused = member.watch().await.create(watch("k", -1)).await;
    assert_eq!(
        (refused.canceled, refused.watch_id, refused.compact_revision),
        (true, -1, 0)
    );
    assert_eq!(
        refused.cancel_reason,
        "etcdserver: mvcc: required revision has been compacted"
    );
}

#[tokio::test]
async fn a_watcher_of_a_compacted_revision_is_created_and_then_cancelled() {
    let member = Member::fresh().await;
    for value in ["2", "3", "4", "5"] {
        member.put(put("k", value)).await;
    }
    member.compact(4).await;
    let mut stream = member.watch().await;
    let created = stream.create(watch("k", 2)).await;
    assert_eq!((created.canceled, revision(&created.header)), (false, 5));
    let cancelled = stream.next().await;
    assert_eq!((cancelled.canceled, cancelled.compact_revision), (true, 4));
    assert_eq!(cancelled.watch_id, created.watch_id);
}

#[tokio::test]
async fn cancelling_is_confirmed_unless_the_id_is_unknown() {
    let member = Member::fresh().await;
    let mut stream = member.watch().await;
    let id = stream.create(watch("k", 0)).await.watch_id;
    stream.send(cancel(99));
    stream.send(cancel(id));
    let cancelled = stream.next().await;
    assert_eq!((cancelled.watch_id, cancelled.canceled), (id, true));
    assert_eq!(cancelled.cancel_reason, "");
    member.put(put("k", "v")).await;
    assert!(stream.create(watch("k", 0)).await.events.is_empty());
}

#[tokio::test]
async fn requested_progress_never_overtakes_events() {
    let member = Member::fresh().await;
    let mut stream = member.watch().await;
    stream.create(watch_range("k", "l", 0)).await;
    let request_progress = || RequestUnion::ProgressRequest(WatchProgressRequest {});
    let mut last_event = 1;
    for round in 0..50 {
        let put_at = revision(&member.put(put(format!("k{round}"), "v")).await.header);
        stream.send(request_progress());
        let mut progress = None;
        while progress.is_none() || last_event < put_at {
            let response = stream.next().await;
            if let Some(event) = response.events.last() {
                last_event = event.kv.as_ref().unwrap().mod_revision;
                // A watcher that has just received an event may count as lagging, and then progress is not sent.
                if progress.is_none() {
                    stream.send(request_progress());
                }
            } else if progress.is_none() {
                let reached = revision(&response.header);
                assert!(
                    last_event >= put_at.min(reached),
                    "progress {reached} came before event {put_at}"
                );
                progress = Some(reached);
            }
        }
    }
}

#[tokio::test]
async fn progress_is_sent_regularly_while_nothing_happens() {
    let interval = "--watch-progress-notify-interval=200ms";
    let member = Member::builder().arg(interval).start().await;
    let mut stream = member.watch().await;
    let request = watch("k", 0).with(|watch| watch.progress_notify = true);
    let id = stream.create(request).await.watch_id;
    member.put(put("other", "v")).await;
    let progress = stream.next().await;
    assert_eq!((progress.watch_id, progress.events.len()), (id, 0));
    assert_eq!(revision(&stream.next().await.header), 2);
}

#[tokio::test]
async fn thousands_of_watchers_can_be_created_at_once() {
    const WATCHERS: i64 = 10_000;
    let member = Member::fresh().await;
    let request = |_| WatchRequest {
        request_union: Some(RequestUnion::CreateRequest(watch("k", 0))),
    };
    let requests = in_frames((0..WATCHERS).map(request));
    let responses = WatchClient::new(member.channel()).watch(requests).await;
    let mut responses = responses.expect("the stream opens").into_inner();
    for id in 0..WATCHERS {
        let response = responses.message().await.expect("the connection stays open");
        let response = response.expect("the stream continues");
        assert_eq!(
            (response.watch_id, response.created, response.canceled),
            (id, true, false)
        );
    }
}
