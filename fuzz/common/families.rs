//! The families of faults, each of which has a fuzz target.
//!
//! A target that finds nothing proves little, unless it could have found something. So each family
//! has a *canary*: a flawed protocol that fails under that family, and under no other. The
//! registry's tests include this file, and check that claim.

use explorer::any::boxed;
use explorer::{AnyScenario, Expected};
use world::FaultKind::{
    Crash, CrashLoop, Cut, Duplicate, DuplicateRequest, PowerLoss, Reboot, Restart, Retire, Retry,
    TornWrite,
};
use world::Faults;

/// Related kinds of faults.
pub struct Family {
    /// The only kinds that the family's target injects.
    pub faults: Faults,
    /// Creates the scenario of the canary.
    pub canary: fn() -> Box<dyn AnyScenario>,
}

/// Processes and machines stop, for a while or permanently.
pub const CRASHES: Family = Family {
    faults: Faults::of(&[Crash, Restart, CrashLoop, PowerLoss, TornWrite, Reboot, Retire]),
    // The server keeps its data in memory, so a restart loses an acknowledged write.
    canary: || boxed(scenarios::raft::single_server()),
};

/// The network splits in one or both directions, while all nodes keep running.
pub const PARTITIONS: Family = Family {
    faults: Faults::of(&[Cut]),
    // Three-phase commit takes a silent node for a dead one, so one side of a partition commits and
    // the other aborts. A protocol that merely mishandles a lost message would fail in a crash too.
    canary: || boxed(scenarios::three_phase_commit::asynchronous()),
};

/// A client sends its request again, or the network delivers a request or another message twice.
pub const DUPLICATE_REQUESTS: Family = Family {
    faults: Faults::of(&[DuplicateRequest, Retry, Duplicate]),
    // The idempotency key is stored after the payment, so two copies of a request both pay. Two
    // calls with the same key would do so without any fault, so a case has only one call.
    canary: || boxed(scenarios::idempotency::check_then_act().with_max_calls(1)),
};

/// Returns the catalog's correct protocols that must survive at least one of these kinds.
pub fn correct_protocols(faults: Faults) -> Vec<Box<dyn AnyScenario>> {
    let mut scenarios = registry_base::all();
    scenarios.retain(|scenario| {
        let shape = scenario.shape();
        shape.expected == Expected::Holds && !shape.faults.only(faults).is_empty()
    });
    scenarios
}
