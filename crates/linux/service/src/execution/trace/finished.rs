//! Takes the events out of a finished run, for a report or for the search.
//!
//! The events of a report get causes and source lines, and repeated
//! writes are merged. The search needs only the bare events, and the address of each packet.

use super::causes::{Attribution, ClientEvent, attribute, mark_late};
use super::details::{describe_losses, describe_preemptions};
use super::fault_lengths::correct_fault_lengths;
use super::hangups::mark_resent;
use super::repeats::merge_repeats;
use crate::execution::state::State;
use crate::execution::state::trace::RunEvent;
use std::collections::BTreeMap;
use std::path::Path;
use world::parts::nanos;
use world::{Address, EventKind, TraceEvent};

/// The time after which a trace points out that a message is still unread.
const SLOW_READ_NS: u64 = 50_000_000;

impl State {
    /// Takes the events. With `package`, each gets the line of that package which caused it, and
    /// repeated writes are merged. The trace must be unpacked.
    pub(in crate::execution) fn take_events(&mut self, package: Option<&Path>) -> Vec<RunEvent> {
        correct_fault_lengths(&mut self.trace, &self.input, &self.faults, &self.topology);
        let mut events = std::mem::take(&mut self.trace.events);
        describe_preemptions(&self.trace, &self.input, &mut events);
        describe_losses(&self.trace, &self.input, &mut events, package.is_some());
        let Some(package) = package else { return events };

        // Show source lines from `tests` only for a test without clients. In others they are noise.
        let folders: &[_] = if self.input.settings().solo {
            &["src", "examples", "tests"]
        } else {
            &["src", "examples"]
        };
        let lines = kernel::source_lines(package, folders);

        // This compares the texts of messages, so it comes before source lines are appended.
        let client_events = self.explain_messages(&mut events);

        for event in &mut events {
            if let Some(line) = event.record.and_then(|number| lines.get(&number)) {
                event.set_site(line);
            }
        }

        // Inserting and merging come last, because the steps above know events by their indices.
        let mut client_events = client_events.into_iter().peekable();
        let mut all = Vec::new();
        for (index, event) in events.into_iter().enumerate() {
            while let Some(added) = client_events.next_if(|added| added.before == index) {
                all.push(added.event);
            }
            all.push(event);
        }
        merge_repeats(&all)
    }

    /// Marks the messages that were resent or read late, and gives each event its cause. Returns
    /// the events to add for the clients' sends and receives.
    fn explain_messages(&mut self, events: &mut [RunEvent]) -> Vec<ClientEvent> {
        // A reaction may have to connect first, which takes a round trip.
        let round_trip_ns = 2 * self.input.case().map_or(0, |case| nanos(case.network.slowest));
        let has_programs = self.topology.runs_programs();

        mark_resent(events, &mut self.trace.transfers);

        let is_disturbance = |event: &&RunEvent| {
            matches!(event.what, EventKind::Fault | EventKind::Lifted | EventKind::Boot)
        };
        let mut client_tags = BTreeMap::new();
        if has_programs && let Some(last) = events.iter().rfind(is_disturbance) {
            let until = last.at;
            let usual = round_trip_ns + SLOW_READ_NS;
            client_tags = mark_late(events, &mut self.trace.transfers, usual, until);
        }

        let settings = Attribution {
            nodes: self.topology.node_count(),
            extra_delay_ns: round_trip_ns,
            shows_clients: has_programs,
            client_tags,
        };
        attribute(events, &self.trace.transfers, settings)
    }

    /// Takes the events, without their text. Each send has the address of its packet, and the
    /// clients' sends come last. The trace must be unpacked.
    pub(in crate::execution) fn take_data(&mut self) -> Vec<RunEvent> {
        let mut events = self.take_events(None);
        for event in &mut events {
            event.text.clear();
        }

        for send in self.trace.transfers.iter().filter(|transfer| transfer.is_send) {
            let Address { from, to, origin, nth } = send.address;
            let index = if send.is_traced {
                send.index
            } else {
                events.push(TraceEvent::new(send.at, from, EventKind::Send, "").into());
                events.len() - 1
            };

            let event = &mut events[index].trace;
            event.peer = Some(to);
            event.origin = Some(origin);
            event.nth = nth;
        }
        events
    }
}
