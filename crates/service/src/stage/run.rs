//! One run, from the first event to the verdict.

use super::adversary::drive;
use super::block_on;
use super::brief::brief;
use super::state::Stage;
use super::{logs, panics, probes};
use crate::scenario::{Service, ServiceCase};
use crate::trial::{Judgement, Trial};
use checkers::Verdict;
use explorer::{Expected, Outcome, Record};
use kernel::{Config, control};
use std::future::{Future, poll_fn};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;
use tokio::runtime::Builder;
use world::{Faults, Network};

/// How often a body may wake up after the default time limit, before it counts as stuck.
const MAX_OVERTIME_WAKEUPS: u32 = 10_000;

/// Runs a test's body without faults until it starts its clients, to learn what it declares.
///
/// # Errors
/// If the body ends or fails before that.
pub(crate) fn declare<F, Fut>(name: &str, body: &F, folder: &Path) -> Result<Service, String>
where
    F: Fn(Trial) -> Fut,
    Fut: Future<Output: Judgement>,
{
    let (network, sync) = (Network::default(), Duration::ZERO);
    let config = Config { seed: 0, network, sync, sources: None };
    let (stage, verdict) = kernel::simulate(config, || {
        let stage = Stage::new(None, folder, false);
        let verdict = play(&stage, body, |stage| stage.state().workload.is_some());
        (stage, verdict)
    });
    let mut state = stage.state();
    let groups = std::mem::take(&mut state.groups);
    match (state.workload.take(), verdict) {
        (Some(workload), _) => {
            let (faults, calls, expected) = (Faults::NONE, 0, Expected::Holds);
            let setup = Duration::from_millis(state.last_call / 1_000_000);
            Ok(Service { name: name.to_owned(), groups, workload, setup, faults, calls, expected })
        }
        (None, Verdict::Violated(anomaly)) => Err(anomaly.to_string()),
        (None, Verdict::Unknown(why)) => Err(why),
        (None, Verdict::Holds) => {
            Err("it ends without clients: expected `trial.clients(…)`".into())
        }
    }
}

/// Runs a case and judges it. Node folders are made below `folder`.
pub(crate) fn run<F, Fut>(
    body: &F,
    case: &ServiceCase,
    folder: &Path,
    recording: bool,
) -> (Outcome, Record)
where
    F: Fn(Trial) -> Fut,
    Fut: Future<Output: Judgement>,
{
    let config = Config {
        seed: case.seed.0,
        network: case.network.clone(),
        sync: case.sync,
        // Tests run in the folder of their package.
        sources: recording.then(|| std::env::current_dir().unwrap_or_default()),
    };
    logs::install();
    kernel::simulate(config, || {
        let stage = &Stage::new(Some(case), folder, recording);
        let verdict = play(stage, body, |stage| stage.state().wrong.is_some());
        let state = &mut *stage.state();
        state.catch_up();
        let verdict = state.wrong.take().unwrap_or(verdict);
        let outcome = Outcome {
            verdict,
            digest: state.trace.digest.value(),
            ended_at: kernel::now(),
            steps: state.steps,
            deliveries: state.sent,
            operations: state.operations,
            errors: match state.operations.1 {
                0 => std::mem::take(&mut state.errors).into_iter().collect(),
                _ => Vec::new(),
            },
            effective: state.plan.effects(),
            marks: state.marks.iter().map(|(mark, n)| (mark.clone().into(), *n)).collect(),
            uses: control::uses(),
            samples: Vec::new(),
        };
        let nodes = state.machines.iter().map(|machine| machine.id);
        let machines: Vec<_> = nodes.chain(state.clients.iter().copied()).collect();
        let record = Record {
            events: logs::merge(brief(state.trace.events.take().unwrap_or_default()), &machines),
            drawn: Vec::new(),
            missed: state.plan.missed().cloned().collect(),
        };
        (outcome, record)
    })
}

/// Runs the test's body and the adversary until the body ends, or `enough` returns true.
fn play<F, Fut>(stage: &Stage, body: &F, enough: impl Fn(&Stage) -> bool) -> Verdict
where
    F: Fn(Trial) -> Fut,
    Fut: Future<Output: Judgement>,
{
    Stage::set_current(Some(stage.clone()));
    panics::install();
    probes::install();
    let adversary = stage.clone();
    kernel::start(kernel::Id(0), move || drive(&adversary));
    let supervisor = stage.clone();
    kernel::start(kernel::Id(0), move || supervisor.supervise());
    let watched = stage.clone();
    let mut runtime = Builder::new_current_thread();
    runtime.on_thread_unpark(move || {
        let state = &mut *watched.state();
        state.overtime = state.overtime.map(|wakeups| wakeups + 1);
        if state.overtime == Some(MAX_OVERTIME_WAKEUPS) {
            state.give_up();
        }
    });
    let main = async {
        let mut body = pin!(async { body(Trial::on(stage.clone())).await.verdict() });
        poll_fn(|cx| {
            if let Poll::Ready(verdict) = body.as_mut().poll(cx) {
                return Poll::Ready(verdict);
            }
            let enough = enough(stage) || panics::has_failed(cx.waker());
            if enough { Poll::Ready(Verdict::Holds) } else { stage.wait(cx) }
        })
        .await
    };
    let played = catch_unwind(AssertUnwindSafe(|| block_on(&mut runtime, main)));
    Stage::set_current(None);
    let verdict = panics::take_verdict().or(played.ok().flatten());
    if stage.state().overtime.is_some() {
        let why =
            "the test's body was still waiting at the time limit: set a longer `finish_timeout`";
        return Verdict::Unknown(why.into());
    }
    verdict.unwrap_or_else(|| Verdict::Unknown("the body's runtime failed to shut down".into()))
}
