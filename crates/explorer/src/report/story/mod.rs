//! Formats a run as a short story, with a line for each important event.
//!
//! - `lines`: the text and importance of each event
//! - `fates`: the faults on messages and calls
//! - `terse`: shortens `Debug` text
//! - `fold`: hides lines when there are too many
//! - `merge`: joins similar lines, so that `fold` hides fewer
//! - `causal`: replaces `fold` for programs, and chooses lines by their relation to the failure
//! - `exchanges`: the lines for decoded requests
//! - `causes`: shows why a protocol's node acted
//! - `layout`: arranges the lines in columns, or as a list
//! - `legend`: explains a protocol's ids and notation

mod causal;
mod causes;
mod exchanges;
mod fates;
mod fold;
mod layout;
mod legend;
mod lines;
mod merge;
mod terse;

use crate::case::erased::AnyCase;
use crate::case::runner::Runner;
use crate::run::engine::Traced;
use crate::run::outcome::Record;
use crate::run::term::Term;
use layout::Layout;
use world::parts::Tag;
use world::{EventKind, TraceEvent};

#[doc(hidden)]
pub use terse::terse;

/// The usual maximum number of lines in a story, which gives a 40-line failure report with its
/// header and footer. A story may be longer in order to show all disk writes. Log lines, the
/// legend and the continuations of wrapped lines do not count.
pub const MOST_LINES: usize = 32;

/// The maximum number of log lines in a story.
const MAX_LOGS: usize = 500;
/// The maximum number of log lines before a service's first call.
const MAX_BANNER: usize = 3;

const TIME_WIDTH: usize = 11;
const LINE_WIDTH: usize = 116;
/// The width of a program's log line, whose message often comes after a long prefix.
const LOG_WIDTH: usize = 200;

/// The importance of a line. Later variants are hidden first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Rank {
    /// Faults, and the operations that the verdict cites. They are never hidden.
    Decisive,
    /// The damage of faults, and the clients' calls and results.
    Vital,
    /// Marks that nodes reach, and the end of each fault. This rank is used only if the scenario
    /// declares some messages, such as heartbeats, to be noise.
    Milestone,
    /// Disk writes, a node's lines around a fault, and the messages of a service that are not
    /// repetitions.
    Written,
    /// Consequences of a call or a fault.
    Caused,
    /// Background activity, and events that other lines already imply.
    Minor,
    /// A message that the scenario declares to be noise, or a line that has already appeared twice.
    /// Such a line is shown only if hiding it saves no space.
    Repeat,
}

/// A line of the story, before layout.
#[derive(Clone)]
struct Line {
    /// The index of the event that it starts with.
    event: usize,
    at: u64,
    node: usize,
    text: String,
    /// The name of its message, record or timer, for the summary of hidden lines.
    about: String,
    rank: Rank,
    /// For a write or a sync, the verb with which `text` starts.
    verb: Option<&'static str>,
}

impl Line {
    /// Returns the kind of the line's event. A client's fault has no event, and borrows the index
    /// of the next one.
    fn kind(&self, events: &[TraceEvent]) -> Option<EventKind> {
        let event = &events[self.event];
        (event.node.index() == self.node).then_some(event.what)
    }

    /// Returns whether a reader needs this line to follow the verdict.
    fn is_essential(&self) -> bool {
        self.rank <= Rank::Written
    }
}

/// Returns the lines of a run's story. `names` has the name of each machine.
pub fn tell(record: &Record, faults: &[world::Fault], names: &[String]) -> Vec<String> {
    tell_in(Style { noise: &[], terms: &[], has_syscalls: false }, None, record, faults, names)
}

/// What the story needs to know about its subject.
#[derive(Clone, Copy)]
pub(crate) struct Style<'a> {
    /// The names of the messages that are the first to be hidden.
    noise: &'a [&'a str],
    /// The notation that the legend explains.
    terms: &'a [Term],
    /// Whether the events are system calls, as opposed to the effects of a `Node`.
    has_syscalls: bool,
}

/// Like [`tell`], in the style of the case's subject.
pub(crate) fn tell_run(runner: Runner<'_>, run: &Traced, case: &AnyCase) -> Vec<String> {
    let style = Style {
        noise: runner.scenario().shape().noise,
        terms: runner.scenario().story_terms(),
        has_syscalls: runner.sees_syscalls(),
    };
    let names = runner.scenario().machine_names(case);
    tell_in(style, Some(run), &run.record, &case.faults, &names)
}

fn tell_in(
    style: Style<'_>,
    run: Option<&Traced>,
    record: &Record,
    faults: &[world::Fault],
    names: &[String],
) -> Vec<String> {
    let events = &record.events[..];
    let mut lines = lines::lines(record, faults, names, style);

    if has_programs(events) {
        let rows = causal::choose(lines, events, run, faults, names);
        let layout = Layout { rows: &rows, events, names, logs: &[], omitted_logs: 0 };
        // Columns would leave no room for decoded statements.
        let is_decoded = run.is_some_and(|run| !run.exchanges.is_empty());
        return if is_decoded { layout.as_list(usize::MAX) } else { layout.in_columns() };
    }

    let logs = Vec::from_iter((0..events.len()).filter(|index| events[*index].is_log()));
    let omitted_logs = count_omitted(&logs, events, style);
    let logs = &logs[omitted_logs..];

    if style.has_syscalls {
        let rows = fold::shorten(lines, style.noise, names, MOST_LINES - 1);
        return Layout { rows: &rows, events, names, logs, omitted_logs }.in_columns();
    }

    causes::add_silent_timers(&mut lines, events, style.noise);
    causes::keep_around_faults(&mut lines, events);
    let mut rows = fold::shorten(lines, style.noise, names, MOST_LINES - 1);
    causes::name_causes(&mut rows, events, names, style.noise);

    let layout = Layout { rows: &rows, events, names, logs, omitted_logs };
    let mut story =
        if layout.fits_columns() { layout.in_columns() } else { layout.as_list(LINE_WIDTH) };

    // The verdict is printed beside the story, in the same notation.
    let verdict = run.map(|run| run.outcome.verdict.to_string()).unwrap_or_default();
    let text = format!("{}\n{verdict}", story.join("\n"));
    story.extend(legend::legend(&text, names, style.terms));
    story
}

/// Returns how many of the first log events a story leaves out. `logs` has their indices.
fn count_omitted(logs: &[usize], events: &[TraceEvent], style: Style<'_>) -> usize {
    // A server's banner says nothing about a failure that comes after the first call.
    let first_call = events.iter().position(|event| event.what == EventKind::Invoke);
    let banner = logs.partition_point(|index| Some(*index) < first_call);
    let banner = if style.has_syscalls && banner > MAX_BANNER { banner } else { 0 };

    logs.len().saturating_sub(MAX_LOGS).max(banner)
}

/// Returns whether a run has a node that is a program.
pub(crate) fn has_programs(events: &[TraceEvent]) -> bool {
    events.iter().any(|event| event.tag() == Some(Tag::Program))
}

/// Formats an operation of a run as its story does.
pub(crate) fn operation(events: &[TraceEvent], text: &str) -> String {
    if has_programs(events) { clip(text, LINE_WIDTH) } else { terse(text) }
}

/// Returns how many of a run's machines are servers. They come before the clients.
#[doc(hidden)]
pub fn servers(names: &[String]) -> usize {
    names.iter().position(|name| name.starts_with("client ")).unwrap_or(names.len())
}

/// Returns `scenario`, or `scenario + mutant`.
#[doc(hidden)]
pub fn title(scenario: &str, mutant: Option<&str>) -> String {
    match mutant {
        None => scenario.to_owned(),
        Some(mutant) => format!("{scenario} + {mutant}"),
    }
}

/// Returns the name of a system's file with that of its folder.
#[doc(hidden)]
pub fn system_title(folder: &std::path::Path, file: &str) -> String {
    std::path::Path::new(folder.file_name().unwrap_or_default()).join(file).display().to_string()
}

/// Formats a case's numbers of operations and faults.
#[doc(hidden)]
pub fn size((calls, faults): (usize, usize)) -> String {
    format!("{}, {}", plural(calls, "op"), plural(faults, "fault"))
}

/// Formats a count with a noun, such as "1 node" or "2 nodes".
#[doc(hidden)]
pub fn plural(n: usize, word: &str) -> String {
    format!("{n} {word}{}", if n == 1 { "" } else { "s" })
}

/// Formats a virtual time given in nanoseconds.
#[doc(hidden)]
pub fn time(nanos: u64) -> String {
    match nanos / 1000 {
        micros if micros >= 10_000_000 && micros % 1_000_000 == 0 => {
            format!("{} s", micros / 1_000_000)
        }
        micros if micros >= 100_000_000 => {
            format!("{}.{:03} s", micros / 1_000_000, micros / 1000 % 1000)
        }
        micros if micros >= 10_000_000 => format!("{} ms", micros / 1000),
        micros if micros % 1000 == 0 => format!("{} ms", micros / 1000),
        micros => format!("{}.{} ms", micros / 1000, micros % 1000 / 100),
    }
}

/// Cuts a text to a width, visibly.
pub(crate) fn clip(text: &str, width: usize) -> String {
    if text.chars().count() <= width {
        return text.to_owned();
    }
    let mut short: String = text.chars().take(width - 1).collect();
    short.push('…');
    short
}
