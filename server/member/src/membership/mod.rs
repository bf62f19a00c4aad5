//! The member list as this member knows it.

mod change;
mod rules;

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

pub use taffrail_proto::etcdserverpb::Member as MemberInfo;
use taffrail_proto::membershippb::{Attributes, ClusterMemberAttrSetRequest};

use crate::Member;

/// How often a learner checks whether it still is one, in addition to applied changes.
const REFRESH_INTERVAL: Duration = Duration::from_secs(1);

/// Keeps the cached learner status up to date for as long as the member runs.
pub(crate) fn follow(member: &Member) {
    let mut is_learner = member.refresh_is_learner();
    let member = member.clone();
    tokio::spawn(async move {
        let changes = &member.0.listener.membership;
        loop {
            if is_learner == Some(false) {
                changes.notified().await;
            } else {
                // A change that arrives with a snapshot may be signalled before the membership is known.
                let _ = tokio::time::timeout(REFRESH_INTERVAL, changes.notified()).await;
            }
            is_learner = member.refresh_is_learner();
        }
    });
}

impl Member {
    /// Returns whether this member is a learner. The value is cached, because every request needs it.
    pub fn is_learner(&self) -> bool {
        self.0.learner.load(Relaxed)
    }

    /// Returns how long each other member has been connected. Disconnected members are absent.
    pub fn active_peers(&self) -> BTreeMap<u64, Duration> {
        self.0.node.active_peers()
    }

    pub fn was_removed(&self, id: u64) -> bool {
        self.0.node.was_removed(id)
    }

    /// Returns None if the membership does not contain this member yet.
    fn refresh_is_learner(&self) -> Option<bool> {
        let is_learner = self.0.node.members().get(&self.id()).map(|peer| peer.learner);
        self.0.learner.store(is_learner.unwrap_or(false), Relaxed);
        is_learner
    }

    /// Returns all members by id. The voters come from the log's membership, the names from what each member has
    /// published.
    pub fn members(&self) -> Vec<MemberInfo> {
        let view = self.view();
        let peers = self.0.node.members();
        peers
            .into_iter()
            .map(|(id, peer)| {
                let attributes = view.member_attributes(id).unwrap_or_default();
                MemberInfo {
                    id,
                    name: attributes.name,
                    peer_ur_ls: peer.peer_urls,
                    client_ur_ls: attributes.client_urls,
                    is_learner: peer.learner,
                }
            })
            .collect()
    }
}

/// Pause between two attempts.
const RETRY: Duration = Duration::from_millis(10);

impl Member {
    /// Publishes name and client URLs through the log and waits without a timeout until the cluster version is decided.
    /// Clients must not be served earlier.
    pub async fn publish(&self) {
        while !self.publish_once().await {
            tokio::time::sleep(RETRY).await;
        }
        tracing::info!(
            name = self.config().name,
            "published local member to cluster through raft"
        );
    }

    fn own_attributes(&self) -> Attributes {
        Attributes {
            name: self.0.config.name.clone(),
            client_urls: self.0.config.client_urls.clone(),
            incarnation: self.0.identity.incarnation,
        }
    }

    /// Returns true if the attributes are published and the cluster version is known.
    async fn publish_once(&self) -> bool {
        if self.barrier().await.is_err() {
            return false;
        }
        let (view, own) = (self.view(), self.own_attributes());
        let member_id = self.id();
        if view.member_attributes(member_id).as_ref() != Some(&own) {
            let set = ClusterMemberAttrSetRequest {
                member_id,
                member_attributes: Some(own),
            };
            if self.propose(&self.internal_caller(), set).await.is_err() {
                return false;
            }
        }
        // The leader sets the cluster version soon after its election. Until then etcd does not answer clients either.
        self.view().cluster_version().is_some()
    }
}
