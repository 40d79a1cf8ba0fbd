//! The engine for services. It generates cases from what the test's body declares, and runs each in
//! a new process, forked from a fork server that runs the same test binary.

use crate::evidence::{Evidence, Fact, Ledger};
use crate::scenario::event::EventData;
use crate::scenario::{AnyService, ServiceCase};
use crate::trial::Body;
use crate::{AIMED_KINDS, KINDS, NAME, options, stage};
use checkers::Verdict;
use explorer::engine::{Brief, Counted, Disk, Scheduled};
use explorer::{AnyScenario, Engine, Outcome, Record};
use serde::{Deserialize, Serialize};
use std::cell::Cell;
use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::process::Stdio;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use worker::test_program::{Role, TestProgram, outputs};
use worker::{Exit, Pool};
use world::{Faults, Place, TraceEvent};

pub use crate::scenario::Service;

/// How long a case's process may take after its deadline, to collect stacks or source lines.
const REPORT_TIME: Duration = Duration::from_secs(60);
/// How long a debugger's process waits for the disks to be prepared.
const SETUP_TIME: Duration = Duration::from_secs(3600);
/// A case's wall-clock time limit is `Limits::deadline` for each period of this length in which it
/// injects faults, measured in virtual time.
const VIRTUAL_TIME_PER_DEADLINE: Duration = Duration::from_secs(4);
/// The maximum time limit of a case, as a multiple of the deadline.
const MAX_DEADLINES: u32 = 10;
/// After this many consecutive halts, the remaining cases are skipped, because halts are slow. A
/// halt is a run that is aborted without a verdict, for example by a timeout.
const MAX_HALTS: u32 = 3;

/// The scheduler needs this many calls for one round of faults.
const MIN_SCHEDULED_CALLS: u16 = 4;
/// The most decisions of the scheduler to recover after a case's process has died.
const MAX_DECISIONS: u32 = 1000;
/// The reason why a run that [`Course::Scheduled`] limits has no verdict.
pub(crate) const CUT_SHORT: &str = "the run was cut short";

thread_local! {
    /// The evidence of the run that this thread has asked for last.
    static EVIDENCE: Cell<Evidence> = Cell::default();
}

/// The settings for a case's process.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Limits {
    /// The wall-clock time limit. Most cases take a few milliseconds.
    pub deadline: Duration,
    /// Whether to show the nodes' output.
    pub loud: bool,
    /// The machine whose programs' system calls are printed: in the run that collects the body's
    /// declarations, and in the first case.
    pub strace: Option<String>,
}

/// What a run prints or writes as it goes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Shown {
    /// Whether it prints the output of programs.
    pub(crate) echo: bool,
    /// The machine whose programs' system calls it prints.
    pub(crate) strace: Option<String>,
    /// The disk that it exports.
    pub(crate) disk: Option<Disk>,
}

/// How much detail a run returns, besides its outcome.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) enum Detail {
    Outcome,
    /// Every trace event, with its [`EventData`] in place of its text.
    Data,
    /// The events, with source lines and stacks. Resolving their symbols takes longer than running
    /// most cases.
    Sources,
    /// The events, plus one for every system call that a program node makes.
    Calls,
    /// No trace events, but a hash of each host file that the program nodes have read.
    Inputs,
}

/// What decides the course of a run.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) enum Course {
    /// The case.
    Planned,
    /// The scheduler. The run ends after this many of its decisions, if it gets that far.
    Scheduled(Brief, u32),
    /// The case up to this time, and then this seed.
    Branched(u64, u64),
}

/// The result of a run.
#[derive(Serialize, Deserialize)]
pub(crate) struct Ran {
    pub(crate) outcome: Outcome,
    pub(crate) evidence: Evidence,
    pub(crate) record: Record,
    /// The scheduler's decisions, unless the run's process has died.
    pub(crate) scheduled: Option<Scheduled>,
    /// The result of writing [`Shown::disk`].
    pub(crate) exported: Option<Result<(), String>>,
}

impl From<Outcome> for Ran {
    fn from(outcome: Outcome) -> Self {
        let (evidence, record) = Default::default();
        Self { outcome, evidence, record, scheduled: None, exported: None }
    }
}

/// The first message to a fork server.
#[derive(Serialize, Deserialize)]
enum Opening {
    /// Cases will follow. The attachment has the prepared disks with these names.
    Serve(Vec<String>),
    /// Asks only for the prepared disks.
    Prepare,
}

/// A case to run.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Request {
    /// The case, as TOML.
    case: String,
    course: Course,
    deadline: Duration,
    detail: Detail,
    /// Whether to capture the service's `tracing` events.
    logs: bool,
    shown: Shown,
}

/// The engine for services. It keeps one fork server for each concurrently running case.
#[derive(Debug)]
struct Processes {
    limits: Limits,
    /// The fork servers whose output is discarded, and those whose output is shown.
    quiet: Pool,
    loud: Pool,
    /// The number of consecutive cases that have halted, and the last one's outcome.
    halts: Mutex<(u32, Option<Outcome>)>,
    /// Whether a case has failed. If so, halts are not counted, so that shrinking can continue.
    has_failed: AtomicBool,
    /// Whether a case has run a program.
    has_programs: AtomicBool,
    /// Whether a case has been sent to a fork server.
    has_run: AtomicBool,
    ledger: Arc<Ledger>,
}

/// Returns the service that a test's body declares, and the engine for its cases.
///
/// # Errors
/// If the body never starts its clients.
pub fn campaign(
    name: &str,
    body: Body<'_>,
    limits: Limits,
) -> Result<(Service, Arc<dyn Engine>), String> {
    // A released command line changes the directory later.
    let test = TestProgram { package: std::env::current_dir().ok(), ..TestProgram::own(name) };
    stage::hide_outputs(outputs());
    let service = declare(name, body, &limits).map_err(|why| format!("{name}: {why}"))?;
    let disks = Arc::new(stage::export_disks());
    let [quiet, loud] = [Stdio::null, Stdio::inherit].map(|stderr| {
        let (test, disks) = (test.clone(), disks.clone());
        Pool::new(move || {
            let mut server =
                test.start(Role::ForkServer, |it| stage::disable_aslr(it.stderr(stderr())))?;
            server.send(&Opening::Serve(disks.0.clone()), &disks.1)?;
            server.receive::<()>(REPORT_TIME).map(|_| server)
        })
    });
    let (halts, has_failed, has_programs, has_run) = Default::default();
    let ledger = service.ledger.clone();
    let engine =
        Processes { limits, quiet, loud, halts, has_failed, has_programs, has_run, ledger };
    Ok((service, Arc::new(engine)))
}

fn declare(name: &str, body: Body<'_>, limits: &Limits) -> Result<Service, String> {
    let service = stage::declare(name, body, Some(limits.deadline), limits.strace.as_deref())?;
    let Some(traced) = limits.strace.as_deref() else { return Ok(service) };
    let groups = service.groups.iter().map(|group| &*group.name);
    let names: Vec<_> = groups.chain(["client"]).collect();
    let group = traced.rsplit_once('-').map_or(traced, |(group, _)| group);
    if !names.contains(&traced) && !names.contains(&group) {
        return Err(format!("cannot trace {traced:?}: expected one of {}", names.join(", ")));
    }
    Ok(service)
}

/// Reads cases from the parent process until it hangs up, and runs each in a forked process.
///
/// # Errors
/// If a process cannot be forked, or a result cannot be sent.
pub fn answer(body: Body<'_>) -> io::Result<()> {
    let host = Role::ForkServer.connect()?;
    stage::hide_outputs(outputs());
    match host.receive()? {
        None => return Ok(()),
        Some((Opening::Serve(names), images)) => stage::import_disks(names, &images),
        Some((Opening::Prepare, _)) => {
            let declared = stage::declare(NAME, body, None, None);
            let (names, images) = stage::export_disks();
            return host.send(&declared.map(|_| names), &images);
        }
    }
    // The host waits for this. Otherwise this process could buffer a request meant for a child.
    host.send(&(), &[])?;
    let answer_one = || {
        let request = host.receive()?.ok_or(io::ErrorKind::UnexpectedEof)?;
        let (Request { case, course, deadline, detail, logs, shown }, _) = request;
        if logs {
            stage::capture_logs();
        }
        let ran = match toml::from_str::<ServiceCase>(&case) {
            Ok(case) => {
                // Allow extra time to collect stacks, because a timeout here would make the failure
                // look flaky.
                let extra =
                    if detail == Detail::Sources { REPORT_TIME / 2 } else { Duration::ZERO };
                let deadline = prolong(deadline, &case, course).saturating_add(extra);
                stage::run(body, case, course, detail, Some(deadline), shown)
            }
            Err(error) => unknown(format!("the case cannot be read: {}", error.message())),
        };
        host.send(&ran, &[])
    };
    loop {
        let status = stage::fork_each(|| answer_one().is_ok())?;
        if status.success() {
            return Ok(());
        }
        host.send(&Ran::from(Exit::from(status).outcome()), &[])?;
    }
}

/// Returns a case's wall-clock time limit. A case with a long fault period gets more time, because
/// more of the service's timers fire during it.
fn prolong(deadline: Duration, case: &ServiceCase, course: Course) -> Duration {
    let spans = case.heal_at.as_secs() / VIRTUAL_TIME_PER_DEADLINE.as_secs();
    // A scheduled case's length is not known yet. If it is too slow, it runs again as planned.
    let spans = if matches!(course, Course::Scheduled(..)) { 1 } else { spans };
    deadline.saturating_mul(spans.clamp(1, MAX_DEADLINES.into()) as u32)
}

fn unknown(why: String) -> Ran {
    Outcome::unknown(why).into()
}

/// Runs a saved case in this process, with no time limit, and returns its verdict. This is for
/// debuggers.
///
/// # Errors
/// If the file is not a saved case of a service.
pub fn run_in_process(name: &str, body: Body<'_>, path: &Path) -> Result<Verdict, String> {
    let text = explorer::repro::read(path).map_err(|error| error.to_string())?;
    let saved = explorer::repro::parse(&AnyService, path, &text);
    let saved = saved.map_err(|error| error.to_string())?;
    // Statics such as tokio's would carry over from one run to the next, so another process
    // prepares the disks.
    let prepare = || {
        let mut helper = TestProgram::own(name).start(Role::ForkServer, |_| {})?;
        helper.send(&Opening::Prepare, &[])?;
        helper.receive::<Result<_, String>>(SETUP_TIME)
    };
    let (names, images) = prepare().map_err(|exit| format!("the setup's process {exit}"))?;
    stage::import_disks(names?, &images);
    stage::hide_outputs(outputs());
    let shown = Shown { echo: true, strace: None, disk: None };
    Ok(stage::run(body, saved.case, Course::Planned, Detail::Outcome, None, shown).outcome.verdict)
}

/// Runs a case on one of these fork servers.
fn ask(servers: &Pool, request: &Request) -> Ran {
    let timeout = request.deadline.saturating_mul(MAX_DEADLINES).saturating_add(REPORT_TIME);
    match servers.ask(request, &[], timeout) {
        Ok((ran, _)) => ran,
        Err(exit) => unknown(format!("the fork server {exit}")),
    }
}

impl Processes {
    fn run_case(&self, case: &str, detail: Detail, logs: bool) -> (Outcome, Record) {
        let ran = self.run(case, Course::Planned, detail, logs);
        (ran.outcome, ran.record)
    }

    fn run(&self, case: &str, course: Course, detail: Detail, logs: bool) -> Ran {
        let halts = || self.halts.lock().unwrap_or_else(PoisonError::into_inner);
        if let (MAX_HALTS.., Some(outcome)) = &*halts() {
            return outcome.clone().into();
        }
        let (deadline, echo) =
            (self.limits.deadline, self.limits.loud && detail == Detail::Sources);
        let is_first = !self.has_run.swap(true, Ordering::Relaxed);
        let strace = self.limits.strace.clone().filter(|_| is_first);
        let shown = Shown { echo, strace, disk: None };
        // A run that captures logs is a rerun, so its output has already been shown.
        let is_loud =
            self.limits.loud && !logs && course == Course::Planned || shown.strace.is_some();
        let request = Request { case: case.to_owned(), course, deadline, detail, logs, shown };
        let mut ran = ask(if is_loud { &self.loud } else { &self.quiet }, &request);
        let ran_program = ran.evidence.facts.contains(&Fact::Program);
        EVIDENCE.set(std::mem::take(&mut ran.evidence));
        if course != Course::Planned && !ran.outcome.verdict.holds() {
            return ran;
        }
        let outcome = &ran.outcome;
        self.has_programs.fetch_or(ran_program, Ordering::Relaxed);
        let failed = outcome.verdict.is_violated();
        let has_failed = self.has_failed.fetch_or(failed, Ordering::Relaxed);
        let mut halts = halts();
        *halts = match outcome.verdict {
            Verdict::Unknown(_) if outcome.steps == 0 && !has_failed => {
                (halts.0 + 1, Some(outcome.clone()))
            }
            _ => (0, None),
        };
        ran
    }
}

impl Engine for Processes {
    fn name(&self) -> &'static str {
        NAME
    }

    fn kinds(&self) -> Faults {
        KINDS
    }

    fn is_deterministic(&self) -> bool {
        true
    }

    /// Returns false, so that the generator places faults only at points in time.
    /// `Scenario::vary_case` then moves some of them to system calls.
    fn sees_effects(&self) -> bool {
        false
    }

    fn sees_syscalls(&self) -> bool {
        true
    }

    fn schedule(&self, case: &str, brief: Brief) -> Option<(Scheduled, Outcome)> {
        if brief.calls < MIN_SCHEDULED_CALLS || brief.kinds.only(AIMED_KINDS).is_empty() {
            return None;
        }
        // Unpaced clients would not wait for the scheduler's calls.
        let is_unpaced = |case: ServiceCase| case.nodes.iter().any(|node| node.choices.unpaced);
        if options::current().quota().is_some() && toml::from_str(case).is_ok_and(is_unpaced) {
            return None;
        }
        let run = |steps| self.run(case, Course::Scheduled(brief, steps), Detail::Outcome, false);
        let Ran { outcome, scheduled, .. } = run(u32::MAX);
        if let Some(scheduled) = scheduled {
            return Some((scheduled, outcome));
        }
        // A process that has died took the decisions with it. So bisect for the longest run that
        // ends in time: its decisions lead to the same death.
        let (mut untried, mut longest) = (0..MAX_DECISIONS, None);
        // A process that was killed from outside will probably get through a second time.
        let mut steps = if outcome.verdict.is_violated() { MAX_DECISIONS / 2 } else { u32::MAX };
        while !untried.is_empty() {
            let ran = run(steps);
            match ran.scheduled {
                None => untried.end = untried.end.min(steps),
                Some(whole) if ran.outcome.verdict != Verdict::Unknown(CUT_SHORT.into()) => {
                    return Some((whole, ran.outcome));
                }
                part => (untried.start, longest) = (steps + 1, part),
            }
            steps = untried.start.midpoint(untried.end);
        }
        Some((longest?, outcome))
    }

    fn count(&self, case: Counted<'_>) {
        self.ledger.add(case, EVIDENCE.take());
    }

    fn branch(&self, case: &str, at: u64, seed: u64) -> Outcome {
        self.run(case, Course::Branched(at, seed), Detail::Outcome, false).outcome
    }

    fn places_near(&self, events: &[TraceEvent], index: usize) -> Option<Vec<Place>> {
        Some(crate::scenario::places::near(events, index))
    }

    fn judge(&self, _: &str, case: &str, recording: bool) -> (Outcome, Record) {
        self.run_case(case, if recording { Detail::Sources } else { Detail::Outcome }, false)
    }

    fn record_for_shrinking(&self, _: &dyn AnyScenario, case: &str) -> (Outcome, Record) {
        self.run_case(case, Detail::Data, false)
    }

    fn record_for_comparing(&self, _: &dyn AnyScenario, case: &str) -> (Outcome, Record) {
        let has_programs = self.has_programs.load(Ordering::Relaxed);
        self.run_case(case, if has_programs { Detail::Calls } else { Detail::Sources }, false)
    }

    fn inputs(&self, case: &str) -> BTreeMap<String, String> {
        let mut inputs = stage::disk_hashes();
        for (name, value) in options::current().variables {
            // With 16 bits, a change is noticed but a secret cannot be guessed.
            let hash = value.bytes().fold(0, |hash, byte| node::mix(hash, byte.into())) >> 48;
            inputs.push((format!("the variable {name}"), hash));
        }
        if self.has_programs.load(Ordering::Relaxed) {
            let events = self.run_case(case, Detail::Inputs, false).1.events;
            inputs.extend(events.iter().filter_map(|event| match EventData::of(event)? {
                EventData::Input { path, hash } => Some((path, hash)),
                _ => None,
            }));
        }
        inputs.into_iter().map(|(name, hash)| (name, format!("{hash:016x}"))).collect()
    }

    fn export(&self, case: &str, disk: &Disk) -> Result<(), String> {
        let request = Request {
            case: case.to_owned(),
            course: Course::Planned,
            deadline: self.limits.deadline,
            detail: Detail::Outcome,
            logs: false,
            shown: Shown { echo: false, strace: None, disk: Some(disk.clone()) },
        };
        let Ran { exported, outcome, .. } = ask(&self.quiet, &request);
        exported.unwrap_or_else(|| Err(outcome.verdict.to_string()))
    }

    /// Captures the logs in a second run. Capturing hides events from the service's own subscriber,
    /// which can change the run, so the logs are used only if both runs have the same digest.
    fn record_with_logs(&self, _: &dyn AnyScenario, case: &str) -> (Outcome, Record) {
        let (outcome, mut record) = self.run_case(case, Detail::Sources, false);
        let Some(mut note) = record.events.first().cloned() else { return (outcome, record) };
        match self.run_case(case, Detail::Sources, true) {
            (again, logged) if again.digest == outcome.digest => record = logged,
            _ => {
                note.set_log("log lines are left out: capturing them changes this run".to_owned());
                record.events.insert(0, note);
            }
        }
        (outcome, record)
    }
}
