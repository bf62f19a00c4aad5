//! Makes a reused segment file look like one that was filled with zeros.
//!
//! In format 2, each sector has 504 bytes of content and a stamp: the low half of the segment's sequence number, and a
//! checksum of that half. Disks write whole sectors, so the stamp tells to which segment the content belongs. Stored
//! values cannot imitate a stamp, because they are never written to its place. The content needs no checksum here,
//! because records have their own.
//!
//! Invariant: a sector with the stamp of a segment contains only what was written to that segment, and zeros.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use super::disk::DiskFile;
use super::format::{HeaderError, SegmentFormat, SegmentHeader, salt};
use super::tail::is_zero;

pub const SECTOR_BYTES: usize = 512;
const CONTENT_BYTES: usize = SECTOR_BYTES - size_of::<u64>();
/// Smaller in tests, where the first write to a segment would otherwise erase all of its old content.
pub const PAGE_BYTES: u64 = if cfg!(test) { 1024 } else { 4096 };
/// Limits the buffer in which sectors are stamped.
const WRITE_BYTES_MAX: u64 = 64 * PAGE_BYTES;

impl SegmentFormat {
    /// Returns the format of a file. If its header is damaged, that is the format of the segment before it. If there is
    /// none, the majority of the written sectors decides.
    pub fn detect(file: &[u8], before: Option<Self>) -> Self {
        match SegmentHeader::decode(file) {
            Ok(header) => header.format,
            // Leaves the header as it is, so that the caller reports the format.
            Err(HeaderError::Newer(_)) => Self::Plain,
            Err(HeaderError::Damaged) => before.unwrap_or_else(|| {
                let written = file.chunks_exact(SECTOR_BYTES).filter(|sector| !is_zero(sector));
                let stamped = written.clone().filter(|sector| is_valid(stamp_in(sector)));
                if 2 * stamped.count() > written.count() {
                    Self::Stamped
                } else {
                    Self::Plain
                }
            }),
        }
    }

    /// Returns how much content one sector holds.
    pub fn sector_content_bytes(self) -> usize {
        match self {
            Self::Plain => SECTOR_BYTES,
            Self::Stamped => CONTENT_BYTES,
        }
    }

    /// Returns where a byte of the content is in the file.
    pub fn file_offset(self, offset: u64) -> u64 {
        let content_bytes = self.sector_content_bytes() as u64;
        offset / content_bytes * SECTOR_BYTES as u64 + offset % content_bytes
    }

    /// Returns the content of these sectors of a segment.
    pub fn decode(self, mut sectors: Vec<u8>, sequence: u64) -> Vec<u8> {
        if self == Self::Plain {
            return sectors;
        }
        let (own, count) = (stamp(sequence), sectors.len() / SECTOR_BYTES);
        for number in 0..count {
            let (from, to) = (number * SECTOR_BYTES, number * CONTENT_BYTES);
            match classify(&sectors[from..from + SECTOR_BYTES], own) {
                Sector::Written => sectors.copy_within(from..from + CONTENT_BYTES, to),
                Sector::Unwritten => sectors[to..to + CONTENT_BYTES].fill(0),
                // This is neither a record nor what a torn write leaves.
                Sector::Damaged => sectors[to..to + CONTENT_BYTES].fill(0xff),
            }
        }
        sectors.truncate(count * CONTENT_BYTES);
        sectors
    }

    /// Returns a file whose length and offsets are those of the content.
    pub fn content_of(self, file: Arc<dyn DiskFile>, sequence: u64) -> Arc<dyn DiskFile> {
        match self {
            Self::Plain => file,
            Self::Stamped => Arc::new(StampedFile {
                file,
                sequence,
                written_end: AtomicU64::new(0),
            }),
        }
    }
}

enum Sector {
    Written,
    Unwritten,
    Damaged,
}

fn classify(sector: &[u8], own: u64) -> Sector {
    let found = stamp_in(sector);
    let is_older = (own as u32).wrapping_sub(found as u32).cast_signed() > 0;
    // Valid stamps differ in many bits. So one flipped bit can be corrected, instead of losing every record here.
    if (found ^ own).count_ones() <= 1 {
        Sector::Written
    } else if is_older && is_valid(found) || sector == [0; SECTOR_BYTES] {
        Sector::Unwritten
    } else {
        Sector::Damaged
    }
}

fn stamp(sequence: u64) -> u64 {
    let low = u64::from(sequence as u32);
    low | u64::from(salt(low)) << 32
}

fn is_valid(found: u64) -> bool {
    found == stamp(found)
}

fn stamp_in(sector: &[u8]) -> u64 {
    sector.last_chunk().map_or(0, |bytes| u64::from_le_bytes(*bytes))
}

struct StampedFile {
    file: Arc<dyn DiskFile>,
    sequence: u64,
    /// Where the last write ended. The sector there is known to have this segment's stamp.
    written_end: AtomicU64,
}

impl StampedFile {
    fn write_sectors(&self, mut content: &[u8], offset: u64) -> io::Result<()> {
        let stamp = stamp(self.sequence).to_le_bytes();
        let mut start = self.file_offset(offset);
        let bytes_max = self.file_offset(content.len() as u64) + 2 * PAGE_BYTES;
        let mut out = Vec::with_capacity(bytes_max.min(WRITE_BYTES_MAX) as usize);
        let mut room = CONTENT_BYTES - start as usize % SECTOR_BYTES;
        while !content.is_empty() {
            let (part, rest) = content.split_at(room.min(content.len()));
            out.extend_from_slice(part);
            out.resize(out.len() + room - part.len(), 0);
            out.extend_from_slice(&stamp);
            (content, room) = (rest, CONTENT_BYTES);
            let end = start + out.len() as u64;
            if content.is_empty() || end.is_multiple_of(WRITE_BYTES_MAX) {
                // The first write to a page covers all of it. Otherwise the kernel would read its old content first.
                let to_page_end = end.next_multiple_of(PAGE_BYTES) - start;
                if to_page_end >= PAGE_BYTES {
                    out.resize(to_page_end as usize, 0);
                }
                self.file.write_at(&out, start)?;
                out.clear();
                start = end;
            }
        }
        Ok(())
    }
}

impl DiskFile for StampedFile {
    fn bytes(&self) -> io::Result<u64> {
        Ok(self.file.bytes()? / SECTOR_BYTES as u64 * CONTENT_BYTES as u64)
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let skipped = offset as usize % CONTENT_BYTES;
        let mut sectors = vec![0; (skipped + buffer.len()).div_ceil(CONTENT_BYTES) * SECTOR_BYTES];
        self.file
            .read_at(&mut sectors, self.file_offset(offset - skipped as u64))?;
        let content = SegmentFormat::Stamped.decode(sectors, self.sequence);
        buffer.copy_from_slice(&content[skipped..skipped + buffer.len()]);
        Ok(())
    }

    /// Only for writes at the end of the log: the content that follows may become zeros.
    fn write_at(&self, buffer: &[u8], offset: u64) -> io::Result<()> {
        if self.written_end.swap(offset + buffer.len() as u64, Relaxed) == offset {
            return self.write_sectors(buffer, offset);
        }
        // A record that ends with zeros is complete even if a crash lost its last sector. Stamping that sector without
        // writing its beginning would make the old content part of the record.
        let mut content = vec![0; offset as usize % CONTENT_BYTES];
        let start = offset - content.len() as u64;
        self.read_at(&mut content, start)?;
        content.extend_from_slice(buffer);
        self.write_sectors(&content, start)
    }

    fn sync(&self) -> io::Result<()> {
        self.file.sync()
    }

    fn file_offset(&self, offset: u64) -> u64 {
        SegmentFormat::Stamped.file_offset(offset)
    }
}
