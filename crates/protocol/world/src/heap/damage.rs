//! Describes the damage done by a fault: lost records, prevented effects and unhandled inputs. The
//! descriptions are added to the trace but not to the digest, which already reflects the damage
//! through the events that follow.

use super::sim_node::{Input, Waiting};
use super::state::World;
use crate::fault::{FaultKind, Kind, describe};
use crate::model::origin::OriginId;
use crate::model::routing::Header;
use crate::trace::{EventKind, Tag, debug, texts};
use node::{Answer, Effect, Node, NodeId};

impl<N: Node> World<N> {
    /// Traces the records that a fault removed from a node's log.
    pub(super) fn trace_lost_records(
        &mut self,
        node: NodeId,
        fault: OriginId,
        records: &[N::Record],
    ) {
        if !records.is_empty()
            && let Some(event) = self.env.event(EventKind::Fault, node, fault)
        {
            event.set_quote("gone from the log", &texts(records).join(", "));
            event.tag = Some(Tag::LostRecords(records.len().try_into().unwrap_or(u16::MAX)));
        }
    }

    /// Traces an effect that a crash prevented. The event is attributed to `Host::boot`, which the
    /// crash has just set to its own fault.
    pub(super) fn trace_prevented(&mut self, node: NodeId, effect: &Effect<N>) {
        let (what, peer) = match effect {
            _ if self.env.trace.events.is_none() => return,
            Effect::Persist(_) | Effect::Force(_) | Effect::Snapshot(_) => ("written", None),
            Effect::Send(to, _) => ("sent", Some(*to)),
            Effect::Reply(request, _) => ("sent", Some(request.client)),
            // These would not have outlived the process anyway.
            Effect::SetTimer { .. }
            | Effect::CancelTimer(_)
            | Effect::Invoke(..)
            | Effect::Complete(..)
            | Effect::Mark(_) => return,
        };
        let text = effect.carried().map_or_else(|| "a snapshot".to_owned(), debug);
        let fault = self.machine(node).host.boot;
        if let Some(event) = self.env.event(EventKind::Fault, node, fault) {
            event.set_quote(&format!("never {what}"), &text);
            event.peer = peer;
            event.tag = Some(Tag::Prevented);
        }
    }

    /// Traces an input that was still queued when the process ended.
    pub(super) fn trace_unhandled(&mut self, node: NodeId, fault: OriginId, waiting: &Waiting<N>) {
        if let Some(event) = self.env.event(EventKind::Fault, node, fault) {
            let text = match waiting {
                Waiting::Input(Input::Request(_, op), _) => debug(op),
                Waiting::Input(Input::Message(_, msg), _) => debug(msg),
                Waiting::Input(Input::Timer(timer), _) => debug(timer),
                Waiting::Timer(_) => "a timer".to_owned(),
            };
            event.set_quote("never handled", &text);
            event.tag = Some(Tag::Prevented);
        }
    }

    /// Traces an answer that arrives late or as a duplicate. Other answers get no event of their
    /// own: the trace shows only that their call ends.
    pub(super) fn trace_faulty_answer(&mut self, header: Header, answer: &Answer<N::Ret>) {
        let (address, counts) = (self.env.address(&header), header.counts);
        let fated = self.env.drawn.iter().flatten().find(|drawn| {
            let late = matches!(drawn.kind, Kind::Delay { .. } | Kind::Reorder { .. });
            late && drawn.address == address
        });
        let fate = match fated {
            _ if counts.has(FaultKind::Duplicate) => "duplicated".to_owned(),
            Some(drawn) => describe(&drawn.kind),
            None if counts.has(FaultKind::SlowLink) => "delayed".to_owned(),
            None => return,
        };
        if let Some(event) = self.env.event(EventKind::Receive, header.to, header.origin) {
            (event.peer, event.nth) = (Some(header.from), header.nth);
            event.set_quote(&fate, &format!("{answer:?}"));
        }
    }
}
