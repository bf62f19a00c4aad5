//! A read-only state at one revision.

use std::sync::Arc;

use bytes::Bytes;
use taffrail_proto::etcdserverpb::{AlarmMember, RangeRequest, RangeResponse, TxnRequest, TxnResponse};
use taffrail_proto::membershippb::{Attributes, DowngradeInfoSetRequest};
use taffrail_proto::mvccpb::Event;

use crate::apply::read_txn;
use crate::auth::{Attached, GrantedAccess, PermissionCheck};
use crate::mvcc::{self, Current, EventQuery, HashKv, KeptVersions, KeysAt, RangeQuery, StoredRevision};
use crate::pinned::Pinned;
use crate::schema::{attachment, lease};
use crate::store::Shared;
use crate::{
    Allowance, Auth, AuthError, Caller, Compacted, DeferredRows, EventsError, Lease, PermitError, Position, RangeError,
    StoreFailure, Unlimited,
};

/// Events read from the history.
#[derive(Debug, Clone, Default)]
pub struct EventBatch {
    /// In revision order, whole main revisions only.
    pub events: Vec<Event>,
    /// All events below this revision have been returned. Continue reading here.
    pub next_revision: i64,
}

/// A read-only state at one revision. Cheap to clone. As long as it exists, the engine keeps everything that was
/// overwritten since.
#[derive(Clone)]
pub struct View {
    pinned: Arc<Pinned>,
    shared: Arc<Shared>,
}

impl View {
    pub(crate) fn new(pinned: Arc<Pinned>, shared: Arc<Shared>) -> Self {
        Self { pinned, shared }
    }

    pub fn revision(&self) -> i64 {
        self.pinned.state.row.revision
    }

    /// Returns the compaction floor, which is the oldest readable revision. As in etcd, it is -1 before the first
    /// compaction.
    pub fn compacted(&self) -> i64 {
        self.pinned.state.row.floor
    }

    /// Returns the position in the raft log that this state reaches.
    pub fn position(&self) -> Position {
        self.pinned.state.row.position
    }

    /// Returns the position at which this store received its state from another member. None if it never did.
    pub fn installed(&self) -> Option<Position> {
        self.pinned.state.facts.installed
    }

    /// Returns the last membership record of the consensus layer, and its log position.
    pub fn consensus_membership(&self) -> Option<(Position, Bytes)> {
        self.pinned.state.facts.membership.clone()
    }

    /// Answers etcd's Range request, but ignores `serializable`. Only `revision` is set in the header.
    pub fn range(&self, request: &RangeRequest) -> Result<RangeResponse, RangeError> {
        Ok(self.query(request, &mut Unlimited, false)?.0)
    }

    /// Like [`Self::range`]. If the rows exceed the allowance, the response has none, and all of them are deferred.
    pub fn range_within(
        &self,
        request: &RangeRequest,
        allowance: &mut dyn Allowance,
    ) -> Result<(RangeResponse, Option<Box<DeferredRows>>), RangeError> {
        self.query(request, allowance, true)
    }

    pub(crate) fn query(
        &self,
        request: &RangeRequest,
        allowance: &mut dyn Allowance,
        may_defer: bool,
    ) -> Result<(RangeResponse, Option<Box<DeferredRows>>), RangeError> {
        let revision = mvcc::check_revision(request.revision, self.revision(), self.compacted())?;
        let page = self.page_at(revision);
        let pinned = page.as_ref().unwrap_or(&self.pinned);
        let state = KeysAt::new(pinned.current(), revision, pinned.state.row.revision);
        let (response, cursor) = RangeQuery {
            state,
            request,
            may_defer,
        }
        .run(allowance)?;
        let defer = |cursor| Box::new(DeferredRows::new(cursor, revision, pinned.clone(), self.shared.clone()));
        Ok((self.remember_page(revision, response), cursor.map(defer)))
    }

    /// Returns whether [`Self::range`] reads at most `rows` rows, however many the range has.
    pub fn reads_at_most(&self, request: &RangeRequest, rows: usize) -> bool {
        let is_newest = request.revision <= 0 || request.revision == self.revision();
        is_newest && mvcc::reads_at_most(request, rows)
    }

    fn page_at(&self, revision: i64) -> Option<Arc<Pinned>> {
        if revision < self.revision() {
            self.shared.page_at(revision)
        } else {
            None
        }
    }

    /// If there are more rows, the client will probably request the next page at this revision.
    fn remember_page(&self, revision: i64, mut response: RangeResponse) -> RangeResponse {
        if response.more && revision == self.revision() {
            self.shared.remember_page(&self.pinned);
        }
        if let Some(header) = &mut response.header {
            header.revision = self.revision();
        }
        response
    }

    /// Runs a transaction whose operations are all plain ranges. Only `revision` is set in the header. Other operations
    /// are a mistake of the caller and get an empty response.
    pub fn txn(&self, request: &TxnRequest, allowance: &mut dyn Allowance) -> Result<TxnResponse, RangeError> {
        read_txn(self, request, allowance)
    }

    /// Returns events with `from <= mod_revision <= self.revision()` of keys that `requested` accepts. They consist of
    /// whole revisions, at least one, and are limited to about `events_max` events or `bytes_max` bytes. There may be
    /// fewer, or none: continue at `next_revision`. Fails if `from` is below the floor.
    pub fn events(
        &self,
        from: i64,
        events_max: usize,
        bytes_max: usize,
        accepts: &dyn Fn(&[u8]) -> bool,
    ) -> Result<EventBatch, EventsError> {
        let (to, floor) = (self.revision(), self.compacted());
        if from < floor {
            return Err(Compacted {
                requested: from,
                compacted: floor,
            }
            .into());
        }
        if from > to {
            return Ok(EventBatch {
                events: Vec::new(),
                next_revision: from,
            });
        }
        Ok(mvcc::events(
            self.current(),
            &EventQuery {
                from,
                to,
                floor,
                events_max,
                bytes_max,
                keys: accepts,
            },
        )?)
    }

    pub fn lease(&self, id: i64) -> Result<Option<Lease>, StoreFailure> {
        let key = lease::key(id);
        let value = self.pinned.snapshot.get(&self.pinned.engine.system, key)?;
        value.map(|value| lease::parse(&key, &value)).transpose()
    }

    /// Returns all leases, ordered by their IDs as unsigned numbers.
    pub fn leases(&self) -> Result<Vec<Lease>, StoreFailure> {
        let rows = self.pinned.snapshot.prefix(&self.pinned.engine.system, lease::PREFIX);
        rows.map(|row| row.and_then(|(key, value)| lease::parse(&key, &value)))
            .collect()
    }

    /// Returns the keys attached to a lease, sorted.
    pub fn lease_keys(&self, id: i64) -> Result<Vec<Bytes>, StoreFailure> {
        let rows = self
            .pinned
            .snapshot
            .prefix(&self.pinned.engine.system, attachment::prefix(id));
        rows.map(|row| {
            let (key, _) = row?;
            Ok(key.slice_ref(attachment::parse_key(&key)?.1))
        })
        .collect()
    }

    /// Returns the active alarms, ordered by member, then type.
    pub fn alarms(&self) -> Vec<AlarmMember> {
        let alarms = &self.pinned.state.facts.alarms;
        alarms
            .iter()
            .map(|&(member_id, alarm)| AlarmMember { member_id, alarm })
            .collect()
    }

    pub fn member_attributes(&self, id: u64) -> Option<Attributes> {
        self.pinned.state.facts.attributes.get(&id).cloned()
    }

    pub fn cluster_version(&self) -> Option<String> {
        self.pinned.state.facts.cluster_version.clone()
    }

    pub fn downgrade_info(&self) -> Option<DowngradeInfoSetRequest> {
        self.pinned.state.facts.downgrade.clone()
    }

    pub fn auth(&self) -> &Auth {
        &self.pinned.state.facts.auth
    }

    pub fn permit_range(&self, caller: &Caller, request: &RangeRequest) -> Result<(), AuthError> {
        self.auth().permit_read(caller, &request.key, &request.range_end)
    }

    /// Checks every compare and every operation of both branches, including nested ones. This is only a first check
    /// before a transaction is proposed: the entry is checked again when it is applied.
    pub fn permit_txn(&self, caller: &Caller, request: &TxnRequest) -> Result<(), AuthError> {
        match self.guard(self.auth().access(caller)?).txn(request) {
            Err(PermitError::Auth(refused)) => Err(refused),
            // If the keys of a lease cannot be read, it is unknown whether the caller may write them. The failure is
            // reported when the entry is applied.
            Err(PermitError::Failure(_)) => Err(AuthError::PermissionDenied),
            Ok(()) => Ok(()),
        }
    }

    /// Returns whether the caller may do everything. That is true for everybody while authentication is disabled.
    pub fn is_admin(&self, caller: &Caller) -> bool {
        self.auth().permit_admin(caller).is_ok()
    }

    /// Checks every key attached to the lease: for writing, if the lease will be revoked, kept alive or attached to
    /// another key; for reading, if the keys will be returned. As in etcd, an administrator may revoke at any auth
    /// revision.
    pub fn permit_lease(&self, caller: &Caller, lease: i64, write: bool) -> Result<(), PermitError> {
        if write && self.is_admin(caller) {
            return Ok(());
        }
        let auth = self.auth();
        auth.permit_user(caller)?;
        self.guard(auth.access(caller)?).lease(lease, write)
    }

    fn guard<'a>(&'a self, access: GrantedAccess<'a>) -> PermissionCheck<'a, impl Fn(i64) -> Attached> {
        PermissionCheck::new(access, |lease| self.lease_keys(lease))
    }

    /// Computes etcd's HashKV over the logical content. `revision` 0 means the revision of this view. Reads everything,
    /// so run it where blocking for seconds is allowed.
    pub fn hash_kv(&self, revision: i64) -> Result<HashKv, RangeError> {
        let newest = self.revision();
        if revision > 0 {
            mvcc::check_revision(revision, newest, self.compacted())?;
        }
        let hash_revision = if revision == 0 { newest } else { revision };
        let hash = mvcc::hash_kv(&self.pinned, hash_revision)?;
        Ok(HashKv {
            hash,
            compact_revision: self.compacted(),
            hash_revision,
        })
    }

    /// Hashes everything that is replicated. Takes as long as [`View::hash_kv`].
    pub fn hash(&self) -> Result<u32, StoreFailure> {
        let hash_kv = mvcc::hash_kv(&self.pinned, self.revision())?;
        Ok(mvcc::hash_all(hash_kv, &self.pinned.state, &self.leases()?))
    }

    /// Returns, in revision order and up to `up_to`, everything that etcd's `key` bucket would contain after a
    /// compaction at the floor: for each key alive at the floor its version at that time, tombstones only if they are
    /// exactly at the floor, and everything above it. Memory is bounded. Fails if `up_to` is below the floor.
    pub fn revisions(
        &self,
        up_to: i64,
    ) -> Result<impl Iterator<Item = Result<StoredRevision, StoreFailure>>, RangeError> {
        Ok(mvcc::revisions(&self.pinned, self.kept(up_to)?, &|| true))
    }

    /// Selects the versions of [`Self::revisions`].
    pub(crate) fn kept(&self, up_to: i64) -> Result<KeptVersions, RangeError> {
        let floor = self.compacted();
        if up_to < floor {
            return Err(Compacted {
                requested: up_to,
                compacted: floor,
            }
            .into());
        }
        Ok(KeptVersions {
            floor,
            up_to,
            only_current_of_floor: false,
        })
    }

    /// Fails if a cache of the store exceeds its bound. For tests, because it visits each entry.
    pub fn check_bounds(&self) -> Result<(), String> {
        self.shared.check_bounds()
    }

    pub(crate) fn pinned(&self) -> &Pinned {
        &self.pinned
    }

    pub(crate) fn current(&self) -> Current<'_> {
        self.pinned.current()
    }
}
