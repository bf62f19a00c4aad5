//! Uncommitted rows of a keyspace, merged with the committed ones.

use std::collections::{BTreeMap, btree_map};
use std::iter::Peekable;
use std::ops::Bound;

use bytes::Bytes;

use crate::engine::{Row, Rows};

/// None removes the row.
pub(crate) type Overlay = BTreeMap<Bytes, Option<Bytes>>;

/// Committed rows merged with the uncommitted ones of an overlay, in key order.
pub(crate) struct Merged<'a> {
    below: Peekable<Rows>,
    above: Peekable<btree_map::Range<'a, Bytes, Option<Bytes>>>,
}

impl<'a> Merged<'a> {
    pub(crate) fn new(below: Rows, above: &'a Overlay, bounds: (Bound<Bytes>, Bound<Bytes>)) -> Self {
        Self {
            below: below.peekable(),
            above: above.range(bounds).peekable(),
        }
    }

    /// Returns whether the next row comes from the overlay. Such a row hides a committed one with the same key.
    fn above_is_next(&mut self) -> bool {
        match (self.above.peek(), self.below.peek()) {
            (Some((above, _)), Some(Ok((below, _)))) => *above <= below,
            (Some(_), None) => true,
            (_, Some(Err(_))) | (None, _) => false,
        }
    }
}

impl Iterator for Merged<'_> {
    type Item = Row;

    fn next(&mut self) -> Option<Row> {
        while self.above_is_next() {
            let (key, value) = self.above.next()?;
            self.below
                .next_if(|below| matches!(below, Ok((hidden, _)) if hidden == key));
            if let Some(value) = value {
                return Some(Ok((key.clone(), value.clone())));
            }
        }
        self.below.next()
    }
}
