//! Writes a backup that etcd's tools and etcd itself accept: a bbolt file with etcd's ten buckets.

use std::collections::BTreeMap;
use std::io::{self, Write};

use prost::Message;

use super::bolt::{BoltWriteError, BoltWriter, FileLayout};
use super::checksum::{BackupChunk, Chunker};
use super::layout::{self, LeaseRecord};
use super::source::{BackupFacts, BackupSource, BackupSummary};
use crate::{Lease, RangeError, Revision, StoreFailure, View};
use taffrail_proto::etcdserverpb::Member;

/// etcd counts the first revision of an empty store as 1.
const FIRST_REVISION: i64 = 1;

/// Why a backup could not be made.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    #[error(transparent)]
    Store(#[from] StoreFailure),
    #[error(transparent)]
    Range(#[from] RangeError),
    #[error(transparent)]
    Write(#[from] BoltWriteError),
    /// The records end too early. A member restored from them would lose revisions.
    #[error("the records reach revision {reached}, but the store is at {expected}")]
    Incomplete { reached: i64, expected: i64 },
    #[error("nobody waits for the backup any more")]
    Unwanted,
}

/// A small bucket. Sorted, because bbolt requires its keys in order.
type SmallBucket = BTreeMap<Vec<u8>, Vec<u8>>;

/// A backup whose page layout is known, so that it can be sent from its first byte to its last.
/// The source, which must not change, is read twice: once for the layout and once to send it.
pub struct BackupStream<S = View> {
    source: S,
    facts: BackupFacts,
    layout: FileLayout,
    records: u64,
}

impl<S: BackupSource> BackupStream<S> {
    /// Computes the layout. Blocks until the whole source is read.
    pub fn new(source: S, facts: BackupFacts) -> Result<Self, BackupError> {
        Self::new_while(|| true, source, facts)
    }

    /// Like [`Self::new`], but ends soon after `is_wanted` returns false. With very many keys, the layout takes minutes.
    pub fn new_while(is_wanted: impl Fn() -> bool, source: S, facts: BackupFacts) -> Result<Self, BackupError> {
        let lay_out = |file: &mut _, source: &_| lay_out_records(file, source, is_wanted);
        let (layout, records) = write_buckets(BoltWriter::lay_out(), &source, &facts, lay_out)?;
        Ok(Self {
            source,
            facts,
            layout,
            records,
        })
    }

    pub fn summary(&self) -> BackupSummary {
        BackupSummary {
            revision: self.source.revision(),
            records: self.records,
            bytes: self.layout.file_bytes(),
        }
    }

    /// Sends the file in order, then its checksum. Stops at the first error of `send`. Blocks like [`Self::new`].
    pub fn send(&self, send: impl FnMut(BackupChunk) -> io::Result<()>) -> Result<(), BackupError> {
        self.send_while(|| true, send)
    }

    /// Like [`Self::send`], but also ends while it sorts if `is_wanted` returns false.
    pub fn send_while(
        &self,
        is_wanted: impl Fn() -> bool,
        send: impl FnMut(BackupChunk) -> io::Result<()>,
    ) -> Result<(), BackupError> {
        let mut out = Chunker::new(self.layout.file_bytes(), send);
        write_buckets(
            BoltWriter::new(&mut out, self.layout)?,
            &self.source,
            &self.facts,
            |file, source| write_records(file, source, is_wanted),
        )?;
        Ok(out.finish().map_err(BoltWriteError::from)?)
    }
}

/// `records` fills the bucket of keys, which takes nearly all of the space.
fn write_buckets<W: Write, S: BackupSource, T>(
    mut file: BoltWriter<W>,
    source: &S,
    facts: &BackupFacts,
    records: impl FnOnce(&mut BoltWriter<W>, &S) -> Result<T, BackupError>,
) -> Result<(FileLayout, T), BackupError> {
    write_small(
        &mut file,
        layout::ALARM,
        source
            .alarms()
            .iter()
            .map(|alarm| (alarm.encode_to_vec(), vec![]))
            .collect(),
    )?;
    write_auth(&mut file, source)?;
    write_small(&mut file, layout::CLUSTER, cluster(facts))?;
    let records = records(&mut file, source)?;
    write_small(&mut file, layout::LEASE, source.leases()?.iter().map(lease).collect())?;
    write_small(&mut file, layout::MEMBERS, facts.members.iter().map(member).collect())?;
    write_small(
        &mut file,
        layout::MEMBERS_REMOVED,
        facts.removed_members.iter().map(removed).collect(),
    )?;
    write_small(&mut file, layout::META, meta(source.compacted(), facts))?;
    Ok((file.finish()?, records))
}

fn write_small<W: Write>(file: &mut BoltWriter<W>, name: &[u8], entries: SmallBucket) -> Result<(), BoltWriteError> {
    let mut bucket = file.bucket(name)?;
    for (key, value) in &entries {
        bucket.put(key, value)?;
    }
    bucket.finish()
}

/// Returns the number of records.
fn lay_out_records<W: Write>(
    file: &mut BoltWriter<W>,
    source: &impl BackupSource,
    is_wanted: impl Fn() -> bool,
) -> Result<u64, BackupError> {
    let mut bucket = file.bucket(layout::KEY)?;
    let (mut count, mut reached, mut value) = (0, source.compacted().max(FIRST_REVISION), Vec::new());
    for extent in source.extents(&is_wanted)? {
        if !is_wanted() {
            return Err(BackupError::Unwanted);
        }
        let extent = extent?;
        value.resize(value.len().max(extent.kv_bytes), 0);
        let key = layout::revision_key(extent.revision, extent.tombstone);
        bucket.put(&key, &value[..extent.kv_bytes])?;
        reached = reached.max(extent.revision.main);
        count += 1;
    }
    bucket.finish()?;
    if reached == source.revision() {
        Ok(count)
    } else {
        Err(BackupError::Incomplete {
            reached,
            expected: source.revision(),
        })
    }
}

fn write_records<W: Write>(
    file: &mut BoltWriter<W>,
    source: &impl BackupSource,
    is_wanted: impl Fn() -> bool,
) -> Result<(), BackupError> {
    let mut bucket = file.bucket(layout::KEY)?;
    let mut value = Vec::new();
    for record in source.records(&is_wanted)? {
        let record = record?;
        value.clear();
        record.kv.encode_raw(&mut value);
        bucket.put(&layout::revision_key(record.revision, record.tombstone), &value)?;
    }
    Ok(bucket.finish()?)
}

fn write_auth<W: Write>(file: &mut BoltWriter<W>, source: &impl BackupSource) -> Result<(), BackupError> {
    let auth = source.auth();
    let state = [
        (layout::AUTH_ENABLED.to_vec(), vec![u8::from(auth.enabled)]),
        (
            layout::AUTH_REVISION.to_vec(),
            auth.revision.max(1).to_be_bytes().to_vec(),
        ),
    ];
    write_small(file, layout::AUTH, state.into())?;
    let roles = auth.roles.iter().map(|role| (role.name.to_vec(), role.encode_to_vec()));
    write_small(file, layout::AUTH_ROLES, roles.collect())?;
    let users = auth.users.iter().map(|user| (user.name.to_vec(), user.encode_to_vec()));
    write_small(file, layout::AUTH_USERS, users.collect())?;
    Ok(())
}

fn cluster(facts: &BackupFacts) -> SmallBucket {
    let no_downgrade = br#"{"target-version":"","enabled":false}"#.to_vec();
    let version = facts
        .cluster_version
        .iter()
        .map(|version| (layout::CLUSTER_VERSION.to_vec(), version.clone().into()));
    version.chain([(layout::DOWNGRADE.to_vec(), no_downgrade)]).collect()
}

fn lease(lease: &Lease) -> (Vec<u8>, Vec<u8>) {
    let Lease {
        id,
        ttl_s,
        remaining_ttl_s,
    } = *lease;
    (
        id.to_be_bytes().to_vec(),
        LeaseRecord {
            id,
            ttl_s,
            remaining_ttl_s,
        }
        .encode_to_vec(),
    )
}

fn member(member: &Member) -> (Vec<u8>, Vec<u8>) {
    let Member {
        id,
        name,
        peer_ur_ls: peer_urls,
        client_ur_ls: client_urls,
        is_learner,
    } = member;
    let list = |urls: &[String]| {
        urls.iter()
            .map(|url| layout::json_string(url))
            .collect::<Vec<_>>()
            .join(",")
    };
    let mut json = format!(r#"{{"id":{id},"peerURLs":[{}]"#, list(peer_urls));
    if *is_learner {
        json += r#","isLearner":true"#;
    }
    if !name.is_empty() {
        json += &format!(r#","name":{}"#, layout::json_string(name));
    }
    if !client_urls.is_empty() {
        json += &format!(r#","clientURLs":[{}]"#, list(client_urls));
    }
    json.push('}');
    (layout::member_key(*id), json.into_bytes())
}

fn removed(id: &u64) -> (Vec<u8>, Vec<u8>) {
    (layout::member_key(*id), b"removed".to_vec())
}

fn meta(compacted: i64, facts: &BackupFacts) -> SmallBucket {
    let mut meta = SmallBucket::from([
        (layout::CONF_STATE.to_vec(), conf_state(&facts.members).into_bytes()),
        (layout::CONSISTENT_INDEX.to_vec(), facts.index.to_be_bytes().to_vec()),
        (
            layout::STORAGE_VERSION.to_vec(),
            facts.storage_version.clone().into_bytes(),
        ),
        (layout::TERM.to_vec(), facts.term.to_be_bytes().to_vec()),
    ]);
    if compacted >= 0 {
        let floor = layout::revision_key(
            Revision {
                main: compacted,
                sub: 0,
            },
            false,
        );
        meta.insert(layout::SCHEDULED_COMPACTION.to_vec(), floor.clone());
        meta.insert(layout::FINISHED_COMPACTION.to_vec(), floor);
    }
    meta
}

fn conf_state(members: &[Member]) -> String {
    let ids = |learners: bool| {
        let ids = members
            .iter()
            .filter(|member| member.is_learner == learners)
            .map(|member| member.id.to_string());
        ids.collect::<Vec<_>>().join(",")
    };
    let learners = Some(ids(true)).filter(|ids| !ids.is_empty());
    let learners = learners.map_or(String::new(), |ids| format!(r#""learners":[{ids}],"#));
    format!(r#"{{"voters":[{}],{learners}"auto_leave":false}}"#, ids(false))
}
