//! What an event means beyond its [`EventKind`].

use super::event::{EventKind, TraceEvent};
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// The meaning of a write or a send, or of a `Boot`, `Timer`, `Invoke`, `Mark` or `Fault` event.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Tag {
    /// A line that the code under test has logged.
    Log,
    /// The input that a node was handling when it panicked.
    Panic,
    /// The start of a program, as opposed to a closure.
    Program,
    /// An effect or an input that a crash has prevented.
    Prevented,
    /// The loss of this many records from the end of the log.
    LostRecords(u16),
    /// A write that was unsynced at a power loss.
    Unsynced {
        /// Whether all of it survived.
        kept: bool,
        /// Its file.
        path: ChangedPath,
    },
    /// The first access to a file after a power loss has damaged it.
    Reread {
        /// The position of the file's path in the event's text.
        path: Range<usize>,
    },
    /// The invocation of an operation that the verdict cites.
    Cited,
    /// No event of the run, but an attachment after the last one: a history.
    History {
        /// The flags of `tribunal check` that judge it, or nothing if no checker reads it.
        flags: String,
    },
    /// A write or a timer of a node at which this many messages and requests have arrived, but are
    /// still waiting to be handled.
    Backlog(u16),
    /// A message or a write waits briefly, so that another call can overtake it. This is no fault.
    Hold,
    /// It waits for so long that it counts as a pause.
    Stall,
    /// A thread is preempted at a system call.
    Preemption,
    /// One of the two calls that have broken an invariant.
    Claim,
    /// An attachment like `History`: the text that the test has written to the file with this path.
    File(String),
    /// A message that is read late, or never. The event's text notes that after these contents.
    Late(String),
    /// A write that stands for a whole transaction of an embedded database.
    Transaction,
}

/// The file of an unsynced write.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct ChangedPath {
    /// The position of the path in the event's text.
    pub range: Range<usize>,
    /// For a rename, the new path.
    pub target: Option<String>,
}

/// Returns a run's events, without the attachments that follow them.
pub fn without_attachments(events: &[TraceEvent]) -> &[TraceEvent] {
    let is_attached =
        |event: &&TraceEvent| matches!(event.tag, Some(Tag::History { .. } | Tag::File(_)));
    &events[..events.len() - events.iter().rev().take_while(is_attached).count()]
}

impl TraceEvent {
    /// Adds a [`Tag::Backlog`] if this is a write or a timer, and any inputs are waiting.
    pub fn set_backlog(&mut self, waiting: usize) {
        use EventKind::{Force, Persist, Timer};
        if waiting > 0 && matches!(self.what, Persist | Force | Timer) {
            self.tag = Some(Tag::Backlog(waiting.try_into().unwrap_or(u16::MAX)));
        }
    }
}
