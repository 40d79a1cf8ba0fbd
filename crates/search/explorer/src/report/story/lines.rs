//! Turns trace events into ranked story lines.

use super::fates::Fates;
use super::model::{Line, Rank, Style};
use super::terse::{terse, terse_detail};
use super::words::has_programs;
use crate::run::outcome::{Record, address};
use history::sort::SortIndirectly as _;
use node::{Map, NodeId};
use rustc_hash::{FxHashMap, FxHashSet};
use std::time::Duration;
use world::parts::{CORRUPT, LOST, Tag, nanos, split_history};
use world::{
    Address, Edge, EventKind, Fault, FaultKind, Kind, Origin, Place, TraceEvent, describe_with,
};

/// Returns all lines of a run's story, before any are hidden.
pub(super) fn lines(
    record: &Record,
    faults: &[Fault],
    names: &[String],
    Style { noise, has_syscalls, .. }: Style<'_>,
) -> Vec<Line> {
    let (events, _) = split_history(&record.events);
    let mut narrator = Narrator {
        names,
        noise,
        has_syscalls,
        shapes: FxHashMap::default(),
        is_verbatim: has_programs(events),
        cited: FxHashSet::default(),
        faults: faults.iter().map(|fault| (fault.id, fault)).collect(),
        fates: Fates::new(record, faults, has_syscalls),
        first_targets: first_targets(&record.events, has_syscalls),
        lines: Vec::new(),
        counts: FxHashMap::default(),
        injected: Map::new(),
        arrived: FxHashMap::default(),
        requests: FxHashSet::default(),
        again: FxHashSet::default(),
        client_faults: Vec::new(),
        healed: false,
        fired_timer: None,
        last: None,
        event: 0,
    };
    for (index, event) in events.iter().enumerate().filter(|(_, event)| !event.is_log()) {
        narrator.event = index;
        narrator.add_event(event);
    }
    // A run that ends before the faults are healed was stopped by a violation, so its last line
    // matters.
    let last = narrator.lines.last_mut().filter(|line| !noise.contains(&&*line.about));
    if let (false, Some(last)) = (narrator.healed, last) {
        last.rank = last.rank.min(Rank::Vital);
    }
    narrator.lines
}

/// Returns the node that first received each call.
fn first_targets(events: &[TraceEvent], has_syscalls: bool) -> FxHashMap<Origin, NodeId> {
    let mut first_targets = FxHashMap::default();
    let mut callers = FxHashSet::default();
    for event in events {
        if event.what == EventKind::Invoke {
            callers.insert((event.origin, event.node));
        }

        // A caller can read an error reply to a request that no node has received.
        let is_at_caller = callers.contains(&(event.origin, event.node));
        let arrives = matches!(event.what, EventKind::Request | EventKind::Drop)
            || has_syscalls && event.what == EventKind::Receive && !is_at_caller;
        if let (true, Some(origin @ Origin::Call(_))) = (arrives, event.origin) {
            first_targets.entry(origin).or_insert(event.node);
        }
    }
    first_targets
}

/// A timer's event, and the index of that event.
struct FiredTimer<'a> {
    index: usize,
    event: &'a TraceEvent,
}

struct Narrator<'a> {
    names: &'a [String],
    noise: &'a [&'a str],
    has_syscalls: bool,
    /// How often each node has sent a message of each shape since the last fault, by origin.
    shapes: FxHashMap<(NodeId, Option<Origin>, String), u32>,
    /// Whether texts are shown as they are. Otherwise they are `Debug` texts, and are shortened.
    is_verbatim: bool,
    /// The calls that the verdict cites.
    cited: FxHashSet<Option<Origin>>,
    faults: Map<u32, &'a Fault>,
    fates: Fates<'a>,
    first_targets: FxHashMap<Origin, NodeId>,
    lines: Vec<Line>,
    /// How many times each line has appeared for each node.
    counts: FxHashMap<(usize, String), u32>,
    /// For each injected fault: its time, and whether a delay that it caused has been shown.
    injected: Map<u32, (u64, bool)>,
    /// How often each message with a fault has arrived.
    arrived: FxHashMap<Address, u32>,
    requests: FxHashSet<(Origin, NodeId)>,
    /// The calls whose request was resent by a fault, and whose resent copy has not arrived yet.
    again: FxHashSet<Origin>,
    /// The upcoming client faults of open calls, in time order.
    client_faults: Vec<(u64, &'a TraceEvent, &'a Kind)>,
    healed: bool,
    /// The last timer that fired. It is shown only if the node reacts to it visibly.
    fired_timer: Option<FiredTimer<'a>>,
    /// The previous event, so that similar ones can share its line.
    last: Option<&'a TraceEvent>,
    /// The index of the current event.
    event: usize,
}

impl<'a> Narrator<'a> {
    fn add_event(&mut self, event: &'a TraceEvent) {
        self.add_client_faults(event.at);
        let about = if self.is_verbatim { event.text.clone() } else { terse(&event.text) };
        let peer = event.peer.map_or("", |peer| self.name(peer));
        match event.what {
            _ if event.is_panic() => {
                let from = if peer.is_empty() { String::new() } else { format!(" (from {peer})") };
                self.fired_timer = None;
                self.decisive(event, format!("PANIC while handling {about}{from}"));
            }
            _ if self.is_broadcast(event) => {
                if let Some(line) = self.lines.last_mut() {
                    line.text.push_str(", ");
                    line.text.push_str(peer);
                }
            }
            EventKind::Send if self.is_step(event) => {
                if let Some(line) = self.lines.last_mut() {
                    line.text = format!("{} ─▶ {peer}", line.text);
                }
            }
            EventKind::Send if self.has_syscalls => self.send(event, &about, peer),
            EventKind::Send => self.push_by_origin(event, format!("{about} ─▶ {peer}")),
            // Minor, because the client's result gets its own line.
            EventKind::Reply => self.push(event, Rank::Minor, format!("{about} ─▶ {peer}")),
            EventKind::Receive if self.has_syscalls => {}
            // A client's `Receive` is traced only if a fault affected the answer.
            EventKind::Receive if event.incarnation == 0 => {
                self.decisive(event, format!("FAULT {} (from {peer})", terse_detail(&event.text)));
            }
            EventKind::Receive | EventKind::Request => self.arrival(event, &about, peer),
            EventKind::Drop => self.lost(event, peer),
            EventKind::Persist | EventKind::Force | EventKind::Snapshot
                if is_initial_write(event) => {}
            EventKind::Persist => self.write(event, "write", &about),
            EventKind::Force if self.has_syscalls => self.write(event, "fsync", &about),
            EventKind::Force => self.write(event, "force", &about),
            EventKind::Snapshot => self.push(event, Rank::Minor, "snapshot".to_owned()),
            EventKind::Timer => self.fired_timer = Some(FiredTimer { index: self.event, event }),
            EventKind::Mark if event.tag() == Some(Tag::Claim) => {
                self.decisive(event, format!("INVARIANT {}", event.text));
            }
            EventKind::Mark => self.push_by_origin(event, format!("({})", event.text)),
            EventKind::Invoke => self.invoke(event, &about),
            EventKind::Ok => self.end(event, format!("ok {about}")),
            EventKind::Fail => self.end(event, format!("fail: {}", event.text)),
            EventKind::Info if self.is_verbatim => self.end(event, format!("info: {about}")),
            EventKind::Info => self.end(event, event.text.clone()),
            EventKind::Fault => self.fault(event, peer),
            EventKind::Lifted => {
                let kind = self.cause(event).map(|fault| fault.kind.kind().name());
                let over = kind.map_or(event.text.clone(), |name| name.replace('_', " "));
                self.push_by_origin(event, format!("ended: {over}"));
            }
            EventKind::Heal => {
                self.healed = true;
                self.vital(event, "HEAL all faults end".to_owned());
            }
            EventKind::Boot if event.incarnation > 1 => {
                self.vital(event, format!("start, {}", event.text));
            }
            EventKind::Synced => {
                let slow = |kind: &Kind| match kind {
                    Kind::SlowSync { node, by, lasts } if *node == event.node => {
                        Some((*by, *lasts))
                    }
                    _ => None,
                };
                if let Some(rank) = self.slowed(event, slow) {
                    self.push(event, rank, "synced".to_owned());
                }
            }
            EventKind::Boot | EventKind::SetTimer | EventKind::CancelTimer => {}
        }
        self.last = Some(event);
    }

    fn name(&self, node: NodeId) -> &'a str {
        self.names.get(node.index()).map_or("", String::as_str)
    }

    fn push(&mut self, event: &TraceEvent, rank: Rank, text: String) {
        let same = |timer: &mut FiredTimer<'_>| {
            (timer.event.at, timer.event.node) == (event.at, event.node)
        };
        if let Some(timer) = self.fired_timer.take_if(same) {
            self.push_as(
                timer.index,
                timer.event,
                Rank::Minor,
                format!("timer {}", terse(&timer.event.text)),
            );
        }
        self.push_as(self.event, event, rank, text);
    }

    /// Adds a line that belongs to the event with this index.
    fn push_as(&mut self, index: usize, event: &TraceEvent, rank: Rank, text: String) {
        let (at, node) = (event.at, event.node.index());
        let about = about(event).to_owned();
        let times = self.counts.entry((node, text.clone())).or_default();
        *times += 1;
        let repetitive = *times > 2 || self.noise.contains(&&*about);
        let rank = if repetitive && (rank > Rank::Written || event.what == EventKind::Mark) {
            Rank::Repeat
        } else {
            rank
        };
        self.lines.push(Line { event: index, at, node, text, about, rank, verb: None });
    }

    fn write(&mut self, event: &TraceEvent, verb: &'static str, about: &str) {
        self.push(event, Rank::Written, format!("{verb} {about}"));
        if let Some(line) = self.lines.last_mut() {
            line.verb = Some(verb);
        }
    }

    /// Adds the line for a service's send. Its bytes have no type, so a message that differs from
    /// an earlier one only in its numbers counts as a heartbeat or a retry.
    fn send(&mut self, event: &TraceEvent, about: &str, peer: &str) {
        let shape = event.text.replace(|c: char| c.is_ascii_digit(), "");
        let times = self.shapes.entry((event.node, event.origin, shape)).or_default();
        *times += 1;
        let most = if matches!(event.origin, Some(Origin::Call(_))) { 2 } else { 1 };
        let rank = if *times <= most { Rank::Written } else { Rank::Repeat };
        self.push(event, rank, format!("{about} ─▶ {peer}"));
    }

    fn decisive(&mut self, event: &TraceEvent, text: String) {
        self.push(event, Rank::Decisive, text);
    }

    /// Adds the line for an operation's start or end.
    fn operation(&mut self, event: &TraceEvent, text: String) {
        if event.tag() == Some(Tag::Cited) {
            self.cited.insert(event.origin);
        }
        let is_cited = self.cited.contains(&event.origin);
        self.push(event, if is_cited { Rank::Decisive } else { Rank::Vital }, text);
    }

    fn vital(&mut self, event: &TraceEvent, text: String) {
        self.push(event, Rank::Vital, text);
    }

    fn push_by_origin(&mut self, event: &TraceEvent, text: String) {
        let turns = matches!(event.what, EventKind::Mark | EventKind::Lifted);
        let rank = match event.origin {
            _ if turns && !self.noise.is_empty() => Rank::Milestone,
            Some(Origin::Call(_) | Origin::Fault(_)) => Rank::Caused,
            // If the scenario declares which messages are noise, then other background events, such
            // as an election, matter.
            _ if !self.noise.is_empty() => Rank::Caused,
            Some(Origin::Boot(_) | Origin::Heal) | None => Rank::Minor,
        };
        self.push(event, rank, text);
    }

    /// Returns whether this event repeats the previous message, to another receiver.
    fn is_broadcast(&self, event: &TraceEvent) -> bool {
        let sent = matches!(event.what, EventKind::Send | EventKind::Fault);
        sent && event.peer.is_some()
            && self.last.is_some_and(|last| {
                // Each system call takes a moment.
                let gap = if self.has_syscalls { 100_000 } else { 0 };
                (last.what, last.node, &last.text) == (event.what, event.node, &event.text)
                    && event.at.abs_diff(last.at) <= gap
            })
    }

    /// Returns whether this message has the same name as an operation that its sender has just
    /// invoked, and so is that operation's request.
    fn is_step(&self, event: &TraceEvent) -> bool {
        self.last.is_some_and(|last| {
            let same = (last.at, last.node, about(last)) == (event.at, event.node, about(event));
            same && last.what == EventKind::Invoke
        })
    }

    /// Returns the fault that caused an event.
    fn cause(&self, event: &TraceEvent) -> Option<&'a Fault> {
        match event.origin {
            Some(Origin::Fault(id)) => self.faults.get(&id).copied(),
            _ => None,
        }
    }

    /// Adds the line for a fault's injection, or for damage that it caused.
    fn fault(&mut self, event: &TraceEvent, peer: &str) {
        let fault = self.cause(event);
        let id = fault.map(|fault| fault.id);
        if id.is_none_or(|id| !self.injected.contains_key(&id)) {
            let text = fault.map_or(event.text.clone(), |fault| {
                describe_with(&fault.kind, |node| self.name(node).to_owned())
            });
            let text = match fault.map(|fault| &fault.place) {
                Some(Place::Message(_)) if self.has_syscalls => format!("{} ─▶ {peer}", event.text),
                Some(Place::Call(_)) if self.has_syscalls => event.text.clone(),
                _ if self.is_verbatim => event.text.clone(),
                // The case has the planned length, and a service's event the real one.
                _ if self.has_syscalls && fault.is_some_and(has_length) => event.text.clone(),
                _ => text,
            };
            self.shapes.clear();
            self.injected.extend(id.map(|id| (id, (event.at, false))));
            // The write is shown on the line above, and would otherwise look complete.
            let during = |place: &Place| matches!(place, Place::Effect { edge: Edge::During, .. });
            let suffix = match fault {
                Some(fault) if during(&fault.place) && self.has_just_written(event) => {
                    ", during that write"
                }
                _ => "",
            };
            return self.decisive(event, format!("FAULT {text}{suffix}"));
        }
        let mut text =
            if self.has_syscalls { event.text.clone() } else { terse_detail(&event.text) };
        if event.peer.is_some() {
            text = format!("{text} ─▶ {peer}");
        }
        let wrote = self.has_just_written(event);
        match self.lines.last_mut() {
            // The fault is the result of that write, so they share a line.
            Some(line) if wrote => {
                line.text = format!("{} ✗ {text}", line.text);
                line.rank = line.rank.min(Rank::Vital);
            }
            _ => self.vital(event, text),
        }
    }

    /// Returns whether the previous event is a write by the same node at the same time.
    fn has_just_written(&self, event: &TraceEvent) -> bool {
        self.last.is_some_and(|last| {
            let writes = [EventKind::Persist, EventKind::Force, EventKind::Snapshot];
            let same = (last.at, last.node) == (event.at, event.node);
            same && writes.contains(&last.what) && !is_initial_write(last)
        })
    }

    /// Adds a line for an arrival, if the message was affected by a fault or repeated. The send
    /// already has its own line.
    fn arrival(&mut self, event: &TraceEvent, about: &str, peer: &str) {
        let text = format!("{about} (from {peer})");
        let again = match event.origin {
            Some(origin) if event.what == EventKind::Request => {
                !self.requests.insert((origin, event.node))
            }
            _ => false,
        };
        if let Some(fate) = self.fate(event) {
            return self.decisive(event, format!("{}: {text}", self.label(fate)));
        }
        if again {
            let fault = event.origin.is_some_and(|call| self.again.remove(&call));
            let rank = if fault { Rank::Vital } else { Rank::Minor };
            return self.push(event, rank, format!("repeated request: {text}"));
        }
        let slow = |kind: &Kind| match kind {
            Kind::SlowLink { from, to, by, lasts }
                if Some(*from) == event.peer && *to == event.node =>
            {
                Some((*by, *lasts))
            }
            _ => None,
        };
        if let Some(rank) = self.slowed(event, slow) {
            self.push(event, rank, format!("delayed: {text}"));
        }
    }

    /// Adds the line for a dropped message.
    fn lost(&mut self, event: &TraceEvent, peer: &str) {
        let text = format!("{} (from {peer})", terse_detail(&event.text));
        match self.fate(event) {
            // The drop reason already names the fault.
            Some(Kind::Loss | Kind::Corrupt) => {
                self.decisive(event, format!("FAULT {text}"));
            }
            Some(fate) => self.decisive(event, format!("{}, ✗ {text}", self.label(fate))),
            None => self.push_by_origin(event, format!("✗ {text}")),
        }
    }

    fn label(&self, fault: &Kind) -> String {
        format!("FAULT {}", describe_with(fault, |node| self.name(node).to_owned()))
    }

    /// Returns the fault that affected this message, if any.
    fn fate(&mut self, event: &TraceEvent) -> Option<&'a Kind> {
        let kinds = self.fates.of_message(event);
        let times = match kinds {
            [] => return None,
            _ => self.arrived.entry(address(event)?).or_default(),
        };
        *times += 1;
        let reason = event.dropped().map(|(reason, _)| reason);
        kinds.iter().copied().find(|kind| match kind {
            Kind::Loss => reason == Some(LOST),
            Kind::Corrupt => matches!(reason, None | Some(CORRUPT)),
            // Show the second arrival as the duplicate.
            Kind::Duplicate { .. } => *times > 1,
            _ => *times == 1 && !kinds.iter().any(|kind| matches!(kind, Kind::Duplicate { .. })),
        })
    }

    /// Returns a rank if a slow link or slow sync delayed this event. The first event that each
    /// fault delays is ranked `Vital`.
    fn slowed(
        &mut self,
        event: &TraceEvent,
        slow: impl Fn(&Kind) -> Option<(Duration, Duration)>,
    ) -> Option<Rank> {
        self.injected.iter_mut().find_map(|(id, (since, seen))| {
            let (by, lasts) = slow(&self.faults.get(id)?.kind)?;
            let late = *since + nanos(by);
            let during = (late..=late + nanos(lasts)).contains(&event.at);
            during.then(|| if std::mem::replace(seen, true) { Rank::Caused } else { Rank::Vital })
        })
    }

    fn invoke(&mut self, event: &'a TraceEvent, about: &str) {
        let to = event.origin.filter(|_| event.incarnation == 0);
        let to = to.and_then(|origin| self.first_targets.get(&origin));
        let to = to.filter(|to| !about.ends_with(&format!(" at {}", self.name(**to))));
        let to = to.map_or(String::new(), |to| format!(" ─▶ {}", self.name(*to)));
        // A protocol's messages and verdicts refer to a client's operation by its number.
        let number = match event.origin {
            Some(Origin::Call(call)) if event.incarnation == 0 && !self.has_syscalls => {
                format!(" (call {call})")
            }
            _ => String::new(),
        };
        self.operation(event, format!("invoke {about}{to}{number}"));
        if let (Some(Origin::Call(call)), false) = (event.origin, self.healed) {
            let fates = self.fates.of_call(call);
            self.client_faults.extend(fates.map(|(after, kind)| (event.at + after, event, kind)));
            self.client_faults.sort_dyn_by_key(|(at, ..)| *at);
        }
    }

    fn end(&mut self, event: &TraceEvent, text: String) {
        self.client_faults.retain(|(_, call, _)| call.origin != event.origin);
        self.operation(event, text);
    }

    /// Adds the lines for the client faults that are due by `now`.
    fn add_client_faults(&mut self, now: u64) {
        let due = self.client_faults.partition_point(|(at, ..)| *at <= now);
        for (at, call, kind) in self.client_faults.drain(..due).collect::<Vec<_>>() {
            if !matches!(kind, Kind::ClientCrash { .. }) {
                self.again.extend(call.origin);
            }
            if !self.healed || !matches!(kind, Kind::ClientCrash { .. }) {
                self.decisive(&TraceEvent { at, ..call.clone() }, self.label(kind));
            }
        }
    }
}

/// Returns whether the heal can end a fault before its planned time.
fn has_length(fault: &Fault) -> bool {
    use FaultKind::{Crash, Cut, Pause, PowerLoss, Reboot, SlowLink, SlowSync};
    matches!(fault.kind.kind(), Crash | Cut | Pause | PowerLoss | Reboot | SlowLink | SlowSync)
}

/// Returns whether an event is part of a node's very first start, when it writes its initial state.
fn is_initial_write(event: &TraceEvent) -> bool {
    event.at == 0 && event.incarnation == 1 && event.origin == Some(Origin::Boot(event.node.0))
}

/// Returns the name of an event's message, record or timer.
pub(super) fn about(event: &TraceEvent) -> &str {
    let text = match event.what {
        EventKind::Fault | EventKind::Lifted | EventKind::Mark => "",
        EventKind::Drop => event.dropped().map_or("", |(_, about)| about),
        _ => &event.text,
    };
    let end = text.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(text.len());
    &text[..end]
}
