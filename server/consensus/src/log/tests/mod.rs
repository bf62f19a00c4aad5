//! Tests of the log's guarantees on a folder in memory.

/// Makes two tests of each function, one for each format of segments.
macro_rules! test_each_format {
    ($($test:ident),+ $(,)?) => {$(
        mod $test {
            use crate::log::tests::{FORMAT, SegmentFormat};

            #[tokio::test]
            async fn plain() {
                FORMAT.set(SegmentFormat::Plain);
                super::$test().await;
            }

            #[tokio::test]
            async fn stamped() {
                FORMAT.set(SegmentFormat::Stamped);
                super::$test().await;
            }
        }
    )+};
}

mod crash;
mod damage;
mod faults;
mod model;
mod reuse;
mod spare;
mod suite;

use std::cell::Cell;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use taffrail_store::{Content, Entry, Position};

use super::format::SegmentFormat;
use super::memory_disk::MemoryDisk;
use super::{Log, LogOptions, OpenLogError, SavedVote};
use crate::metrics::NodeMetrics;
use crate::shared::FatalCause;

thread_local! {
    /// The format in which the running test creates logs.
    static FORMAT: Cell<SegmentFormat> = const { Cell::new(SegmentFormat::Stamped) };
}

fn options() -> LogOptions {
    LogOptions {
        new_format: FORMAT.get(),
        segment_bytes: 4096,
        recent_bytes_max: 1000,
        queue_commands_max: 64,
        batch_bytes_max: 1 << 20,
        purge_above_bytes: 16 << 10,
        kept_bytes_max: 1 << 20,
        spare_in_background: false,
        metrics: Arc::new(NodeMetrics::default()),
    }
}

/// Opens the log with its writer as a task of this runtime, so that every run is the same.
fn open(disk: &MemoryDisk) -> Result<Log, OpenLogError> {
    let (log, writer) = Log::open(Arc::new(disk.clone()), options(), FatalCause::new())?;
    tokio::spawn(writer.run_as_task());
    Ok(log)
}

fn position(term: u64, index: u64) -> Position {
    Position { term, index }
}

fn entry(term: u64, index: u64, bytes: usize) -> Entry {
    let content = match bytes {
        0 => Content::Blank,
        // Never a whole sector of zeros, which would look like a write that was cut short.
        _ => Content::Request(Bytes::from(vec![index as u8 | 1; bytes])),
    };
    Entry {
        position: position(term, index),
        content,
    }
}

/// An operation on a log.
#[derive(Debug, Clone)]
enum Op {
    Append(Vec<Entry>),
    Vote(SavedVote),
    Truncate(Position),
    Purge(Position),
    /// Sets a commit index and makes it durable.
    Committed(Position),
}

/// The content of a log as plain values.
#[derive(Debug, Clone, Default, PartialEq)]
struct Model {
    entries: Vec<(Position, usize)>,
    purged: Position,
    last: Position,
    committed: Position,
    vote: Option<SavedVote>,
}

impl Model {
    fn apply(&mut self, op: &Op) {
        match op {
            Op::Append(entries) => entries.iter().for_each(|entry| {
                self.entries
                    .push((entry.position, super::payload(&entry.content).len()));
                self.last = entry.position;
            }),
            Op::Vote(vote) => self.vote = Some(*vote),
            Op::Truncate(last) => {
                self.entries.retain(|(position, _)| position.index <= last.index);
                self.last = *last;
            }
            Op::Purge(up_to) => {
                self.entries.retain(|(position, _)| position.index > up_to.index);
                self.purged = *up_to;
                self.last = self.last.max(*up_to);
            }
            Op::Committed(committed) => self.committed = *committed,
        }
    }

    /// Reads the whole log and verifies the content of each entry.
    fn of(log: &Log) -> Model {
        let state = log.state();
        let read = log.read(0..u64::MAX, usize::MAX).unwrap();
        let entries = read.iter().map(|found| {
            let bytes = super::payload(&found.content).len();
            let Position { term, index } = found.position;
            assert_eq!(
                super::payload(&entry(term, index, bytes).content),
                super::payload(&found.content)
            );
            (found.position, bytes)
        });
        Model {
            entries: entries.collect(),
            purged: state.purged,
            last: state.last,
            committed: state.committed,
            vote: state.vote,
        }
    }
}

/// Whether the callback of an append was called, and with which result.
type Told = Arc<Mutex<Option<bool>>>;

async fn append(log: &Log, entries: Vec<Entry>) -> Told {
    let reported = Told::default();
    let tell = reported.clone();
    let done = Box::new(move |result: std::io::Result<()>| *tell.lock().unwrap() = Some(result.is_ok()));
    if log.append(entries, done).await.is_err() {
        *reported.lock().unwrap() = Some(false);
    }
    reported
}

/// Runs one operation and waits until it is durable.
async fn run(log: &Log, op: &Op) -> std::io::Result<()> {
    match op.clone() {
        Op::Append(entries) => {
            let reported = append(log, entries).await;
            log.flush().await?;
            assert_eq!(*reported.lock().unwrap(), Some(true));
            Ok(())
        }
        Op::Vote(vote) => log.save_vote(vote).await,
        Op::Truncate(last) => log.truncate_after(last).await,
        Op::Purge(up_to) => log.purge(up_to).await,
        Op::Committed(committed) => {
            log.hint_committed(committed);
            log.flush().await
        }
    }
}

/// Fills three segments: votes, entries of several sizes, commit indexes, a truncation, and a purge that deletes no
/// segment yet. Two more segments are purged at the beginning, and their files are reused if the format allows it.
fn scenario() -> Vec<Op> {
    let vote = |term, committed| {
        Op::Vote(SavedVote {
            term,
            voted_for: 7,
            committed,
        })
    };
    let mut ops = vec![
        vote(1, true),
        Op::Append(vec![entry(0, 1, 3700)]),
        Op::Truncate(position(0, 0)),
        Op::Append(vec![entry(0, 1, 3690)]),
        Op::Truncate(position(0, 0)),
        Op::Append(vec![entry(0, 1, 400), entry(1, 2, 0)]),
        Op::Purge(position(0, 1)),
        Op::Committed(position(1, 2)),
        Op::Append((3..12).map(|index| entry(1, index, 10 * index as usize)).collect()),
        Op::Truncate(position(1, 9)),
        vote(2, false),
        vote(2, true),
        Op::Append((10..20).map(|index| entry(2, index, 100)).collect()),
        Op::Committed(position(2, 15)),
        Op::Append(vec![entry(2, 20, 1500)]),
        Op::Append(vec![entry(2, 21, 900), entry(2, 22, 1)]),
        Op::Purge(position(1, 3)),
    ];
    ops.extend((23..40).map(|index| Op::Append(vec![entry(2, index, 90)])));
    ops.push(Op::Committed(position(2, 39)));
    ops
}

/// Runs the scenario on a new log, and returns the log's state after each operation.
async fn reported() -> (MemoryDisk, Vec<Model>) {
    let disk = MemoryDisk::default();
    let log = open(&disk).unwrap();
    let (mut states, mut model) = (vec![Model::default()], Model::default());
    for op in scenario() {
        run(&log, &op).await.unwrap();
        model.apply(&op);
        states.push(model.clone());
    }
    assert_eq!(Model::of(&log), model);
    assert_eq!(disk.names().len(), 3, "the story should need three segments");
    (disk, states)
}
