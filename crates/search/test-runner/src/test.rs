//! Runs a `#[tribunal::test]` or a `tribunal.toml`.
//!
//! The test that cargo runs only starts its program again, and prints the report. That second
//! process replays the saved cases, searches, shrinks and saves. It also answers the command line.
//! [`process_pool::test_program`] defines the roles and the requests.

use crate::caller::Caller;
use crate::conclusion::Conclusion;
use crate::explored::{self, Plan};
use crate::overrides::UNLIMITED;
use crate::watch::{Outlook, TICK, print};
use crate::{Scope, exit};
use explorer::Exceptions as _;
use explorer::abandon::{GRACE_PERIOD, abandon_runs, unless_abandoned};
use explorer::subject::{Error, Export, SavedCase, Subject, ticking};
use explorer::{Budget, Effort, Verdict, field, repro};
use process_pool::child::{Host, on_hangup};
use process_pool::test_program::{
    ARGUMENT, Part, Request, Response, Role, Search, Searched, TestProgram, libtest_name,
};
use std::io::{self, Write as _};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// How long a process may take to save and report its results, after its host has hung up.
const STOP_TIME: Duration = Duration::from_secs(120);

/// The time between two progress lines of `why`.
const EXPLAIN_INTERVAL: Duration = Duration::from_secs(10);

/// Set when the process that sent the request has hung up, as it does on Ctrl-C.
static STOP: AtomicBool = AtomicBool::new(false);
/// Set once there may be results to report after a hangup. A system that is starting has none.
static REPORTING: AtomicBool = AtomicBool::new(false);

/// A test of a service, a store or a system.
pub trait Test {
    /// Returns the test's path, starting with the crate's name, or the name of a system's file.
    fn name(&self) -> &str;

    /// Returns the test's own settings, with those of the environment applied.
    fn settings(&self) -> Settings;

    /// Returns whether its search goes on after a failure, even without `--keep-going`.
    fn keeps_going(&self) -> bool {
        false
    }

    /// Returns what its search tells the progress lines.
    fn outlook(&self) -> Arc<Outlook> {
        Arc::default()
    }

    /// Builds what the test runs. If that `is_optional`, a missing builder is only a warning.
    ///
    /// # Errors
    /// If the build fails.
    fn build(&self, _is_optional: bool) -> Result<(), Error> {
        Ok(())
    }

    /// Prepares the subject, and passes it to `work` with the budget for its searches. With `loud`,
    /// the code under test shows its output.
    fn with_subject(
        &self,
        budget: Budget,
        loud: bool,
        work: &mut dyn FnMut(&dyn Subject, Budget),
    ) -> Result<(), Error>;

    /// Runs cases for the parent process, until it hangs up.
    fn serve_cases(&self) -> io::Result<()>;

    /// Runs a saved case in this process, without a time limit.
    fn debug(&self, path: &Path) -> Result<Verdict, String>;

    /// Returns the function that ends this process, even after the code under test has called
    /// `std::process::exit` in a simulation.
    fn exit(&self) -> fn(i32) -> !;
}

/// The settings of a [`Test`].
pub struct Settings {
    /// The limits of its search.
    pub budget: Budget,
    /// Whether it should hold.
    pub expects_pass: bool,
    /// The start of the signature of the failure that it expects, if that is given.
    pub expected: Option<String>,
    /// Whether a failure is shrunk.
    pub shrinks: bool,
    /// The seed of the only case to run.
    pub seed: Option<String>,
    /// The directory with the committed cases.
    pub saved: PathBuf,
    /// The directory in which the search runs, if it matters.
    pub package: Option<PathBuf>,
}

/// Prints the report of a test that passes, and panics with that of any other.
#[track_caller]
pub fn conclude(report: Result<String, String>) {
    match report {
        Ok(text) => println!("{}", explorer::printable(&text)),
        Err(text) => panic!("{}", explorer::printable(&text)),
    }
}

/// Runs a test, and returns its report, as an error if it fails. In a process that was started in
/// a role, plays that role and exits.
#[expect(clippy::disallowed_methods, reason = "a test entry point may read the environment")]
pub fn run(test: &dyn Test) -> Result<String, String> {
    crate::nested::decline_if_simulated();

    let argument = std::env::var(ARGUMENT).unwrap_or_default();
    let result = match Role::current() {
        None => {
            let own =
                TestProgram { package: test.settings().package, ..TestProgram::own(test.name()) };
            let searched =
                own.search(Search::default(), &STOP).map_err(|error| error.to_string())?;
            return if searched.passes { Ok(searched.text) } else { Err(searched.text) };
        }
        // The parent process reports these errors.
        Some(Role::Subject) => Ok(u8::from(serve_request(test).is_err())),
        Some(Role::ForkServer) => Ok(u8::from(test.serve_cases().is_err())),
        Some(Role::Debug) => test.debug(argument.as_ref()).map(|verdict| {
            println!("{}", explorer::printable(&field!("verdict", "{verdict}").below()));
            exit::of(&verdict)
        }),
        Some(Role::Exec) => Err("`exec` needs the case of a tribunal.toml".to_owned()),
    };
    let code = result.unwrap_or_else(|why| {
        print(&format!("tribunal: {why}"));
        65
    });
    let _closed = io::stdout().flush();
    test.exit()(code.into())
}

/// Answers the one request of the role [`Role::Subject`].
fn serve_request(test: &dyn Test) -> io::Result<()> {
    let host = Role::Subject.connect()?;
    let Some((request, _)) = host.receive::<Request>()? else { return Ok(()) };
    let (exit, is_search) = (test.exit(), matches!(request, Request::Search(_)));
    REPORTING.store(matches!(request, Request::Shrink(..)), Ordering::Relaxed);
    on_hangup(move || {
        STOP.store(true, Ordering::Relaxed);
        if is_search {
            std::thread::sleep(GRACE_PERIOD);
            abandon_runs();
        }
        if REPORTING.load(Ordering::Relaxed) {
            std::thread::sleep(STOP_TIME);
        }
        exit(1)
    });
    let response = catch_unwind(AssertUnwindSafe(|| respond(test, &request, &host)));
    let response = response.map_err(|_| io::Error::other("a panic"))?;
    let response = response.unwrap_or_else(Response::Failed);
    host.send(&response, &[]).inspect_err(|_| {
        // Ctrl-C has ended the test that would have printed the report.
        if let Response::Searched(searched) = &response {
            print(&format!("\n{}", searched.text));
        }
    })
}

fn respond(test: &dyn Test, request: &Request, host: &Host) -> Result<Response, Error> {
    if matches!(request, Request::Build) {
        return test.build(true).map(|()| Response::Built);
    }
    let mut settings = test.settings();
    if let Request::Search(search) = request {
        settings.apply(search, test.keeps_going());
        if !search.no_build {
            test.build(false)?;
        }
    }
    let loud = settings.seed.is_some() && matches!(request, Request::Search(_));
    let mut response = Err(Error::Internal("the test has no subject".into()));
    let prepared = test.with_subject(settings.budget.clone(), loud, &mut |subject, budget| {
        let cases = subject.cases();
        response = match request {
            Request::Search(flags) => search(subject, budget, &settings, flags, test.outlook())
                .map(|searched| Response::Searched(Box::new(searched))),
            Request::Replay(case, once) => {
                cases.replay(case, *once).map(|replay| Response::Replayed(Box::new(replay)))
            }
            Request::Check(case, once, limit) => {
                cases.check(case, *once, *limit).map(|checked| Response::Checked(Box::new(checked)))
            }
            Request::Shrink(case, time) => {
                let effort = &Effort { time: *time, ..Effort::default() };
                let report = |_| {
                    effort.stop.fetch_or(STOP.load(Ordering::Relaxed), Ordering::Relaxed);
                    let counters = [&effort.runs, &effort.calls, &effort.faults];
                    let progress = counters.map(|counter| counter.load(Ordering::Relaxed));
                    let _gone = host.send(&Response::Shrinking(progress), &[]);
                };
                let shrunk = ticking(TICK, report, || cases.shrink(case, effort));
                shrunk.map(|counterexample| Response::Shrunk(counterexample.map(Box::new)))
            }
            Request::Build => unreachable!("a build needs no subject"),
            Request::Refit(case) => cases.refit(case).map(Response::Text),
            Request::Why(case) => {
                let report =
                    |_| print(&format!("{}: rerunning the case to explain it", subject.name()));
                ticking(EXPLAIN_INTERVAL, report, || cases.why(case))
                    .map(|why| Response::Explained(why.map(Box::new)))
            }
            Request::Export(case, export) => cases.export(case, export).map(Response::Text),
        };
    });
    prepared.and(response)
}

impl Settings {
    /// Overrides the settings with the flags of `tribunal explore`.
    fn apply(&mut self, flags: &Search, keeps_going: bool) {
        let budget = &mut self.budget;
        budget.seeds = flags.seeds.or(flags.time.map(|_| UNLIMITED)).unwrap_or(budget.seeds);
        budget.time = flags.time.or(budget.time);
        budget.campaign = flags.campaign.or(budget.campaign);
        budget.jobs = flags.jobs.or(budget.jobs);
        budget.narrow.faults = flags.faults;
        budget.except.extend(flags.except.iter().cloned());
        // In a long search, a common failure must not hide the rarer ones.
        let keeps_going = keeps_going || flags.keep_going || budget.time.is_some();
        budget.first = flags.first || !self.expects_pass || !keeps_going;
        self.shrinks &= !flags.no_shrink;
        self.seed = flags.seed.clone().or(self.seed.take());
    }
}

fn search(
    subject: &dyn Subject,
    budget: Budget,
    settings: &Settings,
    flags: &Search,
    outlook: Arc<Outlook>,
) -> Result<Searched, Error> {
    let Settings { expects_pass, shrinks, seed, saved, .. } = settings;
    let invalid = |why| Error::Unsupported(format!("TRIBUNAL_SEED: {why}"));
    let scope = match (seed, &flags.part) {
        (Some(seed), _) => Scope::Seed(seed.parse().map_err(invalid)?),
        (None, Part::Whole) => Scope::Whole,
        (None, Part::Shard(shard)) => Scope::Shard(*shard),
        (None, Part::Merge(shards)) => Scope::Merge(shards.clone()),
    };
    let caller = match flags.typed.clone() {
        Some(typed) => Caller::Command(typed),
        None => Caller::Test {
            name: libtest_name(&subject.name()).to_owned(),
            rerun: flags.rerun.clone(),
        },
    };
    let default_repros = || if repro::in_ci() { caller.temporary_repros() } else { saved.clone() };
    let is_command = flags.typed.is_some();
    let also_saved = flags.repros.iter().filter(|folder| is_command && *folder != saved);

    // `--first`, and a test that expects a failure, ask for just one, whatever its kind.
    let wants_worst = is_command && *expects_pass && !flags.first;
    let budget = if wants_worst { budget.past_replies() } else { budget };

    let plan = Plan {
        budget: budget.clone(),
        scope,
        expects_pass: *expects_pass,
        shrink_time: shrinks.then(|| subject.shrink_time(*expects_pass)),
        saved: [saved].into_iter().chain(also_saved).cloned().collect(),
        // A long search is for new failures.
        stops_at_saved: is_command
            && budget.time.is_none()
            && *expects_pass
            && matches!(flags.part, Part::Whole),
        repros: flags.repros.clone().unwrap_or_else(default_repros),
        outlook,
        caller,
    };

    REPORTING.store(true, Ordering::Relaxed);
    // A merge fails only because of its shards.
    let refuse = if let Scope::Merge(_) = plan.scope { Error::Invalid } else { Error::Unsupported };
    let explored = explored::run(subject, plan, &STOP).map_err(refuse)?;
    let summary = subject.summary(&explored.report, explored.counterexample.as_ref());
    let mut searched =
        Conclusion { explored: &explored, settings, budget: &budget, summary }.report()?;
    if let Some((counterexample, to)) =
        explored.counterexample.zip(std::env::var_os("TRIBUNAL_EXPORT"))
    {
        let case = SavedCase { path: "the failure".into(), text: counterexample.repro };
        let export = Export { machine: None, crash: None, to: to.into() };
        let exported = unless_abandoned(|| subject.cases().export(&case, &export));
        let exported = exported.unwrap_or(Err(Error::Interrupted));
        let exported = exported.unwrap_or_else(|error| format!("failed: {error}"));
        searched.text += &field!("export", "{exported}").below();
    }
    Ok(searched)
}
