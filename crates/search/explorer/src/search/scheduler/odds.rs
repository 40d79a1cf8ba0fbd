//! The probabilities, weights and times that are the same in every scheduled run. `style` has those
//! that vary.
//!
//! The values were tuned on the mutants, with `ci/check search tuning`; none follows from theory.
//! Each comment says what its value trades off. A *hop* is a little more than one message latency
//! plus one sync, and the *fault period* is `Shape::trouble`.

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

/// What a hop adds to the latency and the sync, in nanoseconds. It keeps a hop above zero, and lets
/// the slowest message arrive within one.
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

/// A style's weights are multiplied by this, so that the rules below can go under a weight of 1.
pub(super) const WEIGHT_SCALE: u64 = 16;
/// Is added to the weight of waiting if no call can start, because waiting may free a client.
pub(super) const WAIT_WITHOUT_CALLS: u64 = 4;
/// The most weight of a second wait in a row. It is small but not zero: a long timeout needs two.
pub(super) const MAX_REPEATED_WAIT: u64 = 2;
/// Divides the weight of waiting if nothing is in progress, since few timers matter then.
pub(super) const CALM_WAIT_DIVISOR: u64 = 4;
/// Divides the weight of a release until a call has overtaken a held message. An earlier release
/// would only be a harmless delay.
pub(super) const EARLY_RELEASE_DIVISOR: u64 = 4;
/// Multiplies that weight afterwards, when the message is stale.
pub(super) const OVERTAKEN_RELEASE_FACTOR: u64 = 3;
/// The most weight of changing an outage when no fault is left. That move can then only end one.
pub(super) const MAX_OUTAGE_WITHOUT_FAULTS: u64 = 4;

// Calls.

/// A notable step starts another call at once, which then overlaps the work in progress. A call
/// causes many such steps, so higher odds would spend all calls in one burst.
pub(super) const CALL_DURING_BURST: Odds = Odds::of(3, 64);
/// A call goes to the node that had the last fault, whose state is the likeliest to be stale. The
/// other calls are needed to make it so.
pub(super) const CALL_FOCUS: Odds = THREE_IN_8;
/// Each of a style's visitors calls a node that has just been isolated. One sometimes does not, so
/// that their number varies between the outages of a run.
pub(super) const VISIT: Odds = SEVEN_IN_8;
/// The number of calls reserved for after the heal, to observe the final state. Each is one fewer
/// that can meet a fault.
pub(super) const PROBES: usize = 2;

// Messages.

/// A node that has just taken a notable step gets its held messages, in the middle of its work.
/// Higher odds would release most messages before they are stale.
pub(super) const RELEASE_DURING_BURST: Odds = ONE_IN_32;
/// A release prefers an original to a duplicate. Duplicates can be far more numerous, and only an
/// original lets a stalled call continue.
pub(super) const RELEASE_ORIGINAL: Odds = FIVE_IN_8;
/// A release prefers a message to the node that had the last fault, which may have forgotten it.
pub(super) const RELEASE_TO_FOCUS: Odds = THREE_IN_8;
/// The end of an outage delivers the messages that it has held. Otherwise they grow staler.
pub(super) const RELEASE_AFTER_OUTAGE: Odds = HALF;
/// A message is echoed only after this many hops, so that it belongs to an earlier round trip.
pub(super) const MIN_ECHO_HOPS: u64 = 2;
/// No duplicate is made while this many messages are held. More would dilute the releases.
pub(super) const MAX_HELD: usize = 48;

// Restarts.

/// In one of this many runs, restarts are reboots. The others must keep the monotonic clock, since
/// a reset also hides bugs: a stored deadline that has passed then lies in the future again.
pub(super) const REBOOTS_ONE_IN: u64 = 4;
/// Multiplies the odds of a restart after a write if a message to the node is held. Its next
/// incarnation then gets that message.
pub(super) const AWAITED_RESTART_FACTOR: u64 = 2;
/// Multiplies them if the node has told others about a write that it can still lose. Such steps are
/// rare, and a restart there is very likely to break a promise.
pub(super) const EXPOSED_RESTART_FACTOR: u64 = 8;
/// The hops within which a broadcast's receiver must act to be restarted for it. A later step
/// probably has another cause.
pub(super) const RECEIVER_RESTART_HOPS: u64 = 2;
/// A restart of an idle cluster prefers a node with unsynced writes, which has something to lose.
pub(super) const RESTART_DIRTY: Odds = HALF;
/// Otherwise it prefers the receiver of a held message. The remaining restarts hit other nodes.
pub(super) const RESTART_AWAITED: Odds = HALF;
/// The move after a restart tests that node, before the protocol can repair what it has lost.
pub(super) const FOLLOW_RESTART: Odds = FIVE_IN_8;
/// That move delivers old messages, if the node has any. Otherwise it is a call.
pub(super) const FOLLOW_WITH_MESSAGES: Odds = FIVE_IN_8;
/// It delivers those of only one origin, so that they cannot correct each other.
pub(super) const FOLLOW_ONE_ORIGIN: Odds = HALF;
/// A node that crashes in a broadcast is down for the fault period divided by one of these. So the
/// others sometimes must finish without it, and sometimes meet it again.
pub(super) const DOWNTIME_DIVISORS: [u64; 3] = [1, 4, 16];

// Outages.

/// Replaces a style's odds of a late fault for a leader that is hit as it takes over. That outage
/// is meant to come before its first messages arrive.
pub(super) const LATE_AT_TAKEOVER: Odds = ONE_IN_8;
/// A late fault comes just when the step's messages have arrived, and before any reply has.
pub(super) const LATE_BY_ONE_MESSAGE: Odds = HALF;
/// Otherwise it comes at a random time within this many hops, which covers the replies too.
pub(super) const MAX_LATE_HOPS: u64 = 2;
/// The most steps of a leader whose outage does not start at its style's usual moment. That lets it
/// begin some work, but rarely finish much.
pub(super) const MAX_UNUSUAL_TERM: u64 = 6;
/// In one of this many outages only outgoing messages are blocked, and in another only incoming
/// ones. Most block both, which is the surest way to cause a failover.
pub(super) const ONE_WAY_ONE_IN: u64 = 8;
/// An outage without a failover ends after 1/n of the fault period, to leave time for others.
pub(super) const OUTAGE_DIVISOR: u64 = 4;
/// The same if a wait has passed in silence, which makes a failover less likely.
pub(super) const QUIET_OUTAGE_DIVISOR: u64 = 8;
/// An outage ends because a call has stayed open through a silent wait. The odds are low, because a
/// longer timeout may still be running.
pub(super) const END_BLOCKING_OUTAGE: Odds = ONE_IN_4;
/// The move that changes an outage only ends it, so that a run also has healthy periods.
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
