//! Triggers the faults, calls and preemptions that are anchored to other events of the run.
//!
//! An *anchor* times a fault or a call relative to an earlier one, and optionally to a system call
//! after that, as in "at the node's second sync after call 3 starts". Unlike an absolute time, this
//! stays valid when shrinking shifts the run. A *cue* tells the kernel to watch for that system
//! call, the anchor's *event*.
//!
//! An anchor that places no fault or call is a preemption: it delays the thread at its event. The
//! kernel reports the other cues by a number, which `Due::of_stop` decodes.

use crate::execution::secrets::SECRETS;
use crate::execution::state::State;
use crate::execution::state::agenda::{Due, FIRST_CALL_STOP, FIRST_STOP, Moment};
use crate::scenario::anchors::{Anchor, Effect, Insight, Invocation, Transmission};
use crate::scenario::faults;
use checkers::Verdict;
use explorer::Data;
use kernel::{Cue, Response, Stall, control};
use world::parts::{Act, nanos};
use world::{Call, Edge, EventKind, Origin};

impl State {
    /// Starts the anchors that count from a fault, or from the start or the end of a call.
    pub(in crate::execution) fn reach(&mut self, since: Origin, moment: Moment) {
        let has_ended = moment == Moment::End;
        if !self.agenda.reach(since, has_ended) {
            return;
        }

        let is_due = |anchor: &&Anchor| anchor.since == since && anchor.has_ended == has_ended;
        for anchor in Vec::from_iter(self.input.anchors().filter(is_due).cloned()) {
            self.start_anchor(anchor);
        }
    }

    /// Schedules what an anchor places or, if it has an event, tells the kernel to look for that.
    fn start_anchor(&mut self, Anchor { places, delay, event, .. }: Anchor) {
        let Some(case) = self.input.case() else { return };
        let now = kernel::now();
        let delay = nanos(delay);

        let (number, due) = match places {
            Some(Origin::Call(id)) => (FIRST_CALL_STOP + id as usize, Due::Release(id)),
            // Once the faults are over, only calls are still triggered.
            _ if self.faults.are_over() => return,
            Some(Origin::Fault(id)) if faults::find(case, id).is_some() => {
                (FIRST_STOP + id as usize, Due::ServiceFault(id))
            }
            // Other faults are identified by their index. A preemption has no index, so it gets 0,
            // but uses neither `number` nor `due`.
            _ => {
                let is_placed = |fault: &world::Fault| Some(Origin::Fault(fault.id)) == places;
                let index = case.faults.iter().position(is_placed).unwrap_or_default();
                (index, Due::Act(Act::Strike(index)))
            }
        };

        let Some(event) = event else {
            if places.is_some() {
                self.agenda.add(now.saturating_add(delay), due);
            }
            return control::interrupt();
        };

        let is_fault = number < FIRST_CALL_STOP;
        let response = match places {
            // A preemption during a send delays the message. Any other suspends the thread.
            None if event.edge == Edge::During => match event.awaits_close {
                Some(limit) => Response::Stall(Stall { limit: nanos(limit), extra: delay }),
                None => Response::Delay(delay),
            },
            None => Response::Hold(delay),
            // A fault without a delay must hit before the thread goes on.
            Some(_) if is_fault && delay == 0 => Response::Stop(event.edge, number),
            Some(_) => Response::Signal(delay, number),
        };

        // The kernel itself breaks a connection during a send.
        let response = match (due, event.edge) {
            (Due::ServiceFault(id), Edge::During) => match self.arm_break(id) {
                Some(fault) if delay == 0 => Response::Break(fault),
                Some(fault) => Response::BreakLater(delay, fault),
                None => response,
            },
            _ => response,
        };

        let cue =
            Cue { machine: event.machine, label: event.does, nth: event.nth, response, is_fault };
        control::arm_cue(cue);
    }

    /// Returns the time of a generic fault, unless an anchor or a system call places it.
    pub(in crate::execution) fn fault_time(&self, index: usize) -> Option<u64> {
        let fault = self.faults.plan.fault(index);
        let is_anchored = self.input.anchor(Origin::Fault(fault.id)).is_some();
        self.faults.plan.time(index).filter(|_| !is_anchored && !fault.is_service_only())
    }

    /// Returns whether a call is waiting for its anchor.
    pub(in crate::execution) fn is_held(&self, call: &Call<Data>) -> bool {
        let Some(anchor) = self.input.anchor(Origin::Call(call.id)) else { return false };
        let is_overdue = self.input.wait_limit(call).is_none_or(|limit| kernel::now() >= limit);

        // The fault that the call is waiting for will never come.
        let is_canceled = matches!(anchor.since, Origin::Fault(_))
            && self.faults.are_over()
            && !self.agenda.has_begun(anchor.since);
        !is_overdue && !is_canceled && !self.agenda.is_released(call.id)
    }

    /// Ends a call's wait for its anchor.
    pub(in crate::execution) fn release(&mut self, call: u32) {
        if self.agenda.release(call) {
            self.wake_anchored();
        }
    }

    /// Wakes each client whose next call has an anchor and is due.
    pub(in crate::execution) fn wake_anchored(&mut self) {
        for client in 0..self.topology.client_count() {
            let Some(call) = self.clients.queues.next(client) else { continue };
            if nanos(call.at) <= kernel::now() && self.input.anchor(Origin::Call(call.id)).is_some()
            {
                self.clients.queues.wake(client);
            }
        }
    }

    /// Returns the run's system calls and the times of its calls, from which the shrinker and the
    /// sweep derive anchors. Call this after the run.
    pub(in crate::execution) fn insight(
        &self,
        effects: Vec<kernel::Effect>,
        verdict: &Verdict,
    ) -> Insight {
        let plan = &self.faults.plan;
        let convert = |effect: kernel::Effect| {
            let kernel::Effect { at, machine, thread, label, stop, sent, is_answerable, epoch } =
                effect;
            let fault = stop.filter(|index| *index < plan.len()).map(|index| plan.fault(index).id);
            let sent = sent.and_then(|(peer, stream)| {
                Some(Transmission { to: self.topology.column(peer)?, stream, is_answerable })
            });
            let node = self.topology.column(machine)?;
            let kernel::Label { call, object, text: label } = label;
            Some(Effect { at, node, thread, call, object, label, fault, sent, epoch })
        };
        let effects = effects.into_iter().filter_map(convert).collect();

        let taken = self.clients.queues.taken().clone();
        let invoked =
            self.trace.events.iter().filter_map(|event| match (event.what, event.origin?) {
                (EventKind::Invoke, Origin::Call(id)) => {
                    Some((id, Invocation { at: event.at, text: SECRETS.masked(&event.text) }))
                }
                _ => None,
            });
        let invoked = invoked.collect();

        let cited = self.cited_calls(verdict);
        let setup_end = self.driven.setup_end.unwrap_or(0);
        let repeatable = self.driven.repeatable.clone();
        Insight { effects, cited, taken, invoked, setup_end, repeatable, ..Insight::default() }
    }
}
