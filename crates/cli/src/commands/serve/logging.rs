//! Prints the `tracing` events of `serve` and its nodes.

use crate::terminal::print::note;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, IsTerminal as _, Seek as _, SeekFrom, Write as _};
use std::path::Path;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::layer::SubscriberExt as _;

/// Installs a subscriber that prints to standard error, unless the program has its own.
#[expect(clippy::disallowed_methods, reason = "the command line may read the environment")]
pub(super) fn install() {
    let colored = io::stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none();
    let lines = tracing_subscriber::fmt::layer().with_writer(io::stderr).with_ansi(colored);
    let filter = filter(&std::env::var("RUST_LOG").unwrap_or_default());
    let subscriber = tracing_subscriber::registry().with(filter).with(lines);
    let _has_its_own = tracing::subscriber::set_global_default(subscriber);
}

/// Parses the value of `RUST_LOG`. An empty or malformed one selects warnings and errors.
fn filter(text: &str) -> Targets {
    let warnings = Targets::new().with_default(LevelFilter::WARN);
    if text.is_empty() {
        return warnings;
    }
    text.parse().unwrap_or_else(|error| {
        note!("RUST_LOG={text:?}: {error}: expected a filter such as shell=debug");
        warnings
    })
}

/// Follows the file that collects a node's standard error.
pub(super) struct Follower {
    file: Option<BufReader<File>>,
    /// The start of a line that the node has not finished.
    line: Vec<u8>,
}

impl Follower {
    /// Follows `path` from `offset` on. A file that cannot be read is ignored.
    pub(super) fn new(path: &Path, offset: usize) -> Self {
        let seek = |mut file: File| file.seek(SeekFrom::Start(offset as u64)).map(|_| file);
        Self { file: File::open(path).and_then(seek).ok().map(BufReader::new), line: Vec::new() }
    }

    /// Copies the new lines to standard error, each prefixed with the node's role.
    pub(super) fn forward(&mut self, role: &str) {
        let Some(file) = &mut self.file else { return };
        while file.read_until(b'\n', &mut self.line).is_ok() && self.line.ends_with(b"\n") {
            let line = String::from_utf8_lossy(&self.line);
            let _closed = write!(io::stderr(), "{role:<16} {line}");
            self.line.clear();
        }
    }
}
