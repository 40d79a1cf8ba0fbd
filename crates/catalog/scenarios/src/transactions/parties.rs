//! Checks atomicity during a run, by treating a transaction's rows as participants in a commit.

use crate::built_in::LogCursor;
use crate::commit::Call;
use checkers::Judged;
use checkers::commit::{Commit, Parties};
use history::{Actor, What};
use node::{Node, NodeId, Observe, RequestId};
use protocols::transactions::file_system::ROWS;
use protocols::transactions::{Durable, Op, Ret, Row, Tx};
use std::collections::BTreeMap;
use std::fmt;
use world::ClusterView;

/// A row's index when it is treated as a commit participant: 0 is the transaction's primary row,
/// and `k + 1` is the row of key `k`.
struct Place(usize);

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.checked_sub(1) {
            None => f.write_str("the primary"),
            Some(key) => write!(f, "k{key}"),
        }
    }
}

const PRIMARY: usize = 0;

/// The maximum number of rows in a transaction.
const PARTIES: usize = 1 + ROWS as usize;

fn place(row: Row) -> usize {
    match row {
        Row::Answer(_) => PRIMARY,
        Row::Key(key) => 1 + usize::from(key.0),
    }
}

/// The state of the check that runs at every step: the requests, responses and row records checked
/// so far.
pub(super) struct Observed {
    rules: Commit<Tx, Call, Place>,
    asked: BTreeMap<u32, Call>,
    heard: usize,
    looked: LogCursor,
}

impl Default for Observed {
    fn default() -> Self {
        Self {
            rules: Commit::new((0..PARTIES).map(Place).collect()),
            asked: BTreeMap::new(),
            heard: 0,
            looked: LogCursor::default(),
        }
    }
}

impl Observed {
    pub(super) fn check_events<N: Node<Op = Op, Ret = Ret>>(
        &mut self,
        scene: &dyn ClusterView<N>,
    ) -> Judged {
        let events = &scene.history().events;
        for event in &events[self.heard..] {
            let Actor::Client(client) = event.actor else { continue };
            match &event.what {
                What::Invoke(op) if !op.only_reads() => {
                    let client = NodeId(scene.nodes() as u16 + client);
                    let call = Call(RequestId { client, call: event.call });
                    let rows = op.written().into_iter().map(|key| place(Row::Key(key)));
                    self.rules.asked(call, rows.chain([PRIMARY]).collect(), Parties::NONE);
                    self.asked.insert(event.op, call);
                }
                What::Fail(_) => {
                    let asked = self.asked.get(&event.op);
                    asked.map_or(Ok(()), |call| self.rules.failed(*call))?;
                }
                _ => {}
            }
        }
        self.heard = events.len();
        Ok(())
    }

    pub(super) fn check_log<N>(&mut self, scene: &dyn ClusterView<N>, node: NodeId) -> Judged
    where
        N: Observe<Durable = Durable>,
    {
        let durable = self.looked.news(scene, node);
        for (tx, row, _) in &durable.locked {
            self.rules.prepared(*tx, Call(tx.operation), place(*row));
        }
        for (tx, row, _) in &durable.committed {
            let call = Call(tx.operation);
            if place(*row) == PRIMARY {
                self.rules.decided(*tx, call, PRIMARY)?;
            }
            self.rules.committed(*tx, Some(call), place(*row))?;
            self.rules.applied(call, place(*row), 1)?;
        }
        for (tx, row) in &durable.rolled_back {
            self.rules.aborted(*tx, PRIMARY, place(*row))?;
        }
        Ok(())
    }
}
