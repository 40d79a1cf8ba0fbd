//! The long workload, which takes a store to the paths that a few batches never reach: rotation,
//! compaction, the reuse of space, and periodic checkpoints.
//!
//! A first run finds out how far the store has to grow. The workload stops there, leaves the store
//! idle, and closes it. Its crash points are too many to sweep, so they are sampled in the steps
//! that do such work.

use super::model::describe;
use super::replay::{Start, Stop};
use super::search::Search;
use super::workload::{growth, probe};
use crate::run::case::{Case, Op, Process};
use crate::run::protocol::{Reply, StepResult, Upkeep, Want};
use explorer::{Field, field};
use std::collections::BTreeSet;

/// The fewest operations to keep.
const MIN_OPS: usize = 8;

/// What the long workloads have covered.
#[derive(Default)]
pub(super) struct Growth {
    /// The most bytes that one has written.
    pub(super) bytes: u64,
    pub(super) seen: BTreeSet<Upkeep>,
    pub(super) crash_points: usize,
    /// Why one has ended before its limit.
    pub(super) obstacle: Option<String>,
}

impl Search<'_> {
    /// Sweeps the long workload with this case's seed.
    pub(super) fn grow(&mut self, workload: &Case) {
        let mut ops = growth(self.sweep, workload.seed.0);
        if ops.is_empty() {
            return;
        }
        self.forget_recoveries();
        let start = Start::first(workload, self.sweep.contract);
        let reply = start.run(self.pool, &Process::new(ops.clone()), Want::Nothing).reply;
        let Some(reached) = self.reach(&reply) else { return };
        let bytes = ops.iter().take(reached).map(Op::bytes).sum();
        self.coverage.growth.bytes = self.coverage.growth.bytes.max(bytes);
        // Stop where the last kind of upkeep has happened twice.
        let second = |kind| {
            (1..=reached).filter(|step| reply.steps[*step].upkeep.contains(&kind)).take(2).last()
        };
        let enough = Upkeep::ALL.into_iter().filter_map(second).fold(MIN_OPS, usize::max);
        let has_failed = reply.steps.iter().take(reached + 1).any(|step| !is_ok(&step.outcome));
        ops.truncate(if has_failed { reached } else { enough.min(reached) });
        ops.extend([Op::Sync, Op::Wait, Op::Wait, Op::Read, Op::Close]);

        let process = Process::new(ops);
        let ran = start.run(self.pool, &process, Want::Upkeep);
        if matches!(ran.reply.steps[0].outcome, StepResult::Unknown(_)) {
            self.reach(&ran.reply);
            return;
        }
        let upkeep = ran.reply.steps.iter().skip(1).flat_map(|step| &step.upkeep);
        self.coverage.growth.seen.extend(upkeep);
        let next = match (start.judge(&process, &ran.reply), ran.reply.ends.last()) {
            (Err(finding), _) => return self.add(*finding),
            (Ok(_), exit) => exit.and_then(|exit| start.after(&process, &ran, exit).ok()),
        };
        let mut reopen = probe(self.sweep, 1);
        reopen.ops.push(Op::Close);
        let reopened = next.map(|next| next.follow(self.pool, &[reopen, Process::default()]));
        if let Some(Err(Stop::Failed(finding))) = reopened {
            self.add(*finding);
        }
        let points = ran.reply.ends.iter().map(|ending| (ending.end.step, ending.end.changes));
        self.coverage.growth.crash_points += points.collect::<BTreeSet<_>>().len();
        self.crash(&start, &process, &ran);
    }

    /// Returns how many operations of a run the store can take, or `None` if the run is unknown.
    /// An error only means that the store is full, and too slow a run that it is large.
    fn reach(&mut self, reply: &Reply) -> Option<usize> {
        let is_limit =
            |outcome: &StepResult| matches!(outcome, StepResult::Error(_) | StepResult::Unknown(_));
        let Some(step) = reply.steps.iter().position(|step| is_limit(&step.outcome)) else {
            return Some(reply.steps.len() - 1);
        };
        let why = describe(&reply.steps[step].outcome);
        self.coverage.growth.obstacle = why.lines().next().map(str::to_owned);
        step.checked_sub(1)
    }
}

fn is_ok(outcome: &StepResult) -> bool {
    matches!(outcome, StepResult::Ok | StepResult::Read(_))
}

impl Growth {
    /// Returns the lines of the report.
    pub(super) fn lines(&self) -> Vec<Field> {
        let name = |kind: &Upkeep| match kind {
            Upkeep::Rotation => "rotation (new files)",
            Upkeep::Compaction => "compaction (removed or shortened files)",
            Upkeep::Reuse => "reuse of space (overwritten pages)",
        };
        let list = |is_seen: bool| {
            let kinds = Upkeep::ALL.iter().filter(|kind| self.seen.contains(kind) == is_seen);
            Some(kinds.map(name).collect::<Vec<_>>().join(", ")).filter(|list| !list.is_empty())
        };
        let (size, points) = (self.bytes.div_ceil(1024), self.crash_points);
        let seen =
            list(true).map(|list| field!("reached", "{list}: {points} sampled crash points"));
        let obstacle = self.obstacle.iter().map(|why| field!("note", "growth ended early: {why}"));
        let missed = list(false).map(|list| {
            field!("not exercised", "{list}: not seen within {size} KiB; see `Sweep::growth`")
        });
        seen.into_iter().chain(obstacle).chain(missed).collect()
    }
}
