//! Formats the small parts of traces and reports, such as titles, counts and times.

use super::model::LINE_WIDTH;
use super::terse::terse;
use world::TraceEvent;
use world::parts::Tag;

// A line of a trace must fit its column, including the mark that shows it was clipped.
pub use history::clip::fit as clip;

/// Returns whether a run has a node that is a program.
pub fn has_programs(events: &[TraceEvent]) -> bool {
    events.iter().any(|event| event.tag == Some(Tag::Program))
}

/// Formats an operation of a run as its trace does.
pub(crate) fn operation(events: &[TraceEvent], text: &str) -> String {
    if has_programs(events) { clip(text, LINE_WIDTH) } else { terse(text) }
}

/// Returns `scenario`, or `scenario + mutant`.
pub fn title(scenario: &str, mutant: Option<&str>) -> String {
    match mutant {
        None => scenario.to_owned(),
        Some(mutant) => format!("{scenario} + {mutant}"),
    }
}

/// Returns the title of a system: the name of its directory and its file, as in
/// `shop/tribunal.toml`.
pub fn system_title(folder: &std::path::Path, file: &str) -> String {
    std::path::Path::new(folder.file_name().unwrap_or_default()).join(file).display().to_string()
}

/// Formats a case's numbers of operations and faults.
pub fn size((calls, faults): (usize, usize)) -> String {
    format!("{}, {}", plural(calls, "op"), plural(faults, "fault"))
}

/// Formats a count with a noun, such as "1 node" or "2 nodes".
pub fn plural(n: usize, word: &str) -> String {
    format!("{n} {word}{}", if n == 1 { "" } else { "s" })
}

/// Formats a virtual time given in nanoseconds. A later time gets less precision, so that it still
/// fits its column: `1.5 ms`, `12345 ms`, `20 s` and `123.456 s`.
pub fn time(nanos: u64) -> String {
    let micros = nanos / 1000;
    let millis = micros / 1000;
    let seconds = millis / 1000;

    if seconds >= 10 && micros.is_multiple_of(1_000_000) {
        format!("{seconds} s")
    } else if seconds >= 100 {
        format!("{seconds}.{:03} s", millis % 1000)
    } else if seconds >= 10 || micros.is_multiple_of(1000) {
        format!("{millis} ms")
    } else {
        format!("{millis}.{} ms", micros % 1000 / 100)
    }
}
