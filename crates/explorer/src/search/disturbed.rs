//! Patterns of related faults. A rare bug needs several that fit together: a restarted node
//! receives a message for its previous incarnation, successive leaders are partitioned, or replies
//! arrive so late that they are stale.

use super::sketch::Sketch;
use super::space::{Space, place_fault};
use crate::case::erased::AnyCase;
use crate::generate::{Choices, SeededChoices, clamp_call_time};
use node::NodeId;
use std::time::Duration;
use world::fault::{Direction, EffectPattern};
use world::parts::nanos;
use world::{Acted, Edge, Kind, Origin, Place, Sent};

/// A case under construction, and the run that it is derived from.
pub(super) struct Disturbed<'a> {
    pub(super) case: &'a mut AnyCase,
    pub(super) space: &'a Space<'a>,
    pub(super) run: &'a Sketch,
}

fn lasting(nanos: u64) -> Duration {
    Duration::from_nanos(nanos.max(1000))
}

impl Disturbed<'_> {
    /// Adds one pattern of faults.
    pub(super) fn disturb(&mut self, c: &mut SeededChoices) {
        match c.below(13) {
            0..2 => self.past(c),
            2..5 => self.straddle(c),
            5..7 => self.turns(c),
            7..9 => self.reign(c),
            9..11 => self.deposed(c),
            11 => self.lane(c),
            _ => self.space.add_fault(self.case, self.run, c),
        }
    }

    fn add(&mut self, place: Place, kind: Kind) {
        if self.space.allowed.has(kind.kind()) {
            place_fault(self.case, place, kind);
        }
    }

    /// Moves some calls into this period, and directs some of them to the faulty node.
    fn busy(&mut self, node: NodeId, from: u64, lasts: u64, c: &mut SeededChoices) {
        if c.below(100) >= 75 {
            return;
        }
        for at in 0..self.case.calls.len() {
            if c.below(3) != 0 {
                let time = clamp_call_time(self.case, from + c.below(lasts.max(1)));
                let call = &mut self.case.calls[at];
                call.at = time;
                if c.below(3) == 0 {
                    let entries = self.space.scenario.entries(&self.run.case.nodes, call.client);
                    if entries.contains(&node) {
                        call.to = node;
                    }
                }
            }
        }
    }

    /// Returns a short duration, or the time until another event.
    fn gap(&self, from: u64, c: &mut SeededChoices) -> u64 {
        match c.below(4) {
            0 => 1_000,
            1 => c.below(2_000_000),
            2 => c.below(20_000_000),
            _ => nanos(self.run.until(from, c)),
        }
    }

    /// Makes this message, or copies of it, arrive at `then`.
    fn late(&mut self, sent: &Sent, then: u64, copies: u64, c: &mut SeededChoices) {
        let Sent { address, at, arrives, .. } = *sent;
        let kind = if c.below(100) >= copies && then > arrives {
            Kind::Delay { by: lasting(then - arrives) }
        } else {
            Kind::Duplicate { takes: lasting(then.saturating_sub(at)) }
        };
        self.add(Place::Message(address), kind);
    }

    /// Restarts or resumes a node, which then receives messages from before.
    fn past(&mut self, c: &mut SeededChoices) {
        let run = self.run;
        let (place, acted) = run.place(c);
        let node = acted.node;
        let before: Vec<&Sent> = (run.outline.messages.iter())
            .filter(|sent| sent.address.to == node && sent.at < acted.at)
            .collect();
        if before.is_empty() {
            return;
        }
        let mut then = acted.at + self.gap(acted.at, c);
        if c.below(4) != 0 {
            let kind = match c.below(4) {
                0 => Kind::Crash { node, down: lasting(self.gap(acted.at, c)) },
                _ => Kind::Restart { node },
            };
            self.add(place, kind);
        }
        let mut some: Vec<usize> =
            (0..1 + c.below(3)).map(|_| c.below(before.len() as u64) as usize).collect();
        some.sort_unstable();
        some.dedup();
        for at in some {
            self.late(before[at], then, 67, c);
            then += self.gap(then, c);
        }
    }

    /// Delays one operation so that others start and finish within it. A node that has seen it may
    /// restart before it receives a duplicate.
    fn straddle(&mut self, c: &mut SeededChoices) {
        let run = self.run;
        let calls = &run.case.calls;
        let Some(call) = calls.get(c.below(calls.len().max(1) as u64) as usize) else { return };
        let firsts = c.below(2) == 0;
        let own: Vec<&Sent> = (run.outline.messages.iter())
            .filter(|sent| sent.address.origin == Origin::Call(call.id))
            .filter(|sent| !firsts || sent.address.nth == 1)
            .collect();
        if own.is_empty() {
            return;
        }
        let mut some: Vec<usize> =
            (0..1 + c.below(3)).map(|_| c.below(own.len() as u64) as usize).collect();
        some.sort_unstable();
        some.dedup();
        let (begin, lasts) = (own[some[0]].arrives, c.pick(&[4, 10, 25, 60, 150]) * 1_000_000);
        let mut then = begin + lasts / 2 + c.below(lasts);
        self.busy(own[some[0]].address.to, begin, then - begin, c);
        for at in some {
            let (sent, to) = (own[at], own[at].address.to);
            self.late(sent, then, 50, c);
            if to.index() < run.case.nodes.len() && c.below(100) < 35 {
                let span = then.saturating_sub(sent.arrives) / c.pick(&[1, 2, 8]);
                let at = Duration::from_nanos(sent.arrives + c.below(span.max(1)));
                self.add(Place::At(at), Kind::Restart { node: to });
            }
            then += self.gap(then, c);
        }
    }

    /// Partitions each node when it produces an effect that few nodes do, which isolates each new
    /// leader.
    fn reign(&mut self, c: &mut SeededChoices) {
        let run = self.run;
        let acted = *run.effect(c);
        let Some(effect) = alike(run, &acted) else { return };
        let edge = c.pick(&[Edge::Before, Edge::During, Edge::After]);
        let (lasts, steady) = (run.until(acted.at, c), c.below(2) == 0);
        let most = c.pick(&[2, 4, 16]);
        for node in (0..run.case.nodes.len() as u16).map(NodeId) {
            for again in 0..1 + c.below(2) {
                let nth = 1 + c.below(most << (3 * again)) as u32;
                let effect = effect.clone();
                let place = Place::Effect { edge, node, effect, origin: None, nth };
                let lasts = if steady { lasts } else { run.until(acted.at, c) };
                let ways = [Direction::Both, Direction::Both, Direction::Both, Direction::OutOf];
                let kind = Kind::Cut { nodes: vec![node], direction: c.pick(&ways), lasts };
                self.add(place, kind);
            }
        }
        self.busy(acted.node, acted.at, nanos(lasts) * 2, c);
    }

    /// Injects a fault into one node after another, each for about as long as a failover takes.
    fn turns(&mut self, c: &mut SeededChoices) {
        let run = self.run;
        let nodes = run.case.nodes.len() as u64;
        let (place, acted) = run.place(c);
        let (mut place, mut node, mut at) = (place, acted.node, acted.at);
        let begin = at;
        let sort = c.below(8);
        let same = run.until(at, c);
        let steady = c.below(2) == 0;
        for _ in 0..2 + c.below(3) {
            let lasts = if steady { same } else { run.until(at, c) };
            let ways = [Direction::Both, Direction::Both, Direction::Into, Direction::OutOf];
            let kind = match sort {
                0 if self.space.may_lose(self.case, node) => Kind::Retire { node },
                1 => Kind::Pause { node, lasts },
                2 => Kind::Crash { node, down: lasts },
                _ => Kind::Cut { nodes: vec![node], direction: c.pick(&ways), lasts },
            };
            self.add(place, kind);
            at += nanos(lasts);
            at = match c.below(3) {
                0 => at.saturating_sub(c.below(5_000_000)),
                1 => at + c.below(5_000_000),
                _ => at + nanos(run.until(at, c)),
            };
            node = NodeId(c.below(nodes) as u16);
            place = match c.below(3) {
                0 => Place::At(Duration::from_nanos(at)),
                // The node's first such effect, or one soon after, means that it has taken over.
                1 => Place::Effect {
                    edge: c.pick(&[Edge::Before, Edge::During, Edge::After]),
                    node,
                    effect: alike(run, run.effect(c)).unwrap_or_default(),
                    origin: None,
                    nth: 1 + c.below(3) as u32,
                },
                _ => {
                    let own = run.outline.effects.iter().filter(|acted| acted.node == node);
                    let own = own.count() as u64;
                    Place::Effect {
                        edge: c.pick(&[Edge::Before, Edge::During, Edge::After]),
                        node,
                        effect: EffectPattern::default(),
                        origin: None,
                        nth: 1 + c.below(own + 8) as u32,
                    }
                }
            };
        }
        self.busy(acted.node, begin, at - begin.min(at), c);
    }

    /// Blocks a node's outgoing messages, and delays its incoming ones.
    fn deposed(&mut self, c: &mut SeededChoices) {
        let run = self.run;
        let (place, acted) = run.place(c);
        let node = acted.node;
        let (by, lasts) = (run.until(acted.at, c), run.until(acted.at, c) * 2);
        for other in (0..run.case.nodes.len() as u16).map(NodeId).filter(|other| *other != node) {
            if c.below(8) != 0 {
                let into = Kind::SlowLink { from: other, to: node, by, lasts };
                self.add(place.clone(), into);
            }
        }
        let cut = Kind::Cut { nodes: vec![node], direction: Direction::OutOf, lasts };
        let at = Duration::from_nanos(acted.at + c.below(nanos(by) + 1));
        let place = if c.below(2) == 0 { place } else { Place::At(at) };
        self.add(place, cut);
        self.busy(node, acted.at, nanos(lasts.max(by)), c);
    }

    /// Slows the links from some nodes to others, for a long time.
    fn lane(&mut self, c: &mut SeededChoices) {
        let run = self.run;
        let (place, acted) = run.place(c);
        let nodes = run.case.nodes.len() as u64;
        let by = run.until(acted.at, c);
        let lasts = run.until(acted.at, c) * c.pick(&[1, 2, 4]);
        for _ in 0..1 + c.below(3) {
            let other = NodeId(c.below(nodes) as u16);
            if other != acted.node {
                let (from, to) =
                    if c.below(2) == 0 { (other, acted.node) } else { (acted.node, other) };
                self.add(place.clone(), Kind::SlowLink { from, to, by, lasts });
            }
        }
        self.busy(acted.node, acted.at, nanos(lasts), c);
    }
}

/// Returns a pattern that matches effects of this type on any node.
fn alike(run: &Sketch, acted: &Acted) -> Option<EffectPattern> {
    let name = run.outline.names.get(&(acted.kind, acted.variant))?;
    let variant = (!name.is_empty()).then(|| name.clone());
    Some(EffectPattern { kind: Some(acted.kind), variant })
}
