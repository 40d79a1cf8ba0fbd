//! The handle through which a run's tasks share its state.
//!
//! The state has one lock, which the machines' threads take too. So no task may hold it across an
//! `await`, or while it starts or ends a machine's process.
//!
//! This file has the lock, the waits, and what a test's body declares about its machines. Other
//! modules add their own methods to [`SharedRun`].

use super::State;
use crate::evidence::Fact;
use crate::scenario::vary::Varied;
use crate::test::Test;
use checkers::Verdict;
use kernel::control;
use node::NodeId;
use std::future::poll_fn;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use world::Faults;

/// A handle to the state of a run.
#[derive(Clone)]
pub(crate) struct SharedRun(Arc<Shared>);

struct Shared {
    /// A copy for the panic hook, which must not wait for the lock.
    test: Arc<Test>,
    state: Mutex<State>,
}

/// A test's body, which takes its run.
pub(crate) type Body<'a> =
    &'a (dyn Fn(SharedRun) -> Pin<Box<dyn Future<Output = Verdict> + 'a>> + Sync);

/// The run in progress, for the panic hook, `mark` and `buggify`.
static CURRENT: Mutex<Option<SharedRun>> = Mutex::new(None);

impl SharedRun {
    pub(in crate::execution) fn of(state: State) -> Self {
        Self(Arc::new(Shared { test: state.input.test.clone(), state: Mutex::new(state) }))
    }

    /// Returns the run in progress.
    pub(in crate::execution) fn current() -> Option<Self> {
        kernel::end_stepping();
        CURRENT.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(in crate::execution) fn set_current(shared: Option<Self>) {
        *CURRENT.lock().unwrap_or_else(PoisonError::into_inner) = shared;
    }

    /// Returns the test, without locking the state.
    pub(in crate::execution) fn test(&self) -> &Test {
        &self.0.test
    }

    /// Locks the state.
    pub(in crate::execution) fn state(&self) -> MutexGuard<'_, State> {
        // A thread that is preempted between instructions must not hold the lock.
        kernel::end_stepping();
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Locks the state, unless a thread holds it. After a halt, that thread never runs again.
    pub(in crate::execution) fn try_state(&self) -> Option<MutexGuard<'_, State>> {
        self.0.state.try_lock().ok()
    }

    /// Registers the task to be woken when the state changes.
    pub(in crate::execution) fn wait<T>(&self, cx: &Context<'_>) -> Poll<T> {
        let here = kernel::here();
        let mut state = self.state();

        // Do not register a task of a crashed machine, whose preempted thread can still run
        // briefly.
        let node = here.and_then(|machine| state.topology.node_of(machine));
        if node.is_none_or(|node| state.topology[node].up) {
            state.waiters.add(here, cx.waker());
        }
        Poll::Pending
    }

    /// Waits until `done` returns true.
    pub(in crate::execution) async fn until(&self, done: impl Fn(&State) -> bool) {
        poll_fn(|cx| {
            let done = done(&self.state());
            if done { Poll::Ready(()) } else { self.wait(cx) }
        })
        .await;
    }

    /// Declares a group, and returns its machines.
    pub(crate) fn machines(&self, name: &str, count: RangeInclusive<u16>) -> Vec<NodeId> {
        self.state().named(name, count)
    }

    /// Declares a setting, and returns the index of its value in this run.
    pub(crate) fn vary(&self, setting: Varied) -> usize {
        let mut state = self.state();
        let index = state.input.vary(&setting);

        let value = setting.values[index].clone();
        state.findings.add(Fact::Varied { name: setting.name, value });
        index
    }

    /// Allows only these kinds of generated faults on a node's group.
    pub(crate) fn limit_faults(&self, node: NodeId, kinds: Faults) {
        self.state().topology.update_group(node, |group| group.limit(kinds));
    }

    /// Lets this many machines of a node's group lose their data.
    pub(crate) fn allow_losses(&self, node: NodeId, count: u16) {
        self.state().topology.update_group(node, |group| group.may_lose = count);
    }

    pub(crate) fn is_lost(&self, node: NodeId) -> bool {
        self.state().topology.is_gone(node)
    }

    pub(crate) fn add_alias(&self, node: NodeId, name: &str) {
        control::add_alias(self.state().topology.kernel_id(node), name);
    }

    pub(crate) fn address(&self, node: NodeId) -> SocketAddr {
        self.state().topology.address(node)
    }

    pub(crate) fn folder(&self, node: NodeId) -> PathBuf {
        self.state().topology[node].folder.clone()
    }

    pub(crate) fn add_fact(&self, fact: Fact) {
        self.state().findings.add(fact);
    }
}
