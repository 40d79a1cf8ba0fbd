//! Explains a first run that has failed.
//!
//! The *first run* starts the system once, before any case is generated. If it fails, there is no
//! saved case that the user could replay to get the logs. So they are written at once, and the
//! error names their directory, after any likely causes that the run has noticed.

use crate::evidence::{Fact, suspects};
use crate::execution::secrets::SECRETS;
use crate::execution::state::State;
use crate::execution::state::topology::Topology;
use crate::execution::state::trace::Trace;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// The directory with one subdirectory of logs for each test.
const LOG_ROOT: &str = "target/tribunal/start";

/// Writes each machine's log, and returns the text to append to the test's error: a `note` line
/// for each likely cause and each note in the test's options, then a `logs` line.
pub(in crate::execution) fn explain_start(state: &State, test: &str) -> String {
    let State { input, topology, trace, findings, .. } = state;

    // A failure to write the logs must not replace the error that they would explain.
    let logs = match write_logs(trace, topology, test) {
        Ok(directory) => directory.display().to_string(),
        Err(error) => format!("could not be written: {error}"),
    };

    let mut lines = suspects(findings.facts());
    for fact in findings.facts() {
        // Most programs fall back to another call after `ENOSYS`. One that cannot, such as one that
        // needs `io_uring`, may crash without saying why.
        if let Fact::Fallback(call) = fact {
            lines += &checkers::field!(
                "note",
                "a program called {call}, which is not simulated and fails with \
                 ENOSYS"
            )
            .below();
        }
    }
    for note in input.test.notes.iter() {
        lines += &checkers::field!("note", "{note}").below();
    }
    format!("{lines}\n  logs     {logs}")
}

/// Writes one file for each machine, with secrets masked. Returns their directory.
fn write_logs(trace: &Trace, topology: &Topology, test: &str) -> io::Result<PathBuf> {
    // A test's name can be a path. Joined whole, an absolute one would replace `LOG_ROOT`.
    let name = Path::new(test).file_name().unwrap_or_default();
    let directory = std::path::absolute(Path::new(LOG_ROOT).join(name))?;
    fs::create_dir_all(&directory)?;

    for node in topology.nodes() {
        let lines = trace.events.iter().filter(|event| event.node == node && event.is_log());
        let text: String = lines.map(|event| SECRETS.masked(&event.text) + "\n").collect();
        fs::write(directory.join(format!("{}.log", topology.name(node))), text)?;
    }
    Ok(directory)
}
