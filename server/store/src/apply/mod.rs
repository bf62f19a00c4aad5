//! Applies log entries: each results in changes and an answer.
//!
//! Input: committed entries in log order. Output: an [`Applied`] for each. Invariants: the entries of one call are
//! committed in one engine batch together with the position they reach (a transaction whose ranges are read later
//! splits the batch). An entry sees the changes of all entries before it. An entry at or below the applied position is
//! skipped, and a gap is an error. A refused entry changes only the position.

mod alarm;
mod alarm_gate;
mod attributes;
mod auth;
mod authorize;
mod compare;
mod cost;
mod kv;
mod lease;
mod txn;
mod txn_reads;

use std::sync::Arc;

use bytes::Bytes;
use prost::Message;
use taffrail_proto::etcdserverpb::{InternalRaftRequest, ResponseHeader};
use taffrail_proto::mvccpb::Event;

use crate::backup::ClusterStart;
use crate::mvcc::Writer;
use crate::schema::{installed, membership};
use crate::store::Shared;
use crate::{Applied, ApplyError, ApplyResult, Content, Entry, Position, Response, StoreFailure};

pub use cost::{WriteCost, WrittenKeys};
pub(crate) use txn::read_txn;
pub use txn_reads::UnreadTxn;

/// The only writer of a store.
pub struct Applier {
    writer: Writer,
    failed: bool,
}

/// The answer to an entry, unless the store itself fails.
pub(crate) type EntryOutcome = Result<ApplyResult, StoreFailure>;

impl Applier {
    pub(crate) fn new(shared: Arc<Shared>) -> Self {
        Self {
            writer: Writer::new(shared),
            failed: false,
        }
    }

    /// Returns the position up to which the log has been applied.
    pub fn position(&self) -> Position {
        self.writer.state().row.position
    }

    /// Applies entries in order in one engine batch, without an fsync. After a failure the store must be reopened,
    /// because memory and disk may differ.
    pub fn apply(&mut self, entries: &[Entry]) -> Result<Vec<Applied>, StoreFailure> {
        self.apply_timed(entries, usize::MAX, &mut |_, _| {})
    }

    /// Like [`Applier::apply`], but calls `after_each` after each entry is evaluated and before the batch is committed.
    /// Callers use it to measure how long each entry takes, because the store has no clock.
    ///
    /// The batch ends early once its entries have replaced more than `replaced_bytes_max`, because small entries can
    /// replace large values. The entries without a result must then be applied by another call.
    pub fn apply_timed(
        &mut self,
        entries: &[Entry],
        replaced_bytes_max: usize,
        after_each: &mut dyn FnMut(&Entry, &Applied),
    ) -> Result<Vec<Applied>, StoreFailure> {
        self.begin()?;
        self.writer.swap_recent();
        // Answers are large: `collect` would move them each time the list grows.
        let mut applied = Vec::with_capacity(entries.len());
        let mut replaced_bytes = 0;
        for entry in entries {
            let done = self.apply_entry(entry)?;
            after_each(entry, &done);
            let replaced = done.events.iter().filter_map(|event| event.prev_kv.as_ref());
            replaced_bytes += replaced
                .map(|kv| cost::replaced_bytes(kv.key.len(), kv.value.len()))
                .sum::<usize>();
            applied.push(done);
            if replaced_bytes > replaced_bytes_max {
                break;
            }
        }
        self.writer.commit()?;
        self.writer.swap_recent();
        self.failed = false;
        Ok(applied)
    }

    /// Makes the state applied so far the start of a new cluster, whose log begins after the base.
    pub(crate) fn rebase(&mut self, base: &ClusterStart) -> Result<(), StoreFailure> {
        self.begin()?;
        self.set_membership(base.position, &base.membership);
        let installed = Bytes::copy_from_slice(&installed::value(base.position));
        self.writer.set_system(&installed::KEY[..], Some(installed));
        self.writer.state_mut().row.position = base.position;
        self.writer.commit()?;
        self.failed = false;
        Ok(())
    }

    /// Replaces the state written so far with another one.
    pub(crate) fn replace(
        &mut self,
        swap: impl FnOnce(&Shared) -> Result<(), StoreFailure>,
    ) -> Result<(), StoreFailure> {
        self.begin()?;
        swap(self.writer.shared())?;
        self.writer = self.writer.reopened();
        self.failed = false;
        Ok(())
    }

    /// Marks the applier as failed until the operation succeeds.
    fn begin(&mut self) -> Result<(), StoreFailure> {
        if self.failed {
            return Err(StoreFailure::Damaged("an earlier batch failed".into()));
        }
        self.failed = true;
        Ok(())
    }

    fn apply_entry(&mut self, entry: &Entry) -> Result<Applied, StoreFailure> {
        let mut events = Vec::new();
        let next = self.position().index + 1;
        if entry.position.index > next {
            return Err(StoreFailure::Damaged(format!(
                "received log entry {} instead of entry {next}",
                entry.position.index
            )));
        }
        let answer = if entry.position.index < next {
            Ok(Response::Nothing)
        } else {
            let answer = self.apply_content(entry, &mut events)?;
            self.writer.state_mut().row.position = entry.position;
            answer
        };
        Ok(Applied {
            position: entry.position,
            revision: self.writer.state().row.revision,
            answer,
            events,
        })
    }

    fn apply_content(&mut self, entry: &Entry, events: &mut Vec<Event>) -> EntryOutcome {
        match &entry.content {
            Content::Blank => {}
            Content::Membership(blob) => self.set_membership(entry.position, blob),
            Content::Request(request) => return self.apply_request(request, entry.position.index, events),
        }
        Ok(Ok(Response::Nothing))
    }

    fn set_membership(&mut self, position: Position, blob: &Bytes) {
        let value = membership::value(position, blob);
        self.writer.set_system(&membership::KEY[..], Some(value.into()));
        let facts = Arc::make_mut(&mut self.writer.state_mut().facts);
        facts.membership = Some((position, Bytes::copy_from_slice(blob)));
    }

    fn apply_request(&mut self, request: &Bytes, index: u64, events: &mut Vec<Event>) -> EntryOutcome {
        let request = match InternalRaftRequest::decode(request.clone()) {
            Ok(request) => request,
            Err(why) => return Ok(Err(ApplyError::Malformed(why.to_string()))),
        };
        if let Err(refused) = alarm_gate::check(&self.writer.state().facts, &request) {
            return Ok(Err(refused));
        }
        if let Err(refused) = authorize::check(&self.writer, &request)? {
            return Ok(Err(refused));
        }
        self.dispatch(request, index, events)
    }

    fn dispatch(&mut self, request: InternalRaftRequest, index: u64, events: &mut Vec<Event>) -> EntryOutcome {
        let writer = &mut self.writer;
        match request {
            InternalRaftRequest { put: Some(put), .. } => kv::put(writer, &put, events),
            InternalRaftRequest {
                delete_range: Some(delete),
                ..
            } => kv::delete_range(writer, &delete, events),
            InternalRaftRequest { txn: Some(txn), .. } => txn::txn(writer, &txn, events),
            InternalRaftRequest {
                compaction: Some(compaction),
                ..
            } => kv::compact(writer, &compaction),
            InternalRaftRequest {
                lease_grant: Some(grant),
                ..
            } => lease::grant(writer, &grant),
            InternalRaftRequest {
                lease_revoke: Some(revoke),
                ..
            } => lease::revoke(writer, &revoke, events),
            InternalRaftRequest {
                lease_checkpoint: Some(checkpoint),
                ..
            } => lease::checkpoint(writer, &checkpoint),
            InternalRaftRequest { alarm: Some(alarm), .. } => Ok(alarm::alarm(writer, &alarm)),
            InternalRaftRequest {
                cluster_version_set: Some(set),
                ..
            } => Ok(attributes::set_version(writer, set)),
            InternalRaftRequest {
                cluster_member_attr_set: Some(set),
                ..
            } => Ok(attributes::set(writer, set)),
            InternalRaftRequest {
                downgrade_info_set: Some(set),
                ..
            } => Ok(attributes::set_downgrade(writer, set)),
            InternalRaftRequest {
                downgrade_version_test: Some(_),
                ..
            } => Ok(Ok(Response::Nothing)),
            request => auth::auth(writer, request, index),
        }
    }
}

/// The store fills in only the revision of a header.
pub(crate) fn header(revision: i64) -> Option<ResponseHeader> {
    Some(ResponseHeader {
        revision,
        ..ResponseHeader::default()
    })
}
