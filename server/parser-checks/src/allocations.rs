//! Measures the memory that a function holds at most.

#![expect(unsafe_code, reason = "the trait for allocators is unsafe")]

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

struct Measuring;

#[global_allocator]
static ALLOCATOR: Measuring = Measuring;

thread_local! {
    /// Bytes held now, and at most. For each thread, because tests run in parallel.
    static BYTES: Cell<(usize, usize)> = const { Cell::new((0, 0)) };
}

// SAFETY: everything is left to the allocator of the system.
unsafe impl GlobalAlloc for Measuring {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let (held, peak) = BYTES.get();
        let held = held.saturating_add(layout.size());
        BYTES.set((held, peak.max(held)));
        // SAFETY: the caller keeps the same contract.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, memory: *mut u8, layout: Layout) {
        let (held, peak) = BYTES.get();
        BYTES.set((held.saturating_sub(layout.size()), peak));
        // SAFETY: as above.
        unsafe { System.dealloc(memory, layout) }
    }
}

pub fn peak<T>(work: impl FnOnce() -> T) -> (T, usize) {
    BYTES.set((0, 0));
    (work(), BYTES.get().1)
}

/// For what is set up once, whatever the input.
pub fn unmeasured<T>(work: impl FnOnce() -> T) -> T {
    let before = BYTES.get();
    let result = work();
    BYTES.set(before);
    result
}
