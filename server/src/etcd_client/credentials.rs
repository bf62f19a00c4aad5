//! Authenticates calls. A token is requested with the password, and again after it has expired.

use taffrail_proto::etcdserverpb::AuthenticateRequest;
use taffrail_proto::etcdserverpb::auth_client::AuthClient;
use tokio::sync::Mutex;
use tonic::metadata::AsciiMetadataValue;
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::Channel;
use tonic::{Request, Status};

use super::ClientUser;

/// A connection that adds a token to each call.
pub type AuthenticatedChannel = InterceptedService<Channel, TokenInterceptor>;

/// Adds the token to the metadata of each call.
#[derive(Clone)]
pub struct TokenInterceptor(Option<AsciiMetadataValue>);

impl Interceptor for TokenInterceptor {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        if let Some(token) = &self.0 {
            request.metadata_mut().insert("token", token.clone());
        }
        Ok(request)
    }
}

pub(super) struct Tokens {
    pub user: Option<ClientUser>,
    token: Mutex<Option<AsciiMetadataValue>>,
}

/// The response to a password if authentication is disabled. Calls then need no token (etcd client.go, getToken).
const NOT_ENABLED: &str = "etcdserver: authentication is not enabled";

impl Tokens {
    pub fn of(user: Option<ClientUser>) -> Self {
        let token = Mutex::new(None);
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
        *self.token.lock().await = None;
    }

    pub async fn authenticate(&self, channel: Channel) -> Result<AuthenticatedChannel, Status> {
        let Some(user) = &self.user else {
            return Ok(InterceptedService::new(channel, TokenInterceptor(None)));
        };
        let mut token = self.token.lock().await;
        if token.is_none() {
            *token = fetch_token(user, channel.clone()).await?;
        }
        Ok(InterceptedService::new(channel, TokenInterceptor(token.clone())))
    }
}

async fn fetch_token(user: &ClientUser, channel: Channel) -> Result<Option<AsciiMetadataValue>, Status> {
    let request = AuthenticateRequest {
        name: user.name.clone(),
        password: user.password.clone(),
    };
    match AuthClient::new(channel).authenticate(request).await {
        Ok(answer) => {
            let token = answer.into_inner().token.parse();
            token
                .map(Some)
                .map_err(|_| Status::internal("the token cannot be sent"))
        }
        Err(status) if status.message() == NOT_ENABLED => Ok(None),
        Err(status) => Err(status),
    }
}
