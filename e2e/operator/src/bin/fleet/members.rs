//! State of fake members without data: which cluster each belongs to, and which one is the leader.

use std::collections::{BTreeMap, HashMap};
use std::net::Ipv4Addr;
use std::sync::{Mutex, MutexGuard, PoisonError};

use taffrail_proto::etcdserverpb::Member;

/// Namespace and name of an EtcdCluster.
pub type Key = (String, String);

#[derive(Default)]
pub struct FakeMembers(Mutex<State>);

#[derive(Default)]
struct State {
    clusters: BTreeMap<Key, Vec<ListEntry>>,
    identities: HashMap<Ipv4Addr, MemberIdentity>,
    last_address: u32,
}

/// The member behind an address.
#[derive(Clone)]
pub struct MemberIdentity {
    pub cluster: Key,
    pub peer_url: String,
}

/// An entry of a cluster's member list.
#[derive(Clone)]
struct ListEntry {
    member: Member,
    is_hanging: bool,
}

/// What a member reports about itself and its cluster.
pub struct View {
    pub cluster_id: u64,
    pub own: Member,
    pub leader_id: u64,
    pub members: Vec<Member>,
}

impl FakeMembers {
    /// Starts a member and returns its address. The first member bootstraps its cluster; others were added to the
    /// member list before.
    pub fn start(&self, cluster: Key, name: &str, peer_url: &str) -> Ipv4Addr {
        let mut state = self.state();
        let members = state.clusters.entry(cluster.clone()).or_default();
        if members.is_empty() {
            members.push(list_entry(peer_url, false));
        }
        let own = members.iter_mut().find(|one| one.member.peer_ur_ls[0] == peer_url);
        if let Some(own) = own {
            own.member.name = name.to_owned();
        }
        state.last_address += 1;
        // Addresses begin at 127.1.0.1, so that 127.0.0.1 stays the machine's own.
        let address = Ipv4Addr::from_bits(Ipv4Addr::new(127, 1, 0, 0).to_bits() + state.last_address);
        let peer_url = peer_url.to_owned();
        state.identities.insert(address, MemberIdentity { cluster, peer_url });
        address
    }

    pub fn stop(&self, address: Ipv4Addr) {
        self.state().identities.remove(&address);
    }

    pub fn identity(&self, address: Ipv4Addr) -> Option<MemberIdentity> {
        self.state().identities.get(&address).cloned()
    }

    /// Returns None for a member that hangs.
    pub fn view(&self, address: Ipv4Addr) -> Option<View> {
        let state = self.state();
        let identity = state.identities.get(&address)?;
        let members = state.clusters.get(&identity.cluster)?;
        let own = members
            .iter()
            .find(|one| one.member.peer_ur_ls[0] == identity.peer_url)?;
        let leader = members.iter().find(|one| !one.is_hanging && !one.member.is_learner)?;
        (!own.is_hanging).then(|| View {
            cluster_id: id_of(&identity.cluster.1),
            own: own.member.clone(),
            leader_id: leader.member.id,
            members: members.iter().map(|one| one.member.clone()).collect(),
        })
    }

    /// Makes the last member of a cluster hang, or answer again. Returns its name.
    pub fn set_hanging(&self, cluster: &Key, is_hanging: bool) -> Option<String> {
        let mut state = self.state();
        let last = state.clusters.get_mut(cluster)?.last_mut()?;
        last.is_hanging = is_hanging;
        Some(last.member.name.clone())
    }

    pub fn add(&self, address: Ipv4Addr, peer_url: &str) -> Option<Member> {
        self.change(address, |members| {
            members.push(list_entry(peer_url, true));
            members.last().map(|one| one.member.clone())
        })
    }

    pub fn promote(&self, address: Ipv4Addr, id: u64) {
        self.change(address, |members| {
            let promoted = members.iter_mut().filter(|one| one.member.id == id);
            promoted.for_each(|one| one.member.is_learner = false);
        });
    }

    pub fn remove(&self, address: Ipv4Addr, id: u64) {
        self.change(address, |members| members.retain(|one| one.member.id != id));
    }

    fn change<T: Default>(&self, address: Ipv4Addr, act: impl FnOnce(&mut Vec<ListEntry>) -> T) -> T {
        let mut state = self.state();
        let cluster = state.identities.get(&address).map(|identity| identity.cluster.clone());
        let members = cluster.and_then(|cluster| state.clusters.get_mut(&cluster));
        members.map_or_else(T::default, act)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn list_entry(peer_url: &str, is_learner: bool) -> ListEntry {
    let member = Member {
        id: id_of(peer_url),
        peer_ur_ls: vec![peer_url.to_owned()],
        is_learner,
        ..Member::default()
    };
    ListEntry {
        member,
        is_hanging: false,
    }
}

/// FNV-1a, so that the same text always gives the same ID.
fn id_of(text: &str) -> u64 {
    text.bytes().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    })
}
