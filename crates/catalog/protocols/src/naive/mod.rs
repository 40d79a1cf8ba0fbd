//! Deliberately broken protocols: designs that are common in tutorials and in production, run with
//! the same operations and checks as the correct ones. Each module explains the idea and the bug.
//!
//! Like the designs they model, most have no timeouts, retries or recovery.

use crate::{
    commit, conditional_requests, data_sync, idempotency, orders, product_page, queue, register,
    stock,
};
use std::collections::BTreeMap;

mod cache_aside;
mod check_then_execute;
mod etag;
mod idempotency_check_then_act;
mod idempotency_key_first;
mod ledger;
mod lock;
mod login_lock;
mod optimistic_by_value;
mod optimistic_get_set;
mod order_lock_only;
mod prepare_then_commit;
mod queue_acknowledge_first;
mod queue_pop_then_process;
mod register_without_write_back;
mod row_lock_pooled;
mod saga_undo_in_memory;
mod shards_without_epochs;
mod single_server;
mod sync_last_writer;
mod three_phase_commit_c;
mod try_without_rows;
mod two_phase_commit_b;
mod two_phase_commit_c;
mod two_phase_commit_e;
mod two_phase_locking;
mod watch_without_exec;

pub use cache_aside::{CacheAside, CacheDeleteThenWrite, CacheDoubleDelete};
pub use check_then_execute::{ThreePhaseCommitA, TwoPhaseCommitA};
pub use etag::{Etag, EtagOnReads, EtagRetried};
pub use idempotency_check_then_act::IdempotencyCheckThenAct;
pub use idempotency_key_first::IdempotencyKeyFirst;
pub use lock::{FirstFreeNode, Lock, Redis, Rules, SmallestId, Unfenced};
pub use login_lock::LoginLock;
pub use optimistic_by_value::OptimisticByValue;
pub use optimistic_get_set::OptimisticGetSet;
pub use order_lock_only::OrderLockOnly;
pub use prepare_then_commit::{ThreePhaseCommitB, TwoPhaseCommitD};
pub use queue_acknowledge_first::QueueAcknowledgeFirst;
pub use queue_pop_then_process::QueuePopThenProcess;
pub use register_without_write_back::RegisterWithoutWriteBack;
pub use row_lock_pooled::RowLockPooled;
pub use saga_undo_in_memory::SagaUndoInMemory;
pub use shards_without_epochs::ShardsWithoutEpochs;
pub use single_server::SingleServer;
pub use sync_last_writer::{SyncLamport, SyncLastWriter, SyncWallClock};
pub use three_phase_commit_c::ThreePhaseCommitC;
pub use try_without_rows::TryWithoutRows;
pub use two_phase_commit_b::TwoPhaseCommitB;
pub use two_phase_commit_c::TwoPhaseCommitC;
pub use two_phase_commit_e::TwoPhaseCommitE;
pub use two_phase_locking::TwoPhaseLocking;
pub use watch_without_exec::WatchWithoutExec;

/// Returns whether a service that has given out `taken` has enough left for a step of an order.
fn has_enough(
    config: &orders::Config,
    taken: &BTreeMap<u16, i64>,
    needs: Option<(u16, i64)>,
) -> bool {
    needs.is_none_or(|(account, amount)| {
        taken.get(&account).unwrap_or(&0) + amount <= i64::from(config.opening)
    })
}
