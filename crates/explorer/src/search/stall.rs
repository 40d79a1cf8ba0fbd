//! Stalls an operation in one of its rounds, for as long as its own timers allow. Some of them
//! expire and other operations overtake it. It resumes just before the next timer would abort it.

use super::sketch::Sketch;
use super::space::{Space, place_fault};
use crate::case::erased::AnyCase;
use crate::generate::{Choices, SeededChoices, clamp_call_time};
use std::time::Duration;
use world::parts::nanos;
use world::{Kind, Origin, Place, Sent};

/// Stalls one operation of a case.
pub(super) fn add(space: &Space<'_>, case: &mut AnyCase, run: &Sketch, c: &mut SeededChoices) {
    let Some(call) = run.case.calls.get(c.below(run.case.calls.len().max(1) as u64) as usize)
    else {
        return;
    };
    let origin = Origin::Call(call.id);
    let own = |sent: &&Sent| {
        sent.address.origin == origin
            && sent.address.from.max(sent.address.to).index() < run.case.nodes.len()
    };
    let own: Vec<&Sent> = run.outline.messages.iter().filter(own).collect();
    let rounds: Vec<&[&Sent]> =
        own.chunk_by(|a, b| (a.at, a.address.from) == (b.at, b.address.from)).collect();
    if rounds.is_empty() {
        return;
    }
    // Prefer rounds with many receivers, since those can be partly complete.
    let some = [(); 3].map(|()| c.pick(&rounds));
    let round = some.into_iter().max_by_key(|round| round.len()).unwrap_or(some[0]);
    let first = c.pick(round);
    let way = nanos(case.network.slowest + case.sync);
    let (from, until) = window(run, origin, first.arrives + nanos(case.sync), c);
    let then = until.saturating_sub(way * c.pick(&[1, 2, 4]) + 1).max(from + 1);
    let mut add = |place, kind: Kind| {
        if space.allowed.has(kind.kind()) {
            place_fault(case, place, kind);
        }
    };
    let since = |at: u64| Duration::from_nanos(then.saturating_sub(at + 1));
    for sent in round {
        let place = Place::Message(sent.address);
        if *sent != first || round.len() == 1 {
            add(place, Kind::Delay { by: since(sent.arrives) });
        } else if c.below(4) != 0 {
            add(place, Kind::Duplicate { takes: since(sent.at + c.below(way + 1)) });
        }
    }
    if c.below(3) == 0 {
        add(Place::At(Duration::from_nanos(from + 1)), Kind::Restart { node: first.address.to });
    }
    // One other client makes a call meanwhile. The rest wait, so that they do not interfere.
    let others = u64::from(case.clients.count.max(2) - 1);
    let passing = (call.client + 1 + c.below(others) as u16) % case.clients.count;
    let (begin, end) = (clamp_call_time(case, from + way), clamp_call_time(case, until + 4 * way));
    for other in case.calls.iter_mut().filter(|other| other.client != call.client) {
        if other.at >= call.at || nanos(other.at) + 8 * way >= first.at {
            other.at = if other.client == passing { begin } else { other.at.max(end) };
        }
    }
}

/// Picks the interval between two timers that `origin` has set by `now`, or until the first.
fn window(run: &Sketch, origin: Origin, now: u64, c: &mut SeededChoices) -> (u64, u64) {
    let set = run.outline.effects.iter().take_while(|acted| acted.at <= now);
    let set = set.filter(|acted| acted.origin == origin).map(|acted| acted.at + acted.after);
    let mut ends: Vec<u64> = set.filter(|end| *end > now).chain([now]).collect();
    ends.sort_unstable();
    let way = nanos(run.case.network.slowest);
    let windows: Vec<&[u64]> = ends.windows(2).filter(|ends| ends[1] - ends[0] > way).collect();
    if windows.is_empty() || c.below(8) == 0 {
        let last = ends[ends.len() - 1];
        return (last, last + nanos(run.until(last, c)));
    }
    let window = c.pick(&windows);
    (window[0], window[1])
}
