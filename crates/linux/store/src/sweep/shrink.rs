//! Shrinks a finding while its signature stays the same.
//!
//! Removing an operation can move the call at which a fault must strike. So a candidate that
//! passes gets its fault at every other place in the same step, before it is rejected.

use super::pool::Pool;
use super::replay::{Finding, Start, Stop};
use crate::options::{Contract, MIN_VALUE};
use crate::run::case::{Case, Entries, Op, Process};
use explorer::Effort;
use explorer::shrink::remove_chunks;
use std::sync::atomic::Ordering;
use std::time::Instant;

/// The most candidates to run, including other places of their faults.
const MAX_CANDIDATES: usize = 1500;
/// The most places to try for one candidate.
const MAX_PLACES: usize = 128;

/// The most operations in a process that is shrunk only one operation at a time.
const MAX_SHORT_PROCESS: usize = 24;

struct Shrinker<'a> {
    pool: &'a Pool,
    contract: Contract,
    best: Finding,
    budget: usize,
    effort: &'a Effort,
    deadline: Option<Instant>,
    /// The pool's number of runs before the first candidate.
    earlier_runs: u64,
}

/// Returns a smaller case with the same signature, and with the fewest lost writes. Also returns
/// whether `effort` cut the work short.
#[expect(clippy::disallowed_methods, reason = "the time limit")]
pub(super) fn shrink(
    pool: &Pool,
    contract: Contract,
    best: Finding,
    effort: &Effort,
) -> (Finding, bool) {
    let (deadline, earlier_runs) = (Instant::now().checked_add(effort.time), pool.runs());
    let mut shrinker =
        Shrinker { pool, contract, best, budget: MAX_CANDIDATES, effort, deadline, earlier_runs };
    shrinker.drop_chunks();
    loop {
        let before = shrinker.best.case.clone();
        shrinker.drop_processes();
        shrinker.drop_ops();
        shrinker.simplify_batches();
        if shrinker.best.case == before || shrinker.budget == 0 {
            break;
        }
    }
    shrinker.keep_more_writes();
    let cut_short = shrinker.is_over();
    (shrinker.best, cut_short)
}

impl Shrinker<'_> {
    fn processes(&self) -> &[Process] {
        &self.best.case.processes
    }

    /// Publishes the progress, and returns whether the time is up or a stop was requested.
    #[expect(clippy::disallowed_methods, reason = "the time limit")]
    fn is_over(&self) -> bool {
        let ((batches, faults), effort) = (self.best.case.size(), self.effort);
        effort.runs.store(self.pool.runs() - self.earlier_runs, Ordering::Relaxed);
        effort.calls.store(batches as u64, Ordering::Relaxed);
        effort.faults.store(faults as u64, Ordering::Relaxed);
        effort.stop.load(Ordering::Relaxed)
            || self.deadline.is_some_and(|end| Instant::now() >= end)
    }

    /// Keeps a case if it fails with the signature as it is.
    fn offer_exactly(&mut self, case: &Case) -> bool {
        if self.is_over() {
            return false;
        }
        match Start::first(case, self.contract).follow(self.pool, &case.processes) {
            Err(Stop::Failed(finding))
                if finding.anomaly.signature() == self.best.anomaly.signature() =>
            {
                self.best = *finding;
                true
            }
            _ => false,
        }
    }

    /// Keeps an edit of the processes from `index` on if the case still fails, if necessary with
    /// the next fault at another place.
    fn offer(&mut self, index: usize, edit: impl FnOnce(&mut Vec<Process>)) -> bool {
        let mut case = self.best.case.clone();
        edit(&mut case.processes);
        if self.budget == 0 || self.is_over() || case == self.best.case || case.check().is_err() {
            return false;
        }
        self.budget -= 1;
        if self.offer_exactly(&case) {
            return true;
        }
        let is_faulty = |index: &usize| {
            case.processes[*index].error.is_some() || case.processes[*index].end.is_some()
        };
        let Some(faulty) = (index..case.processes.len()).find(is_faulty) else { return false };
        let (earlier, rest) = case.processes.split_at(faulty);
        let Ok(start) = Start::first(&case, self.contract).follow(self.pool, earlier) else {
            return false;
        };
        let signature = self.best.anomaly.signature();
        let allowed = self.budget.min(MAX_PLACES);
        let mut left = allowed;
        let found = start.refit(
            self.pool,
            rest,
            &|finding| finding.anomaly.signature() == signature,
            &mut left,
        );
        self.budget -= allowed - left;
        found.map(|found| self.best = found).is_some()
    }

    fn drop_processes(&mut self) {
        for index in (0..self.processes().len() - 1).rev() {
            if index + 1 < self.processes().len() {
                self.offer(index, |all| drop(all.remove(index)));
            }
        }
    }

    /// Removes runs of operations from a long first process, ever shorter ones.
    fn drop_chunks(&mut self) {
        // Chunks of size 1 are left to `drop_ops`, which can also move the faults.
        let halve = |size: usize, length: usize| {
            if size / 2 > 1 && length > MAX_SHORT_PROCESS { size / 2 } else { 0 }
        };

        let count = self.processes()[0].ops.len();
        remove_chunks(count, halve(count, count), halve, |chunk| {
            let mut case = self.best.case.clone();
            for op in chunk.rev() {
                drop_step(&mut case.processes[0], op + 1);
            }
            self.offer_exactly(&case);
            self.processes()[0].ops.len()
        });
    }

    fn drop_ops(&mut self) {
        for index in 0..self.processes().len() {
            for step in
                (1..=self.processes().get(index).map_or(0, |process| process.ops.len())).rev()
            {
                if self.processes().get(index).is_some_and(|process| step <= process.ops.len()) {
                    self.offer(index, |all| drop_step(&mut all[index], step));
                }
            }
        }
    }

    /// Removes entries from batches, and makes values smaller.
    fn simplify_batches(&mut self) {
        let all = self.processes().iter().enumerate();
        let places =
            all.flat_map(|(index, process)| (0..process.ops.len()).map(move |op| (index, op)));
        for (index, op) in places.collect::<Vec<_>>() {
            let edit = |this: &mut Self, edit: &dyn Fn(&mut Entries)| {
                this.offer(index, |all| {
                    if let Some(Op::Apply { entries, .. }) =
                        all.get_mut(index).and_then(|process| process.ops.get_mut(op))
                    {
                        edit(entries);
                    }
                })
            };
            for entry in (0..crate::adapter::KEYS.into()).rev() {
                edit(self, &|entries| {
                    if entry < entries.len() && entries.len() > 1 {
                        entries.remove(entry);
                    }
                });
            }
            edit(self, &|entries| {
                entries.iter_mut().for_each(|(_, size)| *size = MIN_VALUE.min(*size))
            });
        }
    }

    /// Removes chunks of each list of lost writes, and then tries to do without tears.
    fn keep_more_writes(&mut self) {
        for index in 0..self.processes().len() {
            let lost = |this: &Self| this.processes().get(index)?.end.as_ref()?.lost.clone();
            let offer = |this: &mut Self, lost| {
                let mut case = this.best.case.clone();
                case.processes[index]
                    .end
                    .iter_mut()
                    .for_each(|end| end.lost = Some(Vec::clone(&lost)));
                case != this.best.case && this.offer_exactly(&case)
            };
            let Some(mut list) = lost(self) else { continue };

            let halve = |size: usize, _length| size / 2;
            remove_chunks(list.len(), list.len(), halve, |chunk| {
                // Mirror the chunk, so that the front of the list is tried first.
                let mut rest = list.clone();
                rest.drain(list.len() - chunk.end..list.len() - chunk.start);
                if offer(self, rest.clone()) {
                    list = rest;
                }
                list.len()
            });

            list.iter_mut().for_each(|lost| lost.sectors = 0);
            if lost(self).is_some() {
                offer(self, list);
            }
        }
    }
}

/// Removes a step. A fault within it moves to the step before.
pub(super) fn drop_step(process: &mut Process, step: usize) {
    process.ops.remove(step - 1);
    let places = process
        .error
        .iter_mut()
        .map(|error| &mut error.step)
        .chain(process.end.iter_mut().map(|end| &mut end.step));
    places.filter(|at| **at >= step).for_each(|at| *at -= 1);
}
