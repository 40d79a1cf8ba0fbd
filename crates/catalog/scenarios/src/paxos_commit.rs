//! Paxos Commit, with the workload and checks of two-phase commit. In addition, nodes may fail
//! permanently without blocking the rest: the coordinator, any participant, and up to F of the 2F+1
//! acceptors.

use crate::built_in::BuiltIn;
use crate::commit;
use crate::two_phase_commit::FreeVotes;
use explorer::Shape;
use node::Rng;
use protocols::paxos_commit::PaxosCommit;
use world::{FaultKind, Faults};

/// The coverage marks that a search must reach.
const MARKS: &[&str] = &[
    "a leader was outbid",
    "a new leader aborts",
    "a new leader commits",
    "a new leader took over",
    "in-doubt participant inquired",
    "in-doubt participant restarted",
];

/// Gray and Lamport's protocol.
pub fn paxos_commit() -> BuiltIn<PaxosCommit, FreeVotes> {
    let about = "Paxos Commit: non-blocking despite losing F of 2F+1 acceptors and any other node";
    BuiltIn::new("paxos_commit", about, shape(), FreeVotes { acceptors, ..FreeVotes::PLAIN })
}

/// Returns the scenario's settings, which allow every fault except wall-clock faults. Nodes may
/// fail permanently.
pub fn shape() -> Shape {
    let lost = Faults::of(&[FaultKind::Retire]);
    Shape { faults: commit::FAULTS.and(lost), may_lose: 3, marks: MARKS, ..Shape::default() }
}

/// Draws the number of acceptors: 2F+1, mostly with F = 1.
pub fn acceptors(rng: &mut Rng) -> u16 {
    [3, 3, 3, 5, 5, 1][rng.below(6) as usize]
}
