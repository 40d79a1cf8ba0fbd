//! The asynchronous requests that are still in flight after `io_submit` has returned.
//!
//! Each has a *worker*: a thread of the kernel, which the scheduler runs like any other but no
//! program can see. So a request waits, and meets faults, just as a blocking call does.
//! `syscall::files::aio` decides which requests get a worker, and runs it.

use crate::aio::Request;
use crate::disk::{SyncTarget, Write};
use crate::id::{Id, Ino, Pid, ThreadId};
use crate::memory::Addr;
use crate::progress::Progress;
use crate::scheduler::{Status, Thread};
use crate::state::Kernel;
use std::collections::BTreeMap;

#[derive(Default)]
pub(crate) struct Workers {
    /// The workers by their threads, except the one that is running.
    pub(crate) busy: BTreeMap<ThreadId, Worker>,
    /// The threads whose workers have ended. They are reused, because some calls scan all threads.
    spare: Vec<ThreadId>,
}

/// One request in flight, and its progress.
pub(crate) struct Worker {
    /// The process that has submitted the request.
    pub(crate) pid: Pid,
    pub(crate) request: Request,
    pub(crate) work: Work,
    pub(crate) progress: Progress,
}

/// The operation that a request performs.
pub(crate) enum Work {
    Sync(SyncTarget),
    Write(DirectWrite),
    Poll { is_cancelled: bool },
}

/// A write with `O_DIRECT` that does not extend its file.
pub(crate) struct DirectWrite {
    pub(crate) inode: Ino,
    pub(crate) offset: u64,
    pub(crate) bytes: Vec<u8>,
    /// The flags of the open file, with those of the request.
    pub(crate) flags: i32,
}

impl Worker {
    /// Returns the sync with which its request ends, if any.
    fn final_sync(&self) -> Option<SyncTarget> {
        match &self.work {
            Work::Sync(target) => Some(target.clone()),
            // `O_SYNC` includes the bit of `O_DSYNC`, so this matches both.
            Work::Write(write) if write.flags & libc::O_SYNC != 0 => Some(SyncTarget::File {
                inode: write.inode,
                range: Some(self.progress.written.clone()?),
                data_only: write.flags & libc::O_SYNC == libc::O_DSYNC,
            }),
            Work::Write(_) | Work::Poll { .. } => None,
        }
    }
}

impl Kernel {
    /// Starts a worker after `delay` nanoseconds. Its effects count as those of `submitter`.
    pub(crate) fn start_worker(&mut self, submitter: ThreadId, worker: Worker, delay: u64) {
        let threads = &mut self.scheduler.threads;
        let thread = Thread::new(threads[submitter].machine, threads[submitter].ordinal);
        let id = if let Some(id) = self.programs.workers.spare.pop() {
            threads[id] = thread;
            id
        } else {
            threads.push(thread);
            threads.len() - 1
        };

        self.descriptors.retain(worker.request.file);
        self.programs.workers.busy.insert(id, worker);
        self.block(id, &[], Some(self.now + delay));
    }

    /// Frees the thread and the file of a worker that has been taken out of [`Workers::busy`].
    pub(crate) fn retire_worker(&mut self, thread: ThreadId, worker: &Worker) {
        self.kill_thread(thread);
        self.programs.workers.spare.push(thread);
        self.release(worker.request.file);
    }

    /// Cancels the polls of a context: the one at the address `request`, or else all. Returns
    /// whether there were any.
    pub(crate) fn cancel_polls(&mut self, pid: Pid, context: Addr, request: Option<Addr>) -> bool {
        let mut cancelled = Vec::new();
        for (thread, worker) in &mut self.programs.workers.busy {
            if worker.pid == pid
                && worker.request.context == context
                && request.is_none_or(|address| address == worker.request.address)
                && let Work::Poll { is_cancelled } = &mut worker.work
                && !*is_cancelled
            {
                *is_cancelled = true;
                cancelled.push(*thread);
            }
        }

        for thread in &cancelled {
            if self.scheduler.threads[*thread].status == Status::Blocked {
                self.unblock(*thread);
            }
        }
        !cancelled.is_empty()
    }

    /// Stores the direct writes to a file that are in flight. On Linux, a truncation waits for
    /// them, so that none extends the file again.
    pub(crate) fn store_direct_writes(&mut self, here: Id, inode: Ino) {
        let writes_to_it =
            |worker: &Worker| matches!(&worker.work, Work::Write(write) if write.inode == inode);
        for thread in self.find_workers(writes_to_it) {
            self.store_early(here, thread);
        }
    }

    /// Ends the asynchronous I/O of a process that exits, is killed or calls `exec`. Linux waits
    /// for its writes and syncs, so they take effect unless the power is off or the disk fails.
    pub(super) fn end_aio(&mut self, pid: Pid) {
        let here = self.programs.process(pid).machine;
        let is_powered = self.machines[here.0].powered;
        for thread in self.find_workers(|worker| worker.pid == pid) {
            if is_powered {
                self.store_early(here, thread);
                self.sync_early(here, thread);
            }
            if let Some(worker) = self.programs.workers.busy.remove(&thread) {
                self.retire_worker(thread, &worker);
            }
        }
        self.programs.process(pid).aio_contexts.clear();
    }

    /// Returns the number of events that a machine's contexts have asked for: `fs.aio-nr`.
    pub(crate) fn requested_events(&self, here: Id) -> u32 {
        let own = self.programs.processes.values().filter(|process| process.machine == here);
        let contexts = own.flat_map(|process| process.aio_contexts.values());
        contexts.map(|context| context.requested).sum()
    }

    fn find_workers(&self, is_wanted: impl Fn(&Worker) -> bool) -> Vec<ThreadId> {
        let wanted = self.programs.workers.busy.iter().filter(|(_, worker)| is_wanted(worker));
        wanted.map(|(thread, _)| *thread).collect()
    }

    /// Stores a worker's write at once, unless it has done that or is going to fail.
    fn store_early(&mut self, here: Id, thread: ThreadId) {
        let Some(Worker { work: Work::Write(write), progress, .. }) =
            self.programs.workers.busy.get_mut(&thread)
        else {
            return;
        };
        if progress.has_written
            || progress.faults.errno().is_some()
            || self.fs.check_space(here, write.inode).is_err()
        {
            return;
        }

        let DirectWrite { inode, offset, .. } = *write;
        let bytes = std::mem::take(&mut write.bytes);
        progress.has_written = true;
        progress.done = bytes.len();
        progress.written = Some(offset..offset + bytes.len() as u64);
        // This fails only for a seal, which no file on a disk has, or for an unreadable image.
        self.write_file(here, inode, Write::Data { offset, bytes }).ok();
    }

    /// Ends a worker's sync at once, unless it has ended, is stalled or is going to fail.
    fn sync_early(&mut self, here: Id, thread: ThreadId) {
        let worker = &self.programs.workers.busy[&thread];
        let Some(target) = worker.final_sync() else { return };
        let Progress { sync, faults, .. } = &worker.progress;
        if faults.result.is_some()
            || faults.errno().is_some()
            || !self.fs.is_own(here, target.inode())
            || self.fs.must_stall(here)
        {
            return;
        }

        let mark = match *sync {
            Some(mark) => mark,
            None => {
                let (mark, _ends_at) = self.start_sync(here, &target);
                mark
            }
        };
        // This sync succeeds, and leaves a pending fault of the disk to the next one.
        let is_fallible = false;
        let is_doomed = false;
        self.finish_sync(here, &target, mark, is_fallible, is_doomed);
    }
}
