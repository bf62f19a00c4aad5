//! What the simulated machine promises to the code that runs on it.
#![cfg(target_os = "linux")]

use std::fs::{self, File};
use std::io::{self, Write};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use taffrail_simulation::machine::{self, MachineSettings};

const DATA: [u8; 5000] = [7; 5000];
const HOUR: Duration = Duration::from_secs(3600);

/// One test, because a process can simulate only one machine.
#[test]
fn time_processes_and_disks_are_simulated() {
    let root = machine::folder_in_memory();
    let settings = MachineSettings {
        seed: 1,
        root: root.clone(),
        calls_per_preemption: 10,
    };
    let started = Instant::now();
    let simulation = thread::spawn(move || {
        machine::run(&settings, || {
            time_passes_while_all_threads_wait();
            a_killed_process_does_nothing_more()?;
            abort_ends_only_its_process()?;
            a_kill_closes_no_file_of_others()?;
            only_synced_data_survives_every_power_cut()
        })
    });
    // Panics are recorded and not printed, also those of this thread.
    let result = simulation.join().map_err(|_| "the simulation panicked".to_owned());
    let result = result.and_then(|result| result.flatten().map_err(|error| error.to_string()));
    eprintln!("{result:?} {:?}", machine::take_panics());
    assert!(result.is_ok());
    assert!(started.elapsed() < HOUR);
    fs::remove_dir_all(root).unwrap();
}

fn time_passes_while_all_threads_wait() {
    let started = Instant::now();
    let (done, finished) = mpsc::channel();
    thread::spawn(move || {
        thread::sleep(HOUR);
        done.send(())
    });
    assert_eq!(finished.recv(), Ok(()));
    assert!(started.elapsed() >= HOUR && started.elapsed() < HOUR + Duration::from_secs(1));
}

fn abort_ends_only_its_process() -> io::Result<()> {
    let (process, count) = (machine::add_process("aborting"), Arc::new(AtomicU64::new(0)));
    let counted = count.clone();
    machine::spawn(process, move || {
        thread::sleep(HOUR);
        counted.fetch_add(1, Ordering::Relaxed);
    })?;
    machine::spawn::<()>(process, || std::process::abort())?;
    thread::sleep(HOUR / 2);
    machine::set_paused(process, false);
    thread::sleep(HOUR);
    assert!(machine::has_aborted(process));
    assert_eq!(count.load(Ordering::Relaxed), 0);
    Ok(())
}

fn a_killed_process_does_nothing_more() -> io::Result<()> {
    let (disk, _) = machine::add_disk()?;
    let (process, count) = (machine::add_process("killed"), Arc::new(AtomicU64::new(0)));
    let counted = count.clone();
    machine::spawn(process, move || {
        loop {
            counted.fetch_add(1, Ordering::Relaxed);
            thread::sleep(Duration::from_secs(1));
        }
    })?;
    thread::sleep(Duration::from_secs(10));
    let before = count.load(Ordering::Relaxed);
    machine::kill(process, disk);
    thread::sleep(HOUR);
    assert!((9..=11).contains(&before));
    assert_eq!(count.load(Ordering::Relaxed), before);
    Ok(())
}

fn a_kill_closes_no_file_of_others() -> io::Result<()> {
    let (disk, folder) = machine::add_disk()?;
    fs::create_dir(folder.join("removed"))?;
    fs::remove_dir_all(folder.join("removed"))?;
    // They get the descriptors that were used last.
    let others = [File::open("/dev/null")?, File::open("/dev/null")?];
    machine::kill(machine::add_process("killed"), disk);
    others.iter().try_for_each(|file| file.metadata().map(drop))
}

fn only_synced_data_survives_every_power_cut() -> io::Result<()> {
    let (mut lost, mut kept) = (0, 0);
    for _ in 0..20 {
        let (disk, folder) = machine::add_disk()?;
        File::create(folder.join("synced"))?.write_all(&DATA)?;
        File::open(folder.join("synced"))?.sync_all()?;
        File::create(folder.join("unsynced"))?.write_all(&DATA)?;
        machine::cut_power(disk);
        assert_eq!(fs::read(folder.join("synced"))?, DATA);
        let left = fs::read(folder.join("unsynced")).unwrap_or_default();
        lost += usize::from(left != DATA);
        kept += usize::from(!left.is_empty());
    }
    assert!(
        lost > 0 && kept > 0,
        "lost something in {lost} of 20 cases, kept something in {kept}"
    );
    Ok(())
}
