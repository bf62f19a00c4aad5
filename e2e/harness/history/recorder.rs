//! Writes records to a file during the run, so that they take no memory, and reads them back.

use std::fs::File;
use std::io::{BufRead, BufReader, BufWriter, Write};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Instant;

use anyhow::{Context, Result};

use super::{Operation, Record, Watch, WatchMessage};

/// Microseconds since the run began.
#[derive(Debug, Clone, Copy)]
pub struct Clock {
    start: Instant,
}

impl Clock {
    pub fn start() -> Self {
        Self { start: Instant::now() }
    }
    pub fn now(&self) -> u64 {
        self.start.elapsed().as_micros() as u64
    }
}

/// Shared by all clients of a run.
#[derive(Clone)]
pub struct Recorder {
    pub clock: Clock,
    file: Arc<Mutex<BufWriter<File>>>,
    ids: Arc<AtomicU64>,
}

impl Recorder {
    pub fn create(path: &Path) -> Result<Self> {
        Self::with_first_id(1, path)
    }

    /// Starts from another id than earlier runs on the same cluster.
    pub fn with_first_id(first: u64, path: &Path) -> Result<Self> {
        let file = File::create(path).with_context(|| format!("cannot create {}", path.display()))?;
        Ok(Self {
            clock: Clock::start(),
            file: Arc::new(Mutex::new(BufWriter::new(file))),
            ids: Arc::new(AtomicU64::new(first)),
        })
    }

    /// Returns a unique number, for an operation, watcher, value or lease.
    pub fn id(&self) -> u64 {
        self.ids.fetch_add(1, Ordering::Relaxed)
    }

    pub fn write(&self, record: &Record) {
        let line = serde_json::to_string(record).expect("a record is plain data");
        let mut file = self.file.lock().expect("no writer panics while it holds the file");
        writeln!(file, "{line}").expect("the folder of the history is writable");
    }

    pub fn note(&self, text: impl Into<String>) {
        let (at, text) = (self.clock.now(), text.into());
        self.write(&Record::Note { at, text });
    }

    /// Records a violation that was noticed during the run.
    pub fn violation(&self, text: impl Into<String>) {
        let (at, text) = (self.clock.now(), text.into());
        self.write(&Record::Violation { at, text });
    }

    pub fn flush(&self) -> Result<()> {
        let mut file = self.file.lock().expect("no writer panics while it holds the file");
        file.flush().context("cannot write the history")
    }
}

/// All records of a run.
#[derive(Debug, Default, Clone)]
pub struct History {
    pub operations: Vec<Operation>,
    pub watches: Vec<Watch>,
    pub watch_messages: Vec<WatchMessage>,
    /// Ranges of revisions, as in [`Record::OtherWrites`].
    pub other_writes: Vec<(i64, i64)>,
    pub notes: Vec<(u64, String)>,
    pub violations: Vec<(u64, String)>,
}

impl History {
    pub fn read(path: &Path) -> Result<Self> {
        let file = File::open(path).with_context(|| format!("cannot open {}", path.display()))?;
        let mut history = Self::default();
        for line in BufReader::new(file).lines() {
            let line = line.context("cannot read the history")?;
            history.add(serde_json::from_str(&line).with_context(|| format!("not a record: {line}"))?);
        }
        Ok(history)
    }

    pub fn add(&mut self, record: Record) {
        match record {
            Record::Operation(operation) => self.operations.push(operation),
            Record::Watch(watch) => self.watches.push(watch),
            Record::WatchMessage(message) => self.watch_messages.push(message),
            Record::OtherWrites { after, up_to } => self.other_writes.push((after, up_to)),
            Record::Note { at, text } => self.notes.push((at, text)),
            Record::Violation { at, text } => self.violations.push((at, text)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{Answer, Body, Event, Key, Outcome, Pair, Put, Request, Span, WatchContent};

    #[test]
    fn records_are_read_back() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("history.jsonl");
        let pair = Pair::from((Key(1), 2, 3, 4, 5, 6));
        let operation = Operation {
            id: 1,
            client: 2,
            member: 0,
            invoked: 3,
            returned: 4,
            request: Request::Put(Put::new(Key(1), 2)),
            outcome: Outcome::Ok(Answer {
                revision: 4,
                body: Body::Put { prev: Some(pair) },
            }),
        };
        let (put, prev) = (true, None);

        let recorder = Recorder::create(&path).unwrap();
        recorder.write(&Record::Operation(operation.clone()));
        recorder.write(&Record::Watch(Watch {
            id: 7,
            member: 1,
            requested: 0,
            span: Span::all(),
            start: 0,
            prev: false,
        }));
        recorder.write(&Record::WatchMessage(WatchMessage {
            watch: 7,
            at: 9,
            revision: 4,
            content: WatchContent::Events(vec![Event { put, pair, prev }]),
        }));
        recorder.note("calm");
        recorder.violation("a violation");
        recorder.flush().unwrap();

        let history = History::read(&path).unwrap();
        assert_eq!(history.operations[0].to_string(), operation.to_string());
        let content = &history.watch_messages[0].content;
        assert!(matches!(content, WatchContent::Events(events) if events[0].pair == pair));
        let counts = (history.watches.len(), history.notes.len(), history.violations.len());
        assert_eq!(counts, (1, 1, 1));
    }
}
