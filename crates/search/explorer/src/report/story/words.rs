//! Formats the small parts of stories and reports, such as titles, counts and times.

use super::model::LINE_WIDTH;
use super::terse::terse;
use world::TraceEvent;
use world::parts::Tag;

// A line of a trace must fit its column, including the mark of a cut.
pub use history::clip::fit as clip;

/// Returns whether a run has a node that is a program.
pub fn has_programs(events: &[TraceEvent]) -> bool {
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
