//! One run of a case, from the first event to the verdict.
//!
//! The simulation runs the test's body beside the adversary, and computes the outcome. The job's
//! level of detail matters only afterwards, when it decides how much of the trace is prepared for a
//! reader. So showing a run does not change how it runs.
//!
//! - `config`: the kernel's settings for a case
//! - `main_loop`: the *adversary*, the thread that performs the scheduled faults and other actions
//! - `time_limit`: ends a run whose body is stuck
//! - `report`: turns a run that has ended into its result
//!
//! A *job* is a case with the options for running it, and an *order* is the job that this process
//! currently runs: a fork of a snapshot gets a new one.

mod config;
mod main_loop;
mod report;
mod time_limit;

use super::faults::{preemptions, probes};
use super::findings::evidence::assumptions;
use super::findings::panics::{self, block_on};
use super::findings::{statics, strays};
use super::machines::runtimes;
use super::planning::snapshots;
use super::secrets::{SECRETS, Secrets};
use super::solo;
use super::state::export::Export;
use super::state::liveness::Answers;
use super::state::order::{Order, SharedOrder};
use super::state::{Body, SharedRun, State};
use super::trace::stuck;
use crate::evidence::{Evidence, Fact, Variation};
use crate::job::{Job, Server};
use crate::protocol::{Detail, Patience, Ran, Shown};
use crate::scenario::{variations, vary};
use crate::test::Source;
use checkers::metering::{self, Usage};
use checkers::{Anomaly, Verdict};
use config::configure;
use explorer::Outcome;
use kernel::control;
use report::{halted, report};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::task::Poll;
use tokio::runtime::Builder;
use world::{FaultKind, Faults};

/// How long after the trace's end a node's dropped future is still reported, in nanoseconds. The
/// node may be reacting to a client's hang-up.
const LAST_DROP_TIME: u64 = 1_000_000_000;

/// Few storage engines survive this fault, so a user may have to accept the failure.
const FAILED_SYNC_NOTE: &str = "this case has the fault failed_sync: Linux then drops \
    the unwritten pages, but goes on reading them from its cache. If you accept that risk, set \
    `faults = \"default,-failed_sync\"`";

/// Runs a case and judges it. If the job leaves snapshots, this returns in a fork of the process
/// for each further job that `server` has for them.
pub(crate) fn run(body: Body<'_>, job: Job, shown: Shown, server: Option<&Server>) -> Ran {
    let has_secrets = Secrets::for_kernel(&job.test).is_some();
    let mut ran = run_unmasked(body, job, shown, server);
    if has_secrets {
        SECRETS.mask_run(&mut ran);
    }
    ran
}

/// The results of a simulation whose body has ended.
struct Ended {
    shared: SharedRun,
    outcome: Outcome,
    evidence: Evidence,
    checker: Usage,
    /// The system calls of the programs.
    calls: Vec<kernel::ProgramCall>,
    /// The host files that the programs have read, by their paths in the simulation.
    inputs: BTreeMap<String, PathBuf>,
    lookups: Vec<kernel::Lookup>,
    effects: Vec<kernel::Effect>,
}

/// Runs the simulation and builds its result, which may still contain secrets.
fn run_unmasked(body: Body<'_>, job: Job, shown: Shown, server: Option<&Server>) -> Ran {
    let order = SharedOrder::new(Order::new(job));
    let config = configure(&order.lock().job, &shown);
    let has_sources = config.backtraces;
    // Tests run in the folder of their package.
    let package = std::env::current_dir().unwrap_or_default();

    let mut ended = None;
    let simulation = || {
        let Ended { shared, outcome, .. } =
            ended.insert(simulate(body, &order, &shown, has_sources));

        // If the service's destructors halt the simulation, the outcome stands.
        if has_sources && shared.test().policy().hosts_closures {
            shared.explain(&mut outcome.verdict, &package);
        }
    };
    let mut refusal = None;
    let simulated = kernel::simulate_with_snapshots(config, simulation, &mut |paused| {
        let served = server.map(|server| snapshots::serve(paused, &order, server));
        refusal = refusal.take().or(served.and_then(Result::err));
    });

    // Listing the stuck tasks drops a runtime, which may halt the simulation after its outcome.
    let is_dismantled = |ended: &Ended| {
        ended.shared.state().topology.machines().any(|machine| machine.runtime.is_dismantled)
    };
    let Some(ended) = ended.filter(|ended| simulated.is_ok() || is_dismantled(ended)) else {
        return halted(&order, &simulated.expect_err("a simulation that ends has an outcome"));
    };

    Ran { refusal, ..report(ended, &order, &package) }
}

/// Runs the body and the final checks, within the simulation.
fn simulate(body: Body<'_>, order: &SharedOrder, shown: &Shown, has_sources: bool) -> Ended {
    let shared = SharedRun::of_order(order);
    if has_sources && stuck::may_watch_drops(&order.lock().job) {
        _ = kernel::watch_drops();
    }
    shared.state().findings.export = shown.disk.clone().map(Export::new);

    #[expect(unsafe_code, reason = "a solo body runs on a thread of its own")]
    // SAFETY: `body` outlives `run_unmasked`, in which the simulation starts and ends.
    let body = unsafe { shared.run_body(body) };

    let checked = async {
        let mut body = pin!(body);
        // A fork of a snapshot gets another order between two polls.
        let verdict = poll_fn(|cx| {
            metering::set_first_try(order.lock().job.attempt.is_first_try);
            body.as_mut().poll(cx)
        })
        .await;
        shared.make_final_checks(&verdict).await;
        verdict
    };
    let verdict = play(&shared, checked, |shared| {
        let state = shared.state();
        state.binding.needs_late_clients
            || state.findings.has_verdict() && state.driven.inspection.is_none()
    });

    let calls = control::program_calls();
    let inputs = control::program_inputs();
    let mut guard = shared.state();
    let state = &mut *guard;
    for call in &calls {
        state.trace.hash(call);
    }

    let outcome = conclude(state, verdict);
    let evidence = state.take_evidence();
    if let Some(export) = &mut state.findings.export {
        export.keep_if_due(&state.topology, None);
    }
    state.trace.captured = control::take_captured();
    state.trace.answers = control::answers();

    // The run is over, so what is allocated from here on may depend on the detail.
    let lookups = control::lookups();
    let mut effects = Vec::new();
    if order.lock().job.detail != Detail::Outcome {
        effects = control::effects();
        state.trace.describe_messages(&control::take_excerpts());
    }
    if has_sources && outcome.verdict.is_violated() && state.input.settings().solo {
        state.trace.files = solo::test_files(state.topology.body_machine());
    }

    drop(guard);
    Ended {
        shared,
        outcome,
        evidence,
        checker: metering::take_usage(),
        calls,
        inputs,
        lookups,
        effects,
    }
}

/// Returns the outcome of a run whose body has ended with `verdict`.
fn conclude(state: &mut State, verdict: Verdict) -> Outcome {
    state.catch_up();
    let ended_at = state.trace.closed_at().unwrap_or_else(kernel::now);
    collect_facts(state, ended_at);
    let verdict = decide(state, verdict);

    // Leave out the requests that were added only to check recovery.
    let operations = state.driven.recovery.counted.unwrap_or(state.clients.operations());
    Outcome {
        verdict,
        digest: state.trace.digest(),
        ended_at,
        // A run without steps counts as a halt, and a few of those end the search.
        steps: if state.findings.is_refused() { 0 } else { state.trace.next_index() as u64 },
        deliveries: state.driven.messages.unwrap_or(state.trace.sent),
        operations: (operations.started, operations.succeeded),
        errors: if operations.succeeded == 0 { state.clients.take_errors() } else { Vec::new() },
        effective: state.faults.plan.effects(),
        marks: state.findings.marks().iter().map(|(mark, n)| (mark.clone().into(), *n)).collect(),
        uses: control::uses(),
        samples: std::mem::take(&mut state.driven.samples),
    }
}

/// Collects what only the kernel knows about a run, before the simulation ends.
fn collect_facts(state: &mut State, ended_at: u64) {
    state.add_assumptions();
    let State { input, topology, faults, trace, findings, .. } = state;

    trace.preemptions = control::preemptions();
    for control::Preempted { preemption, .. } in &trace.preemptions {
        let facts: &[Fact] = match preemption.point {
            kernel::Point::Call(_) => &[],
            kernel::Point::Site(_) => &[Fact::Stepped],
            kernel::Point::Instruction(..) => &[Fact::Stepped, Fact::SingleStepped],
        };
        for fact in facts {
            findings.add(fact.clone());
        }
    }
    trace.survey = preemptions::survey(input, topology, findings);
    if topology.tester().is_some() {
        solo::add_solo_facts(findings, trace);
    }

    trace.closings = control::closings(0);
    trace.closings.retain(|closing| closing.at <= ended_at);
    trace.panics.retain(|line| line.at <= ended_at);

    if input.case().is_some_and(|case| Variation::BusyNode.is_in(case)) {
        findings.add(Fact::Variation(Variation::BusyNode));
    }
    for machine in topology.machines() {
        faults.plan.count(control::disk_effects(machine.id));
        if control::has_failed(machine.id) {
            faults.plan.count(Faults::of(&[FaultKind::FailedSync]));
        }
    }
}

/// Returns a run's verdict. In order of precedence, that is the verdict with which the trace was
/// closed, the harness's, or the body's. A failure's message also gets the case's varied settings,
/// its variations, and the assumed errors of unsimulated system calls.
fn decide(state: &mut State, of_body: Verdict) -> Verdict {
    let State { input, topology, clients, trace, findings, .. } = state;
    let mut verdict = trace.final_verdict().or(findings.take_verdict()).unwrap_or(of_body);
    statics::check(&input.test, findings, &mut verdict);
    strays::check_strays(findings, &mut verdict);

    for anomaly in failures_of(&mut verdict, &mut clients.answers) {
        if let Some(panic) = trace.first_panic.as_ref().filter(|_| !input.test.is_plain()) {
            anomaly.message +=
                &checkers::field!("note", "the first panic was earlier: {panic}").below();
        }
        if input.test.policy().source == Source::Code
            && topology.machines().any(|machine| control::has_dropped_pages(machine.id))
        {
            anomaly.message += &checkers::field!("note", "{FAILED_SYNC_NOTE}").below();
        }
        if let Some(case) = input.case() {
            anomaly.message += &vary::describe(case);
            anomaly.message += &variations::describe(case);
        }
        for assumption in assumptions().filter_map(|fact| fact.assumption()) {
            anomaly.message += &checkers::field!("assumed", "{assumption}").below();
        }
    }
    verdict
}

/// Returns a run's violation, or else the failures that its final checks suspect.
fn failures_of<'a>(verdict: &'a mut Verdict, answers: &'a mut Answers) -> Vec<&'a mut Anomaly> {
    match verdict {
        Verdict::Violated(anomaly) => vec![anomaly],
        _ => answers.found.suspicions.iter_mut().map(|suspicion| &mut suspicion.anomaly).collect(),
    }
}

/// Runs the test's body and the adversary until the body ends, or `enough` returns true.
pub(super) fn play(
    shared: &SharedRun,
    body: impl Future<Output = Verdict>,
    enough: fn(&SharedRun) -> bool,
) -> Verdict {
    SharedRun::set_current(Some(shared.clone()));
    panics::install();
    probes::install();
    kernel::on_busy_read(runtimes::spend_budget);

    let adversary = shared.clone();
    kernel::start(kernel::Id(0), move || main_loop::drive(&adversary));
    let supervisor = shared.clone();
    kernel::start(kernel::Id(0), move || supervisor.supervise());

    let mut runtime = Builder::new_current_thread();
    shared.count_overtime(&mut runtime);
    let main = async {
        let mut body = pin!(body);
        poll_fn(|cx| {
            if let Poll::Ready(verdict) = body.as_mut().poll(cx) {
                return Poll::Ready(verdict);
            }
            panics::wake_on_failure(cx.waker());

            // `Holds` is a placeholder here. The panic, or the finding that has made `enough` true,
            // takes precedence over the body's verdict.
            let enough = enough(shared) || panics::has_failed();
            if enough { Poll::Ready(Verdict::Holds) } else { shared.wait(cx) }
        })
        .await
    };
    let played = catch_unwind(AssertUnwindSafe(|| block_on(&mut runtime, main)));
    SharedRun::set_current(None);

    let verdict = panics::take_panic(&mut shared.state()).or(played.ok().flatten());

    // Past the default time limit, the machines were paused, so the body's result says nothing
    // about them. A stuck body has a finding of its own, which takes precedence over this.
    if shared.state().findings.is_in_overtime() {
        let why =
            "the test's body was still waiting at the time limit: set a longer `finish_timeout`";
        return Verdict::Unknown(why.into());
    }
    verdict.unwrap_or_else(|| Verdict::Unknown("the body's runtime failed to shut down".into()))
}

impl SharedRun {
    /// Adds dropped futures and stuck tasks to a Rust test's trace and failure.
    /// These need debug symbols, which take longer to resolve than most cases take to run, so only
    /// a run that is shown does this.
    fn explain(&self, verdict: &mut Verdict, package: &Path) {
        let (body, mut dropped): (Vec<_>, Vec<_>) = kernel::take_dropped_futures(package)
            .into_iter()
            .partition(|future| future.machine == kernel::Id::TEST);

        let mut state = self.state();
        // If the body is still waiting, the end of the run has dropped it.
        let left = body.last().filter(|future| future.dropper.is_none()).cloned();
        let left = left.filter(|_| state.trace.closed_at().is_none());
        state.close_trace(verdict);
        let ended_at = state.trace.closed_at().unwrap_or(0);
        dropped.retain(|future| future.at <= ended_at + LAST_DROP_TIME);
        state.trace.dropped = dropped;

        // A suspicion is reported only from the rerun that gives the final checks their full time.
        let is_reported = verdict.is_violated() || state.binding.patience() != Patience::None;
        let failures = failures_of(verdict, &mut state.clients.answers);
        if !is_reported || !failures.iter().any(|anomaly| anomaly.checker == "progress") {
            return;
        }
        drop(state);

        let tasks = self.describe_stuck_tasks(package, left.as_slice());
        for anomaly in failures_of(verdict, &mut self.state().clients.answers) {
            anomaly.message += &tasks;
        }
    }
}
