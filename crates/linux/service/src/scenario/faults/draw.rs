//! Adds the faults that only services have to generated cases.
//!
//! [`choose`] picks the kinds early, because they decide whether a case can share its start.
//! [`draw()`] places the faults once the case's calls and times have been chosen. A list with
//! repeated entries gives `pick` its odds.

use super::ROLLOUT_PAUSE;
use super::error_replies::{OUTLASTING_REPEATS, SOME_REPEATS};
use crate::kinds::pick;
use crate::scenario::timing::{self, moment};
use crate::scenario::{Group, Service, ServiceCase};
use node::{NodeId, Rng, mix};
use std::time::Duration;
use world::parts::{Breakage, ErrorStatus, LookupFault, Phase};
use world::{Fault, FaultKind, Faults, Kind, Place};

/// The salt that makes this module's random choices independent of other uses of the case's seed.
const KEY: u64 = u64::from_be_bytes(*b"outages!");

/// The time in which a machine is assumed to start if the first run has not waited for it.
const SHORT_START: Duration = Duration::from_millis(20);
/// Small buffers hide no other bug, so one in this many cases has them beside its other faults.
const SMALL_BUFFERS_ONE_IN: u64 = 4;
/// One in this many cases has errors of dependencies beside its other faults. They get no cases of
/// their own, which a system without HTTP would waste.
const DEPENDENCY_ERRORS_ONE_IN: u64 = 3;
/// The percentage of a system's cases that replace a cluster member.
const SYSTEM_REPLACEMENTS: u64 = 60;
/// The percentage of a Rust test's cases that replace a member. It is lower, because a Rust test
/// runs far more cases.
const RUST_REPLACEMENTS: u64 = 30;

const fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}

/// Chooses the kinds for a new case. Half of the cases get none, unless the test has no other
/// faults. Half of the rest get a single kind, and lose their other faults.
pub(in crate::scenario) fn choose(case: &mut ServiceCase, service: &Service) -> Vec<FaultKind> {
    let rng = &mut Rng::new(mix(case.seed.0, KEY));

    // `available_during` is judged only under its own kinds of faults, so a quarter of the cases
    // keep no others.
    let available = service.test.available_kinds();
    if !available.is_empty() && rng.below(4) == 0 {
        case.faults.retain(|fault| available.has(fault.kind.kind()));
        case.network = case.network.calm();
    }

    let mut kinds = Vec::from(Faults::SERVICE);
    // `draw` adds these two kinds independently of the others.
    kinds.retain(|kind| !matches!(kind, FaultKind::SmallBuffers | FaultKind::Replace));
    kinds.retain(|kind| !victims(case, service, *kind).is_empty());
    let has_others = !service.faults.without(Faults::SERVICE).is_empty();
    if kinds.is_empty() || has_others && rng.below(2) == 0 {
        return Vec::new();
    }
    if kinds == [FaultKind::Reset] && has_others && service.reserves_for_scheduler(case) {
        return Vec::new();
    }
    // Among a Rust test's default faults, resets would otherwise get half of all cases.
    let is_default = kinds == [FaultKind::Reset] && service.test.policy().runs_many_cases;
    if is_default && has_others && rng.below(2) == 0 {
        return Vec::new();
    }

    let first = pick(rng, &kinds);
    if rng.below(2) == 0 {
        case.faults = Vec::new();
        case.network = case.network.calm();
        return vec![first];
    }
    // An early crash is expensive, because its case cannot start from a snapshot.
    kinds.retain(|kind| *kind == first || *kind != FaultKind::EarlyCrash && rng.below(4) == 0);
    kinds
}

/// Returns the machines that a kind can hit.
fn victims(case: &ServiceCase, service: &Service, kind: FaultKind) -> Vec<NodeId> {
    let is_victim = |node: &NodeId| {
        let name = &case.nodes[node.index()].name;
        service.can_hit(name, kind)
            && (kind != FaultKind::ErrorReply
                || service.lists_error_reply(&case.nodes[node.index()]))
            && (kind != FaultKind::Upgrade
                || service.group(name).is_some_and(|group| group.has_upgrade))
    };
    (0..case.nodes.len() as u16).map(NodeId).filter(is_victim).collect()
}

/// Adds faults of these kinds to a case whose calls and times have been chosen.
pub(in crate::scenario) fn draw(case: &mut ServiceCase, kinds: &[FaultKind], service: &Service) {
    let mut drawer = Drawer { rng: Rng::new(mix(case.seed.0, !KEY)), case, service };
    // These two kinds shift the case's times, so they are placed first.
    let (first, rest): (Vec<_>, Vec<_>) =
        kinds.iter().partition(|kind| matches!(kind, FaultKind::EarlyCrash | FaultKind::Upgrade));
    for kind in first.into_iter().chain(rest) {
        let victims = victims(drawer.case, service, kind);
        let most = match kind {
            FaultKind::EarlyCrash | FaultKind::Upgrade | FaultKind::StalledSync => 1,
            FaultKind::Reset | FaultKind::ErrorReply | FaultKind::ClockStep => 4,
            _ => 2,
        };
        for _ in 0..=drawer.rng.below(most) {
            let node = pick(&mut drawer.rng, &victims);
            drawer.add_kind(node, kind);
        }
    }

    if drawer.rng.below(SMALL_BUFFERS_ONE_IN) == 0 {
        for node in victims(drawer.case, service, FaultKind::SmallBuffers) {
            drawer.add_kind(node, FaultKind::SmallBuffers);
        }
    }

    let members = victims(drawer.case, service, FaultKind::Replace);
    let is_only_kind = service.faults == Faults::NONE.with(FaultKind::Replace);
    let runs_many_cases = service.test.policy().runs_many_cases;
    let share = if runs_many_cases { RUST_REPLACEMENTS } else { SYSTEM_REPLACEMENTS };
    if members.len() > 1 && (is_only_kind || drawer.rng.below(100) < share) {
        let node = pick(&mut drawer.rng, &members);
        drawer.add_kind(node, FaultKind::Replace);
    }

    drawer.add_dependency_errors();
}

/// Adds faults to one case.
struct Drawer<'a> {
    rng: Rng,
    case: &'a mut ServiceCase,
    service: &'a Service,
}

impl Drawer<'_> {
    /// Adds a fault of one kind to a machine.
    fn add_kind(&mut self, node: NodeId, kind: FaultKind) {
        let rng = &mut self.rng;

        // How long after the start of a call the fault may come.
        let reach = pick(rng, &[ms(0), ms(10), ms(100), ms(1000)]);
        let (fault, reach) = match kind {
            FaultKind::EarlyCrash => return self.add_early_crash(node),
            FaultKind::Upgrade => return self.add_rollouts(node),
            FaultKind::Dns => return self.add_dns(node),
            FaultKind::StalledSync => return self.add_stall(node),
            FaultKind::ErrorReply => return self.add_error_reply(node),
            FaultKind::SmallBuffers => {
                return self.add(Place::At(ms(0)), Kind::SmallBuffers { node });
            }
            FaultKind::Wipe => (Kind::Wipe { node }, reach),
            FaultKind::Replace => {
                (Kind::Replace { node, away: pick(rng, &[ms(0), ms(300), ms(2000)]) }, reach)
            }
            FaultKind::Reset | FaultKind::HalfOpen => {
                use Phase::{Accepted, Open, Reply, Request};
                let lost = Reply { bytes: 0 };
                let cut = Reply { bytes: rng.below(1 << 16) as u32 };
                let phase = pick(rng, &[Accepted, Open, Open, Request, lost, lost, cut, cut]);
                let breakage = match kind {
                    FaultKind::Reset => pick(rng, &[Breakage::Reset, Breakage::Close]),
                    _ => Breakage::Silence,
                };
                let nth = match phase {
                    Accepted => pick(rng, &[1, 1, 2]),
                    Open => 1 + rng.below(60) as u32,
                    _ => pick(rng, &[1, 1, 1, 2, 2, 3, 4, 6]),
                };
                (
                    Kind::Break { node, phase, nth, breakage },
                    if phase == Open { reach } else { ms(0) },
                )
            }
            FaultKind::NewAddress => {
                (Kind::NewAddress { node, down: pick(rng, &[ms(0), ms(100), ms(1000)]) }, reach)
            }
            FaultKind::ClockStep => {
                let unit_s = pick(rng, &[60, 60, 3600]);
                let sign = pick(rng, &[1, -1]);
                (
                    Kind::ClockStep { node, seconds: sign * unit_s * (1 + rng.below(12) as i64) },
                    reach,
                )
            }
            other => unreachable!("{other} is not in `Faults::SERVICE`"),
        };
        let place = self.draw_time(reach);
        self.add(place, fault);
    }

    fn add(&mut self, place: Place, kind: Kind) {
        let id = self.case.unused_fault_id();
        self.case.faults.push(Fault { id, place, kind });
    }

    /// Picks a moment: usually within `reach` of a call's start, and otherwise any before the heal.
    fn draw_time(&mut self, reach: Duration) -> Place {
        let Self { rng, case, service, .. } = self;
        let calls: Vec<_> = case.calls.iter().filter(|call| call.at < case.heal_at).collect();
        let first = calls.first().map_or(service.setup, |call| call.at);
        if calls.is_empty() || rng.below(5) == 0 {
            let end = if case.calls.is_empty() { service.script_length } else { None };
            let span = end.unwrap_or(case.heal_at).saturating_sub(first);
            return Place::At(first + moment(rng, span));
        }

        let call = pick(rng, &calls);
        let delay = moment(rng, reach.min(case.heal_at - call.at));
        match service.test.sees_each_call() {
            true => Place::AfterCall { call: call.id, delay },
            false => Place::At(call.at + delay),
        }
    }

    /// Makes the lookups of a machine's name slow or fail for a while.
    fn add_dns(&mut self, node: NodeId) {
        let place = self.draw_time(ms(0));
        let rng = &mut self.rng;
        let slow = LookupFault::Slow(pick(rng, &[ms(200), ms(1000), ms(3000), ms(6000)]));
        let lookups = pick(rng, &[slow, LookupFault::Fail, LookupFault::Fail]);
        let lasts = pick(rng, &[ms(50), ms(300), ms(1000), ms(10_000)]);
        self.add(place.clone(), Kind::Dns { node, lookups, lasts });
        // A name is looked up again only after its connection has ended.
        let name = self.case.nodes[node.index()].name.clone();
        if self.service.can_hit(&name, FaultKind::Reset) && self.rng.below(2) == 0 {
            let reset_all =
                Kind::Break { node, phase: Phase::Open, nth: 0, breakage: Breakage::Reset };
            self.add(place, reset_all);
        }
        if self.rng.below(2) == 0 {
            let vanish = Kind::Dns { node, lookups: LookupFault::Vanish, lasts: self.case.heal_at };
            self.add(Place::At(ms(0)), vanish);
        }
    }

    /// In some cases, gives an error to each machine that has only the default `error_reply`. Which
    /// of them make HTTP calls is not known in advance.
    fn add_dependency_errors(&mut self) {
        if self.rng.below(DEPENDENCY_ERRORS_ONE_IN) > 0 {
            return;
        }
        for node in (0..self.case.nodes.len() as u16).map(NodeId) {
            let machine = &self.case.nodes[node.index()];
            if self.service.has_dependency_errors(machine)
                && !self.service.lists_error_reply(machine)
            {
                self.add_error_reply(node);
            }
        }
    }

    /// Answers one of a machine's next HTTP requests with an error, once or repeatedly.
    fn add_error_reply(&mut self, node: NodeId) {
        let place = self.draw_time(ms(0));
        let rng = &mut self.rng;
        let phase = pick(rng, &[Phase::Request, Phase::Reply { bytes: 0 }]);
        let repeats = pick(rng, &[0, 0, SOME_REPEATS, OUTLASTING_REPEATS]);

        let machine = &self.case.nodes[node.index()];
        let answer = |status| self.service.error_reply(machine, status, repeats);
        let mut answers = ErrorStatus::ALL.map(answer).to_vec();
        answers.retain(|answer| answer.suits(phase));
        let breakage = pick(rng, &answers);

        // One call of a library may take a dozen requests, and its commit is among the last.
        let most = pick(rng, &[2, 4, 16]);
        let nth = 1 + rng.below(most) as u32;
        self.add(place, Kind::Break { node, phase, nth, breakage });
    }

    /// Stalls a machine's syncs for longer than the timeouts that usually guard them.
    fn add_stall(&mut self, node: NodeId) {
        let place = self.draw_time(ms(0));
        let lasts = pick(&mut self.rng, &[ms(3000), ms(8000), ms(8000), ms(30_000)]);

        // A test's own `fault_period` is a limit, so there the heal may end the stall.
        if self.service.test.times.fault_period.is_none() {
            timing::delay_heal(self.case, lasts);
        }
        self.add(place, Kind::StalledSync { node, lasts });
    }

    fn group(&self, node: NodeId) -> Option<&Group> {
        self.service.group(&self.case.nodes[node.index()].name)
    }

    /// Crashes a machine during its first start: after one of its changes to the disk, or at a
    /// time.
    fn add_early_crash(&mut self, node: NodeId) {
        let measured = self.group(node).and_then(|group| group.first_start);
        let (took, changes) = measured.unwrap_or((SHORT_START, pick(&mut self.rng, &[4, 16])));
        let rng = &mut self.rng;
        let (after, change) = match changes > 0 && rng.below(3) > 0 {
            true => (ms(0), 1 + rng.below(changes.into()) as u32),
            false => (moment(rng, took), 0),
        };

        let may_lose_power =
            self.service.can_hit(&self.case.nodes[node.index()].name, FaultKind::PowerLoss);
        let loses_power = may_lose_power && rng.below(2) == 0;
        self.add(Place::At(ms(0)), Kind::EarlyCrash { node, after, change, loses_power });

        // The machine starts twice, so the rest of the case waits for that.
        timing::postpone(self.case, took);
        self.case.end_at += took;
    }

    /// Upgrades a node's group, and in half of the cases all others that have a new version.
    fn add_rollouts(&mut self, node: NodeId) {
        let mut groups = victims(self.case, self.service, FaultKind::Upgrade);

        // Keep the first machine of each group, and begin with the group of `node`.
        groups.dedup_by_key(|node| self.case.nodes[node.index()].name.clone());
        let first = groups.iter().rposition(|first| *first <= node).unwrap_or(0);
        groups.rotate_left(first);
        groups.truncate(pick(&mut self.rng, &[1, usize::MAX]));
        for node in groups {
            self.add_rollout(node);
        }
    }

    /// Upgrades the machines of a node's group one by one, and sometimes rolls some of them back.
    fn add_rollout(&mut self, node: NodeId) {
        let name = self.case.nodes[node.index()].name.clone();
        let mut members = Vec::from_iter((0..self.case.nodes.len() as u16).map(NodeId));
        members.retain(|other| self.case.nodes[other.index()].name == name);
        let turn = self.rng.below(members.len() as u64) as usize;
        members.rotate_left(turn);

        // Each step is a machine, and whether it gets the new version.
        let mut steps: Vec<_> = members.iter().map(|node| (*node, true)).collect();
        if self.rng.below(3) == 0 {
            steps.truncate(1 + self.rng.below(members.len() as u64) as usize);
            steps.extend(steps.clone().into_iter().rev().map(|(node, _)| (node, false)));
        }

        // Make room before the heal for each machine to start in turn.
        let step = match self.group(node).and_then(|group| group.first_start) {
            Some((took, _)) if self.service.test.awaits_startup() => took + ROLLOUT_PAUSE,
            _ => self.service.test.time_to_start(),
        };
        timing::stretch(self.case, self.service, step * (1 + steps.len() as u32));

        // A step waits for the previous machine to be ready, so steps with the same time run back
        // to back. Half of the rollouts do that.
        let mut times: Vec<Place> = steps.iter().map(|_| self.draw_time(ms(10))).collect();
        let start = |id| self.case.calls.iter().find(|call| call.id == id).map(|call| call.at);
        times.sort_by_key(|place| match *place {
            Place::AfterCall { call, delay } => start(call).map(|at| at + delay),
            Place::At(at) => Some(at),
            _ => None,
        });
        if self.rng.below(2) == 0 {
            times = vec![times[0].clone(); times.len()];
        }
        for ((node, is_new), place) in steps.into_iter().zip(times) {
            self.add(place, Kind::Deploy { node, is_new });
        }
    }
}
