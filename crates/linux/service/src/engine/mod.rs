//! The engine for services. It generates cases from what the test's body declares, and runs each in
//! a new process, forked from a fork server that runs the same test binary.
//!
//! This file has the entry points, which start an engine or run one saved case in this process.
//! `processes` sends runs to the fork servers, and `purposes` chooses the kind of run.

mod controls;
pub(crate) mod inputs;
mod late_clients;
mod liveness;
mod losses;
mod notes;
mod prepare;
mod processes;
mod purposes;
pub(crate) mod requests;
mod reruns;
mod server;

pub use prepare::prepare;
pub use processes::Processes;
pub use server::answer;

use crate::execution;
use crate::job::{Job, REPORT_TIME};
use crate::protocol::{Attempt, Course, Detail, Opening, Patience, Prepared, Shown};
use crate::scenario::races::Plan;
use crate::scenario::sites::SiteSweep;
use crate::scenario::{self, FirstRun};
use crate::test::{Recovery, Source, Test};
use crate::trial::{Body, Trial};
use checkers::Verdict;
use explorer::subject::{Error, SavedCase};
use process_pool::Pool;
use process_pool::command::PROXY_VARIABLES;
use process_pool::test_program::{LineKind, Role, TestProgram, outputs, stops};
use processes::{Mode, Pools};
use requests::judging::Judge;
use std::hash::{Hash as _, Hasher as _};
use std::io::Read as _;
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;
use world::{Digest, Faults};

pub use crate::scenario::Service;

/// A case may take this many times as long as the *first run*, which runs the test's body without
/// faults to learn what it declares. A case needs longer, because its machines restart.
const FIRST_RUNS_PER_CASE: u32 = 8;
/// The leading bytes of a binary that [`build_id`] hashes. They include the linker's build id.
const BINARY_HEAD_LEN: usize = 4096;

/// Opens the standard error of a new fork server.
type OpenStream = fn() -> Stdio;

/// The settings for a case's process.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Limits {
    /// The wall-clock time limit. Most cases take a few milliseconds.
    pub deadline: Duration,
    /// Whether the command runs one seed, and shows the nodes' output.
    pub loud: bool,
    /// The machine whose programs' system calls are printed: in the run that collects the body's
    /// declarations, and in the first case.
    pub strace: Option<String>,
    /// The kinds of faults to allow on the machines that have no list of their own. `None` sets no
    /// limit.
    pub unlisted_faults: Option<Faults>,
}

/// Returns the service that a test's body declares, and the engine for its cases. A system passes
/// the result of [`prepare()`], and the judge of its `[requests]`.
///
/// # Errors
/// If the body never starts its clients, or `TRIBUNAL_SNAPSHOTS` is invalid.
pub fn start(
    test: &Test,
    body: Body<'_>,
    mut limits: Limits,
    prepared: Option<(Prepared, Vec<u8>)>,
    judge: Option<Arc<dyn Judge>>,
) -> Result<(Service, Arc<Processes>), Error> {
    let name = &test.name;
    let mut preparation = FirstRun::default();
    if let Some((Prepared { names, run, .. }, disks)) = prepared {
        execution::import_disks(names, &disks).map_err(Error::NotStarted)?;
        preparation = run;
    }

    // The command line may change the working directory later, so record it now.
    let program = TestProgram { package: std::env::current_dir().ok(), ..TestProgram::own(name) };
    let mode = Mode::from_env().map_err(Error::Unsupported)?;
    execution::hide_outputs(outputs());

    #[expect(clippy::disallowed_methods, reason = "deadlines are in real time")]
    let began = std::time::Instant::now();
    let mut service = declare(test.resuming(preparation.date), body, &limits)
        .map_err(|why| Error::NotStarted(format!("{name}: {why}")))?;

    // The setup steps ran in another process, but their results count as part of the first run.
    service.first_run.failures.splice(..0, preparation.failures);
    service.first_run.facts.extend(preparation.facts);
    service.first_run.marks.extend(preparation.marks);

    if service.test.times.adapts_deadline {
        let needed = Duration::from_secs((FIRST_RUNS_PER_CASE * began.elapsed()).as_secs());
        limits.deadline = limits.deadline.max(needed);
    }
    for group in &mut service.groups {
        group.faults = group.faults.or(limits.unlisted_faults);
    }

    // A Rust test performs its steps in the first run.
    let resumes_at = preparation.date.or(service.first_run.date);
    let servers = fork_servers(program, test, resumes_at, service.is_solo).map_err(Error::File)?;
    let pools = Pools {
        quiet: servers(Stdio::null),
        loud: servers(Stdio::inherit),
        warm: servers(Stdio::null),
        usual: servers(Stdio::null),
        other: servers(Stdio::null),
    };
    let engine = Arc::new(Processes::new(limits, pools, &service, mode, judge));

    // A test without machines also enumerates its thread schedules. Planning those needs runs, so
    // the plan gets access to the engine.
    if service.has_only_tester() {
        let engine = engine.clone();
        let survey = move |case: &_| engine.run_cold(case, Detail::Data).insight.survey;
        service.plan = Some(Plan::new(survey));
    } else if service.workload.clients > 0 && test.policy().has_sites_and_gaps {
        let engine = engine.clone();
        let trace = move |case: &_| {
            let ran = engine.run_cold(case, Detail::Data);
            ran.outcome.verdict.holds().then_some(ran.insight)
        };
        service.sites = Some(SiteSweep::new(trace));
    }
    Ok((service, engine))
}

/// Stores the prepared disks, and returns a function that creates a pool of fork servers for them.
/// That function's argument opens the servers' standard error.
fn fork_servers(
    program: TestProgram,
    test: &Test,
    resumes_at: Option<u64>,
    is_solo: bool,
) -> Result<impl Fn(OpenStream) -> Pool + use<>, String> {
    let unstored = |error| format!("the prepared disks' temporary file: {error}");
    let disks = Arc::new(execution::store_disks().map_err(unstored)?);

    // Closures inherit the fork server's environment, so remove the proxy variables that the test
    // does not pass on. A system's programs get only the variables that its file passes on anyway.
    let is_passed =
        |name: &str| test.environment.variables.iter().any(|(passed, _)| passed == name);
    let mut proxies = PROXY_VARIABLES.to_vec();
    proxies.retain(|name| test.policy().hosts_closures && !is_passed(name));

    Ok(move |stderr: OpenStream| {
        let program = program.clone();
        let disks = disks.clone();
        let proxies = proxies.clone();
        Pool::new(move || {
            let mut server = program.start(Role::ForkServer, |command| {
                execution::disable_aslr(command.stderr(stderr()));
                for name in &proxies {
                    command.env_remove(name);
                }
                // A backtrace reads files, so a saved case would depend on these variables.
                if is_solo {
                    command.env_remove("RUST_BACKTRACE").env_remove("RUST_LIB_BACKTRACE");
                }
            })?;

            let stored =
                disks.as_ref().as_ref().map(|file| (file.names.clone(), file.path.clone()));
            let opening = Opening::Serve(stored, execution::export_images(), resumes_at);
            server.send(&opening, &crate::recording::export())?;

            // Until the server confirms, it could buffer a request that is meant for its child.
            server.receive::<()>(REPORT_TIME).map(|_| server)
        })
    })
}

/// Returns the name and the fingerprint of the file that defines a test.
fn source_of(test: &Test) -> Option<(String, u64)> {
    match test.policy().source {
        Source::Code => Some(("the test's binary".to_owned(), build_id()?)),
        Source::File => {
            let mut digest = Digest::default();
            digest.write(&std::fs::read(&test.name).ok()?);
            Some((test.name.clone(), digest.value()))
        }
    }
}

/// Returns a fingerprint of this program.
pub fn build_id() -> Option<u64> {
    let mut digest = Digest::default();
    // Reading all of a binary would take longer than shrinking.
    let mut binary = std::fs::File::open(std::env::current_exe().ok()?).ok()?;
    let mut start = [0; BINARY_HEAD_LEN];
    binary.read_exact(&mut start).ok()?;
    (binary.metadata().ok()?.len(), start).hash(&mut digest);
    Some(digest.value())
}

/// Runs the body without faults to learn what it declares, and checks the name in `limits.strace`.
fn declare(test: Test, body: Body<'_>, limits: &Limits) -> Result<Service, String> {
    let service = execution::declare(
        &|shared| body(Trial::on(shared)),
        test,
        Some(limits.deadline),
        limits.strace.as_deref(),
    )?;

    let Some(traced) = limits.strace.as_deref() else { return Ok(service) };
    let groups = service.groups.iter().map(|group| &*group.name);
    let names: Vec<_> = groups.chain(["client"]).collect();

    // A machine is named after its group, with or without a number: `db` or `db-2`.
    let group = traced.rsplit_once('-').map_or(traced, |(group, _)| group);
    if !names.contains(&traced) && !names.contains(&group) {
        return Err(format!("cannot trace {traced:?}: expected one of {}", names.join(", ")));
    }
    Ok(service)
}

/// Runs a saved case in this process, with no time limit, and returns its verdict. This is for
/// debuggers.
///
/// # Errors
/// If the file is not a saved case of a service.
pub fn run_in_process(test: &Test, body: Body<'_>, path: &Path) -> Result<Verdict, String> {
    // Statics such as tokio's would carry over from one run to the next, so another process
    // prepares the disks.
    let (prepared, disks) = prepare(test, None)?;
    execution::import_images(prepared.images.clone())?;

    let stops = stops()?;
    if stops.iter().any(|stop| stop.kind == LineKind::Log) {
        execution::capture_logs();
    }
    execution::set_stops(stops);
    run_here(test, body, path, (prepared, disks), Shown { echo: true, ..Shown::default() })
}

/// Like [`run_in_process`], without the programs' output. The images must be loaded.
///
/// # Errors
/// As for [`run_in_process`].
pub fn inspect(
    test: &Test,
    body: Body<'_>,
    path: &Path,
    prepared: Option<(Prepared, Vec<u8>)>,
) -> Result<Verdict, String> {
    run_here(test, body, path, prepared.map_or_else(|| prepare(test, None), Ok)?, Shown::default())
}

/// Runs the saved case at `path` in this process, on the prepared disks.
fn run_here(
    test: &Test,
    body: Body<'_>,
    path: &Path,
    (Prepared { names, run, .. }, disks): (Prepared, Vec<u8>),
    shown: Shown,
) -> Result<Verdict, String> {
    let saved = SavedCase::read(path).map_err(|error| error.to_string())?;
    let saved = scenario::parse(&saved);
    let saved = saved.map_err(|error| error.to_string())?;

    execution::import_disks(names, &disks)?;
    execution::hide_outputs(outputs());
    if test.is_journey() {
        prepare::record(&test.name, run.date)?;
    }

    let mut job = Job {
        case: saved.case,
        test: Arc::new(test.resuming(run.date)),
        course: Course::Planned,
        attempt: Attempt::default(),
        detail: Detail::Outcome,
        deadline: None,
        snapshots: None,
    };
    job.attempt.has_late_clients = late_clients::are_needed(&job)?;

    // This process cannot repeat the run with more time, so the final checks get all of it now.
    if test.policy().recovery == Recovery::FinalChecks {
        job.attempt.patience = Patience::Waits;
    }

    // Report a suspected hang as a violation without running controls. The case was saved as a
    // failure, so the engine has already found no excuse for it.
    let ran = execution::run(&|shared| body(Trial::on(shared)), job, shown, None);
    let suspicion = ran.liveness.suspicions.into_iter().next();
    Ok(suspicion.map_or(ran.outcome.verdict, |suspicion| Verdict::Violated(suspicion.anomaly)))
}
