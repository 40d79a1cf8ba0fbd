//! Exposes the state that invariants inspect. Durable state comes from the participants' logs,
//! since only participants record outcomes. This module parses the logs independently of the
//! recovery code, so that a recovery bug cannot hide itself.

use super::*;
use crate::commit::DurableBuilder;
use node::Observe;

impl Observe for PaxosCommit {
    type Durable = Durable;
    type View = View;

    fn durable(log: &[Record]) -> Durable {
        let mut durable = DurableBuilder::default();
        for record in log {
            match record {
                Record::Promised { .. } | Record::Accepted { .. } => {}
                Record::Opened { balances } => durable.write(balances),
                Record::Prepared(redo) => durable.prepare(redo.tx, redo.request, &redo.writes),
                Record::Committed { tx, request } => durable.commit(*tx, *request),
                Record::Aborted { tx } => durable.abort(*tx),
            }
        }
        durable.finish()
    }

    fn view(&self) -> View {
        match self {
            Self::Coordinator(coordinator) => coordinator.view(),
            Self::Participant(participant) => participant.view(),
            Self::Acceptor(acceptor) => acceptor.view(),
        }
    }
}
