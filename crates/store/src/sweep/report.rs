//! Says what a sweep has covered, and what it has not.

use super::search::Search;
use crate::Sweep;
use explorer::story::plural;
use world::parts::DiskModel;

/// What no sweep tests.
const NOT_EXERCISED: [&str; 3] = [
    "concurrent callers: one thread uses the store, and its own threads run in one order",
    "unsynced data that outlives a restart: a new process finds all its files durable",
    "data corruption, and I/O errors in mapped reads, `stat` and directory listings",
];

/// Returns the lines that end every report.
pub(super) fn coverage(sweep: &Sweep, search: &Search<'_>) -> Vec<String> {
    let it = &search.coverage;
    let extent = if search.is_over() { " until it stopped early" } else { "" };
    let profile = sweep.disk;
    let mut lines = vec![
        format!(
            "  covered  {} of {} batches{extent}: {} crash points, {} disk states ({profile} \
             profile), {} distinct images",
            plural(it.workloads as usize, "workload"),
            sweep.batches,
            it.crash_points,
            it.states,
            it.images.len(),
        ),
        format!(
            "           a second crash at {} points, in {} of the {} recoveries that write",
            it.second_crash_points, it.recoveries.1, it.recoveries.0
        ),
        match sweep.io_errors {
            true => format!("           {} I/O errors at {} calls", it.errors, it.error_calls.0),
            false => "           no I/O errors".to_owned(),
        },
    ];
    if it.skipped_states > 0 {
        let states = plural(it.skipped_states, "disk state");
        lines.push(format!("  skipped  {states}, where many writes were unsynced"));
    }
    if it.error_calls.1 > 0 {
        let calls = plural(it.error_calls.1, "call");
        lines.push(format!("  skipped  I/O errors at {calls}, within long runs of calls"));
    }
    for (what, (count, example)) in &it.reactions {
        lines.push(format!("  note     {count} {what}, which loses nothing; it {example}"));
    }
    for text in &sweep.set_aside {
        let matching =
            search.findings.iter().filter(|(it, _)| it.anomaly.signature().contains(text));
        let count: usize = matching.map(|(_, count)| count).sum();
        lines.push(format!("  aside    {text:?}: {}", plural(count, "failure")));
    }
    lines.extend(NOT_EXERCISED.map(|what| format!("  not exercised   {what}")));
    if !matches!(profile, DiskModel::Default | DiskModel::Posix) {
        lines.push(format!(
            "  not exercised   disk states that were observed, but not on {profile}"
        ));
    }
    lines.extend(kernel::gaps().into_iter().map(|gap| format!("  not on this host   {gap}")));
    lines
}
