//! Decides where clients belong, however many processes try, and wherever they stop.
//!
//! A lease is granted only once and changes no revision. So a lease of the new cluster, with a [`Verdict`] as its TTL, is
//! a decision that nobody can change. There is one for each attempt, and a final one for the adoption.
//!
//! Each attempt has a fence of its own on the old cluster, so a late message about another attempt does no harm. A fence
//! is lifted only if its attempt can no longer succeed: its process has not proposed that, or a verdict is against it.
//! Nothing here depends on time, or on there being only one owner.

use std::cmp::Ordering;
use std::hash::{BuildHasher, RandomState};

use anyhow::{Context, Result};
use taffrail_proto::agreements::{ADOPTION_IDS, FIRST_FENCE};
use tokio::sync::OnceCell;

/// The IDs have two bits for the kind, and a number.
const RESERVED: i64 = ADOPTION_IDS.start().cast_signed();
const NUMBERS: i64 = 1 << 22;
const FINAL_VERDICTS: i64 = RESERVED;
pub const OWNER: i64 = RESERVED + NUMBERS;
const RECEIPTS: i64 = RESERVED + 2 * NUMBERS;
const ATTEMPTS: i64 = RESERVED + 3 * NUMBERS;
/// The only fence of earlier versions, and their lease that marks a switch. It is raised beside the fence of each
/// attempt, because their operator disarms any other alarm without a member.
const EARLIER: i64 = FIRST_FENCE.cast_signed();
/// More than a century. etcd allows nine billion seconds.
const SWITCHED_TTL_S: i64 = 4_000_000_000;

pub fn is_reserved(id: i64) -> bool {
    ADOPTION_IDS.contains(&id.cast_unsigned())
}

/// The calls that a switch needs. One that fails may still take effect, at any later time.
pub trait Remote {
    /// Returns the current revision, confirmed by a quorum.
    async fn revision(&self) -> Result<i64>;
    /// Grants a lease. Returns false if it exists.
    async fn grant(&self, id: i64, ttl_s: i64) -> Result<bool>;
    /// Returns the TTL with which a lease was granted, or None if it does not exist.
    async fn granted_ttl_s(&self, id: i64) -> Result<Option<i64>>;
    /// Makes all members refuse writes, from one entry of the log on, until all fences are lifted.
    async fn fence(&self, id: i64) -> Result<()>;
    async fn lift_fence(&self, id: i64) -> Result<()>;
    async fn fences(&self) -> Result<Vec<i64>>;
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// With the lowest bits of the old cluster's last revision.
    Switched {
        revision: u32,
    },
    Abandoned,
}

impl Verdict {
    pub fn switched_at(revision: i64) -> Self {
        Self::Switched {
            revision: revision as u32,
        }
    }

    fn ttl_s(self) -> i64 {
        match self {
            Self::Switched { revision } => SWITCHED_TTL_S + i64::from(revision),
            Self::Abandoned => SWITCHED_TTL_S - 1,
        }
    }

    fn of(ttl_s: i64) -> Self {
        u32::try_from(ttl_s - SWITCHED_TTL_S).map_or(Self::Abandoned, |revision| Self::Switched { revision })
    }
}

/// The ID of a fence, and of the lease with its verdict.
#[derive(Debug, Clone, Copy)]
pub struct Attempt(i64);

impl Attempt {
    pub fn random() -> Self {
        Self(ATTEMPTS + (RandomState::new().hash_one(()) % NUMBERS as u64) as i64)
    }
}

pub struct Switch<R> {
    pub old: R,
    pub new: R,
    final_id: OnceCell<i64>,
    /// A copy of the final verdict that can be found without the old cluster.
    receipt_id: i64,
}

impl<R: Remote> Switch<R> {
    /// `name` distinguishes this adoption from earlier ones of the same data.
    pub fn new(old: R, new: R, name: &str) -> Self {
        let receipt_id = RECEIPTS + i64::from(crc32c::crc32c(name.as_bytes())) % NUMBERS;
        Self {
            old,
            new,
            final_id: OnceCell::new(),
            receipt_id,
        }
    }

    /// The snapshot has brought along the verdicts of earlier adoptions, so this one takes the next number.
    async fn final_id(&self) -> Result<i64> {
        let first_unused = async || {
            let mut id = FINAL_VERDICTS;
            while self.old.granted_ttl_s(id).await?.is_some() {
                id += 1;
            }
            Ok(id)
        };
        self.final_id.get_or_try_init(first_unused).await.copied()
    }

    async fn read(&self, id: i64) -> Result<Option<Verdict>> {
        Ok(self.new.granted_ttl_s(id).await?.map(Verdict::of))
    }

    /// Returns the verdict that was proposed first.
    async fn decide(&self, id: i64, proposed: Verdict) -> Result<Verdict> {
        if self.new.grant(id, proposed.ttl_s()).await? {
            return Ok(proposed);
        }
        self.read(id)
            .await?
            .context("the new cluster has not applied the decision yet")
    }

    /// Returns the final verdict, if there is one.
    pub async fn verdict(&self) -> Result<Option<Verdict>> {
        match self.final_id().await {
            Ok(id) => self.read(id).await,
            Err(error) => self.read(self.receipt_id).await?.ok_or(error).map(Some),
        }
    }

    /// Like [`Self::verdict`], but also finds a switch by an earlier version. Its mark may have come with the snapshot,
    /// or belong to an attempt that was undone.
    pub async fn verdict_of_any_version(&self) -> Result<Option<Verdict>> {
        let verdict = self.verdict().await?;
        if verdict.is_some() || self.new.granted_ttl_s(EARLIER).await?.is_none() {
            return Ok(verdict);
        }
        let is_own = self.old.granted_ttl_s(EARLIER).await?.is_none();
        let is_fenced = self.old.fences().await? == [EARLIER];
        let (of_new, last) = (self.new.revision().await?, self.old.revision().await?);
        let is_switched = match of_new.cmp(&last) {
            Ordering::Greater => is_own || is_fenced,
            Ordering::Equal => is_own && is_fenced,
            Ordering::Less => false,
        };
        match is_switched {
            true => self.conclude(Verdict::switched_at(last)).await.map(Some),
            false => Ok(None),
        }
    }

    /// Proposes the final verdict, and returns the one that holds.
    pub async fn conclude(&self, proposed: Verdict) -> Result<Verdict> {
        self.decide(self.final_id().await?, proposed).await
    }

    pub async fn begin(&self, attempt: Attempt) -> Result<()> {
        self.old.fence(attempt.0).await?;
        self.old.fence(EARLIER).await
    }

    pub async fn is_fenced_by(&self, attempt: Attempt) -> Result<bool> {
        Ok(self.old.fences().await?.contains(&attempt.0))
    }

    /// Returns what has become of an attempt. Only its own process may propose that it has succeeded.
    pub async fn end(&self, attempt: Attempt, proposed: Verdict) -> Result<Verdict> {
        match self.decide(attempt.0, proposed).await? {
            Verdict::Abandoned => Ok(Verdict::Abandoned),
            switched => self.conclude(switched).await,
        }
    }

    /// Allowed after [`Self::end`] has returned `Abandoned`, and for an own attempt before it was called.
    pub async fn undo(&self, attempt: Attempt) -> Result<()> {
        self.old.lift_fence(EARLIER).await?;
        self.old.lift_fence(attempt.0).await
    }

    /// Completes or undoes all attempts whose fences are raised.
    pub async fn settle(&self) -> Result<()> {
        for id in self.old.fences().await? {
            let verdict = match self.verdict().await? {
                Some(verdict) => verdict,
                None if id == EARLIER => Verdict::Abandoned,
                None => self.end(Attempt(id), Verdict::Abandoned).await?,
            };
            if verdict == Verdict::Abandoned {
                tracing::warn!("an earlier switch was interrupted, lifting its fence on the old cluster");
                self.old.lift_fence(id).await?;
            }
        }
        Ok(())
    }

    /// After this, the old cluster is not needed to find the verdict.
    pub async fn write_receipt(&self, switched: Verdict) -> Result<()> {
        self.new.grant(self.receipt_id, switched.ttl_s()).await.map(drop)
    }

    /// Fences the old cluster again, in case somebody has disarmed it. Returns whether it has changed since the switch.
    pub async fn has_old_changed(&self, switched: Verdict) -> Result<bool> {
        self.old.fence(EARLIER).await?;
        Ok(Verdict::switched_at(self.old.revision().await?) != switched)
    }
}

#[cfg(test)]
#[path = "switch_tests.rs"]
mod tests;
