//! The adversary, which injects the faults of a case and ends them all at a time called the heal.
//!
//! It acts on an engine through [`Cluster`], so a fault means the same on every simulated engine.
//! It also records which faults were effective, meaning that they changed something in the run. A
//! test search is inconclusive if one of its fault kinds is never effective.

use super::clock::{Clock, nanos};
use super::network::Network;
use super::origin::OriginId;
use super::plan::Plan;
use crate::fault::{Fault, Faults, Kind, Place, SyncFailure};
use crate::trace::EventKind;
use node::{NodeId, Rng, mix};
use std::time::Duration;

/// The interface through which the adversary controls an engine's processes, disks, clocks and
/// links.
pub trait Cluster {
    /// Returns the nanoseconds since the start of the run.
    fn now(&self) -> u64;

    /// Returns the number of nodes that faults can affect.
    fn size(&self) -> usize;

    /// Returns the fault plan.
    fn plan(&mut self) -> &mut Plan;

    /// Returns the network.
    fn links(&mut self) -> &mut Network;

    /// Returns a node's fault state.
    fn host(&mut self, node: NodeId) -> &mut Host;

    /// Returns whether a node's process exists, running or paused.
    fn is_up(&self, node: NodeId) -> bool;

    /// Schedules a call of [`act`] at the time `at`.
    fn later(&mut self, at: u64, act: Act);

    /// Starts a node's process.
    fn boot(&mut self, node: NodeId);

    /// Kills a node's process, which loses its memory. `origin` is the root cause to record for the
    /// events that result.
    fn kill(&mut self, node: NodeId, origin: OriginId);

    /// Applies a crash or power loss to the unsynced writes. Returns whether any were lost.
    fn strike_disk(&mut self, node: NodeId, fault: usize, end: Ending) -> bool;

    /// Returns whether a node's pause, which is about to end, has delayed any event.
    fn was_held_up(&mut self, node: NodeId) -> bool;

    /// Resumes a process that this fault paused.
    fn resume(&mut self, node: NodeId, fault: usize);

    /// Notifies the engine that part of the fault state has changed, in case it caches that state.
    fn changed(&mut self, _: Change) {}

    /// Records that a fault starts or ends.
    fn note_fault(&mut self, what: EventKind, node: NodeId, fault: usize);

    /// Describes the damage done by a fault, for the trace.
    fn tell_harm(&mut self, node: NodeId, fault: OriginId, text: &str);

    /// Ends all faults, and returns the origin (root cause) of the events that this triggers.
    fn end_faults(&mut self) -> OriginId;

    /// Returns whether all faults have ended.
    fn is_healed(&self) -> bool;
}

/// A scheduled action of the adversary.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Act {
    /// Injects the fault with this index.
    Strike(usize),
    /// Ends the fault with this index, because its duration has elapsed.
    Lift(usize),
    /// The next crash of a crash loop.
    CrashAgain {
        /// The fault's index.
        fault: usize,
        /// How many crashes remain.
        left: u32,
    },
    /// Starts a process, unless another start has superseded this one.
    Boot {
        /// The node.
        node: NodeId,
        /// The value of `Host::token` when this start was scheduled. The start is skipped if the
        /// token has changed since.
        token: u32,
    },
    /// Resumes a node, unless a longer pause is active.
    Resume(NodeId),
    /// Ends all faults.
    Heal,
}

/// The kind of failure that hits a disk's unsynced writes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Ending {
    /// A process crash, which keeps all written data.
    Crash,
    /// A power loss.
    PowerLoss,
    /// A power loss during a write.
    TornWrite,
}

/// The part of the fault state that has changed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Change {
    /// The partitions or slow links.
    Links,
    /// A machine's clocks.
    Clock(NodeId),
    /// A machine's pending disk fault or sync delay.
    Disk(NodeId),
    /// A machine's process has been paused.
    Pause(NodeId),
}

/// A machine's fault state, on any engine.
#[derive(Debug)]
pub struct Host {
    /// The machine's clocks.
    pub clock: Clock,
    /// The kinds of clock faults injected so far.
    pub wrong: Faults,
    /// The index of the fault that has filled the machine's disk, if any.
    pub full: Option<usize>,
    /// Set if its next sync will fail.
    pub failing: Option<Failing>,
    /// Set if the machine's next start will read corrupt data. Holds whether the damage is
    /// permanent, and the fault's index.
    pub rot: Option<(bool, usize)>,
    /// The extra time that each sync takes.
    pub slow: u64,
    /// Set while its process is paused.
    pub paused: Option<Pause>,
    /// Whether it is permanently lost.
    pub retired: bool,
    /// Whether the machine's process has handled an event since it started. If so, crashing it
    /// counts as an effective fault.
    pub busy: bool,
    /// The index of the fault that took the machine down. That fault counts as effective if a
    /// message arrives while the machine is down.
    pub downed_by: Option<usize>,
    /// The origin (root cause) of the machine's next start. Once it has started, this is also the
    /// origin of its background timers.
    pub boot: OriginId,
    /// The time of its next start.
    pub boot_at: u64,
    /// A counter that is incremented whenever a start is scheduled, or the process starts or stops.
    /// A scheduled start is skipped if the counter has changed since it was scheduled.
    pub token: u32,
}

/// A sync that is going to fail.
#[derive(Clone, Copy, Debug)]
pub struct Failing {
    /// What happens to the unsynced data.
    pub leaves: SyncFailure,
    /// The fault's index.
    pub fault: usize,
    /// How long the node stays down afterwards.
    pub down: Duration,
}

/// An active pause.
#[derive(Clone, Copy, Debug)]
pub struct Pause {
    /// The fault's index.
    pub fault: usize,
    /// When the pause ends.
    pub until: u64,
}

impl Host {
    /// Creates a machine without faults. `boot` is the origin of its first start.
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

    /// Records that the process has started.
    pub fn start(&mut self) {
        self.busy = false;
        self.downed_by = None;
        self.token += 1;
    }
}

const DISK_KEY: u64 = 0x6469_736b_6469_6365;

/// The minimum time between the end of a process and its next start.
pub const START: Duration = Duration::from_millis(1);

/// Returns the RNG that decides what this fault does to a node's disk.
pub fn disk_dice(seed: u64, fault: &Fault, node: NodeId) -> Rng {
    Rng::new(mix(seed ^ DISK_KEY, u64::from(fault.id) << 16 | u64::from(node.0)))
}

/// Performs a scheduled action.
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

/// Injects a fault whose trigger, a time or a node's effect, has been reached.
pub fn strike(cluster: &mut dyn Cluster, index: usize) {
    if cluster.is_healed() || cluster.plan().is_called_off(index) {
        return;
    }
    cluster.plan().strike(index);
    note(cluster, EventKind::Fault, index);
    let until = |cluster: &dyn Cluster, lasts: Duration| cluster.now() + nanos(lasts);
    match cluster.plan().fault(index).kind.clone() {
        Kind::Cut { nodes, direction, lasts } => {
            cluster.links().cut(index, &nodes, direction);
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
        Kind::TornWrite { node, down } => tear_write(cluster, node, index, down),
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
        // Message faults are applied when the message is sent, and client faults when the call
        // starts.
        Kind::Loss
        | Kind::Corrupt
        | Kind::Duplicate { .. }
        | Kind::Delay { .. }
        | Kind::Reorder { .. }
        | Kind::Retry { .. }
        | Kind::DuplicateRequest { .. }
        | Kind::ClientCrash { .. } => {}
        // The crate `service` injects these itself, and a protocol's case must not have them.
        Kind::Break { .. }
        | Kind::Dns { .. }
        | Kind::NewAddress { .. }
        | Kind::EarlyCrash { .. }
        | Kind::Deploy { .. }
        | Kind::ClockStep { .. }
        | Kind::StalledSync { .. }
        | Kind::Wipe { .. }
        | Kind::SmallBuffers { .. }
        | Kind::Replace { .. } => {}
    }
}

/// Changes a node's clock by calling `set`. `by` is the size of the clock error: if it is nonzero,
/// the fault counts as effective once the node reads that clock.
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

fn note(cluster: &mut dyn Cluster, what: EventKind, index: usize) {
    let mut kind = cluster.plan().fault(index).kind.clone();
    let node = kind.nodes_mut().first().map_or(NodeId(0), |node| **node);
    cluster.note_fault(what, node, index);
}

/// Ends a partition, a slow link or a period of slow syncs.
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
    note(cluster, EventKind::Lifted, index);
}

/// Crashes a running process, and schedules its restart.
fn crash(cluster: &mut dyn Cluster, node: NodeId, index: usize, down: Duration) {
    let place = &cluster.plan().fault(index).place;
    let mid_handler = matches!(place, Place::Effect { node: at, .. } if *at == node);
    if cluster.is_up(node) {
        let host = cluster.host(node);
        host.downed_by = Some(index);
        if host.busy || mid_handler {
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

/// Cuts a machine's power, whether or not its process is running.
fn lose_power(cluster: &mut dyn Cluster, node: NodeId, index: usize, down: Duration) {
    if cluster.host(node).retired {
        return;
    }
    if cluster.strike_disk(node, index, Ending::PowerLoss) {
        cluster.plan().effective(index);
    }
    crash(cluster, node, index, down);
    postpone_boot(cluster, node, index, down);
}

/// Cuts the power during a write. This counts as effective only if there was unsynced data to tear.
fn tear_write(cluster: &mut dyn Cluster, node: NodeId, index: usize, down: Duration) {
    if cluster.host(node).retired {
        return;
    }
    if cluster.strike_disk(node, index, Ending::TornWrite) {
        cluster.plan().effective(index);
    }
    end_process(cluster, node, index, down);
    postpone_boot(cluster, node, index, down);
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

/// Removes a node permanently. The fault counts as effective if the node has handled an event since
/// it started, or if a message is later sent to the node.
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

/// Kills a node's process, and records the fault as the origin of the node's next start.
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

/// Schedules a start, and cancels any that was scheduled before.
pub fn boot_later(cluster: &mut dyn Cluster, node: NodeId, down: Duration) {
    let at = cluster.now() + nanos(down.max(START));
    let host = cluster.host(node);
    host.token += 1;
    host.boot_at = at;
    let token = host.token;
    cluster.later(at, Act::Boot { node, token });
}

/// Postpones a machine's next start until the power returns.
fn postpone_boot(cluster: &mut dyn Cluster, node: NodeId, fault: usize, down: Duration) {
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

/// Resumes a paused process, unless a longer pause is active.
fn resume(cluster: &mut dyn Cluster, node: NodeId) {
    let now = cluster.now();
    if let Some(pause) = cluster.host(node).paused.filter(|pause| pause.until <= now) {
        end_pause(cluster, node);
        cluster.resume(node, pause.fault);
    }
}

/// Clears a pause. It counts as effective if it delayed an event.
fn end_pause(cluster: &mut dyn Cluster, node: NodeId) {
    let held_up = cluster.was_held_up(node);
    if let Some(pause) = cluster.host(node).paused.take()
        && held_up
    {
        cluster.plan().effective(pause.fault);
    }
}

/// Ends all faults: repairs links, starts crashed nodes and resumes paused ones. Running nodes keep
/// their state, and clocks keep their rates.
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
