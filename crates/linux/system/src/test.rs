//! Turns a `tribunal.toml` into a test that the test runner can search, replay and debug.
//!
//! The command line starts this binary again as the *test program*, with a role: to search, to run
//! cases for another process, or to run a command in a saved case. Before a search, the disks are
//! prepared, and a *first run* without faults shows that the system starts and how long it takes.
//!
//! The search mixes random cases with those of a systematic search, which tries one fault at each
//! step of a call. A journey has such a search of its own.

use crate::config::file::{Expected, File};
use crate::config::{System, containers, load, vary, warnings};
use crate::requests::journey::Journey;
use crate::requests::journey_sweep::JourneySweep;
use crate::requests::judge::SerialJudge;
use crate::sweep::SystemSweep;
use crate::{command, exec, maelstrom, prepared, reach, settings, shell, workload};
use explorer::subject::{Error, Subject, ticking};
use explorer::{Budget, Verdict, signature};
use process_pool::command::TestCommand;
use process_pool::test_program::{ARGUMENT, Exec, Role};
use service::Processes;
use service::driver::Assertions;
use service::driver::{Driver, Fact, mask_signature, masked, set_project_root};
use service::{Limits, Prepared, Service, Trial};
use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use test_runner::{Outlook, Settings};
use world::Faults;

/// The files through which programs report.
pub(crate) const REPORT_FILES: [&str; 3] =
    [service::driver::SDK_FILE, workload::HISTORY, workload::COMMANDS];

/// The time between two messages about a long first run.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// The default of `seeds`, except for a journey.
const SEEDS: u64 = 100;
/// The default of `calls` for Maelstrom's nodes.
const MAELSTROM_CALLS: u16 = 40;

/// If this process was started as the test program of a system, plays that role and exits.
///
/// The process's first argument is then the name of the test's file in the current directory,
/// unless it tests a command.
pub fn play_role() {
    let Some(role) = Role::current() else { return };
    if let Some(given) = TestCommand::current() {
        test_runner::conclude(test_runner::run(&command::Test::configure(given)));
    }
    let Some(name) = std::env::args().nth(1) else { return };

    // `project` caches the current directory. That must happen outside a simulation, which has a
    // current directory of its own.
    shell::project();
    let system = load::read(&name);
    let test = system.as_ref().map_or_default(|system| settings::of(&name, system));
    service::hide_secrets(&test);
    if let Ok(system) = &system
        && let Some(root) = system.file.root.as_ref().and_then(|root| shell::root(root.get_ref()))
    {
        set_project_root(root.to_owned());
    }

    if role == Role::Exec
        && let Some(json) = std::env::var_os(ARGUMENT)
        && let Some(exec) = json.to_str().and_then(|json| serde_json::from_str(json).ok())
    {
        service::exit(run_exec(&test, system, &exec));
    }
    test_runner::conclude(test_runner::run(&SystemTest {
        name,
        test,
        system,
        outlook: Arc::default(),
    }));
}

/// Runs the command of `tribunal exec`, and returns the exit code.
fn run_exec(test: &service::Test, system: Result<System, Error>, exec: &Exec) -> i32 {
    let ended = match system {
        Ok(system) => exec::run(test, &system, exec),
        Err(error) => Err(exec::Error { code: exec::BAD_INPUT, why: error.to_string() }),
    };
    ended.unwrap_or_else(|exec::Error { code, why }| {
        test_runner::print(&masked(&format!("tribunal: {why}")));
        code
    })
}

/// One `tribunal.toml`, as the runner sees it.
struct SystemTest {
    name: String,
    test: service::Test,
    /// A file that cannot be loaded is still a test, which fails with that error.
    system: Result<System, Error>,
    outlook: Arc<Outlook>,
}

impl SystemTest {
    /// Returns the test's file, unless it could not be loaded.
    fn file(&self) -> Option<&File> {
        self.system.as_ref().ok().map(|system| &system.file)
    }

    fn is_journey(&self) -> bool {
        let workload = self.file().and_then(|file| file.workload.as_ref());
        workload.is_some_and(|workload| workload.journey.is_some())
    }

    fn warn(&self, warning: &str) {
        test_runner::print(&format!("warning: {}: {}", self.name, masked(warning)));
    }

    /// Returns the description and the bytes of the prepared disks, if the system has any.
    fn prepare(
        &self,
        system: &System,
        limits: &Limits,
    ) -> Result<Option<(Prepared, Vec<u8>)>, Error> {
        let name = &self.name;
        let progress = |tick| {
            let seconds = tick * PROGRESS_INTERVAL.as_secs();
            test_runner::print(&format!("{name}: preparing, {seconds} s so far"));
        };
        let disks =
            ticking(PROGRESS_INTERVAL, progress, || prepared::obtain(&self.test, system, limits))
                .map_err(|why| Error::NotStarted(format!("{name}: {}", masked(&why))))?;

        for variable in disks.iter().flat_map(|(prepared, _)| &prepared.unvaried) {
            self.warn(&vary::warning(&system.file, variable));
        }
        Ok(disks)
    }

    /// Gives a service the sweep of its recorded journey.
    fn add_journey_sweep(
        &self,
        service: &mut Service,
        engine: Arc<Processes>,
        judge: Arc<SerialJudge>,
        budget: &Budget,
    ) {
        // The first run has timed the whole script, but a case makes only about one request for
        // each client. So the expected length of a run without faults is scaled down to that.
        let steps = Journey::current().map_or(1, |journey| journey.steps.len() as u32);
        service.set_calm_length(service.calm_length() * u32::from(service.client_count()) / steps);

        let jobs = budget.jobs.or(std::thread::available_parallelism().ok()).map_or(1, usize::from);
        let sweep = JourneySweep::new(engine, judge, self.outlook.clone(), jobs);
        service.sweep = Some(Box::new(sweep));
    }
}

/// Sets the number of calls and the kinds of faults in each case. `chosen` has the kinds from
/// `--faults`, which replace those of the file.
fn set_up(service: &mut Service, system: &System, chosen: Option<Faults>) -> Result<(), Error> {
    let file = &system.file;
    if file.plain_command().is_some() {
        return command::set_up(service, chosen.or(file.faults));
    }

    service.calls = Some(match &file.workload {
        Some(workload) => workload.clients() * workload.operations(file),
        None => file.calls.map_or(MAELSTROM_CALLS, |calls| calls.0),
    });
    service.faults = chosen.unwrap_or(file.all_faults());
    if chosen.is_none() {
        service.imply_replacements();
    }
    service.gaps = reach::gaps(system, service, chosen.unwrap_or(file.default_faults()));
    Ok(())
}

/// Prints which groups of machines are ready, after `tick` progress intervals of the first run.
fn show_start(name: &str, system: &System, tick: u64) {
    let mut ready = Vec::new();
    let mut starting = Vec::new();
    for group in system.groups() {
        if system.running.ready_count(group.name()) >= group.count() {
            ready.push(group.name());
        } else {
            starting.push(group.name());
        }
    }

    let mut line = format!("{name}: first run, {} s so far", tick * PROGRESS_INTERVAL.as_secs());
    for (label, groups) in [("ready", ready), ("starting", starting)] {
        if !groups.is_empty() {
            line += &format!(" · {label}: {}", groups.join(", "));
        }
    }
    test_runner::print(&line);
}

/// Runs one case. This is the body of the service's trial.
async fn body(system: &System, trial: Trial) -> Verdict {
    play(system, &trial, &Driver::new(&trial, &REPORT_FILES), &Assertions::default()).await
}

/// Runs the machines and the workload, while it watches the programs' assertions.
pub(crate) async fn play(
    system: &System,
    trial: &Trial,
    driver: &Driver,
    assertions: &Assertions,
) -> Verdict {
    let file = &system.file;
    vary::choose(system, driver);
    for mark in &file.marks {
        driver.evidence().add_fact(Fact::Required(mark.clone()));
    }

    let run = async {
        if let Some((workload, script)) = file.workload.as_ref().zip(file.plain_command()) {
            let mut command = shell::script(system, &workload.env, script.get_ref());
            return command::run(trial, command.current_dir(shell::project())).await;
        }

        match (&file.workload, &file.maelstrom) {
            (Some(workload), _) => workload::run(system, workload, trial, driver, assertions).await,
            (_, Some(maelstrom)) => maelstrom::run(system, maelstrom, trial, driver).await,
            (None, None) => unreachable!("a valid file has a workload"),
        }
    };
    tokio::select! {
        biased;
        never = assertions.watch(driver) => never,
        verdict = run => verdict,
    }
}

impl test_runner::Test for SystemTest {
    fn name(&self) -> &str {
        &self.name
    }

    fn settings(&self) -> Settings {
        let file = self.file();
        // A budget of 0 seeds lets the journey's sweep choose the number of cases.
        let usual_seeds = if self.is_journey() { 0 } else { SEEDS };
        let seeds = file.and_then(|file| file.seeds).map_or(usual_seeds, u64::from);

        // A failure's signature is masked before it is compared with `ignore` and `expected`, so
        // those patterns are masked in the same way.
        let mask = |pattern: &str| mask_signature(&self.test, pattern);
        let except = file.iter().flat_map(|file| &file.ignore).flat_map(|known| {
            let pattern = signature::pattern(known.signature.get_ref(), &known.condition());
            BTreeSet::from([mask(&pattern), pattern])
        });

        let expected = file.map_or(&Expected::Holds, |file| &file.expected);
        Settings {
            budget: Budget { except: except.collect(), ..Budget::seeds(seeds) },
            expects_pass: *expected == Expected::Holds,
            expected: match expected {
                Expected::Violated(signature) => signature.as_deref().map(mask),
                Expected::Holds => None,
            },
            shrinks: file.and_then(|file| file.shrink).unwrap_or(true),
            seed: None,
            saved: shell::project().join("tests/repros"),
            package: None,
        }
    }

    /// One bug must not hide the results of a journey's later writes.
    fn keeps_going(&self) -> bool {
        self.is_journey()
    }

    fn outlook(&self) -> Arc<Outlook> {
        self.outlook.clone()
    }

    /// Builds the images that the system needs.
    fn build(&self, is_optional: bool) -> Result<(), Error> {
        // `with_subject` reports a file that could not be loaded.
        let Ok(system) = &self.system else { return Ok(()) };
        let progress = &mut |line: &str| {
            test_runner::print(&checkers::field!("build", "{}", masked(line)).to_string())
        };
        let built = system.composed.builds.run(&system.passed, is_optional, progress);
        built.map_err(|error| Error::Invalid(masked(&format!("{}: {error}", self.name))))
    }

    /// Loads the images, prepares the disks and makes the first run. Then lets `work` search.
    fn with_subject(
        &self,
        budget: Budget,
        loud: bool,
        work: &mut dyn FnMut(&dyn Subject, Budget),
    ) -> Result<(), Error> {
        let name = &self.name;
        let system = self.system.as_ref().map_err(Error::clone)?;
        let file = &system.file;
        for warning in warnings::all(system) {
            self.warn(&warning);
        }
        containers::load(system)
            .map_err(|why| Error::Invalid(format!("{name}: {}", masked(&why))))?;

        // Prepare the disks. `chosen` has the kinds from `--faults`, if that flag was given.
        let chosen = budget.narrow.faults.map(|kinds| file.supports(kinds)).transpose();
        let chosen = chosen.map_err(Error::Unsupported)?;
        let limits = Limits {
            deadline: file.deadline(),
            loud,
            strace: test_runner::overrides::strace(),
            // The kinds that one machine lists must not spread to those without a list.
            unlisted_faults: if chosen.is_none() { file.unlisted_faults() } else { None },
        };
        let disks = self.prepare(system, &limits)?;

        // Make the first run, from which the service and its engine are derived.
        let judge = SerialJudge::of(&self.test).map(Arc::new);
        let first_run = || {
            let judge = judge.clone().map(|judge| judge as _);
            service::start(&self.test, &|trial| Box::pin(body(system, trial)), limits, disks, judge)
        };
        let (mut service, engine) =
            ticking(PROGRESS_INTERVAL, |tick| show_start(name, system, tick), first_run)?;

        // Choose the cases: a sweep, if the test has one, and the calls and faults of random ones.
        if self.is_journey()
            && let Some(judge) = &judge
        {
            self.add_journey_sweep(&mut service, engine.clone(), judge.clone(), &budget);
        } else if self.test.has_sweep() {
            let sweep = SystemSweep::new(engine.clone(), judge, service.test());
            service.sweep = Some(Box::new(sweep));
        }
        set_up(&mut service, system, chosen)?;
        if file.expected != Expected::Holds {
            service.expected = explorer::Expected::Violated;
        }

        self.outlook.count_reruns(service.reruns());

        // The seeds do not depend on the file's name. A copy of the file, such as one that runs a
        // release with a fix, then tries the same ones.
        let campaign = budget.campaign.or(Some(explorer::campaign_of("tribunal.toml")));
        service::search(service, &engine, Budget { campaign, ..budget }, work);
        Ok(())
    }

    fn serve_cases(&self) -> io::Result<()> {
        let system = self.system.as_ref().map_err(|error| io::Error::other(error.clone()))?;
        service::answer(&self.test, &|trial| Box::pin(body(system, trial)))
    }

    fn debug(&self, path: &Path) -> Result<Verdict, String> {
        let system = self.system.as_ref().map_err(Error::to_string)?;
        containers::load(system)?;
        service::run_in_process(&self.test, &|trial| Box::pin(body(system, trial)), path)
    }

    fn exit(&self) -> fn(i32) -> ! {
        service::exit
    }
}
