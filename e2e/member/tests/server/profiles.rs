//! CPU and heap profiles, and the variables of the process.

use prost::Message;
use taffrail_e2e::requests::put;
use taffrail_e2e::{Member, http};
use taffrail_proto::profiles::Profile;

async fn with_pprof() -> Member {
    Member::builder().arg("--enable-pprof").start().await
}

fn decode(compressed: &[u8]) -> Profile {
    let mut profile = Vec::new();
    std::io::Read::read_to_end(&mut flate2::read::GzDecoder::new(compressed), &mut profile).unwrap();
    Profile::decode(&profile[..]).unwrap()
}

#[tokio::test]
#[ignore = "slow"]
async fn a_cpu_profile_contains_functions_of_taffrail() {
    let member = with_pprof().await;
    let address = member.address();
    let recording = tokio::spawn(async move { http::get_bytes(&address, "/debug/pprof/profile?seconds=2").await });
    while !recording.is_finished() {
        member.put(put("k", "v")).await;
    }
    let profile = decode(&recording.await.unwrap());
    let text = |index: i64| profile.string_table[usize::try_from(index).unwrap()].as_str();
    let units = profile
        .sample_type
        .iter()
        .map(|kind| (text(kind.r#type), text(kind.unit)));
    assert_eq!(
        units.collect::<Vec<_>>(),
        [("samples", "count"), ("cpu", "nanoseconds")]
    );
    assert!(!profile.sample.is_empty());
    let mut functions = profile.function.iter().map(|function| text(function.system_name));
    assert!(
        functions.any(|name| name.contains("taffrail")),
        "{:?}",
        profile.string_table
    );
    let known = |id: &u64| profile.location.iter().any(|location| location.id == *id);
    assert!(profile.sample.iter().flat_map(|sample| &sample.location_id).all(known));
}

#[tokio::test]
async fn a_heap_profile_contains_allocated_and_live_memory() {
    let member = with_pprof().await;
    let profile = decode(&http::get_bytes(&member.address(), "/debug/pprof/heap").await);
    let text = |index: i64| profile.string_table[usize::try_from(index).unwrap()].as_str();
    let kinds: Vec<_> = profile.sample_type.iter().map(|kind| text(kind.r#type)).collect();
    assert_eq!(kinds, ["alloc_objects", "alloc_space", "inuse_objects", "inuse_space"]);
    // The first segment of the raft log alone is larger than the sampling interval.
    let sum = |column: usize| profile.sample.iter().map(|sample| sample.value[column]).sum::<i64>();
    assert!(sum(1) >= sum(3) && sum(3) > 1 << 20, "{} of {}", sum(3), sum(1));
    let is_profiler = |name: &str| name.contains("profile::heap::");
    assert!(!profile.function.iter().any(|function| is_profiler(text(function.name))));
    let without_pprof = Member::builder().arg("--log-level=debug").start().await;
    assert_eq!(without_pprof.http_get("/debug/pprof/heap").await.status, 501);
}

#[tokio::test]
async fn a_second_cpu_profile_at_the_same_time_is_refused() {
    let member = with_pprof().await;
    let path = "/debug/pprof/profile?seconds=1";
    let address = member.address();
    let (one, other) = tokio::join!(http::get_bytes(&address, path), http::get_bytes(&address, path));
    let refused = |body: &[u8]| String::from_utf8_lossy(body).contains("cpu profiling already in use");
    assert!(refused(&one) != refused(&other));
}

#[tokio::test]
async fn unsupported_profiles_have_their_own_status() {
    let member = with_pprof().await;
    for (path, status) in [
        ("", 200),
        ("goroutine", 501),
        ("symbol", 501),
        ("nothing", 404),
        ("cmdline", 200),
        ("profile?seconds=soon", 400),
    ] {
        let page = member.http_get(&format!("/debug/pprof/{path}")).await;
        assert_eq!(page.status, status, "{path}: {}", page.body);
    }
}

#[tokio::test]
async fn profiles_are_disabled_by_default() {
    let member = Member::fresh().await;
    assert_eq!(member.http_get("/debug/pprof/").await.status, 404);
}

#[tokio::test]
async fn variables_are_json() {
    let member = Member::fresh().await;
    let page = member.http_get("/debug/vars").await;
    let vars: serde_json::Value = serde_json::from_str(&page.body).unwrap();
    assert_eq!(vars["raft.status"]["raftState"], "StateLeader");
    assert_eq!(vars["raft.status"]["id"], format!("{:x}", member.member_id().await));
    assert!(
        vars["file_descriptor_limit"].as_u64() > Some(0) && vars["cmdline"].is_array(),
        "{vars}"
    );
    assert_eq!(member.http_post("/debug/vars", "").await.status, 405);
}
