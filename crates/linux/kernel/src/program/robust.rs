//! Releases the robust mutexes that a thread holds when it ends.

use super::Task;
use crate::errno::Errno;
use crate::id::{ThreadId, local_pid};
use crate::memory::{Addr, Memory, plain};
use crate::state::Kernel;

const WAITERS: u32 = 1 << 31;
const OWNER_DIED: u32 = 1 << 30;
/// The number of entries after which Linux gives up on a list.
const MAX_ENTRIES: usize = 2048;

plain! {
    /// `struct robust_list_head`.
    struct RobustList { first: Addr, word_offset: usize, changing: Addr }
}

impl Kernel {
    /// Marks the mutexes on a thread's robust list as abandoned, and wakes a waiter of each. Like
    /// Linux, this stops at a bad address.
    pub(super) fn release_robust_mutexes(&mut self, thread: ThreadId) {
        let head = std::mem::take(&mut self.programs.task(thread).robust_list);
        if !head.is_null() {
            // Futex words are looked up in the maps of the current process.
            let caller = self.descriptors.current.replace(self.programs.task(thread).pid);
            self.walk_robust_list(thread, head).ok();
            self.descriptors.current = caller;
        }
    }

    fn walk_robust_list(&mut self, thread: ThreadId, head: Addr) -> Result<(), Errno> {
        let memory: &dyn Memory = &self.programs.memory(thread);
        let Task { tid, .. } = *self.programs.task(thread);
        let RobustList { first, word_offset, changing } = memory.get(head)?;
        // The lowest bit of a link marks a mutex with priority inheritance.
        let untagged = |link: Addr| Addr(link.0 & !1);
        let mut release = |entry: Addr| -> Result<(), Errno> {
            let word = entry.offset(word_offset);
            let value: u32 = memory.get(word)?;
            let is_owner = value & !(WAITERS | OWNER_DIED) == local_pid(tid) as u32;
            if is_owner {
                memory.put(word, &(value & WAITERS | OWNER_DIED))?;
            }
            // A thread that dies while it unlocks may not have woken a waiter yet.
            if is_owner || value == 0 {
                self.wake(self.futex_channel(word, false), 1);
            }
            Ok(())
        };
        let mut entry = untagged(first);
        for _ in 0..MAX_ENTRIES {
            if entry == head {
                break;
            }
            release(entry)?;
            entry = untagged(memory.get(entry)?);
        }
        if changing.is_null() { Ok(()) } else { release(untagged(changing)) }
    }
}
