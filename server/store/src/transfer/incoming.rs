//! Receives a state until it is complete and durable. It is not visible yet.

use bytes::Bytes;
use fjall::PersistMode;

use super::chunk::{StreamPosition, TransferChunk, VERSION};
use super::part::StatePart;
use crate::apply::Applier;
use crate::engine::{Engine, completeness};
use crate::pinned::{Pinned, read_state};
use crate::schema::record::Record;
use crate::schema::{cleaned, damaged, format, installed};
use crate::state::State;
use crate::state_dir::{StateDir, sync_tree};
use crate::store::Shared;
use crate::{OpenError, Position, Store, StoreFailure};

/// This much data is collected before the engine ingests it as sorted tables, which costs a few fsyncs.
const PIECE_BYTES: usize = 32 << 20;
/// Size of two reference-counted slices.
const ROW_OVERHEAD_BYTES: usize = 64;
/// Small, because only the row with the state is read here.
const CACHE_BYTES: u64 = 4 << 20;
/// Few, because these files are open in addition to those of the current state, for which the process has reserved file
/// descriptors.
const OPEN_TABLES_MAX: usize = 10;

/// Why a state was refused. The received data is deleted, and the store is unchanged.
#[derive(Debug, thiserror::Error)]
pub enum ReceiveError {
    #[error("the sender's version of the stream is {found}, this member reads {VERSION}")]
    Version { found: u32 },
    /// The stream was truncated, reordered or changed, or it is not a state at all.
    #[error("the received state is incomplete or damaged: {0}")]
    NotWhole(String),
    #[error(transparent)]
    Failure(StoreFailure),
}

impl From<StoreFailure> for ReceiveError {
    /// Damaged data was already damaged when it was received.
    fn from(why: StoreFailure) -> Self {
        match why {
            StoreFailure::Damaged(why) => Self::NotWhole(why),
            why => Self::Failure(why),
        }
    }
}

/// A state that is being received. Dropping it deletes everything received so far.
pub struct Incoming {
    engine: Engine,
    progress: StreamPosition,
    stage: ReceiveStage,
    /// Rows that the engine has not ingested yet, all of one part.
    piece: Vec<(Bytes, Bytes)>,
    piece_bytes: usize,
    last_key: Bytes,
    rows: u64,
    keys: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ReceiveStage {
    Head,
    Rows(StatePart),
    Ended(Position),
    Refused,
}

/// A complete state, durable next to the current one. Dropping it deletes it.
#[derive(Debug)]
pub struct Received {
    pub(super) state_dir: StateDir,
    position: Position,
    membership: Option<(Position, Bytes)>,
}

impl Received {
    pub fn position(&self) -> Position {
        self.position
    }

    /// Returns the last membership record of the consensus layer, and its log position.
    pub fn membership(&self) -> Option<(Position, Bytes)> {
        self.membership.clone()
    }
}

impl Store {
    /// Prepares to receive a state from another member. Several can be received at the same time.
    pub fn receive(&self) -> Result<Incoming, StoreFailure> {
        let state_dir = self.shared().incoming();
        std::fs::create_dir(state_dir.path())?;
        let mut options = self.shared().options().clone();
        options.cache_bytes = options.cache_bytes.min(CACHE_BYTES);
        options.open_tables_max = options.open_tables_max.min(OPEN_TABLES_MAX);
        let engine = Engine::open(state_dir, &options).map_err(|why| match why {
            OpenError::Failure(why) => why,
            why => StoreFailure::Damaged(why.to_string()),
        })?;
        Ok(Incoming {
            engine,
            progress: StreamPosition::default(),
            stage: ReceiveStage::Head,
            piece: Vec::new(),
            piece_bytes: 0,
            last_key: Bytes::new(),
            rows: 0,
            keys: 0,
        })
    }
}

impl Incoming {
    /// Adds the next chunk. Blocks. After an error, drop this value and request the state again.
    pub fn write(&mut self, chunk: &[u8]) -> Result<(), ReceiveError> {
        let stage = std::mem::replace(&mut self.stage, ReceiveStage::Refused);
        let chunk = self.progress.parse(&Bytes::copy_from_slice(chunk))?;
        self.stage = self.take(stage, chunk)?;
        Ok(())
    }

    fn take(&mut self, stage: ReceiveStage, chunk: TransferChunk) -> Result<ReceiveStage, ReceiveError> {
        match (stage, chunk) {
            (ReceiveStage::Head, TransferChunk::Head { version: VERSION }) => {
                Ok(ReceiveStage::Rows(StatePart::Current))
            }
            (ReceiveStage::Head, TransferChunk::Head { version: found }) => Err(ReceiveError::Version { found }),
            (ReceiveStage::Rows(part), TransferChunk::Rows { part: next, rows }) if next >= part => {
                if next > part {
                    self.flush(part)?;
                    self.last_key = Bytes::new();
                }
                self.rows(next, rows)?;
                Ok(ReceiveStage::Rows(next))
            }
            (ReceiveStage::Rows(part), TransferChunk::End { rows, position }) if rows == self.rows => {
                self.flush(part)?;
                Ok(ReceiveStage::Ended(position))
            }
            _ => Err(not_whole("a chunk is out of place")),
        }
    }

    fn rows(&mut self, part: StatePart, rows: Vec<(Bytes, Bytes)>) -> Result<(), ReceiveError> {
        self.rows += rows.len() as u64;
        self.keys += if part == StatePart::Current {
            rows.len() as u64
        } else {
            0
        };
        for (key, value) in rows {
            // The engine relies on this order without checking it.
            if key <= self.last_key {
                return Err(not_whole("a row is out of order"));
            }
            self.last_key = key.clone();
            self.piece_bytes += key.len() + value.len() + ROW_OVERHEAD_BYTES;
            self.piece.push((key, value));
        }
        if self.piece_bytes >= PIECE_BYTES {
            self.flush(part)?;
        }
        Ok(())
    }

    fn flush(&mut self, part: StatePart) -> Result<(), StoreFailure> {
        self.piece_bytes = 0;
        if self.piece.is_empty() {
            return Ok(());
        }
        if part == StatePart::Current {
            let mut rows = self.piece.drain(..);
            return self
                .engine
                .ingest_current(|write| rows.try_for_each(|(key, raw)| write(key, Record::parse(raw)?)));
        }
        let mut tables = part.keyspace(&self.engine).start_ingestion()?;
        for (key, value) in self.piece.drain(..) {
            tables.write(key, value)?;
        }
        Ok(tables.finish()?)
    }

    /// Verifies that the state is complete, and makes it durable. Blocks for fsyncs.
    pub fn finish(self) -> Result<Received, ReceiveError> {
        let ReceiveStage::Ended(position) = self.stage else {
            return Err(not_whole("its end is missing"));
        };
        let state = read_state(&self.engine, &self.engine.snapshot())?;
        if state.row.position != position || state.counts.total() != self.keys {
            return Err(not_whole("its position or its number of keys is wrong"));
        }
        mark(&self.engine, &state)?;
        let state_dir = self.engine.close();
        completeness::mark(&state_dir.path())?;
        sync_tree(&state_dir.path()).map_err(StoreFailure::from)?;
        Ok(Received {
            state_dir,
            position,
            membership: state.facts.membership.clone(),
        })
    }
}

/// Writes what concerns only this member: how it got the state, and that no data below the floor came with it.
fn mark(engine: &Engine, state: &State) -> Result<(), StoreFailure> {
    let system = &engine.system;
    system.insert(&installed::KEY[..], &installed::value(state.row.position)[..])?;
    if state.row.floor_bytes > 0 {
        system.insert(&cleaned::KEY[..], &cleaned::value(state.row.floor_bytes)[..])?;
    }
    Ok(engine.database.persist(PersistMode::SyncAll)?)
}

fn not_whole(why: &str) -> ReceiveError {
    damaged("stream", why).into()
}

impl Applier {
    /// Replaces the state of the store with the received one. When this returns, the change is durable and visible
    /// through all handles. Older views continue to read the previous state. After a failure the store must be
    /// reopened, and then has either of the two states.
    pub fn install(&mut self, received: Received) -> Result<(), StoreFailure> {
        let ahead = self.position().index > received.position().index;
        self.replace(|shared| {
            if ahead {
                return Err(damaged("received state", "it is older than the current one"));
            }
            if !received.state_dir.is_in(shared.dir()) {
                return Err(damaged("received state", "it was received for another store"));
            }
            swap(shared, received)
        })
    }
}

fn swap(shared: &Shared, received: Received) -> Result<(), StoreFailure> {
    let live = shared.newest();
    format::mark_installed(shared.dir(), shared.options().separates_values)?;
    let state_dir = received.state_dir.install_after(&live.engine.state_dir)?;
    let engine = Engine::open(state_dir, shared.options()).map_err(|why| match why {
        OpenError::Failure(why) => why,
        why => StoreFailure::Damaged(why.to_string()),
    })?;
    shared.replace(Pinned::read(engine)?);
    Ok(())
}
