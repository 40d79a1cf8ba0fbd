//! Writes short histories, and runs the command on them.

use check::recorded::Judge;
use std::io::Write as _;
use std::path::Path;

/// Expands a shorthand history to EDN. Its lines have the form `process type f value` and are
/// separated by semicolons. A time may follow the type, as in `ok@4`, and more fields the value.
pub fn edn(lines: &str) -> String {
    let line = |line: &str| {
        let mut words = line.trim().splitn(4, ' ');
        let [process, kind, f, value] = [(); 4].map(|()| words.next().unwrap_or("nil"));
        let kind = kind.replace('@', ", :time ");
        format!("{{:process {process}, :type :{kind}, :f :{f}, :value {value}}}\n")
    };
    lines.split_terminator(';').map(line).collect()
}

/// Finds a model or checker by name.
pub fn named(judges: &'static [Judge], name: &str) -> &'static Judge {
    judges.iter().find(|judge| judge.name == name).expect("a name of the list")
}

/// Returns the exit code and the output of `check PATH FLAGS`.
pub fn run(path: &Path, flags: &str) -> (u8, String) {
    let path = path.to_str().expect("a path in UTF-8");
    run_with([path].into_iter().chain(flags.split_whitespace()))
}

/// Like [`run`], for any arguments.
pub fn run_with<'a>(arguments: impl Iterator<Item = &'a str>) -> (u8, String) {
    match check::run_from(["tribunal-check"].into_iter().chain(arguments)) {
        Ok(said) => (said.code, said.text),
        Err(refused) => (refused.code, refused.message),
    }
}

/// Like [`run`], for a history's text.
pub fn report(history: &str, flags: &str) -> (u8, String) {
    let mut file = tempfile::NamedTempFile::new().expect("a file");
    file.write_all(history.as_bytes()).expect("room for it");
    run(file.path(), flags)
}

/// Returns the exit code for a history's text.
pub fn code(history: &str, flags: &str) -> u8 {
    report(history, flags).0
}
