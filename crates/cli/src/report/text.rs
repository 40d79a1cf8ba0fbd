//! A campaign's results as text: the table, the details and each failure.
//!
//! A *campaign* is the search of one scenario, and a *shard* is one machine's part of it.

use crate::resolve::repros;
use crate::terminal::paste;
use crate::terminal::width::width;
use explorer::story::{size, system_title, title};
use explorer::verbosity::is_verbose;
use explorer::{Counterexample, Finding, Report, Swept, repro};
use history::clip::fit;
use node::MutationKind;
use std::path::Path;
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

    /// Formats the row of a complete campaign. `missed` has the kinds of faults that were allowed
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

/// Returns whether the verdict is the expected one. `handle_twice` need not be found, because a
/// correct protocol tolerates duplicate messages.
pub(crate) fn is_expected(report: &Report) -> bool {
    report.is_expected() || tolerates_duplicates(report)
}

fn tolerates_duplicates(report: &Report) -> bool {
    let twice = MutationKind::HandleTwice.name();
    let mutant = report.mutant.as_deref().and_then(|mutant| mutant.split('(').next());
    mutant == Some(twice) && report.verdict().holds()
}

/// Formats a campaign's faults, marks, metrics and digest.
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

/// Formats what a campaign has and has not shown. `seeds` is the planned number of cases.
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

/// Returns sentences on what a campaign does and does not show.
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

/// Formats how many faults of each kind have had an effect, over all of an engine's campaigns so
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

/// Returns the command that reproduces a failure from its seed, if it has one. `system` is its
/// `tribunal.toml`.
pub(crate) fn rerun_command(exhibit: &Counterexample, system: Option<&Path>) -> Option<String> {
    // The saved case of a tested command does not record the command line, so no rerun command can
    // be built from it.
    if explorer::unclaimed::is_of_command(&exhibit.scenario) {
        return None;
    }

    let flags = repro::origin(&exhibit.repro)?;
    let file = system.map(|file| paste::relative(file).display().to_string());
    let mut words =
        file.as_ref().map_or(vec!["explore", &exhibit.scenario], |file| vec!["test", file]);
    words.extend(flags.iter().map(String::as_str));
    // A test's name implies its engine.
    Some(paste::line(words.strip_suffix(&["--engine", "service"]).unwrap_or(&words)))
}

/// Returns whether a failure's report shows the command that reruns its seed. That is needed if the
/// case was not saved, and in CI, which discards the saved file.
fn shows_seed(saved: Option<&Path>) -> bool {
    is_verbose() || saved.is_none() || repro::in_ci()
}

/// Formats a failure: the verdict, the trace, and the commands to run next.
pub(crate) fn failure(
    exhibit: &Counterexample,
    saved: Option<&Path>,
    system: Option<&Path>,
) -> String {
    let Counterexample { scenario, story, .. } = exhibit;
    let mut text = match system.and_then(Path::parent) {
        Some(folder) => exhibit.headline_as(&system_title(folder, scenario)) + "\n",
        None => exhibit.headline() + "\n",
    };
    let rerun = if shows_seed(saved) { rerun_command(exhibit, system) } else { None };
    text.extend(rerun.iter().map(|command| format!("  rerun    {command}\n")));
    for line in story {
        text.push_str(line);
        text.push('\n');
    }
    text.push_str(&format!("  signature  {}\n", exhibit.anomaly.signature()));

    // Without --verbose, the size in the headline is enough.
    if is_verbose() {
        text.push_str(&describe_shrinking(exhibit, saved));
    }
    let Some(saved) = saved else { return text };

    if exhibit.cut_short {
        text.push_str(&format!("  resume   {}\n", repros::command(&["shrink"], saved)));
    }
    // If a case with this signature was saved before, that one is kept.
    text.push_str(&match exhibit.is_saved_as(saved) {
        true => format!("  saved    {}\n", saved.display()),
        false => format!(
            "  known    {}, another case of this signature; --repros DIR saves this one\n",
            saved.display()
        ),
    });
    if rerun.is_none() || is_verbose() {
        text.push_str(&format!("  replay   {}\n", repros::command(&["replay"], saved)));
    }

    if is_verbose() {
        text.push_str(&format!("  view     {}\n", repros::command(&["view"], saved)));
        if repro::header(saved, &exhibit.repro).is_ok_and(|header| header.engine.is_none()) {
            text.push_str(&format!("  why      {}\n", repros::command(&["why"], saved)));
        }
    }
    text
}

/// Formats how far a case was shrunk, or else the command that shrinks it.
fn describe_shrinking(exhibit: &Counterexample, saved: Option<&Path>) -> String {
    let Counterexample { before, runs, .. } = exhibit;
    if *runs > 0 {
        // The original size does not count the holds (injected delays), so a case that has only
        // those would seem to grow.
        let after = exhibit.size();
        let seems_to_grow = *before == exhibit.after && size(*before) != after;
        let from = if seems_to_grow { "to".to_owned() } else { size(*before) + " →" };
        return format!("  shrunk   {from} {after} ({runs} runs)\n");
    }

    match saved {
        Some(saved) if exhibit.is_saved_as(saved) => {
            format!("  shrink   {}\n", repros::command(&["shrink"], saved))
        }
        _ => String::new(),
    }
}

/// Formats a failure that was saved without shrinking, and omits its trace.
pub(crate) fn short_failure(exhibit: &Counterexample, saved: Option<&Path>) -> String {
    let Counterexample { scenario, mutant, anomaly, .. } = exhibit;
    let mut text = format!("{}   VIOLATED   {anomaly}\n", title(scenario, mutant.as_deref()));
    let rerun = if shows_seed(saved) { rerun_command(exhibit, None) } else { None };
    text.extend(rerun.map(|command| format!("  rerun    {command}\n")));
    if let Some(saved) = saved {
        text.push_str(&format!("  replay   {}\n", repros::command(&["replay"], saved)));
    }
    if let Some(saved) = saved
        && is_verbose()
    {
        text.push_str(&format!("  shrink   {}\n", repros::command(&["shrink"], saved)));
    }
    text
}
