//! The adversary applies faults and ends them at heal. It sees every engine as a [`Cluster`].

use super::clock::{Clock, nanos};
use super::network::Network;
use super::origin::OriginId;
use super::plan::Plan;
use crate::fault::{Fault, Faults, Kind, Place, SyncFailure};
use crate::trace::Happening;
use node::{Dice, NodeId, mix};
use std::time::Duration;

/// What faults act on: machines with processes, disks and clocks, and the links between them.
pub trait Cluster {
    /// Nanoseconds since the start of the run.
    fn now(&self) -> u64;

    /// How many machines faults can strike.
    fn size(&self) -> usize;

    /// The faults.
    fn plan(&mut self) -> &mut Plan;

    /// The network, with its cut and slow links.
    fn links(&mut self) -> &mut Network;

    /// A machine's fault state.
    fn host(&mut self, node: NodeId) -> &mut Host;

    /// Whether its process runs, or is paused.
    fn is_up(&self, node: NodeId) -> bool;

    /// Schedules a call of [`act`] at that time.
    fn later(&mut self, at: u64, act: Act);

    /// A process starts.
    fn boot(&mut self, node: NodeId);

    /// Kills a process, which loses its memory. `origin` is the cause of what follows.
    fn kill(&mut self, node: NodeId, origin: OriginId);

    /// Applies a crash or power loss to the unsynced writes. Returns whether any were lost.
    fn strike_disk(&mut self, node: NodeId, fault: usize, end: Ending) -> bool;

    /// Whether the pause that ends now has delayed any event.
    fn was_held_up(&mut self, node: NodeId) -> bool;

    /// Resumes a process that this fault paused.
    fn resume(&mut self, node: NodeId, fault: usize);

    /// Reports a change of the fault state, for engines that cache it.
    fn changed(&mut self, _: Change) {}

    /// Notes that a fault strikes, or is over.
    fn note_fault(&mut self, what: Happening, node: NodeId, fault: usize);

    /// Says in words what a fault has done.
    fn tell_harm(&mut self, node: NodeId, fault: OriginId, text: &str);

    /// Ends all faults, and returns the origin that stands for the heal.
    fn end_faults(&mut self) -> OriginId;

    /// Whether all faults have ended.
    fn is_healed(&self) -> bool;
}

/// What the adversary does at some time.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Act {
    /// The fault of that index strikes.
    Strike(usize),
    /// A lasting fault ends.
    Lift(usize),
    /// The next crash of a crash loop.
    CrashAgain {
        /// The fault.
        fault: usize,
        /// How many crashes remain.
        left: u32,
    },
    /// A process starts, unless another start has made this one void.
    Boot {
        /// The node.
        node: NodeId,
        /// The machine's token when this start was scheduled.
        token: u32,
    },
    /// A pause may be over.
    Resume(NodeId),
    /// All faults end.
    Heal,
}

/// How a disk is interrupted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Ending {
    /// The end of the process: all that was written stays.
    Crash,
    /// A power loss.
    PowerLoss,
    /// A power loss during a write.
    TornWrite,
}

/// The part of the fault state that has changed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Change {
    /// Which links carry nothing, or how slow they are.
    Links,
    /// A machine's clocks.
    Clock(NodeId),
    /// What a machine's disk does next, or how slow it is.
    Disk(NodeId),
    /// A machine's process has been paused.
    Pause(NodeId),
}

/// A machine's fault state, on any engine.
#[derive(Debug)]
pub struct Host {
    /// Its clocks.
    pub clock: Clock,
    /// The kinds of clock faults that have struck it.
    pub wrong: Faults,
    /// The fault that has filled its disk.
    pub full: Option<usize>,
    /// What becomes of its next sync.
    pub failing: Option<Failing>,
    /// Bad data that its next start will read: whether it is permanent, and the fault.
    pub rot: Option<(bool, usize)>,
    /// The extra time that each sync takes.
    pub slow: u64,
    /// Its process is stopped.
    pub paused: Option<Pause>,
    /// It is lost for good.
    pub retired: bool,
    /// Its process has handled an event since it started, so a crash would have an effect.
    pub busy: bool,
    /// The fault that counts when a message finds it down.
    pub downed_by: Option<usize>,
    /// The cause of its next start, and then of what belongs to that.
    pub boot: OriginId,
    /// When it starts next.
    pub boot_at: u64,
    /// Grows with every start that is scheduled or happens: an earlier one is void.
    pub token: u32,
}

/// A sync that is going to fail.
#[derive(Clone, Copy, Debug)]
pub struct Failing {
    /// What becomes of what it was to sync.
    pub leaves: SyncFailure,
    /// The fault's index.
    pub fault: usize,
    /// How long the node is down then.
    pub down: Duration,
}

/// A stopped process.
#[derive(Clone, Copy, Debug)]
pub struct Pause {
    /// The fault's index.
    pub fault: usize,
    /// When the pause ends.
    pub until: u64,
}

impl Host {
    /// A machine without faults. `boot` is the origin of its first start.
    pub fn new(boot: OriginId) -> Self {
        Self {
            clock: Clock::default(),
            wrong: Faults::NONE,
            full: None,
            failing: None,
            rot: None,
            slow: 0,
            paused: None,
            retired: false,
            busy: false,
            downed_by: None,
            boot,
            boot_at: 0,
            token: 0,
        }
    }

    /// Its process starts.
    pub fn start(&mut self) {
        self.busy = false;
        self.downed_by = None;
        self.token += 1;
    }
}

const DISK_DICE: u64 = 0x6469_736b_6469_6365;

/// A process takes a moment to start even when nothing keeps it down.
pub const START: Duration = Duration::from_millis(1);

/// What a fault's own dice decide about a disk.
pub fn disk_dice(seed: u64, fault: &Fault, node: NodeId) -> Dice {
    Dice::new(mix(seed ^ DISK_DICE, u64::from(fault.id) << 16 | u64::from(node.0)))
}

/// Does what is due.
pub fn act(cluster: &mut dyn Cluster, act: Act) {
    match act {
        Act::Strike(fault) => strike(cluster, fault),
        Act::Lift(fault) => lift(cluster, fault),
        Act::CrashAgain { fault, left } => crash_again(cluster, fault, left),
        Act::Boot { node, token } => {
            let host = cluster.host(node);
            if host.token == token && !host.retired && !cluster.is_up(node) {
                cluster.boot(node);
            }
        }
        Act::Resume(node) => resume(cluster, node),
        Act::Heal => heal(cluster),
    }
}

/// Applies a fault whose time or event has come.
pub fn strike(cluster: &mut dyn Cluster, index: usize) {
    if cluster.is_healed() || cluster.plan().is_called_off(index) {
        return;
    }
    cluster.plan().strike(index);
    note(cluster, Happening::Fault, index);
    let until = |cluster: &dyn Cluster, lasts: Duration| cluster.now() + nanos(lasts);
    match cluster.plan().fault(index).kind.clone() {
        Kind::Cut { nodes, direction, lasts } => {
            cluster.links().cut(index, nodes, direction);
            cluster.changed(Change::Links);
            cluster.later(until(cluster, lasts), Act::Lift(index));
        }
        Kind::SlowLink { from, to, by, lasts } => {
            cluster.links().slow(index, from, to, by);
            cluster.changed(Change::Links);
            cluster.later(until(cluster, lasts), Act::Lift(index));
        }
        Kind::Crash { node, down } => crash(cluster, node, index, down),
        Kind::Restart { node } => crash(cluster, node, index, Duration::ZERO),
        Kind::CrashLoop { times, .. } => crash_again(cluster, index, times),
        Kind::Pause { node, lasts } => pause(cluster, node, index, lasts),
        Kind::Retire { node } => retire(cluster, node, index),
        Kind::PowerLoss { nodes, down } => {
            for node in nodes {
                lose_power(cluster, node, index, down);
            }
        }
        Kind::Reboot { node, down } => {
            let now = cluster.now();
            set_clock(cluster, node, index, 1, |clock| clock.reboots.push(now));
            lose_power(cluster, node, index, down);
        }
        Kind::TornWrite { node, down } => tear(cluster, node, index, down),
        Kind::BitRot { node, permanent } => {
            cluster.host(node).rot = Some((permanent, index));
            end_process(cluster, node, index, Duration::ZERO);
        }
        Kind::FailedSync { node, leaves, down } => {
            cluster.host(node).failing = Some(Failing { leaves, fault: index, down });
            cluster.changed(Change::Disk(node));
        }
        Kind::FullDisk { node } => {
            cluster.host(node).full = Some(index);
            cluster.changed(Change::Disk(node));
        }
        Kind::SlowSync { node, by, lasts } => {
            let slow = &mut cluster.host(node).slow;
            *slow = slow.saturating_add(nanos(by));
            cluster.changed(Change::Disk(node));
            cluster.later(until(cluster, lasts), Act::Lift(index));
        }
        Kind::WallOffset { node, millis } | Kind::WallJump { node, millis } => {
            set_clock(cluster, node, index, millis, |clock| {
                let by = millis.saturating_mul(1_000_000);
                clock.wall_offset_nanos = clock.wall_offset_nanos.saturating_add(by);
            });
        }
        Kind::WallDrift { node, ppm } => {
            set_clock(cluster, node, index, ppm, |clock| clock.wall_ppm = ppm);
        }
        Kind::Rate { node, ppm } => {
            set_clock(cluster, node, index, ppm, |clock| clock.rate_ppm = ppm);
        }
        // Fates are decided when their message is sent, clients' faults when their call begins.
        Kind::Loss
        | Kind::Corrupt
        | Kind::Duplicate { .. }
        | Kind::Delay { .. }
        | Kind::Reorder { .. }
        | Kind::Retry { .. }
        | Kind::DuplicateRequest { .. }
        | Kind::ClientCrash { .. } => {}
    }
}

/// A clock is wrong by so much: whoever reads it sees the effect.
fn set_clock(
    cluster: &mut dyn Cluster,
    node: NodeId,
    fault: usize,
    by: i64,
    set: impl FnOnce(&mut Clock),
) {
    let kind = cluster.plan().fault(fault).kind.kind();
    let host = cluster.host(node);
    set(&mut host.clock);
    if by != 0 {
        host.wrong.add(kind);
    }
    cluster.changed(Change::Clock(node));
}

fn note(cluster: &mut dyn Cluster, what: Happening, index: usize) {
    let mut kind = cluster.plan().fault(index).kind.clone();
    let node = kind.nodes_mut().first().map_or(NodeId(0), |node| **node);
    cluster.note_fault(what, node, index);
}

/// A fault that lasts is over.
fn lift(cluster: &mut dyn Cluster, index: usize) {
    if cluster.is_healed() {
        return;
    }
    cluster.links().lift(index);
    cluster.changed(Change::Links);
    if let Kind::SlowSync { node, by, .. } = cluster.plan().fault(index).kind {
        let slow = &mut cluster.host(node).slow;
        *slow = slow.saturating_sub(nanos(by));
        cluster.changed(Change::Disk(node));
    }
    note(cluster, Happening::Lifted, index);
}

/// A process ends and starts again later. One that does not run cannot end.
fn crash(cluster: &mut dyn Cluster, node: NodeId, index: usize, down: Duration) {
    let place = &cluster.plan().fault(index).place;
    let amid = matches!(place, Place::Effect { node: at, .. } if *at == node);
    if cluster.is_up(node) {
        let host = cluster.host(node);
        host.downed_by = Some(index);
        if host.busy || amid {
            cluster.plan().effective(index);
        }
        end_process(cluster, node, index, down);
    }
}

fn end_process(cluster: &mut dyn Cluster, node: NodeId, index: usize, down: Duration) {
    if cluster.is_up(node) {
        cluster.strike_disk(node, index, Ending::Crash);
        stop(cluster, node, index);
        boot_later(cluster, node, down);
    }
}

/// Power is gone, of a running process as of a machine that is down.
fn lose_power(cluster: &mut dyn Cluster, node: NodeId, index: usize, down: Duration) {
    if cluster.host(node).retired {
        return;
    }
    if cluster.strike_disk(node, index, Ending::PowerLoss) {
        cluster.plan().effective(index);
    }
    crash(cluster, node, index, down);
    boot_no_sooner(cluster, node, index, down);
}

/// Power is gone amid a write, if one was under way: only that counts.
fn tear(cluster: &mut dyn Cluster, node: NodeId, index: usize, down: Duration) {
    if cluster.host(node).retired {
        return;
    }
    if cluster.strike_disk(node, index, Ending::TornWrite) {
        cluster.plan().effective(index);
    }
    end_process(cluster, node, index, down);
    boot_no_sooner(cluster, node, index, down);
}

fn crash_again(cluster: &mut dyn Cluster, fault: usize, left: u32) {
    let Kind::CrashLoop { node, times, every } = cluster.plan().fault(fault).kind else { return };
    if left == 0 || cluster.is_healed() {
        return;
    }
    if left < times {
        let origin = cluster.plan().origin(fault);
        cluster.tell_harm(node, origin, &format!("crash {} of {times}", times - left + 1));
    }
    crash(cluster, node, fault, every);
    let at = cluster.now() + 2 * nanos(every).max(1_000_000);
    cluster.later(at, Act::CrashAgain { fault, left: left - 1 });
}

/// A node is lost; what counts is that it had done something, or that somebody misses it.
fn retire(cluster: &mut dyn Cluster, node: NodeId, index: usize) {
    let host = cluster.host(node);
    if host.retired {
        return;
    }
    host.retired = true;
    host.downed_by = Some(index);
    if host.busy {
        cluster.plan().effective(index);
    }
    stop(cluster, node, index);
}

/// Ends a process. What follows from its next start goes back to the fault.
pub fn stop(cluster: &mut dyn Cluster, node: NodeId, fault: usize) {
    end_pause(cluster, node);
    let origin = cluster.plan().origin(fault);
    let host = cluster.host(node);
    host.token += 1;
    host.boot = origin;
    let downed_by = host.downed_by;
    cluster.links().disconnect(node, downed_by);
    cluster.kill(node, origin);
}

/// Schedules a start, and makes void what was scheduled before.
pub fn boot_later(cluster: &mut dyn Cluster, node: NodeId, down: Duration) {
    let at = cluster.now() + nanos(down.max(START));
    let host = cluster.host(node);
    host.token += 1;
    host.boot_at = at;
    let token = host.token;
    cluster.later(at, Act::Boot { node, token });
}

/// Power comes back after so long: a machine that is down stays down until then.
fn boot_no_sooner(cluster: &mut dyn Cluster, node: NodeId, fault: usize, down: Duration) {
    if cluster.now() + nanos(down.max(START)) > cluster.host(node).boot_at {
        let origin = cluster.plan().origin(fault);
        let host = cluster.host(node);
        host.boot = origin;
        host.downed_by = Some(fault);
        boot_later(cluster, node, down);
    }
}

fn pause(cluster: &mut dyn Cluster, node: NodeId, fault: usize, lasts: Duration) {
    let until = cluster.now() + nanos(lasts);
    let longer = cluster.host(node).paused.is_some_and(|pause| pause.until >= until);
    if longer || !cluster.is_up(node) {
        return;
    }
    cluster.host(node).paused = Some(Pause { fault, until });
    cluster.changed(Change::Pause(node));
    cluster.later(until, Act::Resume(node));
}

/// A paused process goes on, if no longer pause is under way.
fn resume(cluster: &mut dyn Cluster, node: NodeId) {
    let now = cluster.now();
    if let Some(pause) = cluster.host(node).paused.filter(|pause| pause.until <= now) {
        end_pause(cluster, node);
        cluster.resume(node, pause.fault);
    }
}

/// A pause is over. It has had an effect if something has waited for that.
fn end_pause(cluster: &mut dyn Cluster, node: NodeId) {
    let held_up = cluster.was_held_up(node);
    if let Some(pause) = cluster.host(node).paused.take()
        && held_up
    {
        cluster.plan().effective(pause.fault);
    }
}

/// The end of all faults: links work, nodes that are down start, paused ones go on. Running nodes
/// keep their state, and clocks their rates.
fn heal(cluster: &mut dyn Cluster) {
    let origin = cluster.end_faults();
    cluster.links().heal();
    cluster.changed(Change::Links);
    let now = cluster.now();
    for node in (0..cluster.size() as u16).map(NodeId) {
        let is_up = cluster.is_up(node);
        let host = cluster.host(node);
        host.full = None;
        host.slow = 0;
        host.failing = None;
        host.rot = host.rot.filter(|(permanent, _)| *permanent);
        let next = if host.retired {
            None
        } else if !is_up {
            host.boot = origin;
            Some(Act::Boot { node, token: host.token })
        } else if let Some(pause) = &mut host.paused {
            pause.until = now;
            Some(Act::Resume(node))
        } else {
            None
        };
        cluster.changed(Change::Disk(node));
        if let Some(act) = next {
            cluster.later(now, act);
        }
    }
}
