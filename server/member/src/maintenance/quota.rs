//! The cost of a write against the quota, and the NOSPACE alarm (etcd storage/quota.go).

use std::sync::atomic::Ordering::Relaxed;

use taffrail_proto::etcdserverpb::alarm_request::AlarmAction;
use taffrail_proto::etcdserverpb::request_op::Request;
use taffrail_proto::etcdserverpb::{AlarmRequest, AlarmType, PutRequest, RequestOp, TxnRequest};
use taffrail_store::DiskRoom;

use crate::{Member, WriteError};

/// Cost of each key in addition to its own bytes.
const KEY_OVERHEAD_BYTES: u64 = 256;
/// Cost of each lease.
pub(crate) const LEASE_COST_BYTES: u64 = 64;
/// The alarm is disarmed automatically once this percentage of the quota is free again.
const DISARM_FREE_PERCENT: u64 = 10;

pub(crate) fn put_cost(put: &PutRequest) -> u64 {
    KEY_OVERHEAD_BYTES + (put.key.len() + put.value.len()) as u64
}

/// Returns the cost of the more expensive branch, including nested transactions.
pub(crate) fn txn_cost(txn: &TxnRequest) -> u64 {
    ops_cost(&txn.success).max(ops_cost(&txn.failure))
}

fn ops_cost(ops: &[RequestOp]) -> u64 {
    ops.iter()
        .map(|op| match &op.request {
            Some(Request::RequestPut(put)) => put_cost(put),
            Some(Request::RequestTxn(txn)) => txn_cost(txn),
            _ => 0,
        })
        .sum()
}

impl Member {
    /// Rejects a write that exceeds the quota and raises the NOSPACE alarm.
    pub(crate) async fn check_quota(&self, cost_bytes: u64) -> Result<(), WriteError> {
        if cost_bytes == 0 || (self.space_alarms().is_empty() && self.fits_quota(cost_bytes)) {
            return Ok(());
        }
        // Boxed, because it is part of the future of every write.
        Box::pin(self.check_space(cost_bytes)).await
    }

    fn fits_quota(&self, cost_bytes: u64) -> bool {
        let quota_bytes = self.0.config.quota_bytes;
        quota_bytes.is_none_or(|quota_bytes| self.0.store.total_bytes() + cost_bytes < quota_bytes)
    }

    async fn check_space(&self, cost_bytes: u64) -> Result<(), WriteError> {
        if self.is_without_space().await {
            return Err(WriteError::NoSpace);
        }
        if self.fits_quota(cost_bytes) {
            return Ok(());
        }
        if !self.has_space_alarm() {
            let maintenance = &self.0.maintenance;
            maintenance.full_at_bytes.store(self.0.store.total_bytes(), Relaxed);
            maintenance.alarmed_for_disk.store(false, Relaxed);
            let quota_bytes = self.0.config.quota_bytes;
            tracing::warn!(quota_bytes, "quota exceeded, raising the NOSPACE alarm");
            self.raise_space_alarm().await?;
        }
        Err(WriteError::NoSpace)
    }

    /// Returns whether a NOSPACE alarm is active, with which every member would reject the write. Checked before
    /// proposing, because the log entry would itself take space on a full disk. The barrier excludes an alarm that has
    /// just been disarmed.
    async fn is_without_space(&self) -> bool {
        !self.space_alarms().is_empty() && self.barrier().await.is_ok() && !self.space_alarms().is_empty()
    }

    pub(super) async fn raise_space_alarm(&self) -> Result<(), WriteError> {
        let alarm = space_alarm(self.id(), AlarmAction::Activate);
        self.alarm(&self.internal_caller(), alarm).await?;
        Ok(())
    }

    /// Returns whether there is enough space to disarm the alarm.
    pub(crate) fn has_space(&self) -> bool {
        *self.0.maintenance.disk_room.borrow() == DiskRoom::Enough && self.has_quota()
    }

    /// The rejected write may have been large, so usage must also have dropped below what it was then.
    fn has_quota(&self) -> bool {
        let Some(quota_bytes) = self.0.config.quota_bytes else {
            return true;
        };
        let used_bytes = self.0.store.total_bytes();
        let free_bytes = quota_bytes.saturating_sub(used_bytes);
        let full_at_bytes = self.0.maintenance.full_at_bytes.load(Relaxed);
        used_bytes < full_at_bytes && free_bytes >= quota_bytes / 100 * DISARM_FREE_PERCENT
    }

    /// Returns whether there is an alarm that this member must disarm.
    pub(crate) fn has_disarmable_alarm(&self) -> bool {
        !self.disarmable_alarms().is_empty()
    }

    /// Disarms NOSPACE alarms after compaction or deletion has freed space. etcd leaves this to an administrator.
    pub(crate) async fn disarm_space_alarms(&self) {
        for member_id in self.disarmable_alarms() {
            match self
                .alarm(&self.internal_caller(), space_alarm(member_id, AlarmAction::Deactivate))
                .await
            {
                Ok(_) => tracing::info!("enough space is free again, disarmed the NOSPACE alarm"),
                Err(error) => tracing::warn!(%error, "cannot disarm the NOSPACE alarm, will retry"),
            }
        }
    }

    /// Each member disarms its own alarm. The leader also disarms alarms of removed members.
    fn disarmable_alarms(&self) -> Vec<u64> {
        let alarmed = self.space_alarms();
        if alarmed.is_empty() {
            return Vec::new();
        }
        let (own, leads, members) = (self.id(), self.is_leader(), self.0.node.members());
        let is_ours = |id: &u64| *id == own || (leads && !members.contains_key(id));
        alarmed.into_iter().filter(is_ours).collect()
    }

    pub(super) fn has_space_alarm(&self) -> bool {
        self.space_alarms().contains(&self.id())
    }

    fn space_alarms(&self) -> Vec<u64> {
        let alarms = self.view().alarms();
        let of_space = alarms.iter().filter(|alarm| alarm.alarm() == AlarmType::Nospace);
        of_space.map(|alarm| alarm.member_id).collect()
    }
}

fn space_alarm(member_id: u64, action: AlarmAction) -> AlarmRequest {
    AlarmRequest {
        action: action.into(),
        member_id,
        alarm: AlarmType::Nospace.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    fn put(value: &'static [u8]) -> RequestOp {
        let put = PutRequest::new(Bytes::from("k"), Bytes::from(value));
        RequestOp::from(put)
    }

    #[test]
    fn a_transaction_costs_as_much_as_its_more_expensive_branch() {
        let nested = TxnRequest::new(vec![put(b"12"), put(b"34")], vec![]);
        let op = RequestOp::from(nested);
        let txn = TxnRequest::new(vec![put(b"1")], vec![op]);
        assert_eq!(txn_cost(&txn), 2 * (256 + 1 + 2));
    }

    #[test]
    fn reads_and_deletes_cost_nothing() {
        let op = RequestOp::from(taffrail_proto::etcdserverpb::DeleteRangeRequest::default());
        assert_eq!(txn_cost(&TxnRequest::new(vec![op], vec![])), 0);
    }
}
