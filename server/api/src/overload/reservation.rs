//! The part of the byte budget that one request or response holds. It holds nothing while it waits for more, so
//! two reservations do not wait for each other.

use taffrail_member::Allowance;

use super::Sender;
use super::budget::{ConnectionBudget, Grant, Pool, Transfer};
use crate::status::{NO_STREAM_MEMORY, WireError};

/// Smaller messages take less memory than the state of their call.
pub(crate) const UNCOUNTED_BYTES_MAX: usize = 2 << 10;
const SMALL_BYTES_MAX: usize = 128 << 10;
/// A request exists as a message and as a log entry.
const COPIES_OF_REQUEST: usize = 2;

/// A read that did not fit is repeated with this many times the memory.
const RETRY_FACTOR: usize = 4;

#[derive(Default)]
pub(crate) struct Reservation {
    /// None only in the placeholder for a reservation that has moved.
    budget: Option<ConnectionBudget>,
    grant: Option<Grant>,
    used_bytes: usize,
    bytes_max: usize,
}

impl Reservation {
    /// Waits until a request of this length may be received. `expanded` is its size after decompression or parsing.
    pub async fn for_request(
        budget: &ConnectionBudget,
        sender: &Sender,
        length: usize,
        expanded: usize,
    ) -> Result<Self, WireError> {
        let (mut reservation, bytes) = (Self::new(budget.clone()), COPIES_OF_REQUEST * expanded);
        if expanded > UNCOUNTED_BYTES_MAX && !reservation.try_hold(bytes, Pool::Requests) {
            let _queued = budget.enqueue(length)?;
            reservation.grant = Some(budget.acquire(Pool::Requests, sender, bytes).await?);
        }
        Ok(reservation)
    }

    /// Releases what was reserved beyond the real size of the request.
    pub fn fit_request(&mut self, length: usize) {
        if let Some(grant) = &mut self.grant {
            grant.shrink_to(COPIES_OF_REQUEST * length);
        }
    }

    /// Returns an empty reservation for a response. It grows while memory is free.
    pub fn new(budget: ConnectionBudget) -> Self {
        Self {
            bytes_max: budget.capacity(Pool::Responses),
            budget: Some(budget),
            grant: None,
            used_bytes: 0,
        }
    }

    /// Like [`Self::new`], but leaves more to others, because a range can be streamed instead.
    pub fn for_range(budget: ConnectionBudget) -> Self {
        let reservation = Self::new(budget);
        Self {
            bytes_max: reservation.bytes_max / 3,
            ..reservation
        }
    }

    /// Waits for more memory, for a read that is repeated because it did not fit. Returns false if the read already had as
    /// much as one response may use.
    pub async fn restart_with_more(&mut self, sender: &Sender) -> Result<bool, WireError> {
        self.bytes_max = self
            .budget
            .as_ref()
            .map_or(0, |budget| budget.capacity(Pool::Responses));
        if self.held_bytes() >= self.bytes_max {
            return Ok(false);
        }
        self.used_bytes = 0;
        let bytes = RETRY_FACTOR * self.held_bytes().max(SMALL_BYTES_MAX);
        self.resize(sender, bytes.min(self.bytes_max)).await?;
        Ok(true)
    }

    /// Like [`Self::resize`], for a response of which `existing_bytes` are in memory while it waits.
    pub async fn resize_existing(
        &mut self,
        sender: &Sender,
        existing_bytes: usize,
        bytes: usize,
    ) -> Result<(), WireError> {
        let must_wait = bytes > UNCOUNTED_BYTES_MAX && !self.try_hold(bytes, Pool::Responses);
        let budget = self.budget.as_ref().filter(|_| must_wait);
        let _queued = budget
            .map(|budget| budget.hold_while_waiting(existing_bytes))
            .transpose()?;
        self.resize(sender, bytes).await
    }

    /// Holds at least this many bytes for a stream or a watcher.
    pub fn hold_for_stream(&mut self, bytes: usize) -> Result<(), WireError> {
        if bytes <= self.held_bytes() {
            return Ok(());
        }
        self.try_grow(Pool::Streams, bytes).ok_or(NO_STREAM_MEMORY)
    }

    /// Accounts for a stream's receive buffer, which grows by doubling and keeps the size of its largest message.
    pub fn hold_for_stream_message(&mut self, length: usize) -> Result<(), WireError> {
        if length <= UNCOUNTED_BYTES_MAX {
            return Ok(());
        }
        self.hold_for_stream(2 * length)
    }

    fn held_bytes(&self) -> usize {
        self.grant.as_ref().map_or(0, Grant::bytes)
    }

    pub fn is_large(&self) -> bool {
        self.held_bytes() > SMALL_BYTES_MAX
    }

    /// Holds this many bytes for a response, and waits for them if necessary.
    pub async fn resize(&mut self, sender: &Sender, bytes: usize) -> Result<(), WireError> {
        if bytes <= UNCOUNTED_BYTES_MAX {
            self.grant = None;
        } else if self.try_hold(bytes, Pool::Responses) {
            self.grant.iter_mut().for_each(|grant| grant.shrink_to(bytes));
        } else if let Some(budget) = &self.budget {
            self.grant = None;
            self.grant = Some(Box::pin(budget.acquire(Pool::Responses, sender, bytes)).await?);
        }
        Ok(())
    }

    pub fn used_bytes(&self) -> usize {
        self.used_bytes
    }

    pub fn is_empty(&self) -> bool {
        self.grant.is_none()
    }

    pub fn transfer(&self) -> Option<Transfer> {
        self.budget
            .as_ref()
            .filter(|_| !self.is_empty())
            .map(ConnectionBudget::transfer)
    }

    fn try_hold(&mut self, bytes: usize, large: Pool) -> bool {
        self.grant.as_ref().is_some_and(|grant| grant.bytes() >= bytes)
            || bytes <= SMALL_BYTES_MAX && self.try_grow(Pool::Small, bytes).is_some()
            || self.try_grow(large, bytes).is_some()
    }

    fn try_grow(&mut self, pool: Pool, bytes: usize) -> Option<()> {
        let budget = self.budget.as_ref()?;
        match &mut self.grant {
            Some(grant) if grant.pool == pool => {
                // A list grows in steps, so that it does not lock the pool for each row.
                let missing = bytes - grant.bytes();
                let step = budget.try_acquire(pool, missing + bytes / 8);
                grant.absorb(step.or_else(|| budget.try_acquire(pool, missing))?);
            }
            other => *other = Some(budget.try_acquire(pool, bytes)?),
        }
        Some(())
    }
}

impl Allowance for Reservation {
    fn try_take(&mut self, bytes: usize) -> bool {
        let total = self.used_bytes + bytes;
        let fits = total <= UNCOUNTED_BYTES_MAX || total <= self.bytes_max && self.try_hold(total, Pool::Responses);
        if fits {
            self.used_bytes = total;
        }
        fits
    }
}
