//! The sweep itself: every crash point, a second crash during recovery, and every I/O error.

use super::growth::Growth;
use super::pool::Pool;
use super::replay::{CHUNK, Finding, Ran, Start};
use super::workload::probe;
use crate::Sweep;
use crate::run::case::{Case, End, Op, PlacedError, Process};
use crate::run::protocol::{Reply, StepResult, Want};
use explorer::Progress;
use kernel::spread;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::PoisonError;
use std::sync::atomic::Ordering;
use world::parts::{IoError, Syscall};

/// The most recoveries to crash again, for each process of a workload.
const MAX_SECOND_CRASHES: usize = 4;
/// The most calls of one kind in one step that get I/O errors.
const MAX_ERROR_CALLS: usize = 16;

/// What a sweep has tried.
#[derive(Default)]
pub(super) struct Coverage {
    pub(super) workloads: u32,
    pub(super) crash_points: usize,
    pub(super) states: usize,
    pub(super) skipped_states: usize,
    /// The digests of the images on which the store was opened.
    pub(super) images: BTreeSet<u64>,
    /// The recoveries that changed the disk, and those of them that were crashed again.
    pub(super) recoveries: (usize, usize),
    pub(super) second_crash_points: usize,
    /// The calls that got I/O errors, and those that were left out.
    pub(super) error_calls: (usize, usize),
    pub(super) errors: usize,
    pub(super) growth: Growth,
    /// How often the store reacted to an I/O error in each questionable way, with an example.
    pub(super) reactions: BTreeMap<&'static str, (usize, String)>,
}

/// What the store does on one image: it opens and writes, and after a power loss it opens again.
struct Recovery {
    first: Reply,
    /// The power loss, the digest of its image, and the reply of the next process.
    second: Option<(End, u64, Reply)>,
}

pub(super) struct Search<'a> {
    pub(super) sweep: &'a Sweep,
    pub(super) pool: &'a Pool,
    progress: &'a Progress,
    pub(super) coverage: Coverage,
    /// The first finding of each signature, in order, and the number of all.
    pub(super) findings: Vec<(Finding, usize)>,
    /// The recoveries of the current workload, by the number of earlier processes and the image.
    recoveries: BTreeMap<(usize, u64), Recovery>,
    /// The images that have failed, each with whether the store had promised anything.
    failed: BTreeSet<(u64, bool)>,
}

impl Sweep {
    pub(super) fn ignores(&self, finding: &Finding) -> bool {
        self.ignored.iter().any(|text| finding.anomaly.signature().contains(text))
    }

    pub(super) fn is_expected(&self, finding: &Finding) -> bool {
        let signature = finding.anomaly.signature();
        let matches = self.expected.as_ref().is_some_and(|text| signature.contains(text));
        matches && !finding.is_unknown && !self.ignores(finding)
    }
}

impl<'a> Search<'a> {
    pub(super) fn new(sweep: &'a Sweep, pool: &'a Pool, progress: &'a Progress) -> Self {
        let (coverage, findings, recoveries, failed) = Default::default();
        Self { sweep, pool, progress, coverage, findings, recoveries, failed }
    }

    /// Publishes the progress, and returns whether to stop at once. An unknown run can take as long
    /// as its deadline.
    pub(super) fn is_over(&self) -> bool {
        let ends = |finding: &Finding| {
            self.sweep.is_expected(finding) || finding.is_unknown && !self.sweep.ignores(finding)
        };
        self.progress.cases.store(self.pool.runs(), Ordering::Relaxed);
        self.progress.stop.load(Ordering::Relaxed)
            || self.findings.iter().any(|(finding, _)| ends(finding))
    }

    /// Sweeps a workload, which is a case without faults.
    pub(super) fn workload(&mut self, workload: &Case) {
        self.coverage.workloads += 1;
        self.forget_recoveries();
        let (mut start, mut calm) = (Start::first(workload, self.sweep.contract), Vec::new());
        for process in &workload.processes {
            let ran = start.run(self.pool, process, Want::All);
            if let Err(finding) = start.judge(process, &ran.reply) {
                return self.add(*finding);
            }
            self.coverage.crash_points += crash_points(&ran.reply);
            let recovered = self.crash(&start, process, &ran);
            self.crash_again(&recovered);
            let Some(Ok(next)) = ran.reply.ends.last().map(|exit| start.after(process, &ran, exit))
            else {
                return;
            };
            calm.push((std::mem::replace(&mut start, next), process, ran.reply));
        }
        for (start, process, reply) in calm.iter().filter(|_| self.sweep.io_errors) {
            self.inject_errors(start, process, reply);
        }
    }

    /// Forgets the recoveries of the previous workload, whose batches had other contents.
    pub(super) fn forget_recoveries(&mut self) {
        (self.recoveries, self.failed) = Default::default();
    }

    pub(super) fn add(&mut self, finding: Finding) {
        let signature = finding.anomaly.signature();
        let is_violation = !finding.is_unknown && !self.sweep.ignores(&finding);
        self.progress.violations.fetch_add(is_violation.into(), Ordering::Relaxed);
        match self.findings.iter_mut().find(|(known, _)| known.anomaly.signature() == signature) {
            Some((_, count)) => *count += 1,
            None => {
                let mut found = self.progress.found.lock().unwrap_or_else(PoisonError::into_inner);
                found.extend(is_violation.then(|| finding.to_report(1)));
                self.findings.push((finding, 1));
            }
        }
    }

    /// Recovers from each end of a process. Returns the starts whose recovery changes the disk.
    pub(super) fn crash(&mut self, start: &Start, process: &Process, ran: &Ran) -> Vec<Start> {
        self.coverage.states += ran.reply.ends.len();
        self.coverage.skipped_states += ran.reply.skipped;
        // A bug that a mere crash shows should not be reported for a power loss.
        let mut ends: Vec<_> = ran.reply.ends.iter().collect();
        ends.sort_by_key(|ending| ending.end.lost.is_some());
        let mut recovered = Vec::new();
        for chunk in ends.chunks(4 * CHUNK) {
            // A failure before the end has been reported for the whole process.
            let starts = chunk.iter().filter_map(|ending| start.after(process, ran, ending).ok());
            recovered.extend(self.recover(starts.collect()));
        }
        recovered
    }

    /// Opens the store at each start. Returns those with a new image that the recovery changes.
    fn recover(&mut self, starts: Vec<Start>) -> Vec<Start> {
        if self.is_over() {
            return Vec::new();
        }
        let key = |start: &Start| (start.case.processes.len(), start.digest);
        let mut new = BTreeSet::new();
        let unseen = starts
            .iter()
            .filter(|start| !self.recoveries.contains_key(&key(start)) && new.insert(key(start)));
        let unseen: Vec<_> = unseen.collect();
        for (start, recovery) in
            unseen.iter().zip(self.pool.map(&unseen, |start| self.run_recovery(start)))
        {
            self.coverage.images.insert(start.digest);
            self.coverage.states += usize::from(recovery.second.is_some());
            self.coverage.images.extend(recovery.second.as_ref().map(|(_, digest, _)| *digest));
            self.recoveries.insert(key(start), recovery);
        }
        let mut changing = Vec::new();
        for start in starts {
            let recovery = &self.recoveries[&key(&start)];
            let changes = recovery.first.steps[0].changes > 0;
            match self.judge_recovery(&start, recovery) {
                Ok(()) if changes && new.remove(&key(&start)) => changing.push(start),
                Err(finding) if self.failed.insert((start.digest, start.model.has_synced)) => {
                    self.add(*finding);
                }
                _ => {}
            }
        }
        changing
    }

    fn run_recovery(&self, start: &Start) -> Recovery {
        let probe = probe(self.sweep, start.case.processes.len());
        let ran = start.run(self.pool, &probe, Want::Last);
        let is_fine =
            |outcome: &StepResult| matches!(outcome, StepResult::Ok | StepResult::Read(_));
        let ending = ran
            .reply
            .ends
            .last()
            .filter(|_| ran.reply.steps.iter().all(|step| is_fine(&step.outcome)));
        let second = ending.map(|ending| {
            // The model depends on the crash point, and is applied later.
            let mut next = Start { image: ran.images[ending.image].clone(), ..start.clone() };
            next.case.processes.push(probe.clone());
            let reply = next.run(self.pool, &Process::default(), Want::Own).reply;
            (ending.end.clone(), ran.reply.digests[ending.image], reply)
        });
        Recovery { first: ran.reply, second }
    }

    fn judge_recovery(&self, start: &Start, recovery: &Recovery) -> Result<(), Box<Finding>> {
        let probe = probe(self.sweep, start.case.processes.len());
        match &recovery.second {
            None => start.judge(&probe, &recovery.first).map(drop),
            Some((end, _, reply)) => {
                let next = start.judge(&probe.ending(end.clone()), &recovery.first)?;
                next.judge(&Process::default(), reply).map(drop)
            }
        }
    }

    /// Crashes some recoveries at each of their own crash points.
    fn crash_again(&mut self, recovered: &[Start]) {
        self.coverage.recoveries.0 += recovered.len();
        for start in spread(recovered, MAX_SECOND_CRASHES) {
            if self.is_over() {
                return;
            }
            let ran = start.run(self.pool, &Process::default(), Want::Step(0));
            self.coverage.recoveries.1 += 1;
            self.coverage.second_crash_points += crash_points(&ran.reply);
            self.crash(start, &Process::default(), &ran);
        }
    }

    /// Runs a process once for each error at each of its calls, and then recovers. `calm` is its
    /// reply without errors.
    fn inject_errors(&mut self, start: &Start, process: &Process, calm: &Reply) {
        let mut variants = Vec::new();
        for (step, result) in calm.steps.iter().enumerate() {
            // A clean shutdown could repair what the error has done.
            let mut ops = process.ops.clone();
            if process.op(step) != Some(&Op::Close) {
                ops.pop_if(|last| *last == Op::Close);
            }
            for &syscall in &result.calls.iter().copied().collect::<BTreeSet<_>>() {
                let count = result.calls.iter().filter(|call| **call == syscall).count();
                let all: Vec<u32> = (1..=count as u32).collect();
                self.coverage.error_calls.1 += count.saturating_sub(MAX_ERROR_CALLS);
                for &nth in spread(&all, MAX_ERROR_CALLS) {
                    let errors = syscall.errors().iter().map(|error| (*error, false));
                    let eviction = (syscall == Syscall::Sync).then_some((IoError::Eio, true));
                    variants.extend(errors.chain(eviction).map(|(error, evict)| {
                        let error = Some(PlacedError { step, syscall, nth, error, evict });
                        Process { ops: ops.clone(), error, end: None }
                    }));
                }
            }
        }
        for chunk in variants.chunks(CHUNK) {
            if self.is_over() {
                return;
            }
            let mut starts = Vec::new();
            let runs = self.pool.map(chunk, |variant| start.run(self.pool, variant, Want::Last));
            for (variant, ran) in chunk.iter().zip(runs) {
                // Every call gets this error once.
                let is_eio =
                    variant.error.is_some_and(|error| error.error == IoError::Eio && !error.evict);
                self.coverage.error_calls.0 += usize::from(is_eio);
                match start.judge(variant, &ran.reply) {
                    Err(finding) => self.add(*finding),
                    // A write within one page cannot be short.
                    Ok(_) if !ran.reply.has_error => continue,
                    Ok(_) => {
                        self.note_reaction(variant, &ran.reply);
                        let ends = ran.reply.ends.iter();
                        starts.extend(ends.filter_map(|end| start.after(variant, &ran, end).ok()));
                    }
                }
                self.coverage.errors += 1;
            }
            self.coverage.states += starts.len();
            self.recover(starts);
        }
    }

    /// Counts the reactions to an I/O error that lose nothing, but that an author may not intend.
    fn note_reaction(&mut self, process: &Process, reply: &Reply) {
        let is_short = process.error.is_some_and(|error| error.error == IoError::Short);
        let reaction = reply.steps.iter().find_map(|step| match &step.outcome {
            StepResult::Error(_) if is_short => {
                Some(("short reads or writes made it fail", &step.outcome))
            }
            StepResult::Panic(..) | StepResult::Exit => {
                Some(("I/O errors ended its process", &step.outcome))
            }
            _ => None,
        });
        if let Some((what, outcome)) = reaction {
            let example = || (0, super::model::describe(outcome));
            self.coverage.reactions.entry(what).or_insert_with(example).0 += 1;
        }
    }
}

fn crash_points(reply: &Reply) -> usize {
    reply.steps.iter().map(|step| step.changes).sum()
}
