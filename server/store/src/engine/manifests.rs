//! Chooses among the manifests of a keyspace.
//!
//! After each flush and merge, the engine lists the tables of the keyspace in a new manifest `vN`, and writes N to the
//! file `current`. In a copy, that manifest or one of its tables can be missing, while another one is complete.

use std::fs;
use std::path::Path;

use lsm_tree::{AbstractTree, AnyTree, Config, Guard, SeqNo, SequenceNumberCounter};
use tempfile::TempDir;
use xxhash_rust::xxh3::xxh3_128;

use super::{BLOBS_FOLDER, blobs};
use crate::StoreFailure;
use crate::salvage::{inconsistent, is_damage, numbered};
use crate::schema::head::Head;
use crate::schema::state::{self, StateRow};
use crate::state::State;
use crate::stopped::{mirror_engine, temporary_dir};

const HEAD: &str = "current";

/// The tables of one manifest, without the rows of any journal.
pub(crate) struct Tables {
    tree: AnyTree,
    /// The content of `current` that selects the manifest: number 8, checksum 16, kind of checksum 1.
    head: Vec<u8>,
    /// The engine would have chosen the same manifest.
    pub is_current: bool,
    _copy: TempDir,
}

impl Tables {
    /// Returns the newest complete set of tables that has no batch after `seqno_max`.
    pub fn newest(keyspace: &Path, seqno_max: u64) -> Result<Self, StoreFailure> {
        let mut why = "are incomplete or damaged";
        for (number, manifest) in numbered(keyspace, "v", "")?.iter().rev() {
            match Self::open(keyspace, *number, manifest) {
                Ok(tables) if tables.seqno() <= Some(seqno_max) => return Ok(tables),
                Ok(_) => why = "are newer than the rest of the store",
                Err(failure) if is_damage(&failure) => {}
                Err(failure) => return Err(failure),
            }
        }
        Err(inconsistent(format!("the tables in {} {why}", keyspace.display())))
    }

    fn open(keyspace: &Path, number: u64, manifest: &Path) -> Result<Self, StoreFailure> {
        let (number, checksum) = (number.to_le_bytes(), xxh3_128(&fs::read(manifest)?).to_le_bytes());
        let head = [&number[..], &checksum, &[0]].concat();
        let stored_head = fs::read(keyspace.join(HEAD)).unwrap_or_default();
        let is_current = stored_head.starts_with(&number);
        // The engine writes this checksum, but does not verify it.
        if is_current && stored_head != head {
            return Err(inconsistent("the checksum of the manifest is wrong"));
        }
        // Opening deletes the files of all other manifests.
        let copy = temporary_dir()?;
        mirror_engine(keyspace, copy.path())?;
        fs::write(copy.path().join(HEAD), &head)?;
        let config = Config::new(
            copy.path(),
            SequenceNumberCounter::default(),
            SequenceNumberCounter::default(),
        );
        let separation = keyspace.join(BLOBS_FOLDER).try_exists()?.then(blobs::options);
        let tree = config
            .with_kv_separation(separation)
            .open()
            .map_err(fjall::Error::from)?;
        Ok(Self {
            tree,
            head,
            is_current,
            _copy: copy,
        })
    }

    /// Makes a copy of the keyspace use these tables.
    pub fn select_in(&self, keyspace: &Path) -> Result<(), StoreFailure> {
        Ok(fs::write(keyspace.join(HEAD), &self.head)?)
    }

    /// Returns the sequence number of the newest batch.
    pub fn seqno(&self) -> Option<u64> {
        self.tree.get_highest_persisted_seqno()
    }

    /// Returns the sequence number of the batch that wrote a row.
    pub fn seqno_of(&self, key: &[u8]) -> Result<Option<u64>, StoreFailure> {
        let row = self
            .tree
            .get_internal_entry(key, SeqNo::MAX)
            .map_err(fjall::Error::from)?;
        Ok(row.map(|row| row.key.seqno))
    }

    /// Returns how far the tables of `system` reach.
    pub fn state_row(&self) -> Result<StateRow, StoreFailure> {
        let row = self.tree.get(state::KEY, SeqNo::MAX).map_err(fjall::Error::from)?;
        row.map_or(Ok(State::fresh().row), |row| StateRow::parse(&row))
    }

    /// Returns the newest revision of a key in the tables of `current`. Deletions leave none.
    pub fn newest_revision(&self) -> Result<i64, StoreFailure> {
        let mut newest = State::fresh().row.revision;
        for row in self.tree.iter(SeqNo::MAX, None) {
            let value = row.value().map_err(fjall::Error::from)?;
            newest = newest.max(Head::parse(value.into())?.mod_revision());
        }
        Ok(newest)
    }
}
