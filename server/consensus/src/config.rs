//! The settings of a node, and openraft's settings derived from them.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use openraft::{Config, SnapshotPolicy};
use tokio::time::Instant;

use crate::buffers::BufferSizes;
use crate::error::StartError;
use crate::peer::{Peer, PeerIdentity, Timing};

#[derive(Debug, Clone)]
pub struct NodeConfig {
    pub identity: PeerIdentity,
    /// The first membership, written into an empty log. None for a member that joins an existing cluster.
    pub initial_members: Option<BTreeMap<u64, Peer>>,
    /// Folder of the log segments.
    pub log_dir: PathBuf,
    pub settings: NodeSettings,
}

/// The settings that do not come from the data directory.
#[derive(Debug, Clone)]
pub struct NodeSettings {
    /// Makes this member the only one of a cluster that lost its quorum. The data is kept.
    pub force_new_cluster: Option<ForceNewCluster>,
    pub heartbeat_interval: Duration,
    pub election_timeout: Duration,
    /// A candidate first asks the others whether it could win.
    pub pre_vote: bool,
    /// The founding members of a cluster elect a leader without waiting for a timeout.
    pub elect_early: bool,
    /// Number of entries applied between two raft snapshots.
    pub snapshot_count_entries: u64,
    /// Entries that stay in the log although a raft snapshot covers them.
    pub snapshot_catchup_entries: u64,
    pub log: LogSizes,
    pub buffers: BufferSizes,
    /// Skips every fsync. Data may be lost on power failure.
    pub unsafe_no_fsync: bool,
}

/// The peer URLs of the survivor of a forced recovery.
#[derive(Debug, Clone)]
pub struct ForceNewCluster {
    pub peer_urls: Vec<String>,
    /// Whether the user gave these URLs. If they are only the default, the stored ones are kept.
    pub peer_urls_are_explicit: bool,
}

/// Sizes of the raft log in bytes. Simulations use small ones, to reach the limits.
#[derive(Debug, Clone)]
pub struct LogSizes {
    pub segment_bytes: u64,
    /// Limit for what one fsync may cover.
    pub batch_bytes_max: usize,
    /// Limit for the newest entries, which are kept in memory.
    pub cache_bytes_max: usize,
    /// A log that exceeds this size on disk is purged to half of it, unless a follower needs the entries.
    pub purge_above_bytes: u64,
    /// Up to this size on disk, the log keeps entries for members that lag. Raft itself may need more.
    pub kept_bytes_max: u64,
}

impl LogSizes {
    /// Returns the sizes for a store with this quota, or without one.
    pub fn new(quota_bytes: Option<u64>, buffers: BufferSizes) -> Self {
        let quota_bytes = quota_bytes.unwrap_or(8 << 30);
        LogSizes {
            segment_bytes: 16 << 20,
            batch_bytes_max: buffers.log_batch_bytes(),
            cache_bytes_max: buffers.log_cache_bytes(),
            purge_above_bytes: (quota_bytes / 16).clamp(64 << 20, 512 << 20),
            // Enough for a follower that receives a full store twice as fast as clients write.
            kept_bytes_max: (quota_bytes / 2).max(512 << 20),
        }
    }
}

impl Default for LogSizes {
    fn default() -> Self {
        Self::new(None, BufferSizes::default())
    }
}

/// Client writes merged into one append.
const APPEND_ENTRIES_MAX: u64 = 4096;
/// Entries in one message to a peer. The bytes are limited where the log is read.
const REPLICATION_ENTRIES_MAX: u64 = 4096;

/// Commits that may wait to be applied. Their entries stay in the log until then. Beyond this limit raft itself waits
/// for the store, and then the member answers no heartbeats.
const COMMITS_WAITING_MAX: u64 = 65_536;

/// etcd's defaults.
impl Default for NodeSettings {
    fn default() -> Self {
        NodeSettings {
            force_new_cluster: None,
            heartbeat_interval: Duration::from_millis(100),
            election_timeout: Duration::from_millis(1000),
            pre_vote: true,
            elect_early: true,
            snapshot_count_entries: 10_000,
            snapshot_catchup_entries: 5_000,
            log: LogSizes::default(),
            buffers: BufferSizes::default(),
            unsafe_no_fsync: false,
        }
    }
}

impl NodeSettings {
    pub(crate) fn timing(&self) -> Timing {
        Timing {
            heartbeat: self.heartbeat_interval,
            election: self.election_timeout,
            started: Instant::now(),
        }
    }

    pub(crate) fn raft(&self) -> Result<Arc<Config>, StartError> {
        // A follower first waits until the leader's lease ends, which takes the larger of the two values, and then for
        // a random time between them. So an election begins about one and a half election timeouts after the last
        // heartbeat.
        let election_ms = self.election_timeout.as_millis() as u64;
        let (election_min_ms, election_max_ms) = (election_ms / 2, election_ms * 3 / 4);
        let config = Config {
            cluster_name: "taffrail".into(),
            heartbeat_interval: self.heartbeat_interval.as_millis() as u64,
            election_timeout_min: election_min_ms,
            election_timeout_max: election_max_ms,
            snapshot_policy: SnapshotPolicy::LogsSinceLast(self.snapshot_count_entries.max(1)),
            max_in_snapshot_log_to_keep: self.snapshot_catchup_entries,
            max_append_entries: Some(APPEND_ENTRIES_MAX),
            max_payload_entries: REPLICATION_ENTRIES_MAX,
            api_batch_capacity: APPEND_ENTRIES_MAX,
            state_machine_channel_size: Some(COMMITS_WAITING_MAX),
            enable_pre_vote: Some(self.pre_vote),
            // A restarted leader must win an election again, because its state may be behind what it had acknowledged.
            enable_leader_restore: Some(false),
            // The smallest allowed value. A leader that lost contact with its quorum goes silent for one lease and one
            // election, so that it cannot block the others forever.
            quorum_loss_probe_interval: Some(2 * election_max_ms),
            ..Config::default()
        };
        config
            .validate()
            .map(Arc::new)
            .map_err(|error| StartError::Settings(error.to_string()))
    }
}
