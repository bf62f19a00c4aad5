//! Bytes that changed and files that shrank or vanished are refused, and never accepted in part.

use super::{FORMAT, Model, open, options, reported};
use crate::log::memory_disk::MemoryDisk;
use crate::log::segments::sequence_of;
use crate::log::{Log, OpenLogError};
use crate::shared::FatalCause;

/// Opens the log without ever writing.
fn recovered_model(disk: &MemoryDisk) -> Result<Model, OpenLogError> {
    let opened = Log::open(std::sync::Arc::new(disk.clone()), options(), FatalCause::new());
    opened.map(|(log, _writer)| Model::of(&log))
}

async fn every_flipped_byte_is_refused_or_harmless() {
    let (disk, states) = reported().await;
    let mut refused = 0;
    for name in disk.names() {
        let whole = disk.contents(&name).unwrap();
        for (at, bit) in (0..whole.len()).flat_map(|at| [(at, 0x01), (at, 0x80)]) {
            let mut flipped = whole.clone();
            flipped[at] ^= bit;
            disk.overwrite(&name, flipped);
            match recovered_model(&disk) {
                Ok(found) => assert_eq!(Some(&found), states.last(), "byte {at} of {name}"),
                Err(_) => refused += 1,
            }
        }
        disk.overwrite(&name, whole);
    }
    assert!(refused > 10_000, "most of the bytes carry something: {refused}");
}

async fn every_cut_is_refused() {
    let (disk, _) = reported().await;
    for name in disk.names() {
        let whole = disk.contents(&name).unwrap();
        for length in 0..whole.len() {
            disk.overwrite(&name, whole[..length].to_vec());
            assert!(recovered_model(&disk).is_err(), "{name} cut to {length}");
        }
        disk.overwrite(&name, whole);
    }
}

async fn zeros_at_any_offset_lose_only_the_end_of_the_last_segment() {
    let (disk, states) = reported().await;
    let names = disk.names();
    for name in &names {
        let whole = disk.contents(name).unwrap();
        for from in 0..whole.len() {
            let mut zeroed = whole.clone();
            zeroed[from..].fill(0);
            let changed = zeroed != whole;
            disk.overwrite(name, zeroed);
            match recovered_model(&disk) {
                Ok(found) if Some(&found) == states.last() => {}
                Ok(found) => {
                    assert!(changed, "{name} is as it was");
                    assert_eq!(Some(name), names.last(), "zeroes from {from}");
                    assert!(states.contains(&found), "zeroes from {from} of {name}");
                }
                Err(_) => assert!(changed, "{name} is as it was"),
            }
        }
        disk.overwrite(name, whole);
    }
}

async fn a_lost_sector_before_a_later_batch_is_refused() {
    let (disk, states) = reported().await;
    let name = disk.names().pop().unwrap();
    let whole = disk.contents(&name).unwrap();
    let content = FORMAT.get().decode(whole.clone(), sequence_of(&name).unwrap());
    let last_used = content.iter().rposition(|byte| *byte != 0).unwrap() / FORMAT.get().sector_content_bytes();
    for sector in 0..=last_used {
        let mut lost = whole.clone();
        lost[sector * 512..][..512].fill(0);
        disk.overwrite(&name, lost);
        match recovered_model(&disk) {
            // A lost end looks the same as one that was never written.
            Ok(found) => assert!(sector + 1 >= last_used && states.contains(&found), "sector {sector}"),
            Err(error) => assert!(error.to_string().contains("--salvage"), "{error}"),
        }
    }
}

async fn a_missing_file_is_refused() {
    let (disk, _) = reported().await;
    let names = disk.names();
    for (name, said) in [(&names[0], "only entries up to"), (&names[1], "is missing")] {
        let whole = disk.contents(name).unwrap();
        disk.erase(name);
        let error = recovered_model(&disk).unwrap_err().to_string();
        assert!(error.contains(said), "{error}");
        disk.overwrite(name, whole);
    }
}

async fn a_newer_format_is_named() {
    let (disk, _) = reported().await;
    let name = disk.names().remove(0);
    let mut newer = disk.contents(&name).unwrap();
    newer[8] = 9;
    let crc = crc32c::crc32c(&newer[..60]);
    newer[60..64].copy_from_slice(&crc.to_le_bytes());
    disk.overwrite(&name, newer);
    assert!(recovered_model(&disk).unwrap_err().to_string().contains("has format 9"));
}

async fn an_empty_folder_is_an_empty_log() {
    assert_eq!(recovered_model(&MemoryDisk::default()).unwrap(), Model::default());
    assert!(open(&MemoryDisk::default()).is_ok());
}

test_each_format!(
    every_flipped_byte_is_refused_or_harmless,
    every_cut_is_refused,
    zeros_at_any_offset_lose_only_the_end_of_the_last_segment,
    a_lost_sector_before_a_later_batch_is_refused,
    a_missing_file_is_refused,
    a_newer_format_is_named,
    an_empty_folder_is_an_empty_log
);
