//! Adds to a run's trace, and to the search's statistics.
//!
//! A search's report sums up the marks and the measurements of its cases.

use super::Driver;
use crate::execution::state::SharedRun;
use explorer::Sample;
use explorer::output::one_line;
use node::NodeId;
use world::EventKind;
use world::parts::Tag;

/// The controls for a run's trace, and the search's statistics.
#[derive(Clone, Copy)]
pub struct TraceHandle<'a> {
    driver: &'a Driver,
    shared: &'a SharedRun,
}

impl Driver {
    /// Returns the controls for a run's trace, and the search's statistics.
    pub fn trace(&self) -> TraceHandle<'_> {
        TraceHandle { driver: self, shared: &self.shared }
    }
}

impl TraceHandle<'_> {
    /// Adds a line to the trace.
    pub fn note(self, node: NodeId, text: &str) {
        let mut state = self.shared.state();
        let cause = state.clients.cause();
        state.note(EventKind::Mark, node, cause, &text, || one_line(text));
    }

    /// Counts a mark. Requests that are added only to check recovery are not part of the case, so
    /// nothing is counted once they have begun.
    pub fn mark(self, label: String) {
        if !self.driver.recovery().is_added() {
            self.shared.state().findings.count_mark(label);
        }
    }

    /// Attaches a history to the run, with the flags of `tribunal check` for its model, so that a
    /// user can check the saved history again.
    pub fn keep_history(self, flags: &str, lines: &str) {
        self.shared.state().driven.history =
            Some((Tag::History { flags: flags.to_owned() }, lines.to_owned()));
    }

    /// Records that the verdict cites the operation of a call. A run has thousands of events, and
    /// the trace keeps those that lead to the cited operations.
    pub fn cite(self, call: u32) {
        self.shared.state().driven.cited.push(call);
    }

    /// Records that the operation of a call helps to explain the cited ones. A trace shows it too,
    /// but shrinking gives it no preference.
    pub fn relate(self, call: u32) {
        self.shared.state().driven.related.push(call);
    }

    /// Adds to the search's metrics.
    pub fn sample(self, sample: Sample) {
        self.shared.state().driven.samples.push(sample);
    }

    /// Counts messages. The report then has this count instead of the nodes' sends, because a
    /// workload such as Maelstrom's knows its messages, and the kernel sees only system calls.
    pub fn count_messages(self, count: u64) {
        *self.shared.state().driven.messages.get_or_insert(0) += count;
    }
}
