//! A `tribunal.toml` as a test of the runner.

use crate::assertions::{self, Assertions};
use crate::config::compose::Condition;
use crate::config::file::{Expected, File, Workload};
use crate::config::{containers, replicas, secrets, validate, vary};
use crate::requests::journey::Journey;
use crate::requests::journey_sweep::JourneySweep;
use crate::requests::judge::SerialJudge;
use crate::sweep::SystemSweep;
use crate::{command, exec, maelstrom, prepared, reach, requests, shell, workload};
use explorer::subject::{Error, Subject, ticking};
use explorer::{Budget, CaseOptions, Verdict, signature};
use process_pool::command::TestCommand;
use process_pool::test_program::{ARGUMENT, Role};
use service::driver::{Driver, Fact, mask_signature, masked, set_project_root};
use service::{ClientKind, Limits, Options, Trial, Trials};
use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use test_runner::{Outlook, Settings};

/// The files through which programs report.
pub(crate) const REPORT_FILES: [&str; 3] =
    [assertions::FILE, workload::HISTORY, workload::COMMANDS];

/// The time between two messages about a long first run.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// If this process was started as the test program of a system, plays that role and exits. Its
/// first argument is then the name of a file in the current directory, unless it tests a command.
pub fn play_role() {
    if let Some(given) = Role::current().and_then(|_| TestCommand::current()) {
        test_runner::conclude(test_runner::run(&command::Test::configure(given)));
    }
    if let Some(name) = Role::current().and_then(|_| std::env::args().nth(1)) {
        shell::project();
        let file = validate::read(&name);
        file.iter().map(options).for_each(service::configure);
        let root =
            file.iter().flat_map(|file| &file.root).filter_map(|root| shell::root(root.get_ref()));
        root.for_each(|directory| set_project_root(directory.to_owned()));
        let exec = std::env::var_os(ARGUMENT).filter(|_| Role::current() == Some(Role::Exec));
        if let Some(exec) = exec.and_then(|json| serde_json::from_str(json.to_str()?).ok()) {
            let file =
                file.map_err(|error| exec::Error { code: exec::BAD_INPUT, why: error.to_string() });
            let ended = file.and_then(|file| exec::run(&name, &file, &exec));
            service::exit(ended.unwrap_or_else(|exec::Error { code, why }| {
                test_runner::print(&masked(&format!("tribunal: {why}")));
                code
            }));
        }
        test_runner::conclude(test_runner::run(&Test { name, file, outlook: Arc::default() }));
    }
}

struct Test {
    name: String,
    file: Result<File, Error>,
    outlook: Arc<Outlook>,
}

impl Test {
    fn is_journey(&self) -> bool {
        self.file.iter().flat_map(|file| &file.workload).any(|workload| workload.journey.is_some())
    }
}

fn options(file: &File) -> Options {
    let mut options = Options::default();
    options.shrink_runs = file.shrink_runs.map(u64::from);
    options.fault_period = file.fault_period.map(|time| time.0);
    options.finish_timeout = file.finish_timeout.map(|time| time.0);
    options.startup_time = file.startup_time.map(|time| time.0);
    options.call_timeout =
        Some(file.call_timeout.as_ref().map_or(maelstrom::TIMEOUT, |timeout| timeout.get_ref().0));
    (options.disk, options.posix, options.io_errors) = (file.disk, file.posix, file.io_errors);
    // The options last as long as the process.
    let leak = |text: &String| &*text.clone().leak();
    options.allow_unchecked = file.allow_unchecked.iter().map(leak).collect::<Vec<_>>().leak();
    let known =
        file.ignore.iter().map(|known| (leak(known.signature.get_ref()), leak(&known.condition())));
    options.ignore = known.collect::<Vec<_>>().leak();
    let errors = file.unsimulated.iter().map(|(call, error)| (leak(call), leak(error.get_ref())));
    options.unsimulated = errors.collect::<Vec<_>>().leak();
    let secrets = file.passed.iter().chain(&file.composed.secrets);
    let variables = secrets.map(|(name, value)| (leak(name), leak(value)));
    options.variables = variables.collect::<Vec<_>>().leak();
    let unlisted =
        secrets::unlisted(file).into_iter().map(|(name, value)| (leak(&name), leak(&value)));
    options.secrets = unlisted.collect::<Vec<_>>().leak();
    let newer = file.found_secrets.iter().map(|(name, value)| (leak(name), leak(value)));
    options.newer_secrets = newer.collect::<Vec<_>>().leak();
    let hashed = file.composed.hashed.iter().map(|(name, value)| (leak(name), leak(value)));
    options.hashed = hashed.collect::<Vec<_>>().leak();
    options.notes = file.composed.notes.iter().map(leak).collect::<Vec<_>>().leak();
    options.has_no_workload = file.workload.as_ref().is_some_and(|workload| workload.is_idle());
    let aliases = file.machines.values().flat_map(|group| &group.aliases);
    let hosts = file.machines.keys().chain(aliases).map(|name| leak(name.get_ref()));
    options.hosts = hosts.collect::<Vec<_>>().leak();
    options.available_during = file.available_during.map_or("", |kinds| leak(&kinds.list(",")));
    // A prepared system goes on from the end of its preparation.
    options.date = file.date.or(file.prepare.then_some(service::NOON));
    options.adapts_deadline = file.deadline_s.is_none();
    let mut conditions = file.machines.values().flat_map(|group| group.managed.conditions.values());
    options.has_plain_dependency = conditions.any(|condition| *condition == Condition::Started);
    options.name_server = file.has_name_server();
    options.requests = requests::declared::of(file).map(|declared| &*Box::leak(Box::new(declared)));
    if file.plain_command().is_some() {
        options.is_plain = true;
        return options;
    }

    options.servers = replicas::servers(file).map(|name| leak(&name.to_owned()));
    let admin = file.workload.iter().flat_map(|workload| workload.admin.keys());
    options.admin = admin.map(|name| leak(name.get_ref())).collect::<Vec<_>>().leak();
    let unswept = file.machines.iter().filter(|(_, group)| group.sweep_disk == Some(false));
    let hosts = unswept.map(|(table, group)| leak(&group.host(table.get_ref()).to_owned()));
    options.unswept_disks = hosts.collect::<Vec<_>>().leak();
    options.has_transactions = file.workload.iter().any(|workload| workload.transactions.is_some());

    // A script has faults of its own.
    let can_wait = |workload: &Workload| {
        workload.has_clients() && workload.script.is_none() && workload.pace != Some(false)
    };
    options.has_sweep = options.requests.is_some() || file.workload.iter().any(can_wait);
    options.client_kind =
        file.workload.as_ref().map_or(ClientKind::Maelstrom, |workload| ClientKind::Programs {
            operations: workload.operations(file),
            has_history: workload.check.is_some() || workload.has_requests(),
            may_pace: workload.pace.unwrap_or(true),
            has_script: workload.script.is_some(),
            has_final: workload.has_final(),
        });
    options
}

/// Prints which machines of the first run are ready.
fn show_start(name: &str, file: &File, tick: u64) {
    let list = |(is_ready, label)| {
        let groups = file.machines.iter().filter(|(_, group)| {
            (group.ready_count.load(Ordering::Relaxed) >= group.count()) == is_ready
        });
        let names: Vec<_> = groups.map(|(name, _)| name.get_ref().as_str()).collect();
        if names.is_empty() { String::new() } else { format!(" · {label}: {}", names.join(", ")) }
    };
    let lists = [(true, "ready"), (false, "starting")].map(list).concat();
    test_runner::print(&format!(
        "{name}: first run, {} s so far{lists}",
        tick * PROGRESS_INTERVAL.as_secs()
    ));
}

async fn body(file: &File, trial: Trial) -> Verdict {
    play(file, &trial, &Driver::new(&trial, &REPORT_FILES), &Assertions::default()).await
}

/// Runs the machines and the workload.
pub(crate) async fn play(
    file: &File,
    trial: &Trial,
    driver: &Driver,
    assertions: &Assertions,
) -> Verdict {
    vary::choose(file, driver);
    file.marks.iter().for_each(|id| driver.evidence().add_fact(Fact::Required(id.clone())));
    let run = async {
        if let Some((workload, script)) = file.workload.as_ref().zip(file.plain_command()) {
            let mut command = shell::script(file, &workload.env, script.get_ref());
            return command::run(trial, command.current_dir(shell::project())).await;
        }

        match (&file.workload, &file.maelstrom) {
            (Some(workload), _) => workload::run(file, workload, trial, driver, assertions).await,
            (_, Some(maelstrom)) => maelstrom::run(file, maelstrom, trial, driver).await,
            (None, None) => unreachable!("a valid file has a workload"),
        }
    };
    tokio::select! {
        biased;
        never = assertions.watch(driver) => never,
        verdict = run => verdict,
    }
}

impl test_runner::Test for Test {
    fn name(&self) -> &str {
        &self.name
    }

    fn settings(&self) -> Settings {
        let file = self.file.as_ref().ok();
        // With 0, the sweep chooses the number.
        let usual_seeds = if self.is_journey() { 0 } else { 100 };
        let seeds = file.and_then(|file| file.seeds).map_or(usual_seeds, u64::from);
        let known = file.iter().flat_map(|file| &file.ignore);
        let except =
            known.map(|known| signature::pattern(known.signature.get_ref(), &known.condition()));
        // Failures are masked before they are compared with the patterns.
        let options = file.map(options).unwrap_or_default();
        let mask = |pattern: &str| mask_signature(&options, pattern);
        let except = except.flat_map(|pattern| BTreeSet::from([mask(&pattern), pattern]));
        let expected = file.map_or(&Expected::Holds, |file| &file.expected);
        Settings {
            budget: Budget { except: except.collect(), ..Budget::seeds(seeds) },
            expects_pass: *expected == Expected::Holds,
            expected: if let Expected::Violated(signature) = expected {
                signature.as_deref().map(mask)
            } else {
                None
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

    fn build(&self, is_optional: bool) -> Result<(), Error> {
        let Ok(file) = &self.file else { return Ok(()) };
        let progress =
            &mut |line: &str| test_runner::print(&format!("  build    {}", masked(line)));
        let built = file.composed.builds.run(&file.passed, is_optional, progress);
        built.map_err(|error| Error::Invalid(masked(&format!("{}: {error}", self.name))))
    }

    fn with_subject(
        &self,
        budget: Budget,
        loud: bool,
        work: &mut dyn FnMut(&dyn Subject, Budget),
    ) -> Result<(), Error> {
        let file = self.file.as_ref().map_err(Error::clone)?;
        for warning in validate::warnings(file) {
            test_runner::print(&format!("warning: {}: {warning}", self.name));
        }
        containers::load(file).map_err(|why| Error::Invalid(format!("{}: {why}", self.name)))?;
        let chosen = budget.narrow.faults.map(|kinds| file.supports(kinds)).transpose();
        let chosen = chosen.map_err(Error::Unsupported)?;
        let deadline =
            Duration::from_secs(file.deadline_s.map_or(60, |seconds| seconds.get().into()));
        // The test has the kinds of all machines, which must not spread to those without a list.
        let unlisted_faults = file.unlisted_faults().filter(|_| chosen.is_none());
        let limits =
            Limits { deadline, loud, strace: test_runner::overrides::strace(), unlisted_faults };
        let progress = |tick| {
            test_runner::print(&format!(
                "{}: preparing, {} s so far",
                self.name,
                tick * PROGRESS_INTERVAL.as_secs()
            ))
        };
        let prepared =
            ticking(PROGRESS_INTERVAL, progress, || prepared::obtain(&self.name, file, &limits));
        let prepared =
            prepared.map_err(|why| Error::NotStarted(format!("{}: {why}", self.name)))?;
        for name in prepared.iter().flat_map(|(prepared, _)| &prepared.unvaried) {
            test_runner::print(&format!("warning: {}: {}", self.name, vary::warning(file, name)));
        }

        let Options { requests, allow_unchecked, has_sweep, .. } = options(file);
        let judge = requests.map(|requests| Arc::new(SerialJudge::new(requests, allow_unchecked)));
        let declared = ticking(
            PROGRESS_INTERVAL,
            |tick| show_start(&self.name, file, tick),
            || {
                service::campaign_from(
                    &self.name,
                    &|trial| Box::pin(body(file, trial)),
                    limits,
                    prepared,
                    judge.clone().map(|judge| judge as _),
                )
            },
        );
        let (mut service, engine) = declared?;

        if let Some(judge) = judge.clone().filter(|_| self.is_journey()) {
            // The first run has timed the whole script, but a case makes only a few requests.
            let steps = Journey::current().map_or(1, |journey| journey.steps.len() as u32);
            service
                .set_calm_length(service.calm_length() * u32::from(service.client_count()) / steps);

            let jobs = budget.jobs.or(std::thread::available_parallelism().ok());
            let jobs = jobs.map_or(1, usize::from);
            service.sweep = Some(Box::new(JourneySweep::new(
                engine.clone(),
                judge,
                self.outlook.clone(),
                jobs,
            )));
        } else if has_sweep {
            service.sweep =
                Some(Box::new(SystemSweep::new(engine.clone(), judge, service.options())));
        }
        if file.plain_command().is_some() {
            command::set_up(&mut service, chosen.or(file.faults))?;
        } else {
            service.calls = match &file.workload {
                Some(workload) => workload.clients() * workload.operations(file),
                None => file.calls.map_or(40, |calls| calls.0),
            };
            service.faults = chosen.unwrap_or(file.all_faults());
            if chosen.is_none() {
                service.imply_replacements();
            }
            service.gaps = reach::gaps(file, &service, chosen.unwrap_or(file.default_faults()));
        }
        if file.expected != Expected::Holds {
            service.expected = explorer::Expected::Violated;
        }

        self.outlook.count_reruns(service.reruns());
        let service = Arc::new(service);
        engine.set_service(&service);

        let narrow = CaseOptions { engine: Some(engine), ..budget.narrow };
        // A copy of the file that runs a fixed release then tries the same seeds.
        let campaign = budget.campaign.or(Some(explorer::campaign_of("tribunal.toml")));
        work(&Trials::new(&service, narrow.clone()), Budget { narrow, campaign, ..budget });
        Ok(())
    }

    fn serve_cases(&self) -> io::Result<()> {
        let file = self.file.as_ref().map_err(|error| io::Error::other(error.clone()))?;
        service::answer(&|trial| Box::pin(body(file, trial)))
    }

    fn debug(&self, path: &Path) -> Result<Verdict, String> {
        let file = self.file.as_ref().map_err(Error::to_string)?;
        containers::load(file)?;
        service::run_in_process(&self.name, &|trial| Box::pin(body(file, trial)), path)
    }

    fn legacy_command(&self, _: &str) -> Result<u8, String> {
        Err("this command line is older than `tribunal test`".into())
    }

    fn exit(&self) -> fn(i32) -> ! {
        service::exit
    }
}
