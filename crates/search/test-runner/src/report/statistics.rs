//! What a scenario's search has and has not shown, as the lines below its verdict.

use crate::exit::tolerates_duplicates;
use explorer::verbosity::is_verbose;
use explorer::{Finding, Report, Swept, repro};
use std::fmt;
use world::Faults;
use world::parts::fault_word;

/// The width at which a list wraps even on a wider terminal.
const MAX_LIST_WIDTH: usize = 100;

/// The indented lines about a search.
pub struct Statistics {
    lines: Vec<String>,
    /// The width at which lists wrap.
    width: usize,
}

impl Statistics {
    /// Creates an empty text for a terminal of this width.
    pub fn new(width: usize) -> Self {
        Self { lines: Vec::new(), width: width.min(MAX_LIST_WIDTH) }
    }

    pub(crate) fn push(&mut self, line: impl fmt::Display) {
        self.lines.push(format!("  {line}"));
    }

    /// Adds a heading, and its items on wrapped lines. Adds nothing if there are no items.
    fn push_list(&mut self, heading: &str, items: impl IntoIterator<Item = impl fmt::Display>) {
        let mut text = format!("{heading}:");
        // The heading's line counts as full, so that the first item starts a new one.
        let mut used = usize::MAX;
        for item in items.into_iter().map(|item| item.to_string()) {
            if used.saturating_add(item.len()) > self.width {
                text.push_str("\n   ");
                used = 3;
            }
            text.push_str(&format!(" {item} ·"));
            used += item.len() + 3;
        }

        if let Some(list) = text.strip_suffix(" ·") {
            self.push(list);
        }
    }

    /// Adds a search's results. `seeds` is its planned number of cases, and `missed` has the kinds
    /// of faults that were allowed but never had an effect.
    pub(crate) fn add_report(&mut self, report: &Report, seeds: Option<u64>, missed: Faults) {
        // A single passing case has no other result to show.
        if is_verbose() || report.cases == 1 && report.findings.is_empty() {
            self.add_counts(report);
        }
        if let Some(swept) = report.swept {
            self.push_list("faults of the sweep", words(swept.kinds));
        }
        for sentence in conclusions(report) {
            self.push(sentence);
        }
        self.push_list("rare marks, in fewer than 1 of 1000 cases", report.rare());
        let late = "marks first reached in the last tenth of the cases (try more cases)";
        self.push_list(late, &report.late);

        if report.interrupted {
            let of = seeds.map_or_default(|seeds| format!(" of {seeds}"));
            self.push(format_args!("interrupted after {}{of} cases", report.cases));
        }
        self.add_mutant(report);

        for reason in &report.vacuous {
            self.push(reason);
        }
        for Finding { anomaly, count, .. } in &report.known {
            let signature = anomaly.signature();
            self.push(format_args!("ignored by --except: {signature}, in {count} cases"));
        }
        if let Some(reason) = &report.reason {
            self.push(format_args!("{} cases undecided: {reason}", report.unknown));
        }

        // Neither a single case nor a search that may have stopped early covers every kind.
        if report.cases > 1 && !report.verdict().is_violated() {
            let heading = "faults not exercised (allowed, but without effect in any case)";
            self.push_list(heading, words(missed));
        }
    }

    /// Adds a search's faults, marks, metrics and digest.
    fn add_counts(&mut self, report: &Report) {
        let faults = report.faults.iter().map(|(kind, tally)| {
            format!("{} {}/{}", fault_word(kind), tally.effective, tally.drawn)
        });
        self.push_list("faults with effect / drawn (cases)", faults);

        let marks = report.marks.iter().map(|(mark, count)| format!("{mark} {count}"));
        self.push_list("marks (cases)", marks);
        for (metric, histogram) in &report.metrics {
            self.push(format_args!("{metric}: {histogram}"));
        }

        let (begun, ok) = report.operations;
        self.push(format_args!(
            "{begun} operations, {ok} of them ok; {} messages delivered in {} steps",
            report.deliveries, report.steps
        ));
        let cases = if report.cases == 1 { "" } else { " of all cases" };
        self.push(format_args!("digest {}{cases}", repro::hex(report.digest)));
    }

    /// Explains why a mutant may hold.
    fn add_mutant(&mut self, report: &Report) {
        if tolerates_duplicates(report) {
            self.push("as expected: a correct protocol tolerates duplicate messages");
        }

        // A generic mutant such as `NAME(Variant)` does nothing if that variant is misspelled.
        let variant = report.mutant.as_deref().and_then(|id| id.strip_suffix(')')?.split_once('('));
        if let Some((_, variant)) = variant
            && report.verdict().holds()
        {
            self.push(format_args!(
                "no bug was planted unless a record, message or timer is called {variant:?}"
            ));
        }
    }
}

impl fmt::Display for Statistics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.lines.iter().try_for_each(|line| writeln!(f, "{line}"))
    }
}

fn words(kinds: Faults) -> impl Iterator<Item = &'static str> {
    kinds.iter().map(|kind| fault_word(kind.name()))
}

/// Returns sentences on what a search does and does not show.
pub fn conclusions(report: &Report) -> Vec<String> {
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
