//! Runs the clients. Each makes its share of the case's calls, on its own machine.
//!
//! In the history, a process has at most one open operation, so a client gets a new process id
//! after an unknown outcome. A client gives up on a call after the case's timeout.

use super::attempts::{Attempts, Stragglers};
use crate::connections;
use crate::evidence::liveness::{SILENCE, error_of};
use crate::evidence::{Fact, Variation};
use crate::execution::findings::panics::block_on;
use crate::execution::state::agenda::{CountFrom, Due, Moment};
use crate::execution::state::{SharedRun, State};
use crate::workload::{Answered, Failure, Lines, Workload};
use checkers::Verdict;
use explorer::Data;
use history::What;
use kernel::control;
use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;
use tokio::runtime::Builder;
use tokio::time::{sleep, timeout};
use world::parts::nanos;
use world::{Call, EventKind, FaultKind, Faults, Kind, Origin};

/// The error of a test whose faults would end before its calls begin.
pub(in crate::execution) const HEALS_FIRST: &str = "the test's body waits for `heal` before it \
    starts its clients, so no fault could hit a call: call `clients` first";

/// The reason why a call that has timed out has no answer.
pub(in crate::execution) const NO_ANSWER: &str = "no answer in time";

/// An error counts as the server's reply if the client has received data at most this many
/// nanoseconds before it. That is longer than a preemption.
const REPLY_TIME: u64 = 5_000_000;
/// A call without a reply counts as hung if it has lasted at least this many nanoseconds.
const HANG_TIME: u64 = 500_000_000;
/// The shortest interval between two checks of whether a client has sent its request. This needs
/// polling, because another task of the client may send it.
const SEND_POLL: Duration = Duration::from_millis(1);

/// A fault that crashes a client during a call.
#[derive(Clone, Copy)]
struct ClientCrash {
    /// The fault's id.
    fault: u32,
    after: Duration,
}

/// How a call has ended, as far as that shows whether its server works.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::execution) enum Ending {
    /// The call got a result.
    Succeeded,
    /// The call got an error that the server sent.
    Refused,
    /// The call failed quickly without a reply, as when its connection is refused.
    Failed,
    /// The call failed without a reply after a long wait, as at a timeout.
    Hung,
}

impl Ending {
    /// Classifies a result that the calling client has just got, for a call from the time `start`.
    pub(in crate::execution) fn of(result: &Answered, start: u64) -> Self {
        let now = kernel::now();
        let last_read = || control::traffic(kernel::here()?).last_receive;

        if result.is_ok() {
            Self::Succeeded
        } else if last_read().is_some_and(|at| at > start && now <= at + REPLY_TIME) {
            Self::Refused
        } else if now < start + HANG_TIME {
            Self::Failed
        } else {
            Self::Hung
        }
    }

    /// Returns the fingerprint of a call's error, if it has not succeeded.
    pub(in crate::execution) fn error(
        self,
        workload: &Workload,
        call: &Call<Data>,
        result: &Answered,
    ) -> Option<u64> {
        let failure = result.as_ref().err()?;
        let op = (workload.show)(&call.op).unwrap_or_default();
        Some(if self == Self::Hung { SILENCE } else { error_of(&op, failure) })
    }
}

/// Waits until the calling client has sent something since the time `start`, and then for `delay`.
async fn after_request(start: u64, delay: Duration) {
    let last_send = || control::traffic(kernel::here()?).last_send;
    let has_sent = || last_send().is_some_and(|at| at >= start);

    while !has_sent() {
        // Connecting can take seconds, so poll less often the longer the wait lasts.
        let waited = Duration::from_nanos(kernel::now() - start);
        let mut pause = pin!(sleep(SEND_POLL.max(waited / 8)));
        poll_fn(|cx| if has_sent() { Poll::Ready(()) } else { pause.as_mut().poll(cx) }).await;
    }
    if !delay.is_zero() {
        sleep(delay).await;
    }
}

impl SharedRun {
    /// Takes the history so far.
    pub(crate) fn take_history(&self) -> Lines {
        self.state().clients.take_history()
    }

    /// Runs the clients until all have finished.
    pub(crate) async fn work(&self, workload: Workload) {
        // A run that shares its start with other cases learns its own case now.
        if self.state().binding.is_pending() && self.await_clients().await {
            self.bind();
        } else {
            self.offer_before_clients();
        }

        let clients = {
            let mut state = self.state();
            assert!(
                state.clients.workload.is_none(),
                "`clients` was called twice: a test can call it once"
            );
            state.topology.assert_not_solo();
            assert!(
                !state.topology.groups().is_empty(),
                "create a node before starting the clients"
            );
            if state.input.is_first_run() && state.faults.is_healed() {
                state.found(Verdict::Unknown(HEALS_FIRST.into()));
            }
            state.start_workload(workload);

            // The first run has no case, and starts no client. It counts one anyway, so that the
            // wait below lasts until the run ends.
            let clients = state.input.case().map(|case| case.clients.count);
            state.clients.working = clients.unwrap_or(1).into();
            clients.unwrap_or(0)
        };

        for client in 0..clients {
            let machine = self.state().topology.clients()[usize::from(client)];
            let shared = self.clone();
            kernel::start(machine, move || {
                _ = block_on(&mut Builder::new_current_thread(), shared.run_client(client));
            });
        }
        self.until(|state| state.clients.working == 0).await;
    }

    /// Waits until a client's next call is due. Returns `None` if it has no more.
    pub(in crate::execution) async fn next_call(&self, client: u16) -> Option<Call<Data>> {
        poll_fn(|cx| {
            let state = &mut *self.state();
            let is_due =
                |call: &Call<Data>| nanos(call.at) <= kernel::now() && !state.is_held(call);
            let is_due = state.clients.queues.next(client).is_some_and(is_due);
            state.clients.queues.poll_pop(client, is_due, cx)
        })
        .await
    }

    /// Makes one client's calls, in order.
    async fn run_client(self, id: u16) {
        let (give_up, workload) = {
            let state = self.state();
            let (Some(case), Some(workload)) = (state.input.case(), &state.clients.workload) else {
                return;
            };
            (case.clients.give_up, workload.clone())
        };

        let mut process = u32::from(id);
        let mut stragglers = Stragglers::default();
        while let Some(call) = stragglers.beside(self.next_call(id)).await {
            let crash = self.crash_in(call.id).filter(|crash| crash.after < give_up);
            let number = self.begin(&call, process, &workload);
            let start = kernel::now();
            let began_after_heal = self.state().faults.is_healed();

            let mut attempts = Attempts::start(&self, &workload, &call);
            let outcome = self.await_outcome(&call, attempts.outcome(), crash, give_up);
            let result = if let Some(result) = stragglers.beside(outcome).await {
                stragglers.adopt(attempts, give_up);
                result
            } else {
                drop(attempts);

                // A client that crashes loses its earlier attempts and its connections too.
                if crash.is_some() {
                    stragglers = Stragglers::default();
                    connections::close_idle();
                    self.state().faults.plan.count(Faults::of(&[FaultKind::ClientCrash]));
                }
                Err(Failure::Info(NO_ANSWER.into()))
            };

            let ending = Ending::of(&result, start);
            let error = ending.error(&workload, &call, &result);
            self.state().clients.answers.add_result(&call, error, began_after_heal);
            self.state().note_ending(&call, ending, began_after_heal);
            let is_answered = result.is_ok();
            process = self.end(&call, process, number, result);
            self.state().finish_call(call.id, is_answered);
        }

        stragglers.join().await;
        connections::close_idle();
        let mut state = self.state();
        state.clients.working -= 1;
        state.notify();
    }

    /// Returns a call's outcome, or `None` if its client crashes or gives up first.
    async fn await_outcome(
        &self,
        call: &Call<Data>,
        outcome: impl Future<Output = Answered>,
        crash: Option<ClientCrash>,
        give_up: Duration,
    ) -> Option<Answered> {
        let Some(ClientCrash { fault, after }) = crash else {
            return timeout(give_up, outcome).await.ok();
        };
        // The delay counts from the start of the call, or with `hangs_up_early` from its request.
        if !self.state().input.settings().hangs_up_early {
            return timeout(after, outcome).await.ok();
        }

        // The outcome is polled first, so that a request which it sends is seen at once.
        let mut outcome = pin!(outcome);
        let mut hang_up = pin!(after_request(kernel::now(), after));
        let first = poll_fn(|cx| match outcome.as_mut().poll(cx) {
            Poll::Ready(result) => Poll::Ready(Some(result)),
            Poll::Pending => hang_up.as_mut().poll(cx).map(|()| None),
        });

        let result = timeout(give_up, first).await.ok()?;
        if result.is_none() {
            let mut state = self.state();
            let client = state.topology.client(call.client);
            let text = || "the client hangs up right after its request".to_owned();
            state.note(EventKind::Fault, client, Some(Origin::Fault(fault)), &fault, text);
            state.findings.add(Fact::Variation(Variation::EarlyHangUp));
        }
        result
    }

    /// Returns the fault that crashes this call's client, if it has one.
    fn crash_in(&self, id: u32) -> Option<ClientCrash> {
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
        Some(ClientCrash { fault: plan.fault(index).id, after })
    }

    /// Records the start of a call, and arms the faults that count from it. Returns its number.
    pub(in crate::execution) fn begin(
        &self,
        call: &Call<Data>,
        process: u32,
        workload: &Workload,
    ) -> u32 {
        let mut state = self.state();
        let number = state.clients.begin_operation();
        state.meets_call();
        state.catch_up();
        state.trace.latest_call = Some(call.id);
        control::restart_packet_counts();
        // Key the random draws of the client's links by this call. Removing a call then leaves the
        // timing of the client's other calls unchanged.
        if let Some(client) = state.topology.clients().get(usize::from(call.client)) {
            control::rekey_links(*client, call.id.into());
        }
        state.arm(CountFrom::Call(call.id));
        state.set_breakpoints(call.id);

        let text = (workload.show)(&call.op).unwrap_or_default();
        state.findings.collector.begin(&text);
        let node = state.topology.client(call.client);
        let about = (call.id, text.clone());
        state.note(EventKind::Invoke, node, Some(Origin::Call(call.id)), &about, || text);
        state.clients.record(call, process, number, What::Invoke(call.op.clone()));
        state.plan_service_faults(Some(call.id));
        state.reach(Origin::Call(call.id), Moment::Start);
        number
    }

    /// Records the end of a call. Returns the process id under which the history will record the
    /// client's next call.
    pub(in crate::execution) fn end(
        &self,
        call: &Call<Data>,
        process: u32,
        number: u32,
        result: Answered,
    ) -> u32 {
        let mut state = self.state();
        state.clients.end_operation(result.is_ok());
        let (kind, what, text) = match result {
            Ok((ret, text)) => (EventKind::Ok, What::Ok(ret), text),
            Err(Failure::Fail(why)) => (EventKind::Fail, What::Fail(why.clone().into()), why),
            Err(Failure::Info(why)) => (EventKind::Info, What::Info, why),
        };

        if matches!(what, What::Ok(_)) {
            state.findings.collector.succeed(number);
        } else {
            state.clients.count_error(&text);
        }
        // An operation whose outcome is unknown stays open, so the client needs a new process id.
        let next = if matches!(what, What::Info) { state.clients.new_process() } else { process };

        let node = state.topology.client(call.client);
        let about = (call.id, text.clone());
        state.note(kind, node, Some(Origin::Call(call.id)), &about, || text);
        state.check_availability(node, call.id, (kind != EventKind::Ok).then_some(&about.1));
        state.clients.record(call, process, number, what);
        state.reach(Origin::Call(call.id), Moment::End);
        next
    }
}

impl State {
    /// Records whether a call's server has answered, for the final checks. Only a call that began
    /// after the heal counts as hung, because a fault explains any other.
    fn note_ending(&mut self, call: &Call<Data>, ending: Ending, began_after_heal: bool) {
        let answers = &mut self.clients.answers;
        match ending {
            Ending::Succeeded | Ending::Refused => {
                answers.add(call.to, call.id, self.faults.is_healed());
            }
            Ending::Failed | Ending::Hung => {
                answers.add_silence(call.id, began_after_heal && ending == Ending::Hung);
            }
        }
    }

    /// Records that the clients start. That ends the run that only collects declarations.
    pub(in crate::execution) fn start_workload(&mut self, workload: Workload) {
        self.allow_faults();
        self.clients.workload = Some(workload);
        self.clients.last_call = kernel::now();
        control::interrupt();
        self.notify();
    }

    /// Hands the case's calls to their clients.
    pub(in crate::execution) fn plan_calls(&mut self) {
        for call in self.input.calls().to_vec() {
            self.plan_call(call);
        }
    }

    /// Queues a call for its client, and schedules the wakeups at which it may be due.
    pub(in crate::execution) fn plan_call(&mut self, call: Call<Data>) {
        for at in [nanos(call.at)].into_iter().chain(self.input.wait_limit(&call)) {
            self.agenda.add(at, Due::Call(call.client));
        }
        self.clients.queues.push(call);
    }
}
