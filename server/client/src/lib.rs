//! A client for an etcd cluster that fails over between endpoints.
//!
//! Input: endpoints, a way to dial them, credentials and calls. Output: responses or a status. Invariants: there is one
//! connection at a time. If it breaks or its member reports that it is unavailable, new calls use the next endpoint;
//! calls in progress are not interrupted. A client can move to another cluster. The password is only sent to get a
//! token, never with other calls.

mod client;
mod connection;
mod credentials;
mod watch_cursor;

pub use client::EtcdClient;
pub use connection::{Connection, Connector, Dial, KeepalivePings};
pub use credentials::{AuthToken, AuthenticatedChannel, ClientUser};
pub use watch_cursor::{Received, WatchCursor};

use std::time::Duration;

use tonic::{Code, Status};

/// Pause before a call that failed for a temporary reason is repeated.
pub const RETRY_PAUSE: Duration = Duration::from_millis(300);

/// Returns whether the same call may succeed later.
pub fn is_temporary(status: &Status) -> bool {
    matches!(
        status.code(),
        Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled | Code::Unknown | Code::Internal
    )
}

/// Returns the range end that covers all keys with this prefix. `\0` means all keys.
pub fn after_prefix(prefix: &[u8]) -> Vec<u8> {
    let kept = prefix.iter().rposition(|byte| *byte < u8::MAX);
    let Some(last) = kept else { return vec![0] };
    let mut end = prefix[..=last].to_vec();
    end[last] += 1;
    end
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_is_the_next_prefix_or_that_of_all_keys() {
        assert_eq!(after_prefix(b"ab"), b"ac");
        assert_eq!(after_prefix(b"a\xff\xff"), b"b");
        assert_eq!(after_prefix(b"\xff"), b"\0");
        assert_eq!(after_prefix(b""), b"\0");
    }
}
