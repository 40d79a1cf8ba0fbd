//! Decides a test's one verdict from its search, its saved cases and its first run. The exit code,
//! the text and the JSON all derive from that verdict.

use crate::caller::Caller;
use crate::explored::Explored;
use crate::saved::{Replayed, warn};
use crate::test::Settings;
use explorer::page::folder::Folder;
use explorer::story::plural;
use explorer::subject::{Error, Summary, UNKNOWN_HELP};
use explorer::{Anomaly, Broken, Budget, Counterexample, Verdict, signature};
use serde_json::{Value, json};
use worker::test_program::Searched;

pub(crate) struct Conclusion<'a> {
    pub(crate) explored: &'a Explored,
    pub(crate) settings: &'a Settings,
    pub(crate) budget: &'a Budget,
    pub(crate) summary: Summary,
}

impl Conclusion<'_> {
    /// Reports the test, and saves its failures unless it expects them.
    ///
    /// # Errors
    /// If nothing has failed, but a saved case of a system cannot be read.
    pub(crate) fn report(self) -> Result<Searched, Error> {
        let Explored { report, exhibit, replayed, caller, contradicted, .. } = self.explored;
        let verdict = self.verdict();
        if let Some(error) = replayed.iter().find_map(|case| case.replay.as_ref().err())
            && matches!(caller, Caller::Command { .. })
            && !verdict.is_violated()
        {
            return Err(error.clone());
        }
        let is_met = match self.settings.expects_pass {
            true => verdict.holds(),
            false => verdict.is_violated() && self.found().all(|it| self.is_expected(it)),
        };
        let passes = is_met && contradicted.is_empty();
        if passes {
            self.explored.warn_of_open_cases();
            let warnings = self.summary.warnings.iter();
            warnings.for_each(|warning| warn(&format!("{}: {warning}", report.scenario)));
        }
        let is_unexpected = exhibit.iter().any(|it| !self.is_expected(&it.anomaly));
        let saved = is_unexpected.then(|| self.explored.save()?.ok()).flatten();
        Ok(Searched {
            passes,
            is_nondeterministic: self.nondeterminism().is_some(),
            text: self.text(&verdict).join("\n"),
            json: self.json(&verdict, passes),
            verdict,
            shard: self.explored.shard.clone(),
            failure: exhibit.clone().map(|it| (Counterexample { events: Vec::new(), ..it }, saved)),
        })
    }

    fn verdict(&self) -> Verdict {
        let Explored { report, replayed, unclaimed, .. } = self.explored;
        if let Some(why) = self.nondeterminism().or(report.broken.as_ref().map(Broken::to_string)) {
            return Verdict::Unknown(why);
        }
        let mut failures = self.found().chain(self.failing_cases().filter_map(Replayed::failure));
        if let Some(anomaly) = failures.next() {
            return Verdict::Violated(anomaly.clone());
        }
        if let Some(problem) = replayed.iter().find_map(Replayed::problem) {
            return Verdict::Unknown(problem);
        }
        match (report.verdict(), unclaimed.first()) {
            (_, Some(problem)) => Verdict::Unknown(problem.clone()),
            (Verdict::Holds, _) if !self.settings.expects_pass => {
                let cases = plural(report.cases as usize, "case");
                Verdict::Unknown(format!("expected a violation, but found none in {cases}"))
            }
            (verdict, _) => verdict,
        }
    }

    /// Describes how two runs of one case have differed, if they have.
    fn nondeterminism(&self) -> Option<String> {
        if let Some(Broken::Nondeterminism { seed, event }) = &self.explored.report.broken {
            return Some(format!("two runs of seed {seed} differ: {event}"));
        }
        let differs = |case: &&Replayed| case.replay.iter().any(|it| it.is_nondeterministic());
        self.explored.replayed.iter().find(differs)?.problem()
    }

    fn is_ignored(&self, anomaly: &Anomaly) -> bool {
        self.budget.except.iter().any(|known| signature::matches_pattern(anomaly, known))
    }

    fn is_expected(&self, anomaly: &Anomaly) -> bool {
        let mut expected = self.settings.expected.iter();
        !self.settings.expects_pass && expected.all(|it| signature::starts_with(anomaly, it))
    }

    /// Returns the failures of the search and of the first run.
    fn found(&self) -> impl Iterator<Item = &Anomaly> {
        let findings = self.explored.report.findings.iter().map(|finding| &finding.anomaly);
        findings.chain(self.first_run_failures())
    }

    /// Returns the failures of the first run that no case has repeated, one for each signature.
    fn first_run_failures(&self) -> Vec<&Anomaly> {
        let Explored { report, replayed, .. } = self.explored;
        let findings = report.findings.iter().map(|finding| &finding.anomaly);
        let repeated = findings.chain(replayed.iter().filter_map(Replayed::failure));
        let mut known: Vec<String> = repeated.map(Anomaly::signature).collect();
        let mut failures = Vec::new();
        for anomaly in self.summary.first_run.iter().filter(|_| self.settings.seed.is_none()) {
            if !self.is_ignored(anomaly) && !known.contains(&anomaly.signature()) {
                known.push(anomaly.signature());
                failures.push(anomaly);
            }
        }
        failures
    }

    /// Returns the saved cases whose failure fails the test. Under `cargo test`, an open case is
    /// meant to fail.
    fn failing_cases(&self) -> impl Iterator<Item = &Replayed> {
        let is_strict =
            self.settings.expects_pass && matches!(self.explored.caller, Caller::Command { .. });
        self.explored.replayed.iter().filter(move |case| {
            case.failure().is_some_and(|it| !self.is_ignored(it))
                && (is_strict || case.problem().is_some())
        })
    }

    fn text(&self, verdict: &Verdict) -> Vec<String> {
        let Explored { report, replayed, unclaimed, caller, .. } = self.explored;
        let mut lines = self.headlines(verdict);
        lines.extend(self.summary.gaps.iter().filter(|_| !verdict.is_violated()).cloned());
        lines.extend(self.failures());
        for case in
            replayed.iter().filter(|it| !self.failing_cases().any(|other| other.path == it.path))
        {
            match (case.problem(), &case.replay) {
                (None, _) => lines.extend(
                    case.drift.iter().map(|how| format!("  note     {}: {how}", case.shown)),
                ),
                (Some(problem), _) if *verdict == Verdict::Unknown(problem.clone()) => {}
                (Some(_), Ok(it))
                    if it.replayed == explorer::Replayed::Passes && verdict.is_violated() =>
                {
                    lines.push(format!(
                        "  stale    {} is open, but passes. If it had the failure above, delete \
                         it. If you have fixed its bug, run `{}`",
                        case.shown,
                        caller.command("mark-fixed", &case.shown)
                    ));
                }
                (Some(problem), _) => lines.push(format!("  stale    {problem}")),
            }
        }
        if let tried @ 1.. = replayed.iter().map(|case| case.tried).sum() {
            let cases = plural(tried, "case");
            lines.push(format!("  nearby   tried {cases} similar to saved ones that pass"));
        }
        let is_headline = |problem: &&String| *verdict == Verdict::Unknown((*problem).clone());
        lines.extend(unclaimed.iter().filter(|it| !is_headline(it)).cloned());
        if let (Verdict::Unknown(_), Some(seed)) = (verdict, self.summary.seed) {
            lines.push(caller.rerun_line(seed));
        }
        for known in &report.known {
            let (cases, seed) = (plural(known.count as usize, "case"), report.token(known));
            lines.push(format!(
                "  ignored  {cases}, first seed {seed}: {}",
                known.anomaly.signature()
            ));
        }
        if report.cases > 0 {
            lines.extend(self.summary.lines.iter().cloned());
        }
        if verdict.holds() {
            lines.extend(self.summary.limits.iter().cloned());
        } else if !verdict.is_violated() && !report.interrupted {
            lines.push(UNKNOWN_HELP.to_owned());
        }
        lines
    }

    /// Returns the first lines of a report whose verdict is not a violation.
    fn headlines(&self, verdict: &Verdict) -> Vec<String> {
        let Explored { report, caller, .. } = self.explored;
        let (name, open) = (caller.title(&report.scenario), self.explored.open_cases());
        match (self.nondeterminism(), &report.broken) {
            (Some(how), _) => {
                let help = match caller {
                    // `doctor` reads Rust packages.
                    Caller::Command { .. } => "see \"When two runs differ\" in docs/guides/ci.md",
                    _ => "`tribunal doctor` looks for the cause",
                };
                vec![format!("{name}   NONDETERMINISM   {how}: {help}")]
            }
            (_, Some(Broken::File { seed, reason })) => vec![format!(
                "{name}   an operation of seed {seed} cannot be saved and read back unchanged: \
                 {reason}"
            )],
            _ if verdict.is_violated() => Vec::new(),
            _ if open.is_empty() || !verdict.holds() => vec![format!("{name}   {verdict}")],
            _ => {
                let open = open.iter().map(|line| format!("  open     {line}"));
                [format!("{name}   {verdict} in new cases")].into_iter().chain(open).collect()
            }
        }
    }

    /// Returns the report of each failure.
    fn failures(&self) -> Vec<String> {
        let Explored { report, caller, .. } = self.explored;
        let (name, mut lines) = (caller.title(&report.scenario), Vec::new());
        match (self.explored.new_failure(), &self.settings.expected) {
            (Some(exhibit), _) if self.is_expected(&exhibit.anomaly) => {
                lines.extend(self.explored.show(exhibit));
                lines.push(format!("  expected {}", exhibit.anomaly.signature()));
            }
            (Some(exhibit), expected) => {
                lines.push(self.explored.tell(exhibit));
                lines.extend(expected.iter().map(|it| format!("  expected another failure: {it}")));
            }
            (None, _) => {}
        }
        lines.extend(self.explored.save_later_findings(!self.budget.first));
        for anomaly in self.first_run_failures() {
            lines.push(format!("{name}   VIOLATED   {anomaly}"));
            lines.push(format!("  signature  {}", anomaly.signature()));
            lines.push(
                "  note     this happened in the first run, which has the setups and only \
                 scripted faults. There is no case to save: run the test again to repeat it"
                    .to_owned(),
            );
        }
        for case @ Replayed { shown, replay, .. } in self.failing_cases() {
            let Ok(replay) = replay else { continue };
            lines.push(format!("{name}   {}", replay.outcome.verdict));
            lines.extend(replay.story.iter().cloned());
            lines.push(match (case.problem(), &replay.replayed) {
                _ if case.neighbor.is_some() => {
                    format!("  saved    {shown} passes, but the similar case above fails")
                }
                (Some(problem), explorer::Replayed::Drifted(_)) => format!("  saved    {problem}"),
                (Some(_), _) => format!("  saved    {shown}: fixed, but it fails again"),
                (None, _) if report.cases > 0 => format!("  saved    {shown} still fails"),
                (None, _) => {
                    format!("  saved    {shown} still fails; --budget TIME searches nevertheless")
                }
            });
            lines.push(format!("  why      {}", caller.command("why", shown)));
            let again = caller.command("replay", shown);
            let folder = Folder::of_replay(replay, &case.path, &again, &caller.pages());
            lines.extend(caller.folder_lines(folder));
        }
        lines
    }

    fn json(&self, verdict: &Verdict, passes: bool) -> Value {
        let mut json = explorer::json::report(&self.explored.report, passes);
        // The bound counts on a share of random cases that only scenarios have.
        json["bound"].take();
        json["verdict"] = explorer::json::verdict(verdict).into();
        match verdict {
            Verdict::Holds => {}
            Verdict::Unknown(why) => json["undecided_reason"] = why.clone().into(),
            Verdict::Violated(anomaly) => {
                json["signature"] = anomaly.signature().into();
                json["message"] = anomaly.message.clone().into();
            }
        }
        if let Some(case) = self.failing_cases().next() {
            json["saved"] = case.shown.clone().into();
        }
        let describe = |case: &Replayed| {
            json!({
                "path": case.shown,
                "status": case.replay.as_ref().ok().map(|it| it.status),
                "signature": case.failure().map(Anomaly::signature),
                "problem": case.problem(),
                "neighbors": case.tried,
            })
        };
        json["saved_cases"] = self.explored.replayed.iter().map(describe).collect();
        json["evidence"] = self.summary.evidence.clone().into();
        json
    }
}
