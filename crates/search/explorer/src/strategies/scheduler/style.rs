//! The parameters of one scheduled run.
//!
//! A run with a little of every fault makes no progress, so it never reaches rare states. Each run
//! therefore draws one theme, which turns most faults off (swarm testing), and then draws its
//! parameters from that theme's lists. A value that a list repeats is that much more likely. Like
//! those in `odds`, the values are tuned.
//!
//! The [parent module](super) defines *steps*, *moves* and *idle*. A *held* message is kept back
//! until the scheduler *releases* it.

use super::odds::{
    ALWAYS, FIVE_IN_8, HALF, NEVER, ONE_IN_4, ONE_IN_8, ONE_IN_16, ONE_IN_32, ONE_IN_64, Odds,
    SEVEN_IN_8, THREE_IN_4, THREE_IN_8,
};
use crate::generate::{Choices, SeededChoices};

/// Changes the base style into that of a theme.
type Theme = fn(Style, &mut SeededChoices) -> Style;

/// The themes, each with its share of the runs. The shares are nearly equal, because the scheduler
/// cannot tell which theme suits a protocol.
const THEMES: [(Theme, u64); 6] = [
    (Style::thin_quorums, 3),
    (Style::timeouts, 4),
    (Style::stale_messages, 3),
    (Style::short_terms, 3),
    (Style::deposed_leaders, 4),
    (Style::any_outages, 2),
];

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
    /// As soon as the node becomes leader.
    Start,
    /// Once the cluster is idle.
    Idle,
    /// When the leader has answered a call.
    Answer,
    /// After this many more of the leader's notable steps.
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
    /// The node's messages to and from other nodes are held back.
    Hold,
    /// The node is partitioned off, together with some clients.
    Partition,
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

/// How likely each [`Move`] is, relative to the others.
#[derive(Clone, Copy, Default)]
pub(super) struct Weights {
    pub(super) call: u64,
    pub(super) release: u64,
    pub(super) wait: u64,
    pub(super) restart: u64,
    pub(super) outage: u64,
    pub(super) retry: u64,
}

impl Weights {
    /// Multiplies each weight.
    pub(super) fn times(self, factor: u64) -> Self {
        Self {
            call: self.call * factor,
            release: self.release * factor,
            wait: self.wait * factor,
            restart: self.restart * factor,
            outage: self.outage * factor,
            retry: self.retry * factor,
        }
    }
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
    pub(super) weights: Weights,
}

impl Style {
    /// Draws a theme, and its parameters.
    pub(super) fn draw(choices: &mut SeededChoices) -> Self {
        let base = Self::base(choices);

        let total = THEMES.iter().map(|(_, share)| share).sum();
        let theme = weighted(&THEMES, choices.below(total)).expect("the draw is below the total");
        theme(base, choices)
    }

    /// Draws the style from which every theme starts. It mostly makes calls, and omits no message.
    fn base(choices: &mut SeededChoices) -> Self {
        Self {
            omit: Omit::Nothing,
            // A held message can still do harm later, so holding is preferred to losing.
            loss: choices.pick(&[NEVER, NEVER, HALF]),
            one_at_a_time: false,
            clients: false,
            copies: NEVER,
            echo: choices.pick(&[NEVER, NEVER, ONE_IN_4]),
            batch: choices.pick(&[
                Batch::Single,
                Batch::Receiver,
                Batch::Link,
                Batch::Link,
                Batch::Origin,
            ]),
            overtake: choices.pick(&[true, false]),
            outages: Outages::Never,
            methods: &[Method::Hold, Method::Partition, Method::Crash, Method::Pause],
            visitors: 0,
            late: choices.pick(&[NEVER, HALF]),
            restart_writer: NEVER,
            restart_receiver: NEVER,
            interrupt: choices.pick(&[NEVER, ONE_IN_4, HALF]),
            to_leader: choices.pick(&[NEVER, FIVE_IN_8]),
            patience: choices.pick(&[HALF, SEVEN_IN_8]),
            reserve: 0,
            weights: Weights {
                call: choices.pick(&[4, 8]),
                release: choices.pick(&[1, 2]),
                wait: choices.pick(&[1, 4]),
                ..Weights::default()
            },
        }
    }

    /// A theme in which most broadcasts reach only a bare quorum, and the next call usually starts
    /// before any timeout fires.
    fn thin_quorums(self, choices: &mut SeededChoices) -> Self {
        let affected = choices.pick(&[THREE_IN_4, ALWAYS]);
        // Few broadcasts stall, because the calls must succeed.
        let severity = choices.pick(&[ONE_IN_8, ONE_IN_4, THREE_IN_8]);

        Self {
            omit: unreliable(affected, severity, choices),
            clients: choices.pick(&[true, false, false, false]),
            copies: choices.pick(&[NEVER, NEVER, NEVER, ONE_IN_4]),
            restart_writer: choices.pick(&[NEVER, NEVER, ONE_IN_64]),
            restart_receiver: choices.pick(&[NEVER, NEVER, ONE_IN_8]),
            // Waiting would let retransmissions fill the gaps.
            patience: choices.pick(&[NEVER, HALF]),
            weights: Weights {
                release: choices.pick(&[2, 4]),
                wait: choices.pick(&[0, 0, 1]),
                restart: choices.pick(&[0, 0, 1, 2]),
                retry: choices.pick(&[0, 0, 0, 1]),
                ..self.weights
            },
            ..self
        }
    }

    /// A theme in which broadcasts stall until a timeout starts the protocol's recovery. Nodes
    /// restart along the way, and lose their unsynced writes.
    fn timeouts(self, choices: &mut SeededChoices) -> Self {
        let affected = choices.pick(&[THREE_IN_4, ALWAYS]);
        let severity = choices.pick(&[ONE_IN_4, HALF, THREE_IN_4, THREE_IN_4]);

        Self {
            omit: unreliable(affected, severity, choices),
            // A run has many writes and few faults, so higher odds would spend them early.
            restart_writer: choices.pick(&[ONE_IN_32, ONE_IN_16]),
            restart_receiver: choices.pick(&[NEVER, NEVER, ONE_IN_4]),
            weights: Weights {
                wait: choices.pick(&[2, 4, 4]),
                restart: choices.pick(&[0, 0, 1]),
                ..self.weights
            },
            ..self
        }
    }

    /// A theme in which one operation stalls while others overtake it, and restarted nodes get old
    /// duplicates.
    fn stale_messages(self, choices: &mut SeededChoices) -> Self {
        let affected = choices.pick(&[NEVER, ONE_IN_4, HALF, ALWAYS]);
        let severity = choices.pick(&[HALF, THREE_IN_4]);

        Self {
            omit: unreliable(affected, severity, choices),
            // A lost message cannot arrive late.
            loss: NEVER,
            one_at_a_time: true,
            clients: choices.pick(&[true, false, false]),
            copies: choices.pick(&[NEVER, HALF, ALWAYS, ALWAYS, ALWAYS]),
            echo: choices.pick(&[NEVER, HALF, ALWAYS]),
            batch: choices.pick(&[Batch::Receiver, Batch::Origin, Batch::Origin]),
            overtake: true,
            restart_writer: choices.pick(&[NEVER, NEVER, ONE_IN_32]),
            restart_receiver: choices.pick(&[NEVER, HALF, ALWAYS]),
            // The next call must start while the stalled one is still open.
            patience: choices.pick(&[NEVER, NEVER, HALF]),
            weights: Weights {
                release: choices.pick(&[1, 2, 4]),
                wait: choices.pick(&[0, 0, 2, 4]),
                restart: choices.pick(&[0, 0, 1, 3]),
                retry: choices.pick(&[0, 0, 1]),
                ..self.weights
            },
            ..self
        }
    }

    /// A theme in which each new leader is soon isolated together with some clients, so that no
    /// other node sees those clients' calls.
    fn short_terms(self, choices: &mut SeededChoices) -> Self {
        let outages = Outages::Leaders {
            // The first type of broadcast usually asks for votes, and the second is the winner's.
            nth: choices.pick(&[0, 1, 1, 1, 1, 1, 2]),
            writes: choices.pick(&[false, true, true, true, true]),
            usual: choices.pick(&[Term::Start, Term::Start, Term::Start, Term::Idle]),
            // The bugs that this theme targets need several short terms in a row.
            steady: choices.pick(&[FIVE_IN_8, SEVEN_IN_8]),
        };

        Self {
            echo: NEVER,
            outages,
            // The isolated leader must keep running, to accept its visitors' calls.
            methods: &[Method::Partition, Method::Partition, Method::Partition, Method::Hold],
            visitors: choices.pick(&[1, 2, 2, 4]),
            to_leader: FIVE_IN_8,
            reserve: choices.pick(&[2, 3]),
            weights: Weights { release: choices.pick(&[0, 1]), ..self.weights },
            ..self
        }
    }

    /// A theme in which a working leader is replaced without noticing, and later gets the replies
    /// that it missed.
    fn deposed_leaders(self, choices: &mut SeededChoices) -> Self {
        let outages = Outages::Leaders {
            nth: choices.pick(&[0, 1, 1, 1, 2]),
            writes: choices.pick(&[true, false]),
            usual: choices.pick(&[Term::Idle, Term::Answer, Term::Steps(4), Term::Steps(8)]),
            steady: choices.pick(&[NEVER, HALF]),
        };
        // Holding keeps the replies for later, whereas a partition or a crash drops them.
        let only_holds = choices.pick(&[true, true, true, false, false]);

        Self {
            omit: choices.pick(&[
                Omit::Nothing,
                Omit::Nothing,
                Omit::Rounds { affected: ONE_IN_4, stalled: HALF },
            ]),
            batch: choices.pick(&[Batch::Receiver, Batch::Link]),
            outages,
            methods: if only_holds { &[Method::Hold] } else { self.methods },
            visitors: choices.pick(&[0, 0, 1]),
            // The leader's requests must get out, or it has no replies to miss.
            late: choices.pick(&[HALF, ALWAYS, ALWAYS]),
            restart_writer: choices.pick(&[NEVER, NEVER, NEVER, ONE_IN_16]),
            to_leader: FIVE_IN_8,
            reserve: choices.pick(&[0, 1]),
            weights: Weights { release: choices.pick(&[1, 2, 4]), ..self.weights },
            ..self
        }
    }

    /// A theme in which outages hit any node at any step. It suits protocols without leaders or
    /// broadcasts.
    fn any_outages(self, choices: &mut SeededChoices) -> Self {
        Self {
            omit: Omit::Types {
                affected: choices.pick(&[NEVER, ONE_IN_8, ONE_IN_4]),
                each: choices.pick(&[HALF, ALWAYS]),
            },
            clients: choices.pick(&[true, false, false, false]),
            copies: choices.pick(&[NEVER, NEVER, NEVER, ONE_IN_4]),
            // These limits leave time for a few calls between two outages.
            outages: Outages::Anyone(choices.pick(&[24, 48])),
            visitors: choices.pick(&[0, 1]),
            late: choices.pick(&[NEVER, HALF, ALWAYS]),
            restart_writer: choices.pick(&[NEVER, NEVER, ONE_IN_16]),
            weights: Weights {
                restart: choices.pick(&[0, 0, 1]),
                outage: choices.pick(&[0, 1, 2]),
                retry: choices.pick(&[0, 0, 0, 1]),
                ..self.weights
            },
            ..self
        }
    }
}

/// Picks a rule for omitting messages. The rule usually targets broadcasts. Three times in ten it
/// targets message types instead, to also reach replies and messages forwarded along a chain.
fn unreliable(affected: Odds, severity: Odds, choices: &mut SeededChoices) -> Omit {
    match choices.below(10) {
        0..3 => Omit::Types { affected, each: severity },
        _ => Omit::Rounds { affected, stalled: severity },
    }
}

/// Returns the option that a random number selects. Each option covers as many numbers as its
/// weight: with weights 3 and 1, the numbers 0 to 2 select the first, and 3 the second. Returns
/// `None` if the number is not below the sum of the weights.
pub(super) fn weighted<T: Copy>(options: &[(T, u64)], mut number: u64) -> Option<T> {
    for &(option, weight) in options {
        if number < weight {
            return Some(option);
        }
        number -= weight;
    }
    None
}
