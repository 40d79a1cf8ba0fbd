//! Clocks and sleeps, and the virtual time that calls take.

use super::Call;
use crate::clock::Clock;
use crate::errno::{SysResult, fail, unsupported};
use crate::id::{Id, ThreadId};
use crate::memory::{Addr, Timespec, Timeval};
use crate::scheduler::CALL_TIME;
use crate::state::Kernel;
use std::ops::Range;

/// The number of times in a row that a thread can read the wall clock before its reads start to
/// take virtual time.
const FREE_WALL_READS: u32 = 1000;
/// The virtual time that reading the time-stamp counter takes, in nanoseconds.
const TSC_TIME: u64 = 10;
/// The lengths of the sleeps that get timer slack, in nanoseconds. It would add at most 5 % to a
/// longer one, which therefore keeps its round time.
const SHORT_SLEEPS: Range<u64> = 1..1_000_000;
/// How late consecutive short sleeps end under [`Config::growing_slack`](crate::Config), in
/// multiples of their thread's timer slack. The last factor repeats.
const GROWING_SLACK: [u64; 3] = [1, 4, 16];

fn is_wall(clock: i32) -> bool {
    matches!(clock, libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE | libc::CLOCK_TAI)
}

impl Kernel {
    /// Advances virtual time for a thread's system call, and returns whether the thread may be
    /// preempted at that call.
    ///
    /// Calls that a logger makes take no time, so that the log level cannot change a run. Calls
    /// that `malloc` makes take none either, because it holds a lock that the simulated kernel
    /// needs too.
    pub(crate) fn begin_call(
        &mut self,
        thread: ThreadId,
        number: i64,
        registers: [usize; 6],
    ) -> bool {
        let first = registers[0] as i32;
        let reads_wall = match number {
            _ if self.scheduler.threads[thread].shielded => return false,
            libc::SYS_write | libc::SYS_writev | libc::SYS_ioctl
                if self.descriptors.is_stream(first) =>
            {
                return false;
            }
            libc::SYS_brk
            | libc::SYS_mmap
            | libc::SYS_munmap
            | libc::SYS_mremap
            | libc::SYS_mprotect
            | libc::SYS_madvise
            | libc::SYS_getrandom
            | libc::SYS_getpid
            | libc::SYS_gettid
            | libc::SYS_sigaltstack => return false,
            libc::SYS_clock_gettime => is_wall(first),
            #[cfg(target_arch = "x86_64")]
            libc::SYS_time => true,
            number => number == libc::SYS_gettimeofday,
        };
        if reads_wall {
            // Only a thread that spins on the clock exceeds `FREE_WALL_READS`.
            let (at, reads) = &mut self.scheduler.threads[thread].wall_reads;
            *reads = if *at == self.now { reads.saturating_add(1) } else { 0 };
            if *reads <= FREE_WALL_READS {
                *at = self.now;
                return false;
            }
        }
        let idle = reads_wall
            || matches!(
                number,
                libc::SYS_clock_gettime
                    | libc::SYS_sched_yield
                    | libc::SYS_getrusage
                    | libc::SYS_times
            );
        if !matches!(number, libc::SYS_nanosleep | libc::SYS_clock_nanosleep) {
            self.scheduler.threads[thread].short_sleeps = 0;
        }
        self.scheduler.threads[thread].last_call = Some(number);
        self.scheduler.threads[thread].last_target = super::describe::target(number, registers);
        self.charge(thread, idle);
        if idle && number != libc::SYS_sched_yield {
            self.hasten_call(thread);
        }
        if reads_wall {
            self.scheduler.threads[thread].wall_reads.0 = self.now;
        }
        true
    }

    /// Returns the most nanoseconds that may pass between two traps of a program's thread that
    /// only reads clocks. That is a small part of its loop so far, and less while others work.
    ///
    /// This ignores the timers, because those of the harness differ in a run from a snapshot.
    fn stride(&self, id: ThreadId) -> u64 {
        const MAX_STRIDE: u64 = 1_000_000;
        if self.config.is_old_case || self.programs.find(id).is_none() {
            return 0;
        }
        let (thread, quiet) = (&self.scheduler.threads[id], self.now - self.scheduler.last_work);
        ((thread.cpu - thread.cpu_at_work) / 32).min(quiet / 2).min(MAX_STRIDE)
    }

    /// Returns how long each of a thread's reads through the vDSO takes, and how many need no trap.
    /// Mostly the number grows, because long reads would stretch a loop that counts its iterations.
    pub(crate) fn vdso_pace(&mut self, thread: ThreadId) -> (u64, u32) {
        const MICROSECOND: u64 = 1000;
        const MIN_READS: u64 = 256;
        const LOOP_READ_TIME: u64 = 250;
        let (stride, usual) =
            (self.stride(thread), self.programs.process(self.pid_of(thread)).read_time);
        // With costly calls, two reads must not show the same microsecond either.
        let usual = if self.config.call_time.is_some() { usual.max(MICROSECOND) } else { usual };
        let time = (stride / MIN_READS).min(LOOP_READ_TIME).max(usual);
        (time, (stride / time).max(MIN_READS) as u32)
    }

    /// Lengthens a call in a loop that only reads clocks.
    pub(crate) fn hasten_call(&mut self, thread: ThreadId) {
        self.charge_extra(thread, (self.stride(thread) / 10).saturating_sub(CALL_TIME));
    }

    /// Lengthens an `rdtsc` in such a loop. Returns whether the thread has yielded.
    pub(crate) fn hasten_tsc(&mut self, thread: ThreadId) -> bool {
        let yields =
            self.charge_extra(thread, (self.stride(thread) / 100).saturating_sub(TSC_TIME));
        if yields {
            self.yield_thread(thread);
        }
        yields
    }

    /// Returns how many nanoseconds late a thread's relative sleep ends.
    ///
    /// On Linux, a sleep ends late by up to its thread's timer slack, 50 µs by default. A longer
    /// delay would fail a correct program that counts its ticks.
    fn delay_sleep(&mut self, id: ThreadId, nanos: u64) -> u64 {
        let has_slack = !self.config.exact_sleeps && self.programs.find(id).is_some();
        let thread = &mut self.scheduler.threads[id];
        if !has_slack || !SHORT_SLEEPS.contains(&nanos) {
            thread.short_sleeps = 0;
            return 0;
        }

        let slack = thread.attributes.timer_slack as u64;
        if !self.config.growing_slack {
            return slack;
        }

        let factor = GROWING_SLACK[thread.short_sleeps.min(GROWING_SLACK.len() - 1)];
        thread.short_sleeps += 1;
        slack.saturating_mul(factor)
    }

    /// Reads a thread's time-stamp counter, which runs at 1 GHz.
    pub(crate) fn read_tsc(&mut self, thread: ThreadId) -> u64 {
        let machine = self.scheduler.threads[thread].machine;
        self.now += TSC_TIME;
        self.use_cpu(thread, TSC_TIME);
        self.uses.clock |= machine != Id::TEST;
        self.machines[machine.0].monotonic(self.now)
    }
}

/// Returns the clock with this id.
pub(super) fn find_clock(call: &Call<'_>, id: i32) -> SysResult<Clock> {
    /// A negative id holds the complement of a process or thread id, above these bits.
    const KIND: i32 = 3;
    const PER_THREAD: i32 = 4;
    let clock = match (id, !(id >> 3)) {
        _ if is_wall(id) => Some(Clock::Wall),
        (
            libc::CLOCK_MONOTONIC
            | libc::CLOCK_MONOTONIC_COARSE
            | libc::CLOCK_MONOTONIC_RAW
            | libc::CLOCK_BOOTTIME,
            _,
        ) => Some(Clock::Monotonic),
        (libc::CLOCK_PROCESS_CPUTIME_ID, _) => Some(Clock::ProcessCpu(call.pid())),
        (libc::CLOCK_THREAD_CPUTIME_ID, _) => Some(Clock::ThreadCpu(call.thread)),
        // The last kind stands for a descriptor of a clock device.
        _ if id >= 0 || id & KIND == KIND => None,
        (_, 0) if id & PER_THREAD != 0 => Some(Clock::ThreadCpu(call.thread)),
        (_, 0) => Some(Clock::ProcessCpu(call.pid())),
        (_, tid) if id & PER_THREAD != 0 => {
            let thread = call.kernel.find_thread(call.here, call.pids().global(tid));
            thread.filter(|thread| call.kernel.pid_of(*thread) == call.pid()).map(Clock::ThreadCpu)
        }
        (_, id) => {
            let pid = call.pids().global(id);
            (call.process_of(pid) == Ok(pid)).then_some(Clock::ProcessCpu(pid))
        }
    };
    clock.map_or(fail(libc::EINVAL), Ok)
}

/// Like [`find_clock`], for a sleep or a timer, which the raw and coarse clocks do not support.
pub(super) fn find_timer_clock(call: &Call<'_>, id: i32) -> SysResult<Clock> {
    match id {
        libc::CLOCK_MONOTONIC_RAW | libc::CLOCK_MONOTONIC_COARSE | libc::CLOCK_REALTIME_COARSE => {
            fail(libc::EOPNOTSUPP)
        }
        libc::CLOCK_REALTIME_ALARM | libc::CLOCK_BOOTTIME_ALARM => unsupported("an alarm clock"),
        _ => find_clock(call, id),
    }
}

pub(super) fn read(call: &mut Call<'_>, id: i32) -> SysResult<u64> {
    let clock = find_clock(call, id)?;
    Ok(call.kernel.use_clock(call.here, clock))
}

pub(super) fn clock_gettime(call: &mut Call<'_>, clock: i32, time: Addr) -> SysResult {
    let reading = read(call, clock)?;
    call.memory.put(time, &Timespec::from_nanos(reading))?;
    Ok(0)
}

pub(super) fn clock_getres(call: &mut Call<'_>, clock: i32, resolution: Addr) -> SysResult {
    read(call, clock)?;
    call.memory.put_optional(resolution, &Timespec::from_nanos(1))?;
    Ok(0)
}

pub(super) fn gettimeofday(call: &mut Call<'_>, time: Addr, zone: Addr) -> SysResult {
    let reading = read(call, libc::CLOCK_REALTIME)?;
    call.memory.put_optional(time, &Timeval::from_nanos(reading))?;
    call.memory.put_optional(zone, &[0; 8])?;
    Ok(0)
}

#[cfg(target_arch = "x86_64")]
pub(super) fn time(call: &mut Call<'_>, result: Addr) -> SysResult {
    let seconds = Timespec::from_nanos(read(call, libc::CLOCK_REALTIME)?).seconds;
    call.memory.put_optional(result, &seconds)?;
    Ok(seconds as usize)
}

pub(super) fn nanosleep(call: &mut Call<'_>, time: Addr) -> SysResult {
    clock_nanosleep(call, libc::CLOCK_MONOTONIC, 0, time)
}

pub(super) fn clock_nanosleep(
    call: &mut Call<'_>,
    clock: i32,
    flags: i32,
    time: Addr,
) -> SysResult {
    if call.progress.restarted {
        return Ok(0);
    }
    let clock = find_timer_clock(call, clock)?;
    let time = call.memory.get::<Timespec>(time)?.to_nanos()?;
    match clock {
        Clock::ThreadCpu(thread) if thread == call.thread => fail(libc::EINVAL),
        Clock::ThreadCpu(_) | Clock::ProcessCpu(_) => unsupported("clock_nanosleep on a CPU clock"),
        _ if flags & libc::TIMER_ABSTIME != 0 => call.block_until(&[], clock == Clock::Wall, time),
        _ => {
            let time = time.saturating_add(call.kernel.delay_sleep(call.thread, time));
            call.block(&[], Some(call.after(time)))
        }
    }
}
