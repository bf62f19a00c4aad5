//! An etcd outside of Kubernetes. It only answers Status, so that any other request of the operator fails.

use std::collections::BTreeMap;

use taffrail_etcd_client::MemberFacts;

#[derive(Clone, Default)]
pub struct External {
    /// The cluster ID of each endpoint that answers.
    pub endpoints: BTreeMap<String, u64>,
    /// Client writes, which continue while any endpoint answers.
    pub log: Vec<u64>,
    /// The logs before each restore by hand.
    pub earlier_logs: Vec<Vec<u64>>,
}

impl External {
    pub fn facts(&self, url: &str) -> Option<MemberFacts> {
        Some(MemberFacts {
            cluster_id: *self.endpoints.get(url)?,
            member_id: 1,
            leader_id: 1,
            version: "3.5.21".into(),
            revision: self.log.len() as i64,
            db_size_bytes: self.log.len() as i64,
            ..MemberFacts::default()
        })
    }

    pub fn serves(&self, cluster_id: &str) -> bool {
        !self.endpoints.is_empty() && self.endpoints.values().all(|id| format!("{id:x}") == cluster_id)
    }

    pub fn restore_by_hand(&mut self) {
        self.earlier_logs.push(self.log.clone());
        self.log.truncate(self.log.len() / 2);
    }

    pub(crate) fn tick(&mut self, ticks: u64) {
        if !self.endpoints.is_empty() {
            self.log.push(u64::MAX - ticks);
        }
    }
}
