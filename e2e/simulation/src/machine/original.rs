//! The functions of the C library that [`super::intercept`] replaces.

use std::ffi::CStr;
use std::sync::atomic::{AtomicPtr, Ordering};

use libc::{
    c_char, c_int, c_long, c_uint, c_void, mode_t, off64_t, pthread_attr_t, pthread_t, size_t, ssize_t, timespec,
};

pub type ThreadStart = extern "C" fn(*mut c_void) -> *mut c_void;

/// Defines a function that calls the original of the same name, which is looked up at the first call.
macro_rules! originals {
    ($(fn $name:ident($($argument:ident: $kind:ty),*) -> $result:ty;)*) => {
        $(pub unsafe fn $name($($argument: $kind),*) -> $result {
            static FOUND: AtomicPtr<c_void> = AtomicPtr::new(std::ptr::null_mut());
            let name = concat!(stringify!($name), "\0");
            let original = look_up(&FOUND, name);
            // SAFETY: the C library defines this function with these types.
            unsafe {
                let original: unsafe extern "C" fn($($kind),*) -> $result = std::mem::transmute(original);
                original($($argument),*)
            }
        })*
    };
}

fn look_up(found: &AtomicPtr<c_void>, name: &str) -> *mut c_void {
    let known = found.load(Ordering::Relaxed);
    if !known.is_null() {
        return known;
    }
    let name = CStr::from_bytes_with_nul(name.as_bytes()).unwrap_or_default();
    // SAFETY: the name ends with a zero byte.
    let original = unsafe { libc::dlsym(libc::RTLD_NEXT, name.as_ptr()) };
    if original.is_null() {
        std::process::abort();
    }
    found.store(original, Ordering::Relaxed);
    original
}

originals! {
    fn syscall(number: c_long, a: c_long, b: c_long, c: c_long, d: c_long, e: c_long, f: c_long) -> c_long;
    fn clock_gettime(clock: c_int, time: *mut timespec) -> c_int;
    fn clock_nanosleep(clock: c_int, flags: c_int, time: *const timespec, rest: *mut timespec) -> c_int;
    fn abort() -> !;
    fn sched_yield() -> c_int;
    fn getrandom(buffer: *mut c_void, bytes: size_t, flags: c_uint) -> ssize_t;
    fn pthread_create(thread: *mut pthread_t, attributes: *const pthread_attr_t, start: ThreadStart, argument: *mut c_void) -> c_int;
    fn pthread_join(thread: pthread_t, result: *mut *mut c_void) -> c_int;
    fn openat64(folder: c_int, path: *const c_char, flags: c_int, mode: mode_t) -> c_int;
    fn close(file: c_int) -> c_int;
    fn closedir(folder: *mut libc::DIR) -> c_int;
    fn write(file: c_int, buffer: *const c_void, bytes: size_t) -> ssize_t;
    fn pwrite64(file: c_int, buffer: *const c_void, bytes: size_t, offset: off64_t) -> ssize_t;
    fn ftruncate64(file: c_int, bytes: off64_t) -> c_int;
    fn fsync(file: c_int) -> c_int;
    fn fdatasync(file: c_int) -> c_int;
    fn rename(from: *const c_char, to: *const c_char) -> c_int;
    fn unlinkat(folder: c_int, path: *const c_char, flags: c_int) -> c_int;
    fn mkdir(path: *const c_char, mode: mode_t) -> c_int;
    fn fstatvfs64(file: c_int, disk: *mut libc::statvfs64) -> c_int;
}
