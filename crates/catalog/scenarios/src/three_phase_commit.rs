//! Three-phase commit, with and without the synchrony that it needs.
//!
//! In **the synchronous profile** a timeout always means a crash. Every message is handled within
//! Δ, including syncs and queueing, and all timers are multiples of Δ.
//!
//! - Most nodes, but not all, may fail permanently (`retire`), even during a broadcast or a sync.
//! - Messages may be reordered within Δ or duplicated. There is no loss, corruption, delay,
//!   partition, pause, slow sync or clock drift, since each makes a live node look crashed.
//! - Nodes do not restart, because the protocol can then block forever.
//! - Clients may retry, duplicate requests and crash.
//! - [`is_synchronous`] checks the bound for the heap engine only. Other engines need more syncs
//!   and connections, and real machines have no bound.
//!
//! **The asynchronous profile** has delays, partitions and pauses but no crashes, and is expected
//! to fail: two false suspicions split the outcome.

use crate::built_in::BuiltIn;
use crate::commit;
use crate::two_phase_commit::FreeVotes;
use explorer::Shape;
use node::Rng;
use protocols::commit::{Config, Op};
use protocols::naive::{ThreePhaseCommitA, ThreePhaseCommitB, ThreePhaseCommitC};
use protocols::three_phase_commit::ThreePhaseCommit;
use std::time::Duration;
use world::{Case, FaultKind, Faults};

const CLIENTS: Faults =
    Faults::of(&[FaultKind::Retry, FaultKind::DuplicateRequest, FaultKind::ClientCrash]);

/// Skeen's protocol under synchrony.
pub fn three_phase_commit() -> BuiltIn<ThreePhaseCommit, FreeVotes> {
    let shape = Shape {
        faults: CLIENTS.and(Faults::of(&[FaultKind::Retire, FaultKind::Duplicate])),
        may_lose: 3,
        synchronous: true,
        marks: &[
            "coordinator committed without every ack",
            "survivor gave way to one before it",
            "survivor learned of an abort",
            "survivors aborted, for none had pre-committed",
            "survivors committed, for one had pre-committed",
        ],
        ..Shape::default()
    };
    let about = "three-phase commit with termination, in synchrony: survivors never wait";
    let setup = FreeVotes { timing, keeps: is_synchronous, ..FreeVotes::PLAIN };
    BuiltIn::new("three_phase_commit", about, shape, setup)
}

/// Broken: the same protocol without synchrony.
pub fn asynchronous() -> BuiltIn<ThreePhaseCommit, FreeVotes> {
    let shape = Shape {
        faults: CLIENTS.and(Faults::of(&[
            FaultKind::Delay,
            FaultKind::Duplicate,
            FaultKind::Reorder,
            FaultKind::Cut,
            FaultKind::SlowLink,
            FaultKind::Pause,
            FaultKind::SlowSync,
            FaultKind::Rate,
        ])),
        ..Shape::default()
    };
    let about = "three-phase commit without synchrony: false suspicions split the outcome";
    let setup = FreeVotes { timing, ..FreeVotes::PLAIN };
    BuiltIn::naive("naive::three_phase_commit_asynchronous", about, shape, setup)
}

/// Broken: participants execute before the final round, each based only on its own vote.
pub fn version_a() -> BuiltIn<ThreePhaseCommitA, FreeVotes> {
    let about = "no decision: each participant acts on its own answer in every round";
    FreeVotes::counterexample("naive::three_phase_commit_a", about)
}

/// Broken: the third phase rolls back what the second has committed.
pub fn version_b() -> BuiltIn<ThreePhaseCommitB, FreeVotes> {
    let about = "when all are ready, commits and then rolls back";
    FreeVotes::counterexample("naive::three_phase_commit_b", about)
}

/// Broken: reports a committed transaction as failed.
pub fn version_c() -> BuiltIn<ThreePhaseCommitC, FreeVotes> {
    let about = "commits, then reports failure if a confirmation is missing";
    FreeVotes::counterexample("naive::three_phase_commit_c", about)
}

/// Draws the timeouts, based on a delay bound Δ that is large enough for every generated network
/// latency and most generated disk latencies.
fn timing(rng: &mut Rng) -> Config {
    let reach = 8 << rng.below(5);
    let bound = Duration::from_millis(30 + rng.below(reach));
    Config { vote_timeout: bound * 2, ..commit::timing(rng) }
}

/// Returns whether every message is handled within Δ. In the worst case, a message waits behind the
/// node's initial disk sync and two more syncs per transaction. Each duplicate request counts as a
/// transaction.
pub fn is_synchronous(case: &Case<Op, Config>) -> bool {
    let copies = |kind: FaultKind| {
        case.faults.iter().filter(|fault| fault.kind.kind() == kind).count() as u32
    };
    let copies = copies(FaultKind::Retry) + copies(FaultKind::DuplicateRequest);
    let syncs = 1 + 2 * (case.calls.len() as u32 + copies);
    let slowest = case.network.slowest + case.sync * syncs;
    case.nodes.iter().all(|node| node.vote_timeout >= slowest * 2)
}
