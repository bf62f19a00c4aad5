//! Calls to one member or to any of several, with deadlines, auth tokens and safe retries.

use taffrail_client::{AuthToken, AuthenticatedChannel};
use taffrail_proto::etcdserverpb::auth_client::AuthClient;
use taffrail_proto::etcdserverpb::cluster_client::ClusterClient;
use taffrail_proto::etcdserverpb::kv_client::KvClient;
use taffrail_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use tokio::time::{Instant, timeout_at};
use tonic::{Response, Status};

use super::channels::MemberConnection;
use super::{ClientCredentials, Endpoint, EtcdError, EtcdResult, EtcdSession, MemberClient, refusal};

impl MemberConnection {
    pub(super) fn cluster(self) -> ClusterClient<AuthenticatedChannel> {
        ClusterClient::with_interceptor(self.channel, self.token)
    }

    pub(super) fn maintenance(self) -> MaintenanceClient<AuthenticatedChannel> {
        MaintenanceClient::with_interceptor(self.channel, self.token)
    }

    pub(super) fn kv(self) -> KvClient<AuthenticatedChannel> {
        KvClient::with_interceptor(self.channel, self.token)
    }

    pub(super) fn auth(self) -> AuthClient<AuthenticatedChannel> {
        AuthClient::with_interceptor(self.channel, self.token)
    }
}

/// Sends a request of a gRPC service, for example `send!(client, session, IfNotSent, auth.user_add(request))`.
macro_rules! send {
    ($client:expr, $session:expr, $retry:ident, $service:ident.$method:ident($request:expr)) => {
        $client.send(
            $session,
            $crate::calls::Retry::$retry,
            $request,
            async |connection: $crate::channels::MemberConnection, request| {
                connection.$service().$method(request).await
            },
        )
    };
}
pub(super) use send;

/// When a failed call is repeated at the next member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Retry {
    /// For reads: after any error that another member may not have.
    AfterAnyError,
    /// For writes: only if the call certainly had no effect.
    IfNotSent,
}

/// A call that failed.
#[derive(Debug)]
struct CallFailure {
    error: EtcdError,
    /// The call certainly had no effect, and another member may execute it.
    is_safe_to_repeat: bool,
}

impl CallFailure {
    fn not_sent(error: EtcdError) -> Self {
        Self {
            error,
            is_safe_to_repeat: true,
        }
    }

    fn may_retry(&self, retry: Retry) -> bool {
        use EtcdError::{NoQuorum, TimedOut, Tls, Unreachable};
        let here_only = matches!(self.error, Unreachable(_) | TimedOut(_) | Tls(_) | NoQuorum(_));
        self.is_safe_to_repeat || (retry == Retry::AfterAnyError && here_only)
    }
}

impl MemberClient {
    /// Calls the session's members one after the other until one answers. Otherwise returns the first error, or one that reports a
    /// lost quorum.
    pub(super) async fn send<Q, A, F, W>(
        &self,
        session: &EtcdSession,
        retry: Retry,
        request: Q,
        call: F,
    ) -> EtcdResult<A>
    where
        Q: Clone,
        F: Fn(MemberConnection, Q) -> W,
        W: Future<Output = Result<Response<A>, Status>>,
    {
        let mut reason = None;
        for at in &session.endpoints {
            match self.send_to(&session.credentials, at, request.clone(), &call).await {
                Ok(answer) => return Ok(answer),
                Err(failure) if !failure.may_retry(retry) => return Err(failure.error),
                Err(failure) => reason = Some(more_specific(reason, failure.error)),
            }
        }
        Err(reason.unwrap_or_else(|| EtcdError::Unreachable("there is no member to call".into())))
    }

    /// Calls this member.
    async fn send_to<Q, A, F, W>(
        &self,
        credentials: &ClientCredentials,
        at: &Endpoint,
        request: Q,
        call: F,
    ) -> Result<A, CallFailure>
    where
        Q: Clone,
        F: Fn(MemberConnection, Q) -> W,
        W: Future<Output = Result<Response<A>, Status>>,
    {
        let end = Instant::now() + self.deadline;
        let opened = timeout_at(end, self.channels.open(credentials, at)).await;
        let connection = opened
            .unwrap_or_else(|_| Err(self.timed_out()))
            .map_err(CallFailure::not_sent)?;
        let answered = timeout_at(end, self.call_authenticated(credentials, at, connection, request, call)).await;
        let answer = answered.unwrap_or_else(|_| {
            Err(CallFailure {
                error: self.timed_out(),
                is_safe_to_repeat: false,
            })
        });
        if answer.as_ref().is_err_and(|failure| lost_connection(&failure.error)) {
            self.channels.close(credentials, at);
        }
        answer
    }

    /// Calls, and repeats the call with a new token if etcd demands one. A call that was refused for this reason had no
    /// effect. A token is only requested when it is needed, because that takes a quorum, which for example Status does
    /// not.
    async fn call_authenticated<Q, A, F, W>(
        &self,
        credentials: &ClientCredentials,
        at: &Endpoint,
        connection: MemberConnection,
        request: Q,
        call: F,
    ) -> Result<A, CallFailure>
    where
        Q: Clone,
        F: Fn(MemberConnection, Q) -> W,
        W: Future<Output = Result<Response<A>, Status>>,
    {
        let has_token = connection.token.is_set();
        let first = call(connection.clone(), request.clone()).await;
        let answer = match (first, &credentials.user) {
            (Err(status), Some(user)) if refusal::needs_token(&status, has_token) => {
                let connection = self.with_token(connection, user).await.map_err(CallFailure::not_sent)?;
                self.channels.keep_token(credentials, at, &connection);
                call(connection, request).await
            }
            (first, _) => first,
        };
        answer.map(Response::into_inner).map_err(|status| self.failure(&status))
    }

    async fn with_token(
        &self,
        connection: MemberConnection,
        (name, password): &(String, String),
    ) -> Result<MemberConnection, EtcdError> {
        let token = AuthToken::log_in(connection.channel.clone(), name, password).await;
        let token = token.map_err(|status| self.refusal(&status))?;
        Ok(MemberConnection { token, ..connection })
    }

    fn failure(&self, status: &Status) -> CallFailure {
        CallFailure {
            error: self.refusal(status),
            is_safe_to_repeat: refusal::was_not_sent(status) || refusal::refused_by_learner(status),
        }
    }

    fn refusal(&self, status: &Status) -> EtcdError {
        refusal::refusal(status, self.deadline.as_secs())
    }

    pub(super) fn timed_out(&self) -> EtcdError {
        EtcdError::TimedOut(self.deadline.as_secs())
    }
}

fn lost_connection(error: &EtcdError) -> bool {
    matches!(
        error,
        EtcdError::Unreachable(_) | EtcdError::TimedOut(_) | EtcdError::Tls(_)
    )
}

fn more_specific(before: Option<EtcdError>, now: EtcdError) -> EtcdError {
    match before {
        Some(before) if !matches!(now, EtcdError::NoQuorum(_)) => before,
        _ => now,
    }
}
