//! The failures of a report, whether a search has found them or a saved case repeats them, and the
//! overview with which a report of several starts.

#![cfg_attr(not(feature = "processes"), expect(dead_code, reason = "only scenarios run"))]

use explorer::story::plural;

/// One failure of a report.
pub(crate) struct Reported {
    pub(crate) signature: String,
    pub(crate) source: Source,
    /// Its saved case, as the user should see the path.
    pub(crate) saved: Option<String>,
    /// Its own report.
    pub(crate) text: String,
}

/// The runs that have shown a failure.
#[derive(Clone, Copy)]
pub(crate) enum Source {
    /// This many cases of the search.
    Cases(u64),
    /// The test's first run, which is no case.
    FirstRun,
    /// Only the replay of a saved case.
    Replay,
}

/// Formats a headline for the test `name`, and one line for each failure.
pub(crate) fn overview(name: &str, failures: &[Reported]) -> Vec<String> {
    let widths = failures.iter().map(|failure| failure.signature.chars().count());
    let width = widths.max().unwrap_or_default();

    let mut lines = vec![format!("{name}   VIOLATED   {} findings, worst first", failures.len())];
    for Reported { signature, source, saved, .. } in failures {
        let count = match source {
            Source::Cases(cases) => plural(*cases as usize, "case"),
            Source::FirstRun => "first run".to_owned(),
            Source::Replay => "replayed".to_owned(),
        };
        let saved = saved.as_deref().unwrap_or("not saved");
        lines.push(format!("  {signature:<width$}   {count:<9}  {saved}"));
    }
    lines
}
