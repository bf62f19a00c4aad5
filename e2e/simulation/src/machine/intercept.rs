//! Replaces functions of the C library for simulated threads.
//!
//! Rust's standard library reaches the operating system through these functions, and so do all crates. A definition in
//! the program takes precedence over that in the shared library. Other threads, and the simulator itself, get the
//! original functions.

use std::ffi::{CStr, OsStr};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use libc::{
    c_char, c_int, c_long, c_uint, c_void, mode_t, off64_t, pthread_attr_t, pthread_t, size_t, ssize_t, timespec,
};

use super::disk::SyncState;
use super::original::{self, ThreadStart};
use super::scheduler::{self, Thread, Woken, current, with};

const NANOS_PER_SECOND: u64 = 1_000_000_000;

/// Makes sure that the linker takes this module into each program that uses the simulator.
pub fn link() {
    std::hint::black_box(clock_gettime as *const ());
}

fn fail(error: c_int) -> c_int {
    // SAFETY: the address is that of the calling thread's own error number.
    unsafe { *libc::__errno_location() = error };
    -1
}

fn nanos(time: &timespec) -> u64 {
    time.tv_sec as u64 * NANOS_PER_SECOND + time.tv_nsec as u64
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn clock_gettime(clock: c_int, time: *mut timespec) -> c_int {
    let Some(me) = current() else {
        // SAFETY: passes the caller's arguments on, here and below.
        return unsafe { original::clock_gettime(clock, time) };
    };
    scheduler::preempt(me);
    let now = scheduler::read_clock(
        me,
        clock == libc::CLOCK_REALTIME || clock == libc::CLOCK_REALTIME_COARSE,
    );
    // SAFETY: the caller passes a valid address, here and below.
    unsafe {
        *time = timespec {
            tv_sec: (now / NANOS_PER_SECOND) as i64,
            tv_nsec: (now % NANOS_PER_SECOND) as i64,
        };
    }
    0
}

/// Ends only the caller's simulated process.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn abort() -> ! {
    if let Some(me) = current() {
        scheduler::abort_unless_world(me);
    }
    unsafe { original::abort() }
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn clock_nanosleep(
    clock: c_int,
    flags: c_int,
    time: *const timespec,
    rest: *mut timespec,
) -> c_int {
    let Some(me) = current() else {
        return unsafe { original::clock_nanosleep(clock, flags, time, rest) };
    };
    let time = nanos(unsafe { &*time });
    let until = if flags & libc::TIMER_ABSTIME != 0 {
        time
    } else {
        scheduler::read_clock(me, false) + time
    };
    scheduler::wait(me, 0, Some(until));
    0
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn nanosleep(time: *const timespec, rest: *mut timespec) -> c_int {
    unsafe { clock_nanosleep(libc::CLOCK_MONOTONIC, 0, time, rest) }
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn sched_yield() -> c_int {
    match current() {
        Some(me) => scheduler::yield_now(me),
        None => return unsafe { original::sched_yield() },
    }
    0
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn getrandom(buffer: *mut c_void, bytes: size_t, flags: c_uint) -> ssize_t {
    if current().is_none() {
        return unsafe { original::getrandom(buffer, bytes, flags) };
    }
    let buffer = unsafe { std::slice::from_raw_parts_mut(buffer.cast::<u8>(), bytes) };
    with(|state| {
        for part in buffer.chunks_mut(8) {
            part.copy_from_slice(&state.random.next_u64().to_le_bytes()[..part.len()]);
        }
    });
    bytes as ssize_t
}

/// The C library takes a variable number of arguments. On x86-64 and 64-bit ARM they are passed like these.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn syscall(
    number: c_long,
    a: c_long,
    b: c_long,
    c: c_long,
    d: c_long,
    e: c_long,
    f: c_long,
) -> c_long {
    match (number, current()) {
        (libc::SYS_futex, Some(me)) => unsafe { futex(me, a, b as c_int, c as u32, d as *const timespec) },
        (libc::SYS_getrandom, Some(_)) => unsafe { getrandom(a as *mut c_void, b as size_t, c as c_uint) as c_long },
        _ => unsafe { original::syscall(number, a, b, c, d, e, f) },
    }
}

unsafe fn futex(me: &'static Thread, address: c_long, operation: c_int, value: u32, time: *const timespec) -> c_long {
    let command = operation & !(libc::FUTEX_PRIVATE_FLAG | libc::FUTEX_CLOCK_REALTIME);
    match command {
        libc::FUTEX_WAKE | libc::FUTEX_WAKE_BITSET => {
            let woken = scheduler::wake(address as usize, value as usize);
            scheduler::preempt(me);
            woken as c_long
        }
        libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET => {
            if unsafe { std::ptr::read_volatile(address as *const u32) } != value {
                return c_long::from(fail(libc::EAGAIN));
            }
            let time = unsafe { time.as_ref() }.map(nanos);
            let is_relative = command == libc::FUTEX_WAIT;
            let until = time.map(|time| {
                if is_relative {
                    scheduler::read_clock(me, false) + time
                } else {
                    time
                }
            });
            match scheduler::wait(me, address as usize, until) {
                Woken::Called => 0,
                Woken::TimedOut => c_long::from(fail(libc::ETIMEDOUT)),
            }
        }
        _ => c_long::from(fail(libc::ENOSYS)),
    }
}

/// What a new thread runs.
struct Start {
    thread: &'static Thread,
    start: ThreadStart,
    argument: *mut c_void,
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn pthread_create(
    pthread: *mut pthread_t,
    attributes: *const pthread_attr_t,
    start: ThreadStart,
    argument: *mut c_void,
) -> c_int {
    let Some(me) = current() else {
        return unsafe { original::pthread_create(pthread, attributes, start, argument) };
    };
    let thread = scheduler::add_thread(me);
    let begin = Box::into_raw(Box::new(Start {
        thread,
        start,
        argument,
    }));
    let result = unsafe { original::pthread_create(pthread, attributes, run_thread, begin.cast()) };
    if result != 0 {
        eprintln!("the operating system starts no more threads");
        unsafe { original::abort() };
    }
    scheduler::thread_created(thread, unsafe { *pthread });
    0
}

extern "C" fn run_thread(begin: *mut c_void) -> *mut c_void {
    // SAFETY: `pthread_create` has made this value for this thread alone.
    let Start {
        thread,
        start,
        argument,
    } = *unsafe { Box::from_raw(begin.cast::<Start>()) };
    scheduler::begin_thread(thread);
    at_thread_end();
    start(argument)
}

/// Makes the C library call [`scheduler::end_thread`] after everything else that runs when a thread ends.
fn at_thread_end() {
    extern "C" fn end(_: *mut c_void) {
        scheduler::end_thread();
    }
    static KEY: std::sync::atomic::AtomicU32 = std::sync::atomic::AtomicU32::new(u32::MAX);
    // SAFETY: the key is made once, because simulated threads run one at a time.
    unsafe {
        let mut key = KEY.load(std::sync::atomic::Ordering::Relaxed);
        if key == u32::MAX {
            libc::pthread_key_create(&raw mut key, Some(end));
            KEY.store(key, std::sync::atomic::Ordering::Relaxed);
        }
        libc::pthread_setspecific(key, std::ptr::without_provenance(1));
    }
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn pthread_join(thread: pthread_t, result: *mut *mut c_void) -> c_int {
    if let Some(me) = current() {
        scheduler::join(me, thread);
    }
    unsafe { original::pthread_join(thread, result) }
}

unsafe fn path(text: *const c_char) -> PathBuf {
    // SAFETY: the caller of the C library passes a text that ends with a zero byte.
    let text = unsafe { CStr::from_ptr(text) };
    Path::new(OsStr::from_bytes(text.to_bytes())).to_owned()
}

/// Returns the path of a name in an open folder.
unsafe fn path_in(folder: c_int, name: *const c_char) -> PathBuf {
    let name = unsafe { path(name) };
    if name.is_absolute() || folder == libc::AT_FDCWD {
        return name;
    }
    let folder = std::fs::read_link(format!("/proc/self/fd/{folder}"));
    folder.map_or(name.clone(), |folder| folder.join(name))
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn open64(name: *const c_char, flags: c_int, mode: mode_t) -> c_int {
    unsafe { openat64(libc::AT_FDCWD, name, flags, mode) }
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn openat64(folder: c_int, name: *const c_char, flags: c_int, mode: mode_t) -> c_int {
    let Some(me) = current() else {
        return unsafe { original::openat64(folder, name, flags, mode) };
    };
    if flags & libc::O_CREAT != 0 {
        scheduler::disk_call(me);
    }
    with(|state| {
        let path = unsafe { path_in(folder, name) };
        let existed = flags & libc::O_CREAT == 0 || path.exists();
        let descriptor = unsafe { original::openat64(folder, name, flags & !libc::O_TRUNC, mode) };
        if descriptor >= 0 {
            state.disks.opened(descriptor, &path, !existed);
            if flags & libc::O_TRUNC != 0 {
                state.disks.truncates(descriptor, 0);
                unsafe { original::ftruncate64(descriptor, 0) };
            }
        }
        descriptor
    })
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn close(descriptor: c_int) -> c_int {
    if current().is_some() {
        with(|state| state.disks.closed(descriptor));
    }
    unsafe { original::close(descriptor) }
}

/// The C library closes the folder's descriptor without calling [`close`].
#[unsafe(no_mangle)]
pub unsafe extern "C" fn closedir(folder: *mut libc::DIR) -> c_int {
    if current().is_some() {
        with(|state| state.disks.closed(unsafe { libc::dirfd(folder) }));
    }
    unsafe { original::closedir(folder) }
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn write(descriptor: c_int, buffer: *const c_void, bytes: size_t) -> ssize_t {
    if !begins_write(descriptor, None, bytes) {
        return fail(libc::ENOSPC) as ssize_t;
    }
    unsafe { original::write(descriptor, buffer, bytes) }
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn pwrite64(descriptor: c_int, buffer: *const c_void, bytes: size_t, offset: off64_t) -> ssize_t {
    if !begins_write(descriptor, Some(offset as u64), bytes) {
        return fail(libc::ENOSPC) as ssize_t;
    }
    unsafe { original::pwrite64(descriptor, buffer, bytes, offset) }
}

fn begins_write(descriptor: c_int, offset: Option<u64>, bytes: size_t) -> bool {
    let Some(me) = current() else { return true };
    // What is printed must not change the run.
    if descriptor == libc::STDOUT_FILENO || descriptor == libc::STDERR_FILENO {
        return true;
    }
    scheduler::preempt(me);
    scheduler::disk_call(me);
    with(|state| state.disks.writes(descriptor, offset, bytes as u64))
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn ftruncate64(descriptor: c_int, bytes: off64_t) -> c_int {
    if current().is_some() && !with(|state| state.disks.truncates(descriptor, bytes as u64)) {
        return fail(libc::ENOSPC);
    }
    unsafe { original::ftruncate64(descriptor, bytes) }
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn fsync(descriptor: c_int) -> c_int {
    match current() {
        Some(me) => sync(me, descriptor),
        None => unsafe { original::fsync(descriptor) },
    }
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn fdatasync(descriptor: c_int) -> c_int {
    match current() {
        Some(me) => sync(me, descriptor),
        None => unsafe { original::fdatasync(descriptor) },
    }
}

/// The files are in memory, so nothing has to be synced but what the simulated disk knows.
fn sync(me: &'static Thread, descriptor: c_int) -> c_int {
    scheduler::disk_call(me);
    let Some(sync) = with(|state| state.disks.begin_sync(descriptor)) else {
        return 0;
    };
    loop {
        match with(|state| state.disks.sync_state(&sync)) {
            SyncState::Hangs(nanos) => scheduler::sleep(me, nanos),
            SyncState::Fails => return fail(libc::EIO),
            SyncState::Takes(nanos) => {
                scheduler::sleep(me, nanos);
                with(|state| state.disks.finish_sync(&sync));
                return 0;
            }
        }
    }
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn rename(from: *const c_char, to: *const c_char) -> c_int {
    if let Some(me) = current() {
        scheduler::disk_call(me);
        with(|state| unsafe { state.disks.renames(&path(from), &path(to)) });
        scheduler::renamed(me);
    }
    unsafe { original::rename(from, to) }
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn unlink(name: *const c_char) -> c_int {
    unsafe { unlinkat(libc::AT_FDCWD, name, 0) }
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn rmdir(name: *const c_char) -> c_int {
    unsafe { unlinkat(libc::AT_FDCWD, name, libc::AT_REMOVEDIR) }
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn unlinkat(folder: c_int, name: *const c_char, flags: c_int) -> c_int {
    if let Some(me) = current() {
        scheduler::disk_call(me);
        with(|state| {
            let path = unsafe { path_in(folder, name) };
            match flags & libc::AT_REMOVEDIR {
                0 => state.disks.removes(&path),
                _ => state.disks.folder_removed(&path),
            }
        });
    }
    unsafe { original::unlinkat(folder, name, flags) }
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn mkdir(name: *const c_char, mode: mode_t) -> c_int {
    let result = unsafe { original::mkdir(name, mode) };
    if result == 0 && current().is_some() {
        with(|state| state.disks.folder_created(&unsafe { path(name) }));
    }
    result
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn fstatvfs64(descriptor: c_int, disk: *mut libc::statvfs64) -> c_int {
    let result = unsafe { original::fstatvfs64(descriptor, disk) };
    if current().is_some()
        && let Some((free, total)) = with(|state| state.disks.space(descriptor))
    {
        let disk = unsafe { &mut *disk };
        (disk.f_frsize, disk.f_blocks) = (4096, total / 4096);
        (disk.f_bavail, disk.f_bfree) = (free / 4096, free / 4096);
    }
    result
}

/// These would copy between files unseen, so the standard library must fall back to reading and writing.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn copy_file_range(
    from: c_int,
    from_offset: *mut off64_t,
    to: c_int,
    to_offset: *mut off64_t,
    bytes: size_t,
    flags: c_uint,
) -> ssize_t {
    let _ = (from, from_offset, to, to_offset, bytes, flags);
    fail(libc::ENOSYS) as ssize_t
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn sendfile64(to: c_int, from: c_int, offset: *mut off64_t, bytes: size_t) -> ssize_t {
    let _ = (to, from, offset, bytes);
    fail(libc::ENOSYS) as ssize_t
}
