//! The loader: the only Tribunal code that runs in a program's process.
//!
//! The loader makes no decisions. It traps every system call and fault, reports each trap to the
//! simulation, and carries out the simulation's orders ([`protocol`]). The simulation also uses
//! these orders to map the program's executable. The loader uses no C library and no thread-local
//! storage.
//!
//! At startup, descriptor 1 is the memory that the loader shares with the simulation. Descriptor 0
//! is the *lifeline*: a pipe whose other end the simulation holds. When that end closes, the real
//! kernel kills the process.
//!
//! Each thread has a *slot*, its mailbox in the shared memory, and handles its traps on that slot's
//! signal stack. The *gate* is the only range of code whose system calls reach the real kernel. The
//! loader does not use the `libc` crate, so it defines Linux's constants itself.

#![no_std]
#![no_main]
#![no_builtins]

#[cfg_attr(target_arch = "aarch64", path = "aarch64.rs")]
#[cfg_attr(target_arch = "x86_64", path = "x86_64.rs")]
mod cpu;
mod filter;
#[cfg_attr(target_arch = "x86_64", expect(dead_code, reason = "only arm64 needs all of it"))]
mod protocol;
mod vdso;

use core::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use cpu::{Context, nr};
use protocol::{CALL, CLONE, EXIT, FORK, HOST, MAP, PROGRAM, RESUME, REVIVE, TELL_THREAD_POINTER};
use protocol::{CONTEXT_WORDS, INTERRUPT, SHARED, SLOTS, STACK_SIZE, Shared, Slot, VDSO};

/// The address of the stacks on which traps are handled. Each slot has one.
const STACKS: usize = VDSO + 0x2000_0000;

const READ_WRITE: usize = 3;
const SHARED_FIXED: usize = 0x11;
const AT_FDCWD: isize = -100;

// `cpu` defines these. Only the calls between `gate_start` and `gate_end` reach the real kernel.
unsafe extern "C" {
    fn gate_start();
    fn gate_end();
    fn real_call(number_and_arguments: &[usize; 7]) -> isize;
    fn real_clone(flags: usize, stack: *mut Context, thread_pointer: usize) -> isize;
    fn real_exit(turn: *mut u32) -> !;
    fn return_from_trap();
}

/// Makes a real system call. This expands to an unsafe call.
macro_rules! call {
    ($($word:expr),*) => { call!(@pad $($word as usize,)* 0, 0, 0, 0, 0, 0,) };
    (@pad $n:expr, $a:expr, $b:expr, $c:expr, $d:expr, $e:expr, $f:expr, $($rest:expr,)*) => {
        $crate::real_call(&[$n, $a, $b, $c, $d, $e, $f])
    };
}
use call;

/// Exits with the error number if a call has failed.
fn check(result: isize) {
    if result < 0 {
        // SAFETY: the call takes no pointers.
        unsafe { call!(nr::EXIT_GROUP, -result) };
    }
}

fn shared() -> &'static Shared {
    // SAFETY: `start` maps it before any other use, and it consists of atomics.
    unsafe { &*(SHARED as *const Shared) }
}

/// Sets up the shared memory and the traps, and then waits for the simulation's first order.
extern "C" fn start() -> ! {
    const PRIVATE_FIXED_ANONYMOUS_NORESERVE: usize = 0x4032;
    const SIGINFO_RESTORER_ONSTACK: usize = 0x0c00_0004;
    const SIG_SETMASK: usize = 2;
    const PR_SET_NAME: usize = 15;
    const PR_SET_TSC: usize = 26;
    const PR_TSC_SIGSEGV: usize = 2;
    const PR_SET_THP_DISABLE: usize = 41;
    /// The signals that the loader handles: `SIGILL`, `SIGTRAP`, `SIGBUS`, `SIGFPE`, `SIGSEGV`,
    /// `SIGSYS` and `INTERRUPT`.
    const TRAPS: [usize; 7] = [4, 5, 7, 8, 11, 31, INTERRUPT];

    die_with_host();
    let handler = on_trap as *const ();
    let restorer = return_from_trap as *const ();
    let blocked = 1 << (INTERRUPT - 1);
    // This is Linux's `struct sigaction`. The 8 in the calls below is the size of its mask.
    let action = [handler as usize, SIGINFO_RESTORER_ONSTACK, restorer as usize, blocked];
    // SAFETY: nothing is mapped at the two fixed addresses yet. The pointers are to locals of the
    // right layout, and the handler is sound for these signals.
    unsafe {
        check(call!(nr::MMAP, SHARED, size_of::<Shared>(), READ_WRITE, SHARED_FIXED, 1));
        let flags = PRIVATE_FIXED_ANONYMOUS_NORESERVE;
        check(call!(nr::MMAP, STACKS, SLOTS * STACK_SIZE, READ_WRITE, flags, -1_isize));
        call!(nr::CLOSE_RANGE, 1, u32::MAX);
        call!(nr::PRCTL, PR_SET_NAME, c"tribunal-loader".as_ptr());
        call!(nr::PRCTL, PR_SET_THP_DISABLE, 1);
        for signal in TRAPS {
            check(call!(nr::SIGACTION, signal, action.as_ptr(), 0, 8));
        }
        check(call!(nr::SIGPROCMASK, SIG_SETMASK, [0_u64].as_ptr(), 0, 8));
        // Make reads of the CPU's time stamp counter fault, so that they can be simulated. A
        // failure is ignored here: a report says if the host lacks this feature.
        call!(nr::PRCTL, PR_SET_TSC, PR_TSC_SIGSEGV);
    }

    cpu::prepare();
    if shared().uses_filter.load(Relaxed) != 0 {
        filter::install();
    }
    trap_this_thread(0);

    // SAFETY: the call traps, and the simulation resumes the thread at the program's entry point.
    unsafe { cpu::trap(nr::GETPID, 0, 0) };
    abort()
}

/// Makes the real kernel kill this process group, including all forks, when the simulation's end of
/// the pipe closes. Unlike `PR_SET_PDEATHSIG`, this is not tied to one thread of the parent.
fn die_with_host() {
    const F_SETFL: usize = 4;
    const F_SETOWN: usize = 8;
    const F_SETSIG: usize = 10;
    const ASYNC_NONBLOCK: usize = 0o24000;
    const SIGKILL: usize = 9;
    let mut byte = 0_u8;
    // SAFETY: only `read` takes a pointer, which is to one local byte.
    unsafe {
        // A negative owner is a process group.
        check(call!(nr::FCNTL, 0, F_SETOWN, -call!(nr::GETPID)));
        check(call!(nr::FCNTL, 0, F_SETSIG, SIGKILL));
        check(call!(nr::FCNTL, 0, F_SETFL, ASYNC_NONBLOCK));
        // If the pipe has already closed, no signal will come.
        if call!(nr::READ, 0, &raw mut byte, 1) == 0 {
            call!(nr::EXIT_GROUP, 0);
        }
    }
}

/// Traps this thread's calls, and makes its slot's stack the signal stack. Every new thread and
/// fork must call this again.
fn trap_this_thread(slot: usize) {
    let stack = [STACKS + slot * STACK_SIZE, 0, STACK_SIZE];
    // SAFETY: the stack is mapped, and belongs to this thread's slot.
    check(unsafe { call!(nr::SIGALTSTACK, stack.as_ptr()) });
    enable_dispatch();
}

/// Enables Syscall User Dispatch, unless a seccomp filter is used instead. Unlike a filter, this
/// setting is not inherited by new threads or forks.
fn enable_dispatch() {
    const PR_SET_SYSCALL_USER_DISPATCH: usize = 59;
    if shared().uses_filter.load(Relaxed) != 0 {
        return;
    }

    let start = gate_start as *const () as usize;
    let end = gate_end as *const () as usize;
    // SAFETY: the call takes no pointer that is ever followed.
    check(unsafe { call!(nr::PRCTL, PR_SET_SYSCALL_USER_DISPATCH, 1, start, end - start) });
}

/// Carries out [`FORK`]. Returns 0 in the child. In the parent, returns the child's process id or a
/// negated error number.
fn fork() -> isize {
    const O_RDWR_NONBLOCK: usize = 0o4002;
    const O_RDONLY_NONBLOCK: usize = 0o4000;
    const CLONE_PARENT: usize = 0x8000;
    let [memory, lifeline] = &shared().paths;
    // SAFETY: the paths are only read. The child has its own copy of this stack. It replaces the
    // shared memory by a file of the same size, and every bit pattern is valid for those atomics.
    unsafe {
        let memory = call!(nr::OPENAT, AT_FDCWD, memory.as_ptr(), O_RDWR_NONBLOCK);
        let lifeline = call!(nr::OPENAT, AT_FDCWD, lifeline.as_ptr(), O_RDONLY_NONBLOCK);
        let result = match memory.min(lifeline) {
            error @ ..0 => error,
            _ => call!(nr::CLONE, CLONE_PARENT),
        };
        if result == 0 {
            check(call!(nr::MMAP, SHARED, size_of::<Shared>(), READ_WRITE, SHARED_FIXED, memory));
            // The child gets its own lifeline as descriptor 0, and its own group to kill.
            check(call!(nr::DUP3, lifeline, 0));
            check(call!(nr::SETPGID, 0, 0));
            die_with_host();
            enable_dispatch();
        }
        call!(nr::CLOSE_RANGE, 1, u32::MAX);
        result
    }
}

/// Returns the index of the slot whose stack holds a signal frame.
fn slot_of(context: *const Context) -> usize {
    (context as usize).wrapping_sub(STACKS) / STACK_SIZE % SLOTS
}

/// Handles a system call or a fault.
///
/// # Safety
/// Only the real kernel may call it.
unsafe extern "C" fn on_trap(signal: i32, info: &[u64; 4], context: *mut Context) {
    // SAFETY: the real kernel passes this thread's signal frame.
    let frame = unsafe { &mut *context };
    if !frame.take_trap(signal, info) {
        return;
    }

    let slot = &shared().slots[slot_of(context)];
    // Report the start of the `siginfo_t`, and the registers.
    slot.words.iter().zip(info).for_each(|(to, word)| to.store(*word, Relaxed));
    slot.context.iter().zip(&frame.registers).for_each(|(to, word)| to.store(*word, Relaxed));
    slot.context[CONTEXT_WORDS - 1].store(frame.vectors(), Relaxed);
    pass(slot);

    // SAFETY: as above, and the slot is the one of that frame's stack.
    unsafe { serve(slot, context) };
}

/// Starts a new thread or fork.
///
/// # Safety
/// `context` must be a signal frame on the stack of an unused slot.
unsafe extern "C" fn cloned(context: *mut Context) {
    trap_this_thread(slot_of(context));
    // SAFETY: the frame is now this thread's.
    unsafe { serve(&shared().slots[slot_of(context)], context) }
}

/// Hands a slot to the simulation.
fn pass(slot: &Slot) {
    const FUTEX_WAKE: usize = 1;
    slot.turn.store(HOST, Release);
    // SAFETY: a wake does not access the word.
    unsafe { call!(nr::FUTEX, slot.turn.as_ptr(), FUTEX_WAKE, 1) };
}

/// Carries out orders until one resumes the thread.
///
/// # Safety
/// `context` must be this thread's signal frame, and `slot` its slot.
unsafe fn serve(slot: &Slot, context: *mut Context) {
    const FUTEX_WAIT: usize = 0;
    slot.frame.store(context as u64, Relaxed);
    loop {
        while slot.turn.load(Acquire) != PROGRAM {
            // SAFETY: a wait only reads the word.
            unsafe { call!(nr::FUTEX, slot.turn.as_ptr(), FUTEX_WAIT, HOST) };
        }
        let word = |index: usize| slot.words[index].load(Relaxed) as usize;
        let mut words = [word(0), word(1), word(2), word(3), word(4), word(5), word(6)];
        // SAFETY: the simulation orders only what the program has asked Linux for, and what `exec`
        // or a snapshot would do. So the program is responsible for the effects, which are
        // confined to its process.
        let result = unsafe {
            match slot.order.load(Relaxed) {
                RESUME => {
                    let registers = (*context).registers.iter_mut().take(cpu::WRITABLE_REGISTERS);
                    registers.zip(&slot.context).for_each(|(to, word)| *to = word.load(Relaxed));
                    return;
                }
                CALL => real_call(&words),
                // The descriptor's argument of `mmap`, `words[5]`, holds the flags for `open`.
                MAP => {
                    let file = call!(nr::OPENAT, AT_FDCWD, shared().paths[0].as_ptr(), words[5]);
                    check(file);
                    words[5] = file as usize;
                    let address = real_call(&words);
                    call!(nr::CLOSE, file);
                    address
                }
                CLONE => real_clone(words[0], copy_frame(context, words[1] % SLOTS), words[2]),
                EXIT => real_exit(slot.turn.as_ptr()),
                FORK => match fork() {
                    // The child does not answer. It waits for orders in its copy of the slot.
                    0 => continue,
                    result => result,
                },
                // A fork has the frames of all its parent's threads, at the same addresses.
                REVIVE => {
                    let frame = shared().slots[words[1] % SLOTS].frame.load(Relaxed);
                    real_clone(words[0], frame as *mut Context, words[2])
                }
                TELL_THREAD_POINTER => cpu::thread_pointer(),
                _ => -1,
            }
        };
        slot.words[0].store(result as u64, Relaxed);
        pass(slot);
    }
}

/// Copies a signal frame to another slot's stack, and returns the copy.
///
/// # Safety
/// `context` must be this thread's signal frame, and `slot` must be unused.
unsafe fn copy_frame(context: *mut Context, slot: usize) -> *mut Context {
    let shift = slot.wrapping_sub(slot_of(context)).wrapping_mul(STACK_SIZE);
    let len = STACK_SIZE - context as usize % STACK_SIZE;
    let copy = (context as usize).wrapping_add(shift) as *mut Context;
    // SAFETY: the frame extends to the top of its stack, and the copy is at the same offset in a
    // stack that nothing uses.
    let frame = unsafe {
        cpu::copy(context.cast(), copy.cast(), len);
        &mut *copy
    };
    frame.signal_stack[0] = frame.signal_stack[0].wrapping_add(shift);
    frame.relocate(shift);
    shared().slots[slot].context[CONTEXT_WORDS - 1].store(frame.vectors(), Relaxed);
    copy
}

#[panic_handler]
fn panic(_: &core::panic::PanicInfo<'_>) -> ! {
    abort()
}

fn abort() -> ! {
    loop {
        check(-1);
    }
}
