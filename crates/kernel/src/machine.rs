//! Simulated machines, and the operations that control them from outside.

use crate::disk::Disk;
use crate::threads::{Held, Inside, Kernel};
use node::{Dice, mix};
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::Path;
use world::Clock;

/// How long machines have been up when a simulation begins: programs take times off `Instant::now`.
const UPTIME: u64 = 1_000_000_000_000_000;

/// A machine of the simulation. The first one is the test's own: nothing ever happens to it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Id(pub usize);

pub(crate) struct Machine {
    pub(crate) ip: Ipv4Addr,
    pub(crate) name: String,
    /// Counts its processes: one that has ended is of an earlier life.
    pub(crate) life: u32,
    /// It has power.
    pub(crate) on: bool,
    pub(crate) paused: bool,
    pub(crate) clock: Clock,
    pub(crate) disk: Option<Disk>,
    /// The last port that was given to a socket that asked for none.
    pub(crate) port: u16,
    /// How often dice were asked for, by what for.
    drawn: BTreeMap<u64, u64>,
}

/// What dice are asked for: what is drawn for one thing changes nothing else.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum For {
    /// Random bytes for its programs.
    Programs,
    /// What happens on the way to a machine.
    Way(Id),
}

impl Machine {
    pub(crate) fn new(ip: Ipv4Addr, name: &str, folder: Option<&Path>) -> Self {
        Self {
            ip,
            name: name.to_owned(),
            life: 0,
            on: true,
            paused: false,
            clock: Clock::default(),
            disk: folder.map(Disk::new),
            port: 32_767,
            drawn: BTreeMap::new(),
        }
    }

    /// Its monotonic clock.
    pub(crate) fn monotonic(&self, now: u64) -> u64 {
        UPTIME + self.clock.local(now)
    }

    /// When its monotonic clock shows that.
    pub(crate) fn when(&self, monotonic: u64) -> u64 {
        self.clock.global(monotonic.saturating_sub(UPTIME))
    }

    /// When so much time has passed on it.
    pub(crate) fn after(&self, now: u64, nanos: u64) -> u64 {
        self.clock.global(self.clock.local(now).saturating_add(nanos))
    }
}

impl Kernel {
    /// Dice for what happens on a machine in this life: what others do changes none of it.
    pub(crate) fn dice(&mut self, of: Id, what: For) -> Dice {
        let machine = &mut self.machines[of.0];
        let what = match what {
            For::Programs => 0,
            For::Way(to) => 1 + to.0 as u64,
        };
        let nth = machine.drawn.entry(what).or_default();
        *nth += 1;
        let life = (of.0 as u64) << 32 | u64::from(machine.life);
        Dice::new(mix(mix(mix(self.config.seed, life), what), *nth))
    }

    /// The machine that has an address.
    pub(crate) fn at(&self, ip: Ipv4Addr) -> Option<Id> {
        if ip.is_loopback() || ip.is_unspecified() {
            return Some(self.here());
        }
        self.machines.iter().position(|machine| machine.ip == ip).map(Id)
    }

    /// The process of a machine ends. What it has written is there for the next one.
    pub(crate) fn end_process(&mut self, machine: Id) {
        self.end_life(machine);
        self.abandon(machine, true);
        if let Some(disk) = &mut self.machines[machine.0].disk {
            disk.change_hands();
        }
    }

    fn end_life(&mut self, machine: Id) {
        let machine = &mut self.machines[machine.0];
        machine.life += 1;
        machine.paused = false;
        machine.drawn.clear();
    }
}

/// What is done to machines. On a thread of no simulation it does nothing.
pub mod control {
    use super::{Held, Id, Inside, Ipv4Addr, Machine, Path};
    use crate::disk::Loss;
    use crate::log::Seen;
    use node::Dice;
    use world::{Clock, Uses};

    fn act<T: Default>(act: impl FnOnce(&mut Held) -> T) -> T {
        Inside::enter().map_or_else(T::default, |_inside| act(&mut Held::now()))
    }

    /// A new machine, with its address, its name in the network, and the folder that is its disk.
    pub fn machine(ip: Ipv4Addr, name: &str, folder: Option<&Path>) -> Id {
        let Some(_inside) = Inside::enter() else { return Id(0) };
        let mut kernel = Held::now();
        kernel.machines.push(Machine::new(ip, name, folder));
        Id(kernel.machines.len() - 1)
    }

    /// Its processes end; its kernel says so to whoever is connected, and keeps what was written.
    pub fn crash(machine: Id) {
        act(|kernel| kernel.end_process(machine));
    }

    /// It loses power: nobody is told, and of its disk that is left which had been synced, and what
    /// `loss` says of the rest. It has power again when a process starts. Says how much was lost.
    pub fn lose_power(machine: Id, loss: Loss) -> usize {
        act(|kernel| {
            kernel.end_life(machine);
            kernel.machines[machine.0].on = false;
            kernel.abandon(machine, false);
            let seed = kernel.config.seed ^ kernel.now;
            let disk = kernel.machines[machine.0].disk.as_mut();
            disk.map_or(0, |disk| disk.lose(loss, &mut Dice::new(seed)))
        })
    }

    /// Its processes stop, or go on. Its clocks do not stop.
    pub fn pause(machine: Id, paused: bool) {
        act(|kernel| kernel.machines[machine.0].paused = paused);
    }

    /// Whether what is sent from one machine to another arrives.
    pub fn connect(from: Id, to: Id, open: bool) {
        act(|kernel| match open {
            true => drop(kernel.net.cut.remove(&(from, to))),
            false => drop(kernel.net.cut.insert((from, to))),
        });
    }

    /// What is sent from one machine to another takes so much longer from now on.
    pub fn slow_link(from: Id, to: Id, nanos: u64) {
        act(|kernel| {
            kernel.net.slower.insert((from, to), nanos);
        });
    }

    /// What programs have made use of so far.
    pub fn uses() -> Uses {
        act(|kernel| kernel.uses)
    }

    /// Sets its clocks.
    pub fn set_clock(machine: Id, clock: Clock) {
        act(|kernel| kernel.machines[machine.0].clock = clock);
    }

    /// Whether writes find no room on its disk.
    pub fn fill(machine: Id, full: bool) {
        act(|kernel| {
            if let Some(disk) = &mut kernel.machines[machine.0].disk {
                disk.full = full;
            }
        });
    }

    /// Its next sync fails, and what it should have kept never reaches the disk.
    pub fn fail_sync(machine: Id) {
        act(|kernel| {
            if let Some(disk) = &mut kernel.machines[machine.0].disk {
                disk.fails = true;
            }
        });
    }

    /// Whether a sync has failed since this was last asked.
    pub fn has_failed(machine: Id) -> bool {
        act(|kernel| {
            let disk = kernel.machines[machine.0].disk.as_mut();
            disk.is_some_and(|disk| std::mem::take(&mut disk.failed))
        })
    }

    /// Whether its disk has refused something to the process that it has now, or had last.
    pub fn was_refused(machine: Id) -> bool {
        act(|kernel| kernel.machines[machine.0].disk.as_ref().is_some_and(|disk| disk.refused))
    }

    /// Its syncs take so much longer from now on.
    pub fn slow_sync(machine: Id, nanos: u64) {
        act(|kernel| {
            if let Some(disk) = &mut kernel.machines[machine.0].disk {
                disk.slower = nanos;
            }
        });
    }

    /// What has been seen since it was last asked for.
    pub fn seen() -> Vec<Seen> {
        act(|kernel| std::mem::take(&mut kernel.log.seen))
    }
}
