//! Chooses the lines of a trace with programs.
//!
//! Most of what a real stack does and prints is unrelated to its failure. So lines are chosen by
//! their relation to the faults, to the operations that the verdict cites, and to the end of the
//! run. This file gives each line a first [`Reason`] to be shown, which these modules then change:
//!
//! - `decoded` and `races`: requests in a known protocol, such as SQL
//! - `logs`: errors and other log lines
//! - `replicas`: elections
//! - `losses`: lost writes
//! - `context`: what surrounds a fault or a cited operation
//! - `opaque`: messages in an unknown protocol
//! - `cited`: the requests and replies of the cited operations
//!
//! `rows` then fills the trace with the lines that have the best reasons. No verdict depends on any
//! of this.
//!
//! An operation is *cited* if the verdict names it. A request is *decoded* if its protocol is
//! known, and *opaque* otherwise.

mod cited;
mod context;
mod decoded;
mod logs;
mod losses;
mod opaque;
mod races;
mod replicas;
mod rows;

use super::exchanges::{self, Placed};
use super::without_digits;
use super::{Annotations, Machines, Meaning};
use explorer::Record;
use explorer::trace::parts::{FxHashMap, FxHashSet, Line, Rank, Row};
use std::collections::BTreeMap;
use world::parts::Tag;
use world::{EventKind, Fault, Origin, TraceEvent};

/// A run's preemptions are shown only if it has at most this many. Such a case has probably been
/// shrunk, so the failure needs them all.
const MAX_PREEMPTIONS: usize = 6;

/// Why a line is shown. Later variants are hidden first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Reason {
    /// A fault, or an operation that the verdict cites.
    Decisive,
    /// The request or the reply of a cited operation, or a line of a related operation.
    Cited,
    /// A log line that names a new leader. In a run with elections, also the request that shows
    /// which machine served a cited operation.
    Election,
    /// Something that a fault has hit or destroyed, or the end of a fault.
    Context,
    /// A statement that may have decided a race.
    Race,
    /// A decoded request that changes data or fails, or one of the first logged errors.
    Change,
    /// A read of data that is also written, or the start of a transaction on a connection that
    /// writes.
    Dependency,
    /// A logged error, or an event during a fault or a cited operation.
    Related,
    /// An operation that the verdict does not cite.
    Operation,
    /// Any other consequence of an operation that probably led to the failure.
    Step,
    /// A decoded request that reads the final state.
    Final,
    /// Any other line, shown only if space is left.
    Background,
    /// A change to a file, shown only if space is left.
    Disk,
    /// A line that is never shown: it repeats or is implied by another, or precedes the first call.
    None,
}

impl Reason {
    /// Returns the length up to which lines with this reason are added to a trace. So a trace grows
    /// beyond one screen only for good reasons. Decoded requests make background lines less useful.
    fn max_length(self, is_decoded: bool) -> usize {
        match self {
            Self::Decisive | Self::Cited | Self::Election => usize::MAX,
            Self::Context | Self::Race | Self::Change | Self::Dependency => 64,
            Self::Related => 56,
            Self::Operation | Self::Step => 48,
            Self::Final => 32,
            Self::Background | Self::Disk if is_decoded => 16,
            Self::Background => 36,
            Self::Disk => 28,
            Self::None => 0,
        }
    }
}

/// All lines that a trace could show. Its methods refer to them by index.
struct Chooser<'a> {
    lines: Vec<Line>,
    events: &'a [TraceEvent],
    machines: Machines<'a>,
    meanings: &'a BTreeMap<usize, Meaning>,
    /// For each line, its decoded request.
    placed: Vec<Option<&'a Placed<'a>>>,
    /// Whether the run has any decoded request.
    is_decoded: bool,
    /// For each line, the best reason to show it so far.
    reasons: Vec<Reason>,
    /// For each line, the first line that it repeats, or itself.
    groups: Vec<usize>,
    /// The number of lines of related operations. They do not count against the trace's length.
    related_lines: usize,
}

/// Returns the chosen lines, including log lines, after a summary of the hidden ones.
pub(super) fn choose(
    lines: Vec<Line>,
    record: &Record,
    run: &Annotations,
    faults: &[Fault],
    machines: Machines<'_>,
) -> Vec<Row> {
    let requests = exchanges::place(&run.exchanges, &record.events, machines);
    let mut chooser = Chooser::new(lines, &requests, record, run, machines);

    chooser.group_repetitions();
    chooser.assign_first_reasons();
    if chooser.is_decoded {
        chooser.add_decoded();
    }
    chooser.add_logs();
    chooser.add_elections();
    chooser.add_losses();
    chooser.add_context(faults);
    chooser.add_opaque();
    chooser.demote_replication();
    chooser.add_cited();
    chooser.finish()
}

fn is_message(event: &TraceEvent) -> bool {
    matches!(event.what, EventKind::Send | EventKind::Reply)
}

/// Returns whether an event changes a file. Creating, renaming or removing one is a plain mark.
fn is_disk(event: &TraceEvent) -> bool {
    let is_plain_mark =
        event.what == EventKind::Mark && event.peer.is_none() && event.tag.is_none();
    let is_on_server = event.incarnation > 0;
    matches!(event.what, EventKind::Persist | EventKind::Force) || is_plain_mark && is_on_server
}

/// Returns whether an event starts or ends an operation.
fn is_operation(event: &TraceEvent) -> bool {
    matches!(event.what, EventKind::Invoke | EventKind::Ok | EventKind::Fail | EventKind::Info)
}

impl<'a> Chooser<'a> {
    /// Merges the events' `lines`, the log lines and the decoded `requests`, in the run's order.
    fn new(
        mut lines: Vec<Line>,
        requests: &'a [Placed<'a>],
        record: &'a Record,
        run: &'a Annotations,
        machines: Machines<'a>,
    ) -> Self {
        let events = &record.events[..];
        lines.extend(logs::lines(events));

        let statements = requests.iter().filter(|request| !request.exchange.is_http);
        let databases = FxHashSet::from_iter(statements.map(|request| request.server));
        lines.retain(|line| match run.meanings.get(&line.event) {
            // The decoded request's line replaces this one.
            Some(Meaning::Decoded) => false,
            // A database's own files matter only if a fault has touched them.
            None | Some(Meaning::NameChange)
                if databases.contains(&line.node) && is_disk(&events[line.event]) =>
            {
                line.rank <= Rank::Vital
            }
            _ => true,
        });

        let mut all = Vec::from_iter(lines.into_iter().map(|line| (line, None)));
        all.extend(requests.iter().map(|request| (request.line.clone(), Some(request))));
        // Nothing after the result that the verdict is about can explain it.
        if let Some(end) = run.horizon {
            let is_invoke = |line: &Line| events[line.event].what == EventKind::Invoke;
            all.retain(|(line, _)| line.at < end || line.at == end && !is_invoke(line));
        }
        all.sort_by_key(|(line, _)| line.event);

        let (lines, placed) = all.into_iter().unzip();
        Self {
            lines,
            events,
            machines,
            meanings: &run.meanings,
            placed,
            is_decoded: !requests.is_empty(),
            reasons: Vec::new(),
            groups: Vec::new(),
            related_lines: 0,
        }
    }

    fn event(&self, line: usize) -> &'a TraceEvent {
        &self.events[self.lines[line].event]
    }

    fn means(&self, line: usize, meaning: Meaning) -> bool {
        self.meanings.get(&self.lines[line].event) == Some(&meaning)
    }

    /// Gives some lines a reason, unless they have a better one.
    fn promote(&mut self, lines: impl IntoIterator<Item = usize>, reason: Reason) {
        for line in lines {
            self.reasons[line] = self.reasons[line].min(reason);
        }
    }

    /// Groups the lines of one machine and call that differ only in their numbers. After a fault
    /// the same line may mean something new, so no group spans one.
    fn group_repetitions(&mut self) {
        let mut firsts = FxHashMap::default();

        for (index, line) in self.lines.iter().enumerate() {
            let event = self.event(index);
            if line.rank == Rank::Decisive && event.what == EventKind::Fault {
                firsts.clear();
            }

            let is_unique = is_operation(event)
                || event.what == EventKind::Fault
                || event.tag == Some(Tag::Transaction)
                || self.means(index, Meaning::Resent)
                || self.placed[index].is_some();
            if is_unique {
                self.groups.push(index);
                continue;
            }

            let call =
                event.origin.filter(|origin| matches!(origin, Origin::Call(_)) && !event.is_log());
            let first =
                firsts.entry((line.node, call, without_digits(&line.text))).or_insert(index);
            self.groups.push(*first);
        }
    }

    /// Gives each line its initial reason, from its own event and rank.
    fn assign_first_reasons(&mut self) {
        let is_start =
            |event: &TraceEvent| matches!(event.what, EventKind::Invoke | EventKind::Fault);
        let start = self.events.iter().position(is_start).unwrap_or(0);
        let preemptions = self.meanings.values().filter(|meaning| **meaning == Meaning::Preemption);
        let shows_preemptions = preemptions.count() <= MAX_PREEMPTIONS;

        let mut requested = FxHashSet::default();
        for (index, line) in self.lines.iter().enumerate() {
            let event = self.event(index);
            let is_preemption =
                event.what == EventKind::Mark && self.means(index, Meaning::Preemption);
            let is_repetition = self.groups[index] != index;
            // The line of an operation implies its client's first send.
            let is_first_request = event.what == EventKind::Send
                && event.incarnation == 0
                && requested.insert(event.origin);

            let reason = match (event.what, &event.tag) {
                _ if line.rank == Rank::Decisive => Reason::Decisive,
                _ if is_operation(event) => Reason::Operation,
                // `logs` and `losses` choose among these.
                (_, Some(Tag::Log | Tag::Unsynced { .. } | Tag::Reread { .. })) => Reason::None,
                _ if is_preemption && shows_preemptions => Reason::Related,
                _ if is_preemption || is_repetition => Reason::None,
                _ if self.means(index, Meaning::Hangup) => Reason::Related,
                _ if line.event < start || is_first_request => Reason::None,
                (EventKind::Boot | EventKind::Heal | EventKind::Lifted, _) => Reason::Context,
                (EventKind::Fault, _) | (_, Some(Tag::Transaction)) => Reason::Related,
                _ if is_disk(event) => Reason::Disk,
                _ => Reason::Background,
            };
            self.reasons.push(reason);
        }
    }
}
