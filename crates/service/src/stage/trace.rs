//! The trace of a run, and its digest.
//!
//! Every run builds the whole trace, even if nobody asks for it. Otherwise a run that records its
//! trace would allocate differently from one that does not, and code that hashes addresses would
//! behave differently in the two.

use super::brief::{Site, brief};
use super::state::State;
use crate::report::{DISK_WRITE, IO_ERROR, TRAFFIC};
use crate::scenario::event::EventData;
use kernel::{Activity, Record, control};
use node::NodeId;
use std::hash::Hash;
use std::path::Path;
use world::parts::{Syscall, Tag};
use world::{EventKind, Origin, TraceEvent};

impl State {
    /// Adds an event to the digest and to the trace.
    pub(super) fn note(
        &mut self,
        what: EventKind,
        node: NodeId,
        origin: Option<Origin>,
        about: &impl Hash,
        text: impl FnOnce() -> String,
    ) {
        self.catch_up();
        self.add(
            TraceEvent { origin, ..TraceEvent::new(kernel::now(), node, what, text()) },
            about,
        );
    }

    /// Moves the kernel's pending records into the trace.
    pub(super) fn catch_up(&mut self) {
        for record in control::records() {
            let Record { at, machine, activity, peer, text, file, payload, number } = record;
            if activity == Activity::Send && peer == Some(kernel::Id(0)) {
                self.restarts.record_response_to_body();
            }
            if activity == Activity::Send && peer.is_some() && !self.marks.contains_key(TRAFFIC) {
                self.marks.insert(TRAFFIC.to_owned(), 1);
            }
            let column = |id| self.column(id);
            let (node, peer) = (column(machine), peer.and_then(column));
            let (what, syscall) = match activity {
                Activity::Write => (EventKind::Persist, Some(Syscall::Write)),
                Activity::Sync => (EventKind::Force, Some(Syscall::Sync)),
                Activity::Create => (EventKind::Mark, Some(Syscall::Create)),
                Activity::Rename => (EventKind::Mark, Some(Syscall::Rename)),
                Activity::Unlink => (EventKind::Mark, Some(Syscall::Unlink)),
                Activity::Send => (EventKind::Send, Some(Syscall::Send)),
                Activity::Receive => (EventKind::Receive, None),
                Activity::Preempt | Activity::Output => (EventKind::Mark, None),
                Activity::Error => (EventKind::Fault, None),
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
            self.sent += u64::from(what == EventKind::Send);
            let index = self.trace.events.as_ref().map_or(0, Vec::len);
            self.records.push((index, number, file));
            self.data.extend(syscall.map(|call| (index, EventData::Syscall(call))));
            match activity {
                Activity::Preempt => self.preempted.push(index),
                Activity::Error => drop(self.marks.insert(IO_ERROR.to_owned(), 1)),
                Activity::Write if !self.marks.contains_key(DISK_WRITE) => {
                    self.marks.insert(DISK_WRITE.to_owned(), 1);
                }
                _ => {}
            }
            let mut event = TraceEvent { peer, ..TraceEvent::new(at, node, what, &text) };
            if activity == Activity::Output {
                event.set_tag(Tag::Log);
            }
            self.add(event, &(&text, payload));
        }
    }

    pub(super) fn last_event(&mut self) -> Option<&mut TraceEvent> {
        self.trace.events.as_mut()?.last_mut()
    }

    /// Records what the last event means.
    pub(super) fn tag(&mut self, data: EventData) {
        let last = self.trace.events.as_ref().and_then(|events| events.len().checked_sub(1));
        self.data.extend(last.map(|index| (index, data)));
    }

    /// Takes the events. With `package`, each gets the line of that package which caused it, and
    /// repeated writes are merged. Call this after the run.
    pub(super) fn take_events(&mut self, package: Option<&Path>) -> Vec<TraceEvent> {
        let mut events = self.trace.events.take().unwrap_or_default();
        self.describe_preemptions(&mut events);
        self.describe_losses(&mut events, package.is_some());
        let Some(lines) = package.map(kernel::source_lines) else { return events };
        let mut sites = vec![None; events.len()];
        for (index, number, file) in &self.records {
            let line = lines.get(number).map(|line| format!(" · {line}")).unwrap_or_default();
            events[*index].text += &line;
            sites[*index] = file.as_deref().map(|file| Site { file, line });
        }
        brief(events.into_iter().zip(sites).collect())
    }

    /// Takes the events, with their [`EventData`] in place of their text. Call this after the run.
    pub(super) fn take_data(&mut self) -> Vec<TraceEvent> {
        let mut events = self.take_events(None);
        events.iter_mut().for_each(|event| event.text.clear());
        self.data.iter().for_each(|(index, data)| data.store(&mut events[*index]));
        events
    }

    fn add(&mut self, mut event: TraceEvent, about: &impl Hash) {
        self.steps += 1;
        self.trace.hash(event.at, event.what, event.node, about);
        event.digest = self.trace.digest.value();
        event.incarnation = self.machines.get(event.node.index()).map_or(0, |it| it.incarnation);
        if let Some(events) = &mut self.trace.events {
            events.push(event);
        }
    }
}
