//! Serves further cases from a frozen run.
//!
//! A frozen process reads requests, and forks for each one that fits it. A fork may freeze in turn,
//! so a fork server's snapshots form a stack. The top one ends at the first request that does not
//! fit it, and the engine then asks again.

use crate::execution::state::SharedRun;
use crate::execution::state::order::{Order, SharedOrder};
use crate::job::Server;
use crate::protocol::{Reply, Snapshots};
use kernel::{Forked, Paused};

/// Handles an offer of a snapshot. If it takes one, this returns once in each fork.
///
/// # Errors
/// If the run can have no snapshot even of its start.
pub(in crate::execution) fn serve(
    paused: &mut Paused,
    order: &SharedOrder,
    server: &Server,
) -> Result<(), String> {
    let Some(shared) = SharedRun::current() else { return Ok(()) };
    // A thread may be waiting while it holds the lock.
    let Some(mut state) = shared.try_state() else { return Ok(()) };
    let is_start = state.binding.is_pending();
    let is_prepared = paused.prepare();
    if is_prepared.as_ref().is_ok_and(|is_prepared| *is_prepared) {
        let now = paused.now();
        while !fork(paused, server) {
            let Some(next) = server.next_job().map(Order::new) else { paused.exit(false) };
            if !state.fits(&next, now) {
                let has_more = server.send(&Reply::Retry).is_ok();
                paused.exit(has_more);
            }
            *order.lock() = next;
        }
        state.rebind(&order.lock(), now).into_iter().for_each(|at| paused.move_next_stop(at));
        order.lock().job.deadline.into_iter().for_each(|time| paused.set_deadline(time));
    }
    let knows_case = !is_start || state.binding.has_loaded;
    paused.offer_until(match order.lock().job.snapshots {
        Some(Snapshots::Until(time)) if is_prepared.is_ok() && knows_case => time,
        _ => 0,
    });
    is_prepared.map(drop).or_else(|error| if is_start { Err(error.to_string()) } else { Ok(()) })
}

/// Runs the current order in a fork. Returns `true` in the fork, and `false` once it has ended.
fn fork(paused: &mut Paused, server: &Server) -> bool {
    let refuse = |why: String| server.send(&Reply::NoSnapshot(why)).is_ok();
    match paused.fork(|error| _ = refuse(error.to_string())) {
        Forked::Child => true,
        Forked::Done(true) => false,
        Forked::Done(false) => paused.exit(false),
        Forked::Failed(why) => paused.exit(refuse(why.to_owned())),
    }
}
