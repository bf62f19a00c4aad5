//! Sorts more rows than fit into memory.
//!
//! Input: rows in any order, with keys that differ. Output: the rows in key order. Invariants: memory is bounded by
//! `sort_bytes` until the rows are a thousand times as large, and is a thousandth of them from there on. Files are
//! deleted as they are read. A damaged file is an error, never a wrong or missing row.

mod buffer;
mod run;
mod scratch;

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::collections::binary_heap::PeekMut;

use bytes::Bytes;

use crate::StoreFailure;
use crate::engine::Row;
use buffer::RowBuffer;
use run::Run;

pub(crate) use buffer::FirstRows;
pub(crate) use scratch::{Scratch, block_bytes};

pub(crate) type SortedRows = Box<dyn Iterator<Item = Row>>;

/// Collects rows in memory, and writes them to a sorted run on disk each time that is full.
pub(crate) struct Sorter<'a> {
    scratch: &'a Scratch,
    buffer: RowBuffer,
    runs: Vec<Run>,
    /// Is asked before each run, with the size that all runs would then have. Its error ends the sort.
    check_room: &'a dyn Fn(u64) -> Result<(), StoreFailure>,
    runs_bytes: u64,
}

impl<'a> Sorter<'a> {
    pub(crate) fn new(scratch: &'a Scratch, check_room: &'a dyn Fn(u64) -> Result<(), StoreFailure>) -> Self {
        Self {
            scratch,
            buffer: RowBuffer::new(scratch.sort_bytes),
            runs: Vec::new(),
            check_room,
            runs_bytes: 0,
        }
    }

    pub(crate) fn push(&mut self, key: &[u8], value: &[u8]) -> Result<(), StoreFailure> {
        if !self.buffer.takes(key, value) {
            self.write_run()?;
        }
        self.buffer.push(key, value);
        Ok(())
    }

    fn write_run(&mut self) -> Result<(), StoreFailure> {
        self.runs_bytes += self.scratch.sort_bytes as u64;
        (self.check_room)(self.runs_bytes)?;
        self.runs.push(Run::write(self.scratch, self.buffer.sorted())?);
        self.buffer.clear();
        Ok(())
    }

    pub(crate) fn uses_disk(&self) -> bool {
        !self.runs.is_empty()
    }

    pub(crate) fn finish(mut self) -> Result<SortedRows, StoreFailure> {
        if !self.uses_disk() {
            return Ok(self.buffer.into_sorted());
        }
        self.write_run()?;
        drop(self.buffer);
        let mut next = BinaryHeap::new();
        for (number, run) in self.runs.iter_mut().enumerate() {
            next.extend(run.next()?.map(|(key, value)| Reverse((key, number, value))));
        }
        Ok(Box::new(MergedRuns { runs: self.runs, next }))
    }
}

struct MergedRuns {
    runs: Vec<Run>,
    /// The next row of each run: key, number of the run, value.
    next: BinaryHeap<Reverse<(Bytes, usize, Bytes)>>,
}

impl Iterator for MergedRuns {
    type Item = Row;

    fn next(&mut self) -> Option<Row> {
        let mut first = self.next.peek_mut()?;
        let Reverse((_, number, _)) = *first;
        let Reverse((key, _, value)) = match self.runs[number].next() {
            Ok(Some((key, value))) => std::mem::replace(&mut *first, Reverse((key, number, value))),
            Ok(None) => PeekMut::pop(first),
            Err(why) => return Some(Err(why.into())),
        };
        Some(Ok((key, value)))
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::{Path, PathBuf};

    use proptest::collection::{btree_map, vec};
    use proptest::prelude::*;

    use super::*;

    fn rows() -> impl Strategy<Value = Vec<(Bytes, Bytes)>> {
        let rows = btree_map(
            vec(0..2u8, 0..14).prop_map(Bytes::from),
            vec(any::<u8>(), 0..40).prop_map(Bytes::from),
            0..100,
        );
        rows.prop_map(Vec::from_iter).prop_shuffle()
    }

    fn files(dir: &Path) -> Vec<PathBuf> {
        let entries = fs::read_dir(dir.join("scratch")).into_iter().flatten();
        entries.map(|entry| entry.unwrap().path()).collect()
    }

    fn many(scratch: &Scratch) -> Sorter<'_> {
        let mut sorter = Sorter::new(scratch, &|_| Ok(()));
        for number in 0..10_000u32 {
            sorter.push(&number.reverse_bits().to_be_bytes(), &[7; 100]).unwrap();
        }
        sorter
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn rows_are_sorted_however_few_fit_into_memory(mut rows in rows(), sort_bytes in 1..5000usize) {
            let dir = tempfile::tempdir().unwrap();
            let scratch = Scratch::open(dir.path(), sort_bytes).unwrap();
            let (mut sorter, mut first) = (Sorter::new(&scratch, &|_| Ok(())), FirstRows::new(sort_bytes));
            for (key, value) in &rows {
                sorter.push(key, value).unwrap();
                first.push(key, value);
            }
            rows.sort();
            prop_assert_eq!(&sorter.finish().unwrap().map(Result::unwrap).collect::<Vec<_>>(), &rows);
            let has_all = first.has_all();
            let first: Vec<_> = first.finish().map(Result::unwrap).collect();
            prop_assert!(rows.starts_with(&first) && first.is_empty() == rows.is_empty());
            prop_assert_eq!(has_all, first == rows);
        }
    }

    #[test]
    fn disk_space_is_freed_while_rows_are_read_and_after_a_crash() {
        let dir = tempfile::tempdir().unwrap();
        let scratch = Scratch::open(dir.path(), 256 << 10).unwrap();
        let mut rows = many(&scratch).finish().unwrap();
        let all = files(dir.path()).len();
        rows.nth(5_000).unwrap().unwrap();
        assert!((1..all * 6 / 10).contains(&files(dir.path()).len()));
        drop(rows);
        assert!(files(dir.path()).is_empty());
        std::mem::forget(many(&scratch));
        Scratch::open(dir.path(), 0).unwrap();
        assert!(files(dir.path()).is_empty());
    }

    #[test]
    fn a_damaged_or_shortened_run_is_an_error() {
        let damages: [fn(&mut Vec<u8>); 3] = [|file| file[50] ^= 1, |file| file[0] ^= 0x80, Vec::clear];
        for damage in damages {
            let dir = tempfile::tempdir().unwrap();
            let scratch = Scratch::open(dir.path(), 256 << 10).unwrap();
            let sorter = many(&scratch);
            let path = files(dir.path()).remove(0);
            let mut content = fs::read(&path).unwrap();
            damage(&mut content);
            fs::write(path, content).unwrap();
            assert!(
                sorter
                    .finish()
                    .and_then(Iterator::collect::<Result<Vec<_>, _>>)
                    .is_err()
            );
        }
    }
}
