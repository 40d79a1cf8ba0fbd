//! A search's results as text: the table and the details.
//!
//! A *shard* is one machine's part of a search.

use crate::terminal::width::width;
use explorer::trace::title;
use explorer::verbosity::is_verbose;
use explorer::{Finding, Report, Swept, repro};
use history::clip::fit;
use test_runner::exit::{is_expected, tolerates_duplicates};
use world::Faults;
use world::parts::fault_word;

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
/// The width at which a list wraps even on a wider terminal.
const MAX_LIST_WIDTH: usize = 100;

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

/// Formats a search's faults, marks, metrics and digest.
fn statistics(report: &Report) -> String {
    let mut text = String::new();
    let faults: Vec<String> = report
        .faults
        .iter()
        .map(|(kind, tally)| format!("{} {}/{}", fault_word(kind), tally.effective, tally.drawn))
        .collect();
    text.push_str(&format_list("faults with effect / drawn (cases)", &faults));

    let marks: Vec<String> =
        report.marks.iter().map(|(mark, count)| format!("{mark} {count}")).collect();
    text.push_str(&format_list("marks (cases)", &marks));
    for (metric, histogram) in &report.metrics {
        text.push_str(&format!("  {metric}: {histogram}\n"));
    }

    let (begun, ok) = report.operations;
    text.push_str(&format!(
        "  {begun} operations, {ok} of them ok; {} messages delivered in {} steps\n",
        report.deliveries, report.steps
    ));
    let cases = if report.cases == 1 { "" } else { " of all cases" };
    text.push_str(&format!("  digest {}{cases}\n", repro::hex(report.digest)));
    text
}

/// Formats what a search has and has not shown. `seeds` is the planned number of cases.
pub(crate) fn details(report: &Report, seeds: Option<u64>) -> String {
    // A single passing case has no other result to show, so print its statistics and digest.
    let has_statistics = is_verbose() || report.cases == 1 && report.findings.is_empty();
    let mut text = if has_statistics { statistics(report) } else { String::new() };
    if let Some(swept) = report.swept {
        let kinds: Vec<String> =
            swept.kinds.iter().map(|kind| fault_word(kind.name()).to_owned()).collect();
        text.push_str(&format_list("faults of the sweep", &kinds));
    }
    for sentence in conclusions(report) {
        text.push_str(&format!("  {sentence}\n"));
    }
    text.push_str(&format_list("rare marks, in fewer than 1 of 1000 cases", &report.rare()));
    let late = "marks first reached in the last tenth of the cases (try more cases)";
    text.push_str(&format_list(late, &report.late));

    if report.interrupted {
        let of = seeds.map(|seeds| format!(" of {seeds}")).unwrap_or_default();
        text.push_str(&format!("  interrupted after {}{of} cases\n", report.cases));
    }
    if tolerates_duplicates(report) {
        text.push_str("  as expected: a correct protocol tolerates duplicate messages\n");
    }
    // A generic mutant such as `NAME(Variant)` does nothing if that variant is misspelled.
    let variant = report.mutant.as_deref().and_then(|id| id.strip_suffix(')')?.split_once('('));
    if let Some((_, variant)) = variant
        && report.verdict().holds()
    {
        text.push_str(&format!(
            "  no bug was planted unless a record, message or timer is called {variant:?}\n"
        ));
    }

    for reason in &report.vacuous {
        text.push_str(&format!("  {reason}\n"));
    }
    for Finding { anomaly, count, .. } in &report.known {
        let signature = anomaly.signature();
        text.push_str(&format!("  ignored by --except: {signature}, in {count} cases\n"));
    }
    if let Some(reason) = &report.reason {
        text.push_str(&format!("  {} cases undecided: {reason}\n", report.unknown));
    }
    text
}

/// Formats the kinds of faults that a search has not tested. Returns an empty string for a single
/// case, or for a search that may have stopped early at a failure, because neither is expected to
/// cover every kind.
pub(crate) fn not_exercised(report: &Report, kinds: Faults) -> String {
    if report.cases <= 1 || report.verdict().is_violated() {
        return String::new();
    }

    let names: Vec<String> = kinds.iter().map(|kind| fault_word(kind.name()).to_owned()).collect();
    format_list("faults not exercised (allowed, but without effect in any case)", &names)
}

/// Returns sentences on what a search does and does not show.
pub(crate) fn conclusions(report: &Report) -> Vec<String> {
    let mut sentences = Vec::new();
    let random = |cases| report.strategy.drawn_at_random(cases);
    if let Some(bound) = report.bound() {
        let cases = match random(report.cases) {
            all if all == report.cases => format!("{all} cases"),
            some => format!("{some} random cases"),
        };
        sentences.push(format!(
            "none of {cases} failed: the failure rate is below 1 in {bound}, at 95 % confidence"
        ));
    }
    if let Some(shown) = report.shown_by_sweep() {
        sentences.extend([shown, Swept::limits()]);
    }
    if report.cases == 0 {
        sentences.push("no case was tried".to_owned());
    } else if report.faults.is_empty() && report.verdict().holds() {
        sentences.push("no case had a fault".to_owned());
    }
    sentences
}

/// Formats how many faults of each kind have had an effect, over all of an engine's searches so
/// far.
pub(crate) fn totals(totals: &[(&'static str, u64)]) -> String {
    let totals: Vec<String> = totals.iter().map(|(what, n)| format!("{n} {what}")).collect();
    format!("  faults with an effect so far: {}\n", totals.join(", "))
}

/// Formats a heading and its items on wrapped lines, or nothing if there are no items.
fn format_list(head: &str, items: &[String]) -> String {
    if items.is_empty() {
        return String::new();
    }

    let mut text = format!("  {head}:");
    // The heading's line counts as full, so that the first item starts a new one.
    let mut used = usize::MAX;
    for item in items {
        if used.saturating_add(item.len()) > width().min(MAX_LIST_WIDTH) {
            text.push_str("\n   ");
            used = 3;
        }
        text.push_str(&format!(" {item} ·"));
        used += item.len() + 3;
    }
    text.truncate(text.len() - " ·".len());
    text.push('\n');
    text
}
