//! All output to the terminal. Control characters are escaped, because the text may come from a
//! file or a scenario. A failed write to standard output is an error, not a panic.

use crate::exit::Failure;
use std::fmt::Display;
use std::io::{self, Write as _};

/// Like `eprintln!`, but escapes control characters.
macro_rules! note {
    ($($format:tt)*) => {
        eprintln!("{}", html_report::printable(&format!($($format)*)))
    };
}
pub(crate) use note;

/// Prints `text`, adding a final newline if it has none.
pub(crate) fn print_line(text: impl Display) -> Result<(), Failure> {
    let text = text.to_string();
    let text = html_report::printable(&text);
    let end = if text.ends_with('\n') { "" } else { "\n" };
    let mut out = io::stdout().lock();
    let written = out.write_all(text.as_bytes()).and_then(|()| out.write_all(end.as_bytes()));
    written.and_then(|()| out.flush()).map_err(|error| match error.kind() {
        // The reader has closed the pipe, as `head` does. That needs no message.
        io::ErrorKind::BrokenPipe => Failure::file(""),
        _ => Failure::file(format!("standard output: {error}")),
    })
}
