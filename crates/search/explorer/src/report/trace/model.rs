//! The types and constants that all stages of formatting a trace share: ranked lines and widths.

use world::{EventKind, TraceEvent};

/// The width of a line's time.
pub const TIME_WIDTH: usize = 11;
/// The width of a whole line.
pub const LINE_WIDTH: usize = 116;
/// The width of a program's log line, whose message often comes after a long prefix.
pub const LOG_WIDTH: usize = 200;

/// The importance of a line. Later variants are hidden first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Rank {
    /// Faults, and the operations that the verdict cites. They are never hidden.
    Decisive,
    /// The damage of faults, and the clients' calls and results.
    Vital,
    /// Marks that nodes reach, and the end of each fault. This rank is used only if the scenario
    /// declares some messages, such as heartbeats, to be noise.
    Milestone,
    /// Disk writes, a node's lines around a fault, and the messages of a service that are not
    /// repetitions.
    Written,
    /// Consequences of a call or a fault.
    Caused,
    /// Background activity, and events that other lines already imply.
    Minor,
    /// A message that the scenario declares to be noise, or a line that has already appeared twice.
    /// Such a line is shown only if hiding it saves no space.
    Repeat,
}

/// A line of the trace, before layout.
#[derive(Clone)]
pub struct Line {
    /// The index of the event that it starts with.
    pub event: usize,
    /// Its virtual time, in nanoseconds.
    pub at: u64,
    /// The index of its machine.
    pub node: usize,
    /// Its text, without the time and the machine.
    pub text: String,
    /// The name of its message, record or timer, for the summary of hidden lines.
    pub about: String,
    /// Its importance.
    pub rank: Rank,
    /// For a write or a sync, the verb with which `text` starts.
    pub verb: Option<&'static str>,
    /// For a message, the names of its receivers, with which `text` ends.
    pub receivers: Vec<String>,
}

/// An entry of a shortened trace.
pub enum Row {
    /// A line that the trace keeps.
    Shown(Line),
    /// A summary of lines that the trace leaves out.
    Hidden(String),
}

impl Row {
    /// Returns the row's line, or `None` for a summary.
    pub(super) fn line(&self) -> Option<&Line> {
        match self {
            Self::Shown(line) => Some(line),
            Self::Hidden(_) => None,
        }
    }
}

impl Line {
    /// Creates the line of the event with this index. It is neither a write nor a message.
    pub fn new(index: usize, event: &TraceEvent, rank: Rank, text: String) -> Self {
        Self {
            event: index,
            at: event.at,
            node: event.node.index(),
            text,
            about: String::new(),
            rank,
            verb: None,
            receivers: Vec::new(),
        }
    }

    /// Returns the kind of the line's event, or `None` if that event is on another machine. This
    /// happens for a client's fault, which has no event and borrows the index of the next one.
    pub(super) fn kind(&self, events: &[TraceEvent]) -> Option<EventKind> {
        let event = &events[self.event];
        (event.node.index() == self.node).then_some(event.what)
    }

    /// Returns whether a reader needs this line to follow the verdict.
    pub(super) fn is_essential(&self) -> bool {
        self.rank <= Rank::Written
    }
}
