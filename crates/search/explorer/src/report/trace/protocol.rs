//! Describes the events of a protocol's run, whose texts are the `Debug` texts of its types.
//!
//! A message has its line where it is sent. Its arrival gets another only if something unusual has
//! happened to it. A fault on a single message has no event, so it is looked up by the message's
//! address, and shown at that arrival.

use super::lines::{Narrator, is_initial_write, narrated_events};
use super::model::{Line, Rank};
use super::terse::{terse, terse_detail};
use crate::run::outcome::{Record, address};
use node::NodeId;
use rustc_hash::{FxHashMap, FxHashSet};
use std::collections::BTreeMap;
use std::time::Duration;
use world::parts::{CORRUPT, LOST, nanos};
use world::{Address, EventKind, Fault, Kind, Origin, Place, TraceEvent};

/// The verb of a synced write.
pub(super) const FORCE: &str = "force";

/// Returns all lines of a run's trace, before any are hidden.
pub(super) fn lines(
    record: &Record,
    faults: &[Fault],
    names: &[String],
    noise: &[&str],
) -> Vec<Line> {
    let mut lines = ProtocolLines {
        narrator: Narrator::new(names, noise, faults),
        faults: faults.iter().collect(),
        message_faults: message_faults(record, faults),
        first_targets: first_targets(&record.events),
        injections: BTreeMap::new(),
        requests: FxHashSet::default(),
    };

    for (index, event) in narrated_events(record) {
        lines.narrator.advance(index, event);
        lines.add_event(event);
    }
    lines.narrator.finish()
}

/// The faults on one message.
#[derive(Default)]
struct MessageFaults<'a> {
    kinds: Vec<&'a Kind>,
    /// How often the message has arrived or been dropped so far.
    arrivals: u32,
}

/// Collects the message faults that the case lists, and those that were drawn during the run.
fn message_faults<'a>(
    record: &'a Record,
    faults: &'a [Fault],
) -> BTreeMap<Address, MessageFaults<'a>> {
    let listed = faults.iter().filter_map(|fault| match &fault.place {
        Place::Message(address) => Some((address, &fault.kind)),
        _ => None,
    });
    let drawn = record.drawn.iter().map(|drawn| (&drawn.address, &drawn.kind));

    let mut all = BTreeMap::<Address, MessageFaults<'_>>::new();
    for (address, kind) in listed.chain(drawn) {
        let kinds = &mut all.entry(*address).or_default().kinds;
        if !kinds.contains(&kind) {
            kinds.push(kind);
        }
    }
    all
}

/// Returns the node to which each call was first sent.
fn first_targets(events: &[TraceEvent]) -> FxHashMap<Origin, NodeId> {
    let mut targets = FxHashMap::default();
    for event in events {
        if matches!(event.what, EventKind::Request | EventKind::Drop)
            && let Some(call @ Origin::Call(_)) = event.origin
        {
            targets.entry(call).or_insert(event.node);
        }
    }
    targets
}

/// A fault that has been injected.
struct Injection<'a> {
    /// When it was injected, in virtual nanoseconds.
    at: u64,
    kind: &'a Kind,
    /// Whether a line already shows a delay that it has caused.
    has_shown_delay: bool,
}

impl Injection<'_> {
    /// Returns whether it is a slow link or a slow sync that has delayed this event.
    fn has_delayed(&self, event: &TraceEvent) -> bool {
        let is_in_period = |by: Duration, lasts: Duration| {
            let first = self.at + nanos(by);
            (first..=first + nanos(lasts)).contains(&event.at)
        };

        let is_sync = event.what == EventKind::Synced;
        match *self.kind {
            Kind::SlowSync { node, by, lasts } if is_sync => {
                node == event.node && is_in_period(by, lasts)
            }
            Kind::SlowLink { from, to, by, lasts } if !is_sync => {
                Some(from) == event.peer && to == event.node && is_in_period(by, lasts)
            }
            _ => false,
        }
    }
}

/// The state of one pass over a protocol's events.
struct ProtocolLines<'a> {
    narrator: Narrator<'a>,
    faults: Vec<&'a Fault>,
    message_faults: BTreeMap<Address, MessageFaults<'a>>,
    first_targets: FxHashMap<Origin, NodeId>,
    /// The case's faults that have been injected so far, by id.
    injections: BTreeMap<u32, Injection<'a>>,
    /// The calls that each node has received.
    requests: FxHashSet<(Origin, NodeId)>,
}

impl<'a> ProtocolLines<'a> {
    fn add_event(&mut self, event: &'a TraceEvent) {
        let text = terse(&event.text);
        let peer = self.narrator.peer(event);

        if event.is_panic() {
            let from = if peer.is_empty() { String::new() } else { format!(" (from {peer})") };
            self.narrator.discard_tentative();
            self.narrator.add(event, Rank::Decisive, format!("PANIC while handling {text}{from}"));
            return;
        }
        // A handler takes no time, so the sends of a broadcast have no gaps.
        if self.narrator.join_last_line(event, 0) {
            return;
        }

        match event.what {
            EventKind::Send => self.narrator.add_by_origin(event, format!("{text} ─▶ {peer}")),
            // A client's `Receive` is traced only if a fault has affected the answer.
            EventKind::Receive if event.incarnation == 0 => {
                let text = format!("FAULT {} (from {peer})", terse_detail(event));
                self.narrator.add(event, Rank::Decisive, text);
            }
            EventKind::Receive | EventKind::Request => {
                self.add_arrival(event, &format!("{text} (from {peer})"));
            }
            EventKind::Drop => {
                self.add_drop(event, &format!("{} (from {peer})", terse_detail(event)));
            }
            EventKind::Force => self.narrator.add_write(event, FORCE, &text),
            EventKind::Snapshot if !is_initial_write(event) => {
                self.narrator.add(event, Rank::Minor, "snapshot".to_owned());
            }
            EventKind::Synced => self.add_if_delayed(event, "synced".to_owned()),
            EventKind::Timer => self.narrator.add_tentatively(event, format!("timer {text}")),
            EventKind::Invoke => self.add_invoke(event, &text),
            EventKind::Info => self.narrator.end_operation(event, event.text.clone()),
            EventKind::Fault => self.add_fault(event),
            _ => self.narrator.add_common(event, &text),
        }
    }

    fn add_invoke(&mut self, event: &'a TraceEvent, operation: &str) {
        let target = event.origin.and_then(|call| self.first_targets.get(&call).copied());
        let mut text = self.narrator.invocation(event, operation, target);

        // Messages and verdicts refer to a client's operation by its number.
        let is_client = event.incarnation == 0;
        if is_client && let Some(Origin::Call(call)) = event.origin {
            text += &format!(" (call {call})");
        }
        self.narrator.start_operation(event, text, &self.faults);
    }

    fn add_fault(&mut self, event: &TraceEvent) {
        if !self.narrator.is_injection(event) {
            return self.narrator.add_damage(event, terse_detail(event));
        }

        let Some(Fault { id, kind, .. }) = self.narrator.cause(event) else {
            return self.narrator.add_injection(event, &event.text);
        };
        self.injections.insert(*id, Injection { at: event.at, kind, has_shown_delay: false });
        self.narrator.add_injection(event, &self.narrator.describe(kind));
    }

    /// Adds a line for an arrival, if the message was hit by a fault, repeated or delayed.
    fn add_arrival(&mut self, event: &TraceEvent, text: &str) {
        let mut repeated_call = None;
        if event.what == EventKind::Request
            && let Some(call) = event.origin
            && !self.requests.insert((call, event.node))
        {
            repeated_call = Some(call);
        }

        if let Some(kind) = self.count_arrival(event) {
            let text = format!("FAULT {}: {text}", self.narrator.describe(kind));
            self.narrator.add(event, Rank::Decisive, text);
        } else if let Some(call) = repeated_call {
            let rank = if self.narrator.take_resent(call) { Rank::Vital } else { Rank::Minor };
            self.narrator.add(event, rank, format!("repeated request: {text}"));
        } else {
            self.add_if_delayed(event, format!("delayed: {text}"));
        }
    }

    fn add_drop(&mut self, event: &TraceEvent, text: &str) {
        let text = match self.count_arrival(event) {
            None => return self.narrator.add_by_origin(event, format!("✗ {text}")),
            // The reason for the drop already names the fault.
            Some(Kind::Loss | Kind::Corrupt) => format!("FAULT {text}"),
            Some(kind) => format!("FAULT {}, ✗ {text}", self.narrator.describe(kind)),
        };
        self.narrator.add(event, Rank::Decisive, text);
    }

    /// Counts a message's arrival or drop, and returns the fault to show there, if any.
    fn count_arrival(&mut self, event: &TraceEvent) -> Option<&'a Kind> {
        let MessageFaults { kinds, arrivals } = self.message_faults.get_mut(&address(event)?)?;
        *arrivals += 1;

        let drop_reason = event.dropped().map(|(reason, _)| reason);
        let is_duplicated = kinds.iter().any(|kind| matches!(kind, Kind::Duplicate { .. }));
        kinds.iter().copied().find(|kind| match kind {
            Kind::Loss => drop_reason == Some(LOST),
            Kind::Corrupt => matches!(drop_reason, None | Some(CORRUPT)),
            // The second arrival is shown as the duplicate.
            Kind::Duplicate { .. } => *arrivals > 1,
            _ => *arrivals == 1 && !is_duplicated,
        })
    }

    /// Adds a line if a slow link or a slow sync has delayed the event. One such line shows what
    /// the fault does, so only the first is vital.
    fn add_if_delayed(&mut self, event: &TraceEvent, text: String) {
        if let Some(cause) = self.injections.values_mut().find(|fault| fault.has_delayed(event)) {
            let rank = if cause.has_shown_delay { Rank::Caused } else { Rank::Vital };
            cause.has_shown_delay = true;
            self.narrator.add(event, rank, text);
        }
    }
}
