//! The adversary that steers a run. Whenever a node takes over a role, such as leader, the
//! adversary injects a fault into it that lasts until the next takeover. It also starts calls at
//! that moment, and delays some messages.

use node::{Dice, EffectKind, Incarnation, NodeId};
use std::time::Duration;
use world::fault::Direction;
use world::{Acted, FaultKind, Faults, Kind, Order, Stage};

/// The maximum number of delayed messages.
const MOST_LATE: usize = 8;

/// A type of effect: its kind and its variant.
pub(super) type What = (EffectKind, u64);

/// A fault that the adversary can inject into a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Trouble {
    Cut,
    Slow,
    /// Delays the node's incoming messages, and then its outgoing ones. Its successor gets no
    /// fault.
    Deposed,
    Crash,
    Restart,
    PowerLoss,
    Pause,
}

/// The faults, with their weights.
const TROUBLES: [(Trouble, FaultKind, usize); 6] = [
    (Trouble::Cut, FaultKind::Cut, 8),
    (Trouble::Slow, FaultKind::SlowLink, 3),
    (Trouble::Crash, FaultKind::Crash, 2),
    (Trouble::Restart, FaultKind::Restart, 1),
    (Trouble::PowerLoss, FaultKind::PowerLoss, 1),
    (Trouble::Pause, FaultKind::Pause, 1),
];

/// Returns the allowed faults, each repeated by its weight.
pub(super) fn troubles(allowed: Faults) -> Vec<Trouble> {
    let may = TROUBLES.into_iter().filter(|(_, kind, _)| allowed.has(*kind));
    may.flat_map(|(trouble, _, often)| std::iter::repeat_n(trouble, often)).collect()
}

/// How a message is delivered.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Comes {
    InTime,
    Late,
    /// On time, and then once more.
    Again,
}

/// The condition that ends a fault or a delay.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Until {
    /// The next node gets a fault.
    Trouble,
    /// This many more takeovers happen.
    Turns(u32),
    /// This many more effects of the type [`Habit::seen`] happen.
    Seen(u32),
    /// This time is reached. In a [`Habit`], it is a multiple of the protocol's timeout.
    Time(u64),
}

/// The rule that the adversary follows throughout one run.
#[derive(Clone, Debug)]
pub(super) struct Habit {
    /// The type of effect that triggers it.
    pub(super) on: What,
    /// Whether it triggers only on a takeover: when a node starts to produce that effect.
    pub(super) turns: bool,
    /// How many times it acts.
    pub(super) times: u32,
    /// The fault that it usually injects, if any.
    pub(super) trouble: Option<Trouble>,
    /// The fault is injected within this many steps of the node.
    pub(super) soon: u64,
    /// When the fault ends.
    pub(super) lasts: Until,
    /// Whether a partition also takes other nodes, and clients, which then start calls.
    pub(super) company: (bool, bool),
    /// The exclusive limit on further calls at each takeover.
    pub(super) calls: u64,
    pub(super) direction: Direction,
    /// The type of message to delay, and how each message of one broadcast is delivered.
    pub(super) late: Option<(What, Vec<Comes>)>,
    /// Whether only one broadcast is delayed.
    pub(super) one_round: bool,
    /// When a delay ends.
    pub(super) late_until: Until,
    /// The type of effect that [`Until::Seen`] counts.
    pub(super) seen: What,
}

/// The facts about a case that the adversary needs.
#[derive(Clone, Debug)]
pub(super) struct Place {
    pub(super) heal_at: u64,
    /// The maximum time for one message and one sync.
    pub(super) way: u64,
    pub(super) nodes: u16,
    pub(super) clients: u16,
    pub(super) allowed: Faults,
    /// The maximum delay of a message.
    pub(super) latest: Duration,
    /// For each client, the nodes that it may contact first.
    pub(super) entries: Vec<Vec<NodeId>>,
}

/// A fault or a message delay that is in progress.
#[derive(Clone, Copy, Debug)]
struct Open {
    fault: usize,
    until: Until,
    /// The time at which it ends, even if its condition is never met.
    at_last: u64,
    /// The node whose process it stops, if any.
    stops: Option<NodeId>,
    /// Whether it is a delayed message.
    late: bool,
}

/// A fault to inject after some more steps of a node.
#[derive(Clone, Copy, Debug)]
struct Due {
    node: NodeId,
    left: u64,
    trouble: Option<Trouble>,
}

/// A node that produces the triggering effect repeatedly, as a leader sends heartbeats.
#[derive(Clone, Copy, Debug)]
struct Reign {
    node: NodeId,
    life: Incarnation,
    /// The time of its last such effect, and the interval before that.
    at: u64,
    pause: u64,
}

pub(super) struct Adversary {
    habit: Habit,
    place: Place,
    pub(super) dice: Dice,
    /// The numbers of effects and of delayed messages seen so far.
    seen: usize,
    kept: usize,
    /// The number of messages that it has asked to delay.
    ordered: usize,
    /// The nodes that have produced the triggering effect.
    reigns: Vec<Reign>,
    /// The node that took over last, and the one before it.
    last: Option<NodeId>,
    before: Option<NodeId>,
    due: Vec<Due>,
    open: Vec<Open>,
    slow: Vec<(NodeId, NodeId)>,
    /// The length of one of the protocol's timeouts, ignoring those that outlast all faults.
    timer: u64,
    /// When the last message was delayed, and when that delay ends.
    together: (u64, Until),
    /// The times of its scheduled actions. They are distinct, so that their order is unambiguous.
    taken: Vec<u64>,
}

impl Adversary {
    pub(super) fn new(habit: Habit, place: Place, dice: Dice) -> Self {
        Self {
            habit,
            place,
            dice,
            seen: 0,
            kept: 0,
            ordered: 0,
            reigns: Vec::new(),
            last: None,
            before: None,
            due: Vec::new(),
            open: Vec::new(),
            slow: Vec::new(),
            timer: 10_000_000,
            together: (u64::MAX, Until::Trouble),
            taken: Vec::new(),
        }
    }

    /// Reacts to the last step of the run.
    pub(super) fn react(&mut self, stage: &mut dyn Stage) {
        if stage.is_healed() {
            return;
        }
        let mut acted_now = Vec::new();
        while let Some(acted) = stage.effects().get(self.seen).copied() {
            self.seen += 1;
            acted_now.push(acted.node);
            self.see(&acted, stage);
        }
        let before = self.kept;
        while let Some(kept) = stage.kept().get(self.kept).copied() {
            self.kept += 1;
            self.meanwhile(kept.fault, kept.address.to, stage);
        }
        if self.habit.one_round && self.kept > before {
            stage.keep_no_more();
            self.ordered = self.kept;
        }
        // Delay one operation at a time, so that others can overtake it.
        if self.ordered <= self.kept && self.open.iter().all(|open| !open.late) {
            self.order(stage);
        }
        let now = stage.now();
        for open in self.open.iter_mut().filter(|open| open.at_last <= now) {
            open.until = Until::Time(now);
        }
        self.end(stage, |until| matches!(until, Until::Time(at) if *at <= now));
        let mut struck = Vec::new();
        self.due.retain_mut(|due| {
            let acts = acted_now.contains(&due.node);
            if acts && due.left == 0 {
                struck.push(*due);
                return false;
            }
            due.left -= u64::from(acts);
            true
        });
        for Due { node, trouble, .. } in struck {
            self.strike(node, trouble, stage);
        }
    }

    fn see(&mut self, acted: &Acted, stage: &mut dyn Stage) {
        let (node, what) = (acted.node, (acted.kind, acted.variant));
        if acted.after > 0 && self.dice.below(4) == 0 {
            self.timer = acted.after.min(self.place.heal_at.max(1));
        }
        if what == self.habit.seen {
            self.end(stage, |until| match until {
                Until::Seen(left) => {
                    *left = left.saturating_sub(1);
                    *left == 0
                }
                _ => false,
            });
        }
        // Keep starting calls while a message is delayed.
        if acted.kind == EffectKind::Reply && self.open.iter().any(|open| open.late) {
            self.ask(node, self.timer / 4, 1, stage);
        }
        if what == self.habit.on {
            let turn = self.begins(acted);
            if turn && self.last != Some(node) {
                self.before = self.last.replace(node);
            }
            if turn || !self.habit.turns && self.dice.below(3) == 0 {
                self.turn(node, stage);
            }
        }
    }

    /// Returns whether this effect is a takeover: the node's first in a while. A partitioned leader
    /// that keeps producing it does not count.
    fn begins(&mut self, acted: &Acted) -> bool {
        let Acted { node, incarnation: life, at, .. } = *acted;
        let new = Reign { node, life, at, pause: self.timer };
        let Some(reign) = self.reigns.iter_mut().find(|reign| reign.node == node) else {
            self.reigns.push(new);
            return true;
        };
        let pause = at - reign.at;
        if reign.life != life || pause > 2 * reign.pause.max(self.place.way) {
            *reign = new;
            return true;
        }
        if pause > 0 {
            (reign.at, reign.pause) = (at, pause);
        }
        false
    }

    /// Acts on a trigger at `node`.
    fn turn(&mut self, node: NodeId, stage: &mut dyn Stage) {
        self.end(stage, |until| match until {
            Until::Turns(left) => {
                *left = left.saturating_sub(1);
                *left == 0
            }
            _ => false,
        });
        if self.habit.times == 0 {
            return;
        }
        let calls = self.dice.below(self.habit.calls);
        self.ask(node, self.place.way, calls, stage);
        if self.habit.trouble.is_some() {
            let left = self.dice.below(self.habit.soon);
            self.due.push(Due { node, left, trouble: None });
        }
    }

    /// Returns a time before any message sent now arrives, and that rarely ties with another event.
    fn at_once(&mut self, stage: &dyn Stage) -> u64 {
        stage.now() + 1 + self.dice.below(10_000)
    }

    /// Reserves the first unused time at or after `at`.
    fn free(taken: &mut Vec<u64>, mut at: u64) -> u64 {
        while taken.contains(&at) {
            at += 1;
        }
        taken.push(at);
        at
    }

    /// Starts `calls` calls soon, mostly to this node or its predecessor.
    fn ask(&mut self, node: NodeId, soon: u64, calls: u64, stage: &mut dyn Stage) {
        for _ in 0..calls {
            let to = if self.dice.below(3) == 0 { self.before.unwrap_or(node) } else { node };
            let far = soon << self.dice.below(5);
            let at = self.at_once(stage) + self.dice.below(far);
            self.ask_at(to, at, stage);
        }
    }

    /// Starts a call to `node` at `at`, from an idle client if possible, and returns that client.
    /// If no client may contact `node` first, the call goes to another node.
    fn ask_at(&mut self, node: NodeId, at: u64, stage: &mut dyn Stage) -> Option<u16> {
        let clients = u64::from(self.place.clients);
        let first = self.dice.below(clients);
        let may = |client: u16| self.place.entries[usize::from(client)].contains(&node);
        let some = (0..clients).map(|nth| ((first + nth) % clients) as u16);
        let some = some.filter(|one| stage.next_call(*one).is_some_and(|(_, begins)| begins > at));
        let client = some.min_by_key(|one| (!may(*one), stage.is_busy(*one)))?;
        let (asked, _) = stage.next_call(client)?;
        let to = if may(client) { node } else { asked };
        stage.call(client, Self::free(&mut self.taken, at), to);
        (to == node).then_some(client)
    }

    /// Arranges for some messages of the next broadcast to be delayed or duplicated.
    fn order(&mut self, stage: &mut dyn Stage) {
        let few = self.habit.times > 0 && (self.habit.one_round || self.kept < MOST_LATE);
        let Some((effect, round)) = self.habit.late.as_ref().filter(|_| few) else { return };
        let latest = self.place.latest;
        let rounds = 1 << self.dice.below(4);
        // The size of a broadcast is not known in advance.
        let long = if self.habit.one_round { 1 + self.dice.below(4) } else { round.len() as u64 };
        let first = (self.dice.below(rounds) * long) as u32;
        for (nth, comes) in (first + 1..).zip(round) {
            let kind = match comes {
                Comes::Late => Kind::Delay { by: latest },
                Comes::Again => Kind::Duplicate { takes: latest },
                Comes::InTime => continue,
            };
            self.ordered += 1;
            stage.keep(Order { effect: *effect, nth, kind });
        }
    }

    /// While a message is delayed, starts calls that overtake it, and may restart its receiver.
    fn meanwhile(&mut self, fault: usize, to: NodeId, stage: &mut dyn Stage) {
        let now = stage.now();
        if self.together.0 != now {
            self.together = (now, self.until(self.habit.late_until, now));
            self.habit.times = self.habit.times.saturating_sub(1);
            if to.0 < self.place.nodes && self.dice.below(3) == 0 {
                let left = self.dice.below(4);
                self.due.push(Due { node: to, left, trouble: Some(Trouble::Restart) });
            }
            let calls = 1 + self.dice.below(4);
            self.ask(to, self.timer / 16, calls, stage);
        }
        self.open(fault, self.together.1, None, now);
        self.open.iter_mut().rev().take(1).for_each(|open| open.late = true);
    }

    /// Registers a fault or delay that starts now. It gets a deadline, since `until` may never
    /// happen.
    fn open(&mut self, fault: usize, until: Until, stops: Option<NodeId>, now: u64) {
        let at_last = now + self.timer * (4 + self.dice.below(16));
        self.open.push(Open { fault, until, at_last, stops, late: false });
    }

    /// Chooses the end condition for something that starts now, usually `usual`.
    fn until(&mut self, usual: Until, now: u64) -> Until {
        match (self.dice.below(8), usual) {
            (0, _) | (_, Until::Time(_)) => {
                let timer = self.timer << self.dice.below(4);
                Until::Time(now + 1 + self.dice.below(timer))
            }
            _ => usual,
        }
    }

    /// Ends the faults and delays that are due, in quick succession.
    fn end(&mut self, stage: &mut dyn Stage, mut is_over: impl FnMut(&mut Until) -> bool) {
        let mut at = self.at_once(stage);
        let way = self.place.way;
        let (dice, taken) = (&mut self.dice, &mut self.taken);
        self.open.retain_mut(|open| {
            let over = is_over(&mut open.until);
            if over {
                let most = way << dice.below(5);
                at += dice.below(most) * dice.below(4).min(1);
                at = Self::free(taken, at);
                stage.end(open.fault, at);
            }
            !over
        });
    }

    /// Injects a fault into a node, and lifts the previous node's fault.
    fn strike(&mut self, node: NodeId, trouble: Option<Trouble>, stage: &mut dyn Stage) {
        let Some(trouble) = trouble.or(self.habit.trouble) else { return };
        let spares = |open: &Open| open.stops == Some(node) || trouble == Trouble::Deposed;
        if self.habit.times == 0 || self.open.iter().any(spares) {
            return;
        }
        self.habit.times -= 1;
        self.end(stage, |until| *until == Until::Trouble);
        let soon = if self.dice.below(4) == 0 { self.dice.below(self.place.way) } else { 0 };
        let at = self.at_once(stage) + soon;
        let at = Self::free(&mut self.taken, at);
        let lasts = Duration::from_nanos(self.place.heal_at.saturating_sub(at) + 1_000_000);
        let until = self.until(self.habit.lasts, at);
        let may = |kind| self.place.allowed.has(kind);
        let (kind, stops) = match trouble {
            Trouble::Cut if may(FaultKind::Cut) => (self.cut(node, (at, lasts), stage), None),
            Trouble::Crash if may(FaultKind::Crash) => {
                (Kind::Crash { node, down: lasts }, Some(node))
            }
            Trouble::Pause if may(FaultKind::Pause) => (Kind::Pause { node, lasts }, Some(node)),
            Trouble::PowerLoss if may(FaultKind::PowerLoss) => {
                let down = Duration::from_nanos(1 + self.dice.below(self.timer));
                (Kind::PowerLoss { nodes: vec![node], down }, None)
            }
            Trouble::Restart if may(FaultKind::Restart) => (Kind::Restart { node }, None),
            Trouble::Slow | Trouble::Deposed if may(FaultKind::SlowLink) => {
                self.slow(node, (at, lasts), until, stage);
                let calls = self.dice.below(5);
                return self.ask(node, self.timer / 16, calls, stage);
            }
            _ => return,
        };
        let fault = stage.strike(at, kind);
        self.open(fault, until, stops, at);
        let calls = self.dice.below(self.habit.calls).saturating_sub(1);
        self.ask(node, self.timer / 16, calls, stage);
    }

    /// Partitions a node, possibly with a few other nodes, and with clients that then call it.
    fn cut(&mut self, node: NodeId, (at, lasts): (u64, Duration), stage: &mut dyn Stage) -> Kind {
        let Habit { company: (others, clients), direction, .. } = self.habit;
        let mut nodes = vec![node];
        let mut join = |machine| {
            if !nodes.contains(&machine) {
                nodes.push(machine);
            }
        };
        // Leave a majority on the other side.
        let most = u64::from(self.place.nodes / 2).saturating_sub(1);
        if others && most > 0 && self.dice.below(2) == 0 {
            for _ in 0..=self.dice.below(most) {
                join(NodeId(self.dice.below(self.place.nodes.into()) as u16));
            }
        }
        for _ in 0..if clients { 1 + self.dice.below(2) } else { 0 } {
            let soon = self.place.way << self.dice.below(3);
            let then = at + 1 + self.dice.below(soon);
            if let Some(client) = self.ask_at(node, then, stage) {
                join(NodeId(self.place.nodes + client));
            }
        }
        Kind::Cut { nodes, direction, lasts }
    }

    /// Slows a node's links to other nodes, in one or both directions. Links to clients are
    /// unaffected.
    fn slow(
        &mut self,
        node: NodeId,
        (at, lasts): (u64, Duration),
        until: Until,
        stage: &mut dyn Stage,
    ) {
        let deposed = self.habit.trouble == Some(Trouble::Deposed);
        let ways = if deposed { 0 } else { self.dice.below(3) };
        let late = Duration::from_nanos(self.timer << self.dice.below(4));
        let by = late.min(self.place.latest);
        for other in (0..self.place.nodes).map(NodeId).filter(|other| *other != node) {
            for (from, to, way) in [(other, node, 1), (node, other, 2)] {
                // Never slow a link twice, because the delays would add up.
                if ways != way && !self.slow.contains(&(from, to)) {
                    self.slow.push((from, to));
                    let later = if deposed && from == node { by.as_nanos() as u64 } else { 0 };
                    let at = Self::free(&mut self.taken, at + later);
                    let fault = stage.strike(at, Kind::SlowLink { from, to, by, lasts });
                    self.open(fault, until, None, at);
                }
            }
        }
    }
}
