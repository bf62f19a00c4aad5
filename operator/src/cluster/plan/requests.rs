//! Requests by annotation whose confirmation accepts a loss of data.
//!
//! Git or a restored manifest may apply an annotation again at any time. So a confirmation holds for one state of the
//! cluster: either it names that state (`NAME/STATE`), or it has only the cluster's name and counts once for each request.

use jiff::Timestamp;
use kube::ResourceExt;
use taffrail_crds::{
    ACCEPT_DATA_LOSS, ConditionType, EtcdClusterStatus, RECOVER_FROM, ROLL_BACK_REQUEST, ROLL_BACK_TO, ROLL_BACK_UNTIL,
    RollBackPhase,
};

use crate::cluster::observe::Observed;

/// Requests that are remembered.
const HANDLED_MAX: usize = 50;

impl Observed {
    /// Returns the EtcdBackup that a person wants to roll back to.
    pub fn roll_back_to(&self) -> Option<&str> {
        let to = self.cluster.annotations().get(ROLL_BACK_TO)?;
        // In a cluster that has never run, the request was meant for an earlier one.
        let status = self
            .cluster
            .status
            .as_ref()
            .filter(|status| status.cluster_id.is_some() || status.roll_back.is_some())?;
        let state = status.cluster_id.as_deref();
        self.is_confirmed(&self.roll_back_request()?, state).then_some(to)
    }

    /// Returns the member with which a person wants to continue after the quorum was lost.
    pub fn recover_from(&self) -> Option<&str> {
        let from = self.cluster.annotations().get(RECOVER_FROM)?;
        let state = self.quorum_lost_since();
        self.is_confirmed(&self.recovery_request()?, state.as_deref())
            .then_some(from)
    }

    /// When the quorum was lost. A confirmation of a recovery may name it.
    pub fn quorum_lost_since(&self) -> Option<String> {
        let conditions = &self.cluster.status.as_ref()?.conditions;
        let lost = conditions
            .iter()
            .find(|one| one.type_ == ConditionType::QuorumLost.name() && one.status == "True")?;
        Some(time_text(lost.last_transition_time.0))
    }

    /// Returns whether the roll-back that the annotations request was started before.
    pub fn repeats_roll_back(&self) -> bool {
        self.roll_back_request()
            .is_some_and(|request| self.is_handled(&request))
    }

    /// Returns whether the recovery that the annotations request was carried out before.
    pub fn repeats_recovery(&self) -> bool {
        self.recovery_request().is_some_and(|request| self.is_handled(&request))
    }

    /// Remembers the present request, so that it has no effect if it is applied again.
    pub fn remember_roll_back(&self, status: &mut EtcdClusterStatus) {
        remember(status, self.roll_back_request());
    }

    pub fn remember_recovery(&self, status: &mut EtcdClusterStatus) {
        remember(status, self.recovery_request());
    }

    fn is_confirmed(&self, request: &str, state: Option<&str>) -> bool {
        let name = &self.names.cluster;
        match self
            .cluster
            .annotations()
            .get(ACCEPT_DATA_LOSS)
            .map(|given| given.split_once('/').ok_or(given))
        {
            Some(Ok((confirmed, named))) => confirmed == name && Some(named) == state,
            Some(Err(confirmed)) => confirmed == name && !self.is_handled(request),
            None => false,
        }
    }

    fn is_handled(&self, request: &str) -> bool {
        let Some(status) = &self.cluster.status else {
            return false;
        };
        // Earlier releases remember only the last roll-back.
        let last = status
            .roll_back
            .as_ref()
            .filter(|last| last.phase == RollBackPhase::Done);
        let last = last.map(|last| roll_back_text(&last.to, last.until.as_ref(), last.request.as_ref()));
        last.as_deref() == Some(request) || status.handled_requests.iter().any(|one| one == request)
    }

    fn roll_back_request(&self) -> Option<String> {
        let annotations = self.cluster.annotations();
        let to = annotations.get(ROLL_BACK_TO)?;
        Some(roll_back_text(
            to,
            annotations.get(ROLL_BACK_UNTIL),
            annotations.get(ROLL_BACK_REQUEST),
        ))
    }

    fn recovery_request(&self) -> Option<String> {
        let from = self.cluster.annotations().get(RECOVER_FROM)?;
        Some(format!("recover from {from}"))
    }
}

fn remember(status: &mut EtcdClusterStatus, request: Option<String>) {
    let handled = &mut status.handled_requests;
    handled.extend(request.filter(|request| !handled.contains(request)));
    let forgotten = handled.len().saturating_sub(HANDLED_MAX);
    handled.drain(..forgotten);
}

/// Conditions have whole seconds.
pub fn time_text(time: Timestamp) -> String {
    time.strftime("%Y-%m-%dT%H:%M:%SZ").to_string()
}

fn roll_back_text(to: &str, until: Option<&String>, request: Option<&String>) -> String {
    let with = |word: &str, text: Option<&String>| text.map(|text| format!(" {word} {text}")).unwrap_or_default();
    format!("roll back to {to}{}{}", with("until", until), with("by", request))
}
