//! Transactions: choose the branches, check every operation in them, then run them all.

use taffrail_proto::etcdserverpb::request_op::Request;
use taffrail_proto::etcdserverpb::response_op::Response as OpResponse;
use taffrail_proto::etcdserverpb::{
    DeleteRangeRequest, PutRequest, RangeRequest, RangeResponse, ResponseHeader, ResponseOp, TxnRequest, TxnResponse,
};
use taffrail_proto::mvccpb::Event;

use super::txn_reads::{self, UnreadRange, UnreadTxn};
use super::{EntryOutcome, compare, header, kv};
use crate::mvcc::{self, Change, Current, KeysAt, Writer};
use crate::{Allowance, ApplyError, RangeError, Response, StoreFailure, Unlimited, View};

/// A transaction with its branches chosen.
struct ChosenBranches<'a> {
    succeeded: bool,
    steps: Vec<TxnStep<'a>>,
}

enum TxnStep<'a> {
    Range(&'a RangeRequest),
    Put(&'a PutRequest),
    DeleteRange(&'a DeleteRangeRequest),
    Txn(ChosenBranches<'a>),
    Nothing,
}

/// Evaluates all compares, including nested ones, on the state before the transaction.
fn decide<'a>(current: Current<'_>, txn: &'a TxnRequest) -> Result<ChosenBranches<'a>, StoreFailure> {
    let succeeded = compare::all_hold(current, &txn.compare)?;
    let ops = if succeeded { &txn.success } else { &txn.failure };
    let steps = ops.iter().map(|op| {
        Ok(match &op.request {
            Some(Request::RequestRange(range)) => TxnStep::Range(range),
            Some(Request::RequestPut(put)) => TxnStep::Put(put),
            Some(Request::RequestDeleteRange(delete)) => TxnStep::DeleteRange(delete),
            Some(Request::RequestTxn(nested)) => TxnStep::Txn(decide(current, nested)?),
            None => TxnStep::Nothing,
        })
    });
    Ok(ChosenBranches {
        succeeded,
        steps: steps.collect::<Result<_, StoreFailure>>()?,
    })
}

impl<'a> ChosenBranches<'a> {
    fn ranges(&self) -> Vec<&'a RangeRequest> {
        let mut ranges = Vec::new();
        for step in &self.steps {
            match step {
                TxnStep::Range(range) => ranges.push(*range),
                TxnStep::Txn(nested) => ranges.extend(nested.ranges()),
                _ => {}
            }
        }
        ranges
    }
}

pub(super) fn txn(writer: &mut Writer, request: &TxnRequest, events: &mut Vec<Event>) -> EntryOutcome {
    let path = decide(writer.current(), request)?;
    if let Err(refused) = check(writer, &path)? {
        return Ok(Err(refused));
    }
    let mut unread = (!txn_reads::are_short(writer.current(), &path.ranges())?).then(Vec::new);
    if unread.is_some() {
        // Other threads see only committed versions, so the entries before this transaction must be committed.
        writer.commit()?;
    }
    let mut change = writer.begin();
    let mut response = run(writer, &mut change, &path, &mut unread)?;
    response.header = header(change.revision());
    *events = writer.finish(change);
    Ok(Ok(match unread {
        Some(ranges) => {
            let before = writer.committed().clone();
            Response::UnreadTxn(Box::new(UnreadTxn::new(before, events, ranges, response)))
        }
        None => Response::Txn(response),
    }))
}

/// Refuses the transaction with the error of the first operation that would be refused.
fn check(writer: &Writer, path: &ChosenBranches<'_>) -> Result<Result<(), ApplyError>, StoreFailure> {
    let (revision, floor) = (writer.state().row.revision, writer.state().row.floor);
    for step in &path.steps {
        let checked = match step {
            TxnStep::Range(range) => match mvcc::range_in_txn(range.revision, revision, floor) {
                Ok(()) => Ok(()),
                Err(RangeError::Compacted(why)) => Err(why.into()),
                Err(RangeError::FutureRevision(why)) => Err(why.into()),
                Err(other) => return Err(failure_of(other)),
            },
            TxnStep::Put(put) => kv::check_put(writer, put)?,
            TxnStep::Txn(nested) => check(writer, nested)?,
            TxnStep::DeleteRange(_) | TxnStep::Nothing => Ok(()),
        };
        if checked.is_err() {
            return Ok(checked);
        }
    }
    Ok(Ok(()))
}

fn run(
    writer: &mut Writer,
    change: &mut Change,
    path: &ChosenBranches<'_>,
    unread: &mut Option<Vec<UnreadRange>>,
) -> Result<TxnResponse, StoreFailure> {
    let mut responses = Vec::with_capacity(path.steps.len());
    for step in &path.steps {
        let response = match step {
            TxnStep::Range(range) => Some(OpResponse::ResponseRange(range_in(writer, change, range, unread)?)),
            TxnStep::Put(put) => Some(OpResponse::ResponsePut(kv::put_in(writer, change, put)?)),
            TxnStep::DeleteRange(delete) => Some(OpResponse::ResponseDeleteRange(kv::delete_range_in(
                writer, change, delete,
            )?)),
            TxnStep::Txn(nested) => Some(OpResponse::ResponseTxn(run(writer, change, nested, unread)?)),
            TxnStep::Nothing => None,
        };
        responses.push(ResponseOp { response });
    }
    // As in etcd, a nested transaction's header stays empty.
    Ok(TxnResponse {
        header: Some(ResponseHeader::default()),
        succeeded: path.succeeded,
        responses,
    })
}

/// A range sees the earlier changes of the same transaction. If ranges are left `unread`, this one is only noted there.
fn range_in(
    writer: &Writer,
    change: &Change,
    request: &RangeRequest,
    unread: &mut Option<Vec<UnreadRange>>,
) -> Result<RangeResponse, StoreFailure> {
    let newest = change.revision();
    let Some(unread) = unread else {
        return KeysAt::new(writer.current(), newest, newest)
            .range(request, &mut Unlimited)
            .map_err(failure_of);
    };
    unread.push(UnreadRange {
        request: request.clone(),
        changes: change.events.len(),
        newest,
    });
    Ok(RangeResponse::default())
}

/// A range at a checked revision and without a memory limit can fail only in the engine.
fn failure_of(error: RangeError) -> StoreFailure {
    match error {
        RangeError::Failure(failure) => failure,
        other => std::io::Error::other(other).into(),
    }
}

/// Runs a transaction without writes on a view.
pub(crate) fn read_txn(
    view: &View,
    request: &TxnRequest,
    allowance: &mut dyn Allowance,
) -> Result<TxnResponse, RangeError> {
    let path = decide(view.current(), request)?;
    check_reads(view, &path)?;
    let mut response = run_reads(view, &path, allowance)?;
    response.header = header(view.revision());
    Ok(response)
}

fn check_reads(view: &View, path: &ChosenBranches<'_>) -> Result<(), RangeError> {
    path.steps.iter().try_for_each(|step| match step {
        TxnStep::Range(range) => mvcc::range_in_txn(range.revision, view.revision(), view.compacted()),
        TxnStep::Txn(nested) => check_reads(view, nested),
        _ => Ok(()),
    })
}

fn run_reads(view: &View, path: &ChosenBranches<'_>, allowance: &mut dyn Allowance) -> Result<TxnResponse, RangeError> {
    let responses = path.steps.iter().map(|step| {
        let response = match step {
            TxnStep::Range(range) => Some(OpResponse::ResponseRange(view.query(range, allowance, false)?.0)),
            TxnStep::Txn(nested) => Some(OpResponse::ResponseTxn(run_reads(view, nested, allowance)?)),
            TxnStep::Put(_) | TxnStep::DeleteRange(_) | TxnStep::Nothing => None,
        };
        Ok(ResponseOp { response })
    });
    let responses = responses.collect::<Result<_, RangeError>>()?;
    Ok(TxnResponse {
        header: Some(ResponseHeader::default()),
        succeeded: path.succeeded,
        responses,
    })
}
