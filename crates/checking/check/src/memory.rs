//! Stops a check that needs too much memory, before an allocation fails or the kernel kills the
//! process.
//!
//! The check runs on its own thread while the caller polls the process's memory use, so the limit
//! covers the parser and every checker. Polling needs Linux's `/proc`; elsewhere only the
//! linearizability search's own memory budget applies.

use std::fs;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

const MIB: u64 = 1 << 20;

/// An allowance on top of `--memory`, enough for the check's thread and a small history.
const SLACK: u64 = 4 * MIB;

const POLL: Duration = Duration::from_millis(2);

/// The stack size of the check's thread, the same as a main thread's.
const STACK: usize = 8 << 20;

/// How much the process may grow, in bytes.
#[derive(Clone, Copy)]
pub(crate) struct Limit {
    /// The limit that `--memory` sets.
    given: Option<u64>,
    /// 90% of the memory that is available to the machine or the container.
    free: Option<u64>,
    /// The limit derived from `ulimit`. Unlike the other two, it also counts memory that is
    /// allocated but untouched.
    mapped: Option<u64>,
}

impl Limit {
    pub(crate) fn new(mebibytes: Option<usize>) -> Self {
        let given = mebibytes.map(|size| (size as u64).saturating_mul(MIB));
        let container = number("/sys/fs/cgroup/memory.max", "")
            .or_else(|| number("/sys/fs/cgroup/memory/memory.limit_in_bytes", ""));
        let machine = number("/proc/meminfo", "MemAvailable:").map(|kib| kib << 10);
        let free = machine.into_iter().chain(container).min().map(|free| free / 10 * 9);
        let ulimits = [("Max address space", "VmSize:"), ("Max data size", "VmData:")];
        let left =
            |(limit, used)| Some(number("/proc/self/limits", limit)?.saturating_sub(status(used)));
        // Leave a margin: a vector can double between polls, and threads reserve address space.
        let mapped = ulimits.into_iter().filter_map(left).min().map(|left| left / 3);
        Self { given, free, mapped }
    }

    /// Runs `work` on a new thread. Returns `None` as soon as the limit is exceeded; the thread
    /// then keeps running, so the process should exit.
    pub(crate) fn run<T: Send + 'static>(
        self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        let given = self.given.map(|given| given.saturating_add(SLACK));
        let resident = given.into_iter().chain(self.free).min();
        let limits = [("RssAnon:", resident), ("VmData:", self.mapped)];
        let limits =
            limits.map(|(name, room)| (name, room.map(|room| room.saturating_add(status(name)))));
        let (sender, receiver) = mpsc::channel();
        let worker =
            thread::Builder::new().stack_size(STACK).spawn(move || drop(sender.send(work())));
        let worker = worker.ok()?;
        loop {
            match receiver.recv_timeout(POLL) {
                Ok(result) => return Some(result),
                Err(RecvTimeoutError::Disconnected) => {
                    std::panic::resume_unwind(worker.join().err()?)
                }
                Err(RecvTimeoutError::Timeout) => {
                    if limits
                        .iter()
                        .any(|(name, most)| most.is_some_and(|limit| status(name) > limit))
                    {
                        return None;
                    }
                }
            }
        }
    }

    /// Describes the limit, for a check that exceeded it.
    pub(crate) fn exceeded(self) -> String {
        let limits = [
            (self.given, "that --memory allows"),
            (self.free, "that are free"),
            (self.mapped, "that are safe under this ulimit"),
        ];
        let least = limits.into_iter().filter_map(|(bytes, why)| Some((bytes? / MIB, why))).min();
        let (mebibytes, why) = least.unwrap_or((0, "that could be allocated"));
        format!("the check needs more than the {mebibytes} MiB of memory {why}")
    }
}

/// Returns a size from `/proc/self/status`, in bytes.
fn status(name: &str) -> u64 {
    number("/proc/self/status", name).map_or(0, |kib| kib << 10)
}

/// Returns the number that follows `name` at the start of a line of a file.
fn number(path: &str, name: &str) -> Option<u64> {
    let text = fs::read_to_string(path).ok()?;
    text.lines().find_map(|line| line.strip_prefix(name))?.split_whitespace().next()?.parse().ok()
}
