//! The state that a system call keeps while it blocks.

use crate::aio::Submission;
use crate::disk::Mark;
use crate::trigger::Faulting;
use std::ops::Range;

/// The state of a system call between attempts. A blocked call's handler runs again from the start
/// each time its thread wakes.
#[derive(Default)]
pub(crate) struct Progress {
    /// Whether the call has blocked before.
    pub(crate) restarted: bool,
    /// Whether a signal can end its current wait.
    pub(crate) interruptible: bool,
    /// The number of bytes or messages transferred so far.
    pub(crate) done: usize,
    pub(crate) deadline: Option<u64>,
    /// While the call waits for a sync, the mark of the last change that the sync covers.
    pub(crate) sync: Option<Mark>,
    /// Whether the call has already changed its file, so that only the sync remains.
    pub(crate) has_written: bool,
    /// Whether this poll has already been delayed because its machine is busy. That happens at most
    /// once per call.
    pub(crate) was_put_off: bool,
    /// The TCP socket that `close` waits for, under `SO_LINGER`.
    pub(crate) lingering: Option<usize>,
    /// The bytes of its file that the call has written, which a synchronous write then syncs.
    pub(crate) written: Option<Range<u64>>,
    pub(crate) submission: Submission,
    pub(crate) faults: Faulting,
}
