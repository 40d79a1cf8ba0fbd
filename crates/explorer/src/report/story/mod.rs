//! The story of a run: a column for each machine, a line for each event that matters, and few
//! enough lines to be read.
//!
//! - `lines`: what is said of each event
//! - `fates`: what has befallen messages and calls
//! - `terse`: how values are written
//! - `fold`: which lines are left out where there are too many
//! - `dense`: the same, for a protocol with heartbeats

mod dense;
mod fates;
mod fold;
mod lines;
mod terse;

use crate::run::outcome::Record;

pub use terse::terse;

/// Lines of a story at most; with what is printed around it, a failure stays below 40.
pub const MOST_LINES: usize = 32;

const TIME_WIDTH: usize = 11;
const LINE_WIDTH: usize = 116;

/// How much a line matters. The last are left out first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Rank {
    /// Faults and what they did, and what clients saw.
    Vital,
    /// Marks and the ends of faults, among the many writes of a protocol with heartbeats.
    Turn,
    /// What a node writes down.
    Written,
    /// What follows from a call or from a fault.
    Caused,
    /// What nodes do by themselves, and what is told elsewhere too.
    Minor,
    /// What has been told twice: it is told again only where it takes no room.
    Again,
}

/// A line of the story, before it is set into its column.
struct Line {
    at: u64,
    node: usize,
    text: String,
    /// The name of what it is about, for whoever hides it.
    about: String,
    rank: Rank,
}

/// Tells what happened, in the columns of the machines named in `names`.
pub fn tell(record: &Record, faults: &[world::Fault], names: &[String]) -> Vec<String> {
    tell_without(&[], record, faults, names)
}

/// As [`tell`]. Messages that begin with a word of `noise` are the first that are left out.
pub(crate) fn tell_without(
    noise: &[&str],
    record: &Record,
    faults: &[world::Fault],
    names: &[String],
) -> Vec<String> {
    let (lines, most) = (lines::lines(record, faults, names, noise), MOST_LINES - 1);
    let told = match noise.is_empty() || lines.len() <= most {
        true => fold::fold(lines, most),
        false => dense::dense(lines, names, most),
    };
    let shown: Vec<usize> = {
        let lines = told.iter().filter_map(|told| told.as_ref().ok());
        let mut nodes: Vec<usize> = lines.map(|line| line.node).collect();
        nodes.sort_unstable();
        nodes.dedup();
        // Clients first: their machines have the numbers behind the servers'.
        let (clients, servers): (Vec<usize>, Vec<usize>) =
            nodes.into_iter().partition(|n| names.get(*n).is_some_and(|n| n.starts_with("client")));
        clients.into_iter().chain(servers).collect()
    };
    let width = ((LINE_WIDTH - TIME_WIDTH) / shown.len().max(1)).clamp(8, 18);
    let name = |node: usize| names.get(node).map_or("", String::as_str);
    let mut header = " ".repeat(TIME_WIDTH);
    for node in &shown {
        // Messages and records know machines by their numbers.
        let number = format!("n{node}");
        let mut lines = told.iter().filter_map(|told| told.as_ref().ok());
        let known = name(*node) != number && lines.any(|line| mentions(&line.text, &number));
        let title = if known { format!("{} ({number})", name(*node)) } else { name(*node).into() };
        header.push_str(&format!("{title:<width$}"));
    }
    let mut story = vec![header.trim_end().to_owned()];
    story.extend(told.into_iter().map(|told| match told {
        Ok(line) => {
            let column = width * shown.iter().position(|node| *node == line.node).unwrap_or(0);
            let time = format!("{:>8}   ", time(line.at));
            let room = LINE_WIDTH - time.len();
            clip(&format!("{time}{}", set(&line.text, column, room, name(line.node))))
        }
        Err(hidden) => clip(&format!("{:>TIME_WIDTH$}{hidden}", "⋯ ")),
    }));
    story
}

/// Whether a word stands in a text, and not as a part of another one.
fn mentions(text: &str, word: &str) -> bool {
    text.match_indices(word).any(|(at, _)| {
        let before = text[..at].chars().next_back();
        let after = text[at + word.len()..].chars().next();
        !before.into_iter().chain(after).any(char::is_alphanumeric)
    })
}

/// A text in its column. What does not fit there begins before it, and says whose it is.
fn set(text: &str, column: usize, room: usize, name: &str) -> String {
    let length = text.chars().count();
    if column + length <= room {
        return format!("{:column$}{text}", "");
    }
    let text = format!("{name}: {text}");
    let indent = room.saturating_sub(text.chars().count());
    format!("{:indent$}{text}", "")
}

/// `scenario`, or `scenario + mutant`.
pub fn title(scenario: &str, mutant: Option<&str>) -> String {
    match mutant {
        None => scenario.to_owned(),
        Some(mutant) => format!("{scenario} + {mutant}"),
    }
}

/// How many operations and faults a case has, in words.
pub fn size((calls, faults): (usize, usize)) -> String {
    format!("{}, {}", plural(calls, "op"), plural(faults, "fault"))
}

/// So many of what a word names.
pub fn plural(n: usize, word: &str) -> String {
    format!("{n} {word}{}", if n == 1 { "" } else { "s" })
}

/// Virtual time for people.
pub fn time(nanos: u64) -> String {
    match nanos / 1000 {
        micros if micros >= 10_000_000 => format!("{} s", micros / 1_000_000),
        micros if micros % 1000 == 0 => format!("{} ms", micros / 1000),
        micros => format!("{}.{} ms", micros / 1000, micros % 1000 / 100),
    }
}

fn clip(text: &str) -> String {
    if text.chars().count() <= LINE_WIDTH {
        return text.to_owned();
    }
    let mut short: String = text.chars().take(LINE_WIDTH - 1).collect();
    short.push('…');
    short
}
