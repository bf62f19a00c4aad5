//! Updates what is known about the number of keys when keys are created and deleted.

use bytes::Bytes;

use super::Writer;
use crate::StoreFailure;
use crate::mvcc::KeyRange;
use crate::mvcc::counts::{CHUNK_KEYS_MAX, ChunkIndex};
use crate::schema::damaged;

impl Writer {
    pub(super) fn key_added(&mut self, key: &Bytes, revision: i64) -> Result<(), StoreFailure> {
        self.committed.engine.empty_spans.key_added(key, revision);
        let counts = &mut self.pending.state.counts;
        let chunk = counts.chunk_of(key);
        let keys = counts.add(chunk);
        if !self.pending.chunks.contains(counts.first(chunk)) {
            self.pending.chunks.insert(counts.first(chunk).clone());
        }
        if keys > CHUNK_KEYS_MAX {
            self.split(chunk, key)
        } else {
            Ok(())
        }
    }

    /// Splits a full chunk. If keys are created in order, the new key starts the next chunk and the old one stays full.
    /// Otherwise each half gets the same number of keys.
    fn split(&mut self, chunk: ChunkIndex, newest: &Bytes) -> Result<(), StoreFailure> {
        let keys = self.pending.state.counts.keys(chunk);
        let range = self.pending.state.counts.range_of(chunk);
        let mut rest = self.current().keys(&KeyRange::from_to(newest.clone(), &range)).skip(1);
        let (first, left) = match rest.next().transpose()? {
            None => (newest.clone(), keys - 1),
            Some(_) => match self.current().keys(&range).nth(keys as usize / 2).transpose()? {
                // Copied, because a slice would keep the engine's block in memory.
                Some(middle) => (Bytes::copy_from_slice(&middle), keys / 2),
                None => return Err(damaged("chunk", "fewer keys than counted")),
            },
        };
        let first = Bytes::copy_from_slice(&first);
        drop(rest);
        self.pending.chunks.insert(first.clone());
        self.pending.state.counts.split(chunk, first, left);
        Ok(())
    }

    pub(super) fn key_removed(&mut self, key: &Bytes, revision: i64) {
        self.committed.engine.empty_spans.key_removed(key, revision);
        let counts = &mut self.pending.state.counts;
        let chunk = counts.chunk_of(key);
        counts.sub(chunk);
        self.pending.chunks.insert(counts.first(chunk).clone());
        self.pending
            .chunks
            .extend(counts.join_left(chunk).into_iter().flatten());
    }
}
