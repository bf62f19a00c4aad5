//! Errors of a member: one enum per kind of operation.

use taffrail_consensus::{ChangeError, ConsensusError};
use taffrail_store::{ApplyError, AuthError, LeaseNotFound, PermitError, RangeError, StoreFailure};

use crate::auth::PasswordError;

#[derive(Debug, thiserror::Error)]
pub enum WriteError {
    /// The encoded proposal exceeds the maximum size of an entry.
    #[error("request of {bytes} bytes is larger than {max}")]
    TooLarge { bytes: usize, max: usize },
    /// The member is behind with applying, or too many bytes are in flight.
    #[error("too many requests")]
    TooManyRequests,
    /// The quota is exceeded, or the NOSPACE alarm is active.
    #[error("database space exceeded")]
    NoSpace,
    #[error(transparent)]
    Refused(#[from] ApplyError),
    #[error(transparent)]
    Propose(#[from] ConsensusError),
    /// No response in time; the outcome is unknown.
    #[error("request timed out")]
    TimedOut(Timeout),
    /// The response has the wrong type for this entry.
    #[error("unexpected answer")]
    Unexpected,
}

#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    #[error(transparent)]
    Range(#[from] RangeError),
    /// The caller lacks the permission.
    #[error(transparent)]
    Denied(#[from] AuthError),
    #[error(transparent)]
    Barrier(#[from] ConsensusError),
    #[error("request timed out")]
    TimedOut,
}

impl From<PermitError> for ReadError {
    fn from(error: PermitError) -> Self {
        match error {
            PermitError::Auth(denied) => ReadError::Denied(denied),
            PermitError::Failure(failure) => failure.into(),
        }
    }
}

/// Why a caller got no token.
#[derive(Debug, thiserror::Error)]
pub enum AuthenticateError {
    #[error(transparent)]
    Denied(#[from] AuthError),
    #[error(transparent)]
    Password(#[from] PasswordError),
    /// The token could not be generated.
    #[error("{0}")]
    Token(String),
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Write(#[from] WriteError),
}

/// Why a change of users or roles failed.
#[derive(Debug, thiserror::Error)]
pub enum AuthChangeError {
    #[error(transparent)]
    Password(#[from] PasswordError),
    #[error(transparent)]
    Write(#[from] WriteError),
}

impl From<StoreFailure> for ReadError {
    fn from(failure: StoreFailure) -> Self {
        ReadError::Range(RangeError::Failure(failure))
    }
}

#[derive(Debug, thiserror::Error)]
pub enum LeaseError {
    #[error("lease TTL of {0} s is too large")]
    TtlTooLarge(i64),
    #[error(transparent)]
    NotFound(#[from] LeaseNotFound),
    /// This member cannot confirm that it is the leader.
    #[error("not a primary lessor")]
    NotPrimary,
    #[error(transparent)]
    Write(#[from] WriteError),
    #[error(transparent)]
    Read(#[from] ReadError),
}

/// Why a membership change failed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum MemberError {
    /// The member does not exist or was removed.
    #[error("member {0:016x} not found")]
    NotFound(u64),
    #[error("member {0:016x} exists")]
    Exists(u64),
    #[error("peer URL exists")]
    PeerUrlExists,
    #[error("too many learners")]
    TooManyLearners,
    #[error("not enough started members")]
    NotEnoughStarted,
    #[error("not in touch with enough members")]
    Unhealthy,
    #[error("not a learner")]
    NotLearner,
    #[error("learner is not in sync with the leader")]
    LearnerNotReady,
    /// Certainly nothing has changed, so the request can be retried with the current leader.
    #[error("not the leader, or busy")]
    NotNow,
    /// The change may or may not have been made.
    #[error("leader changed")]
    LeaderChanged,
    /// The change may or may not have been made.
    #[error("request timed out")]
    TimedOut(Timeout),
    #[error("stopped")]
    Stopped,
    #[error("{0}")]
    Refused(String),
}

impl From<ChangeError> for MemberError {
    fn from(error: ChangeError) -> Self {
        match error {
            ChangeError::NotLeader | ChangeError::InProgress => MemberError::NotNow,
            ChangeError::NotFound(id) => MemberError::NotFound(id),
            ChangeError::Refused(why) => MemberError::Refused(why),
            ChangeError::LeaderChanged => MemberError::LeaderChanged,
            ChangeError::Stopped => MemberError::Stopped,
        }
    }
}

/// The probable reason for a request timeout (etcd server.go, parseProposeCtxErr).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timeout {
    Unexplained,
    /// The request was in progress when the previous leader failed.
    LeaderFailed,
    /// The leader or a quorum was unreachable for the whole time.
    ConnectionLost,
}

#[derive(Debug, thiserror::Error)]
pub enum DowngradeError {
    #[error("not a version")]
    WrongFormat,
    /// A cluster can only be downgraded by one minor version.
    #[error("not a version to downgrade to")]
    InvalidTarget,
    #[error("a downgrade is under way")]
    InProcess,
    #[error("no downgrade is under way")]
    NotInProcess,
    #[error("the cluster's version is not decided yet")]
    NotDecided,
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Write(#[from] WriteError),
}

#[derive(Debug, thiserror::Error)]
pub enum BackupStreamError {
    #[error("backup: {0}")]
    Io(#[from] std::io::Error),
    #[error("backup: {0}")]
    Store(String),
}

/// Why `Defragment` has failed.
#[derive(Debug, thiserror::Error)]
pub enum DefragmentError {
    #[error("cannot finish defragmenting: no space left on device; enlarge the volume, or delete keys and compact")]
    DiskFull,
    #[error("cannot defragment: {0}")]
    Store(StoreFailure),
}
