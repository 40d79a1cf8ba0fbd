//! Formats the events of a run on the simulated kernel: system calls, operations and faults.
//!
//! A message has its line where it is sent, and none where it is read. The exception is an HTTP
//! request of an in-process client, whose sends are not traced.
//!
//! Messages have no type, so repetitions are found by their *shape*: the text without digits.

use super::{Annotations, Meaning, without_digits};
use explorer::Record;
use explorer::trace::parts::{
    FxHashMap, FxHashSet, Line, Narrator, Rank, has_programs, narrated_events,
};
use explorer::trace::terse;
use node::NodeId;
use world::{EventKind, Fault, FaultKind, Faults, Origin, Place, TraceEvent};

/// The longest time between two sends of one broadcast, in nanoseconds. Each is a system call.
const BROADCAST_GAP: u64 = 100_000;

/// How many messages of one shape matter during a call: the request and its first retry.
const MAX_SAME_IN_CALL: u32 = 2;
/// How many messages of one shape matter outside a call. Further ones are probably heartbeats.
const MAX_SAME_IN_BACKGROUND: u32 = 1;

/// The kinds of faults that the heal can end before their planned time.
const LASTING: Faults = Faults::of(&[
    FaultKind::Crash,
    FaultKind::Cut,
    FaultKind::Pause,
    FaultKind::PowerLoss,
    FaultKind::Reboot,
    FaultKind::SlowLink,
    FaultKind::SlowSync,
]);

/// Returns all lines of a run's trace, before any are hidden.
pub(super) fn lines(
    record: &Record,
    run: &Annotations,
    faults: &[Fault],
    names: &[String],
) -> Vec<Line> {
    let mut lines = ServiceLines {
        requests_read: run.exchanges.iter().filter_map(|exchange| exchange.read_at).collect(),
        callers: record
            .events
            .iter()
            .filter(|event| event.what == EventKind::Invoke)
            .map(|event| event.node)
            .collect(),
        narrator: Narrator::new(names, &[], faults),
        is_verbatim: has_programs(&record.events),
        silent_faults: silent_faults(record, faults),
        first_targets: first_targets(&record.events),
        sends: FxHashMap::default(),
    };

    for (index, event) in narrated_events(record) {
        lines.narrator.advance(index, event);
        // Names decide which data survives, so their changes rank with writes and syncs.
        if !lines.is_verbatim && run.meanings.get(&index) == Some(&Meaning::NameChange) {
            lines.narrator.add(event, Rank::Written, format!("({})", event.text));
        } else {
            lines.add_event(event);
        }
    }
    lines.narrator.finish()
}

/// Returns the faults that were injected without an event, as those of an in-process client are.
fn silent_faults<'a>(record: &Record, faults: &'a [Fault]) -> Vec<&'a Fault> {
    let has_event = |fault: &Fault| {
        record.events.iter().any(|event| event.origin == Some(Origin::Fault(fault.id)))
    };
    faults.iter().filter(|fault| !record.missed.contains(fault) && !has_event(fault)).collect()
}

/// Returns the machine that first read something of each call.
fn first_targets(events: &[TraceEvent]) -> FxHashMap<Origin, NodeId> {
    let mut targets = FxHashMap::default();
    let mut callers = FxHashSet::default();

    for event in events {
        let Some(call @ Origin::Call(_)) = event.origin else { continue };
        if event.what == EventKind::Invoke {
            callers.insert((call, event.node));
        }
        // A caller can read an error reply to a request that no node has received.
        if event.what == EventKind::Receive && !callers.contains(&(call, event.node)) {
            targets.entry(call).or_insert(event.node);
        }
    }
    targets
}

/// The parts of a send that stay the same in a heartbeat or a retry.
#[derive(PartialEq, Eq, Hash)]
struct SendKey {
    sender: NodeId,
    origin: Option<Origin>,
    shape: String,
}

struct ServiceLines<'a> {
    narrator: Narrator<'a>,
    /// The times at which decoded requests were read.
    requests_read: FxHashSet<u64>,
    /// The clients' machines.
    callers: FxHashSet<NodeId>,
    /// Whether texts are shown as they are, as a program's must be. Otherwise they are `Debug`
    /// texts, and are shortened.
    is_verbatim: bool,
    silent_faults: Vec<&'a Fault>,
    first_targets: FxHashMap<Origin, NodeId>,
    /// How often each send has occurred since the last fault.
    sends: FxHashMap<SendKey, u32>,
}

impl<'a> ServiceLines<'a> {
    fn add_event(&mut self, event: &'a TraceEvent) {
        if self.narrator.join_last_line(event, BROADCAST_GAP) {
            return;
        }

        let text = if self.is_verbatim { event.text.clone() } else { terse(&event.text) };
        match event.what {
            EventKind::Send => self.add_send(event, &text),
            EventKind::Receive if self.is_client_request(event) => {
                let text = format!("{} ◀─ {}", event.text, self.narrator.peer(event));
                self.narrator.add(event, Rank::Written, text);
            }
            EventKind::Force => self.narrator.add_write(event, "fsync", &text),
            EventKind::Invoke => {
                let target = event.origin.and_then(|call| self.first_targets.get(&call).copied());
                let text = self.narrator.invocation(event, &text, target);
                self.narrator.start_operation(event, text, &self.silent_faults);
            }
            EventKind::Info => {
                let prefix = if self.is_verbatim { "info: " } else { "" };
                self.narrator.end_operation(event, format!("{prefix}{}", event.text));
            }
            EventKind::Fault if self.narrator.is_injection(event) => {
                // After a fault, even a heartbeat may show something new.
                self.sends.clear();
                self.narrator.add_injection(event, &self.describe_injection(event));
            }
            EventKind::Fault => self.narrator.add_damage(event, event.text.clone()),
            _ => self.narrator.add_common(event, &text),
        }
    }

    fn is_client_request(&self, event: &TraceEvent) -> bool {
        !self.is_verbatim
            && self.requests_read.contains(&event.at)
            && event.peer.is_some_and(|peer| self.callers.contains(&peer))
    }

    fn add_send(&mut self, event: &TraceEvent, text: &str) {
        let shape = without_digits(&event.text);
        let key = SendKey { sender: event.node, origin: event.origin, shape };
        let count = self.sends.entry(key).or_default();
        *count += 1;

        let is_in_call = matches!(event.origin, Some(Origin::Call(_)));
        let most = if is_in_call { MAX_SAME_IN_CALL } else { MAX_SAME_IN_BACKGROUND };
        let rank = if *count <= most { Rank::Written } else { Rank::Repeat };
        self.narrator.add_message(event, rank, text);
    }

    /// Describes an injected fault. The case stores only the planned fault, so this prefers the
    /// event's text where that says more: which message or call was hit, or for how long.
    fn describe_injection(&self, event: &TraceEvent) -> String {
        let Some(fault) = self.narrator.cause(event) else { return event.text.clone() };
        match fault.place {
            Place::Message(_) => format!("{} ─▶ {}", event.text, self.narrator.peer(event)),
            Place::Call(_) => event.text.clone(),
            _ if fault.is_service_only() => event.text.clone(),
            _ if self.is_verbatim || LASTING.has(fault.kind.kind()) => event.text.clone(),
            _ => self.narrator.describe(&fault.kind),
        }
    }
}
