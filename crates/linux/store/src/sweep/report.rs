//! Says what a sweep has covered, and what it has not.

use super::Store;
use super::replay::Finding;
use super::search::Search;
use crate::Sweep;
use explorer::search::Tally;
use explorer::trace::plural;
use explorer::{Budget, Expected, Field, Progress, Report, Strategy, field};
use std::sync::atomic::Ordering;
use world::parts::DiskModel;

/// What no sweep tests.
const NOT_EXERCISED: [&str; 3] = [
    "concurrent callers: one thread uses the store, and its own threads run in one order",
    "unsynced data that outlives a restart: a new process finds all its files durable",
    "data corruption, and I/O errors in mapped reads, `stat` and directory listings",
];

impl Store<'_> {
    /// Returns the report of a search, and the lines that follow its verdict.
    pub(super) fn report(
        &self,
        search: &Search<'_>,
        budget: &Budget,
        progress: &Progress,
    ) -> (Report, Vec<Field>) {
        let (sweep, covered) = (self.sweep, &search.coverage);
        let counts = |finding: &Finding| match sweep.expected {
            Some(_) => sweep.is_expected(finding),
            None => !finding.is_unknown && !sweep.ignores(finding),
        };
        let (violations, rest): (Vec<_>, Vec<_>) =
            search.findings.iter().partition(|(finding, _)| counts(finding));
        let others = || rest.iter().filter(|(finding, _)| !sweep.ignores(finding));
        let unknown =
            others().find(|(finding, _)| finding.is_unknown).filter(|_| violations.is_empty());
        let interrupted = progress.stop.load(Ordering::Relaxed);
        let vacuous = match &sweep.expected {
            _ if interrupted || unknown.is_some() || !violations.is_empty() => None,
            _ if covered.crash_points == 0 && search.findings.is_empty() => Some(
                "the store never wrote to the directory that it was given: keep its files in \
                     the one that `open` receives"
                    .to_owned(),
            ),
            Some(expected) => Some(format!(
                "no failure matches {expected:?}: correct that text, or add `workloads`"
            )),
            None if covered.images.is_empty() => Some(
                "the workload itself fails, with a signature that is ignored: fix that \
                     failure first"
                    .to_owned(),
            ),
            None => None,
        };
        let trace =
            unknown.iter().flat_map(|(finding, _)| self.traced(&finding.case).tell().0.lines);
        let mut lines = Vec::from_iter(trace.map(Field::plain));
        for (finding, count) in violations.iter().skip(1).chain(others()) {
            let count = plural(*count, "failure");
            lines.push(field!("also", "{} ({count})", finding.anomaly.signature()));
        }
        lines.extend(coverage(sweep, search));
        let convert = |(finding, count): &&(Finding, usize)| finding.to_report(*count);
        let tally = |count: usize| Tally { drawn: count as u64, effective: count as u64 };
        let crashes = covered.crash_points + covered.second_crash_points;
        let faults =
            [("crash", crashes), ("power_loss", covered.states), ("io_error", covered.errors)];
        let mut report = explorer::search::empty_report(self.name);
        report.campaign = budget.campaign.unwrap_or_default();
        report.strategy = Strategy::Sweep;
        report.cases = self.pool.runs();
        report.digest = covered.images.iter().copied().fold(0, node::mix);
        report.faults = faults.into_iter().map(|(kind, count)| (kind, tally(count))).collect();
        report.unknown = unknown.map_or(0, |(_, count)| *count as u64);
        report.reason = unknown.map(|(finding, _)| finding.anomaly.message.clone());
        report.findings = violations.iter().map(convert).collect();
        report.known =
            rest.iter().filter(|(finding, _)| !finding.is_unknown).map(convert).collect();
        report.vacuous = vacuous.into_iter().collect();
        report.interrupted = interrupted;
        report.expected =
            if sweep.expected.is_some() { Expected::Violated } else { Expected::Holds };
        (report, lines)
    }
}

/// Returns the lines that end every report.
fn coverage(sweep: &Sweep, search: &Search<'_>) -> Vec<Field> {
    let coverage = &search.coverage;
    let extent = if search.is_over() { " until it stopped early" } else { "" };
    let profile = sweep.disk;
    let mut lines = vec![
        field!(
            "covered",
            "{} of {} batches{extent}: {} crash points, {} disk states ({profile} \
             profile), {} distinct images",
            plural(coverage.workloads as usize, "workload"),
            sweep.batches,
            coverage.crash_points,
            coverage.states,
            coverage.images.len(),
        ),
        field!(
            "",
            "a second crash at {} points, in {} of the {} recoveries that write",
            coverage.second_crash_points,
            coverage.recoveries.1,
            coverage.recoveries.0
        ),
        match sweep.io_errors {
            true => {
                field!("", "{} I/O errors at {} calls", coverage.errors, coverage.error_calls.0)
            }
            false => field!("", "no I/O errors"),
        },
    ];
    if coverage.skipped_states > 0 {
        let states = plural(coverage.skipped_states, "disk state");
        lines.push(field!("skipped", "{states}, where many writes were unsynced"));
    }
    if coverage.error_calls.1 > 0 {
        let calls = plural(coverage.error_calls.1, "call");
        lines.push(field!("skipped", "I/O errors at {calls}, within long runs of calls"));
    }
    for (what, (count, example)) in &coverage.reactions {
        lines.push(field!("note", "{count} {what}, which loses nothing; it {example}"));
    }
    for text in &sweep.ignored {
        let matching = search
            .findings
            .iter()
            .filter(|(finding, _)| finding.anomaly.signature().contains(text));
        let count: usize = matching.map(|(_, count)| count).sum();
        lines.push(field!("ignored", "{text:?}: {}", plural(count, "failure")));
    }
    lines.extend(
        coverage
            .growth
            .lines()
            .into_iter()
            .filter(|_| coverage.growth.bytes > 0 || coverage.growth.obstacle.is_some()),
    );
    if !sweep.contract.is_durable {
        lines.push(field!("not exercised", "durability: the store does not promise it"));
    }
    lines.extend(NOT_EXERCISED.map(|what| field!("not exercised", "{what}")));
    if !matches!(profile, DiskModel::Default | DiskModel::Posix) {
        lines.push(field!("not exercised", "disk states that were observed, but not on {profile}"));
    }
    lines.extend(kernel::gaps().into_iter().map(|gap| field!("not on this host", "{gap}")));
    lines
}
