//! The segment files as the writer uses them: one to write to, and older ones to reuse or delete.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;

use super::disk::{DiskFile, LogDisk};
use super::format::SegmentFormat;
use super::spare::Spares;

const SUFFIX: &str = ".log";

pub fn name(sequence: u64) -> String {
    format!("{sequence:016x}{SUFFIX}")
}

pub fn sequence_of(name: &str) -> Option<u64> {
    u64::from_str_radix(name.strip_suffix(SUFFIX)?, 16)
        .ok()
        .filter(|sequence| self::name(*sequence) == name)
}

pub struct Segment {
    pub sequence: u64,
    pub file: Arc<dyn DiskFile>,
    /// No entry in this segment or an earlier one has a higher index.
    pub highest_index: u64,
}

/// Where the next batch is written.
#[derive(Debug, Clone, Copy)]
pub struct WritePosition {
    pub end: u64,
    pub bytes: u64,
    pub chain: u32,
    /// Number of the last batch.
    pub batch: u64,
}

pub struct Segments {
    disk: Arc<dyn LogDisk>,
    pub spares: Spares,
    pub format: SegmentFormat,
    files: VecDeque<Segment>,
    next_sequence: u64,
}

impl Segments {
    pub fn new(disk: Arc<dyn LogDisk>, spares: Spares, files: Vec<Segment>, format: SegmentFormat) -> Self {
        let next_sequence = files.last().map_or(1, |segment| segment.sequence + 1);
        Self {
            disk,
            spares,
            format,
            files: files.into(),
            next_sequence,
        }
    }

    pub fn newest(&mut self) -> Option<&mut Segment> {
        self.files.back_mut()
    }

    pub fn next_sequence(&self) -> u64 {
        self.next_sequence
    }

    /// Adds a last segment that reads as zeros, and returns its length. Its name is durable only after `sync_names`.
    pub fn add(&mut self, bytes_min: u64, highest_index: u64) -> io::Result<u64> {
        let spare = self.spares.take(self.format.file_offset(bytes_min))?;
        let file = self.format.content_of(spare.file, self.next_sequence);
        let bytes = file.bytes()?;
        self.disk.rename(&spare.name, &name(self.next_sequence))?;
        self.files.push_back(Segment {
            sequence: self.next_sequence,
            file,
            highest_index,
        });
        self.next_sequence += 1;
        Ok(bytes)
    }

    pub fn sync_names(&self) -> io::Result<()> {
        self.disk.sync_names()
    }

    /// Removes the oldest segment if it contains nothing beyond this index, and returns its number. The removal is
    /// durable before the next segment is touched, so that a crash cannot leave a gap in the sequence. The file
    /// is kept for reuse unless there are more than `files_max`.
    pub fn remove_oldest(&mut self, purged_index: u64, files_max: usize) -> io::Result<Option<u64>> {
        if self.files.len() < 2 || self.files[0].highest_index > purged_index {
            return Ok(None);
        }
        let sequence = self.files[0].sequence;
        let has_room = self.files.len() + self.spares.recycled_count() <= files_max;
        let removed = if has_room && self.format == SegmentFormat::Stamped {
            self.spares.recycle(&name(sequence), &self.files[0].file)
        } else {
            self.disk.remove(&name(sequence))
        };
        if let Err(error) = removed {
            // This only costs space. The next purge tries again.
            tracing::warn!(%error, file = name(sequence), "could not remove an old log segment");
            return Ok(None);
        }
        self.files.pop_front();
        self.disk.sync_names()?;
        Ok(Some(sequence))
    }
}
