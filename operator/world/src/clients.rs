//! What the clients of a cluster see through its Service.

use super::kubelet::has_labels;
use super::{Key, State, World, etcd};

impl State {
    /// Returns the indexes of the etcd clusters that accept writes through the client Service of an EtcdCluster. More
    /// than one is a split brain.
    pub fn serving(&self, cluster: &str) -> Vec<usize> {
        let selector = serde_json::json!({taffrail_crds::CLUSTER: cluster, taffrail_crds::ROLE: "voter"});
        let is_selected = |pod: &Key| self.api.get(pod).is_ok_and(|pod| has_labels(pod, &selector));
        let has_endpoint = |history: usize| {
            let mut processes = self.processes.iter();
            processes.any(|(uid, process)| {
                process.history == history && is_selected(&process.pod) && etcd::is_ready(self, uid)
            })
        };
        (0..self.histories.len())
            .filter(|history| has_endpoint(*history) && etcd::has_quorum(self, *history))
            .collect()
    }
}

impl World {
    /// Returns the IDs of the acknowledged writes that clients can read now, for [`Self::lost_writes`].
    pub fn acknowledged_writes(&self, cluster: &str) -> Vec<u64> {
        let state = self.state();
        let serving = state.serving(cluster).into_iter();
        serving
            .flat_map(|history| state.histories[history].log.clone())
            .collect()
    }

    /// Counts the writes that some client cannot read now. While the cluster does not serve, that is all of them.
    pub fn lost_writes(&self, cluster: &str, writes: &[u64]) -> usize {
        let state = self.state();
        let missing_in = |history: usize| {
            let log = &state.histories[history].log;
            writes.iter().filter(|write| !log.contains(write)).count()
        };
        let missing = state.serving(cluster).into_iter().map(missing_in);
        missing.max().unwrap_or(writes.len())
    }
}
