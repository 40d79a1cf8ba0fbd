//! `explore --report DIR`: the page of a campaign, with a page for each of its failures.

use crate::exit::Failure;
use crate::report::text::{is_expected, meaning};
use crate::resolve::repros;
use crate::terminal::paste;
use explorer::page::{Inside, save};
use explorer::{AnyScenario, Exhibit, Report, Verdict, story};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The page that is opened first.
const FIRST: &str = "index.html";

/// What a campaign has come to so far.
pub(crate) struct Pages {
    folder: PathBuf,
    scenarios: Vec<Value>,
    /// The pages of the scenario that is on trial, by the signatures of its failures.
    failures: BTreeMap<String, String>,
    cases: u64,
    seconds: f64,
}

impl Pages {
    /// Pages in this folder. What cannot be written at the end should be known at the start.
    pub(crate) fn open(folder: &Path) -> Result<Self, Failure> {
        if folder.exists() && !folder.is_dir() {
            let shown = folder.display();
            return Err(Failure::file(format!("{shown} is not a folder: --report needs one")));
        }
        let made = std::fs::create_dir_all(folder);
        made.map_err(|error| Failure::file(format!("{}: {error}", folder.display())))?;
        repros::writable(folder)?;
        Ok(Self {
            folder: folder.to_owned(),
            scenarios: Vec::new(),
            failures: BTreeMap::new(),
            cases: 0,
            seconds: 0.0,
        })
    }

    /// Adds a failure of the scenario that is on trial.
    pub(crate) fn failure(
        &mut self,
        scenario: &dyn AnyScenario,
        exhibit: &Exhibit,
        saved: Option<&Path>,
    ) -> Result<(), Failure> {
        let inside = Inside::of(scenario, saved.unwrap_or(Path::new("case")), &exhibit.repro);
        let command = saved.map(|saved| repros::command(&["replay"], saved)).unwrap_or_default();
        let written = save(exhibit, &inside, &command, &self.folder);
        let written = written.map_err(|error| Failure::file(error.to_string()))?;
        let name = written.file_name().unwrap_or_default().to_string_lossy().into_owned();
        self.failures.insert(exhibit.anomaly.signature(), name);
        Ok(())
    }

    /// Adds a scenario, after its failures.
    pub(crate) fn scenario(&mut self, report: &Report) {
        self.cases += report.cases;
        self.seconds += report.elapsed.as_secs_f64();
        let failures = std::mem::take(&mut self.failures);
        self.scenarios.push(scenario(report, &failures));
    }

    /// Writes the first page, and says where it is.
    pub(crate) fn close(self) -> Result<PathBuf, Failure> {
        let words: Vec<String> =
            std::env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned()).collect();
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        let data = json!({
            "kind": "campaign",
            "title": format!("{} scenarios on trial", self.scenarios.len()),
            "command": paste::line(&words),
            "facts": [
                ["cases", self.cases.to_string()],
                ["seconds", format!("{:.1}", self.seconds)],
            ],
            "scenarios": self.scenarios,
        });
        let path = self.folder.join(FIRST);
        page::write(&path, &page::html(&data)).map_err(|error| Failure::file(error.to_string()))?;
        Ok(path)
    }
}

/// As `data.ts` of the page has it.
fn scenario(report: &Report, pages: &BTreeMap<String, String>) -> Value {
    let (verdict, message) = match report.verdict() {
        Verdict::Holds => ("holds", meaning(report).join("; ")),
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
            "seed": finding.seed.to_string(),
        })
    });
    json!({
        "name": story::title(&report.scenario, report.mutant.as_deref()),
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
