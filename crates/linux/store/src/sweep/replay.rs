//! Runs cases, process by process, and judges them.

use super::model::{Failure, Model, UNKNOWN};
use super::pool::Pool;
use crate::options::Contract;
use crate::run::case::{Case, End, PlacedError, Process};
use crate::run::protocol::{Ending, Reply, Request, Want};
use explorer::Anomaly;
use kernel::Image;
use std::collections::BTreeSet;
use world::parts::{IoError, Syscall};

/// The number of candidates that run before their results are looked at.
pub(super) const CHUNK: usize = 16;

/// The moment at which a process starts.
#[derive(Clone)]
pub(super) struct Start {
    /// The processes before it.
    pub(super) case: Case,
    pub(super) image: Image,
    /// The image's digest.
    pub(super) digest: u64,
    pub(super) model: Model,
}

/// A case that ends with the step that fails.
#[derive(Clone)]
pub(super) struct Finding {
    pub(super) case: Case,
    pub(super) anomaly: Anomaly,
    /// Whether the run proves nothing, instead of showing a bug.
    pub(super) is_unknown: bool,
}

/// A process that has run.
pub(super) struct Ran {
    pub(super) reply: Reply,
    pub(super) images: Vec<Image>,
}

/// Why a case did not run to its end.
pub(super) enum Stop {
    Failed(Box<Finding>),
    /// The store no longer makes the call at which a fault is placed.
    Missed,
}

impl Finding {
    /// Converts this to the finding of a report, which stands for `count` failures. Only a trace
    /// has the digest.
    pub(super) fn to_report(&self, count: usize) -> explorer::Finding {
        let (seed, anomaly) = (self.case.seed, self.anomaly.clone());
        let case = toml::to_string(&self.case).unwrap_or_default();
        explorer::Finding { index: 0, seed, digest: 0, anomaly, count: count as u64, case }
    }
}

impl Start {
    /// Returns the start of a case's first process.
    pub(super) fn first(case: &Case, contract: Contract) -> Self {
        let (case, image) = (Case { processes: Vec::new(), ..case.clone() }, Image::default());
        let model = Model::new(contract);
        Self { case, digest: image.digest(), image, model }
    }

    /// Returns the request that runs a process from here.
    pub(super) fn request(&self, process: &Process, want: Want) -> Request {
        let Case { seed, ref processes, .. } = self.case;
        let (seed, depth) = (seed.0, processes.len());
        Request { seed, disk: self.case.disk, depth, process: process.clone(), want }
    }

    pub(super) fn run(&self, pool: &Pool, process: &Process, want: Want) -> Ran {
        let (reply, images) = pool.run(&self.request(process, want), &self.image);
        Ran { reply, images }
    }

    /// Judges a process, and returns the start of the next, which still lacks its image.
    pub(super) fn judge(&self, process: &Process, reply: &Reply) -> Result<Self, Box<Finding>> {
        let mut next = self.clone();
        next.case.processes.push(process.clone());
        match next.model.follow(process, reply) {
            Ok(()) => Ok(next),
            Err(failure) => Err(Box::new(finding(next.case, failure))),
        }
    }

    /// Judges a process up to one of its ends, and returns the start of the next.
    pub(super) fn after(
        &self,
        process: &Process,
        ran: &Ran,
        ending: &Ending,
    ) -> Result<Self, Box<Finding>> {
        let is_exit = process.end.is_none()
            && ending.end == End { step: ran.reply.steps.len() - 1, changes: None, lost: None };
        let process = if is_exit { process.clone() } else { process.ending(ending.end.clone()) };
        let (image, digest) = (ran.images[ending.image].clone(), ran.reply.digests[ending.image]);
        Ok(Self { image, digest, ..self.judge(&process, &ran.reply)? })
    }

    /// Runs these processes in order, and returns the start of the next.
    pub(super) fn follow(&self, pool: &Pool, processes: &[Process]) -> Result<Self, Stop> {
        let mut start = self.clone();
        for process in processes {
            let ran = start.run(pool, process, Want::Own);
            let next = match ran.reply.ends.first() {
                Some(ending) => start.after(process, &ran, ending).map(Some),
                None => start.judge(process, &ran.reply).map(|_| None),
            };
            let has_missed = process.error.is_some() && !ran.reply.has_error;
            start = next.map_err(Stop::Failed)?.filter(|_| !has_missed).ok_or(Stop::Missed)?;
        }
        Ok(start)
    }

    /// Runs `processes` with the fault of the first at every other place in its step, and returns
    /// the first failure that `is_wanted`. `budget` counts down the candidates.
    pub(super) fn refit(
        &self,
        pool: &Pool,
        processes: &[Process],
        is_wanted: &(dyn Fn(&Finding) -> bool + Sync),
        budget: &mut usize,
    ) -> Option<Finding> {
        let (first, rest) = processes.split_first()?;
        let fails = |result| match result {
            Err(Stop::Failed(finding)) if is_wanted(&finding) => Some(*finding),
            _ => None,
        };
        if let Some(error) = first.error {
            let calm = self.run(pool, &Process { error: None, ..first.clone() }, Want::Own);
            let calls = calm.reply.steps.get(error.step)?.calls.iter();
            let count = calls.filter(|call| **call == error.syscall).count() as u32;
            let places: Vec<_> = (1..=count).map(|nth| PlacedError { nth, ..error }).collect();
            return find(pool, &places, budget, |error| {
                let first = Process { error: Some(*error), ..first.clone() };
                fails(self.follow(pool, &[&[first], rest].concat()))
            });
        }
        let step = first.end.as_ref().map_or(first.ops.len(), |end| end.step);
        let ran = self.run(pool, first, Want::Step(step));
        let mut seen = BTreeSet::new();
        let ends = ran
            .reply
            .ends
            .iter()
            .filter(|ended| seen.insert((ended.image, ended.end.changes.is_some())));
        let mut ends: Vec<_> = ends.collect();
        ends.sort_by_key(|ended| ended.end.lost.as_ref().map(Vec::len));
        find(pool, &ends, budget, |ending| {
            let next = self.after(first, &ran, ending).map_err(Stop::Failed);
            fails(next.and_then(|next| next.follow(pool, rest)))
        })
    }
}

/// Returns the first result for the candidates, as far as the budget goes.
fn find<T: Sync>(
    pool: &Pool,
    candidates: &[T],
    budget: &mut usize,
    job: impl Fn(&T) -> Option<Finding> + Sync,
) -> Option<Finding> {
    candidates[..candidates.len().min(*budget)].chunks(CHUNK).find_map(|chunk| {
        *budget -= chunk.len();
        pool.map(chunk, &job).into_iter().flatten().next()
    })
}

/// Cuts a case off at its failure, and gives the failure its signature.
fn finding(mut case: Case, Failure { step, class, detail, message }: Failure) -> Finding {
    let mut action = "the store".to_owned();
    if let Some(last) = case.processes.last_mut() {
        last.end = None;
        if let Some(step) = step {
            last.ops.truncate(step);
            last.error = last.error.filter(|error| error.step <= step);
            action = last.describe(step);
        }
    }
    let is_unknown = class == UNKNOWN;
    let message = if is_unknown { message } else { format!("{action} {message}") };
    let anomaly = Anomaly::new(crate::NAME, format!("{class} {}", cause(&case)), message);
    Finding { anomaly: anomaly.with_place(detail), case, is_unknown }
}

/// Names the worst fault of a case.
fn cause(Case { processes, .. }: &Case) -> &'static str {
    let earlier = &processes[..processes.len().saturating_sub(1)];
    match processes.iter().find_map(|process| process.error) {
        Some(PlacedError { error: IoError::Short, syscall: Syscall::Read, .. }) => {
            "after a short read"
        }
        Some(PlacedError { error: IoError::Short, .. }) => "after a short write",
        Some(_) => "after an I/O error",
        None if earlier.iter().flat_map(|process| &process.end).any(|end| end.lost.is_some()) => {
            "after a power loss"
        }
        None if earlier.iter().all(Process::is_clean) => "without a fault",
        None => "after a crash",
    }
}
