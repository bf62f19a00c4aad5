//! Streams a snapshot in etcd's file format while it is generated, so that it works on a full disk, too.

use std::io;
use std::time::Duration;

use taffrail_store::View;
use taffrail_store::backup::{BackupChunk, BackupFacts, BackupStream};
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::metrics::InProgress;
use crate::{BackupStreamError, Member};

/// Maximum number of concurrent backups; further requests wait. Each takes up to about 100 MB of memory and a thread.
pub(crate) const BACKUPS_MAX: usize = 2;
/// Chunks of 32 KiB that are buffered for the client.
const CHUNKS_AHEAD_MAX: usize = 8;
/// A client that reads nothing for this long is disconnected, because a backup keeps old store files on disk.
const CLIENT_SILENCE_MAX: Duration = Duration::from_secs(5 * 60);
/// Average time a client may take per chunk, which is 64 KiB/s, because other backups wait for their turn.
const CHUNK_TIME_MAX: Duration = Duration::from_millis(500);

/// The chunks of one backup. The last one is the checksum, or the error if the backup failed.
pub type BackupChunks = mpsc::Receiver<Result<BackupChunk, BackupStreamError>>;

impl Member {
    /// Streams the newest state in chunks. Dropping the receiver cancels the backup.
    pub async fn backup(&self, storage_version: String) -> Result<BackupChunks, BackupStreamError> {
        let backups = self.0.maintenance.backups.clone();
        let turn = backups.acquire_owned().await.map_err(io::Error::other)?;
        let view = self.view();
        let facts = self.backup_facts(&view, storage_version);
        let member = self.clone();
        let (chunks, mut made) = mpsc::channel(1);
        tokio::task::spawn_blocking(move || {
            let (_turn, _reading) = (turn, InProgress::new(&member.metrics().long_reads));
            match BackupStream::new_while(|| !chunks.is_closed(), view, facts) {
                Ok(outgoing) => send(&outgoing, &chunks),
                Err(error) => drop(chunks.blocking_send(Err(stored(&error)))),
            }
        });
        // The response begins once the data is sorted, so that clients do not take that for a stalled transfer.
        let first = made
            .recv()
            .await
            .ok_or_else(|| stored(&"the backup has ended without data"))??;
        let (ahead, stream) = mpsc::channel(CHUNKS_AHEAD_MAX);
        // The receiver is here, so this cannot fail.
        let _ = ahead.send(Ok(first)).await;
        tokio::spawn(relay(made, ahead, CLIENT_SILENCE_MAX));
        Ok(stream)
    }

    fn backup_facts(&self, view: &View, storage_version: String) -> BackupFacts {
        let position = view.position();
        BackupFacts {
            term: position.term,
            index: position.index,
            cluster_version: view.cluster_version(),
            storage_version,
            members: self.members(),
            removed_members: Vec::new(),
        }
    }
}

fn stored(error: &impl ToString) -> BackupStreamError {
    BackupStreamError::Store(error.to_string())
}

/// Blocks until the client has received everything or has disconnected.
fn send(outgoing: &BackupStream, chunks: &mpsc::Sender<Result<BackupChunk, BackupStreamError>>) {
    let summary = outgoing.summary();
    tracing::info!(
        revision = summary.revision,
        total_bytes = summary.bytes,
        "sending database snapshot to client"
    );
    let is_wanted = || !chunks.is_closed();
    let sent = outgoing.send_while(is_wanted, |chunk| {
        let taken = chunks.blocking_send(Ok(chunk));
        taken.map_err(|_| io::ErrorKind::BrokenPipe.into())
    });
    match sent {
        Ok(()) => tracing::info!(
            total_bytes = summary.bytes,
            "successfully sent database snapshot to client"
        ),
        Err(_) if chunks.is_closed() => tracing::info!("client disconnected before the whole snapshot was sent"),
        Err(error) => drop(chunks.blocking_send(Err(stored(&error)))),
    }
}

/// Forwards chunks until the client disconnects or is too slow.
async fn relay<T>(mut made: mpsc::Receiver<T>, client: mpsc::Sender<T>, silence_max: Duration) {
    let mut time_left = silence_max;
    loop {
        // Sorting may begin again if the disk is short, and must end if the client leaves.
        let next = tokio::select! {
            biased;
            next = made.recv() => next,
            () = client.closed() => None,
        };
        let Some(chunk) = next else { return };
        let started = Instant::now();
        if client.send_timeout(chunk, time_left).await.is_err() {
            return;
        }
        time_left = silence_max.min(time_left.saturating_sub(started.elapsed()) + CHUNK_TIME_MAX);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_client_that_does_not_read_cancels_its_backup() {
        let ((chunks, made), (client, mut stream)) = (mpsc::channel(1), mpsc::channel(1));
        let relayed = tokio::spawn(relay(made, client, CLIENT_SILENCE_MAX));
        for chunk in 0..3 {
            chunks.send(chunk).await.unwrap();
        }
        assert_eq!(stream.recv().await, Some(0));
        relayed.await.unwrap();
        assert!(chunks.is_closed());
    }

    #[tokio::test(start_paused = true)]
    async fn a_very_slow_client_does_not_block_other_backups() {
        let ((chunks, made), (client, mut stream)) = (mpsc::channel(1), mpsc::channel(1));
        tokio::spawn(relay(made, client, CLIENT_SILENCE_MAX));
        tokio::spawn(async move { while chunks.send(()).await.is_ok() {} });
        let mut taken = 0;
        while stream.recv().await.is_some() {
            taken += 1;
            tokio::time::sleep(CLIENT_SILENCE_MAX / 10).await;
        }
        assert!((10..20).contains(&taken), "{taken}");
    }
}
