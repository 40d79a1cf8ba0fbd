//! A replicated key-value store on openraft.
//!
//! openraft elects the leader and orders the writes. This crate supplies what it leaves to the
//! application: the log, the state machine, the network and the server around them. Calls of
//! `probe` state their invariants, and do nothing outside a test.

mod files;
mod log;
mod network;
mod server;
mod state;

pub use network::{Connection, Reply, Request};
pub use server::{Settings, serve};
pub use state::Write;

/// A server's number, from 1.
pub type Id = u64;

openraft::declare_raft_types!(
    /// The types with which this service instantiates openraft.
    pub Types:
        D = Write,
        R = (),
        Node = openraft::EmptyNode,
        // As in the Raft paper, a term has at most one leader.
        LeaderId = openraft::impls::leader_id_std::LeaderId<u64, Id>,
);

type Entry = openraft::type_config::alias::EntryOf<Types>;
type LogId = openraft::type_config::alias::LogIdOf<Types>;
type Vote = openraft::type_config::alias::VoteOf<Types>;
