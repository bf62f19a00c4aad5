//! The state of a stopped member as it would be after a start, with the missing entries of the log applied.

use anyhow::{Context, Result, anyhow};
use taffrail_consensus::StoredMembers;
use taffrail_consensus::log::StoppedLog;
use taffrail_proto::etcdserverpb::Member;
use taffrail_store::backup::BackupFacts;
use taffrail_store::{StoppedStore, View};

use super::StoppedMember;

/// Size of the entries read from the log at once.
const BATCH_BYTES_MAX: usize = 4 << 20;

/// A state with all committed entries.
pub struct ReplayedState {
    pub state: StoppedStore,
    /// Entries at the end of the log that may not be committed.
    pub skipped_entries: u64,
}

impl ReplayedState {
    /// Changes nothing in the directory. Fails if a member could not start on it.
    pub fn open(dir: &StoppedMember) -> Result<Self> {
        let log = StoppedLog::open(&dir.wal)?;
        let mut state = StoppedStore::open(&dir.store()).context("cannot open the store")?;
        let view = state.store().view();
        log.fits(view.position(), view.installed())
            .map_err(|why| anyhow!(why))?;
        let last = last_index(&log, &view)?;
        let mut next = view.position().index + 1;
        while next <= last {
            let entries = log.read(next..last + 1, BATCH_BYTES_MAX)?;
            let newest = entries.last().context("entries are missing in the log")?;
            next = newest.position.index + 1;
            state.apply(&entries)?;
        }
        let skipped_entries = log.summary().last.index.saturating_sub(last);
        Ok(Self { state, skipped_entries })
    }

    pub fn view(&self) -> View {
        self.state.store().view()
    }

    /// Returns the cluster data for a snapshot file. Fails if the stored membership cannot be read.
    pub fn backup_facts(&self, storage_version: String) -> Result<BackupFacts> {
        let view = self.view();
        let position = view.position();
        let members = members(&view)?;
        let peers = members.iter().flat_map(|members| members.peers.iter());
        let member = |(id, peer): (&u64, &taffrail_consensus::Peer)| {
            let attributes = view.member_attributes(*id).unwrap_or_default();
            Member {
                id: *id,
                name: attributes.name,
                peer_ur_ls: peer.peer_urls.clone(),
                client_ur_ls: attributes.client_urls,
                is_learner: peer.learner,
            }
        };
        Ok(BackupFacts {
            term: position.term,
            index: position.index,
            cluster_version: view.cluster_version(),
            storage_version,
            members: peers.map(member).collect(),
            removed_members: Vec::new(),
        })
    }
}

/// A single member has committed everything in its log. With several members, only what the log marks as committed
/// counts.
fn last_index(log: &StoppedLog, view: &View) -> Result<u64> {
    let summary = log.summary();
    Ok(if is_alone(view)? {
        summary.last.index
    } else {
        summary.committed.index
    })
}

pub(super) fn is_alone(view: &View) -> Result<bool> {
    Ok(members(view)?.is_none_or(|members| members.peers.len() <= 1))
}

fn members(view: &View) -> Result<Option<StoredMembers>> {
    let stored = view.consensus_membership();
    let parsed = stored.map(|(_, bytes)| StoredMembers::parse(&bytes)).transpose();
    parsed.map_err(|why| anyhow!(why))
}
