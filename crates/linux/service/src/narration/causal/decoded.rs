//! Decides which decoded requests, such as SQL statements and HTTP calls, a trace shows.
//!
//! An application can send hundreds of requests in a run, and a trace has space for a few dozen.
//! To follow a lost update, a reader needs the two `UPDATE`s, the `SELECT`s of the same table, and
//! the bounds of their transactions, but neither a connection's setup nor a worker's polling.
//!
//! An *operation* is a call by one of the test's clients, and a *cause* is an operation that has
//! probably led to the failure. Each line is attributed to operations by its time, which gives its
//! [`Interest`]. From that and from what its request does, it gets a [`Reason`]. The module `rows`
//! fills the trace by reason, in this order: `Context`, `Race`, `Change`, `Dependency`, `Step`,
//! `Final`. It hides lines with `Reason::None`. No verdict depends on these rules.

use super::{Chooser, Reason, is_message, is_operation};
use crate::narration::exchanges::Placed;
use explorer::trace::parts::{FxHashMap, FxHashSet};
use history::Intent;
use world::parts::Tag;
use world::{EventKind, TraceEvent};

/// A case with at most this many operations is assumed to be shrunk, so all of them are causes.
/// Also the maximum number of causes.
const FEW_OPERATIONS: usize = 6;
/// The maximum number of requests shown because one fault has hit them.
const MAX_HIT: usize = 2;
/// How many identical failed requests are ranked as important because of their error.
const MAX_SAME_ERRORS: usize = 2;
/// How many identical requests with the same reply are ranked as important. Further ones count as
/// retries.
const MAX_IDENTICAL: usize = 3;
/// How many rounds of a loop over one table or key are important.
const MAX_ROUNDS: usize = 2;

/// How much the consequences of an operation matter, from most to least.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Interest {
    /// The operation has probably led to the failure.
    Cause,
    /// The operation belongs to the client `final`, which only reads the result.
    Final,
    /// Any other operation. Also applies before the first operation starts.
    None,
}

/// The targets of the causes' writes.
#[derive(Default)]
struct Writes<'a> {
    /// The tables, keys and paths that are written.
    objects: FxHashSet<&'a str>,
    /// The connections on which they are written.
    connections: FxHashSet<u64>,
}

/// The parts of a request that stay the same in a loop of retries.
#[derive(PartialEq, Eq, Hash)]
struct RetryKey<'a> {
    sender: usize,
    request: &'a str,
    reply: Option<&'a str>,
}

/// The parts of a request that stay the same in a loop over rows.
#[derive(PartialEq, Eq, Hash)]
struct LoopKey<'a> {
    connection: u64,
    /// The first word, such as `INSERT`.
    verb: Option<&'a str>,
    object: &'a str,
}

/// How often a request has occurred, up to and including its own line.
struct Repetition {
    /// The count of its [`RetryKey`] during causes.
    identical: usize,
    /// The count of its [`LoopKey`] since a transaction ended or an operation started.
    round: usize,
}

/// Counts repeated requests, so that a loop cannot take all lines of the trace.
#[derive(Default)]
struct RepetitionCounter<'a> {
    retries: FxHashMap<RetryKey<'a>, usize>,
    loops: FxHashMap<LoopKey<'a>, usize>,
}

impl<'a> RepetitionCounter<'a> {
    /// Counts the run's next request.
    fn count(&mut self, placed: &Placed<'a>, interest: Interest) -> Repetition {
        let exchange = placed.exchange;
        let ends_transaction = exchange.intent == Intent::End;

        let retry_key = RetryKey {
            sender: placed.line.node,
            request: &exchange.request,
            reply: exchange.reply.as_deref(),
        };
        let identical = self.retries.entry(retry_key).or_insert(0);
        // Every `COMMIT` looks the same, without being a retry.
        if interest == Interest::Cause && !ends_transaction && !placed.is_idle {
            *identical += 1;
        }

        let loop_key = LoopKey {
            connection: exchange.connection,
            verb: exchange.request.split(' ').next(),
            object: &exchange.object,
        };
        let round = self.loops.entry(loop_key).or_insert(0);
        *round += 1;
        let repetition = Repetition { identical: *identical, round: *round };

        // After these, the connection's next request starts another piece of work.
        if ends_transaction || exchange.is_http || placed.is_idle {
            self.loops.retain(|key, _| key.connection != exchange.connection);
        }

        repetition
    }
}

/// Returns why a decoded request should be shown. The first rule that applies decides.
fn reason_for(
    placed: &Placed<'_>,
    interest: Interest,
    repetition: Repetition,
    writes: &Writes<'_>,
) -> Reason {
    let exchange = placed.exchange;

    // Unrelated operations explain nothing, and neither does idle traffic, such as a poll.
    if interest == Interest::None || placed.is_idle {
        return Reason::None;
    }

    // An error, such as a deadlock or a refused login, matters whatever the request was.
    if exchange.is_error && repetition.identical <= MAX_SAME_ERRORS {
        return Reason::Change;
    }

    // A connection's setup touches no data.
    if exchange.intent == Intent::Session {
        return Reason::None;
    }

    // The final reads show the damage. They come after it, so their transactions do not matter.
    if interest == Interest::Final {
        return match exchange.intent {
            Intent::Begin | Intent::End => Reason::None,
            _ => Reason::Final,
        };
    }

    // Twenty `INSERT`s into one table would displace the reads that explain a race.
    if repetition.identical > MAX_IDENTICAL || repetition.round > MAX_ROUNDS {
        return Reason::Step;
    }

    let connection_writes = writes.connections.contains(&exchange.connection);
    let object_is_written = writes.objects.contains(exchange.object.as_str());
    match exchange.intent {
        Intent::Write => Reason::Change,
        // `COMMIT` or `ROLLBACK` decides whether and when the writes take effect.
        Intent::End if connection_writes => Reason::Change,
        // `BEGIN` shows which reads are in the same transaction as the writes.
        Intent::Begin if connection_writes => Reason::Dependency,
        // A write may be based on this read, as a new balance is on the old one. An HTTP path does
        // not say which data is behind it, so every HTTP read counts.
        Intent::Read if exchange.is_http || object_is_written => Reason::Dependency,
        _ => Reason::Step,
    }
}

impl<'a> Chooser<'a> {
    /// Returns whether an event belongs to the client that reads the final state.
    pub(super) fn is_final(&self, event: &TraceEvent) -> bool {
        self.machines.final_client == Some(event.node.index())
    }

    /// Ranks the messages, and the writes of machines that keep their own files.
    pub(super) fn add_decoded(&mut self) {
        let invokes = self.invokes();
        let causes = self.find_causes(&invokes);
        self.promote(causes.iter().copied(), Reason::Context);
        // The last operation shows how the run ended.
        self.promote(invokes.last().copied(), Reason::Context);

        let interests = self.interests(&causes);
        let writes = self.writes_of_causes(&interests);

        let mut counter = RepetitionCounter::default();
        for (line, interest) in interests.iter().copied().enumerate() {
            if self.event(line).what == EventKind::Invoke {
                counter.loops.clear();
            }

            if let Some(placed) = self.placed[line] {
                let repetition = counter.count(placed, interest);
                self.reasons[line] = reason_for(placed, interest, repetition, &writes);
            } else if interest == Interest::Cause && self.is_plain_io(line) {
                self.promote([line], Reason::Step);
            }
        }

        self.add_races(&interests);
    }

    /// Returns the lines at which operations start.
    pub(super) fn invokes(&self) -> Vec<usize> {
        (0..self.lines.len()).filter(|line| self.event(*line).what == EventKind::Invoke).collect()
    }

    /// Selects the causes among `invokes`, the lines at which operations start. If there are too
    /// many, it prefers those that the verdict cites, and then the latest.
    pub(super) fn find_causes(&self, invokes: &[usize]) -> Vec<usize> {
        let mut causes = invokes.to_vec();
        causes.retain(|line| !self.is_final(self.event(*line)));

        let is_cited = |line: &usize| self.event(*line).tag == Some(Tag::Cited);
        if causes.len() > FEW_OPERATIONS && causes.iter().any(is_cited) {
            causes.retain(is_cited);
        }

        let excess = causes.len().saturating_sub(FEW_OPERATIONS);
        causes.split_off(excess)
    }

    /// Returns the interest of each line: the highest among the operations that were open when the
    /// latest operation started. The interest lasts until the next one starts, because an
    /// operation's work, such as a queued job, can continue after its result.
    pub(super) fn interests(&self, causes: &[usize]) -> Vec<Interest> {
        let mut interests = Vec::new();
        let mut open = FxHashMap::default();
        let mut current = Interest::None;

        for line in 0..self.lines.len() {
            let event = self.event(line);
            if event.what == EventKind::Invoke {
                let own = if causes.contains(&line) {
                    Interest::Cause
                } else if self.is_final(event) {
                    Interest::Final
                } else {
                    Interest::None
                };
                open.insert(event.origin, own);
                current = open.values().copied().min().unwrap_or(own);
            } else if is_operation(event) {
                open.remove(&event.origin);
            }
            interests.push(current);
        }

        interests
    }

    fn writes_of_causes(&self, interests: &[Interest]) -> Writes<'a> {
        let mut writes = Writes::default();
        for (line, interest) in interests.iter().enumerate() {
            let Some(placed) = self.placed[line] else { continue };
            let exchange = placed.exchange;
            if *interest == Interest::Cause && !placed.is_idle && exchange.intent == Intent::Write {
                writes.objects.insert(&exchange.object);
                writes.connections.insert(exchange.connection);
            }
        }

        writes
    }

    /// Returns whether a line without a decoded request changes a file or sends a message. Such
    /// lines are all that can be seen of an embedded database or of an unknown protocol.
    fn is_plain_io(&self, line: usize) -> bool {
        match self.reasons[line] {
            Reason::Disk => true,
            Reason::Background => is_message(self.event(line)),
            _ => false,
        }
    }

    /// Adds the latest requests from or to `node` that the fault at the line `fault` has hit: they
    /// were in flight at that moment, and turned out late or lost.
    pub(super) fn add_hit(&mut self, fault: usize, node: usize) {
        let fault_at = self.lines[fault].at;
        let is_hit = |placed: &Placed<'_>| {
            let involves_node = placed.server == node || placed.line.node == node;
            let was_complete = placed.exchange.received_at.is_some_and(|end| end < fault_at);
            involves_node && !was_complete && placed.is_disturbed(fault_at)
        };

        let hit = (0..self.lines.len()).filter(|line| self.placed[*line].is_some_and(is_hit));
        let latest: Vec<usize> = hit.rev().take(MAX_HIT).collect();
        self.promote(latest, Reason::Context);
    }
}
