//! The only way to write to the store. Changes are collected in memory, on top of the committed state, until one engine
//! batch writes all of them together with the log position that they reach.

mod commit;
mod counting;
mod system;
mod versions;

use std::sync::Arc;

use taffrail_proto::mvccpb::Event;

use super::Current;
use super::recent::RecentRecords;
use crate::StoreFailure;
use crate::mvcc::Revision;
use crate::pinned::Pinned;
use crate::schema::record::Record;
use crate::state::State;
use crate::store::Shared;
use commit::Pending;

pub(crate) use versions::{delete_bytes, version_bytes};

pub(crate) struct Writer {
    shared: Arc<Shared>,
    committed: Arc<Pinned>,
    /// The engine's, while a batch is applied.
    recent: RecentRecords,
    pending: Pending,
}

impl Writer {
    pub(crate) fn new(shared: Arc<Shared>) -> Self {
        let committed = shared.newest();
        let pending = Pending::new(committed.state.clone(), 0);
        Self {
            shared,
            committed,
            recent: RecentRecords::new(0),
            pending,
        }
    }

    /// Returns a writer for the current state of the store, without pending changes.
    pub(crate) fn reopened(&self) -> Self {
        Self::new(self.shared.clone())
    }

    /// Borrows the engine's cache, or gives it back. Keys may only be written while it is borrowed.
    pub(crate) fn swap_recent(&mut self) {
        std::mem::swap(&mut self.recent, &mut self.committed.engine.recent());
    }

    pub(crate) fn state(&self) -> &State {
        &self.pending.state
    }

    pub(crate) fn state_mut(&mut self) -> &mut State {
        &mut self.pending.state
    }

    /// Returns the committed state, without pending changes.
    pub(crate) fn committed(&self) -> &Arc<Pinned> {
        &self.committed
    }

    pub(crate) fn shared(&self) -> &Shared {
        &self.shared
    }

    pub(crate) fn current(&self) -> Current<'_> {
        Current {
            engine: &self.committed.engine,
            snapshot: &self.committed.snapshot,
            overlay: Some(&self.pending.current),
            recent: Some(&self.recent),
            counts: &self.pending.state.counts,
            revision: self.committed.state.row.revision,
            generation: &self.committed.generation,
        }
    }

    pub(crate) fn begin(&self) -> Change {
        Change {
            main: self.pending.state.row.revision + 1,
            sub: 0,
            events: Vec::new(),
        }
    }

    /// Makes the revision of the change the newest one, if anything changed.
    pub(crate) fn finish(&mut self, change: Change) -> Vec<Event> {
        self.pending.state.row.revision = change.revision();
        change.events
    }

    pub(crate) fn record(&self, key: &[u8]) -> Result<Option<Record>, StoreFailure> {
        self.current().get(key)
    }
}

/// A main revision that is being built. It is used only if something changes.
pub(crate) struct Change {
    pub(super) main: i64,
    pub(super) sub: u32,
    pub(crate) events: Vec<Event>,
}

impl Change {
    /// Returns the revision that a read inside this change sees.
    pub(crate) fn revision(&self) -> i64 {
        if self.sub == 0 { self.main - 1 } else { self.main }
    }

    /// Returns the revision of a put in this change.
    pub(crate) fn main(&self) -> i64 {
        self.main
    }

    pub(super) fn next(&mut self) -> Revision {
        let revision = Revision {
            main: self.main,
            sub: self.sub,
        };
        self.sub += 1;
        revision
    }
}
