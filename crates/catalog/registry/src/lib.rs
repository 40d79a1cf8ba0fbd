//! The list of all built-in scenarios: those of `registry-base`, and the flawed protocols.
//!
//! # Features
//!
//! - `copies` compiles the planted bugs. Without it they are listed but cannot run.
//! - `subset` keeps only the scenarios named in `TRIBUNAL_ONLY` (comma-separated) at compile time,
//!   which makes on-demand builds fast. Without the feature the variable is ignored.

pub use registry_base::COPIES;

use explorer::any::{ONLY_HEAP, boxed};
use explorer::{AnyScenario, Scenario};
use mutants::naive::Member;
use scenarios::built_in::BuiltIn;

/// Defines [`all`] from lines of the form `"name" => module::constructor, function`. The function
/// boxes the scenario.
macro_rules! register {
    ($($name:literal => $module:ident::$constructor:ident, $finish:ident;)*) => {
        /// Returns all scenarios: the correct protocols first, then those that should fail.
        pub fn all() -> Vec<Box<dyn AnyScenario>> {
            let mut all = registry_base::all();
            // The condition is a constant, so no engine is compiled for an unwanted scenario.
            $(if const { registry_base::subset::includes($name) } {
                let scenario = $finish(scenarios::$module::$constructor());
                assert_eq!(scenario.name(), $name);
                all.push(scenario);
            })*
            all
        }
    };
}

register! {
    "naive::two_phase_commit_a" => two_phase_commit::version_a, in_family;
    "naive::two_phase_commit_b" => two_phase_commit::version_b, in_family;
    "naive::two_phase_commit_c" => two_phase_commit::version_c, in_family;
    "naive::two_phase_commit_d" => two_phase_commit::version_d, in_family;
    "naive::two_phase_commit_e" => two_phase_commit::version_e, in_family;
    "naive::two_phase_locking" => bank::in_any_order, in_family;
    "naive::three_phase_commit_a" => three_phase_commit::version_a, in_family;
    "naive::three_phase_commit_b" => three_phase_commit::version_b, in_family;
    "naive::three_phase_commit_c" => three_phase_commit::version_c, in_family;
    "naive::lease_lock_unfenced" => lease_lock::unfenced, in_family;
    "naive::lock_redis" => lease_lock::redis, in_family;
    "naive::lock_smallest_id" => lease_lock::smallest_id, in_family;
    "naive::lock_first_free_node" => lease_lock::first_free_node, in_family;
    "naive::idempotency_check_then_act" => idempotency::check_then_act, in_family;
    "naive::idempotency_key_first" => idempotency::key_first, in_family;
    "naive::queue_pop_then_process" => queue::pop_then_process, in_family;
    "naive::queue_acknowledge_first" => queue::acknowledge_first, in_family;
    "naive::optimistic_get_set" => stock::get_set, in_family;
    "naive::optimistic_by_value" => stock::by_value, in_family;
    "naive::watch_without_exec" => stock::without_exec, in_family;
    "naive::saga_undo_in_memory" => orders::undo_in_memory, in_family;
    "naive::cache_delete_then_write" => product_page::delete_then_write, in_family;
    "naive::cache_double_delete" => product_page::double_delete, in_family;
    "naive::etag_on_reads" => conditional_requests::on_reads, in_family;
    "naive::etag_retried" => conditional_requests::retried, in_family;
    "naive::sync_wall_clock" => data_sync::wall_clock, in_family;
    "naive::sync_lamport" => data_sync::lamport, in_family;
    "naive::register_without_write_back" => register::without_write_back, boxed;
    "naive::single_server" => raft::single_server, boxed;
    "naive::row_lock_pooled" => stock::pooled, in_family;
    "naive::order_lock_only" => orders::lock_only, in_family;
    "naive::orders_2pc" => orders_2pc::forgetful, in_family;
    "naive::login_lock" => login::lock, boxed;
    "naive::try_without_rows" => orders::without_rows, in_family;
    "naive::shards_without_epochs" => sharded_kv::without_epochs, boxed;
}

/// Runs a naive protocol inside its family's node type, which changes no digest. The other engines
/// need the protocol's own type, because they call `Node::new` and store its records.
fn in_family<N: Member, S: Clone>(scenario: BuiltIn<N, S>) -> Box<dyn AnyScenario>
where
    BuiltIn<N, S>: Scenario,
    BuiltIn<N::Family, S>: Scenario,
{
    if ONLY_HEAP { boxed(scenario.with_node(N::make)) } else { boxed(scenario) }
}
