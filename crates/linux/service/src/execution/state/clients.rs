//! The clients of a run: the calls that they have yet to make, and the history of the others.

use super::failovers::Failovers;
use crate::workload::{Lines, Workload};
use explorer::Data;
use history::{Actor, Event, What};
use kernel::control;
use std::any::Any;
use std::collections::{BTreeMap, VecDeque};
use std::task::Waker;
use world::{Call, Origin};

/// The state of a run's clients, and their history.
#[derive(Default)]
pub(in crate::execution) struct Clients {
    pub(in crate::execution) machines: Vec<kernel::Id>,
    pub(in crate::execution) workload: Option<Workload>,
    /// The number of clients that are still working.
    pub(in crate::execution) working: usize,
    pub(in crate::execution) queues: Queues,
    pub(in crate::execution) lines: Lines,
    /// The number of operations started, and the number that succeeded.
    pub(in crate::execution) operations: OperationCounts,
    /// The reasons why operations failed, with their counts.
    pub(in crate::execution) errors: BTreeMap<String, u32>,
    /// The number of calls in progress.
    pub(in crate::execution) open: u32,
    /// When a call last started or ended. Before the first call, when the clients started.
    pub(in crate::execution) last_call: u64,
    pub(in crate::execution) failovers: Failovers,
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

    pub(in crate::execution) fn record(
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
    pub(in crate::execution) calls: BTreeMap<u16, VecDeque<Call<Data>>>,
    /// The clients that wait for their next call.
    pub(in crate::execution) idle: BTreeMap<u16, Waker>,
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

    pub(in crate::execution) fn push(&mut self, call: Call<Data>) {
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

/// The numbers of a run's operations.
#[derive(Clone, Copy, Default)]
pub(in crate::execution) struct OperationCounts {
    pub(in crate::execution) started: u32,
    pub(in crate::execution) succeeded: u32,
}
