//! A committed state, with the engine that it is read from.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::StoreFailure;
use crate::engine::{Engine, Snapshot};
use crate::mvcc::{Current, Generation, unwritten};
use crate::schema::{cleaned, damaged};
use crate::state::State;

/// A snapshot of the engine, and the state of the same batch.
pub(crate) struct Pinned {
    pub(crate) snapshot: Snapshot,
    pub(crate) state: State,
    /// Rows that `history` lacks in this snapshot. It may also contain newer ones.
    pub(crate) generation: Arc<Generation>,
    /// Referenced here because a state from another member may replace this one while it is still being read.
    pub(crate) engine: Arc<Engine>,
}

impl Pinned {
    /// Reads the state that an engine contains when it is opened.
    pub(crate) fn read(engine: Engine) -> Result<Self, StoreFailure> {
        let snapshot = engine.snapshot();
        let state = read_state(&engine, &snapshot)?;
        let cleaned = snapshot.get(&engine.system, cleaned::KEY)?;
        let cleaned_bytes = cleaned.map_or(Ok(0), |value| cleaned::parse(&value))?;
        engine.cleaned_bytes.store(cleaned_bytes, Ordering::Release);
        let generation = Arc::new(unwritten(&engine, &snapshot, state.row.floor)?);
        Ok(Self {
            // `unwritten` may have written rows, so the snapshot is taken again.
            snapshot: engine.snapshot(),
            state,
            generation,
            engine: Arc::new(engine),
        })
    }

    pub(crate) fn current(&self) -> Current<'_> {
        let Self {
            snapshot,
            state,
            generation,
            engine,
        } = self;
        Current {
            engine,
            snapshot,
            overlay: None,
            recent: None,
            counts: &state.counts,
            revision: state.row.revision,
            generation,
        }
    }
}

pub(crate) fn read_state(engine: &Engine, snapshot: &Snapshot) -> Result<State, StoreFailure> {
    match State::read(engine, snapshot)? {
        Some(state) => Ok(state),
        None if snapshot.iter(&engine.current).next().is_some() => {
            Err(damaged("state", "it is missing although there is data"))
        }
        None => Ok(State::fresh()),
    }
}
