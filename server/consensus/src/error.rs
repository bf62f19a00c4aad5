//! Errors: one enum per operation.

use std::io;

use crate::log::OpenLogError;

#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error("{0}")]
    Log(String),
    #[error("consensus settings: {0}")]
    Settings(String),
    #[error("the state could not be made durable: {0}")]
    State(String),
    #[error("raft could not start: {0}")]
    Raft(String),
    #[error("member {0:x} reports that this member was removed")]
    RemovalReported(u64),
}

impl From<OpenLogError> for StartError {
    fn from(error: OpenLogError) -> Self {
        Self::Log(error.to_string())
    }
}

impl StartError {
    pub(crate) fn thread(error: io::Error) -> Self {
        Self::Settings(format!("a thread could not be started: {error}"))
    }
}

/// Why a proposal has no answer, or a read barrier was not confirmed.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ConsensusError {
    /// The proposal was certainly not appended.
    #[error("no leader")]
    NoLeader,
    /// The proposal may or may not be applied.
    #[error("leader changed")]
    LeaderChanged,
    /// The node has stopped. The proposal may or may not be applied.
    #[error("node stopped")]
    Stopped,
}

/// Why the membership was not changed.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ChangeError {
    #[error("not the leader")]
    NotLeader,
    #[error("member {0:016x} is not in the cluster")]
    NotFound(u64),
    #[error("another change is in progress")]
    InProgress,
    #[error("{0}")]
    Refused(String),
    /// The change may or may not take effect.
    #[error("outcome unknown: the leader changed")]
    LeaderChanged,
    #[error("node stopped")]
    Stopped,
}

#[derive(Debug, Clone, thiserror::Error)]
pub enum MoveLeaderError {
    #[error("not the leader")]
    NotLeader,
    /// The member is a learner, or not in the cluster.
    #[error("member {0:016x} cannot lead")]
    BadTransferee(u64),
    #[error("leader transfer took too long")]
    TimedOut,
    #[error("node stopped")]
    Stopped,
}

#[derive(Debug, Clone, thiserror::Error)]
pub enum PeerRequestError {
    #[error("member {0:016x} cannot be reached")]
    Unreachable(u64),
    #[error("no answer in time")]
    TimedOut,
    /// The error that the other member returned.
    #[error("{0}")]
    Refused(String),
}
