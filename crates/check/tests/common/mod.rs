//! Writes short histories, and runs the command on them.

use std::io::Write as _;
use std::path::Path;

/// Expands a shorthand history to EDN. Its lines have the form `process type f value` and are
/// separated by semicolons. More fields may follow the value.
pub fn edn(lines: &str) -> String {
    let line = |line: &str| {
        let mut words = line.trim().splitn(4, ' ');
        let [process, kind, f, value] = [(); 4].map(|()| words.next().unwrap_or("nil"));
        format!("{{:process {process}, :type :{kind}, :f :{f}, :value {value}}}\n")
    };
    lines.split(';').map(line).collect()
}

/// Returns the exit code and the output of `check PATH FLAGS`.
pub fn run(path: &Path, flags: &str) -> (u8, String) {
    let words = ["check", path.to_str().expect("a path in UTF-8")];
    match check::run_from(words.into_iter().chain(flags.split_whitespace())) {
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
