//! One run, from the first event to the verdict.

use super::adversary::drive;
use super::block_on;
use super::brief::brief;
use super::logs;
use super::state::Stage;
use crate::scenario::{Service, ServiceCase};
use crate::trial::{Judgement, Trial};
use checkers::{Anomaly, Verdict};
use explorer::signature::panic_anomaly;
use explorer::{Expected, Outcome, Record};
use kernel::{Config, control};
use std::future::{Future, poll_fn};
use std::panic::{AssertUnwindSafe, PanicHookInfo, catch_unwind, set_hook, take_hook};
use std::path::Path;
use std::pin::pin;
use std::sync::{Mutex, PoisonError};
use std::task::{Poll, Waker};
use std::time::Duration;
use world::{Faults, Network};

/// The first panic of a run, and the waker to notify. Any panic is a failure: in the test's body, a
/// client, a node, or a task whose runtime would survive it.
static PANIC: Mutex<(Option<Anomaly>, Option<Waker>)> = Mutex::new((None, None));

fn panicked(info: &PanicHookInfo<'_>) {
    let place = info.location().map_or(String::new(), |at| {
        format!("{}:{}", at.file().rsplit('/').next().unwrap_or_default(), at.line())
    });
    let payload = info.payload();
    let text = payload.downcast_ref::<&str>().copied();
    let text = text.or_else(|| payload.downcast_ref::<String>().map(String::as_str));
    let message = text.unwrap_or("a panic");
    let anomaly = panic_anomaly("", &place, message);
    let mut panic = PANIC.lock().unwrap_or_else(PoisonError::into_inner);
    panic.0.get_or_insert(anomaly);
    if let Some(waker) = panic.1.take() {
        drop(panic);
        waker.wake();
    }
}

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
    let before = take_hook();
    let (stage, verdict) = kernel::simulate(config, || {
        let stage = Stage::new(None, folder, false);
        let verdict = play(&stage, body, |stage| stage.state().workload.is_some());
        (stage, verdict)
    });
    set_hook(before);
    let mut state = stage.state();
    let groups = std::mem::take(&mut state.groups);
    match (state.workload.take(), verdict) {
        (Some(workload), _) => {
            let (faults, calls, expected) = (Faults::NONE, 0, Expected::Holds);
            Ok(Service { name: name.to_owned(), groups, workload, faults, calls, expected })
        }
        (None, Verdict::Violated(anomaly)) => Err(anomaly.to_string()),
        (None, _) => Err("it ends without clients: expected `trial.clients(…)`".into()),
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
            marks: Vec::new(),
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
    set_hook(Box::new(panicked));
    let adversary = stage.clone();
    kernel::start(kernel::Id(0), move || drive(&adversary));
    let supervisor = stage.clone();
    kernel::start(kernel::Id(0), move || supervisor.supervise());
    let panic = || PANIC.lock().unwrap_or_else(PoisonError::into_inner);
    let played = catch_unwind(AssertUnwindSafe(|| {
        block_on(async {
            let mut body = pin!(async { body(Trial::on(stage.clone())).await.verdict() });
            poll_fn(|cx| {
                if let Poll::Ready(verdict) = body.as_mut().poll(cx) {
                    return Poll::Ready(verdict);
                }
                panic().1 = Some(cx.waker().clone());
                let enough = enough(stage) || panic().0.is_some();
                if enough { Poll::Ready(Verdict::Holds) } else { stage.wait(cx) }
            })
            .await
        })
    }));
    match (panic().0.take(), played) {
        (Some(anomaly), _) => Verdict::Violated(anomaly),
        (None, Ok(verdict)) => verdict,
        (None, Err(_)) => Verdict::violated("panic", "panic", "a panic that said nothing"),
    }
}
