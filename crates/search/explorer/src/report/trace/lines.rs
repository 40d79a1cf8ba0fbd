//! Collects the lines of a trace, and ranks each by its importance.
//!
//! A [`Narrator`] applies the rules that protocols and services share: those for operations,
//! writes, faults and repetitions. Its caller iterates over the events, and supplies the text for
//! all other events. The module `protocol` is the caller for the effects of a `Node`.
//!
//! A line's [`Rank`] decides how early it is hidden, and a smaller rank is more important. *Noise*
//! is the messages that a scenario declares unimportant. Times are virtual nanoseconds.

use super::model::{Line, Rank};
use crate::run::outcome::Record;
use node::NodeId;
use rustc_hash::{FxHashMap, FxHashSet};
use std::collections::BTreeSet;
use world::parts::{Tag, fault_word, nanos, without_attachments};
use world::{Edge, EventKind, Fault, Kind, Origin, Place, TraceEvent, describe_with};

/// A machine's line counts as a repetition once it has appeared this often.
const MAX_SAME_LINES: u32 = 2;

/// A fault on a client's open call. It has no event, so its time comes from the case.
struct ClientFault<'a> {
    at: u64,
    invoke: &'a TraceEvent,
    kind: &'a Kind,
}

/// A line that is shown only if its machine does something visible at the same time.
struct Tentative<'a> {
    index: usize,
    event: &'a TraceEvent,
    text: String,
}

/// Turns a run's events into lines. Call [`Narrator::advance`] before adding an event's lines.
#[derive(Default)]
pub struct Narrator<'a> {
    names: &'a [String],
    /// The names of the messages that are hidden first.
    noise: &'a [&'a str],
    faults: &'a [Fault],
    lines: Vec<Line>,

    /// The index of the current event.
    index: usize,
    current: Option<&'a TraceEvent>,
    previous: Option<&'a TraceEvent>,
    tentative: Option<Tentative<'a>>,

    /// How often each machine has had each text.
    counts: FxHashMap<(NodeId, String), u32>,
    /// The calls that the verdict cites.
    cited: FxHashSet<Option<Origin>>,
    /// The ids of the faults that already have a line.
    injected: BTreeSet<u32>,
    /// The faults of open calls that are still to come, earliest first.
    client_faults: Vec<ClientFault<'a>>,
    /// The calls that a fault has sent again, and whose copy has not arrived yet.
    resent: FxHashSet<Origin>,
    is_healed: bool,
}

/// Returns the events that can have a line, with their indices. Log lines are added later.
pub fn narrated_events(record: &Record) -> impl Iterator<Item = (usize, &TraceEvent)> {
    let events = without_attachments(&record.events);
    events.iter().enumerate().filter(|(_, event)| !event.is_log())
}

impl<'a> Narrator<'a> {
    /// Creates the narrator of a case with these `faults`. `names` has each machine's name.
    pub fn new(names: &'a [String], noise: &'a [&'a str], faults: &'a [Fault]) -> Self {
        Self { names, noise, faults, ..Self::default() }
    }

    /// Moves on to an event, and adds the client faults that precede it.
    pub fn advance(&mut self, index: usize, event: &'a TraceEvent) {
        self.index = index;
        self.previous = self.current.replace(event);

        let due = self.client_faults.partition_point(|fault| fault.at <= event.at);
        for ClientFault { at, invoke, kind } in Vec::from_iter(self.client_faults.drain(..due)) {
            let is_crash = matches!(kind, Kind::ClientCrash { .. });
            if !is_crash {
                self.resent.extend(invoke.origin);
            }
            if !(is_crash && self.is_healed) {
                let text = format!("FAULT {}", self.describe(kind));
                self.add(&TraceEvent { at, ..invoke.clone() }, Rank::Decisive, text);
            }
        }
    }

    /// Returns all lines, before any are hidden.
    pub fn finish(mut self) -> Vec<Line> {
        // Only a violation ends a run before the heal, so its last line matters.
        if !self.is_healed
            && let Some(last) = self.lines.last_mut()
            && !self.noise.contains(&&*last.about)
        {
            last.rank = last.rank.min(Rank::Vital);
        }
        self.lines
    }

    /// Returns the name of the machine at the other end of an event's message, or an empty text.
    pub fn peer(&self, event: &TraceEvent) -> &'a str {
        event.peer.map_or("", |peer| self.name(peer))
    }

    fn name(&self, node: NodeId) -> &'a str {
        self.names.get(node.index()).map_or("", String::as_str)
    }

    /// Describes a kind of fault, with the names of its machines.
    pub fn describe(&self, kind: &Kind) -> String {
        describe_with(kind, |node| self.name(node).to_owned())
    }

    /// Returns the fault of the case that has caused an event.
    pub fn cause(&self, event: &TraceEvent) -> Option<&'a Fault> {
        self.faults.iter().rfind(|fault| event.origin == Some(Origin::Fault(fault.id)))
    }

    /// Adds a line for the current event.
    pub fn add(&mut self, event: &TraceEvent, rank: Rank, text: String) {
        if let Some(line) = self.tentative.take_if(|line| is_simultaneous(line.event, event)) {
            self.push(line.index, line.event, Rank::Minor, line.text);
        }
        self.push(self.index, event, rank, text);
    }

    /// Appends a line. A line that is noise or has appeared too often is demoted to `Repeat`. Lines
    /// of rank `Written` or a more important one are exempt, unless they are marks.
    fn push(&mut self, index: usize, event: &TraceEvent, mut rank: Rank, text: String) {
        let about = about(event).to_owned();
        let count = self.counts.entry((event.node, text.clone())).or_default();
        *count += 1;

        let is_repetitive = *count > MAX_SAME_LINES || self.noise.contains(&&*about);
        if is_repetitive && (rank > Rank::Written || event.what == EventKind::Mark) {
            rank = Rank::Repeat;
        }

        self.lines.push(Line { about, ..Line::new(index, event, rank, text) });
    }

    /// Adds the line of a message, with its receiver.
    pub fn add_message(&mut self, event: &TraceEvent, rank: Rank, text: &str) {
        let receiver = self.peer(event);
        self.add(event, rank, format!("{text} ─▶ {receiver}"));
        if let Some(line) = self.lines.last_mut() {
            line.receivers.push(receiver.to_owned());
        }
    }

    /// Adds a line whose importance depends on what has caused its event.
    pub(super) fn add_by_origin(&mut self, event: &TraceEvent, text: String) {
        // If the scenario declares which messages are noise, then its other background events, such
        // as an election, matter.
        let declares_noise = !self.noise.is_empty();
        let is_milestone = matches!(event.what, EventKind::Mark | EventKind::Lifted);
        let is_caused = matches!(event.origin, Some(Origin::Call(_) | Origin::Fault(_)));

        let rank = if declares_noise && is_milestone {
            Rank::Milestone
        } else if declares_noise || is_caused {
            Rank::Caused
        } else {
            Rank::Minor
        };
        self.add(event, rank, text);
    }

    /// Adds a minor line, but only if the event's machine adds another at the same time.
    pub(super) fn add_tentatively(&mut self, event: &'a TraceEvent, text: String) {
        self.tentative = Some(Tentative { index: self.index, event, text });
    }

    pub(super) fn discard_tentative(&mut self) {
        self.tentative = None;
    }

    /// Adds the line for an event that protocols and services show in the same way, and ignores any
    /// other event. `text` is the event's text as the caller has formatted it.
    pub fn add_common(&mut self, event: &TraceEvent, text: &str) {
        match event.what {
            // Minor, because the client's result gets its own line.
            EventKind::Reply => self.add_message(event, Rank::Minor, text),
            EventKind::Persist => self.add_write(event, "write", text),
            EventKind::Mark if event.tag == Some(Tag::Claim) => {
                self.add(event, Rank::Decisive, format!("INVARIANT {}", event.text));
            }
            EventKind::Mark => self.add_by_origin(event, format!("({})", event.text)),
            EventKind::Ok => self.end_operation(event, format!("ok {text}")),
            EventKind::Fail => self.end_operation(event, format!("fail: {}", event.text)),
            EventKind::Lifted => {
                let kind = self.cause(event).map(|fault| fault_word(fault.kind.kind().name()));
                let ended = kind.map_or(event.text.clone(), |name| name.replace('_', " "));
                self.add_by_origin(event, format!("ended: {ended}"));
            }
            EventKind::Heal => {
                self.is_healed = true;
                self.add(event, Rank::Vital, "HEAL all faults end".to_owned());
            }
            EventKind::Boot if event.incarnation > 1 => {
                self.add(event, Rank::Vital, format!("start, {}", event.text));
            }
            _ => {}
        }
    }

    /// Adds the line of a write or a sync, unless it only stores a node's initial state.
    pub fn add_write(&mut self, event: &TraceEvent, verb: &'static str, text: &str) {
        if is_initial_write(event) {
            return;
        }

        self.add(event, Rank::Written, format!("{verb} {text}"));
        if let Some(line) = self.lines.last_mut() {
            line.verb = Some(verb);
        }
    }

    /// Appends a message's receiver to the last line, if that already has the message. Returns
    /// whether it did. The sends of one broadcast may be up to `max_gap` nanoseconds apart.
    pub fn join_last_line(&mut self, event: &TraceEvent, max_gap: u64) -> bool {
        let Some(previous) = self.previous else { return false };

        let is_broadcast = matches!(event.what, EventKind::Send | EventKind::Fault)
            && event.peer.is_some()
            && (previous.what, previous.node, &previous.text)
                == (event.what, event.node, &event.text)
            && event.at.abs_diff(previous.at) <= max_gap;
        // A message with the name of an operation that its sender has just invoked is its request.
        let is_request = (previous.what, event.what) == (EventKind::Invoke, EventKind::Send)
            && is_simultaneous(previous, event)
            && about(previous) == about(event);
        if !is_broadcast && !is_request {
            return false;
        }

        let peer = self.peer(event);
        if let Some(line) = self.lines.last_mut() {
            line.text.extend([if is_broadcast { ", " } else { " ─▶ " }, peer]);
            if !line.receivers.is_empty() {
                line.receivers.push(peer.to_owned());
            }
        }
        true
    }

    /// Returns the text of an operation's start. `target` is the node that first gets its request.
    pub fn invocation(
        &self,
        event: &TraceEvent,
        operation: &str,
        target: Option<NodeId>,
    ) -> String {
        // The incarnations of servers count from 1.
        let is_client = event.incarnation == 0;
        match target.map(|target| self.name(target)) {
            Some(target) if is_client && !operation.ends_with(&format!(" at {target}")) => {
                format!("invoke {operation} ─▶ {target}")
            }
            _ => format!("invoke {operation}"),
        }
    }

    /// Adds the line of an operation's start. Each client fault in `faults` that hits its call
    /// gets a line when it is due. Pass only faults that have no events of their own.
    pub fn start_operation(&mut self, event: &'a TraceEvent, text: String, faults: &[&'a Fault]) {
        self.add_operation(event, text);

        if self.is_healed {
            return;
        }
        let Some(Origin::Call(call)) = event.origin else { return };
        for Fault { kind, .. } in faults.iter().filter(|fault| fault.place == Place::Call(call)) {
            if let Kind::Retry { after }
            | Kind::DuplicateRequest { after }
            | Kind::ClientCrash { after } = kind
            {
                let at = event.at + nanos(*after);
                self.client_faults.push(ClientFault { at, invoke: event, kind });
            }
        }
        self.client_faults.sort_by_key(|fault| fault.at);
    }

    /// Adds the line of an operation's end.
    pub fn end_operation(&mut self, event: &TraceEvent, text: String) {
        self.client_faults.retain(|fault| fault.invoke.origin != event.origin);
        self.add_operation(event, text);
    }

    fn add_operation(&mut self, event: &TraceEvent, text: String) {
        if event.tag == Some(Tag::Cited) {
            self.cited.insert(event.origin);
        }
        let is_cited = self.cited.contains(&event.origin);
        self.add(event, if is_cited { Rank::Decisive } else { Rank::Vital }, text);
    }

    /// Returns whether a copy of this call that a fault has resent is still expected, and marks
    /// that copy as arrived.
    pub(super) fn take_resent(&mut self, call: Origin) -> bool {
        self.resent.remove(&call)
    }

    /// Returns whether a `Fault` event is the first of its fault, which injects it. Later events of
    /// the same fault report its *damage*, such as a lost record.
    pub fn is_injection(&self, event: &TraceEvent) -> bool {
        self.cause(event).is_none_or(|fault| !self.injected.contains(&fault.id))
    }

    /// Adds the line of a fault's injection.
    pub fn add_injection(&mut self, event: &TraceEvent, text: &str) {
        let fault = self.cause(event);
        self.injected.extend(fault.map(|fault| fault.id));

        // The write is shown on the line above, and would otherwise look complete.
        let place = fault.map(|fault| &fault.place);
        let interrupts_write = matches!(place, Some(Place::Effect { edge: Edge::During, .. }))
            && self.follows_write(event);
        let suffix = if interrupts_write { ", during that write" } else { "" };
        self.add(event, Rank::Decisive, format!("FAULT {text}{suffix}"));
    }

    /// Adds the line of a fault's damage. If that is the result of a write, they share a line.
    pub fn add_damage(&mut self, event: &TraceEvent, mut text: String) {
        if event.peer.is_some() {
            text = format!("{text} ─▶ {}", self.peer(event));
        }

        if self.follows_write(event)
            && let Some(write) = self.lines.last_mut()
        {
            write.text = format!("{} ✗ {text}", write.text);
            write.rank = write.rank.min(Rank::Vital);
        } else {
            self.add(event, Rank::Vital, text);
        }
    }

    /// Returns whether the previous event is a write by the same node at the same time.
    fn follows_write(&self, event: &TraceEvent) -> bool {
        self.previous.is_some_and(|previous| {
            matches!(previous.what, EventKind::Persist | EventKind::Force | EventKind::Snapshot)
                && is_simultaneous(previous, event)
                && !is_initial_write(previous)
        })
    }
}

/// Returns whether two events happen on one machine at one time.
fn is_simultaneous(one: &TraceEvent, other: &TraceEvent) -> bool {
    one.at == other.at && one.node == other.node
}

/// Returns whether an event is part of a node's very first start, when it writes its initial state.
pub(super) fn is_initial_write(event: &TraceEvent) -> bool {
    event.at == 0 && event.incarnation == 1 && event.origin == Some(Origin::Boot(event.node.0))
}

/// Returns the name of an event's message, record or timer.
pub(super) fn about(event: &TraceEvent) -> &str {
    let text = match event.what {
        EventKind::Fault | EventKind::Lifted | EventKind::Mark => "",
        EventKind::Drop => event.dropped().map_or("", |(_, about)| about),
        _ => &event.text,
    };
    let end = text.find(|letter: char| !letter.is_alphanumeric() && letter != '_');
    &text[..end.unwrap_or(text.len())]
}
