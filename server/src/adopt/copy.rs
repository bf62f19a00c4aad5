//! Repeats revisions on the new cluster, several at a time.
//!
//! One at a time, it would never catch up with several clients. A transaction has an effect only if the revision before it
//! exists. So one that overtakes another is without effect, and is sent again together with those behind it.

use anyhow::{Result, bail, ensure};
use futures::future::join_all;
use taffrail_changes::Revision;
use taffrail_client::{RETRY_PAUSE, is_temporary};
use taffrail_proto::etcdserverpb::Compare;
use tonic::Status;

use super::cluster::Cluster;
use super::switch::Remote;

const TXNS_MAX: usize = 64;

/// Writes revisions that follow `copied`, which is updated with each.
pub async fn copy(new: &Cluster, revisions: &[Revision], copied: &mut i64) -> Result<()> {
    // Nothing shows whether a revision exists that only deletes keys. So the next one waits for its answer.
    for group in revisions.split_inclusive(Revision::only_deletes) {
        let mut done = 0;
        while done < group.len() {
            let sent = (done..group.len()).take(TXNS_MAX);
            let answers = join_all(sent.map(|index| {
                let before = index.checked_sub(1).and_then(|before| group[before].exists());
                write(new, &group[index], before)
            }));
            for is_written in answers.await {
                if !is_written? {
                    break;
                }
                ensure!(
                    group[done].number == *copied + 1,
                    "the old cluster did not report revision {}",
                    *copied + 1
                );
                *copied += 1;
                done += 1;
            }
        }
    }
    Ok(())
}

/// Returns false if the revision before is still missing.
async fn write(new: &Cluster, revision: &Revision, before: Option<Compare>) -> Result<bool> {
    let number = revision.number;
    let is_first = before.is_none();
    let txn = match revision.large_deletion() {
        // Its keys can only be counted once the revisions before it are written.
        Some(_) if new.revision().await? < number - 1 => return Ok(false),
        Some(range) if new.keys(&range.key, &range.range_end).await? == revision.events().len() as i64 => {
            revision.delete_once(range)
        }
        Some(_) if new.revision().await? >= number => return Ok(true),
        _ => revision.clone().into_txn(before),
    };
    loop {
        match new.txn(&txn).await {
            Ok(response) => {
                let written = response.header.unwrap_or_default().revision;
                // Deleting keys a second time succeeds, too.
                if response.succeeded && !revision.only_deletes() {
                    ensure!(
                        written == number,
                        "somebody else writes to the new cluster: it is at revision {written} instead of {number}"
                    );
                }
                ensure!(
                    response.succeeded || written != number - 1,
                    "revision {number} does not fit the data of the new cluster: create it again from a new snapshot"
                );
                // Without success, an earlier attempt may have written it.
                return Ok(written >= number);
            }
            Err(status) if is_temporary(&status) => {
                // The others fail for the same reason.
                if is_first {
                    tracing::warn!(
                        error = status.message(),
                        "cannot write to the new cluster, will try again"
                    );
                }
                tokio::time::sleep(RETRY_PAUSE).await;
            }
            Err(status) => bail!("the new cluster refuses revision {number}: {}", explain(&status)),
        }
    }
}

/// A lease can have more scattered keys than fit into one request.
fn explain(status: &Status) -> String {
    let why = status.message();
    if why.contains("larger than max") || why.contains("too large") {
        format!("{why}: start it with a larger `--max-request-bytes` until the switch")
    } else if why.contains("too many operations") {
        format!(
            "{why}: start it with a larger `--max-txn-ops` or, if it is Taffrail, with more memory until the switch"
        )
    } else {
        why.to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_names_the_limit_to_raise() {
        let advice = |why| explain(&Status::invalid_argument(why));
        assert!(advice("etcdserver: request is too large").contains("--max-request-bytes"));
        assert!(advice("etcdserver: too many operations in txn request").contains("more memory"));
        assert_eq!(
            advice("etcdserver: key is not provided"),
            "etcdserver: key is not provided"
        );
    }
}
