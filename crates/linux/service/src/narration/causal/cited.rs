//! Keeps the request and the reply of each operation that the verdict cites, or that is related to
//! those.
//!
//! An operation's result is only its client's opinion: `ok 3` may rest on the reply `{"code": 1}`.
//! So the messages behind it are never hidden, however long the trace is. An operation can send
//! many, and the last ones decide its result. Earlier ones compete for space like any other line.
//!
//! A request is *decoded* if its protocol is known, as SQL and HTTP are, and *opaque* otherwise.

use super::{Chooser, Reason, is_operation};
use crate::narration::Meaning;
use history::Intent;
use std::ops::Range;
use world::EventKind;
use world::parts::Tag;

/// The maximum number of decoded requests kept for one operation: enough for a read, a write and
/// their `COMMIT`.
const MAX_DECODED: usize = 3;
/// The maximum number of sends kept for an opaque request, and likewise for its reply. A header
/// often has a send of its own.
const MAX_SENDS: usize = 3;

impl Chooser<'_> {
    /// Adds the cited and the related operations, with their requests and replies.
    pub(super) fn add_cited(&mut self) {
        for invoke in self.invokes() {
            let is_related = self.means(invoke, Meaning::Related);
            if !is_related && self.event(invoke).tag != Some(Tag::Cited) {
                continue;
            }

            let end = self.end_of(invoke);
            let mut lines = vec![invoke];
            lines.extend(self.last_decoded(invoke, end));
            lines.extend(self.last_opaque(invoke, invoke + 1..end.unwrap_or(self.lines.len())));

            if is_related {
                self.related_lines += lines.len() + usize::from(end.is_some());
            }
            self.promote(lines, Reason::Cited);
        }
    }

    /// Returns the line with the result of the operation that starts at the line `invoke`.
    fn end_of(&self, invoke: usize) -> Option<usize> {
        let start = self.event(invoke);
        (invoke + 1..self.lines.len()).find(|line| {
            let event = self.event(*line);
            is_operation(event) && (event.node, event.origin) == (start.node, start.origin)
        })
    }

    /// Returns the last decoded requests of an operation. A request's line is where its server has
    /// read it, which may be after the client has given up.
    fn last_decoded(&self, invoke: usize, end: Option<usize>) -> Vec<usize> {
        let client = self.lines[invoke].node;
        let open = self.lines[invoke].at..=end.map_or(u64::MAX, |end| self.lines[end].at);

        let mut requests = Vec::new();
        let mut logins = Vec::new();
        for (line, placed) in self.placed.iter().enumerate().skip(invoke) {
            let Some(placed) = *placed else { continue };
            let exchange = placed.exchange;
            if placed.line.node != client || !open.contains(&exchange.sent_at) {
                continue;
            }

            if exchange.intent == Intent::Session {
                logins.push(line);
            } else {
                requests.push(line);
            }
        }

        // A login matters only if the operation has got no further.
        if requests.is_empty() {
            return Vec::from_iter(logins.pop());
        }
        requests.split_off(requests.len().saturating_sub(MAX_DECODED))
    }

    /// Returns the sends of an operation's last opaque request, and those of its reply. `open` has
    /// the lines between the operation's start and its end.
    fn last_opaque(&self, invoke: usize, open: Range<usize>) -> Vec<usize> {
        let client = self.event(invoke).node;
        let is_request = |line: &usize| self.event(*line).node == client;
        let is_reply = |line: &usize| {
            let event = self.event(*line);
            event.what == EventKind::Reply && event.peer == Some(client)
        };

        let opaque = open.filter(|line| self.is_opaque(*line));
        let messages = Vec::from_iter(opaque.filter(|line| is_request(line) || is_reply(line)));

        // A client may acknowledge the reply, so its last send need not be the request.
        let replied = messages.iter().rposition(is_reply).map_or(0, |index| index + 1);
        let (answered, unanswered) = messages.split_at(replied);
        let turns = answered.chunk_by(|line, next| is_reply(line) == is_reply(next));

        let mut lines = Vec::new();
        for turn in turns.rev().take(2).chain([unanswered]) {
            lines.extend(turn.iter().rev().take(MAX_SENDS));
        }
        lines
    }
}
