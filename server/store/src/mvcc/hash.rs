//! Hashes of the logical content. They are the same on every member, whatever cleaning and merging have done so far.

use bytes::{Buf, BufMut, Bytes};
use prost::Message;

use super::by_revision::{ByRevision, Note};
use super::kept::{Found, KeptVersions};
use super::past_state::PastState;
use super::{KeyRange, Revision};
use crate::backup::revision_key;
use crate::pinned::Pinned;
use crate::schema::lease;
use crate::state::State;
use crate::{Lease, StoreFailure};

/// A hash of versions up to a revision. Two hashes are comparable if both of their revisions are equal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HashKv {
    pub hash: u32,
    pub compact_revision: i64,
    pub hash_revision: i64,
}

/// The name of etcd's bucket of revisions, with which its hash begins.
const BUCKET: &[u8] = b"key";

/// Computes the same hash as etcd 3.6: CRC-32C over bucket name, revision keys and encoded `KeyValue`s. Versions at the
/// floor count only if they are current at `revision`, unless no key exists there. A tombstone at the floor never
/// counts, because older releases dropped it.
pub(crate) fn hash_kv(pinned: &Pinned, revision: i64) -> Result<u32, StoreFailure> {
    let floor = pinned.state.row.floor;
    let only_current_of_floor = keys_at(pinned, revision)? > 0;
    let kept = KeptVersions {
        floor,
        up_to: revision,
        only_current_of_floor,
    };
    let mut hash = crc32c::crc32c(BUCKET);
    let mut zeros = Vec::new();
    for part in ByRevision::<HashPart>::new(pinned, kept, &|| true) {
        let part = part?;
        if !(part.tombstone && part.revision.main == floor) {
            zeros.resize(zeros.len().max(part.bytes), 0);
            hash = crc32c::crc32c_append(hash, &zeros[..part.bytes]) ^ part.remainder;
        }
    }
    Ok(hash)
}

/// What a version adds to the hash. A CRC is linear: appending bytes is the same as appending as many zeros, and adding
/// the remainder that these bytes leave in a register of zeros. So only remainders are sorted, not the versions.
struct HashPart {
    revision: Revision,
    tombstone: bool,
    bytes: usize,
    remainder: u32,
}

impl Note for HashPart {
    fn write(Found { stored, .. }: &Found, _: usize, note: &mut Vec<u8>) {
        let start = note.len();
        note.put_slice(&revision_key(stored.revision, stored.tombstone));
        stored.kv.encode_raw(note);
        // The library inverts the register before and after.
        let (bytes, remainder) = (note.len() - start, !crc32c::crc32c_append(!0, &note[start..]));
        note.truncate(start);
        note.put_u8(stored.tombstone.into());
        note.put_u32(bytes as u32);
        note.put_u32(remainder);
    }

    fn read(_: &Pinned, revision: Revision, mut note: Bytes) -> Result<Self, StoreFailure> {
        Ok(Self {
            revision,
            tombstone: note.get_u8() != 0,
            bytes: note.get_u32() as usize,
            remainder: note.get_u32(),
        })
    }
}

fn keys_at(pinned: &Pinned, revision: i64) -> Result<u64, StoreFailure> {
    let newest = pinned.state.counts.total();
    if revision >= pinned.state.row.revision {
        return Ok(newest);
    }
    let current = pinned.current();
    PastState { current, revision }.count(&KeyRange::all(), newest)
}

/// Hashes everything that is replicated: versions, leases, alarms, attributes, users and roles, revision and floor.
pub(crate) fn hash_all(hash_kv: u32, state: &State, leases: &[Lease]) -> u32 {
    let mut bytes = Vec::new();
    bytes.extend_from_slice(&hash_kv.to_be_bytes());
    bytes.extend_from_slice(&state.row.revision.to_be_bytes());
    bytes.extend_from_slice(&state.row.floor.to_be_bytes());
    for lease in leases {
        bytes.extend_from_slice(&lease::key(lease.id));
        bytes.extend_from_slice(&lease::value(lease));
    }
    for (member, alarm) in &state.facts.alarms {
        bytes.extend_from_slice(&member.to_be_bytes());
        bytes.extend_from_slice(&alarm.to_be_bytes());
    }
    for (member, attributes) in &state.facts.attributes {
        bytes.extend_from_slice(&member.to_be_bytes());
        bytes.extend_from_slice(&attributes.encode_length_delimited_to_vec());
    }
    bytes.extend_from_slice(state.facts.cluster_version.as_deref().unwrap_or_default().as_bytes());
    if let Some(downgrade) = &state.facts.downgrade {
        bytes.extend_from_slice(&downgrade.encode_length_delimited_to_vec());
    }
    // If no user was ever added, the hash stays the same as in versions without users and roles.
    if !state.facts.auth.is_untouched() {
        for (key, value) in state.facts.auth.as_change().rows() {
            bytes.extend_from_slice(&key);
            bytes.extend_from_slice(&value.unwrap_or_default());
        }
    }
    crc32c::crc32c(&bytes)
}
