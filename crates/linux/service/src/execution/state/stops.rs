//! Stops a debugger at chosen lines of the trace, in the thread that makes each.
//!
//! `tribunal debug` names a line by its exact virtual time and its kind. Each system call advances
//! the clock, so no two calls share a time. The harness's own events may, so their machine counts
//! too.

use kernel::Activity;
use node::NodeId;
use process_pool::test_program::{LineKind, Stop};
use std::sync::OnceLock;
use world::EventKind;

/// The lines to stop at. Only a run under a debugger has any.
static STOPS: OnceLock<Vec<Stop>> = OnceLock::new();

/// Sets the lines at which this process stops.
pub(crate) fn set_stops(stops: Vec<Stop>) {
    STOPS.get_or_init(|| stops);
}

/// Does nothing. `tribunal debug` has a breakpoint here.
#[expect(unsafe_code, reason = "a debugger finds this function by its name")]
// SAFETY: no other symbol has this name.
#[unsafe(no_mangle)]
#[inline(never)]
extern "C" fn tribunal_trace_line() {
    // The value keeps the linker from merging this function with another empty one.
    std::hint::black_box("trace line");
}

/// Stops if a chosen line has this time and kind, and this machine if one is given.
fn stop_at(at: u64, node: Option<NodeId>, kind: LineKind) {
    let is_chosen = |stop: &Stop| {
        stop.at == at
            && node.is_none_or(|node| node.0 == stop.node)
            && family(stop.kind) == family(kind)
    };
    if STOPS.get().is_some_and(|stops| stops.iter().any(is_chosen)) {
        tribunal_trace_line();
    }
}

/// Maps to one kind all those among which a finished trace relabels its events. For example, a send
/// to a client becomes a reply, and a sync is merged with the writes before it.
fn family(kind: LineKind) -> LineKind {
    let LineKind::Event(what) = kind else { return kind };
    LineKind::Event(match what {
        EventKind::Reply => EventKind::Send,
        EventKind::Force => EventKind::Persist,
        EventKind::Fault | EventKind::Lifted | EventKind::Heal => EventKind::Mark,
        other => other,
    })
}

/// Stops if the harness is adding a chosen event.
pub(in crate::execution) fn at_event(at: u64, node: NodeId, what: EventKind) {
    stop_at(at, Some(node), LineKind::Event(what));
}

/// Stops if a machine is reporting a value for an invariant, at the time of a chosen one.
pub(in crate::execution) fn at_claim(at: u64, node: NodeId) {
    stop_at(at, Some(node), LineKind::Claim);
}

/// Stops if this thread is writing a chosen log line, or the message of a panic.
pub(in crate::execution) fn at_log_line(at: u64) {
    stop_at(at, None, LineKind::Log);
}

/// Stops if the kernel is making the record of a chosen event.
pub(in crate::execution) fn at_record(at: u64, activity: Activity) {
    let kind = match activity {
        Activity::Output => LineKind::Log,
        Activity::Send => LineKind::Event(EventKind::Send),
        Activity::Receive => LineKind::Event(EventKind::Receive),
        Activity::Write | Activity::Sync => LineKind::Event(EventKind::Persist),
        _ => LineKind::Event(EventKind::Mark),
    };
    stop_at(at, None, kind);
}
