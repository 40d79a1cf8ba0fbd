//! What a search asks of a simulator that schedules its own cases, and what that one answers.

use serde::{Deserialize, Serialize};
use std::time::Duration;
use world::{Call, Case, Fault, Faults, Network};

/// The limits within which a simulator's scheduler chooses.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Brief {
    /// The kinds of faults.
    pub kinds: Faults,
    /// The maximum number of calls.
    pub calls: u16,
    /// The index of the first operation that looks like a read. All later ones do too.
    pub first_read: usize,
}

/// The parts of a case that a simulator's scheduler has chosen.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Scheduled {
    /// See [`world::Case::heal_at`].
    pub heal_at: Duration,
    /// See [`world::Case::end_at`].
    pub end_at: Duration,
    /// The network.
    pub network: Network,
    /// The calls, each with the index of its operation.
    pub calls: Vec<Call<usize>>,
    /// The faults.
    pub faults: Vec<Fault>,
}

impl Scheduled {
    /// Returns a case with these parts. Returns `None` if it lacks the operation of a call.
    pub fn apply<Op: Clone, Config>(self, case: Case<Op, Config>) -> Option<Case<Op, Config>> {
        let Self { heal_at, end_at, network, calls, faults } = self;
        let call = |Call { id, at, client, to, op }: Call<usize>| {
            Some(Call { id, at, client, to, op: case.calls.get(op)?.op.clone() })
        };
        let calls = calls.into_iter().map(call).collect::<Option<_>>()?;
        Some(Case { heal_at, end_at, network, calls, faults, ..case })
    }
}
