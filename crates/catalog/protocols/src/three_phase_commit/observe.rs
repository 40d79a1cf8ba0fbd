//! The state that invariants inspect. It parses the log independently of the protocol's recovery
//! code, so that a recovery bug cannot hide itself.

use super::*;
use crate::commit::DurableBuilder;
use node::Observe;

impl Observe for ThreePhaseCommit {
    type Durable = Durable;
    type View = View;

    fn durable(log: &[Record]) -> Durable {
        let mut durable = DurableBuilder::default();
        for record in log {
            match record {
                Record::PreCommit { .. } | Record::PreCommitted { .. } => {}
                Record::Commit { tx, request, parts } => durable.decide(*tx, *request, parts),
                Record::Opened { balances } => durable.write(balances),
                Record::Voted(redo) => durable.prepare(redo.tx, redo.request, &redo.writes),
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
        }
    }
}
