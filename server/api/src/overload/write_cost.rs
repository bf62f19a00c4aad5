//! Refuses a write that replaces more data than a member can apply at once, before it is proposed.
//!
//! Nothing is read for a caller without the permission: applying refuses its write, and it must not learn about sizes.

use taffrail_member::{Caller, DiskReservation, StoreFailure, View, WriteCost, WrittenKeys};
use taffrail_proto::etcdserverpb::TxnRequest;
use taffrail_proto::etcdserverpb::request_op::Request;
use tonic::Status;

use super::{Reservation, Sender};
use crate::Api;
use crate::status::{self, NO_SPACE_FOR_DELETION, TOO_MANY_REQUESTS, WRITE_TOO_LARGE};

impl Api {
    /// Returns false for writes of a few single keys without `prev_kv`, such as those of Kubernetes, unless the disk
    /// is nearly full.
    pub(crate) fn needs_estimate(&self, txn: &TxnRequest) -> bool {
        let (mut writes, mut has_range, mut has_prev_kv) = (0_usize, false, false);
        WrittenKeys::visit(txn, &mut |_, range_end, prev_kv| {
            writes += 1;
            has_range |= !range_end.is_empty();
            has_prev_kv |= prev_kv;
        });
        let has_many = writes > 1 && writes.saturating_mul(self.request_bytes_max()) > self.member().write_cost_max();
        has_prev_kv
            || (has_range || has_many) && !self.member().fits_any_deletion()
            || has_deletion(txn) && self.member().is_disk_short()
    }

    /// Also waits for memory for the previous values in the response.
    pub(crate) async fn admit_write(
        &self,
        sender: &Sender,
        caller: &Caller,
        txn: &TxnRequest,
        reservation: &mut Reservation,
    ) -> Result<DiskReservation, Status> {
        if !self.needs_estimate(txn) {
            return Ok(DiskReservation::default());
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
        // One key is not refused for lack of memory, because the write cannot be split.
        let cost = if is_one_key {
            estimate(self.member().view(), usize::MAX).map_err(unreadable)?
        } else {
            self.check_cost(sender, estimate).await?
        };
        reservation.resize(sender, cost.response_bytes).await?;
        // Other writes are stopped by the NOSPACE alarm.
        if !has_deletion(txn) {
            return Ok(DiskReservation::default());
        }
        Ok(self.member().reserve_disk(cost).ok_or(NO_SPACE_FOR_DELETION)?)
    }

    pub(crate) async fn admit_revocation(
        &self,
        sender: &Sender,
        caller: &Caller,
        lease: i64,
    ) -> Result<DiskReservation, Status> {
        if self.member().fits_any_deletion() {
            return Ok(DiskReservation::default());
        }
        let caller = caller.clone();
        let estimate = move |view: View, bytes_max| match view.permit_lease(&caller, lease, true) {
            Ok(()) => view.revocation_cost(lease, bytes_max),
            Err(_) => Ok(WriteCost::default()),
        };
        let cost = self.check_cost(sender, estimate).await?;
        Ok(self.member().reserve_disk(cost).ok_or(NO_SPACE_FOR_DELETION)?)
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
        let (view, bytes_max) = (self.member().view(), self.member().write_cost_max());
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

fn has_deletion(txn: &TxnRequest) -> bool {
    txn.success.iter().chain(&txn.failure).any(|op| match &op.request {
        Some(Request::RequestDeleteRange(_)) => true,
        Some(Request::RequestTxn(nested)) => has_deletion(nested),
        _ => false,
    })
}

fn unreadable(failure: StoreFailure) -> Status {
    status::read(failure.into())
}
