//! The trace of a run, and its digest.
//!
//! Every run builds the whole trace, even if nobody asks for it. Otherwise a run that records its
//! trace would allocate differently from one that does not, and code that hashes addresses would
//! behave differently in the two.

use super::state::State;
use crate::report::{DISK_WRITE, IO_ERROR};
use kernel::{Activity, Record, control};
use node::NodeId;
use std::hash::Hash;
use std::path::Path;
use world::{Happening, Origin, TraceEvent};

/// A trace event without its payload.
struct EventHeader {
    at: u64,
    what: Happening,
    node: NodeId,
    origin: Option<Origin>,
    peer: Option<NodeId>,
}

impl State {
    /// Adds an event to the digest and to the trace.
    pub(super) fn note(
        &mut self,
        what: Happening,
        node: NodeId,
        origin: Option<Origin>,
        about: &impl Hash,
        text: impl FnOnce() -> String,
    ) {
        self.catch_up();
        self.add(EventHeader { at: kernel::now(), what, node, origin, peer: None }, about, text);
    }

    /// Moves the kernel's pending records into the trace.
    pub(super) fn catch_up(&mut self) {
        for Record { at, machine, activity, peer, text, payload, number } in control::records() {
            if activity == Activity::Send && peer == Some(kernel::Id(0)) {
                self.restarts.record_response_to_body();
            }
            let column = |id| self.column(id);
            let (node, peer) = (column(machine), peer.and_then(column));
            let what = match activity {
                Activity::Write => Happening::Persist,
                Activity::Sync => Happening::Force,
                Activity::Name | Activity::Preempt | Activity::Output => Happening::Mark,
                Activity::Error => Happening::Fault,
                Activity::Send => Happening::Send,
                Activity::Receive => Happening::Receive,
            };
            // A client's calls and results are traced separately, and the test's body is not
            // traced.
            let is_shown = |node: &NodeId| match activity {
                Activity::Preempt => true,
                Activity::Send | Activity::Receive if peer.is_none() => false,
                _ => node.index() < self.machines.len(),
            };
            let Some(node) = node.filter(is_shown) else {
                (activity, &text, payload).hash(&mut self.trace.digest);
                continue;
            };
            self.sent += u64::from(what == Happening::Send);
            let index = self.trace.events.as_ref().map_or(0, Vec::len);
            self.records.push((index, number));
            match activity {
                Activity::Preempt => self.preempted.push(index),
                Activity::Error => drop(self.marks.insert(IO_ERROR.to_owned(), 1)),
                Activity::Write if !self.marks.contains_key(DISK_WRITE) => {
                    self.marks.insert(DISK_WRITE.to_owned(), 1);
                }
                _ => {}
            }
            let header = EventHeader { at, what, node, origin: None, peer };
            self.add(header, &(&text, payload), || text.clone());
            let last = self.trace.events.as_mut().and_then(|events| events.last_mut());
            if let (Activity::Output, Some(event)) = (activity, last) {
                event.set_log(text);
            }
        }
    }

    /// Takes the events. To each, adds the source line that caused it, among the lines in
    /// `package`. Call this after the run.
    pub(super) fn take_events(&mut self, package: Option<&Path>) -> Vec<TraceEvent> {
        let mut events = self.trace.events.take().unwrap_or_default();
        self.describe_preemptions(&mut events);
        self.describe_losses(&mut events, package.is_some());
        let lines = package.map(kernel::source_lines).unwrap_or_default();
        for (index, number) in &self.records {
            if let Some(line) = lines.get(number) {
                events[*index].text += &format!(" · {line}");
            }
        }
        events
    }

    fn add(&mut self, header: EventHeader, about: &impl Hash, text: impl FnOnce() -> String) {
        let EventHeader { at, what, node, origin, peer } = header;
        self.steps += 1;
        self.trace.hash(at, what, node, about);
        let digest = self.trace.digest.value();
        let incarnation = self.machines.get(node.index()).map_or(0, |m| m.incarnation);
        if let Some(events) = &mut self.trace.events {
            let (nth, source, text) = (0, None, text());
            events.push(TraceEvent {
                at,
                node,
                incarnation,
                origin,
                what,
                peer,
                nth,
                text,
                digest,
                source,
            });
        }
    }
}
