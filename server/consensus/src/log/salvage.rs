//! Reads what is left of a log that is damaged, incomplete, or was copied while it was written.
//!
//! Damage divides the log into *stretches*, within which no record is missing. A lost record may have discarded entries
//! before it. So an entry counts as committed only if a commit mark of its own term covers it, or covers a later entry
//! of its stretch in that way.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

use taffrail_store::{Entry, Position};

use super::OpenLogError;
use super::disk::LogDisk;
use super::format::{
    self, ALIGN_BYTES, FORMAT_VERSION, HeaderError, LogRecord, RECORD_HEADER_BYTES, RecordKind, SEGMENT_HEADER_BYTES,
    SegmentFormat, SegmentHeader,
};
use super::memory::EntryLocation;
use super::read_only::ReadOnlyDisk;
use super::segments::{name, sequence_of};
use super::tail::written_end;
use super::window::Window;

/// Entries with consecutive indexes.
type Stretch = Vec<(Position, EntryLocation)>;

/// The readable entries of a log. Memory holds one segment, and the location of each entry.
pub struct SalvagedLog {
    disk: ReadOnlyDisk,
    formats: BTreeMap<u64, SegmentFormat>,
    stretches: Vec<Stretch>,
    /// The highest index that is marked as committed, for each term.
    committed: BTreeMap<u64, u64>,
    /// The checksum chain after the last record that was read.
    chain: Option<u32>,
    /// The first damage of each file.
    pub damage: Vec<String>,
}

/// An entry, and whether the log shows that it was committed.
pub struct SalvagedEntry {
    pub entry: Entry,
    pub is_committed: bool,
}

impl SalvagedLog {
    /// Changes nothing. Fails only for files that cannot be opened or have a newer format.
    pub fn open(folder: &Path) -> Result<Self, OpenLogError> {
        let disk = ReadOnlyDisk::new(folder);
        let names = disk.list().map_err(|source| OpenLogError::Io {
            file: disk.describe(""),
            source,
        })?;
        let mut sequences = Vec::from_iter(names.iter().filter_map(|name| sequence_of(name)));
        sequences.sort_unstable();
        let mut log = Self {
            disk,
            formats: BTreeMap::new(),
            stretches: Vec::new(),
            committed: BTreeMap::new(),
            chain: None,
            damage: Vec::new(),
        };
        for sequence in sequences {
            log.read_file(&folder.join(name(sequence)), sequence)?;
        }
        Ok(log)
    }

    /// Returns the highest index that the log is known to have reached.
    pub fn last_index(&self) -> u64 {
        let last = self.stretches.iter().rev().find_map(|stretch| stretch.last());
        let marked = self.committed.values().copied();
        marked
            .chain(last.map(|(position, _)| position.index))
            .max()
            .unwrap_or(0)
    }

    /// Returns the entries that follow `applied` without a gap, from the newest stretch that has the first of them.
    pub fn after(&self, applied: Position) -> impl Iterator<Item = io::Result<SalvagedEntry>> {
        let following = self
            .stretches
            .iter()
            .rev()
            .find_map(|stretch| following(stretch, applied));
        let following = following.unwrap_or_default();
        let is_marked = |position: &Position| self.committed.get(&position.term) >= Some(&position.index);
        let last_committed = following.iter().rposition(|(position, _)| is_marked(position));
        let mut window = Window::default();
        following.iter().enumerate().map(move |(number, (position, place))| {
            let file = self.disk.open(&name(place.segment))?;
            let file = self.formats[&place.segment].content_of(file, place.segment);
            Ok(SalvagedEntry {
                entry: window.entry(&file, *place, position.index)?,
                is_committed: Some(number) <= last_committed,
            })
        })
    }

    fn read_file(&mut self, path: &Path, sequence: u64) -> Result<(), OpenLogError> {
        let (file, mut bytes) = (path.display().to_string(), Vec::new());
        match File::open(path).map(|mut opened| opened.read_to_end(&mut bytes)) {
            Ok(Ok(_)) => {}
            Err(source) if source.kind() != ErrorKind::NotFound => return Err(OpenLogError::Io { file, source }),
            // What precedes a bad sector is still of use.
            Ok(Err(error)) | Err(error) => self.damage.push(format!("log file {file} cannot be read: {error}")),
        }
        let format = SegmentFormat::detect(&bytes, None);
        self.formats.insert(sequence, format);
        let bytes = format.decode(bytes, sequence);
        let chain = match SegmentHeader::decode(&bytes) {
            Ok(header) => Some(header.chain),
            Err(HeaderError::Damaged) => None,
            Err(HeaderError::Newer(found)) => {
                return Err(OpenLogError::Newer {
                    file,
                    found,
                    known: FORMAT_VERSION,
                });
            }
        };
        if self.chain.zip(chain).is_some_and(|(before, chain)| before != chain) {
            self.damage.push(format!("records are missing before log file {file}"));
        }
        if let Some(offset) = self.read_segment(&bytes, sequence, chain) {
            let offset = format.file_offset(offset as u64);
            self.damage
                .push(format!("log file {file} is damaged or incomplete at byte {offset}"));
        }
        Ok(())
    }

    /// Returns the offset of the first damage. `chain` is that of the segment's header, if it is readable.
    fn read_segment(&mut self, bytes: &[u8], segment: u64, chain: Option<u32>) -> Option<usize> {
        let (written, salt) = (written_end(bytes, 0), format::salt(segment));
        let mut damage = (chain.is_none() && written > 0).then_some(0);
        let mut at = SEGMENT_HEADER_BYTES;
        while at < written {
            let Some(run) = RecordRun::read(bytes, at, salt) else {
                damage.get_or_insert(at);
                at += ALIGN_BYTES;
                continue;
            };
            // A search can hit a stored value that looks like records. The real log does not continue those.
            let is_real =
                at == SEGMENT_HEADER_BYTES || run.end >= written || format::head_is_right(&bytes[run.end..], run.chain);
            if is_real {
                if !self
                    .chain
                    .is_some_and(|chain| format::head_is_right(&bytes[at..], chain))
                {
                    self.stretches.push(Stretch::new());
                }
                for (record, offset) in run.records {
                    self.add(&record, EntryLocation { segment, offset });
                }
                self.chain = Some(run.chain);
            }
            at = run.end;
        }
        damage
    }

    fn add(&mut self, record: &LogRecord, place: EntryLocation) {
        let Some(stretch) = self.stretches.last_mut() else {
            return;
        };
        match record.kind {
            RecordKind::Vote => {}
            RecordKind::Committed | RecordKind::Purge => {
                let committed = self.committed.entry(record.term).or_default();
                *committed = record.index.max(*committed);
            }
            RecordKind::Truncate => {
                stretch.truncate(stretch.partition_point(|(position, _)| position.index <= record.index))
            }
            RecordKind::Blank | RecordKind::Request | RecordKind::Membership => {
                let entry = (Position::new(record.term, record.index), place);
                // A log continues at a later index after the member has received a snapshot.
                if stretch.last().is_none_or(|(last, _)| last.index + 1 == record.index) {
                    stretch.push(entry);
                } else {
                    self.stretches.push(vec![entry]);
                }
            }
        }
    }
}

/// Returns None if the stretch lacks the next entry, or contradicts the applied one.
fn following(stretch: &Stretch, applied: Position) -> Option<&[(Position, EntryLocation)]> {
    let (before, after) = stretch.split_at(stretch.partition_point(|(position, _)| position.index <= applied.index));
    let (next, _) = after.first()?;
    let agrees = before.last().is_none_or(|(position, _)| *position == applied);
    (agrees && next.index - applied.index == 1 && next.term >= applied.term).then_some(after)
}

/// Intact records, each of which continues the checksum chain of the one before.
struct RecordRun {
    records: Vec<(LogRecord, u64)>,
    end: usize,
    chain: u32,
}

impl RecordRun {
    /// Returns None if no record begins at this offset.
    fn read(segment: &[u8], mut at: usize, salt: u32) -> Option<Self> {
        let (mut records, mut chain) = (Vec::new(), None);
        while let Some((header, rest)) = segment
            .get(at..)
            .and_then(|rest| rest.split_at_checked(RECORD_HEADER_BYTES))
            && let Some(record) = LogRecord::peek(header)
            && chain.is_none_or(|chain| format::head_is_right(header, chain))
            && let Some(payload) = rest.get(..record.payload_bytes)
            && format::body_is_right(header, payload, salt)
        {
            records.push((record, at as u64));
            chain = Some(format::body_of(header));
            at += format::record_bytes(record.payload_bytes);
        }
        chain.map(|chain| Self {
            records,
            end: at,
            chain,
        })
    }
}
