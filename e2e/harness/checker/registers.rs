//! Checks linearizability without using revisions, for keys that are only read and written alone.
//!
//! Such a key is a register. The search follows requests and responses in time, and keeps every possible configuration:
//! the value, and which of the pending operations have taken effect. This is Wing and Gong's search, run forwards as Lowe
//! describes it.

use std::collections::{HashMap, HashSet};

use super::report::{Guarantee, Report};
use crate::history::{Body, History, Key, Operation, Request, Span, Step};

/// Operations that are checked for each key.
const SAMPLE_MAX: usize = 4_000;
/// Operations that may be pending at once. Those of unknown outcome stay pending.
const PENDING_MAX: usize = 16;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Action {
    /// None is a deletion.
    Write(Option<u64>),
    Read(Option<u64>),
}

#[derive(Debug, Clone, Copy)]
struct Call<'a> {
    action: Action,
    invoked: u64,
    /// None if the outcome is unknown.
    returned: Option<u64>,
    operation: &'a Operation,
}

pub fn check(history: &History, report: &mut Report) {
    let mut calls: HashMap<Key, Vec<Call<'_>>> = HashMap::new();
    let shared: HashSet<Span> = history.operations.iter().flat_map(shared_spans).collect();
    for operation in &history.operations {
        let Some((key, call)) = call(operation) else { continue };
        if !shared.iter().any(|span| span.contains(key)) {
            calls.entry(key).or_default().push(call);
        }
    }
    let mut ordered = 0;
    for (key, mut calls) in calls {
        calls.sort_by_key(|call| call.invoked);
        ordered += check_register(key, &sample(calls), report);
    }
    report.figure("operations in linear order", ordered as u64);
}

/// Returns the keys that transactions, leases and deletions of ranges write.
fn shared_spans(operation: &Operation) -> Vec<Span> {
    match &operation.request {
        Request::Put(put) if put.lease != 0 => vec![Span::single(put.key)],
        Request::Delete(delete) if delete.span.width() != 1 => vec![delete.span],
        Request::Txn(txn) => {
            let written = txn.steps().filter_map(|step| match step {
                Step::Put(put) => Some(Span::single(put.key)),
                Step::Delete(delete) => Some(delete.span),
                Step::Range(_) => None,
            });
            written.collect()
        }
        _ => Vec::new(),
    }
}

fn call(operation: &Operation) -> Option<(Key, Call<'_>)> {
    if operation.refusal().is_some() {
        return None;
    }
    let body = operation.answer().map(|answer| &answer.body);
    let (key, action) = match (&operation.request, body) {
        (Request::Put(put), _) => (put.key, Action::Write(Some(put.value))),
        (Request::Delete(delete), _) if delete.span.width() == 1 => (delete.span.from, Action::Write(None)),
        (Request::Range(range), Some(Body::Range { pairs, .. }))
            if range.span.width() == 1 && range.revision == 0 && !range.serializable =>
        {
            (range.span.from, Action::Read(pairs.first().map(|pair| pair.value)))
        }
        _ => return None,
    };
    let call = Call {
        action,
        invoked: operation.invoked,
        returned: body.map(|_| operation.returned),
        operation,
    };
    Some((key, call))
}

/// Returns the first calls. Those that had not returned when the sample ends count as unknown.
fn sample(mut calls: Vec<Call<'_>>) -> Vec<Call<'_>> {
    let end = calls.get(SAMPLE_MAX).map_or(u64::MAX, |call| call.invoked);
    calls.truncate(SAMPLE_MAX);
    for call in &mut calls {
        call.returned = call.returned.filter(|&returned| returned < end);
    }
    let finished = calls.iter().filter(|call| call.returned.is_some());
    let read: HashSet<_> = finished.filter_map(|call| value_read(call.action)).collect();
    // An unfinished read proves nothing. An unfinished write only matters if its value was read.
    calls.retain(|call| {
        let is_read = |value: Option<u64>| value.is_none_or(|value| read.contains(&value));
        call.returned.is_some() || matches!(call.action, Action::Write(value) if is_read(value))
    });
    calls
}

fn value_read(action: Action) -> Option<u64> {
    match action {
        Action::Read(value) => value,
        Action::Write(_) => None,
    }
}

/// The value, and a bit for the slot of each pending call that has taken effect.
type Configuration = (Option<u64>, u32);

/// Returns how many calls could be put in order.
fn check_register(key: Key, calls: &[Call<'_>], report: &mut Report) -> usize {
    let invocations = calls.iter().enumerate().map(|(index, call)| (call.invoked, 0, index));
    let mut moments: Vec<_> = invocations.collect();
    let returns = calls.iter().enumerate();
    moments.extend(returns.filter_map(|(index, call)| Some((call.returned?, 1, index))));
    moments.sort_unstable();
    let mut slots: [Option<usize>; PENDING_MAX] = [None; PENDING_MAX];
    let mut possible: HashSet<Configuration> = HashSet::from([(None, 0)]);
    let mut ordered = 0;
    for (_, returns, index) in moments {
        if returns == 0 {
            let Some(free) = slots.iter_mut().find(|slot| slot.is_none()) else {
                return ordered;
            };
            *free = Some(index);
            continue;
        }
        let slot = slots.iter().position(|&pending| pending == Some(index));
        let slot = slot.expect("a call is invoked before it returns");
        possible = after_return(&possible, slot, &slots, calls);
        slots[slot] = None;
        ordered += 1;
        if possible.is_empty() {
            let text = format!("{key} has no linear order beyond {}", calls[index].operation);
            report.add(Guarantee::Linearizability, text);
            return ordered;
        }
    }
    ordered
}

/// Returns every configuration in which the call in this slot has taken effect, with its bit cleared.
fn after_return(
    possible: &HashSet<Configuration>,
    slot: usize,
    slots: &[Option<usize>],
    calls: &[Call<'_>],
) -> HashSet<Configuration> {
    let (mut seen, mut done) = (possible.clone(), HashSet::new());
    let mut open: Vec<_> = possible.iter().copied().collect();
    while let Some((value, effective)) = open.pop() {
        if effective & 1 << slot != 0 {
            done.insert((value, effective & !(1 << slot)));
            continue;
        }
        for (bit, pending) in slots.iter().enumerate() {
            let Some(call) = pending.map(|index| calls[index]).filter(|_| effective & 1 << bit == 0) else {
                continue;
            };
            let after = match call.action {
                Action::Write(after) => after,
                Action::Read(read) if read == value => value,
                Action::Read(_) => continue,
            };
            let next = (after, effective | 1 << bit);
            if seen.insert(next) {
                open.push(next);
            }
        }
    }
    done
}
