//! Simulated machines: their addresses, clocks, schedules and incarnations.
//!
//! An *incarnation* is one execution of a machine's process, from its start to its crash or exit. A
//! *schedule* says where the machine's threads are preempted.

use crate::breakpoints::{Breakpoints, Place, Watched};
use crate::id::{Id, PidNamespace};
use crate::load::Load;
use crate::resources::Resources;
use crate::stepping::Stepped;
use node::{Rng, mix};
use rustc_hash::FxHashMap;
use std::net::Ipv4Addr;
use std::time::Duration;
use world::Clock;
use world::parts::{Instruction, Stepping};

/// A machine's initial uptime, in nanoseconds. It is large, so that a program can subtract a
/// duration from `Instant::now()` without underflow.
pub(crate) const UPTIME: u64 = 1_000_000_000_000_000;

pub(crate) struct Machine {
    id: Id,
    pub(crate) ip: Ipv4Addr,
    pub(crate) name: String,
    /// The host name that the machine's own processes see.
    pub(crate) hostname: String,
    /// Its other host names.
    pub(crate) aliases: Vec<String>,
    /// Whether it is one of the harness's clients.
    pub(crate) is_client: bool,
    /// The number of times that its process has ended.
    pub(crate) incarnation: u32,
    /// The number of threads that this incarnation has started.
    pub(crate) threads: u32,
    pub(crate) powered: bool,
    /// Whether its process has started, and has not ended.
    pub(crate) is_up: bool,
    pub(crate) power_losses: u32,
    pub(crate) paused: bool,
    /// Whether it pauses as soon as one of its programs tries to reach another machine.
    pub(crate) is_gated: bool,
    /// The number of its programs' threads that have ended before their process.
    pub(crate) ended_threads: usize,
    /// Whether it has sent a packet since the harness last asked.
    pub(crate) has_sent: bool,
    pub(crate) traffic: Traffic,
    /// The id of the fault that gives its new connections small buffers.
    pub(crate) small_buffers: Option<u32>,
    pub(crate) pids: PidNamespace,
    pub(crate) clock: Clock,
    pub(crate) schedule: Schedule,
    pub(crate) stepped: Stepped,
    pub(crate) watched: Watched,
    /// The resources of its closure. A program's processes have their own.
    pub(crate) resources: Resources,
    pub(crate) usage: Usage,
    /// The number of draws for the program in this incarnation. It is not in the map, because an
    /// allocator may call `getrandom`, which therefore must not allocate.
    program_draws: u64,
    /// The number of draws in this incarnation, for the link to each machine.
    link_draws: FxHashMap<Id, u64>,
}

/// How much all incarnations of a machine have printed and written. See `quotas`.
#[derive(Clone, Copy, Default)]
pub(crate) struct Usage {
    pub(crate) lines: u64,
    /// The bytes of output.
    pub(crate) output: u64,
    /// The bytes written to files.
    pub(crate) writes: u64,
}

/// The times at which a machine last exchanged data with another, in nanoseconds since the start.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Traffic {
    /// Its last send.
    pub last_send: Option<u64>,
    /// Its last read of received data.
    pub last_receive: Option<u64>,
}

/// The preemptions of one machine's threads.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Schedule {
    /// Threads are preempted at random, at about one in this many system calls, and more often when
    /// a thread starts or wakes another thread. Zero disables random preemption.
    pub one_in: u32,
    /// Whether the machine is slow: its random preemptions outlast round trips, and also hit a lone
    /// thread.
    pub is_slow: bool,
    /// Whether the machine's in-process code is busy: it sees events late, so that several arrive
    /// together, and it runs the hook of [`on_busy_read`](crate::on_busy_read).
    pub is_busy: bool,
    /// The load on its host, which causes long preemptions.
    pub load: Option<Load>,
    /// The random preemptions of its threads after any instruction.
    pub stepping: Option<Stepping>,
    /// Its breakpoints, which a preemption at a [`Point::Site`] needs.
    pub breakpoints: Option<Breakpoints>,
    /// Where threads are always preempted.
    pub preemptions: Vec<Preemption>,
}

/// A preemption of a thread.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Preemption {
    /// The machine's incarnation, counted from 0.
    pub incarnation: u32,
    /// The thread, counted from 0 in the order in which the incarnation started them.
    pub thread: u32,
    /// The point at which the thread is preempted.
    pub point: Point,
    /// Whether the preemption comes after the call or the site, rather than before it.
    pub after: bool,
    /// How long the thread is suspended. With zero, it only yields to the ready threads.
    pub delay: Duration,
    /// The thread that runs next, if that is ready.
    pub successor: Option<u32>,
}

/// A point in the life of a thread.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Point {
    /// One of its system calls.
    Call(CallNumber),
    /// An instruction that follows such a call.
    Instruction(CallNumber, Instruction),
    /// An access to an atomic or a lock.
    Site(Place),
}

/// One of a thread's system calls.
///
/// Calls are counted from the last thread or process that the thread has started. So extra calls
/// during a program's startup, such as those of another `import`, do not shift the numbers of the
/// calls that follow its first child.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CallNumber {
    /// The number of threads and processes that the thread has started. With 0, `calls` counts from
    /// the thread's own start.
    pub children: u32,
    /// The number of the thread's calls since it started its last child.
    pub calls: u32,
}

/// The purpose of a random draw. Draws for one purpose do not affect those for another.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Purpose {
    /// The program's own random bytes.
    Program,
    /// The fate of packets to a machine.
    Link(Id),
}

impl Machine {
    pub(crate) fn new(id: Id, ip: Ipv4Addr, name: &str) -> Self {
        Self {
            id,
            ip,
            name: name.to_owned(),
            hostname: name.to_owned(),
            aliases: Vec::new(),
            is_client: false,
            incarnation: 0,
            threads: 0,
            powered: true,
            is_up: false,
            power_losses: 0,
            paused: false,
            is_gated: false,
            ended_threads: 0,
            has_sent: false,
            traffic: Traffic::default(),
            small_buffers: None,
            pids: PidNamespace::default(),
            clock: Clock::default(),
            schedule: Schedule::default(),
            stepped: Stepped::default(),
            watched: Watched::default(),
            resources: Resources::default(),
            usage: Usage::default(),
            program_draws: 0,
            link_draws: FxHashMap::default(),
        }
    }

    pub(crate) fn has_name(&self, name: &str) -> bool {
        [&self.name].into_iter().chain(&self.aliases).any(|own| own.eq_ignore_ascii_case(name))
    }

    /// Returns its process id. No real process has this id, so none can be affected by accident.
    pub(crate) fn pid(&self) -> i32 {
        // Each machine has 65,536 ids for its processes and threads, above all that Linux uses.
        const PID_MAX_LIMIT: i32 = 1 << 22;
        PID_MAX_LIMIT + ((self.id.0 as i32 + 1) << 16)
    }

    /// Reads its monotonic clock at the simulation's time `now`.
    pub(crate) fn monotonic(&self, now: u64) -> u64 {
        UPTIME + self.clock.local(now)
    }

    /// Returns the simulation's time at which `nanos` will have passed on this machine.
    pub(crate) fn after(&self, now: u64, nanos: u64) -> u64 {
        self.clock.global(self.clock.local(now).saturating_add(nanos)).max(now)
    }

    /// Returns the simulation's time at which its wall or monotonic clock will show `reading`.
    pub(crate) fn when(&self, now: u64, wall: bool, reading: u64) -> u64 {
        if wall {
            return self.when_wall(now, reading);
        }
        self.after(now, reading.saturating_sub(self.monotonic(now)))
    }

    /// Returns the simulation's time at which its wall clock will show `reading`.
    pub(crate) fn when_wall(&self, now: u64, reading: u64) -> u64 {
        let left = reading.saturating_sub(self.clock.wall(now));
        let at_wall_rate = Clock { rate_ppm: self.clock.wall_ppm, ..Clock::default() };
        at_wall_rate.global(at_wall_rate.local(now).saturating_add(left)).max(now)
    }

    /// Returns an RNG seed that is specific to this incarnation.
    pub(crate) fn key(&self, seed: u64) -> u64 {
        mix(seed, (self.id.0 as u64) << 32 | u64::from(self.incarnation))
    }

    /// Returns the RNG for this incarnation's next draw.
    pub(crate) fn rng(&mut self, seed: u64, purpose: Purpose) -> Rng {
        let key = self.key(seed);
        let (stream, nth) = match purpose {
            Purpose::Program => (0, &mut self.program_draws),
            Purpose::Link(to) => (1 + to.0 as u64, self.link_draws.entry(to).or_default()),
        };
        *nth += 1;
        Rng::new(mix(mix(key, stream), *nth))
    }

    /// Returns its breakpoints, unless their budget is used up.
    pub(crate) fn live_breakpoints(&self) -> Option<Breakpoints> {
        self.schedule.breakpoints.filter(|breakpoints| self.watched.spent < breakpoints.budget)
    }

    /// Returns whether its schedule can preempt a thread at a system call.
    pub(crate) fn may_preempt(&self) -> bool {
        let Schedule { load, preemptions, .. } = &self.schedule;
        load.is_some() || !preemptions.is_empty() || self.preempts_at_random()
    }

    /// Returns whether its schedule draws preemptions at system calls now.
    ///
    /// Preempting a process's only thread would show nothing that a pause does not, unless the
    /// machine is slow.
    pub(crate) fn preempts_at_random(&self) -> bool {
        self.schedule.one_in != 0 && (self.threads > 1 || self.schedule.is_slow)
    }

    pub(crate) fn end_incarnation(&mut self) {
        self.incarnation += 1;
        self.threads = 0;
        self.paused = false;
        self.is_up = false;
        self.resources = Resources::default();
        self.program_draws = 0;
        self.link_draws.clear();
    }
}
