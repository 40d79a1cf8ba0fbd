//! System V semaphores. A machine's sets survive a crash, but not a power loss.
//!
//! As on Linux, a change completes the waiting operations that it makes possible, oldest first. So
//! a waiter cannot miss a value that lasts only for a moment.

use crate::errno::{Errno, fail};
use crate::id::{Id, Pid, ThreadId};
use crate::memory::plain;
use crate::scheduler::Channel;
use crate::state::Kernel;
use std::collections::BTreeMap;

/// `SEMVMX`, the largest value.
pub(crate) const MAX_VALUE: i32 = 32_767;

plain! {
    /// `struct sembuf`.
    struct Operation { index: u16, change: i16, flags: i16 }
}

impl Operation {
    pub(crate) fn has(&self, flag: i32) -> bool {
        i32::from(self.flags) & flag != 0
    }
}

#[derive(Clone, Default)]
pub(crate) struct Semaphore {
    pub(crate) value: i32,
    /// The last process that has operated on it.
    pub(crate) user: Pid,
    /// What the end of each process adds to the value, under `SEM_UNDO`.
    undo: BTreeMap<Pid, i32>,
}

impl Semaphore {
    pub(crate) fn new(value: i32, user: Pid) -> Self {
        Self { value, user, undo: BTreeMap::new() }
    }
}

#[derive(Default)]
pub(crate) struct Set {
    pub(crate) key: i32,
    pub(crate) mode: u32,
    pub(crate) semaphores: Vec<Semaphore>,
    /// The times of the last operation and of the last other change, in seconds.
    pub(crate) operated: i64,
    pub(crate) changed: i64,
    /// The threads that have blocked, oldest first. A signal or a timeout may have ended a wait.
    pub(crate) waiters: Vec<(ThreadId, Vec<Operation>)>,
}

impl Set {
    /// Applies all operations or none. Returns the one that must wait, if there is one.
    pub(crate) fn apply(
        &mut self,
        pid: Pid,
        operations: &[Operation],
        now: i64,
    ) -> Result<Option<Operation>, Errno> {
        if let Some(blocked) = self.first_blocked(operations)? {
            return if blocked.has(libc::IPC_NOWAIT) {
                fail(libc::EAGAIN)
            } else {
                Ok(Some(blocked))
            };
        }
        for operation in operations {
            let semaphore = &mut self.semaphores[usize::from(operation.index)];
            semaphore.value += i32::from(operation.change);
            semaphore.user = pid;
            if operation.has(libc::SEM_UNDO) {
                let undo = semaphore.undo.entry(pid).or_default();
                *undo = undo.saturating_sub(operation.change.into());
            }
        }
        self.operated = now;
        Ok(None)
    }

    /// Returns the first operation that cannot proceed. Fails with `ERANGE` if a value overflows.
    pub(crate) fn first_blocked(&self, all: &[Operation]) -> Result<Option<Operation>, Errno> {
        let mut values = BTreeMap::new();
        for operation @ &Operation { index, change, .. } in all {
            let value = values.entry(index).or_insert(self.semaphores[usize::from(index)].value);
            *value += i32::from(change);
            if *value < 0 || change == 0 && *value != 0 {
                return Ok(Some(*operation));
            } else if *value > MAX_VALUE {
                return fail(libc::ERANGE);
            }
        }
        Ok(None)
    }
}

#[derive(Default)]
pub(crate) struct Semaphores {
    /// The sets, by their machine and id.
    pub(crate) sets: BTreeMap<(Id, i32), Set>,
    /// The number of sets that each machine has created.
    pub(crate) created: BTreeMap<Id, i32>,
    /// The results of the calls that other threads have completed.
    pub(crate) results: BTreeMap<ThreadId, Result<(), Errno>>,
}

impl Kernel {
    /// Returns a set, without the waiters that have left. Fails with `EINVAL` if there is none.
    pub(crate) fn semaphore_set(&mut self, machine: Id, id: i32) -> Result<&mut Set, Errno> {
        let set = self.programs.semaphores.sets.get_mut(&(machine, id));
        let (set, waiting) = (set.ok_or(Errno(libc::EINVAL))?, &self.scheduler.waiters);
        set.waiters
            .retain(|(thread, _)| waiting.channels(*thread).contains(&Channel::Semaphores(id)));
        Ok(set)
    }

    /// Completes the waiting operations that can proceed, after a set has changed.
    pub(crate) fn complete_waiters(&mut self, machine: Id, id: i32) {
        let now = self.timestamp(machine).seconds;
        while let Ok(set) = self.semaphore_set(machine, id) {
            let waits = |all| matches!(set.first_blocked(all), Ok(Some(_)));
            let ready = set.waiters.iter().filter(|(_, all)| !waits(all));
            // Those that only wait for zero go first, because they change nothing.
            let next = ready
                .min_by_key(|(_, all)| all.iter().any(|operation| operation.change != 0))
                .cloned();
            let Some((thread, operations)) = next else { return };
            let pid = self.pid_of(thread);
            let result =
                self.semaphore_set(machine, id).and_then(|set| set.apply(pid, &operations, now));
            self.programs.semaphores.results.insert(thread, result.map(drop));
            self.unblock(thread);
        }
    }

    pub(crate) fn remove_semaphore_set(&mut self, machine: Id, id: i32) -> Result<(), Errno> {
        for (thread, _) in std::mem::take(&mut self.semaphore_set(machine, id)?.waiters) {
            self.programs.semaphores.results.insert(thread, fail(libc::EIDRM));
            self.unblock(thread);
        }
        self.programs.semaphores.sets.remove(&(machine, id));
        Ok(())
    }

    /// Reverts the operations with `SEM_UNDO` of a process that has ended.
    pub(super) fn undo_semaphores(&mut self, pid: Pid) {
        let mut changed = Vec::new();
        for (key, set) in &mut self.programs.semaphores.sets {
            for semaphore in &mut set.semaphores {
                if let Some(undo) = semaphore.undo.remove(&pid).filter(|undo| *undo != 0) {
                    semaphore.value = semaphore.value.saturating_add(undo).clamp(0, MAX_VALUE);
                    semaphore.user = pid;
                    changed.push(*key);
                }
            }
        }
        changed.into_iter().for_each(|(machine, id)| self.complete_waiters(machine, id));
    }
}
