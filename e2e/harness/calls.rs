//! Calls that must succeed, and calls that must be refused.

use std::fmt::Debug;

use taffrail_proto::etcdserverpb as pb;
use taffrail_proto::etcdserverpb::alarm_request::AlarmAction;
use taffrail_proto::etcdserverpb::{
    AlarmMember, AlarmRequest, AlarmResponse, AlarmType, CompactionRequest, DeleteRangeRequest, DeleteRangeResponse,
    HashKvRequest, HashKvResponse, LeaseGrantRequest, LeaseGrantResponse, LeaseKeepAliveRequest,
    LeaseKeepAliveResponse, LeaseLeasesRequest, LeaseRevokeRequest, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse,
    MemberListRequest, PutRequest, PutResponse, RangeRequest, RangeResponse, ResponseHeader, SnapshotRequest,
    SnapshotResponse, StatusRequest, StatusResponse, TxnRequest, TxnResponse,
};
use tonic::{Code, Response, Status};

use crate::client::Client;
use crate::{Member, requests, wait};

pub fn revision(header: &Option<ResponseHeader>) -> i64 {
    header.as_ref().expect("a response has a header").revision
}

/// Asserts that a call was refused with this code and text, which follows etcd's prefix.
#[track_caller]
pub fn assert_refused<T: Debug>(result: Result<T, Status>, code: Code, text: &str) {
    assert_status(result, code, &format!("etcdserver: {text}"));
}

/// Asserts that a call was refused with exactly this code and text.
#[track_caller]
pub fn assert_status<T: Debug>(result: Result<T, Status>, code: Code, text: &str) {
    let status = result.expect_err(text);
    assert_eq!((status.code(), status.message()), (code, text));
}

/// Makes calls that must be refused, a row for each: `CALL => CODE, TEXT;`. The text follows etcd's prefix.
#[macro_export]
macro_rules! assert_refusals {
    ($($call:expr => $code:ident, $text:expr;)*) => {$(
        let (call, text) = (stringify!($call), format!("etcdserver: {}", $text));
        let status = $call.await.expect_err(call);
        assert_eq!((status.code(), status.message()), (tonic::Code::$code, text.as_str()), "{call}");
    )*};
}

/// Returns the response of a call that must succeed.
async fn ok<T>(what: &str, call: impl Future<Output = Result<Response<T>, Status>>) -> T {
    match call.await {
        Ok(response) => response.into_inner(),
        Err(status) => panic!("{what} failed: {status:?}"),
    }
}

impl Client {
    pub async fn put(&self, request: PutRequest) -> PutResponse {
        ok("put", self.kv().put(request)).await
    }
    /// Puts a key as soon as the member accepts writes.
    pub async fn put_when_possible(&self, key: &str, value: &str) {
        let put = async || {
            self.kv()
                .put(requests::put(key.to_owned(), value.to_owned()))
                .await
                .ok()
        };
        wait::until("the member to accept writes", put).await;
    }
    pub async fn range(&self, request: RangeRequest) -> RangeResponse {
        ok("range", self.kv().range(request)).await
    }
    pub async fn delete(&self, request: DeleteRangeRequest) -> DeleteRangeResponse {
        ok("delete", self.kv().delete_range(request)).await
    }
    pub async fn txn(&self, request: TxnRequest) -> TxnResponse {
        ok("transaction", self.kv().txn(request)).await
    }
    pub async fn compact(&self, revision: i64) {
        let physical = true;
        ok(
            "compaction",
            self.kv().compact(CompactionRequest { revision, physical }),
        )
        .await;
    }
    /// Returns the newest revision.
    pub async fn revision(&self) -> i64 {
        revision(&self.range(requests::get("?")).await.header)
    }
    /// Returns the value of a key as text, if the key exists.
    pub async fn text(&self, key: &str) -> Option<String> {
        let found = self.range(requests::get(key.to_owned())).await.kvs.into_iter().next()?;
        Some(String::from_utf8_lossy(&found.value).into_owned())
    }

    pub async fn grant(&self, request: LeaseGrantRequest) -> LeaseGrantResponse {
        ok("lease grant", self.lease().lease_grant(request)).await
    }
    /// Returns the revision of the response.
    pub async fn revoke(&self, id: i64) -> i64 {
        revision(
            &ok("lease revoke", self.lease().lease_revoke(LeaseRevokeRequest { id }))
                .await
                .header,
        )
    }
    /// Returns the attached keys sorted: etcd gives them in any order.
    pub async fn time_to_live(&self, id: i64) -> LeaseTimeToLiveResponse {
        let request = LeaseTimeToLiveRequest { id, keys: true };
        let mut response = ok("time to live", self.lease().lease_time_to_live(request)).await;
        response.keys.sort();
        response
    }
    pub async fn keep_alive(&self, id: i64) -> LeaseKeepAliveResponse {
        self.try_keep_alive(id).await.expect("the keepalive is answered")
    }
    pub async fn try_keep_alive(&self, id: i64) -> Result<LeaseKeepAliveResponse, Status> {
        let once = futures::stream::iter([LeaseKeepAliveRequest { id }]);
        let response = self
            .lease()
            .lease_keep_alive(once)
            .await?
            .into_inner()
            .message()
            .await?;
        response.ok_or_else(|| Status::aborted("the stream ended without a response"))
    }
    pub async fn lease_ids(&self) -> Vec<i64> {
        let response = ok("lease list", self.lease().lease_leases(LeaseLeasesRequest {})).await;
        let mut ids: Vec<_> = response.leases.iter().map(|lease| lease.id).collect();
        ids.sort_unstable();
        ids
    }

    pub async fn status(&self) -> StatusResponse {
        ok("status", self.maintenance().status(StatusRequest {})).await
    }
    pub async fn member_id(&self) -> u64 {
        let header = self.status().await.header;
        header.expect("a response has a header").member_id
    }
    /// Returns the member list as the leader knows it.
    pub async fn members(&self) -> Vec<pb::Member> {
        let request = MemberListRequest { linearizable: true };
        ok("member list", self.cluster().member_list(request)).await.members
    }
    pub async fn hash_kv(&self, revision: i64) -> HashKvResponse {
        ok("hash", self.maintenance().hash_kv(HashKvRequest { revision })).await
    }
    pub async fn alarm(&self, request: AlarmRequest) -> AlarmResponse {
        ok("alarm", self.maintenance().alarm(request)).await
    }
    pub async fn alarms(&self) -> Vec<AlarmMember> {
        self.alarm(AlarmRequest::default()).await.alarms
    }
    pub async fn raise(&self, alarm: AlarmType, member_id: u64) {
        self.change_alarm(AlarmAction::Activate, alarm, member_id).await;
    }
    /// Returns the alarms that were disarmed.
    pub async fn disarm(&self, alarm: AlarmType, member_id: u64) -> Vec<AlarmMember> {
        self.change_alarm(AlarmAction::Deactivate, alarm, member_id).await
    }
    async fn change_alarm(&self, action: AlarmAction, alarm: AlarmType, member_id: u64) -> Vec<AlarmMember> {
        let request = AlarmRequest {
            action: action.into(),
            member_id,
            alarm: alarm.into(),
        };
        self.alarm(request).await.alarms
    }
    pub async fn raise_nospace(&self) {
        self.raise(AlarmType::Nospace, self.member_id().await).await;
    }
    /// Returns the messages of the snapshot stream.
    pub async fn snapshot(&self) -> Vec<SnapshotResponse> {
        let mut stream = ok("snapshot", self.maintenance().snapshot(SnapshotRequest {})).await;
        let mut messages = Vec::new();
        while let Some(message) = stream.message().await.expect("the stream continues") {
            messages.push(message);
        }
        messages
    }
    /// Saves a snapshot as `etcdctl snapshot save` does.
    pub async fn save_snapshot(&self, path: &std::path::Path) {
        let blobs: Vec<_> = self.snapshot().await.into_iter().map(|message| message.blob).collect();
        std::fs::write(path, blobs.concat()).expect("the file is writable");
    }
}

impl Member {
    /// Starts a member so close to its quota that its NOSPACE alarm is not disarmed automatically.
    pub async fn nearly_full() -> Self {
        let member = Self::builder().arg("--quota-backend-bytes=20000").start().await;
        member.put(requests::put("fill", vec![b'x'; 19_000])).await;
        member
    }
}
