//! Describes the damage of a fault: lost records, prevented effects and unhandled events. This goes
//! only into the trace; the digest already covers its consequences.

use crate::engine::World;
use crate::fault::{Address, FaultKind, Faults, Kind};
use crate::machine::{Input, Waiting};
use crate::origin::OriginId;
use crate::trace::{Happening, TraceEvent};
use crate::words::{debug, describe, texts};
use node::{Answer, Effect, Node, NodeId};

impl<N: Node> World<N> {
    /// Records are gone from a node's log.
    pub(crate) fn tell_gone(&mut self, node: NodeId, fault: OriginId, records: &[N::Record]) {
        if !records.is_empty() {
            self.harm(node, fault, |event| {
                event.text = format!("gone from the log: {}", texts(records).join(", "));
            });
        }
    }

    /// A process has ended before this effect. What ended it is the cause of its next boot.
    pub(crate) fn tell_undone(&mut self, node: NodeId, effect: &Effect<N>) {
        let (what, peer) = match effect {
            _ if self.trace.events.is_none() => return,
            Effect::Persist(_) | Effect::Force(_) | Effect::Snapshot(_) => ("written", None),
            Effect::Send(to, _) => ("sent", Some(*to)),
            Effect::Reply(request, _) => ("sent", Some(request.client)),
            // A new life knows nothing of these.
            Effect::SetTimer { .. }
            | Effect::CancelTimer(_)
            | Effect::Invoke(..)
            | Effect::Complete(..)
            | Effect::Mark(_) => return,
        };
        let text = effect.carried().map_or_else(|| "a snapshot".to_owned(), debug);
        let fault = self.machine(node).host.boot;
        let event = self.event(Happening::Fault, node, fault);
        event.text = format!("never {what}: {text}");
        event.peer = peer;
    }

    /// A process has ended before it was told this.
    pub(crate) fn tell_unheard(&mut self, node: NodeId, fault: OriginId, waiting: &Waiting<N>) {
        self.harm(node, fault, |event| {
            let text = match waiting {
                Waiting::Input(Input::Request(_, op), _) => debug(op),
                Waiting::Input(Input::Message(_, msg), _) => debug(msg),
                Waiting::Input(Input::Timer(timer), _) => debug(timer),
                Waiting::Ring(_) => "a timer".to_owned(),
            };
            event.text = format!("never handled: {text}");
        });
    }

    /// An answer reaches its client late, or once more. Any other one is told by what it ends.
    pub(crate) fn tell_answer(
        &mut self,
        address: Address,
        call: OriginId,
        answer: &Answer<N::Ret>,
        counts: Faults,
    ) {
        let fated = self.drawn.iter().flatten().find(|drawn| {
            let late = matches!(drawn.kind, Kind::Delay { .. } | Kind::Reorder { .. });
            late && drawn.address == address
        });
        let fate = match fated {
            _ if counts.has(FaultKind::Duplicate) => "once more".to_owned(),
            Some(drawn) => describe(&drawn.kind),
            None if counts.has(FaultKind::SlowLink) => "late".to_owned(),
            None => return,
        };
        let event = self.event(Happening::Receive, address.to, call);
        event.peer = Some(address.from);
        event.nth = address.nth;
        event.text = format!("{fate}: {answer:?}");
    }

    /// A paused process goes on.
    pub(crate) fn tell_end(&mut self, node: NodeId, fault: usize) {
        if self.trace.events.is_some() {
            let (origin, text) = (self.plan.origin(fault), describe(&self.plan.fault(fault).kind));
            self.event(Happening::Lifted, node, origin).text = text;
        }
    }

    pub(crate) fn harm(
        &mut self,
        node: NodeId,
        fault: OriginId,
        tell: impl FnOnce(&mut TraceEvent),
    ) {
        if self.trace.events.is_some() {
            tell(self.event(Happening::Fault, node, fault));
        }
    }
}
