//! The newest version of each key in a range, without walking again over what deleted keys left behind.

use std::ops::Bound;
use std::time::{Duration, Instant};
use std::vec;

use bytes::Bytes;

use super::Current;
use super::empty_spans::{Bounds, ReadAt, first_key, next_key};
use super::overlay::Merged;
use crate::engine::{Row, Rows};

/// If finding the next key takes longer, the range before it is remembered. About a thousand deleted keys. Tests
/// remember every range.
const SLOW: Duration = if cfg!(debug_assertions) {
    Duration::ZERO
} else {
    Duration::from_millis(1)
};
/// The time is taken for the first rows, because many reads want no more, and for the end. In between it is taken only
/// now and then.
const TIMED_ROWS: usize = 2;
const TIMED_EVERY: usize = 16;

/// Rows of `current` in key order.
pub(crate) struct SparseRows<'a> {
    current: Current<'a>,
    parts: vec::IntoIter<Bounds>,
    part: Option<Part<'a>>,
    order: Order,
    found: usize,
    timed: Instant,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Order {
    Ascending,
    /// Only for readers: the overlay cannot be read backwards.
    Descending,
}

/// A part of the range that may contain keys.
struct Part<'a> {
    rows: PartRows<'a>,
    bounds: Bounds,
    /// The key found last, or empty. A copy is cheaper than one more owner.
    last: Vec<u8>,
}

enum PartRows<'a> {
    Committed(Rows),
    WithChanges(Box<Merged<'a>>),
}

impl<'a> SparseRows<'a> {
    pub(crate) fn new(current: Current<'a>, bounds: Bounds, order: Order) -> Self {
        let parts = current.engine.empty_spans.parts(bounds, read_at(&current));
        Self {
            current,
            parts: parts.into_iter(),
            part: None,
            order,
            found: 0,
            timed: Instant::now(),
        }
    }

    fn open(&self, bounds: Bounds) -> Part<'a> {
        let below = self
            .current
            .snapshot
            .range(&self.current.engine.current, bounds.clone());
        let rows = match self.current.overlay {
            Some(above) if !above.is_empty() => {
                PartRows::WithChanges(Box::new(Merged::new(below, above, bounds.clone())))
            }
            _ => PartRows::Committed(below),
        };
        Part {
            rows,
            bounds,
            last: Vec::new(),
        }
    }

    fn note(&mut self, key: &[u8]) {
        self.found += 1;
        if self.found <= TIMED_ROWS || self.found.is_multiple_of(TIMED_EVERY) {
            self.passed(Some(key));
        }
        if let Some(part) = &mut self.part {
            key.clone_into(&mut part.last);
        }
    }

    /// Remembers the range that was just passed if that took long. `found` is the key behind it.
    fn passed(&mut self, found: Option<&[u8]>) {
        let is_gap_known = found.is_none() || self.found <= TIMED_ROWS;
        let now = Instant::now();
        let took = now.duration_since(std::mem::replace(&mut self.timed, now));
        // The state in the middle of an earlier transaction is that of no revision.
        let is_between_revisions = self.current.overlay.is_some() && self.current.recent.is_none();
        if took < SLOW || !is_gap_known || is_between_revisions {
            return;
        }
        let Some(part) = &self.part else { return };
        let last = Some(&part.last[..]).filter(|last| !last.is_empty());
        let (start, end) = match self.order {
            Order::Ascending => (last, found),
            Order::Descending => (found, last),
        };
        let start = start.map_or_else(|| first_key(&part.bounds.0), next_key);
        let end = end.map(Bytes::copy_from_slice).or_else(|| match &part.bounds.1 {
            Bound::Included(key) => Some(next_key(key)),
            Bound::Excluded(key) => Some(key.clone()),
            Bound::Unbounded => None,
        });
        if end.as_ref().is_none_or(|end| start < *end) {
            let spans = &self.current.engine.empty_spans;
            spans.remember(&start, end.as_deref(), read_at(&self.current));
        }
    }
}

fn read_at(current: &Current<'_>) -> ReadAt {
    match current.recent {
        Some(_) => ReadAt::Newest,
        None => ReadAt::Revision(current.revision),
    }
}

impl Part<'_> {
    fn next(&mut self, order: Order) -> Option<Row> {
        match (&mut self.rows, order) {
            (PartRows::Committed(rows), Order::Ascending) => rows.next(),
            (PartRows::Committed(rows), Order::Descending) => rows.next_back(),
            (PartRows::WithChanges(rows), _) => rows.next(),
        }
    }
}

impl Iterator for SparseRows<'_> {
    type Item = Row;

    fn next(&mut self) -> Option<Row> {
        loop {
            let Some(part) = &mut self.part else {
                let bounds = match self.order {
                    Order::Ascending => self.parts.next(),
                    Order::Descending => self.parts.next_back(),
                };
                self.part = Some(self.open(bounds?));
                continue;
            };
            let row = part.next(self.order);
            match &row {
                None => {
                    self.passed(None);
                    self.part = None;
                    continue;
                }
                Some(Ok((key, _))) => self.note(key),
                Some(Err(_)) => {}
            }
            return row;
        }
    }
}
