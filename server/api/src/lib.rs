//! The gRPC and HTTP APIs of etcd.
//!
//! Input: gRPC calls and HTTP requests on the client port. Output: exactly etcd's responses. Invariants: the crates
//! below do not know status codes, error texts or response headers. A request that reaches the member is well formed.
//! There is one file per etcd service.

mod caller;
mod decompress;
mod frame;
mod gateway;
mod grpc;
mod header;
mod http;
mod incoming;
mod methods;
pub mod metrics;
mod outgoing;
mod overload;
mod profile;
mod services;
mod slow_log;
mod status;
mod time;
mod trace;
mod unsent;
mod validate;

use std::sync::Arc;
use std::time::Duration;

use taffrail_member::Member;

use services::health;

pub use caller::{ClientCertificate, Encrypted};
pub use decompress::decompress;
pub use grpc::{Grpc, GrpcResponseFuture};
pub use http::{Allowlist, HttpConfig, client_routes, metrics_routes, peer_routes, redirect_to_clean_path};
pub use metrics::Metrics;
pub use overload::{ClientId, ConnectionBudget, OverloadConfig, ReceiveWindows};
pub use profile::{SampledAllocator, start_sampling};
pub use time::timestamp;
pub use trace::{InvalidCollectorAddress, Tracer, TracingConfig};

/// Limits and settings of the API.
#[derive(Debug, Clone)]
pub struct ApiConfig {
    /// Maximum number of operations or compares in a transaction, counted along each path of nested ones.
    pub txn_ops_max: usize,
    /// The storage version reported by snapshots and `Status`.
    pub storage_version: String,
    /// Enables histograms of request durations, which cost memory per method.
    pub extensive_metrics: bool,
    /// Unary calls that take longer are logged.
    pub warning_unary_request_duration: Duration,
    /// Reports NOT_SERVING to health checks while a defragmentation runs.
    pub stop_on_defrag: bool,
    /// Feature gates, reported as metrics.
    pub features: Vec<Feature>,
    /// Settings of the HTTP endpoints.
    pub http: HttpConfig,
    /// Limits on concurrent requests.
    pub overload: OverloadConfig,
}

/// A feature gate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Feature {
    pub name: &'static str,
    /// Maturity: `ALPHA` or `BETA`.
    pub stage: &'static str,
    pub enabled: bool,
}

/// How much a message may exceed the request limit before the transport rejects it (etcd grpc.go).
pub(crate) const GRPC_OVERHEAD_BYTES: usize = 512 << 10;

/// Implements every etcd service for one member.
#[derive(Clone)]
pub struct Api(pub(crate) Arc<Inner>);

pub(crate) struct Inner {
    pub member: Member,
    pub config: ApiConfig,
    pub metrics: Arc<Metrics>,
    pub grpc_metrics: Arc<metrics::grpc::GrpcMetrics>,
    pub slow: slow_log::SlowCallLog,
    pub defragmenting: health::Defragmenting,
    pub overload: overload::Overload,
    pub usage: overload::UsageStatistics,
    pub watchers: overload::WatcherCounts,
    /// None if tracing is disabled.
    pub tracer: Option<Arc<Tracer>>,
}

impl Api {
    pub fn new(member: Member, config: ApiConfig, metrics: Arc<Metrics>, tracer: Option<Arc<Tracer>>) -> Self {
        member.limit_write_cost(config.overload.budget_bytes / 2);
        Api(Arc::new(Inner {
            slow: slow_log::SlowCallLog::new(config.warning_unary_request_duration),
            defragmenting: health::Defragmenting::default(),
            overload: overload::Overload::new(&config.overload, config.txn_ops_max, member.watch_memory()),
            usage: overload::UsageStatistics::default(),
            watchers: overload::WatcherCounts::default(),
            grpc_metrics: Arc::new(metrics::grpc::GrpcMetrics::new(config.extensive_metrics)),
            member,
            config,
            metrics,
            tracer,
        }))
    }

    /// Returns the share of the memory for requests and responses that a new connection gets.
    pub fn connection_budget(&self) -> ConnectionBudget {
        ConnectionBudget::new(&self.0.overload.memory)
    }

    pub(crate) fn member(&self) -> &Member {
        &self.0.member
    }

    /// Returns the maximum encoded size of one request. The transport accepts slightly more, so that etcd's own error
    /// can be returned.
    pub(crate) fn request_bytes_max(&self) -> usize {
        self.member().config().limits.request_bytes_max
    }

    /// Returns whether callers must authenticate.
    pub(crate) fn auth_is_enabled(&self) -> bool {
        self.member().auth_is_enabled()
    }
}
