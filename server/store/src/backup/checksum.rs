//! The checksum at the end of a snapshot file, and the chunks in which a client receives the file.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::FileExt;

use bytes::Bytes;
use sha2::{Digest, Sha256};

pub const CHECKSUM_BYTES: u64 = 32;
/// The data consists of whole pages, so the length of a file shows whether a checksum follows. 512 divides every page
/// size.
const BLOCK_BYTES: u64 = 512;
const CHUNK_BYTES: usize = 32 << 10;

/// Returns whether a file of this length ends with a checksum.
pub fn has_checksum(file_bytes: u64) -> bool {
    file_bytes % BLOCK_BYTES == CHECKSUM_BYTES
}

/// SHA-256 of a file's data.
pub type Checksum = [u8; CHECKSUM_BYTES as usize];

/// Returns the checksum at the end of `file` and the checksum of the data before it. Reads the whole file.
pub fn checksums(mut file: &File) -> io::Result<(Checksum, Checksum)> {
    let data_bytes = file.metadata()?.len().saturating_sub(CHECKSUM_BYTES);
    let mut expected = [0; CHECKSUM_BYTES as usize];
    file.read_exact_at(&mut expected, data_bytes)?;
    file.seek(SeekFrom::Start(0))?;
    let mut hash = Sha256::new();
    let mut rest = file.take(data_bytes);
    let mut buffer = vec![0; CHUNK_BYTES];
    loop {
        match rest.read(&mut buffer)? {
            0 => return Ok((expected, hash.finalize().into())),
            read => hash.update(&buffer[..read]),
        }
    }
}

/// One message of a snapshot stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupChunk {
    pub bytes: Bytes,
    /// Bytes of data that follow. 0 for the last chunk of data and for the checksum.
    pub remaining_bytes: u64,
}

/// Splits the data written to it into chunks and computes the checksum.
pub(super) struct Chunker<F> {
    send: F,
    chunk: Vec<u8>,
    remaining_bytes: u64,
    hash: Sha256,
}

impl<F: FnMut(BackupChunk) -> io::Result<()>> Chunker<F> {
    /// `data_bytes` is the number of bytes that will be written.
    pub(super) fn new(data_bytes: u64, send: F) -> Self {
        Self {
            send,
            chunk: Vec::with_capacity(CHUNK_BYTES),
            remaining_bytes: data_bytes,
            hash: Sha256::new(),
        }
    }

    fn cut(&mut self) -> io::Result<()> {
        let bytes = std::mem::replace(&mut self.chunk, Vec::with_capacity(CHUNK_BYTES));
        self.hash.update(&bytes);
        self.remaining_bytes = self.remaining_bytes.saturating_sub(bytes.len() as u64);
        (self.send)(BackupChunk {
            bytes: bytes.into(),
            remaining_bytes: self.remaining_bytes,
        })
    }

    /// Sends the rest of the data, then the checksum in a chunk of its own.
    pub(super) fn finish(mut self) -> io::Result<()> {
        if !self.chunk.is_empty() {
            self.cut()?;
        }
        (self.send)(BackupChunk {
            bytes: Bytes::copy_from_slice(&self.hash.finalize()),
            remaining_bytes: 0,
        })
    }
}

impl<F: FnMut(BackupChunk) -> io::Result<()>> Write for Chunker<F> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let taken = bytes.len().min(CHUNK_BYTES - self.chunk.len());
        self.chunk.extend_from_slice(&bytes[..taken]);
        if self.chunk.len() == CHUNK_BYTES {
            self.cut()?;
        }
        Ok(taken)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
