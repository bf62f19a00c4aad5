//! Identifies the caller of every request and the sender of every response.

use std::fmt;
use std::str::FromStr;

use tonic::metadata::{Ascii, MetadataMap, MetadataValue};
use tonic::{Code, Status};

const CALLER: &str = "taffrail-caller";
const ANSWERER: &str = "taffrail-answerer";
const REFUSAL: &str = "taffrail-refusal";

/// The target of a call that only asks whether the caller was removed. Such a call is always refused.
pub const ANY_MEMBER: u64 = 0;

/// The identity of this member towards the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PeerIdentity {
    pub cluster_id: u64,
    pub member_id: u64,
    /// Distinguishes a member that lost its data directory from the one that had it.
    pub incarnation: u64,
}

/// The calling member, and the member that the call is meant for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PeerCaller {
    pub who: PeerIdentity,
    pub to: u64,
}

/// Why a call is refused before its message is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Refusal {
    /// The caller belongs to another cluster.
    Cluster,
    /// The call is meant for another member.
    Target,
    /// The caller was removed from the cluster.
    Removed,
    /// The caller is not a member, as far as is known here.
    UnknownCaller,
    /// A member with this ID is known, but with other data.
    Incarnation,
}

impl PeerCaller {
    pub fn stamp(&self, metadata: &mut MetadataMap) {
        let PeerIdentity {
            cluster_id,
            member_id,
            incarnation,
        } = self.who;
        let text = format!("{cluster_id:x}.{member_id:x}.{incarnation:x}.{:x}", self.to);
        metadata.insert(CALLER, ascii(&text));
    }

    pub fn read(metadata: &MetadataMap) -> Option<PeerCaller> {
        let [cluster_id, member_id, incarnation, to] = hex(metadata, CALLER)?;
        let who = PeerIdentity {
            cluster_id,
            member_id,
            incarnation,
        };
        Some(PeerCaller { who, to })
    }
}

impl PeerIdentity {
    /// Adds this identity to a response.
    pub fn sign(&self, metadata: &mut MetadataMap) {
        let text = format!("{:x}.{:x}.{:x}", self.cluster_id, self.member_id, self.incarnation);
        metadata.insert(ANSWERER, ascii(&text));
    }

    pub fn signature(metadata: &MetadataMap) -> Option<PeerIdentity> {
        let [cluster_id, member_id, incarnation] = hex(metadata, ANSWERER)?;
        Some(PeerIdentity {
            cluster_id,
            member_id,
            incarnation,
        })
    }
}

impl Refusal {
    pub fn status(self) -> Status {
        let mut status = Status::new(Code::FailedPrecondition, self.to_string());
        status.metadata_mut().insert(REFUSAL, ascii(self.name()));
        status
    }

    pub fn read(status: &Status) -> Option<Refusal> {
        match status.metadata().get(REFUSAL)?.to_str().ok()? {
            "cluster" => Some(Refusal::Cluster),
            "target" => Some(Refusal::Target),
            "incarnation" => Some(Refusal::Incarnation),
            "removed" => Some(Refusal::Removed),
            "stranger" => Some(Refusal::UnknownCaller),
            _ => None,
        }
    }

    fn name(self) -> &'static str {
        match self {
            Refusal::Cluster => "cluster",
            Refusal::Target => "target",
            Refusal::Removed => "removed",
            Refusal::UnknownCaller => "stranger",
            Refusal::Incarnation => "incarnation",
        }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            Refusal::Cluster => "cluster ID mismatch",
            Refusal::Target => "meant for another member",
            Refusal::Removed => "the member has been permanently removed from the cluster",
            Refusal::UnknownCaller => "the caller is not a member of this cluster",
            Refusal::Incarnation => "the caller has lost the data with which it joined the cluster",
        })
    }
}

fn ascii(text: &str) -> MetadataValue<Ascii> {
    MetadataValue::from_str(text).unwrap_or_else(|_| MetadataValue::from_static(""))
}

fn hex<const COUNT: usize>(metadata: &MetadataMap, key: &str) -> Option<[u64; COUNT]> {
    let mut parts = metadata.get(key)?.to_str().ok()?.split('.');
    let mut numbers = [0; COUNT];
    for number in &mut numbers {
        *number = u64::from_str_radix(parts.next()?, 16).ok()?;
    }
    parts.next().is_none().then_some(numbers)
}

#[cfg(test)]
mod tests {
    use super::*;

    const WHO: PeerIdentity = PeerIdentity {
        cluster_id: 0xcdf8_1819_4e3a_8c32,
        member_id: 7,
        incarnation: u64::MAX,
    };

    #[test]
    fn a_caller_is_read_back() {
        let mut metadata = MetadataMap::new();
        let caller = PeerCaller { who: WHO, to: 9 };
        caller.stamp(&mut metadata);
        WHO.sign(&mut metadata);
        assert_eq!(PeerCaller::read(&metadata), Some(caller));
        assert_eq!(PeerIdentity::signature(&metadata), Some(WHO));
    }

    #[test]
    fn malformed_metadata_names_no_caller() {
        for text in ["", "1.2.3", "1.2.3.4.5", "1.2.x.4"] {
            let mut metadata = MetadataMap::new();
            metadata.insert(CALLER, ascii(text));
            assert_eq!(PeerCaller::read(&metadata), None, "{text}");
        }
    }

    #[test]
    fn refusals_are_read_back() {
        for refusal in [
            Refusal::Cluster,
            Refusal::Target,
            Refusal::Incarnation,
            Refusal::Removed,
            Refusal::UnknownCaller,
        ] {
            assert_eq!(Refusal::read(&refusal.status()), Some(refusal));
        }
        assert_eq!(Refusal::read(&Status::unavailable("gone")), None);
    }
}
