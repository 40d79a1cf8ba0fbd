//! Stops a thread of this process for good, so that each fork can run a copy of it.
//!
//! The thread stops in a signal handler, whose frame holds all its registers. A fork has that frame
//! and the thread's stack, so a new thread can return from the handler in its place.

use super::traps;
use crate::os::raw::{self, Gate, real};
use libc::{c_int, c_void, siginfo_t};
use std::io;
use std::ptr::null_mut;
use std::sync::atomic::AtomicPtr;
use std::sync::atomic::Ordering::Relaxed;

/// The state that a stopping thread stores in `STOPPED`, before it signals `HAS_STOPPED`.
struct Stopped {
    frame: AtomicPtr<c_void>,
    thread_pointer: AtomicPtr<c_void>,
    /// Its `pthread_t`.
    handle: AtomicPtr<c_void>,
}

static STOPPED: Stopped = Stopped {
    frame: AtomicPtr::new(null_mut()),
    thread_pointer: AtomicPtr::new(null_mut()),
    handle: AtomicPtr::new(null_mut()),
};
static HAS_STOPPED: Gate = Gate::new();

/// A thread that has stopped.
pub(super) struct Parked {
    frame: *mut c_void,
    thread_pointer: *mut c_void,
    /// The word that `pthread_join` waits on, and that Linux clears when the thread exits.
    id_word: *mut c_void,
}

/// Returns the offset of [`Parked::id_word`] from a thread's handle. The C library publishes the
/// layout of its threads for debuggers, each field as its size, its count and its offset.
fn id_offset() -> Option<usize> {
    // SAFETY: the name ends with a zero. If the symbol exists, it is a constant array of three.
    let field = unsafe {
        *libc::dlsym(libc::RTLD_DEFAULT, c"_thread_db_pthread_tid".as_ptr())
            .cast::<[u32; 3]>()
            .as_ref()?
    };
    let [bits, count, offset] = field;
    (bits == i32::BITS && count == 1).then_some(offset as usize)
}

/// Returns whether the C library publishes the layout that a copy of a thread needs.
pub(super) fn is_supported() -> bool {
    id_offset().is_some()
}

/// Records where this thread has stopped, and never returns.
extern "C" fn on_signal(_: c_int, _: *mut siginfo_t, frame: *mut c_void) {
    // SAFETY: the call has no preconditions.
    let handle = std::ptr::with_exposed_provenance_mut(unsafe { libc::pthread_self() } as _);
    STOPPED.frame.store(frame, Relaxed);
    STOPPED.thread_pointer.store(traps::thread_pointer(), Relaxed);
    STOPPED.handle.store(handle, Relaxed);

    HAS_STOPPED.open();
    raw::park_forever();
}

impl Parked {
    /// Stops a real thread that waits for its turn, or is about to. In the thread that runs the
    /// [fibers](super::fibers), `pthread_self` names a fiber, so the caller must pass its `handle`.
    pub(super) fn new(thread: i32, handle: Option<libc::pthread_t>) -> io::Result<Self> {
        let signal = libc::SIGRTMAX() - 1;
        // SAFETY: only this function sends the signal. The handler takes no lock and never returns.
        unsafe { raw::install(signal, on_signal, libc::SA_RESTART) };
        if !raw::signal_thread(thread, signal) {
            return Err(io::Error::last_os_error());
        }
        HAS_STOPPED.pass();

        let handle: *mut c_void = match handle {
            Some(handle) => std::ptr::with_exposed_provenance_mut(handle as usize),
            None => STOPPED.handle.load(Relaxed),
        };
        Ok(Self {
            frame: STOPPED.frame.load(Relaxed),
            thread_pointer: STOPPED.thread_pointer.load(Relaxed),
            id_word: handle.wrapping_byte_add(id_offset().ok_or(io::ErrorKind::Unsupported)?),
        })
    }

    /// Starts a copy of the thread, and returns its id. The C library keeps the original's id,
    /// which its locks may have recorded as their owner.
    ///
    /// # Safety
    /// This must be a fork of the thread's process, in which no copy of the thread has started.
    pub(super) unsafe fn revive(&self) -> io::Result<i32> {
        use libc::{CLONE_CHILD_CLEARTID, CLONE_FILES, CLONE_FS, CLONE_SETTLS, CLONE_SIGHAND};
        const FLAGS: c_int = libc::CLONE_VM
            | libc::CLONE_THREAD
            | libc::CLONE_SYSVSEM
            | CLONE_FS
            | CLONE_FILES
            | CLONE_SIGHAND
            | CLONE_SETTLS
            | CLONE_CHILD_CLEARTID;

        extern "C" fn start(frame: *mut c_void) -> c_int {
            // The creating thread has no traps that this one could inherit. An error is ignored,
            // because the same call succeeded in the original thread.
            let is_first = true;
            let _ = traps::enable_on_this_thread(is_first);
            // SAFETY: `frame` is an intact signal frame of the thread whose stack and thread-local
            // storage this one has. That thread's calls were real when it stopped, so this one is.
            unsafe { traps::return_to(frame) }
        }

        // The new stack must begin below the whole signal frame. The signal frame extends below
        // `frame`, by a return address on x86-64, and a `siginfo_t` on arm64.
        let stack = self.frame.wrapping_byte_sub(2 * size_of::<siginfo_t>());
        // SAFETY: only the handler has used the stack below the frame, and the caller vouches that
        // no thread here uses this stack or this thread-local storage.
        let id = unsafe {
            real!(clone(
                start => extern "C" fn(*mut c_void) -> c_int, stack => *mut c_void, FLAGS => c_int,
                self.frame => *mut c_void, null_mut() => *mut c_void,
                self.thread_pointer => *mut c_void, self.id_word => *mut c_void
            ) -> c_int)
        };
        if id < 0 { Err(io::Error::last_os_error()) } else { Ok(id) }
    }
}
