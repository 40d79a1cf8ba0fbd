//! Lets a stopped search report without waiting for the runs that it has started.
//!
//! A case of a real application can take minutes, but CI kills a job about ten seconds after it has
//! asked it to stop. So shortly after a stop, the process *abandons* its runs. Each thread that
//! waits for one, now or later, unwinds to the nearest [`unless_abandoned`].
//!
//! Unwinding leaves no outcome behind. An *unknown* outcome would be easier to return, but it
//! would be cached, and compared with other runs of its case, and so look like nondeterminism.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// How long a stopped search may still run cases, to finish them and to explain its failures.
/// GitHub Actions waits 7.5 s for a canceled job, and Docker 10 s.
pub const GRACE_PERIOD: Duration = Duration::from_secs(3);

static ARE_RUNS_ABANDONED: AtomicBool = AtomicBool::new(false);

/// The payload of the unwinding.
struct Abandoned;

/// Abandons all runs that this process has sent, or will send, to other processes.
pub fn abandon_runs() {
    ARE_RUNS_ABANDONED.store(true, Ordering::Relaxed);
}

/// Unwinds, without a panic's message, once [`abandon_runs`] has been called.
pub fn unwind_if_abandoned() {
    if ARE_RUNS_ABANDONED.load(Ordering::Relaxed) {
        resume_unwind(Box::new(Abandoned));
    }
}

/// Returns the result of `work`, or `None` if it needs a run that is abandoned.
pub fn unless_abandoned<T>(work: impl FnOnce() -> T) -> Option<T> {
    match catch_unwind(AssertUnwindSafe(work)) {
        Ok(result) => Some(result),
        Err(payload) if payload.is::<Abandoned>() => None,
        Err(panic) => resume_unwind(panic),
    }
}
