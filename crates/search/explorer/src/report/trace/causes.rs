//! Ties a protocol's lines to their causes, so that hiding lines does not hide why a node acted.
//!
//! A trace names the input that caused each write: a message, a request or a timer. The heap engine
//! records a message when it arrives, not when it is handled, so the latest arrival need not be the
//! cause. The engine therefore tags each write with the number of arrivals still queued. For
//! example, after three arrivals, a write with a backlog of 1 comes from handling the second.

use super::lines::about;
use super::model::{Line, Rank, Row};
use super::terse::terse;
use node::NodeId;
use rustc_hash::{FxHashMap, FxHashSet};
use world::parts::Tag;
use world::{EventKind, TraceEvent};

/// A write's cause is not repeated if it appears within this many rows above the write.
const NEARBY_ROWS: usize = 4;
/// How many of a node's lines are kept before a fault that hits it.
const BEFORE_FAULT: usize = 2;
/// How many of a node's lines are kept after a fault that hits it.
const AFTER_FAULT: usize = 3;
/// Lines are kept around faults only if the run has at most this many faults. A run with more is
/// assumed not to be shrunk, so that most of its faults are irrelevant.
const MAX_FAULTS: usize = 2;

/// The inputs of one incarnation of a node, as indices of events.
#[derive(Default)]
struct Inbox {
    /// The messages and requests. The node handles them in this order.
    arrivals: Vec<usize>,
    /// How many of `arrivals` the node is known to have started handling.
    taken: usize,
    /// The input of the node's latest handler. `None` until it handles one after starting.
    current: Option<usize>,
}

impl Inbox {
    /// Marks all arrivals as taken, except those that were still queued at `event`.
    fn advance_to(&mut self, event: &TraceEvent) {
        let waiting = match &event.tag {
            Some(Tag::Backlog(count)) => (*count).into(),
            _ => 0,
        };

        let taken = self.arrivals.len().saturating_sub(waiting);
        if taken > self.taken {
            self.taken = taken;
            self.current = Some(self.arrivals[taken - 1]);
        }
    }
}

/// Maps each write to the message, request or timer whose handler made it, by event index.
fn causes_of_writes(events: &[TraceEvent]) -> FxHashMap<usize, usize> {
    let mut inboxes = FxHashMap::<NodeId, Inbox>::default();
    let mut causes = FxHashMap::default();

    for (index, event) in events.iter().enumerate() {
        let inbox = inboxes.entry(event.node).or_default();
        match event.what {
            EventKind::Boot => *inbox = Inbox::default(),
            EventKind::Receive | EventKind::Request => inbox.arrivals.push(index),
            EventKind::Timer => {
                inbox.advance_to(event);
                inbox.current = Some(index);
            }
            EventKind::Persist | EventKind::Force => {
                inbox.advance_to(event);
                causes.extend(inbox.current.map(|cause| (index, cause)));
            }
            _ => {}
        }
    }
    causes
}

/// Appends `(on CAUSE)` to each shown write, unless a row just above already shows that cause.
pub(super) fn name_causes(
    rows: &mut [Row],
    events: &[TraceEvent],
    names: &[String],
    noise: &[&str],
) {
    let causes = causes_of_writes(events);

    for position in 0..rows.len() {
        let (above, rest) = rows.split_at_mut(position);
        let Row::Shown(write) = &mut rest[0] else { continue };
        if write.verb.is_none() {
            continue;
        }
        let Some(&cause) = causes.get(&write.event) else { continue };

        let nearby = above.iter().rev().take(NEARBY_ROWS).filter_map(Row::line);
        let is_shown = nearby.filter(|line| line.kind(events).is_some()).any(|line| {
            let is_same_handler = causes.get(&line.event) == Some(&cause);
            line.event == cause || is_same_handler || sends(&events[line.event], &events[cause])
        });
        if !is_shown {
            let cause = describe(&events[cause], &write.text, names, noise);
            write.text.push_str(&format!(" (on {cause})"));
        }
    }
}

/// Returns whether `event` sends the message or request of `arrival`. The receiver is not compared,
/// because a broadcast's line belongs to its first send.
fn sends(event: &TraceEvent, arrival: &TraceEvent) -> bool {
    let is_same_message = match event.what {
        EventKind::Send => event.text == arrival.text,
        // A node's own operation shares its line with the message of the same name.
        EventKind::Invoke => about(event) == about(arrival),
        _ => false,
    };
    is_same_message && arrival.peer == Some(event.node) && arrival.origin == event.origin
}

/// Describes the input that caused the line `write`.
fn describe(input: &TraceEvent, write: &str, names: &[String], noise: &[&str]) -> String {
    let text = terse(&input.text);
    let Some(sender) = input.peer.and_then(|peer| names.get(peer.index())) else {
        return format!("timer {text}");
    };

    // A message's name is enough if the write repeats its fields, or if it is routine.
    let name = about(input);
    let mut fields = text.trim_prefix(name).split_whitespace();
    let is_repeated = fields.all(|field| write.split(' ').any(|word| word == field));
    let is_brief = !name.is_empty() && (is_repeated || noise.contains(&name));
    format!("{} from {sender}", if is_brief { name } else { &text })
}

/// Keeps a node's lines around each fault that hits it. For a node that writes nothing, only its
/// messages show what the fault has changed.
pub(super) fn keep_around_faults(lines: &mut [Line], events: &[TraceEvent]) {
    let is_injection =
        |line: &Line| line.rank == Rank::Decisive && line.kind(events) == Some(EventKind::Fault);
    let faults = Vec::from_iter((0..lines.len()).filter(|index| is_injection(&lines[*index])));
    if faults.len() > MAX_FAULTS {
        return;
    }

    for fault in faults {
        let node = lines[fault].node;
        let is_context = |line: &&mut Line| {
            let is_action = matches!(line.kind(events), Some(EventKind::Send | EventKind::Mark));
            is_action && line.node == node && line.rank == Rank::Caused
        };

        let (before, after) = lines.split_at_mut(fault);
        let before = before.iter_mut().rev().filter(is_context).take(BEFORE_FAULT);
        let after = after.iter_mut().filter(is_context).take(AFTER_FAULT);
        for line in before.chain(after) {
            line.rank = Rank::Written;
        }
    }
}

/// Adds a line for the first timer of each name on each node, if that timer has no line because its
/// handler did nothing visible. Such a timer may still have changed what the node does later, as
/// when a lease expires in memory.
pub(super) fn add_silent_timers(lines: &mut Vec<Line>, events: &[TraceEvent], noise: &[&str]) {
    let mut seen = FxHashSet::default();

    for (index, event) in events.iter().enumerate() {
        let name = about(event);
        let node = event.node.index();
        if event.what != EventKind::Timer || noise.contains(&name) || !seen.insert((node, name)) {
            continue;
        }

        let position = lines.partition_point(|line| line.event < index);
        let next = lines[position..].iter().find(|line| line.node == node);
        if next.is_some_and(|line| line.event > index && line.rank == Rank::Caused) {
            let line =
                Line::new(index, event, Rank::Minor, format!("timer {}", terse(&event.text)));
            lines.insert(position, Line { about: name.to_owned(), ..line });
        }
    }
}

#[test]
fn a_write_is_caused_by_the_input_being_handled_and_not_by_the_latest() {
    use EventKind::{Boot, Force, Receive, Timer};
    let event = |what| TraceEvent::new(0, NodeId(0), what, "");
    let mut events = [Receive, Receive, Force, Timer, Force, Force, Boot, Force].map(event);
    // The second message waits until the timer has been handled.
    events[2..=4].iter_mut().for_each(|event| event.set_backlog(1));

    let causes = causes_of_writes(&events);
    let causes = [2, 4, 5, 7].map(|write| causes.get(&write).copied());
    assert_eq!(causes, [Some(0), Some(3), Some(1), None]);
}
