//! Compresses and encrypts a snapshot or changes, and splits the result into parts. Memory use does not depend on their
//! size.

use std::io::{self, Write};
use std::sync::{Arc, Mutex, PoisonError};

use age::Encryptor as AgeEncryptor;
use age::stream::StreamWriter;
use bytes::{Bytes, BytesMut};
use sha2::{Digest, Sha256};
use taffrail_crds::Compression;

use super::manifest::hex;
use super::{Reason, WorkFailure};
use crate::keys::Recipient;

/// zstd's default. Higher levels take much more time for little benefit.
const LEVEL: i32 = 3;

/// Turns the bytes of a snapshot into parts of an object.
pub struct Packer {
    compressor: Compressor,
    out: PackedOutput,
    part_bytes: usize,
}

/// Size and checksum of the finished object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Packed {
    pub bytes: u64,
    /// In hexadecimal.
    pub sha256: String,
}

impl Packer {
    /// Fails if the recipients are invalid.
    pub fn new(compression: Compression, recipients: &[Recipient], part_bytes: usize) -> Result<Self, WorkFailure> {
        let out = PackedOutput::default();
        let encryptor = Encryptor::new(recipients, out.clone())?;
        let compressor = Compressor::new(compression, encryptor).map_err(|error| packing_error(&error))?;
        Ok(Self {
            compressor,
            out,
            part_bytes,
        })
    }

    pub fn write(&mut self, piece: &[u8]) -> Result<(), WorkFailure> {
        self.compressor.write_all(piece).map_err(|error| packing_error(&error))
    }

    pub fn part_bytes(&self) -> usize {
        self.part_bytes
    }

    /// Returns the next complete part, if there is one.
    pub fn part(&mut self) -> Option<Bytes> {
        self.out.part(self.part_bytes)
    }

    /// Finishes the object. Call it after [`Self::part`] returned None. Returns the last part, which may be shorter,
    /// longer or empty.
    pub fn finish(self) -> Result<(Bytes, Packed), WorkFailure> {
        let encryptor = self.compressor.finish().map_err(|error| packing_error(&error))?;
        encryptor.finish().map_err(|error| packing_error(&error))?;
        Ok(self.out.finish())
    }
}

/// Returns the extension of an object's name, which shows its compression and encryption.
pub fn ending(compression: Compression, encrypted: bool) -> &'static str {
    match (compression, encrypted) {
        (Compression::None, false) => "",
        (Compression::None, true) => ".age",
        (Compression::Zstd, false) => ".zst",
        (Compression::Zstd, true) => ".zst.age",
    }
}

enum Compressor {
    Zstd(Box<zstd::Encoder<'static, Encryptor>>),
    None(Encryptor),
}

impl Compressor {
    fn new(compression: Compression, encryptor: Encryptor) -> io::Result<Self> {
        match compression {
            Compression::None => Ok(Self::None(encryptor)),
            Compression::Zstd => {
                let mut encoder = zstd::Encoder::new(encryptor, LEVEL)?;
                encoder.include_checksum(true)?;
                Ok(Self::Zstd(Box::new(encoder)))
            }
        }
    }

    fn write_all(&mut self, piece: &[u8]) -> io::Result<()> {
        match self {
            Self::Zstd(encoder) => encoder.write_all(piece),
            Self::None(encryptor) => encryptor.write_all(piece),
        }
    }

    fn finish(self) -> io::Result<Encryptor> {
        match self {
            Self::Zstd(encoder) => encoder.finish(),
            Self::None(encryptor) => Ok(encryptor),
        }
    }
}

enum Encryptor {
    Age(Box<StreamWriter<PackedOutput>>),
    None(PackedOutput),
}

impl Encryptor {
    fn new(recipients: &[Recipient], out: PackedOutput) -> Result<Self, WorkFailure> {
        if recipients.is_empty() {
            return Ok(Self::None(out));
        }
        let all = recipients.iter().map(Recipient::key);
        let encryptor = AgeEncryptor::with_recipients(all).map_err(|error| {
            WorkFailure::new(
                Reason::InvalidConfiguration,
                format!("the age recipients cannot be combined: {error}"),
            )
        })?;
        let writer = encryptor.wrap_output(out).map_err(|error| packing_error(&error))?;
        Ok(Self::Age(Box::new(writer)))
    }

    fn finish(self) -> io::Result<()> {
        match self {
            Self::Age(writer) => writer.finish().map(drop),
            Self::None(_) => Ok(()),
        }
    }
}

impl Write for Encryptor {
    fn write(&mut self, piece: &[u8]) -> io::Result<usize> {
        match self {
            Self::Age(writer) => writer.write(piece),
            Self::None(out) => out.write(piece),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Output buffer. It is shared, because the libraries give no access to the writer that they wrap.
#[derive(Clone, Default)]
struct PackedOutput(Arc<Mutex<Pool>>);

#[derive(Default)]
struct Pool {
    waiting: BytesMut,
    digest: Sha256,
    bytes: u64,
}

impl PackedOutput {
    fn part(&self, bytes: usize) -> Option<Bytes> {
        let mut pool = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        (pool.waiting.len() >= bytes).then(|| pool.waiting.split_to(bytes).freeze())
    }

    fn finish(&self) -> (Bytes, Packed) {
        let mut pool = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let sha256 = hex(std::mem::take(&mut pool.digest).finalize().as_slice());
        (
            pool.waiting.split().freeze(),
            Packed {
                bytes: pool.bytes,
                sha256,
            },
        )
    }
}

impl Write for PackedOutput {
    fn write(&mut self, piece: &[u8]) -> io::Result<usize> {
        let mut pool = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        pool.waiting.extend_from_slice(piece);
        pool.digest.update(piece);
        pool.bytes += piece.len() as u64;
        Ok(piece.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn packing_error(error: &io::Error) -> WorkFailure {
    WorkFailure::new(Reason::Failed, format!("cannot compress or encrypt the data: {error}"))
}
