//! Lists the orders in which the commands of a case may have taken effect.
//!
//! The oracle accepts a case if one of these orders gives the same results when it runs serially.
//! A missing order would be a false alarm, and an extra one could hide a bug. As in
//! linearizability, an order must respect real time: a command that ended before another began
//! comes first, and commands that overlap may come in either order.
//!
//! A request's outcome says what its caller may rely on:
//!
//! | entry of the log | may be left out (*optional*) | may take effect after its end (*open*) |
//! |---|---|---|
//! | an acknowledged request | no | no |
//! | a refused request (4xx) | yes | no |
//! | a request with an unknown outcome | yes | yes |
//! | a repeat after the faults, or a reading of the state | no | no |
//!
//! For example, `add` times out, then `pay` succeeds, and then the state is read. The orders are
//! `add, pay, state` and `pay, add, state` and `pay, state`.

use history::requests::{Entry, Outcome, Part};
use std::collections::BTreeSet;

/// Returns whether an order may leave out an entry, because the request may have had no effect.
///
/// A refused request is optional: a correct server may answer 409 under contention, although no
/// serial run does. A request that is repeated after the faults is never optional, because it must
/// show that the system has recovered.
pub(crate) fn is_optional(entry: &Entry) -> bool {
    matches!(entry.part, Part::Request(_)) && entry.reply.outcome != Outcome::Acknowledged
}

/// Returns whether a request may take effect at any later time, with any reply. For example, its
/// caller has timed out while the request still waits in a server's queue.
pub(crate) fn is_open(entry: &Entry) -> bool {
    is_optional(entry) && entry.reply.outcome == Outcome::Unknown
}

/// Returns whether `earlier` took effect before `later`, if it took effect at all.
fn must_precede(earlier: &Entry, later: &Entry) -> bool {
    // Without comparing the start times, two instantaneous commands could each precede the other.
    earlier.end <= later.start && earlier.start < later.start && !is_open(earlier)
}

/// Returns whether any two requests may have run at the same time.
pub(crate) fn has_overlap(log: &[Entry]) -> bool {
    let mut requests: Vec<&Entry> = log.iter().filter(|entry| !entry.part.is_state()).collect();
    requests.sort_by_key(|entry| entry.start);
    requests.array_windows().any(|&[request, next]| !must_precede(request, next))
}

/// Returns the requests of which an attempt may have been rolled back.
///
/// These are the requests that were not acknowledged, and those of which two copies overlap. The
/// copy that loses such a race may get a 200 whose page says "sold out". Its status is that of a
/// success, although its effects were rolled back.
pub(crate) fn failed_requests(log: &[Entry]) -> BTreeSet<usize> {
    let mut failed = BTreeSet::new();
    for (index, entry) in log.iter().enumerate() {
        let races = |other: &Entry| {
            other.part == entry.part && !must_precede(other, entry) && !must_precede(entry, other)
        };
        if entry.reply.outcome != Outcome::Acknowledged || log[..index].iter().any(races) {
            failed.extend(entry.part.request());
        }
    }
    failed
}

/// Returns the orders that respect real time. Each has all required entries, and any number of the
/// optional ones. Their count grows factorially, but a case has only a few requests.
pub(crate) fn possible_orders<'log>(entries: &[&'log Entry]) -> Vec<Vec<&'log Entry>> {
    // An order ends with its last required entry: later requests cannot explain earlier results.
    if entries.iter().all(|entry| is_optional(entry)) {
        return vec![Vec::new()];
    }

    let mut orders = Vec::new();
    for (index, &first) in entries.iter().enumerate() {
        // An entry can come first only if all that must precede it can be left out.
        let others = entries[..index].iter().chain(&entries[index + 1..]);
        let (left_out, remaining): (Vec<&Entry>, Vec<&Entry>) =
            others.partition(|other| must_precede(other, first));
        if !left_out.iter().all(|entry| is_optional(entry)) {
            continue;
        }

        for mut order in possible_orders(&remaining) {
            order.insert(0, first);
            orders.push(order);
        }
    }
    orders
}
