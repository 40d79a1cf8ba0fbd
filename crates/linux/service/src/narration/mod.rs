//! Presents the run of a service or a program: its trace, and why it fails.
//!
//! `execution` records the events, in the process of the run. This module only reads them.
//!
//! - `lines`: the text and importance of each event
//! - `exchanges`: the lines of decoded requests
//! - `causal`: chooses the lines of a run with programs
//! - `why`: explains a failure, with the moment from `certainty`

mod annotations;
mod causal;
mod certainty;
mod exchanges;
mod lines;
mod why;

pub(crate) use annotations::{Annotations, Exchange, Meaning};
pub(crate) use why::explain;

use explorer::Record;
use explorer::trace::parts::{Layout, Line, MAX_LOGS, has_programs, log_events, shorten};
use explorer::trace::{MOST_LINES, Trace};
use std::collections::BTreeSet;
use world::{EventKind, Fault, TraceEvent};

/// More log lines than this before the first call are a server's banner.
const MAX_STARTUP_LOGS: usize = 3;
/// More lines of writes than this before the first call are a database's setup.
const MAX_STARTUP_LINES: usize = 6;

/// The machines of a run, by their indices.
#[derive(Clone, Copy)]
pub(crate) struct Machines<'a> {
    pub(crate) names: &'a [String],
    /// How many of the machines are servers. They come before the clients.
    pub(crate) servers: usize,
    /// The client that reads the final state, if the test can have one.
    pub(crate) final_client: Option<usize>,
}

/// Returns the lines of a run's trace.
pub(crate) fn trace(
    record: &Record,
    run: &Annotations,
    faults: &[Fault],
    machines: Machines<'_>,
) -> Trace {
    let Machines { names, servers, .. } = machines;
    let events = &record.events[..];
    let lines = lines::lines(record, run, faults, names);

    if has_programs(events) {
        let rows = causal::choose(lines, record, run, faults, machines);
        let layout = Layout { rows: &rows, events, names, servers, logs: &[], omitted_logs: 0 };
        // Columns would leave no space for decoded statements.
        let is_decoded = !run.exchanges.is_empty();
        return if is_decoded { layout.as_list(usize::MAX) } else { layout.with_whole_messages() };
    }

    // In-process nodes do little besides their work, so their lines are chosen by rank alone. The
    // header takes one line.
    let rows = shorten(fold_start(lines, events), &[], names, MOST_LINES - 1);
    let logs = log_events(events);
    let omitted_logs = count_omitted(&logs, events);
    Layout { rows: &rows, events, names, servers, logs: &logs[omitted_logs..], omitted_logs }
        .with_whole_messages()
}

/// Replaces a node's many writes before the first call or fault by one line. A database makes a
/// dozen when it creates its files, and a power loss lists those that matter.
fn fold_start(mut lines: Vec<Line>, events: &[TraceEvent]) -> Vec<Line> {
    let ends_start =
        |event: &TraceEvent| matches!(event.what, EventKind::Invoke | EventKind::Fault);
    let end = events.iter().position(ends_start).unwrap_or(0);
    let is_early_write = |line: &Line| line.event < end && line.verb.is_some();

    for node in BTreeSet::from_iter(lines.iter().map(|line| line.node)) {
        let is_folded = |line: &Line| line.node == node && is_early_write(line);
        if lines.iter().filter(|line| is_folded(line)).count() > MAX_STARTUP_LINES
            && let Some(first) = lines.iter_mut().find(|line| is_folded(line))
        {
            first.text = "(writes its files at the start)".to_owned();
            first.verb = None;
            lines.retain(|line| !is_folded(line));
        }
    }
    lines
}

/// Returns how many of the first log events a trace leaves out. `logs` has their indices.
fn count_omitted(logs: &[usize], events: &[TraceEvent]) -> usize {
    let first_call = events.iter().position(|event| event.what == EventKind::Invoke);
    let startup = logs.partition_point(|index| Some(*index) < first_call);

    // A banner says nothing about a failure that comes after the first call.
    let banner = if startup > MAX_STARTUP_LOGS { startup } else { 0 };
    logs.len().saturating_sub(MAX_LOGS).max(banner)
}

/// Removes the digits from a text, so that repetitions with other numbers compare equal.
fn without_digits(text: &str) -> String {
    text.replace(|letter: char| letter.is_ascii_digit(), "")
}
