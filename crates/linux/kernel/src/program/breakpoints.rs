//! Sets the breakpoints of a program's process, and takes its threads through them.
//!
//! A breakpoint is an `int3` in place of a site's first byte. Only one thread runs at a time, so
//! nothing is missed while that byte is back for a single step.
//!
//! A *site* is an atomic instruction, at which threads can meet: see [`code`](crate::os::code). A
//! process gets its breakpoints when its machine's schedule asks for them, and loses them for good
//! once their budget is spent. Code is *opaque* if it could not get breakpoints, which is noted for
//! its machine.
//!
//! Once a thread is preempted between instructions, the `pause` instructions get breakpoints too,
//! at which a rival that spins gives way to it. Those have no budget.

use crate::errno::{SysResult, unsupported};
use crate::id::{Ino, ThreadId};
use crate::memory::Addr;
use crate::os::child::{self, Trap};
use crate::os::code::{Binary, Code, Mapped, Owner, Site};
use crate::os::memory::RealMemory as _;
use crate::os::x86;
use crate::scheduler::Pause;
use crate::space::{LINKER, PAGE};
use crate::state::Kernel;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

const INT3: u8 = 0xcc;
const LOCK_PREFIX: u8 = 0xf0;

/// This text and `OWN_CODE` name a behavior that is not simulated, as the reason for an unknown
/// verdict.
const COPIED_CODE: &str = "a program that copies its own code, which has breakpoints in this case";
const OWN_CODE: &str = "a program that protects its own code, which has breakpoints in this case";

/// The breakpoints of all programs.
#[derive(Default)]
pub(crate) struct Patches {
    /// The address spaces that have ever had breakpoints, keyed by id.
    spaces: BTreeMap<u64, Patched>,
    /// The files that have been scanned for sites, with `None` for those that could not be.
    binaries: BTreeMap<Ino, Option<Arc<Binary>>>,
}

/// The code of one address space, and whether it has breakpoints now.
#[derive(Clone)]
struct Patched {
    code: Code,
    /// Whether its atomics have ever had breakpoints.
    was_armed: bool,
    is_armed: bool,
    watches_pauses: bool,
}

/// How a thread has left a site.
pub(crate) enum Departure {
    /// The thread can continue.
    Free,
    /// The thread has been preempted, before or after the instruction.
    Preempted,
    /// The thread has spun, and sleeps until a preempted rival has run.
    Asleep,
    /// The instruction has raised a signal.
    Faulted(Trap),
}

/// Whether [`patch`] sets or removes breakpoints.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Change {
    Arm,
    Disarm,
    WatchPauses,
    IgnorePauses,
}

impl Patches {
    /// Notes that a fork has inherited its parent's memory, and so its breakpoints.
    pub(super) fn fork(&mut self, parent: u64, child: u64) {
        if let Some(patched) = self.spaces.get(&parent).cloned() {
            self.spaces.insert(child, patched);
        }
    }
}

impl Kernel {
    fn space_of(&mut self, thread: ThreadId) -> u64 {
        let pid = self.pid_of(thread);
        self.programs.process(pid).space.id
    }

    /// Sets or removes the breakpoints of a thread's process, as its machine's schedule requires.
    pub(crate) fn update_breakpoints(&mut self, thread: ThreadId) {
        let machine = &self.machines[self.scheduler.threads[thread].machine.0];
        let are_live = machine.live_breakpoints().is_some();
        if !are_live && self.programs.patches.spaces.is_empty() {
            return;
        }

        let space = self.space_of(thread);
        let patched = self.programs.patches.spaces.get(&space);
        if patched.is_some_and(|patched| patched.is_armed) && !are_live {
            self.change_breakpoints(thread, Change::Disarm);
        } else if patched.is_none_or(|patched| !patched.was_armed) && self.wants_breakpoints(thread)
        {
            self.change_breakpoints(thread, Change::Arm);
        }
    }

    /// Sets the breakpoints at the `pause` instructions of a preempted thread's process.
    pub(crate) fn watch_pauses(&mut self, thread: ThreadId) {
        let space = self.space_of(thread);
        if self.programs.patches.spaces.get(&space).is_none_or(|patched| !patched.watches_pauses) {
            self.change_breakpoints(thread, Change::WatchPauses);
        }
    }

    fn change_breakpoints(&mut self, thread: ThreadId, change: Change) {
        let space = self.space_of(thread);
        let real = self.programs.task(thread).real.clone();
        let mut patched = self.programs.patches.spaces.remove(&space).unwrap_or_else(|| Patched {
            code: Code::new(self.find_code(thread)),
            was_armed: false,
            is_armed: false,
            watches_pauses: false,
        });

        let machine = self.scheduler.threads[thread].machine;
        for part in &patched.code.parts {
            // The program may have unmapped this code, and then nothing is left to restore.
            let has_failed = patch(&real, part, change).is_err();
            self.machines[machine.0].watched.has_opaque_code |= has_failed && change == Change::Arm;
        }

        match change {
            Change::Arm | Change::Disarm => patched.is_armed = change == Change::Arm,
            Change::WatchPauses | Change::IgnorePauses => {
                patched.watches_pauses = change == Change::WatchPauses;
            }
        }
        patched.was_armed |= patched.is_armed;
        self.programs.patches.spaces.insert(space, patched);
    }

    /// Returns the executable and the libraries of a thread's process.
    fn find_code(&mut self, thread: ThreadId) -> Vec<Mapped> {
        let pid = self.pid_of(thread);
        let machine = self.scheduler.threads[thread].machine;
        let executable = self.programs.process(pid).image.inode;
        let maps = self.programs.task(thread).real.maps();

        let mut parts = Vec::new();
        for CodeMap { addresses, offset } in maps.lines().filter_map(CodeMap::parse) {
            let start = addresses.start as usize;
            let library = self.maps_within(start..start + 1).next().map(|map| map.inode);
            // The program has mapped its libraries itself. Any other code is its executable if it
            // lies below `LINKER`. From there on it is the dynamic linker or the loader, which get
            // no breakpoints.
            let inode = match (library, executable) {
                (Some(library), _) => library,
                (None, Some(executable)) if start < LINKER.start => executable,
                (None, _) => continue,
            };

            let binary = self.open_binary(inode);
            let is_opaque = library.is_none() && binary.as_ref().is_none_or(|own| own.is_opaque());
            self.machines[machine.0].watched.has_opaque_code |= is_opaque;
            parts.extend(binary.and_then(|binary| Mapped::new(binary, addresses, offset)));
        }
        parts
    }

    /// Returns a file with its sites, which are looked up only once.
    fn open_binary(&mut self, inode: Ino) -> Option<Arc<Binary>> {
        let open = || {
            let may_write = false;
            let file = self.fs[inode].file().ok()?.backing(may_write).ok()?;
            Binary::open(&file.into(), Owner::Program).map(Arc::new)
        };
        self.programs.patches.binaries.entry(inode).or_insert_with(open).clone()
    }

    /// Returns whether a trap is one of our breakpoints. The thread then stands before its site.
    pub(crate) fn reach_breakpoint(&mut self, thread: ThreadId, trap: &Trap) -> SysResult<bool> {
        if trap.signal != libc::SIGTRAP || trap.code != libc::SI_KERNEL {
            return Ok(false);
        }
        let space = self.space_of(thread);
        let task = self.programs.task(thread);
        let real = task.real.clone();
        let mut registers = task.registers;
        let Some(Patched { code, .. }) = self.programs.patches.spaces.get_mut(&space) else {
            return Ok(false);
        };

        // The trap comes after the one byte of `int3`.
        let address = registers.next_instruction().0 as u64 - 1;
        registers.jump(Addr(address as usize));
        let Some(site) = code.site_at(address) else {
            // In known code, this `int3` is the program's own. Elsewhere it may be one of ours that
            // the program has copied, and the byte that it replaces is lost.
            let is_own = code.parts.iter().any(|part| part.addresses.contains(&address));
            return if is_own { Ok(false) } else { unsupported(COPIED_CODE) };
        };

        if site.is_pause() {
            let task = self.programs.task(thread);
            task.registers = registers;
            task.site = Some(site);
            return Ok(true);
        }

        let hit = code.hit(
            &site,
            registers.0.first_chunk().expect("a context starts with the general registers"),
            &*real,
        );
        let task = self.programs.task(thread);
        task.registers = registers;
        task.site = Some(site);
        self.reach_site(thread, hit);
        Ok(true)
    }

    /// Moves a thread past the breakpoint at which it has stopped, if any, and applies a preemption
    /// that is due before or after the instruction.
    pub(crate) fn leave_breakpoint(&mut self, thread: ThreadId) -> SysResult<Departure> {
        let Some(site) = self.programs.task(thread).site else { return Ok(Departure::Free) };
        if site.is_pause() {
            return Ok(self.leave_pause(thread, &site));
        }
        if self.preempt_before_site(thread) {
            return Ok(Departure::Preempted);
        }

        let due = self.pass_site(thread);
        self.programs.task(thread).site = None;
        if due.is_none() && site.code()[0] == LOCK_PREFIX {
            // No other thread runs, so the instruction is atomic without its prefix.
            let registers = &mut self.programs.task(thread).registers;
            registers.jump(registers.next_instruction().offset(1));
            return Ok(Departure::Free);
        }

        if let Some(trap) = self.step_over(thread, &site)? {
            return Ok(Departure::Faulted(trap));
        }
        let Some(preemption) = due else { return Ok(Departure::Free) };
        self.stop_at_site(thread, preemption);
        Ok(Departure::Preempted)
    }

    /// Moves a thread past a `pause`, which needs no execution.
    fn leave_pause(&mut self, thread: ThreadId, site: &Site) -> Departure {
        let task = self.programs.task(thread);
        task.site = None;
        task.registers.jump(Addr(site.address as usize + site.code().len()));

        match self.count_pause(thread) {
            Pause::GoesOn => {}
            Pause::Sleeps(time) => {
                self.set_aside(thread, time);
                return Departure::Asleep;
            }
            // The loop may be a long delay, which would be slow with a trap in each lap.
            Pause::Spins => self.change_breakpoints(thread, Change::IgnorePauses),
        }
        Departure::Free
    }

    /// Executes the instruction under a breakpoint. Returns its trap, if it has one.
    fn step_over(&mut self, thread: ThreadId, site: &Site) -> SysResult<Option<Trap>> {
        let space = self.space_of(thread);
        let is_armed = self.programs.patches.spaces.get(&space).is_some_and(|own| own.is_armed);
        let task = self.programs.task(thread);

        // Most hits are loads, and a single step costs more than the hit itself.
        let registers = task
            .registers
            .0
            .first_chunk_mut()
            .expect("a context starts with the general registers");
        let instruction = x86::decode(site.code(), site.address);
        if x86::emulate_load(&instruction, &*task.real, registers).is_some() {
            return Ok(None);
        }

        let write = |byte| match is_armed {
            true => task.real.write(Addr(site.address as usize), &[byte]).or(unsupported(OWN_CODE)),
            false => Ok(()),
        };

        write(site.code()[0])?;
        let trap = task.real.step_once(&mut task.registers.0)?;
        write(INT3)?;
        Ok(trap)
    }
}

/// A private map of a file's code.
struct CodeMap {
    addresses: Range<u64>,
    /// The position in the file of the first address.
    offset: u64,
}

impl CodeMap {
    /// Parses a line of `/proc/self/maps`. Returns `None` for any other kind of map.
    fn parse(line: &str) -> Option<Self> {
        let number = |text| u64::from_str_radix(text, 16).ok();
        let [addresses, mode, offset, _device, inode] =
            *Vec::from_iter(line.split(' ')).first_chunk()?;
        let is_anonymous = inode == "0";
        if mode != "r-xp" || is_anonymous {
            return None;
        }

        let (start, end) = addresses.split_once('-')?;
        Some(Self { addresses: number(start)?..number(end)?, offset: number(offset)? })
    }
}

/// Sets or removes the breakpoints in some code. The code stays writable while its atomics have
/// breakpoints.
fn patch(real: &child::Thread, part: &Mapped, change: Change) -> SysResult<()> {
    let arms = matches!(change, Change::Arm | Change::WatchPauses);
    let is_for_pauses = matches!(change, Change::WatchPauses | Change::IgnorePauses);
    let Range { start, end } = part.addresses;
    let protect = |access: i32| {
        let arguments = [start as usize, (end - start) as usize, access as usize, 0, 0, 0];
        real.call(libc::SYS_mprotect, arguments).map(drop)
    };
    let sites = Vec::from_iter(part.sites().filter(|site| site.is_pause() == is_for_pauses));
    if sites.is_empty() {
        return Ok(());
    }
    protect(libc::PROT_READ | libc::PROT_WRITE | libc::PROT_EXEC)?;

    // Each access to the process is a system call, so a page's sites are patched together.
    let mut bytes = [0; PAGE];
    for sites in sites.chunk_by(|a, b| a.address as usize / PAGE == b.address as usize / PAGE) {
        let page = Addr(sites[0].address as usize / PAGE * PAGE);
        real.read(page, &mut bytes)?;
        for site in sites {
            let (old, new) = if arms { (site.code()[0], INT3) } else { (INT3, site.code()[0]) };
            let byte = &mut bytes[site.address as usize % PAGE];
            // The program may have changed its code since it was mapped.
            if *byte == old {
                *byte = new;
            }
        }
        real.write(page, &bytes)?;
    }
    if change == Change::Disarm { protect(libc::PROT_READ | libc::PROT_EXEC) } else { Ok(()) }
}
