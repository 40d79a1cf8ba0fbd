//! A service as the subject of a test: its search, with the evidence that a pass needs.
//!
//! [`Trials`] leaves most work to `explorer`, and adds two things. A search in which no case has
//! failed holds only if it has checked enough, which `evidence::rules` decides. And a saved case is
//! first fitted to the machines that the test has now. `summary` assembles the report.

mod simulator;
mod summary;

use crate::engine::Processes;
use crate::engine::inputs::{MIXED_BUILDS, ShardInputs};
use crate::evidence::error_replies::applicable_kinds;
use crate::evidence::rules::{Reason, Searched};
use crate::evidence::{Count, Entries, Fact, Totals};
use crate::execution::{mask_saved_case, masked};
use crate::kinds::NAME;
use crate::narration;
use crate::protocol::Disk;
use crate::report;
use crate::scenario::solo_cases::OWN_KINDS;
use crate::scenario::sweep::{Account, Tallies};
use crate::scenario::{SHARED_KINDS, Service};
use explorer::Exceptions as _;
use explorer::abandon::unless_abandoned;
use explorer::search::Rank;
use explorer::simulator::{Simulator, typed};
use explorer::subject::{
    Cases, Checked, Error, Export, SavedCase, Subject, Summary, usual_shrink_time,
};
use explorer::{
    Broken, Budget, CaseOptions, Counterexample, Drafts, Effort, Finding, Progress, Replay,
    Replayed, Report, Rerun, SeedToken, Shard, Share, Strategy, Why,
};
use node::NodeId;
use serde::{Deserialize, Serialize};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use world::{Faults, Seed};

/// A search with fewer cases runs more, until a fault takes effect or it has run this many.
const MIN_CASES_WITHOUT_EFFECT: u64 = 32;

/// The time limit for shrinking when its number of runs is also limited.
const SHRINK_TIME: Duration = Duration::from_secs(30 * 60);

/// The result of a shard. Earlier releases stored it as a list of the first two fields.
#[derive(Serialize, Deserialize)]
struct ShardResult {
    share: Share,
    entries: Entries,
    #[serde(default)]
    inputs: Option<ShardInputs>,
}

/// A service on its engine.
struct Trials<'a> {
    service: &'a Service,
    engine: &'a Processes,
    narrow: CaseOptions,
}

/// Passes a complete service to `work` as a subject, with the budget for its search.
pub fn search(
    service: Service,
    engine: &Processes,
    mut budget: Budget,
    work: &mut dyn FnMut(&dyn Subject, Budget),
) {
    // The systematic strategy needs the heap engine.
    if budget.strategy == Strategy::Sweep {
        budget.strategy = Strategy::Random;
    }
    let service = Arc::new(service);
    engine.set_service(&service);
    work(&Trials { service: &service, engine, narrow: budget.narrow.clone() }, budget);
}

impl Trials<'_> {
    fn simulator(&self) -> &dyn Simulator {
        self
    }

    /// Returns the evidence of the latest search, and the first run's assertions and assumptions.
    fn totals(&self) -> Totals {
        let mut totals = self.service.ledger.totals();
        let facts = self.service.first_run.facts.iter();
        for fact in facts.filter(|fact| matches!(fact, Fact::Required(_) | Fact::Unsimulated(..))) {
            totals.facts.entry(fact.clone()).or_insert(Count { cases: 0, seed: Seed(0) });
        }
        totals
    }

    /// Combines a report and its evidence with the test's settings.
    fn searched<'b>(&'b self, report: &'b Report, totals: &'b Totals) -> Searched<'b> {
        let Service { test, faults, groups, .. } = self.service;
        let anywhere = if self.service.has_only_tester() { OWN_KINDS } else { SHARED_KINDS };
        let reach =
            |name: &String| (name.clone(), self.service.faults_on(name).and(faults.only(anywhere)));
        let reach = groups.iter().map(|group| reach(&group.name)).collect();
        let patterns = self.service.ledger.patterns().clone();
        let has_replicas = groups.iter().any(|group| *group.count.end() > 1);
        Searched {
            report,
            totals,
            test,
            kinds: applicable_kinds(*faults, totals),
            reach,
            has_replicas,
            varied: self.service.varied.clone(),
            patterns,
        }
    }

    /// Adds the reasons that `rules` returns to a report without a failure. Any such reason makes
    /// the verdict unknown, as when no operation has succeeded.
    fn judge(&self, report: &mut Report, rules: fn(&Searched<'_>) -> Vec<Reason>) {
        let totals = &self.totals();

        // `explorer` does not count the faults that only services have, so count them here.
        let inapplicable =
            self.service.faults.without(applicable_kinds(self.service.faults, totals));
        let kinds = Faults::SERVICE.iter().filter(|kind| !inapplicable.has(*kind));
        for kind in kinds.filter(|kind| totals.has(&Fact::Drawn(*kind))) {
            let tally = report.faults.entry(kind.name()).or_default();
            tally.drawn = totals.cases(&Fact::Drawn(kind));
            tally.effective = totals.cases(&Fact::Hit(kind));
        }

        if report.unknown > 0 {
            // Runs that were cut short explain any lack of evidence.
            report.vacuous.clear();
        } else if report.findings.is_empty() && !report.interrupted && report.cases > 0 {
            let reasons =
                rules(&self.searched(report, totals)).into_iter().map(|reason| reason.text);
            // If every operation has failed, the reason with their most common error comes first.
            // Ignored failures cut operations short, and are then the better explanation.
            let is_all_ignored = totals.cases(&Fact::Ignored) == report.cases;
            let (begun, succeeded) = report.operations;
            let has_only_errors = begun > 0 && succeeded == 0 && !is_all_ignored;
            let at = if has_only_errors { report.vacuous.len() } else { 0 };
            report.vacuous.splice(at..at, reasons);
        }
        report::advise(report);
    }

    /// Judges a whole search.
    fn conclude(&self, mut report: Report) -> Report {
        // No case runs a machine's setup, so only the first run can satisfy its assertions.
        if self.service.test.awaits_startup() {
            for mark in &self.service.first_run.marks {
                report.marks.entry(mark.clone()).or_insert(1);
            }
        }
        self.judge(&mut report, |searched| searched.reasons());

        let account = self.account(&report, &self.totals());
        report.vacuous.splice(..0, account.into_iter().flat_map(|account| account.problems));

        // A reason may quote the test's own settings.
        report.vacuous.iter_mut().for_each(|reason| *reason = masked(reason));
        report
    }

    /// Returns the sweep's own report on a search, if it has one.
    fn account(&self, report: &Report, totals: &Totals) -> Option<Account> {
        self.service.sweep.as_ref()?.account(self.service, &Tallies::new(report.cases, totals))
    }

    /// Returns a budget with the number of cases that the sweep wants for it.
    fn resolve(&self, budget: &Budget) -> Budget {
        let sweep = self.service.sweep.as_ref();
        let seeds = sweep.map(|sweep| sweep.search_length(self.service, budget.seeds));
        Budget { seeds: seeds.unwrap_or(budget.seeds), ..budget.clone() }
    }

    /// Fits a saved case to the test's current machines. If there are several ways, this prefers
    /// one in which the case fails.
    ///
    /// The flag says whether one of the case's machines was renamed or removed. Returns `None` if
    /// the case needs no change.
    fn fit(&self, case: &SavedCase) -> Option<(SavedCase, bool)> {
        let mut others = (1..).map_while(|skip| self.service.fit(case, skip));
        let fails = |checked: Checked| checked.replay.outcome.verdict.is_violated();
        let failing =
            others.find(|(case, _)| self.simulator().check(case, true, 0).is_ok_and(fails));
        failing.or_else(|| self.service.fit(case, 0))
    }

    /// Returns a saved case as it should run now: masked, and fitted if necessary.
    fn fitted(&self, case: &SavedCase) -> SavedCase {
        let case = self.masked(case);
        self.fit(&case).map_or(case, |(fitted, _)| fitted)
    }

    /// Returns a saved case without the test's secrets.
    fn masked(&self, case: &SavedCase) -> SavedCase {
        let text = mask_saved_case(&self.service.test, &case.text);
        SavedCase { text, path: case.path.clone() }
    }
}

impl Subject for Trials<'_> {
    fn name(&self) -> String {
        self.service.name.clone()
    }

    fn cases(&self) -> &dyn Cases {
        self
    }

    fn drafts(&self, root: &Path, budget: &Budget) -> Drafts {
        Drafts::for_search(root, &self.service.name, budget).on(NAME)
    }

    fn search(&self, budget: &Budget, progress: &Progress) -> Report {
        self.service.ledger.set_patterns(budget);
        self.service.ledger.clear();

        // A plan takes long, so its first cases run before the rest of it exists.
        let sweep_chooses_length = budget.seeds == 0;
        let sweep = if sweep_chooses_length { self.service.sweep.as_ref() } else { None };
        let planned_after = |done| sweep?.plan_beyond(self.service, done);
        let next_length = |report: &Report| {
            let has_stopped = report.interrupted
                || report.broken.is_some()
                || progress.stop.load(Ordering::Relaxed)
                || report.findings.iter().any(|finding| budget.stops_at(&finding.anomaly));
            if !has_stopped && let Some(planned) = planned_after(report.cases) {
                return Some(planned);
            }
            (budget.time.is_none() && needs_more_cases(report)).then_some(2 * report.cases)
        };

        let first = planned_after(0).map(|seeds| Budget { seeds, ..budget.clone() });
        let first = first.unwrap_or_else(|| self.resolve(budget));
        let report = explorer::explore_while(self, &first, progress, &next_length);
        self.conclude(report)
    }

    fn search_shard(
        &self,
        budget: &Budget,
        shard: Shard,
        progress: &Progress,
    ) -> Result<(Report, String), String> {
        self.service.ledger.set_patterns(budget);
        self.service.ledger.start_shard();
        let (share, report) = explorer::explore_shard(self, &self.resolve(budget), shard, progress);

        let inputs = ShardInputs::new(&self.service.test, &self.engine.files_read());
        let own = ShardResult { share, entries: self.service.ledger.take(), inputs: Some(inputs) };
        let result = serde_json::to_string(&own).map_err(|error| error.to_string())?;
        self.service.ledger.restore(own.entries);
        Ok((report, result))
    }

    fn merge(&self, budget: &Budget, shards: &[String]) -> Result<Report, String> {
        self.service.ledger.set_patterns(budget);
        let mut shares = Vec::new();
        let mut entries = Entries::new();
        let mut inputs = Vec::new();
        for text in shards {
            let own = serde_json::from_str::<ShardResult>(text);
            let own = own.map_err(|error| format!("not a shard's result: {error}"))?;
            shares.push(own.share);
            entries.extend(own.entries);
            inputs.extend(own.inputs);
        }
        if !inputs.is_empty() && inputs.len() < shards.len() {
            return Err(MIXED_BUILDS.to_owned());
        }
        ShardInputs::check(&inputs, &self.service.test)?;

        self.service.ledger.restore(entries);
        let report = explorer::merge(self, &self.resolve(budget), &shares).map_err(|missing| {
            let names: Vec<_> = missing.iter().map(Shard::to_string).collect();
            format!("no complete result of shard {}", names.join(", "))
        })?;
        Ok(self.conclude(report))
    }

    fn rerun(&self, seed: SeedToken, budget: &Budget) -> Result<Rerun, String> {
        self.service.ledger.clear();
        self.service.ledger.set_patterns(budget);
        let mut rerun = self.simulator().rerun(seed, budget)?;
        self.judge(&mut rerun.report, |searched| searched.reasons_of_case());
        Ok(rerun)
    }

    fn explain(
        &self,
        report: &Report,
        finding: &Finding,
        effort: Option<&Effort>,
    ) -> Result<Option<Counterexample>, Broken> {
        let swept = unless_abandoned(|| self.engine.with_stand_in(finding)).flatten();
        self.simulator().explain(report, swept.as_ref().unwrap_or(finding), &self.narrow, effort)
    }

    /// If the number of runs is limited, the time limit is only a backstop, so that a busy host
    /// shrinks to the same case.
    fn shrink_time(&self, is_unexpected: bool) -> Duration {
        if self.service.shrink_runs().is_some() {
            SHRINK_TIME
        } else {
            usual_shrink_time(is_unexpected)
        }
    }

    fn has_slow_runs(&self) -> bool {
        self.service.runs_programs
    }

    fn summary(&self, report: &Report, failure: Option<&Counterexample>) -> Summary {
        summary::masked(self.summarize(report, failure))
    }
}

/// Each command first fits the case to the machines that the test has now.
impl Cases for Trials<'_> {
    fn replay(&self, case: &SavedCase, once: bool) -> Result<Replay, Error> {
        self.check(case, once, 0).map(|checked| checked.replay)
    }

    fn check(&self, case: &SavedCase, once: bool, limit: usize) -> Result<Checked, Error> {
        let case = &self.masked(case);
        if let Some(write) = self.service.missing_write(case) {
            let mut checked = self.simulator().check(case, true, 0)?;
            checked.replay.replayed =
                Replayed::changed(format!("the journey has no `{write}` any more"));
            return Ok(checked);
        }

        let Some((fitted, has_lost_machine)) = self.fit(case) else {
            return self.simulator().check(case, once, limit);
        };
        const CHANGE: &str = "the test's machines have changed since the case was saved";
        let mut checked = self.simulator().check(&fitted, once, limit)?;
        checked.replay.story.push(explorer::field!("note", "{CHANGE}").to_string());

        // The pass may be due to the missing machine, and so shows no fix.
        if has_lost_machine && checked.replay.replayed == Replayed::Passes {
            checked.replay.replayed = Replayed::changed(CHANGE);
        }
        Ok(checked)
    }

    fn shrink(&self, case: &SavedCase, effort: &Effort) -> Result<Option<Counterexample>, Error> {
        let mut shrunk = self.simulator().shrink(&self.fitted(case), effort)?;
        if let Some((shrunk, warning)) = shrunk.as_mut().zip(self.service.ledger.warning()) {
            shrunk.story.push(explorer::field!("warning", "{warning}").to_string());
        }
        Ok(shrunk)
    }

    fn refit(&self, case: &SavedCase) -> Result<String, Error> {
        self.simulator().refit(&self.fitted(case))
    }

    fn why(&self, case: &SavedCase) -> Result<Option<Why>, Error> {
        let run = self.simulator().failing_run(&self.fitted(case))?;
        let branch = |case: &_, at, seed| self.engine.branch(&typed(case), at, seed).verdict;
        Ok(run.map(|run| narration::explain(run, &branch, self.has_slow_runs())))
    }

    fn export(&self, saved: &SavedCase, export: &Export) -> Result<String, Error> {
        let refuse = |why: String| Error::Unsupported(format!("{}: {why}", saved.path.display()));
        let case = self.simulator().parse(&self.fitted(saved))?;

        let names = &self.space().machine_names(&case)[..case.nodes.len()];
        let node = match &export.machine {
            None => (names.len() == 1).then_some(0),
            Some(machine) => names.iter().position(|name| name == machine),
        };
        let expected = || refuse(format!("expected --machine with one of {}", names.join(", ")));
        let node = node.ok_or_else(expected)?;

        export.check_empty()?;
        let disk = Disk { node: NodeId(node as u16), crash: export.crash, to: export.to.clone() };
        self.engine.export(&typed(&case), disk).map_err(refuse)?;

        let when = export.crash.map_or("at the end".into(), |nth| format!("after crash {nth}"));
        Ok(format!("wrote the files of {} {when} to {}", names[node], export.to.display()))
    }
}

/// Returns whether a short search is inconclusive only because no fault has taken effect yet.
fn needs_more_cases(report: &Report) -> bool {
    let (_, succeeded) = report.operations;
    (1..MIN_CASES_WITHOUT_EFFECT).contains(&report.cases)
        && report.findings.is_empty()
        && report.known.iter().all(|known| Rank::of(&known.anomaly) == Rank::Reply)
        && !report.vacuous.is_empty()
        && succeeded > 0
        && report.unknown == 0
        && report.broken.is_none()
        && !report.interrupted
}
