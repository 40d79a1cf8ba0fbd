//! Builds a case of the sweep: one fault at a site, and what follows it.
//!
//! ```text
//! calls ──▶ fault at the site ──▶ updates ──▶ restart ──▶ heal ──▶ reads
//! ```
//!
//! The updates build on the damage, and the restart makes the machine rely on its disk. A later
//! update can also repair the damage, so some cases leave out those steps.

use super::{Batch, SPACING, Since, Site, SpareOp, Visit, add_call, host, set_heal};
use crate::kinds::pick;
use crate::scenario::anchors::{Anchor, Event};
use crate::scenario::{Service, ServiceCase};
use node::{NodeId, Rng};
use std::time::Duration;
use world::FaultKind::{
    ClientCrash, Crash, FailedSync, FullDisk, Pause, PowerLoss, Reset, Restart,
};
use world::parts::{Breakage, Phase, Syscall};
use world::{Edge, Fault, FaultKind, Faults, Kind, Origin, Place, Seed, SyncFailure};

/// The kinds of faults that the sweep injects.
pub(super) const SITE_KINDS: Faults =
    Faults::of(&[FailedSync, FullDisk, Reset, Crash, Restart, PowerLoss, Pause, ClientCrash]);
/// The kinds that end a process.
const STOPS: [FaultKind; 3] = [Restart, Crash, PowerLoss];

/// The id of the fault at the site.
pub(super) const FAULT_ID: u32 = 0;
/// The id of the restart that follows it.
const RESTART_ID: u32 = 1;
/// The id of the restart that leads to a site of a recovery.
const FIRST_RESTART_ID: u32 = 2;

/// How many disk errors a site gets for each other fault.
const DISK_ERROR_WEIGHT: usize = 4;
/// The delays of a system call, in milliseconds. The longer ones outlast the usual timeouts.
const DELAYS_MS: [u64; 5] = [150, 400, 1200, 3500, 12_000];
/// How long a system call waits for its client's hang-up to arrive.
const HANG_UP_TIME: Duration = Duration::from_millis(5);
/// The times for which a machine stays down, in milliseconds. The longest outlasts an election.
const DOWN_MS: [u64; 3] = [0, 200, 1500];

/// The numbers of calls during the fault.
const CALLS_DURING: [usize; 3] = [0, 1, 3];
/// The numbers of calls between the fault and the restart.
const CALLS_AFTER: [usize; 5] = [0, 1, 2, 3, 5];
/// The most reads after the heal.
const LAST_READS: usize = 8;
/// One in this many cases has no restart.
const NO_RESTART_ONE_IN: u64 = 6;
/// One in this many calls is of any kind, where an update or a read would show more.
const ANY_CALL_ONE_IN: u64 = 5;

/// What happens at a site.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Deviation {
    /// A sync or a write gets an error.
    DiskError,
    /// A send breaks its connection.
    Break,
    /// The machine crashes or loses power.
    Stop,
    /// The system call or its message is late, while other calls go on.
    Delay,
    /// The client hangs up, so that its handler may be canceled at this `await`.
    HangUp,
}

impl Deviation {
    /// Returns those that a site gets. Disk errors come first and are listed several times, because
    /// the other cases aim at them least. A recovery serves no client yet, so it gets fewer.
    pub(super) fn all_at(site: &Site, service: &Service, case: &ServiceCase) -> Vec<Self> {
        let mut all = vec![Self::DiskError; DISK_ERROR_WEIGHT];
        all.extend([Self::Break, Self::Stop, Self::Delay, Self::HangUp]);
        if let Since::Restart(_) = site.visits[0].since {
            all = vec![Self::DiskError, Self::DiskError, Self::Stop];
        }
        all.retain(|deviation| deviation.applies(service, case, site));
        all
    }

    /// Returns whether it can happen at a site, and the test allows that.
    fn applies(self, service: &Service, case: &ServiceCase, site: &Site) -> bool {
        let effect = &site.visits[0].effect;
        let allows = |kind| service.allows_fault(&case.nodes[effect.node.index()], kind);
        let is_for_client = effect.sent.is_some_and(|sent| sent.to.index() >= case.nodes.len());

        match self {
            Self::DiskError => match effect.call {
                Some(Syscall::Sync) => allows(FailedSync),
                Some(Syscall::Write) => allows(FullDisk),
                _ => false,
            },
            Self::Break => effect.sent.is_some() && allows(Reset),
            Self::Stop => STOPS.into_iter().any(allows),
            // A delay is no fault that `available_during` could excuse.
            Self::Delay => allows(Pause) && service.test.available_kinds().is_empty(),
            Self::HangUp => service.faults.has(ClientCrash) && !is_for_client,
        }
    }
}

/// Returns a fault that restarts a node at once after the calls of `calm`, if the test allows one.
pub(super) fn first_restart(service: &Service, calm: &ServiceCase, node: NodeId) -> Option<Fault> {
    let machine = &calm.nodes[node.index()];
    let kind = STOPS.into_iter().find(|kind| service.allows_fault(machine, *kind))?;
    let kind = stop_of(kind, node, Duration::ZERO);
    Some(Fault { id: FIRST_RESTART_ID, place: Place::At(calm.heal_at), kind })
}

/// Returns a fault of one of the kinds in [`STOPS`].
fn stop_of(kind: FaultKind, node: NodeId, down: Duration) -> Kind {
    match kind {
        PowerLoss => Kind::PowerLoss { nodes: vec![node], down },
        Crash => Kind::Crash { node, down },
        _ => Kind::Restart { node },
    }
}

/// Returns the case with this seed, in which a deviation happens at one visit of a site.
pub(super) fn case(
    service: &Service,
    batch: &Batch,
    site: &Site,
    deviation: Deviation,
    seed: Seed,
) -> ServiceCase {
    let mut rng = Rng::new(!seed.0);
    let visit = &site.visits[rng.below(site.visits.len() as u64) as usize];
    let now = Duration::from_nanos(visit.effect.at);
    let mut case = ServiceCase { seed, ..batch.calm.clone() };
    case.calls.retain(|call| call.at <= now);
    if let Since::Restart(restart) = &visit.since {
        case.faults.push(restart.clone());
    }

    let skipped = rng.below(batch.spare_ops.len() as u64 / 4 + 1) as usize;
    let ops = &batch.spare_ops[skipped..];
    let mut builder = Builder { service, site, visit, case, ops, now, rng };
    let length = match deviation {
        Deviation::DiskError => builder.fail(),
        Deviation::Break => builder.break_connection(),
        Deviation::Stop => builder.stop(),
        Deviation::Delay => builder.delay(),
        Deviation::HangUp => builder.hang_up(),
    };
    builder.follow_up(length, deviation);
    builder.case
}

/// The kinds of operations that a step prefers.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Wanted {
    Updates,
    Reads,
}

/// A case that is getting its fault. Each method that injects one returns how long that lasts.
struct Builder<'a> {
    service: &'a Service,
    site: &'a Site,
    visit: &'a Visit,
    case: ServiceCase,
    /// The operations that are left.
    ops: &'a [SpareOp],
    /// The time of the latest step.
    now: Duration,
    rng: Rng,
}

impl Builder<'_> {
    fn node(&self) -> NodeId {
        self.visit.effect.node
    }

    fn fail(&mut self) -> Duration {
        let node = self.node();
        if self.visit.effect.call == Some(Syscall::Sync) {
            // The restart replaces the power loss that would follow before the heal.
            let down = self.case.end_at;
            self.case.nodes[node.index()].choices.evict = self.rng.below(2) == 0;
            self.inject(Kind::FailedSync { node, leaves: SyncFailure::Lost, down }, Edge::Before);
        } else {
            let edge = pick(&mut self.rng, &[Edge::Before, Edge::During]);
            self.inject(Kind::FullDisk { node }, edge);
        }
        Duration::ZERO
    }

    fn break_connection(&mut self) -> Duration {
        // Even streams lead to the end that has connected.
        let is_reply = self.visit.effect.sent.is_some_and(|sent| sent.stream % 2 == 0);
        let phase = if is_reply { Phase::Reply { bytes: 0 } } else { Phase::Request };
        let breakage = pick(&mut self.rng, &[Breakage::Reset, Breakage::Close]);
        self.inject(Kind::Break { node: self.node(), phase, nth: 1, breakage }, Edge::During);
        Duration::ZERO
    }

    fn stop(&mut self) -> Duration {
        let down = Duration::from_millis(pick(&mut self.rng, &DOWN_MS));
        let kind = self.draw_stop(down).expect("the deviation applies");
        let edges: &[Edge] = match self.visit.effect.call {
            Some(Syscall::Sync | Syscall::Write) => &[Edge::During, Edge::After],
            _ => &[Edge::Before, Edge::After],
        };
        let edge = pick(&mut self.rng, edges);
        self.inject(kind, edge);
        down + self.startup_time()
    }

    fn delay(&mut self) -> Duration {
        let length = Duration::from_millis(pick(&mut self.rng, &DELAYS_MS));
        let length = length.min(self.service.test.times.fault_period.unwrap_or(length));
        self.hold(length);
        length
    }

    fn hang_up(&mut self) -> Duration {
        let Since::Call { id, began } = self.visit.since else {
            unreachable!("only the sites of calls get a hang-up")
        };
        let after = Duration::from_nanos(self.visit.effect.at - began);
        let place = Place::Call(id);
        self.case.faults.push(Fault { id: FAULT_ID, place, kind: Kind::ClientCrash { after } });
        self.hold(HANG_UP_TIME);
        HANG_UP_TIME
    }

    /// Holds the system call. A message is held in the network, so that its thread can go on.
    fn hold(&mut self, length: Duration) {
        let edge = if self.visit.effect.sent.is_some() { Edge::During } else { Edge::Before };
        self.anchor(None, edge, length);
    }

    fn inject(&mut self, kind: Kind, edge: Edge) {
        self.case.faults.push(Fault { id: FAULT_ID, place: Place::At(self.now), kind });
        self.anchor(Some(Origin::Fault(FAULT_ID)), edge, Duration::ZERO);
    }

    fn anchor(&mut self, places: Option<Origin>, edge: Edge, delay: Duration) {
        let event = Event {
            edge,
            machine: host(&self.case, self.node()),
            does: self.visit.effect.label.clone(),
            nth: self.visit.nth,
            awaits_close: None,
            step: Some(self.site.name.clone()),
        };
        let since = self.visit.since.origin();
        self.case.anchors.push(Anchor {
            places,
            since,
            has_ended: false,
            delay,
            event: Some(event),
        });
    }

    /// Returns a fault that ends the process of the site's machine, if the test allows one.
    fn draw_stop(&mut self, down: Duration) -> Option<Kind> {
        let node = self.node();
        let machine = &mut self.case.nodes[node.index()];
        let mut kinds = STOPS.to_vec();
        kinds.retain(|kind| self.service.allows_fault(machine, *kind));

        let kind = *kinds.get(self.rng.below(kinds.len().max(1) as u64) as usize)?;
        // These choices would also change an earlier power loss, and so the recovery from it.
        let has_lost_power =
            matches!(self.visit.since, Since::Restart(Fault { kind: Kind::PowerLoss { .. }, .. }));
        if kind == PowerLoss && !has_lost_power {
            machine.choices.loses_all = self.rng.below(2) == 0;
            machine.choices.loss_seed = Some(self.rng.below(1 << 16) as u32);
        }
        Some(stop_of(kind, node, down))
    }

    fn startup_time(&self) -> Duration {
        self.service.test.times.startup_time.unwrap_or_default()
    }

    /// Adds what follows a fault of this length.
    fn follow_up(&mut self, length: Duration, deviation: Deviation) {
        // Without calls after the restart, a case would check nothing.
        let reserved = (LAST_READS + 1).min(self.room().div_ceil(2));

        let end = self.now + length;
        if length > SPACING {
            let count = pick(&mut self.rng, &CALLS_DURING).min(self.room() - reserved);
            self.add_calls(count, length / (count as u32 + 1), Wanted::Updates);
        }
        self.now = end;

        // The cache that a canceled handler has left stale survives neither updates nor a restart.
        let only_reads = deviation == Deviation::HangUp && self.rng.below(2) == 0;
        if !only_reads {
            let count = pick(&mut self.rng, &CALLS_AFTER).min(self.room() - reserved);
            self.add_calls(count, SPACING, Wanted::Updates);
            self.restart();
        }

        self.now += SPACING;
        set_heal(&mut self.case, self.now, self.service);
        self.now += self.startup_time();
        if !only_reads {
            // Reads may all wait, as on an empty queue, so an update shows that the machine works.
            self.add_calls(LAST_READS.min(self.room().saturating_sub(1)), SPACING, Wanted::Reads);
            self.add_calls(1, SPACING, Wanted::Updates);
        } else if self.ops.iter().any(|op| !op.looks_like_read) {
            self.add_calls(LAST_READS, SPACING, Wanted::Reads);
        }
    }

    /// Returns how many more calls the test allows.
    fn room(&self) -> usize {
        usize::from(self.service.most_calls()).saturating_sub(self.case.calls.len())
    }

    fn restart(&mut self) {
        if self.rng.below(NO_RESTART_ONE_IN) > 0
            && let Some(kind) = self.draw_stop(Duration::ZERO)
        {
            self.now += SPACING;
            self.case.faults.push(Fault { id: RESTART_ID, place: Place::At(self.now), kind });
        }
    }

    /// Adds calls at this interval, as far as the test's limit allows. Half go to the same machine
    /// as the call at the site.
    fn add_calls(&mut self, count: usize, interval: Duration, wanted: Wanted) {
        for _ in 0..count.min(self.room()) {
            // An operation may depend on its position, so they keep their order.
            let takes_any = self.rng.below(ANY_CALL_ONE_IN) == 0;
            let suits = |op: &SpareOp| takes_any || op.looks_like_read == (wanted == Wanted::Reads);
            let skipped = self.ops.iter().position(suits).unwrap_or(0);
            let Some((next, rest)) = self.ops[skipped..].split_first() else { return };
            self.ops = rest;

            self.now += interval;
            let same = match self.visit.since {
                Since::Call { id, .. } => self.case.calls[id as usize].to,
                Since::Restart(_) => self.node(),
            };
            let to = (self.rng.below(2) == 0).then_some(same);
            add_call(&mut self.case, self.now, next.op.clone(), to, &mut self.rng);
        }
    }
}
