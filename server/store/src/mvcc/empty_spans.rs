//! Ranges without keys that took long to read.
//!
//! The engine keeps a marker for each deleted key until its tables are merged, and a read walks over these markers one
//! by one. A range where that took long is remembered here, and later reads skip it. This decides only how long reads
//! take, never what they return.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use bytes::Bytes;

/// About a thousand ranges between keys of Kubernetes.
const SPANS_BYTES_MAX: usize = 256 << 10;
/// Size of a range besides its two keys.
const SPAN_OVERHEAD_BYTES: usize = 128;
/// A read skips at most this many ranges, because each costs a search in the engine.
const SKIPPED_MAX: usize = 64;
/// A range is remembered only if no key was added to it since the read began. So many added keys are known.
const ADDED_MAX: usize = 8192;
/// Added keys are compared by this many bytes.
const ADDED_BYTES: usize = 24;

pub(crate) type Bounds = (Bound<Bytes>, Bound<Bytes>);

#[derive(Default)]
pub(crate) struct EmptySpans {
    /// Most stores have none, and then reads take no lock.
    exist: AtomicBool,
    spans: Mutex<Spans>,
}

#[derive(Default)]
struct Spans {
    /// Ranges by their first key. They do not overlap. Changed through [`Spans::insert`] and [`Spans::remove`].
    by_start: BTreeMap<Bytes, EmptySpan>,
    bytes: usize,
    /// The start of each key that was added last, with its revision.
    added: VecDeque<(i64, [u8; ADDED_BYTES])>,
    /// All keys that were added after this revision are in the list.
    added_since: i64,
    /// The last revision that added or removed a key.
    changed_at: i64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct EmptySpan {
    /// Without an end, there is no key after the start.
    end: Option<Bytes>,
    /// The first revision at which the range is empty. It still is.
    since: i64,
    /// Whether a key that was added later has set the start, and the end.
    is_cut: (bool, bool),
}

impl EmptySpan {
    fn bytes(&self, start: &[u8]) -> usize {
        start.len() + self.end.as_ref().map_or(0, Bytes::len) + SPAN_OVERHEAD_BYTES
    }
}

/// Which state is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReadAt {
    Revision(i64),
    /// The applier's state, with uncommitted changes.
    Newest,
}

impl EmptySpans {
    /// Returns the parts of a range that may contain keys, in order.
    pub(crate) fn parts(&self, (start, end): Bounds, at: ReadAt) -> Vec<Bounds> {
        if !self.exist.load(Ordering::Acquire) {
            return vec![(start, end)];
        }
        let first = first_key(&start);
        let spans = self.lock();
        let before = spans.by_start.range(..=first.clone()).next_back();
        let after = spans.by_start.range((Bound::Excluded(first), Bound::Unbounded));
        let (mut parts, mut from) = (Vec::new(), Some(start));
        for (skipped_from, span) in before.into_iter().chain(after).take(SKIPPED_MAX) {
            let Some(start) = &from else { break };
            if is_after(skipped_from, &end) {
                break;
            }
            let is_empty = match at {
                ReadAt::Revision(revision) => span.since <= revision,
                ReadAt::Newest => true,
            };
            let first = first_key(start);
            if !is_empty || span.end.as_ref().is_some_and(|end| *end <= first) {
                continue;
            }
            if *skipped_from > first {
                parts.push((start.clone(), Bound::Excluded(skipped_from.clone())));
            }
            from = span.end.clone().map(Bound::Included);
        }
        if let Some(start) = from
            && !is_after(&first_key(&start), &end)
        {
            parts.push((start, end));
        }
        parts
    }

    /// Remembers that there was no key from `start` up to, but not including, `end`.
    pub(crate) fn remember(&self, start: &[u8], end: Option<&[u8]>, at: ReadAt) {
        // Copied, because both may be slices of the engine's block.
        let (mut start, end) = (Bytes::copy_from_slice(start), end.map(Bytes::copy_from_slice));
        let spans = &mut *self.lock();
        let since = match at {
            ReadAt::Newest => spans.changed_at,
            ReadAt::Revision(revision) if spans.may_have_added(&start, end.as_ref(), revision) => return,
            ReadAt::Revision(revision) => revision,
        };
        let mut span = EmptySpan {
            end,
            since,
            is_cut: (false, false),
        };
        // Joins it with all ranges that it touches.
        while let Some((other_start, other)) = spans.touching(&start, span.end.as_ref()) {
            spans.remove(&other_start);
            start = start.min(other_start);
            span = EmptySpan {
                end: other.end.zip(span.end).map(|(one, other)| one.max(other)),
                since: other.since.max(span.since),
                ..span
            };
        }
        spans.insert(start, span);
        self.exist.store(true, Ordering::Release);
    }

    /// Must be called before a state with this key becomes visible.
    pub(crate) fn key_added(&self, key: &Bytes, revision: i64) {
        let spans = &mut *self.lock();
        spans.changed_at = revision;
        if spans.added.len() == ADDED_MAX
            && let Some((forgotten, _)) = spans.added.pop_front()
        {
            spans.added_since = forgotten;
        }
        spans.added.push_back((revision, shortened(key)));
        let Some((start, span)) = spans.before(key) else { return };
        if span.end.as_ref().is_some_and(|end| end <= key) {
            return;
        }
        spans.remove(&start);
        let next = next_key(key);
        if span.end.as_ref().is_none_or(|end| *end > next) {
            let is_cut = (true, span.is_cut.1);
            spans.insert(next, EmptySpan { is_cut, ..span.clone() });
        }
        if start < *key {
            let (end, is_cut) = (Some(key.clone()), (span.is_cut.0, true));
            spans.insert(start, EmptySpan { end, is_cut, ..span });
        }
    }

    /// Joins the ranges on both sides of a deleted key.
    pub(crate) fn key_removed(&self, key: &Bytes, revision: i64) {
        let spans = &mut *self.lock();
        spans.changed_at = revision;
        if spans.by_start.is_empty() {
            return;
        }
        let next = next_key(key);
        let right = spans.remove(&next);
        let left = spans.before(key).filter(|(_, span)| span.end.as_ref() == Some(key));
        if left.is_none() && right.is_none() {
            return;
        }
        let (start, is_start_cut) = left.map_or_else(|| (key.clone(), true), |(start, span)| (start, span.is_cut.0));
        let (end, is_end_cut) = right.map_or((Some(next), true), |span| (span.end, span.is_cut.1));
        let (since, is_cut) = (revision, (is_start_cut, is_end_cut));
        spans.insert(start, EmptySpan { end, since, is_cut });
    }

    /// Returns the measured size of the ranges in bytes, and its bound.
    pub(crate) fn usage(&self) -> (usize, usize) {
        let bytes = self.lock().by_start.iter().map(|(start, span)| span.bytes(start)).sum();
        (bytes, SPANS_BYTES_MAX)
    }

    /// Returns the number of added keys that are remembered, and its bound.
    pub(crate) fn added_usage(&self) -> (usize, usize) {
        (self.lock().added.len(), ADDED_MAX)
    }

    fn lock(&self) -> MutexGuard<'_, Spans> {
        let spans = self.spans.lock();
        spans.unwrap_or_else(|poisoned| {
            // A panic may have left a wrong range.
            let mut spans = PoisonError::into_inner(poisoned);
            spans.by_start.clear();
            spans.bytes = 0;
            spans
        })
    }
}

impl Spans {
    /// Adds or replaces a range, and enforces the bound. Forgetting a range is safe. Those between two added keys go
    /// first, because they rarely hide many markers.
    fn insert(&mut self, start: Bytes, span: EmptySpan) {
        self.remove(&start);
        self.bytes += span.bytes(&start);
        self.by_start.insert(start, span);
        while self.bytes > SPANS_BYTES_MAX {
            let between_added = self.by_start.iter().find(|(_, span)| span.is_cut == (true, true));
            let Some((start, _)) = between_added.or(self.by_start.first_key_value()) else {
                break;
            };
            self.remove(&start.clone());
        }
    }

    fn remove(&mut self, start: &[u8]) -> Option<EmptySpan> {
        let span = self.by_start.remove(start)?;
        self.bytes -= span.bytes(start);
        Some(span)
    }

    /// Returns the last range that starts at the key or before it.
    fn before(&self, key: &Bytes) -> Option<(Bytes, EmptySpan)> {
        let (start, span) = self.by_start.range(..=key.clone()).next_back()?;
        Some((start.clone(), span.clone()))
    }

    /// Returns a range that overlaps the given one or is next to it.
    fn touching(&self, start: &Bytes, end: Option<&Bytes>) -> Option<(Bytes, EmptySpan)> {
        let until = end.map_or(Bound::Unbounded, |end| Bound::Included(end.clone()));
        let (other_start, other) = self.by_start.range((Bound::Unbounded, until)).next_back()?;
        let is_touching = other.end.as_ref().is_none_or(|end| end >= start);
        is_touching.then(|| (other_start.clone(), other.clone()))
    }

    fn may_have_added(&self, start: &Bytes, end: Option<&Bytes>, since: i64) -> bool {
        let (start, end) = (shortened(start), end.map(shortened));
        let newer = self.added.iter().rev().take_while(|(revision, _)| *revision > since);
        let is_inside = |key: &[u8; ADDED_BYTES]| *key >= start && end.is_none_or(|end| *key <= end);
        self.added_since > since || newer.into_iter().any(|(_, key)| is_inside(key))
    }
}

fn shortened(key: &Bytes) -> [u8; ADDED_BYTES] {
    let mut short = [0; ADDED_BYTES];
    let length = key.len().min(ADDED_BYTES);
    short[..length].copy_from_slice(&key[..length]);
    short
}

/// Returns the first possible key after this one.
pub(crate) fn next_key(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}

/// Returns the first possible key of a range with this start.
pub(crate) fn first_key(start: &Bound<Bytes>) -> Bytes {
    match start {
        Bound::Included(key) => key.clone(),
        Bound::Excluded(key) => next_key(key),
        Bound::Unbounded => Bytes::new(),
    }
}

fn is_after(key: &Bytes, end: &Bound<Bytes>) -> bool {
    match end {
        Bound::Included(end) => key > end,
        Bound::Excluded(end) => key >= end,
        Bound::Unbounded => false,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use std::collections::BTreeSet;
    use std::ops::RangeBounds;

    use super::*;

    #[derive(Debug, Clone)]
    enum Step {
        Add(u8),
        Remove(u8),
        /// A read of the state some steps ago finds that there is no key between two others.
        Find {
            from: u8,
            steps_ago: usize,
        },
    }

    fn key(number: u8) -> Bytes {
        Bytes::from(vec![number])
    }

    fn step() -> impl Strategy<Value = Step> {
        prop_oneof![
            (0..20u8).prop_map(Step::Add),
            (0..20u8).prop_map(Step::Remove),
            (0..20u8, 0..4usize).prop_map(|(from, steps_ago)| Step::Find { from, steps_ago }),
        ]
    }

    proptest! {
        #[test]
        fn no_key_is_skipped_at_any_revision(steps in proptest::collection::vec(step(), 1..80)) {
            let spans = EmptySpans::default();
            let mut states = vec![BTreeSet::from([3u8, 9])];
            for step in steps {
                let mut keys = states[states.len() - 1].clone();
                let revision = states.len() as i64;
                match step {
                    Step::Add(number) if keys.insert(number) => spans.key_added(&key(number), revision),
                    Step::Remove(number) if keys.remove(&number) => spans.key_removed(&key(number), revision),
                    Step::Find { from, steps_ago } => {
                        let seen = states.len().saturating_sub(1 + steps_ago);
                        let end = states[seen].range(from..).next().map(|number| key(*number));
                        if end != Some(key(from)) {
                            spans.remember(&key(from), end.as_deref(), ReadAt::Revision(seen as i64));
                        }
                    }
                    _ => {}
                }
                states.push(keys);
                for (revision, keys) in states.iter().enumerate().rev().take(6) {
                    for (from, to) in [(0, 20), (4, 12), (9, 10)] {
                        let bounds = (Bound::Included(key(from)), Bound::Excluded(key(to)));
                        let parts = spans.parts(bounds, ReadAt::Revision(revision as i64));
                        let found: Vec<u8> = parts
                            .iter()
                            .flat_map(|part| keys.iter().copied().filter(|number| part.contains(&key(*number))))
                            .collect();
                        let expected: Vec<u8> = keys.range(from..to).copied().collect();
                        prop_assert_eq!(found, expected);
                    }
                }
            }
        }
    }

    #[test]
    fn refilling_an_empty_range_stays_within_the_bound_and_keeps_its_head() {
        for (step, repeats) in [(1, 1), (7_919, 1), (1, 500)] {
            let spans = EmptySpans::default();
            spans.remember(&[], None, ReadAt::Newest);
            let key = |number: i64| Bytes::from((number * step % 5_000).to_be_bytes().repeat(repeats));
            (0..5_000).for_each(|number| spans.key_added(&key(number), number));
            let (bytes, bytes_max) = spans.usage();
            assert!(bytes <= bytes_max && bytes == spans.lock().bytes, "{bytes}");
            let parts = spans.parts((Bound::Unbounded, Bound::Unbounded), ReadAt::Newest);
            assert_eq!(parts[0].0, Bound::Included(key(0)));
        }
    }

    #[test]
    fn a_queue_stays_cheap_while_it_is_used() {
        let spans = EmptySpans::default();
        let all = || (Bound::Included(key(0)), Bound::Excluded(key(99)));
        spans.remember(&key(0), Some(&key(50)), ReadAt::Revision(1));
        assert_eq!(spans.parts(all(), ReadAt::Revision(1)).len(), 1);
        spans.key_added(&key(20), 2);
        let parts = spans.parts(all(), ReadAt::Newest);
        assert_eq!(
            parts[0],
            (Bound::Included(key(20)), Bound::Excluded(next_key(&key(20))))
        );
        spans.key_removed(&key(20), 3);
        assert_eq!(
            spans.parts(all(), ReadAt::Newest),
            [(Bound::Included(key(50)), Bound::Excluded(key(99)))]
        );
    }
}
