//! The interface between consensus and the replicated state: one writer that applies entries, and reads from any
//! thread.

use std::any::Any;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use taffrail_store::{Applied, Applier, Entry, Incoming, Position, Received, Store, StoreFailure, View};

/// Called on the apply thread with every applied batch, after it is committed and before its proposers are answered.
pub trait StateListener: Send + Sync + 'static {
    /// May take the events out of the batch, because nobody else needs them.
    fn applied(&self, batch: &mut [Applied], view: &View);
    /// Called for each entry after it was evaluated.
    fn evaluated(&self, _entry: &Entry, _applied: &Applied, _took: Duration) {}
    /// Called after a batch of evaluated entries was passed to the engine.
    fn committed(&self, _took: Duration) {}
    /// Called after the state was replaced by a newer one from another member.
    fn installed(&self, view: &View);
}

/// The replicated state, and the listener for its changes.
pub struct ReplicatedState {
    pub store: Store,
    pub applier: Applier,
    pub listener: Arc<dyn StateListener>,
    /// Returns the ID under which the proposer of an encoded request waits for its answer.
    pub entry_id: fn(&[u8]) -> Option<u64>,
}

/// The chunks of a state that is sent to another member.
pub(crate) type Chunks = Box<dyn Iterator<Item = Result<Bytes, StoreFailure>> + Send>;
/// A state at one position. It is read only when it is sent.
pub(crate) type StateSource = Box<dyn FnOnce() -> Chunks + Send + Sync>;

/// Receives a state from another member.
pub(crate) trait SnapshotReceiver: Send {
    fn write(&mut self, chunk: &[u8]) -> Result<(), String>;
    /// Verifies that the state is complete, and makes it durable next to the current one.
    fn finish(self: Box<Self>) -> Result<ReceivedSnapshot, String>;
}

/// A state that is ready to replace the current one.
pub(crate) struct ReceivedSnapshot {
    pub position: Position,
    pub membership: Option<(Position, Bytes)>,
    /// For [`Apply::install`].
    pub state: Box<dyn Any + Send>,
}

/// The only writer of the state. It lives on the apply thread.
pub(crate) trait Apply: Send + 'static {
    /// Commits the entries and calls the listener.
    fn apply(&mut self, entries: &[Entry]) -> Result<Vec<Applied>, StoreFailure>;
    /// Replaces the state and calls the listener. Returns the new state.
    fn install(&mut self, state: Box<dyn Any + Send>) -> Result<AppliedState, StoreFailure>;
}

/// Reads of the state, from any thread.
pub(crate) trait StateReader: Send + Sync + 'static {
    fn applied_state(&self) -> AppliedState;
    /// Blocks until everything applied so far is durable.
    fn persist(&self) -> Result<Position, StoreFailure>;
    /// Blocks for fsyncs.
    fn receive(&self) -> Result<Box<dyn SnapshotReceiver>, StoreFailure>;
    /// Returns the incarnation that the state has recorded for a member, 0 if there is none.
    fn incarnation(&self, member_id: u64) -> u64;
}

/// The state at one position.
pub(crate) struct AppliedState {
    pub position: Position,
    pub membership: Option<(Position, Bytes)>,
    /// The position at which this state was received from another member.
    pub installed: Option<Position>,
    pub source: StateSource,
}

impl StateReader for Store {
    fn applied_state(&self) -> AppliedState {
        applied_state(self.view())
    }

    fn persist(&self) -> Result<Position, StoreFailure> {
        Store::persist(self)
    }

    fn receive(&self) -> Result<Box<dyn SnapshotReceiver>, StoreFailure> {
        Ok(Box::new(Store::receive(self)?))
    }

    fn incarnation(&self, member_id: u64) -> u64 {
        self.view()
            .member_attributes(member_id)
            .map_or(0, |attributes| attributes.incarnation)
    }
}

fn applied_state(view: View) -> AppliedState {
    AppliedState {
        position: view.position(),
        membership: view.consensus_membership(),
        installed: view.installed(),
        source: Box::new(move || Box::new(view.export())),
    }
}

impl SnapshotReceiver for Incoming {
    fn write(&mut self, chunk: &[u8]) -> Result<(), String> {
        Incoming::write(self, chunk).map_err(|error| error.to_string())
    }

    fn finish(self: Box<Self>) -> Result<ReceivedSnapshot, String> {
        let received = Incoming::finish(*self).map_err(|error| error.to_string())?;
        Ok(ReceivedSnapshot {
            position: received.position(),
            membership: received.membership(),
            state: Box::new(received),
        })
    }
}

/// A batch keeps the versions that it replaces in memory, so it ends after this much.
const BATCH_REPLACED_BYTES_MAX: usize = 8 << 20;

/// A store with its listener.
pub(crate) struct StoreApply {
    store: Store,
    applier: Applier,
    listener: Arc<dyn StateListener>,
}

impl StoreApply {
    /// Applies the first entries, at least one.
    fn apply_batch(&mut self, entries: &[Entry]) -> Result<Vec<Applied>, StoreFailure> {
        let mut last = Instant::now();
        let mut lap = || {
            let now = Instant::now();
            now.duration_since(std::mem::replace(&mut last, now))
        };
        let mut batch = self
            .applier
            .apply_timed(entries, BATCH_REPLACED_BYTES_MAX, &mut |entry, applied| {
                self.listener.evaluated(entry, applied, lap());
            })?;
        self.listener.committed(lap());
        self.listener.applied(&mut batch, &self.store.view());
        Ok(batch)
    }
}

impl Apply for StoreApply {
    fn apply(&mut self, entries: &[Entry]) -> Result<Vec<Applied>, StoreFailure> {
        let mut applied = self.apply_batch(entries)?;
        while applied.len() < entries.len() {
            applied.extend(self.apply_batch(&entries[applied.len()..])?);
        }
        Ok(applied)
    }

    fn install(&mut self, state: Box<dyn Any + Send>) -> Result<AppliedState, StoreFailure> {
        let received = state
            .downcast::<Received>()
            .map_err(|_| StoreFailure::Damaged("the value to install is not a received state".into()))?;
        self.applier.install(*received)?;
        let view = self.store.view();
        self.listener.installed(&view);
        Ok(applied_state(view))
    }
}

impl ReplicatedState {
    pub(crate) fn split(self) -> (Box<dyn Apply>, Arc<dyn StateReader>) {
        let ReplicatedState {
            store,
            applier,
            listener,
            entry_id: _,
        } = self;
        let state = Arc::new(store.clone());
        (
            Box::new(StoreApply {
                store,
                applier,
                listener,
            }),
            state,
        )
    }
}
