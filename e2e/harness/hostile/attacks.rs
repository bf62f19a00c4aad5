//! The attacks, each by a single client.

use std::time::Duration;

use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use taffrail_proto::codec::FittingCodec;
use taffrail_proto::etcdserverpb::watch_request::RequestUnion;
use taffrail_proto::etcdserverpb::{Compare, LeaseKeepAliveRequest, RangeRequest, RequestOp, SnapshotRequest};
use tokio::net::TcpStream;
use tokio::time::sleep;

use super::heavy_writes;
use crate::client::WatchStream;
use crate::disk::OwnDisk;
use crate::requests::With;
use crate::users::ROOT;
use crate::{Client, Member, requests};

/// Legal but excessive use of the API, which a member must survive.
pub struct Attack {
    pub name: &'static str,
    pub flags: &'static [&'static str],
    pub tls: bool,
    kind: Kind,
}

#[derive(Clone, Copy)]
enum Kind {
    OverlappingTxn,
    LeavingWatchers,
    ResumingWatchers,
    Keepalives,
    FilteredRanges,
    LargeRanges,
    SilentConnections,
    WrongPasswords,
    UnreadSnapshots,
    EmptiedQueue,
    Json { operations: usize },
    EmptyOperations,
    ResumingStreams,
    LargeDeletion,
    RangesInTxns,
    WideCompares,
    DiskPauses,
    OpenViews,
}

const fn attack(kind: Kind, name: &'static str) -> Attack {
    let (flags, tls): (&[_], _) = match kind {
        Kind::WrongPasswords => (&["--bcrypt-cost=10"], false),
        kind => (&[], matches!(kind, Kind::SilentConnections)),
    };
    Attack { name, flags, tls, kind }
}

pub const ATTACKS: [Attack; 19] = [
    attack(Kind::OverlappingTxn, "transaction of 2 MB whose operations may overlap"),
    attack(Kind::LeavingWatchers, "100,000 equal watchers leave at once"),
    attack(Kind::ResumingWatchers, "1,000 watchers resume 100,000 events ago"),
    attack(Kind::Keepalives, "10,000 leases renewed at once by one client"),
    attack(
        Kind::FilteredRanges,
        "8 ranges at a time with a filter that nothing passes",
    ),
    attack(Kind::LargeRanges, "8 ranges at a time of 100 MB"),
    attack(Kind::SilentConnections, "500 silent connections a second to a TLS port"),
    attack(Kind::WrongPasswords, "300 wrong passwords at a time"),
    attack(Kind::UnreadSnapshots, "20 snapshots that nobody reads"),
    attack(
        Kind::EmptiedQueue,
        "4 clients look for the first of 300,000 deleted keys",
    ),
    attack(
        Kind::Json { operations: 185_000 },
        "16 clients post 4 MB of JSON that is refused",
    ),
    // Two objects each. Taffrail refuses more than 131,072 without parsing them.
    attack(
        Kind::Json { operations: 65_000 },
        "16 clients post 1.4 MB of JSON that must be parsed",
    ),
    attack(Kind::EmptyOperations, "16 clients send a million empty operations"),
    attack(
        Kind::ResumingStreams,
        "400 streams continue 200,000 foreign changes ago",
    ),
    attack(Kind::LargeDeletion, "50,000 keys are deleted at once"),
    attack(
        Kind::RangesInTxns,
        "8 transactions at a time write a key and search 100,000",
    ),
    attack(Kind::WideCompares, "8 transactions at a time compare 100,000 keys"),
    attack(Kind::DiskPauses, "15 MB of puts a second while the store's disk pauses"),
    attack(Kind::OpenViews, "500 MB of puts beside an open page and a slow backup"),
];

const WATCHERS: usize = 100_000;
const RESUMING: usize = 1_000;
const LEASES: i64 = 10_000;
const KEYS: usize = 100_000;
const RANGES: usize = 8;
const RANGE_ROUNDS: usize = 5;
const SILENT_PER_S: u32 = 500;
const SILENT_S: u32 = 12;
const LOGINS: usize = 300;
const SNAPSHOTS: usize = 20;
const QUEUE_KEYS: usize = 300_000;
const CONSUMERS: usize = 4;
const JSON_CLIENTS: usize = 16;
const STREAMS: usize = 400;
const FOREIGN_PUTS: usize = 200_000;
const DELETED_KEYS: usize = 50_000;
/// How long attacks of the same request again and again last.
const REPEATED: Duration = Duration::from_secs(5);

impl Attack {
    pub(super) fn needs_login(&self) -> bool {
        matches!(self.kind, Kind::WrongPasswords)
    }

    /// Returns how long the disk of the store hangs at a time, if it does.
    pub fn disk_pause(&self) -> Option<Duration> {
        matches!(self.kind, Kind::DiskPauses).then_some(heavy_writes::DISK_PAUSE)
    }

    /// Returns the memory that the member must stay below, if the attack aims at it.
    pub fn memory_max_mib(&self) -> Option<i64> {
        matches!(self.kind, Kind::DiskPauses | Kind::OpenViews).then_some(heavy_writes::MEMORY_MAX_MIB)
    }

    /// Writes the data that the attack needs, before the measurement begins.
    pub(super) async fn prepare(&self, member: &Member) {
        match self.kind {
            Kind::ResumingWatchers | Kind::FilteredRanges | Kind::RangesInTxns | Kind::WideCompares => {
                fill(member, KEYS, 10).await
            }
            Kind::LargeRanges | Kind::UnreadSnapshots => fill(member, 10_000, 10_000).await,
            Kind::Keepalives => {
                for id in 1..=LEASES {
                    member.grant(requests::grant(60, id)).await;
                }
            }
            Kind::WrongPasswords => member.enable_auth(&[(ROOT, ROOT)]).await,
            Kind::EmptiedQueue => {
                fill(member, QUEUE_KEYS, 1).await;
                // In parts, because one large deletion would exceed the timeout of requests.
                for first in (0..QUEUE_KEYS).step_by(10_000) {
                    let (from, to) = (format!("fill/{first:08}"), format!("fill/{:08}", first + 10_000));
                    member.delete(requests::delete_range(from, to)).await;
                }
            }
            Kind::ResumingStreams => put_one_by_one(member, FOREIGN_PUTS).await,
            Kind::LargeDeletion => fill(member, DELETED_KEYS, 1_000).await,
            Kind::OverlappingTxn
            | Kind::LeavingWatchers
            | Kind::SilentConnections
            | Kind::Json { .. }
            | Kind::EmptyOperations
            | Kind::DiskPauses
            | Kind::OpenViews => {}
        }
    }

    pub(super) async fn run(&self, member: &Member, disk: Option<&OwnDisk>) {
        match self.kind {
            Kind::OverlappingTxn => overlapping_txn(member).await,
            Kind::LeavingWatchers => drop(watch(member, WATCHERS, 0).await),
            Kind::ResumingWatchers => drop(watch(member, RESUMING, 2).await),
            Kind::Keepalives => renew(member).await,
            Kind::FilteredRanges => ranges(member, filtered()).await,
            Kind::RangesInTxns => write_in_txns(member, vec![], vec![filtered().into()]).await,
            Kind::WideCompares => {
                let all = requests::version_is("fill/", 1).with(|compare| compare.range_end = "fill0".into());
                write_in_txns(member, vec![all], vec![]).await;
            }
            Kind::LargeRanges => ranges(member, requests::everything()).await,
            Kind::SilentConnections => connect_silently(member).await,
            Kind::WrongPasswords => guess_passwords(member).await,
            Kind::UnreadSnapshots => leave_snapshots_unread(member).await,
            Kind::EmptiedQueue => look_for_the_first(member).await,
            Kind::Json { operations } => post_json(member, operations).await,
            Kind::EmptyOperations => drop(send_empty_operations(member, 16, 1_000_000).await),
            Kind::ResumingStreams => resume_streams(member).await,
            Kind::LargeDeletion => drop(member.kv().delete_range(requests::delete_range("fill/", "fill0")).await),
            Kind::DiskPauses => heavy_writes::with_disk_pauses(member, disk.expect("the member has a disk")).await,
            Kind::OpenViews => heavy_writes::with_open_views(member).await,
        }
        // The member may still be busy with the remains of the attack.
        sleep(Duration::from_secs(1)).await;
    }
}

/// Writes keys, about a hundred in a transaction.
async fn fill(member: &Member, keys: usize, value_bytes: usize) {
    let value = vec![b'x'; value_bytes];
    let batch = if value_bytes > 1_000 { 100 } else { 128 };
    for first in (0..keys).step_by(batch) {
        let put = |key| requests::op_put(format!("fill/{key:08}"), value.clone());
        let puts = (first..keys.min(first + batch)).map(put).collect();
        member.txn(requests::txn(vec![], puts, vec![])).await;
    }
}

/// Sends nested transactions with about 40,000 deletes of one key and as many puts of others. The member must compare each
/// put with the deletes.
async fn overlapping_txn(member: &Member) {
    let nest = |ops: Vec<RequestOp>| requests::op_txn(requests::txn(vec![], ops, vec![]));
    let level = |leaf: &dyn Fn(usize) -> RequestOp| -> Vec<RequestOp> {
        let inner = |outer: usize| nest((0..44).map(|n| leaf(outer * 44 + n)).collect());
        let middle = |outer: usize| nest((0..42).map(|n| inner(outer * 42 + n)).collect());
        (0..21).map(middle).collect()
    };
    let deletes = level(&|_| requests::op_delete("a", ""));
    let puts = level(&|n| requests::op_put(format!("b{n:x}"), ""));
    let request = requests::txn(vec![], [deletes, puts].concat(), vec![]);
    // The member may refuse it. Only the delay of other clients matters.
    drop(member.kv().txn(request).await);
}

async fn watch(member: &Member, count: usize, start_revision: i64) -> WatchStream {
    let mut stream = Client::new(member.address()).watch().await;
    for _ in 0..count {
        stream.send(RequestUnion::CreateRequest(requests::watch("a", start_revision)));
    }
    let mut created = 0;
    while created < count {
        created += usize::from(stream.next().await.created);
    }
    stream
}

async fn renew(member: &Member) {
    let client = Client::new(member.address());
    let requests = futures::stream::iter((1..=LEASES).map(|id| LeaseKeepAliveRequest { id }));
    let answers = client.lease().lease_keep_alive(requests).await;
    let mut answers = answers.expect("the stream opens").into_inner();
    for _ in 0..LEASES {
        let answer = answers.message().await.expect("the connection stays open");
        assert!(answer.expect("every request is answered").ttl > 0);
    }
}

fn filtered() -> RangeRequest {
    RangeRequest {
        limit: 1,
        min_mod_revision: i64::MAX,
        ..requests::everything()
    }
}

async fn ranges(member: &Member, request: RangeRequest) {
    for _ in 0..RANGE_ROUNDS {
        let calls: FuturesUnordered<_> = (0..RANGES)
            .map(|_| {
                let (client, request) = (Client::new(member.address()), request.clone());
                async move { drop(client.kv().range(request).await) }
            })
            .collect();
        calls.collect::<Vec<_>>().await;
    }
}

async fn write_in_txns(member: &Member, compares: Vec<Compare>, reads: Vec<RequestOp>) {
    let clients = (0..RANGES).map(|_| async {
        let client = Client::new(member.address());
        for _ in 0..RANGE_ROUNDS {
            let operations = [vec![requests::op_put("written", "")], reads.clone()].concat();
            client.txn(requests::txn(compares.clone(), operations, vec![])).await;
        }
    });
    join_all(clients).await;
}

/// Opens connections without a handshake, while the ordinary client must still be able to connect.
async fn connect_silently(member: &Member) {
    let mut silent = Vec::new();
    for _ in 0..SILENT_PER_S * SILENT_S {
        silent.extend(TcpStream::connect(member.address()).await);
        sleep(Duration::from_secs(1) / SILENT_PER_S).await;
    }
}

async fn guess_passwords(member: &Member) {
    let guesses: FuturesUnordered<_> = (0..LOGINS).map(|_| member.authenticate(ROOT, "wrong")).collect();
    guesses.collect::<Vec<_>>().await;
}

async fn leave_snapshots_unread(member: &Member) {
    let opening = (0..SNAPSHOTS).map(|_| async {
        let mut client = Client::new(member.address()).maintenance();
        client.snapshot(SnapshotRequest {}).await
    });
    // The member may delay some streams until others have ended, so this gives up after a while.
    let all = async {
        let streams = join_all(opening).await;
        std::future::pending::<()>().await;
        drop(streams);
    };
    let _ = tokio::time::timeout(Duration::from_secs(5), all).await;
}

/// Each put is a revision of its own.
async fn put_one_by_one(member: &Member, puts: usize) {
    let put = |number: usize| {
        let client = member.kv();
        async move {
            let mut client = client;
            let put = requests::put(format!("foreign/{:04}", number % 1_000), vec![b'x'; 200]);
            client.put(put).await.expect("the put succeeds")
        }
    };
    let puts = futures::stream::iter((0..puts).map(put)).buffer_unordered(500);
    puts.for_each(|_| std::future::ready(())).await;
}

async fn look_for_the_first(member: &Member) {
    let request = || RangeRequest {
        limit: 1,
        ..requests::range("fill/", "fill0")
    };
    let consumers = (0..CONSUMERS).map(|_| async {
        let mut client = Client::new(member.address()).kv();
        loop {
            let first = client.range(request()).await.expect("the range is read").into_inner();
            assert_eq!(first.count, 0);
        }
    });
    let _ = tokio::time::timeout(REPEATED, join_all(consumers)).await;
}

async fn post_json(member: &Member, operations: usize) {
    let many = vec![r#"{"request_range":{}}"#; operations].join(",");
    let body = format!(r#"{{"success":[{many}]}}"#);
    let clients = (0..JSON_CLIENTS).map(|_| async {
        let client = Client::new(member.address());
        loop {
            assert_ne!(client.http_post("/v3/kv/txn", &body).await.status, 200);
        }
    });
    let _ = tokio::time::timeout(REPEATED, join_all(clients)).await;
}

/// Each client sends one transaction, in which an operation takes two bytes. Returns the messages of the refusals.
pub async fn send_empty_operations(member: &Member, clients: usize, operations: usize) -> Vec<String> {
    /// Encoded like a `TxnRequest`, but takes no memory in the client.
    #[derive(prost::Message)]
    struct Txn {
        #[prost(message, repeated, tag = 2)]
        success: Vec<()>,
    }
    let send = async |_| {
        let mut client = tonic::client::Grpc::new(Client::new(member.address()).channel());
        client.ready().await.expect("the member listens");
        let success = vec![(); operations];
        let path = "/etcdserverpb.KV/Txn".parse().expect("it is a path");
        let codec = FittingCodec::<Txn, ()>::default();
        let answer = client.unary(tonic::Request::new(Txn { success }), path, codec).await;
        answer.expect_err("it is invalid").message().to_owned()
    };
    join_all((0..clients).map(send)).await
}

/// Returns once all streams have received an event that follows the foreign ones.
async fn resume_streams(member: &Member) {
    let streams = join_all((0..STREAMS).map(|_| watch(member, 1, 2))).await;
    member.put(requests::put("a", "")).await;
    join_all(
        streams
            .into_iter()
            .map(|mut stream| async move { stream.events(1).await }),
    )
    .await;
}
