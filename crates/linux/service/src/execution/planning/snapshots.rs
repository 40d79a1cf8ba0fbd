//! Runs further cases from a snapshot, so that they skip the part that they have in common.
//!
//! A *snapshot* is a process that is frozen in the middle of a run. It reads jobs, and forks for
//! each one that *fits*: whose run would have been identical so far. A fork may freeze in turn, so
//! the snapshots form a stack. The top one exits at the first job that does not fit, and the engine
//! then sends that job again.

use crate::execution::state::order::{Order, SharedOrder};
use crate::execution::state::{SharedRun, State};
use crate::job::Server;
use crate::protocol::{Reply, Snapshots};
use kernel::{Forked, Paused};

/// A time that has passed, so that the simulation offers no further snapshot.
const NO_MORE_OFFERS: u64 = 0;

/// Handles the kernel's offer of a snapshot. If one is taken, this returns once in each fork.
///
/// # Errors
/// If even the start of the run cannot be frozen.
pub(in crate::execution) fn serve(
    paused: &mut Paused,
    order: &SharedOrder,
    server: &Server,
) -> Result<(), String> {
    let Some(shared) = SharedRun::current() else { return Ok(()) };
    // A thread may be waiting while it holds the lock.
    let Some(mut state) = shared.try_state() else { return Ok(()) };

    let is_start = state.binding.is_pending();
    let can_freeze = paused.prepare();
    if let Ok(true) = can_freeze {
        fork_for_each_job(paused, &mut state, order, server);
    }

    // Ask for further offers only if they can succeed, and the run has learned its case.
    let knows_case = !is_start || state.binding.has_loaded;
    paused.offer_until(match order.lock().job.snapshots {
        Some(Snapshots::Until(time)) if can_freeze.is_ok() && knows_case => time,
        _ => NO_MORE_OFFERS,
    });

    match can_freeze {
        Err(error) if is_start => Err(error.to_string()),
        // A later snapshot only saves time, so the run goes on without it.
        Err(_) | Ok(_) => Ok(()),
    }
}

/// Freezes this process, and forks it for the current job and for each further one that fits.
/// Returns only in the forks.
fn fork_for_each_job(paused: &mut Paused, state: &mut State, order: &SharedOrder, server: &Server) {
    let now = paused.now();
    while !fork(paused, server) {
        let Some(next) = server.next_job().map(Order::new) else {
            let has_more = false;
            paused.exit(has_more)
        };
        if !state.fits(&next, now) {
            let has_more = server.send(&Reply::Retry).is_ok();
            paused.exit(has_more);
        }
        *order.lock() = next;
    }

    let next_action = state.rebind(&order.lock(), now);
    if let Some(at) = next_action {
        paused.move_next_stop(at);
    }
    if let Some(deadline) = order.lock().job.deadline {
        paused.set_deadline(deadline);
    }
}

/// Forks to run the current job. Returns `true` in the child, and `false` in the parent once the
/// child has ended. The parent exits instead if the fork fails or no more jobs can come.
fn fork(paused: &mut Paused, server: &Server) -> bool {
    let refuse = |why: String| server.send(&Reply::NoSnapshot(why)).is_ok();
    match paused.fork(|error| _ = refuse(error.to_string())) {
        Forked::Child => true,
        Forked::Done(has_more) if has_more => false,
        Forked::Done(has_more) => paused.exit(has_more),
        Forked::Failed(why) => paused.exit(refuse(why.to_owned())),
    }
}
