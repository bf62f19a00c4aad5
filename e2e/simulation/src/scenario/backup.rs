//! Takes a backup of a member and restores it.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use taffrail_proto::etcdserverpb::SnapshotRequest;
use taffrail_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use taffrail_store::backup::{RestoreOptions, restore};
use taffrail_store::{HashKv, Options, Store};
use tonic::transport::Channel;

const RECEIVE_BYTES_MAX: usize = 1 << 28;
const BUMP_REVISION: u64 = 1_000_000;

/// Downloads a snapshot into a file.
pub async fn save(channel: Channel, file: &Path) -> Result<()> {
    let mut client = MaintenanceClient::new(channel).max_decoding_message_size(RECEIVE_BYTES_MAX);
    let mut parts = client.snapshot(SnapshotRequest {}).await?.into_inner();
    let mut snapshot = Vec::new();
    while let Some(part) = parts.message().await? {
        snapshot.extend_from_slice(&part.blob);
    }
    std::fs::write(file, snapshot).context("cannot write the backup")
}

/// Restores a backup into empty folders inside of `folder`, as it is and with a higher revision. Returns the hash of the
/// data.
pub fn restored_hash(file: &Path, folder: &Path) -> Result<HashKv> {
    std::fs::create_dir(folder)?;
    let same = folder.join("same");
    restore(file, &same, &RestoreOptions::default(), None)?;
    let (store, applier) = Store::open(&same, &Options::default())?;
    let hash = store.view().hash_kv(0)?;
    drop((store, applier));

    let options = RestoreOptions {
        bump_revision: BUMP_REVISION,
        mark_compacted: true,
        ..RestoreOptions::default()
    };
    let raised = restore(file, &folder.join("raised"), &options, None)?.revision;
    ensure!(
        raised >= hash.hash_revision + BUMP_REVISION as i64,
        "the revision was {} and is {raised} after a restore that raises it",
        hash.hash_revision
    );
    Ok(hash)
}
