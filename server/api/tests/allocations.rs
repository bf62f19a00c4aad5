//! Counts what a member allocates for a request. Allocating and freeing memory costs more CPU than most other things on
//! the way, and it is easily added by mistake.

#![allow(unsafe_code, reason = "the trait for allocators is unsafe")]

#[path = "../../member/tests/common/mod.rs"]
mod common;

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::future::{poll_fn, ready};
use std::io::ErrorKind;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto::Builder;
use taffrail_api::{Allowlist, Api, ApiConfig, Grpc, HttpConfig, Metrics, OverloadConfig};
use taffrail_member::Member;
use taffrail_proto::etcdserverpb::kv_client::KvClient;
use taffrail_proto::etcdserverpb::{PutRequest, RangeRequest};
use tokio::io::DuplexStream;
use tonic::transport::{Channel, Endpoint};

/// If a request needs fewer now, lower its limit.
const PUT_MAX: u64 = 85;
const RANGE_MAX: u64 = 28;
const REQUESTS: u64 = 1_000;

struct Counting;

#[global_allocator]
static ALLOCATOR: Counting = Counting;
static ALLOCATIONS: AtomicU64 = AtomicU64::new(0);

thread_local! {
    /// Allocations of the client do not count.
    static IS_CLIENT: Cell<bool> = const { Cell::new(false) };
}

// SAFETY: everything is left to the allocator of the system.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        ALLOCATIONS.fetch_add(u64::from(!IS_CLIENT.get()), Relaxed);
        // SAFETY: the caller keeps the same contract.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, memory: *mut u8, layout: Layout) {
        // SAFETY: as above.
        unsafe { System.dealloc(memory, layout) }
    }
}

#[test]
fn a_request_needs_few_allocations() {
    let mut server = tokio::runtime::Builder::new_multi_thread();
    let server = server.worker_threads(1).enable_all().build().unwrap();
    let (client_side, server_side) = tokio::io::duplex(1 << 16);
    let running = server.block_on(common::member(|_| {}));
    server.spawn(serve(running.member.clone(), server_side));

    IS_CLIENT.set(true);
    let client = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    let (put, range) = client.block_on(async {
        let kv = KvClient::new(connect(client_side).await);
        let put = per_request(async || {
            let put = PutRequest::new("key", vec![7; 256]);
            kv.clone().put(put).await.unwrap();
        });
        let put = put.await;
        let range = per_request(async || {
            let range = RangeRequest {
                key: "key".into(),
                ..RangeRequest::default()
            };
            kv.clone().range(range).await.unwrap();
        });
        (put, range.await)
    });
    println!("allocations: {put} for a put, {range} for a range");
    assert!(put <= PUT_MAX, "a put needs {put} allocations");
    assert!(range <= RANGE_MAX, "a range needs {range} allocations");
}

async fn per_request(request: impl AsyncFn()) -> u64 {
    for _ in 0..REQUESTS / 10 {
        request().await;
    }
    let before = ALLOCATIONS.load(Relaxed);
    for _ in 0..REQUESTS {
        request().await;
    }
    (ALLOCATIONS.load(Relaxed) - before) / REQUESTS
}

async fn connect(stream: DuplexStream) -> Channel {
    let mut stream = Some(stream);
    let connector = tower::service_fn(move |_| {
        let stream = stream.take().map(TokioIo::new);
        ready(stream.ok_or_else(|| std::io::Error::from(ErrorKind::NotConnected)))
    });
    let endpoint = Endpoint::from_static("http://member");
    let channel = endpoint.connect_with_connector(connector).await;
    channel.expect("the server accepts")
}

async fn serve(member: Member, stream: DuplexStream) {
    let api = Api::new(member, config(), Arc::new(Metrics::default()), None);
    let (grpc, remote): (Grpc, Arc<str>) = (Grpc::new(api), Arc::from("client"));
    let service = service_fn(move |request: hyper::Request<Incoming>| {
        let mut response = grpc.call(request, &remote);
        async move { poll_fn(|context| Pin::new(&mut response).poll(context)).await }
    });
    let builder = Builder::new(TokioExecutor::new()).http2_only();
    // The client ends the connection.
    let _ = builder.serve_connection(TokioIo::new(stream), service).await;
}

fn config() -> ApiConfig {
    ApiConfig {
        txn_ops_max: 128,
        storage_version: "3.7.0".to_owned(),
        extensive_metrics: false,
        warning_unary_request_duration: Duration::from_secs(3600),
        stop_on_defrag: false,
        features: Vec::new(),
        http: HttpConfig {
            gateway: false,
            profiles: false,
            origins: Allowlist::Everyone,
            hosts: Allowlist::Everyone,
        },
        overload: OverloadConfig {
            requests_max: 1_000,
            long_reads_max: 4,
            wait_max: Duration::from_secs(1),
            txn_parts_max: 128 << 10,
            budget_bytes: 128 << 20,
        },
    }
}
