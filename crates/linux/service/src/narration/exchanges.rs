//! Turns decoded requests into the lines of a trace.
//!
//! An *exchange* is a request, such as an SQL statement, with its reply. An *operation* is a call
//! by one of the test's clients, and is *open* until it has a result. For each exchange, this
//! module decides:
//!
//! 1. Where its line stands ([`place`]). That is where the server reads it, because the order at
//!    the server explains a race, and the order of sending may differ.
//! 2. Whether it is *idle* ([`mark_idle`]): the system also sends it without any operation, like a
//!    health check. The module `causal`, which chooses the lines, hides those.
//! 3. Where its reply goes ([`add_replies`]). It shares the request's line, unless that would hide
//!    a wait or misstate the order of events.

use crate::narration::{Exchange, Machines};
use explorer::trace::parts::{FxHashMap, FxHashSet, Line, Rank, clip};
use explorer::trace::time;
use history::Intent;
use world::{EventKind, TraceEvent};

/// A longer pause between two requests ends a burst, in nanoseconds.
pub(super) const BURST_GAP: u64 = 25_000_000;
/// A message that takes longer than this is late, in nanoseconds.
const LATE: u64 = 45_000_000;
/// The width of a request that is repeated beside its late reply.
const REMINDER_WIDTH: usize = 50;
/// How many characters of a reply belong to a [`Shape`]: enough for an HTTP status.
const REPLY_PREFIX: usize = 3;

/// An exchange with its place in the trace.
pub(super) struct Placed<'a> {
    pub(super) exchange: &'a Exchange,
    /// The request's line, which belongs to the machine that sent it.
    pub(super) line: Line,
    /// The index of the machine that it was sent to.
    pub(super) server: usize,
    /// Whether an operation is open at the request's line.
    is_busy: bool,
    /// Whether the system also sends this request without any operation.
    pub(super) is_idle: bool,
}

/// The parts of an exchange that stay the same when it is repeated with other ids or timestamps.
#[derive(Clone, PartialEq, Eq, Hash)]
struct Shape {
    sender: usize,
    server: usize,
    /// The request's words that have no digits.
    words: String,
    reply_prefix: String,
}

/// An event that sends or receives data.
struct Transfer {
    /// The event's index.
    event: usize,
    /// Whether an operation is open.
    is_busy: bool,
    /// The number of operations that have started so far.
    invoked: usize,
}

/// A line that the trace shows, with its exchange if it is a decoded request.
pub(super) struct Chosen<'a> {
    pub(super) line: Line,
    pub(super) placed: Option<&'a Placed<'a>>,
    /// Whether it is a request of a cited or a related operation.
    pub(super) is_cited: bool,
}

impl Placed<'_> {
    fn shape(&self) -> Shape {
        let words = self.exchange.request.split(|letter: char| !letter.is_alphanumeric());
        let reply = self.exchange.reply.as_deref().unwrap_or_default();

        Shape {
            sender: self.line.node,
            server: self.server,
            words: words.filter(|word| !word.contains(char::is_numeric)).collect(),
            reply_prefix: reply.chars().take(REPLY_PREFIX).collect(),
        }
    }

    /// Returns whether `next` follows soon enough to be in the same burst.
    fn is_just_before(&self, next: &Placed<'_>) -> bool {
        next.line.at <= self.line.at + BURST_GAP
    }

    /// Returns whether it is a write, other than one that matched no row.
    pub(super) fn changes_data(&self) -> bool {
        self.exchange.intent == Intent::Write && self.exchange.reply.as_deref() != Some("0 rows")
    }

    /// Returns whether the request was sent by the time `until`, and it or its reply is late or
    /// lost.
    pub(super) fn is_disturbed(&self, until: u64) -> bool {
        let Exchange { sent_at, read_at, replied_at, received_at, reply, .. } = self.exchange;
        let is_late = |sent: u64, read: Option<u64>| read.is_none_or(|at| at > sent + LATE);

        let request_is_late = is_late(*sent_at, *read_at);
        let reply_is_late = replied_at.is_some_and(|at| is_late(at, *received_at));
        *sent_at <= until && (reply.is_none() || request_is_late || reply_is_late)
    }

    /// Formats the reply, or says how far the exchange got.
    fn reply(&self) -> String {
        let Exchange { read_at, replied_at, received_at, reply, forged_status, .. } = self.exchange;
        match (forged_status, reply) {
            (Some(status), Some(reply)) => return format!("→ {reply} ✗ replaced by {status}"),
            (Some(status), None) => return format!("✗ not delivered, and gets {status}"),
            (None, _) => {}
        }

        if read_at.is_none() {
            return "✗ never read".to_owned();
        }
        let Some(reply) = reply else { return "✗ no reply".to_owned() };

        match (replied_at, received_at) {
            (Some(_), None) => format!("→ {reply} ✗ reply never read"),
            (Some(sent), Some(read)) if *read > sent + LATE => {
                format!("→ {reply} ✗ reply read only at {}", time(*read))
            }
            _ => format!("→ {reply}"),
        }
    }
}

/// Returns the exchanges in the order in which their servers have read them.
pub(super) fn place<'a>(
    exchanges: &'a [Exchange],
    events: &[TraceEvent],
    machines: Machines<'_>,
) -> Vec<Placed<'a>> {
    let transfers = transfers_by_time(events);
    let mut all: Vec<_> = exchanges
        .iter()
        .filter_map(|exchange| place_one(exchange, &transfers, events, machines.names))
        .collect();
    all.sort_by_key(|placed| placed.line.event);

    let operations = events.iter().filter(|event| event.what == EventKind::Invoke).count();
    mark_idle(&mut all, operations, machines.servers);
    all
}

/// Indexes the transfers by time, which is how an exchange refers to its events.
fn transfers_by_time(events: &[TraceEvent]) -> FxHashMap<u64, Transfer> {
    let mut transfers = FxHashMap::default();
    let mut invoked = 0;
    let mut completed = 0;

    for (index, event) in events.iter().enumerate() {
        match event.what {
            EventKind::Invoke => invoked += 1,
            EventKind::Ok | EventKind::Fail | EventKind::Info => completed += 1,
            EventKind::Send | EventKind::Reply | EventKind::Receive => {
                let is_busy = invoked > completed;
                transfers.insert(event.at, Transfer { event: index, is_busy, invoked });
            }
            _ => {}
        }
    }

    transfers
}

/// Creates the line of a request. Returns `None` if the run lacks its events or its server.
fn place_one<'a>(
    exchange: &'a Exchange,
    transfers: &FxHashMap<u64, Transfer>,
    events: &[TraceEvent],
    names: &[String],
) -> Option<Placed<'a>> {
    let send = &events[transfers.get(&exchange.sent_at)?.event];
    let server = send.peer?.index();
    let transfer = transfer_to_show(exchange, transfers)?;
    let at = events[transfer.event].at;

    let about = format!("{} #{}", names.get(server)?, exchange.connection);
    let mut text = format!("─▶ {about}  {}", exchange.request);
    if at > exchange.sent_at + LATE {
        text += &format!(" (sent at {})", time(exchange.sent_at));
    }

    let line = Line {
        event: transfer.event,
        at,
        node: send.node.index(),
        text,
        about,
        rank: Rank::Caused,
        verb: None,
        receivers: Vec::new(),
    };
    Some(Placed { exchange, line, server, is_busy: transfer.is_busy, is_idle: false })
}

/// Returns the transfer at which a request is shown: its read, or its send if it was never read.
fn transfer_to_show<'a>(
    exchange: &Exchange,
    transfers: &'a FxHashMap<u64, Transfer>,
) -> Option<&'a Transfer> {
    let read = transfers.get(&exchange.read_at.unwrap_or(exchange.sent_at))?;

    // A worker that waits on a queue matters only once it gets its job. So a write that is read
    // between operations, and answered after another has started, stands at its reply.
    if exchange.intent == Intent::Write
        && !read.is_busy
        && let Some(replied_at) = exchange.replied_at
        && let Some(reply) = transfers.get(&replied_at)
        && reply.invoked > read.invoked
    {
        return Some(reply);
    }

    Some(read)
}

/// Marks the requests that the system also sends by itself: at startup, or repeatedly between
/// operations. Machines with an index below `servers` belong to the system, and the others are
/// clients.
fn mark_idle(all: &mut [Placed<'_>], operations: usize, servers: usize) {
    let is_unprompted = |placed: &Placed<'_>| !placed.is_busy && placed.line.node < servers;
    let startup: FxHashSet<Shape> =
        all.iter().take_while(|placed| is_unprompted(placed)).map(Placed::shape).collect();
    let periodic = periodic_shapes(all, operations, is_unprompted);

    // A timer can fire during an operation. But if a query from the startup recurs then, the
    // operation has probably caused it.
    let looks_idle = |placed: &Placed<'_>| {
        let shape = placed.shape();
        periodic.contains(&shape) || (!placed.is_busy && startup.contains(&shape))
    };

    // A connection's burst is idle only if all of its requests are. Otherwise a real transaction's
    // `BEGIN` and `COMMIT` would be hidden, because a poll sends those too.
    let mut by_connection = Vec::from_iter(all.iter_mut());
    by_connection.sort_by_key(|placed| placed.exchange.connection);
    let bursts = by_connection.chunk_by_mut(|placed, next| {
        placed.exchange.connection == next.exchange.connection && placed.is_just_before(next)
    });
    for burst in bursts {
        let is_idle = burst.iter().all(|placed| looks_idle(placed));
        for placed in burst {
            placed.is_idle = is_idle;
        }
    }
}

/// Returns the shapes in bursts that recur, and that have only unprompted requests without errors.
fn periodic_shapes(
    all: &[Placed<'_>],
    operations: usize,
    is_unprompted: impl Fn(&Placed<'_>) -> bool,
) -> FxHashSet<Shape> {
    let mut periodic = FxHashSet::default();
    let mut counts = FxHashMap::default();

    for burst in all.chunk_by(Placed::is_just_before) {
        if burst.iter().any(|placed| !is_unprompted(placed) || placed.exchange.is_error) {
            continue;
        }

        let shapes: Vec<Shape> = burst.iter().map(Placed::shape).collect();
        let count = counts.entry(shapes.clone()).or_insert(0);
        *count += 1;

        // Each operation may queue a job that writes later, and the trace needs those jobs. So a
        // burst that changes data must be more frequent than the operations explain.
        let explained = if burst.iter().any(Placed::changes_data) { operations + 1 } else { 1 };
        if *count > explained {
            periodic.extend(shapes);
        }
    }

    periodic
}

/// Where a trace shows a reply.
enum ReplyPlace {
    /// On the request's line.
    Inline,
    /// On a line of its own, at this time.
    Separate(u64),
    /// Nowhere, because the next line of its client says that the operation has succeeded.
    Omitted,
}

/// Adds the replies to the chosen lines, and returns all lines in the order of their times.
pub(super) fn add_replies(chosen: &[Chosen<'_>], events: &[TraceEvent]) -> Vec<Line> {
    let mut lines = Vec::new();
    for (index, Chosen { line, placed, is_cited }) in chosen.iter().enumerate() {
        let mut line = line.clone();
        if let Some(placed) = placed {
            match place_reply(placed, *is_cited, &chosen[index + 1..], events) {
                ReplyPlace::Inline => line.text += &format!(" {}", placed.reply()),
                ReplyPlace::Separate(at) => {
                    let reminder = clip(&placed.exchange.request, REMINDER_WIDTH);
                    let text = format!("◀─ {}  {reminder} {}", line.about, placed.reply());
                    lines.push(Line { at, text, ..line.clone() });
                }
                ReplyPlace::Omitted => {}
            }
        }
        lines.push(line);
    }

    lines.sort_by_key(|line| line.at);
    lines
}

/// Decides where a reply goes. `later` has the chosen lines after its request.
///
/// For example, an `UPDATE` that waits for a lock is answered after another connection's `COMMIT`.
/// With the reply on its own line, the reader can see that wait.
fn place_reply(
    placed: &Placed<'_>,
    is_cited: bool,
    later: &[Chosen<'_>],
    events: &[TraceEvent],
) -> ReplyPlace {
    let exchange = placed.exchange;
    let Some(replied_at) = exchange.replied_at else { return ReplyPlace::Inline };

    let is_slow = replied_at > placed.line.at + LATE;
    let next = later.iter().find(|other| may_affect_reply(other, exchange, events));
    let is_interrupted = next.is_some_and(|other| other.line.at < replied_at);
    if !is_slow && !is_interrupted {
        return ReplyPlace::Inline;
    }

    // A client may have taken a refusal for a success, so a cited operation needs the real reply.
    if exchange.is_http
        && !is_cited
        && !placed.is_disturbed(u64::MAX)
        && let Some(senders_next) = later.iter().find(|other| other.line.node == placed.line.node)
        && events[senders_next.line.event].what == EventKind::Ok
    {
        return ReplyPlace::Omitted;
    }

    ReplyPlace::Separate(replied_at)
}

/// Returns whether it matters if `other` comes before the reply. That holds for faults and for
/// requests on other connections. For HTTP it also holds for other events except logs, since they
/// may be the handler's work.
fn may_affect_reply(other: &Chosen<'_>, exchange: &Exchange, events: &[TraceEvent]) -> bool {
    if let Some(placed) = other.placed {
        return placed.exchange.connection != exchange.connection;
    }

    let event = &events[other.line.event];
    event.what == EventKind::Fault || (exchange.is_http && !event.is_log())
}
