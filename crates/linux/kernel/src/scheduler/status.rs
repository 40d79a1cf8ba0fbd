//! Changes the status of threads, and asserts that each change is legal.
//!
//! A thread that is queued twice or woken by mistake would corrupt a run in silence, and the code
//! under test would get the blame. So [`Scheduler::transition`] is the only way to change a status,
//! and it keeps these invariants:
//!
//! - The ready queue holds exactly the threads that are [`Status::Ready`], each once.
//! - At most one thread is [`Status::Running`].
//! - Only a thread that is [`Status::Blocked`] waits on a channel.

use super::Scheduler;
use crate::id::ThreadId;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Status {
    /// It has just been created, and is about to become ready or blocked.
    New,
    Ready,
    Running,
    Blocked,
    Ended,
    /// Its process has ended.
    Killed,
}

impl Status {
    /// Returns whether the thread may run again.
    pub(crate) fn is_alive(self) -> bool {
        !matches!(self, Self::Ended | Self::Killed)
    }
}

impl Scheduler {
    /// Changes a thread's status, which must be one of `from`. A thread that becomes ready goes to
    /// the back of the queue.
    #[track_caller]
    pub(super) fn transition(&mut self, id: ThreadId, from: &[Status], to: Status) {
        let old = std::mem::replace(&mut self.threads[id].status, to);
        assert!(from.contains(&old), "thread {id} becomes {to:?}, but is {old:?} and not {from:?}");

        match old {
            Status::Ready => {
                let position = self.ready.iter().position(|ready| *ready == id);
                self.ready.remove(position.expect("a ready thread is in the queue"));
            }
            Status::Running => assert_eq!(self.running.take(), Some(id)),
            Status::Blocked => self.waiters.remove(id),
            Status::New | Status::Ended | Status::Killed => {}
        }
        debug_assert!(!self.ready.contains(&id), "thread {id} is left in the queue");

        match to {
            Status::Ready => self.ready.push_back(id),
            Status::Running => assert_eq!(self.running.replace(id), None, "two threads run"),
            Status::New | Status::Blocked | Status::Ended | Status::Killed => {}
        }
    }

    /// Returns whether the queue and the waiters agree with the statuses. This visits every thread
    /// that the simulation has ever had, so it is too slow for each transition.
    pub(super) fn is_consistent(&self) -> bool {
        let has = |id: ThreadId, status| self.threads[id].status == status;
        let ready_count = (0..self.threads.len()).filter(|id| has(*id, Status::Ready)).count();

        ready_count == self.ready.len()
            && self.ready.iter().all(|id| has(*id, Status::Ready))
            && self.waiters.all().iter().all(|(_, id)| has(*id, Status::Blocked))
    }
}

#[cfg(test)]
mod tests {
    use crate::id::{Id, ThreadId};
    use crate::state::{Config, Kernel};

    /// Returns a kernel and its two ready threads.
    fn two_threads() -> (Kernel, [ThreadId; 2]) {
        let mut kernel = Kernel::new(Config::default());
        let threads = [kernel.spawn(Id::TEST), kernel.spawn(Id::TEST)];
        assert!(kernel.scheduler.is_consistent());
        (kernel, threads)
    }

    #[test]
    #[should_panic = "becomes Ready, but is Ready and not [Blocked]"]
    fn a_thread_cannot_be_queued_twice() {
        let (mut kernel, [thread, _]) = two_threads();
        kernel.unblock(thread);
    }

    #[test]
    #[should_panic = "becomes Ready, but is Killed and not [Blocked]"]
    fn a_killed_thread_cannot_be_woken() {
        let (mut kernel, [thread, _]) = two_threads();
        kernel.kill_thread(thread);
        kernel.unblock(thread);
    }

    #[test]
    #[should_panic = "becomes Ended, but is Ready and not [Running]"]
    fn only_the_running_thread_can_end() {
        let (mut kernel, [thread, _]) = two_threads();
        kernel.end_thread(thread);
    }

    #[test]
    #[should_panic = "a thread has neither blocked nor yielded"]
    fn two_threads_cannot_run_at_once() {
        let (mut kernel, _) = two_threads();
        kernel.next_thread();
        kernel.next_thread();
    }
}
