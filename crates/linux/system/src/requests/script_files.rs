//! Finds what an editor or a checkout has done to the file of a journey's script.
//!
//! A shell reports those flaws obscurely, as in `set: Illegal option -`.

use crate::shell;
use std::os::unix::fs::PermissionsExt as _;

/// Describes the flaws of the files that a command runs, each with its remedy.
pub(crate) fn flaws(command: &str) -> Vec<String> {
    let mut flaws = Vec::new();
    for (position, word) in command.split_whitespace().enumerate() {
        let name = word.trim_matches(['"', '\'']);
        let is_program = position == 0 && name.contains('/');
        let path = shell::in_project(name);
        let Some(metadata) = path.metadata().ok().filter(|metadata| metadata.is_file()) else {
            continue;
        };

        if is_program && metadata.permissions().mode() & 0o111 == 0 {
            flaws.push(format!("{name} is not executable: run `chmod +x {name}`"));
        }

        // Other interpreters, such as Python, accept both.
        let is_for_shell =
            command.split_whitespace().next().is_some_and(|first| first.ends_with("sh"));
        let text = (is_program || is_for_shell).then(|| std::fs::read_to_string(&path).ok());
        let text = text.flatten().unwrap_or_default();
        if text.starts_with('\u{feff}') {
            flaws.push(format!("{name} starts with a byte-order mark: save it as plain UTF-8"));
        }
        if text.contains("\r\n") {
            flaws.push(format!("{name} has CRLF line endings: save it with LF, as a shell needs"));
        }
    }
    flaws
}
