//! The test's own process, which decides what runs and judges the results.
//!
//! - `search`: tries the faults of a `workload`
//! - `growth`: samples those of a long one
//! - `replay`: runs a case's processes in the `pool`, and checks them against the `model`
//! - `shrink`, `trace`, `why`: turn a finding into a small case and an explanation
//! - `saved`: the commands on saved cases
//! - `report`: says what was covered

mod growth;
mod model;
mod pool;
mod replay;
mod report;
mod saved;
mod search;
mod shrink;
mod trace;
mod why;
mod workload;

pub use crate::run::serve;
pub use kernel::exit;

use crate::Sweep;
use crate::run::case::{Case, VERSION};
use crate::run::protocol::Want;
use explorer::abandon::unless_abandoned;
use explorer::subject::{Cases, SavedCase, Subject, Summary};
use explorer::{
    Broken, Budget, Counterexample, Drafts, Effort, Progress, Report, Repro, Rerun, SeedToken,
    Verdict, invocation,
};
use explorer::{Field, counterexample, field};
use pool::Pool;
use process_pool::test_program::libtest_name;
use replay::{Finding, Start, Stop};
use search::Search;
use std::path::Path;
use std::sync::atomic::Ordering;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};
use trace::{LANES, TracedCase};
use world::Seed;

/// A sweep as the subject of a test.
struct Store<'a> {
    /// The test's path.
    name: &'static str,
    sweep: &'a Sweep,
    pool: Pool,
    /// The lines that end the report of the latest search.
    coverage: Mutex<Vec<Field>>,
}

/// Passes the sweep of the test `name` to `work`.
///
/// # Errors
/// On a platform without the simulated kernel.
pub fn with_subject(
    name: &'static str,
    sweep: &Sweep,
    budget: &Budget,
    work: &mut dyn FnMut(&dyn Subject),
) -> Result<(), String> {
    let pool = Pool::new(name, sweep.deadline, budget.jobs);
    work(&Store { name, sweep, pool, coverage: Mutex::default() });
    Ok(())
}

/// Runs a saved case for a debugger, up to the process after `crash`, or else the last. That one
/// runs in this process, without a time limit.
///
/// # Errors
/// If the file is not a case of this store.
pub fn debug(
    name: &'static str,
    sweep: &Sweep,
    path: &Path,
    crash: Option<usize>,
) -> Result<Verdict, String> {
    let saved = SavedCase::read(path).map_err(|error| error.to_string())?;
    let case = saved::parse(&saved).map_err(|error| error.to_string())?.case;
    let crashes = case.processes.len() - 1;
    let nth = crash.unwrap_or(crashes);
    let split = case.processes.get(..=nth).and_then(<[_]>::split_last);
    let (last, earlier) = split.ok_or(format!("--crash {nth}: this case has only {crashes}"))?;
    let pool = &Pool::new(name, sweep.deadline, None);
    let finding = match Start::first(&case, sweep.contract).follow(pool, earlier) {
        Ok(start) => {
            let sweep = &sweep.clone().deadline(Duration::from_secs(u32::MAX.into()));
            let reply = crate::run::run(sweep, &start.request(last, Want::Own), &start.image).0;
            start.judge(last, &reply).err()
        }
        Err(Stop::Failed(finding)) => Some(finding),
        Err(Stop::Missed) => {
            return Err("a fault finds no call: move it with `tribunal shrink --refit`".into());
        }
    };
    Ok(saved::verdict(finding.as_deref()))
}

impl Store<'_> {
    fn traced(&self, case: &Case) -> TracedCase {
        TracedCase::of(&self.pool, self.sweep.contract, case)
    }

    /// Explains a finding, after shrinking it if there is an `effort`. Fails if it is flaky.
    fn counterexample(
        &self,
        found: Finding,
        effort: Option<&Effort>,
    ) -> Result<Counterexample, Broken> {
        let (pool, contract, seed) = (&self.pool, self.sweep.contract, found.case.seed);
        let (signature, before) = (found.anomaly.signature(), found.case.size());
        let rerun = |case: &Case| Start::first(case, contract).follow(pool, &case.processes);
        let check_repeats = |Finding { case, anomaly, .. }: &Finding| match rerun(case) {
            Err(Stop::Failed(again)) if again.anomaly.signature() == signature => Ok(()),
            _ => {
                let event = format!("a failure that does not repeat ({anomaly})");
                Err(Broken::Nondeterminism { seed, event })
            }
        };
        check_repeats(&found)?;
        let earlier_runs = pool.runs();
        let (small, cut_short) = match effort {
            Some(effort) => shrink::shrink(pool, contract, found, effort),
            None => (found, false),
        };
        let runs = pool.runs() - earlier_runs;
        check_repeats(&small)?;
        let traced = self.traced(&small.case);
        let repro = Repro::open(&small.anomaly, traced.digest(), &small.case).on(Some(crate::NAME));
        let text = repro.to_text().map_err(|reason| Broken::File { seed, reason })?;
        let mut found = counterexample::bare(self.name(), seed, traced.digest(), small.anomaly);
        found.repro = text;
        found.before = before;
        found.after = small.case.size();
        found.runs = runs;
        found.cut_short = cut_short;
        let (trace, events) = traced.tell();
        found.story = trace.lines;
        found.links = trace.links;
        found.events = events;
        found.names = LANES.map(str::to_owned).into();
        Ok(found)
    }
}

impl Subject for Store<'_> {
    fn name(&self) -> String {
        self.name.to_owned()
    }

    fn cases(&self) -> &dyn Cases {
        self
    }

    fn drafts(&self, root: &Path, budget: &Budget) -> Drafts {
        Drafts::new(root, self.name, &budget.narrow).on(crate::NAME)
    }

    /// Sweeps `budget.seeds` workloads. A time limit never cuts the sweep's own ones short.
    #[expect(clippy::disallowed_methods, reason = "the time limits only the number of workloads")]
    fn search(&self, budget: &Budget, progress: &Progress) -> Report {
        let (sweep, began) = (self.sweep, Instant::now());
        let mut search = Search::new(sweep, &self.pool, progress);
        for nth in 0..budget.seeds {
            let is_done = |search: &Search<'_>| {
                let has_failed = search.findings.iter().any(|(finding, _)| !sweep.ignores(finding));
                search.is_over() || has_failed && budget.first && sweep.expected.is_none()
            };
            let is_late = budget.time.is_some_and(|time| began.elapsed() >= time);
            if is_done(&search) || is_late && nth >= sweep.workloads.into() {
                break;
            }
            let seed = node::mix(budget.campaign.unwrap_or_default(), nth);
            let workload = Case {
                version: VERSION,
                scenario: self.name(),
                seed: Seed(seed),
                disk: sweep.disk,
                processes: workload::generate(sweep, seed),
            };
            let swept = unless_abandoned(|| {
                search.workload(&workload);
                if (nth + 1).is_multiple_of(sweep.workloads.into()) && !is_done(&search) {
                    search.grow(&workload);
                }
            });
            progress.stop.fetch_or(swept.is_none(), Ordering::Relaxed);
        }
        let (mut report, lines) = self.report(&search, budget, progress);
        *self.coverage.lock().unwrap_or_else(PoisonError::into_inner) = lines;
        report.elapsed = began.elapsed();
        report
    }

    fn rerun(&self, _: SeedToken, _: &Budget) -> Result<Rerun, String> {
        Err("a store's cases have no seeds: replay a saved one".into())
    }

    fn explain(
        &self,
        _: &Report,
        finding: &explorer::Finding,
        effort: Option<&Effort>,
    ) -> Result<Option<Counterexample>, Broken> {
        let case = toml::from_str(&finding.case)
            .map_err(|error| Broken::File { seed: finding.seed, reason: error.to_string() })?;
        let found = Finding { case, anomaly: finding.anomaly.clone(), is_unknown: false };
        self.counterexample(found, effort).map(Some)
    }

    /// A store's runs are slow, and its shrinker has its own limit on their number.
    fn shrink_time(&self, _: bool) -> Duration {
        10 * Effort::default().time
    }

    fn summary(&self, _: &Report, failure: Option<&Counterexample>) -> Summary {
        let mut lines = Vec::new();
        if failure.is_some() && explorer::verbosity::is_verbose() {
            let command = invocation::cargo_test(Some(libtest_name(self.name)));
            lines.push(field!("export", "TRIBUNAL_EXPORT=crashed {command}"));
        }
        lines.append(&mut self.coverage.lock().unwrap_or_else(PoisonError::into_inner));
        Summary { lines, ..Summary::default() }
    }
}
