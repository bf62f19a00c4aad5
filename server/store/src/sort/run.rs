//! Sorted rows on disk, which are read once.
//!
//! A run consists of several files, so that its space is free again while it is read. A file consists of blocks. A block
//! has rows (key length 4, value length 4, key, value), then their CRC-32C 4. No other process reads this format.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::FileExt;

use bytes::{Buf, BufMut, Bytes};

use super::scratch::{Scratch, ScratchFile};

const BLOCKS_PER_FILE: usize = 64;
const CHECKSUM_BYTES: usize = 4;

pub(super) struct Run {
    files: VecDeque<RunFile>,
    /// The rest of the block that is being read.
    block: Bytes,
}

struct RunFile {
    file: ScratchFile,
    read_bytes: u64,
    /// Lengths of the blocks that are not read yet.
    blocks: VecDeque<usize>,
}

impl Run {
    pub(super) fn write<'a>(scratch: &Scratch, rows: impl Iterator<Item = (&'a [u8], &'a [u8])>) -> io::Result<Self> {
        let (mut rows, mut files, mut block) = (rows.peekable(), VecDeque::new(), Vec::new());
        while rows.peek().is_some() {
            let (file, mut out) = scratch.create()?;
            let mut blocks = VecDeque::new();
            while blocks.len() < BLOCKS_PER_FILE && rows.peek().is_some() {
                block.clear();
                while let Some((key, value)) = rows.next_if(|_| block.len() <= scratch.block_bytes()) {
                    block.put_u32(key.len() as u32);
                    block.put_u32(value.len() as u32);
                    block.put_slice(key);
                    block.put_slice(value);
                }
                block.put_u32(crc32c::crc32c(&block));
                out.write_all(&block)?;
                blocks.push_back(block.len());
            }
            files.push_back(RunFile {
                file,
                read_bytes: 0,
                blocks,
            });
        }
        Ok(Self {
            files,
            block: Bytes::new(),
        })
    }

    pub(super) fn next(&mut self) -> io::Result<Option<(Bytes, Bytes)>> {
        while self.block.is_empty() {
            let Some(file) = self.files.front_mut() else {
                return Ok(None);
            };
            match file.next_block()? {
                Some(block) => self.block = block,
                None => drop(self.files.pop_front()),
            }
        }
        let (key_bytes, value_bytes) = (self.block.get_u32() as usize, self.block.get_u32() as usize);
        Ok(Some((self.block.split_to(key_bytes), self.block.split_to(value_bytes))))
    }
}

impl RunFile {
    fn next_block(&mut self) -> io::Result<Option<Bytes>> {
        let Some(&bytes) = self.blocks.front() else {
            return Ok(None);
        };
        let (path, mut block) = (self.file.path(), vec![0; bytes]);
        // Opened for each block, because there may be more runs than file descriptors.
        File::open(path)?.read_exact_at(&mut block, self.read_bytes)?;
        let mut block = Bytes::from(block);
        let rows = block.split_to(bytes - CHECKSUM_BYTES);
        if block.get_u32() != crc32c::crc32c(&rows) {
            let why = format!(
                "the temporary file {} was damaged after it was written: check the disk",
                path.display()
            );
            return Err(io::Error::new(io::ErrorKind::InvalidData, why));
        }
        self.blocks.pop_front();
        self.read_bytes += bytes as u64;
        Ok(Some(rows))
    }
}
