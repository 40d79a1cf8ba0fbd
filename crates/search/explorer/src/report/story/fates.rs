//! Looks up the faults on messages and calls, which have no trace events of their own.

use crate::run::outcome::{Record, address};
use node::Map;
use world::{Address, Fault, Kind, Origin, Place, TraceEvent};

/// The message and client faults of a run, indexed by the message or call that they affect.
pub(super) struct Fates<'a> {
    messages: Map<Address, Vec<&'a Kind>>,
    calls: Map<u32, Vec<&'a Kind>>,
}

impl<'a> Fates<'a> {
    /// Collects the faults that the case lists, and those that were drawn at random during the run.
    pub(super) fn new(record: &'a Record, faults: &'a [Fault], has_syscalls: bool) -> Self {
        let mut fates = Self { messages: Map::new(), calls: Map::new() };
        let drawn = record.drawn.iter().map(|drawn| (&drawn.address, &drawn.kind));
        let placed = faults.iter().filter_map(|fault| match &fault.place {
            Place::Message(address) => Some((address, &fault.kind)),
            _ => None,
        });
        for (address, kind) in placed.chain(drawn) {
            let kinds = fates.messages.entry(*address).or_default();
            if !kinds.contains(&kind) {
                kinds.push(kind);
            }
        }
        for fault in faults {
            // A fault on the call of a program has an event of its own.
            let has_event =
                || record.events.iter().any(|event| event.origin == Some(Origin::Fault(fault.id)));
            if let Place::Call(call) = fault.place
                && !(has_syscalls && (record.missed.contains(fault) || has_event()))
            {
                fates.calls.entry(call).or_default().push(&fault.kind);
            }
        }
        fates
    }

    /// Returns the faults on this event's message.
    pub(super) fn of_message(&self, event: &TraceEvent) -> &[&'a Kind] {
        let address = address(event);
        address.and_then(|address| self.messages.get(&address)).map_or(&[], Vec::as_slice)
    }

    /// Returns the faults on a call, each with its time after the call's start.
    pub(super) fn of_call(&self, call: u32) -> impl Iterator<Item = (u64, &'a Kind)> {
        self.calls.get(&call).into_iter().flatten().filter_map(|kind| match kind {
            Kind::Retry { after }
            | Kind::DuplicateRequest { after }
            | Kind::ClientCrash { after } => Some((world::parts::nanos(*after), *kind)),
            _ => None,
        })
    }
}
