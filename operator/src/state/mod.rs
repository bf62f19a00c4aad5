//! What all controllers share in memory. Nothing here is needed to go on after a restart.

pub mod access_locks;
pub mod context;
pub mod fleet;
pub mod metrics;
pub mod neighbours;
pub mod poller;
pub mod recorders;
pub mod refusals;
