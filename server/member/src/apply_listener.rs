//! The apply listener: called with every applied entry on the apply thread, it passes the entry on to watches, leases,
//! tokens and metrics.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use taffrail_consensus::StateListener;
use taffrail_proto::mvccpb::event::EventType;
use taffrail_store::{Applied, ApplyError, Content, Entry, Response, Store, View};
use tokio::sync::{Notify, watch};

use crate::auth::{SimpleTokens, simple};
use crate::entry;
use crate::lease::LeaseClock;
use crate::metrics::MemberMetrics;
use crate::slow_log::SlowApplyLog;
use crate::watch::Hub;

/// Passed to the node at its start, and then to the member.
pub struct ApplyListener {
    pub(crate) hub: Arc<Hub>,
    pub(crate) leases: LeaseClock,
    pub(crate) metrics: Arc<MemberMetrics>,
    pub(crate) tokens: SimpleTokens,
    /// A copy of the setting, because every request reads it. It is updated slightly later than the state that readers
    /// see.
    pub(crate) auth_enabled: AtomicBool,
    pub(crate) slow: SlowApplyLog,
    /// Wakes the task that reclaims space after a compaction.
    pub(crate) compacted: Notify,
    /// Signals that a membership change was applied.
    pub(crate) membership: Notify,
    /// Whether any member has an alarm.
    pub(crate) has_alarms: watch::Sender<bool>,
    membership_index: AtomicU64,
}

impl ApplyListener {
    pub fn new(store: &Store) -> Arc<Self> {
        let metrics = Arc::new(MemberMetrics::default());
        Arc::new(ApplyListener {
            hub: Arc::new(Hub::new(store.view().revision(), Arc::clone(&metrics))),
            leases: LeaseClock::default(),
            metrics,
            tokens: SimpleTokens::default(),
            auth_enabled: AtomicBool::new(store.view().auth().enabled()),
            slow: SlowApplyLog::default(),
            compacted: Notify::new(),
            membership: Notify::new(),
            has_alarms: watch::Sender::new(!store.view().alarms().is_empty()),
            membership_index: AtomicU64::new(0),
        })
    }
}

impl StateListener for ApplyListener {
    fn applied(&self, batch: &mut [Applied], view: &View) {
        self.update_membership(view);
        self.auth_enabled.store(view.auth().enabled(), Relaxed);
        for applied in batch.iter() {
            self.on_applied(applied, view);
        }
        self.hub.publish(batch);
        let is_compaction = |applied: &Applied| matches!(applied.answer, Ok(Response::Compaction(_)));
        if batch.iter().any(is_compaction) {
            self.hub.compact(view.compacted());
        }
    }

    fn evaluated(&self, entry: &Entry, applied: &Applied, took: Duration) {
        let Content::Request(request) = &entry.content else {
            return;
        };
        let Some(operation) = entry::operation(request) else {
            return;
        };
        let success = matches!(&applied.answer, Ok(_) | Err(ApplyError::Compacted(_)));
        self.metrics.applied(operation, success, took);
        if self.slow.is_slow(took) {
            self.metrics.slow_applies.inc();
            self.slow.entry(took, request, &applied.answer);
        }
    }

    fn committed(&self, took: Duration) {
        self.metrics.commit_times.observe(took.as_secs_f64());
    }

    fn installed(&self, view: &View) {
        self.update_membership(view);
        self.update_alarms(view);
        self.auth_enabled.store(view.auth().enabled(), Relaxed);
        self.hub.skip_to(view.revision());
        self.compacted.notify_one();
    }
}

impl ApplyListener {
    fn update_membership(&self, view: &View) {
        let index = view.consensus_membership().map_or(0, |(position, _)| position.index);
        if self.membership_index.swap(index, Relaxed) != index {
            self.membership.notify_one();
        }
    }

    fn update_alarms(&self, view: &View) {
        self.has_alarms.send_replace(!view.alarms().is_empty());
    }

    fn on_applied(&self, applied: &Applied, view: &View) {
        self.count(applied);
        match &applied.answer {
            Ok(Response::LeaseGrant(grant)) => {
                self.metrics.leases_granted.inc();
                self.metrics.lease_ttls.observe(grant.ttl as f64);
                self.leases.granted(grant.id, grant.ttl);
            }
            Ok(Response::LeaseRevoke { id, .. }) => {
                self.metrics.leases_revoked.inc();
                // Remove the lease here and not where the revocation was requested: a later entry may grant the same id
                // again.
                self.leases.forget(*id);
            }
            Ok(Response::Compaction(_)) => self.compacted.notify_one(),
            Ok(Response::Alarm(_)) => self.update_alarms(view),
            Ok(Response::Txn(_) | Response::UnreadTxn(_)) => {
                self.metrics.txns.inc();
            }
            Ok(Response::Auth) if !view.auth().enabled() => self.tokens.clear(),
            Ok(Response::Authenticated {
                user,
                password,
                simple_token,
                index,
                ..
            }) if !simple_token.is_empty() => {
                self.tokens.insert(simple::token(simple_token, *index), user, password);
            }
            _ => {}
        }
    }

    fn count(&self, applied: &Applied) {
        self.metrics.events.inc_by(applied.events.len() as u64);
        for event in &applied.events {
            match (event.r#type(), &event.kv) {
                (EventType::Put, Some(kv)) => {
                    self.metrics.puts.inc();
                    self.metrics.put_bytes.inc_by((kv.key.len() + kv.value.len()) as i64);
                }
                (EventType::Put, None) => {}
                (EventType::Delete, _) => {
                    self.metrics.deletes.inc();
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use taffrail_proto::etcdserverpb as pb;

    use super::*;
    use crate::fixture::Fixture;

    type Raft = pb::InternalRaftRequest;

    fn add_user(name: &str) -> Raft {
        Raft::from(pb::AuthUserAddRequest {
            name: name.into(),
            hashed_password: "b2xk".into(),
            ..Default::default()
        })
    }

    fn authenticate(name: &str, simple_token: &str) -> Raft {
        Raft::from(pb::InternalAuthenticateRequest {
            name: name.into(),
            simple_token: simple_token.into(),
            ..Default::default()
        })
    }

    fn change_password(name: &str) -> Raft {
        Raft {
            // A caller that may change users.
            header: Some(pb::RequestHeader {
                username: "root".into(),
                auth_revision: u64::MAX,
                ..Default::default()
            }),
            auth_user_change_password: Some(pb::AuthUserChangePasswordRequest {
                name: name.into(),
                hashed_password: "bmV3".into(),
                ..Default::default()
            }),
            ..Default::default()
        }
    }

    #[test]
    fn a_changed_password_invalidates_tokens_even_within_the_same_batch() {
        let mut fixture = Fixture::new();
        let root = pb::AuthUserGrantRoleRequest {
            user: "root".into(),
            role: "root".into(),
        };
        fixture.apply(&[
            add_user("root"),
            add_user("alice"),
            Raft::from(pb::AuthRoleAddRequest { name: "root".into() }),
            Raft::from(root),
            Raft::from(pb::AuthEnableRequest {}),
        ]);
        let batch = fixture.apply(&[
            authenticate("alice", "old"),
            change_password("alice"),
            authenticate("alice", "new"),
        ]);
        assert!(batch.iter().all(|applied| applied.answer.is_ok()), "{batch:?}");
        let view = fixture.store.view();
        let user_of = |applied: &Applied, token| {
            let token = simple::token(token, applied.position.index);
            fixture.listener.tokens.user_of(&token, view.auth())
        };
        assert_eq!(user_of(&batch[0], "old"), None);
        assert_eq!(user_of(&batch[2], "new").as_deref(), Some("alice"));
    }

    #[test]
    fn a_lease_granted_again_in_the_batch_that_revoked_it_has_a_deadline() {
        let mut fixture = Fixture::new();
        fixture.listener.leases.promote(1);
        let grant = Raft::from(pb::LeaseGrantRequest { id: 5, ttl: 10 });
        let revoke = Raft::from(pb::LeaseRevokeRequest { id: 5 });
        fixture.apply(std::slice::from_ref(&grant));
        fixture.apply(&[revoke.clone(), grant]);
        assert!(fixture.listener.leases.deadline(5).is_some());
        fixture.apply(&[revoke]);
        assert_eq!(
            fixture.listener.leases.deadline(5),
            None,
            "revoking the lease removes its deadline"
        );
    }
}
