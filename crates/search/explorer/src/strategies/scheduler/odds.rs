//! The probabilities, weights and times that are the same in every scheduled run. `style` has those
//! that vary.
//!
//! The values were tuned on the mutants, with `ci/check search tuning`; none follows from theory.
//! Each comment says what its value trades off. A *hop* is a little more than one message latency
//! plus one sync, and the *fault period* is `Shape::trouble`.
//!
//! The [parent module](super) defines *notable steps*, *moves* and *idle*, and `messages` defines
//! *held* messages, *releases* and *originals*. An *outage* makes a node unavailable, and
//! *visitors* are calls to a node that has just been isolated. A *probe* is a call after the heal.

use node::Rng;

/// A probability, in 64ths.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Odds(u64);

impl Odds {
    const SCALE: u64 = 64;

    /// Creates the probability `count / total`.
    const fn of(count: u64, total: u64) -> Self {
        assert!(count <= total && Self::SCALE.is_multiple_of(total));
        Self(count * (Self::SCALE / total))
    }

    /// Returns `true` with this probability. Even [`NEVER`] and [`ALWAYS`] take a random number.
    pub(super) fn draw(self, rng: &mut Rng) -> bool {
        rng.below(Self::SCALE) < self.0
    }

    /// Returns `true` for this share of all hashes. This makes a choice that lasts for a whole run.
    pub(super) fn selects(self, hash: u64) -> bool {
        hash % Self::SCALE < self.0
    }

    /// Multiplies the probability. A result above 1 acts as 1.
    pub(super) fn times(self, factor: u64) -> Self {
        Self(self.0 * factor)
    }
}

pub(super) const NEVER: Odds = Odds::of(0, 1);
pub(super) const ONE_IN_64: Odds = Odds::of(1, 64);
pub(super) const ONE_IN_32: Odds = Odds::of(1, 32);
pub(super) const ONE_IN_16: Odds = Odds::of(1, 16);
pub(super) const ONE_IN_8: Odds = Odds::of(1, 8);
pub(super) const ONE_IN_4: Odds = Odds::of(1, 4);
pub(super) const THREE_IN_8: Odds = Odds::of(3, 8);
pub(super) const HALF: Odds = Odds::of(1, 2);
pub(super) const FIVE_IN_8: Odds = Odds::of(5, 8);
pub(super) const THREE_IN_4: Odds = Odds::of(3, 4);
pub(super) const SEVEN_IN_8: Odds = Odds::of(7, 8);
pub(super) const ALWAYS: Odds = Odds::of(1, 1);

// The pace of moves.

/// The time that a hop adds to the latency and the sync, in nanoseconds. It keeps a hop above zero,
/// and lets the slowest message arrive within one hop.
pub(super) const HOP_MARGIN: u64 = 10_000;
/// The cluster is idle after this many hops without a notable step. That is one round trip, so a
/// request that awaits its reply does not look idle.
pub(super) const IDLE_HOPS: u64 = 2;
/// A burst of steps postpones the next move by at most this many hops. A few rounds of a protocol
/// fit in that, and a cluster that is never idle still gets moves.
pub(super) const MAX_BURST_HOPS: u64 = 32;
/// The hops that a move gets to cause a notable step: one to reach a node, and a round trip.
pub(super) const REACTION_HOPS: u64 = 3;
/// A move comes up to this many nanoseconds late, so that it rarely ties with a node's timer.
pub(super) const MOVE_JITTER: u64 = 1000;
/// The nanoseconds from a client's crash to the next move. No node sees that crash, so there is no
/// reaction to wait for.
pub(super) const AFTER_EVICTION: u64 = 1000;
/// The number of moves between the last call and the heal. They can still disturb that call, and
/// more would mostly hit an idle cluster.
pub(super) const FINAL_MOVES: u32 = 4;
/// The last 1/n of the fault period has no moves, so that held messages can arrive within it.
pub(super) const HEAL_MARGIN_DIVISOR: u64 = 32;

/// A wait lasts at most the fault period divided by one of these, and at least half as long. The
/// scheduler does not know the protocol's timeouts, so it tries waits of several sizes. Long ones
/// leave time for few other moves.
pub(super) const WAIT_DIVISORS: [u64; 5] = [4, 8, 8, 8, 32];
/// The scheduler waits for a first leader during at most 1/n of the fault period, because a
/// protocol may have none.
pub(super) const FIRST_LEADER_DIVISOR: u64 = 4;

// The weights of moves.

/// The factor applied to a style's weights, so that the rules below can express fractions of 1.
pub(super) const WEIGHT_SCALE: u64 = 16;
/// The extra weight of waiting if no call can start, because waiting may free a client.
pub(super) const WAIT_WITHOUT_CALLS: u64 = 4;
/// The maximum weight of a second wait in a row. It is small but not zero, because a long timeout
/// needs two waits.
pub(super) const MAX_REPEATED_WAIT: u64 = 2;
/// Divides the weight of waiting if nothing is in progress, since few timers matter then.
pub(super) const CALM_WAIT_DIVISOR: u64 = 4;
/// Divides the weight of a release until a call has overtaken a held message. An earlier release
/// would only be a harmless delay.
pub(super) const EARLY_RELEASE_DIVISOR: u64 = 4;
/// Multiplies the weight of a release once a call has overtaken a held message, which is then
/// stale.
pub(super) const OVERTAKEN_RELEASE_FACTOR: u64 = 3;
/// The maximum weight of `Move::Outage` when no fault is left, so that it can only end an outage.
pub(super) const MAX_OUTAGE_WITHOUT_FAULTS: u64 = 4;

// Calls.

/// The odds that a notable step starts another call at once, overlapping the work in progress. A
/// call causes many such steps, so higher odds would spend all calls in one burst.
pub(super) const CALL_DURING_BURST: Odds = Odds::of(3, 64);
/// The odds that a call goes to the node that had the last fault, whose state is the likeliest to
/// be stale. Calls to the other nodes are needed to make that state stale.
pub(super) const CALL_FOCUS: Odds = THREE_IN_8;
/// The odds that each of a style's visitors is actually sent. They are below 1, so that the number
/// of visitors varies between the outages of a run.
pub(super) const VISIT: Odds = SEVEN_IN_8;
/// The number of calls reserved for after the heal, to observe the final state. Each one leaves one
/// call fewer that can overlap a fault.
pub(super) const PROBES: usize = 2;

// Messages.

/// The odds that a node gets its held messages right after a notable step, in the middle of its
/// work. Higher odds would release most messages before they are stale.
pub(super) const RELEASE_DURING_BURST: Odds = ONE_IN_32;
/// The odds that a release prefers an original to a duplicate. Duplicates can be far more numerous,
/// and only an original lets a stalled call continue.
pub(super) const RELEASE_ORIGINAL: Odds = FIVE_IN_8;
/// The odds that a release prefers a message to the node that had the last fault. That node may
/// have lost the state to which the message refers.
pub(super) const RELEASE_TO_FOCUS: Odds = THREE_IN_8;
/// The odds that the end of an outage delivers the messages that it has held. Otherwise they stay
/// held and grow staler.
pub(super) const RELEASE_AFTER_OUTAGE: Odds = HALF;
/// The minimum age, in hops, of a held message that `Scheduler::echo` delivers ahead of a new one.
/// The held message then belongs to an earlier round trip.
pub(super) const MIN_ECHO_HOPS: u64 = 2;
/// No duplicate is made while this many messages are held. More would dilute the releases.
pub(super) const MAX_HELD: usize = 48;

// Restarts.

/// In one of this many runs, restarts are reboots, which reset the monotonic clock. The other runs
/// must keep the clock, because a reset can also hide bugs: a stored deadline that has passed lies
/// in the future again.
pub(super) const REBOOTS_ONE_IN: u64 = 4;
/// Multiplies the odds of a restart after a write if a message to the node is held. Its next
/// incarnation then gets that message.
pub(super) const AWAITED_RESTART_FACTOR: u64 = 2;
/// Multiplies the odds of a restart after a write if the node has sent a message or an answer while
/// that write is unsynced. Such steps are rare, and a restart there is very likely to break a
/// promise.
pub(super) const EXPOSED_RESTART_FACTOR: u64 = 8;
/// A broadcast's receiver is restarted only if it acts within this many hops. A later step is
/// probably not a reaction to the broadcast.
pub(super) const RECEIVER_RESTART_HOPS: u64 = 2;
/// The odds that a restart in an idle cluster picks a node with unsynced writes, if there is one.
pub(super) const RESTART_DIRTY: Odds = HALF;
/// The odds that a restart picks the receiver of a held message, if [`RESTART_DIRTY`] has not
/// picked a node. The remaining restarts use `Scheduler::pick_victim`.
pub(super) const RESTART_AWAITED: Odds = HALF;
/// The odds that the move after a restart targets the restarted node, before the protocol can
/// repair what the node has lost.
pub(super) const FOLLOW_RESTART: Odds = FIVE_IN_8;
/// The odds that a move that targets a restarted node delivers its held messages, if it has any.
/// Otherwise the move is a call.
pub(super) const FOLLOW_WITH_MESSAGES: Odds = FIVE_IN_8;
/// The odds that a restarted node gets only the held messages of one origin, such as one call, so
/// that other messages cannot correct them.
pub(super) const FOLLOW_ONE_ORIGIN: Odds = HALF;
/// A node that crashes in a broadcast is down for the fault period divided by one of these. So the
/// other nodes sometimes must finish without it, and sometimes see it return.
pub(super) const DOWNTIME_DIVISORS: [u64; 3] = [1, 4, 16];

// Outages.

/// The odds that a leader's outage is delayed, if it is planned for the moment of the takeover.
/// They replace `Style::late`, because such an outage is meant to start before the leader's first
/// messages arrive.
pub(super) const LATE_AT_TAKEOVER: Odds = ONE_IN_8;
/// The odds that a delayed fault comes right after the messages of the step that triggered it have
/// arrived, and before any reply has.
pub(super) const LATE_BY_ONE_MESSAGE: Odds = HALF;
/// Any other delayed fault comes at a random time within this many hops, which covers the replies.
pub(super) const MAX_LATE_HOPS: u64 = 2;
/// The maximum number of steps that a leader takes before its outage, if the outage does not start
/// at the style's usual moment. The leader can begin some work in that time, but rarely finish
/// much.
pub(super) const MAX_UNUSUAL_TERM: u64 = 6;
/// One in this many outages blocks only outgoing messages. Until there is a leader, as many block
/// only incoming ones. The rest block both, which is the surest way to cause a failover.
pub(super) const ONE_WAY_ONE_IN: u64 = 8;
/// An outage without a failover ends after 1/n of the fault period, to leave time for others.
pub(super) const OUTAGE_DIVISOR: u64 = 4;
/// Replaces [`OUTAGE_DIVISOR`] after a wait without a notable step, which makes a failover less
/// likely.
pub(super) const QUIET_OUTAGE_DIVISOR: u64 = 8;
/// The odds that an outage ends because a call has stayed open through a wait without a notable
/// step. They are low, because a longer timeout may still be running.
pub(super) const END_BLOCKING_OUTAGE: Odds = ONE_IN_4;
/// The odds that `Move::Outage` ends the current outage without starting another, so that a run
/// also has healthy periods.
pub(super) const END_OUTAGE: Odds = THREE_IN_8;

// After the heal.

/// The hops from the heal to the first probe, in which the released messages take effect. It is
/// also the shortest settling time.
pub(super) const SETTLE_HOPS: u64 = 8;
/// The first settling time is 1/n of the fault period. A shorter one saves steps in most runs, but
/// makes more of them run their checks twice.
pub(super) const SETTLE_DIVISOR: u64 = 8;
/// The hops from an answer to the next probe. An answer shows that the cluster works again.
pub(super) const NEXT_PROBE_HOPS: u64 = 4;
