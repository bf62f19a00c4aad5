//! Authenticates calls. A token is requested with the password, and again after it has expired.

use std::fmt;

use taffrail_proto::etcdserverpb::AuthenticateRequest;
use taffrail_proto::etcdserverpb::auth_client::AuthClient;
use tokio::sync::Mutex;
use tonic::metadata::AsciiMetadataValue;
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::Channel;
use tonic::{Request, Status};

#[derive(Clone, PartialEq, Eq)]
pub struct ClientUser {
    pub name: String,
    pub password: String,
}

/// Omits the password, so that it does not appear in logs.
impl fmt::Debug for ClientUser {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("User").field("name", &self.name).finish_non_exhaustive()
    }
}

impl ClientUser {
    /// Parses `name`, or `name:password` if no separate password is given. Returns None without a name. A final newline
    /// does not belong to the password: editors and `base64` add one to Secrets.
    pub fn parse(user: &str, password: &str) -> Option<ClientUser> {
        let (name, password) = match user.split_once(':') {
            Some((name, beside)) if password.is_empty() => (name, beside),
            _ => (user, password),
        };
        let (name, password) = (name.to_owned(), password.trim_end_matches(['\r', '\n']).to_owned());
        (!name.is_empty()).then_some(ClientUser { name, password })
    }
}

/// A connection that adds a token to each call.
pub type AuthenticatedChannel = InterceptedService<Channel, AuthToken>;

/// Adds the token to the metadata of each call.
#[derive(Clone, Debug, Default)]
pub struct AuthToken(Option<AsciiMetadataValue>);

impl AuthToken {
    /// Asks for a token, which takes a quorum.
    pub async fn log_in(channel: Channel, name: &str, password: &str) -> Result<Self, Status> {
        let request = AuthenticateRequest {
            name: name.to_owned(),
            password: password.to_owned(),
        };
        let answer = AuthClient::new(channel).authenticate(request).await?;
        let token = answer.into_inner().token.parse();
        Ok(Self(Some(
            token.map_err(|_| Status::internal("the token cannot be sent"))?,
        )))
    }

    pub fn is_set(&self) -> bool {
        self.0.is_some()
    }
}

impl Interceptor for AuthToken {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        if let Some(token) = &self.0 {
            request.metadata_mut().insert("token", token.clone());
        }
        Ok(request)
    }
}

pub(super) struct Tokens {
    pub user: Option<ClientUser>,
    token: Mutex<AuthToken>,
}

/// The response to a password if authentication is disabled. Calls then need no token (etcd client.go, getToken).
const NOT_ENABLED: &str = "etcdserver: authentication is not enabled";

impl Tokens {
    pub fn of(user: Option<ClientUser>) -> Self {
        let token = Mutex::default();
        Tokens { user, token }
    }

    /// Returns whether a new token may help.
    pub fn is_expired(status: &Status) -> bool {
        matches!(
            status.message(),
            "etcdserver: invalid auth token" | "etcdserver: revision of auth store is old"
        )
    }

    pub async fn clear(&self) {
        *self.token.lock().await = AuthToken::default();
    }

    pub async fn authenticate(&self, channel: Channel) -> Result<AuthenticatedChannel, Status> {
        let Some(user) = &self.user else {
            return Ok(InterceptedService::new(channel, AuthToken(None)));
        };
        let mut token = self.token.lock().await;
        if !token.is_set() {
            match AuthToken::log_in(channel.clone(), &user.name, &user.password).await {
                Err(status) if status.message() == NOT_ENABLED => {}
                answer => *token = answer?,
            }
        }
        Ok(InterceptedService::new(channel, token.clone()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_is_separate_or_follows_the_name() {
        let user = |user, password| ClientUser::parse(user, password).map(|user| (user.name, user.password));
        let expected = Some(("root".to_owned(), "secret".to_owned()));
        assert_eq!(user("root", "secret"), expected);
        assert_eq!(user("root:secret", ""), expected);
        assert_eq!(user("root", "secret\n"), expected);
        assert_eq!(user("", "secret"), None);
    }

    #[test]
    fn a_password_is_not_shown() {
        assert!(!format!("{:?}", ClientUser::parse("root:secret", "")).contains("secret"));
    }
}
