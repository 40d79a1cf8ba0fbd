//! The state of a run, in parts that each own one subject.
//!
//! A part keeps its own invariants, which its type's doc states, and knows nothing of [`State`].
//! Code that needs only some parts takes those as arguments. Only a step that must coordinate
//! several, such as a crash, is a method of `State`, in the module for that job.
//!
//! The run's tasks reach the state through a [`SharedRun`], which locks it.

pub(super) mod agenda;
pub(super) mod clients;
pub(super) mod collector;
pub(super) mod contained;
pub(super) mod driven;
pub(super) mod export;
pub(super) mod failovers;
pub(super) mod faults;
pub(super) mod findings;
pub(super) mod input;
pub(super) mod invariants;
pub(super) mod liveness;
pub(super) mod machine;
pub(super) mod membership;
pub(super) mod order;
mod shared;
pub(super) mod startup;
pub(super) mod stops;
pub(super) mod topology;
pub(super) mod trace;
mod waiters;

pub(crate) use shared::{Body, SharedRun};

use crate::scenario::ServiceCase;
use crate::test::Test;
use agenda::Agenda;
use checkers::Verdict;
use clients::Clients;
use driven::Driven;
use faults::Adversary;
use findings::Findings;
use input::Input;
use node::NodeId;
use order::Binding;
use startup::Startup;
use std::ops::RangeInclusive;
use std::sync::Arc;
use topology::Topology;
use trace::Trace;
use waiters::Waiters;

/// The state of one run.
pub(super) struct State {
    /// The test's options, and the case.
    pub(super) input: Input,
    /// The job that the run executes, and how much of the job the run has read.
    pub(super) binding: Binding,
    /// The machines, with their groups and their names.
    pub(super) topology: Topology,
    /// How far the machines have got with their first start.
    pub(super) startup: Startup,
    /// The calls, and their history.
    pub(super) clients: Clients,
    /// The faults that are planned, injected or over.
    pub(super) faults: Adversary,
    /// The actions that are due.
    pub(super) agenda: Agenda,
    /// The events, and their digest.
    pub(super) trace: Trace,
    /// The verdict, and the evidence.
    pub(super) findings: Findings,
    /// What a trial from a `tribunal.toml` has recorded.
    pub(super) driven: Driven,
    /// The tasks that wait for a change of the other parts.
    pub(super) waiters: Waiters,
}

impl State {
    /// Creates the machines of a run, with nothing scheduled yet. The first run has no case.
    pub(super) fn new(case: Option<&ServiceCase>, test: Arc<Test>) -> Self {
        let input = Input::new(case.cloned(), test);
        Self {
            binding: Binding::default(),
            startup: Startup::new(&input),
            clients: Clients::new(case),
            faults: Adversary::new(case),
            agenda: Agenda::default(),
            trace: Trace::new(),
            findings: Findings::new(&input.test),
            driven: Driven::default(),
            waiters: Waiters::default(),
            topology: Topology::new(&input),
            input,
        }
    }

    /// Returns the machines with this name. The first call for a name declares its group.
    pub(super) fn named(&mut self, name: &str, count: RangeInclusive<u16>) -> Vec<NodeId> {
        if !self.topology.has_group(name) {
            let has_clients = self.clients.workload.is_some();
            assert!(!has_clients, "{name}: create every machine before starting the clients");
            self.topology.add_group(name, count, &self.input);
        }

        let nodes = self.topology.named(name);
        assert!(!nodes.is_empty(), "the case has no machine {name:?}");
        nodes
    }

    /// Wakes every task that waits for the state to change.
    pub(super) fn notify(&mut self) {
        self.waiters.wake_all();
    }

    /// Marks a node as down, and forgets its tasks' wakers. Waking one of those tasks would use a
    /// closed file descriptor.
    pub(super) fn set_down(&mut self, node: NodeId) {
        let machine = &mut self.topology[node];
        machine.up = false;
        machine.runtime.waker = None;
        // A crash runs no destructors.
        std::mem::forget(std::mem::take(&mut machine.runtime.errands));
        self.waiters.forget(machine.id);
        if std::mem::take(&mut machine.runtime.has_callers) {
            self.notify();
        }
    }

    /// Ends the run with a verdict of the harness's own, unless it has one already.
    pub(super) fn found(&mut self, verdict: Verdict) {
        self.findings.record(verdict);
        self.notify();
    }
}
