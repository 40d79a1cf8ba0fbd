//! Log lines of the code under test. They appear in a recorded trace, but never in its digest.

use super::event::{EventKind, TraceEvent};
use super::tag::Tag;
use std::cell::RefCell;

thread_local! {
    /// The lines that the running handler has logged.
    static PENDING: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

/// Queues a log line from the handler that is running on this thread, to be added to the trace when
/// the handler ends.
pub fn queue_log(line: String) {
    PENDING.with_borrow_mut(|lines| lines.push(line));
}

/// Takes the queued lines.
pub(crate) fn take_logs() -> Vec<String> {
    PENDING.take()
}

impl TraceEvent {
    /// Returns whether this event is a line that the code under test logged with `tracing`.
    pub fn is_log(&self) -> bool {
        self.tag == Some(Tag::Log)
    }

    /// Returns whether this event names the input that a node was handling when it panicked.
    pub fn is_panic(&self) -> bool {
        self.tag == Some(Tag::Panic)
    }

    /// Returns the name of the event's kind, such as `send` or `log`.
    pub fn kind_name(&self) -> String {
        match self.what {
            _ if self.is_log() => "log".to_owned(),
            _ if self.is_panic() => "panic".to_owned(),
            what => what.to_string(),
        }
    }

    /// Turns this event into a log line.
    pub fn set_log(&mut self, line: String) {
        (self.what, self.text) = (EventKind::Mark, line);
        self.tag = Some(Tag::Log);
    }
}
