//! Reads the write-ahead log of a stopped etcd member.
//!
//! Input: the folder `member/wal`, and the last entry that the database next to it contains. Output: the owner of the
//! log, what was committed, and the entries that the database lacks, one after the other. Invariants: every record is
//! verified against the chain of checksums. Only the very last write may have been cut short. Memory holds one record,
//! and the offsets of the entries that the database lacks.

mod format;
mod segment;

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::{fs, io};

use bytes::Bytes;
use prost::Message;

use crate::Position;
use format::{CHECKSUM, ENTRY, HardState, METADATA, SNAPSHOT, STATE, SnapshotMark, WalEntry, WalRecord};
use segment::{SegmentEnd, SegmentReader, io_error};

pub use format::{ADD, ADD_LEARNER, ConfigurationChange, REMOVE, UPDATE, WalMetadata};

/// A log that was read and verified once.
#[derive(Debug)]
pub struct EtcdLog {
    segments: Vec<PathBuf>,
    pub owner: WalMetadata,
    /// Entries up to this index are known to be committed.
    pub commit: u64,
    /// The member's last term, which may have no entry.
    pub term: u64,
    /// The newest raft snapshot that the log mentions.
    pub snapshot: Position,
    /// The last entry.
    pub last: Position,
    /// File and offset at which the last write was cut short.
    pub torn: Option<(PathBuf, u64)>,
    applied: u64,
    /// Segment and offset of each entry after `applied`.
    locations: VecDeque<(usize, u64)>,
}

/// One entry that the database lacks.
#[derive(Debug, Clone, PartialEq)]
pub struct EtcdEntry {
    pub position: Position,
    pub content: EtcdContent,
}

#[derive(Debug, Clone, PartialEq)]
pub enum EtcdContent {
    Request(Bytes),
    Configuration(ConfigurationChange),
}

impl EtcdLog {
    /// Reads the whole log. [`Self::entries`] starts after `applied`.
    pub fn open(dir: &Path, applied: u64) -> Result<Self, WalError> {
        let mut log = Self {
            segments: segments(dir)?,
            owner: WalMetadata::default(),
            commit: 0,
            term: 0,
            snapshot: Position::default(),
            last: Position::default(),
            torn: None,
            applied,
            locations: VecDeque::new(),
        };
        let mut checksum = 0;
        for number in 0..log.segments.len() {
            checksum = log.scan(number, checksum)?;
        }
        let (last, expected) = (log.last.index.max(log.snapshot.index), log.commit.max(applied));
        if last < expected {
            return Err(WalError::Short { last, expected });
        }
        Ok(log)
    }

    fn scan(&mut self, number: usize, checksum: u32) -> Result<u32, WalError> {
        let path = self.segments[number].clone();
        let mut segment = SegmentReader::open(&path, checksum, number + 1 == self.segments.len())?;
        loop {
            match segment.next()? {
                Err(SegmentEnd::Whole) => return Ok(segment.checksum),
                Err(SegmentEnd::Torn(at)) => {
                    self.torn = Some((path, at));
                    return Ok(segment.checksum);
                }
                Ok((offset, record)) => match self.handle_record(number, offset, &record) {
                    Some(taken) => taken?,
                    None => return Err(segment.damaged(offset, "etcd writes no such record")),
                },
            }
        }
    }

    /// Processes one record. Returns None if it is malformed.
    fn handle_record(&mut self, number: usize, offset: u64, record: &WalRecord) -> Option<Result<(), WalError>> {
        let data = record.data.clone().unwrap_or_default();
        match record.kind {
            METADATA => self.owner = WalMetadata::decode(data).ok()?,
            STATE => {
                let state = HardState::decode(data).ok()?;
                (self.term, self.commit) = (state.term, state.commit);
            }
            SNAPSHOT => {
                let SnapshotMark { index, term } = SnapshotMark::decode(data).ok()?;
                self.snapshot = self.snapshot.max(Position { term, index });
            }
            ENTRY => {
                let WalEntry { index, term, .. } = WalEntry::decode(data).ok()?;
                return Some(self.add_location(Position { term, index }, (number, offset)));
            }
            CHECKSUM => {}
            _ => return None,
        }
        Some(Ok(()))
    }

    /// Remembers where an entry is. It replaces all earlier entries from its index on, which were never committed.
    fn add_location(&mut self, position: Position, location: (usize, u64)) -> Result<(), WalError> {
        self.last = position;
        let Some(before) = self
            .applied
            .checked_add(1)
            .and_then(|next| position.index.checked_sub(next))
        else {
            self.locations.clear();
            return Ok(());
        };
        if before > self.locations.len() as u64 {
            return Err(WalError::Gap {
                first: position.index,
                applied: self.applied + self.locations.len() as u64,
            });
        }
        self.locations.truncate(before as usize);
        self.locations.push_back(location);
        Ok(())
    }

    /// Returns the entries that the database lacks, up to and including `last_index`.
    pub fn entries(&self, last_index: u64) -> impl Iterator<Item = Result<EtcdEntry, WalError>> + '_ {
        let count = last_index.saturating_sub(self.applied);
        let locations = self.locations.iter().take(usize::try_from(count).unwrap_or(usize::MAX));
        locations.map(|(number, offset)| self.entry(&self.segments[*number], *offset))
    }

    fn entry(&self, path: &Path, offset: u64) -> Result<EtcdEntry, WalError> {
        let damaged = |why: &str| WalError::Damaged {
            file: path.to_path_buf(),
            offset,
            why: why.to_owned(),
        };
        let data = read_frame(path, offset).map_err(|source| io_error(path, source))?;
        let record = WalRecord::decode(data).map_err(|_| damaged("it has changed since it was verified"))?;
        let entry = WalEntry::decode(record.data.unwrap_or_default())
            .map_err(|_| damaged("it has changed since it was verified"))?;
        let content = match entry.kind {
            format::NORMAL => EtcdContent::Request(entry.data),
            format::CONFIGURATION => EtcdContent::Configuration(
                ConfigurationChange::decode(entry.data).map_err(|_| damaged("a change of members is malformed"))?,
            ),
            format::CONFIGURATION_V2 => return Err(damaged("a joint change of members, which etcd does not make")),
            _ => return Err(damaged("an entry of unknown kind")),
        };
        let position = Position::new(entry.term, entry.index);
        Ok(EtcdEntry { position, content })
    }
}

fn read_frame(path: &Path, offset: u64) -> std::io::Result<Bytes> {
    use std::os::unix::fs::FileExt;
    let file = fs::File::open(path)?;
    let mut length = [0; format::FRAME_BYTES as usize];
    file.read_exact_at(&mut length, offset)?;
    let (bytes, _) = format::frame(length).ok_or(std::io::ErrorKind::InvalidData)?;
    let mut data = vec![0; bytes.min(file.metadata()?.len()) as usize];
    file.read_exact_at(&mut data, offset + format::FRAME_BYTES)?;
    Ok(data.into())
}

/// Returns the segments in order. Fails if one is missing.
fn segments(dir: &Path) -> Result<Vec<PathBuf>, WalError> {
    if matches!(dir.try_exists(), Ok(false)) {
        return Err(WalError::None(dir.to_path_buf()));
    }
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).map_err(|source| io_error(dir, source))? {
        let name = entry.map_err(|source| io_error(dir, source))?.file_name();
        let name = name.to_string_lossy().into_owned();
        found.extend(format::segment(&name).map(|(sequence, _)| (sequence, dir.join(name))));
    }
    found.sort();
    if let Some(pair) = found.windows(2).find(|pair| pair[0].0 + 1 != pair[1].0) {
        return Err(WalError::Missing(pair[1].1.clone()));
    }
    if found.is_empty() {
        return Err(WalError::None(dir.to_path_buf()));
    }
    Ok(found.into_iter().map(|(_, path)| path).collect())
}

#[cfg(test)]
mod tests;

const WAY_OUT: &str = "migrate another member of that cluster, or restore a snapshot with `taffrail snapshot restore`";

#[derive(Debug, thiserror::Error)]
pub enum WalError {
    #[error("{file} cannot be read: {source}", file = .file.display())]
    Io { file: PathBuf, source: io::Error },
    #[error("{dir} holds no write-ahead log of etcd: is --wal-dir missing?", dir = .0.display())]
    None(PathBuf),
    #[error("the segment before {file} is missing: {WAY_OUT}", file = .0.display())]
    Missing(PathBuf),
    #[error("{file} is damaged at byte {offset} ({why}): {WAY_OUT}", file = .file.display())]
    Damaged { file: PathBuf, offset: u64, why: String },
    #[error("the log begins with entry {first} but the database ends with entry {applied}: {WAY_OUT}")]
    Gap { first: u64, applied: u64 },
    #[error("the log ends with entry {last} although entry {expected} was committed: {WAY_OUT}")]
    Short { last: u64, expected: u64 },
}
