//! A cache of recently written records. With it, the next write of the same key need not read the replaced version from
//! the engine, which is the most expensive part of a put.

use std::hash::BuildHasher;

use bytes::Bytes;
use foldhash::fast::RandomState;
use hashbrown::HashTable;

use crate::schema::record::Record;

/// Approximate size of an entry besides key and record: its slot, its number in the table, and the headers of two
/// reference-counted slices.
const ENTRY_OVERHEAD_BYTES: usize = 144;
/// With more entries than this for each write between two checks, most of them are left over from a burst.
const ENTRIES_PER_WRITE_MAX: usize = 10;

/// Evicts with the CLOCK algorithm: if the cache is full, it evicts entries that were not written again since the hand
/// last passed them. So keys that fit are never evicted, and keys written often outlive those written once.
///
/// Clients choose the keys, so the hash has a random seed, which prevents deliberate collisions. The randomness has no
/// visible effect, because slots are visited in the order in which they were allocated.
pub(crate) struct RecentRecords {
    bytes_max: usize,
    bytes: usize,
    /// The slot of each key. The key itself is only in the slot.
    slot_of: HashTable<usize>,
    seed: RandomState,
    slots: Vec<Option<Slot>>,
    free: Vec<usize>,
    hand: usize,
    /// Since the last call of [`Self::take_if_idle`].
    writes: usize,
}

struct Slot {
    key: Bytes,
    record: Record,
    rewritten: bool,
}

impl Slot {
    fn bytes(&self) -> usize {
        entry_bytes(&self.key, &self.record)
    }
}

impl RecentRecords {
    pub(crate) fn new(bytes_max: u64) -> Self {
        Self {
            bytes_max: bytes_max as usize,
            bytes: 0,
            slot_of: HashTable::new(),
            seed: RandomState::default(),
            slots: Vec::new(),
            free: Vec::new(),
            hand: 0,
            writes: 0,
        }
    }

    /// Empties the cache if it is large and was hardly used since the last call, and returns what it had. All or
    /// nothing, because its records are scattered over the allocator's pages, and each keeps one from being returned.
    pub(crate) fn take_if_idle(&mut self) -> Option<Self> {
        let is_idle = std::mem::take(&mut self.writes) < self.slot_of.len() / ENTRIES_PER_WRITE_MAX;
        let empty = Self::new(self.bytes_max as u64);
        (is_idle && self.bytes > self.bytes_max / 4).then(|| std::mem::replace(self, empty))
    }

    /// Returns the measured size in bytes, and its bound.
    pub(crate) fn usage(&self) -> (usize, usize) {
        (self.slots.iter().flatten().map(Slot::bytes).sum(), self.bytes_max)
    }

    pub(crate) fn get(&self, key: &[u8]) -> Option<&Record> {
        let slot = self.slot(key)?;
        self.slots[slot].as_ref().map(|slot| &slot.record)
    }

    fn slot(&self, key: &[u8]) -> Option<usize> {
        let is_its_slot = |slot: &usize| has_key(&self.slots[*slot], key);
        self.slot_of.find(self.seed.hash_one(key), is_its_slot).copied()
    }

    pub(crate) fn insert(&mut self, key: &Bytes, record: Record) {
        self.writes += 1;
        let bytes = entry_bytes(key, &record);
        if bytes > self.bytes_max {
            self.remove(key);
            return;
        }
        self.bytes += bytes;
        match self.slot(key).and_then(|slot| self.slots[slot].as_mut()) {
            Some(slot) => {
                self.bytes -= slot.bytes();
                slot.record = record;
                slot.rewritten = true;
            }
            None => self.take(key.clone(), record),
        }
        while self.bytes > self.bytes_max {
            self.tick();
        }
    }

    pub(crate) fn remove(&mut self, key: &[u8]) {
        let is_its_slot = |slot: &usize| has_key(&self.slots[*slot], key);
        if let Ok(found) = self.slot_of.find_entry(self.seed.hash_one(key), is_its_slot) {
            let (slot, _) = found.remove();
            self.clear(slot);
        }
    }

    fn take(&mut self, key: Bytes, record: Record) {
        let slot = self.free.pop().unwrap_or_else(|| {
            self.slots.push(None);
            self.slots.len() - 1
        });
        let hash = self.seed.hash_one(&key[..]);
        self.slots[slot] = Some(Slot {
            key,
            record,
            rewritten: false,
        });
        let Self {
            slot_of, slots, seed, ..
        } = self;
        let hash_of = |slot: &usize| slots[*slot].as_ref().map_or(0, |slot| seed.hash_one(&slot.key[..]));
        slot_of.insert_unique(hash, slot, hash_of);
    }

    fn clear(&mut self, slot: usize) {
        if let Some(cleared) = self.slots[slot].take() {
            self.bytes -= cleared.bytes();
            self.free.push(slot);
        }
    }

    /// Advances the clock hand by one slot.
    fn tick(&mut self) {
        let slot = self.hand;
        self.hand = (slot + 1) % self.slots.len();
        match &mut self.slots[slot] {
            Some(entry) if entry.rewritten => entry.rewritten = false,
            Some(entry) => {
                let key = entry.key.clone();
                self.remove(&key);
            }
            None => {}
        }
    }
}

fn has_key(slot: &Option<Slot>, key: &[u8]) -> bool {
    slot.as_ref().is_some_and(|slot| slot.key == key)
}

fn entry_bytes(key: &[u8], record: &Record) -> usize {
    key.len() + record.raw().len() + ENTRY_OVERHEAD_BYTES
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mvcc::Revision;
    use crate::schema::record::RecordFields;

    fn record(version: i64, value_bytes: usize) -> Record {
        let revision = Revision { main: 2, sub: 0 };
        Record::new(&RecordFields {
            create_revision: 2,
            revision,
            version,
            lease: 0,
            value: &vec![0; value_bytes],
        })
    }

    fn insert(recent: &mut RecentRecords, key: &str, record: Record) {
        recent.insert(&Bytes::copy_from_slice(key.as_bytes()), record);
    }

    #[test]
    fn the_last_write_is_returned() {
        let mut recent = RecentRecords::new(1 << 20);
        insert(&mut recent, "k", record(1, 10));
        insert(&mut recent, "k", record(2, 10));
        assert_eq!(recent.get(b"k").map(Record::version), Some(2));
        recent.remove(b"k");
        assert!(recent.get(b"k").is_none());
        assert_eq!(recent.bytes, 0);
    }

    #[test]
    fn memory_stays_within_the_bound() {
        let mut recent = RecentRecords::new(100_000);
        for n in 0..10_000 {
            insert(&mut recent, &n.to_string(), record(1, n % 500));
            let bytes: usize = recent.slots.iter().flatten().map(Slot::bytes).sum();
            assert!(recent.bytes <= 100_000 && recent.bytes == bytes);
        }
        assert_eq!(recent.slots.iter().flatten().count(), recent.slot_of.len());
        assert!(recent.slots.len() < 1000);
    }

    #[test]
    fn keys_that_fit_are_never_evicted() {
        let mut recent = RecentRecords::new(100 * (2 + 36 + 200 + ENTRY_OVERHEAD_BYTES as u64));
        for n in 0..10_000 {
            let key = format!("{:02}", n * 37 % 100);
            assert!(n < 100 || recent.get(key.as_bytes()).is_some());
            insert(&mut recent, &key, record(1, 200));
        }
    }

    #[test]
    fn keys_written_often_outlive_those_written_once() {
        let mut recent = RecentRecords::new(20_000);
        for n in 0..1_000 {
            insert(&mut recent, "often", record(n, 100));
            insert(&mut recent, &n.to_string(), record(1, 100));
            assert_eq!(recent.get(b"often").map(Record::version), Some(n));
        }
    }

    #[test]
    fn a_record_too_large_to_keep_does_not_leave_the_older_one_behind() {
        let mut recent = RecentRecords::new(1000);
        insert(&mut recent, "k", record(1, 10));
        insert(&mut recent, "k", record(2, 5000));
        assert!(recent.get(b"k").is_none());
    }
}
