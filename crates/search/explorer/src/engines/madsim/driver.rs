//! One run of one case, from the first event to the verdict.
//!
//! The event loop pops an event, processes it, lets the tasks that it woke run, and checks the
//! invariant. So the engine controls time, and madsim's clock follows. madsim's RNG decides only
//! the order of tasks that are ready together.

use super::clients;
use super::process::start;
use super::sim::{Event, Shared, Sim};
use super::tcp::{activity, config, ip};
use super::view::View;
use super::wire::Wire;
use crate::engines::verdict::{conclude, ended, too_long};
use crate::generate::time_to_end;
use crate::run::outcome::{Outcome, Record};
use crate::run::panic::catch;
use crate::run::scenario::{CaseFor, Run, Scenario};
use checkers::Verdict;
use madsim::runtime::Runtime;
use madsim::time::{Instant, Sleep, TimeHandle};
use node::{Node, NodeId};
use std::borrow::Cow;
use std::convert::identity;
use std::future::{Future, Ready, poll_fn};
use std::pin::{Pin, pin};
use std::task::Poll;
use std::time::Duration;
use world::parts::{QUEUE_LIMIT, STEP_LIMIT, last_asked, nanos};
use world::{CaseOf, ClusterView, End};

/// The most that madsim's clock advances while one task runs.
const TURN: Duration = Duration::from_nanos(100);

/// An empty list of extra tasks, for a run with only nodes and clients.
const NO_TASKS: Vec<Ready<()>> = Vec::new();

/// Runs a case and checks it. A panic in a node or in the scenario is reported as a violation.
pub(crate) fn run<S: Scenario>(
    scenario: &S,
    case: &CaseFor<S>,
    streams: bool,
    recording: bool,
) -> (Outcome, Record) {
    run_after(scenario, case, streams, recording, |_| {})
}

/// Like [`run`], but calls `prepare` on the initial state.
pub(super) fn run_after<S: Scenario>(
    scenario: &S,
    case: &CaseFor<S>,
    streams: bool,
    recording: bool,
    prepare: impl Fn(&mut Sim<S::Node>),
) -> (Outcome, Record) {
    let (first, record, owed) = run_once(scenario, case, streams, recording, &prepare);
    let Some(until) = owed else { return (first, record) };
    // Extend the run as `World::prolong` does. The run's tasks are gone by now, so repeat it from
    // the start with the later deadline.
    let prolong = |sim: &mut Sim<S::Node>| {
        prepare(sim);
        (sim.closes_at, sim.env.end_at) = (sim.env.end_at, until);
    };
    let (outcome, record, _) = run_once(scenario, case, streams, recording, &prolong);
    (Outcome { digest: first.digest, ..outcome }, record)
}

/// Runs the case. If the run fails and its last operation did not have enough time, also returns a
/// later deadline with which to retry.
fn run_once<S: Scenario>(
    scenario: &S,
    case: &CaseFor<S>,
    streams: bool,
    recording: bool,
    prepare: &dyn Fn(&mut Sim<S::Node>),
) -> (Outcome, Record, Option<u64>) {
    let runtime = Runtime::with_seed_and_config(case.seed.0, config(&case.network));
    let sim = Sim::<S::Node>::new(case, recording, runtime.handle().clone());
    prepare(&mut sim.borrow_mut());
    if streams {
        runtime.block_on(async { sim.borrow_mut().use_tcp() });
    }
    let mut invariant = scenario.invariant();
    let verdict = play(&runtime, &sim, NO_TASKS, |sim| judge(sim, &mut invariant));
    let sim = &mut *sim.borrow_mut();
    let is_too_long = sim.end == End::Steps && !sim.stall.is_livelock(sim.steps, STEP_LIMIT);
    let (verdict, samples) = if is_too_long {
        (verdict.and(too_long(sim.steps, sim.env.now)), Vec::new())
    } else {
        let view = View::new(sim, None);
        let run = Run { case, scene: &view };
        let judged = || conclude(scenario, &run, verdict.and_then(|| ended(sim.end)), identity);
        catch(judged).unwrap_or_else(|panic| (panic.verdict(None), Vec::new()))
    };
    let (operations, errors) = {
        let view = View::new(sim, None);
        let run = Run { case, scene: &view };
        (run.counts(), run.errors())
    };
    let until = last_asked(sim.recorder.history()).saturating_add(nanos(time_to_end(case)));
    let owed = verdict.is_violated() && sim.end == End::Time && until > sim.env.end_at;
    let marks = sim.env.marks.iter().map(|(mark, times)| (Cow::Borrowed(*mark), *times)).collect();
    let outcome = Outcome {
        verdict,
        digest: sim.env.trace.digest.value(),
        ended_at: sim.env.now,
        steps: sim.steps,
        deliveries: sim.env.deliveries,
        operations,
        errors,
        effective: sim.env.plan.effects(),
        marks,
        uses: sim.env.uses,
        samples,
    };
    let record = Record {
        events: sim.env.trace.events.take().unwrap_or_default(),
        drawn: sim.env.drawn.take().unwrap_or_default(),
        missed: if recording { sim.env.plan.missed().cloned().collect() } else { Vec::new() },
    };
    (outcome, record, owed.then_some(until))
}

/// Runs a case's nodes and clients on the shell without checks. Returns the number of frames
/// delivered.
pub fn serve<N: Node>(case: &CaseOf<N>) -> u64 {
    let runtime = Runtime::with_seed_and_config(case.seed.0, config(&case.network));
    let sim = Sim::<N>::new(case, false, runtime.handle().clone());
    _ = play(&runtime, &sim, NO_TASKS, |_| Verdict::Holds);
    sim.borrow().env.deliveries
}

/// Runs `task` in place of each node, on that node's transport. Returns the number of frames
/// delivered.
pub fn carry<N: Node, F: Future<Output = ()> + 'static>(
    case: &CaseOf<N>,
    task: impl Fn(NodeId, Wire<N>) -> F,
) -> u64 {
    let runtime = Runtime::with_seed_and_config(case.seed.0, config(&case.network));
    let sim = Sim::<N>::new(case, false, runtime.handle().clone());
    let machines = (0..case.nodes.len() as u16).map(NodeId);
    // Mark the machines as up, so that the engine does not start nodes on them.
    sim.borrow_mut().machines.iter_mut().for_each(|machine| machine.up = true);
    let tasks = machines.map(|me| task(me, Wire { sim: sim.clone(), me, tcp: None })).collect();
    _ = play(&runtime, &sim, tasks, |_| Verdict::Holds);
    sim.borrow().env.deliveries
}

/// Runs to the end with the clients and these extra tasks, then kills all tasks.
fn play<N: Node, F: Future<Output = ()> + 'static>(
    runtime: &Runtime,
    sim: &Shared<N>,
    tasks: Vec<F>,
    judge: impl FnMut(&Shared<N>) -> Verdict,
) -> Verdict {
    runtime.block_on(async {
        let mut tasks: Vec<_> = tasks.into_iter().map(madsim::task::spawn_local).collect();
        let (servers, clients) = (sim.borrow().servers(), sim.borrow().calls.config.count);
        for client in 0..clients {
            let machine = NodeId(servers + client);
            let client = clients::client(sim.clone(), client);
            let mut sim = sim.borrow_mut();
            let handle = sim.handle.clone();
            match &mut sim.streams {
                // With TCP, each client needs its own madsim node.
                Some(streams) => {
                    let started = start(&handle, None, ip(machine), client);
                    streams.tasks[machine.index()] = Some(started);
                }
                None => tasks.push(madsim::task::spawn_local(client)),
            }
        }
        let verdict = drive(sim, tasks.len() as u32, judge).await;
        // Tasks leak unless they are killed and given time to be dropped.
        tasks.iter().for_each(|task| task.abort());
        let mut nodes: Vec<_> = sim.borrow().machines.iter().filter_map(|m| m.task).collect();
        if let Some(streams) = &sim.borrow().streams {
            nodes.extend(streams.tasks[usize::from(servers)..].iter().flatten());
        }
        let handle = sim.borrow().handle.clone();
        nodes.into_iter().for_each(|node| handle.kill(node));
        madsim::time::sleep(Duration::from_millis(1)).await;
        verdict
    })
}

/// Processes events until the run ends or a check fails.
async fn drive<N: Node>(
    sim: &Shared<N>,
    tasks: u32,
    mut judge: impl FnMut(&Shared<N>) -> Verdict,
) -> Verdict {
    let mut pace = MadsimClock::new();
    pace.let_run(0, tasks).await;
    loop {
        let verdict = judge(sim);
        if verdict.is_violated() {
            return verdict;
        }
        let streams = sim.borrow().streams.is_some();
        if streams && !pace.reach_next(sim).await {
            continue;
        }
        let Some((at, event)) = sim.borrow_mut().next() else { return Verdict::Holds };
        let woken = {
            let mut sim = sim.borrow_mut();
            sim.env.now = sim.env.now.max(at);
            sim.step(event);
            std::mem::take(&mut sim.woken)
        };
        if woken > 0 {
            pace.let_run(at, woken).await;
        }
    }
}

/// Returns the violation that the engine itself found, if any. Otherwise runs the invariant once
/// for each node whose durable log may have changed, or just once if there is no such node.
fn judge<N: Node>(
    sim: &Shared<N>,
    invariant: &mut impl FnMut(&dyn ClusterView<N>) -> Verdict,
) -> Verdict {
    let changed = {
        let mut sim = sim.borrow_mut();
        if let Some(violation) = sim.violation.take() {
            return violation;
        }
        std::mem::take(&mut sim.changed)
    };
    let sim = &*sim.borrow();
    let mut look = |changed: Option<NodeId>| {
        let view = View::new(sim, changed);
        catch(|| invariant(&view)).unwrap_or_else(|panic| panic.verdict(None))
    };
    if changed.is_empty() {
        return look(None);
    }
    changed.into_iter().fold(Verdict::Holds, |verdict, node| verdict.and_then(|| look(Some(node))))
}

impl<N: Node> Sim<N> {
    fn next(&mut self) -> Option<(u64, Event)> {
        if self.end != End::Running {
            return None;
        }
        // TCP traffic is not in the queue, so an empty queue does not mean that the run is quiet.
        if self.streams.is_some() && self.queue.next_at().is_none_or(|at| at > self.env.end_at) {
            self.end = End::Time;
            return None;
        }
        let Some((at, event)) = self.queue.pop() else {
            self.end = End::Quiet;
            return None;
        };
        if at > self.env.end_at {
            self.end = End::Time;
            return None;
        }
        if self.queue.len() >= QUEUE_LIMIT {
            self.end = End::Steps;
            return None;
        }
        Some((at, event))
    }
}

/// Keeps madsim's clock in step with the engine's virtual time.
struct MadsimClock {
    time: TimeHandle,
    start: Instant,
    sleep: Pin<Box<Sleep>>,
}

impl MadsimClock {
    fn new() -> Self {
        let time = TimeHandle::current();
        let start = time.now_instant();
        let sleep = Box::pin(time.sleep_until(start));
        Self { time, start, sleep }
    }

    /// Waits until the next event is due. Returns false if a task ran first.
    async fn reach_next<N: Node>(&mut self, sim: &Shared<N>) -> bool {
        let at = sim.borrow().queue.next_at();
        let at = at.unwrap_or(u64::MAX).min(sim.borrow().env.end_at.saturating_add(1));
        self.sleep.as_mut().reset(self.start + Duration::from_nanos(at));
        let mut activity = pin!(activity(sim));
        poll_fn(|cx| match self.sleep.as_mut().poll(cx) {
            Poll::Ready(()) => Poll::Ready(true),
            Poll::Pending => activity.as_mut().poll(cx).map(|()| false),
        })
        .await
    }

    /// Lets `tasks` ready tasks run, and advances madsim's clock to at least `at`.
    async fn let_run(&mut self, at: u64, tasks: u32) {
        let done = self.time.now_instant() + TURN * (tasks + 2);
        let until = done.max(self.start + Duration::from_nanos(at));
        self.sleep.as_mut().reset(until);
        self.sleep.as_mut().await;
    }
}
