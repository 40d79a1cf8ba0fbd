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

/// The frame, the thread pointer and the handle of the thread that has stopped last, which then
/// opens `HAS_STOPPED`.
static STOPPED: [AtomicPtr<c_void>; 3] = [const { AtomicPtr::new(null_mut()) }; 3];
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
    matches!(field, [32, 1, _]).then_some(field[2] as usize)
}

pub(super) fn is_supported() -> bool {
    id_offset().is_some()
}

extern "C" fn on_signal(_: c_int, _: *mut siginfo_t, frame: *mut c_void) {
    // SAFETY: the call has no preconditions.
    let handle = std::ptr::with_exposed_provenance_mut(unsafe { libc::pthread_self() } as _);
    let values = [frame, traps::thread_pointer(), handle];
    STOPPED.iter().zip(values).for_each(|(to, value)| to.store(value, Relaxed));
    HAS_STOPPED.open();
    raw::park_forever();
}

impl Parked {
    /// Stops a thread that waits at its gate, or is about to. A carrier of fibers runs with another
    /// thread's storage, so it needs its own `handle`.
    pub(super) fn new(thread: i32, handle: Option<libc::pthread_t>) -> io::Result<Self> {
        let signal = libc::SIGRTMAX() - 1;
        // SAFETY: only this function sends the signal. The handler takes no lock and never returns.
        unsafe { raw::install(signal, on_signal, libc::SA_RESTART) };
        if !raw::signal_thread(thread, signal) {
            return Err(io::Error::last_os_error());
        }
        HAS_STOPPED.pass();
        let [frame, thread_pointer, current] =
            STOPPED.each_ref().map(|stored| stored.load(Relaxed));
        let own = handle.map(|handle| std::ptr::with_exposed_provenance_mut(handle as usize));
        let id_word = own
            .unwrap_or(current)
            .wrapping_byte_add(id_offset().ok_or(io::ErrorKind::Unsupported)?);
        Ok(Self { frame, thread_pointer, id_word })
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
            // Its creator has no traps. Enabling them has worked in the original.
            let _ = traps::enable_on_this_thread(true);
            // SAFETY: `frame` is an intact signal frame of the thread whose stack and thread-local
            // storage this one has. That thread's calls were real when it stopped, so this one is.
            unsafe { traps::return_to(frame) }
        }
        // The rest of the frame lies just below: a return address, or a `siginfo_t`.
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
