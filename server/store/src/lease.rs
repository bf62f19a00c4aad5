//! Granted leases. Their deadlines are not stored, because they depend on the leader's clock.

/// A granted lease. Times are in seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Lease {
    pub id: i64,
    pub ttl_s: i64,
    /// The remaining time at the last checkpoint, 0 if there was none.
    pub remaining_ttl_s: i64,
}

impl Lease {
    /// etcd's MaxLeaseTTL.
    pub const TTL_MAX_S: i64 = 9_000_000_000;
}
