//! The calls that adopting a cluster needs.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use futures::stream;
use taffrail_client::{AuthenticatedChannel, EtcdClient, RETRY_PAUSE, is_temporary};
use taffrail_proto::etcdserverpb as pb;
use taffrail_proto::etcdserverpb::alarm_request::AlarmAction;
use taffrail_proto::etcdserverpb::auth_client::AuthClient;
use taffrail_proto::etcdserverpb::kv_client::KvClient;
use taffrail_proto::etcdserverpb::lease_client::LeaseClient;
use taffrail_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use taffrail_proto::mvccpb::KeyValue;
use tokio::time::{Instant, sleep};
use tonic::{Code, Response, Status};

use super::switch::{Remote, is_reserved};

const PAGE_KEYS: i64 = 500;
const WAIT_LOG_INTERVAL: Duration = Duration::from_secs(10);

/// The old or the new cluster.
#[derive(Clone)]
pub struct Cluster {
    pub client: Arc<EtcdClient>,
    /// For error messages.
    pub name: &'static str,
}

/// What a hash is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DataHash {
    pub hash: u32,
    pub compact_revision: i64,
}

impl Cluster {
    async fn call<A, F>(&self, what: &str, call: impl Fn(AuthenticatedChannel) -> F) -> Result<A>
    where
        F: Future<Output = Result<Response<A>, Status>>,
    {
        let answer = self.client.request(call).await;
        answer.map_err(|status| self.cannot(what, &status))
    }

    fn cannot(&self, what: &str, why: &Status) -> anyhow::Error {
        let why = anyhow::Error::msg(why.message().to_owned());
        why.context(format!("the {} cluster cannot {what}", self.name))
    }

    /// Waits until the cluster answers. Fails if it will not do so later either.
    pub async fn wait_until_ready(&self) -> Result<()> {
        let mut logged: Option<Instant> = None;
        while let Err(status) = self.client.revision().await {
            ensure!(is_temporary(&status), self.cannot("read", &status));
            if logged.is_none_or(|at| at.elapsed() >= WAIT_LOG_INTERVAL) {
                tracing::info!(error = status.message(), "waiting for the {} cluster", self.name);
                logged = Some(Instant::now());
            }
            sleep(RETRY_PAUSE).await;
        }
        Ok(())
    }

    pub async fn id(&self) -> Result<u64> {
        let call = |channel| async move { KvClient::new(channel).range(pb::RangeRequest::new("\0", "")).await };
        Ok(self.call("read", call).await?.header.unwrap_or_default().cluster_id)
    }

    /// Returns the number of keys in a range.
    pub async fn keys(&self, first: &[u8], end: &[u8]) -> Result<i64> {
        let call = |channel| {
            let request = pb::RangeRequest {
                count_only: true,
                ..pb::RangeRequest::new(first.to_vec(), end.to_vec())
            };
            async move { KvClient::new(channel).range(request).await }
        };
        Ok(self.call("read", call).await?.count)
    }

    /// Returns some keys from `first` on, as they were at this revision.
    pub async fn page(&self, first: &[u8], revision: i64) -> Result<Vec<KeyValue>> {
        let call = |channel| {
            let request = pb::RangeRequest {
                limit: PAGE_KEYS,
                revision,
                ..pb::RangeRequest::new(first.to_vec(), vec![0])
            };
            let client = KvClient::new(channel).max_decoding_message_size(usize::MAX);
            async move { { client }.range(request).await }
        };
        Ok(self.call("read", call).await?.kvs)
    }

    pub async fn txn(&self, txn: &pb::TxnRequest) -> Result<pb::TxnResponse, Status> {
        let call = |channel| async move { KvClient::new(channel).txn(txn.clone()).await };
        self.client.request(call).await
    }

    /// Returns the hash of all keys and their history up to this revision.
    pub async fn hash(&self, revision: i64) -> Result<DataHash> {
        let call = |channel| async move {
            let request = pb::HashKvRequest { revision };
            MaintenanceClient::new(channel).hash_kv(request).await
        };
        let answer = self.call("compute the hash of its data", call).await?;
        Ok(DataHash {
            hash: answer.hash,
            compact_revision: answer.compact_revision,
        })
    }

    pub async fn compact(&self, revision: i64) -> Result<()> {
        let call = |channel| async move {
            let request = pb::CompactionRequest {
                revision,
                physical: true,
            };
            KvClient::new(channel).compact(request).await
        };
        self.call("compact", call).await.map(drop)
    }

    pub async fn leases(&self) -> Result<Vec<i64>> {
        let call = |channel| async move { LeaseClient::new(channel).lease_leases(pb::LeaseLeasesRequest {}).await };
        let leases = self.call("list its leases", call).await?.leases;
        let leases = leases.into_iter().map(|lease| lease.id);
        Ok(leases.filter(|id| !is_reserved(*id)).collect())
    }

    pub async fn has_keys(&self, id: i64) -> Result<bool> {
        let call = |channel| async move {
            let mut client = LeaseClient::new(channel).max_decoding_message_size(usize::MAX);
            client
                .lease_time_to_live(pb::LeaseTimeToLiveRequest { id, keys: true })
                .await
        };
        Ok(!self.call("read a lease", call).await?.keys.is_empty())
    }

    pub async fn revoke(&self, id: i64) -> Result<()> {
        let call = |channel| async move {
            let request = pb::LeaseRevokeRequest { id };
            LeaseClient::new(channel).lease_revoke(request).await
        };
        self.call("revoke a lease", call).await.map(drop)
    }

    /// Renews leases. Returns how many of them exist.
    pub async fn renew(&self, ids: &[i64]) -> Result<usize> {
        let call = |channel| {
            let requests: Vec<_> = ids.iter().map(|id| pb::LeaseKeepAliveRequest { id: *id }).collect();
            async move {
                let mut answers = LeaseClient::new(channel)
                    .lease_keep_alive(stream::iter(requests))
                    .await?;
                let mut renewed = 0;
                while let Some(answer) = answers.get_mut().message().await? {
                    renewed += usize::from(answer.ttl > 0);
                }
                Ok(Response::new(renewed))
            }
        };
        self.call("renew leases", call).await
    }

    /// Returns whether authentication is enabled, and a number that changes with users, roles and passwords.
    pub async fn auth(&self) -> Result<(bool, u64)> {
        let explain = |status: Status| match status.code() {
            Code::Unimplemented => {
                Status::unimplemented("it is older than etcd 3.5. Upgrade it first, or move with a snapshot")
            }
            _ => status,
        };
        let call = |channel| async move {
            let answer = AuthClient::new(channel).auth_status(pb::AuthStatusRequest {}).await;
            answer.map_err(explain)
        };
        let answer = self.call("report whether authentication is enabled", call).await?;
        Ok((answer.enabled, answer.auth_revision))
    }

    async fn change_fence(&self, id: i64, action: AlarmAction) -> Result<()> {
        let call = |channel| async move {
            let request = pb::AlarmRequest {
                action: action as i32,
                member_id: id as u64,
                alarm: pb::AlarmType::Corrupt as i32,
            };
            MaintenanceClient::new(channel).alarm(request).await
        };
        self.call("change its alarms", call).await.map(drop)
    }

    async fn alarms(&self) -> Result<Vec<pb::AlarmMember>> {
        let call = |channel| async move { MaintenanceClient::new(channel).alarm(pb::AlarmRequest::default()).await };
        Ok(self.call("list its alarms", call).await?.alarms)
    }

    /// Fails if there are other alarms than fences.
    pub async fn check_alarms(&self) -> Result<()> {
        if let Some(other) = self
            .alarms()
            .await?
            .iter()
            .find(|alarm| !is_reserved(alarm.member_id as i64))
        {
            bail!(
                "the {} cluster has the alarm {:?}: remove its cause, disarm it with `etcdctl alarm disarm`, and start \
                 again",
                self.name,
                other.alarm()
            );
        }
        Ok(())
    }
}

impl Remote for Cluster {
    async fn revision(&self) -> Result<i64> {
        self.client
            .revision()
            .await
            .map_err(|status| self.cannot("read", &status))
    }

    async fn grant(&self, id: i64, ttl_s: i64) -> Result<bool> {
        let call = |channel| async move {
            let request = pb::LeaseGrantRequest { id, ttl: ttl_s };
            match LeaseClient::new(channel).lease_grant(request).await {
                Err(status) if status.code() == Code::FailedPrecondition => Ok(Response::new(false)),
                answer => answer.map(|_| Response::new(true)),
            }
        };
        self.call("grant a lease", call).await
    }

    async fn granted_ttl_s(&self, id: i64) -> Result<Option<i64>> {
        let answer = self.client.granted_ttl_s(id).await;
        answer.map_err(|status| self.cannot("read a lease", &status))
    }

    async fn fence(&self, id: i64) -> Result<()> {
        self.change_fence(id, AlarmAction::Activate).await
    }

    async fn lift_fence(&self, id: i64) -> Result<()> {
        self.change_fence(id, AlarmAction::Deactivate).await
    }

    async fn fences(&self) -> Result<Vec<i64>> {
        let ids = self.alarms().await?.into_iter().map(|alarm| alarm.member_id as i64);
        Ok(ids.filter(|id| is_reserved(*id)).collect())
    }
}
