//! Fills a cluster up to its quota with large values, and deletes them.

use anyhow::Result;
use taffrail_e2e::client::Client;
use taffrail_e2e::requests::{delete_range, put};
use tonic::Code;

use crate::cluster::retry;

const PUTS_MAX: usize = 12;

pub async fn fill(client: &Client, value: &[u8]) -> Result<()> {
    for number in 0..PUTS_MAX {
        let written = client.kv().put(put(format!("space/{number}"), value.to_vec())).await;
        if written.is_err_and(|status| status.code() == Code::ResourceExhausted) {
            break;
        }
    }
    retry(async || Ok(client.kv().delete_range(delete_range("space/", "space0")).await?)).await?;
    Ok(())
}

/// Returns whether writes are accepted.
pub async fn has_space(client: &Client) -> bool {
    client.kv().put(put("space", "")).await.is_ok()
}
