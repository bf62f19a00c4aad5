//! etcdserverpb.Maintenance

use std::pin::Pin;

use futures::{Stream, StreamExt};
use taffrail_member::Status as MemberStatus;
use taffrail_proto::agreements::DISK_IS_FULL;
use taffrail_proto::etcdserverpb as pb;
use taffrail_proto::etcdserverpb::alarm_request::AlarmAction;
use taffrail_proto::etcdserverpb::downgrade_request::DowngradeAction;
use taffrail_proto::etcdserverpb::maintenance_server::Maintenance;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};

use super::GrpcResult;
use crate::Api;
use crate::status::{self, UNKNOWN_METHOD};

type Blob = Result<pb::SnapshotResponse, Status>;

/// The cluster version as long as the version of some member is unknown.
const UNDECIDED: &str = "3.0.0";

#[tonic::async_trait]
impl Maintenance for Api {
    async fn alarm(&self, request: Request<pb::AlarmRequest>) -> GrpcResult<pb::AlarmResponse> {
        let credentials = self.credentials(&request);
        let request = request.into_inner();
        let caller = match AlarmAction::try_from(request.action) {
            Ok(AlarmAction::Get) => self.require_user(&credentials).await?,
            Ok(_) => self.require_admin(&credentials).await?,
            Err(_) => return Err(Status::invalid_argument("etcdserver: unknown alarm action")),
        };
        self.respond(self.member().alarm(&caller, request).await.map_err(status::write)?)
    }

    async fn status(&self, request: Request<pb::StatusRequest>) -> GrpcResult<pb::StatusResponse> {
        self.require_user(&self.credentials(&request)).await?;
        let status = self.member().status();
        Ok(Response::new(self.status_response(status)))
    }

    async fn defragment(&self, request: Request<pb::DefragmentRequest>) -> GrpcResult<pb::DefragmentResponse> {
        self.require_admin(&self.credentials(&request)).await?;
        let _told = self.0.config.stop_on_defrag.then(|| self.0.defragmenting.begin());
        self.member()
            .defragment()
            .await
            .map_err(|error| Status::unknown(error.to_string()))?;
        Ok(Response::new(pb::DefragmentResponse { header: None }))
    }

    async fn hash(&self, request: Request<pb::HashRequest>) -> GrpcResult<pb::HashResponse> {
        self.require_admin(&self.credentials(&request)).await?;
        let (revision, hash) = self.member().hash().await.map_err(status::read)?;
        Ok(Response::new(pb::HashResponse {
            header: Some(self.header(revision)),
            hash,
        }))
    }

    async fn hash_kv(&self, request: Request<pb::HashKvRequest>) -> GrpcResult<pb::HashKvResponse> {
        self.require_admin(&self.credentials(&request)).await?;
        let (revision, found) = self
            .member()
            .hash_kv(request.into_inner().revision)
            .await
            .map_err(status::read)?;
        Ok(Response::new(pb::HashKvResponse {
            header: Some(self.header(revision)),
            hash: found.hash,
            compact_revision: found.compact_revision,
            hash_revision: found.hash_revision,
        }))
    }

    type SnapshotStream = Pin<Box<dyn Stream<Item = Blob> + Send>>;

    /// Sends the snapshot file in chunks, followed by its SHA-256 checksum.
    async fn snapshot(&self, request: Request<pb::SnapshotRequest>) -> GrpcResult<Self::SnapshotStream> {
        self.require_admin(&self.credentials(&request)).await?;
        let version = self.storage_version(self.member().view().cluster_version());
        let chunks = self.member().backup(version.clone()).await;
        let chunks = chunks.map_err(|error| status::backup(&error))?;
        let blobs = ReceiverStream::new(chunks).map(move |chunk| {
            let chunk = chunk.map_err(|error| status::backup(&error))?;
            Ok(pb::SnapshotResponse {
                header: None,
                remaining_bytes: chunk.remaining_bytes,
                blob: chunk.bytes,
                version: version.clone(),
            })
        });
        Ok(Response::new(Box::pin(blobs)))
    }

    async fn move_leader(&self, request: Request<pb::MoveLeaderRequest>) -> GrpcResult<pb::MoveLeaderResponse> {
        self.require_admin(&self.credentials(&request)).await?;
        let moved = self.member().move_leader(request.into_inner().target_id).await;
        moved.map_err(status::move_leader)?;
        Ok(Response::new(pb::MoveLeaderResponse { header: None }))
    }

    async fn downgrade(&self, request: Request<pb::DowngradeRequest>) -> GrpcResult<pb::DowngradeResponse> {
        self.require_admin(&self.credentials(&request)).await?;
        let pb::DowngradeRequest { action, version } = request.into_inner();
        let spoken = match DowngradeAction::try_from(action) {
            Ok(DowngradeAction::Validate) => self.member().validate_downgrade(&version).await,
            Ok(DowngradeAction::Enable) => self.member().enable_downgrade(&version).await,
            Ok(DowngradeAction::Cancel) => self.member().cancel_downgrade().await,
            Err(_) => return Err(UNKNOWN_METHOD.into()),
        };
        self.downgrade_response(&spoken.map_err(status::downgrade)?)
    }
}

impl Api {
    fn status_response(&self, status: MemberStatus) -> pb::StatusResponse {
        let config = self.member().config();
        let mut errors = Vec::new();
        if status.leader.is_none() {
            errors.push(crate::status::NO_LEADER.text.to_owned());
        }
        errors.extend(status.alarms.iter().map(alarm_text));
        if status.is_disk_full {
            errors.push(DISK_IS_FULL.to_owned());
        }
        pb::StatusResponse {
            header: Some(self.header(status.revision)),
            version: config.version.clone(),
            db_size: at_least_one(status.sizes.total_bytes),
            leader: status.leader.unwrap_or(0),
            raft_index: status.progress.committed_index,
            raft_term: status.progress.term,
            raft_applied_index: status.progress.applied_index,
            errors,
            db_size_in_use: at_least_one(status.sizes.in_use_bytes),
            is_learner: status.is_learner,
            storage_version: self.storage_version(status.cluster_version),
            // etcd reports the negative number with which the quota was disabled.
            db_size_quota: config.quota_bytes.map_or(-1, |bytes| bytes as i64),
            downgrade_info: Some(pb::DowngradeInfo {
                enabled: status.downgrade.enabled,
                target_version: status.downgrade.ver,
            }),
        }
    }

    /// Returns the cluster version once it is decided, otherwise the configured storage version.
    pub(crate) fn storage_version(&self, cluster: Option<String>) -> String {
        storage_version(cluster, &self.0.config.storage_version)
    }

    fn downgrade_response(&self, cluster: &str) -> GrpcResult<pb::DowngradeResponse> {
        let version = cluster.rsplit_once('.').map_or(cluster, |(minor, _)| minor).to_owned();
        Ok(Response::new(pb::DowngradeResponse {
            header: Some(self.current_header()),
            version,
        }))
    }
}

/// An empty etcd database has a size too, and etcdctl divides by it.
fn at_least_one(bytes: u64) -> i64 {
    bytes.max(1) as i64
}

fn alarm_text(alarm: &pb::AlarmMember) -> String {
    format!("memberID:{} alarm:{} ", alarm.member_id, alarm.alarm().as_str_name())
}

/// Returns the cluster's version once it is decided, and this member's until then.
pub(crate) fn storage_version(cluster: Option<String>, own: &str) -> String {
    let decided = cluster.filter(|version| version != UNDECIDED);
    decided.unwrap_or_else(|| own.to_owned())
}
