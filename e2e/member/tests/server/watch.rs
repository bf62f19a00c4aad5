//! Events of watchers.

use std::collections::BTreeMap;

use taffrail_e2e::requests::{With, delete, everything, op_delete, op_put, put, txn, watch, watch_range};
use taffrail_e2e::{Member, calls::revision};
use taffrail_proto::etcdserverpb::watch_create_request::FilterType;
use taffrail_proto::mvccpb::event::EventType;

#[tokio::test]
async fn events_arrive_in_order() {
    let member = Member::fresh().await;
    let mut stream = member.watch().await;
    stream.create(watch_range("a", "c", 0)).await;
    member.put(put("a", "1")).await;
    member.put(put("z", "not watched")).await;
    member.put(put("b", "2")).await;
    member.delete(delete("a")).await;
    let events = stream.events(3).await;
    let expected = [
        (EventType::Put, "a", 2),
        (EventType::Put, "b", 4),
        (EventType::Delete, "a", 5),
    ];
    for (event, (kind, key, revision)) in events.iter().zip(expected) {
        let kv = event.kv.as_ref().unwrap();
        assert_eq!(
            (event.r#type(), &kv.key[..], kv.mod_revision),
            (kind, key.as_bytes(), revision)
        );
    }
    assert_eq!(events.len(), 3);
}

#[tokio::test]
#[ignore = "slow"]
async fn a_watcher_of_an_old_revision_receives_old_and_new_events() {
    let member = Member::fresh().await;
    for number in 0..3_000 {
        member.put(put(format!("k{}", number % 7), "v")).await;
    }
    let mut stream = member.watch().await;
    stream.create(watch_range("k", "l", 500)).await;
    member.put(put("k0", "last")).await;
    let revisions = stream.revisions(3_002 - 500 + 1).await;
    assert_eq!(revisions, (500..=3_002).collect::<Vec<_>>());
}

#[tokio::test]
async fn previous_versions_are_sent_on_request() {
    let member = Member::fresh().await;
    let request = |start| watch("k", start).with(|watch| watch.prev_kv = true);
    let mut stream = member.watch().await;
    stream.create(request(0)).await;
    member.put(put("k", "1")).await;
    member.put(put("k", "2")).await;
    member.delete(delete("k")).await;
    let events = stream.events(3).await;
    let previous = events
        .iter()
        .map(|event| event.prev_kv.as_ref().map(|kv| &kv.value[..]));
    assert_eq!(previous.collect::<Vec<_>>(), [None, Some(&b"1"[..]), Some(b"2")]);
    let deleted = events[2].kv.as_ref().unwrap();
    assert_eq!(
        (deleted.value.len(), deleted.create_revision, deleted.version),
        (0, 0, 0)
    );

    let mut late = member.watch().await;
    late.create(request(2)).await;
    assert_eq!(late.events(3).await, events);
}

#[tokio::test]
async fn filters_drop_puts_or_deletes() {
    let member = Member::fresh().await;
    for (filter, expected) in [
        (FilterType::Noput, EventType::Delete),
        (FilterType::Nodelete, EventType::Put),
    ] {
        let mut stream = member.watch().await;
        let request = watch("k", 0).with(|watch| watch.filters = vec![filter.into()]);
        stream.create(request).await;
        for _ in 0..2 {
            member.put(put("k", "v")).await;
            member.delete(delete("k")).await;
        }
        let events = stream.events(2).await;
        assert!(events.iter().all(|event| event.r#type() == expected), "{filter:?}");
    }
}

#[tokio::test]
async fn all_events_of_a_revision_are_in_one_response() {
    let member = Member::fresh().await;
    let mut stream = member.watch().await;
    stream.create(watch_range("k", "l", 0)).await;
    let puts = (0..100).map(|number| op_put(format!("k{number:02}"), vec![1; 1000]));
    member.txn(txn(vec![], puts.collect(), vec![])).await;
    let response = stream.next().await;
    let found = (response.events.len(), revision(&response.header), response.fragment);
    assert_eq!(found, (100, 2, false));
    let ops = vec![op_delete("k", "l"), op_put("l", "v")];
    member.txn(txn(vec![], ops, vec![])).await;
    assert_eq!(stream.next().await.events.len(), 100);
}

#[tokio::test]
async fn large_revisions_are_split_only_on_request() {
    let member = Member::builder().arg("--max-request-bytes=8388608").start().await;
    let puts: Vec<_> = (0..6)
        .map(|number| op_put(format!("k{number}"), vec![1; 1 << 20]))
        .collect();
    member.txn(txn(vec![], puts.clone(), vec![])).await;
    member.txn(txn(vec![], puts, vec![])).await;
    // With its previous versions, the second revision has 12 MiB, more than the limit for requests.
    let request = watch_range("k", "l", 3).with(|watch| watch.prev_kv = true);
    let mut whole = member.watch().await;
    whole.create(request.clone()).await;
    assert_eq!(whole.next().await.events.len(), 6);

    let mut split = member.watch().await;
    split.create(request.with(|watch| watch.fragment = true)).await;
    let mut events = 0;
    while events < 6 {
        let response = split.next().await;
        events += response.events.len();
        assert!(response.events.len() < 6);
        assert_eq!(response.fragment, events < 6, "all fragments but the last are marked");
    }
}

#[tokio::test]
async fn a_watcher_of_a_future_revision_receives_nothing_before_it() {
    let member = Member::fresh().await;
    let mut stream = member.watch().await;
    stream.create(watch("k", 4)).await;
    for value in ["2", "3", "4"] {
        member.put(put("k", value)).await;
    }
    assert_eq!(stream.revisions(1).await[0], 4);
}

#[tokio::test]
async fn events_contain_the_same_versions_as_ranges() {
    let member = Member::fresh().await;
    let mut stream = member.watch().await;
    stream.create(watch_range("\0", "\0", 0)).await;
    for number in 0..100 {
        member.put(put(format!("k{}", number % 10), format!("{number}"))).await;
    }
    let changes = stream.changes(100).await.into_iter();
    let newest: BTreeMap<_, _> = changes.map(|kv| (kv.key.clone(), kv)).collect();
    assert_eq!(
        member.range(everything()).await.kvs,
        newest.into_values().collect::<Vec<_>>()
    );
}
