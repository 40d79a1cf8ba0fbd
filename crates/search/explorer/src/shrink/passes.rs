//! The shrinker's basic passes, each of which removes or simplifies one kind of part of a case.
//!
//! Every pass only proposes candidates, and keeps those that still fail. A fault's *place* is a
//! time, a message, a call, or an *effect*: one action of a node, such as a send or a write.

use super::Shrinker;
use super::chunks::remove_chunks;
use super::edit::{depends_on, drop_call, remove_from, renumber, without_node};
use super::simpler::{shorter, simpler};
use super::triggers::adjacent_places;
use crate::case::erased::AnyCase;
use crate::run::outcome::injection_event;
use node::NodeId;
use std::collections::BTreeMap;
use std::time::Duration;
use world::case::Profile;
use world::{EventKind, Fault, Kind, Origin, Place};

impl Shrinker<'_> {
    /// Sets each call's time to its actual start, so that it no longer depends on the client's
    /// previous call.
    ///
    /// A program starts an operation some time after its call is due, so each round would move the
    /// call later. Scenarios with programs therefore pin calls in their own passes.
    pub(super) fn pin_calls(&mut self) {
        if self.runner.has_slow_runs() {
            return;
        }
        let record = &self.record_best().record;
        // Only the events of clients have incarnation 0.
        let begins = record.events.iter().filter_map(|event| match (event.what, event.origin) {
            (EventKind::Invoke, Some(Origin::Call(call))) if event.incarnation == 0 => {
                Some((call, Duration::from_nanos(event.at)))
            }
            _ => None,
        });
        let begins: BTreeMap<u32, Duration> = begins.collect();
        self.edit(|case| {
            for call in &mut case.calls {
                call.at = begins.get(&call.id).copied().unwrap_or(call.at);
            }
        });
    }

    /// Makes each fault that is placed at an effect fire at that effect's time instead. An effect
    /// is identified by a count, which would change if an unrelated call were removed.
    /// `name_places` later moves the faults back to effects.
    pub(super) fn pin_faults(&mut self) {
        let record = &self.record_best().record;
        for index in 0..self.best.faults.len() {
            let fault = &self.best.faults[index];
            if let (Place::Effect { .. }, Some(at)) =
                (&fault.place, injection_event(&record.events, fault))
            {
                let after = Duration::from_nanos(record.events[at].at + 1);
                self.edit(|case| case.faults[index].place = Place::At(after));
            }
        }
    }

    /// Tries to remove two items at once, for every pair among the calls and faults, since some can
    /// only be removed together.
    pub(super) fn drop_pairs(&mut self) {
        let mut first = 0;
        while first < self.best.calls.len() + self.best.faults.len() {
            let mut second = first + 1;
            while second < self.best.calls.len() + self.best.faults.len() {
                let calls = self.best.calls.len();
                let is_accepted = self.edit(|case| {
                    // The indices count the calls, and then the faults. Removing the later item
                    // first keeps the earlier index valid.
                    for index in [second, first] {
                        if index >= calls && index - calls < case.faults.len() {
                            case.faults.remove(index - calls);
                        } else if index < calls {
                            drop_call(case, index..index + 1);
                        }
                    }
                });
                // After a removal, the same index names the next item.
                if !is_accepted {
                    second += 1;
                }
            }
            first += 1;
        }
    }

    /// Removes chunks of a list: halves first, then smaller chunks, then single items.
    fn drop_chunks(
        &mut self,
        length: impl Fn(&AnyCase) -> usize,
        drop: impl Fn(&mut AnyCase, std::ops::Range<usize>),
    ) {
        let count = length(&self.best);
        let halve = |size: usize, _length| if size > 1 { size.div_ceil(2) } else { 0 };

        remove_chunks(count, count.div_ceil(2), halve, |chunk| {
            self.edit(|case| drop(case, chunk));
            length(&self.best)
        });
    }

    pub(super) fn drop_calls(&mut self) {
        self.drop_chunks(|case| case.calls.len(), drop_call);
    }

    pub(super) fn drop_faults(&mut self) {
        self.drop_chunks(|case| case.faults.len(), |case, range| drop(case.faults.drain(range)));
    }

    /// Replaces the network's random message faults with an explicit list of those that occurred,
    /// so that they can be removed individually.
    pub(super) fn list_message_faults(&mut self) {
        if self.best.network.fates().is_empty() {
            return;
        }
        let drawn = self.record_best().record.drawn.clone();
        self.edit(|case| {
            case.network = case.network.calm();
            let free = case.unused_fault_id();
            let placed = (free..).zip(drawn).map(|(id, drawn)| Fault {
                id,
                place: Place::Message(drawn.address),
                kind: drawn.kind,
            });
            case.faults.extend(placed);
        });
    }

    pub(super) fn drop_nodes(&mut self) {
        for node in (0..self.best.nodes.len() as u16).rev().map(NodeId) {
            if let Some(candidate) = without_node(self.runner.scenario(), &self.best, node) {
                self.offer(candidate);
            }
        }
    }

    /// Removes clients without calls, and tries to merge each other client into the previous one.
    pub(super) fn drop_clients(&mut self) {
        for client in (0..self.best.clients.count).rev() {
            if let Some(candidate) = without_client(&self.best, client) {
                self.offer(candidate);
            }
        }
    }

    /// Simplifies the network and disk settings.
    pub(super) fn calm(&mut self) {
        self.edit(|case| case.network.profile = Profile::Datagram);
        self.edit(|case| case.sync = Duration::ZERO);
        self.edit(|case| {
            case.network.fastest = Duration::from_millis(1);
            case.network.slowest = Duration::from_millis(1);
        });
        self.edit(|case| case.network.slowest = case.network.fastest);
    }

    /// Replaces each fault with the first of its milder forms that still fails.
    pub(super) fn simplify_faults(&mut self) {
        for index in 0..self.best.faults.len() {
            for kind in simpler(&self.best.faults[index].kind) {
                if self.edit(|case| case.faults[index].kind = kind) {
                    break;
                }
            }
        }
    }

    /// Moves faults to a nearby effect that names its type of message or record, unless they are at
    /// such an effect already. Applies to faults placed at a time or at an effect. The case is
    /// then easier to read, and survives changes in timing.
    pub(super) fn name_places(&mut self) {
        for index in 0..self.best.faults.len() {
            let fault = self.best.faults[index].clone();
            let named = match &fault.place {
                Place::At(_) if !fault.is_service_only() => false,
                Place::Effect { effect, .. } => effect.variant.is_some(),
                _ => continue,
            };
            let clock = matches!(
                fault.kind,
                Kind::Rate { .. } | Kind::WallOffset { .. } | Kind::WallDrift { .. }
            );
            if named || clock {
                continue;
            }
            let run = self.record_best();
            let record = &run.record;
            let injection = injection_event(&record.events, &fault);
            let own = injection.and_then(|at| self.runner.simulator.places_near(&run, at));
            for place in own.unwrap_or_else(|| adjacent_places(&record.events, &fault)) {
                if self.edit(|case| case.faults[index].place = place) {
                    break;
                }
            }
        }
    }

    /// Simplifies the calls' operations and times, and rounds the faults' times to milliseconds.
    pub(super) fn simplify_values(&mut self) {
        for index in 0..self.best.calls.len() {
            self.simplify_op(index);
            let at = self.best.calls[index].at;
            for simpler in shorter(at) {
                if self.edit(|case| case.calls[index].at = simpler) {
                    break;
                }
            }
        }
        for index in 0..self.best.faults.len() {
            if let Place::At(at) = self.best.faults[index].place {
                let whole = Duration::from_millis(at.as_millis() as u64);
                self.edit(|case| case.faults[index].place = Place::At(whole));
            }
        }
    }
}

/// Returns a case without a client, whose calls go to the previous client. Returns `None` if it is
/// the only client, or has calls and no predecessor.
fn without_client(case: &AnyCase, client: u16) -> Option<AnyCase> {
    let has_calls = case.calls.iter().any(|call| call.client == client);
    if case.clients.count == 1 || has_calls && client == 0 {
        return None;
    }

    let machine = case.client_node(client);
    let mut case = case.clone();
    case.clients.count -= 1;
    for call in &mut case.calls {
        if call.client >= client {
            call.client -= 1;
        }
    }

    // The faults of a merged client follow its calls. Those of an idle one go away with it.
    if !has_calls {
        case.faults.retain(|fault| !depends_on(fault, machine));
        for fault in &mut case.faults {
            remove_from(fault, machine);
        }
    }
    let moves_down = |node: NodeId| node > machine || node == machine && has_calls;
    renumber(&mut case, |node| if moves_down(node) { NodeId(node.0 - 1) } else { node });
    Some(case)
}
