//! Formats a run as a short story, with a line for each important event.
//!
//! - `model`: a line and its rank
//! - `words`: titles, counts and times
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
mod model;
mod terse;
pub(super) mod words;

use crate::case::erased::AnyCase;
use crate::case::runner::Runner;
use crate::run::outcome::Record;
use crate::run::traced::Traced;
use layout::Layout;
use model::{LINE_WIDTH, Style};
use world::{EventKind, TraceEvent};

#[doc(hidden)]
pub use terse::terse;
#[doc(hidden)]
pub use words::{plural, servers, size, system_title, time, title};

pub(crate) use words::{clip, has_programs, operation};

/// The usual maximum number of lines in a story, which gives a 40-line failure report with its
/// header and footer. A story may be longer in order to show all disk writes. Log lines, the
/// legend and the continuations of wrapped lines do not count.
pub const MOST_LINES: usize = 32;

/// The maximum number of log lines in a story.
const MAX_LOGS: usize = 500;
/// The maximum number of log lines before a service's first call.
const MAX_BANNER: usize = 3;

/// Returns the lines of a run's story. `names` has the name of each machine.
pub fn tell(record: &Record, faults: &[world::Fault], names: &[String]) -> Vec<String> {
    tell_in(Style { noise: &[], terms: &[], has_syscalls: false }, None, record, faults, names)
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
        return if is_decoded { layout.as_list(usize::MAX) } else { layout.with_whole_messages() };
    }

    let logs = Vec::from_iter((0..events.len()).filter(|index| events[*index].is_log()));
    let omitted_logs = count_omitted(&logs, events, style);
    let logs = &logs[omitted_logs..];

    if style.has_syscalls {
        let rows = fold::shorten(lines, style.noise, names, MOST_LINES - 1);
        return Layout { rows: &rows, events, names, logs, omitted_logs }.with_whole_messages();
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
