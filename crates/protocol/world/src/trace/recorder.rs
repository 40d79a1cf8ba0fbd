//! Records the client-visible history of a run.

use history::{Actor, Event, History, What};
use node::{NodeId, Step, StepId};

/// Builds a [`History`], and numbers its operations and logical processes.
///
/// A logical process has at most one open operation. An operation with an unknown outcome stays
/// open forever, so the client or node that started it continues as a new process.
pub struct Recorder<Op, Ret> {
    history: History<Op, Ret>,
    operations: u32,
    next_process: u32,
    clients: Vec<Open>,
    /// The operations that nodes perform on their own, indexed by node. Grown on demand, because
    /// most protocols have no such operations.
    roles: Vec<Role>,
}

/// An open operation and its process.
#[derive(Clone, Copy)]
struct Open {
    operation: u32,
    process: u32,
}

/// The operations that a node performs on its own, called steps.
#[derive(Default)]
struct Role {
    open: Vec<(StepId, Open)>,
    idle_processes: Vec<u32>,
}

impl<Op, Ret> Recorder<Op, Ret> {
    /// Creates an empty history with capacity for `calls` operations.
    pub fn new(servers: usize, clients: u16, calls: usize) -> Self {
        let mut history = History::new();
        history.events.reserve(2 * calls);
        Self {
            history,
            operations: 0,
            next_process: servers as u32 + u32::from(clients),
            clients: (0..clients.into()).map(|process| Open { operation: 0, process }).collect(),
            roles: Vec::new(),
        }
    }

    /// Returns the history so far.
    pub fn history(&self) -> &History<Op, Ret> {
        &self.history
    }

    /// Records the invocation or the completion of a client's call.
    #[inline(always)]
    pub fn call(&mut self, at: u64, client: u16, call: u32, what: What<Op, Ret>) {
        let state = &mut self.clients[usize::from(client)];
        if let What::Invoke(_) = what {
            state.operation = next(&mut self.operations);
        }
        let open = *state;
        if let What::Info = what {
            state.process = next(&mut self.next_process);
        }
        self.push(at, Actor::Client(client), open, call, what);
    }

    /// Records the invocation of a step: an operation that a node performs on its own.
    pub fn begin_step(&mut self, at: u64, node: NodeId, step: StepId, op: Op) {
        self.roles.resize_with(self.roles.len().max(node.index() + 1), Role::default);
        let role = &mut self.roles[node.index()];
        let process = role.idle_processes.pop().unwrap_or_else(|| next(&mut self.next_process));
        let open = Open { operation: next(&mut self.operations), process };
        role.open.push((step, open));
        self.push(at, Actor::Role(node.0), open, step.nth, What::Invoke(op));
    }

    /// Records the completion of a node's step, and returns the recorded outcome. Returns `None` if
    /// the step is not open.
    pub fn end_step(
        &mut self,
        at: u64,
        node: NodeId,
        step: StepId,
        outcome: Step<Ret>,
    ) -> Option<&What<Op, Ret>> {
        let role = self.roles.get_mut(node.index())?;
        let index = role.open.iter().position(|(id, _)| *id == step)?;
        let (_, open) = role.open.swap_remove(index);
        let what = match outcome {
            Step::Ok(ret) => What::Ok(ret),
            Step::Fail(reason) => What::Fail(reason),
            Step::Info => What::Info,
        };
        if !matches!(what, What::Info) {
            role.idle_processes.push(open.process);
        }
        self.push(at, Actor::Role(node.0), open, step.nth, what);
        self.history.events.last().map(|event| &event.what)
    }

    /// Records an unknown outcome for each open step of a crashed node, and returns those steps.
    pub fn abandon_steps(&mut self, at: u64, node: NodeId) -> Vec<StepId> {
        let mut steps = Vec::new();
        for (step, open) in self.roles.get_mut(node.index()).map_or_default(std::mem::take).open {
            self.push(at, Actor::Role(node.0), open, step.nth, What::Info);
            steps.push(step);
        }
        steps
    }

    #[inline(always)]
    fn push(&mut self, at: u64, actor: Actor, open: Open, call: u32, what: What<Op, Ret>) {
        let Open { operation: op, process } = open;
        self.history.events.push(Event { at, op, actor, process, call, what });
    }
}

#[inline]
fn next(counter: &mut u32) -> u32 {
    *counter += 1;
    *counter - 1
}

/// Returns the time at which a client last started an operation.
pub fn last_asked<Op, Ret>(history: &History<Op, Ret>) -> u64 {
    let asked = |event: &&Event<Op, Ret>| {
        matches!((event.actor, &event.what), (Actor::Client(_), What::Invoke(_)))
    };
    history.events.iter().rfind(asked).map_or(0, |event| event.at)
}
