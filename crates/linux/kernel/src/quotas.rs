//! Limits how much of the host a simulation may use.
//!
//! Output and files are kept in memory, and each process of a program is a real one. So a program
//! such as `yes` would exhaust the host long before the deadline. A machine that exceeds a *quota*
//! ends the simulation with a [`Halt`](crate::Halt) instead. Its calls never fail for that reason,
//! because they would succeed on Linux, and the failure would be blamed on the code under test.
//!
//! The quotas are counted, so a case exceeds them in every run or in none. Only memory is measured:
//! see [`footprint`].

use crate::id::Id;
use crate::machine::Usage;
use crate::os::footprint;
use crate::state::Kernel;
use std::collections::BTreeMap;

const MIB: u64 = 1 << 20;
const GIB: u64 = 1 << 30;

/// The most memory that all real processes of a simulation may use together, by default.
pub(crate) const MAX_MEMORY: u64 = 8 * GIB;

/// Something of which each machine may use a limited amount.
#[derive(Clone, Copy)]
enum Quota {
    /// The lines that its programs have printed, or written to a report file.
    Lines,
    /// The bytes of those lines.
    Output,
    /// The bytes that it has written to files. Overwritten and deleted ones count too, because a
    /// power loss may bring them back.
    Writes,
    /// Its live processes.
    Processes,
    /// The live threads of its programs.
    Threads,
}

impl Quota {
    /// Returns the most that a machine may use.
    fn limit(self) -> u64 {
        match self {
            Self::Lines => 1_000_000,
            Self::Output => 256 * MIB,
            Self::Writes => GIB,
            // Each takes milliseconds to start, so a higher limit would be slow to reach.
            Self::Processes => 500,
            Self::Threads => 10_000,
        }
    }

    /// Describes a machine that has exceeded it, to follow the machine's name, with the remedy.
    fn describe(self) -> String {
        const QUIETER: &str = "look for a loop that prints without end, or lower its log level";
        const FEWER: &str = "look for a loop that starts them without end, or use fewer workers";

        let limit = self.limit();
        let (excess, hint) = match self {
            Self::Lines => (format!("has printed more than {limit} lines"), QUIETER),
            Self::Output => (format!("has printed more than {} MiB", limit / MIB), QUIETER),
            Self::Writes => (
                format!("has written more than {} GiB to files", limit / GIB),
                "look for a loop that writes without end, or test with less data",
            ),
            Self::Processes => (format!("runs more than {limit} processes"), FEWER),
            Self::Threads => (format!("runs more than {limit} threads"), FEWER),
        };
        format!("{excess}, which is the limit of a case\n  hint     {hint}")
    }
}

impl Kernel {
    /// Counts lines and bytes of a machine's output.
    pub(crate) fn charge_output(&mut self, machine: Id, lines: usize, bytes: usize) {
        let usage = &mut self.machines[machine.0].usage;
        usage.lines += lines as u64;
        usage.output += bytes as u64;

        let Usage { lines, output, .. } = *usage;
        self.check_quota(machine, Quota::Lines, lines);
        self.check_quota(machine, Quota::Output, output);
    }

    /// Counts the bytes of a machine's write to a file.
    pub(crate) fn charge_write(&mut self, machine: Id, bytes: usize) {
        let usage = &mut self.machines[machine.0].usage;
        usage.writes += bytes as u64;

        let writes = usage.writes;
        self.check_quota(machine, Quota::Writes, writes);
    }

    /// Counts the processes and threads of a machine that has just started one.
    pub(crate) fn charge_task(&mut self, machine: Id) {
        let mut processes = 0;
        let mut threads = 0;
        for process in self.programs.processes.values() {
            if process.machine == machine && !process.threads.is_empty() {
                processes += 1;
                threads += process.threads.len() as u64;
            }
        }

        self.check_quota(machine, Quota::Processes, processes);
        self.check_quota(machine, Quota::Threads, threads);
    }

    /// Sets [`Kernel::excess`] if a machine has used more than its quota.
    fn check_quota(&mut self, machine: Id, quota: Quota, used: u64) {
        if used > quota.limit() && self.excess.is_none() {
            self.excess = Some(format!("{} {}", self.machines[machine.0].name, quota.describe()));
        }
    }

    /// Explains the end of a simulation that has exceeded its `limit` on memory.
    pub(crate) fn describe_memory(&self, limit: u64) -> String {
        let mut by_machine = BTreeMap::<Id, u64>::new();
        for process in self.programs.processes.values() {
            let task = process.threads.first().and_then(|thread| self.programs.find(*thread));
            let bytes = task.map_or(0, |task| task.real.memory());
            *by_machine.entry(process.machine).or_default() += bytes;
        }

        // Our own process has the closures, and all that the kernel keeps for any machine. The one
        // that was running has most likely filled it.
        *by_machine.entry(self.last_caller).or_default() += footprint::of_own_process();

        let largest = by_machine.iter().max_by_key(|(_, bytes)| **bytes);
        let name = &self.machines[largest.map_or(0, |(machine, _)| machine.0)].name;
        format!(
            "{name} uses the most of more than {} GiB of memory, which is the limit of a case\n  \
             hint     look for a loop that allocates without end, or shrink its heap or its cache",
            limit as f64 / GIB as f64
        )
    }
}
