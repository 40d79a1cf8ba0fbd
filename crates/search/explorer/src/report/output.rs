//! Interprets the output of programs: finds the error in it, and quotes it in messages.

pub use checkers::message::one_line;

use crate::run::signature::{panic_anomaly, short_location};
use checkers::Anomaly;
use std::process::Output;

/// The number of lines that a message shows if it finds no error.
const LAST_LINES: usize = 12;
/// The number of lines that a message shows before and after an error, and at the output's end.
const CONTEXT: usize = 3;
/// The most words in the [`gist`] of an error.
const GIST_WORDS: usize = 4;
/// The words before the location in a message of Rust's panic hook.
const PANICKED: &str = " panicked at ";

/// Returns the index of the line that says why a program has failed, and the error in that line.
/// It prefers the last panic, then the last exception, and then a server's last fatal message.
pub fn cause(lines: &[impl AsRef<str>]) -> Option<(usize, &str)> {
    for find in [find_panic, find_exception, find_fatal_message] {
        for (index, line) in lines.iter().map(AsRef::as_ref).enumerate().rev() {
            if let Some(start) = find(line) {
                return Some((index, &line[start..]));
            }
        }
    }
    None
}

/// Returns the offset of a Go or Rust panic in a line.
fn find_panic(line: &str) -> Option<usize> {
    let is_go = line.starts_with("panic: ") || line.starts_with("fatal error: ");
    if is_go { Some(0) } else { line.find("panicked at ") }
}

/// Returns the offset of an exception's class in a line, such as `KeyError:`.
fn find_exception(line: &str) -> Option<usize> {
    let is_stack_frame = line.starts_with(char::is_whitespace);
    if is_stack_frame {
        return None;
    }

    let is_class = |word: &&str| {
        let name = word.trim_end_matches(':');
        // Node puts a code before the colon: `Error [ERR_MODULE_NOT_FOUND]: …`.
        let is_named =
            name.contains('.') || word.ends_with(':') || line.starts_with(&format!("{word} ["));
        is_named && (name.ends_with("Error") || name.ends_with("Exception"))
    };
    line.find(line.split(' ').find(is_class)?)
}

/// Returns the offset of a word with which servers log their last error.
fn find_fatal_message(line: &str) -> Option<usize> {
    ["PANIC", "FATAL", "Fatal", "fatal"].iter().find_map(|word| line.find(word))
}

/// A message of Rust's panic hook in a program's output.
pub struct PrintedPanic {
    /// The index of its first line.
    pub line: usize,
    /// The name of its thread.
    pub thread: String,
    path: String,
    source_line: u32,
    message: String,
}

impl PrintedPanic {
    /// Parses every panic message in `lines`.
    pub fn all_in(lines: &[impl AsRef<str>]) -> Vec<Self> {
        (0..lines.len()).filter_map(|line| Self::at(lines, line)).collect()
    }

    /// Parses `thread 'NAME' (ID) panicked at PATH:LINE:COLUMN:`, and the text below that.
    fn at(lines: &[impl AsRef<str>], line: usize) -> Option<Self> {
        let (start, location) = lines[line].as_ref().rsplit_once(PANICKED)?;
        let (location, _column) = location.strip_suffix(':')?.rsplit_once(':')?;
        let (path, source_line) = location.rsplit_once(':')?;
        let thread = start.rsplit_once("thread '").and_then(|(_, rest)| rest.rsplit_once('\''));

        let is_message = |text: &&str| {
            let is_trailer = text.starts_with("note: run with") || *text == "stack backtrace:";
            !text.is_empty() && !is_trailer && !text.contains(PANICKED)
        };
        let message = lines[line + 1..].iter().map(AsRef::as_ref).take_while(is_message);
        Some(Self {
            line,
            thread: thread.map_or_default(|(name, _)| name.to_owned()),
            path: path.to_owned(),
            source_line: source_line.parse().ok()?,
            message: Vec::from_iter(message.take(LAST_LINES)).join("\n"),
        })
    }

    /// Converts the panic to an anomaly. `who` names what panicked, such as a machine, or is empty.
    pub fn anomaly(&self, who: &str) -> Anomaly {
        panic_anomaly(who, &short_location(&self.path, self.source_line), &self.message)
    }
}

/// Returns the line with a failed command's error. Saved signatures depend on this choice.
pub fn error_line(Output { stdout, stderr, .. }: &Output) -> String {
    let text =
        String::from_utf8_lossy(if stderr.trim_ascii().is_empty() { stdout } else { stderr });
    let mut lines = text.lines().filter(|line| line.starts_with(char::is_alphabetic)).rev();
    // These runtimes print their version, a note or a stack after the error.
    let is_trailer =
        |line: &str| ["Node.js v", "note: run with"].iter().any(|prefix| line.starts_with(prefix));
    let panic = lines.clone().find(|line| line.starts_with("panic: "));
    panic.or_else(|| lines.find(|line| !is_trailer(line))).unwrap_or_default().to_owned()
}

/// Returns whether a command's last error says that its program could not be loaded, as in
/// `No module named x`.
///
/// A syntax error may also come from parsing bad data, such as a server's malformed JSON. So it
/// counts only with `has_no_data`, which means that the command got no data from any machine.
pub fn did_not_load(Output { stdout, stderr, .. }: &Output, has_no_data: bool) -> bool {
    const MISSING: [&str; 11] = [
        " in @INC",
        "can't open file",
        "Cannot find module",
        "Could not find or load main class",
        "Could not open input file",
        "ImportError",
        "IndentationError",
        "MODULE_NOT_FOUND",
        "No module named",
        "TabError",
        "Unable to access jarfile",
    ];
    const MALFORMED: [&str; 13] = [
        "BEGIN failed",
        "can't cd to",
        "ClassNotFoundException",
        "LoadError",
        "NoClassDefFoundError",
        "Parse error",
        "syntax error at",
        "Syntax error",
        "syntax error near",
        "syntax error, unexpected",
        "syntax error: unexpected",
        "SyntaxError",
        "unexpected EOF while looking",
    ];
    let malformed: &[&str] = if has_no_data { &MALFORMED } else { &[] };
    let known = || MISSING.iter().chain(malformed);

    let text = [stdout, stderr].map(|bytes| String::from_utf8_lossy(bytes)).join("\n");
    let is_message = |line: &&str| line.starts_with(|c: char| !c.is_whitespace());
    let lines: Vec<_> = text.lines().filter(is_message).collect();

    // Skip earlier lines. They may report a failed optional import, which the program survived.
    let last = lines.len().saturating_sub(2);
    let start = cause(&lines).map_or(last, |(index, _)| index);
    let mut errors = lines[start..].iter().filter(|line| !line.to_lowercase().contains("warn"));
    errors.any(|line| known().any(|error| line.contains(error)))
}

/// Returns the first words of an error, up to its first value: "lost job" for "lost job 7". A
/// signature can include them, so that shrinking may change the number, but cannot turn the failure
/// into another one, such as "no such file".
pub fn gist(error: &str) -> String {
    let is_word = |word: &&str| word.chars().all(|c| c.is_alphabetic() || ".:_".contains(c));
    one_line(
        &error
            .split_whitespace()
            .take_while(is_word)
            .take(GIST_WORDS)
            .collect::<Vec<_>>()
            .join(" "),
    )
}

/// Describes how a command has ended, with the lines of its output that say why.
pub fn describe_output(Output { status, stdout, stderr }: &Output) -> String {
    let text = [stdout, stderr].map(|bytes| String::from_utf8_lossy(bytes)).join("\n");
    let lines: Vec<_> = text.lines().filter(|line| !line.trim().is_empty()).collect();
    format!("{status}{}", quote(&lines))
}

/// Formats lines of output as the end of a message: those around the error, and the last ones.
pub fn quote(lines: &[impl AsRef<str>]) -> String {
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
