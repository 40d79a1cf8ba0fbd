//! The first run of a test, which learns what its body declares.
//!
//! Cases can be generated only once the test's machines, workload and timing are known. So the body
//! first runs without a case, and so without generated faults, until it starts its clients. That
//! run also prepares the machines' disks.

use super::findings::statics;
use super::images;
use super::machines::setup;
use super::run::play;
use super::secrets::{SECRETS, Secrets};
use super::solo::SoloTest;
use super::state::{Body, SharedRun, State};
use super::trace::start_logs::explain_start;
use crate::evidence::Fact;
use crate::scenario::timing::FINISH_TIMEOUT;
use crate::scenario::{FirstRun, Service};
use crate::test::{NOON, Test};
use checkers::{Anomaly, Verdict};
use explorer::Expected;
use kernel::{Config, control};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use world::Faults;
use world::parts::nanos;

/// Runs a test's body without faults until it starts its clients, and returns what it declares.
///
/// # Errors
/// If the body ends or fails before that.
pub(crate) fn declare(
    body: Body<'_>,
    test: Test,
    deadline: Option<Duration>,
    strace: Option<&str>,
) -> Result<Service, String> {
    let test = Arc::new(test);
    let name = &test.name;
    let run = OnceLock::new();
    let declared = configure(&test, deadline, strace)
        .and_then(|config| simulate(body, &test, config, &run))
        .and_then(|(shared, verdict)| describe(name, &mut shared.state(), verdict));

    let mut service = declared.map_err(|mut why| {
        if let Some(state) = run.get().and_then(SharedRun::try_state)
            && state.input.test.awaits_startup()
        {
            why += &explain_start(&state, name);
        }
        SECRETS.masked(why)
    })?;

    let FirstRun { failures, facts, marks, .. } = &mut service.first_run;
    for failure in failures {
        SECRETS.mask_anomaly(failure);
    }
    for mark in marks {
        SECRETS.mask(mark);
    }
    SECRETS.mask_facts(facts);
    Ok(service)
}

/// Returns the settings with which the kernel starts the run.
fn configure(
    test: &Test,
    deadline: Option<Duration>,
    strace: Option<&str>,
) -> Result<Config, String> {
    for (call, error) in &test.machines.unsimulated {
        kernel::check_error_name(error).map_err(|why| format!("`unsimulated`, {call}: {why}"))?;
    }

    Ok(Config {
        deadline,
        strace: strace.map(str::to_owned),
        mask: Secrets::for_kernel(test),
        unsimulated: test.machines.unsimulated.clone(),
        snapshots: true,
        date: Some(test.preparation.resumes_at.or(test.machines.date).unwrap_or(NOON)),
        logs_host_reads: test.preparation.only_prepares,
        extends_deadline: test.times.adapts_deadline,
        ..Config::default()
    })
}

/// Runs the body, and returns the run and its verdict. The run is also stored in `run`, so that the
/// caller can inspect it if the simulation halts.
fn simulate(
    body: Body<'_>,
    test: &Arc<Test>,
    config: Config,
    run: &OnceLock<SharedRun>,
) -> Result<(SharedRun, Verdict), String> {
    let simulation = || {
        let shared = run.get_or_init(|| SharedRun::new(None, test.clone())).clone();
        if test.may_be_solo() {
            control::watch_for_deadlock();
        }

        let mut verdict = play(&shared, async { body(shared.clone()).await }, has_learned_enough);
        conclude(&mut shared.state(), &mut verdict);
        (shared, verdict)
    };

    let deadline = config.deadline;
    let ran = kernel::simulate_with_snapshots(config, simulation, &mut |paused| {
        images::serve_request();
        if let Some(deadline) = deadline {
            paused.set_deadline(setup::time_limit(run.get(), deadline));
        }
    });
    ran.map_err(|halt| setup::explain_halt(run.get(), &halt))
}

/// Returns whether the clients have started, or never will.
fn has_learned_enough(shared: &SharedRun) -> bool {
    let mut state = shared.state();
    // This run has no time limit, so a body that polls its own copy of a static would never end.
    let limit = state.input.test.times.finish_timeout.unwrap_or(FINISH_TIMEOUT);
    if kernel::now() > nanos(limit)
        && let Some(why) = statics::awaited()
    {
        state.found(Verdict::Unknown(why));
    }

    state.clients.workload.is_some()
        || matches!(state.findings.verdict(), Some(Verdict::Unknown(_)))
        || control::has_deadlocked() && state.clients.script.is_none()
}

/// Collects what only the kernel knows, before the simulation ends.
fn conclude(state: &mut State, verdict: &mut Verdict) {
    if verdict.holds() && !state.findings.has_verdict() {
        state.clients.solo.ended_at.get_or_insert(kernel::now());
    }
    // A body that waits for a node's static never starts its clients.
    if state.findings.verdict().is_some_and(Verdict::is_violated)
        && state.input.test.policy().hosts_closures
    {
        *verdict = state.findings.take_verdict().unwrap_or(Verdict::Holds);
    }
    if verdict.is_violated() && !state.input.test.may_be_solo() {
        statics::check(&state.input.test, &mut state.findings, verdict);
    }
    state.catch_up();
    state.add_assumptions();
    state.add_fallbacks();

    // Forget this run's unsimulated system calls, because the first case will list them again,
    // together with those that only clients trigger. Keep them if they may explain a failure, or if
    // the run had a setup, which no case repeats.
    let has_failed = !state.driven.failures.is_empty() || state.findings.has_verdict();
    if state.clients.workload.is_some() && state.startup.setups.images.is_empty() && !has_failed {
        control::forget_missing_calls();
    }
}

/// Takes the failures of a run whose body has ended with `verdict`.
///
/// # Errors
/// If the run could not go on, and no assertion has failed before.
fn take_failures(state: &mut State, verdict: &Verdict) -> Result<Vec<Anomaly>, String> {
    let mut failures = std::mem::take(&mut state.driven.failures);

    if let Some(Verdict::Unknown(why)) = state.findings.verdict() {
        // Report a failed assertion even though the run ended early with an unknown verdict.
        let is_assertion = |failure: &&mut Anomaly| failure.checker == "assertion";
        let failure = failures.iter_mut().find(is_assertion).ok_or(why)?;
        failure.message += &format!("\n  Then the run ended: {why}");

        let workload = state.clients.workload.take().or(state.clients.script.clone());
        state.clients.workload = Some(workload.ok_or_else(|| failure.to_string())?);
    }

    let verdicts = state.findings.verdict().into_iter().chain([verdict]);
    failures.extend(verdicts.filter_map(Verdict::anomaly).cloned());
    Ok(failures)
}

/// Returns the time at which the clients started or the last scripted call ended, excluding the
/// time spent in setups.
fn last_call(state: &State) -> Duration {
    let nanos = state.clients.last_call.saturating_sub(state.startup.setups.time());
    let time = Duration::from_millis(nanos / 1_000_000);

    // A system's start takes a little longer in some cases.
    let margin = time / 4 + Duration::from_millis(5);
    if state.input.test.awaits_startup() { time + margin } else { time }
}

/// Builds the [`Service`] from the first run's declarations. `verdict` is the body's result.
fn describe(name: &str, state: &mut State, verdict: Verdict) -> Result<Service, String> {
    let test = state.input.test.clone();
    let mut failures = take_failures(state, &verdict)?;

    let is_solo = test.may_be_solo()
        && !state.clients.are_declared()
        && !matches!(verdict, Verdict::Unknown(_));
    let solo = is_solo.then(|| SoloTest::declare(state)).transpose()?;
    if is_solo {
        // Only the cases run a solo body on a machine of its own, so only their failures count.
        failures.clear();
    }

    let first_run = FirstRun {
        host_reads: std::mem::take(&mut state.startup.setups.host_reads),
        date: state.startup.setups.date,
        failures,
        facts: state.findings.facts().clone(),
        marks: state.findings.marks().keys().cloned().collect(),
    };

    setup::keep(state);

    let last_call = last_call(state);
    let script_length = state.clients.script.as_ref().map(|_| last_call);
    let script_length = script_length.or(solo.as_ref().map(|solo| solo.length));

    // A script that has made a call is a workload, even if it has then failed: every case will show
    // that failure.
    let script = state.clients.script.take();
    let script = if state.clients.operations().started > 0 { script } else { None };
    let workload = state.clients.workload.take().or(script).or(solo.map(|solo| solo.workload));
    let workload = workload.ok_or_else(|| explain_missing_clients(verdict))?;

    Ok(Service {
        name: name.to_owned(),
        test: Arc::new(test.resuming(test.preparation.resumes_at)),
        date: test.machines.date.unwrap_or(NOON),
        groups: state.topology.groups().to_vec(),
        varies_starts: state.driven.varies_starts || !state.input.varied().is_empty(),
        varied: state.input.varied().to_vec(),
        setup: if workload.clients > 0 { last_call } else { Duration::ZERO },
        workload,
        is_solo,
        script_length,
        calm_length: state.driven.calm_length,
        idle_limit: state.driven.idle_limit,
        reads_plan: state.driven.reads_plan,
        faults: Faults::NONE,
        gaps: Vec::new(),
        calls: None,
        expected: Expected::Holds,
        runs_programs: state.findings.has(&Fact::Program),
        runs_libtest: false,
        plan: None,
        sites: None,
        first_run,
        ledger: Default::default(),
        sweep: Default::default(),
    })
}

fn explain_missing_clients(verdict: Verdict) -> String {
    match verdict {
        Verdict::Violated(anomaly) => anomaly.to_string(),
        Verdict::Unknown(why) => why,
        Verdict::Holds => {
            "the test's body ended without clients: expected `trial.clients(…)` or a script".into()
        }
    }
}
