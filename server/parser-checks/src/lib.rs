//! Feeds arbitrary bytes to the parsers that this project has written itself.
//!
//! Each module has a [`Target`], which `server/fuzz` runs under libFuzzer and `tests/parsers.rs` on seeded mutations.
//! Invariant: whatever the input, a parser does not panic, and its memory is bounded by a multiple of the input's size.
//!
//! Private parsers are included by path, so that fuzzing does not have to build the whole member.

// The unit tests of included files run in their own crates.
#![cfg(not(test))]

mod allocations;
pub mod authority;
pub mod bbolt;
pub mod certificates;
pub mod change_file;
pub mod dns;
pub mod etcd_wal;
pub mod json;
pub mod raft_log;
pub mod txn_size;

use std::path::{Path, PathBuf};

use tempfile::TempDir;

/// For read buffers and the like.
const FIXED_BYTES_MAX: usize = 256 << 10;

pub struct Target {
    /// Generates valid inputs.
    pub seeds: fn() -> Vec<Vec<u8>>,
    /// Returns whether the input was accepted.
    parse: fn(&[u8]) -> bool,
    /// Memory that one byte of input may take.
    expansion_max: usize,
}

impl Target {
    /// Returns whether the input was accepted. Panics if the parser misbehaves.
    pub fn check(&self, input: &[u8]) -> bool {
        let (accepted, peak_bytes) = allocations::peak(|| (self.parse)(input));
        let bytes_max = FIXED_BYTES_MAX + self.expansion_max * input.len();
        assert!(
            peak_bytes <= bytes_max,
            "{} bytes of input took {peak_bytes} bytes of memory",
            input.len()
        );
        accepted
    }

    pub fn write_seeds(&self, corpus: &Path) {
        std::fs::create_dir_all(corpus).expect("the corpus is writable");
        for (number, seed) in (self.seeds)().iter().enumerate() {
            write(corpus, &format!("seed-{number}"), seed);
        }
    }
}

fn folder() -> TempDir {
    tempfile::tempdir().expect("TMPDIR is writable")
}

fn write(folder: &Path, name: &str, content: &[u8]) -> PathBuf {
    let path = folder.join(name);
    std::fs::write(&path, content).expect("the folder is writable");
    path
}

/// Parses the input as it is, and again with correct checksums, which mutations would hardly ever get past.
fn with_checksums(input: &[u8], seal: fn(&mut [u8]) -> Option<()>, parse: fn(&[u8]) -> bool) -> bool {
    let mut sealed = input.to_vec();
    seal(&mut sealed);
    if sealed != input {
        parse(input);
    }
    parse(&sealed)
}
