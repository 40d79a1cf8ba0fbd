//! The simulated clients: they start calls, retry, time out and record the outcomes.

use super::state::{Event, Payload, World};
use crate::fault::{Faults, Kind};
use crate::model::clock::nanos;
use crate::trace::{EventKind, debug};
use history::What;
use node::{Answer, Node, NodeId, RequestId};

impl<N: Node> World<N> {
    /// Starts a client's next call, if it is due.
    pub(super) fn begin(&mut self, client: u16) {
        let Some(index) = self.clients.begin(client, self.env.now) else { return };
        let RequestId { client: node, call: id } = self.clients.request(index);
        let op = self.ops[index as usize].clone();
        self.env.note(EventKind::Invoke, node, self.env.call_origin(index), &(id, &op), |event| {
            event.text = debug(&op);
        });
        self.recorder.call(self.env.now, client, id, What::Invoke(op));
        self.attempt(index, Faults::NONE);
        let timeout = nanos(self.clients.config.give_up);
        self.queue.push(self.env.now + timeout, Event::Timeout { call: index });
        self.schedule_client_faults(index, id);
    }

    /// Sends the request of an open call. The fault kinds in `counts` become effective when it is
    /// delivered.
    pub(super) fn attempt(&mut self, index: u32, counts: Faults) {
        if self.clients.is_open(index) {
            let (from, to) =
                (self.clients.request(index).client, self.clients.calls[index as usize].to);
            let op = self.ops[index as usize].clone();
            self.clients.calls[index as usize].attempts.copies(1);
            self.send(
                from,
                to,
                self.env.call_origin(index),
                || Payload::Request(index, op),
                counts,
            );
        }
    }

    /// Handles an answer that reached its client. Returns false if the client ignores it.
    pub(super) fn handle_answer(
        &mut self,
        from: NodeId,
        index: u32,
        answer: Answer<N::Ret>,
        reply: u32,
    ) -> bool {
        if !self.clients.arrive(index, reply) {
            return false;
        }
        match answer {
            Answer::Ok(ret) => self.complete(index, What::Ok(ret)),
            Answer::Fail(reason) if self.clients.is_fail_final(index) => {
                self.complete(index, What::Fail(reason));
            }
            Answer::Fail(_) => self.complete(index, What::Info),
            Answer::Retry(hint) => {
                let nodes = self.machines.len() as u16;
                let next = hint.unwrap_or(NodeId((from.0 + 1) % nodes));
                let call = &mut self.clients.calls[index as usize];
                call.to = if next.0 < nodes { next } else { NodeId(0) };
                call.redirects += 1;
                // Exponential backoff, so that clients do not flood a cluster without a leader.
                let pause = 1_000_000 << call.redirects.min(8);
                self.queue.push(self.env.now + pause, Event::Redirect { call: index });
            }
        }
        true
    }

    /// Records the outcome of an open call, and schedules the client's next one.
    pub(super) fn complete(&mut self, index: u32, what: What<N::Op, N::Ret>) {
        if !self.clients.end(index) {
            return;
        }
        let RequestId { client: node, call: id } = self.clients.request(index);
        let client = self.clients.calls[index as usize].client;
        self.env.note_end(node, self.env.call_origin(index), id, &what);
        self.recorder.call(self.env.now, client, id, what);
        if let Some(next) = self.clients.next(client) {
            let at = self.clients.calls[next as usize].at.max(self.env.now);
            self.queue.push(at, Event::Begin { client });
        }
    }

    /// Schedules the faults placed on a call that has just started.
    fn schedule_client_faults(&mut self, index: u32, id: u32) {
        if self.env.healed {
            return;
        }
        for fault in self.env.plan.of_call(id) {
            self.env.plan.strike(fault);
            let (after, event) = match self.env.plan.fault(fault).kind {
                Kind::Retry { after } | Kind::DuplicateRequest { after } => {
                    (after, Event::RepeatRequest { call: index, fault })
                }
                Kind::ClientCrash { after } => (after, Event::ClientCrash { call: index, fault }),
                _ => continue,
            };
            self.queue.push(self.env.now + nanos(after), event);
        }
    }

    /// Sends a request again because of a `retry` or `duplicate_request` fault.
    pub(super) fn repeat_request(&mut self, call: u32, fault: usize) {
        self.attempt(call, Faults::of(&[self.env.plan.fault(fault).kind.kind()]));
    }

    /// Crashes a client during a call, whose outcome is then unknown. The client continues with its
    /// next call as a new logical process in the history.
    pub(super) fn client_crash(&mut self, call: u32, fault: usize) {
        if self.clients.is_open(call) && !self.env.healed {
            self.env.plan.effective(fault);
            self.complete(call, What::Info);
        }
    }
}
