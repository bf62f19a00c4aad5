//! The engine's blob files, which hold the rows of `values`.
//!
//! They are read here instead of by the engine. It cannot read them for a detached snapshot, would fill the block cache
//! with each list, and trusts a length that no checksum covers.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use fjall::{AbstractTree, CompressionType, Keyspace, KvSeparationOptions};
use lsm_tree::{InternalValue, ValueType};
use prost::encoding::decode_varint;
use xxhash_rust::xxh3::xxh3_128;

use crate::StoreFailure;
use crate::salvage::numbered;
use crate::schema::damaged;

pub(crate) use lsm_tree::file::BLOBS_FOLDER;

/// The unit of garbage collection. Reads and writes wait while a merge syncs its last file.
pub(super) const FILE_BYTES: u64 = 8 << 20;
/// Magic 4, checksum of key and compressed value 16, sequence number 8, three lengths 10.
pub(super) const HEADER_BYTES: usize = 38;

pub(super) fn options() -> KvSeparationOptions {
    KvSeparationOptions::default()
        .compression(CompressionType::Lz4)
        .file_target_size(FILE_BYTES)
        .separation_threshold(1)
        // Turns off the engine's garbage collection, which rewrites all stale files at once, whether they fit or not.
        .age_cutoff(0.0)
}

pub(super) struct Pointer {
    offset: u64,
    pub file: u64,
    compressed_bytes: usize,
    bytes: usize,
}

impl Pointer {
    /// Returns None if the row contains its value.
    pub fn of(row: &InternalValue) -> Result<Option<Self>, StoreFailure> {
        if row.key.value_type != ValueType::Indirection {
            return Ok(None);
        }
        let mut rest = &row.value[..];
        let mut next = || decode_varint(&mut rest).map_err(|_| damaged("values", "a pointer is too short"));
        Ok(Some(Self {
            offset: next()?,
            file: next()?,
            compressed_bytes: next()? as usize,
            bytes: next()? as usize,
        }))
    }
}

/// Returns the value of a row. The caller must hold the version of the keyspace in which it found the row.
pub(super) fn read(values: &Keyspace, row: InternalValue) -> Result<Bytes, StoreFailure> {
    let Some(pointer) = Pointer::of(&row)? else {
        return Ok(row.value.into());
    };
    let corrupt = || {
        let file = path(values, pointer.file);
        damaged(
            "values",
            &format!("{} is corrupt at byte {}", file.display(), pointer.offset),
        )
    };
    let mut blob = vec![0; HEADER_BYTES + row.key.user_key.len() + pointer.compressed_bytes];
    match open(values, pointer.file)?.read_exact_at(&mut blob, pointer.offset) {
        Err(why) if why.kind() == ErrorKind::UnexpectedEof => return Err(corrupt()),
        read => read?,
    }
    let (header, content) = blob.split_at(HEADER_BYTES);
    let compressed = content
        .strip_prefix(&*row.key.user_key)
        .filter(|_| header[4..20] == xxh3_128(content).to_le_bytes());
    let value = compressed.and_then(|compressed| lz4_flex::decompress(compressed, pointer.bytes).ok());
    value.map(Bytes::from).ok_or_else(corrupt)
}

/// Uses the engine's bounded cache of file descriptors.
fn open(values: &Keyspace, id: u64) -> io::Result<Arc<File>> {
    let (cache, key) = (
        values.tree.tree_config().descriptor_table.as_ref(),
        (values.tree.id(), id).into(),
    );
    if let Some(file) = cache.and_then(|cache| cache.access_for_blob_file(&key)) {
        return Ok(file);
    }
    let file = Arc::new(File::open(path(values, id))?);
    if let Some(cache) = cache {
        cache.insert_for_blob_file(key, file.clone());
    }
    Ok(file)
}

fn path(values: &Keyspace, id: u64) -> PathBuf {
    values.path().join(BLOBS_FOLDER).join(id.to_string())
}

/// Returns the sizes of all files by their IDs, including unfinished ones and those that only old snapshots read.
pub(super) fn on_disk(values: &Keyspace) -> Result<BTreeMap<u64, u64>, StoreFailure> {
    let files = numbered(&values.path().join(BLOBS_FOLDER), "", "")?.into_iter();
    Ok(files
        .filter_map(|(id, path)| Some((id, fs::metadata(path).ok()?.len())))
        .collect())
}

/// Deletes the output of an aborted merge. Since `before` was listed, only flushes and that merge may have run.
pub(super) fn delete_unfinished(values: &Keyspace, before: &BTreeMap<u64, u64>) -> Result<(), StoreFailure> {
    let _no_flush = values.tree.get_flush_lock();
    let used = values.tree.current_version().blob_files.clone();
    for id in on_disk(values)?
        .into_keys()
        .filter(|id| !before.contains_key(id) && !used.contains_key(*id))
    {
        fs::remove_file(path(values, id))?;
        if let Some(cache) = &values.tree.tree_config().descriptor_table {
            cache.remove_for_blob_file(&(values.tree.id(), id).into());
        }
    }
    Ok(())
}

/// Fails if a table points to a missing file. The engine does not notice that if the whole folder is missing.
pub(super) fn check_present(values: &Keyspace) -> fjall::Result<()> {
    let version = values.tree.current_version();
    for table in version.iter_tables() {
        let mut linked = table.list_blob_file_references()?.into_iter().flatten();
        if let Some(lost) = linked.find(|file| !version.blob_files.contains_key(file.blob_file_id)) {
            let why = format!("{} is missing", path(values, lost.blob_file_id).display());
            return Err(io::Error::new(ErrorKind::NotFound, why).into());
        }
    }
    Ok(())
}
