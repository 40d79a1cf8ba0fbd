//! Preempts threads at their system calls, and carries out every kind of preemption.
//!
//! A machine's schedule either *lists* its preemptions, as the schedule of a shrunk case does, or
//! has them drawn at random, before or after a call. A machine under *load* models a busy host, and
//! also gets long preemptions. A thread's *rivals* are the other threads of its process.
//!
//! `Kernel::preempt` runs twice for a system call, with `after` set to [`BEFORE`] and then to
//! [`AFTER`]. A draw depends only on the thread and the number of its call, so both times it sees
//! the same random numbers, and chooses the same side of the call.

use super::{Scheduler, Status, TIME_SLICE, Thread};
use crate::descriptor::Kind;
use crate::id::ThreadId;
use crate::log::Activity;
use crate::machine::{CallNumber, Point, Preemption, Schedule};
use crate::memory::Addr;
use crate::net::Address;
use crate::os::memory::{CheckedMemory, RealMemory};
use crate::os::symbols::Stack;
use crate::os::x86;
use crate::state::Kernel;
use node::{Rng, mix};
use std::time::Duration;
use world::parts::nanos;

/// The value of an `after` argument for a thread that is about to execute a call or an instruction.
pub(crate) const BEFORE: bool = false;
/// The value of an `after` argument for a thread that has just executed a call or an instruction.
pub(crate) const AFTER: bool = true;

/// The delays of a random preemption, in microseconds. With 0, the thread only yields.
const DELAYS_US: [u64; 4] = [0, 10, 100, 1000];
/// The delays on a slow machine, which outlast a short sleep or a request.
const SLOW_DELAYS_US: [u64; 4] = [300, 1000, 3000, 15_000];
/// The delays of a thread that has just woken another, which then needs time to get ahead.
const WAKE_DELAYS_US: [u64; 4] = [0, 100, 300, 1000];
/// The rates at which a thread is preempted after it has woken another. Some interleavings need
/// several such preemptions in a row, so each process draws one rate for all its wakes.
const WAKE_PER_MILLE: [u16; 4] = [100, 750, 900, 1000];

/// A preemption that has happened.
pub(crate) struct Preempted {
    pub(crate) preemption: Preemption,
    /// The number of the thread's last system call.
    pub(crate) call: Option<i64>,
    /// The name of the file or the socket on which that call has acted, if the trace needs it.
    pub(crate) target: Option<String>,
    /// The stack of a program's thread, if stacks are wanted.
    pub(crate) stack: Option<Box<Stack>>,
}

/// The argument that says what a system call acts on.
#[derive(Clone, Copy)]
pub(crate) enum Target {
    None,
    Descriptor(i32),
    Path(Addr),
}

impl Kernel {
    /// Preempts a thread before or after its current call, if a preemption is due or its time slice
    /// has ended. Returns whether the thread has lost the processor.
    #[inline]
    pub(crate) fn preempt(&mut self, id: ThreadId, after: bool) -> bool {
        let thread = &self.scheduler.threads[id];
        if thread.slice < TIME_SLICE && !self.machines[thread.machine.0].may_preempt() {
            self.scheduler.last_readied = None;
            return false;
        }
        self.draw_preemption(id, after)
    }

    fn draw_preemption(&mut self, id: ThreadId, after: bool) -> bool {
        let due = self.draw_long_preemption(id, after);
        let due = due.or_else(|| self.scheduled_preemption(id, after));
        self.scheduler.last_readied = None;

        match due {
            Some(preemption) => self.suspend(id, preemption),
            // The time slice has ended. Unlike a preemption, this clears `interrupted`, so a crash
            // of the machine does not wait for the thread.
            None if after && self.scheduler.threads[id].slice >= TIME_SLICE => {
                self.yield_thread(id);
                self.scheduler.threads[id].interrupted = false;
            }
            None => return false,
        }
        true
    }

    /// Carries out a preemption.
    pub(super) fn suspend(&mut self, id: ThreadId, preemption: Preemption) {
        let Thread { machine, ordinal, .. } = self.scheduler.threads[id];
        let Preemption { delay, successor, .. } = preemption;
        let record = self.record(machine, Activity::Preempt, None, String::new(), &[]);
        record.payload = mix(ordinal.into(), nanos(delay));
        self.scheduler.threads[id].trail.is_held = !matches!(preemption.point, Point::Call(_));
        self.note_preemption(id, preemption);

        self.scheduler.last_readied = None;
        match nanos(delay) {
            0 => self.yield_thread(id),
            delay => self.block(id, &[], Some(self.now.saturating_add(delay))),
        }
        // Only closures share locks with other machines, so a program's thread can stop anywhere.
        self.scheduler.threads[id].interrupted = self.programs.find(id).is_none();

        // The thread that the preemption names moves to the front of the queue.
        let Scheduler { threads, ready, .. } = &mut self.scheduler;
        let is_successor = |other: &ThreadId| {
            threads[*other].machine == machine && Some(threads[*other].ordinal) == successor
        };
        if let Some(position) = ready.iter().position(is_successor) {
            ready.make_contiguous()[..=position].rotate_right(1);
        }
    }

    /// Records the details of a preemption that a trace shows.
    fn note_preemption(&mut self, id: ThreadId, preemption: Preemption) {
        let Thread { machine, last_call: call, .. } = self.scheduler.threads[id];
        let is_at_call = matches!(preemption.point, Point::Call(_));
        let is_listed = !self.machines[machine.0].preempts_at_random();
        let is_traced_program = self.config.backtraces && self.programs.find(id).is_some();

        // A closure's allocations must not depend on whether its run is traced.
        let names_target = is_at_call && (is_listed || is_traced_program);
        let target = if names_target { self.name_target(id) } else { None };

        // If no file or socket identifies the place of the preemption, capture the stack instead.
        let lacks_name = !is_at_call || (is_listed && call.is_some() && target.is_none());
        let stack = if is_traced_program && lacks_name {
            self.programs
                .find(id)
                .and_then(|task| task.real.capture(&task.registers.0))
                .map(Box::new)
        } else {
            None
        };
        self.scheduler.preempted.push(Preempted { preemption, call, target, stack });
    }

    /// Names the file or the socket of a thread's last call.
    fn name_target(&mut self, id: ThreadId) -> Option<String> {
        const MAX_PATH: usize = 200;
        let path = match self.scheduler.threads[id].last_target {
            Target::None => return None,
            Target::Path(Addr(address)) => {
                let memory: &dyn RealMemory = match self.programs.find(id) {
                    Some(task) => &*task.real,
                    None => &CheckedMemory,
                };
                let bytes: [u8; MAX_PATH] = x86::peek(memory, address as u64);
                bytes.into_iter().take_while(|byte| *byte != 0).collect()
            }
            Target::Descriptor(fd) => {
                let file = self.descriptors.resolve(fd).ok()?;
                match self.descriptors.file(file).ok()?.kind {
                    Kind::Inode(ref handle) => self.fs.path(handle.inode),
                    Kind::Socket(socket) => {
                        let peer = self.net.peer_address(socket).ok();
                        return Some(match (peer, self.net.local_address(socket)) {
                            (Some(Address::Inet(peer)), _) => format!("the socket to {peer}"),
                            (_, Address::Inet(own)) => format!("the socket at {own}"),
                            _ => "a local socket".to_owned(),
                        });
                    }
                    Kind::Pipe(_) => return Some("a pipe".to_owned()),
                    _ => return None,
                }
            }
        };
        (!path.is_empty()).then(|| String::from_utf8_lossy(&path).escape_debug().to_string())
    }

    /// Iterates over the preemptions that its machine's schedule lists for a thread.
    pub(super) fn listed_preemptions(&self, id: ThreadId) -> impl Iterator<Item = &Preemption> {
        let Thread { machine, ordinal, .. } = self.scheduler.threads[id];
        let machine = &self.machines[machine.0];
        let listed = machine.schedule.preemptions.iter();
        listed.filter(move |own| (own.incarnation, own.thread) == (machine.incarnation, ordinal))
    }

    /// Returns whether a thread's last call has this number. If `number.children` is 0, calls count
    /// from the thread's start, and otherwise from when it started its latest child.
    pub(super) fn is_at_call(&self, id: ThreadId, number: CallNumber) -> bool {
        match number.children {
            0 => number.calls == self.scheduler.threads[id].calls,
            _ => number == self.last_call_number(id),
        }
    }

    pub(super) fn last_call_number(&self, id: ThreadId) -> CallNumber {
        let Thread { children, calls, calls_at_child, .. } = self.scheduler.threads[id];
        CallNumber { children, calls: calls - calls_at_child }
    }

    /// Returns a preemption of a thread, after which the next one in the queue runs.
    pub(super) fn preemption(
        &self,
        id: ThreadId,
        point: Point,
        after: bool,
        delay: Duration,
    ) -> Preemption {
        let Thread { machine, ordinal: thread, .. } = self.scheduler.threads[id];
        let incarnation = self.machines[machine.0].incarnation;
        Preemption { incarnation, thread, point, after, delay, successor: None }
    }

    fn at_last_call(&self, id: ThreadId, after: bool, delay: Duration) -> Preemption {
        self.preemption(id, Point::Call(self.last_call_number(id)), after, delay)
    }

    /// Iterates over a thread's rivals. `spares_first` omits thread 0, which runs a test's harness.
    pub(super) fn rivals(&self, id: ThreadId, spares_first: bool) -> impl Iterator<Item = &Thread> {
        let pid = self.pid_of(id);
        let others = self.threads_on(self.scheduler.threads[id].machine);
        let others = others.filter(move |other| *other != id && self.pid_of(*other) == pid);
        let threads = others.map(|other| &self.scheduler.threads[other]);
        threads.filter(move |rival| !(spares_first && rival.ordinal == 0))
    }

    /// Returns whether a rival can run if a thread is preempted for this long.
    pub(super) fn has_rival(&self, id: ThreadId, spares_first: bool, delay: Duration) -> bool {
        let end = self.now.saturating_add(nanos(delay));
        self.rivals(id, spares_first).any(|rival| {
            rival.status == Status::Ready || rival.timer.is_some_and(|timer| timer.at <= end)
        })
    }

    /// Draws whether the load on a thread's machine causes a long preemption at its current call.
    fn draw_long_preemption(&mut self, id: ThreadId, after: bool) -> Option<Preemption> {
        let Thread { machine, ordinal: thread, calls: call, .. } = self.scheduler.threads[id];
        let machine = &self.machines[machine.0];
        let load = machine.schedule.load?;

        // The inverted key keeps these draws apart from those of `scheduled_preemption`.
        let mut rng = Rng::at(!machine.key(self.config.seed), [thread.into(), call.into()]);
        let is_due_after = call > 0 && rng.below(2) == 0;
        if after != is_due_after {
            return None;
        }

        let earlier = &mut self.scheduler.long_preemptions;
        let is_alone = machine.threads < 2;
        let delay = load.delay(call, is_alone, earlier, &mut rng)?;
        earlier.push(delay);
        Some(self.at_last_call(id, after, delay))
    }

    /// Returns the preemption that the schedule lists or draws at a thread's current call.
    fn scheduled_preemption(&self, id: ThreadId, after: bool) -> Option<Preemption> {
        let Thread { machine, ordinal: thread, calls: call, .. } = self.scheduler.threads[id];
        let machine = &self.machines[machine.0];
        let Schedule { one_in, is_slow, .. } = &machine.schedule;
        // A paused machine's thread runs only to release its locks.
        if machine.paused {
            return None;
        }

        let is_here = |listed: &&Preemption| {
            matches!(listed.point, Point::Call(number) if self.is_at_call(id, number))
                && listed.after == after
        };
        let listed = self.listed_preemptions(id).find(is_here);
        if listed.is_some() || !machine.preempts_at_random() {
            return listed.cloned();
        }

        let mut rng = Rng::at(machine.key(self.config.seed), [thread.into(), call.into()]);
        let Scheduler { threads, last_readied, .. } = &self.scheduler;
        let has_woken_sibling =
            last_readied.is_some_and(|last| threads[last].machine == threads[id].machine);

        // Preempt more often at thread starts and wakes, because they decide the order of the
        // threads. On Linux too, a woken thread often runs before its waker continues.
        let (chosen, delays) = match call {
            0 => (rng.below(2) == 0, DELAYS_US),
            _ if after && has_woken_sibling => {
                let rate = machine.key(self.config.seed) as usize % WAKE_PER_MILLE.len();
                (rng.per_mille(WAKE_PER_MILLE[rate]), WAKE_DELAYS_US)
            }
            _ => (rng.below(u64::from(*one_in)) == 0 && (rng.below(2) == 0) == after, DELAYS_US),
        };
        if !chosen {
            return None;
        }

        // A slow machine lengthens the usual delays, but not those after a wake.
        let delays = if *is_slow && delays == DELAYS_US { SLOW_DELAYS_US } else { delays };
        let delay = Duration::from_micros(delays[rng.below(delays.len() as u64) as usize]);
        Some(self.at_last_call(id, after, delay))
    }
}
