//! Generates histories with the model instead of a cluster, with at most one bug.

use std::collections::BTreeMap;

use crate::checker::model::{Change, State};
use crate::history::{
    Answer, Body, Compare, Delete, Event, History, Key, Operation, Outcome, Pair, Put, Range, Relation, Request, Span,
    Step, Target, Txn, Watch, WatchContent, WatchMessage,
};
use crate::random::Random;

/// Happens once, in the second half of the history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bug {
    ApplyTwice,
    EndLeaseEarly,
    TakeWrongBranch,
    LoseLease,
    ForgetKeyOfLease,
    IgnoreRevocation,
}

const STEP: u64 = 1_000;
/// Responses take up to this long, so that neighbouring operations overlap.
const LATENCY: u64 = 3 * STEP;
const KEYS: u64 = 8;
/// Keys below this are not used in transactions.
const REGISTERS: u64 = 3;
const TTL_SECONDS: i64 = 1;
const MEMBERS: usize = 3;

pub struct Simulation {
    random: Random,
    state: State,
    history: History,
    /// Times and changes, by revision.
    changes: BTreeMap<i64, (u64, Vec<Change>)>,
    ids: u64,
    compacted: i64,
    /// Leases with their expiry.
    leases: BTreeMap<i64, u64>,
    /// The bug that has not happened yet.
    bug: Option<Bug>,
}

impl Simulation {
    /// Returns None if the bug was not triggered.
    pub fn run(seed: u64, operations: u64, bug: Option<Bug>) -> Option<History> {
        let mut simulation = Self {
            random: Random::new(seed),
            state: State::empty(),
            history: History::default(),
            changes: BTreeMap::new(),
            ids: 1,
            compacted: 0,
            leases: BTreeMap::new(),
            bug: None,
        };
        for step in 0..operations {
            if step == operations / 2 {
                simulation.bug = bug;
            }
            simulation.step(step * STEP * 20);
        }
        simulation.end(operations * STEP * 20);
        simulation.bug.is_none().then_some(simulation.history)
    }

    fn id(&mut self) -> u64 {
        self.ids += 1;
        self.ids
    }

    /// Triggers the bug if it is this one and has not happened yet.
    fn trigger(&mut self, bug: Bug) -> bool {
        self.bug.take_if(|pending| *pending == bug).is_some()
    }

    /// Adds an operation, which takes effect one step after it was invoked.
    fn step(&mut self, now: u64) {
        self.expire(now);
        let request = self.request();
        let effect_at = now + STEP;
        let pending = self.bug;
        let mut outcome = self.apply(&request, effect_at);
        // Only clients that know of a lease use it, so the outcome of a grant is known. So is that of the bug.
        let may_be_lost = pending == self.bug && !matches!(request, Request::Grant { .. });
        if matches!(outcome, Outcome::Ok(_)) && may_be_lost && self.random.percent(8) {
            outcome = Outcome::Unknown("lost".to_owned());
        }
        let (id, member) = (self.id(), self.random.below(MEMBERS as u64) as usize);
        let returned = effect_at + 1 + self.random.below(LATENCY);
        self.history.operations.push(Operation {
            id,
            client: 1,
            member,
            invoked: now,
            returned,
            request,
            outcome,
        });
    }

    fn request(&mut self) -> Request {
        let everything = Range::new(Span::all());
        match self.random.below(20) {
            0..=5 => Request::Put(self.put()),
            6 => Request::Delete(Delete::new(Span::single(self.key()), true)),
            7 => Request::Delete(Delete::new(Span::new(4, 6), false)),
            8..=10 => Request::Range(Range::new(Span::single(self.key()))),
            11 => Request::Range(Range { limit: 2, ..everything }),
            12 => Request::Range(serializable(everything)),
            13 => Request::Range(self.old(everything)),
            14 | 15 => Request::Txn(self.txn()),
            16 => Request::Compact { revision: self.past() },
            17 => {
                let (lease, ttl) = (self.id() as i64, TTL_SECONDS);
                Request::Grant { lease, ttl }
            }
            18 => match self.leases.keys().next() {
                Some(&lease) => Request::KeepAlive { lease },
                None => Request::Put(self.put()),
            },
            _ => self.put_or_revoke_with_lease(),
        }
    }

    fn key(&mut self) -> Key {
        Key(self.random.below(KEYS) as u32)
    }
    fn past(&mut self) -> i64 {
        (self.state.revision - self.random.below(30) as i64).max(1)
    }
    fn old(&mut self, range: Range) -> Range {
        let revision = self.past();
        Range { revision, ..range }
    }
    fn put(&mut self) -> Put {
        let put = Put::new(self.key(), self.id());
        let prev = self.random.percent(50);
        Put { prev, ..put }
    }

    fn put_or_revoke_with_lease(&mut self) -> Request {
        let Some(&lease) = self.leases.keys().next_back() else {
            return Request::Put(self.put());
        };
        if self.random.percent(10) {
            return Request::Revoke { lease };
        }
        let value = self.id();
        let put = Put::new(Key(1_000 + value as u32), value);
        Request::Put(Put { lease, ..put })
    }

    fn txn(&mut self) -> Txn {
        let key = Key(self.random.between(REGISTERS, KEYS) as u32);
        let modified = self.state.get(key).map_or(0, |pair| pair.modified);
        let holds = self.random.percent(60);
        let compare = Compare {
            key,
            relation: Relation::Equal,
            target: Target::Modified(if holds { modified } else { modified - 1 }),
        };
        let other = Key(20 + self.random.below(3) as u32);
        let mut read = Range::new(Span::new(3, 8));
        if self.random.percent(30) {
            read = self.old(read);
        }
        let put = |value, key| {
            let put = Put::new(key, value);
            Step::Put(Put { prev: true, ..put })
        };
        Txn {
            compares: vec![compare],
            success: vec![put(self.id(), key), put(self.id(), other), Step::Range(read)],
            failure: vec![Step::Range(Range::new(Span::all()))],
        }
    }

    fn apply(&mut self, request: &Request, now: u64) -> Outcome {
        match *request {
            Request::Compact { revision } if revision <= self.compacted => {
                return refused("required revision has been compacted");
            }
            Request::Compact { revision } => self.compacted = revision,
            Request::Grant { lease, ttl } => return self.extend(lease, ttl, now),
            Request::KeepAlive { lease } => return self.extend(lease, TTL_SECONDS, now),
            Request::Revoke { lease } => {
                if self.state.attached(lease).is_some() && self.trigger(Bug::IgnoreRevocation) {
                    self.leases.remove(&lease);
                } else {
                    self.end_lease(lease, now);
                }
            }
            Request::Range(ref range) if range.serializable => return self.read_at_lagging_member(range),
            Request::Range(ref range) if range.revision > 0 && range.revision < self.compacted => {
                return refused("required revision has been compacted");
            }
            Request::Put(ref put) if put.lease != 0 && self.trigger(Bug::LoseLease) => {
                return refused("requested lease not found");
            }
            _ => return self.write(request, now),
        }
        self.ok(Body::Done)
    }

    fn write(&mut self, request: &Request, now: u64) -> Outcome {
        let mut applied = request.clone();
        if let Request::Txn(txn) = &mut applied
            && self.trigger(Bug::TakeWrongBranch)
        {
            txn.compares
                .iter_mut()
                .for_each(|compare| compare.relation = opposite(compare.relation));
        }
        let effect = self.state.evaluate(&applied);
        if self.reads_compacted(&applied, &effect.body) {
            return refused("required revision has been compacted");
        }
        let twice = matches!(request, Request::Put(_)) && self.trigger(Bug::ApplyTwice);
        self.commit(effect.changes, now);
        let outcome = self.ok(effect.body);
        if twice {
            let again = self.state.evaluate(request).changes;
            self.commit(again, now);
        }
        outcome
    }

    fn reads_compacted(&self, request: &Request, body: &Body) -> bool {
        let (Request::Txn(txn), Body::Txn { succeeded, .. }) = (request, body) else {
            return false;
        };
        let old = |step: &Step| matches!(step, Step::Range(range) if (1..self.compacted).contains(&range.revision));
        txn.branch(*succeeded).iter().any(old)
    }

    fn commit(&mut self, changes: Vec<Change>, now: u64) {
        if !changes.is_empty() {
            self.state.commit(&changes);
            self.changes.insert(self.state.revision, (now, changes));
        }
    }

    fn read_at_lagging_member(&mut self, range: &Range) -> Outcome {
        let revision = self.past().max(self.compacted);
        let range = Range {
            revision,
            ..range.clone()
        };
        let body = self.state.evaluate(&Request::Range(range)).body;
        Outcome::Ok(Answer { revision, body })
    }

    fn ok(&self, body: Body) -> Outcome {
        let revision = self.state.revision;
        Outcome::Ok(Answer { revision, body })
    }

    fn extend(&mut self, lease: i64, ttl: i64, now: u64) -> Outcome {
        self.leases.insert(lease, now + ttl as u64 * 1_000_000);
        self.ok(Body::Lease { ttl })
    }

    fn expire(&mut self, now: u64) {
        let attached = |lease: &i64| self.state.attached(*lease).is_some_and(|keys| keys.len() > 1);
        if let Some(lease) = self.leases.keys().copied().find(attached)
            && self.trigger(Bug::EndLeaseEarly)
        {
            self.end_lease(lease, now);
        }
        let expired = self.leases.iter().filter(|&(_, &expiry)| expiry < now);
        for lease in expired.map(|(&lease, _)| lease).collect::<Vec<_>>() {
            self.end_lease(lease, now);
        }
    }

    fn end_lease(&mut self, lease: i64, now: u64) {
        self.leases.remove(&lease);
        let mut changes = self.state.end_of_lease(lease);
        if changes.len() > 1 && self.trigger(Bug::ForgetKeyOfLease) {
            changes.pop();
        }
        self.commit(changes, now);
    }

    /// Adds what a run ends with: all data and the hash of each member, and the messages of its watchers.
    fn end(&mut self, now: u64) {
        for member in 0..MEMBERS {
            let everything = Request::Range(serializable(Range::new(Span::all())));
            let body = self.state.evaluate(&everything).body;
            let (revision, compacted) = (self.state.revision, self.compacted);
            let hash = Body::Hash { hash: 7, compacted };
            for (request, body) in [(everything, body), (Request::Hash { revision }, hash)] {
                let (id, outcome) = (self.id(), self.ok(body));
                self.history.operations.push(Operation {
                    id,
                    client: 0,
                    member,
                    invoked: now + 10 * LATENCY,
                    returned: now + 11 * LATENCY,
                    request,
                    outcome,
                });
            }
            self.watch(member, Span::all(), 1);
            self.watch(member, Span::new(0, 3), 30 + member as i64);
        }
    }

    /// Adds a watcher. It receives one or a few revisions at a time, with progress in between.
    fn watch(&mut self, member: usize, span: Span, start: i64) {
        let id = self.id();
        self.history.watches.push(Watch {
            id,
            member,
            requested: 0,
            span,
            start,
            prev: true,
        });
        let messages = &mut self.history.watch_messages;
        let mut message = |at, revision, content| {
            messages.push(WatchMessage {
                watch: id,
                at,
                revision,
                content,
            });
        };
        message(1, 1, WatchContent::Created);
        let (mut batch, mut last_at) = (Vec::new(), 0);
        for (&revision, (at, changes)) in self.changes.range(start..) {
            let watched = changes.iter().filter(|change| span.contains(change.key));
            batch.extend(watched.map(|change| event(revision, change)));
            last_at = at + LATENCY;
            if !batch.is_empty() && self.random.percent(70) {
                message(last_at, revision, WatchContent::Events(std::mem::take(&mut batch)));
            }
            if batch.is_empty() && self.random.percent(20) {
                message(last_at, revision, WatchContent::Progress);
            }
        }
        if !batch.is_empty() {
            message(last_at, self.state.revision, WatchContent::Events(batch));
        }
    }
}

fn serializable(range: Range) -> Range {
    let serializable = true;
    Range { serializable, ..range }
}

fn event(revision: i64, change: &Change) -> Event {
    let tombstone = Pair::from((change.key, 0, 0, revision, 0, 0));
    Event {
        put: change.after.is_some(),
        pair: change.after.unwrap_or(tombstone),
        prev: change.before,
    }
}

fn opposite(relation: Relation) -> Relation {
    match relation {
        Relation::Equal => Relation::NotEqual,
        _ => Relation::Equal,
    }
}

fn refused(reason: &str) -> Outcome {
    Outcome::Refused(reason.to_owned())
}
