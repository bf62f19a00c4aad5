//! All errors with their gRPC codes and etcd's exact texts. No other file contains codes.
//!
//! Clients match the texts (etcd api/v3rpc/rpctypes/error.go), so they must not change. Two errors are sent as
//! `Unknown` although etcd declares other codes for them; clients get the same from etcd.

use taffrail_member::{
    ApplyError, AuthChangeError, AuthError, AuthenticateError, BackupStreamError, ConsensusError, DowngradeError,
    LeaseError, LogRateLimit, MemberError, MoveLeaderError, RangeError, ReadError, Timeout, TxnError, WriteError,
};
use tonic::{Code, Status};

/// An error as it is sent to the client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct WireError {
    pub code: Code,
    pub text: &'static str,
}

impl From<WireError> for Status {
    fn from(refusal: WireError) -> Status {
        Status::new(refusal.code, refusal.text)
    }
}

macro_rules! refusals {
    ($($name:ident: $code:ident, $text:literal;)*) => {
        $(pub(crate) const $name: WireError = WireError { code: Code::$code, text: concat!("etcdserver: ", $text) };)*
    };
}

refusals! {
    EMPTY_KEY: InvalidArgument, "key is not provided";
    KEY_TOO_LARGE: InvalidArgument, "key is larger than 32736 bytes";
    KEY_NOT_FOUND: InvalidArgument, "key not found";
    VALUE_PROVIDED: InvalidArgument, "value is provided";
    LEASE_PROVIDED: InvalidArgument, "lease is provided";
    TOO_MANY_OPS: InvalidArgument, "too many operations in txn request";
    DUPLICATE_KEY: InvalidArgument, "duplicate key given in txn request";
    INVALID_CLIENT_API_VERSION: InvalidArgument, "invalid client api version";
    INVALID_SORT_OPTION: InvalidArgument, "invalid sort option";
    COMPACTED: OutOfRange, "mvcc: required revision has been compacted";
    FUTURE_REVISION: OutOfRange, "mvcc: required revision is a future revision";
    NO_SPACE: ResourceExhausted, "mvcc: database space exceeded";
    LEASE_NOT_FOUND: NotFound, "requested lease not found";
    LEASE_EXISTS: FailedPrecondition, "lease already exists";
    LEASE_TTL_TOO_LARGE: OutOfRange, "too large lease TTL";
    NOT_ENOUGH_STARTED: Unknown, "re-configuration failed due to not enough started members";
    MEMBER_BAD_URLS: InvalidArgument, "given member URLs are invalid";
    MEMBER_EXISTS: FailedPrecondition, "member ID already exist";
    PEER_URL_EXISTS: FailedPrecondition, "Peer URLs already exists";
    MEMBER_NOT_FOUND: NotFound, "member not found";
    MEMBER_NOT_LEARNER: FailedPrecondition, "can only promote a learner member";
    LEARNER_NOT_READY: FailedPrecondition, "can only promote a learner member which is in sync with leader";
    TOO_MANY_LEARNERS: FailedPrecondition, "too many learner members in cluster";
    UNHEALTHY: Unavailable, "unhealthy cluster";
    NOT_FOR_LEARNERS: FailedPrecondition, "rpc not supported for learner";
    REQUEST_TOO_LARGE: InvalidArgument, "request is too large";
    TOO_MANY_REQUESTS: Unknown, "too many requests";
    RESPONSE_TOO_LARGE: ResourceExhausted, "response is too large for the member's memory; use a limit, or an unsorted range outside of a transaction";
    APPLIED_WITHOUT_RESPONSE: DeadlineExceeded, "request was applied, but there is no memory for its response";
    WRITE_TOO_LARGE: ResourceExhausted, "request deletes or overwrites too much data for the member's memory; nothing was changed. Delete or write the keys in several smaller requests";
    NO_SPACE_FOR_DELETION: ResourceExhausted, "the disk has no space for the history of this deletion; nothing was changed. Compact and delete fewer keys at a time, or enlarge the volume";
    NO_STREAM_MEMORY: ResourceExhausted, "too many watchers and streams for the member's memory; close some, or give the member more memory";
    ROOT_USER_NOT_EXIST: FailedPrecondition, "root user does not exist";
    ROOT_ROLE_NOT_EXIST: FailedPrecondition, "root user does not have root role";
    USER_ALREADY_EXISTS: FailedPrecondition, "user name already exists";
    USER_EMPTY: InvalidArgument, "user name is empty";
    USER_NOT_FOUND: FailedPrecondition, "user name not found";
    ROLE_ALREADY_EXISTS: FailedPrecondition, "role name already exists";
    ROLE_NOT_FOUND: FailedPrecondition, "role name not found";
    ROLE_EMPTY: InvalidArgument, "role name is empty";
    AUTH_FAILED: InvalidArgument, "authentication failed, invalid user ID or password";
    PERMISSION_NOT_GIVEN: InvalidArgument, "permission not given";
    PERMISSION_DENIED: PermissionDenied, "permission denied";
    ROLE_NOT_GRANTED: FailedPrecondition, "role is not granted to the user";
    PERMISSION_NOT_GRANTED: FailedPrecondition, "permission is not granted to the role";
    INVALID_AUTH_TOKEN: Unauthenticated, "invalid auth token";
    INVALID_AUTH_MANAGEMENT: InvalidArgument, "invalid auth management";
    AUTH_OLD_REVISION: InvalidArgument, "revision of auth store is old";
    AUTH_NOT_ENABLED: FailedPrecondition, "authentication is not enabled";
    NO_LEADER: Unavailable, "no leader";
    NOT_LEADER: FailedPrecondition, "not leader";
    LEADER_CHANGED: Unavailable, "leader changed";
    STOPPED: Unavailable, "server stopped";
    TIMED_OUT: Unavailable, "request timed out";
    TIMED_OUT_LEADER_FAILED: Unavailable, "request timed out, possibly due to previous leader failure";
    TIMED_OUT_CONNECTION_LOST: Unavailable, "request timed out, possibly due to connection lost";
    TRANSFER_TIMED_OUT: Unknown, "request timed out, leader transfer took too long";
    CORRUPT: DataLoss, "corrupt cluster";
    BAD_LEADER_TRANSFEREE: FailedPrecondition, "bad leader transferee";
    WRONG_DOWNGRADE_VERSION: InvalidArgument, "wrong downgrade target version format";
    DOWNGRADE_IN_PROCESS: FailedPrecondition, "cluster has a downgrade job in progress";
    NO_INFLIGHT_DOWNGRADE: FailedPrecondition, "no inflight downgrade job";
    INVALID_DOWNGRADE_TARGET: InvalidArgument, "invalid downgrade target version";
    CLUSTER_VERSION_UNAVAILABLE: FailedPrecondition, "cluster version not found during downgrade";
    UNKNOWN_METHOD: Unknown, "unknown method";
}

/// An error text without etcd's usual prefix.
const fn unprefixed(code: Code, text: &'static str) -> WireError {
    WireError { code, text }
}

// etcd has no code for this error, so its inner text is sent.
const NO_PASSWORD_USER: WireError = unprefixed(
    Code::Unknown,
    "auth: authentication failed, password was given for no password user",
);

// Errors of etcd's concurrency library, which have no codes (client/v3/concurrency).
pub(crate) const SESSION_EXPIRED: WireError = unprefixed(Code::Unknown, "mutex: session is expired");
pub(crate) const NOT_ELECTED_LEADER: WireError = unprefixed(Code::Unknown, "election: not leader");
pub(crate) const NO_ELECTED_LEADER: WireError = unprefixed(Code::Unknown, "election: no leader");
pub(crate) const MISSING_LEADER_KEY: WireError = unprefixed(Code::Unknown, "\"leader\" field must be provided");

// These errors make a client fall back to Range.
pub(crate) const NO_RANGE_STREAM: WireError = unprefixed(
    Code::Unimplemented,
    "unknown method RangeStream for service etcdserverpb.KV",
);
pub(crate) const NO_CUSTOM_ORDER: WireError =
    unprefixed(Code::Unimplemented, "RangeStream does not support custom sort orders");
pub(crate) const NO_REVISION_FILTERS: WireError =
    unprefixed(Code::Unimplemented, "RangeStream does not support revision filters");

/// Changes the code of an error to `Unknown`. etcd's Lock and Election services are clients of their own server and
/// lose the codes. "Server stopped" keeps its code, so that clients try another member.
pub(crate) fn as_unknown(status: Status) -> Status {
    if status.message() == STOPPED.text {
        return status;
    }
    Status::unknown(status.message())
}

pub(crate) fn apply(error: &ApplyError) -> Status {
    match error {
        ApplyError::Compacted(_) => COMPACTED.into(),
        ApplyError::FutureRevision(_) => FUTURE_REVISION.into(),
        ApplyError::KeyNotFound(_) => KEY_NOT_FOUND.into(),
        ApplyError::LeaseNotFound(_) => LEASE_NOT_FOUND.into(),
        ApplyError::LeaseExists(_) => LEASE_EXISTS.into(),
        ApplyError::NoSpace(_) => NO_SPACE.into(),
        ApplyError::Corrupt(_) => CORRUPT.into(),
        ApplyError::Auth(error) => auth(error).into(),
        ApplyError::Malformed(why) => Status::invalid_argument(format!("etcdserver: malformed request: {why}")),
    }
}

fn consensus(error: &ConsensusError) -> Status {
    match error {
        ConsensusError::NoLeader => NO_LEADER.into(),
        ConsensusError::LeaderChanged => LEADER_CHANGED.into(),
        ConsensusError::Stopped => STOPPED.into(),
    }
}

pub(crate) fn write(error: WriteError) -> Status {
    match error {
        WriteError::TooLarge { .. } => REQUEST_TOO_LARGE.into(),
        WriteError::TooManyRequests => TOO_MANY_REQUESTS.into(),
        WriteError::NoSpace => NO_SPACE.into(),
        WriteError::Refused(error) => apply(&error),
        WriteError::Propose(error) => consensus(&error),
        WriteError::TimedOut(timeout) => timed_out(timeout).into(),
        WriteError::Unexpected => Status::internal("etcdserver: unexpected answer"),
    }
}

fn timed_out(timeout: Timeout) -> WireError {
    match timeout {
        Timeout::Unexplained => TIMED_OUT,
        Timeout::LeaderFailed => TIMED_OUT_LEADER_FAILED,
        Timeout::ConnectionLost => TIMED_OUT_CONNECTION_LOST,
    }
}

pub(crate) fn member(error: MemberError) -> Status {
    match member_refusal(&error) {
        Some(refusal) => refusal.into(),
        None => Status::unknown(format!("etcdserver: {error}")),
    }
}

/// Returns None for errors for which etcd has no text.
pub(crate) fn member_refusal(error: &MemberError) -> Option<WireError> {
    Some(match error {
        MemberError::NotFound(_) => MEMBER_NOT_FOUND,
        MemberError::Exists(_) => MEMBER_EXISTS,
        MemberError::PeerUrlExists => PEER_URL_EXISTS,
        MemberError::TooManyLearners => TOO_MANY_LEARNERS,
        MemberError::NotEnoughStarted => NOT_ENOUGH_STARTED,
        MemberError::Unhealthy => UNHEALTHY,
        MemberError::NotLearner => MEMBER_NOT_LEARNER,
        MemberError::LearnerNotReady => LEARNER_NOT_READY,
        MemberError::NotNow => NO_LEADER,
        MemberError::LeaderChanged => LEADER_CHANGED,
        MemberError::TimedOut(timeout) => timed_out(*timeout),
        MemberError::Stopped => STOPPED,
        MemberError::Refused(_) => return None,
    })
}

pub(crate) fn downgrade(error: DowngradeError) -> Status {
    match error {
        DowngradeError::WrongFormat => WRONG_DOWNGRADE_VERSION.into(),
        DowngradeError::InvalidTarget => INVALID_DOWNGRADE_TARGET.into(),
        DowngradeError::InProcess => DOWNGRADE_IN_PROCESS.into(),
        DowngradeError::NotInProcess => NO_INFLIGHT_DOWNGRADE.into(),
        DowngradeError::NotDecided => CLUSTER_VERSION_UNAVAILABLE.into(),
        DowngradeError::Read(error) => read(error),
        DowngradeError::Write(error) => write(error),
    }
}

pub(crate) fn move_leader(error: MoveLeaderError) -> Status {
    let refusal = match error {
        MoveLeaderError::NotLeader => NOT_LEADER,
        MoveLeaderError::BadTransferee(_) => BAD_LEADER_TRANSFEREE,
        MoveLeaderError::TimedOut => TRANSFER_TIMED_OUT,
        MoveLeaderError::Stopped => STOPPED,
    };
    refusal.into()
}

pub(crate) fn read(error: ReadError) -> Status {
    match error {
        ReadError::Range(RangeError::Compacted(_)) => COMPACTED.into(),
        ReadError::Range(RangeError::FutureRevision(_)) => FUTURE_REVISION.into(),
        ReadError::Range(RangeError::TooLarge) => RESPONSE_TOO_LARGE.into(),
        ReadError::Range(RangeError::Failure(failure)) => {
            static UNREADABLE: LogRateLimit = LogRateLimit::new();
            if UNREADABLE.is_due() {
                tracing::error!(%failure, "cannot read stored data; check the disk, and replace this member");
            }
            Status::data_loss(format!("etcdserver: {failure}"))
        }
        ReadError::Denied(error) => auth(&error).into(),
        ReadError::Barrier(error) => consensus(&error),
        ReadError::TimedOut => TIMED_OUT.into(),
    }
}

pub(crate) fn txn(error: TxnError) -> Status {
    match error {
        TxnError::Read(error) => read(error),
        TxnError::Write(error) => write(error),
    }
}

pub(crate) fn auth(error: &AuthError) -> WireError {
    match error {
        AuthError::RootUserNotExist => ROOT_USER_NOT_EXIST,
        AuthError::RootRoleNotExist => ROOT_ROLE_NOT_EXIST,
        AuthError::UserAlreadyExists => USER_ALREADY_EXISTS,
        AuthError::UserNotFound => USER_NOT_FOUND,
        AuthError::UserEmpty => USER_EMPTY,
        AuthError::RoleAlreadyExists => ROLE_ALREADY_EXISTS,
        AuthError::RoleNotFound => ROLE_NOT_FOUND,
        AuthError::RoleEmpty => ROLE_EMPTY,
        AuthError::PermissionNotGiven => PERMISSION_NOT_GIVEN,
        AuthError::PermissionDenied => PERMISSION_DENIED,
        AuthError::RoleNotGranted => ROLE_NOT_GRANTED,
        AuthError::PermissionNotGranted => PERMISSION_NOT_GRANTED,
        AuthError::NotEnabled => AUTH_NOT_ENABLED,
        AuthError::InvalidManagement => INVALID_AUTH_MANAGEMENT,
        AuthError::OldRevision => AUTH_OLD_REVISION,
        AuthError::Failed => AUTH_FAILED,
        AuthError::NoPasswordUser => NO_PASSWORD_USER,
    }
}

/// Errors for which etcd has no code are sent with their own text.
pub(crate) fn authenticate(error: AuthenticateError) -> Status {
    match error {
        AuthenticateError::Denied(error) => auth(&error).into(),
        AuthenticateError::Read(error) => read(error),
        AuthenticateError::Write(error) => write(error),
        AuthenticateError::Password(_) | AuthenticateError::Token(_) => Status::unknown(error.to_string()),
    }
}

pub(crate) fn auth_change(error: AuthChangeError) -> Status {
    match error {
        AuthChangeError::Password(error) => Status::unknown(error.to_string()),
        AuthChangeError::Write(error) => write(error),
    }
}

pub(crate) fn lease(error: LeaseError) -> Status {
    match error {
        LeaseError::TtlTooLarge(_) => LEASE_TTL_TOO_LARGE.into(),
        LeaseError::NotFound(_) => LEASE_NOT_FOUND.into(),
        // etcd sends this text without its prefix.
        LeaseError::NotPrimary => Status::unknown("not a primary lessor"),
        LeaseError::Write(error) => write(error),
        LeaseError::Read(error) => read(error),
    }
}

pub(crate) fn backup(error: &BackupStreamError) -> Status {
    Status::unknown(format!("etcdserver: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_texts_have_etcds_prefix_once() {
        assert_eq!(COMPACTED.text, "etcdserver: mvcc: required revision has been compacted");
        assert_eq!(NO_SPACE.text, "etcdserver: mvcc: database space exceeded");
    }

    #[test]
    fn each_rejected_membership_change_has_etcds_code_and_text() {
        let precondition = Code::FailedPrecondition;
        let expected = "\
            member not found|member ID already exist|Peer URLs already exists|too many learner members in cluster|\
            re-configuration failed due to not enough started members|unhealthy cluster|\
            can only promote a learner member|can only promote a learner member which is in sync with leader|\
            request timed out, possibly due to previous leader failure|\
            request timed out, possibly due to connection lost";
        let errors = [
            (MemberError::NotFound(1), Code::NotFound),
            (MemberError::Exists(1), precondition),
            (MemberError::PeerUrlExists, precondition),
            (MemberError::TooManyLearners, precondition),
            (MemberError::NotEnoughStarted, Code::Unknown),
            (MemberError::Unhealthy, Code::Unavailable),
            (MemberError::NotLearner, precondition),
            (MemberError::LearnerNotReady, precondition),
            (MemberError::TimedOut(Timeout::LeaderFailed), Code::Unavailable),
            (MemberError::TimedOut(Timeout::ConnectionLost), Code::Unavailable),
        ];
        for ((error, code), text) in errors.into_iter().zip(expected.split('|')) {
            let status = member(error);
            assert_eq!(
                (status.code(), status.message()),
                (code, &*format!("etcdserver: {text}"))
            );
        }
    }

    #[test]
    fn overload_is_reported_as_unknown_as_by_etcd() {
        let status = write(WriteError::TooManyRequests);
        assert_eq!(
            (status.code(), status.message()),
            (Code::Unknown, "etcdserver: too many requests")
        );
    }
}
