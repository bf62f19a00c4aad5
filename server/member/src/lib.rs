//! One running cluster member: reads, writes, watches, leases, authentication, membership and maintenance.
//!
//! Input: well-formed requests whose callers are identified. Output: responses, and a stream of events for watchers.
//! Invariants: a write is answered only after it is durable and applied on this member. A linearizable read sees every
//! write that was acknowledged before the read began. A watcher receives every event of its range once, in order, one
//! whole revision at a time.
//!
//! This crate decides when leases expire, compactions are due and requests time out. Applying an entry does not depend
//! on the time.

mod apply_listener;
mod auth;
mod backup;
mod config;
mod entry;
mod error;
mod ids;
mod leadership;
mod lease;
mod log_rate_limit;
mod maintenance;
mod membership;
mod metrics;
mod open;
mod peer_rpc;
mod range;
mod read;
pub mod request_text;
mod slow_log;
mod status;
mod version;
pub mod watch;
mod write;

#[cfg(test)]
mod fixture;

use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use taffrail_consensus::{Node, NodeMetrics, PeerIdentity};
use taffrail_store::Store;

pub use apply_listener::ApplyListener;
pub use auth::{
    AuthChange, AuthConfig, AuthStatus, Credentials, InvalidToken, Jwt, JwtConfig, JwtKeyError, PasswordError,
    TokenConfig,
};
pub use config::{
    AutoCompaction, CorruptionChecks, LEASE_CHECKPOINT_INTERVAL, Limits, MemberConfig, MembershipRules,
    QUOTA_DEFAULT_BYTES,
};
pub use entry::id_of;
pub use error::{
    AuthChangeError, AuthenticateError, BackupStreamError, DefragmentError, DowngradeError, LeaseError, MemberError,
    ReadError, Timeout, WriteError,
};
pub use ids::{cluster_id, member_id};
pub use lease::LeaseTtl;
pub use log_rate_limit::LogRateLimit;
pub use maintenance::DiskReservation;
pub use maintenance::corruption::InitialCheckError;
pub use membership::MemberInfo;
pub use metrics::{ErrorCounts, MemberMetrics};
pub use open::OpenMemberError;
pub use range::KeyRange;
pub use read::{OwnedAllowance, is_read_only};
pub use status::Status;
pub use taffrail_consensus::{ConsensusError, Leadership, MemberId, MoveLeaderError, RaftProgress, histogram, metrics};
pub use taffrail_store::{
    Allowance, ApplyError, AuthError, Caller, DeferredRows, RangeError, RowSizes, Sizes, StoreFailure, View, WriteCost,
    WrittenKeys,
};
pub use write::TxnError;

/// Handle to a running member. Cloning is cheap.
#[derive(Clone)]
pub struct Member(pub(crate) Arc<Inner>);

pub(crate) struct Inner {
    pub identity: PeerIdentity,
    pub config: MemberConfig,
    pub store: Store,
    pub node: Node,
    pub listener: Arc<ApplyListener>,
    pub ids: ids::IdGenerator,
    pub admission: write::Admission,
    pub maintenance: maintenance::Maintenance,
    pub learner: std::sync::atomic::AtomicBool,
    pub leaders: leadership::LeaderHistory,
    pub passwords: auth::PasswordHasher,
    /// None if simple tokens are used.
    pub jwt: Option<Arc<Jwt>>,
    pub invalid_tokens: log_rate_limit::LogRateLimit,
    pub promotions_refused: ErrorCounts,
    /// Allows one membership change at a time: the state that a change was checked against must still hold when it is
    /// made.
    pub changing: tokio::sync::Mutex<()>,
}

impl Member {
    /// Starts a member on a running node. `listener` must be the listener that the node was started with.
    fn start(config: MemberConfig, store: Store, node: Node, listener: Arc<ApplyListener>) -> Self {
        let identity = node.identity();
        let started_at = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let member = Member(Arc::new(Inner {
            identity,
            ids: ids::IdGenerator::new(identity.member_id, started_at.as_millis() as u64),
            admission: write::Admission::new(config.limits.inflight_bytes_max),
            maintenance: maintenance::Maintenance::new(),
            learner: std::sync::atomic::AtomicBool::new(false),
            leaders: leadership::LeaderHistory::default(),
            passwords: auth::PasswordHasher::new(config.auth.bcrypt_cost),
            jwt: auth::start_tokens(&config.auth.tokens, &listener.tokens),
            invalid_tokens: log_rate_limit::LogRateLimit::default(),
            promotions_refused: ErrorCounts::default(),
            changing: tokio::sync::Mutex::new(()),
            config,
            store,
            node,
            listener,
        }));
        member
            .0
            .listener
            .leases
            .checkpoint_every(member.config().lease_checkpoint_interval);
        member
            .0
            .listener
            .slow
            .warn_above(member.config().warning_apply_duration);
        leadership::follow(&member);
        membership::follow(&member);
        peer_rpc::handle_peer_requests(&member);
        lease::spawn_clock(&member);
        version::spawn(&member);
        maintenance::spawn(&member);
        member
    }

    pub fn config(&self) -> &MemberConfig {
        &self.0.config
    }

    pub fn id(&self) -> u64 {
        self.0.identity.member_id
    }

    pub fn cluster_id(&self) -> u64 {
        self.0.identity.cluster_id
    }

    pub fn metrics(&self) -> &MemberMetrics {
        &self.0.listener.metrics
    }

    pub fn node_metrics(&self) -> &NodeMetrics {
        self.0.node.metrics()
    }

    /// Returns the promotions that were refused while this member was the leader, by cause.
    pub fn promotions_refused(&self) -> &ErrorCounts {
        &self.0.promotions_refused
    }

    /// Resolves with the cause once this member can no longer continue.
    pub async fn failed(&self) -> String {
        tokio::select! {
            cause = self.0.node.failed() => cause,
            cause = self.0.maintenance.failed() => cause,
        }
    }

    /// Ends every stream so that connections can be drained. Requests in progress continue.
    pub fn close_streams(&self) {
        self.0.listener.hub.close();
    }

    /// Resolves once streams must end.
    pub async fn closing(&self) {
        self.0.listener.hub.closed().await;
    }

    /// Stops the member. Requests still in progress fail with "stopped".
    pub async fn shutdown(&self) {
        self.close_streams();
        self.0.node.shutdown().await;
    }
}
