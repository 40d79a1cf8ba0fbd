//! Writes the folder of a failure: its history, its messages, each machine's log, its page, and the
//! text files that a plain test has written.

use super::{Inside, Run};
use crate::case::repro;
use crate::report::counterexample::Counterexample;
use crate::report::replayed::Replay;
use checkers::message::Field;
use checkers::{Verdict, field};
use html_report::write;
use std::io;
use std::path::{Component, Path, PathBuf};
use world::parts::Tag;
use world::{EventKind, TraceEvent};

/// A failure's folder.
pub struct Folder {
    /// The directory.
    pub path: PathBuf,
    /// The flags of `tribunal check` for its history, if a checker reads that.
    flags: Option<String>,
    /// The files that the test itself has written, relative to the directory.
    kept: Vec<PathBuf>,
}

/// The most files of the test that a report names.
const MAX_NAMED_FILES: usize = 3;

impl Folder {
    /// Writes the folder of a new failure below `root`. `command` replays it.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub fn of_failure(
        counterexample: &Counterexample,
        inside: &Inside,
        command: &str,
        root: &Path,
    ) -> io::Result<Self> {
        let verdict = Verdict::Violated(counterexample.anomaly.clone());
        let run = Run::of_failure(counterexample, &verdict, inside, command);
        Self::write(&run, &counterexample.events, root.join(repro::id(&counterexample.repro)))
    }

    /// Writes the folder of the replayed case in `file` below `root`.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub fn of_replay(replay: &Replay, file: &Path, command: &str, root: &Path) -> io::Result<Self> {
        let inside = &Inside::default();
        let run = Run::of_replay(replay, file.display().to_string(), command.to_owned(), inside);
        Self::write(&run, &replay.events, root.join(file.file_stem().unwrap_or_default()))
    }

    fn write(run: &Run<'_>, events: &[TraceEvent], path: PathBuf) -> io::Result<Self> {
        let kept = write_test_files(events, &path)?;
        let history = events.iter().rev().find_map(|event| match &event.tag {
            Some(Tag::History { flags }) => Some((flags, &event.text)),
            _ => None,
        });
        match history {
            Some((_, lines)) => write(&path.join("history.jsonl"), lines)?,
            None => write(&path.join("history.txt"), &operations(run))?,
        }
        if crate::report::trace::has_programs(events) {
            write(&path.join("messages.txt"), &messages(run))?;
        }
        for (node, name) in run.names.iter().enumerate() {
            if run.events.iter().any(|event| event.node.index() == node) {
                // A machine can have the name of a command, such as `final`.
                let suffix = if run.names[..node].contains(name) { "-command" } else { "" };
                let name = name.replace(|c: char| !c.is_alphanumeric() && c != '_', "-");
                write(&path.join(format!("{name}{suffix}.log")), &log(run.events, node))?;
            }
        }
        // A page of the same run may have an explanation, which takes long to compute.
        let (page, digest) = (path.join("page.html"), run.facts.last());
        let is_same = |old: String| digest.is_some_and(|(_, digest)| old.contains(digest));
        if run.inside.why.is_some() || !std::fs::read_to_string(&page).is_ok_and(is_same) {
            write(&page, &run.html())?;
        }
        let flags = history.map(|(flags, _)| flags.to_owned()).filter(|flags| !flags.is_empty());
        Ok(Self { path, flags, kept })
    }

    /// Returns the lines of a report that name its files. `shown` is its path for the user, and
    /// `program` starts the command line.
    pub fn describe(&self, shown: &str, program: &str) -> Vec<Field> {
        let history = shell_words::quote(&format!("{shown}/history.jsonl")).into_owned();
        let check =
            self.flags.iter().map(|flags| field!("history", "{program} check {history} {flags}"));
        let mut files = field!("files", "{shown}: the history, and each machine's log");
        if !self.kept.is_empty() {
            let named = self.kept.iter().take(MAX_NAMED_FILES).map(|path| path.to_string_lossy());
            let more = if self.kept.len() > MAX_NAMED_FILES { ", …" } else { "" };
            files.text += &format!(" · the test's {}{more}", Vec::from_iter(named).join(", "));
        }
        check.chain([files, field!("view", "{shown}/page.html")]).collect()
    }
}

/// Writes the files that are attached to a run into its folder, and returns their paths there.
fn write_test_files(events: &[TraceEvent], folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut kept = Vec::new();
    for event in events {
        let Some(Tag::File(name)) = &event.tag else { continue };
        let parts = Path::new(name).components();
        let mut path =
            PathBuf::from_iter(parts.filter(|part| matches!(part, Component::Normal(_))));

        // The folder's own files have these names.
        if ["history.txt", "messages.txt", "page.html", "tester.log"].contains(&name.as_str()) {
            path = format!("test-{name}").into();
        }
        write(&folder.join(&path), &event.text)?;
        kept.push(path);
    }
    Ok(kept)
}

/// Formats a virtual time with a fixed width.
fn seconds(nanos: u64) -> String {
    format!("{:>4}.{:06}", nanos / 1_000_000_000, nanos / 1000 % 1_000_000)
}

fn is_operation(event: &TraceEvent) -> bool {
    matches!(event.what, EventKind::Invoke | EventKind::Ok | EventKind::Fail | EventKind::Info)
}

/// Lists the starts and the ends of a run's operations.
fn operations(run: &Run<'_>) -> String {
    let line = |TraceEvent { at, node, what, origin, text, .. }: &TraceEvent| {
        let name = run.names.get(node.index()).map_or("", String::as_str);
        let call = origin.map_or_default(|call| call.to_string());
        format!("{} {name} ({call}) {what} {text}\n", seconds(*at))
    };
    run.events.iter().filter(|event| is_operation(event)).map(line).collect()
}

/// Lists what the machines have sent.
fn messages(run: &Run<'_>) -> String {
    let line = |TraceEvent { at, node, peer, text, .. }: &TraceEvent| {
        let (from, to) = (run.names.get(node.index())?, run.names.get((*peer)?.index())?);
        Some(format!("{} {from} ─▶ {to} {text}\n", seconds(*at)))
    };
    let sends =
        run.events.iter().filter(|event| matches!(event.what, EventKind::Send | EventKind::Reply));
    html_report::printable(&sends.filter_map(line).collect::<String>()).into_owned()
}

/// Returns a machine's output with virtual times in seconds. Lines in brackets are its starts, its
/// faults and its operations.
pub fn log(events: &[TraceEvent], node: usize) -> String {
    let line = |event: &TraceEvent| {
        let TraceEvent { at, what, text, .. } = event;
        let is_notable = matches!(what, EventKind::Boot | EventKind::Fault | EventKind::Lifted);
        match event.is_log() {
            true => Some(format!("{} {text}\n", seconds(*at))),
            false => (is_notable || is_operation(event))
                .then(|| format!("{} [{what}: {text}]\n", seconds(*at))),
        }
    };
    let text: String =
        events.iter().filter(|event| event.node.index() == node).filter_map(line).collect();
    html_report::printable(&text).into_owned()
}
