//! The scheduler's decisions about messages: which are held, lost or duplicated, and when the held
//! ones arrive.
//!
//! A *held* message is taken out of the network until the scheduler *releases* it. To *omit* a
//! message is to hold or lose it. An *original* is a held message that is no duplicate. All `u64`
//! times are virtual nanoseconds.

use super::Scheduler;
use super::nodes::Selection;
use super::odds::{self, NEVER};
use super::style::{Batch, Omit};
use crate::case::erased::AnyCase;
use crate::generate::MAX_DELAY;
use node::{NodeId, mix};
use world::parts::{Arrival, Control, nanos};
use world::{FaultKind, Origin, Profile};

/// The margin below the maximum delay at which a held message must be released, in nanoseconds. It
/// is needed because a release may be postponed to avoid a tie.
const HOLD_MARGIN: u64 = 100_000;

/// The time by which `echo` delivers old messages ahead of a new one, in nanoseconds.
const ECHO_LEAD: u64 = 200;

/// Why a message is held.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Cause {
    Omitted,
    Outage,
    Duplicate,
}

/// A message that waits for its release.
#[derive(Clone, Copy)]
struct Held {
    handle: usize,
    message: Arrival,
    cause: Cause,
    /// When the message would have arrived if it were not held.
    since: u64,
}

impl Held {
    fn link(&self) -> (NodeId, NodeId) {
        (self.message.from, self.message.to)
    }
}

/// The scheduler's state for the messages of a run.
pub(super) struct Messages {
    /// The seed of the choices that last for the whole run.
    key: u64,
    is_stream: bool,
    /// The held messages, oldest first.
    held: Vec<Held>,
    /// The longest time for which a message may be held.
    longest: u64,
    /// The time of the latest release.
    released_at: u64,
    /// For each node, the receivers that miss its last broadcast.
    missing: Vec<Selection>,
}

impl Messages {
    pub(super) fn new(case: &AnyCase, key: u64) -> Self {
        let is_stream = case.network.profile == Profile::Stream;
        let missing = vec![Selection::default(); case.nodes.len()];

        // Keep the total delay below `MAX_DELAY`. A duplicate's delay includes its latency.
        let longest =
            nanos(MAX_DELAY.saturating_sub(case.network.slowest)).saturating_sub(HOLD_MARGIN);
        Self { key, is_stream, held: Vec::new(), longest, released_at: 0, missing }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.held.is_empty()
    }

    /// Returns whether a released message arrives at `at` or later.
    pub(super) fn is_releasing(&self, at: u64) -> bool {
        at <= self.released_at
    }

    /// Returns whether a message to this node is being held.
    pub(super) fn awaits(&self, node: NodeId) -> bool {
        self.held.iter().any(|held| held.message.to == node)
    }

    /// Returns whether the call answered at `answered_at` has overtaken a message that is still
    /// held, with no message released since that answer.
    pub(super) fn is_overtaken(&self, answered_at: u64) -> bool {
        self.released_at < answered_at && self.originals().any(|held| held.since < answered_at)
    }

    fn originals(&self) -> impl Iterator<Item = &Held> {
        self.held.iter().filter(|held| held.cause != Cause::Duplicate)
    }

    /// Delivers a held message. If links are ordered streams, earlier messages on the same link are
    /// delivered first.
    fn release(&mut self, index: usize, at: u64, run: &mut dyn Control) {
        let last = self.held[index];
        self.held.retain(|held| {
            let is_ahead =
                self.is_stream && held.link() == last.link() && held.handle < last.handle;
            let is_due = is_ahead || held.handle == last.handle;
            if is_due {
                // Keep the order of releases, but never exceed the longest delay.
                let at = at.max(self.released_at + 1).min(held.since + self.longest);
                self.released_at = self.released_at.max(run.release(held.handle, at));
            }
            !is_due
        });
    }

    /// Delivers the `wanted` messages, oldest first. Returns whether there were any.
    fn release_all(
        &mut self,
        wanted: impl Fn(&Held) -> bool,
        at: u64,
        run: &mut dyn Control,
    ) -> bool {
        let before = self.held.len();
        while let Some(index) = self.held.iter().position(&wanted) {
            self.release(index, at, run);
        }
        self.held.len() < before
    }

    fn hold(&mut self, message: Arrival, cause: Cause, at: u64, run: &mut dyn Control) {
        let handle = if cause == Cause::Duplicate { run.duplicate() } else { run.hold() };
        self.held.push(Held { handle, message, cause, since: at });
    }

    /// Holds a message that would otherwise overtake another on its stream. Returns whether it did.
    fn keep_order(&mut self, message: Arrival, at: u64, run: &mut dyn Control) -> bool {
        let is_blocked = self.held.iter().any(|held| held.link() == (message.from, message.to));
        if !is_blocked && !self.is_releasing(at) {
            return false;
        }
        self.hold(message, Cause::Outage, at, run);
        if !is_blocked {
            self.release(self.held.len() - 1, at + 1, run);
        }
        true
    }
}

impl Scheduler {
    /// Decides which nodes miss a broadcast.
    pub(super) fn choose_receivers(&mut self, sender: NodeId, sends: u16, now: u64) {
        let Omit::Rounds { affected, stalled } = self.style.omit else { return };
        let is_spared = self.style.one_at_a_time && self.messages.originals().next().is_some();
        let mut missing = 0;
        if !is_spared && self.chance(affected) {
            // A node can be picked twice, so even a stalled broadcast may reach some receivers.
            let picks = if self.chance(stalled) { sends } else { sends / 2 };
            for _ in 0..picks {
                missing |= 1 << self.other_than(sender).0;
            }
            if self.chance(self.style.restart_receiver) {
                let receivers = !(missing | (1 << sender.0));
                let until = now + self.times.hops(odds::RECEIVER_RESTART_HOPS);
                self.faults.restart_next(Selection { nodes: receivers, until });
            }
        }

        // The sends may have to wait for a sync.
        let until = now + self.times.sync + self.times.hop;
        self.messages.missing[sender.index()] = Selection { nodes: missing, until };
    }

    /// If the next event, due at `at`, is a message's arrival, decides whether to deliver, hold,
    /// lose or duplicate the message. Returns whether a different event is now next.
    pub(super) fn intercept(&mut self, at: u64, run: &mut dyn Control) -> bool {
        let Some(message) = run.arrival() else { return false };
        if self.messages.is_stream && self.messages.keep_order(message, at, run) {
            return true;
        }
        if self.healed_at.is_some() {
            return false;
        }

        let is_internal = message.from.max(message.to).0 < self.nodes;
        if is_internal && self.faults.holds(message, at) {
            self.messages.hold(message, Cause::Outage, at, run);
            return true;
        }
        if self.echo(message, at, run) {
            return true;
        }

        if (is_internal || self.style.clients) && self.omits(message, at) {
            if self.allowed.has(FaultKind::Loss) && self.chance(self.style.loss) {
                run.lose();
                return false;
            }
            if self.allowed.has(FaultKind::Delay) {
                self.messages.hold(message, Cause::Omitted, at, run);
                return true;
            }
        }

        if self.duplicates(message) {
            self.messages.hold(message, Cause::Duplicate, at, run);
        }
        false
    }

    /// Returns whether the style's rule holds back or loses a message.
    fn omits(&mut self, Arrival { from, to, variant, .. }: Arrival, at: u64) -> bool {
        match self.style.omit {
            Omit::Nothing => false,
            Omit::Rounds { .. } => {
                let missing = self.messages.missing.get(from.index());
                to.0 < self.nodes && missing.is_some_and(|missing| missing.contains(to, at))
            }
            Omit::Types { affected, each } => {
                affected.selects(mix(self.messages.key, variant)) && self.chance(each)
            }
        }
    }

    /// Returns whether a message gets a duplicate, which is held for later.
    fn duplicates(&self, Arrival { to, origin, can_duplicate, .. }: Arrival) -> bool {
        let Messages { key, is_stream, held, .. } = &self.messages;
        matches!(origin, Origin::Call(_))
            && self.style.copies.selects(mix(*key, origin.code()))
            && to.0 < self.nodes
            && can_duplicate
            && !is_stream
            && held.len() < odds::MAX_HELD
            && self.allowed.has(FaultKind::Duplicate)
    }

    /// Sometimes delivers held messages just before a new message of the same type, so that the
    /// receiver may mistake one for another. Returns whether it delivered any.
    fn echo(&mut self, new: Arrival, at: u64, run: &mut dyn Control) -> bool {
        let recent = at.saturating_sub(self.times.hops(odds::MIN_ECHO_HOPS));
        let is_alike = |held: &Held| {
            (held.message.to, held.message.variant) == (new.to, new.variant) && held.since < recent
        };
        self.style.echo != NEVER
            && !self.messages.is_stream
            && at > run.now().max(self.messages.released_at) + ECHO_LEAD
            && self.messages.held.iter().any(is_alike)
            && self.chance(self.style.echo)
            && self.messages.release_all(is_alike, at - ECHO_LEAD, run)
    }

    /// Releases the oldest message if it cannot be held beyond `until`. Returns whether it did.
    pub(super) fn release_expired(&mut self, until: u64, run: &mut dyn Control) -> bool {
        let oldest = self.messages.held.first().map(|held| held.since + self.messages.longest);
        let Some(at) = oldest.filter(|at| *at <= until) else { return false };
        self.messages.release(0, at, run);
        true
    }

    /// Releases a random batch of held messages. Prefers originals to duplicates, and favors
    /// messages to the `focus` node.
    pub(super) fn release_some(&mut self, at: u64, run: &mut dyn Control) {
        let wants_original = self.chance(odds::RELEASE_ORIGINAL);
        let wants_focus = self.chance(odds::RELEASE_TO_FOCUS);

        // Starting at a random message, take the first that best matches these preferences.
        let held = &self.messages.held;
        let start = self.rng.below(held.len() as u64) as usize;
        let rank = |index: &usize| {
            let Held { message, cause, .. } = held[*index];
            let misses_focus = wants_focus && Some(message.to) != self.focus;
            let misses_original = wants_original && cause == Cause::Duplicate;
            (misses_focus, misses_original)
        };
        let Some(index) = (start..held.len()).chain(0..start).min_by_key(rank) else { return };

        let chosen = held[index];
        let belongs = |held: &Held| match self.style.batch {
            Batch::Single => held.handle == chosen.handle,
            Batch::Receiver => held.message.to == chosen.message.to,
            Batch::Link => held.link() == chosen.link(),
            Batch::Origin => held.message.origin == chosen.message.origin,
        };
        self.messages.release_all(belongs, at, run);
    }

    /// Picks a held message, among those to `receiver` if it is given.
    pub(super) fn pick_held(&mut self, receiver: Option<NodeId>) -> Option<Arrival> {
        let all = self.messages.held.iter().map(|held| held.message);
        let mut some = all.filter(|message| receiver.is_none_or(|node| message.to == node));
        let count = some.clone().count();
        some.nth(self.rng.below(count as u64) as usize)
    }

    /// Releases the held messages to `node`. If `origin` is given, releases only those that it
    /// caused.
    pub(super) fn release_to(
        &mut self,
        node: NodeId,
        origin: Option<Origin>,
        at: u64,
        run: &mut dyn Control,
    ) {
        let wanted = |Held { message, .. }: &Held| {
            message.to == node && origin.is_none_or(|origin| message.origin == origin)
        };
        self.messages.release_all(wanted, at, run);
    }

    /// Releases the messages that outages have held.
    pub(super) fn release_outage(&mut self, at: u64, run: &mut dyn Control) {
        self.messages.release_all(|held| held.cause == Cause::Outage, at, run);
    }

    /// Releases all messages, and returns a time after the last has arrived.
    pub(super) fn release_everything(&mut self, at: u64, run: &mut dyn Control) -> u64 {
        self.messages.release_all(|_| true, at, run);
        at.max(self.messages.released_at + 1)
    }
}
