//! Correct protocols and, in [`naive`], deliberately broken versions of them.
//!
//! Each protocol follows its paper, lists its rules in its module documentation, and knows nothing
//! about simulation. Its directory is named after the scenario that tests it. In that directory,
//! `shared.rs` defines the types that clients, checks and naive versions also use: operations,
//! results, configuration, and the state that invariants can inspect. Types shared by several
//! protocols are in [`commit`], [`orders`], [`replicated`], [`stock`] and [`transactions`].

#![expect(missing_docs, reason = "a protocol's rules explain the fields of its messages")]

/// Defines an identifier: a newtype that is serialized as its number and has a short `Debug` form.
macro_rules! id {
    ($(#[$doc:meta])* $name:ident($number:ty), $format:literal) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, serde::Deserialize)]
        #[serde(transparent)]
        pub struct $name(pub $number);

        impl std::fmt::Debug for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                write!(f, $format, self.0)
            }
        }
    };
}

/// Formats an operation that consists of steps. Semicolons separate them, because a story omits
/// commas.
fn fmt_steps(steps: &[impl std::fmt::Debug], f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
    let steps: Vec<String> = steps.iter().map(|step| format!("{step:?}")).collect();
    write!(f, "Op [{}]", steps.join("; "))
}

pub mod backoff;
pub mod commit;
pub mod conditional_requests;
pub mod coordination;
pub mod data_sync;
pub mod idempotency;
pub mod lease_lock;
pub mod login;
pub mod naive;
mod optimistic;
pub mod orders;
mod orders_lock;
mod orders_saga;
mod orders_tcc;
pub mod paxos_commit;
mod percolator;
pub mod pipeline;
pub mod product_page;
pub mod queue;
mod raft;
pub mod redlock;
pub mod register;
pub mod replicated;
mod row_lock;
pub mod sharded_kv;
pub mod stock;
#[cfg(test)]
mod testing;
pub mod three_phase_commit;
pub mod transactions;
pub mod two_phase_commit;
mod watch;

pub use conditional_requests::ConditionalRequests;
pub use coordination::ZooKeeper;
pub use data_sync::AntiEntropy;
pub use idempotency::IdempotencyKey;
pub use lease_lock::LeaseLock;
pub use login::Sessions;
pub use optimistic::Optimistic;
pub use orders_lock::OrdersLock;
pub use orders_saga::Saga;
pub use orders_tcc::TryConfirmCancel;
pub use percolator::Percolator;
pub use pipeline::PartitionedLog;
pub use product_page::VersionedCache;
pub use queue::DurableQueue;
pub use raft::Raft;
pub use redlock::Redlock;
pub use register::QuorumRegister;
pub use row_lock::RowLock;
pub use sharded_kv::Shards;
pub use watch::Watch;
