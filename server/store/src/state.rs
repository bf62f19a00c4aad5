//! The part of the state that is small enough to be kept in memory and copied into every view.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use fjall::Keyspace;
use taffrail_proto::etcdserverpb::{AlarmMember, AlarmType};
use taffrail_proto::membershippb::{Attributes, DowngradeInfoSetRequest};

use crate::auth::Auth;
use crate::engine::{Engine, Snapshot};
use crate::mvcc::KeyCounts;
use crate::schema::state::{self, StateRow};
use crate::schema::{alarm, attributes, auth, chunk, damaged, installed, membership};
use crate::{Position, StoreFailure};

/// As in etcd, an empty store has revision 1, and the first change creates revision 2.
const FIRST_REVISION: i64 = 1;
const NEVER_COMPACTED: i64 = -1;

#[derive(Debug, Clone)]
pub(crate) struct State {
    pub(crate) row: StateRow,
    pub(crate) counts: KeyCounts,
    pub(crate) facts: Arc<ClusterFacts>,
}

/// Values that rarely change.
#[derive(Debug, Clone, Default)]
pub(crate) struct ClusterFacts {
    /// Member ID and alarm type, in the order in which they are reported.
    pub(crate) alarms: BTreeSet<(u64, i32)>,
    pub(crate) attributes: BTreeMap<u64, Attributes>,
    pub(crate) cluster_version: Option<String>,
    pub(crate) downgrade: Option<DowngradeInfoSetRequest>,
    pub(crate) membership: Option<(Position, Bytes)>,
    pub(crate) auth: Arc<Auth>,
    /// Not replicated: concerns only this member.
    pub(crate) installed: Option<Position>,
}

impl State {
    pub(crate) fn fresh() -> Self {
        Self {
            row: StateRow {
                revision: FIRST_REVISION,
                floor: NEVER_COMPACTED,
                ..StateRow::default()
            },
            counts: KeyCounts::new(),
            facts: Arc::default(),
        }
    }

    /// Returns None if nothing was ever applied.
    pub(crate) fn read(engine: &Engine, snapshot: &Snapshot) -> Result<Option<Self>, StoreFailure> {
        let Some(row) = snapshot.get(&engine.system, state::KEY)? else {
            return Ok(None);
        };
        Ok(Some(Self {
            row: StateRow::parse(&row)?,
            counts: read_counts(engine, snapshot)?,
            facts: Arc::new(ClusterFacts::read(engine, snapshot)?),
        }))
    }

    pub(crate) fn in_use_bytes(&self) -> u64 {
        self.row.current_bytes + self.row.log_bytes - self.row.floor_bytes
    }
}

impl ClusterFacts {
    fn read(engine: &Engine, snapshot: &Snapshot) -> Result<Self, StoreFailure> {
        let system = &engine.system;
        let mut facts = Self::default();
        for (key, _) in rows(snapshot, system, &alarm::PREFIX)? {
            let AlarmMember { member_id, alarm } = alarm::parse_key(&key)?;
            facts.alarms.insert((member_id, alarm));
        }
        for (key, value) in rows(snapshot, system, &attributes::PREFIX)? {
            let (member, attributes) = attributes::parse(&key, value)?;
            facts.attributes.insert(member, attributes);
        }
        let one = |key: [u8; 1]| snapshot.get(system, key);
        facts.cluster_version = one(attributes::VERSION_KEY)?
            .map(attributes::parse_version)
            .transpose()?;
        facts.downgrade = one(attributes::DOWNGRADE_KEY)?
            .map(attributes::parse_downgrade)
            .transpose()?;
        facts.membership = one(membership::KEY)?.map(|blob| membership::parse(&blob)).transpose()?;
        facts.installed = one(installed::KEY)?.map(|value| installed::parse(&value)).transpose()?;
        facts.auth = Arc::new(read_auth(snapshot, system)?);
        Ok(facts)
    }

    pub(crate) fn alarm_is_on(&self, alarm: AlarmType) -> bool {
        self.alarms.iter().any(|(_, on)| *on == alarm as i32)
    }
}

/// Without this row, no user was ever added.
fn read_auth(snapshot: &Snapshot, system: &Keyspace) -> Result<Auth, StoreFailure> {
    let Some(state) = snapshot.get(system, auth::STATE_KEY)? else {
        return Ok(Auth::default());
    };
    let (enabled, revision) = auth::parse_state(&state)?;
    let users = rows(snapshot, system, &auth::USERS)?.into_iter();
    let roles = rows(snapshot, system, &auth::ROLES)?.into_iter();
    Ok(Auth::new(
        enabled,
        revision,
        users
            .map(|(key, value)| auth::parse_user(&key, value))
            .collect::<Result<_, _>>()?,
        roles
            .map(|(key, value)| auth::parse_role(&key, value))
            .collect::<Result<_, _>>()?,
    ))
}

/// Returns every row whose key starts with `prefix`. Only for kinds with few rows.
fn rows(snapshot: &Snapshot, keyspace: &Keyspace, prefix: &[u8]) -> Result<Vec<(Bytes, Bytes)>, StoreFailure> {
    snapshot.prefix(keyspace, prefix).collect()
}

fn read_counts(engine: &Engine, snapshot: &Snapshot) -> Result<KeyCounts, StoreFailure> {
    let chunks = rows(snapshot, &engine.system, &chunk::PREFIX)?
        .into_iter()
        .map(|(key, value)| {
            Ok((
                Bytes::copy_from_slice(chunk::parse_key(&key)?),
                chunk::parse_value(&value)?,
            ))
        })
        .collect::<Result<Vec<_>, StoreFailure>>()?;
    KeyCounts::from_rows(chunks).ok_or_else(|| damaged("chunks", "the first one is missing"))
}
