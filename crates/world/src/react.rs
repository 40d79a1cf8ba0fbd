//! Lets an observer intervene in a run: add a fault, hold back a message, or start a call sooner.
//! Each action is written into the case, as a placed fault or a new call time. So the case replays
//! the same without the observer.

use crate::adversary::{Act, Cluster as _, START};
use crate::case::Case;
use crate::engine::{Event, World, nanos};
use crate::fault::{Address, Fault, Kind, Place};
use crate::lane::{self, Lane};
use crate::network::Fate;
use crate::outline::Acted;
use crate::post::Envelope;
use node::{EffectKind, Node, NodeId};
use std::time::Duration;

/// A run between two steps, as an observer controls it.
pub trait Stage {
    /// Virtual nanoseconds.
    fn now(&self) -> u64;

    /// Whether all faults have ended: nothing strikes any more.
    fn is_healed(&self) -> bool;

    /// What nodes have done so far.
    fn effects(&self) -> &[Acted];

    /// The messages that were kept back so far.
    fn kept(&self) -> &[Kept];

    /// Whom a client asks next and when at the earliest, if it has anything left to ask.
    fn next_call(&self, client: u16) -> Option<(NodeId, u64)>;

    /// Whether a client waits for an answer: its next call begins no sooner than it has that.
    fn is_busy(&self, client: u16) -> bool;

    /// Schedules a fault at a future time, and returns its index.
    fn strike(&mut self, at: u64, kind: Kind) -> usize;

    /// Holds back a future message. This does nothing on streams.
    fn keep(&mut self, order: Order);

    /// Messages to come meet the fate of this lane.
    fn lane(&mut self, lane: Lane);

    /// No message to come will be kept back.
    fn keep_no_more(&mut self);

    /// Ends a lasting fault, or releases a held message, at a future time.
    fn end(&mut self, fault: usize, at: u64);

    /// A client's next call begins then and asks that node, if it would begin later.
    fn call(&mut self, client: u16, at: u64, to: NodeId);
}

/// A message that shall be kept back.
#[derive(Clone, Debug)]
pub struct Order {
    /// The kind and variant of the effects that send such messages.
    pub effect: (EffectKind, u64),
    /// Which of them, from 1 and from now on.
    pub nth: u32,
    /// [`Kind::Delay`], or [`Kind::Duplicate`] where only a copy is kept back; for so long at most.
    pub kind: Kind,
}

/// A message that is kept back, or was.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Kept {
    /// The fault that it became.
    pub fault: usize,
    /// Which one.
    pub address: Address,
}

/// The changes that an observer made to a case.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Went {
    faults: Vec<Fault>,
    calls: Vec<Duration>,
    /// Calls that ask another node first, by their indices.
    sent: Vec<(u32, NodeId)>,
}

impl<Op, Config> Case<Op, Config> {
    /// Applies an observer's changes, so that the case replays without the observer.
    pub fn take_in(&mut self, went: &Went) {
        self.faults.clone_from(&went.faults);
        for (call, at) in self.calls.iter_mut().zip(&went.calls) {
            call.at = *at;
        }
        for (call, to) in &went.sent {
            self.calls[*call as usize].to = *to;
        }
    }
}

/// What is kept back, and what will be.
pub(crate) struct Hand<N: Node> {
    lanes: Vec<Lane>,
    orders: Vec<Order>,
    kept: Vec<Kept>,
    /// Beside each of them the time at which it comes at the latest, and it itself.
    held: Vec<(u64, Option<Envelope<N>>)>,
    /// Whom calls ask first that were let begin sooner.
    sent: Vec<(u32, NodeId)>,
}

impl<N: Node> World<N> {
    /// Lets somebody act as a [`Stage`] allows it.
    pub fn watch(&mut self) {
        self.sketch();
        self.hand = Some(Hand {
            lanes: Vec::new(),
            orders: Vec::new(),
            kept: Vec::new(),
            held: Vec::new(),
            sent: Vec::new(),
        });
    }

    /// What became of the case.
    pub fn went(&self) -> Went {
        let faults = (0..self.plan.len()).map(|fault| self.plan.fault(fault).clone()).collect();
        let calls = self.clients.calls.iter().map(|call| Duration::from_nanos(call.at)).collect();
        let sent = self.hand.as_ref().map_or(Vec::new(), |hand| hand.sent.clone());
        Went { faults, calls, sent }
    }

    fn new_fault(&mut self, place: Place, kind: Kind) -> usize {
        let ids = (0..self.plan.len()).map(|fault| self.plan.fault(fault).id + 1);
        let id = ids.max().unwrap_or(0);
        self.plan.add(&[Fault { id, place, kind }], &mut self.origins);
        self.plan.len() - 1
    }

    /// Whether a message is to be kept back: then that is its fate.
    #[cold]
    pub(crate) fn keep_back(&mut self, address: Address, fate: &mut Fate) -> Option<usize> {
        let hand = self.hand.as_mut().filter(|_| !self.healed)?;
        let last = self.outline.as_ref()?.effects.last();
        if let Some(kind) = lane::fate(&mut hand.lanes, self.now, address, last) {
            self.new_fate(address, kind, fate);
            return None;
        }
        let last = *last.filter(|_| !self.network.is_stream())?;
        let fits =
            |order: &Order| last.node == address.from && order.effect == (last.kind, last.variant);
        let mut due = None;
        for (at, order) in hand.orders.iter_mut().enumerate().filter(|(_, order)| fits(order)) {
            order.nth = order.nth.saturating_sub(1);
            if order.nth == 0 {
                due = due.or(Some(at));
            }
        }
        let order = hand.orders.swap_remove(due?);
        Some(self.new_fate(address, order.kind, fate))
    }

    fn new_fate(&mut self, address: Address, kind: Kind, fate: &mut Fate) -> usize {
        fate.place(&kind);
        let fault = self.new_fault(Place::Message(address), kind);
        self.plan.strike(fault);
        fault
    }

    /// Keeps a message back until then, or until it is let go.
    #[cold]
    pub(crate) fn hold(&mut self, fault: usize, at: u64, envelope: Envelope<N>) {
        let Some(hand) = &mut self.hand else { return };
        let Place::Message(address) = self.plan.fault(fault).place else { return };
        self.queue.push(at, Event::LetGo { kept: hand.kept.len() });
        hand.kept.push(Kept { fault, address });
        hand.held.push((at, Some(envelope)));
    }

    /// A message that was kept back arrives, unless it has.
    pub(crate) fn let_go(&mut self, kept: usize) {
        let envelope = self.hand.as_mut().and_then(|hand| hand.held[kept].1.take());
        if let Some(envelope) = envelope {
            self.deliver(envelope);
        }
    }

    /// A message comes sooner than at the latest.
    fn come_sooner(&mut self, kept: usize, at: u64) {
        let Some(hand) = &mut self.hand else { return };
        let (latest, envelope) = &mut hand.held[kept];
        if envelope.is_none() || *latest <= at {
            return;
        }
        let sooner = Duration::from_nanos(*latest - at);
        if let Kind::Delay { by: late } | Kind::Duplicate { takes: late } =
            self.plan.kind_mut(hand.kept[kept].fault)
            && *late > sooner
        {
            *late -= sooner;
            *latest = at;
            self.queue.push(at, Event::LetGo { kept });
        }
    }
}

impl<N: Node> Stage for World<N> {
    fn now(&self) -> u64 {
        self.now
    }

    fn is_healed(&self) -> bool {
        self.healed
    }

    fn effects(&self) -> &[Acted] {
        self.outline.as_ref().map_or(&[], |outline| &outline.effects)
    }

    fn kept(&self) -> &[Kept] {
        self.hand.as_ref().map_or(&[], |hand| &hand.kept)
    }

    fn next_call(&self, client: u16) -> Option<(NodeId, u64)> {
        let next = *self.clients.clients.get(usize::from(client))?.waiting.last()?;
        let call = &self.clients.calls[next as usize];
        Some((call.to, call.at))
    }

    fn is_busy(&self, client: u16) -> bool {
        self.clients.clients.get(usize::from(client)).is_some_and(|state| state.busy)
    }

    fn strike(&mut self, at: u64, kind: Kind) -> usize {
        let fault = self.new_fault(Place::At(Duration::from_nanos(at)), kind);
        self.queue.push(at, Event::Act(Act::Strike(fault)));
        fault
    }

    fn keep(&mut self, order: Order) {
        if let Some(hand) = &mut self.hand {
            hand.orders.push(order);
        }
    }

    fn lane(&mut self, lane: Lane) {
        if let Some(hand) = &mut self.hand {
            hand.lanes.push(lane);
        }
    }

    fn keep_no_more(&mut self) {
        self.hand.as_mut().into_iter().for_each(|hand| hand.orders.clear());
    }

    fn end(&mut self, fault: usize, at: u64) {
        let kept = self.kept().iter().position(|kept| kept.fault == fault);
        if let Some(kept) = kept {
            return self.come_sooner(kept, at);
        }
        let Some(since) = self.plan.time(fault).filter(|since| *since < at) else { return };
        let (struck, after) = (self.plan.has_struck(fault), Duration::from_nanos(at - since));
        let mut at = at;
        let act = match self.plan.kind_mut(fault) {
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
        let state = &self.clients.clients[usize::from(client)];
        let (busy, Some(next)) = (state.busy, state.waiting.last().copied()) else { return };
        let call = &mut self.clients.calls[next as usize];
        if call.at > at {
            (call.at, call.to) = (at, to);
            self.hand.as_mut().into_iter().for_each(|hand| hand.sent.push((next, to)));
            if !busy {
                self.queue.push(at, Event::Begin { client });
            }
        }
    }
}
