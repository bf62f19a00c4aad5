//! A simulated machine for the threads of this program.
//!
//! The code under test is the code of production, without any change: threads, locks, clocks, randomness and files reach
//! the operating system through the C library, and [`intercept`] answers there. So time passes only when every thread
//! waits, threads run one at a time in an order that the seed decides, and a process can be paused, killed or lose power
//! at any call. The same seed gives the same run.

#![allow(unsafe_code)]

mod disk;
mod intercept;
mod original;
mod scheduler;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::task::{Context, Waker};
use std::thread::JoinHandle;
use std::time::Duration;

pub use disk::{DiskFaults, DiskId};
pub use scheduler::{
    DiskCall, ProcessId, Summary, WORLD, has_aborted, is_alive, pause_at_disk_call, set_clock, set_paused, summary,
};
use tokio::runtime::{Builder, Runtime};

pub const EXIT_DEADLOCK: i32 = 70;

pub struct MachineSettings {
    pub seed: u64,
    /// The folder for the disks, which should be in memory.
    pub root: PathBuf,
    /// On average, a thread loses its turn at one in this many calls of the operating system.
    pub calls_per_preemption: u64,
}

/// Runs `body` as the first thread of the world. The process must end after it, because threads of killed processes
/// remain.
pub fn run<T: Send + 'static>(settings: &MachineSettings, body: impl FnOnce() -> T + Send + 'static) -> io::Result<T> {
    intercept::link();
    use_one_processor();
    record_panics();
    scheduler::start(settings.seed, settings.calls_per_preemption);
    scheduler::with(|state| state.disks.set_root(&settings.root))?;
    // A new thread, because this one has used the operating system's clock and randomness already.
    let body = std::thread::spawn(body);
    body.join().map_err(|_| io::Error::other(take_panics().join("; ")))
}

/// Switching between threads on one processor is much cheaper, and no program depends on the number of processors.
fn use_one_processor() {
    // SAFETY: neither call has a precondition.
    unsafe {
        libc::mallopt(libc::M_ARENA_MAX, 1);
        use_processor(libc::sched_getcpu().max(0) as usize);
    }
}

/// Keeps this process on one processor. Does nothing if it may not use that one.
pub fn use_processor(number: usize) {
    // SAFETY: the calls only concern this process, and the set is initialised.
    unsafe {
        let mut set: libc::cpu_set_t = std::mem::zeroed();
        libc::CPU_SET(number % libc::CPU_SETSIZE as usize, &mut set);
        libc::sched_setaffinity(0, size_of::<libc::cpu_set_t>(), &raw const set);
    }
}

/// Nanoseconds since the simulation started.
pub fn now() -> u64 {
    scheduler::with(|state| state.now)
}

/// Returns the time and the name of the calling process, for messages.
pub fn time_and_process() -> (u64, String) {
    match scheduler::current() {
        Some(me) => (now(), scheduler::process_name(me)),
        None => (0, String::new()),
    }
}

/// Returns a random number.
pub fn random() -> u64 {
    scheduler::with(|state| state.random.next_u64())
}

pub fn add_process(name: &str) -> ProcessId {
    scheduler::add_process(name)
}

pub fn add_disk() -> io::Result<(DiskId, PathBuf)> {
    scheduler::with(|state| state.disks.add())
}

pub fn set_disk_faults(disk: DiskId, faults: DiskFaults) {
    scheduler::with(|state| state.disks.set_faults(disk, faults));
}

/// Ends a process wherever its threads are. What it has written stays in the files.
pub fn kill(process: ProcessId, disk: DiskId) {
    scheduler::forget_threads(process);
    scheduler::with(|state| state.disks.close_all(disk));
}

/// Takes back some of what a disk had not made durable.
pub fn cut_power(disk: DiskId) {
    scheduler::with(|state| state.disks.cut_power(disk));
}

/// Starts a thread of another process.
pub fn spawn<T: Send + 'static>(
    process: ProcessId,
    body: impl FnOnce() -> T + Send + 'static,
) -> io::Result<JoinHandle<T>> {
    scheduler::as_process(process, || std::thread::Builder::new().spawn(body))
}

/// Creates the runtime of a process, on which [`Sleeper`]s can be woken.
pub fn runtime() -> io::Result<Runtime> {
    const ALWAYS_WAITED_FOR: Duration = Duration::from_secs(3600);
    let mut builder = Builder::new_current_thread();
    builder.on_thread_park(|| scheduler::current().into_iter().for_each(scheduler::park));
    builder.on_thread_unpark(|| scheduler::current().into_iter().for_each(scheduler::unpark));
    let runtime = builder.enable_time().build()?;
    // An alarm ends only waits that have a time limit.
    runtime.spawn(async {
        loop {
            tokio::time::sleep(ALWAYS_WAITED_FOR).await;
        }
    });
    Ok(runtime)
}

/// A task that another process can wake at a time in the future. Until then, its thread does not run for it.
pub struct Sleeper {
    thread: Option<&'static scheduler::Thread>,
    task: Waker,
}

impl Sleeper {
    pub fn new(context: &Context<'_>) -> Self {
        Self {
            thread: scheduler::current(),
            task: context.waker().clone(),
        }
    }

    pub fn wake_at(self, time: u64) {
        if let Some(thread) = self.thread {
            scheduler::wake_at(thread, time, self.task);
        }
    }

    pub fn wake(self) {
        self.task.wake();
    }
}

static PANICS: Mutex<Vec<String>> = Mutex::new(Vec::new());

/// Records panics of all simulated threads instead of printing them.
fn record_panics() {
    std::panic::set_hook(Box::new(|panic| {
        let process = scheduler::current().map(scheduler::process_name);
        let text = format!("{} panicked: {panic}", process.unwrap_or_default());
        PANICS.lock().unwrap_or_else(PoisonError::into_inner).push(text);
    }));
}

/// Returns the panics since the last call.
pub fn take_panics() -> Vec<String> {
    std::mem::take(&mut PANICS.lock().unwrap_or_else(PoisonError::into_inner))
}

/// Ends the program at once, because threads of killed processes cannot end.
pub fn exit(code: i32) -> ! {
    // SAFETY: runs nothing.
    unsafe { libc::_exit(code) }
}

pub fn folder_in_memory() -> PathBuf {
    let memory = Path::new("/dev/shm");
    let parent = if memory.is_dir() {
        memory.to_owned()
    } else {
        std::env::temp_dir()
    };
    parent.join(format!("taffrail-simulation-{}", std::process::id()))
}
