//! Decides which blob files to rewrite without their stale values. Pure.
//!
//! The emptiest files go first, because they free the most space per byte written. Invariant: the live values of the
//! chosen files fit on the disk beside these files.

use super::blobs::FILE_BYTES;

/// Less garbage is not worth collecting unless space is short.
const STALE_BYTES_MIN: u64 = 64 << 20;
/// Each round rewrites the index, so it moves this much, or several times the size of the index.
const ROUND_BYTES: u64 = 128 << 20;
/// Bounds the memory for the keys of a round.
const ROUND_ROWS_MAX: u64 = 400_000;
/// Rare writes leave small files. They are combined when there are so many.
const SMALL_FILES_MAX: usize = 128;
const SMALL_FILE_BYTES: u64 = FILE_BYTES / 8;

#[derive(Debug, Clone, Copy)]
pub(super) struct BlobFile {
    pub id: u64,
    pub bytes: u64,
    pub live_bytes: u64,
    pub live_rows: u64,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Totals {
    pub files: usize,
    pub live_bytes: u64,
    /// Values whose pointers a merge has dropped.
    pub stale_bytes: u64,
    pub index_bytes: u64,
    /// The most that one merge may write.
    pub room_bytes: u64,
}

impl Totals {
    /// More garbage makes collecting cheaper, so it may take a part of the free space.
    pub fn stale_bytes_max(self) -> u64 {
        let affordable = (self.room_bytes + self.stale_bytes) / 2;
        (self.live_bytes * 2 / 5).max(STALE_BYTES_MIN).min(affordable)
    }

    /// Freeing this remainder would mean rewriting nearly everything, which only a full disk justifies.
    pub fn negligible_bytes(self) -> u64 {
        (self.live_bytes / 50).min(self.room_bytes / 2)
    }

    pub fn is_due(self, stale_bytes_max: u64) -> bool {
        let files_max = ((self.live_bytes + self.stale_bytes) / SMALL_FILE_BYTES) as usize + SMALL_FILES_MAX;
        self.stale_bytes > stale_bytes_max || self.files > files_max
    }

    /// Returns the IDs of the files for one round, or None if some are due but none fits.
    pub fn choose(self, mut files: Vec<BlobFile>, stale_bytes_max: u64) -> Option<Vec<u64>> {
        let mut excess_bytes = u64::MAX;
        if self.stale_bytes > stale_bytes_max {
            files.retain(|file| file.live_bytes < file.bytes);
            files.sort_by_key(|file| (file.live_bytes << 16) / file.bytes);
            excess_bytes = self.stale_bytes - stale_bytes_max * 7 / 8;
        } else {
            files.retain(|file| file.bytes < SMALL_FILE_BYTES);
            if files.len() < SMALL_FILES_MAX {
                files.clear();
            }
        }
        let room_bytes = self.room_bytes.saturating_sub(self.index_bytes);
        // Clients write during the round, and need the other half.
        let round_bytes = ROUND_BYTES.max(4 * self.index_bytes).min(room_bytes / 2);
        let (mut chosen, mut moved_bytes, mut moved_rows) = (Vec::new(), 0, 0);
        for file in &files {
            if moved_bytes + file.live_bytes <= room_bytes {
                chosen.push(file.id);
                moved_bytes += file.live_bytes;
                moved_rows += file.live_rows;
                excess_bytes = excess_bytes.saturating_sub(file.bytes - file.live_bytes);
                if excess_bytes == 0 || moved_bytes >= round_bytes || moved_rows >= ROUND_ROWS_MAX {
                    break;
                }
            }
        }
        (files.is_empty() || !chosen.is_empty()).then_some(chosen)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    fn choose(bytes: u64, live_percents: &[u64], room_mib: u64) -> Option<Vec<u64>> {
        let files = Vec::from_iter((0..).zip(live_percents).map(|(id, percent)| BlobFile {
            id,
            bytes,
            live_bytes: bytes * percent / 100,
            live_rows: 1,
        }));
        let totals = Totals {
            files: files.len(),
            live_bytes: files.iter().map(|file| file.live_bytes).sum(),
            stale_bytes: files.iter().map(|file| file.bytes - file.live_bytes).sum(),
            index_bytes: MIB,
            room_bytes: room_mib * MIB,
        };
        let chosen = totals.choose(files, totals.stale_bytes_max());
        assert_eq!(totals.is_due(totals.stale_bytes_max()), chosen != Some(vec![]));
        chosen
    }

    #[test]
    fn the_emptiest_files_go_first_and_only_if_they_fit() {
        let live = [50, 100, 20, 30, 40, 60];
        assert_eq!(choose(10 * MIB, &live, 1_000), Some(vec![]));
        assert_eq!(choose(10 * MIB, &live, 15), Some(vec![2, 3]));
        assert_eq!(choose(10 * MIB, &live, 3), Some(vec![2]));
        assert_eq!(choose(10 * MIB, &live, 2), None);
    }

    #[test]
    fn many_small_files_are_combined() {
        assert_eq!(choose(2_000, &[100; 100], 1_000), Some(vec![]));
        assert_eq!(choose(2_000, &[100; 130], 1_000), Some((0..130).collect()));
    }
}
