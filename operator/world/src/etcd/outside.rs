//! Members that run outside of this simulation. Its kubelets decide which ones run, and the test reports how they are, so
//! that the rules for starting members and the invariants apply to them as well.

use taffrail_etcd_client::{ListedMember, MemberList};

use super::super::State;
use super::Member;

impl State {
    /// Stores the member list of the latest etcd cluster.
    pub fn report_members(&mut self, list: &MemberList) {
        let Some(history) = self.histories.last_mut() else {
            return;
        };
        let member = |listed: &ListedMember| {
            let member = Member {
                name: listed.name.clone(),
                peer_urls: listed.peer_urls.clone(),
                client_urls: listed.client_urls.clone(),
                is_learner: listed.is_learner,
                ..Member::default()
            };
            (listed.id, member)
        };
        history.cluster_id = list.cluster_id;
        history.members = list.members.iter().map(member).collect();
        for process in self.processes.values_mut() {
            let url = process.flags.get("initial-advertise-peer-urls").unwrap_or_default();
            let Some(listed) = list.find(url) else { continue };
            process.member_id = listed.id;
            if let Some(data) = self.disks.get_mut(&process.disk).and_then(|disk| disk.data.as_mut()) {
                data.member_id = listed.id;
            }
        }
    }
}
