//! The list of all built-in scenarios, each with its planted bugs.
//!
//! The heap engine is compiled here once for each node type, which takes most of the build time of
//! the workspace.
//!
//! # Features
//!
//! - `copies` compiles the planted bugs. Without it they are listed but cannot run.
//! - `subset` keeps only the scenarios named in `TRIBUNAL_ONLY` (comma-separated) at compile time,
//!   which makes on-demand builds fast. Without the feature the variable is ignored.

mod bugs;
mod subset;

use explorer::AnyScenario;

/// Whether this build can run planted bugs.
pub const COPIES: bool = cfg!(feature = "copies");

/// Defines [`all`] from lines of the form `"name" => module::constructor`, with one of two endings.
/// `, copies protocol` names the directory in `mutants/patches` that has the scenario's planted
/// bugs. `, family` runs a naive protocol on the engine of its family in `mutants::naive`.
macro_rules! register {
    ($($name:literal => $module:ident::$constructor:ident $(, $($ending:ident)+)?;)*) => {
        /// Returns all scenarios: the correct protocols first, then those that should fail.
        pub fn all() -> Vec<Box<dyn AnyScenario>> {
            let mut all = Vec::new();
            // The condition is a constant, so no engine is compiled for an unwanted scenario.
            $(if const { subset::includes($name) } {
                let scenario = scenarios::$module::$constructor();
                let scenario = bugs::finish!(scenario $(, $($ending)+)?);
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

    // Flawed protocols, from `protocols::naive`.
    "naive::two_phase_commit_a" => two_phase_commit::version_a, family;
    "naive::two_phase_commit_b" => two_phase_commit::version_b, family;
    "naive::two_phase_commit_c" => two_phase_commit::version_c, family;
    "naive::two_phase_commit_d" => two_phase_commit::version_d, family;
    "naive::two_phase_commit_e" => two_phase_commit::version_e, family;
    "naive::two_phase_locking" => bank::in_any_order, family;
    "naive::three_phase_commit_a" => three_phase_commit::version_a, family;
    "naive::three_phase_commit_b" => three_phase_commit::version_b, family;
    "naive::three_phase_commit_c" => three_phase_commit::version_c, family;
    "naive::lease_lock_unfenced" => lease_lock::unfenced, family;
    "naive::lock_redis" => lease_lock::redis, family;
    "naive::lock_smallest_id" => lease_lock::smallest_id, family;
    "naive::lock_first_free_node" => lease_lock::first_free_node, family;
    "naive::idempotency_check_then_act" => idempotency::check_then_act, family;
    "naive::idempotency_key_first" => idempotency::key_first, family;
    "naive::queue_pop_then_process" => queue::pop_then_process, family;
    "naive::queue_acknowledge_first" => queue::acknowledge_first, family;
    "naive::optimistic_get_set" => stock::get_set, family;
    "naive::optimistic_by_value" => stock::by_value, family;
    "naive::watch_without_exec" => stock::without_exec, family;
    "naive::saga_undo_in_memory" => orders::undo_in_memory, family;
    "naive::cache_delete_then_write" => product_page::delete_then_write, family;
    "naive::cache_double_delete" => product_page::double_delete, family;
    "naive::etag_on_reads" => conditional_requests::on_reads, family;
    "naive::etag_retried" => conditional_requests::retried, family;
    "naive::sync_wall_clock" => data_sync::wall_clock, family;
    "naive::sync_lamport" => data_sync::lamport, family;
    "naive::register_without_write_back" => register::without_write_back;
    "naive::single_server" => raft::single_server;
    "naive::row_lock_pooled" => stock::pooled, family;
    "naive::order_lock_only" => orders::lock_only, family;
    "naive::orders_2pc" => orders_2pc::forgetful, family;
    "naive::login_lock" => login::lock;
    "naive::try_without_rows" => orders::without_rows, family;
    "naive::shards_without_epochs" => sharded_kv::without_epochs;
}
