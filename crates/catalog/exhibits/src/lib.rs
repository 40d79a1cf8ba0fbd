//! Scenarios for the articles' flawed protocols, with the same checks as the correct ones. They are
//! half of all scenarios and fail quickly, so they have their own crate with less optimisation. The
//! list of all scenarios is here too.

use explorer::AnyScenario;
use scenarios::{
    Bugs, Erased, Visitor, bank, conditional_requests, data_sync, idempotency, lease_lock, login,
    orders, orders_2pc, product_page, queue, raft, register, sharded_kv, stock, three_phase_commit,
    two_phase_commit,
};

/// Visits every scenario that commands can name, those that must hold before the exhibits.
pub fn each(visitor: &mut impl Visitor) {
    scenarios::each(visitor);
    each_exhibit(visitor);
}

/// Those that are a protocol of their own. Right ones with another option stand in `scenarios`.
fn each_exhibit(visitor: &mut impl Visitor) {
    scenarios::visit! {
        visitor:
        "naive::two_phase_commit_a": two_phase_commit::version_a();
        "naive::two_phase_commit_b": two_phase_commit::version_b();
        "naive::two_phase_commit_c": two_phase_commit::version_c();
        "naive::two_phase_commit_d": two_phase_commit::version_d();
        "naive::two_phase_commit_e": two_phase_commit::version_e();
        "naive::two_phase_locking": bank::in_any_order();
        "naive::three_phase_commit_a": three_phase_commit::version_a();
        "naive::three_phase_commit_b": three_phase_commit::version_b();
        "naive::three_phase_commit_c": three_phase_commit::version_c();
        "naive::lease_lock_unfenced": lease_lock::unfenced();
        "naive::lock_redis": lease_lock::redis();
        "naive::lock_smallest_id": lease_lock::smallest_id();
        "naive::lock_first_free_node": lease_lock::first_free_node();
        "naive::idempotency_check_then_act": idempotency::check_then_act();
        "naive::idempotency_key_first": idempotency::key_first();
        "naive::queue_pop_then_process": queue::pop_then_process();
        "naive::queue_acknowledge_first": queue::acknowledge_first();
        "naive::optimistic_get_set": stock::get_set();
        "naive::optimistic_by_value": stock::by_value();
        "naive::watch_without_exec": stock::without_exec();
        "naive::saga_undo_in_memory": orders::undo_in_memory();
        "naive::cache_delete_then_write": product_page::delete_then_write();
        "naive::cache_double_delete": product_page::double_delete();
        "naive::etag_on_reads": conditional_requests::on_reads();
        "naive::etag_retried": conditional_requests::retried();
        "naive::sync_wall_clock": data_sync::wall_clock();
        "naive::sync_lamport": data_sync::lamport();
        "naive::register_without_write_back": register::without_write_back();
        "naive::single_server": raft::single_server();
        "naive::row_lock_pooled": stock::pooled();
        "naive::order_lock_only": orders::lock_only();
        "naive::orders_2pc": orders_2pc::forgetful();
        "naive::login_lock": login::lock();
        "naive::try_without_rows": orders::without_rows();
        "naive::shards_without_epochs": sharded_kv::without_epochs();
    }
}

/// The same, with their types erased.
pub fn registry() -> Vec<Box<dyn AnyScenario>> {
    registry_with(Bugs::default())
}

/// The same, with planted bugs.
pub fn registry_with(bugs: Bugs) -> Vec<Box<dyn AnyScenario>> {
    let mut all = Erased(scenarios::registry_with(bugs));
    each_exhibit(&mut all);
    all.0
}
