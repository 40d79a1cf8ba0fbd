//! Chooses the failure that shows each naive protocol's flaw.
//!
//! A *naive* protocol is broken on purpose, to show one mistake. Most of them also lack retries and
//! deduplication, so a plain search tends to find a lost or repeated message first. A [`Focus`]
//! makes the search and the shrinker keep to the intended failure:
//!
//! - `on` gives its signature, as `checker / broken rule`.
//! - `without_faults` requires a case with no faults, as for a plain race.
//! - `caused_by` allows only these faults, and the case must pass without them.
//! - `of` gives the role of the nodes that the faults may hit.
//! - `within` limits the numbers of calls and faults in the search.
//! - `when` tests the run's events, where the above cannot tell two flaws apart.
//!
//! For example, `lease_lock_unfenced` must lose an update because the lock's holder was paused,
//! since that is the failure that a fencing token prevents.

use crate::{lease_lock, login};
use explorer::Focus;
use node::NodeId;
use world::FaultKind::{
    Cut, Delay, Duplicate, DuplicateRequest, Loss, Pause, Restart, Retire, WallOffset,
};
use world::{EventKind, TraceEvent};

/// Returns the focus of the scenario with this name, if that is a naive protocol.
pub(crate) fn of(name: &str) -> Option<Focus> {
    let on = Focus::on;
    let not_linearizable = on("linearizable / not linearizable");
    let disagreement = on("commit / AC1 agreement");
    let lost_update = on("lock / lost update");
    let double_effect = on("idempotency / double effect");
    let lost_job = on("delivery / lost").caused_by(&[Restart]).of("worker");

    let focus = match name.strip_prefix("naive::")? {
        "two_phase_commit_a" | "two_phase_commit_c" | "three_phase_commit_a" => {
            disagreement.without_faults()
        }
        "two_phase_commit_b" | "two_phase_commit_e" => on("commit / AC2 validity").without_faults(),
        "two_phase_commit_d" | "two_phase_locking" | "orders_2pc" => {
            on("progress / in doubt").without_faults()
        }
        "three_phase_commit_b" => on("commit / AC3 stability").without_faults(),
        "three_phase_commit_c" => on("commit / client verdict").caused_by(&[Loss]),
        "three_phase_commit_asynchronous" => disagreement,
        "lease_lock_unfenced" => lost_update.caused_by(&[Pause]).of("holder"),
        "lock_redis" => lost_update.caused_by(&[Delay]).when(releases_anothers_lock),
        "lock_smallest_id" | "lock_first_free_node" => lost_update.without_faults(),
        "redlock_unfenced" => lost_update.caused_by(&[Delay]),
        "lock_plain_node" => on("progress / lock never free").caused_by(&[Retire]).of("worker"),
        "login_lock" => on("login / act of an earlier session").when(acts_after_another_device),
        "redlock_clock_jump" | "decision_without_sync" | "register_without_write_back" => {
            not_linearizable
        }
        "redlock_amnesiac" | "single_server" => not_linearizable.caused_by(&[Restart]),
        "optimistic_get_set" | "optimistic_by_value" | "watch_without_exec" | "row_lock_pooled" => {
            not_linearizable.without_faults()
        }
        "sync_wall_clock" => on("convergence / older version wins").caused_by(&[WallOffset]),
        "sync_lamport" => on("convergence / diverged").without_faults(),
        "shards_without_epochs" => on("ownership / two owners").caused_by(&[Duplicate]),
        "idempotency_check_then_act" => double_effect.caused_by(&[DuplicateRequest]),
        "idempotency_key_first" => {
            on("idempotency / effect lost").caused_by(&[Restart]).of("worker")
        }
        "queue_pop_then_process" => lost_job.within(3, 1),
        "queue_acknowledge_first" => lost_job.within(20, 1).when(crashes_before_last_send),
        "pipeline_unfenced" => on("delivery / duplicate"),
        "pipeline_offsets_apart" => on("delivery / duplicate").caused_by(&[Restart]).of("worker"),
        "saga_undo_in_memory" => {
            on("conservation / leaked reservation").caused_by(&[Restart]).of("orchestrator")
        }
        "try_without_rows" => on("conservation / reserved twice").caused_by(&[Duplicate]),
        "order_lock_only" => on("conservation / reserved twice").caused_by(&[Pause]),
        "etag_on_reads" => on("records / lost update").without_faults(),
        "etag_retried" => double_effect.caused_by(&[Cut]),
        "cache_delete_then_write" => on("cache / stale at rest").without_faults(),
        "cache_double_delete" => on("cache / stale at rest").caused_by(&[Delay]),
        "snapshot_isolation" => on("isolation / G2-item"),
        "file_system_snapshot" => on("file system / cycle"),
        "on_call_snapshot" => on("patients / nobody on call"),
        "parcels_last_event" => on("parcels / went back"),
        _ => return None,
    };

    Some(focus)
}

/// Returns whether a crash prevented exactly one send, and all other messages arrived.
fn crashes_before_last_send(events: &[TraceEvent]) -> bool {
    let unsent =
        events.iter().filter(|event| event.what == EventKind::Fault && event.peer.is_some());
    unsent.count() == 1 && events.iter().all(|event| event.what != EventKind::Drop)
}

/// A write to a node's log.
struct Write {
    /// Whether the node synced it (`force`), as opposed to only appending it (`persist`).
    is_forced: bool,
    /// The sender of the message that caused it. `None` if no message did, as after a timer.
    sender: Option<NodeId>,
}

/// Returns a node's log writes, oldest first.
fn writes(events: &[TraceEvent], node: NodeId) -> Vec<Write> {
    let mut writes = Vec::new();
    let mut sender = None;

    for event in events.iter().filter(|event| event.node == node) {
        match event.what {
            EventKind::Receive | EventKind::Timer => sender = event.peer,
            EventKind::Force => writes.push(Write { is_forced: true, sender }),
            EventKind::Persist => writes.push(Write { is_forced: false, sender }),
            _ => {}
        }
    }

    writes
}

/// Returns whether the last grant was possible because one holder had released another's lock. The
/// server forces a grant, and only persists its end.
///
/// For example, A's `Release` is delayed until its lease has expired and B has the lock. It then
/// frees B's lock, and the server grants it again while B is still working.
fn releases_anothers_lock(events: &[TraceEvent]) -> bool {
    let writes = writes(events, lease_lock::SERVER);
    let [.., grant, release, next_grant] = &writes[..] else { return false };
    let Some(owner) = grant.sender else { return false };
    let Some(releaser) = release.sender else { return false };

    grant.is_forced && !release.is_forced && next_grant.is_forced && releaser != owner
}

/// Returns whether the resource's last two actions came from different devices.
fn acts_after_another_device(events: &[TraceEvent]) -> bool {
    let writes = writes(events, login::RESOURCE);
    let [.., previous, last] = &writes[..] else { return false };

    previous.sender != last.sender
}
