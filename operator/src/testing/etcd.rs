//! Test double of an etcd with authentication and one member's status. Everything else fails.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard};

use async_trait::async_trait;

use taffrail_etcd_client::{ClientCredentials, Etcd, EtcdError, EtcdResult, EtcdSession, MemberFacts, MemberList};

/// An etcd with authentication and one member's status.
#[derive(Default)]
pub struct FakeAuth(Mutex<State>);

#[derive(Default)]
pub struct State {
    pub enabled: bool,
    pub password: Option<String>,
    /// Number of changing calls.
    pub changes: u64,
    /// Etcd becomes unreachable after this many calls.
    pub calls_left: Option<u64>,
    pub certificate_is_root: bool,
    /// The status that every member reports.
    pub facts: Option<MemberFacts>,
    /// The member list that every member reports.
    pub listed: Option<MemberList>,
    /// What every pod answers at `/status`.
    pub status_page: Option<String>,
}

impl FakeAuth {
    pub fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap()
    }

    fn reach(&self) -> EtcdResult<MutexGuard<'_, State>> {
        let mut state = self.state();
        if let Some(left) = &mut state.calls_left {
            *left = left
                .checked_sub(1)
                .ok_or_else(|| EtcdError::Unreachable("gone".into()))?;
        }
        Ok(state)
    }

    fn call(&self, credentials: &ClientCredentials) -> EtcdResult<MutexGuard<'_, State>> {
        let state = self.reach()?;
        let by_name = credentials
            .user
            .as_ref()
            .is_some_and(|(_, password)| Some(password) == state.password.as_ref());
        if state.enabled && !by_name && !(credentials.user.is_none() && state.certificate_is_root) {
            return Err(EtcdError::Denied("permission denied".into()));
        }
        if !state.enabled && credentials.user.is_some() {
            return Err(EtcdError::Refused("authentication is not enabled".into()));
        }
        Ok(state)
    }

    fn change(&self, credentials: &ClientCredentials) -> EtcdResult<MutexGuard<'_, State>> {
        let mut state = self.call(credentials)?;
        state.changes += 1;
        Ok(state)
    }
}

#[async_trait]
impl Etcd for FakeAuth {
    async fn facts(&self, _: &EtcdSession) -> EtcdResult<MemberFacts> {
        let facts = self.state().facts.clone();
        facts.ok_or_else(|| EtcdError::Unreachable("gone".into()))
    }
    async fn listed(&self, _: &EtcdSession) -> EtcdResult<MemberList> {
        let listed = self.state().listed.clone();
        listed.ok_or_else(|| EtcdError::Unreachable("gone".into()))
    }
    async fn status_page(&self, _: &str) -> EtcdResult<String> {
        let page = self.state().status_page.clone();
        page.ok_or_else(|| EtcdError::Unreachable("gone".into()))
    }
    /// Needs no credentials, as in etcd.
    async fn auth_enabled(&self, _: &EtcdSession) -> EtcdResult<bool> {
        Ok(self.reach()?.enabled)
    }
    async fn user(&self, session: &EtcdSession, name: &str) -> EtcdResult<Option<BTreeSet<String>>> {
        let state = self.call(&session.credentials)?;
        Ok((name == "root" && state.password.is_some()).then(BTreeSet::new))
    }
    async fn set_root(&self, session: &EtcdSession, password: &str) -> EtcdResult<()> {
        self.change(&session.credentials)?.password = Some(password.into());
        Ok(())
    }
    async fn enable_auth(&self, session: &EtcdSession) -> EtcdResult<()> {
        let mut state = self.change(&session.credentials)?;
        if state.password.is_none() {
            return Err(EtcdError::Refused("root user does not exist".into()));
        }
        state.enabled = true;
        Ok(())
    }
    async fn disable_auth(&self, session: &EtcdSession) -> EtcdResult<()> {
        self.change(&session.credentials)?.enabled = false;
        Ok(())
    }
    async fn authenticates(&self, _: &EtcdSession, _: &str, password: &str) -> EtcdResult<bool> {
        Ok(self.state().password.as_deref() == Some(password))
    }
}
