//! What Taffrail's programs must agree on, beyond etcd's API. Programs of different versions meet, so nothing here may
//! change.

/// An error in the Status of a member: a full disk has caused the alarm NOSPACE, not the quota. A stock etcd never
/// reports it.
pub const DISK_IS_FULL: &str = "the disk is nearly full";

/// The IDs of the leases of `taffrail adopt`, and of its fences: corruption alarms that make the old cluster refuse
/// writes. They begin with "taffr" in ASCII.
pub const ADOPTION_IDS: std::ops::RangeInclusive<u64> =
    u64::from_be_bytes(*b"taffr\0\0\0")..=u64::from_be_bytes(*b"taffr\xff\xff\xff");
/// The only fence of the first version of `taffrail adopt`, and the only one that the operator of that version knows.
pub const FIRST_FENCE: u64 = u64::from_be_bytes(*b"taffrail");
