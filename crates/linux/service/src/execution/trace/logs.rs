//! Captures the `tracing` events of a service, and merges them into its trace.
//!
//! The capturing subscriber is installed as each simulated thread's default, so the service can
//! still install its own global subscriber.

use crate::execution::state::stops;
use crate::execution::state::trace::{LogLine, RunEvent};
use explorer::logs::Capture;
use node::NodeId;
use std::sync::{Mutex, OnceLock, PoisonError};
use world::{EventKind, TraceEvent};

static CAPTURE: OnceLock<Option<Capture>> = OnceLock::new();
static LINES: Mutex<Vec<LogLine>> = Mutex::new(Vec::new());

/// Captures the events that `RUST_LOG` selects, on every thread that a simulation starts.
pub(crate) fn capture_logs() {
    CAPTURE.get_or_init(|| Capture::from_env(push));
    kernel::on_thread_start(install);
}

/// Installs the subscriber on this thread, if logs are being captured.
fn install() {
    CAPTURE.get().into_iter().flatten().for_each(Capture::install_on_this_thread);
}

fn push(text: String) {
    kernel::end_stepping();
    if let Some(machine) = kernel::here() {
        let line = LogLine { at: kernel::now(), machine, text };
        stops::at_log_line(line.at);
        LINES.lock().unwrap_or_else(PoisonError::into_inner).push(line);
    }
}

/// Inserts the captured lines and those of `panics` into `events`, by time. `machines` has the
/// nodes, then the clients.
pub(in crate::execution) fn merge(
    events: Vec<RunEvent>,
    panics: Vec<LogLine>,
    machines: &[kernel::Id],
) -> Vec<RunEvent> {
    let mut lines = std::mem::take(&mut *LINES.lock().unwrap_or_else(PoisonError::into_inner));
    lines.extend(panics);
    lines.sort_by_key(|line| line.at);

    let mut merged: Vec<RunEvent> = Vec::with_capacity(events.len() + lines.len());
    let mut events = events.into_iter().peekable();
    for LogLine { at, machine, text: line } in lines {
        merged.extend(std::iter::from_fn(|| events.next_if(|event| event.at <= at)));
        let (node, line) = match machines.iter().position(|known| *known == machine) {
            Some(node) => (NodeId(node as u16), line),
            None => (NodeId(0), format!("(in the test's body) {line}")),
        };
        let last = merged.iter().rev().find(|event| event.node == node);
        let mut event = TraceEvent::new(at, node, EventKind::Mark, "");
        event.incarnation = last.map_or(0, |event| event.incarnation);
        event.digest = merged.last().map_or(0, |event| event.digest);
        event.set_log(line);
        merged.push(event.into());
    }
    merged.extend(events);
    merged
}
