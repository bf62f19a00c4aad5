//! Requests by annotation whose confirmation accepts a loss of data.
//!
//! Git or a restored manifest may apply an annotation again at any time. So a confirmation holds for one state of the
//! cluster: either it names that state (`NAME/STATE`), or it has only the cluster's name and counts once for each request.

use jiff::Timestamp;
use kube::ResourceExt;
use taffrail_crds::{
    ACCEPT_DATA_LOSS, ConditionType, EtcdClusterStatus, HANDLED_REQUESTS, RECOVER_FROM, ROLL_BACK_REQUEST,
    ROLL_BACK_TO, ROLL_BACK_UNTIL, RecoveryPhase,
};

use crate::cluster::observe::Observed;

/// Requests that are remembered. None is forgotten: once there are so many, confirmations must name the state.
const HANDLED_MAX: usize = 200;

impl Observed {
    /// Describes the rollback that the annotations request, if it is confirmed and was not handled before.
    pub fn new_roll_back_request(&self) -> Option<String> {
        let state = self.cluster.status.as_ref()?.cluster_id.as_deref();
        let token = self.cluster.annotations().get(ROLL_BACK_REQUEST);
        let request = self.with_state(self.roll_back_request(token)?);
        // Earlier releases left the token of a request behind. It does not make another, older request new.
        let handled = self.handled_requests();
        let is_spent = token.is_some_and(|token| handled.iter().any(|text| text.ends_with(&format!(" by {token}"))));
        let is_old = handled.contains(&request)
            || (is_spent && handled.contains(&self.with_state(self.roll_back_request(None)?)));
        (!is_old && self.is_confirmed(&request, state)).then_some(request)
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

    /// Returns whether the recovery that the annotations request was carried out before.
    pub fn repeats_recovery(&self) -> bool {
        self.recovery_request().is_some_and(|request| self.is_handled(&request))
    }

    /// Remembers the present request, so that it has no effect if it is applied again.
    pub fn remember_roll_back(&self, status: &mut EtcdClusterStatus) {
        let request = self.roll_back_request(self.cluster.annotations().get(ROLL_BACK_REQUEST));
        let with_state = request.clone().map(|request| self.with_state(request));
        let requests = self.handled_requests().into_iter().chain(request).chain(with_state);
        remember(&mut status.handled_requests, requests);
    }

    pub fn remember_recovery(&self, status: &mut EtcdClusterStatus) {
        let requests = self.handled_requests().into_iter().chain(self.recovery_request());
        remember(&mut status.handled_requests, requests);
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
        let handled = self.handled_requests();
        // The same request may have run with a token that an earlier release had left on the object.
        let with_token = format!("{request} by ");
        handled.len() >= HANDLED_MAX
            || handled
                .iter()
                .any(|text| text == request || text.starts_with(&with_token))
    }

    /// Returns the requests that the status or its copy in an annotation knows.
    pub fn handled_requests(&self) -> Vec<String> {
        let status = self.cluster.status.as_ref();
        let mut handled = status.map(|status| status.handled_requests.clone()).unwrap_or_default();
        let copy = self.cluster.annotations().get(HANDLED_REQUESTS);
        let copy = copy.and_then(|text| serde_json::from_str::<Vec<String>>(text).ok());
        remember(&mut handled, copy.unwrap_or_default());
        // Earlier releases stored only the last rollback and the last recovery.
        let rollback = self.last_rollback().filter(|last| last.object_uid.is_none());
        remember(
            &mut handled,
            rollback.map(|last| roll_back_text(&last.to, last.until.as_ref(), last.request.as_ref())),
        );
        let recovery = status.and_then(|status| status.recovery.as_ref());
        let recovery = recovery.filter(|last| last.phase == RecoveryPhase::Done);
        remember(&mut handled, recovery.map(|last| recovery_text(&last.survivor)));
        handled
    }

    fn roll_back_request(&self, token: Option<&String>) -> Option<String> {
        let annotations = self.cluster.annotations();
        Some(roll_back_text(
            annotations.get(ROLL_BACK_TO)?,
            annotations.get(ROLL_BACK_UNTIL),
            token,
        ))
    }

    /// Adds the state that the confirmation names: the same backup for another cluster ID is another request.
    fn with_state(&self, request: String) -> String {
        let confirmation = self.cluster.annotations().get(ACCEPT_DATA_LOSS);
        match confirmation.and_then(|text| text.split_once('/')) {
            Some((_, state)) => format!("{request} for {state}"),
            None => request,
        }
    }

    fn recovery_request(&self) -> Option<String> {
        let from = self.cluster.annotations().get(RECOVER_FROM)?;
        Some(recovery_text(from))
    }
}

fn remember(handled: &mut Vec<String>, requests: impl IntoIterator<Item = String>) {
    for request in requests {
        if handled.len() < HANDLED_MAX && !handled.contains(&request) {
            handled.push(request);
        }
    }
}

fn recovery_text(survivor: &str) -> String {
    format!("recover from {survivor}")
}

/// Conditions have whole seconds.
pub fn time_text(time: Timestamp) -> String {
    time.strftime("%Y-%m-%dT%H:%M:%SZ").to_string()
}

fn roll_back_text(to: &str, until: Option<&String>, request: Option<&String>) -> String {
    let with = |word: &str, text: Option<&String>| text.map(|text| format!(" {word} {text}")).unwrap_or_default();
    format!("roll back to {to}{}{}", with("until", until), with("by", request))
}
