//! Runs all simulated threads on one real thread, and switches between them in user space.
//!
//! A *fiber* is a thread as glibc has built it, with its stack and its thread-local storage, but
//! without a thread of the real kernel. The *carrier*, the simulation's first thread, runs them in
//! turn. A switch swaps only the stack pointer and the thread pointer, which takes nanoseconds. A
//! hand-off between real threads takes microseconds.
//!
//! To start and end a thread, glibc makes system calls of its own. Those are *intercepted*: Syscall
//! User Dispatch traps them, although the thread is inside the simulated kernel. So `clone` only
//! prepares a stack, and `exit` only switches.
//!
//! Fibers and real threads make the same allocations and make the same simulated calls, so they run
//! a case in the same way. Real threads remain for debuggers, which list no fibers, and for hosts
//! that lack dispatch or the instruction `wrfsbase`.

use crate::id::ThreadId;
use crate::os::raw;
use libc::{REG_RIP, ucontext_t};
use std::arch::naked_asm;
use std::cell::Cell;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicUsize, Ordering, compiler_fence};
use std::sync::{Mutex, PoisonError};

/// The id of the first fiber. It is above Linux's largest, so it names no real thread.
const FIRST_ID: usize = 1 << 23;
/// The bit of `AT_HWCAP2` with which Linux allows `wrfsbase`.
const HWCAP2_FSGSBASE: u64 = 1 << 1;
/// The value of `SELECTOR` with which system calls reach the real kernel. `TRAP` makes them trap.
const ALLOW: u8 = 0;
const TRAP: u8 = 1;

static ARE_ON: AtomicBool = AtomicBool::new(false);
/// The carrier's *selector*: the byte that Syscall User Dispatch reads to decide whether a call
/// traps. It equals the running fiber's own selector, except that it is `TRAP` while glibc's calls
/// are intercepted.
static SELECTOR: AtomicU8 = AtomicU8::new(ALLOW);
/// What glibc is doing, while its calls are intercepted.
static INTERCEPTED: Mutex<Option<Intercepted>> = Mutex::new(None);
/// The address of the pending [`Visit`], or 0 if no fiber is being [visited](Fiber::visit).
static VISIT: AtomicUsize = AtomicUsize::new(0);

#[derive(Clone, Copy)]
enum Intercepted {
    /// glibc is creating the fiber with this id.
    Create(usize),
    /// glibc has called `clone`, which prepared this fiber.
    Created(Fiber),
    /// glibc is ending the fiber `own`. The fiber `next` runs afterwards.
    Exit { own: Fiber, next: Fiber },
}

/// The handle of a fiber. Each suspension updates the fiber's *entry*, which is the copy of this
/// handle in the simulation's list of threads.
#[derive(Clone, Copy, Default)]
pub(super) struct Fiber {
    /// The address of its `Frame`, while it is suspended.
    frame: usize,
    /// The address of the word that `pthread_join` waits on, and that its exit clears.
    id_word: usize,
}

/// The top of a suspended fiber's stack, in the order in which `swap` pops it.
#[repr(C)]
struct Frame {
    /// The control words of SSE and x87, which include the rounding mode.
    mxcsr: u32,
    x87_control: u32,
    thread_pointer: usize,
    /// The registers that a function must preserve.
    registers: [usize; 6],
    return_address: usize,
}

/// A request that a suspended fiber runs a function.
struct Visit<'a> {
    action: &'a mut dyn FnMut(),
    /// The address of the visitor's `Frame`.
    visitor: Cell<usize>,
}

/// Decides whether the next simulation has fibers.
pub(super) fn prepare(are_wanted: bool) {
    // SAFETY: the call only reads the auxiliary vector.
    let can_switch = unsafe { libc::getauxval(libc::AT_HWCAP2) } & HWCAP2_FSGSBASE != 0;
    ARE_ON.store(are_wanted && can_switch && raw::has_user_dispatch(), Relaxed);
}

#[inline]
pub(super) fn are_on() -> bool {
    ARE_ON.load(Relaxed)
}

/// Returns the selector that the carrier must give to the real kernel.
pub(super) fn selector() -> *const u8 {
    SELECTOR.as_ptr()
}

/// Sets whether the carrier's system calls trap.
#[inline]
pub(super) fn select(value: u8) {
    compiler_fence(Ordering::SeqCst);
    // SAFETY: only the carrier writes to it, and Linux reads it on that thread. An atomic store
    // could have a breakpoint, whose handler calls this function.
    unsafe { SELECTOR.as_ptr().write_volatile(value) };
    compiler_fence(Ordering::SeqCst);
}

fn set_intercepted(value: Option<Intercepted>) -> Option<Intercepted> {
    std::mem::replace(&mut INTERCEPTED.lock().unwrap_or_else(PoisonError::into_inner), value)
}

/// Runs a call of `pthread_create`, and makes its thread a fiber. Returns the call's result, and
/// the fiber unless it has failed.
pub(super) fn create<T>(thread: ThreadId, call: impl FnOnce() -> T) -> (T, Option<Fiber>) {
    set_intercepted(Some(Intercepted::Create(FIRST_ID + thread)));
    select(TRAP);
    let result = call();
    select(ALLOW);

    match set_intercepted(None) {
        Some(Intercepted::Created(fiber)) => (result, Some(fiber)),
        _ => (result, None),
    }
}

/// Lets glibc end the running fiber, and then resumes `next`.
///
/// # Safety
/// `own` must be the running fiber, which is about to return to glibc's `start_thread`. `next` must
/// be as for [`switch`].
pub(super) unsafe fn exit(own: Fiber, next: Fiber) {
    set_intercepted(Some(Intercepted::Exit { own, next }));
    select(TRAP);
}

/// Suspends the running fiber, and resumes `next`. Returns when another one switches back.
///
/// # Safety
/// The carrier must be inside the simulated kernel. `own` must point to the running fiber's entry,
/// and stay valid until `next` runs. `next` must be new or suspended, and a copy of its entry that
/// is no older than its last suspension.
#[inline]
pub(super) unsafe fn switch(own: *mut Fiber, next: Fiber) {
    // SAFETY: the caller vouches that `next` has a frame, and that `own` can be written.
    unsafe { swap(&raw mut (*own).frame, next.frame) };

    while VISIT.load(Relaxed) != 0 {
        // SAFETY: only `visit` sets the address, to a value that lives until it is resumed.
        unsafe { receive_visitor() };
    }
}

/// Runs a visitor's action, and returns to the visitor.
///
/// # Safety
/// `VISIT` must have the address of a `Visit` that nothing else is using.
#[cold]
unsafe fn receive_visitor() {
    let visit = std::ptr::with_exposed_provenance_mut::<Visit<'_>>(VISIT.swap(0, Relaxed));
    // SAFETY: the visitor is suspended in `swap`, which has stored its frame in that cell. It then
    // finds this fiber's new frame there.
    unsafe {
        ((*visit).action)();
        swap((*visit).visitor.as_ptr(), (*visit).visitor.get());
    }
}

impl Fiber {
    /// Runs `action` on this fiber's stack, and with its thread-local storage. Returns the fiber's
    /// new entry, which must replace the old one.
    ///
    /// # Safety
    /// The fiber must be suspended in [`switch`], and no other fiber may run meanwhile. The calling
    /// thread's system calls must be real, and `action` must not unwind.
    pub(super) unsafe fn visit(self, action: &mut dyn FnMut()) -> Self {
        let mut visit = Visit { action, visitor: Cell::new(0) };
        let visit = &raw mut visit;
        VISIT.store(visit.expose_provenance(), Relaxed);

        // SAFETY: the caller vouches for the frame. Its fiber finds the request when `swap`
        // returns, and swaps back without running any other code.
        unsafe {
            swap((*visit).visitor.as_ptr(), self.frame);
            Self { frame: (*visit).visitor.get(), ..self }
        }
    }
}

/// Pushes a `Frame`, stores its address in `own`, and pops the one at `next`.
///
/// # Safety
/// `next` must be the address of a frame that nothing else resumes, and `own` must be writable.
// SAFETY: to each fiber, this is a call that preserves what the calling convention requires. The
// stack and the thread pointer are valid after every instruction, so a signal may come at any time.
#[unsafe(naked)]
unsafe extern "C" fn swap(own: *mut usize, next: usize) {
    naked_asm!(
        "push rbp; push rbx; push r12; push r13; push r14; push r15",
        "push qword ptr fs:[0]",
        "push 0; stmxcsr [rsp]; fnstcw [rsp + 4]",
        "mov [rdi], rsp; mov rsp, rsi",
        "ldmxcsr [rsp]; fldcw [rsp + 4]; pop rax",
        "pop rax; wrfsbase rax",
        "pop r15; pop r14; pop r13; pop r12; pop rbx; pop rbp",
        "ret",
    )
}

/// Returns from `clone` in a new fiber, to the address on top of its stack. The calls of glibc's
/// `start_thread` are intercepted, until the thread's start routine turns interception off.
// SAFETY: this is never called. `swap` returns to it, on a stack that `clone` has prepared.
#[unsafe(naked)]
unsafe extern "C" fn begin() {
    naked_asm!("mov byte ptr [rip + {}], 1; xor eax, eax; ret", sym SELECTOR)
}

/// Handles an intercepted call, and returns its result or the negated error number.
///
/// # Safety
/// The call must be sound on Linux, and `context` must be that of its trap.
pub(super) unsafe fn intercept(context: &ucontext_t, number: i64, arguments: [usize; 6]) -> isize {
    select(ALLOW);
    let state = *INTERCEPTED.lock().unwrap_or_else(PoisonError::into_inner);

    let result = match (number, state) {
        // glibc then falls back to `clone`, which every version of it has.
        (libc::SYS_clone3, _) => -libc::ENOSYS as isize,
        (libc::SYS_clone, Some(Intercepted::Create(id))) => {
            // SAFETY: the caller vouches for the call.
            let fiber = unsafe { clone(context, arguments, id) };
            set_intercepted(Some(Intercepted::Created(fiber)));
            id as isize
        }
        (libc::SYS_exit, Some(Intercepted::Exit { own, next })) => {
            set_intercepted(None);
            // SAFETY: Linux would clear this word too. glibc then reuses the stack, but only from
            // another fiber, and this one never runs again. `exit`'s caller vouched for `next`.
            unsafe {
                std::ptr::with_exposed_provenance_mut::<i32>(own.id_word).write(0);
                swap(&mut 0, next.frame);
            }
            unreachable!("nothing has this fiber's frame")
        }
        // These would change the carrier, or name a thread that the real kernel does not know. The
        // simulated kernel has its own signal masks and priorities.
        (libc::SYS_rt_sigprocmask | libc::SYS_rseq | libc::SYS_set_robust_list, _) => 0,
        (libc::SYS_sched_setaffinity | libc::SYS_sched_setscheduler, _) => 0,
        // This would discard the unused part of the stack, on which the handler is running.
        (libc::SYS_madvise, Some(Intercepted::Exit { .. })) => 0,
        // SAFETY: the caller vouches for the call, which does not refer to a thread.
        _ => unsafe { raw::syscall(number, arguments) },
    };

    select(TRAP);
    result
}

/// Prepares a fiber that returns from a trapped `clone` with 0, as a new thread would.
///
/// # Safety
/// The arguments must be those with which glibc creates a thread.
unsafe fn clone(context: &ucontext_t, arguments: [usize; 6], id: usize) -> Fiber {
    let [_, stack, parent_id_word, id_word, thread_pointer, _] = arguments;
    let after_call = context.uc_mcontext.gregs[REG_RIP as usize] as usize;
    // SAFETY: Linux always saves this state, in the signal's frame.
    let float = unsafe { &*context.uc_mcontext.fpregs };

    // glibc's new thread takes all that it needs from its stack, so the registers do not matter.
    let frame = Frame {
        mxcsr: float.mxcsr,
        x87_control: float.cwd.into(),
        thread_pointer,
        registers: [0; 6],
        return_address: begin as *const () as usize,
    };
    let top = std::ptr::with_exposed_provenance_mut::<usize>(stack);

    // SAFETY: nothing uses the new stack below its top, which is aligned. Linux would write the id
    // to that word too.
    unsafe {
        top.sub(1).write(after_call);
        let place = top.sub(1).cast::<Frame>().sub(1);
        place.write(frame);
        std::ptr::with_exposed_provenance_mut::<i32>(parent_id_word).write(id as i32);
        Fiber { frame: place.addr(), id_word }
    }
}
