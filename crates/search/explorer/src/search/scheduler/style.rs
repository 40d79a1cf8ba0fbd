//! The parameters of one scheduled run.
//!
//! A run with a little of every fault makes no progress, so it never reaches rare states. Each run
//! therefore draws one theme, which turns most faults off (swarm testing), and then draws its
//! parameters from that theme's ranges.

use crate::generate::{Choices, SeededChoices};

/// A probability, as a number out of 64.
pub(super) type Odds = u64;

/// The rule that selects the messages to hold back or lose.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Omit {
    /// No messages are omitted.
    Nothing,
    /// Some receivers miss a broadcast, so that successive quorums barely overlap.
    Rounds {
        /// The odds that a broadcast is affected.
        affected: Odds,
        /// The odds that most receivers miss an affected broadcast. Otherwise only a minority does.
        stalled: Odds,
    },
    /// Some types of messages are unreliable throughout the run.
    Types {
        /// The odds that a type is affected.
        affected: Odds,
        /// The odds that a message of such a type is omitted.
        each: Odds,
    },
}

/// The moment at which a new leader's outage starts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Term {
    /// As it takes over.
    Start,
    /// Once the cluster is idle.
    Idle,
    /// When it has answered a call.
    Answer,
    /// After this many more of its steps.
    Steps(u64),
}

/// The rule that starts outages. An outage makes one node unavailable, and ends the previous
/// outage.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Outages {
    /// No outages.
    Never,
    /// Each new leader gets an outage. A node counts as leader once it sends a particular type of
    /// broadcast.
    Leaders {
        /// The index of that broadcast type, in order of first appearance.
        nth: usize,
        /// Whether only broadcasts that follow a write are counted.
        writes: bool,
        /// The usual moment at which a leader's outage starts.
        usual: Term,
        /// The odds that an outage starts at the `usual` moment rather than at a random one.
        steady: Odds,
    },
    /// Whichever node is active gets an outage, after a random number of steps below this limit.
    Anyone(u64),
}

/// How an outage makes a node unavailable.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Method {
    /// Its messages to and from other nodes are held back.
    Hold,
    /// It is partitioned off, together with some clients.
    Cut,
    Crash,
    Pause,
}

/// What the scheduler can do when the cluster is idle.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Move {
    Call,
    Release,
    /// Lets time pass until a timer causes something new.
    Wait,
    Restart,
    Outage,
    Retry,
}

/// The rule that selects which other held messages are released together with a chosen one.
#[derive(Clone, Copy)]
pub(super) enum Batch {
    Single,
    Receiver,
    Link,
    Origin,
}

/// The parameters of one scheduled run.
pub(super) struct Style {
    pub(super) omit: Omit,
    /// The odds that an omitted message is lost instead of held.
    pub(super) loss: Odds,
    /// Whether broadcasts are delivered in full while an omitted message is still held.
    pub(super) one_at_a_time: bool,
    /// Whether clients' messages can be omitted.
    pub(super) clients: bool,
    /// The odds that a call is picked for duplication, which applies to all messages that it
    /// causes.
    pub(super) copies: Odds,
    /// The odds that held messages are delivered just before a new one of their type.
    pub(super) echo: Odds,
    pub(super) batch: Batch,
    /// Whether the scheduler rarely releases messages until a call has overtaken a held one.
    pub(super) overtake: bool,
    pub(super) outages: Outages,
    pub(super) methods: &'static [Method],
    /// The number of calls sent to a node when it is isolated.
    pub(super) visitors: usize,
    /// The odds that a fault triggered by a step is delayed, so that the messages that the step
    /// sent can arrive first.
    pub(super) late: Odds,
    /// The odds that a node restarts after a write.
    pub(super) restart_writer: Odds,
    /// The odds that, when some nodes miss a broadcast, a node that received it restarts.
    pub(super) restart_receiver: Odds,
    /// The odds that a node crashes partway through sending a broadcast. Applies only if the
    /// scenario does not allow message loss.
    pub(super) interrupt: Odds,
    /// The odds that a call goes to the likely leader: the node that last broadcast or answered.
    pub(super) to_leader: Odds,
    /// The odds of waiting for an answer or a failover before the next move.
    pub(super) patience: Odds,
    /// The number of clients that are kept idle, so that they can make the `visitors` calls.
    pub(super) reserve: usize,
    /// The weight of each move, indexed by [`Move`].
    pub(super) weights: [u64; 6],
}

impl Style {
    /// Draws a theme, and its parameters.
    pub(super) fn draw(c: &mut SeededChoices) -> Self {
        let base = Self::base(c);
        match c.below(19) {
            0..3 => base.thin_quorums(c),
            3..7 => base.timeouts(c),
            7..10 => base.stale_messages(c),
            10..13 => base.short_terms(c),
            13..17 => base.deposed_leaders(c),
            _ => base.any_outages(c),
        }
    }

    fn base(c: &mut SeededChoices) -> Self {
        Self {
            omit: Omit::Nothing,
            loss: c.pick(&[0, 0, 32]),
            one_at_a_time: false,
            clients: false,
            copies: 0,
            echo: c.pick(&[0, 0, 16]),
            batch: c.pick(&[
                Batch::Single,
                Batch::Receiver,
                Batch::Link,
                Batch::Link,
                Batch::Origin,
            ]),
            overtake: c.below(2) == 0,
            outages: Outages::Never,
            methods: &[Method::Hold, Method::Cut, Method::Crash, Method::Pause],
            visitors: 0,
            late: c.pick(&[0, 32]),
            restart_writer: 0,
            restart_receiver: 0,
            interrupt: c.pick(&[0, 16, 32]),
            to_leader: c.pick(&[0, 40]),
            patience: c.pick(&[32, 56]),
            reserve: 0,
            weights: [c.pick(&[4, 8]), c.pick(&[1, 2]), c.pick(&[1, 4]), 0, 0, 0],
        }
    }

    fn weigh(mut self, weights: &[(Move, &[u64])], c: &mut SeededChoices) -> Self {
        for (one, among) in weights {
            self.weights[*one as usize] = c.pick(among);
        }
        self
    }

    /// A theme in which most broadcasts reach only a bare quorum, and the next call usually starts
    /// before any timeout fires.
    fn thin_quorums(self, c: &mut SeededChoices) -> Self {
        let style = Self {
            omit: unreliable(c.pick(&[48, 64]), c.pick(&[8, 16, 24]), c),
            clients: c.below(4) == 0,
            copies: c.pick(&[0, 0, 0, 16]),
            restart_writer: c.pick(&[0, 0, 1]),
            restart_receiver: c.pick(&[0, 0, 8]),
            patience: c.pick(&[0, 32]),
            ..self
        };
        let weights: [(_, &[u64]); 4] = [
            (Move::Release, &[2, 4]),
            (Move::Wait, &[0, 0, 1]),
            (Move::Restart, &[0, 0, 1, 2]),
            (Move::Retry, &[0, 0, 0, 1]),
        ];
        style.weigh(&weights, c)
    }

    /// A theme in which broadcasts stall until a timeout starts the protocol's recovery. Nodes
    /// restart along the way, and lose their unsynced writes.
    fn timeouts(self, c: &mut SeededChoices) -> Self {
        let style = Self {
            omit: unreliable(c.pick(&[48, 64]), c.pick(&[16, 32, 48, 48]), c),
            restart_writer: c.pick(&[2, 4]),
            restart_receiver: c.pick(&[0, 0, 16]),
            ..self
        };
        style.weigh(&[(Move::Wait, &[2, 4, 4]), (Move::Restart, &[0, 0, 1])], c)
    }

    /// A theme in which one operation stalls while others overtake it, and restarted nodes get old
    /// duplicates.
    fn stale_messages(self, c: &mut SeededChoices) -> Self {
        let style = Self {
            omit: unreliable(c.pick(&[0, 16, 32, 64]), c.pick(&[32, 48]), c),
            loss: 0,
            one_at_a_time: true,
            clients: c.below(3) == 0,
            copies: c.pick(&[0, 32, 64, 64, 64]),
            echo: c.pick(&[0, 32, 64]),
            batch: c.pick(&[Batch::Receiver, Batch::Origin, Batch::Origin]),
            overtake: true,
            restart_writer: c.pick(&[0, 0, 2]),
            restart_receiver: c.pick(&[0, 32, 64]),
            patience: c.pick(&[0, 0, 32]),
            ..self
        };
        let weights: [(_, &[u64]); 4] = [
            (Move::Release, &[1, 2, 4]),
            (Move::Wait, &[0, 0, 2, 4]),
            (Move::Restart, &[0, 0, 1, 3]),
            (Move::Retry, &[0, 0, 1]),
        ];
        style.weigh(&weights, c)
    }

    /// A theme in which each new leader is soon isolated together with some clients, so that no
    /// other node sees those clients' calls.
    fn short_terms(self, c: &mut SeededChoices) -> Self {
        let outages = Outages::Leaders {
            nth: c.pick(&[0, 1, 1, 1, 1, 1, 2]),
            writes: c.below(5) != 0,
            usual: c.pick(&[Term::Start, Term::Start, Term::Start, Term::Idle]),
            steady: c.pick(&[40, 56]),
        };
        let style = Self {
            echo: 0,
            outages,
            methods: &[Method::Cut, Method::Cut, Method::Cut, Method::Hold],
            visitors: c.pick(&[1, 2, 2, 4]),
            to_leader: 40,
            reserve: c.pick(&[2, 3]),
            ..self
        };
        style.weigh(&[(Move::Release, &[0, 1])], c)
    }

    /// A theme in which a working leader is replaced without noticing, and later gets the replies
    /// that it missed.
    fn deposed_leaders(self, c: &mut SeededChoices) -> Self {
        let outages = Outages::Leaders {
            nth: c.pick(&[0, 1, 1, 1, 2]),
            writes: c.below(2) == 0,
            usual: c.pick(&[Term::Idle, Term::Answer, Term::Steps(4), Term::Steps(8)]),
            steady: c.pick(&[0, 32]),
        };
        let methods = if c.below(5) < 3 { &[Method::Hold] } else { self.methods };
        let style = Self {
            omit: c.pick(&[
                Omit::Nothing,
                Omit::Nothing,
                Omit::Rounds { affected: 16, stalled: 32 },
            ]),
            batch: c.pick(&[Batch::Receiver, Batch::Link]),
            outages,
            methods,
            visitors: c.pick(&[0, 0, 1]),
            late: c.pick(&[32, 64, 64]),
            restart_writer: c.pick(&[0, 0, 0, 4]),
            to_leader: 40,
            reserve: c.pick(&[0, 1]),
            ..self
        };
        style.weigh(&[(Move::Release, &[1, 2, 4])], c)
    }

    /// A theme in which outages hit any node at any step. It suits protocols without leaders or
    /// broadcasts.
    fn any_outages(self, c: &mut SeededChoices) -> Self {
        let style = Self {
            omit: Omit::Types { affected: c.pick(&[0, 8, 16]), each: c.pick(&[32, 64]) },
            clients: c.below(4) == 0,
            copies: c.pick(&[0, 0, 0, 16]),
            outages: Outages::Anyone(c.pick(&[24, 48])),
            visitors: c.pick(&[0, 1]),
            late: c.pick(&[0, 32, 64]),
            restart_writer: c.pick(&[0, 0, 4]),
            ..self
        };
        let weights: [(_, &[u64]); 3] =
            [(Move::Restart, &[0, 0, 1]), (Move::Outage, &[0, 1, 2]), (Move::Retry, &[0, 0, 0, 1])];
        style.weigh(&weights, c)
    }
}

/// Picks a rule for omitting messages. The rule usually targets broadcasts. Sometimes it targets
/// message types instead, to also reach replies and messages forwarded along a chain.
fn unreliable(affected: Odds, severity: Odds, c: &mut SeededChoices) -> Omit {
    match c.below(10) {
        0..3 => Omit::Types { affected, each: severity },
        _ => Omit::Rounds { affected, stalled: severity },
    }
}
