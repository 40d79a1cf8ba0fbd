//! Answers an HTTP request with an error, as a proxy between a connection's ends does.
//!
//! This is one of the ways in which `breaks` ends a connection: the server sees it close, and the
//! caller reads a status first. The proxy acknowledges and discards whatever the caller still
//! sends, because a reset would hide that status. An error may *repeat* for the caller's next
//! attempts, to outlast the retries of its library.
//!
//! An error can replace a request or a reply only at the send that *opens* it. That is the first
//! send of the message on which its receiver could act.

use super::State;
use super::output::{Content, Flow, Segment};
use crate::id::Id;
use crate::log::Activity;
use crate::state::Kernel;
use crate::trigger::ConnectionFault;
use std::collections::{BTreeMap, BTreeSet};
use wire::http::{Conversation, Transport};
use world::parts::{Breakage, ErrorStatus, Phase, nanos};

const SECOND: u64 = 1_000_000_000;
/// The margin for a retry, in nanoseconds. After an attempt, the error waits for the next one for
/// this long, plus the time since the first error. That covers a backoff that doubles, and
/// a fixed one of half a minute.
const RETRY_GAP: u64 = 35 * SECOND;
/// The amount added to the logged stream offsets of an injected error, so that the caller's read of
/// it is not matched with a send of the server.
const FORGED_OFFSET: u64 = 1 << 48;

/// Two machines that have had a connection which may carry HTTP.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct HttpLink {
    /// The machine that has connected.
    pub caller: Id,
    /// The machine that has accepted the connection.
    pub server: Id,
    /// The protocol that was detected on the connection.
    pub transport: Transport,
}

/// An injected error that also answers the retries of a request.
struct Repeat {
    /// The fault, with the number of attempts that are left as its `repeats`.
    fault: ConnectionFault,
    caller: Id,
    server: Id,
    /// The method and the target of the request.
    title: String,
    began_at: u64,
    /// The time after which the caller is assumed to have stopped retrying.
    ends_at: u64,
    /// The time at which the error ends even if the caller goes on.
    limit: u64,
}

/// An HTTP error that was injected on one connection.
#[derive(Clone, Copy)]
pub struct Answer {
    /// Its status.
    pub status: ErrorStatus,
    /// The sequence number at which it starts in the stream from the server.
    pub sequence: u64,
    /// Whether its body is the status's reason phrase, and not empty.
    has_body: bool,
    is_sent: bool,
}

/// The HTTP state of all connections between different machines. The maps are keyed by connection
/// number.
#[derive(Default)]
pub(super) struct Http {
    conversations: BTreeMap<usize, Conversation>,
    answers: BTreeMap<usize, Answer>,
    repeats: Vec<Repeat>,
    links: BTreeSet<HttpLink>,
    /// The machines that are each machine's dependencies.
    dependencies: BTreeMap<Id, Vec<Id>>,
}

impl Http {
    /// Starts to parse a new connection's bytes as HTTP.
    pub(super) fn follow(&mut self, connection: usize) {
        self.conversations.insert(connection, Conversation::default());
    }

    pub(super) fn forget(&mut self, connection: usize) {
        self.conversations.remove(&connection);
    }

    /// Returns the offset under which to log a read at `offset`. See [`FORGED_OFFSET`].
    pub(super) fn logged_offset(&self, flow: Option<Flow>, offset: u64) -> u64 {
        let callers = flow.filter(|flow| flow.initiator);
        match callers.and_then(|flow| self.answers.get(&flow.number)) {
            Some(answer) if offset >= answer.sequence => offset + FORGED_OFFSET,
            _ => offset,
        }
    }
}

impl Kernel {
    pub(crate) fn http_links(&self) -> Vec<HttpLink> {
        self.net.connections.http.links.iter().copied().collect()
    }

    pub(crate) fn answers(&self) -> BTreeMap<usize, Answer> {
        self.net.connections.http.answers.clone()
    }

    pub(crate) fn set_dependencies(&mut self, machine: Id, dependencies: Vec<Id>) {
        self.net.connections.http.dependencies.insert(machine, dependencies);
    }

    /// Returns the caller of a socket's connection, if its server is one of its dependencies.
    pub(super) fn dependent_of(&self, id: usize) -> Option<Id> {
        let socket = &self.net.tcp[id];
        let flow = socket.flow?;
        let ends = [socket.common.machine, flow.peer?];
        let [caller, server] = if flow.initiator { ends } else { [ends[1], ends[0]] };
        self.net.connections.http.dependencies.get(&caller)?.contains(&server).then_some(caller)
    }

    /// Returns whether a caller may still try again, and would get an error.
    pub(crate) fn is_repeating_error(&self) -> bool {
        self.net.connections.http.repeats.iter().any(|repeat| self.now < repeat.ends_at)
    }

    pub(crate) fn end_repeated_errors(&mut self) {
        self.net.connections.http.repeats.clear();
    }

    /// Parses a send, whose bytes have just been queued. Returns whether an error can replace it.
    pub(super) fn follow_http(&mut self, id: usize, bytes: &[u8]) -> bool {
        let socket = &self.net.tcp[id];
        let Some(flow @ Flow { peer: Some(peer), .. }) = socket.flow else { return false };
        let http = &mut self.net.connections.http;
        let Some(conversation) = http.conversations.get_mut(&flow.number) else { return false };

        let was_known = conversation.transport().is_some();
        let opens = match flow.initiator {
            true => conversation.add_request(bytes),
            false => conversation.add_reply(bytes),
        };
        if !was_known && let Some(transport) = conversation.transport() {
            http.links.insert(HttpLink { caller: socket.common.machine, server: peer, transport });
        }

        // Stop parsing bytes that cannot be followed, unless an error needs the conversation.
        if conversation.is_lost() && !opens && !http.answers.contains_key(&flow.number) {
            http.forget(flow.number);
        }
        opens && self.has_room_for_answer(id, bytes.len())
    }

    /// Returns whether the connection is open, and the server has sent all its earlier replies, so
    /// that an error would follow them. `len` is the length of the current send.
    fn has_room_for_answer(&self, id: usize, len: usize) -> bool {
        let Some(other) = self.other_end(id).map(|other| &self.net.tcp[other]) else {
            return false;
        };
        let socket = &self.net.tcp[id];
        let is_request = socket.flow.is_some_and(|flow| flow.initiator);
        if is_request {
            matches!(other.state, State::SynReceived | State::Established) && other.unsent() == 0
        } else {
            socket.unsent() == len
        }
    }

    /// Returns the fault to apply if the request that a socket has just opened is a retry of one
    /// whose error repeats. Each such retry uses up one repeat.
    pub(super) fn take_repeat(&mut self, id: usize) -> Option<ConnectionFault> {
        let socket = &self.net.tcp[id];
        let flow = socket.flow.filter(|flow| flow.initiator)?;
        let http = &mut self.net.connections.http;
        let title = http.conversations.get(&flow.number)?.title();

        http.repeats.retain(|repeat| self.now < repeat.ends_at);
        let is_due = |repeat: &Repeat| {
            repeat.caller == socket.common.machine
                && Some(repeat.server) == flow.peer
                && repeat.title == title
        };
        let index = http.repeats.iter().position(is_due)?;
        let repeat = &mut http.repeats[index];

        // With exponential backoff, the wait for the next attempt may be as long as all earlier
        // waits together.
        let so_far = self.now - repeat.began_at;
        repeat.ends_at = self.now.saturating_add(so_far + RETRY_GAP).min(repeat.limit);

        // Whatever the first error was, each retry gets a 503 before it reaches the server.
        let mut fault = ConnectionFault { phase: Phase::Request, ..repeat.fault };
        if let Breakage::Answer { status, repeats, .. } = &mut fault.breakage {
            *status = ErrorStatus::UNAVAILABLE;
            *repeats = 0;
        }
        match &mut repeat.fault.breakage {
            Breakage::Answer { repeats: left @ 2.., .. } => *left -= 1,
            _ => _ = http.repeats.remove(index),
        }
        Some(fault)
    }

    /// Replaces the message that a socket has just opened by an error.
    pub(super) fn answer_with_error(&mut self, id: usize, fault: &ConnectionFault) {
        let Breakage::Answer { status, repeats, lasts, .. } = fault.breakage else {
            return;
        };
        let Some(other) = self.other_end(id) else { return };
        let is_request = self.net.tcp[id].flow.is_some_and(|flow| flow.initiator);
        let [calling, serving] = if is_request { [id, other] } else { [other, id] };
        let [caller, server] = [calling, serving].map(|end| self.net.tcp[end].common.machine);
        let Some(flow) = self.net.tcp[calling].flow else { return };

        // The server sees the caller close, after the bytes that it has got already.
        let [requested, replied] = [calling, serving].map(|end| self.net.tcp[end].sender.next);
        let content = Content::Data { sequence: requested, bytes: Vec::new(), fin: true };
        self.transmit(caller, Segment { flow, acknowledged: replied, window_end: 0, content });
        self.net.connections.broken.insert(flow.number, fault.breakage);

        let http = &mut self.net.connections.http;
        let conversation = http.conversations.get(&flow.number);

        // A client may print only the body, as `curl -s` does. An empty one would look like a
        // missing value.
        let has_body = conversation.is_some_and(|own| !own.title().starts_with("HEAD "));
        http.answers
            .insert(flow.number, Answer { status, sequence: replied, has_body, is_sent: false });
        let Some(conversation) = conversation else { return };
        if repeats > 0 {
            let limit = self.now.saturating_add(nanos(lasts));
            http.repeats.push(Repeat {
                fault: *fault,
                caller,
                server,
                title: conversation.title().to_owned(),
                began_at: self.now,
                ends_at: self.now.saturating_add(RETRY_GAP).min(limit),
                limit,
            });
        }

        let title = conversation.short_title();
        let when = if is_request { "before" } else { "after" };
        let text = format!("answers {title} with {status}, {when} its effect");
        self.record(server, Activity::Answer(fault.id), Some(caller), text, &[]);
        self.send_answer_if_due(calling);
    }

    /// Sends the pending error of a caller's connection, once the caller has sent its whole request
    /// or shut down its sending side. Many clients read nothing until they have finished sending.
    pub(super) fn send_answer_if_due(&mut self, id: usize) {
        let socket = &self.net.tcp[id];
        let Some(flow @ Flow { initiator: true, peer: Some(server), .. }) = socket.flow else {
            return;
        };
        let Http { conversations, answers, .. } = &mut self.net.connections.http;
        let Some(answer) = answers.get_mut(&flow.number).filter(|answer| !answer.is_sent) else {
            return;
        };
        let is_whole = conversations.get(&flow.number).is_none_or(Conversation::awaits_reply);
        if !is_whole && socket.sender.fin.is_none() {
            return;
        }

        answer.is_sent = true;
        let Answer { status, sequence, has_body, .. } = *answer;
        let reason = status.reason();
        let body = if has_body { reason } else { "" };
        let len = body.len();
        let reply = format!(
            "HTTP/1.1 {status} {reason}\r\nConnection: close\r\nContent-Length: {len}\r\n\r\n{body}"
        );
        let content = Content::Data { sequence, bytes: reply.into_bytes(), fin: true };

        let caller = socket.common.machine;
        let acknowledged = socket.sender.next;
        let flow = flow.reversed(caller);
        self.put_on_link(server, caller, Segment { flow, acknowledged, window_end: 0, content });
    }

    /// Acknowledges a caller's segment in the place of its server, which never gets it.
    pub(super) fn swallow(&mut self, caller: Id, server: Id, segment: &Segment) {
        let acknowledged = match &segment.content {
            Content::Data { sequence, bytes, fin } => {
                sequence + bytes.len() as u64 + u64::from(*fin)
            }
            _ => 0,
        };
        let flow = segment.flow.reversed(caller);
        let window_end = u64::MAX;
        let content = Content::Ack;
        self.put_on_link(server, caller, Segment { flow, acknowledged, window_end, content });
    }
}
