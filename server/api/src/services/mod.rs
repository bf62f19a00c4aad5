//! etcd's gRPC services, one file per service.

mod auth;
mod cluster;
mod election;
pub(crate) mod health;
mod in_process_client;
mod kv;
mod lease;
mod lock;
pub(crate) mod maintenance;
mod range_stream;
pub(crate) mod txn_changes;
mod wait_queue;
mod watch;

use tonic::{Response, Status};

/// The result of a unary method.
type GrpcResult<T> = Result<Response<T>, Status>;

pub(crate) use watch::WatchBody;
