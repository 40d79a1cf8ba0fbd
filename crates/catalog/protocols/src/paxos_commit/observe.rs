//! Exposes the state that invariants inspect. Durable state comes from the participants' logs,
//! since only participants record outcomes. This module parses the logs independently of the
//! recovery code, so that a recovery bug cannot hide itself.

use super::*;
use node::{Map, Observe};

impl Observe for PaxosCommit {
    type Durable = Durable;
    type View = View;

    fn durable(log: &[Record]) -> Durable {
        let mut durable = Durable::default();
        let mut balances = Map::new();
        let mut applied = Map::new();
        let mut open: Map<TxId, &Redo> = Map::new();
        for record in log {
            match record {
                Record::Promised { .. } | Record::Accepted { .. } => {}
                Record::Opened { balances: opening } => balances.extend(opening.iter().copied()),
                Record::Prepared(redo) => {
                    open.insert(redo.tx, redo);
                }
                Record::Committed { tx, request } => {
                    let redo = open.remove(tx).into_iter();
                    balances.extend(redo.flat_map(|redo| redo.writes.iter().copied()));
                    *applied.entry(*request).or_default() += 1;
                    durable.committed.push(*tx);
                }
                Record::Aborted { tx } => {
                    open.remove(tx);
                    durable.aborted.push(*tx);
                }
            }
        }
        for list in [&mut durable.committed, &mut durable.aborted] {
            list.sort_unstable();
            list.dedup();
        }
        durable.prepared =
            open.values().map(|redo| Prepared { tx: redo.tx, request: redo.request }).collect();
        durable.balances = balances.into_iter().collect();
        durable.applied = applied.into_iter().collect();
        durable
    }

    fn view(&self) -> View {
        match self {
            Self::Coordinator(coordinator) => coordinator.view(),
            Self::Participant(participant) => participant.view(),
            Self::Acceptor(acceptor) => acceptor.view(),
        }
    }
}
