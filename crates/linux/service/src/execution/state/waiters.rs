//! The tasks that wait for a run's state to change, and what the test's body is waiting for.

use node::NodeId;
use std::task::Waker;

/// The waiting tasks of a run.
///
/// Each task is listed once, however often it is polled. A wait for a mark keeps its number for the
/// whole run.
#[derive(Default)]
pub(in crate::execution) struct Waiters {
    tasks: Vec<Task>,
    /// The marks that the body has waited for. Each becomes `None` when it is reached.
    marks: Vec<Option<AwaitedMark>>,
    /// Whether a task has waited for a machine's output, so that each line must wake the tasks.
    pub(in crate::execution) awaits_output: bool,
}

struct Task {
    machine: Option<kernel::Id>,
    waker: Waker,
}

struct AwaitedMark {
    node: NodeId,
    label: String,
}

impl Waiters {
    /// Adds a task that runs on a machine.
    pub(super) fn add(&mut self, machine: Option<kernel::Id>, waker: &Waker) {
        if !self.tasks.iter().any(|task| task.waker.will_wake(waker)) {
            self.tasks.push(Task { machine, waker: waker.clone() });
        }
    }

    /// Removes the tasks of a machine, without waking them.
    pub(super) fn forget(&mut self, machine: kernel::Id) {
        self.tasks.retain(|task| task.machine != Some(machine));
    }

    pub(super) fn wake_all(&mut self) {
        // Prevent preemption: a preempted thread could be killed before it has woken every task.
        kernel::uninterrupted(|| self.tasks.drain(..).for_each(|task| task.waker.wake()));
    }

    /// Begins to look for a node's next mark with this label. Returns the number of the wait.
    pub(in crate::execution) fn await_mark(&mut self, node: NodeId, label: &str) -> usize {
        self.marks.push(Some(AwaitedMark { node, label: label.to_owned() }));
        self.marks.len() - 1
    }

    /// Returns whether the wait with this number is over.
    pub(in crate::execution) fn has_reached(&self, wait: usize) -> bool {
        self.marks[wait].is_none()
    }

    /// Ends the waits for a mark that a node has reached. Returns whether there were any.
    pub(in crate::execution) fn reach_mark(&mut self, node: NodeId, label: &str) -> bool {
        let mut was_awaited = false;
        for wait in &mut self.marks {
            was_awaited |= wait.take_if(|mark| mark.node == node && mark.label == label).is_some();
        }

        if was_awaited {
            self.wake_all();
        }
        was_awaited
    }
}
