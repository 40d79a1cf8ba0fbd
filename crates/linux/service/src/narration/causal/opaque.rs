//! Decides which *opaque* messages a trace shows: those of a protocol without a decoder.
//!
//! Nothing says whether such a message changes data. So the trace has all that follow the
//! operations behind the failure, except the *idle* ones, which the system also sends by itself.
//! For a broker, that leaves the publishes, deliveries and acknowledgments, without the pings.

use super::decoded::Interest;
use super::{Chooser, Reason, is_message, is_operation};
use crate::narration::exchanges::BURST_GAP;
use explorer::trace::parts::{FxHashMap, FxHashSet, clip};
use world::parts::Tag;
use world::{EventKind, TraceEvent};

/// A system is *quiet* once this many nanoseconds have passed since the last operation, fault or
/// boot.
const QUIET_AFTER: u64 = 500_000_000;
/// The maximum length of a keepalive, such as `"PING"` or `c0 00`. It is too short to hold an id.
const MAX_KEEPALIVE: usize = 8;
/// A longer word is probably a random id, even without a digit.
const MAX_WORD: usize = 20;
/// How many messages of one [`shape`] and link are promoted between two operations or faults.
const MAX_SAME: usize = 2;
/// The maximum number of lines that opaque messages add to a trace's length.
const MAX_EXTRA_LINES: usize = 12;
/// How many characters at the end of a line are never cut, because they name the receiver.
const KEPT_END: usize = 44;

/// Returns a message's text, without the note that it was late.
fn contents(event: &TraceEvent) -> &str {
    if let Some(Tag::Late(contents)) = &event.tag { contents } else { &event.text }
}

/// Returns a message's *shape*: its words without ids, which stay the same when it is repeated. A
/// message without quoted text is returned whole, since only its bytes distinguish it.
fn shape(event: &TraceEvent) -> String {
    let text = contents(event);
    if !text.contains('"') {
        return text.to_owned();
    }

    let words = text.split(|letter: char| !letter.is_alphanumeric());
    words.filter(|word| word.len() <= MAX_WORD && !word.contains(char::is_numeric)).collect()
}

/// Cuts the line of a message to a width, but keeps its receiver.
pub(super) fn clip_message(text: &str, width: usize) -> String {
    match text.char_indices().nth_back(KEPT_END - 1) {
        Some((end, _)) => clip(&text[..end], width - KEPT_END) + &text[end..],
        None => text.to_owned(),
    }
}

impl Chooser<'_> {
    pub(super) fn is_opaque(&self, line: usize) -> bool {
        self.placed[line].is_none() && is_message(self.event(line))
    }

    /// Ranks the opaque messages between the system's machines.
    pub(super) fn add_opaque(&mut self) {
        let servers = self.machines.servers;
        let messages = Vec::from_iter((0..self.lines.len()).filter(|&line| {
            self.is_opaque(line)
                && self.event(line).what == EventKind::Send
                && self.lines[line].node < servers
        }));
        let idle_shapes = self.idle_shapes();
        let idle = self.idle_lines(&messages, &idle_shapes);
        let interests = self.interests(&self.find_causes(&self.invokes()));

        let mut counts = FxHashMap::default();
        let mut busy_until = 0;
        for (line, interest) in interests.into_iter().enumerate() {
            let event = self.event(line);
            if matches!(event.what, EventKind::Invoke | EventKind::Fault) {
                counts.clear();
            }
            if is_operation(event)
                || (self.placed[line].is_some() && self.lines[line].node >= servers)
            {
                busy_until = event.at + QUIET_AFTER;
            }

            if idle.contains(&line) {
                // In a cluster with its own protocol, a heartbeat that a fault has hit can matter.
                if self.is_decoded || self.reasons[line] > Reason::Related {
                    self.reasons[line] = Reason::None;
                }
            } else if interest == Interest::Cause && messages.binary_search(&line).is_ok() {
                let shape = shape(event);
                let reason = if !self.is_decoded || idle_shapes.contains(&shape) {
                    Reason::Step
                } else if event.at < busy_until {
                    Reason::Change
                } else {
                    // This may be a redelivery, but also a subscription after a restart.
                    Reason::Dependency
                };

                let count = counts.entry((event.node, event.peer, shape)).or_insert(0);
                *count += 1;

                if *count <= MAX_SAME {
                    self.promote([line], reason);
                    self.groups[line] = line;
                }
            }
        }

        if self.is_decoded {
            self.put_receivers_first();
        }
    }

    /// Returns how many lines longer than usual the trace may be. Unlike a decoded reply,
    /// an opaque one cannot share the line of its request.
    pub(super) fn extra_lines(&self) -> usize {
        let is_change =
            |line: &usize| self.is_opaque(*line) && self.reasons[*line] == Reason::Change;
        (0..self.lines.len()).filter(is_change).take(MAX_EXTRA_LINES).count()
    }

    /// Gives opaque messages the layout of the decoded requests beside them.
    fn put_receivers_first(&mut self) {
        for line in 0..self.lines.len() {
            let receivers = &self.lines[line].receivers;
            if self.is_opaque(line) && !receivers.is_empty() {
                let receivers = receivers.join(", ");
                self.lines[line].text = format!("─▶ {receivers}  {}", self.event(line).text);
            }
        }
    }

    /// Returns the shapes that are sent before any client acts, or repeatedly in a quiet system.
    fn idle_shapes(&self) -> FxHashSet<String> {
        let is_request =
            |event: &&TraceEvent| event.what == EventKind::Invoke && !self.is_final(event);
        let operations = self.events.iter().filter(is_request).count();
        let servers = self.machines.servers;

        let mut idle = FxHashSet::default();
        let mut counts = FxHashMap::default();
        let mut is_starting = true;
        let mut quiet_from = 0;
        for event in self.events {
            let is_client_send = is_message(event) && event.node.index() >= servers;
            let is_change =
                matches!(event.what, EventKind::Fault | EventKind::Lifted | EventKind::Boot);
            is_starting &= !is_client_send && !is_operation(event);

            if is_client_send || is_operation(event) || is_change {
                quiet_from = event.at + QUIET_AFTER;
            } else if event.what == EventKind::Send && (is_starting || event.at >= quiet_from) {
                let count = counts.entry(shape(event)).or_insert(0);
                *count += 1;

                // Each operation may queue a job that is delivered late, or more than once. So a
                // shape is idle only if it is more frequent than such jobs explain.
                let is_keepalive = contents(event).len() <= MAX_KEEPALIVE;
                let explained = if is_keepalive { 1 } else { MAX_SAME * operations };
                if is_starting || *count > explained {
                    idle.insert(shape(event));
                }
            }
        }
        idle
    }

    /// Returns those `messages` that are idle, given the idle `shapes`.
    ///
    /// A burst between two machines is idle only if all of its messages are. Otherwise the `+OK`
    /// after a publish would be hidden, because a ping is answered with `+OK` too.
    fn idle_lines(&self, messages: &[usize], shapes: &FxHashSet<String>) -> FxHashSet<usize> {
        let mut links = FxHashMap::<_, Vec<usize>>::default();
        for &line in messages {
            let sender = Some(self.event(line).node);
            let receiver = self.event(line).peer;
            links.entry((sender.min(receiver), sender.max(receiver))).or_default().push(line);
        }

        let is_close =
            |line: &usize, next: &usize| self.lines[*next].at <= self.lines[*line].at + BURST_GAP;
        let mut idle = FxHashSet::default();
        for burst in links.values().flat_map(|lines| lines.chunk_by(is_close)) {
            if burst.iter().all(|line| shapes.contains(&shape(self.event(*line)))) {
                idle.extend(burst);
            }
        }
        idle
    }
}
