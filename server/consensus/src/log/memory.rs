//! The part of the log that is in memory: its marks, its recent entries, and the locations of older ones.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::Instant;

use taffrail_store::{Entry, Position};

use super::disk::DiskFile;
use super::window::Window;
use super::{SavedVote, entry_bytes};

/// The location of a written entry.
#[derive(Debug, Clone, Copy)]
pub struct EntryLocation {
    pub segment: u64,
    pub offset: u64,
}

pub struct LogMemory {
    pub vote: Option<SavedVote>,
    pub committed: Position,
    pub purged: Position,
    pub last: Position,
    /// Index of the first entry in `places`.
    first: u64,
    places: VecDeque<EntryLocation>,
    /// The newest entries, up to `last`. Entries without a location are always here.
    recent: VecDeque<Entry>,
    recent_bytes: usize,
    recent_bytes_max: usize,
    files: BTreeMap<u64, File>,
    /// When the current write or removal began.
    pub writing_since: Option<Instant>,
    /// While set, the log keeps as few segments as it can.
    pub is_disk_short: bool,
    /// openraft's own tests begin logs in the middle.
    #[cfg(test)]
    pub begins_anywhere: bool,
}

struct File {
    file: Arc<dyn DiskFile>,
    bytes: u64,
}

/// What a read needs after the lock is released.
pub struct ReadPlan {
    places: Vec<(u64, EntryLocation, Arc<dyn DiskFile>)>,
    recent: Vec<Entry>,
    bytes_max: usize,
}

impl LogMemory {
    /// An empty log whose next entry follows `last`.
    pub fn new(last: Position, recent_bytes_max: usize) -> Self {
        Self {
            vote: None,
            committed: Position::default(),
            purged: Position::default(),
            last,
            first: last.index + 1,
            places: VecDeque::new(),
            recent: VecDeque::new(),
            recent_bytes: 0,
            recent_bytes_max,
            files: BTreeMap::new(),
            writing_since: None,
            is_disk_short: false,
            #[cfg(test)]
            begins_anywhere: false,
        }
    }

    pub fn first_index(&self) -> u64 {
        self.first
    }

    pub fn add_file(&mut self, segment: u64, file: Arc<dyn DiskFile>, bytes: u64) {
        self.files.insert(segment, File { file, bytes });
    }

    /// Returns the size of the log on disk.
    pub fn bytes(&self) -> u64 {
        self.files.values().map(|file| file.bytes).sum()
    }

    /// Returns the last index before the newest segments that fit into `kept_bytes`, or before an earlier segment if
    /// that would exceed `index_max`. Returns None if such a purge would free no segment.
    pub fn purge_point(&self, kept_bytes: u64, index_max: u64) -> Option<u64> {
        let mut bytes = 0;
        let fitting = self.files.iter().rev().take_while(|(_, file)| {
            bytes += file.bytes;
            bytes <= kept_bytes
        });
        let (&oldest_kept, _) = fitting.last().or(self.files.last_key_value())?;
        let needed = self.places.get((index_max + 1).checked_sub(self.first)? as usize);
        let oldest_kept = needed.map_or(oldest_kept, |place| place.segment.min(oldest_kept));
        let count = self.places.partition_point(|place| place.segment < oldest_kept) as u64;
        (count > 0).then(|| self.first + count - 1)
    }

    pub fn forget_file(&mut self, segment: u64) {
        self.files.remove(&segment);
    }

    /// Refuses a gap, because raft checks only the last entry.
    pub fn append(&mut self, entry: Entry) -> Result<(), String> {
        #[cfg(test)]
        if self.begins_anywhere && self.last.index == 0 {
            (self.first, self.last.index) = (entry.position.index, entry.position.index - 1);
        }
        if entry.position.index != self.last.index + 1 {
            return Err(format!(
                "entry {} does not follow entry {}",
                entry.position.index, self.last.index
            ));
        }
        self.last = entry.position;
        self.recent_bytes += entry_bytes(&entry);
        self.recent.push_back(entry);
        Ok(())
    }

    /// Stores the locations of the next entries that had none.
    pub fn located(&mut self, places: &[EntryLocation]) {
        self.places.extend(places);
        while self.recent_bytes > self.recent_bytes_max && self.recent_first() < self.located_end() {
            self.drop_oldest_recent();
        }
    }

    pub fn truncate(&mut self, last: Position) {
        if last.index >= self.last.index {
            return;
        }
        while self
            .recent
            .back()
            .is_some_and(|entry| entry.position.index > last.index)
        {
            self.recent_bytes -= self.recent.pop_back().as_ref().map_or(0, entry_bytes);
        }
        self.places
            .truncate((last.index + 1).saturating_sub(self.first) as usize);
        // During recovery, a segment may begin after entries that were truncated and later purged.
        self.first = self.first.min(last.index + 1);
        self.last = last;
    }

    /// Can also skip a gap: entries after the last one then count as purged.
    pub fn purge(&mut self, up_to: Position) {
        if up_to.index <= self.purged.index {
            return;
        }
        self.purged = up_to;
        while self
            .recent
            .front()
            .is_some_and(|entry| entry.position.index <= up_to.index)
        {
            self.drop_oldest_recent();
        }
        let gone = (up_to.index + 1)
            .saturating_sub(self.first)
            .min(self.places.len() as u64);
        self.places.drain(..gone as usize);
        self.first = self.first.max(up_to.index + 1);
        if self.last.index < up_to.index {
            self.last = up_to;
        }
    }

    /// Selects the entries of the range that a read will return: at least one if there is any.
    pub fn plan(&self, range: Range<u64>, bytes_max: usize) -> ReadPlan {
        let start = range.start.max(self.first);
        let end = range.end.min(self.last.index + 1);
        let places = self.plan_locations(start..end.min(self.recent_first()), bytes_max);
        let whole = places.last().map_or(start, |(index, ..)| index + 1) >= self.recent_first().min(end);
        let recent = if whole {
            self.plan_recent(start..end, bytes_max)
        } else {
            Vec::new()
        };
        ReadPlan {
            places,
            recent,
            bytes_max,
        }
    }

    fn plan_locations(&self, range: Range<u64>, bytes_max: usize) -> Vec<(u64, EntryLocation, Arc<dyn DiskFile>)> {
        // No record is smaller than its header, so more than this many cannot fit.
        let count_max = (bytes_max / super::format::RECORD_HEADER_BYTES).max(1);
        let found = range.take(count_max).map_while(|index| {
            let place = *self.places.get((index - self.first) as usize)?;
            Some((index, place, self.files.get(&place.segment)?.file.clone()))
        });
        found.collect()
    }

    fn plan_recent(&self, range: Range<u64>, bytes_max: usize) -> Vec<Entry> {
        let skip = range.start.saturating_sub(self.recent_first()) as usize;
        let count = range.end.saturating_sub(range.start.max(self.recent_first())) as usize;
        let mut bytes = 0;
        let fitting = self.recent.iter().skip(skip).take(count).take_while(|entry| {
            let fits = bytes == 0 || bytes + entry_bytes(entry) <= bytes_max;
            bytes += entry_bytes(entry);
            fits
        });
        fitting.cloned().collect()
    }

    fn recent_first(&self) -> u64 {
        self.last.index + 1 - self.recent.len() as u64
    }

    fn located_end(&self) -> u64 {
        self.first + self.places.len() as u64
    }

    fn drop_oldest_recent(&mut self) {
        self.recent_bytes -= self.recent.pop_front().as_ref().map_or(0, entry_bytes);
    }
}

impl ReadPlan {
    /// Reads the entries that are not in memory. Files of deleted segments stay readable as long as the plan holds
    /// them.
    pub fn read(self) -> io::Result<Vec<Entry>> {
        if self.places.is_empty() {
            return Ok(self.recent);
        }
        let mut entries = Vec::new();
        let mut bytes = 0;
        let mut window = Window::default();
        for (index, place, file) in self.places {
            let entry = window.entry(&file, place, index)?;
            bytes += entry_bytes(&entry);
            if bytes > self.bytes_max && !entries.is_empty() {
                return Ok(entries);
            }
            entries.push(entry);
        }
        for entry in self.recent {
            bytes += entry_bytes(&entry);
            if bytes > self.bytes_max {
                break;
            }
            entries.push(entry);
        }
        Ok(entries)
    }
}
