//! The state of a simulation, and its timers.
//!
//! The subsystems call each other through `Kernel`, and so form one layer. They depend on each
//! other as Linux's do: the scheduler fires a timer, which delivers a packet, which wakes a thread.

use crate::descriptor::{Descriptors, Recipient};
use crate::disk::{Loss, Unsynced};
use crate::excerpts::Excerpts;
use crate::fs::FileSystem;
use crate::id::{FileId, Id, Pid, ThreadId};
use crate::log::{Activity, Record, hash};
use crate::machine::Machine;
use crate::net::{self, Net};
use crate::os::lists::long_list;
use crate::program::Programs;
use crate::program::signals::Info;
use crate::scheduler::{Channel, Scheduler};
use crate::signal::{Signals, is_ignored_by_default};
use crate::timers::{TimerId, Timers};
use crate::trigger::Triggers;
use crate::watch::Watch;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;
use world::{Network, Uses};

/// The settings of a simulation.
#[derive(Clone, Debug, Default)]
pub struct Config {
    /// The source of all random choices.
    pub seed: u64,
    /// The latency of packets, and how often one is delayed or lost.
    pub network: Network,
    /// How long a sync takes.
    pub sync: Duration,
    /// How long a system call takes, in place of the usual 200 ns.
    pub call_time: Option<Duration>,
    /// Whether each [`Record`] gets a stack trace. This does not affect the run.
    pub backtraces: bool,
    /// Gets the time and the activity of each [`Record`], in the thread that makes it. It must not
    /// call the kernel.
    pub on_record: Option<fn(u64, Activity)>,
    /// Whether a short message's record has an [`Excerpt`](crate::Excerpt) in place of a text. The
    /// labels of sends are then formatted later too, so `label_mask` must not change in the run.
    pub defers_texts: bool,
    /// Whether to log [`Effect`](crate::Effect)s. A [`Cue`](crate::Cue) fires only if this is set.
    pub logs_effects: bool,
    /// Whether the logged effects include the reads of a file that has a shared lock.
    pub logs_locked_reads: bool,
    /// Whether to collect [`host_reads`](crate::control::host_reads). This does not affect the run.
    pub logs_host_reads: bool,
    /// The limit in real time, after which the simulation ends with a [`Halt`](crate::Halt).
    pub deadline: Option<Duration>,
    /// Whether the deadline is renewed, at most 15 times, while the simulation makes progress.
    pub extends_deadline: bool,
    /// The option with which a user sets that limit, if it is not `deadline_s`.
    pub deadline_option: Option<&'static str>,
    /// The bytes of memory above which the simulation ends likewise. The default is 8 GiB.
    pub max_memory: Option<u64>,
    /// The time at which all wall clocks start, in seconds since 1970. The default is 2026-01-01.
    pub date: Option<u64>,
    /// Whether to intercept only calls of the C library's functions, and not raw system calls, as
    /// on a host that cannot trap them.
    pub interpose_only: bool,
    /// Whether each simulated thread must have a real one, as a debugger needs. This is slower, and
    /// does not affect the run.
    pub real_threads: bool,
    /// Whether [`offer_snapshot`](crate::offer_snapshot) has an effect.
    pub snapshots: bool,
    /// Whether the output of programs is also written to standard error.
    pub echo: bool,
    /// The name of a machine whose programs' system calls are written to standard error. `db` also
    /// selects `db-1`, `db-2` and so on.
    pub strace: Option<String>,
    /// Removes secrets from the lines of `echo` and `strace`.
    pub mask: Option<fn(&mut String)>,
    /// Removes secrets from the labels of effects.
    pub label_mask: Option<fn(&mut String)>,
    /// The unmodeled calls that are to fail instead of ending the simulation, each with the name of
    /// its error. A call is given by its name, or by the text with which a [`Halt`](crate::Halt)
    /// describes its unmodeled part.
    pub unsimulated: Vec<(String, String)>,
}

/// The whole state of a simulation.
pub(crate) struct Kernel {
    /// Nanoseconds since the simulation started, independent of any machine's clock.
    pub(crate) now: u64,
    /// The number of records logged so far.
    pub(crate) records: u64,
    pub(crate) config: Config,
    pub(crate) machines: Vec<Machine>,
    pub(crate) scheduler: Scheduler,
    pub(crate) signals: Signals,
    pub(crate) programs: Programs,
    pub(crate) descriptors: Descriptors,
    pub(crate) fs: FileSystem,
    pub(crate) net: Net,
    pub(crate) log: Vec<Record>,
    pub(crate) excerpts: Excerpts,
    pub(crate) uses: Uses,
    /// A description of each use of [`Config::unsimulated`].
    pub(crate) assumptions: BTreeSet<(String, String)>,
    pub(crate) triggers: Triggers,
    pub(crate) watch: Watch,
    /// The processes that have exited, with their status if it is known.
    pub(crate) exits: VecDeque<(Id, Option<i32>)>,
    /// The description of the first quota that a machine has exceeded. The simulation then ends.
    pub(crate) excess: Option<String>,
    /// The machine of the latest thread to run.
    pub(crate) last_caller: Id,
    pub(crate) timers: Timers<Event>,
    /// The timers that follow a wall clock, by their `order`.
    wall_timers: BTreeMap<u64, WallTimer>,
}

/// A pending timer for the moment at which a machine's wall clock shows `reading`.
struct WallTimer {
    machine: Id,
    reading: u64,
    id: TimerId,
}

/// What happens when a timer fires. Large payloads are boxed, to keep the other timers small.
pub(crate) enum Event {
    /// A thread's wait times out.
    Timeout(ThreadId),
    Net(net::Event),
    /// A `timerfd` expires.
    TimerFd(FileId),
    /// A process's timer with this id expires.
    ProgramTimer(Pid, i32),
    /// The owner of a file on this machine gets a signal, such as `SIGIO`.
    InputSignal(Id, Recipient, Box<Info>),
    /// The delay of the cue with this number ends.
    Cue(usize),
}

impl Kernel {
    pub(crate) fn new(config: Config) -> Self {
        let mut kernel = Self {
            now: 0,
            records: 0,
            machines: Vec::new(),
            scheduler: Scheduler::default(),
            signals: Signals::default(),
            programs: Programs::default(),
            descriptors: Descriptors::default(),
            fs: FileSystem::new(config.seed, config.date, config.logs_host_reads),
            net: Net::default(),
            log: long_list(),
            excerpts: Excerpts::new(config.defers_texts),
            uses: Uses::default(),
            assumptions: BTreeSet::new(),
            triggers: Triggers { effects: long_list(), ..Triggers::default() },
            watch: Watch::default(),
            exits: VecDeque::new(),
            excess: None,
            last_caller: Id::TEST,
            timers: Timers::new(),
            wall_timers: BTreeMap::new(),
            config,
        };
        // The first machine is `Id::TEST`, on which the harness runs.
        kernel.add_machine(Ipv4Addr::new(10, 1, 255, 255), "test");
        kernel
    }

    pub(crate) fn add_machine(&mut self, ip: Ipv4Addr, name: &str) -> Id {
        let id = Id(self.machines.len());
        self.machines.push(Machine::new(id, ip, name));
        self.net.addresses.insert((ip, id));
        self.machines[id.0].clock.wall_offset_nanos = self.date_shift();
        id
    }

    /// Moves a machine to another address. Nothing answers at the old one.
    pub(crate) fn move_machine(&mut self, machine: Id, ip: Ipv4Addr) {
        self.forget_connections(machine);
        let old = std::mem::replace(&mut self.machines[machine.0].ip, ip);
        self.net.addresses.remove(&(old, machine));
        self.net.addresses.insert((ip, machine));
    }

    /// Returns the first machine that has this address.
    pub(crate) fn machine_at(&self, ip: IpAddr) -> Option<Id> {
        let IpAddr::V4(ip) = ip else { return None };
        let (own, machine) = *self.net.addresses.range((ip, Id(0))..).next()?;
        (own == ip).then_some(machine)
    }

    /// Logs what the current system call does on `machine`.
    pub(crate) fn record(
        &mut self,
        machine: Id,
        activity: Activity,
        peer: Option<Id>,
        text: String,
        payload: &[u8],
    ) -> &mut Record {
        if let Some(hook) = self.config.on_record {
            hook(self.now, activity);
        }
        self.records += 1;
        let is_shown = activity == Activity::Write || activity == Activity::Send && peer.is_some();
        self.log.push(Record {
            at: self.now,
            machine,
            activity,
            peer,
            text,
            excerpt: None,
            file: None,
            payload: hash(payload),
            number: self.records,
            message: None,
            packet: 0,
            json: if is_shown { crate::log::json(payload) } else { None },
        });
        self.log.last_mut().expect("it was just added")
    }

    /// Prepares a machine for a new process.
    pub(crate) fn boot(&mut self, machine: Id) {
        self.machines[machine.0].powered = true;
        self.machines[machine.0].is_up = true;
        self.fs.abandon_syncs(machine);
        if let Some(disk) = self.fs.faults(machine) {
            disk.returned_error = false;
        }
    }

    /// Ends a machine's process. Its connections are closed, and its writes stay in the page cache.
    pub(crate) fn crash(&mut self, machine: Id) {
        self.kill_threads(machine);
        self.kill_programs(machine);
        self.close_all(machine);
        self.release_files(machine);
        self.machines[machine.0].end_incarnation();
    }

    /// Ends a machine's process with a status, as `exit` does.
    pub(crate) fn exit(&mut self, machine: Id, status: Option<i32>) {
        self.exits.push_back((machine, status));
        self.crash(machine);
        self.wake_all(Channel::Exit);
    }

    /// Applies a pending signal of a closure whose handler has since been removed.
    pub(crate) fn apply_default_action(&mut self, thread: ThreadId, signal: i32) {
        if !is_ignored_by_default(signal) {
            // This is the status that a shell reports for a process that a signal has killed.
            self.exit(self.scheduler.threads[thread].machine, Some(128 + signal));
        }
    }

    /// Cuts a machine's power, and returns the fate of each unsynced write. The machine's network
    /// peers are not notified.
    pub(crate) fn lose_power(&mut self, machine: Id, loss: &Loss) -> Vec<Unsynced> {
        // The power goes first, so that closing the sockets sends nothing.
        self.machines[machine.0].powered = false;
        self.crash(machine);
        self.forget_connections(machine);
        self.remove_ipc_objects(machine);
        self.machines[machine.0].power_losses += 1;
        self.watch_lookups(machine);
        self.lose_unsynced(machine, loss)
    }

    /// Sets a timer for the time `at`, or for now if that has passed.
    pub(crate) fn set_timer(&mut self, at: u64, event: Event) -> TimerId {
        self.timers.set(at.max(self.now), event)
    }

    /// Sets a timer for when a machine's wall or monotonic clock will show `reading`.
    pub(crate) fn set_clock_timer(
        &mut self,
        machine: Id,
        wall: bool,
        reading: u64,
        event: Event,
    ) -> TimerId {
        let id = self.set_timer(self.machines[machine.0].when(self.now, wall, reading), event);
        if wall {
            self.wall_timers.insert(id.order, WallTimer { machine, reading, id });
        }
        id
    }

    /// Reschedules the timers that follow a machine's wall clock, after that has changed.
    pub(crate) fn move_wall_timers(&mut self, machine: Id) {
        for timer in self.wall_timers.values().filter(|timer| timer.machine == machine) {
            let at = self.machines[machine.0].when_wall(self.now, timer.reading);
            self.timers.move_to(timer.id, at);
        }
    }

    pub(crate) fn cancel_timer(&mut self, id: TimerId) {
        self.wall_timers.remove(&id.order);
        self.timers.cancel(id);
    }

    /// Fires the timers that are due.
    pub(crate) fn fire_timers(&mut self) {
        while let Some(timer) = self.timers.first()
            && timer.at <= self.now
            && let Some(event) = self.timers.cancel(timer)
        {
            self.wall_timers.remove(&timer.order);
            match event {
                Event::Timeout(thread) => self.time_out(thread),
                Event::Net(event) => self.on_net_event(event),
                Event::TimerFd(file) => self.expire_timerfd(file),
                Event::ProgramTimer(pid, id) => self.expire_program_timer(pid, id),
                Event::InputSignal(machine, owner, info) => {
                    self.signal_owner(machine, owner, *info)
                }
                Event::Cue(number) => {
                    self.triggers.stops.push_back(number);
                    self.wake_all(Channel::Stop);
                }
            }
        }
    }

    /// Returns the time of the next timer.
    pub(crate) fn next_timer(&self) -> Option<u64> {
        self.timers.first().map(|timer| timer.at)
    }
}
