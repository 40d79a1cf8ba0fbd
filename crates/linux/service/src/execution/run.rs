//! One run, from the first event to the verdict.

use super::faults::adversary::drive;
use super::faults::probes;
use super::findings::panics::{self, block_on};
use super::images;
use super::machines::{runtimes, setup};
use super::planning::snapshots;
use super::secrets::{SECRETS, Secrets};
use super::state::liveness::Answers;
use super::state::order::{Order, SharedOrder};
use super::state::{Body, SharedRun, State};
use super::story::messages::{Decoded, commit_times};
use super::story::{logs, stuck};
use crate::evidence::{Fact, Variation};
use crate::job::{Job, Server};
use crate::options::{NOON, Options};
use crate::protocol::{Detail, Patience, Ran, Shown};
use crate::scenario::anchors::Insight;
use crate::scenario::config::{Rule, Settings};
use crate::scenario::{FirstRun, Service, roles, starts, sweep, variations, vary};
use checkers::{Anomaly, Verdict};
use explorer::{Expected, Outcome, Record};
use kernel::{Config, control};
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::pin::pin;
use std::sync::OnceLock;
use std::task::Poll;
use std::time::Duration;
use tokio::runtime::Builder;
use world::{FaultKind, Faults};

/// How many times the test's body may wake up after the default time limit, before it counts as
/// stuck.
const MAX_OVERTIME_WAKEUPS: u32 = 10_000;

/// The nanoseconds after its trace's end in which a node may still react to a client's hang-up.
const LAST_DROP_TIME: u64 = 1_000_000_000;

/// Runs a test's body without faults until it starts its clients, to learn what it declares. This
/// also prepares the machines' disks.
///
/// # Errors
/// If the body ends or fails before that.
pub(crate) fn declare(
    name: &str,
    body: Body<'_>,
    options: Options,
    deadline: Option<Duration>,
    strace: Option<&str>,
) -> Result<Service, String> {
    let run = OnceLock::new();
    let mut service = first_run(name, body, options, deadline, strace, &run).map_err(|why| {
        let state =
            run.get().and_then(SharedRun::try_state).filter(|_| options.client_kind.is_system());
        SECRETS.masked(why + &state.map(|state| state.explain_start(name)).unwrap_or_default())
    })?;
    let FirstRun { failures, facts, marks, .. } = &mut service.first_run;
    failures.iter_mut().for_each(|failure| SECRETS.mask_anomaly(failure));
    marks.iter_mut().for_each(|mark| SECRETS.mask(mark));
    SECRETS.mask_facts(facts);
    Ok(service)
}

fn first_run(
    name: &str,
    body: Body<'_>,
    options: Options,
    deadline: Option<Duration>,
    strace: Option<&str>,
    run: &OnceLock<SharedRun>,
) -> Result<Service, String> {
    let (strace, unsimulated) = (strace.map(str::to_owned), options.unsimulated);
    for (call, error) in unsimulated {
        kernel::check_error_name(error).map_err(|why| format!("`unsimulated`, {call}: {why}"))?;
    }
    let mask = Secrets::for_kernel(&options);
    // Setups stay at midnight, because saved cases that start then use their disks too.
    let has_no_setups = options.client_kind.is_system() && !options.only_prepares;
    let config = Config {
        deadline,
        strace,
        mask,
        unsimulated,
        snapshots: true,
        date: options.resumes_at.or(options.date).or(has_no_setups.then_some(NOON)),
        logs_host_reads: options.only_prepares,
        extends_deadline: options.adapts_deadline,
        // As in `time_step`, prepared disks must not depend on the revision.
        exact_sleeps: options.only_prepares,
        blocking_aio: options.only_prepares,
        ..Config::default()
    };
    let simulation = || {
        let shared = run.get_or_init(|| SharedRun::new(None, options)).clone();
        if options.may_be_solo() {
            control::watch_for_deadlock();
        }
        let verdict = play(&shared, async { body(shared.clone()).await }, |shared| {
            let state = shared.state();
            state.clients.workload.is_some()
                || matches!(state.wrong, Some(Verdict::Unknown(_)))
                || control::has_deadlocked() && state.script.workload.is_none()
        });
        let mut state = shared.state();
        if verdict.holds() && state.wrong.is_none() {
            state.solo.ended_at.get_or_insert(kernel::now());
        }
        state.catch_up();
        state.add_assumptions();
        state.add_fallbacks();
        // The first case also lists the calls that only clients provoke. But a failure of this run
        // may be the consequence of one.
        let has_failed = !state.driven.failures.is_empty() || state.wrong.is_some();
        if state.clients.workload.is_some() && state.setups.images.is_empty() && !has_failed {
            control::forget_missing_calls();
        }
        drop(state);
        (shared, verdict)
    };
    let declared = kernel::simulate_with_snapshots(config, simulation, &mut |paused| {
        images::serve_request();
        if let Some(deadline) = deadline {
            paused.set_deadline(setup::time_limit(run.get(), deadline));
        }
    });
    let (shared, verdict) = declared.map_err(|halt| setup::explain_halt(run.get(), &halt))?;
    let mut state = shared.state();
    let mut failures = std::mem::take(&mut state.driven.failures);
    if let Some(Verdict::Unknown(why)) = state.wrong.clone() {
        // A false assertion stands, although the run could not go on.
        let is_assertion = |failure: &&mut Anomaly| failure.checker == "assertion";
        let Some(failure) = failures.iter_mut().find(is_assertion) else { return Err(why) };
        failure.message += &format!("\n  Then the run ended: {why}");
        let workload = state.clients.workload.take().or(state.script.workload.clone());
        state.clients.workload = Some(workload.ok_or_else(|| failure.to_string())?);
    }
    failures.extend(state.wrong.iter().chain([&verdict]).filter_map(Verdict::anomaly).cloned());
    let has_clients = state.clients.workload.is_some() || state.script.workload.is_some();
    let is_solo = options.may_be_solo() && !has_clients && !matches!(verdict, Verdict::Unknown(_));
    let solo = is_solo.then(|| state.declare_solo()).transpose()?;
    if is_solo {
        // The cases have the last word, because only they run the body on a machine of its own.
        failures.clear();
    }
    let facts = state.collector.facts.clone();
    let runs_programs = facts.contains(&Fact::Program);
    let (host_reads, date) = (std::mem::take(&mut state.setups.host_reads), state.setups.date);
    let first_run = FirstRun {
        host_reads,
        date,
        failures,
        facts,
        marks: state.marks.keys().cloned().collect(),
    };
    // The body of a Rust test goes on from the time of its setups.
    let may_start_at_noon = has_no_setups || state.setups.images.is_empty();
    setup::keep(&mut state);
    let groups = std::mem::take(&mut state.groups);
    let last_call = Duration::from_millis(
        state.clients.last_call.saturating_sub(state.setups.time) / 1_000_000,
    );
    // A system's start takes a little longer in some cases.
    let margin = options.client_kind.is_system().then(|| last_call / 4 + Duration::from_millis(5));
    let last_call = last_call + margin.unwrap_or_default();
    let script_length = state.script.workload.as_ref().map(|_| last_call);
    let script_length = script_length.or(solo.as_ref().map(|solo| solo.length));
    // A script may fail by itself, which every case will show.
    let script = state.script.workload.take().filter(|_| state.clients.operations.started > 0);
    match (state.clients.workload.take().or(script).or(solo.map(|solo| solo.workload)), verdict) {
        (Some(workload), _) => Ok(Service {
            name: name.to_owned(),
            options: options.with_recording(),
            date: options.date.or(may_start_at_noon.then_some(NOON)),
            groups,
            varies_starts: state.driven.varies_starts || !state.varied.is_empty(),
            varied: std::mem::take(&mut state.varied),
            setup: if workload.clients > 0 { last_call } else { Duration::ZERO },
            workload,
            is_solo,
            script_length,
            calm_length: state.driven.calm_length,
            idle_limit: state.driven.idle_limit,
            reads_plan: state.driven.reads_plan,
            faults: Faults::NONE,
            gaps: Vec::new(),
            calls: 0,
            expected: Expected::Holds,
            runs_programs,
            runs_libtest: false,
            plan: None,
            first_run,
            ledger: Default::default(),
            sweep: Default::default(),
        }),
        (None, Verdict::Violated(anomaly)) => Err(anomaly.to_string()),
        (None, Verdict::Unknown(why)) => Err(why),
        (None, Verdict::Holds) => {
            Err("the test's body ended without clients: expected `trial.clients(…)` or a script"
                .into())
        }
    }
}

/// Runs a case and judges it. If the job leaves snapshots, this returns in a fork of the process
/// for each further job that `server` has for them.
pub(crate) fn run(body: Body<'_>, job: Job, shown: Shown, server: Option<&Server>) -> Ran {
    let has_secrets = Secrets::for_kernel(&job.options).is_some();
    let mut ran = run_unmasked(body, job, shown, server);
    if has_secrets {
        SECRETS.mask_run(&mut ran);
    }
    ran
}

fn run_unmasked(body: Body<'_>, job: Job, shown: Shown, server: Option<&Server>) -> Ran {
    let (order, mut refusal) = (SharedOrder::new(Order::new(job)), None);
    let config = configure(&order.lock().job, &shown);
    let (sources, is_cold) = (config.backtraces, !config.snapshots);
    // Tests run in the folder of their package.
    let package = std::env::current_dir().unwrap_or_default();
    let mut ended = None;
    let simulation = || {
        let shared = SharedRun::of_order(&order);
        if sources && stuck::may_watch_drops(&order.lock().job) {
            _ = kernel::watch_drops();
        }
        shared.state().export = shown.disk.clone().map(|disk| (disk, None));
        #[expect(unsafe_code, reason = "a solo body runs on a thread of its own")]
        // SAFETY: `body` outlives this function, in which the simulation starts and ends.
        let body = unsafe { shared.run_body(body) };
        let checked = async {
            let verdict = body.await;
            shared.make_final_checks(&verdict).await;
            verdict
        };
        let verdict = play(&shared, checked, |shared| {
            let state = shared.state();
            state.binding.needs_late_clients
                || state.wrong.is_some() && state.driven.inspection.is_none()
        });
        let (calls, inputs) = (control::program_calls(), control::program_inputs());
        calls.iter().for_each(|call| shared.state().trace.hash(call));
        let outcome = conclude(&mut shared.state(), verdict);
        let evidence = shared.state().take_evidence();
        shared.state().keep_disk(None);
        shared.state().trace.captured = control::take_captured();
        shared.state().trace.answers = control::answers();

        // The run is over, so what is allocated from here on may depend on the detail.
        let lookups = control::lookups();
        let mut effects = Vec::new();
        if order.lock().job.detail != Detail::Outcome {
            effects = control::effects();
            let trace = &mut shared.state().trace;
            trace.describe_messages(&control::take_excerpts());
        }
        if sources && outcome.verdict.is_violated() && shared.state().settings().solo {
            shared.state().keep_test_files();
        }
        let run = (shared.clone(), outcome, evidence, calls, inputs, lookups, effects);
        let (_, outcome, ..) = ended.insert(run);

        // If the service's destructors halt the simulation, the outcome stands.
        if sources && !shared.options().client_kind.is_system() {
            shared.explain(&mut outcome.verdict, &package);
        }
    };
    let ran = kernel::simulate_with_snapshots(config, simulation, &mut |paused| {
        let served = server.map(|server| snapshots::serve(paused, &order, server));
        refusal = refusal.take().or(served.and_then(Result::err));
    });
    let (draft, detail) = {
        let order = order.lock();
        (order.draft.clone(), order.job.detail)
    };
    let finish = |state: &mut State| {
        state.bind_for_report();
        state.scheduled_case(draft.as_ref()?)
    };
    let (shared, outcome, evidence, calls, inputs, lookups, effects) = match (ended, ran) {
        (Some(ended), Ok(())) => ended,
        (Some(ended), Err(_)) if ended.0.state().is_dismantled() => ended,
        (_, halted) => {
            let halt = halted.expect_err("a simulation that ends has an outcome");
            let scheduled = SharedRun::current().and_then(|run| finish(&mut *run.try_state()?));
            let setting =
                if order.lock().job.options.is_command { "--deadline" } else { "deadline_s" };
            let why = halt.to_string().replace("deadline_s", setting);
            return Ran { scheduled, ..Outcome::unknown(why).into() };
        }
    };
    let state = &mut *shared.state();
    let (scheduled, struck) = (finish(state), state.struck());
    let (mut record, mut events, mut drift) = (Record::default(), Vec::new(), Vec::new());
    // The sweep names its steps from a run without faults.
    let is_plan = detail == Detail::Data && struck.is_empty() && state.case.iter().any(sweep::has);
    let Decoded { exchanges, names } =
        if detail == Detail::Sources || is_plan { state.decode() } else { Default::default() };
    let mut insight = Insight::default();
    if detail != Detail::Outcome {
        record.missed = state.faults.plan.missed().cloned().collect();
        record.drawn = std::mem::take(&mut state.trace.drawn);
        drift = state.missed_service_faults();
        drift.extend(state.case.iter().flat_map(|case| vary::drift(&case.nodes, &state.varied)));
        drift.extend(state.case.iter().flat_map(|case| roles::drift(case, &state.options)));
        insight = Insight {
            names,
            survey: std::mem::take(&mut state.trace.survey),
            commits: commit_times(&exchanges),
            ..state.insight(effects, &outcome.verdict)
        };
    }
    if detail == Detail::Data {
        events = state.take_data();
    } else if detail != Detail::Outcome {
        let package = (detail == Detail::Sources).then_some(package);
        let machines: Vec<_> = state.kernel_ids().collect();
        if detail == Detail::Sources {
            state.describe_json();
        }
        let panics = std::mem::take(&mut state.trace.panics);
        events = logs::merge(state.take_events(package.as_deref()), panics, &machines);
        state.warn_of_stray_writes(&mut events);
        if detail == Detail::Calls {
            state.merge_calls(&calls, &mut events);
        } else {
            state.join_transactions(&mut events, &insight.effects);
            state.annotate(&mut events, &outcome.verdict, &lookups);
        }
    }
    let payloads =
        (0..).zip(&mut events).filter_map(|(index, event)| Some((index, event.data.take()?)));
    let payloads = payloads.collect();
    // An abandoned run must leave the directory to its repeat.
    let exported = if state.binding.needs_late_clients { None } else { state.export_disk() };
    record.events = events.into_iter().map(|event| event.trace).collect();
    let inputs = inputs.into_iter().filter(|_| is_cold && (sources || !outcome.verdict.holds()));
    let inputs = inputs.map(|(path, host)| (path, host.to_string_lossy().into_owned())).collect();
    Ran {
        outcome,
        evidence,
        observed: std::mem::take(&mut state.recovery.observed),
        liveness: std::mem::take(&mut state.answers.found),
        log: std::mem::take(&mut state.driven.log),
        struck,
        exchanges,
        horizon: None,
        record,
        payloads,
        insight,
        drift,
        scheduled,
        inputs,
        refusal,
        needs_late_clients: state.binding.needs_late_clients,
        exported,
    }
}

/// Returns the settings with which the kernel starts a job.
fn configure(
    Job { case, options, detail, deadline, snapshots, .. }: &Job,
    shown: &Shown,
) -> Config {
    let start = starts::of(case);
    let settings = Settings::of(&case.nodes);
    let (network, sync) = match options.client_kind.is_system() || start.is_some() {
        true => Default::default(),
        false => (case.network.clone(), case.sync),
    };
    Config {
        seed: start.and_then(|start| start.seed).unwrap_or(case.seed.0),
        network,
        sync,
        call_time: settings.call_time_ns.map(|time| Duration::from_nanos(time.into())),
        deadline: *deadline,
        backtraces: *detail == Detail::Sources,
        snapshots: snapshots.is_some(),
        // Only a run under a debugger has no deadline.
        real_threads: deadline.is_none(),
        // A system's masks grow during its run, and its programs cost far more than the texts.
        defers_texts: !options.client_kind.is_system() && settings.follows(Rule::DeferredTexts),
        logs_effects: true,
        logs_locked_reads: options.requests.is_some() && settings.follows(Rule::LockedReads),
        echo: shown.echo,
        strace: shown.strace.clone(),
        mask: Secrets::for_kernel(options),
        label_mask: Some(Secrets::for_labels(options, settings)),
        is_old_case: !settings.follows(Rule::StableLabels),
        exact_sleeps: !settings.follows(Rule::TimerSlack),
        growing_slack: !settings.follows(Rule::SingleSlack),
        lacks_aio: !settings.follows(Rule::Aio),
        blocking_aio: !settings.follows(Rule::QueuedAio),
        lacks_aio_probes: !settings.follows(Rule::AioProbes),
        steps_each_round: !settings.follows(Rule::WholeStrings),
        locks_only_files: !settings.follows(Rule::LocksOnPipes),
        date: settings.start_date(options.resumes_at),
        unsimulated: options.unsimulated,
        ..Config::default()
    }
}

/// Returns the outcome of a run whose body has ended with `verdict`.
fn conclude(state: &mut State, verdict: Verdict) -> Outcome {
    state.catch_up();
    let (ended_at, earlier) = state.trace.closed.clone().unzip();
    let ended_at = ended_at.unwrap_or_else(kernel::now);
    state.clients.operations = state.recovery.counted.unwrap_or(state.clients.operations);
    state.add_stray_writes();
    state.add_assumptions();
    state.trace.preemptions = control::preemptions();
    for control::Preempted { preemption, .. } in &state.trace.preemptions {
        let facts: &[Fact] = match preemption.point {
            kernel::Point::Call(_) => &[],
            kernel::Point::Site(_) => &[Fact::Stepped],
            kernel::Point::Instruction(..) => &[Fact::Stepped, Fact::SingleStepped],
        };
        facts.iter().for_each(|fact| state.collector.add(fact.clone()));
    }
    state.trace.survey = state.survey();
    state.add_solo_facts();
    state.trace.closings = control::closings(0);
    state.trace.closings.retain(|closing| closing.at <= ended_at);
    state.trace.panics.retain(|line| line.at <= ended_at);
    if state.case.iter().any(|case| Variation::BusyNode.is_in(&case.nodes)) {
        state.collector.add(Fact::Variation(Variation::BusyNode));
    }
    for machine in &state.machines {
        state.faults.plan.count(control::disk_effects(machine.id));
        if control::has_failed(machine.id) {
            state.faults.plan.count(Faults::of(&[FaultKind::FailedSync]));
        }
    }
    let verdict = earlier.or(state.wrong.take()).unwrap_or(verdict);
    let mut verdict = state.discount_statics(verdict);
    if let Some(suspicion) = &state.answers.found.suspicion
        && let unknown @ Verdict::Unknown(_) =
            state.discount_statics(Verdict::Violated(suspicion.anomaly.clone()))
    {
        state.answers.found.suspicion = None;
        verdict = unknown;
    }

    let nodes = state.case.as_ref().map_or(&[][..], |case| &case.nodes);
    if let Some(anomaly) = failure_of(&mut verdict, &mut state.answers) {
        anomaly.message += &(vary::describe(nodes) + &variations::describe(nodes));
        for assumption in
            super::findings::evidence::assumptions().filter_map(|fact| fact.assumption())
        {
            anomaly.message += &format!("\n  assumed  {assumption}");
        }
    }
    Outcome {
        verdict,
        digest: state.trace.digest(),
        ended_at,
        // A run without steps counts as a halt, and a few of those end the campaign.
        steps: if state.is_refused { 0 } else { state.trace.events.len() as u64 },
        deliveries: state.driven.messages.unwrap_or(state.trace.sent),
        operations: (state.clients.operations.started, state.clients.operations.succeeded),
        errors: match state.clients.operations.succeeded {
            0 => std::mem::take(&mut state.clients.errors).into_iter().collect(),
            _ => Vec::new(),
        },
        effective: state.faults.plan.effects(),
        marks: state.marks.iter().map(|(mark, n)| (mark.clone().into(), *n)).collect(),
        uses: control::uses(),
        samples: std::mem::take(&mut state.driven.samples),
    }
}

/// Returns a run's violation, or the one that it suspects.
fn failure_of<'a>(verdict: &'a mut Verdict, answers: &'a mut Answers) -> Option<&'a mut Anomaly> {
    match verdict {
        Verdict::Violated(anomaly) => Some(anomaly),
        _ => answers.found.suspicion.as_mut().map(|suspicion| &mut suspicion.anomaly),
    }
}

/// Runs the test's body and the adversary until the body ends, or `enough` returns true.
fn play(
    shared: &SharedRun,
    body: impl Future<Output = Verdict>,
    enough: fn(&SharedRun) -> bool,
) -> Verdict {
    SharedRun::set_current(Some(shared.clone()));
    panics::install();
    probes::install();
    kernel::on_busy_read(runtimes::spend_budget);
    let adversary = shared.clone();
    kernel::start(kernel::Id(0), move || drive(&adversary));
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
            let enough = enough(shared) || panics::has_failed();
            if enough { Poll::Ready(Verdict::Holds) } else { shared.wait(cx) }
        })
        .await
    };
    let played = catch_unwind(AssertUnwindSafe(|| block_on(&mut runtime, main)));
    SharedRun::set_current(None);
    let verdict = shared.state().take_panic().or(played.ok().flatten());
    if shared.state().overtime.is_some() {
        let why =
            "the test's body was still waiting at the time limit: set a longer `finish_timeout`";
        return Verdict::Unknown(why.into());
    }
    verdict.unwrap_or_else(|| Verdict::Unknown("the body's runtime failed to shut down".into()))
}

impl SharedRun {
    /// Adds to a Rust test's trace and failure what only its symbols can tell. Resolving those
    /// takes longer than running most cases, so only a run that is shown does this.
    fn explain(&self, verdict: &mut Verdict, package: &Path) {
        let (body, mut dropped): (Vec<_>, Vec<_>) = kernel::take_dropped_futures(package)
            .into_iter()
            .partition(|future| future.machine == kernel::Id::TEST);

        let mut state = self.state();
        // If the body is still waiting, the end of the run has dropped it.
        let left = body.last().filter(|future| future.dropper.is_none()).cloned();
        let left = left.filter(|_| state.trace.closed.is_none());
        state.close_trace(verdict);
        let ended_at = state.trace.closed.as_ref().map_or(0, |(at, _)| *at);
        dropped.retain(|future| future.at <= ended_at + LAST_DROP_TIME);
        state.trace.dropped = dropped;

        // The engine reports a suspicion only from a patient run.
        let is_reported = verdict.is_violated() || state.patience() != Patience::None;
        let failure = failure_of(verdict, &mut state.answers).filter(|_| is_reported);
        let Some(is_stuck) = failure.map(|anomaly| anomaly.checker == "progress") else { return };
        let statics = state.note_on_statics();
        drop(state);

        let tasks = is_stuck.then(|| self.describe_stuck_tasks(package, left.as_slice()));
        if let Some(anomaly) = failure_of(verdict, &mut self.state().answers) {
            anomaly.message += &(tasks.unwrap_or_default() + &statics);
        }
    }

    /// Makes the body's runtime end the run if it keeps waking up after the time limit.
    pub(super) fn count_overtime(&self, runtime: &mut Builder) {
        let shared = self.clone();
        runtime.on_thread_unpark(move || {
            let state = &mut *shared.state();
            state.overtime = state.overtime.map(|wakeups| wakeups + 1);
            if state.overtime == Some(MAX_OVERTIME_WAKEUPS) {
                state.give_up();
            }
        });
    }
}
