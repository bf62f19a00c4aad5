//! Refuses a write that replaces more data than a member can apply at once, before it is proposed.
//!
//! Nothing is read for a caller without the permission: applying refuses its write, and it must not learn about sizes.

use taffrail_member::{Caller, StoreFailure, View, WriteCost, WrittenKeys};
use taffrail_proto::etcdserverpb::TxnRequest;
use tonic::Status;

use super::{Reservation, Sender};
use crate::Api;
use crate::status::{self, TOO_MANY_REQUESTS, WRITE_TOO_LARGE};

impl Api {
    fn write_bytes_max(&self) -> usize {
        self.0.config.overload.budget_bytes / 2
    }

    /// Returns false for writes of a few single keys without `prev_kv`, such as those of Kubernetes.
    pub(crate) fn needs_estimate(&self, txn: &TxnRequest) -> bool {
        let (mut writes, mut has_range, mut has_prev_kv) = (0_usize, false, false);
        WrittenKeys::visit(txn, &mut |_, range_end, prev_kv| {
            writes += 1;
            has_range |= !range_end.is_empty();
            has_prev_kv |= prev_kv;
        });
        let has_many = writes > 1 && writes.saturating_mul(self.request_bytes_max()) > self.write_bytes_max();
        has_prev_kv || (has_range || has_many) && self.member().view().write_may_exceed(self.write_bytes_max())
    }

    /// Also waits for memory for the previous values in the response.
    pub(crate) async fn admit_write(
        &self,
        sender: &Sender,
        caller: &Caller,
        txn: &TxnRequest,
        reservation: &mut Reservation,
    ) -> Result<(), Status> {
        if !self.needs_estimate(txn) {
            return Ok(());
        }
        let mut writes = Vec::new();
        WrittenKeys::visit(txn, &mut |key, range_end, prev_kv| {
            writes.push(WrittenKeys {
                key: key.clone(),
                range_end: range_end.clone(),
                prev_kv,
            })
        });
        let is_one_key = matches!(&writes[..], [write] if write.range_end.is_empty());
        let caller = caller.clone();
        let estimate = move |view: View, bytes_max| {
            writes.retain(|write| view.auth().permit_write(&caller, &write.key, &write.range_end).is_ok());
            view.write_cost(writes, bytes_max)
        };
        // One key is not refused, because the write cannot be split.
        let cost = if is_one_key {
            estimate(self.member().view(), usize::MAX).map_err(unreadable)?
        } else {
            self.check_cost(sender, estimate).await?
        };
        Ok(reservation.resize(sender, cost.response_bytes).await?)
    }

    pub(crate) async fn admit_revocation(&self, sender: &Sender, caller: &Caller, lease: i64) -> Result<(), Status> {
        if !self.member().view().write_may_exceed(self.write_bytes_max()) {
            return Ok(());
        }
        let caller = caller.clone();
        let estimate = move |view: View, bytes_max| match view.permit_lease(&caller, lease, true) {
            Ok(()) => view.revocation_cost(lease, bytes_max),
            Err(_) => Ok(WriteCost::default()),
        };
        self.check_cost(sender, estimate).await.map(drop)
    }

    async fn check_cost(
        &self,
        sender: &Sender,
        estimate: impl FnOnce(View, usize) -> Result<WriteCost, StoreFailure> + Send + 'static,
    ) -> Result<WriteCost, Status> {
        let slot = self
            .0
            .overload
            .estimates
            .acquire(sender, 1)
            .await
            .ok_or(TOO_MANY_REQUESTS)?;
        let (view, bytes_max) = (self.member().view(), self.write_bytes_max());
        let cost = tokio::task::spawn_blocking(move || {
            let _slot = slot;
            estimate(view, bytes_max)
        });
        let cost = cost
            .await
            .map_err(|lost| Status::internal(lost.to_string()))?
            .map_err(unreadable)?;
        if cost.total_bytes > bytes_max {
            return Err(WRITE_TOO_LARGE.into());
        }
        Ok(cost)
    }
}

fn unreadable(failure: StoreFailure) -> Status {
    status::read(failure.into())
}
