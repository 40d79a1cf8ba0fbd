//! Random changes to a case, for the shrinker's random walk. Each stays within what the scenario's
//! random cases can contain.

use super::edit::{drop_call, without_node};
use super::needs::RESTARTS;
use super::simpler::{simpler, time_mut};
use crate::case::erased::AnyCase;
use crate::case::runner::Runner;
use crate::generate::{CaseOptions, MAX_DELAY, clamp_call_time, from_seed};
use crate::run::outcome::{address, injection_event};
use crate::run::shape::Shape;
use node::{EffectKind, NodeId, Rng};
use std::time::Duration;
use world::parts::nanos;
use world::{
    Direction, Edge, EffectPattern, EventKind, Fault, Kind, Network, Place, Profile, Seed,
    TraceEvent,
};

pub(super) struct Moves<'a> {
    runner: Runner<'a>,
    shape: Shape,
    rng: Rng,
    /// Random cases, as a source of network, disk and cluster settings.
    drawn: Vec<AnyCase>,
    /// The trace of the case being changed.
    pub(super) events: Vec<TraceEvent>,
}

impl<'a> Moves<'a> {
    pub(super) fn new(runner: Runner<'a>, seed: Seed, events: Vec<TraceEvent>) -> Self {
        let narrow = CaseOptions { max_calls: Some(1), ..CaseOptions::default() };
        let cases = (0..48).map(|seed| from_seed(runner, Seed(seed), &narrow));
        let drawn = cases.map(|case| AnyCase { network: case.network.calm(), ..case }).collect();
        Self { runner, shape: runner.simulator.shape(), rng: Rng::new(seed.0), drawn, events }
    }

    /// Returns a copy of the case with a few random changes. About half of the time, this also
    /// removes a fault, a call or a node.
    pub(super) fn near(&mut self, case: &AnyCase) -> AnyCase {
        let mut case = case.clone();
        if (1..=2).contains(&case.faults.len()) && self.below(5) == 0 {
            self.race(&mut case);
            return case;
        }
        if case.faults.len() > 2 && self.below(3) == 0 {
            self.focus_faults(&mut case);
            return case;
        }
        for _ in 0..[1, 1, 2, 4][self.below(4)] {
            self.change(&mut case);
        }
        self.remove_part(&mut case);
        case
    }

    fn below(&mut self, bound: usize) -> usize {
        self.rng.below(bound.max(1) as u64) as usize
    }

    fn index<T>(&mut self, of: &[T]) -> Option<usize> {
        (!of.is_empty()).then(|| self.below(of.len()))
    }

    /// Returns a duration of up to a second, roughly log-uniform.
    fn span(&mut self) -> Duration {
        let most = 1000 >> self.below(9);
        Duration::from_millis(1 + self.below(most) as u64)
    }

    fn around(&mut self, time: Duration) -> Duration {
        if self.below(2) == 0 { time + self.span() } else { time.saturating_sub(self.span()) }
    }

    /// Sometimes removes a fault, call or node. Returns `None` if the case has no such part.
    fn remove_part(&mut self, case: &mut AnyCase) -> Option<()> {
        match self.below(14) {
            0..4 => drop(case.faults.remove(self.index(&case.faults)?)),
            4 => self.index(&case.calls).map(|call| drop_call(case, call..call + 1))?,
            5 => {
                let node = NodeId(self.index(&case.nodes)? as u16);
                *case = without_node(self.runner.scenario(), case, node)?;
            }
            // Another configuration, such as a smaller stock, may need fewer calls.
            6 | 7 => {
                self.index(&case.calls).map(|call| drop_call(case, call..call + 1))?;
                let from = self.below(self.drawn.len());
                let mut others = self.drawn[from..].iter().map(|other| &other.nodes);
                case.nodes = others.find(|nodes| nodes.len() == case.nodes.len())?.clone();
                let scenario = self.runner.scenario();
                case.calls
                    .retain(|call| scenario.entries(&case.nodes, call.client).contains(&call.to));
                case.calls.iter_mut().for_each(|call| scenario.fit(&mut call.op, &case.nodes));
            }
            _ => {}
        }
        Some(())
    }

    /// Applies one random change. Returns `None` if it does not apply to the case.
    fn change(&mut self, case: &mut AnyCase) -> Option<()> {
        match self.below(16) {
            0 => case.seed = Seed(self.rng.bits()),
            1 => {
                let other = self.below(self.drawn.len());
                match self.below(3) {
                    0 => case.sync = self.drawn[other].sync,
                    _ => case.network = self.drawn[other].network.clone(),
                }
            }
            2 | 3 => self.shift_earlier(case),
            4..8 => self.move_call(case)?,
            8..11 => self.index(&case.faults).and_then(|fault| self.partition(case, fault))?,
            _ => self.move_fault(case)?,
        }
        Some(())
    }

    /// Keeps two faults, and moves them to one node early in the run. The removed faults may have
    /// served only to trigger an election, and a cluster holds one at startup anyway.
    fn focus_faults(&mut self, case: &mut AnyCase) {
        while case.faults.len() > 2 {
            case.faults.remove(self.below(case.faults.len()));
        }
        let node = NodeId(self.below(case.nodes.len()) as u16);
        for fault in &mut case.faults {
            match &mut fault.kind {
                Kind::Cut { nodes, direction, .. } => {
                    (*nodes, *direction) = (vec![node], self.direction());
                    fault.place = Place::At(self.around(Duration::ZERO).min(case.heal_at));
                }
                // Do not move a fault that loses a node permanently: the scenario may not allow
                // losing the new node.
                Kind::BitRot { permanent: true, .. } => continue,
                kind if self.runner.is_heap() && RESTARTS.has(kind.kind()) => {
                    if let [only] = &mut kind.nodes_mut()[..] {
                        **only = node;
                    }
                    let effect = EffectPattern { kind: Some(EffectKind::Force), variant: None };
                    let nth = 1 + self.below(5) as u32;
                    fault.place =
                        Place::Effect { edge: Edge::After, node, effect, origin: None, nth };
                }
                _ => continue,
            }
            if let Some(time) = time_mut(&mut fault.kind) {
                *time = (self.span() * 4).min(case.heal_at);
            }
        }
    }

    /// Replaces all faults by a race: concurrent calls on links that reorder messages.
    fn race(&mut self, case: &mut AnyCase) -> Option<()> {
        let spread = |links: &&Network| {
            (links.profile == Profile::Datagram, nanos(links.slowest) / nanos(links.fastest).max(1))
        };
        case.network = self.drawn.iter().map(|other| &other.network).max_by_key(spread)?.clone();
        (case.seed, case.faults) = (Seed(self.rng.bits()), Vec::new());
        case.clients.count = case.clients.count.max(self.shape.clients);
        let node = NodeId(self.below(2 * case.nodes.len()) as u16);
        let mut at = Duration::ZERO;
        for (call, client) in case.calls.iter_mut().zip((0..self.shape.clients).cycle()) {
            let entries = self.runner.scenario().entries(&case.nodes, client);
            if let Some(to) = [node, call.to].into_iter().find(|to| entries.contains(to)) {
                (call.client, call.to) = (client, to);
            }
            call.at = at.min(case.heal_at);
            at += case.network.slowest * [0, 1, 1, 4][self.below(4)] / 4;
        }
        Some(())
    }

    /// Shifts everything after a random event to an earlier time.
    fn shift_earlier(&mut self, case: &mut AnyCase) {
        let event = self.below(self.events.len()) * self.below(2);
        let from = Duration::from_nanos(self.events.get(event).map_or(0, |event| event.at));
        // Shift by a round amount, to stay in phase with periodic timers.
        let by = self.span() * [1, 10, 40][self.below(3)];
        let earlier = |at: Duration| at.saturating_sub(by).max(from).min(at);
        case.calls.iter_mut().for_each(|call| call.at = earlier(call.at));
        for fault in &mut case.faults {
            let Some(start_time) = self.start_time(fault) else { continue };
            if let Some(time) = time_mut(&mut fault.kind) {
                *time = (earlier(start_time + *time) - earlier(start_time)).max(*time / 100);
            }
            if let Place::At(at) = &mut fault.place {
                *at = earlier(*at);
            }
        }
    }

    /// Changes a call's target or time, or aligns it with another call.
    fn move_call(&mut self, case: &mut AnyCase) -> Option<()> {
        let index = self.index(&case.calls)?;
        let (mut call, how) = (case.calls[index].clone(), self.below(4));
        match how {
            0 => {}
            1 => call.at = self.around(call.at),
            _ => {
                let later = if how == 2 { Duration::ZERO } else { self.span() };
                call.at = case.calls[self.index(&case.calls)?].at + later;
                call.client = self.below(self.shape.clients.into()) as u16;
            }
        }
        let entries = self.runner.scenario().entries(&case.nodes, call.client);
        if how == 0 || !entries.contains(&call.to) {
            call.to = entries[self.index(&entries)?];
        }
        call.at = clamp_call_time(case, nanos(call.at));
        case.clients.count = case.clients.count.max(call.client + 1);
        case.calls[index] = call;
        Some(())
    }

    /// Changes a fault's place, kind or duration.
    fn move_fault(&mut self, case: &mut AnyCase) -> Option<()> {
        let machines = case.nodes.len() + usize::from(case.clients.count);
        let index = self.index(&case.faults)?;
        let fault = &mut case.faults[index];
        let start_time = self.start_time(fault);
        match (self.below(5), &mut fault.place, &mut fault.kind) {
            (_, Place::Call(_), _) => return None,
            (0, _, Kind::Cut { nodes, direction, .. }) => {
                let machine = NodeId(self.below(machines) as u16);
                match nodes.iter().position(|node| *node == machine) {
                    Some(at) if nodes.len() > 1 => drop(nodes.remove(at)),
                    Some(_) => *direction = self.direction(),
                    None => nodes.push(machine),
                }
            }
            (0, _, kind) => {
                let mut kinds = simpler(kind);
                if let Kind::FullDisk { node } | Kind::FailedSync { node, .. } = *kind {
                    kinds.push(Kind::PowerLoss { nodes: vec![node], down: self.span() });
                }
                kinds.retain(|kind| self.allows(kind));
                *kind = kinds.swap_remove(self.index(&kinds)?);
            }
            (1 | 2, place, kind) => {
                let most =
                    if matches!(place, Place::Message(_)) { MAX_DELAY } else { case.heal_at };
                let time = time_mut(kind)?;
                *time = self.around(*time).min(most).max(Duration::from_millis(1));
            }
            (3, Place::Message(at), _) => at.nth = (at.nth + self.below(7) as u32).max(4) - 3,
            (_, Place::Message(at), _) => {
                let event = self.below(self.events.len());
                let arrives = |event: &&TraceEvent| event.what == EventKind::Receive;
                *at = address(self.events[event..].iter().find(arrives)?)?;
            }
            (3, Place::Effect { nth, .. }, _) => *nth = 1 + self.below(*nth as usize + 1) as u32,
            (_, place, _) => *place = Place::At(self.around(start_time?).min(case.heal_at)),
        }
        Some(())
    }

    fn allows(&self, kind: &Kind) -> bool {
        self.shape.kinds().only(self.runner.properties.kinds).has(kind.kind())
    }

    fn direction(&mut self) -> Direction {
        [Direction::Both, Direction::Both, Direction::Into, Direction::OutOf][self.below(4)]
    }

    /// Replaces a fault by a partition that isolates the affected machine, or by a slow link.
    pub(super) fn partition(&mut self, case: &mut AnyCase, index: usize) -> Option<()> {
        let mut fault = case.faults[index].clone();
        let at =
            self.start_time(&fault)?.saturating_sub(case.network.slowest * self.below(2) as u32);
        let own = time_mut(&mut fault.kind).copied();
        let other = &case.faults[self.index(&case.faults)?];
        let lasts = match self.below(4) {
            0 => own.unwrap_or(case.heal_at),
            1 => self.start_time(other)?.checked_sub(at)? + self.span(),
            2 => case.heal_at / (1 + self.below(8) as u32),
            _ => self.span(),
        };
        let direction = self.direction();
        let kind = match (&fault.place, own, self.below(3)) {
            (Place::Message(on), Some(by), 0) => {
                Kind::SlowLink { from: on.from, to: on.to, by, lasts }
            }
            (Place::Message(on), ..) => {
                Kind::Cut { nodes: vec![[on.from, on.to][self.below(2)]], direction, lasts }
            }
            _ => {
                let nodes = fault.kind.nodes_mut();
                Kind::Cut { nodes: vec![*nodes[self.index(&nodes)?]], direction, lasts }
            }
        };
        (self.allows(&kind) && at < case.heal_at)
            .then(|| case.faults[index] = Fault { id: fault.id, place: Place::At(at), kind })
    }

    /// Returns when a fault was injected. For a message fault, that is roughly the send time.
    fn start_time(&self, fault: &Fault) -> Option<Duration> {
        let at = |event: &TraceEvent| Duration::from_nanos(event.at);
        match &fault.place {
            Place::At(at) => Some(*at),
            Place::Message(on) => {
                let arrival = self.events.iter().find(|event| {
                    let ends = [EventKind::Receive, EventKind::Request, EventKind::Drop];
                    ends.contains(&event.what) && address(event) == Some(*on)
                });
                let sent = self.events.iter().find(|event| {
                    (event.what, event.node, event.peer, event.origin, event.nth)
                        == (EventKind::Send, on.from, Some(on.to), Some(on.origin), on.nth)
                });
                let late = match fault.kind {
                    Kind::Delay { by } | Kind::Reorder { by } => by,
                    _ => Duration::ZERO,
                };
                sent.map(at).or(arrival.map(|event| at(event).saturating_sub(late)))
            }
            _ => injection_event(&self.events, fault).map(|event| at(&self.events[event])),
        }
    }
}
