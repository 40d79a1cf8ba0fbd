//! Finds the error in a program's output, and quotes it in messages.

use std::process::Output;

/// The number of lines that a message shows if it finds no error.
const LAST_LINES: usize = 12;
/// The number of lines that it shows before and after an error, and at the end.
const CONTEXT: usize = 3;
/// The number of characters of a line that a message shows.
const MAX_LINE: usize = 400;

/// Returns the index of the line that says why a program has failed, and the error in that line.
pub(super) fn cause(lines: &[impl AsRef<str>]) -> Option<(usize, &str)> {
    /// Go's and Rust's panics, exceptions, and then servers' own words.
    const FINDERS: [fn(&str) -> Option<usize>; 3] = [
        |line| {
            let is_go = line.starts_with("panic: ") || line.starts_with("fatal error: ");
            if is_go { Some(0) } else { line.find("panicked at ") }
        },
        |line| {
            let is_class = |word: &&str| {
                let name = word.trim_end_matches(':');
                // Node puts a code before the colon: `Error [ERR_MODULE_NOT_FOUND]: …`.
                let is_named = name.contains('.')
                    || word.ends_with(':')
                    || line.starts_with(&format!("{word} ["));
                is_named && (name.ends_with("Error") || name.ends_with("Exception"))
            };
            let is_frame = line.starts_with(char::is_whitespace);
            line.split(' ').find(is_class).filter(|_| !is_frame).and_then(|word| line.find(word))
        },
        |line| ["PANIC", "FATAL", "Fatal", "fatal"].iter().find_map(|word| line.find(word)),
    ];
    FINDERS.iter().find_map(|find| {
        let mut lines = lines.iter().map(AsRef::as_ref).enumerate().rev();
        lines.find_map(|(index, line)| Some((index, &line[find(line)?..])))
    })
}

/// Returns the first words of an error, up to its first value. They can be part of a signature,
/// because shrinking must not turn "lost job 7" into "no such file".
pub fn gist(error: &str) -> String {
    let is_word = |word: &&str| word.chars().all(|c| c.is_alphabetic() || ".:_".contains(c));
    one_line(&error.split_whitespace().take_while(is_word).take(4).collect::<Vec<_>>().join(" "))
}

/// Describes how a command has ended, with the lines of its output that say why.
pub fn describe_output(Output { status, stdout, stderr }: &Output) -> String {
    let text = [stdout, stderr].map(|bytes| String::from_utf8_lossy(bytes)).join("\n");
    let lines: Vec<_> = text.lines().filter(|line| !line.trim().is_empty()).collect();
    format!("{status}{}", quote(&lines))
}

/// Formats lines of output as the end of a message: those around the error, and the last ones.
pub(super) fn quote(lines: &[impl AsRef<str>]) -> String {
    let error = cause(lines).map(|(index, _)| index);
    let is_shown = |index: usize| match error {
        Some(error) => index.abs_diff(error) <= CONTEXT || lines.len() - index <= CONTEXT,
        None => lines.len() - index <= LAST_LINES,
    };
    let mut text = String::new();
    for (index, line) in lines.iter().enumerate() {
        if is_shown(index) {
            text += &format!("\n    │ {}", one_line(line.as_ref()));
        } else if is_shown(index + 1) {
            text += "\n    │ …";
        }
    }
    if lines.is_empty() { text } else { format!(", after printing:{text}") }
}

/// Makes users' text fit one line of a report.
pub fn one_line(text: &str) -> String {
    let mut characters = text.chars().map(|c| if c.is_control() { ' ' } else { c });
    let line: String = characters.by_ref().take(MAX_LINE).collect();
    if characters.next().is_some() { line + "…" } else { line }
}
