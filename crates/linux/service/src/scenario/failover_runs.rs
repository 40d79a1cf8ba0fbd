//! Decides which scheduled cases are *failover runs*, in which each machine is taken out in turn,
//! and each outage lasts until the others have failed over. `execution::scheduler::failover_run`
//! runs them.

use super::ServiceCase;
use crate::test::Test;
use node::mix;
use world::{Fault, Kind};

/// The salt that makes this module's random choices independent of other uses of the case's seed.
const KEY: u64 = u64::from_be_bytes(*b"failover");

/// A system with `servers` has failover runs in all but one of this many scheduled cases. A Rust
/// test has a failover run in only one of this many, because it runs far more cases.
const RARE_ONE_IN: u64 = 6;

/// Returns whether a failover run chooses the victim and the moment of a service fault.
pub(crate) fn aims(fault: &Fault) -> bool {
    matches!(fault.kind, Kind::StalledSync { .. } | Kind::Wipe { .. } | Kind::Replace { .. })
}

/// Returns whether a case is a failover run, if it is scheduled.
pub(crate) fn is_failover_run(case: &ServiceCase, test: &Test) -> bool {
    let is_rare = mix(KEY, case.seed.0).is_multiple_of(RARE_ONE_IN);
    if !test.policy().runs_many_cases {
        // Without `servers`, client programs choose their own servers, so their failed calls do not
        // show which machine is out.
        return test.servers().is_some() && !is_rare;
    }

    let is_replicated = case.nodes.array_windows().any(|[node, next]| node.name == next.name);
    let has_aimed_fault = case.faults.iter().any(aims);
    is_replicated && (is_rare || has_aimed_fault)
}
