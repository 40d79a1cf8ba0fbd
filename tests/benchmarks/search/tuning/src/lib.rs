//! Protocols with rare planted bugs, for tuning the search.
//!
//! Each protocol implements the same key-value store, and the only check is that the clients'
//! history is linearizable. Each bug is modeled on a published one, and random cases find it less
//! than once in 5,000 tries. `repros` has a shrunk case for each bug.

mod ledger;
mod raft;
mod scenario;
mod store;
mod zab;

use tribunal::explorer::AnyScenario;

/// Returns the correct version of each protocol.
pub fn correct() -> Vec<Box<dyn AnyScenario>> {
    vec![
        scenario::correct::<ledger::Server>(),
        scenario::correct::<raft::Server>(),
        scenario::correct::<zab::Peer>(),
    ]
}

/// Returns one scenario for each planted bug.
pub fn bugs() -> Vec<Box<dyn AnyScenario>> {
    scenario::bugs::<ledger::Server>()
        .chain(scenario::bugs::<raft::Server>())
        .chain(scenario::bugs::<zab::Peer>())
        .collect()
}
