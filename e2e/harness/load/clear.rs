//! Prepares a cluster for a run that was used before.

use std::time::Duration;

use anyhow::{Context, Result};
use tokio::time::{Instant, sleep, timeout};

use super::call;
use super::connection::CALL_TIMEOUT;
use super::endpoints::Endpoints;
use crate::history::{Delete, Request, Span};

const TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Deletes the keys that the workload uses, and no others. Returns the revision from which a run may start.
pub async fn clear(endpoints: &Endpoints) -> Result<i64> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match try_to_clear(endpoints).await {
            Err(error) if Instant::now() > deadline => return Err(error.context("the cluster accepts no write")),
            Err(_) => sleep(RETRY_PAUSE).await,
            Ok(base) => return Ok(base),
        }
    }
}

async fn try_to_clear(endpoints: &Endpoints) -> Result<i64> {
    let everything = Request::Delete(Delete::new(Span::all(), false));
    let response = timeout(CALL_TIMEOUT, call::call(endpoints.connect(0).await?, &everything)).await;
    Ok(response.context("no response in time")??.revision)
}
