//! Disks that return errors, or do not return.

use std::io::ErrorKind;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use super::{Model, Op, append, entry, open, options, position, run};
use crate::log::Log;
use crate::log::memory_disk::{FaultDecision, MemoryDisk, Step};
use crate::shared::FatalCause;

/// Makes only this step fail, and counts the steps of its kind.
fn failing(disk: &MemoryDisk, step: Step, kind: ErrorKind) -> Arc<AtomicUsize> {
    let seen = Arc::new(AtomicUsize::new(0));
    let count = seen.clone();
    disk.inject_faults(move |now| {
        if now != step {
            return FaultDecision::Works;
        }
        count.fetch_add(1, Ordering::Relaxed);
        FaultDecision::Fails(kind)
    });
    seen
}

async fn a_failed_fsync_is_never_retried() {
    let disk = MemoryDisk::default();
    let failure = FatalCause::new();
    let (log, writer) = Log::open(Arc::new(disk.clone()), options(), failure.clone()).unwrap();
    tokio::spawn(writer.run_as_task());
    run(&log, &Op::Append(vec![entry(1, 1, 10)])).await.unwrap();

    let syncs = failing(&disk, Step::Sync, ErrorKind::Other);
    let first = append(&log, vec![entry(1, 2, 10)]).await;
    assert!(log.flush().await.is_err());
    let second = append(&log, vec![entry(1, 3, 10)]).await;
    assert!(log.flush().await.is_err());
    assert_eq!(
        (*first.lock().unwrap(), *second.lock().unwrap()),
        (Some(false), Some(false))
    );
    assert_eq!(syncs.load(Ordering::Relaxed), 1);
    assert!(failure.get().unwrap().contains("what reached the disk is unknown"));
}

async fn a_full_disk_acknowledges_nothing() {
    let disk = MemoryDisk::default();
    let log = open(&disk).unwrap();
    run(&log, &Op::Append(vec![entry(1, 1, 10)])).await.unwrap();
    let before = Model::of(&log);
    failing(&disk, Step::Create, ErrorKind::StorageFull);
    // The entry does not fit into the current segment.
    let reported = append(&log, vec![entry(1, 2, 8000)]).await;
    assert!(log.flush().await.unwrap_err().to_string().contains("cannot be written"));
    assert_eq!(*reported.lock().unwrap(), Some(false));
    disk.inject_faults(|_| FaultDecision::Works);
    assert_eq!(Model::of(&open(&disk).unwrap()), before);
}

async fn each_kind_of_failure_stops_the_writer() {
    for step in [Step::Create, Step::Rename, Step::Write, Step::Sync, Step::SyncNames] {
        let disk = MemoryDisk::default();
        let log = open(&disk).unwrap();
        run(&log, &Op::Append(vec![entry(1, 1, 10)])).await.unwrap();
        failing(&disk, step, ErrorKind::Other);
        let reported = append(&log, vec![entry(1, 2, 8000)]).await;
        assert!(log.flush().await.is_err(), "{step:?}");
        assert_eq!(*reported.lock().unwrap(), Some(false), "{step:?}");
        disk.inject_faults(|_| FaultDecision::Works);
        assert!(log.flush().await.is_err(), "{step:?}: the log must stay closed");
    }
}

async fn a_purged_segment_that_cannot_be_removed_does_no_harm() {
    let (disk, states) = super::reported().await;
    let log = open(&disk).unwrap();
    disk.inject_faults(|step| match step {
        Step::Remove | Step::Rename => FaultDecision::Fails(ErrorKind::PermissionDenied),
        _ => FaultDecision::Works,
    });
    let up_to = states.last().unwrap().entries[25].0;
    log.purge(up_to).await.unwrap();
    assert_eq!(disk.names().len(), 3);
    disk.inject_faults(|_| FaultDecision::Works);
    let after = Model::of(&open(&disk).unwrap());
    assert_eq!((after.purged, after.entries[0].0.index), (up_to, up_to.index + 1));
}

async fn later_damage_is_an_error_for_the_reader() {
    let (disk, states) = super::reported().await;
    let name = disk.names().remove(0);
    let log = open(&disk).unwrap();
    let file = crate::log::disk::LogDisk::open(&disk, &name).unwrap();
    file.write_at(&[0xff; 3000], 600).unwrap();
    let first = states.last().unwrap().entries[0].0.index;
    let error = log.read(first..first + 20, usize::MAX).unwrap_err();
    assert!(error.to_string().contains("cannot be read back"), "{error}");
}

/// Otherwise a leader whose disk hangs in such a step would keep its leadership.
async fn every_wait_of_the_writer_for_the_disk_counts_as_a_stall() {
    let disk = MemoryDisk::default();
    let log = open(&disk).unwrap();
    let steps = Arc::new(Mutex::new(Vec::new()));
    let (watched, seen) = (log.clone(), steps.clone());
    disk.inject_faults(move |step| {
        seen.lock().unwrap().push((step, watched.stalled_for()));
        FaultDecision::Works
    });
    for index in 1..=10 {
        run(&log, &Op::Append(vec![entry(1, index, 3000)])).await.unwrap();
    }
    run(&log, &Op::Purge(position(1, 9))).await.unwrap();
    log.flush().await.unwrap();

    let steps = steps.lock().unwrap();
    assert!(steps.iter().any(|(step, _)| *step == Step::Remove));
    for (step, stalled_for) in steps.iter() {
        assert!(!stalled_for.is_zero(), "{step:?}");
    }
    assert!(log.stalled_for().is_zero());
}

test_each_format!(
    a_failed_fsync_is_never_retried,
    a_full_disk_acknowledges_nothing,
    each_kind_of_failure_stops_the_writer,
    a_purged_segment_that_cannot_be_removed_does_no_harm,
    later_damage_is_an_error_for_the_reader,
    every_wait_of_the_writer_for_the_disk_counts_as_a_stall
);
