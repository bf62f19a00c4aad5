//! Distributed tracing.

use taffrail_e2e::Member;
use taffrail_e2e::collector::{Collector, attribute};
use taffrail_e2e::requests::{get, put};

async fn traced(address: &str, sampled_per_million: u32) -> Member {
    let flags = [
        "--enable-distributed-tracing".to_owned(),
        format!("--distributed-tracing-address={address}"),
        "--distributed-tracing-service-name=orders".to_owned(),
        "--distributed-tracing-instance-id=m1".to_owned(),
        format!("--distributed-tracing-sampling-rate={sampled_per_million}"),
    ];
    Member::builder().flags(flags).start().await
}

#[tokio::test]
async fn the_span_of_a_call_contains_its_method_and_status() {
    let collector = Collector::start().await;
    let member = traced(collector.address(), 1_000_000).await;
    member.put(put("k", "v")).await;
    let span = collector.span("etcdserverpb.KV/Put").await;
    for (attributes, key, value) in [
        (&span.attributes, "rpc.system", "grpc"),
        (&span.attributes, "rpc.service", "etcdserverpb.KV"),
        (&span.attributes, "rpc.method", "Put"),
        (&span.attributes, "rpc.grpc.status_code", "0"),
        (&collector.resource(), "service.name", "orders"),
        (&collector.resource(), "service.instance.id", "m1"),
    ] {
        assert_eq!(attribute(attributes, key).as_deref(), Some(value), "{key}");
    }
    let lengths = (span.trace_id.len(), span.span_id.len(), span.parent_span_id.len());
    assert_eq!(lengths, (16, 8, 0));
    assert!(span.start_time_unix_nano <= span.end_time_unix_nano);
}

#[tokio::test]
async fn calls_of_sampled_traces_have_spans_even_if_others_are_not_sampled() {
    let collector = Collector::start().await;
    let member = traced(collector.address(), 0).await;
    member.put(put("k", "v")).await;
    member.range(get("k")).await;
    let traceparent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
    let mut sampled = tonic::Request::new(get("k"));
    sampled
        .metadata_mut()
        .insert("traceparent", traceparent.parse().unwrap());
    member.kv().range(sampled).await.unwrap();
    let span = collector.span("etcdserverpb.KV/Range").await;
    assert_eq!(span.trace_id[..2], [0x4b, 0xf9]);
    assert_eq!(span.parent_span_id[..], 0x00f0_67aa_0ba9_02b7_u64.to_be_bytes());
    assert_eq!(collector.spans().len(), 1);
}

#[tokio::test]
async fn a_member_sends_its_last_spans_but_does_not_wait_for_a_dead_collector() {
    let collector = Collector::start().await;
    for address in [collector.address(), "127.0.0.1:1"] {
        let mut member = traced(address, 1_000_000).await;
        member.range(get("k")).await;
        assert_eq!(member.terminate().await.code, Some(0));
    }
    let spans = collector.spans();
    assert!(spans.iter().any(|span| span.name == "etcdserverpb.KV/Range"));
}
