//! Converts the holders' steps into the history of a fenced mutex, in global time.

use checkers::models::{FencedOp, FencedRet};
use explorer::Run;
use history::{Actor, Event, History, Outcome, What};
use node::{Node, NodeId};
use protocols::lease_lock::{Config, Object, Op, Ret};
use std::time::Duration;

/// A period for which one owner held the lock, in global time: `[begin, end)`.
pub(super) struct Hold {
    pub(super) object: Object,
    pub(super) owner: NodeId,
    pub(super) fence: u64,
    /// When the owner first requested the lock.
    pub(super) asked: u64,
    pub(super) begin: u64,
    pub(super) end: u64,
    /// Whether the lease expired before it was released.
    pub(super) lost: bool,
}

/// Reconstructs the holds. Each begins when its grant is handled, and ends when its `Release` is
/// sent or its lease expires, whichever is first.
pub(super) fn holds<N: Node<Config = Config, Op = Op, Ret = Ret>>(run: &Run<N>) -> Vec<Hold> {
    let mut holds: Vec<Hold> = Vec::new();
    let history = run.history();
    for operation in history.operations() {
        let Actor::Role(owner) = operation.actor else { continue };
        let owner = NodeId(owner);
        match (operation.op, operation.outcome) {
            (Op::Acquire(object), Outcome::Ok(Ret::Granted { fence, from, until })) => {
                let told = history.events[operation.completed].at;
                let global = |local: &Duration| {
                    let local = u64::try_from(local.as_nanos()).unwrap_or(u64::MAX);
                    run.clock(owner).map_or(local, |clock| clock.global_of(local, told))
                };
                let asked = history.events[operation.invoked].at;
                let begin = global(from).max(asked);
                let end = global(until).max(begin);
                let (object, fence) = (*object, *fence);
                holds.push(Hold { object, owner, fence, asked, begin, end, lost: true });
            }
            (Op::Release { object, fence }, _) => {
                let sent = history.events[operation.invoked].at;
                let theirs = |h: &&mut Hold| {
                    (h.object, h.owner, h.fence) == (*object, owner, *fence) && h.begin <= sent
                };
                if let Some(hold) = holds.iter_mut().rev().find(theirs) {
                    hold.lost &= sent > hold.end;
                    hold.end = hold.end.min(sent);
                }
            }
            _ => {}
        }
    }
    holds
}

/// The history of a fenced mutex: each hold as an `Acquire` and a `Release` that take no time.
pub(super) fn history_of(holds: &[Hold]) -> History<(Object, FencedOp), FencedRet> {
    let mut points = Vec::with_capacity(2 * holds.len());
    for hold in holds {
        let owner = u64::from(hold.owner.0);
        let acquire = (FencedOp::Acquire { owner }, FencedRet::Granted(hold.fence));
        let release = (FencedOp::Release { owner, fence: hold.fence }, FencedRet::Released);
        // Order events at the same instant so that one hold ends before the next begins. A
        // zero-length hold must still begin before it ends.
        let empty = u8::from(hold.begin == hold.end);
        points.push((hold.begin, (1, hold.fence, 0), hold, acquire));
        points.push((hold.end, (empty, hold.fence, 1), hold, release));
    }
    points.sort_by_key(|(at, rank, ..)| (*at, *rank));
    let mut events = Vec::with_capacity(2 * points.len());
    for (op, (at, _, hold, (asked, answer))) in (0u32..).zip(points) {
        let actor = Actor::Role(hold.owner.0);
        let line = |what| Event { at, op, actor, process: op, call: op, what };
        events.push(line(What::Invoke((hold.object, asked))));
        events.push(line(What::Ok(answer)));
    }
    History { events }
}
