//! A node's machine: its code, its disk, and the state of its process.
//!
//! Each start of the process is a new *incarnation*. A process that may exit has a [`Supervisor`],
//! or the *life cycle* of a Compose service, which restarts it.

use super::contained::{Contained, command_of};
use super::input::Input;
use crate::kinds::TESTER;
use crate::lifecycle::{HealthTimes, Lifecycle, Status};
use crate::workload::{Errand, Life};
use kernel::{Loss, Program, control};
use node::NodeId;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::Command;
use std::task::Waker;
use std::time::Duration;
use world::parts::{Host, OriginId, nanos};

/// How long a program must run after a failed exit to count as working again, in nanoseconds.
pub(in crate::execution) const STABLE_TIME: u64 = 1_000_000_000;

/// The code that a node runs: a closure or a program.
#[derive(Clone)]
pub(in crate::execution) enum Code {
    Closure(Life),
    Program(Program),
}

/// The harness's handle to a closure's tokio runtime. *Dismantling* the runtime drops all its
/// tasks, which reveals where they were waiting.
#[derive(Default)]
pub(in crate::execution) struct Runtime {
    /// Wakes its main future, while that runs.
    pub(in crate::execution) waker: Option<Waker>,
    pub(in crate::execution) is_dismantled: bool,
    /// The work of `Machine::call` that it has yet to start.
    pub(in crate::execution) errands: Vec<Errand<()>>,
    /// Whether a caller may be waiting for such work.
    pub(in crate::execution) has_callers: bool,
}

/// A node's machine, and the state of its process.
pub(in crate::execution) struct Machine {
    pub(in crate::execution) id: kernel::Id,
    pub(in crate::execution) ip: Ipv4Addr,
    /// The new address for its next start, if a fault has moved it.
    pub(in crate::execution) next_ip: Option<Ipv4Addr>,
    pub(in crate::execution) folder: PathBuf,
    pub(in crate::execution) container: Option<Contained>,
    /// The restart state and rules of a Compose service.
    pub(in crate::execution) life: Option<Lifecycle>,
    pub(in crate::execution) supervisor: Option<Supervisor>,
    /// Overrides how the next stop happens: `Some(true)` sends the stop signal first, and
    /// `Some(false)` kills. With `None`, `machines::stops` decides.
    pub(in crate::execution) is_stop_planned: Option<bool>,
    /// The code to run. `None` before the test provides it, and once the machine must stay down.
    pub(in crate::execution) code: Option<Code>,
    /// Whether `code` is the container's entrypoint, so that only PID 1 gets the stop signal.
    pub(in crate::execution) runs_entrypoint: bool,
    /// The new version of its code, if it has two.
    pub(in crate::execution) upgrade: Option<Code>,
    /// Whether it starts with the new version. If `None`, the versions alternate.
    pub(in crate::execution) is_upgraded: Option<bool>,
    /// How many times a closure has started on it. Unlike `incarnation`, this ignores programs.
    pub(in crate::execution) lives: u32,
    pub(in crate::execution) runtime: Runtime,
    /// Whether its first start is over.
    pub(in crate::execution) was_ready: bool,
    pub(in crate::execution) damage: Damage,
    /// The faults that stall its syncs, by id, each with its start.
    pub(in crate::execution) stalls: BTreeMap<u32, u64>,
    /// How long its program has to exit after `SIGTERM`. If `None`, the program is killed at once.
    pub(in crate::execution) grace: Option<Duration>,
    pub(in crate::execution) stopping: Option<Stopping>,
    /// Whether generated crashes are postponed until `startup_time` after each restart.
    pub(in crate::execution) is_sheltered: bool,
    /// Whether its one-off job is running. `None` if it has never started one.
    pub(in crate::execution) is_job_running: Option<bool>,
    pub(in crate::execution) up: bool,
    /// The number of its latest process, from 1. It is 0 before the first start.
    pub(in crate::execution) incarnation: u32,
    /// When its latest process has started.
    pub(in crate::execution) started_at: u64,
    /// Whether its last exit was a failure that its restart policy allows, soon after a start.
    pub(in crate::execution) has_failed: bool,
    /// The number of consecutive exits that set `has_failed`.
    pub(in crate::execution) quick_failures: u32,
    /// The number of its processes that have failed since all faults ended.
    pub(in crate::execution) late_failures: u32,
    /// The number of its exits during the recovery phase's watch.
    pub(in crate::execution) watched_exits: u32,
    pub(in crate::execution) crash_loop: Option<CrashLoop>,
    /// How long its process must run to count as recovered, once `restart_on_exit` has applied.
    pub(in crate::execution) stable_time: Option<u64>,
    /// When its process should have recovered from its last restart, pause or disk fault.
    pub(in crate::execution) ready_at: u64,
    /// The time allowed for a start or a recovery, in nanoseconds.
    pub(in crate::execution) startup_time: u64,
    /// The extra time that its syncs take.
    pub(in crate::execution) sync_delay: u64,
    pub(in crate::execution) host: Host,
    /// The data that its disk will lose, if the process is about to end in a power loss.
    pub(in crate::execution) power: Option<Loss>,
    /// The number of calls of each `buggify` site, over all incarnations.
    pub(in crate::execution) sites: BTreeMap<String, u32>,
    pub(in crate::execution) scripted: Scripted,
    /// The number of steps that have prepared its disk.
    pub(in crate::execution) setup_steps: u32,
    /// The name of the last step that has prepared its disk.
    pub(in crate::execution) last_step: Option<String>,
}

impl Machine {
    /// Creates a node's machine in the kernel, with an empty disk.
    pub(super) fn new(node: NodeId, name: &str, ip: Ipv4Addr, input: &Input) -> Self {
        let id = control::machine(ip, name);
        // No fault stops the tester, whose commands may write many temporary files.
        if name != TESTER {
            let paths = input.test.rules.allow_unchecked.iter().map(PathBuf::from);
            control::cover_strays(id, paths.filter(|path| path.is_absolute()).collect());
        }
        // Only a run with a case has an origin for each node's first start.
        let boot = if input.is_first_run() { 0 } else { node.0.into() };
        Self {
            id,
            folder: control::disk(id),
            ip,
            next_ip: None,
            container: None,
            life: None,
            supervisor: None,
            is_stop_planned: None,
            code: None,
            runs_entrypoint: false,
            upgrade: None,
            is_upgraded: None,
            lives: 0,
            runtime: Runtime::default(),
            was_ready: false,
            damage: Damage::default(),
            stalls: BTreeMap::new(),
            grace: None,
            stopping: None,
            is_sheltered: false,
            is_job_running: None,
            up: false,
            incarnation: 0,
            started_at: 0,
            has_failed: false,
            quick_failures: 0,
            late_failures: 0,
            watched_exits: 0,
            crash_loop: None,
            stable_time: None,
            ready_at: 0,
            startup_time: nanos(input.test.time_to_start()),
            sync_delay: 0,
            host: Host::new(OriginId(boot)),
            power: None,
            sites: BTreeMap::new(),
            scripted: Scripted::default(),
            setup_steps: 0,
            last_step: None,
        }
    }

    /// Returns a program that runs a command here: in the container, or else in the folder.
    pub(in crate::execution) fn program(&self, command: &Command) -> Program {
        match &self.container {
            Some(container) => container.program(command),
            None => Program::new(command, &self.folder),
        }
    }

    pub(in crate::execution) fn runs_program(&self) -> bool {
        matches!(self.code, Some(Code::Program(_)))
    }

    pub(in crate::execution) fn health_check(&self) -> Option<Command> {
        command_of(&self.container.as_ref()?.health_check)
    }

    /// Returns the times of a Compose service's health check.
    pub(in crate::execution) fn health_times(&self) -> Option<HealthTimes> {
        self.health_check()?;
        Some(self.life.as_ref()?.rules.health)
    }

    pub(in crate::execution) fn starts_new_version(&self) -> bool {
        self.upgrade.is_some() && self.is_upgraded.unwrap_or(self.lives % 2 == 1)
    }

    pub(in crate::execution) fn next_code(&self) -> Option<Code> {
        if self.starts_new_version() { self.upgrade.clone() } else { self.code.clone() }
    }

    /// Gives the process time to start or recover before the trial counts as healed.
    pub(in crate::execution) fn allow_startup(&mut self) {
        self.ready_at = self.ready_at.max(kernel::now() + self.startup_time);
    }

    /// Returns the time until which generated crashes are postponed, or `None` if they are not.
    pub(in crate::execution) fn sheltered_until(&self) -> Option<u64> {
        let end = self.started_at + self.startup_time;
        (self.is_sheltered && self.up && self.incarnation > 1 && kernel::now() < end).then_some(end)
    }

    pub(in crate::execution) fn note_start(&mut self) {
        self.started_at = kernel::now();
        if let Some(life) = &mut self.life {
            life.start();
            control::hide_name_while_down(self.id);
        }
    }

    /// Reports an exit to the Compose life cycle, and returns the next state. Returns `None` if the
    /// machine is not a Compose service.
    pub(in crate::execution) fn note_exit(&mut self, is_success: bool) -> Option<Status> {
        let uptime = Duration::from_nanos(self.uptime());
        self.life.as_mut()?.exit(uptime, is_success)
    }

    pub(in crate::execution) fn is_finished(&self) -> bool {
        self.code.is_none()
            && self.life.as_ref().is_some_and(|life| life.status == Status::Finished)
    }

    /// Returns whether the process is running, or the machine has no code to run.
    pub(in crate::execution) fn is_started(&self) -> bool {
        self.up || self.code.is_none()
    }

    /// Returns the time since its latest process has started, in nanoseconds.
    pub(in crate::execution) fn uptime(&self) -> u64 {
        kernel::now() - self.started_at
    }

    /// Returns whether its program has failed, and has not worked since.
    pub(in crate::execution) fn is_failing(&self) -> bool {
        let is_restarting =
            self.life.iter().any(|life| matches!(life.status, Status::Restarting(_)));
        is_restarting || self.has_failed && (!self.up || self.uptime() < STABLE_TIME)
    }

    /// Returns whether it is down, paused, or stalled at its syncs.
    pub(in crate::execution) fn is_halted(&self) -> bool {
        !self.up || self.host.paused.is_some() || self.scripted.is_paused || !self.stalls.is_empty()
    }

    /// Returns whether a fault may have left its disk unusable.
    pub(in crate::execution) fn is_damaged(&self) -> bool {
        self.damage.is_unclean || self.damage.is_destroyed
    }

    /// Ends its preemptions, and returns whether it had any left. They can make a server with many
    /// threads take a hundred times as long to start.
    pub(in crate::execution) fn stop_preemptions(&self) -> bool {
        control::clear_schedule(self.id)
    }
}

/// The policy by which a program that exits is restarted. The default allows every exit.
#[derive(Default)]
pub(in crate::execution) struct Supervisor {
    /// The only statuses with which it may exit, if there is such a list.
    pub(in crate::execution) statuses: Option<Vec<i32>>,
    /// Whether status 0 is unexpected.
    pub(in crate::execution) rejects_success: bool,
}

impl Supervisor {
    /// Returns whether a process may exit with a status. A closure has none.
    pub(in crate::execution) fn allows(&self, status: Option<i32>) -> bool {
        let is_listed = |statuses: &Vec<i32>| status.is_some_and(|own| statuses.contains(&own));
        let is_rejected = self.rejects_success && status == Some(0);
        self.statuses.as_ref().is_none_or(is_listed) && !is_rejected
    }
}

/// A series of failed exits, each soon after a start, while no fault is in progress.
#[derive(Clone, Copy)]
pub(in crate::execution) struct CrashLoop {
    /// The time of the first exit, in nanoseconds.
    pub(in crate::execution) since: u64,
    /// The number of exits.
    pub(in crate::execution) count: u32,
}

/// What faults have done to a machine's disk.
#[derive(Default)]
pub(in crate::execution) struct Damage {
    /// Whether it gets its first disk back when it starts next.
    pub(in crate::execution) needs_wipe: bool,
    /// If a script has requested damage to a file at the next start: a substring of the file's
    /// path.
    pub(in crate::execution) needs_rot: Option<String>,
    /// Whether a power loss has discarded or torn a write, or the disk has refused one.
    pub(in crate::execution) is_unclean: bool,
    /// Whether a fault has destroyed durable data.
    pub(in crate::execution) is_destroyed: bool,
    /// Whether the machine has failed to start on its damaged disk, and stays down.
    pub(in crate::execution) is_lost: bool,
}

/// A program that has been sent `SIGTERM`, and has not ended yet.
#[derive(Clone, Copy)]
pub(in crate::execution) struct Stopping {
    /// Whether a restart became due while it was stopping. If so, it restarts as soon as it ends.
    pub(in crate::execution) restart: bool,
}

/// What the script has done to one machine.
#[derive(Default)]
pub(in crate::execution) struct Scripted {
    pub(in crate::execution) is_stopped: bool,
    pub(in crate::execution) is_paused: bool,
    /// For each [`Watcher`], the position in the packed trace from which to look for output.
    pub(in crate::execution) output_from: [usize; 2],
}

/// A reader of a machine's output. Each has its own position, so both see every line.
#[derive(Clone, Copy, PartialEq)]
pub(in crate::execution) enum Watcher {
    Script,
    Readiness,
}
