//! Polls the members, because Kubernetes does not notice when etcd changes its leader, raises an alarm or stops
//! answering.
//!
//! Input: endpoints and credentials from the last reconcile of each cluster. Output: the names of clusters whose state
//! has changed. The poller only triggers a reconcile and decides nothing itself.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::StreamExt;

use taffrail_etcd_client::{Endpoint, Etcd, EtcdSession, MemberList};

use crate::names::ClusterKey;

/// Members that are queried at the same time.
const CONCURRENCY: usize = 64;
/// Timeout for a member that did not answer the last time, so that many such members do not delay the others.
const SILENT_TIMEOUT: Duration = Duration::from_secs(1);

/// The clusters to poll. Every reconcile updates its entry.
#[derive(Clone, Default)]
pub struct Watchlist(Arc<Mutex<BTreeMap<ClusterKey, (EtcdSession, i64)>>>);

impl Watchlist {
    /// `space_low_bytes`: a member whose data grow beyond this, or shrink below it, causes a reconcile.
    pub fn set(&self, key: ClusterKey, watched: EtcdSession, space_low_bytes: i64) {
        self.all().insert(key, (watched, space_low_bytes));
    }

    pub fn forget(&self, key: &ClusterKey) {
        self.all().remove(key);
    }

    /// Returns the entry of a cluster. None before its first reconcile.
    pub fn watched(&self, key: &ClusterKey) -> Option<EtcdSession> {
        self.all().get(key).map(|(session, _)| session.clone())
    }

    fn all(&self) -> MutexGuard<'_, BTreeMap<ClusterKey, (EtcdSession, i64)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The polled state of one member.
#[derive(Clone, Debug, PartialEq, Eq)]
struct MemberState {
    leader_id: u64,
    is_learner: bool,
    is_space_low: bool,
    /// Includes alarms.
    errors: Vec<String>,
    /// Its member list, because somebody may add or remove a member by hand.
    listed: Option<MemberList>,
}

type ClusterState = BTreeMap<Endpoint, Option<MemberState>>;

/// Polls all clusters and remembers their last state.
pub struct Poller {
    etcd: Arc<dyn Etcd>,
    watchlist: Watchlist,
    last_states: BTreeMap<ClusterKey, ClusterState>,
}

impl Poller {
    pub fn new(etcd: Arc<dyn Etcd>, watchlist: Watchlist) -> Self {
        Self {
            etcd,
            watchlist,
            last_states: BTreeMap::new(),
        }
    }

    /// Polls forever. `changed` returns whether the change was accepted. If not, it is reported again in the next
    /// round.
    pub async fn poll(mut self, interval: Duration, changed: impl Fn(&ClusterKey) -> bool) {
        let mut ticks = tokio::time::interval(interval);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            self.round(interval, &changed).await;
        }
    }

    async fn round(&mut self, timeout: Duration, changed: &impl Fn(&ClusterKey) -> bool) {
        let clusters = self.watchlist.all().clone();
        let mut now: BTreeMap<ClusterKey, ClusterState> =
            clusters.keys().map(|key| (key.clone(), ClusterState::new())).collect();
        let queries = clusters.iter().flat_map(|(key, (watched, space_low_bytes))| {
            let etcd = &self.etcd;
            let before = self.last_states.get(key);
            let query_member = move |member| {
                let was_silent = before.is_some_and(|state| state.get(member) == Some(&None));
                let timeout = if was_silent {
                    timeout.min(SILENT_TIMEOUT)
                } else {
                    timeout
                };
                query(etcd, key, watched.at(member), *space_low_bytes, timeout)
            };
            watched.endpoints.iter().map(query_member)
        });
        let queries: Vec<_> = queries.collect();
        let mut answers = futures::stream::iter(queries).buffer_unordered(CONCURRENCY);
        while let Some((key, member, member_state)) = answers.next().await {
            now.entry(key).or_default().insert(member, member_state);
        }
        drop(answers);
        self.compare(now, changed);
    }

    fn compare(&mut self, now: BTreeMap<ClusterKey, ClusterState>, changed: &impl Fn(&ClusterKey) -> bool) {
        let before = std::mem::take(&mut self.last_states);
        for (key, state) in now {
            let same = before.get(&key) == Some(&state);
            if same || changed(&key) {
                self.last_states.insert(key, state);
            }
        }
    }
}

async fn query(
    etcd: &Arc<dyn Etcd>,
    key: &ClusterKey,
    session: EtcdSession,
    space_low_bytes: i64,
    timeout: Duration,
) -> (ClusterKey, Endpoint, Option<MemberState>) {
    let member_state = tokio::time::timeout(timeout, member_state(etcd, &session, space_low_bytes)).await;
    (key.clone(), session.endpoints[0].clone(), member_state.ok().flatten())
}

async fn member_state(etcd: &Arc<dyn Etcd>, session: &EtcdSession, space_low_bytes: i64) -> Option<MemberState> {
    let facts = etcd.facts(session).await.ok()?;
    Some(MemberState {
        leader_id: facts.leader_id,
        is_learner: facts.is_learner,
        is_space_low: facts.db_size_in_use_bytes > space_low_bytes,
        errors: facts.errors,
        listed: etcd.listed(session).await.ok(),
    })
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;
    use crate::testing::FakeAuth;
    use taffrail_etcd_client::MemberFacts;

    fn member(name: &str) -> Endpoint {
        Endpoint {
            url: format!("http://{name}:2379"),
            server_name: name.into(),
        }
    }

    #[tokio::test]
    async fn cluster_is_triggered_only_by_a_changed_state() {
        let etcd = Arc::new(FakeAuth::default());
        let watchlist = Watchlist::default();
        let mut poller = Poller::new(etcd.clone(), watchlist.clone());
        let key = ("ns".to_owned(), "a".to_owned());
        let endpoints = vec![member("a-0"), member("a-1")];
        watchlist.set(
            key.clone(),
            EtcdSession {
                endpoints,
                ..EtcdSession::default()
            },
            i64::MAX,
        );
        let leads = |id| {
            Some(MemberFacts {
                leader_id: id,
                ..MemberFacts::default()
            })
        };
        let alarmed = Some(MemberFacts {
            leader_id: 2,
            errors: vec!["alarm:NOSPACE".into()],
            ..MemberFacts::default()
        });
        let grown = Some(MemberFacts {
            leader_id: 2,
            raft_index: 9,
            db_size_bytes: 9,
            ..MemberFacts::default()
        });
        let table = [
            ("first sight", leads(1), 1),
            ("the same", leads(1), 0),
            ("another leader", leads(2), 1),
            ("it works", grown, 0),
            ("an alarm", alarmed.clone(), 1),
            ("a phantom", alarmed.clone(), 1),
            ("still a phantom", alarmed.clone(), 0),
            ("no answer", None, 1),
            ("still none", None, 0),
        ];
        for (what, facts, times) in table {
            etcd.state().listed = what.contains("a phantom").then(MemberList::default);
            etcd.state().facts = facts;
            let named = RefCell::new(Vec::new());
            poller
                .round(Duration::from_secs(1), &|key: &ClusterKey| {
                    named.borrow_mut().push(key.clone());
                    true
                })
                .await;
            assert_eq!(named.into_inner(), vec![key.clone(); times], "{what}");
        }
    }

    #[tokio::test]
    async fn undelivered_trigger_is_repeated() {
        let watchlist = Watchlist::default();
        let mut poller = Poller::new(Arc::new(FakeAuth::default()), watchlist.clone());
        let key = ("ns".to_owned(), "a".to_owned());
        watchlist.set(
            key.clone(),
            EtcdSession {
                endpoints: vec![member("a-0")],
                ..EtcdSession::default()
            },
            i64::MAX,
        );
        let times = RefCell::new(0);
        for taken in [false, true, true] {
            poller
                .round(Duration::from_secs(1), &|_: &ClusterKey| {
                    *times.borrow_mut() += 1;
                    taken
                })
                .await;
        }
        assert_eq!(times.into_inner(), 2);
        watchlist.forget(&key);
        poller.round(Duration::from_secs(1), &|_: &ClusterKey| true).await;
        assert!(poller.last_states.is_empty());
    }
}
