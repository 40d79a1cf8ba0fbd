//! Lets anchored faults, calls and preemptions happen once their events have.

use crate::execution::secrets::SECRETS;
use crate::execution::state::State;
use crate::execution::state::agenda::{Due, FIRST_CALL_STOP, FIRST_STOP};
use crate::scenario::anchors::{
    self, Anchor, Effect, Insight, Invocation, LONGEST_WAIT, Transmission,
};
use crate::scenario::faults;
use checkers::Verdict;
use explorer::Data;
use kernel::{Cue, Response, Stall, control};
use world::parts::{Act, nanos};
use world::{Call, Edge, EventKind, Origin};

impl State {
    /// Starts the anchors that count from a fault, or from the start or the end of a call.
    pub(in crate::execution) fn reach(&mut self, since: Origin, has_ended: bool) {
        let is_new = self.anchored.reached.insert((since, has_ended));
        let all = self.case.iter().filter(|_| is_new).flat_map(anchors::of);
        let due = all.filter(|anchor| (anchor.since, anchor.has_ended) == (since, has_ended));
        due.cloned().collect::<Vec<_>>().into_iter().for_each(|anchor| self.start_anchor(anchor));
    }

    fn start_anchor(&mut self, Anchor { places, delay, event, .. }: Anchor) {
        let Some(case) = &self.case else { return };
        let (now, delay) = (kernel::now(), nanos(delay));
        let (number, due) = match places {
            Some(Origin::Call(id)) => (FIRST_CALL_STOP + id as usize, Due::Release(id)),
            _ if self.faults.are_over() => return,
            Some(Origin::Fault(id)) if faults::find(case, id).is_some() => {
                (FIRST_STOP + id as usize, Due::ServiceFault(id))
            }
            _ => {
                let is_placed = |fault: &world::Fault| Some(Origin::Fault(fault.id)) == places;
                let index = case.faults.iter().position(is_placed).unwrap_or_default();
                (index, Due::Act(Act::Strike(index)))
            }
        };
        let Some(event) = event else {
            places.into_iter().for_each(|_| self.agenda.add(now.saturating_add(delay), due));
            return control::interrupt();
        };
        let is_fault = number < FIRST_CALL_STOP;
        let response = match places {
            None if event.edge == Edge::During => match event.awaits_close {
                Some(limit) => Response::Stall(Stall { limit: nanos(limit), extra: delay }),
                None => Response::Delay(delay),
            },
            None => Response::Hold(delay),
            Some(_) if is_fault && delay == 0 => Response::Stop(event.edge, number),
            Some(_) => Response::Signal(delay, number),
        };
        let response = match (due, event.edge) {
            (Due::ServiceFault(id), Edge::During) => match self.arm_break(id) {
                Some(fault) if delay == 0 => Response::Break(fault),
                Some(fault) => Response::BreakLater(delay, fault),
                None => response,
            },
            _ => response,
        };
        let (machine, label, nth) = (event.machine, event.does, event.nth);
        control::arm_cue(Cue { machine, label, nth, response, is_fault });
    }

    /// Returns when a call stops waiting for its anchor, if it has one.
    pub(in crate::execution) fn wait_limit(&self, call: &Call<Data>) -> Option<u64> {
        anchors::find(self.case.as_ref()?, Origin::Call(call.id))?;
        Some(nanos(call.at).saturating_add(nanos(LONGEST_WAIT)))
    }

    /// Returns the time of a fault, unless an anchor or a system call places it.
    pub(in crate::execution) fn fault_time(&self, index: usize) -> Option<u64> {
        let part = Origin::Fault(self.faults.plan.fault(index).id);
        let is_anchored = self.case.iter().any(|case| anchors::find(case, part).is_some());
        self.faults.plan.time(index).filter(|_| !is_anchored)
    }

    /// Returns whether a call is waiting for its anchor.
    pub(in crate::execution) fn is_held(&self, call: &Call<Data>) -> bool {
        let (limit, call) = (self.wait_limit(call), call.id);
        let anchor = self.case.as_ref().and_then(|case| anchors::find(case, Origin::Call(call)));
        anchor.filter(|_| Some(kernel::now()) < limit).is_some_and(|Anchor { since, .. }| {
            let is_canceled = matches!(since, Origin::Fault(_))
                && self.faults.are_over()
                && !self.anchored.reached.contains(&(*since, false));
            !is_canceled && !self.anchored.released.contains(&call)
        })
    }

    pub(in crate::execution) fn release(&mut self, call: u32) {
        if self.anchored.released.insert(call) {
            self.wake_anchored();
        }
    }

    /// Wakes each client whose next call has an anchor and is due.
    pub(in crate::execution) fn wake_anchored(&mut self) {
        for client in 0..self.clients.count() {
            let next =
                self.clients.queues.next(client).filter(|call| nanos(call.at) <= kernel::now());
            let anchor = next.zip(self.case.as_ref());
            if anchor
                .is_some_and(|(call, case)| anchors::find(case, Origin::Call(call.id)).is_some())
            {
                self.clients.queues.wake(client);
            }
        }
    }

    /// Returns what the run tells about its case. Call this after the run.
    pub(in crate::execution) fn insight(
        &mut self,
        effects: Vec<kernel::Effect>,
        verdict: &Verdict,
    ) -> Insight {
        let plan = &self.faults.plan;
        let convert = |effect: kernel::Effect| {
            let kernel::Effect { at, machine, thread, label, stop, sent, is_answerable, epoch } =
                effect;
            let fault = stop.filter(|index| *index < plan.len()).map(|index| plan.fault(index).id);
            let sent = sent.and_then(|(peer, stream)| {
                Some(Transmission { to: self.column(peer)?, stream, is_answerable })
            });
            Some(Effect { at, node: self.column(machine)?, thread, label, fault, sent, epoch })
        };
        let effects = effects.into_iter().filter_map(convert).collect();
        let taken = std::mem::take(&mut self.clients.queues.taken);
        let invoked =
            self.trace.events.iter().filter_map(|event| match (event.what, event.origin?) {
                (EventKind::Invoke, Origin::Call(id)) => {
                    Some((id, Invocation { at: event.at, text: SECRETS.masked(&event.text) }))
                }
                _ => None,
            });
        let (invoked, cited) = (invoked.collect(), self.cited_calls(verdict));
        let (setup_end, repeatable) =
            (self.driven.setup_end.unwrap_or(0), self.driven.repeatable.clone());
        Insight { effects, cited, taken, invoked, setup_end, repeatable, ..Insight::default() }
    }
}
