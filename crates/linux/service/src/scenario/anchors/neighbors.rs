//! Generates variants of a saved case that may reach its bug again after the code has changed. The
//! variants keep the case's seed, and therefore its operations.
//!
//! An edit may only have moved the bug: by a system call, a message or a few milliseconds. So each
//! *neighbor* moves one part of the case a little: a fault, a preemption, a lost write or a call.
//!
//! A part is *anchored* if the case places it after a labeled event, instead of at a time. An
//! *effect* is a system call that others can observe, such as a send or a write.

use super::derive::hold;
use super::{Anchor, Effect, Event, Timeline};
use crate::scenario::faults;
use crate::scenario::starts::is_wrong_clock;
use crate::scenario::{Config, Service, ServiceCase, anchors, races, timing};
use std::time::Duration;
use world::parts::{Phase, nanos};
use world::{Edge, Fault, Kind, Origin, Place};

/// A variant, with a description of its change.
type Neighbor = (String, ServiceCase);

/// The changes to a count of events, the likeliest first.
const COUNTS: [i32; 6] = [1, -1, 2, -2, 3, 4];
/// The changes to a time, the likeliest first.
const MILLISECONDS: [i32; 12] = [4, -4, 1, -1, 8, -8, 16, -16, 32, -32, 64, -64];

/// The maximum number of neighbors of a case without preemptions. A fault has far fewer likely
/// places than a preemption.
pub(in crate::scenario) const MAX_WITHOUT_PREEMPTIONS: usize = 16;

/// The maximum number of other events to which one anchored fault is moved.
const MAX_EVENTS: usize = 8;
/// How many of a machine's effects are searched for those events.
const MAX_EFFECTS: usize = 4 * MAX_EVENTS;
/// The maximum number of *holds* to try. A hold is one long, anchored preemption.
const MAX_HOLDS: usize = 2 * MAX_EVENTS;
/// The maximum number of candidates from which the holds are chosen.
const MAX_HOLD_CANDIDATES: usize = 8 * MAX_EVENTS;
/// A fault on a connection is tried at each of this many replies and requests.
const MAX_MESSAGES: u32 = 4;
/// The number of other choices of lost writes to try.
const LOSS_VARIANTS: u32 = 6;

/// Returns the neighbors of a case, given the run in which it now passes. Each part of the case
/// gets its likeliest change before any part gets a second one.
pub(in crate::scenario) fn neighbors(
    case: &ServiceCase,
    run: &Timeline,
    service: &Service,
) -> Vec<Neighbor> {
    let mut lists = vec![Vec::from_iter(postponed(case, run))];
    let generic = (0..case.faults.len()).filter(|index| !case.faults[*index].is_service_only());
    lists.extend(generic.map(|index| moved_faults(case, index, run)));
    for fault in faults::of_service(case) {
        let moved = anchors::anchored_breaks(case, fault.id, run).into_iter();
        lists.push(
            moved.map(|case| (format!("fault {} hits another message", fault.id), case)).collect(),
        );
        lists.push(counted_breaks(case, fault));
    }
    lists.extend([
        service_faults(case),
        preemptions(case, run, service),
        losses(case),
        spread(case),
    ]);
    lists.extend(races::neighbors(case, service));

    let mut all: Vec<Neighbor> = Vec::new();
    for rank in 0..lists.iter().map(Vec::len).max().unwrap_or(0) {
        for (text, variant) in lists.iter().filter_map(|list| list.get(rank)) {
            if variant != case && all.iter().all(|(_, other)| other != variant) {
                all.push((text.clone(), variant.clone()));
            }
        }
    }
    if !races::has_preemptions(case) {
        all.truncate(MAX_WITHOUT_PREEMPTIONS);
    }
    all
}

fn shifted(time: Duration, millis: i32) -> Duration {
    let by = Duration::from_millis(millis.unsigned_abs().into());
    if millis < 0 { time.saturating_sub(by) } else { time.saturating_add(by) }
}

/// Postpones the whole case, if its first call is late because the machines start more slowly.
fn postponed(case: &ServiceCase, run: &Timeline) -> Option<Neighbor> {
    let first = case.calls.iter().min_by_key(|call| call.at)?;
    let late_ns = run.insight().taken.get(&first.id)?.checked_sub(nanos(first.at))?;
    let by = Duration::from_millis(late_ns / 1_000_000);

    let mut case = case.clone();
    timing::postpone(&mut case, by);
    case.end_at += by;
    Some((format!("everything is {by:?} later"), case))
}

/// Moves the fault with this index: by its anchor, or else by its count of events or its time.
fn moved_faults(case: &ServiceCase, index: usize, run: &Timeline) -> Vec<Neighbor> {
    let fault = &case.faults[index];
    if let Some(anchor) = anchors::find(case, Origin::Fault(fault.id)) {
        return moved_anchors(case, anchor, run);
    }

    let counted = |by: &i32| {
        let mut case = case.clone();
        let (Place::Effect { nth, .. } | Place::Message(world::Address { nth, .. })) =
            &mut case.faults[index].place
        else {
            return None;
        };
        *nth = nth.checked_add_signed(*by).filter(|nth| *nth > 0)?;
        Some((format!("fault {} moves by {by:+} events", fault.id), case))
    };

    let timed = |by: &i32| {
        let Place::At(at) = &fault.place else { return None };
        let mut case = case.clone();
        case.faults[index].place = Place::At(shifted(*at, *by));
        (!is_wrong_clock(fault)).then(|| (format!("fault {} moves by {by:+} ms", fault.id), case))
    };
    COUNTS.iter().filter_map(counted).chain(MILLISECONDS.iter().filter_map(timed)).collect()
}

/// Moves an anchored fault to other events of the same machine, to its recorded time, and in time.
fn moved_anchors(case: &ServiceCase, anchor: &Anchor, run: &Timeline) -> Vec<Neighbor> {
    let name = anchor.places.map_or_default(String::from);
    let mut moved = Vec::new();
    if let Some(old) = &anchor.event {
        for event in similar_events(old, anchor.since, run) {
            let text = format!("{name} moves to {event}");
            moved.push((text, Anchor { event: Some(event), ..anchor.clone() }));
        }
    }

    // Changes of the delay alternate with changes of the event.
    let timed =
        MILLISECONDS.into_iter().filter(|by| *by > 0 || !anchor.delay.is_zero()).map(|by| {
            let delay = shifted(anchor.delay, by);
            (format!("{name} moves by {by:+} ms"), Anchor { delay, ..anchor.clone() })
        });
    for (index, variant) in timed.enumerate() {
        moved.insert((2 * index + 1).min(moved.len()), variant);
    }
    let replace = |(text, new)| (text, anchors::replacing(case, anchor, new));
    let mut all: Vec<_> = moved.into_iter().map(replace).collect();

    // The second variant has no anchor, so the fault's own place applies.
    let others = anchors::of(case).filter(|other| *other != anchor).cloned();
    all.insert(1, (format!("{name} strikes at its recorded time"), anchors::with(case, others)));
    all
}

/// Returns other events of the same machine since a call or a fault, the most similar first.
fn similar_events(old: &Event, since: Origin, run: &Timeline) -> Vec<Event> {
    let own = run.effects(since, u64::MAX).filter(|effect| run.host(effect.node) == old.machine);
    let mut events: Vec<_> =
        own.take(MAX_EFFECTS).map(|effect| run.event(since, effect, old.edge)).collect();
    // The fault may have prevented later events, so the run cannot show them. Also try the next two
    // occurrences of the same label.
    events.extend([1, 2].map(|by| Event {
        nth: old.nth.saturating_add(by),
        step: None,
        ..old.clone()
    }));

    let verb = |label: &str| label.split(' ').next().map(str::to_owned);
    events.sort_by_key(|event| {
        (event.does != old.does, verb(&event.does) != verb(&old.does), event.nth.abs_diff(old.nth))
    });
    events.dedup();
    events.into_iter().filter(|event| event != old).take(MAX_EVENTS).collect()
}

/// Moves a fault on a connection to each of the next replies and requests. They are addressed by
/// count, because the failing connection may have kept them out of the recorded run.
fn counted_breaks(case: &ServiceCase, old: &Fault) -> Vec<Neighbor> {
    let Kind::Break { node, phase, breakage, .. } = old.kind else { return Vec::new() };
    let others = anchors::of(case).filter(|anchor| anchor.places != Some(Origin::Fault(old.id)));
    let case = anchors::with(case, others.cloned());

    let reply = if let Phase::Reply { .. } = phase { phase } else { Phase::Reply { bytes: 0 } };
    let mut phases = [("reply", reply), ("request", Phase::Request)];
    phases.sort_by_key(|(_, other)| *other != phase);

    let vary = |((name, phase), nth)| {
        let mut case = case.clone();
        let fault = case.faults.iter_mut().find(|fault| fault.id == old.id)?;
        fault.kind = Kind::Break { node, phase, nth, breakage };
        Some((format!("fault {} moves to {name} {nth}", old.id), case))
    };
    phases
        .into_iter()
        .filter(|(_, phase)| breakage.suits(*phase))
        .flat_map(|phase| (1..=MAX_MESSAGES).map(move |nth| (phase, nth)))
        .filter_map(vary)
        .collect()
}

/// Moves each service fault that has no anchor: by its count of events, or else in time.
fn service_faults(case: &ServiceCase) -> Vec<Neighbor> {
    let mut all = Vec::new();
    for (count, millis) in COUNTS.into_iter().zip(MILLISECONDS) {
        for (index, old) in case.faults.iter().enumerate() {
            if !old.is_service_only() || anchors::find(case, Origin::Fault(old.id)).is_some() {
                continue;
            }
            let mut case = case.clone();
            let Fault { place, kind, .. } = &mut case.faults[index];
            let change = match (kind, place) {
                (
                    Kind::Break {
                        nth: nth @ 1..,
                        phase: Phase::Accepted | Phase::Request | Phase::Reply { .. },
                        ..
                    }
                    | Kind::EarlyCrash { change: nth @ 1.., .. },
                    _,
                ) => {
                    *nth = nth.saturating_add_signed(count).max(1);
                    format!("{count:+} events")
                }
                (Kind::EarlyCrash { after: time, .. }, _)
                | (_, Place::At(time) | Place::AfterCall { delay: time, .. }) => {
                    *time = shifted(*time, millis);
                    format!("{millis:+} ms")
                }
                _ => continue,
            };
            all.push((format!("fault {} moves by {change}", old.id), case));
        }
    }
    all
}

/// Replaces a case's preemptions by a long one, before each effect of their machines in turn.
fn preemptions(case: &ServiceCase, run: &Timeline, service: &Service) -> Vec<Neighbor> {
    let is_preempted = |effect: &&Effect| {
        let mut held = anchors::of(case)
            .filter(|anchor| anchor.places.is_none())
            .flat_map(|anchor| &anchor.event);
        let choices = case.nodes.get(effect.node.index()).map(|node| &node.choices);
        held.any(|event| event.machine == run.host(effect.node))
            || choices.is_some_and(|choices| {
                choices.preempt.iter().any(|preemption| preemption.client.is_none())
            })
            || run.preemptions.iter().any(|(_, node, _)| *node == effect.node)
    };

    let mut calm = anchors::keeping(case, |anchor| anchor.places.is_some());
    calm.nodes.iter_mut().for_each(|node| node.choices.stop_preempting());
    let effects = run.insight().effects.iter().filter(is_preempted);
    let holds = effects.filter_map(|effect| hold(case, effect, run, service));
    let mut holds: Vec<_> = holds.take(MAX_HOLD_CANDIDATES).collect();
    holds.sort_by_key(|hold| hold.event.as_ref().map(|event| event.nth));

    let with = |hold: Anchor| {
        let event = hold.event.as_ref().filter(|event| event.edge == Edge::Before)?;
        let text = format!("one preemption comes before {event} since {}", hold.since);
        Some((text, anchors::with(&calm, anchors::of(&calm).cloned().chain([hold]))))
    };
    holds.into_iter().take(MAX_HOLDS).filter_map(with).collect()
}

/// Changes which writes a power loss discards.
fn losses(case: &ServiceCase) -> Vec<Neighbor> {
    let mut all = Vec::new();
    for step in 1..=LOSS_VARIANTS {
        let mut case = case.clone();
        for Config { choices, .. } in &mut case.nodes {
            if choices.lost.as_ref().is_none_or(Vec::is_empty) {
                continue;
            }

            // Alternate between a random loss and the listed loss moved to later writes.
            if step.is_multiple_of(2) {
                choices.lost = None;
                choices.loss_seed = Some(step);
            } else {
                for lost in choices.lost.iter_mut().flatten() {
                    lost.write = lost.write.saturating_add(step.div_ceil(2));
                }
            }
        }
        all.push(("other unsynced writes are lost".to_owned(), case));
    }
    all
}

/// Widens the gaps before the calls, and then moves single calls a little.
fn spread(case: &ServiceCase) -> Vec<Neighbor> {
    let mut times: Vec<Duration> = case.calls.iter().map(|call| call.at).collect();
    times.sort_unstable();
    times.dedup();
    let widened = [100, 1000].map(Duration::from_millis).into_iter().map(|gap| {
        let later = |at: Duration| {
            at + gap * times.iter().skip(1).filter(|time| **time <= at).count() as u32
        };
        let mut case = case.clone();
        case.calls.iter_mut().for_each(|call| call.at = later(call.at));
        for fault in &mut case.faults {
            fault.place =
                timing::start(fault).map_or(fault.place.clone(), |at| Place::At(later(at)));
        }
        case.heal_at = later(case.heal_at);
        case.end_at = later(case.end_at);
        (format!("the calls are {gap:?} further apart"), case)
    });

    let nudges =
        [1, 3].into_iter().flat_map(|by| (0..case.calls.len()).map(move |index| (index, by)));
    let nudged = nudges.map(|(index, by)| {
        let mut case = case.clone();
        case.calls[index].at = shifted(case.calls[index].at, by);
        (format!("call {} moves by {by:+} ms", case.calls[index].id), case)
    });
    widened.chain(nudged).collect()
}
