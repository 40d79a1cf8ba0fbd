//! Tests your own async service under faults.
//!
//! Write a state machine as a [`Node`](crate::node::Node). A service that uses tokio's sockets and
//! tasks can be tested unchanged:
//!
//! ```no_run
//! use std::collections::BTreeSet;
//! use tribunal::prelude::{Just, Outcome, Verdict};
//! use tribunal::{Client, Failure, Trial};
//! # use std::{io, net::SocketAddr, path::PathBuf};
//! # async fn serve(_: SocketAddr, _: PathBuf) -> io::Result<()> { Ok(()) }
//! # async fn ask(_: SocketAddr) -> io::Result<u32> { Ok(0) }
//!
//! #[tribunal::test(seeds = 200, faults = "crash,cut,pause")]
//! async fn no_ticket_is_given_twice(trial: Trial) -> Verdict {
//!     let machine = trial.node("tickets"); // crashes, and starts again
//!     let folder = machine.folder(); // what survives that
//!     machine.serve(move |address| serve(address, folder.clone()));
//!
//!     // Three clients. An error is an unknown outcome: `?` says so.
//!     let next = async |client: Client, _| Ok::<_, Failure>(ask(client.server).await?);
//!     let history = trial.clients(3, || Just("next".to_owned()), next).await;
//!     trial.heal().await;
//!
//!     let mut given = BTreeSet::new();
//!     for operation in history.operations() {
//!         if let Outcome::Ok(number) = operation.outcome
//!             && !given.insert(*number)
//!         {
//!             return Verdict::violated("tickets", "given twice", format!("number {number}"));
//!         }
//!     }
//!     Verdict::Holds
//! }
//! ```
//!
//! A failed assertion is a finding too. So is a node that panics or exits, and a test body that is
//! stuck. A run that reaches a limit of the harness, such as its real time, is unknown.
//!
//! tokio, axum, hyper, reqwest and embedded databases run unchanged. In a trial, a simulated kernel
//! answers the system calls for time, randomness, sockets, files and threads from the case's seed.
//! `docs/reference/services.md` in Tribunal's repository lists the options and the faults, and
//! `docs/reference/linux.md` what is not simulated.
//!
//! Each case runs in its own process. A failing one is shrunk, saved below `tests/repros`, and run
//! first from then on. `tribunal replay`, `view` and `shrink` accept its file. `TRIBUNAL_SEED=0x…`
//! runs one case and shows its nodes' output. `TRIBUNAL_SEEDS` sets the number of cases,
//! `TRIBUNAL_CAMPAIGN` selects other ones, and `TRIBUNAL_BUDGET` sets a time limit.
//!
//! Below each verdict, the trial prints what it did not test.

pub use service::roles::Target;
pub use service::{Client, Ending, Failure, Judgement, KINDS, Machine, NOT_EXERCISED, Trial};
pub use service::{DiskModel, Options, Request};

use crate::explored::{Again, Explored, Show, root, trial};
use crate::overrides::has_time_budget;
use explorer::{Broken, Budget, Expected, Narrow, SeedToken, repro};
use service::roles::{
    self, ARGUMENTS, CASE, COMMAND, DEBUG, ROLE, TRIAL, TestResult, exit, open, within,
};
use service::{Limits, report};
use std::future::Future;
use std::io::Error;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// The settings that `#[tribunal::test]` collects, besides its [`Options`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Test {
    /// The test's path, starting with the crate's name.
    pub name: &'static str,
    /// The package's name.
    pub package: &'static str,
    /// The package's folder.
    pub manifest: &'static str,
    /// The test program that contains it.
    pub target: Target,
    /// The number of cases to run.
    pub seeds: u64,
    /// The maximum number of calls in a case.
    pub calls: u16,
    /// The wall-clock time limit of a case, in seconds.
    pub deadline_s: u64,
    /// The kinds of faults, separated by commas. Empty selects the default kinds.
    pub faults: &'static str,
    /// The package features that it needs, separated by commas.
    pub features: &'static str,
    /// The folder for its repros, relative to the package.
    pub repros: &'static str,
    /// Whether the test expects a violation.
    pub violated: bool,
    /// Whether to shrink a failing case.
    pub shrink: bool,
}

/// Identifies the test program that is being compiled, from cargo's environment variables.
pub const fn target(
    crate_name: &'static str,
    binary: Option<&'static str>,
    scratch: Option<&'static str>,
) -> Target {
    match (scratch, binary) {
        // Cargo sets `CARGO_TARGET_TMPDIR` only for integration tests.
        (Some(_), _) => Target::Test(crate_name),
        (None, Some(binary)) => Target::Binary(binary),
        (None, None) => Target::Library,
    }
}

/// Runs a test. It starts the test program again to run the trial, and reports the result. In that
/// second process, it runs the trial itself.
///
/// # Panics
/// If the trial cannot run, or its verdict is not the expected one.
#[track_caller]
pub fn test<F, Fut>(test: &Test, body: F)
where
    F: Fn(Trial) -> Fut + Sync,
    Fut: Future<Output: Judgement>,
{
    test_with(test, &Options::default(), body);
}

/// Like [`test()`], with further settings.
///
/// # Panics
/// If the trial cannot run, or its verdict is not the expected one.
#[track_caller]
pub fn test_with<F, Fut>(test: &Test, options: &Options, body: F)
where
    F: Fn(Trial) -> Fut + Sync,
    Fut: Future<Output: Judgement>,
{
    match tell_with(test, options, body) {
        Ok(text) => println!("{}", explorer::printable(&text)),
        Err(text) => panic!("{}", explorer::printable(&text)),
    }
}

/// Like [`test()`], but returns the report as text.
///
/// # Errors
/// The report, if the trial cannot run or its verdict is not the expected one.
pub fn tell<F, Fut>(test: &Test, body: F) -> Result<String, String>
where
    F: Fn(Trial) -> Fut + Sync,
    Fut: Future<Output: Judgement>,
{
    tell_with(test, &Options::default(), body)
}

/// Like [`tell`], with further settings.
///
/// # Errors
/// The report, if the trial cannot run or its verdict is not the expected one.
pub fn tell_with<F, Fut>(test: &Test, options: &Options, body: F) -> Result<String, String>
where
    F: Fn(Trial) -> Fut + Sync,
    Fut: Future<Output: Judgement>,
{
    if variable(ROLE).is_some() {
        service::configure(*options);
    }
    let checked = service::supported().and_then(|()| service::kinds(test.faults));
    checked.map_err(|why| format!("{}: {why}", test.name))?;
    let result = run(test, &body);
    if result.passes { Ok(result.text) } else { Err(result.text) }
}

#[expect(clippy::disallowed_methods, reason = "a test entry point may read the environment")]
fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok()
}

fn run<F, Fut>(test: &Test, body: &F) -> TestResult
where
    F: Fn(Trial) -> Fut + Sync,
    Fut: Future<Output: Judgement>,
{
    match variable(ROLE).as_deref() {
        Some(CASE) => exit(exit_code(service::answer(body))),
        Some(TRIAL) => exit(exit_code(open(TRIAL).and_then(|mut host| {
            let result = catch_unwind(AssertUnwindSafe(|| run_campaign(test, body)));
            host.send(&result.map_err(|_| Error::other("a panic, see above"))?)
        }))),
        Some(COMMAND) => exit(command(test, &body)),
        Some(DEBUG) => exit(debug(body)),
        _ => roles::trial(test.name, test.manifest).unwrap_or_else(|why| {
            let text = format!("{}: {why}", test.name);
            TestResult { passes: false, text }
        }),
    }
}

/// Runs a saved case in this process, for `tribunal debug`. Returns the exit code.
fn debug<F, Fut>(body: &F) -> i32
where
    F: Fn(Trial) -> Fut + Sync,
    Fut: Future<Output: Judgement>,
{
    match service::run_in_process(body, variable(ARGUMENTS).unwrap_or_default().as_ref()) {
        Ok(verdict) => {
            println!("\n  verdict  {}", explorer::printable(&verdict.to_string()));
            if verdict.holds() { 0 } else { 2 - i32::from(verdict.is_violated()) }
        }
        Err(why) => {
            eprintln!("tribunal: {why}");
            65
        }
    }
}

/// Converts a role's result to an exit code. The parent process reports any error.
fn exit_code(result: std::io::Result<()>) -> i32 {
    i32::from(result.is_err())
}

/// Runs a command, such as `replay`, on the test's saved cases.
fn command<F, Fut>(test: &Test, body: &F) -> i32
where
    F: Fn(Trial) -> Fut + Sync,
    Fut: Future<Output: Judgement>,
{
    let done = declare(test, body, false).and_then(|(service, engine)| {
        let text = variable(ARGUMENTS).unwrap_or_default();
        let command = roles::Command::take(&text).map_err(|error| error.to_string())?;
        let words = command.words.into_iter().map(Into::into);
        Ok(cli::run_on(engine, &vec![Box::new(service)], words))
    });
    done.map_or_else(
        |why| {
            eprintln!("tribunal: {}: {why}", test.name);
            70
        },
        i32::from,
    )
}

/// Returns the service that a test declares, and the engine for its cases.
fn declare<F, Fut>(
    test: &Test,
    body: &F,
    loud: bool,
) -> Result<(service::Service, Arc<dyn explorer::Engine>), String>
where
    F: Fn(Trial) -> Fut + Sync,
    Fut: Future<Output: Judgement>,
{
    let limits = Limits { deadline: Duration::from_secs(test.deadline_s), loud };
    let (mut service, engine) = service::campaign(test.name, body, limits)?;
    service.faults = service::kinds(test.faults)?;
    service.calls = test.calls;
    if test.violated {
        service.expected = Expected::Violated;
    }
    Ok((service, engine))
}

fn run_campaign<F, Fut>(test: &Test, body: &F) -> TestResult
where
    F: Fn(Trial) -> Fut + Sync,
    Fut: Future<Output: Judgement>,
{
    match explore(test, body) {
        Err(text) => TestResult { passes: false, text },
        Ok(explored) => conclude(test, &explored),
    }
}

fn explore<F, Fut>(test: &Test, body: &F) -> Result<Explored, String>
where
    F: Fn(Trial) -> Fut + Sync,
    Fut: Future<Output: Judgement>,
{
    let only = variable("TRIBUNAL_SEED").map(|seed| seed.parse::<SeedToken>()).transpose()?;
    let (service, engine) = declare(test, body, only.is_some())?;
    let narrow = Narrow { engine: Some(engine), ..Narrow::default() };
    // In a nightly search, a common failure must not hide the rarer ones.
    let first = test.violated || !has_time_budget();
    let budget = Budget { narrow, first, ..Budget::seeds(test.seeds) };
    let again = Again::Test(within(test.name).to_owned());
    let kept = Path::new(test.manifest).join(test.repros);
    let repros = if repro::in_ci() { root() } else { kept.clone() };
    let show =
        Show { shrinking: test.shrink, slow: service.runs_programs, again, alone: only, call: 1 };
    let mut explored = trial(&service, &budget, &kept, repros, show);
    // A campaign in which no operation succeeded already has the more basic reason.
    if only.is_none() && explored.report.operations.1 > 0 {
        let reasons = report::vacuous(&explored.report);
        explored.report.vacuous.splice(..0, reasons);
    }
    explored.report.vacuous.iter_mut().for_each(report::explain_refused);
    Ok(explored)
}

/// Formats a campaign's report, and decides whether the test passes.
fn conclude(test: &Test, explored: &Explored) -> TestResult {
    let report = &explored.report;
    let mut lines = Vec::new();
    let passes = if let Some(first) = explored.contradicted.first() {
        lines.push(first.clone());
        false
    } else if let Some(broken) = &report.broken {
        lines.push(format!("{}   {}", test.name, why_broken(broken)));
        false
    } else if let (false, Some(exhibit)) = (test.violated, &explored.exhibit) {
        lines.push(explored.tell(exhibit));
        if has_time_budget() {
            lines.extend(explored.save_later_findings());
        }
        false
    } else {
        match &explored.exhibit {
            Some(exhibit) => lines.extend(Explored::show(exhibit)),
            None if explored.open.is_empty() => {
                lines.push(format!("{}   {}", test.name, explored.verdict()));
            }
            None => {
                lines.push(format!("{}   {} in new cases", test.name, explored.verdict()));
                lines.extend(explored.open.iter().map(|line| format!("  open     {line}")));
                explored.warn_of_open_cases();
            }
        }
        report.is_expected()
    };
    lines.extend(explored.exhibit.as_ref().and_then(report::note));
    lines.push(summary(explored));
    lines.extend(report::coverage(report));
    lines.extend(report::limits(report));
    if let Some(warning) = report::stray_writes(report).filter(|_| passes && !test.violated) {
        crate::saved::warn(&format!("{}: nodes wrote {warning}", test.name));
    }
    let text = lines.join("\n");
    TestResult { passes, text }
}

fn why_broken(broken: &Broken) -> String {
    match broken {
        Broken::Nondeterminism { seed, event } => format!(
            "NONDETERMINISM   two runs of seed {seed} differ at {event}: \
             `tribunal doctor` looks for the cause"
        ),
        Broken::File { seed, reason } => {
            format!("an operation of seed {seed} cannot be saved and read back unchanged: {reason}")
        }
    }
}

/// Formats the number of cases, and how often each kind of fault hit a call.
fn summary(explored: &Explored) -> String {
    let report = &explored.report;
    let faults = report
        .faults
        .iter()
        .map(|(kind, tally)| format!("{kind} {}/{}", tally.effective, tally.drawn));
    let faults: Vec<String> = faults.collect();
    let (begun, ok) = report.operations;
    format!(
        "  tried    {}, {ok} of {begun} operations ok · cases in which each fault hit a \
         call: {}",
        explorer::story::plural(report.cases as usize, "case"),
        if faults.is_empty() { "no fault".to_owned() } else { faults.join(", ") },
    )
}
