//! Injects crashes into an instance of the operator, records its writes and can control the order of its calls.

use std::future::pending;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};

use tokio::sync::{Notify, Semaphore};

use super::{State, World};

/// Whether the operator is killed before or after its last write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CrashPoint {
    /// The write was not executed.
    Before,
    /// The write was executed, but its response was not received.
    After,
}

/// Controls the calls of one instance of the operator.
pub struct FaultInjector {
    name: String,
    killed_at: Option<(usize, CrashPoint)>,
    writes: AtomicUsize,
    dead: AtomicBool,
    killed: Notify,
    /// If set, every call waits until it is allowed to proceed.
    turns: Option<Semaphore>,
    waiting: AtomicUsize,
    /// Numbers of the writes that changed something.
    effective: Mutex<Vec<usize>>,
    /// Snapshots of the state before and after each of them, if they are recorded.
    crash_states: Option<Mutex<Vec<CrashState>>>,
}

/// The state after a crash of the operator.
#[derive(Clone)]
pub struct CrashState {
    /// `killed After write 7`
    pub how: String,
    pub world: World,
}

impl FaultInjector {
    pub fn without_crash(name: &str) -> Self {
        Self::new(name, None, None)
    }

    /// Kills the operator at write number `write`, counted from 0.
    pub fn crashing_at(name: &str, write: usize, point: CrashPoint) -> Self {
        Self::new(name, Some((write, point)), None)
    }

    /// Injects no crash, but records the state that a crash at each write would leave.
    pub fn recorded(name: &str) -> Self {
        Self {
            crash_states: Some(Mutex::default()),
            ..Self::without_crash(name)
        }
    }

    /// Returns the recorded states.
    pub fn crash_states(&self) -> Vec<CrashState> {
        self.crash_states
            .iter()
            .flat_map(|all| all.lock().expect("not poisoned").clone())
            .collect()
    }

    /// Consecutive identical states are recorded once.
    fn record(&self, state: &State, point: CrashPoint, number: usize) {
        let Some(crash_states) = &self.crash_states else { return };
        let mut crash_states = crash_states.lock().expect("not poisoned");
        let what = |state: &State| (state.api.revision, state.ticks, state.histories.clone());
        if crash_states
            .last()
            .is_none_or(|last| what(&last.world.state()) != what(state))
        {
            let how = format!("killed {point:?} write {number}");
            crash_states.push(CrashState {
                how,
                world: World::of(state.clone()),
            });
        }
    }

    /// Lets every call wait for [`Self::release_one_call`].
    pub fn gated(name: &str) -> Self {
        Self::new(name, None, Some(Semaphore::new(0)))
    }

    fn new(name: &str, killed_at: Option<(usize, CrashPoint)>, turns: Option<Semaphore>) -> Self {
        Self {
            name: name.into(),
            killed_at,
            writes: AtomicUsize::new(0),
            dead: AtomicBool::new(false),
            killed: Notify::new(),
            turns,
            waiting: AtomicUsize::new(0),
            effective: Mutex::default(),
            crash_states: None,
        }
    }

    /// Returns the number of writes, including the one at which the operator was killed.
    pub fn writes(&self) -> usize {
        self.writes.load(SeqCst)
    }

    pub fn is_killed(&self) -> bool {
        self.dead.load(SeqCst)
    }

    /// Resolves when the operator is killed.
    pub async fn killed(&self) {
        let notified = self.killed.notified();
        if !self.is_killed() {
            notified.await;
        }
    }

    /// Returns the number of waiting calls.
    pub fn waiting(&self) -> usize {
        self.waiting.load(SeqCst)
    }

    pub fn release_one_call(&self) {
        self.turns.iter().for_each(|turns| turns.add_permits(1));
    }

    /// Executes one call. Calls of a killed operator never return, so that their tasks are dropped with it.
    pub async fn call<T>(&self, world: &World, what: &str, is_change: bool, act: impl FnOnce(&mut State) -> T) -> T {
        self.turn().await;
        if self.is_killed() {
            return pending().await;
        }
        if !is_change {
            return act(&mut world.state());
        }
        let number = self.writes.fetch_add(1, SeqCst);
        match self.killed_at {
            Some((at, point)) if at == number => {
                self.kill(world, what, (point == CrashPoint::After).then_some(act));
                pending().await
            }
            _ => self.watched(&mut world.state(), number, what, act),
        }
    }

    fn kill<T>(&self, world: &World, what: &str, act: Option<impl FnOnce(&mut State) -> T>) {
        let mut state = world.state();
        match act {
            Some(act) => drop(Self::change(&mut state, &self.name, what, act)),
            None => state.note(format!("{}: {what} is not executed", self.name)),
        }
        state.note(format!("{} dies", self.name));
        self.dead.store(true, SeqCst);
        self.killed.notify_waiters();
    }

    /// Returns the numbers of the writes that changed something.
    pub fn effective_writes(&self) -> Vec<usize> {
        self.effective.lock().expect("not poisoned").clone()
    }

    fn watched<T>(&self, state: &mut State, number: usize, what: &str, act: impl FnOnce(&mut State) -> T) -> T {
        let before = (state.api.revision, state.histories.clone());
        self.record(state, CrashPoint::Before, number);
        let answer = Self::change(state, &self.name, what, act);
        if before != (state.api.revision, state.histories.clone()) {
            self.effective.lock().expect("not poisoned").push(number);
            self.record(state, CrashPoint::After, number);
        }
        answer
    }

    fn change<T>(state: &mut State, name: &str, what: &str, act: impl FnOnce(&mut State) -> T) -> T {
        state.writes += 1;
        state.note(format!("{name}: {what}"));
        act(state)
    }

    async fn turn(&self) {
        let Some(turns) = &self.turns else { return };
        self.waiting.fetch_add(1, SeqCst);
        turns.acquire().await.expect("never closed").forget();
        self.waiting.fetch_sub(1, SeqCst);
    }
}
