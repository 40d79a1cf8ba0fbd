//! Implements [`Control`] for the heap engine.

use super::control::{Activity, Arrival, Control, Decisions};
use super::state::{Envelope, Event, Payload, World};
use crate::fault::{Edge, EffectPattern, Fault, FaultKind, Faults, Kind, Place};
use crate::model::adversary::{Act, START};
use crate::model::clock::nanos;
use crate::model::routing::Header;
use derive_where::derive_where;
use node::{Answer, Effect, EffectKind, Node, NodeId, mix};
use std::collections::VecDeque;
use std::hash::{Hash, Hasher};
use std::time::Duration;

/// The state of a run that a scheduler controls.
#[derive_where(Default)]
pub(super) struct Scheduled<N: Node> {
    /// The decisions so far. Of the faults, only message faults are stored here; the others are in
    /// `Environment::plan`.
    decisions: Decisions,
    held: Vec<Held<N>>,
    activities: VecDeque<Activity>,
    /// The number of messages that each node has sent, including those to itself.
    sent: Vec<u32>,
    /// The arguments of a pending [`Control::interrupt`].
    interruption: Option<(Vec<(NodeId, Kind)>, u64)>,
    next_fault: u32,
    /// The longest time for which a message may be held.
    longest: Duration,
}

struct Held<N: Node> {
    /// The message, until it is released.
    envelope: Option<Envelope<N>>,
    /// The index, in `Decisions::faults`, of the delay or duplicate fault that represents the hold.
    fault: usize,
    /// The time from which that fault's delay is measured.
    since: u64,
}

impl<N: Node> Scheduled<N> {
    fn new_fault(&mut self, place: Place, kind: Kind) -> Fault {
        self.next_fault += 1;
        Fault { id: self.next_fault - 1, place, kind }
    }
}

/// Summarizes the effects that a handler has requested.
fn summarize<'a, N: Node>(node: NodeId, all: impl Iterator<Item = &'a Effect<N>>) -> Activity {
    let (writes, answers, is_interrupted) = (false, false, false);
    let mut activity = Activity { node, signature: 0, writes, answers, sends: 0, is_interrupted };
    let mut last = 0;
    for effect in all {
        let variant = match effect {
            Effect::Persist(record) | Effect::Force(record) => variant(record),
            Effect::Send(_, msg) => variant(msg),
            Effect::Snapshot(_) | Effect::Reply(_, Answer::Ok(_) | Answer::Fail(_)) => 0,
            _ => continue,
        };
        match effect {
            Effect::Send(to, _) => {
                activity.sends = activity.sends.saturating_add((*to != node).into())
            }
            Effect::Reply(..) => activity.answers = true,
            _ => activity.writes = true,
        }
        let this = mix(variant, effect.kind() as u64) | 1;
        if std::mem::replace(&mut last, this) != this {
            activity.signature = mix(activity.signature, this) | 1;
        }
    }
    activity
}

impl<N: Node> World<N> {
    /// Enables [`Control`]. The scheduler must release each message that it holds within `longest`.
    pub fn schedule(&mut self, longest: Duration) {
        let next_fault = self.env.plan.unused_id();
        let sent = vec![0; self.machines.len()];
        let scheduled = Scheduled { next_fault, longest, sent, ..Scheduled::default() };
        self.scheduled = Some(Box::new(scheduled));
        self.clients.cancel_waiting();
    }

    /// Returns the decisions that were made through [`Control`].
    pub fn decisions(&self) -> Decisions {
        let mut all =
            self.scheduled.as_ref().map_or_default(|scheduled| scheduled.decisions.clone());
        all.faults.extend_from_slice(&self.env.plan.faults);
        all
    }

    /// Reports a handler's effects to the scheduler, before they are applied.
    #[cold]
    pub(super) fn observe_handler(&mut self, node: NodeId) {
        let effects = self.cx.buffer().iter().map(|(effect, _)| effect);
        let sends = effects.clone().filter(|effect| effect.kind() == EffectKind::Send).count();
        let mut activity = summarize(node, effects);
        // Interrupt only a first incarnation: a crash discards sends that were counted here, so
        // later counts would be wrong.
        if activity.sends > 1 && self.machines[node.index()].incarnation == 1 {
            activity.is_interrupted = self.interrupt_broadcast(node, sends as u64).is_some();
        }
        let scheduled = self.scheduled();
        scheduled.sent[node.index()] += sends as u32;
        if activity.signature != 0 {
            scheduled.activities.push_back(activity);
        }
    }

    /// If the pending `Control::interrupt` lists this node, places its fault before one of the
    /// `sends` messages that the node is about to send. Returns `None` if no fault was placed.
    fn interrupt_broadcast(&mut self, node: NodeId, sends: u64) -> Option<()> {
        let is_healed = self.env.healed;
        let scheduled = self.scheduled();
        let (kinds, choice) = scheduled.interruption.as_ref().filter(|_| !is_healed)?;
        let kind = kinds.iter().find(|(victim, _)| *victim == node)?.1.clone();
        let earlier = scheduled.sent[node.index()];
        let nth = earlier + 1 + (choice % sends) as u32;
        scheduled.interruption = None;
        let effect = EffectPattern { kind: Some(EffectKind::Send), variant: None };
        let place = Place::Effect { edge: Edge::Before, node, effect, origin: None, nth };
        let fault = self.add_to_plan(place, kind);
        self.env.plan.skip_effects(fault, earlier);
        Some(())
    }

    fn scheduled(&mut self) -> &mut Scheduled<N> {
        self.scheduled.get_or_insert_default()
    }

    /// Returns the first time after now, and not before `at`, at which no event is scheduled.
    fn free_time(&self, at: u64) -> u64 {
        let mut at = at.max(self.env.now + 1);
        while self.queue.has_event_at(at) {
            at += 1;
        }
        at
    }

    /// Places a fault on a message, and returns the fault's index in `Decisions::faults`.
    fn add_fate(&mut self, header: Header, kind: Kind) -> usize {
        let place = Place::Message(self.env.address(&header));
        let scheduled = self.scheduled();
        let fault = scheduled.new_fault(place, kind);
        scheduled.decisions.faults.push(fault);
        scheduled.decisions.faults.len() - 1
    }

    fn add_held(&mut self, envelope: Envelope<N>, kind: Kind, since: u64) -> usize {
        let fault = self.add_fate(envelope.header, kind);
        let held = &mut self.scheduled().held;
        held.push(Held { envelope: Some(envelope), fault, since });
        held.len() - 1
    }

    fn add_to_plan(&mut self, place: Place, kind: Kind) -> usize {
        let fault = self.scheduled().new_fault(place, kind);
        self.env.plan.add(&[fault], &mut self.env.origins);
        self.env.plan.len() - 1
    }

    fn arriving(&self) -> &Envelope<N> {
        match self.queue.peek() {
            Some(Event::Deliver(envelope)) => envelope,
            _ => panic!("a scheduler acted on a message, but none is arriving"),
        }
    }

    /// Shortens a fault, so that it ends at the future time `at`.
    fn end_early(&mut self, fault: usize, at: u64) {
        let Some(since) = self.env.plan.time(fault).filter(|since| *since < at) else { return };
        let (struck, after) = (self.env.plan.was_injected(fault), Duration::from_nanos(at - since));
        let mut at = at;
        let act = match self.env.plan.kind_mut(fault) {
            Kind::Cut { lasts, .. } | Kind::SlowLink { lasts, .. } => {
                *lasts = after;
                Act::Lift(fault)
            }
            Kind::Pause { node, lasts } => {
                let node = *node;
                *lasts = after;
                match &mut self.machines[node.index()].host.paused {
                    Some(pause) if pause.fault == fault => pause.until = at,
                    _ => return,
                }
                Act::Resume(node)
            }
            Kind::Crash { node, down } => {
                let node = *node;
                *down = after;
                at = at.max(since + nanos(START));
                let up = self.is_up(node);
                let host = &mut self.machines[node.index()].host;
                if up || host.retired || host.downed_by != Some(fault) {
                    return;
                }
                host.boot_at = at;
                Act::Boot { node, token: host.token }
            }
            _ => return,
        };
        if struck {
            self.queue.push(at, Event::Act(act));
        }
    }
}

impl<N: Node> Control for World<N> {
    fn now(&self) -> u64 {
        self.env.now
    }

    fn next_at(&self) -> u64 {
        self.queue.next_at().unwrap_or(u64::MAX)
    }

    fn activity(&mut self) -> Option<Activity> {
        self.scheduled.as_mut()?.activities.pop_front()
    }

    fn arrival(&self) -> Option<Arrival> {
        let Event::Deliver(Envelope { header, payload }) = self.queue.peek()? else { return None };
        let variant = match payload {
            _ if header.from == header.to => return None,
            Payload::Peer(msg) => variant(msg),
            Payload::Request(..) => 1,
            Payload::Answer(..) => 2,
        };
        let origin = self.env.origins.get(header.origin);
        let has_ended =
            matches!(payload, Payload::Request(call, _) if !self.clients.is_open(*call));
        Some(Arrival {
            from: header.from,
            to: header.to,
            origin,
            variant,
            can_duplicate: !has_ended,
        })
    }

    fn lose(&mut self) {
        self.add_fate(self.arriving().header, Kind::Loss);
        if let Some(Event::Deliver(envelope)) = self.queue.peek_mut() {
            envelope.header.lose();
        }
    }

    fn hold(&mut self) -> usize {
        let Some((at, Event::Deliver(mut envelope))) = self.queue.pop() else {
            panic!("a scheduler held a message, but none is arriving");
        };
        envelope.header.counts.add(FaultKind::Delay);
        let by = self.scheduled().longest;
        self.add_held(envelope, Kind::Delay { by }, at)
    }

    fn duplicate(&mut self) -> usize {
        let Envelope { header, payload } = self.arriving();
        let mut copy = Envelope { header: *header, payload: payload.clone() };
        copy.header.counts = Faults::of(&[FaultKind::Duplicate]);
        let sent = self.next_at() - self.env.latency(header);
        if let Payload::Request(call, _) = copy.payload {
            self.clients.calls[call as usize].attempts.copies(1);
        }
        let takes = self.scheduled().longest;
        self.add_held(copy, Kind::Duplicate { takes }, sent)
    }

    fn release(&mut self, held: usize, at: u64) -> u64 {
        // A message is held ahead of its arrival, so the clock may not have reached that time yet.
        let earliest = self.scheduled().held[held].since + 1;
        let at = self.free_time(at.max(earliest));
        let scheduled = self.scheduled();
        let Held { envelope, fault, since } = &mut scheduled.held[held];
        if let Some(envelope) = envelope.take() {
            if let Kind::Delay { by: late } | Kind::Duplicate { takes: late } =
                &mut scheduled.decisions.faults[*fault].kind
            {
                *late = Duration::from_nanos(at - *since);
            }
            self.queue.push(at, Event::Late(envelope));
        }
        at
    }

    fn inject(&mut self, kind: Kind, at: u64) -> usize {
        let at = self.free_time(at);
        let fault = self.add_to_plan(Place::At(Duration::from_nanos(at)), kind);
        self.queue.push(at, Event::Act(Act::Strike(fault)));
        fault
    }

    fn interrupt(&mut self, kinds: Vec<(NodeId, Kind)>, choice: u64) {
        self.scheduled().interruption = Some((kinds, choice));
    }

    fn lift(&mut self, fault: usize, at: u64) {
        let start = self.env.plan.time(fault).unwrap_or(0);
        let is_crash = matches!(self.env.plan.fault(fault).kind, Kind::Crash { .. });
        let at = self.free_time(at.max(start + if is_crash { nanos(START) } else { 1 }));
        self.end_early(fault, at);
    }

    fn call(&mut self, client: u16, to: NodeId, at: u64) {
        let at = self.free_time(at);
        let calls = &mut self.scheduled().decisions.calls;
        calls.push((at, client, to));
        let index = calls.len() as u32 - 1;
        self.clients.assign(index, client, to, at);
        self.queue.push(at, Event::Begin { client });
    }

    fn is_calling(&self, client: u16) -> bool {
        self.clients.is_busy(client) || self.clients.next(client).is_some()
    }

    fn disturb(&mut self, client: u16, kind: fn(Duration) -> Kind, at: u64) {
        let Some(call) = self.clients.open_call(client) else { return };
        let (state, at) = (&self.clients.calls[call as usize], self.free_time(at));
        let (place, kind) = (Place::Call(state.id), kind(Duration::from_nanos(at - state.at)));
        let crashes = matches!(kind, Kind::ClientCrash { .. });
        let fault = self.add_to_plan(place, kind);
        let event = match crashes {
            true => Event::ClientCrash { call, fault },
            false => Event::RepeatRequest { call, fault },
        };
        self.queue.push(at, event);
    }

    fn is_up(&self, node: NodeId) -> bool {
        self.machines[node.index()].node.is_some()
    }

    fn is_dirty(&self, node: NodeId) -> bool {
        let machine = &self.machines[node.index()];
        machine.syncing || machine.disk.durable().len() < machine.disk.written().len()
    }

    fn heal(&mut self, at: u64, deadline: Duration) -> u64 {
        let at = self.free_time(at);
        self.env.end_at = at + nanos(deadline);
        self.scheduled().decisions.ends = Some((at, self.env.end_at));
        self.queue.push(at, Event::Act(Act::Heal));
        at
    }
}

/// Hashes the first two enum discriminants in a value, and nothing else. It recognizes them by
/// their type: `#[derive(Hash)]` writes a discriminant as an `isize`, and other data rarely has
/// that type.
fn variant(value: &impl Hash) -> u64 {
    struct Variants {
        hash: u64,
        left: u8,
    }
    impl Hasher for Variants {
        fn write(&mut self, _: &[u8]) {}

        fn write_isize(&mut self, variant: isize) {
            if self.left > 0 {
                self.left -= 1;
                self.hash = self.hash << 16 ^ variant as u64;
            }
        }

        fn finish(&self) -> u64 {
            self.hash
        }
    }
    let mut hasher = Variants { hash: 3, left: 2 };
    value.hash(&mut hasher);
    hasher.finish()
}
