//! Follows all changes of a running cluster.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::stream::{self, BoxStream};
use taffrail_client::{EtcdClient, RETRY_PAUSE, Received, WatchCursor};
use taffrail_proto::etcdserverpb as pb;
use taffrail_proto::etcdserverpb::watch_client::WatchClient;
use taffrail_proto::etcdserverpb::watch_request::RequestUnion;
use tokio::time::{Instant, sleep};
use tokio_stream::{StreamExt, StreamMap};
use tonic::metadata::MetadataValue;
use tonic::{Code, Request, Status, Streaming};

use crate::revisions::{Revision, by_revision};

/// How long a member may need to apply a revision that another one has reported.
const CATCH_UP_MAX: Duration = Duration::from_secs(60);
/// Revisions whose digests are kept for members that lag behind.
const DIGESTS_MAX: usize = 50_000;
/// After a failure of one watch while others are open.
const RELAXED_PAUSE: Duration = Duration::from_secs(2);

/// Watches all keys on several members, and takes each revision from the first one that has it. It takes seconds to notice
/// that a member hangs or has lost its cluster, and those may be the last ones.
pub struct ChangeWatch {
    position: SharedPosition,
    /// By URL. None of them ends.
    members: StreamMap<String, BoxStream<'static, Result<Changes, WatchError>>>,
}

#[derive(Clone)]
struct SharedPosition(Arc<Mutex<ChangePosition>>);

struct ChangePosition {
    /// None until the cluster has told it.
    cluster_id: Option<u64>,
    /// The first revision that was not returned yet.
    next: i64,
    last: Option<Arc<Revision>>,
    /// Each open watch has a reference.
    open: Arc<()>,
    was_open: bool,
    /// See [`ChangeWatch::require_proof`].
    requires_proof: bool,
    /// Of recent revisions, if proof is required.
    digests: BTreeMap<i64, u64>,
}

impl ChangePosition {
    /// Fails if another member has sent other events for this revision, as after `--force-new-cluster`.
    fn compare(&mut self, revision: &Revision) -> Result<(), WatchError> {
        let mut hasher = DefaultHasher::new();
        for kv in revision.events().iter().filter_map(|event| event.kv.as_ref()) {
            (&kv.key, &kv.value, kv.version, kv.lease).hash(&mut hasher);
        }
        if *self.digests.entry(revision.number).or_insert(hasher.finish()) != hasher.finish() {
            return Err(WatchError::Restored(revision.number));
        }
        if self.digests.len() > DIGESTS_MAX {
            self.digests.pop_first();
        }
        Ok(())
    }
}

/// The watch on one member. It is opened again when it breaks.
struct MemberWatch {
    member: EtcdClient,
    position: SharedPosition,
    open: Option<OpenWatch>,
    /// Since when no member has the last revision.
    behind_since: Option<Instant>,
    is_failure_logged: bool,
}

struct OpenWatch {
    responses: Streaming<pb::WatchResponse>,
    cursor: WatchCursor,
    /// A cluster that was restored in the meantime uses the same revisions for other changes. So each watch begins with the
    /// last revision that was already returned, which must still be the same.
    repeats: Option<Arc<Revision>>,
    counted: Option<Arc<()>>,
}

/// Some revisions, all of them complete.
pub struct Changes {
    pub cluster_id: u64,
    pub revisions: Vec<Revision>,
}

/// Why there are no further changes.
#[derive(Debug, thiserror::Error)]
pub enum WatchError {
    #[error("the cluster has compacted revision {next}, which was not received yet")]
    Compacted { next: i64, compact_revision: i64 },
    #[error("this is cluster {found:x}, and the changes before are of cluster {expected:x}")]
    OtherCluster { expected: u64, found: u64 },
    #[error("the cluster was restored from earlier data: its revision {0} is not the one that was received before")]
    Restored(i64),
    #[error("the watch was interrupted before its first change, so the cluster may have been restored in the meantime")]
    Unproven,
    #[error("the cluster has ended the watch of its changes: {0}")]
    Canceled(String),
}

impl SharedPosition {
    fn lock(&self) -> MutexGuard<'_, ChangePosition> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn has_open_watch(&self) -> bool {
        Arc::strong_count(&self.lock().open) > 1
    }
}

impl ChangeWatch {
    pub fn from(revision: i64) -> Self {
        let position = ChangePosition {
            cluster_id: None,
            next: revision,
            last: None,
            open: Arc::default(),
            was_open: false,
            requires_proof: false,
            digests: BTreeMap::new(),
        };
        Self {
            position: SharedPosition(Arc::new(Mutex::new(position))),
            members: StreamMap::new(),
        }
    }

    /// Continues after a revision that was received earlier.
    pub fn after(revision: Revision) -> Self {
        let watch = Self::from(revision.number + 1);
        watch.position.lock().last = Some(revision.into());
        watch
    }

    /// The watch fails if the cluster has another ID.
    pub fn expect_cluster(self, cluster_id: Option<u64>) -> Self {
        self.position.lock().cluster_id = cluster_id;
        self
    }

    /// The watch fails after an interruption unless the cluster repeats the last revision. Otherwise it continues if
    /// there is no such revision, or if a compaction may have removed it. All members must also send the same events.
    pub fn require_proof(self, is_required: bool) -> Self {
        self.position.lock().requires_proof = is_required;
        self
    }

    pub fn next_revision(&self) -> i64 {
        self.position.lock().next
    }

    /// Leaves out the revisions before this one.
    pub fn skip_to(&mut self, revision: i64) {
        let cluster_id = self.position.lock().cluster_id;
        *self = Self::from(revision).expect_cluster(cluster_id);
    }

    /// Watches the endpoints of the client and these URLs, and no others.
    pub fn follow(&mut self, cluster: &EtcdClient, more_urls: Vec<String>) {
        let mut before = std::mem::take(&mut self.members);
        for url in cluster.urls().into_iter().chain(more_urls) {
            if !self.members.contains_key(&url) {
                let changes = before
                    .remove(&url)
                    .unwrap_or_else(|| self.changes_of(cluster.only(&url)));
                self.members.insert(url, changes);
            }
        }
    }

    fn changes_of(&self, member: EtcdClient) -> BoxStream<'static, Result<Changes, WatchError>> {
        let watch = MemberWatch {
            member,
            position: self.position.clone(),
            open: None,
            behind_since: None,
            is_failure_logged: false,
        };
        Box::pin(stream::unfold(watch, |mut watch| async {
            Some((watch.next().await, watch))
        }))
    }

    /// Waits for the next revisions. Nothing is lost if the caller gives up.
    pub async fn next(&mut self, cluster: &EtcdClient) -> Result<Changes, WatchError> {
        loop {
            match self.members.next().await {
                Some((_, changes)) => return changes,
                None => self.follow(cluster, Vec::new()),
            }
        }
    }
}

impl MemberWatch {
    async fn next(&mut self) -> Result<Changes, WatchError> {
        loop {
            match self.receive().await {
                Ok((Received::Canceled, response)) => self.on_canceled(response).await?,
                Ok((Received::Created { .. }, response)) => {
                    self.on_created(response.header.unwrap_or_default()).await?
                }
                Ok((Received::Events, response)) => {
                    if let Some(changes) = self.on_events(response)? {
                        return Ok(changes);
                    }
                }
                Ok((Received::Progress | Received::Nothing, _)) => {}
                // Another attempt would fail as well.
                Err(status) if matches!(status.code(), Code::InvalidArgument | Code::PermissionDenied) => {
                    return Err(WatchError::Canceled(status.message().to_owned()));
                }
                Err(status) => {
                    if !std::mem::replace(&mut self.is_failure_logged, true) {
                        let (endpoint, error) = (self.member.url(), status.message());
                        tracing::warn!(endpoint, error, "the watch of the cluster broke, opening it again");
                    }
                    self.retry().await;
                }
            }
        }
    }

    async fn receive(&mut self) -> Result<(Received, pb::WatchResponse), Status> {
        let watch = match &mut self.open {
            Some(watch) => watch,
            closed => {
                let repeats = self.position.lock().last.clone();
                let first = self.position.lock().next - i64::from(repeats.is_some());
                closed.insert(OpenWatch {
                    responses: open(&self.member, first).await?,
                    cursor: WatchCursor::new(first),
                    repeats,
                    counted: None,
                })
            }
        };
        let response = watch.responses.message().await?;
        let response = response.ok_or_else(|| Status::unavailable("the stream has ended"))?;
        Ok((watch.cursor.receive(&response), response))
    }

    async fn retry(&mut self) {
        self.open = None;
        // Behind a load balancer, a new connection may lead to another member.
        self.member.fail_over(&self.member.connection());
        sleep(if self.position.has_open_watch() {
            RELAXED_PAUSE
        } else {
            RETRY_PAUSE
        })
        .await;
    }

    fn check_cluster(&self, found: u64) -> Result<(), WatchError> {
        match *self.position.lock().cluster_id.get_or_insert(found) {
            expected if expected == found => Ok(()),
            expected => Err(WatchError::OtherCluster { expected, found }),
        }
    }

    async fn on_created(&mut self, header: pb::ResponseHeader) -> Result<(), WatchError> {
        self.check_cluster(header.cluster_id)?;
        let last = self.position.lock().next - 1;
        if let Some(watch) = &mut self.open
            && header.revision >= watch.cursor.next() - i64::from(watch.repeats.is_none())
        {
            let is_alone = !self.position.has_open_watch();
            let mut position = self.position.lock();
            if position.requires_proof && position.was_open && is_alone && watch.repeats.is_none() {
                return Err(WatchError::Unproven);
            }
            position.was_open = true;
            watch.counted = Some(position.open.clone());
            (self.behind_since, self.is_failure_logged) = (None, false);
            return Ok(());
        }
        if self.position.has_open_watch() {
            self.behind_since = None;
        }
        if self.behind_since.get_or_insert_with(Instant::now).elapsed() > CATCH_UP_MAX {
            return Err(WatchError::Restored(last));
        }
        self.retry().await;
        Ok(())
    }

    /// Returns the revisions that no member has sent before.
    fn on_events(&mut self, response: pb::WatchResponse) -> Result<Option<Changes>, WatchError> {
        let cluster_id = response.header.unwrap_or_default().cluster_id;
        self.check_cluster(cluster_id)?;
        let mut revisions = by_revision(response.events);
        if let (Some(last), Some(first)) = (
            self.open.as_mut().and_then(|watch| watch.repeats.take()),
            revisions.first(),
        ) && !last.is_repeated_by(first)
            && (first.number <= last.number || !last.only_deletes() || self.position.lock().requires_proof)
        {
            return Err(WatchError::Restored(last.number));
        }
        let mut position = self.position.lock();
        if position.requires_proof {
            revisions.iter().try_for_each(|revision| position.compare(revision))?;
        }
        revisions.retain(|revision| revision.number >= position.next);
        let Some(last) = revisions.last() else { return Ok(None) };
        (position.next, position.last) = (last.number + 1, Some(last.clone().into()));
        Ok(Some(Changes { cluster_id, revisions }))
    }

    /// A compaction does not matter as long as other members send its revisions.
    async fn on_canceled(&mut self, response: pb::WatchResponse) -> Result<(), WatchError> {
        let (next, compact_revision) = (self.position.lock().next, response.compact_revision);
        if compact_revision == 0 {
            return Err(WatchError::Canceled(response.cancel_reason));
        }
        self.open = None;
        if self.position.has_open_watch() {
            sleep(RELAXED_PAUSE).await;
        }
        match compact_revision >= next && self.position.lock().next == next {
            true => Err(WatchError::Compacted { next, compact_revision }),
            false => Ok(()),
        }
    }
}

async fn open(cluster: &EtcdClient, start_revision: i64) -> Result<Streaming<pb::WatchResponse>, Status> {
    let all_keys = pb::WatchCreateRequest {
        key: b"\0".to_vec().into(),
        range_end: b"\0".to_vec().into(),
        start_revision,
        ..pb::WatchCreateRequest::default()
    };
    let request = pb::WatchRequest {
        request_union: Some(RequestUnion::CreateRequest(all_keys)),
    };
    let client = WatchClient::new(cluster.authenticated().await?);
    // The watch ends when the client closes its side of the stream.
    let mut requests = Request::new(stream::iter([request]).chain(stream::pending()));
    // Otherwise a member that has lost its cluster would keep the watch open in silence.
    requests
        .metadata_mut()
        .insert("hasleader", MetadataValue::from_static("true"));
    let watch = client.max_decoding_message_size(usize::MAX).watch(requests).await?;
    Ok(watch.into_inner())
}
