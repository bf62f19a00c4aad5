//! How far an adoption is, for `--status-addr`.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use axum::Router;
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use axum::routing::get;
use serde::Serialize;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub enum Phase {
    /// The new cluster does not answer yet, or the data of both clusters is being compared.
    #[default]
    Starting,
    /// Clients use the old cluster.
    Copying,
    /// Clients use the new cluster.
    Switched,
}

#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Progress {
    pub phase: Phase,
    /// The number of keys on the new cluster.
    pub keys: i64,
    /// The last revision that the new cluster has.
    pub revision: i64,
    /// How many later ones the old cluster has.
    pub revisions_behind: i64,
    pub revisions_per_second: i64,
    /// When the new cluster will be level, at this rate.
    pub seconds_left: Option<i64>,
    /// Why the last attempt failed.
    pub error: Option<String>,
}

#[derive(Clone, Default)]
pub struct SharedProgress(Arc<Mutex<Progress>>);

impl SharedProgress {
    pub fn lock(&self) -> MutexGuard<'_, Progress> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the endpoint `/status`.
    pub fn page(&self) -> Router {
        let this = self.clone();
        let status = async move || {
            let json = serde_json::to_string(&*this.lock()).unwrap_or_default();
            ([(CONTENT_TYPE, "application/json")], json).into_response()
        };
        Router::new().route("/status", get(status))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};
    use taffrail_crds::AdoptionStatus;

    use super::*;

    /// The member does not depend on the types of Kubernetes, so only this test ties both.
    #[test]
    fn the_operator_reads_every_field_of_the_page() {
        for phase in [Phase::Starting, Phase::Copying, Phase::Switched] {
            let page = json!(Progress {
                phase,
                keys: 1,
                revision: 2,
                revisions_behind: 3,
                revisions_per_second: 4,
                seconds_left: Some(5),
                error: Some("6".into()),
            });
            assert_eq!(json!(from_value::<AdoptionStatus>(page.clone()).unwrap()), page);
        }
    }
}
