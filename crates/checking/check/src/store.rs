//! Finds the history of a run in a Jepsen or Maelstrom store directory, and infers from the run's
//! workload which check to apply.
//!
//! A store has one directory per run, `store/NAME/TIME`, and `latest` symlinks to the newest run.

use crate::{Against, Refused, flags, recorded};
use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, Read as _};
use std::path::{Path, PathBuf};

/// The files that hold a run's history, best first.
const HISTORIES: [&str; 3] = ["history.edn", "history.txt", "jepsen.log"];

/// Maelstrom's workloads that do not have a `--checker` of the same name.
const LIN_KV: &str = "lin-kv";
const TXN_PREFIX: &str = "txn-";

/// The checkers that are named like Maelstrom's workloads.
const WORKLOADS: [&str; 7] =
    ["broadcast", "echo", "g-counter", "g-set", "kafka", "pn-counter", "unique-ids"];

/// How many bytes at the start of `jepsen.log` are searched for the test's options.
const LOG_HEAD: u64 = 1 << 20;

/// A history's file, and the flags to check it with.
pub(crate) struct Input {
    pub(crate) file: String,
    pub(crate) against: Against,
    pub(crate) assumptions: Vec<String>,
}

/// Resolves a path to a history file, and infers missing flags from the run's log and directory
/// name. Flags are inferred in two cases: the path is a directory, or the path is a run's history
/// file and none of `--model`, `--txn` and `--checker` was given.
pub(crate) fn resolve(path: &str, against: &Against) -> Result<Input, Refused> {
    let mut input =
        Input { file: path.to_owned(), against: against.clone(), assumptions: Vec::new() };
    let given = Path::new(path);
    let run = if path != "-" && given.is_dir() {
        let run = find_run(given, 3, &mut input.assumptions)?.ok_or_else(|| {
            Refused::file(format!("{path}: no {} in this directory", HISTORIES.join(", ")))
        })?;
        input.file = history(&run).unwrap_or_default().to_string_lossy().into_owned();
        run
    } else if !against.is_named() && HISTORIES.iter().any(|name| given.ends_with(name)) {
        given.with_file_name(".")
    } else {
        return Ok(with_final_polls(input));
    };
    let log = log_head(&run);
    if !against.is_named() {
        let real = run.canonicalize().unwrap_or(run);
        let folder = real.parent().and_then(Path::file_name).and_then(|name| name.to_str());
        let mut names = option(&log, "workload").into_iter().chain(folder);
        if let Some(name) = names.find(|name| select(name, &mut input.against)) {
            input
                .assumptions
                .push(format!("this is Maelstrom's workload {name}, as the store says"));
        }
    }
    if input.against.txn.is_some() && against.isolation.is_none() {
        match option(&log, "consistency-models")[..] {
            [] => input.assumptions.push("the default level, since the store names none".into()),
            [name] => input.against.isolation = Some(flags::level(name).map_err(Refused::usage)?),
            ref names => {
                let names = names.join(", ");
                let message =
                    format!("{path}: the run checks {names}: choose one with --isolation");
                return Err(Refused::usage(message));
            }
        }
    }
    Ok(with_final_polls(input))
}

/// Switches a kafka run's input from `history.edn` to `history.txt` if a successful poll in
/// `history.edn` has no result. Maelstrom writes the results of its final polls only to
/// `history.txt`.
fn with_final_polls(mut input: Input) -> Input {
    let edn = Path::new(&input.file);
    let txt = edn.with_file_name("history.txt");
    let lacks_result = |line: String| line.contains(":type :ok") && line.contains("[[:poll]]");
    if input.against.checker.is_some_and(|checker| checker.name == "kafka")
        && input.against.format.is_none()
        && edn.ends_with("history.edn")
        && txt.is_file()
        && File::open(edn)
            .is_ok_and(|edn| BufReader::new(edn).lines().map_while(Result::ok).any(lacks_result))
    {
        input.file = txt.to_string_lossy().into_owned();
        let note = "history.txt is checked, because history.edn lacks the results of some polls";
        input.assumptions.push(note.into());
    }
    input
}

/// Sets the flag in `against` that checks the given Maelstrom workload. Returns `false` if the
/// workload is unknown.
fn select(workload: &str, against: &mut Against) -> bool {
    if workload == LIN_KV {
        against.model = recorded::model("cas-register");
    } else if let Some(kind) = workload.strip_prefix(TXN_PREFIX) {
        against.txn = recorded::txn(kind);
    } else if WORKLOADS.contains(&workload) {
        against.checker = recorded::checker(workload);
    }
    against.is_named()
}

/// Returns the path of the history file, possibly a compressed one, in a run's directory.
fn history(run: &Path) -> Option<PathBuf> {
    let names =
        HISTORIES.iter().flat_map(|name| ["", ".gz", ".zst"].map(|end| [name, end].concat()));
    names.map(|name| run.join(name)).find(|file| file.is_file())
}

/// Finds a run's directory in or below `dir`, at most `depth` levels down.
fn find_run(dir: &Path, depth: u8, notes: &mut Vec<String>) -> Result<Option<PathBuf>, Refused> {
    if history(dir).is_some() {
        return Ok(Some(dir.to_owned()));
    }
    if let Some(latest) = Some(dir.join("latest")).filter(|latest| history(latest).is_some()) {
        return Ok(Some(latest));
    }
    let entries = fs::read_dir(dir);
    let entries = entries.map_err(|error| Refused::file(format!("{}: {error}", dir.display())))?;
    let below = entries.flatten().filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    let mut below: Vec<PathBuf> = below.map(|entry| entry.path()).filter(|_| depth > 0).collect();
    below.sort();
    // Runs are named by their times, so the newest is last.
    if let Some(newest) = below.iter().rfind(|run| is_timestamp(run) && history(run).is_some()) {
        notes.push(format!("the newest run in {} is checked", dir.display()));
        return Ok(Some(newest.clone()));
    }
    let runs = below.iter().filter_map(|dir| find_run(dir, depth - 1, notes).transpose());
    match &runs.collect::<Result<Vec<_>, _>>()?[..] {
        [] => Ok(None),
        [run] => Ok(Some(run.clone())),
        runs => {
            let runs: String = runs.iter().map(|run| format!("\n  {}", run.display())).collect();
            Err(Refused::usage(format!("{} has several tests; name one:{runs}", dir.display())))
        }
    }
}

fn is_timestamp(run: &Path) -> bool {
    let name = run.file_name().unwrap_or_default().as_encoded_bytes();
    name.get(..8).is_some_and(|date| date.iter().all(u8::is_ascii_digit))
}

/// Returns the start of a run's log, in which Jepsen prints the test's options. Returns an empty
/// string if there is no log.
fn log_head(run: &Path) -> String {
    let mut head = Vec::new();
    let read = File::open(run.join("jepsen.log"))
        .and_then(|log| log.take(LOG_HEAD).read_to_end(&mut head));
    read.map_or_default(|_| String::from_utf8_lossy(&head).into_owned())
}

/// Returns the values of the test option `name` in a log. The log may give them in EDN, as `:name
/// :a` or `:name [:a :b]`, or in the logged command line, as `--name a,b`.
fn option<'a>(log: &'a str, name: &str) -> Vec<&'a str> {
    let key = format!(":{name}");
    let values = log.split(&key).skip(1).find_map(|rest| {
        let rest = rest.strip_prefix(char::is_whitespace)?.trim_start();
        match rest.strip_prefix(['[', '(']) {
            Some(list) => list.split([']', ')']).next(),
            None => rest.split(|c: char| c.is_whitespace() || matches!(c, ',' | '}')).next(),
        }
    });
    let words = values.unwrap_or_default().split(|c: char| c.is_whitespace() || c == ',');
    let words: Vec<&str> = words.filter_map(|word| word.strip_prefix(':')).collect();
    let flag = || log.split_once(&format!(" --{name} "))?.1.split_whitespace().next();
    match flag().filter(|_| words.is_empty()) {
        Some(values) => values.split(',').collect(),
        None => words,
    }
}
