//! The headings and totals of a run over all scenarios.

use crate::resolve::repros;
use explorer::{Expected, Report};
use std::path::{Path, PathBuf};
use std::time::Duration;
use test_runner::exit::is_expected;

/// The results so far of a run over all scenarios.
#[derive(Default)]
pub(crate) struct Summary {
    correct: Group,
    broken: Group,
    /// Whether any search had a focus.
    pub(crate) is_focused: bool,
    cases: u64,
    elapsed: Duration,
    /// The saved case to suggest, and whether its failure was unexpected.
    example: Option<(PathBuf, bool)>,
}

#[derive(Default)]
struct Group {
    total: usize,
    /// The scenarios whose verdict was not the expected one.
    unexpected: Vec<String>,
}

impl Summary {
    fn group(&mut self, expected: Expected) -> &mut Group {
        match expected {
            Expected::Holds => &mut self.correct,
            Expected::Violated => &mut self.broken,
        }
    }

    /// Returns the heading to print if the next scenario is the first of its group.
    pub(crate) fn heading(&mut self, expected: Expected) -> Option<&'static str> {
        (self.group(expected).total == 0).then_some(match expected {
            Expected::Holds => "\nCorrect protocols. Each must hold in every case:",
            Expected::Violated => "\nBroken on purpose. The search must find the bug in each:",
        })
    }

    /// Adds a scenario's report, and the case that was saved for its first failure.
    pub(crate) fn add(&mut self, expected: Expected, report: &Report, saved: Option<&Path>) {
        self.cases += report.cases;
        self.elapsed += report.elapsed;
        let (group, surprising) = (self.group(expected), !is_expected(report));
        group.total += 1;
        group.unexpected.extend(surprising.then(|| report.scenario.clone()));
        if let Some(saved) = saved
            && self.example.as_ref().is_none_or(|(_, was)| surprising && !was)
        {
            self.example = Some((saved.to_owned(), surprising));
        }
    }

    pub(crate) fn text(&self) -> String {
        let mut lines = vec![String::new()];
        for (group, result, otherwise) in [
            (&self.correct, "correct protocols hold", "violated or unknown"),
            (&self.broken, "broken ones were caught", "missed"),
        ] {
            let (total, good) = (group.total, group.total - group.unexpected.len());
            let rest = match group.unexpected.join(", ") {
                names if names.is_empty() => names,
                names => format!("; {otherwise}: {names}"),
            };
            lines.extend((total > 0).then(|| format!("{good} of {total} {result}{rest}.")));
        }
        let focus =
            "Each was searched for the flaw it is named for; --no-focus accepts any failure.";
        lines.extend(self.is_focused.then(|| focus.to_owned()));
        lines.push(format!("{} cases in {:.0} s.", self.cases, self.elapsed.as_secs_f64()));
        if let Some((saved, _)) = &self.example {
            lines.push(format!("To see a failure: {}", repros::command(&["replay"], saved)));
        }
        lines.join("\n")
    }
}
