//! Decides a test's one verdict from its search, its saved cases and its first run. The exit code,
//! the text and the JSON all derive from that verdict.
//!
//! The *first run* of a service or a system precedes its cases, and has only scripted faults. A
//! saved case has a *problem* if it contradicts its status: it is open but passes, is fixed but
//! fails, or has drifted. It is *unclaimed* if no test of the package runs it.

use crate::caller::Caller;
use crate::explored::{Explored, Reported, Source};
use crate::report::{Section, json};
use crate::saved::{Replayed, warn};
use crate::test::Settings;
use explorer::Exceptions as _;
use explorer::page::folder::Folder;
use explorer::search::Rank;
use explorer::subject::{Error, Summary};
use explorer::trace::plural;
use explorer::verbosity::details;
use explorer::{Anomaly, Broken, Budget, Field, Replay, Verdict, field, signature};
use process_pool::test_program::Searched;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Once;

/// The line below the overview of a system's findings.
const ACCEPT_HELP: &str = "to accept one, add `{ signature = \"…\" }` to the list \
    `ignore` at the top of the test's file";
/// The note on a failure of the first run.
const FIRST_RUN: &str = "this happened in the first run, which has the setups and only scripted \
    faults. There is no case to save: run the test again to repeat it";

/// Everything from which the report of a finished test is made.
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
        let Explored { report, counterexample, replayed, caller, contradicted, .. } = self.explored;
        let verdict = self.verdict();
        if let Some(error) = replayed.iter().find_map(|case| case.replay.as_ref().err())
            && self.is_command()
            && !verdict.is_violated()
        {
            return Err(error.clone());
        }

        let is_met = match self.settings.expects_pass {
            true => verdict.holds(),
            false => verdict.is_violated() && self.found().all(|anomaly| self.is_expected(anomaly)),
        };
        let passes = is_met && contradicted.is_empty();
        if passes {
            self.explored.warn_of_open_cases(self.unignored_cases());
            for warning in &self.summary.warnings {
                warn(&format!("{}: {warning}", report.scenario));
            }
        }
        if let Some(advice) = &self.summary.build_advice {
            static ADVISE: Once = Once::new();
            ADVISE.call_once(|| warn(advice));
        }

        let is_unexpected =
            counterexample.iter().any(|counterexample| !self.is_expected(&counterexample.anomaly));
        // Ignore an error here: formatting the failure's report saves it again, and shows the
        // error.
        let saved = if is_unexpected { self.explored.save().and_then(Result::ok) } else { None };
        let failures = self.failures(saved.as_ref().map(|path| caller.shown(path)));
        Ok(Searched {
            passes,
            is_nondeterministic: self.nondeterminism().is_some(),
            text: self.text(&verdict, &failures),
            json: self.json(&verdict, passes, &failures),
            verdict,
            shard: self.explored.shard.clone(),
            failure: counterexample.clone().map(|mut counterexample| {
                counterexample.events.clear();
                (counterexample, saved)
            }),
        })
    }

    /// Returns the verdict of the first rule that applies.
    fn verdict(&self) -> Verdict {
        let Explored { report, replayed, unclaimed, .. } = self.explored;
        // If cases do not replay, neither a failure nor a pass can be trusted.
        if let Some(why) = self.nondeterminism().or(report.broken.as_ref().map(Broken::to_string)) {
            return Verdict::Unknown(why);
        }

        // The worst failure decides, whether it is new or from a saved case.
        let failures = self.found().chain(self.failing_cases().filter_map(Replayed::failure));
        if let Some(anomaly) = failures.min_by_key(|anomaly| Rank::of(anomaly)) {
            return Verdict::Violated(anomaly.clone());
        }

        // Nothing fails, but a case that has a problem or that no test runs no longer guards
        // against its bug. So the test cannot pass.
        if let Some(problem) = replayed.iter().find_map(Replayed::problem) {
            return Verdict::Unknown(problem);
        }
        match (report.verdict(), unclaimed.first()) {
            (_, Some(problem)) => Verdict::Unknown(problem.clone()),
            (Verdict::Holds, _) if !self.settings.expects_pass => {
                let cases = plural(report.cases as usize, "case");
                Verdict::Unknown(format!(
                    "expected a violation, but found none in {cases}: run more cases, or \
                     remove the expectation if the bug is fixed"
                ))
            }
            (verdict, _) => verdict,
        }
    }

    /// Describes how two runs of one case have differed, if they have.
    fn nondeterminism(&self) -> Option<String> {
        if let Some(Broken::Nondeterminism { seed, event }) = &self.explored.report.broken {
            return Some(format!("two runs of seed {seed} differ: {event}"));
        }
        let differs =
            |case: &&Replayed| case.replay.iter().any(|replay| replay.is_nondeterministic());
        self.explored.replayed.iter().find(differs)?.problem()
    }

    /// Returns whether the test is that of a system, which `tribunal test` runs.
    fn is_command(&self) -> bool {
        matches!(self.explored.caller, Caller::Command(_))
    }

    fn unignored_cases(&self) -> impl Iterator<Item = &Replayed> {
        self.explored.replayed.iter().filter(|case| !case.is_ignored(self.budget))
    }

    /// Returns whether the test is meant to find this failure.
    fn is_expected(&self, anomaly: &Anomaly) -> bool {
        let mut expected = self.settings.expected.iter();
        !self.settings.expects_pass
            && expected.all(|expected| signature::starts_with(anomaly, expected))
    }

    /// Returns the failures of the search and of the first run.
    fn found(&self) -> impl Iterator<Item = &Anomaly> {
        let findings = self.explored.report.findings.iter().map(|finding| &finding.anomaly);
        findings.chain(self.first_run_failures())
    }

    /// Returns the failures of the first run that no case has repeated, one for each signature.
    fn first_run_failures(&self) -> Vec<&Anomaly> {
        if self.settings.seed.is_some() {
            // The user has asked for the verdict of one case only.
            return Vec::new();
        }

        let Explored { report, replayed, .. } = self.explored;
        let findings = report.findings.iter().map(|finding| &finding.anomaly);
        let repeated = findings.chain(replayed.iter().filter_map(Replayed::failure));
        let mut known: Vec<String> = repeated.map(Anomaly::signature).collect();
        let mut failures = Vec::new();
        for anomaly in &self.summary.first_run {
            if !self.budget.excepts(anomaly) && !known.contains(&anomaly.signature()) {
                known.push(anomaly.signature());
                failures.push(anomaly);
            }
        }
        failures
    }

    /// Returns the saved cases whose failure fails the test. Under `cargo test`, an open case that
    /// fails as saved is expected to, so it does not count. Under `tribunal test` it does count, if
    /// the test is expected to pass.
    fn failing_cases(&self) -> impl Iterator<Item = &Replayed> {
        let is_strict = self.settings.expects_pass && self.is_command();
        self.unignored_cases()
            .filter(move |case| case.failure().is_some() && (is_strict || case.problem().is_some()))
    }

    /// Renders the report: the verdict, the failures, and then notes on the search.
    fn text(&self, verdict: &Verdict, failures: &[Reported]) -> String {
        let mut sections = Vec::from_iter(self.headline(verdict));
        let has_overview = verdict.is_violated() && failures.len() > 1;
        if has_overview {
            sections.push(self.overview(failures));
        }
        for Reported { section, .. } in failures {
            let mut section = section.clone();
            section.fields.extend(has_overview.then(|| Field::plain("")));
            sections.push(section);
        }

        let fields = self.notes(verdict);
        if !fields.is_empty() {
            sections.push(Section { fields, ..Section::default() });
        }
        Vec::from_iter(sections.iter().map(Section::to_string)).join("\n")
    }

    /// Returns the section with which a report of several failures starts.
    fn overview(&self, failures: &[Reported]) -> Section {
        let Explored { report, caller, .. } = self.explored;
        let widths = failures.iter().map(|failure| failure.signature.chars().count());
        let width = widths.max().unwrap_or_default();

        let verdict = format!("VIOLATED   {} findings, worst first", failures.len());
        let mut section = Section::new(&caller.title(&report.scenario), verdict);
        for Reported { signature, source, saved, .. } in failures {
            let count = match source {
                Source::Cases(cases) => plural(*cases as usize, "case"),
                Source::FirstRun => "first run".to_owned(),
                Source::Replay => "replayed".to_owned(),
            };
            let saved = saved.as_deref().unwrap_or("not saved");
            section
                .fields
                .push(Field::plain(format!("  {signature:<width$}   {count:<9}  {saved}")));
        }

        let has_file = matches!(caller, Caller::Command(typed) if typed.title.is_none());
        section.fields.extend(has_file.then(|| field!("help", "{ACCEPT_HELP}")));
        section.fields.push(Field::plain(""));
        section
    }

    /// Returns the fields that end the report.
    fn notes(&self, verdict: &Verdict) -> Vec<Field> {
        let Explored { report, caller, .. } = self.explored;
        let mut lines = self.saved_case_notes(verdict);
        if let Verdict::Unknown(_) = verdict {
            let Summary { seed, example, .. } = self.summary;
            let example = example.map(|seed| field!("example", "{}", caller.seed_command(seed)));
            lines.extend(seed.map(|seed| caller.rerun_line(seed)).or(example));
        }
        if verdict.is_violated() && report.interrupted {
            let cases = plural(report.cases as usize, "case");
            lines.push(field!("note", "interrupted after {cases}, so there may be more to find"));
        }

        lines.extend(self.ignored_lines());
        lines.extend(self.unmatched_entries().map(|entry| unmatched_warning(entry)));
        if report.cases > 0 {
            lines.extend(self.summary.lines.iter().cloned());
        }
        if verdict.holds() {
            lines.extend(self.summary.limits.iter().cloned());
        }
        lines
    }

    /// Returns the notes on the saved cases that are not reported as failures.
    fn saved_case_notes(&self, verdict: &Verdict) -> Vec<Field> {
        let Explored { replayed, unclaimed, caller, .. } = self.explored;
        let mut lines = Vec::new();

        for case in replayed
            .iter()
            .filter(|case| !self.failing_cases().any(|other| other.path == case.path))
        {
            match (case.problem(), &case.replay) {
                (None, _) => lines
                    .extend(case.drift.iter().map(|how| field!("note", "{}: {how}", case.shown))),
                // The headline already has this problem.
                (Some(problem), _) if *verdict == Verdict::Unknown(problem.clone()) => {}
                (Some(_), Ok(replay))
                    if replay.replayed == explorer::Replayed::Passes && verdict.is_violated() =>
                {
                    lines.push(field!(
                        "stale",
                        "{} is open, but passes. If it had the failure above, delete \
                         it. If you have fixed its bug, run `{}`",
                        case.shown,
                        caller.command("mark-fixed", &case.shown)
                    ));
                }
                (Some(problem), _) => lines.push(field!("stale", "{problem}")),
            }
        }

        if let tried @ 1.. = replayed.iter().map(|case| case.tried).sum() {
            let cases = plural(tried, "case");
            lines.push(field!("nearby", "tried {cases} similar to saved ones that pass"));
        }
        let is_headline = |problem: &&String| *verdict == Verdict::Unknown((*problem).clone());
        lines.extend(unclaimed.iter().filter(|line| !is_headline(line)).map(Field::plain));
        lines
    }

    /// Returns one line for each ignored finding, with the open cases that show it.
    fn ignored_lines(&self) -> Vec<Field> {
        let Explored { report, replayed, .. } = self.explored;
        let mut open = BTreeMap::<String, Vec<&str>>::new();
        for case in replayed {
            if let Some(failure) = case.failure()
                && case.is_ignored(self.budget)
            {
                open.entry(failure.signature()).or_default().push(&case.shown);
            }
        }

        let mut lines = Vec::new();
        for known in &report.known {
            let cases = plural(known.count as usize, "case");
            let seed = report.token(known);
            let signature = known.anomaly.signature();
            let paths = open.remove(&signature).map(|paths| format!(" · {}", paths.join(", ")));
            let paths = paths.unwrap_or_default();
            lines.push(field!("ignored", "{cases}, first seed {seed}: {signature}{paths}"));
        }
        for (signature, paths) in open {
            lines.push(field!("ignored", "no new case: {signature} · {}", paths.join(", ")));
        }
        lines
    }

    /// Iterates over the entries of `ignore` that matched no failure, in a complete sweep or in any
    /// other run. Such an entry is mistyped, or its bug is fixed and it would hide a regression.
    fn unmatched_entries(&self) -> impl Iterator<Item = &String> {
        let Explored { report, replayed, .. } = self.explored;
        self.summary.unmatched.iter().filter(move |entry| {
            // The shards of earlier releases have their findings, but no record of the entries.
            let known = report.known.iter().map(|finding| &finding.anomaly);
            let saved = replayed.iter().filter_map(Replayed::failure);
            let mut failures = known.chain(saved).chain(&self.summary.first_run);
            !failures.any(|failure| signature::matches_pattern(failure, entry))
        })
    }

    /// Returns the first section of a report whose verdict is not a violation.
    fn headline(&self, verdict: &Verdict) -> Option<Section> {
        let Explored { report, caller, .. } = self.explored;
        let open = self.unignored_cases().filter_map(Replayed::open_failure);
        let mut fields = Vec::from_iter(open.map(|line| field!("open", "{line}")));
        fields.retain(|_| verdict.holds());

        let text = match (self.nondeterminism(), &report.broken) {
            // `tribunal doctor` inspects only Rust packages, so it cannot help a system.
            (Some(how), _) if self.is_command() => format!(
                "NONDETERMINISM   {how}: look for a host file or a variable that changes, or for \
                 RDRAND"
            ),
            (Some(how), _) => {
                format!("NONDETERMINISM   {how}: `tribunal doctor` looks for the cause")
            }
            (_, Some(Broken::File { seed, reason })) => format!(
                "an operation of seed {seed} cannot be saved and read back unchanged: {reason}"
            ),
            _ if verdict.is_violated() => return None,
            _ if fields.is_empty() => verdict.to_string(),
            _ => format!("{verdict} in new cases"),
        };
        fields.extend_from_slice(&self.summary.gaps);
        Some(Section { fields, ..Section::new(&caller.title(&report.scenario), text) })
    }

    /// Returns each failure with its report, worst first. `saved` is the first finding's file.
    fn failures(&self, saved: Option<String>) -> Vec<Reported> {
        let Explored { report, caller, .. } = self.explored;
        let mut failures = Vec::from_iter(self.first_finding(saved));
        failures.extend(self.explored.save_later_findings(!self.budget.first));

        for anomaly in self.first_run_failures() {
            let signature = anomaly.signature();
            let mut section = Section::violated(&caller.title(&report.scenario), anomaly);
            section.fields =
                vec![field!("signature", "{signature}"), field!("note", "{FIRST_RUN}")];
            failures.push(Reported { signature, source: Source::FirstRun, saved: None, section });
        }
        for case in self.failing_cases() {
            self.add_saved_case(&mut failures, case);
        }

        failures.sort_by_key(|failure| Rank::of_signature(&failure.signature));
        failures
    }

    /// Reports the first failure of the search, unless it is a saved case that fails again.
    fn first_finding(&self, saved: Option<String>) -> Option<Reported> {
        let counterexample = self.explored.new_failure()?;
        let signature = counterexample.anomaly.signature();

        let mut section;
        if self.is_expected(&counterexample.anomaly) {
            section = Section::of_case(&self.explored.title(counterexample), counterexample);
            section.fields.push(field!("expected", "{signature}"));
        } else {
            section = self.explored.tell(counterexample);
            let expected = self.settings.expected.iter();
            section
                .fields
                .extend(expected.map(|other| field!("expected", "another failure: {other}")));
        }

        let cases = self.explored.report.findings.first().map_or(1, |finding| finding.count);
        Some(Reported { signature, source: Source::Cases(cases), saved, section })
    }

    /// Adds a failing saved case to the failure with its signature, or else as a further one.
    fn add_saved_case(&self, failures: &mut Vec<Reported>, case: &Replayed) {
        let (Ok(replay), Some(anomaly)) = (&case.replay, case.failure()) else { return };
        let signature = anomaly.signature();

        let Some(same) = failures.iter_mut().find(|failure| failure.signature == signature) else {
            let mut findings = self.explored.report.findings.iter();
            let finding = findings.find(|finding| finding.anomaly.signature() == signature);
            failures.push(Reported {
                signature,
                source: finding.map_or(Source::Replay, |finding| Source::Cases(finding.count)),
                saved: Some(case.shown.clone()),
                section: self.tell_saved(case, replay),
            });
            return;
        };

        // One trace is enough for an open bug, but a regression gets its own.
        same.section.fields.push(if case.problem().is_none() && case.neighbor.is_none() {
            field!("open", "{} still fails", case.shown)
        } else {
            Field::plain(self.tell_saved(case, replay))
        });
    }

    /// Returns the report of a saved case that fails.
    fn tell_saved(&self, case: &Replayed, replay: &Replay) -> Section {
        let Explored { report, caller, .. } = self.explored;
        let shown = &case.shown;
        let name = caller.title(&report.scenario);

        let mut lines = vec![match (case.problem(), &replay.replayed) {
            _ if case.neighbor.is_some() => {
                field!("saved", "{shown} passes, but the similar case above fails")
            }
            (Some(problem), explorer::Replayed::Drifted(_)) => field!("saved", "{problem}"),
            (Some(_), _) => field!("saved", "{shown}: fixed, but it fails again"),
            (None, _) if report.cases > 0 => field!("saved", "{shown} still fails"),
            (None, _) => {
                field!("saved", "{shown} still fails; --keep-going searches nevertheless")
            }
        }];

        let again = caller.command("replay", shown);
        lines.push(field!("replay", "{again}"));
        lines.extend(details([field!("why", "{}", caller.command("why", shown))]));

        let folder = Folder::of_replay(replay, &case.path, &again, &caller.pages());
        lines.extend(caller.folder_lines(folder));
        let trace = replay.story.clone();
        Section { trace, fields: lines, ..Section::new(&name, &replay.outcome.verdict) }
    }

    /// Returns the report in JSON: that of the search, with the verdict of the whole test.
    fn json(&self, verdict: &Verdict, passes: bool, failures: &[Reported]) -> Value {
        let mut json = json::report(&self.explored.report, passes);
        // Clear the bound on the failure rate. It assumes the share of random cases that a
        // scenario's search has, which need not apply here.
        json["bound"].take();
        json["verdict"] = json::verdict(verdict).into();
        match verdict {
            Verdict::Holds => {}
            Verdict::Unknown(why) => json["undecided_reason"] = why.clone().into(),
            Verdict::Violated(anomaly) => {
                json["signature"] = anomaly.signature().into();
                json["message"] = anomaly.message.clone().into();
            }
        }

        for finding in json["findings"].as_array_mut().into_iter().flatten() {
            let failure = failures.iter().find(|failure| finding["signature"] == failure.signature);
            finding["saved"] = failure.and_then(|failure| failure.saved.clone()).into();
        }
        json["unmatched_ignore"] = self.unmatched_entries().cloned().collect();
        if let Some(case) = self.failing_cases().min_by_key(|case| case.failure().map(Rank::of)) {
            json["saved"] = case.shown.clone().into();
        }

        let describe = |case: &Replayed| {
            serde_json::json!({
                "path": case.shown,
                "status": case.replay.as_ref().ok().map(|replay| replay.status),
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

fn unmatched_warning(entry: &str) -> Field {
    field!(
        "warning",
        "the entry `{entry}` of `ignore` or --except matched nothing in a whole sweep. \
         If its bug is fixed, remove it"
    )
}
