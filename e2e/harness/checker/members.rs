//! Checks that all members have the same data.

use std::collections::HashMap;

use super::report::{Guarantee, Report};
use crate::history::{Body, History, Operation, Request};

pub fn check(history: &History, report: &mut Report) {
    let mut hashes: HashMap<(i64, i64), (u32, &Operation)> = HashMap::new();
    for operation in &history.operations {
        let body = operation.answer().map(|answer| &answer.body);
        if let (&Request::Hash { revision }, Some(&Body::Hash { hash, compacted })) = (&operation.request, body) {
            let (first, by) = hashes.entry((revision, compacted)).or_insert((hash, operation));
            if *first != hash {
                let text = format!("different data at revision {revision}: {by} and {operation}");
                report.add(Guarantee::MembersAgree, text);
            }
        }
    }
    report.figure("hashes", hashes.len() as u64);
}
