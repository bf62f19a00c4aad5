//! Invalid requests, flags and data directories.

use std::path::Path;

use taffrail_e2e::calls::assert_refused;
use taffrail_e2e::requests::{With, everything, get, grant, put};
use taffrail_e2e::{Exit, Member, MemberBuilder, program};
use tonic::Code;

use crate::stopped_members::{copy, files, flip_bit};

/// Asserts that the member ended with an error, without a panic, and that its log contains these words.
fn assert_explained(exit: &Exit, words: &[&str]) {
    assert!(
        exit.code.is_some_and(|code| code != 0),
        "it should have failed: {exit:?}"
    );
    assert!(!exit.log.contains("panicked at"), "{}", exit.log);
    let log = exit.log.to_lowercase();
    let explained = words.iter().all(|word| log.contains(&word.to_lowercase()));
    assert!(explained, "the log should contain {words:?}: {log}");
}

async fn assert_start_refused(builder: MemberBuilder, words: &[&str]) {
    assert_explained(&builder.start_refused().await, words);
}

#[tokio::test]
async fn extreme_numbers_are_handled() {
    let member = Member::fresh().await;
    member.put(put("k", "v")).await;
    let revision = |revision| get("k").with(|range| range.revision = revision);
    assert_eq!(member.range(revision(-5)).await.count, 1);
    assert_eq!(member.range(get("k").with(|range| range.limit = -1)).await.count, 1);
    let all = everything().with(|range| {
        range.min_mod_revision = i64::MIN;
        range.max_mod_revision = i64::MAX;
    });
    assert_eq!(member.range(all).await.kvs.len(), 1);
    assert!(member.kv().range(revision(i64::MAX)).await.is_err());
    assert!(member.grant(grant(-1, 5)).await.ttl > 0, "each lease has a minimum TTL");
    assert_eq!(member.range(get("k")).await.count, 1);
}

#[tokio::test]
async fn invalid_messages_are_refused() {
    let member = Member::fresh().await;
    let mut grpc = tonic::client::Grpc::new(member.channel());
    grpc.ready().await.unwrap();
    let path = "/etcdserverpb.KV/Put".parse().unwrap();
    let request = tonic::Request::new(vec![0xff; 64]);
    let response: Result<tonic::Response<()>, _> = grpc.unary(request, path, raw::RawCodec).await;
    assert_eq!(response.unwrap_err().code(), Code::Internal);
    member.put(put("k", "v")).await;
}

mod raw {
    use tonic::Status;
    use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};

    /// Sends bytes instead of a message, and ignores the response.
    #[derive(Default)]
    pub struct RawCodec;

    impl Codec for RawCodec {
        type Encode = Vec<u8>;
        type Decode = ();
        type Encoder = Self;
        type Decoder = Self;
        fn encoder(&mut self) -> Self {
            Self
        }
        fn decoder(&mut self) -> Self {
            Self
        }
    }
    impl Encoder for RawCodec {
        type Item = Vec<u8>;
        type Error = Status;
        fn encode(&mut self, item: Vec<u8>, into: &mut EncodeBuf<'_>) -> Result<(), Status> {
            bytes::BufMut::put_slice(into, &item);
            Ok(())
        }
    }
    impl Decoder for RawCodec {
        type Item = ();
        type Error = Status;
        fn decode(&mut self, from: &mut DecodeBuf<'_>) -> Result<Option<()>, Status> {
            bytes::Buf::advance(from, bytes::Buf::remaining(from));
            Ok(Some(()))
        }
    }
}

#[tokio::test]
async fn metadata_that_is_not_text_is_refused() {
    let member = Member::fresh().await;
    let mut request = tonic::Request::new(get("k"));
    let value = tonic::metadata::AsciiMetadataValue::try_from(&b"3.\xff"[..]).unwrap();
    request.metadata_mut().insert("client-api-version", value);
    let refused = member.kv().range(request).await;
    assert_refused(refused, Code::InvalidArgument, "invalid client api version");
}

#[tokio::test]
async fn unknown_and_contradictory_flags_are_refused() {
    for (flags, words) in [
        ("--no-such-flag=1", &["no-such-flag"][..]),
        (
            "--heartbeat-interval=1000 --election-timeout=1000",
            &["election-timeout"],
        ),
        ("--initial-cluster=other=http://127.0.0.1:1", &["initial", "cluster"]),
    ] {
        assert_start_refused(Member::builder().flags(flags.split(' ')), words).await;
    }
}

#[tokio::test]
async fn a_data_directory_in_use_is_refused_and_its_member_continues() {
    if !program::is_taffrail() {
        return; // etcd waits for the lock.
    }
    let member = Member::fresh().await;
    assert_start_refused(Member::builder().data_dir(member.data_dir()), &["in use"]).await;
    member.put(put("k", "v")).await;
}

#[tokio::test]
async fn a_data_directory_of_etcd_is_refused_with_advice_and_not_changed() {
    if !program::is_taffrail() {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let database = folder.path().join("member/snap/db");
    std::fs::create_dir_all(folder.path().join("member/snap")).unwrap();
    std::fs::create_dir_all(folder.path().join("member/wal")).unwrap();
    std::fs::write(&database, [0; 16384]).unwrap();
    assert_start_refused(Member::builder().data_dir(folder.path()), &["snapshot"]).await;
    assert_eq!(std::fs::read(&database).unwrap(), [0; 16384]);
}

#[tokio::test]
async fn a_data_directory_that_cannot_be_created_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    // A file in its place works even for root, who ignores permissions.
    let file = folder.path().join("file");
    std::fs::write(&file, "").unwrap();
    let builder = Member::builder().data_dir(&file.join("data"));
    assert_start_refused(builder, &[file.to_str().unwrap()]).await;
}

/// Starts a member with a few hundred keys and stops it again. Returns the hash of its data too.
async fn stopped() -> (Member, u32) {
    let mut member = Member::fresh().await;
    for number in 0..300 {
        member.put(put(format!("k{}", number % 50), vec![b'v'; 500])).await;
    }
    let hash = member.hash_kv(0).await.hash;
    member.terminate().await;
    (member, hash)
}

/// Asserts that a member on this data directory refuses to start or serves the right data.
async fn assert_no_wrong_data(data_dir: &Path, hash: u32, damage: &str) {
    let mut damaged = Member::builder().data_dir(data_dir).build();
    match damaged.try_start().await {
        Err(exit) => assert_explained(&exit, &[]),
        Ok(()) => assert_eq!(damaged.hash_kv(0).await.hash, hash, "{damage}"),
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn damaged_files_never_lead_to_wrong_data() {
    if !program::is_taffrail() {
        return;
    }
    let (member, hash) = stopped().await;
    for original in files(member.data_dir()) {
        let length = std::fs::metadata(&original).unwrap().len();
        for at in [0, length / 2, length.saturating_sub(9)] {
            let (copy, file) = copy(member.data_dir(), &original);
            flip_bit(&file, at);
            let damage = format!("{} flipped at {at}", original.display());
            assert_no_wrong_data(copy.path(), hash, &damage).await;
        }
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn missing_files_never_lead_to_wrong_data() {
    if !program::is_taffrail() {
        return;
    }
    let (member, hash) = stopped().await;
    for original in files(member.data_dir()) {
        let (copy, file) = copy(member.data_dir(), &original);
        std::fs::remove_file(&file).unwrap();
        assert_no_wrong_data(copy.path(), hash, &format!("{} removed", original.display())).await;
    }
}
