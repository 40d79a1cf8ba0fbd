//! Formats a run as a short trace, with a line for each important event.
//!
//! - `model`: a line and its rank
//! - `words`: titles, counts and times
//! - `lines`: collects and ranks the lines, by the rules that protocols and services share
//! - `protocol`: the text of each event of a protocol
//! - `terse`: shortens `Debug` text
//! - `fold`: hides lines when there are too many
//! - `merge`: joins similar lines, so that `fold` hides fewer
//! - `causes`: shows why a protocol's node acted
//! - `layout`: arranges the lines in columns, or as a list
//! - `legend`: explains a protocol's ids and notation
//!
//! An engine whose events are not those of a protocol builds its own trace from [`parts`].

mod causes;
mod fold;
mod layout;
mod legend;
mod lines;
mod merge;
mod model;
mod protocol;
mod terse;
pub(super) mod words;

/// The pieces from which another simulator builds a trace.
pub mod parts {
    pub use super::fold::shorten;
    pub use super::layout::{Layout, MAX_LOGS, log_events};
    pub use super::lines::{Narrator, narrated_events};
    pub use super::model::{LINE_WIDTH, LOG_WIDTH, Line, Rank, Row, TIME_WIDTH};
    pub use super::words::{clip, has_programs, time};
    pub use rustc_hash::{FxHashMap, FxHashSet};
}

use crate::case::erased::AnyCase;
use crate::case::runner::Runner;
use crate::run::outcome::Record;
use crate::run::result::RunResult;
use crate::run::term::Term;
use layout::{Layout, MAX_LOGS, log_events};
use model::LINE_WIDTH;
use world::Fault;

pub use crate::run::trace::Trace;
pub use terse::terse;
pub use words::{plural, size, system_title, time, title};

pub(crate) use words::{has_programs, operation};

/// The usual maximum number of lines in a trace, which gives a 40-line failure report with its
/// header and footer. A trace may be longer in order to show all disk writes. Log lines, the
/// legend and the continuations of wrapped lines do not count.
pub const MOST_LINES: usize = 32;

/// What a protocol's trace takes from its scenario and its verdict.
#[derive(Default)]
struct Context<'a> {
    /// The names of the messages that are hidden first.
    noise: &'a [&'a str],
    /// The notation that the legend explains.
    terms: &'a [Term],
    /// The verdict. It is printed beside the trace, so the legend covers it too.
    verdict: String,
}

/// Returns the lines of a run's trace. `names` has the name of each machine, and the first
/// `servers` of them are servers.
pub fn tell(record: &Record, faults: &[Fault], names: &[String], servers: usize) -> Vec<String> {
    tell_protocol(record, faults, names, servers, &Context::default()).lines
}

/// Like [`tell`], in the style of the case's engine and scenario.
pub(crate) fn tell_run(runner: Runner<'_>, run: &RunResult, case: &AnyCase) -> Trace {
    if let Some(trace) = runner.simulator.narrate(run, case) {
        return trace;
    }

    let scenario = runner.scenario();
    let names = scenario.machine_names(case);
    let context = Context {
        noise: scenario.shape().noise,
        terms: runner.properties.terms,
        verdict: run.outcome.verdict.to_string(),
    };
    tell_protocol(&run.record, &case.faults, &names, case.nodes.len(), &context)
}

fn tell_protocol(
    record: &Record,
    faults: &[Fault],
    names: &[String],
    servers: usize,
    Context { noise, terms, verdict }: &Context<'_>,
) -> Trace {
    let events = &record.events[..];
    let mut lines = protocol::lines(record, faults, names, noise);
    causes::add_silent_timers(&mut lines, events, noise);
    causes::keep_around_faults(&mut lines, events);

    // The header takes one line.
    let mut rows = fold::shorten(lines, noise, names, MOST_LINES - 1);
    causes::name_causes(&mut rows, events, names, noise);

    let logs = log_events(events);
    let omitted_logs = logs.len().saturating_sub(MAX_LOGS);
    let logs = &logs[omitted_logs..];
    let layout = Layout { rows: &rows, events, names, servers, logs, omitted_logs };
    let has_columns = layout.fits_columns();
    let mut trace = if has_columns { layout.in_columns() } else { layout.as_list(LINE_WIDTH) };

    let text = format!("{}\n{verdict}", trace.lines.join("\n"));
    let is_force = |line: &model::Line| line.verb == Some(protocol::FORCE);
    let shown = legend::Shown {
        titled: if has_columns { layout.nodes_titled_with_ids() } else { Vec::new() },
        has_force: rows.iter().filter_map(model::Row::line).any(is_force),
    };
    trace.extend(legend::legend(&text, &shown, names, servers, terms));
    trace
}
