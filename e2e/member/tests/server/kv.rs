//! Put, range and delete.

use std::io::Read;

use flate2::Compression;
use flate2::read::GzEncoder;
use prost::Message;
use taffrail_e2e::requests::{FROM_KEY, With, delete, delete_range, everything, get, put, range};
use taffrail_e2e::{Member, calls::revision, wait};
use taffrail_proto::etcdserverpb::RangeResponse;
use taffrail_proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

fn keys(response: &RangeResponse) -> Vec<String> {
    let keys = response.kvs.iter().map(|kv| String::from_utf8_lossy(&kv.key));
    keys.map(String::from).collect()
}

async fn with_keys(keys: &[&str]) -> Member {
    let member = Member::fresh().await;
    for key in keys {
        member.put(put(key.to_string(), format!("value of {key}"))).await;
    }
    member
}

#[tokio::test]
async fn a_new_store_is_at_revision_one() {
    let member = Member::fresh().await;
    let empty = member.range(everything()).await;
    assert_eq!((revision(&empty.header), empty.count), (1, 0));
    assert_eq!(revision(&member.put(put("k", "v")).await.header), 2);
}

#[tokio::test]
async fn versions_of_a_key_start_again_after_a_delete() {
    let member = Member::fresh().await;
    member.put(put("k", "1")).await;
    member.put(put("k", "1")).await;
    let kv = member.range(get("k")).await.kvs.remove(0);
    assert_eq!((kv.create_revision, kv.mod_revision, kv.version), (2, 3, 2));
    member.delete(delete("k")).await;
    member.put(put("k", "2")).await;
    let kv = member.range(get("k")).await.kvs.remove(0);
    assert_eq!((kv.create_revision, kv.mod_revision, kv.version), (5, 5, 1));
}

#[tokio::test]
async fn response_headers_identify_member_and_cluster() {
    let member = Member::fresh().await;
    let header = member.put(put("k", "v")).await.header.unwrap();
    assert!(header.cluster_id != 0 && header.member_id != 0 && header.raft_term > 0);
    assert_eq!(member.range(get("k")).await.header.unwrap(), header);
}

#[tokio::test]
async fn a_range_is_one_key_an_interval_or_all_keys_from_one_on() {
    let member = with_keys(&["a", "b", "c", "d"]).await;
    assert_eq!(keys(&member.range(get("b")).await), ["b"]);
    assert_eq!(keys(&member.range(range("b", "d")).await), ["b", "c"]);
    assert_eq!(keys(&member.range(range("c", FROM_KEY)).await), ["c", "d"]);
    assert_eq!(keys(&member.range(everything()).await), ["a", "b", "c", "d"]);
    assert_eq!(member.range(range("d", "b")).await.count, 0);
}

#[tokio::test]
async fn limits_and_filters_affect_more_but_not_the_count() {
    let member = with_keys(&["a", "b", "c", "d"]).await;
    let page = member.range(everything().with(|range| range.limit = 3)).await;
    assert_eq!((keys(&page).len(), page.count, page.more), (3, 4, true));
    let filtered = everything().with(|range| range.min_mod_revision = 5);
    let filtered = member.range(filtered.with(|range| range.limit = 1)).await;
    assert_eq!(keys(&filtered), ["d"]);
    assert_eq!((filtered.count, filtered.more), (4, false));
    let filtered = member
        .range(everything().with(|range| range.max_create_revision = 3))
        .await;
    assert_eq!((keys(&filtered).len(), filtered.count), (2, 4));
}

#[tokio::test]
async fn count_only_omits_keys_and_keys_only_omits_values() {
    let member = with_keys(&["a", "b"]).await;
    let count_only = everything().with(|range| range.count_only = true);
    let counted = member.range(count_only.with(|range| range.limit = 1)).await;
    assert_eq!((counted.kvs.len(), counted.count, counted.more), (0, 2, false));
    let found = member.range(everything().with(|range| range.keys_only = true)).await;
    assert_eq!(keys(&found), ["a", "b"]);
    for kv in found.kvs {
        assert!(kv.value.is_empty() && kv.mod_revision > 0 && kv.version == 1);
    }
}

#[tokio::test]
async fn keys_only_keeps_the_lease() {
    if !taffrail_e2e::program::is_taffrail() {
        return;
    }
    let member = Member::fresh().await;
    member.grant(taffrail_e2e::requests::grant(600, 7)).await;
    member.put(put("lock", "holder").with(|put| put.lease = 7)).await;
    let found = member.range(everything().with(|range| range.keys_only = true)).await;
    assert_eq!(found.kvs[0].lease, 7);
}

#[tokio::test]
async fn ranges_are_sorted_before_they_are_limited() {
    let member = with_keys(&["c", "a", "b"]).await;
    for (order, target, expected) in [
        (SortOrder::Descend, SortTarget::Key, ["c", "b"]),
        (SortOrder::Ascend, SortTarget::Create, ["c", "a"]),
        (SortOrder::Descend, SortTarget::Mod, ["b", "a"]),
        (SortOrder::Descend, SortTarget::Value, ["c", "b"]),
        (SortOrder::None, SortTarget::Create, ["c", "a"]),
    ] {
        let sorted = everything().with(|range| {
            range.sort_order = order.into();
            range.sort_target = target.into();
            range.limit = 2;
        });
        let page = member.range(sorted).await;
        assert_eq!(keys(&page), expected, "{order:?} {target:?}");
        assert!(page.more);
    }
}

#[tokio::test]
async fn old_revisions_are_read_under_the_newest_header() {
    let member = with_keys(&["k", "k", "other"]).await;
    member.delete(delete("k")).await;
    let past = member.range(everything().with(|range| range.revision = 2)).await;
    assert_eq!((revision(&past.header), past.kvs[0].version, past.count), (5, 1, 1));
    let past = member.range(get("k").with(|range| range.revision = 3)).await;
    assert_eq!(past.kvs[0].version, 2);
    let deleted = member.range(get("k").with(|range| range.revision = 5)).await;
    assert_eq!(deleted.count, 0);
}

#[tokio::test]
async fn serializable_ranges_are_answered() {
    let member = with_keys(&["k"]).await;
    let found = member.range(get("k").with(|range| range.serializable = true)).await;
    assert_eq!(found.count, 1);
}

#[tokio::test]
async fn a_delete_creates_a_revision_only_if_it_deletes_something() {
    let member = with_keys(&["a", "b", "c"]).await;
    let none = member.delete(delete("absent")).await;
    assert_eq!((none.deleted, revision(&none.header)), (0, 4));
    let two = delete_range("a", "c").with(|delete| delete.prev_kv = true);
    let two = member.delete(two).await;
    assert_eq!((two.deleted, revision(&two.header)), (2, 5));
    let previous: Vec<_> = two.prev_kvs.iter().map(|kv| (&kv.key[..], kv.mod_revision)).collect();
    assert_eq!(previous, [(&b"a"[..], 2), (&b"b"[..], 3)]);
}

#[tokio::test]
async fn a_put_can_return_the_previous_version_and_keep_the_value() {
    let member = with_keys(&["k"]).await;
    let first = member.put(put("new", "v").with(|put| put.prev_kv = true)).await;
    assert_eq!(first.prev_kv, None);
    let second = member.put(put("k", "2").with(|put| put.prev_kv = true)).await;
    assert_eq!(second.prev_kv.unwrap().value, "value of k");
    member.put(put("k", "").with(|put| put.ignore_value = true)).await;
    let kv = member.range(get("k")).await.kvs.remove(0);
    assert_eq!((&kv.value[..], kv.version), (&b"2"[..], 3));
}

#[tokio::test]
async fn keys_and_values_may_contain_any_bytes() {
    let member = Member::fresh().await;
    let key: Vec<u8> = (0..=255).collect();
    member.put(put(key.clone(), vec![0; 1 << 20])).await;
    member.put(put(vec![0xff, 0xff], "")).await;
    let found = member.range(get(key.clone())).await.kvs.remove(0);
    assert_eq!((found.key.to_vec(), found.value.len()), (key, 1 << 20));
    assert_eq!(member.range(range(vec![0xff], FROM_KEY)).await.count, 1);
}

/// Written as HTTP/2 frames (RFC 9113), because the clients of the tests do not compress.
#[tokio::test]
async fn a_request_compressed_with_gzip_is_answered() {
    fn frame(kind: u8, flags: u8, stream: u8, payload: &[u8]) -> Vec<u8> {
        let length = (payload.len() as u32).to_be_bytes();
        [&length[1..], &[kind, flags, 0, 0, 0, stream], payload].concat()
    }
    let text = |text: &str| [&[text.len() as u8], text.as_bytes()].concat();
    let member = Member::fresh().await;
    let mut message = Vec::new();
    let request = put("k", "v".repeat(100_000)).encode_to_vec();
    let mut gzip = GzEncoder::new(request.as_slice(), Compression::default());
    gzip.read_to_end(&mut message).unwrap();
    let length = (message.len() as u32).to_be_bytes();
    // POST, http, :authority, :path
    let mut headers = [
        &[0x83, 0x86, 0x01],
        text("m").as_slice(),
        &[0x04],
        &text("/etcdserverpb.KV/Put"),
    ]
    .concat();
    for (name, value) in [
        ("content-type", "application/grpc"),
        ("te", "trailers"),
        ("grpc-encoding", "gzip"),
    ] {
        headers.extend([&[0], text(name).as_slice(), &text(value)].concat());
    }
    let call = [
        b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec(),
        frame(4, 0, 0, &[]),
        frame(1, 4, 1, &headers),
        frame(0, 1, 1, &[&[1], length.as_slice(), &message].concat()),
    ];
    let mut connection = TcpStream::connect(member.address()).await.unwrap();
    connection.write_all(&call.concat()).await.unwrap();
    wait::until("the key to be written", async || {
        member.range(get("k")).await.count == 1
    })
    .await;
}

#[tokio::test]
async fn a_request_with_large_metadata_is_answered() {
    let member = Member::fresh().await;
    let mut request = tonic::Request::new(put("k", "v"));
    let metadata = request.metadata_mut();
    metadata.insert("baggage", "a".repeat(60_000).parse().unwrap());
    member.kv().put(request).await.unwrap();
    assert_eq!(member.metric("taffrail_long_polls_total").await, 0, "{}", member.log());
}
