//! Brings the kept versions into the order in which they were written.
//!
//! One pass over the store makes a note about each version, and the notes are sorted on disk. A full disk must not
//! prevent a backup or a hash, nor be caused by one. So whenever space is short, the files are dropped, and each further
//! pass finds as many of the next notes as fit into memory.

use std::io::{self, ErrorKind};
use std::iter;
use std::marker::PhantomData;

use bytes::Bytes;

use super::Revision;
use super::kept::{Found, KeptVersions};
use crate::StoreFailure;
use crate::pinned::Pinned;
use crate::schema::revision;
use crate::sort::{FirstRows, SortedRows, Sorter};

/// What is sorted for a version.
pub(super) trait Note: Sized {
    /// Appends the note. It should not contain a larger value than `value_bytes_max`.
    fn write(found: &Found, value_bytes_max: usize, note: &mut Vec<u8>);
    fn read(pinned: &Pinned, revision: Revision, note: Bytes) -> Result<Self, StoreFailure>;
}

/// Is asked for each version. If it says no, reading ends with an error.
pub type IsWanted<'a> = &'a dyn Fn() -> bool;

/// Ends after an error.
pub(super) struct ByRevision<'a, N> {
    pinned: &'a Pinned,
    kept: KeptVersions,
    is_wanted: IsWanted<'a>,
    notes: SortedRows,
    stage: Stage,
    /// The last one that was returned.
    last: Option<Revision>,
    kind: PhantomData<N>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Unsorted,
    /// The bytes are those that were read since the last check of the disk.
    AllOnDisk {
        unchecked_bytes: usize,
    },
    AllInMemory,
    SomeInMemory,
}

impl<'a, N: Note> ByRevision<'a, N> {
    pub(super) fn new(pinned: &'a Pinned, kept: KeptVersions, is_wanted: IsWanted<'a>) -> Self {
        Self {
            pinned,
            kept,
            is_wanted,
            notes: Box::new(iter::empty()),
            stage: Stage::Unsorted,
            last: None,
            kind: PhantomData,
        }
    }

    fn step(&mut self) -> Result<Option<N>, StoreFailure> {
        loop {
            if let Some((key, note)) = self.notes.next().transpose()? {
                let at = revision::parse(&key)?;
                self.last = Some(at);
                self.leave_short_disk(key.len() + note.len());
                return N::read(self.pinned, at, note).map(Some);
            }
            // Frees the memory of the last pass before the next one.
            self.drop_notes(self.stage);
            match self.stage {
                Stage::Unsorted => match self.sort_all() {
                    Err(why) if why.is_no_space() => self.stage = Stage::SomeInMemory,
                    sorted => sorted?,
                },
                Stage::SomeInMemory => self.sort_next()?,
                Stage::AllOnDisk { .. } | Stage::AllInMemory => return Ok(None),
            }
        }
    }

    fn drop_notes(&mut self, stage: Stage) {
        (self.notes, self.stage) = (Box::new(iter::empty()), stage);
    }

    /// A slow client may read for hours, while writes fill the disk.
    fn leave_short_disk(&mut self, read_bytes: usize) {
        let Stage::AllOnDisk { unchecked_bytes } = &mut self.stage else {
            return;
        };
        let engine = &self.pinned.engine;
        *unchecked_bytes += read_bytes;
        if *unchecked_bytes > engine.scratch.block_bytes() {
            *unchecked_bytes = 0;
            if engine.check_spare_room(0).is_err() {
                self.drop_notes(Stage::SomeInMemory);
            }
        }
    }

    fn sort_all(&mut self) -> Result<(), StoreFailure> {
        let engine = &self.pinned.engine;
        // As much must remain as the runs take, so they never get more than half of the spare space.
        let check_room = |runs_bytes| engine.check_spare_room(runs_bytes);
        let (mut sorter, mut note) = (Sorter::new(&engine.scratch, &check_room), Vec::new());
        self.for_each_unread(|key, found| {
            note.clear();
            N::write(found, engine.scratch.block_bytes(), &mut note);
            sorter.push(key, &note)
        })?;
        self.stage = match sorter.uses_disk() {
            true => Stage::AllOnDisk { unchecked_bytes: 0 },
            false => Stage::AllInMemory,
        };
        self.notes = sorter.finish()?;
        Ok(())
    }

    fn sort_next(&mut self) -> Result<(), StoreFailure> {
        let (mut next, mut note) = (FirstRows::new(self.pinned.engine.scratch.sort_bytes), Vec::new());
        self.for_each_unread(|key, found| {
            if next.wants(key) {
                note.clear();
                N::write(found, 0, &mut note);
                next.push(key, &note);
            }
            Ok(())
        })?;
        if next.has_all() {
            self.stage = Stage::AllInMemory;
        }
        self.notes = next.finish();
        Ok(())
    }

    fn for_each_unread(
        &self,
        mut visit: impl FnMut(&[u8], &Found) -> Result<(), StoreFailure>,
    ) -> Result<(), StoreFailure> {
        self.kept.for_each(self.pinned, |found| match found.stored.revision {
            _ if !(self.is_wanted)() => Err(io::Error::from(ErrorKind::Interrupted).into()),
            at if Some(at) > self.last => visit(&revision::key(at), found),
            _ => Ok(()),
        })
    }
}

impl<N: Note> Iterator for ByRevision<'_, N> {
    type Item = Result<N, StoreFailure>;

    fn next(&mut self) -> Option<Self::Item> {
        self.step()
            .inspect_err(|_| self.drop_notes(Stage::AllInMemory))
            .transpose()
    }
}
