//! Limits across all clusters of this operator: how many are disrupted at the same time, and whether so many are
//! unhealthy that their members cannot be the cause.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use jiff::Timestamp;

use crate::names::ClusterKey;

/// With fewer unhealthy clusters, each one is considered alone.
const UNHEALTHY_MIN: usize = 5;
/// If more than this percentage of all clusters is unhealthy, a network, a zone or a storage system is probably broken.
const UNHEALTHY_PERCENT: usize = 20;
/// Then one member is replaced in this many seconds.
const TURN_SECONDS: i64 = 60;

/// The state is kept in memory only: after a start every cluster is reconciled soon.
#[derive(Clone, Default)]
pub struct Fleet(Arc<Mutex<FleetState>>);

#[derive(Default)]
struct FleetState {
    watched_since: Option<Timestamp>,
    known: BTreeSet<ClusterKey>,
    unhealthy: BTreeSet<ClusterKey>,
    /// Clusters that the operator has disrupted and that have not been fully healthy since.
    disrupted: BTreeMap<ClusterKey, &'static str>,
    /// Namespaces that wait for a replacement, each once, and when they last asked.
    waiting: VecDeque<(String, Timestamp)>,
    /// The cluster that got the last turn, and when.
    turn: Option<(ClusterKey, Timestamp)>,
}

impl Fleet {
    /// Returns when this operator started to watch. Failures before that do not count against a member.
    pub fn watched_since(&self, now: Timestamp) -> Timestamp {
        *self.state().watched_since.get_or_insert(now)
    }

    /// Updates the state after a reconcile.
    pub fn note(&self, key: &ClusterKey, is_unhealthy: bool, is_settled: bool) {
        let mut state = self.state();
        state.known.insert(key.clone());
        if is_unhealthy {
            state.unhealthy.insert(key.clone());
        } else {
            state.unhealthy.remove(key);
        }
        if is_settled {
            state.disrupted.remove(key);
        }
    }

    pub fn forget(&self, key: &ClusterKey) {
        let mut state = self.state();
        state.known.remove(key);
        state.unhealthy.remove(key);
        state.disrupted.remove(key);
    }

    /// Reserves one of `clusters_max` places, or returns why there is none. The cluster keeps its place until it is
    /// healthy and has nothing left to do.
    pub fn disrupt(&self, key: &ClusterKey, step: &'static str, clusters_max: usize) -> Result<(), String> {
        let mut state = self.state();
        if !state.disrupted.contains_key(key) && state.disrupted.len() >= clusters_max {
            return Err(format!(
                "waiting until fewer than {clusters_max} other clusters are being updated (--clusters-disturbed-max)"
            ));
        }
        state.disrupted.insert(key.clone(), step);
        Ok(())
    }

    /// Allows the replacement of a failed member, or returns why it has to wait. While many clusters are unhealthy,
    /// namespaces take turns, so that none can starve the others.
    pub fn replace(&self, key: &ClusterKey, now: Timestamp) -> Result<(), String> {
        let Some(why) = self.why_unhealthy() else { return Ok(()) };
        let mut state = self.state();
        let is_recent = |time: Timestamp| (0..TURN_SECONDS).contains(&now.duration_since(time).as_secs());
        state.turn.take_if(|(_, granted)| !is_recent(*granted));
        if state.turn.as_ref().is_some_and(|(holder, _)| holder == key) {
            return Ok(());
        }
        match state.waiting.iter_mut().find(|(namespace, _)| *namespace == key.0) {
            Some((_, asked)) => *asked = now,
            None => state.waiting.push_back((key.0.clone(), now)),
        }
        state.waiting.retain(|(_, asked)| is_recent(*asked));
        if state.turn.is_some() || state.waiting.front().is_some_and(|(namespace, _)| *namespace != key.0) {
            return Err(why);
        }
        state.waiting.pop_front();
        state.turn = Some((key.clone(), now));
        Ok(())
    }

    /// Returns a reason if so many clusters are unhealthy that they probably have a common cause.
    fn why_unhealthy(&self) -> Option<String> {
        let state = self.state();
        let (unhealthy, known) = (state.unhealthy.len(), state.known.len());
        (unhealthy >= UNHEALTHY_MIN && unhealthy * 100 > known * UNHEALTHY_PERCENT).then(|| {
            format!(
                "{unhealthy} of {known} clusters have unhealthy members at the same time, so a network, a zone or a \
                storage system is probably broken. One member is replaced every {TURN_SECONDS} s, and namespaces take turns"
            )
        })
    }

    fn state(&self) -> MutexGuard<'_, FleetState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(number: usize) -> ClusterKey {
        ("ns".into(), number.to_string())
    }

    #[test]
    fn number_of_disrupted_clusters_is_limited() {
        let fleet = Fleet::default();
        fleet.disrupt(&key(0), "DeletePod", 2).unwrap();
        fleet.disrupt(&key(1), "DeletePod", 2).unwrap();
        fleet.disrupt(&key(1), "DeletePod", 2).unwrap();
        assert!(fleet.disrupt(&key(2), "DeletePod", 2).is_err());
        fleet.note(&key(0), true, false);
        assert!(fleet.disrupt(&key(2), "DeletePod", 2).is_err());
        fleet.note(&key(0), false, true);
        fleet.disrupt(&key(2), "DeletePod", 2).unwrap();
    }

    #[test]
    fn broken_namespace_delays_a_repair_elsewhere_by_a_bounded_time() {
        let fleet = Fleet::default();
        let neighbour = ("other".to_owned(), "a".to_owned());
        let mut broken: Vec<_> = (0..50).map(key).chain([neighbour.clone()]).collect();
        broken.iter().for_each(|cluster| fleet.note(cluster, true, false));
        for second in (0..=2 * TURN_SECONDS).step_by(15) {
            broken.retain(|cluster| fleet.replace(cluster, Timestamp::from_second(second).unwrap()).is_err());
        }
        assert!(!broken.contains(&neighbour));
        assert_eq!(broken.len(), 48, "one replacement per turn");
    }

    #[test]
    fn many_unhealthy_clusters_suggest_a_common_cause() {
        let fleet = Fleet::default();
        (0..20).for_each(|number| fleet.note(&key(number), number < 4, true));
        assert_eq!(fleet.why_unhealthy(), None);
        fleet.note(&key(4), true, true);
        assert!(fleet.why_unhealthy().unwrap().starts_with("5 of 20"));
        (20..30).for_each(|number| fleet.note(&key(number), false, true));
        assert_eq!(fleet.why_unhealthy(), None, "5 of 30 are below the threshold");
        fleet.forget(&key(4));
        assert_eq!(fleet.why_unhealthy(), None);
    }
}
