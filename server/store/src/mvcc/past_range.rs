//! Reads a range at an older revision: merges `current` with the versions superseded since, key by key.

use std::cmp::Ordering;
use std::iter::Peekable;

use bytes::Bytes;

use super::KeyRange;
use super::current::Keyed;
use super::past_state::{PastState, ReplacedVersions};
use super::superseded::{Superseded, SupersededKey};
use crate::StoreFailure;
use crate::schema::head::Head;

/// The keys of a range as they were at `revision`.
pub(super) struct PastRange<'a> {
    newest: Peekable<Box<dyn Iterator<Item = Keyed> + 'a>>,
    superseded: Peekable<Superseded<'a>>,
    log: ReplacedVersions<'a>,
    revision: i64,
}

impl<'a> PastRange<'a> {
    pub(super) fn new(old: &PastState<'a>, range: &KeyRange) -> Self {
        Self {
            newest: old.current.heads(range).peekable(),
            superseded: Superseded::new(old.current, range, old.revision).peekable(),
            log: old.log(),
            revision: old.revision,
        }
    }
}

enum MergeSide {
    Newest,
    Superseded,
    Both,
}

impl PastRange<'_> {
    fn side(&mut self) -> Option<MergeSide> {
        Some(match (self.newest.peek(), self.superseded.peek()) {
            (None, None) => return None,
            (Some(Ok((newest, _))), Some(Ok(old))) => match (*newest).cmp(&old.key) {
                Ordering::Less => MergeSide::Newest,
                Ordering::Equal => MergeSide::Both,
                Ordering::Greater => MergeSide::Superseded,
            },
            (Some(Err(_)), _) | (Some(_), None) => MergeSide::Newest,
            _ => MergeSide::Superseded,
        })
    }

    /// Returns the next key. The inner option is None if the key did not exist at the revision.
    fn step(&mut self) -> Option<Result<Option<(Bytes, Head)>, StoreFailure>> {
        let side = self.side()?;
        let newest = if matches!(side, MergeSide::Superseded) {
            None
        } else {
            self.newest.next()
        };
        let old = if matches!(side, MergeSide::Newest) {
            None
        } else {
            self.superseded.next()
        };
        Some(self.choose(newest, old))
    }

    fn choose(
        &self,
        newest: Option<Keyed>,
        old: Option<Result<SupersededKey, StoreFailure>>,
    ) -> Result<Option<(Bytes, Head)>, StoreFailure> {
        match newest.transpose()? {
            Some((key, record)) if record.mod_revision() <= self.revision => return Ok(Some((key, record))),
            _ => {}
        }
        match old.transpose()? {
            Some(old) => Ok(self
                .log
                .version_at(&old, self.revision)?
                .map(|record| (old.key, record.into()))),
            None => Ok(None),
        }
    }
}

impl Iterator for PastRange<'_> {
    type Item = Keyed;

    fn next(&mut self) -> Option<Keyed> {
        loop {
            match self.step()? {
                Ok(None) => {}
                Ok(Some(found)) => return Some(Ok(found)),
                Err(why) => return Some(Err(why)),
            }
        }
    }
}
