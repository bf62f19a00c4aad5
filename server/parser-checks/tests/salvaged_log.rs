//! Which entries of a damaged raft log count as committed.

use taffrail_consensus::log::SalvagedLog;
use taffrail_parser_checks::raft_log::RecordKind::{self, Blank, Committed, Truncate};
use taffrail_parser_checks::raft_log::segment;
use taffrail_store::Position;

/// A leader of term 2 replaces entries 3 and 4.
const RECORDS: [(RecordKind, u64, u64); 10] = [
    (Blank, 1, 1),
    (Blank, 1, 2),
    (Committed, 1, 1),
    (Blank, 1, 3),
    (Blank, 1, 4),
    (Truncate, 1, 2),
    (Blank, 2, 3),
    (Blank, 2, 4),
    (Committed, 2, 4),
    (Blank, 2, 5),
];
const COMMITTED: [(u64, u64); 4] = [(1, 1), (1, 2), (2, 3), (2, 4)];

/// `damaged` has a bit for each record.
fn committed_after((term, index): (u64, u64), damaged: u32) -> Vec<(u64, u64)> {
    let mut bytes = segment(1, 1, Position::default(), &RECORDS);
    for number in (0..RECORDS.len()).filter(|number| damaged >> number & 1 == 1) {
        bytes[64 + 40 * number + 16] ^= 1;
    }
    let folder = tempfile::tempdir().expect("a folder");
    std::fs::write(folder.path().join("0000000000000001.log"), bytes).expect("written");
    let log = SalvagedLog::open(folder.path()).expect("opened");
    assert_eq!(log.damage.is_empty(), damaged == 0);
    let entries = log
        .after(Position::new(term, index))
        .map(|salvaged| salvaged.expect("readable"));
    let positions = entries
        .filter(|salvaged| salvaged.is_committed)
        .map(|salvaged| salvaged.entry.position);
    positions.map(|position| (position.term, position.index)).collect()
}

#[test]
fn no_damage_makes_a_discarded_or_uncommitted_entry_count() {
    for damaged in 0..1 << RECORDS.len() {
        for applied in [(0, 0)].into_iter().chain(COMMITTED) {
            let found = committed_after(applied, damaged);
            assert!(
                COMMITTED[applied.1 as usize..].starts_with(&found),
                "{damaged:b}: {found:?}"
            );
        }
    }
}

#[test]
fn entries_after_the_damage_count_if_they_continue_the_state() {
    assert_eq!(committed_after((0, 0), 0), COMMITTED);
    assert_eq!(committed_after((1, 1), 1), COMMITTED[1..]);
    assert_eq!(committed_after((1, 2), 1 << 5), COMMITTED[2..]);
    assert_eq!(committed_after((1, 3), 0), []);
}
