//! Implements [`Stage`] for the heap engine, and keeps the [`Outline`] that strategies read.

use super::lane::{self, Lane};
use super::stage::{Kept, Order, Stage, Went};
use super::state::{Envelope, Event, Steering, World};
use crate::fault::{Address, Fault, Kind, Place};
use crate::model::adversary::{Act, Cluster as _, START};
use crate::model::clock::nanos;
use crate::model::network::Fate;
use crate::model::origin::OriginId;
use crate::trace::{Acted, Outline};
use node::{Effect, Node, NodeId};
use std::time::Duration;

impl<N: Node> World<N> {
    /// Keeps an [`Outline`] from now on. This does not change the digest.
    pub fn sketch(&mut self) {
        self.outline = Some(Outline::default());
    }

    /// Takes the outline, which is empty unless [`World::sketch`] was called.
    pub fn outline(&mut self) -> Outline {
        let Some(mut outline) = self.outline.take() else { return Outline::default() };
        outline.set_history(self.recorder.history());
        outline
    }

    /// Sets the phase, a caller-defined label that the outline records with each later effect.
    #[deprecated(note = "the search ignores phases")]
    pub fn sketch_phase(&mut self, phase: u64) {
        if let Some(outline) = &mut self.outline {
            outline.phase = phase;
        }
    }

    #[cold]
    pub(super) fn sketch_effect(&mut self, node: NodeId, effect: &Effect<N>, origin: OriginId) {
        let Some(outline) = &mut self.outline else { return };
        let acted = Acted {
            at: self.env.now,
            node,
            incarnation: self.machines[node.index()].incarnation,
            origin: self.env.origins.get(origin),
            kind: effect.kind(),
            variant: outline.variant(effect),
            after: if let Effect::SetTimer { after, .. } = effect { nanos(*after) } else { 0 },
            phase: outline.phase,
            fault: self.env.plan.last,
        };
        outline.effects.push(acted);
    }

    /// Enables steering through [`Stage`].
    pub fn watch(&mut self) {
        self.sketch();
        self.steering = Some(Steering::default());
    }

    /// Returns the changes made through [`Stage`].
    pub fn went(&self) -> Went {
        let faults = self.env.plan.faults.clone();
        let calls = self.clients.calls.iter().map(|call| Duration::from_nanos(call.at)).collect();
        let sent = self.steering.as_ref().map_or(Vec::new(), |steering| steering.sent.clone());
        Went { faults, calls, sent }
    }

    fn new_fault(&mut self, place: Place, kind: Kind) -> usize {
        let id = self.env.plan.unused_id();
        self.env.plan.add(&[Fault { id, place, kind }], &mut self.env.origins);
        self.env.plan.len() - 1
    }

    /// Applies the strategy's `Lane`s and `Order`s to a message that is being sent. If one matches,
    /// adds a fault to the plan and to `fate`. Returns that fault's index if the message must be
    /// held back.
    #[cold]
    pub(super) fn intercept(&mut self, address: Address, fate: &mut Fate) -> Option<usize> {
        let steering = self.steering.as_mut().filter(|_| !self.env.healed)?;
        let last = self.outline.as_ref()?.effects.last();
        if let Some(kind) = lane::fate(&mut steering.lanes, self.env.now, address, last) {
            self.new_fate(address, kind, fate);
            return None;
        }
        let last = *last.filter(|_| !self.env.links.is_stream())?;
        let fits =
            |order: &Order| last.node == address.from && order.effect == (last.kind, last.variant);
        let mut due = None;
        for (at, order) in steering.orders.iter_mut().enumerate().filter(|(_, order)| fits(order)) {
            order.nth = order.nth.saturating_sub(1);
            if order.nth == 0 {
                due = due.or(Some(at));
            }
        }
        let order = steering.orders.swap_remove(due?);
        Some(self.new_fate(address, order.kind, fate))
    }

    fn new_fate(&mut self, address: Address, kind: Kind, fate: &mut Fate) -> usize {
        fate.place(&kind);
        let fault = self.new_fault(Place::Message(address), kind);
        self.env.plan.strike(fault);
        fault
    }

    /// Holds a message until `at`, or until it is released.
    #[cold]
    pub(super) fn hold(&mut self, fault: usize, at: u64, envelope: Envelope<N>) {
        let Some(steering) = &mut self.steering else { return };
        let Place::Message(address) = self.env.plan.fault(fault).place else { return };
        self.queue.push(at, Event::Release { kept: steering.kept.len() });
        steering.kept.push(Kept { fault, address });
        steering.held.push((at, Some(envelope)));
    }

    /// Delivers a held message, unless it was already delivered.
    pub(super) fn release(&mut self, kept: usize) {
        let envelope = self.steering.as_mut().and_then(|steering| steering.held[kept].1.take());
        if let Some(envelope) = envelope {
            self.deliver(envelope);
        }
    }

    /// Releases a held message earlier, at time `at`, and shortens its fault's delay to match.
    fn release_earlier(&mut self, kept: usize, at: u64) {
        let Some(steering) = &mut self.steering else { return };
        let (latest, envelope) = &mut steering.held[kept];
        if envelope.is_none() || *latest <= at {
            return;
        }
        let sooner = Duration::from_nanos(*latest - at);
        if let Kind::Delay { by: late } | Kind::Duplicate { takes: late } =
            self.env.plan.kind_mut(steering.kept[kept].fault)
            && *late > sooner
        {
            *late -= sooner;
            *latest = at;
            self.queue.push(at, Event::Release { kept });
        }
    }
}

impl<N: Node> Stage for World<N> {
    fn now(&self) -> u64 {
        self.env.now
    }

    fn is_healed(&self) -> bool {
        self.env.healed
    }

    fn effects(&self) -> &[Acted] {
        self.outline.as_ref().map_or(&[], |outline| &outline.effects)
    }

    fn kept(&self) -> &[Kept] {
        self.steering.as_ref().map_or(&[], |steering| &steering.kept)
    }

    fn next_call(&self, client: u16) -> Option<(NodeId, u64)> {
        let call = &self.clients.calls[self.clients.next(client)? as usize];
        Some((call.to, call.at))
    }

    fn is_busy(&self, client: u16) -> bool {
        self.clients.is_busy(client)
    }

    fn strike(&mut self, at: u64, kind: Kind) -> usize {
        let fault = self.new_fault(Place::At(Duration::from_nanos(at)), kind);
        self.queue.push(at, Event::Act(Act::Strike(fault)));
        fault
    }

    fn keep(&mut self, order: Order) {
        if let Some(steering) = &mut self.steering {
            steering.orders.push(order);
        }
    }

    fn lane(&mut self, lane: Lane) {
        if let Some(steering) = &mut self.steering {
            steering.lanes.push(lane);
        }
    }

    fn keep_no_more(&mut self) {
        self.steering.as_mut().into_iter().for_each(|steering| steering.orders.clear());
    }

    fn end(&mut self, fault: usize, at: u64) {
        let kept = self.kept().iter().position(|kept| kept.fault == fault);
        if let Some(kept) = kept {
            return self.release_earlier(kept, at);
        }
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
                match &mut self.host(node).paused {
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
                let host = self.host(node);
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

    fn call(&mut self, client: u16, at: u64, to: NodeId) {
        let Some(next) = self.clients.next(client) else { return };
        let call = &mut self.clients.calls[next as usize];
        if call.at > at {
            (call.at, call.to) = (at, to);
            self.steering.as_mut().into_iter().for_each(|steering| steering.sent.push((next, to)));
            if !self.clients.is_busy(client) {
                self.queue.push(at, Event::Begin { client });
            }
        }
    }
}
