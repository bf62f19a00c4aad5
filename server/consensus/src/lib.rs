//! Consensus: openraft and its log, behind one type.
//!
//! Input: encoded requests to propose, read barriers, and changes of the membership. Output: answers, once the entry is
//! durable on a quorum and applied here; and every applied entry, through a [`StateListener`]. Invariants: an answer never
//! precedes the fsync of its entry. Entries are opaque to this crate.
//!
//! The path of a proposal: `node` passes it to raft, and raft appends it through `storage` to the `log`, whose writer
//! makes it durable. Once it is committed, `state_machine` passes it to the `apply` thread, which answers.

mod apply;
mod buffers;
mod config;
mod error;
mod forward;
mod leader_failure;
mod leadership;
pub mod log;
mod membership;
mod membership_change;
mod metrics;
mod node;
mod peer;
mod read_index;
mod removal;
mod shared;
mod snapshot;
mod stalls;
mod start;
mod state;
mod state_machine;
mod storage;
mod trim;
mod types;
mod worker;

#[cfg(test)]
mod tests;

pub use buffers::BufferSizes;
pub use config::{ForceNewCluster, LogSizes, NodeConfig, NodeSettings};
pub use error::{ChangeError, ConsensusError, MoveLeaderError, PeerRequestError, StartError};
pub use leadership::Follower;
pub use membership::{StoredMembers, first_membership, with_former_members};
pub use membership_change::MemberChange;
pub use metrics::{MemberId, NodeMetrics, histogram};
pub use node::{Leadership, Node, PeerRequestHandler};
pub use peer::{
    ByteStream, ClusterDescription, DescribeError, Dialer, KnownMember, Peer, PeerIdentity, PeerService, PlainDialer,
    discover,
};
pub use removal::Removal;
pub use shared::{ProposalCounts, RaftProgress};
pub use state::{ReplicatedState, StateListener};
