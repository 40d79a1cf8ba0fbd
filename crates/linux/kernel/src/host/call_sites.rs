//! Saves the stack of each log record, disk change and preemption, so that a report can name the
//! line that has caused it.
//!
//! This needs [`Config::backtraces`](crate::Config::backtraces). Saving a stack must not change the
//! addresses that the code under test sees. So the lists get their capacity before the run, and
//! once one is full, later events get no stack. The stacks are resolved only after the run.

use super::frames::{Frame, Source, object_at, program_file, resolve, sources};
use super::stacks::{Stack, capture, lock};
use crate::os::symbols::{Place, name_first_own};
use crate::sources::is_harness_source;
use crate::state::Kernel;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Mutex;

/// The maximum number of stacks that a run keeps in each of `LOGGED` and `CHANGED`.
const MAX_CALL_STACKS: usize = 50_000;
/// The maximum number of stacks that a run keeps in `STOPS`.
const MAX_STOP_STACKS: usize = 1000;

/// A stack, and the event at which it was captured.
struct Saved<Event> {
    event: Event,
    stack: Stack,
}

/// The stack of each log record, with the record's number.
static LOGGED: Mutex<Vec<Saved<u64>>> = Mutex::new(Vec::new());
/// The stack of each call that has changed a disk, with the numbers of its changes.
static CHANGED: Mutex<Vec<Saved<RangeInclusive<u64>>>> = Mutex::new(Vec::new());
/// The stack at each preemption between two instructions, with the preemption's index.
static STOPS: Mutex<Vec<Saved<usize>>> = Mutex::new(Vec::new());

/// Forgets the stacks of the previous run, and reserves the memory for those of the next.
pub(super) fn prepare() {
    let mut logged = lock(&LOGGED);
    logged.clear();
    logged.reserve(MAX_CALL_STACKS);

    let mut changed = lock(&CHANGED);
    changed.clear();
    changed.reserve(MAX_CALL_STACKS);

    let mut stops = lock(&STOPS);
    stops.clear();
    stops.reserve(MAX_STOP_STACKS);
}

/// Saves this thread's stack for the log records from index `start` on, if stacks are wanted.
pub(super) fn remember(kernel: &Kernel, start: usize) {
    if !kernel.config.backtraces {
        return;
    }
    for record in kernel.log.iter().skip(start) {
        let mut logged = lock(&LOGGED);
        if logged.len() < logged.capacity() {
            logged.push(Saved { event: record.number, stack: capture() });
        }
    }
}

/// Saves this thread's stack for the disk changes numbered above `before`, if stacks are wanted.
pub(super) fn remember_changes(kernel: &Kernel, before: u64) {
    if kernel.config.backtraces && kernel.fs.changes > before {
        let mut changed = lock(&CHANGED);
        if changed.len() < changed.capacity() {
            changed.push(Saved { event: before + 1..=kernel.fs.changes, stack: capture() });
        }
    }
}

/// Saves this thread's stack for the last preemption, if stacks are wanted.
#[cfg(target_arch = "x86_64")]
pub(super) fn remember_stop(kernel: &Kernel) {
    let mut stops = lock(&STOPS);
    if kernel.config.backtraces && stops.len() < stops.capacity() {
        stops.push(Saved { event: kernel.scheduler.preempted.len() - 1, stack: capture() });
    }
}

/// Returns the source location of each of the last `count` preemptions between two instructions,
/// keyed by the preemption's index.
pub(crate) fn stop_places(project: &Path, count: usize) -> BTreeMap<usize, String> {
    let place = |Frame { function, source }| match source {
        Some(Source { file, line }) => {
            Place { function, file: file.display().to_string(), line: Some(line) }
        }
        None => Place { function, file: String::new(), line: None },
    };
    let name = |Saved { event: index, stack }: &Saved<usize>| {
        let frames = stack.iter().copied().flat_map(resolve).filter(Frame::is_informative);
        let places = frames.map(place).filter(|place| !is_harness_source(&place.file));
        Some((*index, name_first_own(&Vec::from_iter(places), project)?))
    };
    lock(&STOPS).iter().rev().take(count).filter_map(name).collect()
}

/// Maps each [`Record::number`] of the last simulation to the innermost line of `package` on its
/// stack, such as `src/lib.rs:73`. This needs [`Config::backtraces`] and debug information.
/// Only the package's top-level `folders` count.
///
/// [`Record::number`]: crate::Record::number
/// [`Config::backtraces`]: crate::Config::backtraces
pub fn source_lines(package: &Path, folders: &[&str]) -> BTreeMap<u64, String> {
    let line_at = |address: usize| {
        let mut lines = sources(address).into_iter();
        lines.find_map(|Source { file, line }| own_line(package, folders, &file, line))
    };

    // Resolving is slow, and most stacks share their addresses.
    let mut cache = BTreeMap::new();
    let mut lines = BTreeMap::new();
    for Saved { event: number, stack } in lock(&LOGGED).iter() {
        for &address in stack {
            if let Some(line) = cache.entry(address).or_insert_with(|| line_at(address)) {
                lines.insert(*number, line.clone());
                break;
            }
        }
    }
    lines
}

/// Returns up to `depth` of the program's stack frames, innermost first, for the call that made a
/// disk change in the last simulation. Each is a source line such as `redb-4.1.0/src/db.rs:73`, or
/// a function name if there is no debug information. If all are in dependencies, the package's own
/// innermost line follows. This needs [`Config::backtraces`](crate::Config::backtraces).
pub fn call_site(change: u64, depth: usize) -> Vec<String> {
    let stack =
        lock(&CHANGED).iter().find(|saved| saved.event.contains(&change)).map(|saved| saved.stack);
    let package = std::env::current_dir().unwrap_or_default();
    let is_in_executable = |address: &usize| {
        let start = |address| object_at(address).map(|object| object.start);
        start(*address) == start(call_site as *const () as usize)
    };

    let frames = stack.into_iter().flatten().filter(is_in_executable).flat_map(resolve);
    let frames = frames.filter(Frame::is_informative);
    select_frames(frames.filter_map(|frame| show_frame(frame, &package)).collect(), depth)
}

/// A frame as [`call_site`] shows it.
#[derive(Clone, PartialEq)]
struct ShownFrame {
    text: String,
    /// Whether it is in the package itself, and not in a dependency.
    is_own: bool,
}

/// Formats a frame. Returns `None` for a wrapper that only forwards the call, such as one in std.
fn show_frame(frame: Frame, package: &Path) -> Option<ShownFrame> {
    const WRAPPERS: [&str; 5] =
        ["std::", "rustix::", "store::run::", "store::adapter::", "store::options::"];

    if let Some(Source { file, line }) = &frame.source {
        let text = format!("{}:{line}", program_file(package, file)?);
        return Some(ShownFrame { text, is_own: file.starts_with(package) });
    }

    // The C library's functions are defined in this crate, and have no path.
    let path = frame.path();
    if !path.contains("::") || WRAPPERS.iter().any(|wrapper| path.starts_with(wrapper)) {
        return None;
    }
    Some(ShownFrame { text: frame.function, is_own: false })
}

/// Keeps the first `depth` distinct frames, and the first one that is the package's own.
fn select_frames(mut frames: Vec<ShownFrame>, depth: usize) -> Vec<String> {
    frames.dedup();
    let own = frames.iter().position(|frame| frame.is_own);
    let kept = frames.into_iter().enumerate().filter(|(at, _)| *at < depth || Some(*at) == own);
    kept.map(|(_, frame)| frame.text).collect()
}

/// Formats a source location, if it is in one of these folders of the package.
fn own_line(package: &Path, folders: &[&str], file: &Path, line: u32) -> Option<String> {
    let file = file.strip_prefix(package).ok()?;
    folders
        .iter()
        .any(|folder| file.starts_with(folder))
        .then(|| format!("{}:{line}", file.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_site_reaches_the_package_through_its_dependencies() {
        let frames = ["dep:1", "dep:1", "dep:2", "dep:3", "own:4", "own:5"];
        let frames = frames
            .map(|frame| ShownFrame { text: frame.to_owned(), is_own: frame.starts_with("own") });
        assert_eq!(select_frames(frames.to_vec(), 2), ["dep:1", "dep:2", "own:4"]);
        assert_eq!(select_frames(frames[4..].to_vec(), 1), ["own:4"]);
    }

    #[test]
    fn only_lines_of_the_package_are_its_own() {
        let own = |file| own_line(Path::new("/home/me/service"), &["src"], Path::new(file), 73);
        assert_eq!(own("/home/me/service/src/lib.rs"), Some("src/lib.rs:73".into()));
        assert_eq!(own("/rustc/1/library/std/src/io/mod.rs"), None);
        assert_eq!(own("/home/me/service/tests/trial.rs"), None);
    }
}
