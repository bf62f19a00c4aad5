//! A crash between any two steps, with unsynced sectors and names kept or lost in many combinations.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::{Model, Op, append, entry, open, options, position, run, scenario};
use crate::log::memory_disk::{FaultDecision, MemoryDisk};
use crate::log::{Log, LogOptions, SavedVote};
use crate::shared::FatalCause;

/// A random bit generator that is the same in every run.
struct Coin(u64);

impl Coin {
    fn toss(&mut self) -> bool {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        self.0 >> 40 & 1 == 1
    }
}

fn crash_at(disk: &MemoryDisk, last_step: usize) -> Arc<AtomicUsize> {
    let steps = Arc::new(AtomicUsize::new(0));
    let count = steps.clone();
    disk.inject_faults(move |_| {
        let step = count.fetch_add(1, Ordering::Relaxed);
        if step == last_step {
            FaultDecision::Crashes
        } else {
            FaultDecision::Works
        }
    });
    steps
}

/// Runs the scenario until the crash. Returns how many operations were acknowledged, and the states before and after
/// each operation that was started.
async fn run_until_crash(disk: &MemoryDisk) -> (usize, Vec<Model>) {
    let (mut states, mut model) = (vec![Model::default()], Model::default());
    let Ok(log) = open(disk) else { return (0, states) };
    for (acknowledged, op) in scenario().iter().enumerate() {
        model.apply(op);
        states.push(model.clone());
        let result = match op {
            Op::Append(entries) => {
                let reported = append(&log, entries.clone()).await;
                let flushed = log.flush().await;
                assert_eq!(*reported.lock().unwrap(), Some(flushed.is_ok()));
                flushed
            }
            op => run(&log, op).await,
        };
        if result.is_err() {
            return (acknowledged, states);
        }
    }
    (states.len() - 1, states)
}

fn check(disk: &MemoryDisk, acknowledged: usize, states: &[Model], what: &str) {
    let log = open(disk).unwrap_or_else(|error| panic!("{what}: {error}"));
    let found = Model::of(&log);
    assert!(
        states[acknowledged..].contains(&found),
        "{what}: {acknowledged} acknowledged, found {found:?}"
    );
}

async fn whatever_was_acknowledged_survives_a_crash_at_any_step() {
    let disk = MemoryDisk::default();
    let steps = crash_at(&disk, usize::MAX);
    run_until_crash(&disk).await;
    let steps = steps.load(Ordering::Relaxed);
    assert!(steps > 50);
    for step in 0..steps {
        let disk = MemoryDisk::default();
        crash_at(&disk, step);
        let (acknowledged, states) = run_until_crash(&disk).await;
        for names_kept in 0..4 {
            let mut ways: Vec<(String, Box<dyn FnMut() -> bool>)> =
                vec![("none".into(), Box::new(|| false)), ("all".into(), Box::new(|| true))];
            for seed in 0..16 {
                let mut coin = Coin(seed * 7919 + step as u64);
                ways.push((format!("seed {seed}"), Box::new(move || coin.toss())));
            }
            for (way, keeps) in ways {
                let found = disk.after_crash(names_kept, keeps);
                check(
                    &found,
                    acknowledged,
                    &states,
                    &format!("step {step}, {names_kept} names, {way}"),
                );
            }
        }
    }
}

/// Keeps every prefix and every suffix of the sectors of one large write.
async fn a_large_write_may_tear_between_any_two_sectors() {
    for kept in 0..8_usize {
        for from_the_end in [false, true] {
            let disk = MemoryDisk::default();
            let log = open(&disk).unwrap();
            run(&log, &Op::Append(vec![entry(1, 1, 40)])).await.unwrap();
            let durable = Model::of(&log);
            let before = crash_at(&disk, 1);
            let reported = append(&log, vec![entry(1, 2, 700), entry(1, 3, 1000), entry(1, 4, 900)]).await;
            assert!(log.flush().await.is_err());
            assert_eq!(*reported.lock().unwrap(), Some(false));
            assert_eq!(
                before.load(Ordering::Relaxed),
                2,
                "one write, one sync that the crash prevents"
            );
            let whole = Model::of(&log);
            let mut sector = 0;
            let found = disk.after_crash(0, || {
                sector += 1;
                if from_the_end {
                    sector > 6 - kept.min(6)
                } else {
                    sector <= kept
                }
            });
            check(
                &found,
                0,
                &[durable, whole],
                &format!("{kept} sectors, from the end {from_the_end}"),
            );
        }
    }
}

/// A log that recovered from a torn tail continues like any other.
async fn crash_after_crash_loses_nothing_acknowledged() {
    for seed in 0..60 {
        let mut coin = Coin(seed);
        let (mut disk, mut model) = (MemoryDisk::default(), Model::default());
        for round in 0..8 {
            let log = open(&disk).unwrap_or_else(|error| panic!("seed {seed}, round {round}: {error}"));
            model = {
                let found = Model::of(&log);
                assert!(
                    found.last >= model.last && found.purged >= model.purged,
                    "seed {seed}, round {round}"
                );
                found
            };
            crash_at(&disk, 3 + (seed as usize * 5 + round * 3) % 71);
            let mut next = model.last.index + 1;
            loop {
                let entries: Vec<_> = (next..next + 3).map(|index| entry(1, index, 200)).collect();
                next += 3;
                let _told = append(&log, entries.clone()).await;
                if log.flush().await.is_err() {
                    break;
                }
                model.apply(&Op::Append(entries));
                if next > 7 && coin.toss() {
                    let purge = Op::Purge(position(1, next - 7));
                    if run(&log, &purge).await.is_err() {
                        break;
                    }
                    model.apply(&purge);
                }
            }
            disk = disk.after_crash(round % 3, || coin.toss());
        }
    }
}

/// A segment whose name became durable before it had any content.
async fn a_segment_that_was_never_written_is_dropped() {
    let (disk, states) = super::reported().await;
    let last = disk.names().pop().unwrap();
    let next = format!("{:016x}.log", u64::from_str_radix(&last[..16], 16).unwrap() + 1);
    disk.overwrite(&next, vec![0; 4096]);
    let log = open(&disk).unwrap();
    assert_eq!(Some(&Model::of(&log)), states.last());
    assert!(!disk.names().contains(&next));
    run(&log, &Op::Append((40..90).map(|index| entry(2, index, 90)).collect()))
        .await
        .unwrap();
    assert_eq!(open(&disk).unwrap().state().last, position(2, 89));
}

/// A leader commits what a quorum of other members has, even if it still waits for the disk here.
async fn a_commit_index_is_never_beyond_the_log() {
    let disk = MemoryDisk::default();
    let one_by_one = LogOptions {
        batch_bytes_max: 1,
        ..options()
    };
    let (log, writer) = Log::open(Arc::new(disk.clone()), one_by_one, FatalCause::new()).unwrap();
    let _first = append(&log, vec![entry(1, 1, 10)]).await;
    let _second = append(&log, vec![entry(1, 2, 10)]).await;
    log.hint_committed(position(1, 2));
    // Create, rename, write, sync, sync of names: then the write of the second entry.
    crash_at(&disk, 5);
    tokio::spawn(writer.run_as_task());
    assert!(log.flush().await.is_err());
    let state = open(&disk.after_crash(0, || false)).unwrap().state();
    assert_eq!(state.last, position(1, 1));
    assert!(state.committed.index <= state.last.index, "{state:?}");
}

async fn a_commit_index_beyond_the_log_is_repaired() {
    let disk = MemoryDisk::default();
    let log = open(&disk).unwrap();
    for op in [
        Op::Append((1..4).map(|index| entry(1, index, 10)).collect()),
        Op::Committed(position(1, 3)),
        // Raft would never do this. It produces what an earlier version could leave after a crash.
        Op::Truncate(position(1, 1)),
    ] {
        run(&log, &op).await.unwrap();
    }
    let state = open(&disk).unwrap().state();
    assert_eq!((state.last, state.committed), (position(1, 1), position(1, 1)));
}

/// Every segment begins with the vote, so that older ones can be deleted. A segment whose first write was cut short
/// does not.
async fn a_vote_survives_a_first_write_that_was_cut_short() {
    let disk = MemoryDisk::default();
    let log = open(&disk).unwrap();
    let vote = SavedVote {
        term: 5,
        voted_for: 7,
        committed: false,
    };
    run(&log, &Op::Vote(vote)).await.unwrap();
    run(&log, &Op::Append(vec![entry(1, 1, 3000)])).await.unwrap();
    // Create, rename, write: the sync does not happen.
    crash_at(&disk, 3);
    let _told = append(&log, vec![entry(1, 2, 1500)]).await;
    assert!(log.flush().await.is_err());
    let mut sector = 0;
    let disk = disk.after_crash(2, || {
        sector += 1;
        sector == 1
    });
    assert_eq!(disk.names().len(), 2, "the new segment has its name and its header");

    let log = open(&disk).unwrap();
    run(&log, &Op::Append(vec![entry(1, 2, 10)])).await.unwrap();
    run(&log, &Op::Purge(position(1, 1))).await.unwrap();
    assert_eq!(open(&disk).unwrap().state().vote, Some(vote));
}

test_each_format!(
    whatever_was_acknowledged_survives_a_crash_at_any_step,
    a_large_write_may_tear_between_any_two_sectors,
    crash_after_crash_loses_nothing_acknowledged,
    a_segment_that_was_never_written_is_dropped,
    a_commit_index_is_never_beyond_the_log,
    a_commit_index_beyond_the_log_is_repaired,
    a_vote_survives_a_first_write_that_was_cut_short
);
