//! Known bugs that a simulation plants into the running code, to show that its checks notice them.
//!
//! Only builds with the feature `planted-bugs` contain them. In all others [`planted`] is always false, and the
//! compiler removes the code that depends on it.

macro_rules! bugs {
    ($($(#[doc = $description:literal])+ $name:ident,)+) => {
        /// A mistake in the code, most of them known from real databases or from earlier versions of this one.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Bug {
            $($(#[doc = $description])+ $name,)+
        }

        impl Bug {
            pub const ALL: &[Bug] = &[$(Bug::$name,)+];

            pub fn description(self) -> &'static str {
                match self {
                    $(Bug::$name => concat!($($description),+).trim_ascii(),)+
                }
            }
        }
    };
}

bugs! {
    /// An fsync of the raft log is skipped
    AcknowledgedBeforeFsync,
    /// The applied position is committed before the data that belongs to it
    PositionAheadOfData,
    /// The applied position is committed one batch too late, so entries are applied twice
    PositionBehindData,
    /// The order of deleted keys depends on a random hash seed
    NondeterministicApply,
    /// After a crash, a partly received snapshot is used as the state
    IncompleteSnapshotUsed,
    /// A read in a transaction depends on which entries share its batch
    TransactionReadsOldBatch,
    /// HashKV includes tombstones below the compaction revision
    HashIncludesCompacted,
    /// One of the sorted runs of a backup or hash is left out
    SortedRunLeftOut,
    /// Compaction drops the change at the compaction revision, too
    CompactionDropsDelete,
    /// A restore ignores the requested increase of the revision
    RestoreRewindsRevision,
    /// A commit index is saved for entries that are not on disk yet
    CommitIndexBeyondLog,
    /// A log segment without any complete write is kept, and with it the vote can vanish
    VoteVanishes,
    /// The log is purged while a follower receives a snapshot
    LogPurgedDuringSnapshot,
    /// A follower whose disk hangs keeps the leader from purging its log
    HungFollowerKeepsLog,
    /// An old answer of a follower counts as a newer sign of life
    OldAnswerConfirmsLeader,
    /// An answered message keeps its share of the bytes in flight
    StreamRunsOutOfRoom,
    /// Linearizable reads trust the leader without asking a quorum
    ReadWithoutQuorum,
    /// A forwarded write of unknown outcome is proposed again
    WriteRepeated,
    /// A removed member is not told so and stays connected
    RemovedMemberStays,
    /// A leader whose disk hangs keeps its leadership
    StalledLeaderStays,
    /// A leader revokes expired leases without confirming that it still leads
    DeposedLeaderRevokesLeases,
    /// A leader renews leases without confirming that it still leads
    DeposedLeaderRenewsLeases,
    /// A new leader continues from a remaining TTL that a renewal has made invalid
    RenewalLostWithLeader,
    /// A new leader does not expire the leases that were granted before
    LeasesForgottenByLeader,
    /// Progress is reported to watchers that have not received all events
    ProgressAheadOfEvents,
    /// Watchers miss the revisions that a snapshot has skipped
    SnapshotSkipsEvents,
    /// Events are dropped if the queue of a watch stream is full
    FullQueueDropsEvents,
    /// A watcher that catches up receives events below its position again
    EventsRepeated,
    /// A watch from a future revision starts at once
    FutureWatchStartsEarly,
    /// A learner is promoted before it has caught up
    LearnerPromotedEarly,
    /// The NOSPACE alarm stays active after space was freed
    SpaceAlarmStays,
    /// Permissions are not checked again when an entry is applied
    RevokedPermissionWorks,
    /// Permissions are not checked in nested transactions
    NestedTransactionUnchecked,
    /// Permissions are not checked for previous values
    PreviousValueUnchecked,
    /// Permissions are not checked for the keys of a lease
    LeaseKeysUnchecked,
    /// Permissions are not checked for watches
    WatchUnchecked,
    /// A lock is granted to a waiter whose lease has ended
    LockAfterLeaseEnded,
}

#[cfg(not(feature = "planted-bugs"))]
mod chosen {
    use super::Bug;

    /// Returns false, because this build contains no bugs to plant.
    pub fn plant(_: Bug) -> bool {
        false
    }

    #[inline(always)]
    pub const fn planted(_: Bug) -> bool {
        false
    }
}

#[cfg(feature = "planted-bugs")]
mod chosen {
    use std::sync::OnceLock;

    use super::Bug;

    static CHOSEN: OnceLock<Bug> = OnceLock::new();

    /// Plants a bug for as long as the process runs. Returns false if there is another one already.
    pub fn plant(bug: Bug) -> bool {
        CHOSEN.set(bug).is_ok()
    }

    pub fn planted(bug: Bug) -> bool {
        CHOSEN.get() == Some(&bug)
    }
}

pub use chosen::{plant, planted};
