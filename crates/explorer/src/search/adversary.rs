//! Who watches a run and acts in it. Whenever a node takes over what another one did, it soon gets
//! into trouble, which lasts until the next one does; clients ask just then, and some of what is
//! said comes late.

use node::{Dice, EffectKind, Incarnation, NodeId};
use std::time::Duration;
use world::fault::Direction;
use world::{Acted, FaultKind, Faults, Kind, Order, Stage};

/// So many late messages are enough.
const MOST_LATE: usize = 8;

/// Effects of one kind and variant.
pub(super) type What = (EffectKind, u64);

/// What a node can get into.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Trouble {
    Cut,
    Slow,
    /// First it hears late, then it is heard late too. Its successor is left in peace.
    Deposed,
    Crash,
    Restart,
    PowerLoss,
    Pause,
}

/// Kinds of trouble, each as often as it is drawn.
const TROUBLES: [(Trouble, FaultKind, usize); 6] = [
    (Trouble::Cut, FaultKind::Cut, 8),
    (Trouble::Slow, FaultKind::SlowLink, 3),
    (Trouble::Crash, FaultKind::Crash, 2),
    (Trouble::Restart, FaultKind::Restart, 1),
    (Trouble::PowerLoss, FaultKind::PowerLoss, 1),
    (Trouble::Pause, FaultKind::Pause, 1),
];

/// The kinds of trouble that may be, each as often as it is drawn.
pub(super) fn troubles(allowed: Faults) -> Vec<Trouble> {
    let may = TROUBLES.into_iter().filter(|(_, kind, _)| allowed.has(*kind));
    may.flat_map(|(trouble, _, often)| std::iter::repeat_n(trouble, often)).collect()
}

/// What becomes of a message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Comes {
    InTime,
    Late,
    /// In time, and once more.
    Again,
}

/// When something is over.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Until {
    /// When the next node is in trouble.
    Trouble,
    /// After so many more turns.
    Turns(u32),
    /// After so many more effects of that sort.
    Seen(u32),
    /// At that time; in a habit, after so many timers of the protocol.
    Time(u64),
}

/// What it does again and again.
#[derive(Clone, Debug)]
pub(super) struct Habit {
    /// What it watches for.
    pub(super) on: What,
    /// Only where a node begins with it: that is a turn.
    pub(super) turns: bool,
    /// How often it does anything.
    pub(super) times: u32,
    /// Its usual trouble, if it makes any.
    pub(super) trouble: Option<Trouble>,
    /// That comes after fewer steps of the node than this.
    pub(super) soon: u64,
    /// How long it lasts.
    pub(super) lasts: Until,
    /// What is cut off has company, of nodes and of clients: those ask just then.
    pub(super) company: (bool, bool),
    /// Fewer calls than this come at each turn, besides theirs.
    pub(super) calls: u64,
    pub(super) direction: Direction,
    /// Which messages come late, and what becomes of each that is sent at once.
    pub(super) late: Option<(What, Vec<Comes>)>,
    /// All that comes late was sent at once: what is sent later comes in time.
    pub(super) one_round: bool,
    /// For how long.
    pub(super) late_until: Until,
    /// What can end anything.
    pub(super) seen: What,
}

/// Where it does so.
#[derive(Clone, Debug)]
pub(super) struct Place {
    pub(super) heal_at: u64,
    /// How long a message and a sync take at most.
    pub(super) way: u64,
    pub(super) nodes: u16,
    pub(super) clients: u16,
    pub(super) allowed: Faults,
    /// The longest that a message may be late.
    pub(super) latest: Duration,
    /// Whom each client may ask first.
    pub(super) entries: Vec<Vec<NodeId>>,
}

/// A fault that lasts, or a message that is late.
#[derive(Clone, Copy, Debug)]
struct Open {
    fault: usize,
    until: Until,
    /// It is over by then, whatever has happened.
    at_last: u64,
    /// Whose process does not go on.
    stops: Option<NodeId>,
    /// It is a message.
    late: bool,
}

/// Trouble for a node after so many more of its steps.
#[derive(Clone, Copy, Debug)]
struct Due {
    node: NodeId,
    left: u64,
    trouble: Option<Trouble>,
}

/// A node does something over and over.
#[derive(Clone, Copy, Debug)]
struct Reign {
    node: NodeId,
    life: Incarnation,
    /// When it did so last, and how long after the time before.
    at: u64,
    pause: u64,
}

pub(super) struct Adversary {
    habit: Habit,
    place: Place,
    pub(super) dice: Dice,
    /// How many effects, and how many late messages, it has seen.
    seen: usize,
    kept: usize,
    /// How many shall be late.
    ordered: usize,
    /// What it watches for, by who did it.
    reigns: Vec<Reign>,
    /// Whose turn it is, and whose it was before.
    last: Option<NodeId>,
    before: Option<NodeId>,
    due: Vec<Due>,
    open: Vec<Open>,
    slow: Vec<(NodeId, NodeId)>,
    /// How long a timer of the protocol is; none that outlasts all trouble.
    timer: u64,
    /// When the last message came to be late, and until when it is.
    together: (u64, Until),
    /// When it does something: never two things at once, whose order would hang on who is first.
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

    /// After a step of the run.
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
        // One operation at a time, so that others can pass it by.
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
        // While something is late, others ask on.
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

    /// Whether a node does this for the first time in a while. Who has been cut off goes on with
    /// it, and that is no turn.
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

    /// What it has watched for.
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

    /// Before any message arrives that leaves now, and hardly ever when anything else happens.
    fn at_once(&mut self, stage: &dyn Stage) -> u64 {
        stage.now() + 1 + self.dice.below(10_000)
    }

    /// A time to do something at, not before this one.
    fn free(taken: &mut Vec<u64>, mut at: u64) -> u64 {
        while taken.contains(&at) {
            at += 1;
        }
        taken.push(at);
        at
    }

    /// So many calls come soon, and most of them this node or the one before it.
    fn ask(&mut self, node: NodeId, soon: u64, calls: u64, stage: &mut dyn Stage) {
        for _ in 0..calls {
            let to = if self.dice.below(3) == 0 { self.before.unwrap_or(node) } else { node };
            let far = soon << self.dice.below(5);
            let at = self.at_once(stage) + self.dice.below(far);
            self.ask_at(to, at, stage);
        }
    }

    /// A client asks a node then, one that waits for nothing if there is any. Says who it is; if
    /// none may ask that node first, some client asks another one.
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

    /// Of those that are sent at once some will be late, and some come again.
    fn order(&mut self, stage: &mut dyn Stage) {
        let few = self.habit.times > 0 && (self.habit.one_round || self.kept < MOST_LATE);
        let Some((effect, round)) = self.habit.late.as_ref().filter(|_| few) else { return };
        let latest = self.place.latest;
        let rounds = 1 << self.dice.below(4);
        // Nobody knows how long a whole round is.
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

    /// A message is late: others pass it by, and who will hear it may start again before.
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

    /// Something lasts from now on, and not for ever: what is waited for may never be.
    fn open(&mut self, fault: usize, until: Until, stops: Option<NodeId>, now: u64) {
        let at_last = now + self.timer * (4 + self.dice.below(16));
        self.open.push(Open { fault, until, at_last, stops, late: false });
    }

    /// Until when something lasts that begins now: mostly as usual.
    fn until(&mut self, usual: Until, now: u64) -> Until {
        match (self.dice.below(8), usual) {
            (0, _) | (_, Until::Time(_)) => {
                let timer = self.timer << self.dice.below(4);
                Until::Time(now + 1 + self.dice.below(timer))
            }
            _ => usual,
        }
    }

    /// Ends what is over, one soon after the other.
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

    /// A node gets into trouble, and the one before it out of it.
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

    /// A node is cut off, alone or with a few others, and with clients who ask it then, or without.
    fn cut(&mut self, node: NodeId, (at, lasts): (u64, Duration), stage: &mut dyn Stage) -> Kind {
        let Habit { company: (others, clients), direction, .. } = self.habit;
        let mut nodes = vec![node];
        let mut join = |machine| {
            if !nodes.contains(&machine) {
                nodes.push(machine);
            }
        };
        // Half of the nodes at most: the others go on.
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

    /// What other nodes say to this one comes late, or what it says to them, or both. Clients are
    /// as near as before.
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
                // No link is slow twice: that would add up.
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
