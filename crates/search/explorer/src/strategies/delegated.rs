//! Runs scheduled cases on a simulator that has its own scheduler. This module supplies the cluster
//! and the operations, and the simulator chooses times and faults.

use super::space::Space;
use super::workload::Pool;
use crate::case::erased::AnyCase;
use crate::case::runner::Runner;
use crate::generate::{CaseOptions, SeededChoices, from_seed};
use crate::run::brief::Brief;
use crate::run::result::RunResult;
use world::{Call, Seed};

/// Runs the scheduled case of a seed, and returns it as an ordinary case with its outcome. Returns
/// `None` if the simulator does not schedule it.
pub(super) fn run(
    runner: Runner<'_>,
    space: &Space<'_>,
    pool: &Pool,
    seed: Seed,
) -> Option<(AnyCase, RunResult)> {
    // A random case supplies the cluster, and one call that is the template for all calls.
    let narrow = CaseOptions { max_calls: Some(1), ..space.narrow.clone() };
    let mut case = from_seed(runner, seed, &narrow);
    let template = case.calls.pop()?;
    let calls = runner.properties.scheduled_calls.unwrap_or(space.shape.calls);
    // The inverted seed keeps these choices independent of those for the random case.
    let choices = &mut SeededChoices::new(!seed.0);
    let (ops, first_read) = pool.updates_and_reads(space, &case.nodes, calls.into(), choices);
    let call = |(id, op)| Call { id, op, ..template.clone() };
    case.calls = (0..).zip(ops).map(call).collect();

    let brief = Brief { kinds: space.allowed, calls, first_read };
    let (scheduled, run) = runner.simulator.schedule(&case, brief)?;
    Some((scheduled.apply(case)?, run))
}
