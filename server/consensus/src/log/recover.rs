//! Opens a folder of segments and returns their content, or refuses it.

use std::sync::Arc;

use bytes::Bytes;
use taffrail_store::Position;

use super::OpenLogError;
use super::disk::LogDisk;
use super::format::{FORMAT_VERSION, HeaderError, RecordKind, SEGMENT_HEADER_BYTES, SegmentFormat, SegmentHeader};
use super::memory::{EntryLocation, LogMemory};
use super::scan::{Scan, ScannedRecord};
use super::segments::{Segment, WritePosition, name, sequence_of};
use super::tail::{TailState, classify_tail, is_zero};
use super::window::entry;
use super::{LogOptions, SavedVote};

/// The state from which the writer continues.
pub struct Recovered {
    pub memory: LogMemory,
    /// Oldest first; the last one is written to.
    pub segments: Vec<Segment>,
    /// The format of the last segment.
    pub format: Option<SegmentFormat>,
    pub current: Option<WritePosition>,
}

pub fn recover(disk: &Arc<dyn LogDisk>, options: &LogOptions) -> Result<Recovered, OpenLogError> {
    let sequences = list(disk)?;
    let mut recovered = Recovered {
        memory: LogMemory::new(Position::default(), options.recent_bytes_max),
        segments: vec![],
        format: None,
        current: None,
    };
    for (place, sequence) in sequences.iter().enumerate() {
        let is_last = place + 1 == sequences.len();
        recovered.read_segment(disk, *sequence, is_last, options)?;
    }
    recovered.check_start()?;
    recovered.drop_impossible_hint();
    // A crash may have happened between a rename and the sync of the folder.
    disk.sync_names().map_err(|source| OpenLogError::Io {
        file: disk.describe(""),
        source,
    })?;
    Ok(recovered)
}

/// Returns the segments in order. Removes spare files, which may already have the stamps of the next segment.
fn list(disk: &Arc<dyn LogDisk>) -> Result<Vec<u64>, OpenLogError> {
    let io = |name: &str, source| OpenLogError::Io {
        file: disk.describe(name),
        source,
    };
    let names = disk.list().map_err(|source| io("", source))?;
    for incomplete in names.iter().filter(|name| name.ends_with(".tmp")) {
        disk.remove(incomplete).map_err(|source| io(incomplete, source))?;
    }
    in_order(disk, &names)
}

/// Returns the existing segments in order. Fails if one is missing.
pub fn sequences(disk: &Arc<dyn LogDisk>) -> Result<Vec<u64>, OpenLogError> {
    let names = disk.list().map_err(|source| OpenLogError::Io {
        file: disk.describe(""),
        source,
    })?;
    in_order(disk, &names)
}

fn in_order(disk: &Arc<dyn LogDisk>, names: &[String]) -> Result<Vec<u64>, OpenLogError> {
    let mut sequences: Vec<u64> = names.iter().filter_map(|name| sequence_of(name)).collect();
    sequences.sort_unstable();
    match sequences.windows(2).find(|pair| pair[1] != pair[0] + 1) {
        Some(pair) => Err(OpenLogError::Missing {
            file: disk.describe(&name(pair[0] + 1)),
        }),
        None => Ok(sequences),
    }
}

impl Recovered {
    fn read_segment(
        &mut self,
        disk: &Arc<dyn LogDisk>,
        sequence: u64,
        is_last: bool,
        options: &LogOptions,
    ) -> Result<(), OpenLogError> {
        let name = name(sequence);
        let io = |source| OpenLogError::Io {
            file: disk.describe(&name),
            source,
        };
        let file = disk.open(&name).map_err(io)?;
        let mut bytes = vec![0; file.bytes().map_err(io)? as usize];
        file.read_at(&mut bytes, 0).map_err(io)?;
        let format = SegmentFormat::detect(&bytes, self.format);
        let bytes = Bytes::from(format.decode(bytes, sequence));
        let file = format.content_of(file, sequence);
        let damaged_at = |offset, why| damaged(disk, &name, format.file_offset(offset), why);

        let Some(header) = self.header(disk, sequence, is_last, format, &bytes)? else {
            disk.remove(&name).map_err(io)?;
            return Ok(());
        };
        if self.segments.is_empty() {
            let last = Position::new(header.last_term, header.last_index);
            self.memory = LogMemory::new(last, options.recent_bytes_max);
        }
        self.memory.add_file(sequence, file.clone(), header.bytes);
        let mut segment = Segment {
            sequence,
            file: file.clone(),
            highest_index: header.last_index,
        };
        let mut scan = Scan::new(bytes.clone(), &header);
        while let Some(records) = scan.next_batch() {
            for found in records {
                self.replay(&mut segment, found)
                    .map_err(|(offset, why)| damaged_at(offset, why))?;
            }
        }
        if is_last {
            match classify_tail(&bytes, format, &scan.invalid_record()) {
                TailState::Unwritten if scan.invalid_record().at == scan.end => {}
                TailState::Unwritten => wipe(&*file, scan.end, scan.invalid_record().at).map_err(io)?,
                TailState::Torn { end } => {
                    tracing::warn!(
                        file = name,
                        from = format.file_offset(scan.end as u64),
                        to = format.file_offset(end as u64),
                        "dropped a write that was cut short"
                    );
                    wipe(&*file, scan.end, end).map_err(io)?;
                }
                TailState::Damaged(why) => return Err(damaged_at(scan.invalid_record().at as u64, why)),
            }
            // The data that was read may have been only in the cache of the operating system.
            file.sync().map_err(io)?;
        }
        let holds_nothing = scan.batch + 1 == header.batch;
        if is_last && holds_nothing {
            return self.drop_empty(disk, sequence);
        }
        self.segments.push(segment);
        self.format = Some(format);
        self.current = Some(WritePosition {
            end: scan.end as u64,
            bytes: header.bytes,
            chain: scan.chain,
            batch: scan.batch,
        });
        Ok(())
    }

    /// A crash cut the first write to the last segment short after its header. That write began with the vote and the
    /// other marks. If the segment were kept without them, the older segments that contain them could be deleted.
    fn drop_empty(&mut self, disk: &Arc<dyn LogDisk>, sequence: u64) -> Result<(), OpenLogError> {
        let name = name(sequence);
        if !self.may_be_new(sequence) {
            let why = "it holds nothing, and the files before it are gone";
            return Err(damaged(disk, &name, SEGMENT_HEADER_BYTES as u64, why.into()));
        }
        self.memory.forget_file(sequence);
        disk.remove(&name).map_err(|source| OpenLogError::Io {
            file: disk.describe(&name),
            source,
        })
    }

    /// Returns the header, or None for a last segment that was never written before a crash.
    fn header(
        &self,
        disk: &Arc<dyn LogDisk>,
        sequence: u64,
        is_last: bool,
        format: SegmentFormat,
        bytes: &Bytes,
    ) -> Result<Option<SegmentHeader>, OpenLogError> {
        let file = name(sequence);
        let bad = |why: &str| damaged(disk, &file, 0, why.into());
        let header = match SegmentHeader::decode(bytes) {
            Ok(header) => header,
            Err(HeaderError::Newer(found)) => {
                return Err(OpenLogError::Newer {
                    file: disk.describe(&file),
                    found,
                    known: FORMAT_VERSION,
                });
            }
            Err(HeaderError::Damaged) if is_last && self.never_written(sequence, format, bytes) => return Ok(None),
            Err(HeaderError::Damaged) => return Err(bad("its header cannot be read")),
        };
        if header.sequence != sequence {
            return Err(bad("it was written under another name"));
        }
        if header.bytes != bytes.len() as u64 {
            return Err(bad("its length has changed since it was created"));
        }
        match &self.current {
            Some(before) if (before.chain, before.batch + 1) != (header.chain, header.batch) => {
                Err(bad("the file before it does not end where this one begins"))
            }
            _ => Ok(Some(header)),
        }
    }

    fn never_written(&self, sequence: u64, format: SegmentFormat, bytes: &Bytes) -> bool {
        let batch = self.current.as_ref().map_or(1, |before| before.batch + 1);
        let invalid_record = super::tail::InvalidRecord {
            at: 0,
            claimed_end: SEGMENT_HEADER_BYTES,
            batch,
            salt: super::format::salt(sequence),
        };
        let header_is_zero = bytes.len() >= SEGMENT_HEADER_BYTES && is_zero(&bytes[..SEGMENT_HEADER_BYTES]);
        self.may_be_new(sequence)
            && header_is_zero
            && !matches!(classify_tail(bytes, format, &invalid_record), TailState::Damaged(_))
    }

    /// Older segments are deleted only after the first write to a newer one.
    fn may_be_new(&self, sequence: u64) -> bool {
        self.current.is_some() || sequence == 1
    }

    fn replay(&mut self, segment: &mut Segment, (record, offset, payload): ScannedRecord) -> Result<(), (u64, String)> {
        let position = Position::new(record.term, record.index);
        match record.kind {
            RecordKind::Vote => {
                let committed = record.committed;
                self.memory.vote = Some(SavedVote {
                    term: record.term,
                    voted_for: record.index,
                    committed,
                });
            }
            RecordKind::Truncate => self.memory.truncate(position),
            RecordKind::Purge => self.memory.purge(position),
            RecordKind::Committed => self.memory.committed = position,
            RecordKind::Blank | RecordKind::Request | RecordKind::Membership => {
                // Copied, because recent entries would otherwise keep the whole segment in memory.
                let payload = Bytes::copy_from_slice(&payload);
                segment.highest_index = segment.highest_index.max(record.index);
                let entry = entry(&record, payload).ok_or((offset, "not an entry".to_owned()))?;
                self.memory.append(entry).map_err(|why| (offset, why))?;
                self.memory.located(&[EntryLocation {
                    segment: segment.sequence,
                    offset,
                }]);
            }
        }
        Ok(())
    }

    /// Earlier versions could write a commit index beyond the end of the log. Raft would look for the missing entries
    /// and refuse to start.
    fn drop_impossible_hint(&mut self) {
        let last = self.memory.last;
        if self.memory.committed.index > last.index {
            self.memory.committed = last;
        }
    }

    /// The first segments may be missing only if a purge covered them.
    fn check_start(&self) -> Result<(), OpenLogError> {
        let (first, purged) = (self.memory.first_index(), self.memory.purged.index);
        if first > purged + 1 {
            Err(OpenLogError::Gap { first, purged })
        } else {
            Ok(())
        }
    }
}

fn wipe(file: &dyn super::disk::DiskFile, from: usize, to: usize) -> std::io::Result<()> {
    file.write_at(&vec![0; to - from], from as u64)
}

fn damaged(disk: &Arc<dyn LogDisk>, name: &str, offset: u64, why: String) -> OpenLogError {
    OpenLogError::Damaged {
        file: disk.describe(name),
        offset,
        why,
    }
}
