//! The test's own process, which decides what runs and judges the results.
//!
//! - `search`: tries the faults of a `workload`
//! - `replay`: runs a case's processes in the `pool`, and checks them against the `model`
//! - `shrink`, `story`, `saved`: turn a finding into a small case, an explanation and files
//! - `report`: says what was covered

mod model;
mod pool;
mod replay;
mod report;
mod saved;
mod search;
mod shrink;
mod story;
mod workload;

use crate::run::case::{Case, VERSION};
use crate::{Sweep, Test};
use explorer::story::plural;
use explorer::{ReproError, Verdict, invocation, repro};
use pool::Pool;
use replay::{Finding, Start, Stop};
use search::Search;
use serde::Deserialize;
use std::path::{Path, PathBuf};
use std::time::Instant;
use story::Story;
use world::Seed;

/// Runs the processes that the test asks for, and exits.
pub fn serve(sweep: &Sweep) -> ! {
    kernel::exit(i32::from(crate::run::serve(sweep).is_err()))
}

/// Replays a test's saved cases, runs its sweep, and returns the report.
///
/// # Errors
/// The report, if the test fails.
pub fn test(test: &Test, sweep: &Sweep) -> Result<String, String> {
    let pool = &Pool::new(libtest_name(test), sweep.deadline);
    let directory = repro::folder(&test.saved, test.name, None);
    for path in repro::below(&directory).iter().filter(|path| path.parent() == Some(&directory)) {
        saved::check(pool, sweep.is_log, path)?;
    }
    let search = search(test, sweep, pool);
    let mut others: Vec<_> = search.findings.iter().filter(|(it, _)| !sweep.is_aside(it)).collect();
    others.sort_by_key(|(it, _)| (!sweep.is_expected(it), it.is_unknown()));
    let headline = |text: &str| vec![format!("{}   {text}", test.name)];
    let (passes, mut lines) = match (others.first(), &sweep.expected) {
        (Some((first, _)), _) if first.is_unknown() => {
            let story = Story::of(pool, sweep.is_log, &first.case).lines();
            (false, [headline(&format!("UNKNOWN   {}", first.anomaly.message)), story].concat())
        }
        (Some((first, _)), expected) if expected.is_none() || sweep.is_expected(first) => {
            let lines = exhibit(test, sweep, pool, others.remove(0).0.clone());
            (expected.is_some() && lines.is_ok(), lines.unwrap_or_else(|why| headline(&why)))
        }
        _ if search.coverage.crash_points == 0 && search.findings.is_empty() => {
            (false, headline("UNKNOWN   the store never wrote to the directory that it was given"))
        }
        (_, Some(expected)) => (false, headline(&format!("no failure matches {expected:?}"))),
        (_, None) if search.coverage.images.is_empty() => (
            false,
            headline("UNKNOWN   the workload itself fails, with a signature that is ignored"),
        ),
        (_, None) => (true, headline("holds")),
    };
    for (finding, count) in others {
        let count = plural(*count, "failure");
        lines.push(format!("  also     {} ({count})", finding.anomaly.signature()));
    }
    lines.extend(report::coverage(sweep, &search));
    if passes { Ok(lines.join("\n")) } else { Err(lines.join("\n")) }
}

fn libtest_name(test: &Test) -> &'static str {
    test.name.split_once("::").map_or(test.name, |(_, rest)| rest)
}

/// Sweeps workloads until one has a failure, or the budget is used up.
#[expect(clippy::disallowed_methods, reason = "the time limits only the number of workloads")]
fn search<'a>(test: &Test, sweep: &'a Sweep, pool: &'a Pool) -> Search<'a> {
    let (mut search, began) = (Search::new(sweep, pool), Instant::now());
    for nth in 0.. {
        let seed = node::mix(test.campaign, nth);
        let (scenario, processes) = (test.name.to_owned(), workload::generate(sweep, seed));
        search.workload(&Case {
            version: VERSION,
            scenario,
            seed: Seed(seed),
            disk: Some(sweep.disk),
            posix: false,
            processes,
        });
        let has_failed = search.findings.iter().any(|(finding, _)| !sweep.is_aside(finding));
        let has_time = test.budget.is_some_and(|budget| began.elapsed() < budget);
        let has_more = nth + 1 < sweep.workloads.into() || has_time && sweep.expected.is_none();
        if search.is_over() || has_failed && sweep.expected.is_none() || !has_more {
            break;
        }
    }
    search
}

/// Shrinks and explains a finding, and saves it unless it was expected. Fails if it is flaky.
fn exhibit(test: &Test, sweep: &Sweep, pool: &Pool, found: Finding) -> Result<Vec<String>, String> {
    let signature = found.anomaly.signature();
    let repeats = |case: &Case| {
        let again = Start::first(case, sweep.is_log).follow(pool, &case.processes);
        matches!(again, Err(Stop::Failed(again)) if again.anomaly.signature() == signature)
    };
    let before = pool.runs();
    let small = repeats(&found.case).then(|| shrink::shrink(pool, sweep.is_log, found.clone()));
    let Some(small) = small.filter(|small| repeats(&small.case)) else {
        return Err(format!(
            "NONDETERMINISM   {}, but not when the case runs again",
            found.anomaly
        ));
    };
    let story = Story::of(pool, sweep.is_log, &small.case);
    let mut lines = vec![format!("{}   VIOLATED   {}", test.name, small.anomaly)];
    lines.extend(story.lines());
    let (count, runs) = (small.case.batches(), plural((pool.runs() - before) as usize, "run"));
    let batches = if count == 1 { "batch" } else { "batches" };
    lines.push(format!("  shrunk   to {count} {batches}, in {runs}"));
    lines.push(format!("  signature   {signature}"));
    let command = invocation::cargo_test(Some(libtest_name(test)));
    match &test.export {
        Some(directory) => {
            let result = saved::export(&story, directory);
            lines.push(format!(
                "  export   {}",
                result.unwrap_or_else(|why| format!("failed: {why}"))
            ));
        }
        None if story.image.is_empty() => {}
        None => lines.push(format!("  export   TRIBUNAL_EXPORT=crashed {command}")),
    }
    if sweep.expected.is_none() {
        lines.extend(save(test, &small, &story, command));
    }
    Ok(lines)
}

/// Saves a finding and its page, and returns the lines that say where.
fn save(test: &Test, finding: &Finding, story: &Story, command: String) -> Vec<String> {
    let text = match saved::to_text(finding, story) {
        Ok(text) => text,
        Err(why) => return vec![format!("  unsaved  {why}")],
    };
    let here = std::env::current_dir().unwrap_or_default();
    let shown = |path: &Path| path.strip_prefix(&here).unwrap_or(path).display().to_string();
    let mut lines = vec![match repro::keep(&repro::folder(&test.repros, test.name, None), &text) {
        Ok(path) if repro::read(&path).is_ok_and(|known| known == text) => {
            format!("  saved    {}", shown(&path))
        }
        Ok(path) => format!("  known    {}, another case of this signature", shown(&path)),
        Err(error) => format!("  unsaved  {error}"),
    }];
    let page = test.pages.join(format!("{}.html", repro::id(&text)));
    let verdict = Verdict::Violated(finding.anomaly.clone());
    // Failing to write the page is not a second failure.
    if saved::write_page(&page, test.name, &verdict, story, command).is_ok() {
        lines.push(format!("  view     {}", shown(&page)));
    }
    // Files saved in CI are discarded, so print the repro too.
    lines.extend(repro::in_ci().then_some(text));
    lines
}

/// A command on a saved case, as the command line passes it on.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Command {
    Replay { path: PathBuf },
    View { path: PathBuf, out: PathBuf },
    Export { path: PathBuf, out: PathBuf },
}

/// Runs a command, given as JSON. Returns its exit code and its output.
pub fn command(test: &Test, sweep: &Sweep, command: &str) -> (u8, String) {
    let command: Command = match serde_json::from_str(command) {
        Ok(command) => command,
        Err(error) => return (70, format!("the test program does not know this command: {error}")),
    };
    let (Command::Replay { path } | Command::View { path, .. } | Command::Export { path, .. }) =
        &command;
    let saved = match saved::load(path) {
        Ok(saved) => saved,
        Err(error @ ReproError::File { .. }) => return (74, error.to_string()),
        Err(error) => return (65, error.to_string()),
    };
    let pool = &Pool::new(libtest_name(test), sweep.deadline);
    let finding = saved::replay(pool, sweep.is_log, &saved);
    let story = Story::of(pool, sweep.is_log, finding.as_ref().map_or(&saved.case, |it| &it.case));
    let (code, result, verdict) = match finding {
        None if story.is_corrected() => (2, saved::DRIFTED, Verdict::Holds),
        None => (0, "passes", Verdict::Holds),
        Some(it) if it.is_unknown() => (2, "unknown", Verdict::Unknown(it.anomaly.message)),
        Some(it) if saved.matches(&it.anomaly) => (1, "reproduces", Verdict::Violated(it.anomaly)),
        Some(it) => (2, "drifted: it fails with another signature", Verdict::Violated(it.anomaly)),
    };
    let written = match &command {
        Command::Replay { .. } => {
            let story = story.lines().join("\n");
            return (code, format!("{story}\n  verdict  {verdict}\n  replay   {result}"));
        }
        Command::View { out, .. } => {
            let again = invocation::cargo_test(Some(libtest_name(test)));
            let written = saved::write_page(out, test.name, &verdict, &story, again);
            written.map(|()| out.display().to_string()).map_err(|error| error.to_string())
        }
        Command::Export { out, .. } => saved::export(&story, out),
    };
    written.map_or_else(|why| (74, why), |text| (0, text))
}
