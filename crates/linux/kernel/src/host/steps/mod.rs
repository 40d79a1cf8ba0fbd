//! Preempts a closure's thread between two instructions: at [`breakpoints`], or by single steps.
//!
//! A *closure* is Rust code under test that runs in our own process. A *stretch* is what its thread
//! runs from one system call to the next, and a *stop* is an instruction of a stretch at which the
//! schedule preempts it. See [`Stretch`](crate::os::child::Stretch).
//!
//! With the processor's *trap flag* set, each instruction raises `SIGTRAP`. The handler counts it,
//! and at a stop it switches threads as a system call would. The simulated kernel lives in the same
//! process and uses the same allocator, so these rules keep that sound and repeatable:
//!
//! - Only the executable's own instructions count, and only those have stops. So no thread stops
//!   in `malloc` or the dynamic loader, and the state of the heap moves no stop.
//! - Nothing is stepped if the process has a custom [`allocator`].
//! - Stepping ends where the harness takes a lock. See [`end_stepping`].
//! - A stopped thread may hold a spin lock, so the running one is checked for [spinning](spins).

mod breakpoints;
mod spins;
mod stubs;

pub(super) use breakpoints::disarm;
pub(super) use spins::{SPIN_CHECK_INTERVAL, check_for_spinning};

use super::threads::{InKernel, Locked, current};
use super::{call_sites, drops};
use crate::machine::Point;
use crate::os::child::Opcode;
use crate::os::memory::CheckedMemory;
use crate::os::{allocator, raw, x86};
use libc::{REG_EFL, REG_RIP, c_int, c_void, siginfo_t, ucontext_t};
use std::cell::Cell;
use std::ops::Range;
use std::sync::OnceLock;
use world::parts::Instruction;

const TRAP_FLAG: i64 = 1 << 8;
/// The number of consecutive instructions outside the executable after which a stretch is no longer
/// stepped, as in a large `memcpy` or a panic's unwinding.
const LONGEST_VISIT: u32 = 1500;

/// The addresses of the executable's code, or `None` if this process cannot be stepped.
static OWN_CODE: OnceLock<Option<Range<u64>>> = OnceLock::new();

/// Whether a thread is single-stepped through its stretch.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    /// The thread runs at full speed.
    Free,
    /// The thread was stepped until it entered the simulated kernel. The stretch continues if the
    /// call is not counted: see [`plan`].
    Suspended,
    /// Each of its instructions raises `SIGTRAP`.
    Stepped,
}

thread_local! {
    // As in `threads`, none of these has a destructor.
    static MODE: Cell<Mode> = const { Cell::new(Mode::Free) };
    /// The steps after which the stretch must be consulted, even without an atomic instruction.
    static ALLOWANCE: Cell<u32> = const { Cell::new(0) };
    /// The instructions since the thread has left the executable's code.
    static VISIT: Cell<u32> = const { Cell::new(0) };
}

/// Installs the handlers, unless this process cannot be stepped.
pub(super) fn prepare() {
    spins::reset();
    OWN_CODE.get_or_init(|| {
        let code = steppable_code().ok()?;
        install_handler();
        spins::prepare();
        Some(code)
    });
}

pub(super) fn install_handler() {
    // SAFETY: only the trap flag and breakpoints raise the signal, and the handler stops only at
    // safe places. `SA_NODEFER`, because a check for spinning can begin within the handler.
    unsafe { raw::install(libc::SIGTRAP, on_step, libc::SA_NODEFER) };
}

/// Says why closures cannot be preempted between instructions in this process, if they cannot.
pub fn stepping_gap() -> Option<&'static str> {
    steppable_code().err()
}

/// Returns the addresses of the executable's code, or the reason why it cannot be stepped.
fn steppable_code() -> Result<Range<u64>, &'static str> {
    if !raw::has_user_dispatch() {
        return Err("preempting there needs Syscall User Dispatch");
    }
    own_code().filter(|_| !allocator::is_custom()).ok_or(
        "this test has its own allocator, in which no thread may stop. Use the default one, or \
         cargo's runner",
    )
}

/// Returns the executable's program headers.
fn headers() -> &'static [libc::Elf64_Phdr] {
    // SAFETY: Linux passes the address and the number of the executable's headers, which stay
    // mapped and never change.
    unsafe {
        let first = std::ptr::with_exposed_provenance(libc::getauxval(libc::AT_PHDR) as usize);
        std::slice::from_raw_parts(first, libc::getauxval(libc::AT_PHNUM) as usize)
    }
}

/// Returns what this process adds to the addresses in its executable.
fn bias() -> Option<u64> {
    let own = headers().iter().find(|header| header.p_type == libc::PT_PHDR)?;
    Some(headers().as_ptr().addr() as u64 - own.p_vaddr)
}

fn own_code() -> Option<Range<u64>> {
    let code = headers()
        .iter()
        .find(|header| header.p_type == libc::PT_LOAD && header.p_flags & libc::PF_X != 0)?;
    let start = bias()? + code.p_vaddr;
    Some(start..start + code.p_memsz)
}

fn is_own_code(address: u64) -> bool {
    OWN_CODE.get().and_then(Option::as_ref).is_some_and(|code| code.contains(&address))
}

/// Decides whether this thread is stepped after its current call. A call is *counted* if it takes
/// virtual time and may be preempted. Any other call, such as a logger's, is part of the stretch
/// around it.
pub(super) fn plan(simulation: &mut Locked, is_counted: bool) {
    spins::forget();
    if is_counted {
        breakpoints::update(simulation);
    }

    let machine = simulation.machine();
    let schedule = &simulation.kernel.machines[machine.0].schedule;
    let is_wanted = schedule.stepping.is_some()
        || schedule.preemptions.iter().any(|listed| matches!(listed.point, Point::Instruction(..)));

    let may_step = is_wanted
        && (is_counted || MODE.get() == Mode::Suspended)
        && !simulation.kernel.scheduler.threads[current()].shielded
        && super::traps::are_enabled()
        && OWN_CODE.get().is_some_and(Option::is_some);
    if is_counted {
        VISIT.set(0);
    }
    if may_step { continue_stretch(simulation) } else { MODE.set(Mode::Free) }
}

/// Steps this thread if its stretch has a stop left, and lets it run freely otherwise.
fn continue_stretch(simulation: &mut Locked) {
    x86::prepare();
    simulation.kernel.plan_stretch(current());
    let allowance = simulation.kernel.scheduler.threads[current()].stretch.allowance();
    ALLOWANCE.set(allowance.unwrap_or(0));
    MODE.set(if allowance.is_some() { Mode::Stepped } else { Mode::Free });
}

/// Begins the stepping that has been planned. The thread must have left the kernel.
#[inline]
pub(super) fn resume() {
    if MODE.get() == Mode::Stepped {
        // SAFETY: this sets one flag and restores the stack. In this mode, `on_step` is installed.
        unsafe { std::arch::asm!("pushfq", "or qword ptr [rsp], {}", "popfq", const TRAP_FLAG) };
    }
}

/// Suspends the stepping for a trapped system call. A call through the C library needs no such
/// help: it enters the simulated kernel with the trap flag set, so `on_step` suspends it.
pub(super) fn enter_trap() {
    MODE.set(if MODE.get() == Mode::Stepped { Mode::Suspended } else { Mode::Free });
}

/// Begins the planned stepping, as [`resume`] does, for a thread that returns from a signal's
/// handler.
pub(super) fn leave_trap(context: &mut ucontext_t) {
    set_trap_flag(context, MODE.get() == Mode::Stepped);
}

fn set_trap_flag(context: &mut ucontext_t, is_set: bool) {
    let flags = &mut context.uc_mcontext.gregs[REG_EFL as usize];
    *flags = if is_set { *flags | TRAP_FLAG } else { *flags & !TRAP_FLAG };
}

/// Keeps this thread from being preempted between instructions, until its next system call. The
/// harness calls this before it touches its own state.
#[inline]
pub fn end_stepping() {
    breakpoints::be_quiet();
    MODE.set(Mode::Free);
}

/// Handles `SIGTRAP`.
///
/// # Safety
/// Only the real kernel may call it.
unsafe extern "C" fn on_step(_: c_int, info: *mut siginfo_t, context: *mut c_void) {
    // SAFETY: the real kernel passes `info` for the duration of the handler.
    let code = unsafe { (*info).si_code };
    // SAFETY: the context is valid for as long, and `info`, which it overlaps, is not read again.
    let context = unsafe { &mut *context.cast::<ucontext_t>() };

    let inside = InKernel::enter();
    let errno = raw::errno();

    // `drops` shares this signal. It returns `None` for a trap that is not its own.
    let in_drop_code = match code {
        libc::TRAP_TRACE => drops::on_step(context),
        // Any other breakpoint is one of the code under test, which is fatal by default.
        _ => drops::on_breakpoint(inside.as_ref(), context).or_else(|| std::process::abort()),
    };

    let goes_on = in_drop_code.unwrap_or_else(|| match (&inside, MODE.get()) {
        (Some(inside), Mode::Stepped) => step(inside, context),
        // Outside a stretch, only a check for spinning steps a thread.
        (Some(inside), _) => spins::step(inside, context),
        // The thread is already in the simulated kernel, which is never stepped.
        (None, mode) => {
            MODE.set(if mode == Mode::Stepped { Mode::Suspended } else { mode });
            false
        }
    });
    set_trap_flag(context, goes_on);
    raw::set_errno(errno);
}

/// Counts one instruction, and preempts the thread if it has reached a stop. Returns whether the
/// stepping goes on.
fn step(inside: &InKernel, context: &mut ucontext_t) -> bool {
    hasten_string(context);

    let registers = &context.uc_mcontext.gregs;
    let address = registers[REG_RIP as usize] as u64;
    let is_own = is_own_code(address);
    VISIT.set(if is_own { 0 } else { VISIT.get() + 1 });
    if !is_own && VISIT.get() < LONGEST_VISIT {
        return true;
    }

    // A library may be in the middle of `malloc`, so nothing below allocates on its behalf.
    let mut simulation = inside.lock();
    let machine = simulation.machine();
    let kernel = &mut simulation.kernel;
    kernel.machines[machine.0].stepped.steps += VISIT.get().max(1);
    let stretch = &mut kernel.scheduler.threads[current()].stretch;

    let code = std::ptr::with_exposed_provenance::<u8>(address as usize);
    // SAFETY: the address is in the executable's code, which is readable, and `Opcode::of` stays
    // within the instruction there.
    let opcode = is_own.then(|| Opcode::of(|offset| unsafe { *code.add(offset) }));
    // The stretch ends after too long a visit to a library, or at an `Opcode::Barrier`.
    let Some(Opcode::Plain | Opcode::Repeated) = opcode else {
        stretch.end_within(0);
        MODE.set(Mode::Free);
        return false;
    };

    stretch.steps += 1;
    ALLOWANCE.set(ALLOWANCE.get() - 1);
    if ALLOWANCE.get() > 0 {
        return true;
    }

    let logged = kernel.log.len();
    if let Some(steps) = stretch.take_stop()
        && kernel.preempt_at(current(), Instruction { steps, address })
    {
        simulation = give_way(simulation, logged);
    }

    continue_stretch(&mut simulation);
    MODE.get() == Mode::Stepped
}

/// Emulates all but the last round of the next instruction, if that is one such as `rep movsb`.
/// Each round would otherwise raise a signal.
fn hasten_string(context: &mut ucontext_t) {
    let words = &mut context.uc_mcontext.gregs;
    let code = std::ptr::with_exposed_provenance::<u8>(words[REG_RIP as usize] as usize);
    // SAFETY: the processor is about to fetch the same bytes. If it cannot, then the thread has
    // jumped astray, and this read raises the signal that the fetch would.
    if Opcode::of(|offset| unsafe { code.add(offset).read_volatile() }) == Opcode::Repeated {
        let mut registers = std::array::from_fn(|index| words[index] as u64);
        x86::hasten_string(&CheckedMemory, &mut registers);
        words.iter_mut().zip(registers).for_each(|(word, register)| *word = register as i64);
    }
}

/// Lets others run, once this thread has been preempted between two instructions. `logged` is the
/// length of the log before the preemption.
fn give_way(simulation: Locked, logged: usize) -> Locked {
    call_sites::remember(&simulation.kernel, logged);
    call_sites::remember_stop(&simulation.kernel);
    super::threads::tribunal_preempts();
    let mut simulation = spins::switch(simulation);
    simulation.kernel.scheduler.threads[current()].trail.is_held = false;
    simulation
}
