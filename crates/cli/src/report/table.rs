//! The table of `tribunal explore`, with a row for each scenario.

use crate::terminal::width::width;
use explorer::Report;
use explorer::trace::title;
use history::clip::fit;
use test_runner::exit::is_expected;
use world::Faults;

// The limits on the widths of the scenario column and the verdict column.
const MIN_NAME: usize = 16;
const MAX_NAME: usize = 40;
const MIN_VERDICT: usize = 8;
const MAX_VERDICT: usize = 30;
/// The width of the cases column, with the spaces around it.
const CASES_WIDTH: usize = 12;
/// The minimum terminal width at which the faults column is shown.
const MIN_WIDTH_FOR_FAULTS: usize = 98;
/// The minimum terminal width at which the cases/s column is shown.
const MIN_WIDTH_FOR_SPEED: usize = 108;

/// The layout of the results table. On a narrow terminal, the least important columns are dropped.
pub(crate) struct Table {
    /// The width of the scenario column.
    name: usize,
    /// The width of the verdict column.
    verdict: usize,
    /// Whether to show the faults column.
    faults: bool,
    /// Whether to show the cases/s column.
    speed: bool,
    /// Whether rows are grouped under headings that say which verdict is expected.
    grouped: bool,
}

impl Table {
    /// Creates a table that fits the terminal, if there is one.
    pub(crate) fn new(grouped: bool) -> Self {
        let width = width();
        let name = width.saturating_sub(CASES_WIDTH + MAX_VERDICT).clamp(MIN_NAME, MAX_NAME);
        let verdict = width.saturating_sub(name + CASES_WIDTH).clamp(MIN_VERDICT, MAX_VERDICT);
        Self {
            name,
            verdict,
            faults: width >= MIN_WIDTH_FOR_FAULTS,
            speed: width >= MIN_WIDTH_FOR_SPEED,
            grouped,
        }
    }

    pub(crate) fn header(&self) -> String {
        self.line("scenario", "cases", "faults", "verdict", "cases/s")
    }

    /// Formats the row of a complete search. `missed` has the kinds of faults that were allowed
    /// but never had an effect.
    pub(crate) fn row(&self, report: &Report, missed: Faults) -> String {
        let verdict = match report.verdict() {
            explorer::Verdict::Holds => "holds".to_owned(),
            explorer::Verdict::Unknown(_) => "UNKNOWN".to_owned(),
            explorer::Verdict::Violated(anomaly) if self.grouped && is_expected(report) => {
                format!("caught: {}", anomaly.class)
            }
            explorer::Verdict::Violated(anomaly) => format!("violated: {}", anomaly.class),
        };
        let verdict = if is_expected(report) { verdict } else { format!("{verdict} (!)") };
        self.row_with(report, missed, &verdict)
    }

    /// Formats the row of a shard. It never says "holds", because only `merge` can know that.
    pub(crate) fn shard_row(&self, report: &Report, missed: Faults) -> String {
        match report.cases {
            _ if !report.findings.is_empty() => self.row(report, missed),
            _ if report.interrupted => self.row_with(report, missed, "interrupted"),
            0 => self.row_with(report, missed, "no cases for this shard"),
            _ => self.row_with(report, missed, "no failure in this shard"),
        }
    }

    fn row_with(&self, report: &Report, missed: Faults, verdict: &str) -> String {
        let effective = report.faults.values().filter(|tally| tally.effective > 0).count();
        let allowed = effective + missed.iter().count();

        self.line(
            &title(&report.scenario, report.mutant.as_deref()),
            &report.cases.to_string(),
            &format!("{effective} of {allowed} kinds"),
            verdict,
            &report.cases_per_second().to_string(),
        )
    }

    fn line(&self, name: &str, cases: &str, faults: &str, verdict: &str, speed: &str) -> String {
        let Self { name: width, verdict: rest, .. } = *self;
        // Truncate only on a terminal that is too narrow for all columns.
        let truncate =
            |text: &str, width| if self.speed { text.to_owned() } else { fit(text, width) };
        let mut line = format!("{:<width$} {cases:>9}  ", truncate(name, width));
        if self.faults {
            line.push_str(&format!("{faults:<14}  "));
        }
        line.push_str(&format!("{:<rest$}", truncate(verdict, rest)));
        if self.speed {
            line.push_str(&format!(" {speed:>9}"));
        }
        line.trim_end().to_owned()
    }
}
