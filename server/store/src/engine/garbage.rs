//! Collects the garbage in blob files.
//!
//! A merge of the bottom tables writes the live values of the chosen files again, through the compaction filter. The
//! engine counts the pointers that merges drop, and deletes a file when none is left. So a wrong choice here costs time
//! or space, but no data.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::{Arc, Mutex, PoisonError};

use fjall::{AbstractTree, Keyspace};
use lsm_tree::compaction::PullDown;
use xxhash_rust::xxh3::xxh3_64;

use super::blobs::{self, Pointer};
use super::garbage_plan::{BlobFile, Totals};
use super::levels::{ABOVE_BOTTOM, BOTTOM};
use crate::StoreFailure;

/// Hashes of the keys whose values a merge writes again.
#[derive(Default)]
pub(super) struct MovedKeys(HashSet<u64>);

impl MovedKeys {
    pub fn of_files(values: &Keyspace, files: &[u64]) -> Result<Self, StoreFailure> {
        let (files, mut keys) = (BTreeSet::from_iter(files), HashSet::new());
        for table in values.tree.current_version().iter_tables() {
            for row in table.scan().map_err(fjall::Error::from)? {
                let row = row.map_err(fjall::Error::from)?;
                if Pointer::of(&row)?.is_some_and(|pointer| files.contains(&pointer.file)) {
                    keys.insert(xxh3_64(&row.key.user_key));
                }
            }
        }
        Ok(Self(keys))
    }

    pub fn contains(&self, key: &[u8]) -> bool {
        !self.0.is_empty() && self.0.contains(&xxh3_64(key))
    }
}

/// Hands the keys to the filter of the next merge.
#[derive(Default)]
pub(super) struct Relocation(Mutex<MovedKeys>);

impl Relocation {
    pub fn run(&self, values: &Keyspace, keys: MovedKeys, oldest_read: u64) -> fjall::Result<()> {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = keys;
        Ok(values
            .tree
            .compact(Arc::new(PullDown(ABOVE_BOTTOM, BOTTOM)), oldest_read)?)
    }

    pub fn take(&self) -> MovedKeys {
        std::mem::take(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

pub(super) fn totals(values: &Keyspace, room_bytes: u64) -> Totals {
    let version = values.tree.current_version();
    let stale_bytes = version.gc_stats().stale_bytes();
    Totals {
        files: version.blob_files.len(),
        live_bytes: version.blob_files.on_disk_size().saturating_sub(stale_bytes),
        stale_bytes,
        index_bytes: version.iter_tables().map(|table| table.metadata.file_size).sum(),
        room_bytes,
    }
}

#[derive(Default)]
pub(super) struct Survey {
    /// Files to which only bottom tables point.
    pub movable: Vec<BlobFile>,
    pub has_unused_files: bool,
    /// Size of the files that were collected before, but which an old snapshot still reads.
    pub pinned_bytes: u64,
    pub on_disk: BTreeMap<u64, u64>,
}

pub(super) fn survey(values: &Keyspace) -> Result<Survey, StoreFailure> {
    let version = values.tree.current_version();
    let (mut live, mut above_bottom) = (BTreeMap::<u64, (u64, u64)>::new(), BTreeSet::new());
    for (level, runs) in (0..).zip(version.iter_levels()) {
        for table in runs.iter().flat_map(|run| run.iter()) {
            for linked in table
                .list_blob_file_references()
                .map_err(fjall::Error::from)?
                .into_iter()
                .flatten()
            {
                let (rows, bytes) = live.entry(linked.blob_file_id).or_default();
                *rows += linked.len as u64;
                *bytes += linked.on_disk_bytes + (linked.len * blobs::HEADER_BYTES) as u64;
                above_bottom.extend((level != BOTTOM).then_some(linked.blob_file_id));
            }
        }
    }
    let newest = version.blob_files.list_ids().max();
    let mut survey = Survey {
        on_disk: blobs::on_disk(values)?,
        ..Survey::default()
    };
    for (&id, &bytes) in &survey.on_disk {
        match (version.blob_files.get(id), live.get(&id)) {
            (None, _) if Some(&id) < newest => survey.pinned_bytes += bytes,
            (Some(_), None) => survey.has_unused_files = true,
            (Some(file), Some(&(live_rows, live_bytes))) if !above_bottom.contains(&id) => {
                let live_bytes = if live_rows == file.len() {
                    bytes
                } else {
                    live_bytes.min(bytes)
                };
                survey.movable.push(BlobFile {
                    id,
                    bytes,
                    live_bytes,
                    live_rows,
                });
            }
            _ => {}
        }
    }
    Ok(survey)
}

/// The engine deletes unused files only in the merge after the one that dropped their last pointer. This merge is
/// cheap, because these two levels are normally empty.
pub(super) fn delete_unused_files(values: &Keyspace, oldest_read: u64) -> fjall::Result<()> {
    Ok(values.tree.compact(Arc::new(PullDown(2, 3)), oldest_read)?)
}
