//! The files of purged segments are reused, and their old content does not come back.

use std::ops::Range;
use std::sync::{Arc, Mutex};

use taffrail_store::{Content, Entry};

use super::{FORMAT, Model, Op, append, entry, open, options, position, run};
use crate::log::disk::LogDisk;
use crate::log::format::{LogRecord, RecordKind, SegmentFormat, SegmentHeader, salt};
use crate::log::memory_disk::{FaultDecision, MemoryDisk, Step};
use crate::log::spare::Spares;
use crate::log::{Log, LoggedRecord, OpenLogError, SalvagedLog, StoppedLog, payload};

/// Writes one segment for each index, purges by size, and returns the operations on the disk.
async fn steady_load(disk: &MemoryDisk, log: &Log, indexes: Range<u64>) -> Vec<Step> {
    let steps = Arc::new(Mutex::new(Vec::new()));
    let seen = steps.clone();
    disk.inject_faults(move |step| {
        seen.lock().unwrap().push(step);
        FaultDecision::Works
    });
    for index in indexes {
        run(log, &Op::Append(vec![entry(1, index, 3000)])).await.unwrap();
        if let Some(up_to) = log.excess_up_to(index) {
            log.purge(position(1, up_to)).await.unwrap();
        }
    }
    steps.lock().unwrap().clone()
}

fn request(index: u64, value: Vec<u8>) -> Entry {
    Entry {
        position: position(1, index),
        content: Content::Request(value.into()),
    }
}

/// Returns a log of three entries. Its last segment has the file that held the first value.
async fn log_over(old_value: Vec<u8>) -> (MemoryDisk, Log) {
    let disk = MemoryDisk::default();
    let log = open(&disk).unwrap();
    for op in [
        Op::Append(vec![request(1, old_value)]),
        Op::Append(vec![entry(1, 2, 3700)]),
        Op::Purge(position(1, 1)),
        Op::Append(vec![entry(1, 3, 200)]),
    ] {
        run(&log, &op).await.unwrap();
    }
    assert_eq!(disk.names(), ["0000000000000002.log", "0000000000000003.log"]);
    (disk, log)
}

#[tokio::test]
async fn a_steady_load_creates_no_files_and_needs_no_more_fsyncs() {
    let mut counts = Vec::new();
    for format in [SegmentFormat::Plain, SegmentFormat::Stamped] {
        FORMAT.set(format);
        let disk = MemoryDisk::default();
        let log = open(&disk).unwrap();
        steady_load(&disk, &log, 1..10).await;
        let steps = steady_load(&disk, &log, 10..60).await;
        assert_eq!(steps.contains(&Step::Create), format == SegmentFormat::Plain);
        let count = |kind| steps.iter().filter(|step| **step == kind).count();
        counts.push([Step::Write, Step::Sync, Step::SyncNames].map(count));
    }
    assert_eq!(counts[0], counts[1]);
}

#[tokio::test]
async fn few_files_are_kept_and_none_while_the_disk_is_short() {
    let disk = MemoryDisk::default();
    let log = open(&disk).unwrap();
    for index in 1..=20 {
        run(&log, &Op::Append(vec![entry(1, index, 3000)])).await.unwrap();
    }
    log.purge(position(1, 19)).await.unwrap();
    assert_eq!(disk.names().len(), 6);
    log.set_disk_short(true);
    log.flush().await.unwrap();
    assert_eq!(disk.names().len(), 1);
}

#[tokio::test]
async fn a_log_of_format_1_keeps_its_format() {
    let disk = MemoryDisk::default();
    FORMAT.set(SegmentFormat::Plain);
    steady_load(&disk, &open(&disk).unwrap(), 1..2).await;
    FORMAT.set(SegmentFormat::Stamped);
    steady_load(&disk, &open(&disk).unwrap(), 2..20).await;
    for name in disk.names() {
        let header = SegmentHeader::decode(&disk.contents(&name).unwrap());
        assert!(
            header.is_ok_and(|header| header.format == SegmentFormat::Plain),
            "{name}"
        );
    }
}

#[test]
fn a_file_is_not_reused_while_it_is_read() {
    let disk = Arc::new(MemoryDisk::default());
    let mut spares = Spares::new(disk.clone(), &options()).unwrap();
    let read = disk.create("old", 4096).unwrap();
    spares.recycle("old", &read).unwrap();
    assert_ne!(spares.take(1).unwrap().name, "old.tmp");
    drop(read);
    assert_eq!(spares.take(1).unwrap().name, "old.tmp");
}

#[tokio::test]
async fn an_old_value_that_imitates_records_is_not_read() {
    let (mut value, mut chain) = (Vec::new(), 0);
    for index in 4..80 {
        let record = LogRecord {
            kind: RecordKind::Blank,
            end: true,
            committed: false,
            batch: index + 1,
            term: 1,
            index,
            payload_bytes: 0,
        };
        chain = record.encode(&[], chain, salt(3), &mut value);
    }
    let (disk, log) = log_over(value).await;
    assert_eq!(Model::of(&open(&disk).unwrap()), Model::of(&log));

    let folder = tempfile::tempdir().unwrap();
    for name in disk.names() {
        std::fs::write(folder.path().join(&name), disk.contents(&name).unwrap()).unwrap();
    }
    let salvaged = SalvagedLog::open(folder.path()).unwrap();
    assert_eq!((salvaged.last_index(), salvaged.damage.len()), (3, 0));
    assert_eq!(salvaged.after(position(1, 1)).flatten().count(), 2);
    let mut dumped = 0;
    let count = |record| {
        dumped += usize::from(matches!(record, LoggedRecord::Entry(_)));
        Ok::<_, OpenLogError>(())
    };
    StoppedLog::walk(folder.path(), count).unwrap();
    assert_eq!(dumped, 2);
}

#[tokio::test]
async fn a_record_whose_lost_sectors_held_only_zeros_stays_readable() {
    let (disk, log) = log_over(vec![7; 3000]).await;
    disk.inject_faults(|_| FaultDecision::Crashes);
    append(&log, vec![request(4, vec![0; 1000])]).await;
    assert!(log.flush().await.is_err());
    let mut is_first = true;
    let disk = disk.after_crash(0, || std::mem::take(&mut is_first));
    run(&open(&disk).unwrap(), &Op::Append(vec![entry(1, 5, 10)]))
        .await
        .unwrap();
    let read = open(&disk).unwrap().read(4..6, usize::MAX).unwrap();
    assert_eq!((read.len(), payload(&read[0].content)), (2, &[0; 1000][..]));
}

#[tokio::test]
async fn damage_to_a_stamp_is_not_taken_for_a_torn_write() {
    let (disk, log) = log_over(vec![7; 3000]).await;
    run(&log, &Op::Append(vec![entry(1, 4, 1000)])).await.unwrap();
    let name = disk.names().pop().unwrap();
    let whole = disk.contents(&name).unwrap();
    for at in (0..3).flat_map(|sector| (504..512).map(move |at| 512 * sector + at)) {
        for bits in 1..=u8::MAX {
            let mut damaged = whole.clone();
            damaged[at] ^= bits;
            disk.overwrite(&name, damaged);
            let last_index = open(&disk).ok().map(|log| log.state().last.index);
            assert_eq!(
                last_index,
                bits.is_power_of_two().then_some(4),
                "byte {at}, bits {bits}"
            );
        }
    }
}

#[test]
fn writes_of_any_size_are_read_back_and_followed_by_zeros() {
    let file = MemoryDisk::default().create("file", 1 << 20).unwrap();
    let old = SegmentFormat::Stamped.content_of(file.clone(), u64::from(u32::MAX));
    let mut expected = vec![0; old.bytes().unwrap() as usize];
    old.write_at(&vec![0xee; expected.len()], 0).unwrap();
    let (new, mut end) = (SegmentFormat::Stamped.content_of(file, 1 << 32), 0);
    for (bytes, value) in [8, 496, 504, 512, 2512, 8, 254_008, 40, 600_000, 174_104]
        .into_iter()
        .zip(1..)
    {
        expected[end..end + bytes].fill(value);
        new.write_at(&expected[end..end + bytes], end as u64).unwrap();
        end += bytes;
        let mut found = vec![0; expected.len() - 3];
        new.read_at(&mut found, 3).unwrap();
        assert!(found == expected[3..], "after {end} bytes");
    }
}
