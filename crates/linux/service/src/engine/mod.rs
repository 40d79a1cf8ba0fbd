//! The engine for services. It generates cases from what the test's body declares, and runs each in
//! a new process, forked from a fork server that runs the same test binary.

mod late_clients;
mod liveness;
mod prepare;
mod processes;
pub(crate) mod requests;
mod reruns;
mod server;

pub use prepare::prepare;
pub use server::answer;

use crate::evidence::Evidence;
use crate::execution;
use crate::job::{CUT_SHORT, Job, REPORT_TIME};
use crate::kinds::{ALL_KINDS, NAME};
use crate::narration;
use crate::options::{self, Options};
use crate::protocol::{Attempt, Course, Detail, Opening, Patience, Prepared, Ran, Request, Shown};
use crate::scenario::anchors;
use crate::scenario::event::RunData;
use crate::scenario::races::Plan;
use crate::scenario::text::parse_case;
use crate::scenario::{AnyService, FirstRun};
use crate::trial::{Body, Trial};
use checkers::Verdict;
use explorer::engine::{Brief, Counted, Disk, Judged, Properties, Purpose, Scheduled, Traced};
use explorer::subject::Error;
use explorer::{AnyScenario, Engine, Outcome, Record};
use process_pool::Pool;
use process_pool::command::PROXY_VARIABLES;
use process_pool::test_program::{Role, TestProgram, outputs};
use processes::{Mode, Pools, Processes};
use requests::judging::{Judge, Rehearsals};
use std::any::Any;
use std::collections::BTreeMap;
use std::hash::{Hash as _, Hasher as _};
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use world::{Digest, Fault, Faults, Place};

pub use crate::scenario::Service;

/// A case may take this many times as long as the first run, because its machines start again.
const FIRST_RUNS_PER_CASE: u64 = 8;
/// Where a system notes how many similar cases have passed.
const NEIGHBORS: &str = "target/tribunal/nearby";
/// The dynamic linker's index, which changes whenever any library is installed.
const LINKER_CACHE: &str = "/etc/ld.so.cache";

/// The most decisions of the scheduler to recover after a case's process has died.
const MAX_DECISIONS: u32 = 1000;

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
    /// The only kinds of faults on the machines that have no list of their own.
    pub unlisted_faults: Option<Faults>,
}

/// Returns the service that a test's body declares, and the engine for its cases.
///
/// # Errors
/// If the body never starts its clients, or `TRIBUNAL_SNAPSHOTS` is invalid.
pub fn campaign(
    name: &str,
    body: Body<'_>,
    limits: Limits,
) -> Result<(Service, Arc<dyn Engine>), Error> {
    let (service, engine) = campaign_from(name, body, limits, None, None)?;
    Ok((service, engine))
}

/// Like [`campaign`], with the result of [`prepare()`] and the judge of `[requests]`.
///
/// # Errors
/// As for [`campaign`].
pub fn campaign_from(
    name: &str,
    body: Body<'_>,
    mut limits: Limits,
    prepared: Option<(Prepared, Vec<u8>)>,
    judge: Option<Arc<dyn Judge>>,
) -> Result<(Service, Arc<dyn Rehearsals>), Error> {
    let (mut options, mut earlier) = (options::current(), FirstRun::default());
    if let Some((Prepared { names, run, .. }, disks)) = prepared {
        execution::import_disks(names, &disks);
        (options.resumes_at, earlier) = (run.date, run);
    }
    // A released command line changes the directory later.
    let test = TestProgram { package: std::env::current_dir().ok(), ..TestProgram::own(name) };
    let mode = Mode::from_env().map_err(Error::Unsupported)?;
    execution::hide_outputs(outputs());
    #[expect(clippy::disallowed_methods, reason = "deadlines are in real time")]
    let began = std::time::Instant::now();
    let mut service = declare(name, body, options, &limits)
        .map_err(|why| Error::NotStarted(format!("{name}: {why}")))?;
    service.first_run.failures.splice(..0, earlier.failures);
    service.first_run.facts.extend(earlier.facts);
    service.first_run.marks.extend(earlier.marks);
    if service.options.adapts_deadline {
        limits.deadline = limits
            .deadline
            .max(Duration::from_secs(FIRST_RUNS_PER_CASE * began.elapsed().as_secs()));
    }
    for group in &mut service.groups {
        group.faults = group.faults.or(limits.unlisted_faults);
    }
    let servers = fork_servers(test, options.resumes_at, service.is_solo).map_err(Error::File)?;
    let outputs = [Stdio::null, Stdio::inherit, Stdio::null, Stdio::null, Stdio::null];
    let [quiet, loud, warm, usual, other] = outputs.map(servers);
    let pools = Pools { quiet, loud, warm, usual, other };
    let engine = Arc::new(Processes::new(limits, pools, &service, mode, judge));
    if service.has_only_tester() {
        let engine = engine.clone();
        service.plan = Some(Plan::new(move |case| {
            let text = toml::to_string(case).unwrap_or_default();
            engine.run_cold(&text, Detail::Data).insight.survey
        }));
    }
    Ok((service, engine))
}

/// Stores the prepared disks, and returns a function that creates a pool of fork servers for them.
/// Its argument opens their standard error.
fn fork_servers(
    test: TestProgram,
    resumes_at: Option<u64>,
    is_solo: bool,
) -> Result<impl Fn(OpenStream) -> Pool, String> {
    let unstored = |error| format!("the prepared disks' temporary file: {error}");
    let disks = Arc::new(execution::store_disks().map_err(unstored)?);

    // Closures inherit this environment. A system's programs get only what its file passes on.
    let options = options::current();
    let is_passed = |name: &str| options.variables.iter().any(|(passed, _)| *passed == name);
    let mut proxies = PROXY_VARIABLES.to_vec();
    proxies.retain(|name| !options.client_kind.is_system() && !is_passed(name));

    Ok(move |stderr: OpenStream| {
        let (test, disks, proxies) = (test.clone(), disks.clone(), proxies.clone());
        Pool::new(move || {
            let mut server = test.start(Role::ForkServer, |command| {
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
                disks.as_ref().as_ref().map(|(names, path, _)| (names.clone(), path.clone()));
            let opening = Opening::Serve(stored, execution::export_images(), resumes_at);
            server.send(&opening, &crate::recording::export())?;
            server.receive::<()>(REPORT_TIME).map(|_| server)
        })
    })
}

/// Returns the name and the fingerprint of the file that defines a test.
fn source_of(Service { name, options, .. }: &Service) -> Option<(String, u64)> {
    let mut digest = Digest::default();
    if options.client_kind.is_system() {
        digest.write(&std::fs::read(name).ok()?);
        return Some((name.clone(), digest.value()));
    }
    Some(("the test's binary".to_owned(), build_id()?))
}

/// Returns a fingerprint of this program.
pub fn build_id() -> Option<u64> {
    let mut digest = Digest::default();
    // Reading all of a binary would take longer than shrinking. Its first page has its build id.
    let mut binary = std::fs::File::open(std::env::current_exe().ok()?).ok()?;
    let mut start = [0; 4096];
    binary.read_exact(&mut start).ok()?;
    (binary.metadata().ok()?.len(), start).hash(&mut digest);
    Some(digest.value())
}

fn declare(
    name: &str,
    body: Body<'_>,
    options: Options,
    limits: &Limits,
) -> Result<Service, String> {
    let service = execution::declare(
        name,
        &|shared| body(Trial::on(shared)),
        options,
        Some(limits.deadline),
        limits.strace.as_deref(),
    )?;
    let Some(traced) = limits.strace.as_deref() else { return Ok(service) };
    let groups = service.groups.iter().map(|group| &*group.name);
    let names: Vec<_> = groups.chain(["client"]).collect();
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
pub fn run_in_process(name: &str, body: Body<'_>, path: &Path) -> Result<Verdict, String> {
    // Statics such as tokio's would carry over from one run to the next, so another process
    // prepares the disks.
    let (prepared, disks) = prepare(name, None)?;
    execution::import_images(prepared.images.clone())?;
    run_here(name, body, path, (prepared, disks), Shown { echo: true, ..Shown::default() })
}

/// Like [`run_in_process`], without the programs' output. The images must be loaded.
///
/// # Errors
/// As for [`run_in_process`].
pub fn inspect(
    name: &str,
    body: Body<'_>,
    path: &Path,
    prepared: Option<(Prepared, Vec<u8>)>,
) -> Result<Verdict, String> {
    run_here(name, body, path, prepared.map_or_else(|| prepare(name, None), Ok)?, Shown::default())
}

fn run_here(
    name: &str,
    body: Body<'_>,
    path: &Path,
    (Prepared { names, run, .. }, disks): (Prepared, Vec<u8>),
    shown: Shown,
) -> Result<Verdict, String> {
    let text = explorer::repro::read(path).map_err(|error| error.to_string())?;
    let saved = explorer::repro::parse(&AnyService, path, &text);
    let saved = saved.map_err(|error| error.to_string())?;
    execution::import_disks(names, &disks);
    execution::hide_outputs(outputs());
    if options::current().is_journey() {
        prepare::record(name, run.date)?;
    }
    let options = Options { resumes_at: run.date, ..options::current() };
    let (course, detail) = (Course::Planned, Detail::Outcome);
    let (case, attempt) = (saved.case, Attempt::default());
    let mut job = Job { case, options, course, attempt, detail, deadline: None, snapshots: None };
    job.attempt.has_late_clients = late_clients::are_needed(name, &job)?;
    if !options.client_kind.is_system() {
        job.attempt.patience = Patience::Waits;
    }

    // The case has failed before, so the engine has found no excuse for it.
    let ran = execution::run(&|shared| body(Trial::on(shared)), job, shown, None);
    let suspicion = ran.liveness.suspicion.map(|suspicion| Verdict::Violated(suspicion.anomaly));
    Ok(suspicion.unwrap_or(ran.outcome.verdict))
}

impl Ran {
    fn into_pair(self) -> (Outcome, Record) {
        (self.outcome, self.record)
    }

    fn into_traced(self) -> Traced {
        let Self { outcome, record, payloads, insight, drift, exchanges, horizon, .. } = self;
        let meanings =
            payloads.iter().filter_map(|(index, payload)| Some((*index, payload.meaning()?)));
        let (meanings, witnesses) = (meanings.collect(), BTreeMap::new());
        let data = Rc::new(RunData { payloads, insight });
        Traced {
            outcome,
            record,
            meanings,
            exchanges,
            horizon,
            drift,
            witnesses,
            unchecked: None,
            data,
        }
    }

    fn into_judged(self) -> Judged {
        Judged { outcome: self.outcome, evidence: Some(Box::new(self.evidence)) }
    }
}

impl Engine for Processes {
    fn name(&self) -> &'static str {
        NAME
    }

    fn kinds(&self) -> Faults {
        ALL_KINDS
    }

    fn is_deterministic(&self) -> bool {
        true
    }

    /// Returns false, so that the generator places faults only at points in time.
    /// `Scenario::vary_case` then moves some of them to system calls.
    fn sees_effects(&self) -> bool {
        false
    }

    fn properties(&self) -> Properties {
        Properties {
            has_costly_runs: true,
            has_scheduler: true,
            counts_evidence: true,
            exports_disks: true,
            checks_serialization: true,
            has_unstable_events: true,
        }
    }

    fn narrate(&self, run: &Traced, faults: &[Fault], names: &[String]) -> Option<Vec<String>> {
        Some(narration::trace(run, faults, names))
    }

    fn schedule(&self, case: &str, bounds: Brief) -> Option<(Scheduled, Judged)> {
        let (idle, unlisted) = (self.idle_limit, self.limits.unlisted_faults);
        let run = |steps| self.run_drawn(case, Course::Scheduled(bounds, steps, idle, unlisted));
        let mut whole = if self.limits.loud && self.shares_starts {
            // If it passes, this run also tells its story, so that the machines start only once.
            let course = Course::Scheduled(bounds, u32::MAX, idle, unlisted);
            let ran = self.run(self.request(case, course, Detail::Sources));
            self.memory().shown = ran.outcome.verdict.holds().then(|| ran.clone());
            ran
        } else {
            run(u32::MAX)
        };
        if let Some(scheduled) = whole.scheduled.take() {
            return Some((scheduled, whole.into_judged()));
        }
        // A process that has died took the decisions with it. So bisect for the longest run that
        // ends in time: its decisions lead to the same death.
        let (mut untried, mut longest) = (0..MAX_DECISIONS, None);
        // A process that was killed from outside will probably get through a second time.
        let mut steps =
            if whole.outcome.verdict.is_violated() { MAX_DECISIONS / 2 } else { u32::MAX };
        while !untried.is_empty() {
            let mut ran = run(steps);
            match ran.scheduled.take() {
                None => untried.end = untried.end.min(steps),
                Some(all) if ran.outcome.verdict != Verdict::Unknown(CUT_SHORT.into()) => {
                    return Some((all, ran.into_judged()));
                }
                part => (untried.start, longest) = (steps + 1, part),
            }
            steps = untried.start.midpoint(untried.end);
        }
        Some((longest?, whole.into_judged()))
    }

    fn count(&self, case: Counted<'_>, evidence: Option<Box<dyn Any>>) {
        let evidence = evidence.and_then(|evidence| evidence.downcast::<Evidence>().ok());
        self.ledger.add(case, *evidence.unwrap_or_default());
    }

    fn branch(&self, case: &str, at: u64, seed: u64) -> Outcome {
        self.run_variant(case, Course::Branched(at, seed), Detail::Outcome).outcome
    }

    fn has_snapshots(&self) -> bool {
        self.shares_starts
    }

    /// A Rust body's closures may depend on heap addresses, which a snapshot changes.
    fn trusts_snapshots(&self) -> bool {
        self.shares_starts && self.options.client_kind.is_system()
    }

    fn blame_snapshots(&self, case: &str) -> bool {
        self.audit(case)
    }

    fn passed_neighbors(&self, key: &str) -> usize {
        self.neighbors_file(key)
            .and_then(|path| std::fs::read_to_string(path).ok()?.parse().ok())
            .unwrap_or(0)
    }

    fn keep_passed_neighbors(&self, key: &str, count: usize) {
        if let Some(file) = self.neighbors_file(key) {
            // Without the file, they only run again.
            _ = std::fs::create_dir_all(NEIGHBORS)
                .and_then(|()| std::fs::write(file, count.to_string()));
        }
    }

    fn judge_for_search(&self, _: &dyn AnyScenario, case: &str, is_cold: bool) -> Judged {
        let shown = self.memory().shown.take();
        match is_cold {
            true => shown.unwrap_or_else(|| self.run_cold(case, Detail::Outcome)).into_judged(),
            false => self.run_drawn(case, Course::Planned).into_judged(),
        }
    }

    fn judge_for_shrinking(&self, _: &dyn AnyScenario, case: &str) -> Outcome {
        let run = |detail| self.run_variant(case, Course::Planned, detail);
        // Events cost little next to a program's run, and the shrinker needs them if this one
        // fails.
        self.known_outcome(case).unwrap_or_else(|| {
            match self.has_programs.load(Ordering::Relaxed) {
                true => self.recorded(case, Detail::Data, || run(Detail::Data)).outcome,
                false => run(Detail::Outcome).outcome,
            }
        })
    }

    fn places_near(&self, run: &Traced, index: usize) -> Option<Vec<Place>> {
        Some(crate::scenario::places::near(run, index))
    }

    fn judge(&self, _: &str, case: &str, recording: bool) -> (Outcome, Record) {
        match recording {
            true => self.story(case),
            false => self.run_cold(case, Detail::Outcome),
        }
        .into_pair()
    }

    fn trace(&self, _: &dyn AnyScenario, case: &str, purpose: Purpose) -> Traced {
        let variant = || self.run_variant(case, Course::Planned, Detail::Data);
        let has_programs = self.has_programs.load(Ordering::Relaxed);
        let mut ran = match purpose {
            Purpose::Contrast if self.trusts_snapshots() => {
                self.run_variant(case, Course::Planned, Detail::Sources)
            }
            Purpose::Story | Purpose::Contrast => self.story(case),
            Purpose::StoryWithLogs => self.story_with_logs(case),
            Purpose::Shrinking => self.recorded(case, Detail::Data, variant),
            Purpose::Comparing if has_programs => self.run_cold(case, Detail::Calls),
            Purpose::Comparing => self.run_cold(case, Detail::Sources),
        };
        let is_story = matches!(purpose, Purpose::Story | Purpose::StoryWithLogs);
        if is_story {
            self.contrast_with_serial(case, &mut ran);
        }
        let unchecked = (is_story && !self.limits.loud).then(|| self.why_vacuous(case, &ran));
        let mut run = Traced { unchecked: unchecked.flatten(), ..ran.into_traced() };
        if is_story && let Ok(case) = parse_case(case) {
            run.drift.splice(..0, anchors::lost_anchors(&case, &run));
            run.witnesses = anchors::witnesses(&case, &run);
        }
        run
    }

    fn inputs(&self, case: &str) -> BTreeMap<String, String> {
        let mut inputs = execution::disk_hashes();
        inputs.extend(self.source.clone());
        let variables = self
            .options
            .variables
            .iter()
            .map(|(name, value)| (format!("the variable {name}"), value));
        let hashed = self.options.hashed.iter().map(|(name, value)| ((*name).to_owned(), value));
        for (name, value) in variables.chain(hashed) {
            // With 16 bits, a change is noticed but a secret cannot be guessed.
            let hash = value.bytes().fold(0, |hash, byte| node::mix(hash, byte.into())) >> 48;
            inputs.push((name, hash));
        }
        if self.has_programs.load(Ordering::Relaxed) {
            let paths = self.input_paths(case).into_iter().filter(|(path, _)| path != LINKER_CACHE);
            inputs.extend(paths.filter_map(|(path, host)| {
                let mut digest = Digest::default();
                digest.write(&std::fs::read(host).ok()?);
                Some((path, digest.value()))
            }));
        }
        let hashes = inputs.into_iter().map(|(name, hash)| (name, format!("{hash:016x}")));
        let processor = (explorer::repro::PROCESSOR.to_owned(), std::env::consts::ARCH.to_owned());
        hashes.chain(execution::image_inputs()).chain([processor]).collect()
    }

    fn export(&self, case: &str, disk: &Disk) -> Result<(), String> {
        let mut request = self.request(case, Course::Planned, Detail::Outcome);
        request.shown.disk = Some(disk.clone());
        let Ran { exported, outcome, .. } = self.serve(&self.pools.quiet, &request)?;
        exported.unwrap_or_else(|| Err(outcome.verdict.to_string()))
    }

    fn record_with_logs(&self, _: &dyn AnyScenario, case: &str) -> (Outcome, Record) {
        self.story_with_logs(case).into_pair()
    }
}

impl Processes {
    fn neighbors_file(&self, key: &str) -> Option<PathBuf> {
        let name = format!("{:016x}", node::mix(build_id()?, processes::hash(key)));
        self.options.client_kind.is_system().then(|| Path::new(NEIGHBORS).join(name))
    }

    fn story(&self, case: &str) -> Ran {
        let (shown, run) = (self.memory().shown.take(), || self.run_cold(case, Detail::Sources));
        let ran = shown.unwrap_or_else(|| self.recorded(case, Detail::Sources, run));
        self.memory().shown = self.limits.loud.then(|| ran.clone());
        ran
    }

    /// Captures the logs in a second run. Capturing hides events from the service's own subscriber,
    /// which can change the run, so the logs are used only if both runs have the same digest.
    fn story_with_logs(&self, case: &str) -> Ran {
        let mut ran = self.story(case);
        let Some(mut note) = ran.record.events.first().cloned() else { return ran };
        let request = self.request(case, Course::Planned, Detail::Sources);
        let logged = self.run(Request { logs: true, ..request });
        if logged.outcome.digest == ran.outcome.digest {
            return Ran { outcome: ran.outcome, ..logged };
        }
        note.set_log("log lines are left out: capturing them changes this run".to_owned());
        ran.record.events.insert(0, note);
        ran.payloads = ran.payloads.into_iter().map(|(index, data)| (index + 1, data)).collect();
        ran
    }
}
