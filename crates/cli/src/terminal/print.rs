//! Standard output, whose errors are reported instead of causing a panic.

use crate::exit::Failure;
use std::io::{self, Write as _};

/// Prints `text`, adding a final newline if it has none.
pub(crate) fn print_line(text: impl AsRef<str>) -> Result<(), Failure> {
    let text = text.as_ref();
    let end = if text.ends_with('\n') { "" } else { "\n" };
    let mut out = io::stdout().lock();
    let written = out.write_all(text.as_bytes()).and_then(|()| out.write_all(end.as_bytes()));
    written.and_then(|()| out.flush()).map_err(|error| match error.kind() {
        // The reader has closed the pipe, as `head` does. That needs no message.
        io::ErrorKind::BrokenPipe => Failure::file(""),
        _ => Failure::file(format!("standard output: {error}")),
    })
}
