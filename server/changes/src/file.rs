//! A file with recorded changes: a header, then records with checksums.
//!
//! The name has the first and the last revision, and when the first one was received. So a list of names shows what there
//! is. A file is never changed. Several may contain the same revision.

use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use crc32c::crc32c;
use jiff::Timestamp;
use prost::Message;
use taffrail_proto::taffrailpb::RecordedChanges;

use crate::{ChangesName, complete_file};

const MAGIC: &[u8; 8] = b"TaffrChg";
const VERSION: u32 = 1;
/// A revision can change any number of keys. More than this in one record is damage.
const RECORD_BYTES_MAX: usize = 1 << 30;

/// A complete file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeFile {
    pub first: i64,
    pub last: i64,
    /// When the first revision was received, in milliseconds.
    pub since: Timestamp,
    pub path: PathBuf,
}

impl ChangeFile {
    /// Returns None for other files.
    pub fn of(path: PathBuf) -> Option<Self> {
        let name = ChangesName::parse(path.file_name()?.to_str()?).filter(ChangesName::is_plain)?;
        Some(Self {
            first: name.first,
            last: name.last,
            since: name.since,
            path,
        })
    }

    /// Writes a file that is either complete and durable, or missing.
    pub fn write(
        dir: &Path,
        cluster_id: u64,
        (first, last): (i64, i64),
        since: Timestamp,
        records: impl FnOnce(&mut dyn Write) -> Result<()>,
    ) -> Result<Self> {
        let path = dir.join(ChangesName::text((first, last), since));
        complete_file::write(&path, |file| {
            let mut out = BufWriter::new(file);
            out.write_all(MAGIC)?;
            out.write_all(&VERSION.to_le_bytes())?;
            out.write_all(&cluster_id.to_le_bytes())?;
            records(&mut out)?;
            Ok(out.flush()?)
        })?;
        Ok(Self {
            first,
            last,
            since,
            path,
        })
    }

    pub fn read(&self) -> Result<Records> {
        let context = || format!("cannot read {}", self.path.display());
        let mut file = BufReader::new(File::open(&self.path).with_context(context)?);
        let mut header = [0; MAGIC.len() + 12];
        file.read_exact(&mut header).with_context(context)?;
        let (magic, rest) = header.split_at(MAGIC.len());
        ensure!(magic == MAGIC, "{} contains no recorded changes", self.path.display());
        let (version, cluster_id) = rest.split_at(4);
        let version = u32::from_le_bytes(version.try_into()?);
        ensure!(
            version == VERSION,
            "{} has format {version}, this version reads only {VERSION}: use a newer one",
            self.path.display()
        );
        Ok(Records {
            file,
            path: self.path.clone(),
            cluster_id: u64::from_le_bytes(cluster_id.try_into()?),
            last: self.last,
            reached: 0,
        })
    }
}

/// Appends a record.
pub fn write_record(out: &mut dyn Write, changes: &RecordedChanges) -> io::Result<()> {
    let record = changes.encode_to_vec();
    out.write_all(&(record.len() as u32).to_le_bytes())?;
    out.write_all(&crc32c(&record).to_le_bytes())?;
    out.write_all(&record)
}

pub fn last_revision(changes: &RecordedChanges) -> Option<i64> {
    Some(changes.events.last()?.kv.as_ref()?.mod_revision)
}

/// The records of a file, in order. Damage ends them with an error.
#[derive(Debug)]
pub struct Records {
    file: BufReader<File>,
    path: PathBuf,
    pub cluster_id: u64,
    last: i64,
    reached: i64,
}

impl Records {
    fn record(&mut self) -> Result<Option<RecordedChanges>> {
        if self.file.fill_buf()?.is_empty() {
            ensure!(self.reached == self.last, "it ends after revision {}", self.reached);
            return Ok(None);
        }
        let mut head = [0; 8];
        self.file.read_exact(&mut head)?;
        let (length, checksum) = head.split_at(4);
        let length = u32::from_le_bytes(length.try_into()?) as usize;
        ensure!(length <= RECORD_BYTES_MAX, "a record has {length} bytes");
        let mut record = Vec::new();
        self.file.by_ref().take(length as u64).read_to_end(&mut record)?;
        if record.len() < length || crc32c(&record) != u32::from_le_bytes(checksum.try_into()?) {
            bail!("the checksum after revision {} is wrong", self.reached);
        }
        let changes = RecordedChanges::decode(Bytes::from(record))?;
        self.reached = last_revision(&changes).unwrap_or(self.reached);
        Ok(Some(changes))
    }
}

impl Iterator for Records {
    type Item = Result<RecordedChanges>;

    fn next(&mut self) -> Option<Self::Item> {
        let record = self.record();
        record
            .with_context(|| format!("{} is damaged: restore a copy of it", self.path.display()))
            .transpose()
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use taffrail_proto::mvccpb::{Event, KeyValue};

    use super::*;

    fn changes(revision: i64) -> RecordedChanges {
        let kv = KeyValue {
            key: "key".into(),
            mod_revision: revision,
            ..KeyValue::default()
        };
        RecordedChanges {
            received_unix_ms: revision,
            events: vec![Event {
                kv: Some(kv),
                ..Event::default()
            }],
            ..RecordedChanges::default()
        }
    }

    fn written(dir: &Path) -> ChangeFile {
        let write = |out: &mut dyn Write| Ok((5..=7).try_for_each(|revision| write_record(out, &changes(revision)))?);
        let since = Timestamp::from_millisecond(1_798_000_000_007).unwrap();
        ChangeFile::write(dir, 9, (5, 7), since, write).unwrap()
    }

    #[test]
    fn records_are_read_back_and_the_name_shows_the_revisions() {
        let dir = tempfile::tempdir().unwrap();
        let file = written(dir.path());
        assert_eq!(ChangeFile::of(file.path.clone()).as_ref(), Some(&file));
        let records = file.read().unwrap();
        assert_eq!(records.cluster_id, 9);
        let read: Vec<_> = records.map(Result::unwrap).collect();
        assert_eq!(read, [changes(5), changes(6), changes(7)]);
    }

    #[test]
    fn every_flipped_bit_and_every_cut_is_noticed() {
        let dir = tempfile::tempdir().unwrap();
        let file = written(dir.path());
        let bytes = fs::read(&file.path).unwrap();
        let is_read = |bytes: &[u8]| {
            fs::write(&file.path, bytes).unwrap();
            // The cluster's ID is compared with that of other files.
            file.read()
                .is_ok_and(|mut records| records.cluster_id == 9 && records.all(|record| record.is_ok()))
        };
        assert!(is_read(&bytes));
        for at in 0..bytes.len() {
            assert!(!is_read(&bytes[..at]), "cut at {at}");
            let mut flipped = bytes.clone();
            flipped[at] ^= 1;
            assert!(!is_read(&flipped), "flipped at {at}");
        }
    }
}
