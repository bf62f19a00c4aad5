//! Sends the state of a view, chunk by chunk.

use bytes::Bytes;

use super::chunk::{ChunkBuilder, StreamPosition};
use super::part::{PARTS, StatePart};
use crate::engine::{Rows, ValueReader};
use crate::pinned::Pinned;
use crate::schema::head::Head;
use crate::{StoreFailure, View};

/// A chunk is sent when it reaches this size. A larger row gets a chunk of its own.
const CHUNK_BYTES: usize = 512 << 10;

/// The chunks of a view, in order. Holds at most one of them in memory, and keeps the view until it is dropped.
pub struct Export {
    step: ExportStep,
    progress: StreamPosition,
    rows: u64,
    /// Declared last, so that it is dropped last: `step` reads from it.
    view: View,
}

enum ExportStep {
    Head,
    Rows(ExportReader),
    End,
    Done,
}

struct ExportReader {
    part: StatePart,
    rows: Rows,
    values: ValueReader,
    /// A row that did not fit into the previous chunk.
    kept: Option<(Bytes, Bytes)>,
}

impl View {
    /// Returns everything that another member needs to continue from this state. Reads the whole store, so run it where
    /// blocking is allowed.
    pub fn export(&self) -> Export {
        Export {
            step: ExportStep::Head,
            progress: StreamPosition::default(),
            rows: 0,
            view: self.clone(),
        }
    }
}

impl Export {
    fn chunk(&mut self) -> Result<Option<Bytes>, StoreFailure> {
        loop {
            match &mut self.step {
                ExportStep::Head => {
                    self.step = self.reading(PARTS[0]);
                    return Ok(Some(ChunkBuilder::head(&self.progress).finish(&mut self.progress)));
                }
                ExportStep::Rows(reading) => {
                    let mut chunk = ChunkBuilder::rows(&self.progress, reading.part);
                    let rows = reading.fill(&mut chunk, self.view.pinned())?;
                    if rows > 0 {
                        self.rows += rows;
                        return Ok(Some(chunk.finish(&mut self.progress)));
                    }
                    let part = reading.part;
                    self.step = self.after(part);
                }
                ExportStep::End => {
                    self.step = ExportStep::Done;
                    let end = ChunkBuilder::end(&self.progress, self.rows, self.view.position());
                    return Ok(Some(end.finish(&mut self.progress)));
                }
                ExportStep::Done => return Ok(None),
            }
        }
    }

    fn after(&self, part: StatePart) -> ExportStep {
        let next = PARTS.into_iter().find(|next| *next > part);
        next.map_or(ExportStep::End, |next| self.reading(next))
    }

    fn reading(&self, part: StatePart) -> ExportStep {
        let pinned = self.view.pinned();
        ExportStep::Rows(ExportReader {
            part,
            rows: part.rows(&pinned.engine, &pinned.snapshot, pinned.state.row.floor),
            values: ValueReader::default(),
            kept: None,
        })
    }
}

impl ExportReader {
    /// Returns the number of rows added. 0 means that none are left.
    fn fill(&mut self, chunk: &mut ChunkBuilder, pinned: &Pinned) -> Result<u64, StoreFailure> {
        let mut rows = 0;
        while let Some((key, value)) = self.next(pinned)? {
            if rows > 0 && chunk.len_with(&key, &value) > CHUNK_BYTES {
                self.kept = Some((key, value));
                break;
            }
            chunk.row(&key, &value);
            rows += 1;
        }
        Ok(rows)
    }

    fn next(&mut self, pinned: &Pinned) -> Result<Option<(Bytes, Bytes)>, StoreFailure> {
        if let Some(kept) = self.kept.take() {
            return Ok(Some(kept));
        }
        for row in self.rows.by_ref() {
            let (key, value) = row?;
            if self.part == StatePart::Current {
                let record = self
                    .values
                    .load(&pinned.engine, &pinned.snapshot, &key, Head::parse(value)?)?;
                return Ok(Some((key, record.into_raw())));
            }
            if self.part.takes(&key, pinned.state.row.floor)? {
                return Ok(Some((key, value)));
            }
        }
        Ok(None)
    }
}

impl Iterator for Export {
    type Item = Result<Bytes, StoreFailure>;

    /// Ends after a failure.
    fn next(&mut self) -> Option<Self::Item> {
        let chunk = self.chunk().transpose();
        if matches!(chunk, Some(Err(_))) {
            self.step = ExportStep::Done;
        }
        chunk
    }
}
