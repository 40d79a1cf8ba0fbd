//! Records which futures are dropped, with a breakpoint at the drop code of each closure and
//! `async` block. *Drop code* is the function `drop_in_place` that rustc generates, and a *hit* is
//! the record of one call of it. [`awaits`](super::awaits) interprets the hits.
//!
//! At a breakpoint, a thread saves its stack, and is single-stepped until it leaves that function.
//! That allocates nothing and takes no virtual time, so the run stays the same. But a thread that
//! is stepped for a preemption would see the breakpoints, so recording drops must not be combined
//! with preemption between instructions.

use super::awaits::{Hit, MAX_STEPS, Unwatched};
use super::stacks::{self, MAX_FRAMES};
use super::steps;
use super::threads::{InKernel, current};
use crate::id::Id;
use crate::os::executable::{Symbol, contains, for_each_symbol};
use crate::os::names::{Crate, is_closure, split_hash, split_identifier};
use crate::os::raw;
use libc::{REG_RAX, REG_RIP, ucontext_t};
use std::cell::Cell;
use std::fmt::{self, Write as _};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The instruction `int3`.
const BREAKPOINT: u8 = 0xcc;
const PAGE: usize = 4096;
/// The maximum number of watched functions. Any further ones are ignored. The limit is fixed
/// because the tables are statics, so that recording allocates nothing.
const MAX_FUNCTIONS: usize = 16_384;
/// The maximum number of hits, each of which takes about 0.2 ms. Later drops are not recorded.
const MAX_HITS: usize = 16_384;

/// The crates whose futures only wrap those of a service, and the simulated kernel's own.
const SKIPPED_CRATES: [&str; 6] =
    ["core::", "std::", "alloc::", "tokio::", "kernel::", "tribunal_"];

/// A function that drops a closure or an `async` block.
#[derive(Clone, Copy)]
struct Function {
    start: usize,
    end: usize,
    /// The byte that its breakpoint replaces.
    first_byte: u8,
}

/// The watched functions and their hits. It starts as zeros, so unused pages cost nothing.
struct Recording {
    /// The watched functions, sorted by address.
    functions: [Function; MAX_FUNCTIONS],
    function_count: usize,
    hits: [Hit; MAX_HITS],
    hit_count: usize,
}

static RECORDING: Mutex<Recording> = Mutex::new(Recording {
    functions: [Function { start: 0, end: 0, first_byte: 0 }; MAX_FUNCTIONS],
    function_count: 0,
    hits: [Hit {
        machine: Id(0),
        thread: 0,
        at: 0,
        code_start: 0,
        code_end: 0,
        stack: [0; MAX_FRAMES],
        steps: [0; MAX_STEPS],
        state: 0,
    }; MAX_HITS],
    hit_count: 0,
});

/// The progress of a thread that is single-stepped through the function of a hit.
#[derive(Clone, Copy)]
struct Followed {
    /// The index in [`Recording::hits`].
    hit: usize,
    /// The number of instructions that have been recorded.
    steps: usize,
    /// The step after which `rax` has the block's state.
    state_step: Option<usize>,
}

thread_local! {
    static FOLLOWED: Cell<Option<Followed>> = const { Cell::new(None) };
}

fn recording() -> MutexGuard<'static, Recording> {
    RECORDING.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Sets the breakpoints. The caller must be inside the kernel.
pub(super) fn arm() -> Result<(), Unwatched> {
    if !super::traps::are_enabled() || !raw::has_user_dispatch() {
        return Err(Unwatched::Host);
    }

    let recording = &mut *recording();
    if recording.function_count == 0
        && let Err(why) = recording.find_functions()
    {
        // The functions that were found are not writable, so `take_hits` must not touch them.
        recording.function_count = 0;
        return Err(why);
    }

    steps::install_handler();
    for function in recording.functions() {
        function.write(BREAKPOINT);
    }
    Ok(())
}

/// Removes the breakpoints, and takes their hits. The caller must be inside the kernel.
pub(super) fn take_hits() -> Vec<Hit> {
    let recording = &mut *recording();
    for function in recording.functions() {
        function.write(function.first_byte);
    }
    recording.hits[..std::mem::take(&mut recording.hit_count)].to_vec()
}

impl Function {
    fn write(self, byte: u8) {
        // SAFETY: `find_functions` has made this byte writable. It gets either its own value or a
        // breakpoint, whose handler restores that value. Any thread can run either.
        unsafe { std::ptr::with_exposed_provenance_mut::<u8>(self.start).write_volatile(byte) };
    }
}

impl Recording {
    fn functions(&self) -> &[Function] {
        &self.functions[..self.function_count]
    }

    /// Fills the table, and makes its functions writable.
    fn find_functions(&mut self) -> Result<(), Unwatched> {
        let has_lines = for_each_symbol(|Symbol { name, addresses }| {
            let has_room = self.function_count < MAX_FUNCTIONS;
            if has_room && may_drop_a_closure(name) && drops_a_closure(name) {
                let code = std::ptr::with_exposed_provenance::<u8>(addresses.start);
                // SAFETY: the executable's code is readable.
                let first_byte = unsafe { code.read() };
                self.functions[self.function_count] =
                    Function { start: addresses.start, end: addresses.end, first_byte };
                self.function_count += 1;
            }
        });
        self.functions[..self.function_count].sort_unstable_by_key(|function| function.start);

        let (Some(true), [first, .., last]) = (has_lines, self.functions()) else {
            return Err(Unwatched::Build);
        };
        let start = first.start - first.start % PAGE;
        let access = (libc::PROT_READ | libc::PROT_WRITE | libc::PROT_EXEC) as usize;
        // SAFETY: the range is the executable's code, in a private map, and only gains a right.
        let result =
            unsafe { raw::syscall(libc::SYS_mprotect, [start, last.end - start, access, 0, 0, 0]) };
        if result == 0 { Ok(()) } else { Err(Unwatched::Host) }
    }

    fn starting_at(&self, address: usize) -> Option<Function> {
        let index = self.functions().binary_search_by_key(&address, |function| function.start);
        Some(self.functions[index.ok()?])
    }
}

/// Returns `false` for most names that [`drops_a_closure`] rejects. It does not demangle, which
/// would take seconds for the drop code of all types.
fn may_drop_a_closure(mangled: &[u8]) -> bool {
    const MODULE: &[u8] = b"4core3ptr";
    if mangled.starts_with(b"_ZN") {
        return contains(mangled, MODULE) && contains(mangled, b"closure");
    }

    // With v0 mangling, the module is followed by the function's name and then the dropped type.
    let dropped = || {
        let in_core = mangled.strip_prefix(b"_RINvNtC")?;
        let function = split_hash(in_core).1.strip_prefix(MODULE)?;
        Some(split_identifier(function)?.1)
    };
    let Some(dropped) = dropped().filter(|path| is_closure(path)) else { return false };
    Crate::of_path(dropped).is_none_or(|owner| {
        !SKIPPED_CRATES.iter().any(|name| name.trim_end_matches(':').as_bytes() == owner.name)
    })
}

/// Returns whether a mangled name is that of `drop_in_place` for a closure or an `async` block.
fn drops_a_closure(mangled: &[u8]) -> bool {
    let mut name = Name { bytes: [0; MAX_NAME], len: 0 };
    if write!(name, "{:#}", backtrace::SymbolName::new(mangled)).is_err() {
        return false;
    }

    let name = str::from_utf8(&name.bytes[..name.len]).unwrap_or_default();
    let Some((function, dropped)) = name.split_once('<') else { return false };
    let dropped = dropped.trim_start_matches('<');
    // The block of an async closure has a type argument, which stands for the closure's kind.
    function.starts_with("core::ptr::drop_")
        && ["}>", "}<i8>>", "}<i16>>", "}<i32>>"].iter().any(|end| dropped.ends_with(end))
        && !SKIPPED_CRATES.iter().any(|skipped| dropped.starts_with(skipped))
}

const MAX_NAME: usize = 4096;

/// A demangled name, on the stack.
struct Name {
    bytes: [u8; MAX_NAME],
    len: usize,
}

impl fmt::Write for Name {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        let room = self.bytes.get_mut(self.len..self.len + text.len()).ok_or(fmt::Error)?;
        room.copy_from_slice(text.as_bytes());
        self.len += text.len();
        Ok(())
    }
}

/// Handles a breakpoint. Returns whether the thread must now be single-stepped, or `None` if this
/// module did not set the breakpoint.
pub(super) fn on_breakpoint(inside: Option<&InKernel>, context: &mut ucontext_t) -> Option<bool> {
    let recording = &mut *recording();
    // The trap comes after the breakpoint's one byte.
    let pointer = &mut context.uc_mcontext.gregs[REG_RIP as usize];
    let function = recording.starting_at(*pointer as usize - 1)?;
    *pointer -= 1;
    function.write(function.first_byte);

    // Only the harness's closures are dropped outside the simulation, so their breakpoints can go.
    let Some((inside, hit)) = inside.zip(recording.hits.get_mut(recording.hit_count)) else {
        return Some(false);
    };

    let simulation = inside.lock();
    *hit = Hit {
        machine: simulation.machine(),
        thread: current(),
        at: simulation.kernel.now,
        code_start: function.start,
        code_end: function.end,
        stack: stacks::capture(),
        steps: [0; MAX_STEPS],
        state: 0,
    };
    FOLLOWED.set(Some(Followed { hit: recording.hit_count, steps: 0, state_step: None }));
    recording.hit_count += 1;
    Some(true)
}

/// Handles a single step. Returns whether stepping continues, or `None` if the thread is not being
/// stepped through drop code.
pub(super) fn on_step(context: &ucontext_t) -> Option<bool> {
    let mut followed = FOLLOWED.take()?;
    let recording = &mut *recording();
    let Hit { code_start: start, code_end: end, .. } = recording.hits[followed.hit];
    // The first instruction has run, so its breakpoint can be set again.
    if followed.steps == 0 {
        recording.starting_at(start)?.write(BREAKPOINT);
    }

    let hit = &mut recording.hits[followed.hit];
    let registers = &context.uc_mcontext.gregs;
    let address = registers[REG_RIP as usize] as usize;
    if followed.state_step == Some(followed.steps) {
        hit.state = registers[REG_RAX as usize] as u8;
    }
    if !(start..end).contains(&address) || followed.steps == MAX_STEPS {
        return Some(false);
    }

    hit.steps[followed.steps] = (address - start) as u32;
    followed.steps += 1;
    // SAFETY: these bytes are the rest of the function, whose code is readable.
    let code = unsafe {
        std::slice::from_raw_parts(std::ptr::with_exposed_provenance::<u8>(address), end - address)
    };
    // Drop code chooses what to drop by its block's state, which is the first byte that it loads.
    if loads_a_byte(code) {
        followed.state_step.get_or_insert(followed.steps);
    }
    FOLLOWED.set(Some(followed));
    Some(true)
}

/// Returns whether some code begins with `movzx eax, byte ptr […]`.
fn loads_a_byte(code: &[u8]) -> bool {
    /// The bits of the ModRM byte that name the register, which are 0 for `eax`.
    const DESTINATION: u8 = 0b0011_1000;
    matches!(code, [0x0f, 0xb6, operands, ..] if operands & DESTINATION == 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_drop_code_of_a_services_closures_is_chosen() {
        let mangled = |dropped: &str| {
            let name = format!("drop_in_place$LT${dropped}$GT$")
                .replace("::", "..")
                .replace("{{closure}}", "$u7b$$u7b$closure$u7d$$u7d$");
            format!("_ZN4core3ptr{}{name}17h0123456789abcdefE", name.len())
        };
        let passes = |name: &[u8]| may_drop_a_closure(name) && drops_a_closure(name);
        let is_chosen = |dropped| passes(mangled(dropped).as_bytes());

        assert!(is_chosen("shop::serve::{{closure}}"));
        assert!(is_chosen("shop::serve::{{closure}}::{{closure}}"));
        assert!(is_chosen("shop::serve::{{closure}}::{{closure}}$LT$i32$GT$"));
        assert!(!is_chosen("shop::Order"));
        assert!(!is_chosen("shop::Slot$LT$shop::serve::{{closure}}$GT$"));
        assert!(!is_chosen("tokio::sync::Mutex::lock::{{closure}}"));

        let v0 = |dropped| format!("_RINvNtCs1_4core3ptr9drop_glue{dropped}EB2_").into_bytes();
        assert!(passes(&v0("NCNvCs2_4shop5serve0")));
        assert!(passes(&v0("INCNCNvCs2_4shop5serve00sE")));
        assert!(!may_drop_a_closure(&v0("NtCs2_4shop5Order")));
        assert!(!may_drop_a_closure(&v0("NCNvCs2_5tokio5spawn0")));
    }
}
