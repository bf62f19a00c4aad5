//! Finds versions that were superseded after a revision: in `history`, and in the generation of rows that are not
//! written there yet.

use std::cmp::Ordering;
use std::iter::Peekable;
use std::ops::Bound;

use bytes::Bytes;

use super::generation::Generation;
use super::{Current, KeyRange, Revision};
use crate::StoreFailure;
use crate::engine::{Engine, Rows, Snapshot};
use crate::schema::history;

/// After skipping this many rows one by one, seeking the next key is cheaper.
const STEPS_MAX: usize = 8;

/// The first change of a key after a revision, and the version that this change superseded.
pub(crate) struct SupersededKey {
    pub(crate) key: Bytes,
    pub(crate) superseding: Revision,
    pub(crate) mod_revision: i64,
}

/// Finds the version at a revision for each key of a range that changed after it.
pub(crate) struct Superseded<'a> {
    stored: Peekable<SupersededInHistory<'a>>,
    unwritten: Peekable<SupersededInGeneration<'a>>,
}

impl<'a> Superseded<'a> {
    pub(crate) fn new(current: Current<'a>, range: &KeyRange, revision: i64) -> Self {
        Self {
            stored: SupersededInHistory::new(current, range, revision).peekable(),
            unwritten: SupersededInGeneration::new(current, range, revision).peekable(),
        }
    }
}

impl Iterator for Superseded<'_> {
    type Item = Result<SupersededKey, StoreFailure>;

    /// For a key with stored and unwritten rows, the stored ones are older and count.
    fn next(&mut self) -> Option<Self::Item> {
        let order = match (self.stored.peek(), self.unwritten.peek()) {
            (Some(Ok(stored)), Some(unwritten)) => stored.key.cmp(&unwritten.key),
            (None, Some(_)) => Ordering::Greater,
            _ => Ordering::Less,
        };
        if order != Ordering::Less {
            let unwritten = self.unwritten.next();
            if order == Ordering::Greater {
                return unwritten.map(Ok);
            }
        }
        self.stored.next()
    }
}

/// The part of [`Superseded`] that comes from the generation.
struct SupersededInGeneration<'a> {
    generation: &'a Generation,
    range: KeyRange,
    revision: i64,
    newest: i64,
    from: Bound<Bytes>,
}

impl<'a> SupersededInGeneration<'a> {
    fn new(current: Current<'a>, range: &KeyRange, revision: i64) -> Self {
        Self {
            generation: current.generation,
            range: range.clone(),
            revision,
            newest: current.revision,
            from: range.bounds().map_or(Bound::Unbounded, |(from, _)| from),
        }
    }
}

impl Iterator for SupersededInGeneration<'_> {
    type Item = SupersededKey;

    fn next(&mut self) -> Option<SupersededKey> {
        let found = self.generation.first(&self.from, self.revision, self.newest)?;
        self.from = Bound::Excluded(found.key.clone());
        self.range.contains(&found.key).then_some(found)
    }
}

/// The part of [`Superseded`] that comes from `history`.
struct SupersededInHistory<'a> {
    engine: &'a Engine,
    snapshot: &'a Snapshot,
    revision: i64,
    end: Option<Vec<u8>>,
    rows: Option<Rows>,
    steps: usize,
    /// Prefix of the key returned last. Its other rows are skipped.
    done: Vec<u8>,
}

impl<'a> SupersededInHistory<'a> {
    fn new(current: Current<'a>, range: &KeyRange, revision: i64) -> Self {
        let (engine, snapshot) = (current.engine, current.snapshot);
        let mut new = Self {
            engine,
            snapshot,
            revision,
            end: None,
            rows: None,
            steps: 0,
            done: Vec::new(),
        };
        match range {
            KeyRange::Empty => {}
            KeyRange::One(key) => {
                let prefix = history::prefix(key);
                new.end = Some(after(&prefix));
                new.seek(history::with_revision(
                    prefix,
                    Revision {
                        main: revision + 1,
                        sub: 0,
                    },
                ));
            }
            KeyRange::Span { start, end } => {
                new.end = end.as_ref().map(|end| history::prefix(end));
                new.seek(history::prefix(start));
            }
        }
        new
    }

    fn seek(&mut self, from: Vec<u8>) {
        self.steps = 0;
        let rows = match &self.end {
            Some(end) => self.snapshot.range(&self.engine.history, from..end.clone()),
            None => self.snapshot.range(&self.engine.history, from..),
        };
        self.rows = Some(rows);
    }

    fn step(&mut self) -> Result<Option<SupersededKey>, StoreFailure> {
        while let Some(row) = self.rows.as_mut().and_then(Iterator::next) {
            let (key, value) = row?;
            let (prefix, superseding) = history::split_key(&key)?;
            if prefix == self.done {
                self.step_over(prefix, None);
            } else if superseding.main <= self.revision {
                self.step_over(
                    prefix,
                    Some(Revision {
                        main: self.revision + 1,
                        sub: 0,
                    }),
                );
            } else {
                self.steps = 0;
                self.done = prefix.to_vec();
                let (key, mod_revision) = (history::user_key(prefix)?.into(), history::parse_value(&value)?);
                return Ok(Some(SupersededKey {
                    key,
                    superseding,
                    mod_revision,
                }));
            }
        }
        Ok(None)
    }

    /// Iterators of the engine cannot seek, so after several skipped rows a new one starts at the target.
    fn step_over(&mut self, prefix: &[u8], to: Option<Revision>) {
        self.steps += 1;
        if self.steps >= STEPS_MAX {
            self.seek(match to {
                Some(revision) => history::with_revision(prefix.to_vec(), revision),
                None => after(prefix),
            });
        }
    }
}

/// Returns the first key after all rows of this one.
fn after(prefix: &[u8]) -> Vec<u8> {
    let mut after = prefix.to_vec();
    // The last byte of the prefix is 01, from the end mark.
    if let Some(last) = after.last_mut() {
        *last += 1;
    }
    after
}

impl Iterator for SupersededInHistory<'_> {
    type Item = Result<SupersededKey, StoreFailure>;

    fn next(&mut self) -> Option<Self::Item> {
        self.step().transpose()
    }
}
