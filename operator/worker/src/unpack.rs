//! Decrypts and decompresses an object. The format is detected from the first bytes, not from the name.

use std::io::{self, BufRead, BufReader, Read};

use age::{DecryptError, Decryptor};
use sha2::{Digest, Sha256};

use super::manifest::hex;
use super::pack::Packed;
use super::{Reason, WorkFailure};
use crate::keys::Identity;

const AGE: &[u8] = b"age-encryption.org/";
const ZSTD: &[u8] = &[0x28, 0xB5, 0x2F, 0xFD];
const BUFFER_BYTES: usize = 128 << 10;
/// Maximum zstd window. Our own objects need 2 MiB, like `zstd -3`; `--ultra` needs up to 128 MiB.
const WINDOW_LOG_MAX: u32 = 27;

/// Reads an object, passes the snapshot in it to `take` in chunks, and returns the object's size and checksum. They are
/// also returned if the object cannot be decrypted or decompressed, so that the caller can distinguish damage from a
/// wrong key.
pub fn unpack(
    source: impl Read,
    identities: &[Identity],
    take: impl FnMut(&[u8]) -> Result<(), WorkFailure>,
) -> (Packed, Result<(), WorkFailure>) {
    let mut object = Meter {
        source,
        digest: Sha256::new(),
        bytes: 0,
    };
    let done = decrypt_and_decompress(BufReader::with_capacity(BUFFER_BYTES, &mut object), identities, take);
    // Read the object to its end, because its checksum covers all bytes.
    let drained = match &done {
        Err(failure) if !failure.is_damage() => Ok(0),
        _ => io::copy(&mut object, &mut io::sink()).map_err(|error| unreadable(&error)),
    };
    let packed = Packed {
        bytes: object.bytes,
        sha256: hex(object.digest.finalize().as_slice()),
    };
    (packed, drained.map(drop).and(done))
}

fn decrypt_and_decompress(
    mut object: impl BufRead,
    identities: &[Identity],
    take: impl FnMut(&[u8]) -> Result<(), WorkFailure>,
) -> Result<(), WorkFailure> {
    match next_bytes_are(&mut object, AGE)? {
        false => decompress(object, take),
        true => {
            let decryptor = Decryptor::new_buffered(object).map_err(|error| undecipherable(&error))?;
            let keys = identities.iter().map(Identity::key);
            let plain = decryptor.decrypt(keys).map_err(|error| undecipherable(&error))?;
            decompress(BufReader::with_capacity(BUFFER_BYTES, plain), take)
        }
    }
}

fn decompress(mut plain: impl BufRead, take: impl FnMut(&[u8]) -> Result<(), WorkFailure>) -> Result<(), WorkFailure> {
    match next_bytes_are(&mut plain, ZSTD)? {
        false => read_chunks(plain, take),
        true => {
            let mut decoder = zstd::Decoder::with_buffer(plain).map_err(|error| unreadable(&error))?;
            decoder
                .window_log_max(WINDOW_LOG_MAX)
                .map_err(|error| unreadable(&error))?;
            read_chunks(decoder, take)
        }
    }
}

fn read_chunks(mut from: impl Read, mut take: impl FnMut(&[u8]) -> Result<(), WorkFailure>) -> Result<(), WorkFailure> {
    let mut buffer = vec![0; BUFFER_BYTES];
    loop {
        match from.read(&mut buffer) {
            Ok(0) => return Ok(()),
            Ok(read) => take(&buffer[..read])?,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(unreadable(&error)),
        }
    }
}

/// Returns whether the next bytes are these, without consuming them. One read suffices, because the buffer is empty and
/// [`Meter`] fills it completely.
fn next_bytes_are(object: &mut impl BufRead, mark: &[u8]) -> Result<bool, WorkFailure> {
    object
        .fill_buf()
        .map(|bytes| bytes.starts_with(mark))
        .map_err(|error| unreadable(&error))
}

struct Meter<R> {
    source: R,
    digest: Sha256,
    bytes: u64,
}

impl<R: Read> Read for Meter<R> {
    /// Fills the whole buffer, because `next_bytes_are` might miss a mark after a short read.
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut read = 0;
        while read < buffer.len() {
            match self.source.read(&mut buffer[read..]) {
                Ok(0) => break,
                Ok(more) => read += more,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        self.digest.update(&buffer[..read]);
        self.bytes += read as u64;
        Ok(read)
    }
}

fn undecipherable(error: &DecryptError) -> WorkFailure {
    let message = match error {
        DecryptError::NoMatchingKeys => {
            "the object is encrypted for other keys: set identitySecretRef to a Secret with a matching identity".into()
        }
        DecryptError::Io(error) => return unreadable(error),
        other => format!("the object cannot be decrypted: {other}"),
    };
    WorkFailure::new(Reason::DecryptionFailed, message)
}

/// Converts an error from [`io::Read`], which may come from the source, age or zstd.
fn unreadable(error: &io::Error) -> WorkFailure {
    if let Some(failure) = error.get_ref().and_then(|inner| inner.downcast_ref::<WorkFailure>()) {
        return failure.clone();
    }
    let (reason, why) = match error.kind() {
        io::ErrorKind::UnexpectedEof => (Reason::Truncated, "is truncated"),
        _ => (Reason::ChecksumMismatch, "is damaged"),
    };
    WorkFailure::new(reason, format!("the object {why}: {error}; use another backup"))
}

#[cfg(test)]
#[path = "pack_tests.rs"]
mod tests;
