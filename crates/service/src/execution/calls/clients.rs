//! The clients. Each runs its share of the case's calls, on its own machine.

use super::attempts::{Attempts, Stragglers};
use crate::connections;
use crate::execution::block_on;
use crate::execution::state::agenda::Due;
use crate::execution::state::{HEALS_FIRST, SharedRun, State};
use crate::workload::{Answered, Failure, Lines, Workload};
use checkers::Verdict;
use explorer::Data;
use history::{Actor, Event, What};
use kernel::control;
use std::any::Any;
use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::task::{Poll, Waker};
use std::time::Duration;
use tokio::runtime::Builder;
use tokio::time::{sleep, timeout};
use world::parts::nanos;
use world::{Call, EventKind, FaultKind, Faults, Kind, Origin};

/// The reason why a call that has timed out has no answer.
pub(in crate::execution) const NO_ANSWER: &str = "no answer in time";

/// The state of a run's clients, and their history.
#[derive(Default)]
pub(in crate::execution) struct Clients {
    pub(in crate::execution) machines: Vec<kernel::Id>,
    pub(in crate::execution) workload: Option<Workload>,
    /// The number of clients that are still working.
    working: usize,
    pub(in crate::execution) queues: Queues,
    lines: Lines,
    /// The number of operations started, and the number that succeeded.
    pub(in crate::execution) operations: OperationCounts,
    /// The reasons why operations failed, with their counts.
    pub(in crate::execution) errors: BTreeMap<String, u32>,
    /// The number of calls in progress.
    pub(in crate::execution) open: u32,
    /// When a call last started or ended. Before the first call, when the clients started.
    pub(in crate::execution) last_call: u64,
    next_process: u32,
}

impl Clients {
    /// Creates the state for this many clients, which have no machines yet.
    pub(in crate::execution) fn new(count: u16) -> Self {
        Self { next_process: count.into(), ..Self::default() }
    }

    pub(in crate::execution) fn count(&self) -> u16 {
        self.machines.len() as u16
    }

    /// Returns a process id that the history has not used.
    pub(in crate::execution) fn new_process(&mut self) -> u32 {
        self.next_process += 1;
        self.next_process - 1
    }

    /// Returns the origin to give a new event: the latest client call, if any call is in progress.
    /// This matters because a failure's printed story favors events that a call caused.
    pub(in crate::execution) fn cause(&self) -> Option<Origin> {
        self.lines.last().filter(|_| self.open > 0).map(|line| Origin::Call(line.call))
    }

    /// Lets the clients end, if all calls have.
    pub(in crate::execution) fn dismiss_if_idle(&mut self) {
        if self.queues.unfinished == 0 && !std::mem::replace(&mut self.queues.are_dismissed, true) {
            (0..self.count()).for_each(|client| self.queues.wake(client));
        }
    }

    fn record(
        &mut self,
        call: &Call<Data>,
        process: u32,
        op: u32,
        what: What<Data, Box<dyn Any + Send>>,
    ) {
        let (at, actor) = (kernel::now(), Actor::Client(call.client));
        self.last_call = at;
        self.lines.push(Event { at, op, actor, process, call: call.id, what });
    }
}

/// The calls that the clients have yet to make.
///
/// The adversary wakes a client for each call, and dismisses all at the end. So a client does the
/// same whether its calls are known from the start, or a scheduler adds them during the run.
#[derive(Default)]
pub(in crate::execution) struct Queues {
    calls: BTreeMap<u16, VecDeque<Call<Data>>>,
    /// The clients that wait for their next call.
    idle: BTreeMap<u16, Waker>,
    /// The number of calls that have not ended.
    unfinished: usize,
    pub(in crate::execution) are_dismissed: bool,
    /// For each call that has ended, when it did, and whether it was answered.
    pub(in crate::execution) ends: BTreeMap<u32, (u64, bool)>,
    /// When a client has taken each call.
    pub(in crate::execution) taken: BTreeMap<u32, u64>,
}

impl Queues {
    /// Takes a client's next call, even if it is not due yet.
    pub(in crate::execution) fn pop(&mut self, client: u16) -> Option<Call<Data>> {
        let call = self.calls.get_mut(&client)?.pop_front()?;
        self.taken.insert(call.id, kernel::now());
        Some(call)
    }

    pub(in crate::execution) fn next(&self, client: u16) -> Option<&Call<Data>> {
        self.calls.get(&client)?.front()
    }

    pub(in crate::execution) fn queued(&self) -> impl Iterator<Item = &Call<Data>> {
        self.calls.values().flatten()
    }

    /// Replaces the calls that no client has taken yet.
    pub(in crate::execution) fn replace<'a>(
        &mut self,
        calls: impl Iterator<Item = &'a Call<Data>>,
    ) {
        self.unfinished -= self.queued().count();
        self.calls.clear();
        calls.cloned().for_each(|call| self.push(call));
    }

    fn push(&mut self, call: Call<Data>) {
        self.unfinished += 1;
        self.calls.entry(call.client).or_default().push_back(call);
    }

    /// Records the end of one of the case's calls.
    pub(in crate::execution) fn finish(&mut self, call: u32, is_answered: bool) {
        self.unfinished -= 1;
        self.ends.insert(call, (kernel::now(), is_answered));
        control::interrupt();
    }

    pub(in crate::execution) fn wake(&mut self, client: u16) {
        kernel::uninterrupted(|| self.idle.remove(&client).into_iter().for_each(Waker::wake));
    }
}

impl SharedRun {
    /// Takes the history so far.
    pub(crate) fn take_history(&self) -> Lines {
        std::mem::take(&mut self.state().clients.lines)
    }

    /// Runs the clients until all have finished.
    pub(crate) async fn work(&self, workload: Workload) {
        if self.state().binding.is_pending && self.await_clients().await {
            self.bind();
        } else {
            self.offer_before_clients();
        }
        let clients = {
            let mut state = self.state();
            assert!(
                state.clients.workload.is_none(),
                "`clients` was called twice: a trial can call it once"
            );
            state.assert_not_solo();
            assert!(!state.groups.is_empty(), "create a node before starting the clients");
            if state.case.is_none() && state.faults.healed {
                state.found(Verdict::Unknown(HEALS_FIRST.into()));
            }
            state.start_workload(workload);
            let clients = state.case.as_ref().map(|case| case.clients.count);
            state.clients.working = clients.unwrap_or(1).into();
            clients.unwrap_or(0)
        };
        for client in 0..clients {
            let machine = self.state().clients.machines[usize::from(client)];
            let shared = self.clone();
            kernel::start(machine, move || {
                _ = block_on(&mut Builder::new_current_thread(), shared.run_client(client));
            });
        }
        self.until(|state| state.clients.working == 0).await;
    }

    /// Waits until a client's next call is due. Returns `None` if it has no more.
    pub(in crate::execution) async fn next_call(&self, client: u16) -> Option<Call<Data>> {
        if !self.state().has_exact_calls() {
            let call = self.state().clients.queues.pop(client)?;
            sleep(Duration::from_nanos(nanos(call.at).saturating_sub(kernel::now()))).await;
            return Some(call);
        }
        poll_fn(|cx| {
            let state = &mut *self.state();
            let is_due =
                |call: &Call<Data>| nanos(call.at) <= kernel::now() && !state.is_held(call);
            let is_ready = state.clients.queues.next(client).is_some_and(is_due);
            let queues = &mut state.clients.queues;
            if is_ready || queues.are_dismissed {
                queues.idle.remove(&client);
                return Poll::Ready(queues.pop(client));
            }
            queues.idle.insert(client, cx.waker().clone());
            Poll::Pending
        })
        .await
    }

    /// Makes one client's calls, in order.
    async fn run_client(self, id: u16) {
        let (give_up, workload) = {
            let state = self.state();
            let (Some(case), Some(workload)) = (&state.case, &state.clients.workload) else {
                return;
            };
            (case.clients.give_up, workload.clone())
        };
        let mut process = u32::from(id);
        let mut stragglers = Stragglers::default();
        while let Some(call) = stragglers.beside(self.next_call(id)).await {
            let crash = self.crash_in(call.id).filter(|after| *after < give_up);
            let number = self.begin(&call, process, &workload);
            let mut attempts = Attempts::start(&self, &workload, &call);
            let outcome = timeout(crash.unwrap_or(give_up), attempts.outcome());
            let result = if let Ok(result) = stragglers.beside(outcome).await {
                stragglers.adopt(attempts, give_up);
                result
            } else {
                drop(attempts);
                if crash.is_some() {
                    stragglers = Stragglers::default();
                    connections::close_idle();
                    self.state().faults.plan.count(Faults::of(&[FaultKind::ClientCrash]));
                }
                Err(Failure::Info(NO_ANSWER.into()))
            };
            let is_answered = result.is_ok();
            process = self.end(&call, process, number, result);
            self.state().clients.queues.finish(call.id, is_answered);
        }
        stragglers.join().await;
        connections::close_idle();
        let mut state = self.state();
        state.clients.working -= 1;
        state.notify();
    }

    /// Returns how long after the start of this call its client crashes, if it does.
    fn crash_in(&self, id: u32) -> Option<Duration> {
        let plan = &mut self.state().faults.plan;
        let mut faults = plan.of_call(id).into_iter();
        let (index, after) = faults.find_map(|index| match plan.fault(index).kind {
            Kind::ClientCrash { after } => Some((index, after)),
            _ => None,
        })?;
        if plan.is_called_off(index) {
            return None;
        }
        plan.strike(index);
        Some(after)
    }

    pub(in crate::execution) fn begin(
        &self,
        call: &Call<Data>,
        process: u32,
        workload: &Workload,
    ) -> u32 {
        let mut state = self.state();
        let number = state.clients.operations.started;
        state.clients.operations.started += 1;
        state.clients.open += 1;
        state.meets_call();
        state.catch_up();
        state.trace.latest_call = Some(call.id);
        control::restart_packet_counts();
        // Removing a call then leaves the timing of its client's other calls unchanged.
        if let Some(client) = state.clients.machines.get(usize::from(call.client))
            && state.has_exact_calls()
        {
            control::rekey_links(*client, call.id.into());
        }
        state.arm(Some(Origin::Call(call.id)), None);
        let text = (workload.show)(&call.op).unwrap_or_default();
        state.collector.begin(&text);
        let node = state.client(call.client);
        let about = (call.id, text.clone());
        state.note(EventKind::Invoke, node, Some(Origin::Call(call.id)), &about, || text);
        state.clients.record(call, process, number, What::Invoke(call.op.clone()));
        state.plan_service_faults(Some(call.id));
        state.reach(Origin::Call(call.id), false);
        number
    }

    /// Records the end of a call. Returns the process id under which the history will record the
    /// client's next call.
    pub(in crate::execution) fn end(
        &self,
        call: &Call<Data>,
        process: u32,
        number: u32,
        told: Answered,
    ) -> u32 {
        let mut state = self.state();
        state.clients.open -= 1;
        let (kind, what, text) = match told {
            Ok((ret, text)) => (EventKind::Ok, What::Ok(ret), text),
            Err(Failure::Fail(why)) => (EventKind::Fail, What::Fail(why.clone().into()), why),
            Err(Failure::Info(why)) => (EventKind::Info, What::Info, why),
        };
        let mut next = process;
        if matches!(what, What::Ok(_)) {
            state.clients.operations.succeeded += 1;
            state.collector.succeed(number);
        } else {
            *state.clients.errors.entry(text.clone()).or_default() += 1;
        }
        if matches!(what, What::Info) {
            next = state.clients.new_process();
        }
        let node = state.client(call.client);
        let about = (call.id, text.clone());
        state.note(kind, node, Some(Origin::Call(call.id)), &about, || text);
        state.check_availability(node, call.id, (kind != EventKind::Ok).then_some(&about.1));
        state.clients.record(call, process, number, what);
        state.reach(Origin::Call(call.id), true);
        next
    }
}

impl State {
    /// Records that the clients start. That ends the run that only collects declarations.
    pub(in crate::execution) fn start_workload(&mut self, workload: Workload) {
        self.allow_faults();
        (self.clients.workload, self.clients.last_call) = (Some(workload), kernel::now());
        control::interrupt();
        self.notify();
    }

    pub(in crate::execution) fn has_exact_calls(&self) -> bool {
        self.settings().exact_calls
    }

    /// Hands the case's calls to their clients.
    pub(in crate::execution) fn plan_calls(&mut self) {
        for call in self.case.as_ref().map(|case| case.calls.clone()).unwrap_or_default() {
            self.plan_call(call);
        }
    }

    pub(in crate::execution) fn plan_call(&mut self, call: Call<Data>) {
        if self.has_exact_calls() {
            for at in [nanos(call.at)].into_iter().chain(self.wait_limit(&call)) {
                self.agenda.add(at, Due::Call(call.client));
            }
        }
        self.clients.queues.push(call);
    }
}

/// The numbers of a run's operations.
#[derive(Clone, Copy, Default)]
pub(in crate::execution) struct OperationCounts {
    pub(in crate::execution) started: u32,
    pub(in crate::execution) succeeded: u32,
}
