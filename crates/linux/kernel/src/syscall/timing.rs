//! The virtual time that system calls and clock reads take.
//!
//! Computing takes no virtual time, so a loop that waits for a clock ends only because each read of
//! the clock advances it. At the usual cost of a read, a wait of seconds would need millions of
//! reads. So a program's thread that only reads clocks is sped up: it gets a *stride*, the most
//! virtual time that may pass between two of its traps into the simulation.

use super::time::is_wall;
use crate::id::{Id, ThreadId};
use crate::scheduler::{CALL_TIME, WallReads};
use crate::state::Kernel;

/// The number of times in a row that a thread can read the wall clock before its reads start to
/// take virtual time.
const FREE_WALL_READS: u32 = 1000;
/// The virtual time that reading the time-stamp counter takes, in nanoseconds.
const TSC_TIME: u64 = 10;
/// The number of clock reads since a thread's last counted call that take no virtual time, if the
/// process has a custom allocator. jemalloc reads a clock about once in 1,000 allocations.
const FREE_ALLOCATOR_READS: u32 = 20_000;
/// The number of further reads after which such a thread has kept all others waiting for too long.
/// They take 100 ms.
const MAX_ALLOCATOR_READS: u32 = 500_000;

/// Returns whether a system call only reads a clock.
pub(crate) fn reads_clock(number: i64) -> bool {
    match number {
        #[cfg(target_arch = "x86_64")]
        libc::SYS_time => true,
        number => matches!(number, libc::SYS_clock_gettime | libc::SYS_gettimeofday),
    }
}

impl Kernel {
    /// Advances virtual time for a thread's system call, and returns whether the thread may be
    /// preempted at that call.
    ///
    /// Calls that a logger makes take no time, so that the log level cannot change a run. Calls
    /// that an allocator makes take none either, because the simulated kernel uses it too.
    pub(crate) fn begin_call(
        &mut self,
        thread: ThreadId,
        number: i64,
        registers: [usize; 6],
    ) -> bool {
        let first = registers[0] as i32;
        if self.scheduler.threads[thread].shielded || self.is_free_call(number, first) {
            return false;
        }

        let reads_wall = match number {
            libc::SYS_clock_gettime => is_wall(first),
            #[cfg(target_arch = "x86_64")]
            libc::SYS_time => true,
            number => number == libc::SYS_gettimeofday,
        };
        if reads_wall {
            // A logger reads this clock too. Only a thread that spins on it exceeds the free reads.
            let WallReads { at, repeats } = &mut self.scheduler.threads[thread].wall_reads;
            *repeats = if *at == self.now { repeats.saturating_add(1) } else { 0 };
            if *repeats <= FREE_WALL_READS {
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
        self.scheduler.threads[thread].last_call = Some(number);
        self.scheduler.threads[thread].last_target = super::describe::target(number, registers);
        self.scheduler.threads[thread].allocator_reads = 0;

        self.charge(thread, idle);
        if idle && number != libc::SYS_sched_yield {
            self.hasten_call(thread);
        }
        if reads_wall {
            // The time of this call must not start another series of free reads.
            self.scheduler.threads[thread].wall_reads.at = self.now;
        }
        true
    }

    /// Takes the place of [`begin_call`](Self::begin_call) for a clock read that may come from a
    /// custom [allocator](crate::os::allocator). The thread is never preempted there, and this does
    /// not allocate.
    ///
    /// The reads are free at first, because a traced run allocates more, and must still be the same
    /// run. Later ones take time, so that a busy-wait ends.
    ///
    /// # Errors
    /// If a busy-wait is so long that other threads could time out only because they cannot run.
    pub(crate) fn begin_allocator_read(&mut self, thread: ThreadId) -> Result<(), &'static str> {
        let reads = &mut self.scheduler.threads[thread].allocator_reads;
        *reads += 1;
        match reads.saturating_sub(FREE_ALLOCATOR_READS) {
            0 => {}
            1..=MAX_ALLOCATOR_READS => {
                self.now += CALL_TIME;
                self.use_cpu(thread, CALL_TIME);
            }
            _ => return Err("a long busy-wait on a clock, in a test with a custom allocator"),
        }
        Ok(())
    }

    /// Returns whether a call is one that a logger or an allocator makes. `first` is its first
    /// argument.
    fn is_free_call(&self, number: i64, first: i32) -> bool {
        match number {
            libc::SYS_write | libc::SYS_writev | libc::SYS_ioctl => {
                self.descriptors.is_stream(first)
            }
            // Allocators name their maps.
            libc::SYS_prctl => first == libc::PR_SET_VMA,
            libc::SYS_brk
            | libc::SYS_mmap
            | libc::SYS_munmap
            | libc::SYS_mremap
            | libc::SYS_mprotect
            | libc::SYS_madvise
            | libc::SYS_getrandom
            | libc::SYS_getcpu
            | libc::SYS_getpid
            | libc::SYS_gettid
            | libc::SYS_sigaltstack => true,
            _ => false,
        }
    }

    /// Returns a thread's stride, in nanoseconds. It is 0 for closures.
    ///
    /// The stride is a small fraction of the time for which the thread has only read clocks, so
    /// that its loop overshoots a deadline only slightly. It is shorter while other threads work,
    /// because the loop may be waiting for one of them.
    ///
    /// The stride does not depend on pending timers, because the harness has different timers in a
    /// run from a snapshot.
    fn stride(&self, id: ThreadId) -> u64 {
        const MAX_STRIDE_NS: u64 = 1_000_000;
        const STRIDES_PER_LOOP: u64 = 32;
        if self.programs.find(id).is_none() {
            return 0;
        }

        let thread = &self.scheduler.threads[id];
        let looped = thread.cpu - thread.cpu_at_work;
        let quiet = self.now - self.scheduler.last_work;
        (looped / STRIDES_PER_LOOP).min(quiet / 2).min(MAX_STRIDE_NS)
    }

    /// Returns the nanoseconds that each of a thread's clock reads through the vDSO takes, and the
    /// number of reads after which it traps.
    ///
    /// A longer stride mainly raises the number of reads, and their time only up to a limit. A loop
    /// with a fixed number of iterations would otherwise take too much virtual time.
    pub(crate) fn vdso_pace(&mut self, thread: ThreadId) -> (u64, u32) {
        const MICROSECOND: u64 = 1000;
        const MIN_READS: u64 = 256;
        const MAX_LOOP_READ_NS: u64 = 250;
        let stride = self.stride(thread);
        let usual = self.programs.process(self.pid_of(thread)).read_time;
        // If the case sets its own time for system calls, two reads must not show the same
        // microsecond.
        let usual = if self.config.call_time.is_some() { usual.max(MICROSECOND) } else { usual };
        let time = (stride / MIN_READS).min(MAX_LOOP_READ_NS).max(usual);
        (time, (stride / time).max(MIN_READS) as u32)
    }

    /// Lengthens a call in a loop that only reads clocks.
    pub(crate) fn hasten_call(&mut self, thread: ThreadId) {
        const CALLS_PER_STRIDE: u64 = 10;
        let extra = (self.stride(thread) / CALLS_PER_STRIDE).saturating_sub(CALL_TIME);
        if extra > 0 {
            self.charge_extra(thread, extra);
        }
    }

    /// Lengthens an `rdtsc` in a loop that only reads clocks. Returns whether the thread has
    /// yielded.
    pub(crate) fn hasten_tsc(&mut self, thread: ThreadId) -> bool {
        const READS_PER_STRIDE: u64 = 100;
        let extra = (self.stride(thread) / READS_PER_STRIDE).saturating_sub(TSC_TIME);
        let yields = self.charge_extra(thread, extra);
        if yields {
            self.yield_thread(thread);
        }
        yields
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
