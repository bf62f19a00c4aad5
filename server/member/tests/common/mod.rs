//! A complete member on a temporary disk, without network.

#![allow(dead_code, reason = "not every test file uses every helper")]

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use taffrail_consensus::{NodeConfig, NodeSettings, Peer, PeerIdentity, PlainDialer};
use taffrail_member::watch::{WatchItem, WatchSpec, WatchStream};
use taffrail_member::{
    AuthConfig, AutoCompaction, Caller, CorruptionChecks, KeyRange, Limits, Member, MemberConfig, MembershipRules,
    TokenConfig,
};
use taffrail_proto::etcdserverpb::{CompactionRequest, PutRequest};
use taffrail_store::Options;
use tokio::time::Instant;

const MEMBER_ID: u64 = 7;

pub struct Living {
    pub member: Member,
    _dir: tempfile::TempDir,
}

/// Starts a single-member cluster. `adjust` can change its configuration first.
pub async fn member(adjust: impl FnOnce(&mut MemberConfig)) -> Living {
    let dir = tempfile::tempdir().expect("temp dir");
    let mut config = member_config();
    adjust(&mut config);
    let (store, node) = (dir.path().join("store"), node_config(&dir));
    let opened = Member::open(config, store, Options::default(), node, Arc::new(PlainDialer)).await;
    let (_, member) = opened.expect("the member starts");
    member.publish().await;
    Living { member, _dir: dir }
}

fn node_config(dir: &tempfile::TempDir) -> NodeConfig {
    let peer = Peer {
        peer_urls: vec!["http://localhost:2380".into()],
        learner: false,
    };
    NodeConfig {
        identity: PeerIdentity {
            cluster_id: 9,
            member_id: MEMBER_ID,
            incarnation: 1,
        },
        initial_members: Some(BTreeMap::from([(MEMBER_ID, peer)])),
        log_dir: dir.path().join("wal"),
        settings: NodeSettings {
            unsafe_no_fsync: true,
            ..NodeSettings::default()
        },
    }
}

fn member_config() -> MemberConfig {
    MemberConfig {
        name: "m".into(),
        client_urls: vec!["http://localhost:2379".into()],
        version: "3.6.17".into(),
        request_timeout: Duration::from_secs(7),
        lease_ttl_min_s: 1,
        lease_checkpoint_interval: None,
        election_timeout: Duration::from_millis(1000),
        auth: AuthConfig {
            tokens: TokenConfig::Simple {
                ttl: Duration::from_secs(300),
            },
            bcrypt_cost: 4,
        },
        limits: Limits::default(),
        membership: MembershipRules::default(),
        quota_bytes: None,
        warning_apply_duration: std::time::Duration::from_millis(100),
        auto_compaction: AutoCompaction::Off,
        watch_progress_interval: Duration::from_secs(600),
        corruption_checks: CorruptionChecks::default(),
        downgrade_check_interval: None,
    }
}

/// The caller of all requests while authentication is disabled.
pub static NOBODY: Caller = Caller {
    user: String::new(),
    auth_revision: 0,
};

impl Living {
    /// Puts a key and returns the revision.
    pub async fn put(&self, key: &str, value: &str) -> i64 {
        let put = PutRequest::new(key.to_owned(), value.to_owned());
        let put = self.member.put(&NOBODY, put).await.expect("put");
        put.header.expect("header").revision
    }

    /// Compacts, and returns once the disk space has been reclaimed.
    pub async fn compact(&self, revision: i64) {
        let compaction = CompactionRequest {
            revision,
            physical: true,
        };
        self.member.compact(&NOBODY, compaction).await.expect("compacted");
    }
}

pub async fn until(mut condition: impl AsyncFnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(20);
    while !condition().await {
        assert!(Instant::now() < deadline, "the condition did not come true");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// Watches the keys from `key` to `end`, from `start_revision` on.
pub fn spec(key: &'static str, end: &'static str, start_revision: i64) -> WatchSpec {
    WatchSpec {
        range: KeyRange::new(key.into(), end.into()),
        start_revision,
        ..Default::default()
    }
}

/// Returns the next message, and fails if it takes too long.
pub async fn next(stream: &WatchStream) -> WatchItem {
    let mut tick = Instant::now() + Duration::from_secs(3600);
    let item = tokio::time::timeout(Duration::from_secs(10), stream.next(&mut tick)).await;
    item.expect("an item in time").expect("the stream is open")
}

/// Returns the revisions of the next `count` events and skips other messages.
pub async fn revisions(stream: &WatchStream, count: usize) -> Vec<i64> {
    let mut received = Vec::new();
    while received.len() < count {
        if let WatchItem::Events { events, .. } = next(stream).await {
            received.extend(events.iter().map(|event| event.kv.as_ref().expect("kv").mod_revision));
        }
    }
    received
}
