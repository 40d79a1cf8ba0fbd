//! Replication protocols with rare planted bugs, for measuring a search that was not tuned on them.
//!
//! Do not read the protocols or their repros if you work on the search: the benchmark is only
//! useful while its bugs are unknown to you. Every scenario replicates the same key-value store
//! and checks only that the clients' history is linearizable.

mod isr;
mod multi_paxos;
mod store;
mod subject;
mod viewstamped;

use subject::Subject;
use tribunal::explorer::AnyScenario;

/// Returns the correct version of each protocol.
pub fn correct() -> Vec<Box<dyn AnyScenario>> {
    vec![
        Subject::<viewstamped::Replica>::correct(),
        Subject::<isr::Server>::correct(),
        Subject::<multi_paxos::Replica>::correct(),
    ]
}

/// Returns one scenario for each planted bug.
pub fn bugs() -> Vec<Box<dyn AnyScenario>> {
    Subject::<viewstamped::Replica>::bugs()
        .chain(Subject::<isr::Server>::bugs())
        .chain(Subject::<multi_paxos::Replica>::bugs())
        .collect()
}
