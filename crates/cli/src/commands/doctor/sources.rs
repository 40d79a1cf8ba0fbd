//! Finds code in a package's own sources that bypasses the simulated kernel.

use super::Finding;
use crate::exit::Failure;
use std::fs;
use std::path::{Path, PathBuf};

/// A name, whether a trial fails of it, and what to do.
type Name = (&'static str, bool, &'static str);

const PROCESS: &str = "other programs are not simulated: leave this out of the trial";
const UNIX: &str = "Unix sockets with a path are not simulated: use tokio::net::TcpListener";
const ONE: &str = "this panics on a trial's single-threaded runtime: use spawn_blocking";
const TIMES: &str = "file times come from the real machine, and differ from run to run";

const NAMES: [Name; 8] = [
    ("tokio::process", true, PROCESS),
    ("process::Command", true, PROCESS),
    ("UnixListener", true, UNIX),
    ("UnixDatagram", true, UNIX),
    ("UnixStream::connect", true, UNIX),
    ("block_in_place", true, ONE),
    ("modified()", false, TIMES),
    ("accessed()", false, TIMES),
];

/// Looks through the sources of a package, its tests included.
pub(super) fn look(folder: &Path) -> Result<Vec<Finding>, Failure> {
    let mut findings = Vec::new();
    for part in ["src", "tests"] {
        let mut folders = vec![folder.join(part)];
        while let Some(folder) = folders.pop() {
            let Ok(entries) = fs::read_dir(&folder) else { continue };
            let mut paths: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
            paths.sort();
            for path in paths {
                if path.is_dir() {
                    folders.push(path);
                } else if path.extension().is_some_and(|extension| extension == "rs") {
                    let text = fs::read_to_string(&path)
                        .map_err(|error| Failure::unreadable(&path, &error))?;
                    findings.extend(read(&path.display().to_string(), &text));
                }
            }
        }
    }
    Ok(findings)
}

/// What stands in one file: every place of each name.
fn read(path: &str, text: &str) -> Vec<Finding> {
    let lines = (1..).zip(text.lines().map(code));
    let named = lines.flat_map(|(at, line)| {
        let there = NAMES.into_iter().filter(move |(name, ..)| has(line, name));
        there.map(move |(name, breaks, advice)| {
            let place = format!("{path}:{at}");
            Finding { breaks, place, what: name.to_owned(), advice }
        })
    });
    named.collect()
}

/// A line without its comment.
fn code(line: &str) -> &str {
    line.split_once("//").map_or(line, |(code, _)| code)
}

/// Whether a name stands in a line, and not as a part of a longer one.
fn has(line: &str, name: &str) -> bool {
    let word = |c: char| c.is_alphanumeric() || c == '_';
    line.match_indices(name)
        .any(|(at, _)| !line[..at].ends_with(word) && !line[at + name.len()..].starts_with(word))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(text: &str) -> Vec<(bool, String)> {
        read("a.rs", text)
            .into_iter()
            .map(|f| (f.breaks, format!("{} {}", f.place, f.what)))
            .collect()
    }

    #[test]
    fn names_are_found_wherever_they_stand() {
        let text = "use tokio::fs;\n// tokio::process is no good\nuse tokio::process::Command;\n\
            let last = file.metadata()?.modified()?;\nblock_in_place(|| block_in_place_of(1));\n\
            block_in_place(f);\n";
        let expected = [
            (true, "a.rs:3 tokio::process"),
            (true, "a.rs:3 process::Command"),
            (false, "a.rs:4 modified()"),
            (true, "a.rs:5 block_in_place"),
            (true, "a.rs:6 block_in_place"),
        ];
        assert_eq!(found(text), expected.map(|(breaks, what)| (breaks, what.to_owned())));
    }

    #[test]
    fn an_ordinary_service_has_nothing() {
        let text = "use std::collections::HashMap;\naxum::serve(listener, app).await?;\n\
            tokio::select! {}\nlet set = tokio::task::JoinSet::new();\n";
        assert_eq!(found(text), []);
    }
}
