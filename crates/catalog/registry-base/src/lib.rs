//! The first half of `registry`: the scenarios that run a correct protocol, each with its planted
//! bugs. Some are naive all the same, because they misuse that protocol or break its assumptions.
//!
//! The heap engine is compiled once for each node type, which takes most of the build time of the
//! workspace. `registry` adds the flawed protocols, so that another core compiles their engines. It
//! also describes the features.

mod bugs;
pub mod subset;

use explorer::AnyScenario;

/// Whether this build can run planted bugs.
pub const COPIES: bool = cfg!(feature = "copies");

/// Defines [`all`] from lines of the form `"name" => module::constructor`. The ending
/// `, copies protocol` names the directory in `mutants/patches` that has the scenario's planted
/// bugs.
macro_rules! register {
    ($($name:literal => $module:ident::$constructor:ident $(, copies $protocol:ident)?;)*) => {
        /// Returns the scenarios that should hold, and then those that should fail.
        pub fn all() -> Vec<Box<dyn AnyScenario>> {
            let mut all = Vec::new();
            // The condition is a constant, so no engine is compiled for an unwanted scenario.
            $(if const { subset::includes($name) } {
                let scenario = scenarios::$module::$constructor();
                let scenario = bugs::finish!(scenario $(, $protocol)?);
                assert_eq!(scenario.name(), $name);
                all.push(scenario);
            })*
            all
        }
    };
}

register! {
    "two_phase_commit" => two_phase_commit::two_phase_commit, copies two_phase_commit;
    "three_phase_commit" => three_phase_commit::three_phase_commit, copies three_phase_commit;
    "bank" => bank::bank, copies two_phase_commit;
    "bank_wound_wait" => bank::wound_wait;
    "lease_lock" => lease_lock::lease_lock, copies lease_lock;
    "register" => register::register, copies register;
    "raft_register" => raft::raft_register, copies raft;
    "raft_lock" => raft::raft_lock;
    "raft_decisions" => raft::raft_decisions;
    "idempotency" => idempotency::idempotency, copies idempotency;
    "queue" => queue::queue, copies queue;
    "optimistic" => stock::optimistic, copies optimistic;
    "watch" => stock::watch, copies watch;
    "orders_saga" => orders::saga, copies orders_saga;
    "presumed_commit" => two_phase_commit::presumed_commit, copies two_phase_commit;
    "paxos_commit" => paxos_commit::paxos_commit, copies paxos_commit;
    "bank_paxos_commit" => bank::agreed;
    "product_page" => product_page::product_page, copies product_page;
    "conditional_requests" => conditional_requests::conditional_requests,
        copies conditional_requests;
    "row_lock" => stock::row_lock, copies row_lock;
    "orders_lock" => orders::locked, copies orders_lock;
    "redlock" => redlock::redlock, copies redlock;
    "data_sync" => data_sync::data_sync, copies data_sync;
    "orders_2pc" => orders_2pc::orders_2pc, copies two_phase_commit;
    "orders_tcc" => orders::tcc, copies orders_tcc;
    "login" => login::login, copies login;
    "percolator" => transactions::percolator, copies percolator;
    "percolator_registers" => transactions::registers;
    "percolator_bank" => transactions::bank;
    "percolator_serializable" => transactions::serializable, copies percolator;
    "sharded_kv" => sharded_kv::sharded, copies sharded_kv;
    "coordination" => coordination::coordination, copies coordination;
    "pipeline" => pipeline::transactional, copies pipeline;
    "file_system" => transactions::file_system, copies percolator;
    "patients" => transactions::patients, copies percolator;
    "parcels" => transactions::parcels, copies percolator;

    // Correct protocols, misconfigured or run outside their fault model.
    "naive::three_phase_commit_asynchronous" => three_phase_commit::asynchronous;
    "naive::redlock_clock_jump" => redlock::clock_jump;
    "naive::redlock_amnesiac" => redlock::amnesiac;
    "naive::redlock_unfenced" => redlock::unfenced;
    "naive::snapshot_isolation" => transactions::write_skew;
    "naive::decision_without_sync" => coordination::without_sync;
    "naive::lock_plain_node" => coordination::plain_nodes;
    "naive::pipeline_unfenced" => pipeline::unfenced;
    "naive::pipeline_offsets_apart" => pipeline::offsets_apart;
    "naive::file_system_snapshot" => transactions::cross_renames;
    "naive::on_call_snapshot" => transactions::both_leave;
    "naive::parcels_last_event" => transactions::last_event;
}
