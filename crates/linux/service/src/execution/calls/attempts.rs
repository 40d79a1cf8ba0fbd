//! The attempts at one operation: the first, and those that `retry` and `duplicate_request` add.

use crate::execution::state::SharedRun;
use crate::workload::{Answered, Client, Failure, Request, Task, Workload};
use explorer::Data;
use node::{NodeId, Rng, mix};
use std::future::poll_fn;
use std::pin::pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::time::timeout;
use world::parts::nanos;
use world::{Call, EventKind, Kind, Origin};

/// The salt that makes the choice of a server independent of other uses of the case's seed.
const SERVER_KEY: u64 = u64::from_be_bytes(*b"attempts");

/// An attempt that has not ended.
struct Attempt {
    number: u32,
    task: Task<Answered>,
}

/// A fault that repeats a request. These are ordered by their times.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Repeat {
    at: u64,
    /// The fault's index in the plan.
    fault: usize,
}

/// The attempts at one operation, which together have one outcome.
pub(in crate::execution) struct Attempts<'a> {
    shared: &'a SharedRun,
    workload: &'a Workload,
    call: &'a Call<Data>,
    /// The server of the latest attempt.
    server: NodeId,
    started: u32,
    running: Vec<Attempt>,
    /// The faults that have yet to repeat the request, latest first.
    repeats: Vec<Repeat>,
    /// The reason given by the last attempt that ended with [`Failure::Fail`].
    refused: Option<String>,
    /// The reason given by the last attempt whose outcome is unknown.
    unknown: Option<String>,
}

impl<'a> Attempts<'a> {
    /// Starts the first attempt, and schedules the others.
    pub(in crate::execution) fn start(
        shared: &'a SharedRun,
        workload: &'a Workload,
        call: &'a Call<Data>,
    ) -> Self {
        let mut attempts = Self {
            shared,
            workload,
            call,
            server: call.to,
            started: 0,
            running: Vec::new(),
            repeats: shared.schedule_repeats(call.id),
            refused: None,
            unknown: None,
        };
        attempts.send();
        attempts
    }

    /// Waits for the operation's outcome: the first answer, or a failure once every attempt has
    /// ended. The failure is definite only if every attempt failed definitely. Otherwise the
    /// outcome is unknown.
    pub(in crate::execution) async fn outcome(&mut self) -> Answered {
        poll_fn(|cx| self.poll_outcome(cx)).await
    }

    fn poll_outcome(&mut self, cx: &mut Context<'_>) -> Poll<Answered> {
        while let Some(Repeat { fault, .. }) =
            self.repeats.pop_if(|repeat| repeat.at <= kernel::now())
        {
            self.repeat(fault);
        }

        while let Some((number, result)) = self.poll_running(cx) {
            let why = match result {
                Ok(answer) => return Poll::Ready(Ok(answer)),
                Err(Failure::Fail(why)) => self.refused.insert(why).clone(),
                Err(Failure::Info(why)) => self.unknown.insert(why).clone(),
            };
            if !self.is_over() {
                self.shared.note_attempt(self.call, format!("attempt {number} failed: {why}"));
            }
        }

        if self.is_over() {
            let refused = Failure::Fail(self.refused.take().unwrap_or_default());
            return Poll::Ready(Err(self.unknown.take().map_or(refused, Failure::Info)));
        }

        // Each pending repeat has a sleeping thread that notifies the run when the repeat is due:
        // see `schedule_repeats`. So wait for that notification.
        if self.repeats.is_empty() { Poll::Pending } else { self.shared.wait(cx) }
    }

    /// Returns whether all attempts have ended and no more will start. A client does not retry
    /// after a definite failure.
    fn is_over(&self) -> bool {
        self.running.is_empty() && (self.repeats.is_empty() || self.refused.is_some())
    }

    /// Removes an attempt that has ended, and returns its number and result.
    fn poll_running(&mut self, cx: &mut Context<'_>) -> Option<(u32, Answered)> {
        for index in 0..self.running.len() {
            if let Poll::Ready(result) = self.running[index].task.as_mut().poll(cx) {
                return Some((self.running.remove(index).number, result));
            }
        }
        None
    }

    fn send(&mut self) {
        self.started += 1;
        let client = self.shared.client_for(self.call.client, self.server);
        let request = Request { id: self.call.id, attempt: self.started, client };
        let task = (self.workload.ask)(request, &self.call.op);
        self.running.push(Attempt { number: self.started, task });
    }

    /// Starts another attempt because of a fault. Half of such attempts go to the next machine with
    /// the same name as the last server. Machines with other names are skipped, because they may
    /// run a different service.
    fn repeat(&mut self, index: usize) {
        let mut state = self.shared.state();
        state.faults.plan.effective(index);
        let fault = state.faults.plan.fault(index);
        let is_retry = matches!(fault.kind, Kind::Retry { .. });

        if Rng::new(mix(state.input.seed() ^ SERVER_KEY, fault.id.into())).below(2) == 0 {
            let members = state.topology.members(self.server);
            let next = members.iter().find(|member| **member > self.server);
            self.server = *next.unwrap_or(&members[0]);
        }
        let name = state.topology.name(self.server);
        drop(state);

        // A retry models a timeout, so drop the previous attempt's future. That usually closes its
        // connection.
        if is_retry && self.running.pop().is_some() {
            self.unknown = Some("an attempt timed out".into());
        }
        let id = self.call.id;
        let number = self.started + 1;
        self.shared.note_attempt(self.call, format!("request {id}, attempt {number} ─▶ {name}"));
        self.send();
    }
}

/// Attempts that are still running after another attempt got the operation's answer. They run
/// concurrently with the client's later operations, and their results are ignored.
#[derive(Default)]
pub(in crate::execution) struct Stragglers(Vec<Task<()>>);

impl Stragglers {
    /// Takes over an operation's attempts that are still running. Each is cancelled if it runs for
    /// longer than `limit`.
    pub(in crate::execution) fn adopt(&mut self, attempts: Attempts<'_>, limit: Duration) {
        for attempt in attempts.running {
            let task = timeout(limit, attempt.task);
            self.0.push(Box::pin(async { drop(task.await) }));
        }
    }

    /// Awaits `future`, and drives the stragglers meanwhile.
    pub(in crate::execution) async fn beside<T>(&mut self, future: impl Future<Output = T>) -> T {
        let mut future = pin!(future);
        poll_fn(|cx| {
            self.0.retain_mut(|task| task.as_mut().poll(cx).is_pending());
            future.as_mut().poll(cx)
        })
        .await
    }

    /// Waits until all stragglers have ended.
    pub(in crate::execution) async fn join(mut self) {
        while let Some(task) = self.0.pop() {
            self.beside(task).await;
        }
    }
}

impl SharedRun {
    /// Returns the `Client` that the test's client code gets for a call to a server.
    pub(in crate::execution) fn client_for(&self, id: u16, server: NodeId) -> Client {
        let topology = &self.state().topology;
        let servers = topology.nodes().map(|node| topology.address(node)).collect();
        Client { id, server: topology.address(server), servers }
    }

    /// Schedules the `retry` and `duplicate_request` faults of a call that starts now. Returns
    /// them, latest first.
    fn schedule_repeats(&self, call: u32) -> Vec<Repeat> {
        let mut repeats = Vec::new();
        let mut state = self.state();
        for index in state.faults.plan.of_call(call) {
            let kind = &state.faults.plan.fault(index).kind;
            if let Kind::Retry { after } | Kind::DuplicateRequest { after } = *kind
                && !state.faults.are_over()
            {
                state.faults.plan.strike(index);
                let at = kernel::now().saturating_add(nanos(after));
                repeats.push(Repeat { at, fault: index });
            }
        }
        drop(state);
        repeats.sort_unstable_by(|a, b| b.cmp(a));

        // Sleep in the kernel, because tokio's timers round up to 1 ms and miss shorter races.
        for &Repeat { at, .. } in &repeats {
            let shared = self.clone();
            kernel::start(kernel::Id::TEST, move || {
                kernel::sleep_until(at);
                shared.state().notify();
            });
        }
        repeats
    }

    /// Adds a note about an attempt to the trace.
    fn note_attempt(&self, call: &Call<Data>, text: String) {
        let mut state = self.state();
        let node = state.topology.client(call.client);
        state.note(EventKind::Mark, node, Some(Origin::Call(call.id)), &text, || text.clone());
    }
}
