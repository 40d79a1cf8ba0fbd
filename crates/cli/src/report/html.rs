//! `explore --report DIR`: the page of a search, with a page for each of its failures.

use crate::exit::Failure;
use crate::resolve::repros;
use crate::terminal::paste;
use explorer::page::{Inside, save};
use explorer::{AnyScenario, Counterexample, Report, Verdict, trace};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use test_runner::exit::is_expected;
use test_runner::report::statistics::conclusions;

const INDEX: &str = "index.html";

/// An HTML report that is being built.
#[derive(Default)]
pub(crate) struct Pages {
    directory: PathBuf,
    scenarios: Vec<Value>,
    /// The file names of the current scenario's failure pages, by signature.
    failures: BTreeMap<String, String>,
    cases: u64,
    seconds: f64,
}

impl Pages {
    /// Creates the report's directory, and checks that it is writable before any search runs.
    pub(crate) fn open(directory: &Path) -> Result<Self, Failure> {
        if directory.exists() && !directory.is_dir() {
            let shown = directory.display();
            return Err(Failure::file(format!("{shown} is not a directory: --report needs one")));
        }
        std::fs::create_dir_all(directory).map_err(|error| Failure::io(directory, &error))?;
        repros::check_writable(directory)?;
        Ok(Self { directory: directory.to_owned(), ..Self::default() })
    }

    /// Writes the page for a failure of the current scenario.
    pub(crate) fn add_failure(
        &mut self,
        scenario: &dyn AnyScenario,
        counterexample: &Counterexample,
        saved: Option<&Path>,
    ) -> Result<(), Failure> {
        let inside =
            Inside::of(scenario, saved.unwrap_or(Path::new("case")), &counterexample.repro);
        let command = saved.map_or_default(|saved| repros::command(&["replay"], saved));
        let written = save(counterexample, &inside, &command, &self.directory);
        let written = written.map_err(|error| Failure::file(error.to_string()))?;
        let name = written.file_name().unwrap_or_default().to_string_lossy().into_owned();
        self.failures.insert(counterexample.anomaly.signature(), name);
        Ok(())
    }

    /// Adds a scenario to the index. Call this after adding its failures.
    pub(crate) fn add_scenario(&mut self, report: &Report) {
        self.cases += report.cases;
        self.seconds += report.elapsed.as_secs_f64();
        let failures = std::mem::take(&mut self.failures);
        self.scenarios.push(scenario_json(report, &failures));
    }

    /// Writes the index page, and returns its path.
    pub(crate) fn close(self) -> Result<PathBuf, Failure> {
        let words: Vec<String> =
            std::env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned()).collect();
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        let data = json!({
            "kind": "campaign",
            "title": format!("Results of {}", trace::plural(self.scenarios.len(), "scenario")),
            "command": paste::line(&words),
            "facts": [
                ["cases", self.cases.to_string()],
                ["seconds", format!("{:.1}", self.seconds)],
            ],
            "scenarios": self.scenarios,
        });
        let path = self.directory.join(INDEX);
        html_report::write(&path, &html_report::html(&data))
            .map_err(|error| Failure::file(error.to_string()))?;
        Ok(path)
    }
}

/// Converts a report to the JSON that the page's `data.ts` declares.
fn scenario_json(report: &Report, pages: &BTreeMap<String, String>) -> Value {
    let (verdict, message) = match report.verdict() {
        Verdict::Holds => ("holds", conclusions(report).join("; ")),
        Verdict::Unknown(why) => ("unknown", why),
        Verdict::Violated(anomaly) => ("violated", anomaly.to_string()),
    };
    let faults = report.faults.iter().map(|(kind, tally)| (kind, tally.drawn, tally.effective));
    let metrics = report.metrics.iter().map(|(name, metric)| {
        let buckets = metric.buckets();
        let buckets = buckets.iter().map(|(up_to, count)| (metric.show(*up_to), count));
        json!({
            "name": name,
            "told": metric.to_string(),
            "buckets": buckets.collect::<Vec<_>>(),
        })
    });
    let failures = report.findings.iter().map(|finding| {
        let signature = finding.anomaly.signature();
        json!({
            "page": pages.get(&signature),
            "signature": signature,
            "message": finding.anomaly.message,
            "cases": finding.count,
            "seed": report.token(finding).to_string(),
        })
    });
    json!({
        "name": trace::title(&report.scenario, report.mutant.as_deref()),
        "verdict": verdict,
        "expected": is_expected(report),
        "message": message,
        "cases": report.cases,
        "speed": report.cases_per_second(),
        "operations": report.operations,
        "faults": faults.collect::<Vec<_>>(),
        "marks": report.marks.iter().collect::<Vec<_>>(),
        "metrics": metrics.collect::<Vec<_>>(),
        "failures": failures.collect::<Vec<_>>(),
        "vacuous": report.vacuous,
    })
}
