//! All metrics of etcd 3.7, with types, labels and buckets.
//!
//! `metrics_names.txt` has a line for each: name, type, labels, buckets. Those of type `absent` have no meaning for
//! Taffrail, and must not be exported.

use std::collections::{BTreeMap, BTreeSet};

use taffrail_e2e::Member;
use taffrail_e2e::requests::{get, put};
use taffrail_proto::etcdserverpb::DefragmentRequest;

const EXPECTED: &str = include_str!("../../../../server/api/tests/metrics_names.txt");

#[derive(Debug, Default, PartialEq, Eq)]
struct Shape {
    kind: String,
    labels: BTreeSet<String>,
    buckets: Vec<String>,
}

fn expected() -> BTreeMap<String, Shape> {
    let list = |text: &str| -> Vec<String> {
        let parts = text.split(',').filter(|part| *part != "-");
        parts.map(str::to_owned).collect()
    };
    let shape = |line: &str| {
        let fields: Vec<_> = line.split(' ').collect();
        let [name, kind, labels, buckets] = fields[..] else {
            panic!("not four fields: {line}");
        };
        let shape = Shape {
            kind: kind.to_owned(),
            labels: list(labels).into_iter().collect(),
            buckets: list(buckets),
        };
        (name.to_owned(), shape)
    };
    let lines = EXPECTED.lines().filter(|line| !line.starts_with('#'));
    lines.map(shape).collect()
}

/// Parses a page in the text format.
fn parse(page: &str) -> BTreeMap<String, Shape> {
    let mut shapes: BTreeMap<String, Shape> = BTreeMap::new();
    for line in page.lines() {
        if let Some(of_type) = line.strip_prefix("# TYPE ") {
            let (name, kind) = of_type.split_once(' ').unwrap();
            shapes.entry(name.to_owned()).or_default().kind = kind.to_owned();
        } else if !line.starts_with('#') {
            add_series(&mut shapes, line);
        }
    }
    shapes
}

fn add_series(shapes: &mut BTreeMap<String, Shape>, line: &str) {
    let (series, _) = line.rsplit_once(' ').unwrap();
    let (name, labels) = series.split_once('{').unwrap_or((series, ""));
    let families = ["_bucket", "_sum", "_count"].map(|suffix| name.strip_suffix(suffix));
    let family = families
        .into_iter()
        .flatten()
        .find(|family| shapes.contains_key(*family));
    let shape = shapes.get_mut(family.unwrap_or(name));
    let shape = shape.unwrap_or_else(|| panic!("{name} has no type"));
    let labels = labels.trim_end_matches('}').split("\",");
    for label in labels.filter(|label| !label.is_empty()) {
        let (label, value) = label.split_once("=\"").unwrap();
        let value = value.trim_end_matches('"').to_owned();
        if label != "le" {
            shape.labels.insert(label.to_owned());
        } else if !shape.buckets.contains(&value) {
            shape.buckets.push(value);
        }
    }
}

async fn use_member(member: &Member) {
    member.put(put("k", "v")).await;
    member.range(get("k")).await;
    for path in ["/health", "/livez", "/readyz", "/metrics"] {
        assert_eq!(member.http_get(path).await.status, 200);
    }
}

#[tokio::test]
async fn all_metrics_of_etcd_are_exported() {
    let member = Member::builder().arg("--metrics=extensive").start().await;
    use_member(&member).await;
    let exported = parse(&member.http_get("/metrics").await.body);
    for (name, shape) in expected() {
        match shape.kind.as_str() {
            "absent" => assert!(!exported.contains_key(&name), "{name} is exported"),
            _ => assert_eq!(exported.get(&name), Some(&shape), "{name}"),
        }
    }
}

#[tokio::test]
async fn requests_and_checks_are_counted() {
    let member = Member::fresh().await;
    use_member(&member).await;
    let page = member.http_get("/metrics").await.body;
    for line in [
        "etcd_server_apply_duration_seconds_count{op=\"Put\",success=\"true\",version=\"v3\"} 1",
        // One from this test, one each from /health and /livez, two from /readyz.
        "etcd_server_range_duration_seconds_count{success=\"true\"} 5",
        "etcd_server_slow_apply_total 0",
        "etcd_debugging_auth_revision 1",
        "etcd_server_feature_enabled{name=\"AllAlpha\",stage=\"ALPHA\"} 0",
        "etcd_server_healthcheck{name=\"serializable_read\",type=\"livez\"} 1",
        "etcd_server_healthchecks_total{name=\"non_learner\",status=\"success\",type=\"readyz\"} 1",
        "promhttp_metric_handler_requests_in_flight 1",
        "promhttp_metric_handler_requests_total{code=\"200\"} 1",
    ] {
        assert!(page.contains(line), "{line} is not in\n{page}");
    }
}

#[tokio::test]
async fn hashes_and_defragmentations_are_counted() {
    let member = Member::fresh().await;
    member.put(put("k", "v")).await;
    member.hash_kv(0).await;
    member.maintenance().defragment(DefragmentRequest {}).await.unwrap();
    assert_eq!(member.metric("etcd_mvcc_hash_rev_duration_seconds_count").await, 1);
    assert_eq!(
        member.metric("etcd_disk_backend_defrag_duration_seconds_count").await,
        1
    );
}
