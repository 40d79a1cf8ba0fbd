//! What the stages of a story pass to each other: its ranked lines, its style and its widths.

use crate::run::term::Term;
use world::{EventKind, TraceEvent};

pub(super) const TIME_WIDTH: usize = 11;
pub(super) const LINE_WIDTH: usize = 116;
/// The width of a program's log line, whose message often comes after a long prefix.
pub(super) const LOG_WIDTH: usize = 200;

/// The importance of a line. Later variants are hidden first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Rank {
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

/// A line of the story, before layout.
#[derive(Clone)]
pub(super) struct Line {
    /// The index of the event that it starts with.
    pub(super) event: usize,
    pub(super) at: u64,
    pub(super) node: usize,
    pub(super) text: String,
    /// The name of its message, record or timer, for the summary of hidden lines.
    pub(super) about: String,
    pub(super) rank: Rank,
    /// For a write or a sync, the verb with which `text` starts.
    pub(super) verb: Option<&'static str>,
}

impl Line {
    /// Returns the kind of the line's event. A client's fault has no event, and borrows the index
    /// of the next one.
    pub(super) fn kind(&self, events: &[TraceEvent]) -> Option<EventKind> {
        let event = &events[self.event];
        (event.node.index() == self.node).then_some(event.what)
    }

    /// Returns whether a reader needs this line to follow the verdict.
    pub(super) fn is_essential(&self) -> bool {
        self.rank <= Rank::Written
    }
}

/// What the story needs to know about its subject.
#[derive(Clone, Copy)]
pub(super) struct Style<'a> {
    /// The names of the messages that are the first to be hidden.
    pub(super) noise: &'a [&'a str],
    /// The notation that the legend explains.
    pub(super) terms: &'a [Term],
    /// Whether the events are system calls, as opposed to the effects of a `Node`.
    pub(super) has_syscalls: bool,
}
