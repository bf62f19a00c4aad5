//! Shows which changes are stored, on the page `/status` of the pod.

use std::convert::Infallible;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use axum::Router;
use axum::http::header::CONTENT_TYPE;
use axum::routing::get;
use jiff::Timestamp;

use taffrail_etcd_client::{DataError, EtcdSession, MemberClient};
use tokio::net::TcpListener;
use tokio::sync::SetOnce;
use tokio::time::sleep;

use super::POLL_INTERVAL;
use crate::mount_paths::MountPaths;
use crate::request::{MemberAddress, RecorderStatus};
use crate::{Reason, WorkFailure};

pub const CALL_MAX: Duration = Duration::from_secs(10);
pub const CHECK_INTERVAL: Duration = Duration::from_secs(2);
#[derive(Clone, Default)]
pub struct SharedStatus {
    stored: Arc<Mutex<RecorderStatus>>,
    recording_error: Arc<Mutex<Option<String>>>,
    /// The last revision in the store when it first answered.
    found: Arc<SetOnce<i64>>,
}

impl SharedStatus {
    pub fn lock(&self) -> MutexGuard<'_, RecorderStatus> {
        self.stored.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn set_recording_error(&self, error: Option<String>) {
        *self.recording_error.lock().unwrap_or_else(PoisonError::into_inner) = error;
    }

    pub fn found_in_store(&self, revision: i64) {
        // Only the first time counts.
        let _ = self.found.set(revision);
    }

    /// Returns the last revision that earlier pods have stored, once the store has told it.
    pub async fn stored_before(&self) -> i64 {
        *self.found.wait().await
    }

    fn page(&self) -> String {
        let mut page = self.lock().clone();
        let recording_error = self.recording_error.lock().unwrap_or_else(PoisonError::into_inner);
        page.changes.error = page.changes.error.or_else(|| recording_error.clone());
        serde_json::to_string(&page).unwrap_or_default()
    }

    /// Serves the page until it fails.
    pub async fn serve(&self, port: u16) -> WorkFailure {
        let this = self.clone();
        let status = async move || ([(CONTENT_TYPE, "application/json")], this.page());
        let page = Router::new().route("/status", get(status));
        // An IPv6 socket also accepts IPv4, but some machines have no IPv6.
        let listener = match TcpListener::bind((Ipv6Addr::UNSPECIFIED, port)).await {
            Err(_) => TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).await,
            bound => bound,
        };
        let served = match listener {
            Ok(listener) => axum::serve(listener, page).await,
            Err(error) => Err(error),
        };
        let why = served.err().map_or_else(String::new, |error| format!(": {error}"));
        WorkFailure::new(Reason::Failed, format!("the status page on port {port} has ended{why}"))
    }

    /// Compares the last stored revision with the newest one again and again, to find out until when all is stored.
    pub async fn check(&self, cluster: &MemberAddress, mount_paths: &MountPaths) -> Infallible {
        // It keeps its connection.
        let client = MemberClient::new(CALL_MAX);
        loop {
            let now = Timestamp::now();
            match self.wait_until_stored(&client, cluster, mount_paths).await {
                Ok(()) => self.lock().changes.complete_until = Some(now.to_string()),
                Err(why) => tracing::warn!(why, "cannot compare the stored changes with the cluster"),
            }
            sleep(CHECK_INTERVAL).await;
        }
    }

    /// Returns once everything is stored that the cluster contains now.
    async fn wait_until_stored(
        &self,
        client: &MemberClient,
        cluster: &MemberAddress,
        mount_paths: &MountPaths,
    ) -> Result<(), String> {
        let credentials = mount_paths.member_credentials(&cluster.url);
        let session = EtcdSession::new(&credentials.map_err(|failure| failure.message)?, &[cluster.endpoint()]);
        let newest = client
            .newest_revision(&session)
            .await
            .map_err(|error| error.to_string())?;
        // A new or restored cluster may have nothing to record.
        let has_history = newest > 1
            && (self.lock().changes.revision > 0
                || !matches!(
                    client.check_readable(&session, newest - 1).await,
                    Err(DataError::Compacted)
                ));
        while has_history && self.lock().changes.revision < newest {
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }
}
