//! Runs the threads of all simulated processes, one at a time, and moves the clock when all of them wait.
//!
//! Each simulated thread is a thread of the operating system that waits for its turn. Only the thread whose turn it is
//! touches [`State`], and it passes the turn on wherever it would block. Which thread is next depends on the seed alone.

use std::cell::{Cell, RefCell, UnsafeCell};
use std::sync::atomic::{AtomicU32, Ordering};
use std::task::Waker;

use libc::{c_long, pthread_t};
use taffrail_e2e::random::Random;

use super::disk::Disks;
use super::original;

/// The number of a simulated process. 0 is the world: clients, faults and checks.
pub type ProcessId = usize;
pub const WORLD: ProcessId = 0;
const NEVER: u64 = u64::MAX;
/// A clock starts here, so that no member computes a time before the start of the machine.
const BOOTED_NANOS: u64 = 1_000_000_000_000;
/// 2026-01-01, in seconds since 1970.
const EPOCH_SECONDS: u64 = 1_767_225_600;
/// Reading the clock takes this long, so that a loop that waits for a time ends.
const CLOCK_READ_NANOS: u64 = 30;
const SWITCH_NANOS_MAX: u64 = 3_000;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Status {
    Ready,
    /// Waits for a wake-up at this address, or until a time. Nothing is woken at address 0.
    Waiting {
        address: usize,
        until: u64,
    },
    Joining(pthread_t),
}

pub struct Thread {
    /// 1 if it is this thread's turn.
    turn: AtomicU32,
    process: ProcessId,
    pthread: Cell<pthread_t>,
    status: Cell<Status>,
    timed_out: Cell<bool>,
    /// Tasks of this thread, and when they are to be woken.
    alarms: RefCell<Vec<(u64, Waker)>>,
    /// While the thread waits for its tasks: the time of the first alarm, which ends the wait.
    parked_until: Cell<Option<u64>>,
}

/// A call that changes a disk, chosen before it happens.
#[derive(Debug, Clone, Copy)]
pub struct DiskCall {
    /// Number of calls before it.
    pub after: u64,
    /// Calls count only from the next rename of a file on.
    pub after_rename: bool,
}

pub struct Process {
    name: String,
    killed: bool,
    paused: bool,
    aborted: bool,
    /// Pauses the process at a call to its disk.
    pause_at: Option<DiskCall>,
    /// Its clocks run faster by this many parts per million.
    drift_ppm: i64,
    /// Its wall clock is ahead by this much.
    wall_clock_offset_nanos: i64,
}

pub struct State {
    pub now: u64,
    pub random: Random,
    pub disks: Disks,
    /// All threads that can still run.
    threads: Vec<&'static Thread>,
    processes: Vec<Process>,
    /// On average, a thread loses its turn at one in this many calls of the operating system.
    calls_per_preemption: u64,
    /// Changes with every decision.
    fingerprint: u64,
    switches: u64,
}

struct Machine(UnsafeCell<Option<State>>);

// SAFETY: only the thread whose turn it is accesses the state.
unsafe impl Sync for Machine {}
// SAFETY: as above. `turn` is atomic.
unsafe impl Sync for Thread {}

static MACHINE: Machine = Machine(UnsafeCell::new(None));

thread_local! {
    /// The simulated thread. None for threads outside of a simulation.
    static SELF: Cell<Option<&'static Thread>> = const { Cell::new(None) };
    /// The process of threads that are created, if it is another one than that of the caller.
    static NEW_THREADS: Cell<Option<ProcessId>> = const { Cell::new(None) };
}

/// Returns the simulated thread that calls.
pub fn current() -> Option<&'static Thread> {
    SELF.get()
}

/// Accesses the state. Meanwhile the caller is no simulated thread, so whatever `work` calls is not simulated.
pub fn with<T>(work: impl FnOnce(&mut State) -> T) -> T {
    let me = SELF.take();
    // SAFETY: it is the caller's turn, because simulated threads run one at a time.
    let state = unsafe { &mut *MACHINE.0.get() };
    let result = match state {
        Some(state) if me.is_some() => work(state),
        _ => std::process::abort(),
    };
    SELF.set(me);
    result
}

/// Makes the caller the first simulated thread.
pub fn start(seed: u64, calls_per_preemption: u64) {
    let random = Random::new(seed);
    let first = new_thread(WORLD);
    // SAFETY: no other thread is simulated yet.
    unsafe {
        first.pthread.set(libc::pthread_self());
        *MACHINE.0.get() = Some(State {
            now: 0,
            disks: Disks::new(random.split(1)),
            random,
            threads: vec![first],
            processes: vec![Process::new("world")],
            calls_per_preemption,
            fingerprint: seed,
            switches: 0,
        });
    }
    SELF.set(Some(first));
}

fn new_thread(process: ProcessId) -> &'static Thread {
    // Never freed, because the operating system's thread may outlive the simulated one.
    Box::leak(Box::new(Thread {
        turn: AtomicU32::new(0),
        process,
        pthread: Cell::new(0),
        status: Cell::new(Status::Ready),
        timed_out: Cell::new(false),
        alarms: RefCell::default(),
        parked_until: Cell::new(None),
    }))
}

impl Thread {
    fn wait_for_turn(&self) {
        while self.turn.swap(0, Ordering::Acquire) == 0 {
            self.futex(libc::FUTEX_WAIT, 0);
        }
    }

    fn give_turn(&self) {
        self.turn.store(1, Ordering::Release);
        self.futex(libc::FUTEX_WAKE, 1);
    }

    fn futex(&self, operation: i32, value: c_long) {
        let operation = c_long::from(operation | libc::FUTEX_PRIVATE_FLAG);
        let address = self.turn.as_ptr() as c_long;
        // SAFETY: the address is valid for as long as the program runs.
        unsafe { original::syscall(libc::SYS_futex, address, operation, value, 0, 0, 0) };
    }
}

impl Process {
    fn new(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            killed: false,
            paused: false,
            aborted: false,
            pause_at: None,
            drift_ppm: 0,
            wall_clock_offset_nanos: 0,
        }
    }

    /// Converts a duration of the machine to one on the clock of this process.
    fn measured(&self, nanos: u64) -> u64 {
        let drift = i128::from(nanos) * i128::from(self.drift_ppm) / 1_000_000;
        (i128::from(nanos) + drift) as u64
    }

    /// The reverse of [`Self::measured`], rounded up.
    fn real(&self, measured: u64) -> u64 {
        let million = 1_000_000i128;
        (i128::from(measured) * million / (million + i128::from(self.drift_ppm)) + 1) as u64
    }
}

/// How the caller's turn ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Woken {
    Called,
    TimedOut,
}

/// Waits for a wake-up at this address, or until a time on the caller's monotonic clock.
pub fn wait(me: &'static Thread, address: usize, until: Option<u64>) -> Woken {
    let until = until.map_or(NEVER, |until| with(|state| state.real_time(me.process, until)));
    block(me, Status::Waiting { address, until });
    if me.timed_out.get() {
        Woken::TimedOut
    } else {
        Woken::Called
    }
}

/// Wakes threads that wait at this address, the first ones first. Returns how many.
pub fn wake(address: usize, count_max: usize) -> usize {
    with(|state| {
        let at_address =
            |thread: &&&Thread| matches!(thread.status.get(), Status::Waiting { address: at, .. } if at == address);
        let woken = state.threads.iter().filter(at_address).take(count_max);
        woken.map(|thread| thread.status.set(Status::Ready)).count()
    })
}

/// Wakes a task of another thread at a time of the machine. That thread must call [`park`] and [`unpark`].
pub fn wake_at(thread: &'static Thread, time: u64, task: Waker) {
    thread.alarms.borrow_mut().push((time, task));
    if let Some(until) = thread.parked_until.get() {
        thread.parked_until.set(Some(until.min(time)));
    }
}

/// Must be called before the caller waits for its tasks.
pub fn park(me: &'static Thread) {
    let first = me.alarms.borrow().iter().map(|(time, _)| *time).min();
    me.parked_until.set(Some(first.unwrap_or(NEVER)));
}

/// Must be called after the caller has waited for its tasks. Wakes those for which it is time.
pub fn unpark(me: &'static Thread) {
    me.parked_until.set(None);
    let now = with(|state| state.now);
    let due: Vec<_> = me
        .alarms
        .borrow_mut()
        .extract_if(.., |(time, _)| *time <= now)
        .collect();
    due.into_iter().for_each(|(_, task)| task.wake());
}

/// Waits for some time of the machine.
pub fn sleep(me: &'static Thread, nanos: u64) {
    let until = with(|state| state.now) + nanos;
    block(me, Status::Waiting { address: 0, until });
}

pub fn join(me: &'static Thread, other: pthread_t) {
    let runs = with(|state| state.threads.iter().any(|thread| thread.pthread.get() == other));
    if runs {
        block(me, Status::Joining(other));
    }
}

/// Lets other threads run.
pub fn yield_now(me: &'static Thread) {
    block(me, Status::Ready);
}

/// Lets other threads run now and then, as an operating system does.
pub fn preempt(me: &'static Thread) {
    if with(|state| state.random.below(state.calls_per_preemption) == 0) {
        yield_now(me);
    }
}

/// Stops all threads of the caller's process for good. Returns only in the world.
pub fn abort_unless_world(me: &'static Thread) {
    if me.process != WORLD {
        with(|state| {
            let process = &mut state.processes[me.process];
            (process.aborted, process.paused) = (true, true);
        });
        yield_now(me);
    }
}

pub fn has_aborted(process: ProcessId) -> bool {
    with(|state| state.processes[process].aborted)
}

/// Must be called before each change of a disk.
pub fn disk_call(me: &'static Thread) {
    let stops = with(|state| {
        let process = &mut state.processes[me.process];
        match &mut process.pause_at {
            Some(DiskCall { after_rename: true, .. }) | None => {}
            Some(DiskCall { after: 0, .. }) => process.paused = true,
            Some(DiskCall { after, .. }) => *after -= 1,
        }
        process.paused
    });
    if stops {
        yield_now(me);
    }
}

/// Must be called after each rename of a file.
pub fn renamed(me: &'static Thread) {
    with(|state| {
        if let Some(call) = &mut state.processes[me.process].pause_at {
            call.after_rename = false;
        }
    });
}

fn block(me: &'static Thread, status: Status) {
    me.status.set(status);
    me.timed_out.set(false);
    let next = with(State::next_thread);
    if !std::ptr::eq(next, me) {
        next.give_turn();
        me.wait_for_turn();
    }
}

/// Threads that `work` creates belong to another process.
pub fn as_process<T>(process: ProcessId, work: impl FnOnce() -> T) -> T {
    let before = NEW_THREADS.replace(Some(process));
    let result = work();
    NEW_THREADS.set(before);
    result
}

/// Registers a thread before it is created. It runs once it is chosen.
pub fn add_thread(parent: &'static Thread) -> &'static Thread {
    let thread = new_thread(NEW_THREADS.get().unwrap_or(parent.process));
    with(|state| state.threads.push(thread));
    thread
}

pub fn thread_created(thread: &'static Thread, pthread: pthread_t) {
    thread.pthread.set(pthread);
}

/// Called by a new thread before anything else.
pub fn begin_thread(thread: &'static Thread) {
    SELF.set(Some(thread));
    thread.wait_for_turn();
}

/// Called by a thread after everything else. Passes the turn on.
pub fn end_thread() {
    let Some(me) = SELF.get() else { return };
    let next = with(|state| {
        state.threads.retain(|thread| !std::ptr::eq(*thread, me));
        for thread in &state.threads {
            if thread.status.get() == Status::Joining(me.pthread.get()) {
                thread.status.set(Status::Ready);
            }
        }
        state.next_thread()
    });
    SELF.set(None);
    next.give_turn();
}

impl State {
    /// Chooses the next thread. If none can run, moves the clock to the next time for which one waits.
    fn next_thread(&mut self) -> &'static Thread {
        self.now += self.random.below(SWITCH_NANOS_MAX);
        loop {
            let (mut ready, mut next_time) = (0, NEVER);
            for thread in &self.threads {
                if self.processes[thread.process].paused {
                    continue;
                }
                match thread.status.get() {
                    Status::Waiting { until, .. } => {
                        let first = until.min(thread.parked_until.get().unwrap_or(NEVER));
                        if first <= self.now {
                            thread.timed_out.set(until <= self.now);
                            thread.status.set(Status::Ready);
                            ready += 1;
                        }
                        next_time = next_time.min(first);
                    }
                    Status::Ready => ready += 1,
                    Status::Joining(_) => {}
                }
            }
            if ready > 0 {
                return self.choose(ready);
            }
            if next_time == NEVER {
                let names: Vec<_> = self
                    .threads
                    .iter()
                    .map(|thread| &self.processes[thread.process].name)
                    .collect();
                eprintln!("deadlock: every thread waits for another one: {names:?}");
                // SAFETY: ends the process without running anything else.
                unsafe { libc::_exit(super::EXIT_DEADLOCK) };
            }
            self.now = next_time;
        }
    }

    fn choose(&mut self, ready: u64) -> &'static Thread {
        let chosen = if ready == 1 { 0 } else { self.random.below(ready) };
        let can_run =
            |thread: &&&'static Thread| thread.status.get() == Status::Ready && !self.processes[thread.process].paused;
        let next = self.threads.iter().filter(can_run).nth(chosen as usize);
        let next = next.copied().unwrap_or_else(|| std::process::abort());
        self.switches += 1;
        self.note(self.now ^ (next.process as u64) << 56 ^ chosen << 48);
        next
    }

    /// Adds a decision to the fingerprint.
    pub fn note(&mut self, decision: u64) {
        self.fingerprint = (self.fingerprint ^ decision)
            .wrapping_mul(0x9e37_79b9_7f4a_7c15)
            .rotate_left(29);
    }

    /// Converts a time on the monotonic clock of a process to the machine's.
    fn real_time(&self, process: ProcessId, monotonic: u64) -> u64 {
        self.processes[process].real(monotonic.saturating_sub(BOOTED_NANOS))
    }
}

/// Reads a clock of the caller's process, in nanoseconds.
pub fn read_clock(me: &Thread, wall: bool) -> u64 {
    with(|state| {
        state.now += CLOCK_READ_NANOS;
        let process = &state.processes[me.process];
        let since_start = process.measured(state.now);
        if !wall {
            return BOOTED_NANOS + since_start;
        }
        (EPOCH_SECONDS * 1_000_000_000 + since_start).saturating_add_signed(process.wall_clock_offset_nanos)
    })
}

pub fn add_process(name: &str) -> ProcessId {
    with(|state| {
        state.processes.push(Process::new(name));
        state.processes.len() - 1
    })
}

/// Ends all threads of a process wherever they are, without running anything of them.
pub fn forget_threads(process: ProcessId) {
    with(|state| {
        state.threads.retain(|thread| thread.process != process);
        state.processes[process].killed = true;
    });
}

/// Returns false for a process that was killed.
pub fn is_alive(process: ProcessId) -> bool {
    with(|state| !state.processes[process].killed)
}

pub fn process_name(thread: &Thread) -> String {
    with(|state| state.processes[thread.process].name.clone())
}

pub fn set_paused(process: ProcessId, paused: bool) {
    with(|state| {
        let process = &mut state.processes[process];
        (process.paused, process.pause_at) = (paused || process.aborted, None);
    });
}

/// Pauses a process just before this call.
pub fn pause_at_disk_call(process: ProcessId, call: DiskCall) {
    with(|state| state.processes[process].pause_at = Some(call));
}

/// Must be called before the process has read its clock.
pub fn set_clock(process: ProcessId, drift_ppm: i64, wall_clock_offset_nanos: i64) {
    with(|state| {
        let process = &mut state.processes[process];
        (process.drift_ppm, process.wall_clock_offset_nanos) = (drift_ppm, wall_clock_offset_nanos);
    });
}

/// Numbers that tell whether two runs were the same, and how much was simulated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Summary {
    pub simulated_nanos: u64,
    pub switches: u64,
    pub fingerprint: u64,
}

pub fn summary() -> Summary {
    with(|state| Summary {
        simulated_nanos: state.now,
        switches: state.switches,
        fingerprint: state.fingerprint,
    })
}
