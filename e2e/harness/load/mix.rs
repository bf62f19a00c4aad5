//! Generates random requests.
//!
//! Registers are keys that only requests for a single key use. Shared keys are for transactions and ranges. Each lease
//! has keys of its own.

use std::collections::HashMap;

use super::shared::Shared;
use crate::history::{Compare, Delete, Key, Pair, Put, Range, Relation, Request, Span, Step, Target, Txn};
use crate::random::Random;

const REGISTERS: u64 = 4;
const SHARED_TO: u64 = 16;
/// Written only at the end of a run.
pub const MARK: Key = Key(900);
const LEASE_KEYS_FROM: u32 = 1_000;
/// How far back reads and watches of old revisions go.
pub const PAST_REVISIONS: u64 = 400;
/// How far after the newest revision watches may start.
pub const FUTURE_REVISIONS: u64 = 50;
const KEYS_PER_TXN_MAX: u64 = 4;

#[derive(Debug, Clone, Copy)]
enum Kind {
    Put,
    Delete,
    DeleteRange,
    Get,
    GetRange,
    Serializable,
    Old,
    Txn,
}

const WEIGHTS: [(u64, Kind); 8] = [
    (28, Kind::Put),
    (6, Kind::Delete),
    (2, Kind::DeleteRange),
    (22, Kind::Get),
    (8, Kind::GetRange),
    (8, Kind::Serializable),
    (6, Kind::Old),
    (20, Kind::Txn),
];

pub fn lease_keys() -> Span {
    Span {
        from: Key(LEASE_KEYS_FROM),
        ..Span::all()
    }
}
pub fn lease_key(number: u64) -> Key {
    Key(LEASE_KEYS_FROM + number as u32)
}
pub fn read(span: Span) -> Request {
    Request::Range(Range::new(span))
}
pub fn plain_put(key: Key, value: u64) -> Request {
    Request::Put(Put::new(key, value))
}
/// Returns the request with a new value, because values identify their writer.
pub fn with_new_value(request: &Request, value: impl FnOnce() -> u64) -> Request {
    match request {
        Request::Put(put) => Request::Put(Put {
            value: value(),
            ..put.clone()
        }),
        other => other.clone(),
    }
}

/// Generates the requests of one client.
pub struct Mix<'a> {
    pub shared: &'a Shared,
    pub random: Random,
    /// The newest pairs that the client has read, so that comparisons often hold.
    pub seen: HashMap<Key, Pair>,
}

impl Mix<'_> {
    pub fn request(&mut self) -> Request {
        match self.random.weighted(&WEIGHTS) {
            Kind::Put => Request::Put(self.put_anywhere()),
            Kind::Delete => Request::Delete(Delete::new(Span::single(self.any_key()), self.random.percent(50))),
            Kind::DeleteRange => Request::Delete(Delete::new(self.shared_span(), self.random.percent(50))),
            Kind::Get => read(Span::single(self.any_key())),
            Kind::GetRange => Request::Range(Range {
                limit: self.limit(),
                ..self.range()
            }),
            Kind::Serializable => Request::Range(Range {
                serializable: true,
                ..self.range()
            }),
            Kind::Old => Request::Range(Range {
                revision: self.past(),
                serializable: self.random.percent(40),
                ..self.range()
            }),
            Kind::Txn => Request::Txn(self.txn()),
        }
    }

    /// Returns a revision that is probably not compacted yet, or now and then one that was compacted recently.
    pub fn past(&mut self) -> i64 {
        let floor = self.shared.compacted() - if self.random.percent(5) { 20 } else { 0 };
        let newest = self.shared.newest();
        // The newest ones may not be applied everywhere yet.
        let back_max = self.random.weighted(&[(1, 3), (1, PAST_REVISIONS)]);
        (newest - self.random.below(back_max) as i64)
            .max(floor)
            .max(self.shared.settings.base)
    }

    fn any_key(&mut self) -> Key {
        if self.random.percent(40) {
            Key(self.random.below(REGISTERS) as u32)
        } else {
            self.shared_key()
        }
    }

    fn shared_key(&mut self) -> Key {
        Key(self.random.between(REGISTERS, SHARED_TO) as u32)
    }

    fn shared_span(&mut self) -> Span {
        let from = self.shared_key();
        Span {
            from,
            to: Key(from.0 + self.random.between(2, 5) as u32),
        }
    }

    fn put_anywhere(&mut self) -> Put {
        let key = self.any_key();
        self.put(key)
    }

    fn put(&mut self, key: Key) -> Put {
        let put = Put::new(key, self.shared.recorder.id());
        let prev = self.random.percent(30);
        Put { prev, ..put }
    }

    fn range(&mut self) -> Range {
        let span = match self.random.below(4) {
            0 => Span::all(),
            1 => Span::single(self.any_key()),
            _ => self.shared_span(),
        };
        Range {
            descending: self.random.percent(20),
            ..Range::new(span)
        }
    }

    fn limit(&mut self) -> i64 {
        if self.random.percent(30) {
            self.random.between(1, 4) as i64
        } else {
            0
        }
    }

    fn txn(&mut self) -> Txn {
        let compared = self.shared_key();
        let mut compares = vec![self.compare(compared)];
        if self.random.percent(30) {
            let another = self.shared_key();
            compares.push(self.compare(another));
        }
        let success = self.steps(compared);
        let failure = if self.random.percent(30) {
            self.steps(compared)
        } else {
            vec![Step::Range(self.range())]
        };
        Txn {
            compares,
            success,
            failure,
        }
    }

    fn compare(&mut self, key: Key) -> Compare {
        let seen = self.seen.get(&key);
        let (modified, version, value) = seen.map_or((0, 0, 0), |pair| (pair.modified, pair.version, pair.value));
        let created = seen.map_or(0, |pair| pair.created);
        let (relation, target) = match self.random.below(7) {
            0 | 1 => (Relation::Equal, Target::Modified(modified)),
            2 => (Relation::Less, Target::Modified(self.past())),
            3 => (Relation::Equal, Target::Version(version)),
            4 => (Relation::NotEqual, Target::Value(value)),
            5 => (Relation::Equal, Target::Value(value)),
            _ => (Relation::Greater, Target::Created(created - 1)),
        };
        Compare { key, relation, target }
    }

    /// Returns a put and a few other steps. Transactions never only delete: if the outcome of one is unknown, the checker
    /// recognises it by the value of a put.
    fn steps(&mut self, first: Key) -> Vec<Step> {
        let others = (REGISTERS..SHARED_TO).map(|key| Key(key as u32));
        let mut others: Vec<_> = others.filter(|&key| key != first).collect();
        self.random.shuffle(&mut others);
        let mut steps = vec![Step::Put(self.put(first))];
        for &key in others.iter().take(self.random.below(KEYS_PER_TXN_MAX) as usize) {
            let step = match self.random.below(4) {
                0 => Step::Delete(Delete::new(Span::single(key), self.random.percent(50))),
                1 => Step::Range(self.range_in_txn()),
                _ => Step::Put(self.put(key)),
            };
            steps.push(step);
        }
        self.random.shuffle(&mut steps);
        steps
    }

    fn range_in_txn(&mut self) -> Range {
        let old = self.shared.settings.old_reads_in_txns && self.random.percent(40);
        Range {
            revision: if old { self.past() } else { 0 },
            limit: self.limit(),
            ..self.range()
        }
    }
}
