//! The clients of a run: the calls that they have yet to make, and the history of the others.
//!
//! Calls have two sources. The case has *generated* ones, which wait in the clients' queues. The
//! body's *script* makes its own. A call that has begun is an *operation*. In the history, it
//! belongs to a *process*: a client that has one operation at a time, and knows each outcome.

use super::failovers::Failovers;
use super::liveness::Answers;
use crate::scenario::{ServiceCase, starts};
use crate::workload::{Lines, Workload};
use checkers::Verdict;
use explorer::Data;
use history::{Actor, Event, What};
use kernel::control;
use std::any::Any;
use std::collections::{BTreeMap, VecDeque};
use std::task::{Context, Poll, Waker};
use world::{Call, Origin};

/// The ids of scripted calls and faults start at a multiple of this, above those of the case.
const ID_BLOCK: u32 = 1000;

/// The state of a run's clients, and their history.
///
/// Each operation ends at most once, so the open and the successful operations together never
/// outnumber the started ones. `new_process` and `take_id` never return a number twice.
#[derive(Default)]
pub(in crate::execution) struct Clients {
    /// The client code for generated calls, once the clients have started.
    pub(in crate::execution) workload: Option<Workload>,
    /// The client code for scripted calls, once the body has declared it.
    pub(in crate::execution) script: Option<Workload>,
    /// The number of clients that are still working.
    pub(in crate::execution) working: usize,
    /// When a call last started or ended. Before the first call, when the clients started.
    pub(in crate::execution) last_call: u64,
    pub(in crate::execution) queues: Queues,
    pub(in crate::execution) answers: Answers,
    pub(in crate::execution) failovers: Failovers,
    pub(in crate::execution) solo: Solo,

    lines: Lines,
    operations: OperationCounts,
    /// The number of operations in progress.
    open: u32,
    /// The reasons why operations failed, with their counts.
    errors: BTreeMap<String, u32>,
    next_process: u32,
    /// The script's processes that have no call in progress.
    idle_processes: Vec<u32>,
    last_id: u32,
}

impl Clients {
    pub(super) fn new(case: Option<&ServiceCase>) -> Self {
        let calls = case.iter().flat_map(|case| &case.calls).map(|call| call.id);
        let faults = case.iter().flat_map(|case| &case.faults).map(|fault| fault.id);
        // Cases that share a start must get the same ids in it, so use a base that does not depend
        // on the case's calls and faults.
        let least = if case.and_then(starts::of).is_some() { u16::MAX.into() } else { 0 };
        let highest = calls.chain(faults).fold(least, u32::max);

        Self {
            // Each client begins as the process with its own number.
            next_process: case.map_or(0, |case| case.clients.count.into()),
            last_id: (highest / ID_BLOCK + 1).saturating_mul(ID_BLOCK),
            ..Self::default()
        }
    }

    /// Returns whether the test has generated or scripted calls, so that it is not solo.
    pub(in crate::execution) fn are_declared(&self) -> bool {
        self.workload.is_some() || self.script.is_some()
    }

    /// Returns a new id for a scripted call or fault.
    pub(in crate::execution) fn take_id(&mut self) -> u32 {
        self.last_id = self.last_id.wrapping_add(1);
        self.last_id
    }

    /// Returns a process that the history has not used.
    pub(in crate::execution) fn new_process(&mut self) -> u32 {
        self.next_process += 1;
        self.next_process - 1
    }

    /// Returns a process for a scripted call. It is busy until it is released.
    pub(in crate::execution) fn take_process(&mut self) -> u32 {
        self.idle_processes.pop().unwrap_or_else(|| self.new_process())
    }

    pub(in crate::execution) fn release_process(&mut self, process: u32) {
        self.idle_processes.push(process);
    }

    /// Counts the start of an operation, and returns its number.
    pub(in crate::execution) fn begin_operation(&mut self) -> u32 {
        self.open += 1;
        self.operations.started += 1;
        self.operations.started - 1
    }

    pub(in crate::execution) fn end_operation(&mut self, has_succeeded: bool) {
        self.open -= 1;
        self.operations.succeeded += u32::from(has_succeeded);
        debug_assert!(self.open + self.operations.succeeded <= self.operations.started);
    }

    pub(in crate::execution) fn operations(&self) -> OperationCounts {
        self.operations
    }

    /// Returns whether an operation is in progress.
    pub(in crate::execution) fn are_busy(&self) -> bool {
        self.open > 0
    }

    /// Returns the origin to give a new event: the latest client call, if any call is in progress.
    /// This matters because a failure's printed trace favors events that a call caused.
    pub(in crate::execution) fn cause(&self) -> Option<Origin> {
        self.lines.last().filter(|_| self.are_busy()).map(|line| Origin::Call(line.call))
    }

    /// Adds the start or the end of an operation to the history.
    pub(in crate::execution) fn record(
        &mut self,
        call: &Call<Data>,
        process: u32,
        op: u32,
        what: What<Data, Box<dyn Any + Send>>,
    ) {
        let at = kernel::now();
        let actor = Actor::Client(call.client);
        self.last_call = at;
        self.lines.push(Event { at, op, actor, process, call: call.id, what });
    }

    pub(in crate::execution) fn take_history(&mut self) -> Lines {
        std::mem::take(&mut self.lines)
    }

    pub(in crate::execution) fn count_error(&mut self, why: &str) {
        *self.errors.entry(why.to_owned()).or_default() += 1;
    }

    /// Takes the reasons why operations failed, with their counts.
    pub(in crate::execution) fn take_errors(&mut self) -> Vec<(String, u32)> {
        std::mem::take(&mut self.errors).into_iter().collect()
    }
}

/// The numbers of a run's operations.
#[derive(Clone, Copy, Default)]
pub(in crate::execution) struct OperationCounts {
    pub(in crate::execution) started: u32,
    pub(in crate::execution) succeeded: u32,
}

/// The result of a test that is, or may turn out to be, its own client.
#[derive(Default)]
pub(in crate::execution) struct Solo {
    /// The result of the test's thread.
    pub(in crate::execution) verdict: Option<Verdict>,
    /// When the first run's body asked for the heal or ended successfully, whichever came first.
    pub(in crate::execution) ended_at: Option<u64>,
}

/// The end of one of the case's calls.
#[derive(Clone, Copy)]
pub(in crate::execution) struct CallEnd {
    pub(in crate::execution) at: u64,
    pub(in crate::execution) is_answered: bool,
}

/// The generated calls, each of which is queued, then taken, and then ended.
///
/// The run's main loop wakes a client for each call, and *dismisses* all clients at the end, which
/// lets them exit. So a client behaves the same whether its calls are known from the start, or a
/// scheduler adds them during the run.
#[derive(Default)]
pub(in crate::execution) struct Queues {
    calls: BTreeMap<u16, VecDeque<Call<Data>>>,
    /// The clients that wait for their next call.
    idle: BTreeMap<u16, Waker>,
    /// The number of calls that have not ended.
    unfinished: usize,
    are_dismissed: bool,
    /// When a client has taken each call.
    taken: BTreeMap<u32, u64>,
    ends: BTreeMap<u32, CallEnd>,
}

impl Queues {
    pub(in crate::execution) fn push(&mut self, call: Call<Data>) {
        self.unfinished += 1;
        self.calls.entry(call.client).or_default().push_back(call);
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

    pub(in crate::execution) fn queued(&self) -> impl Iterator<Item = &Call<Data>> {
        self.calls.values().flatten()
    }

    pub(in crate::execution) fn next(&self, client: u16) -> Option<&Call<Data>> {
        self.calls.get(&client)?.front()
    }

    /// Takes a client's next call, even if it is not due yet.
    pub(in crate::execution) fn pop(&mut self, client: u16) -> Option<Call<Data>> {
        let call = self.calls.get_mut(&client)?.pop_front()?;
        self.taken.insert(call.id, kernel::now());
        Some(call)
    }

    /// Takes a client's next call if `is_due`, and otherwise registers the client's waker. Yields
    /// `None` once the clients are dismissed.
    pub(in crate::execution) fn poll_pop(
        &mut self,
        client: u16,
        is_due: bool,
        cx: &Context<'_>,
    ) -> Poll<Option<Call<Data>>> {
        if is_due || self.are_dismissed {
            self.idle.remove(&client);
            return Poll::Ready(self.pop(client));
        }
        self.idle.insert(client, cx.waker().clone());
        Poll::Pending
    }

    /// Returns when a client has taken each call, by its id.
    pub(in crate::execution) fn taken(&self) -> &BTreeMap<u32, u64> {
        &self.taken
    }

    /// Records the end of a call.
    pub(in crate::execution) fn finish(&mut self, call: u32, is_answered: bool) {
        self.unfinished -= 1;
        self.ends.insert(call, CallEnd { at: kernel::now(), is_answered });
        control::interrupt();
    }

    pub(in crate::execution) fn end_of(&self, call: u32) -> Option<CallEnd> {
        self.ends.get(&call).copied()
    }

    pub(in crate::execution) fn has_ended(&self, call: u32) -> bool {
        self.ends.contains_key(&call)
    }

    pub(in crate::execution) fn ended_count(&self) -> usize {
        self.ends.len()
    }

    pub(in crate::execution) fn wake(&mut self, client: u16) {
        kernel::uninterrupted(|| self.idle.remove(&client).into_iter().for_each(Waker::wake));
    }

    /// Dismisses the clients, of which there are `clients`, if every call has ended.
    pub(in crate::execution) fn dismiss_if_idle(&mut self, clients: u16) {
        if self.unfinished == 0 && !self.are_dismissed {
            self.are_dismissed = true;
            (0..clients).for_each(|client| self.wake(client));
        }
    }

    pub(in crate::execution) fn are_dismissed(&self) -> bool {
        self.are_dismissed
    }
}
