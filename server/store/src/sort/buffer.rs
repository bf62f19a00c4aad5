//! Sorts as many rows as fit into memory.

use std::ops::Range;

use bytes::Bytes;

use super::SortedRows;

/// Rows in one allocation, which goes back to the system as a whole.
pub(super) struct RowBuffer {
    bytes_max: usize,
    bytes: Vec<u8>,
    places: Vec<Place>,
}

#[derive(Clone, Copy)]
struct Place {
    /// The first bytes in which the keys differ. Most comparisons need no more, and so do not wait for memory.
    head: u64,
    start: usize,
    key_bytes: u32,
    value_bytes: u32,
}

impl Place {
    fn key(self) -> Range<usize> {
        self.start..self.start + self.key_bytes as usize
    }

    fn value(self) -> Range<usize> {
        self.key().end..self.key().end + self.value_bytes as usize
    }
}

impl RowBuffer {
    pub(super) fn new(bytes_max: usize) -> Self {
        // Only what is written takes memory. Growing would take it twice for a moment.
        Self {
            bytes_max,
            bytes: Vec::with_capacity(bytes_max),
            places: Vec::with_capacity(bytes_max / size_of::<Place>()),
        }
    }

    /// Two rows always fit, however large they are.
    pub(super) fn takes(&self, key: &[u8], value: &[u8]) -> bool {
        let bytes = self.bytes.len() + size_of_val(&self.places[..]) + key.len() + value.len();
        bytes <= self.bytes_max || self.places.len() < 2
    }

    pub(super) fn push(&mut self, key: &[u8], value: &[u8]) {
        self.places.push(Place {
            head: 0,
            start: self.bytes.len(),
            key_bytes: key.len() as u32,
            value_bytes: value.len() as u32,
        });
        self.bytes.extend_from_slice(key);
        self.bytes.extend_from_slice(value);
    }

    pub(super) fn clear(&mut self) {
        self.bytes.clear();
        self.places.clear();
    }

    fn sort(&mut self) {
        let key = |place: &Place| &self.bytes[place.key()];
        let common = self
            .places
            .iter()
            .map(key)
            .reduce(|common, key| match key.starts_with(common) {
                true => common,
                false => &common[..common.iter().zip(key).take_while(|(a, b)| a == b).count()],
            });
        let common_bytes = common.map_or(0, <[u8]>::len);
        for place in &mut self.places {
            let (rest, mut head) = (&key(place)[common_bytes..], [0; 8]);
            let head_bytes = rest.len().min(head.len());
            head[..head_bytes].copy_from_slice(&rest[..head_bytes]);
            place.head = u64::from_be_bytes(head);
        }
        self.places
            .sort_unstable_by(|a, b| a.head.cmp(&b.head).then_with(|| key(a).cmp(key(b))));
    }

    pub(super) fn sorted(&mut self) -> impl Iterator<Item = (&[u8], &[u8])> {
        self.sort();
        self.places
            .iter()
            .map(|place| (&self.bytes[place.key()], &self.bytes[place.value()]))
    }

    pub(super) fn into_sorted(mut self) -> SortedRows {
        self.sort();
        let bytes = Bytes::from(self.bytes);
        let row = move |place: Place| Ok((bytes.slice(place.key()), bytes.slice(place.value())));
        Box::new(self.places.into_iter().map(row))
    }

    /// Drops the quarter with the highest keys, and returns the lowest of those. There must be two rows.
    fn drop_last(&mut self) -> Vec<u8> {
        let key = |place: &Place| &self.bytes[place.key()];
        let kept = self.places.len() * 3 / 4;
        let (_, dropped, _) = self.places.select_nth_unstable_by_key(kept, key);
        let dropped = key(dropped).to_vec();
        self.places.truncate(kept);
        self.places.sort_unstable_by_key(|place| (place.start, place.key_bytes));
        let mut end = 0;
        for place in &mut self.places {
            self.bytes.copy_within(place.start..place.value().end, end);
            place.start = end;
            end = place.value().end;
        }
        self.bytes.truncate(end);
        dropped
    }
}

/// Keeps the rows with the lowest keys, at least one, and needs no disk.
pub(crate) struct FirstRows {
    buffer: RowBuffer,
    dropped_from: Option<Vec<u8>>,
}

impl FirstRows {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self {
            buffer: RowBuffer::new(bytes_max),
            dropped_from: None,
        }
    }

    pub(crate) fn wants(&self, key: &[u8]) -> bool {
        self.dropped_from.as_deref().is_none_or(|dropped| key < dropped)
    }

    pub(crate) fn push(&mut self, key: &[u8], value: &[u8]) {
        while self.wants(key) {
            if self.buffer.takes(key, value) {
                return self.buffer.push(key, value);
            }
            self.dropped_from = Some(self.buffer.drop_last());
        }
    }

    pub(crate) fn has_all(&self) -> bool {
        self.dropped_from.is_none()
    }

    pub(crate) fn finish(self) -> SortedRows {
        self.buffer.into_sorted()
    }
}
