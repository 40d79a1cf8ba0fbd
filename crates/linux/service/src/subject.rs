//! A service as the subject of a test: its search, with the evidence that a pass needs.

use crate::advice;
use crate::evidence::rules::{Campaign, Reason};
use crate::evidence::{Count, Entries, Fact, Totals};
use crate::execution::{IS_OPTIMIZED, mask_signature};
use crate::narration;
use crate::report;
use crate::scenario::races::Coverage;
use crate::scenario::solo_cases::OWN_KINDS;
use crate::scenario::sweep::{Account, Size, Tallies};
use crate::scenario::{SHARED_KINDS, Service};
use explorer::abandon::unless_abandoned;
use explorer::campaign::Rank;
use explorer::subject::{
    Cases, Checked, Error, Export, OnEngine, RERUN_EVERY, SavedCase, Subject, Summary,
};
use explorer::verbosity::is_verbose;
use explorer::{
    Broken, Budget, CaseOptions, Counterexample, Drafts, Effort, Expected, Finding, Progress,
    Replay, Replayed, Report, Rerun, Scenario as _, SeedToken, Shard, Share, Why,
};
use std::path::Path;
use std::sync::atomic::Ordering;
use std::time::Duration;
use world::Seed;
use world::parts::ServiceKind;

/// A search with fewer cases runs more, until a fault takes effect or it has run this many.
const MIN_CASES_WITHOUT_EFFECT: u64 = 32;

/// The time limit of shrinking whose runs are limited.
const SHRINK_TIME: Duration = Duration::from_secs(30 * 60);

/// A service on its engine.
pub struct Trials<'a> {
    on: OnEngine<'a>,
    service: &'a Service,
}

impl<'a> Trials<'a> {
    /// Creates the subject. `narrow` has the engine from [`campaign`](crate::campaign).
    pub fn new(service: &'a Service, narrow: CaseOptions) -> Self {
        Self { on: OnEngine { scenario: service, narrow }, service }
    }

    /// Returns the evidence of the latest campaign, and the first run's assertions and assumptions.
    fn totals(&self) -> Totals {
        let mut totals = self.service.ledger.totals();
        let facts = self.service.first_run.facts.iter();
        for fact in facts.filter(|fact| matches!(fact, Fact::Required(_) | Fact::Unsimulated(..))) {
            totals.facts.entry(fact.clone()).or_insert(Count { cases: 0, seed: Seed(0) });
        }
        totals
    }

    fn campaign<'b>(&self, report: &'b Report, totals: &'b Totals) -> Campaign<'b> {
        let Service { options, faults, groups, .. } = self.service;
        let anywhere = if self.service.has_only_tester() { OWN_KINDS } else { SHARED_KINDS };
        let reach =
            |name: &String| (name.clone(), self.service.faults_on(name).and(faults.only(anywhere)));
        let reach = groups.iter().map(|group| reach(&group.name)).collect();
        let patterns = self.service.ledger.patterns().clone();
        let has_replicas = groups.iter().any(|group| *group.count.end() > 1);
        Campaign {
            report,
            totals,
            options: *options,
            kinds: *faults,
            reach,
            has_replicas,
            varied: self.service.varied.clone(),
            patterns,
        }
    }

    /// Makes a campaign without a failure unknown, for the reasons that `rules` returns.
    fn judge(&self, report: &mut Report, rules: fn(&Campaign<'_>) -> Vec<Reason>) {
        let totals = &self.totals();
        for kind in ServiceKind::ALL.iter().copied().filter(|kind| totals.has(&Fact::Drawn(*kind)))
        {
            let tally = report.faults.entry(kind.name()).or_default();
            (tally.drawn, tally.effective) =
                [Fact::Drawn(kind), Fact::Hit(kind)].map(|fact| totals.cases(&fact)).into();
        }
        if report.unknown > 0 {
            // Runs that were cut short explain any lack of evidence.
            report.vacuous.clear();
        } else if report.findings.is_empty() && !report.interrupted && report.cases > 0 {
            let reasons =
                rules(&self.campaign(report, totals)).into_iter().map(|reason| reason.text);
            // If every operation has failed, the reason with their most common error comes first.
            // Ignored failures cut operations short, and are then the better explanation.
            let is_all_ignored = totals.cases(&Fact::Ignored) == report.cases;
            let has_only_errors = matches!(report.operations, (1.., 0)) && !is_all_ignored;
            let at = if has_only_errors { report.vacuous.len() } else { 0 };
            report.vacuous.splice(at..at, reasons);
        }
        report::advise(report);
    }

    /// Judges a whole campaign.
    fn conclude(&self, mut report: Report) -> Report {
        // No case runs a machine's setup, so only the first run can satisfy its assertions.
        if self.service.options.client_kind.is_system() {
            for mark in &self.service.first_run.marks {
                report.marks.entry(mark.clone()).or_insert(1);
            }
        }
        self.judge(&mut report, |campaign| campaign.reasons());

        let account = self.account(&report, &self.totals());
        report.vacuous.splice(..0, account.into_iter().flat_map(|account| account.problems));
        report
    }

    fn account(&self, report: &Report, totals: &Totals) -> Option<Account> {
        self.service.sweep.as_ref()?.account(self.service, &Tallies::new(report.cases, totals))
    }

    /// Says how much of the test's plan a campaign has passed, if that has run each of its cases.
    fn plan_coverage(&self, report: &Report) -> Option<Coverage> {
        let is_whole = report.findings.is_empty() && report.known.is_empty() && report.unknown == 0;
        let plan = self.service.plan.as_ref().filter(|_| is_whole && !report.interrupted)?;
        let planned = self.totals().cases(&Fact::Planned) as usize;
        (report.cases > 1).then(|| plan.coverage(self.service, planned))
    }

    /// Returns a budget with the number of cases that the sweep wants for it.
    fn resolve(&self, budget: &Budget) -> Budget {
        let sweep = self.service.sweep.as_ref();
        let seeds = sweep.map(|sweep| sweep.campaign_length(self.service, budget.seeds));
        Budget { seeds: seeds.unwrap_or(budget.seeds), ..budget.clone() }
    }

    /// Fits a case to the test's machines. Of several ways, this prefers one that fails.
    fn fit(&self, case: &SavedCase) -> Option<(SavedCase, bool)> {
        let mut others = (1..).map_while(|skip| self.service.fit(case, skip));
        let fails = |replay: &Replay| replay.outcome.verdict.is_violated();
        let failing =
            others.find(|(case, _)| self.on.replay(case, true).is_ok_and(|replay| fails(&replay)));
        failing.or_else(|| self.service.fit(case, 0))
    }

    fn fitted(&self, case: &SavedCase) -> SavedCase {
        let case = self.masked(case);
        self.fit(&case).map_or(case, |(fitted, _)| fitted)
    }

    /// Masks the secrets in a case's signature, which earlier releases saved as it was.
    fn masked(&self, case: &SavedCase) -> SavedCase {
        let file = case.text.parse::<toml::Table>().unwrap_or_default();
        let signature = file.get("signature").and_then(toml::Value::as_str).unwrap_or_default();
        let masked = mask_signature(&self.service.options, signature);
        let line = |signature: &str| format!("\nsignature = {}", toml::Value::from(signature));
        let text = case.text.replacen(&line(signature), &line(&masked), 1);
        SavedCase { text, path: case.path.clone() }
    }
}

impl Subject for Trials<'_> {
    fn name(&self) -> String {
        self.on.name()
    }

    fn cases(&self) -> &dyn Cases {
        self
    }

    fn drafts(&self, root: &Path, budget: &Budget) -> Drafts {
        self.on.drafts(root, budget)
    }

    fn search(&self, budget: &Budget, progress: &Progress) -> Report {
        self.service.ledger.set_patterns(budget);
        self.service.ledger.clear();

        // A plan takes long, so its first cases run before the rest of it exists.
        let sweep = self.service.sweep.as_ref().filter(|_| budget.seeds == 0);
        let planned_after = |done| sweep?.plan_beyond(self.service, done);
        let next_length = |report: &Report| {
            let has_stopped = report.interrupted
                || report.broken.is_some()
                || progress.stop.load(Ordering::Relaxed)
                || report.findings.iter().any(|finding| budget.stops_at(&finding.anomaly));
            let planned = (!has_stopped).then(|| planned_after(report.cases)).flatten();
            planned
                .or((budget.time.is_none() && needs_more_cases(report)).then_some(2 * report.cases))
        };

        let first = planned_after(0).map(|seeds| Budget { seeds, ..budget.clone() });
        let first = first.unwrap_or_else(|| self.resolve(budget));
        let report = explorer::explore_while(self.service, &first, progress, &next_length);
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
        let (share, report) =
            explorer::explore_shard(self.service, &self.resolve(budget), shard, progress);
        let entries = self.service.ledger.take();
        let result =
            serde_json::to_string(&(share, &entries)).map_err(|error| error.to_string())?;
        self.service.ledger.restore(entries);
        Ok((report, result))
    }

    fn merge(&self, budget: &Budget, shards: &[String]) -> Result<Report, String> {
        self.service.ledger.set_patterns(budget);
        let (mut shares, mut entries) = (Vec::new(), Entries::new());
        for text in shards {
            let read = serde_json::from_str::<(Share, Entries)>(text);
            let (share, own) = read.map_err(|error| format!("not a shard's result: {error}"))?;
            shares.push(share);
            entries.extend(own);
        }
        self.service.ledger.restore(entries);
        let report =
            explorer::merge(self.service, &self.resolve(budget), &shares).map_err(|missing| {
                let names: Vec<_> = missing.iter().map(Shard::to_string).collect();
                format!("no complete result of shard {}", names.join(", "))
            })?;
        Ok(self.conclude(report))
    }

    fn rerun(&self, seed: SeedToken, budget: &Budget) -> Result<Rerun, String> {
        self.service.ledger.clear();
        self.service.ledger.set_patterns(budget);
        let mut rerun = self.on.rerun(seed, budget)?;
        self.judge(&mut rerun.report, |campaign| Vec::from_iter(campaign.nothing_checked()));
        Ok(rerun)
    }

    fn explain(
        &self,
        report: &Report,
        finding: &Finding,
        effort: Option<&Effort>,
    ) -> Result<Option<Counterexample>, Broken> {
        let find_swept = || self.service.sweep.as_ref()?.swept_finding(finding);
        let swept = unless_abandoned(find_swept).flatten();
        self.on.explain(report, swept.as_ref().unwrap_or(finding), effort)
    }

    /// A limit on runs gives the same case on a busy machine, so the time is then only a backstop.
    fn shrink_time(&self, is_unexpected: bool) -> Duration {
        self.service.shrink_runs().map_or(self.on.shrink_time(is_unexpected), |_| SHRINK_TIME)
    }

    fn has_slow_runs(&self) -> bool {
        self.service.has_slow_runs()
    }

    fn summary(&self, report: &Report, failure: Option<&Counterexample>) -> Summary {
        let totals = &self.totals();
        let campaign = self.campaign(report, totals);
        let mut lines =
            Vec::from_iter(failure.and_then(|failure| report::note(failure, &campaign.options)));
        if self.service.has_counted_calls()
            && failure.is_some_and(|failure| failure.runs > 0 && failure.after.0 > 2)
        {
            lines.push(report::COUNTED_CALLS.to_owned());
        }
        let is_alone = self.service.has_only_tester();
        // After a failure, it matters little what else the search has covered.
        let shows_coverage = report.findings.is_empty() || is_verbose();
        let tried = if is_alone { campaign.tried_alone() } else { campaign.tried() };
        lines.extend(shows_coverage.then_some(tried));

        // A single seed says nothing about the other writes.
        let account = self.account(report, totals);
        let table = account.iter().filter(|_| report.cases > 1 && shows_coverage);
        lines.extend(table.flat_map(|account| account.lines.clone()));

        let has_swept = totals.facts.keys().any(|fact| matches!(fact, Fact::Swept(_)));
        let sweep = self.service.sweep.as_ref().filter(|_| has_swept && account.is_none());
        let sweep = sweep.map(|sweep| sweep.size(self.service));
        let plan = self.plan_coverage(report);
        if report.findings.is_empty() {
            lines.extend(sweep.map(|size| campaign.swept(size)));
            lines.extend(campaign.races(plan));
            lines.extend(campaign.checked());
            if self.service.shares_starts() && report.cases < RERUN_EVERY {
                lines.push(format!(
                    "  note     determinism was not checked: that takes {RERUN_EVERY} cases"
                ));
            }
        }
        if shows_coverage {
            lines.extend(campaign.settings());
            lines.extend(campaign.invariants());
            lines.extend(campaign.coverage());
        }
        lines.extend(campaign.options.notes.iter().map(|note| format!("  note     {note}")));
        if let runs @ 1.. = self.service.ledger.verified.load(Ordering::Relaxed) {
            lines
                .push(format!("  verified {runs} runs from snapshots, by running each again cold"));
        }
        let mut warnings = campaign.warnings();
        warnings.extend(campaign.undeclared_settings());
        warnings.extend(self.service.ledger.warning());
        warnings.extend(self.service.sweep_warnings().filter(|_| report.findings.is_empty()));
        lines.extend(warnings.iter().map(|warning| format!("  warning  {warning}")));
        warnings.retain(|_| report.expected == Expected::Holds);
        if report.findings.is_empty() && !is_alone {
            lines.extend(campaign.untested());
        }
        lines.extend(campaign.untested_probes().filter(|_| report.findings.is_empty()));
        let is_shown = |reason: &Reason| report.vacuous.contains(&reason.text);
        let unchecked =
            campaign.reasons().into_iter().filter(is_shown).find_map(|reason| reason.seed);
        let seed = totals.facts.get(&Fact::Undecided).map(|count| count.seed).or(unchecked);
        let mut gaps = self.service.gaps.clone();
        gaps.extend(campaign.undelivered());
        gaps.extend(campaign.unanswerable_links());
        let mut evidence = campaign.json();
        evidence["unreached"] = gaps.clone().into();
        if let Some(Size { cases, seeds }) = sweep {
            let struck = totals.cases(&Fact::Swept(true));
            evidence["sweep"] =
                serde_json::json!({ "cases": cases, "struck": struck, "seeds": seeds });
        }
        if let Some(races) = campaign.races_as_json(plan) {
            evidence["races"] = races;
        }
        if let Some(account) = account {
            evidence["journey"] = account.json;
        }
        // A program's own code takes most of its time.
        let runs_closures =
            !self.service.runs_programs && !self.service.options.client_kind.is_system();
        Summary {
            gaps: gaps.iter().map(|gap| format!("  unreached  {gap}")).collect(),
            lines,
            limits: if is_alone { campaign.untested_alone() } else { campaign.limits() },
            warnings,
            build_advice: advice::on_build(IS_OPTIMIZED, report.elapsed).filter(|_| runs_closures),
            unmatched: sweep.map(|size| campaign.unmatched_entries(size.cases)).unwrap_or_default(),
            seed: seed.map(SeedToken::from),
            first_run: self.service.first_run.failures.clone(),
            evidence: Some(evidence),
        }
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
            let mut checked = self.on.check(case, true, 0)?;
            checked.replay.replayed =
                Replayed::Drifted(format!("the journey has no `{write}` any more"));
            return Ok(checked);
        }

        let Some((fitted, has_lost)) = self.fit(case) else {
            return self.on.check(case, once, limit);
        };
        const CHANGE: &str = "the test's machines have changed since the case was saved";
        let mut checked = self.on.check(&fitted, once, limit)?;
        checked.replay.story.push(format!("  note     {CHANGE}"));
        if has_lost && checked.replay.replayed == Replayed::Passes {
            checked.replay.replayed = Replayed::Drifted(CHANGE.to_owned());
        }
        Ok(checked)
    }

    fn shrink(&self, case: &SavedCase, effort: &Effort) -> Result<Option<Counterexample>, Error> {
        let mut shrunk = self.on.shrink(&self.fitted(case), effort)?;
        if let Some((shrunk, warning)) = shrunk.as_mut().zip(self.service.ledger.warning()) {
            shrunk.story.push(format!("  warning  {warning}"));
        }
        Ok(shrunk)
    }

    fn refit(&self, case: &SavedCase) -> Result<String, Error> {
        self.on.refit(&self.fitted(case))
    }

    fn why(&self, case: &SavedCase) -> Result<Option<Why>, Error> {
        let run = self.on.failing_run(&self.fitted(case))?;
        let explain = |(run, engine)| narration::explain(run, engine, self.has_slow_runs());
        Ok(run.zip(self.on.narrow.engine.as_deref()).map(explain))
    }

    fn export(&self, case: &SavedCase, export: &Export) -> Result<String, Error> {
        self.on.export(&self.fitted(case), export)
    }
}

/// Returns whether a short campaign is inconclusive only because no fault has taken effect yet.
fn needs_more_cases(report: &Report) -> bool {
    (1..MIN_CASES_WITHOUT_EFFECT).contains(&report.cases)
        && report.findings.is_empty()
        && report.known.iter().all(|known| Rank::of(&known.anomaly) == Rank::Reply)
        && !report.vacuous.is_empty()
        && report.operations.1 > 0
        && report.unknown == 0
        && report.broken.is_none()
        && !report.interrupted
}
