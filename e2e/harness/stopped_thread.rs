//! Stops one thread of a member, as work without end or a disk that hangs would.

#![allow(unsafe_code, reason = "only ptrace can stop a single thread")]

use std::marker::PhantomData;
use std::ptr::null_mut;

use libc::{c_void, pid_t};

/// The thread goes on when this is dropped.
pub struct StoppedThread {
    id: pid_t,
    /// Only the thread that has stopped it may let it go on.
    _not_send: PhantomData<*const ()>,
}

impl StoppedThread {
    /// Returns None if this machine does not allow ptrace.
    pub fn named(name: &str, pid: u32) -> Option<Self> {
        let threads = std::fs::read_dir(format!("/proc/{pid}/task")).expect("the process runs");
        let thread = threads
            .flatten()
            .find(|thread| std::fs::read_to_string(thread.path().join("comm")).is_ok_and(|comm| comm.trim() == name));
        let id = thread.and_then(|thread| thread.file_name().to_str()?.parse().ok());
        let id: pid_t = id.expect("the process has a thread of this name");
        let none = null_mut::<c_void>();
        // SAFETY: these calls get no pointer, and touch no memory of this process.
        let is_stopped = unsafe {
            libc::ptrace(libc::PTRACE_SEIZE, id, none, none) == 0
                && libc::ptrace(libc::PTRACE_INTERRUPT, id, none, none) == 0
                && libc::waitpid(id, null_mut(), libc::__WALL) == id
        };
        let _not_send = PhantomData;
        is_stopped.then_some(Self { id, _not_send })
    }
}

impl Drop for StoppedThread {
    fn drop(&mut self) {
        // SAFETY: as above.
        unsafe { libc::ptrace(libc::PTRACE_DETACH, self.id, null_mut::<c_void>(), null_mut::<c_void>()) };
    }
}
