//! Derives a case's anchors from one of its runs. The shrinker tests each result.

use super::{Anchor, Effect, Event, Timeline};
use crate::scenario::starts::is_wrong_clock;
use crate::scenario::{Service, ServiceCase, anchors, faults, starts};
use std::cmp::Reverse;
use std::time::Duration;
use world::parts::{STOPPING, Syscall, nanos};
use world::{Call, Edge, Fault, FaultKind, Kind, Origin, Place};

/// The length of a preemption that replaces several short ones. It outlasts a round trip.
const HOLD: Duration = Duration::from_millis(5);
/// Its length on a machine that may be paused.
const LONG_HOLD: Duration = Duration::from_millis(50);

/// The most messages at which one fault on a connection is tried.
const MAX_SENDS: usize = 4;

/// A call that a client takes this late has waited for something, in nanoseconds.
const LATE: u64 = 1_000_000;

/// Which faults get anchors, and how closely those keep their times.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::scenario) enum Fit {
    /// Only the faults at system calls. The others stay in place anyway if a call is removed.
    Syscalls,
    /// All faults keep their exact moments, and calls get anchors too.
    Exact,
    /// The same, but a fault moves back to its machine's last effect.
    Tight,
}

/// Returns a case whose calls are due when they were taken, if its clients can wait for them.
pub(in crate::scenario) fn paced(
    case: &ServiceCase,
    run: &Timeline,
    service: &Service,
) -> ServiceCase {
    let mut case = case.clone();
    let programs = service.test.programs();
    let can_wait = programs.is_none_or(|programs| programs.may_pace && programs.has_history);
    if !can_wait {
        return case;
    }
    let was_unpaced = case.settings.unpaced;
    case.settings.unpaced = false;
    for call in &mut case.calls {
        let taken = run.insight().taken.get(&call.id);
        let late = taken.filter(|at| was_unpaced || **at > nanos(call.at) + LATE);
        call.at = late.map_or(call.at, |at| Duration::from_nanos(*at));
    }
    // A call that was never taken must stay behind its client's earlier ones.
    let mut latest = vec![Duration::ZERO; case.clients.count.into()];
    for Call { at, client, .. } in &mut case.calls {
        *at = latest[usize::from(*client)].max(*at);
        latest[usize::from(*client)] = *at;
    }
    case.calls.sort_by_key(|call| call.at);
    case
}

/// Returns a paced case with anchors. Those of its faults and preemptions stay as they are.
pub(in crate::scenario) fn anchored(
    case: &ServiceCase,
    run: &Timeline,
    service: &Service,
    fit: Fit,
) -> ServiceCase {
    let mut case = paced(case, run, service);
    let is_kept = |anchor: &&Anchor| anchor.places.is_none() || anchor.is_for_fault();
    let mut all: Vec<Anchor> = anchors::of(&case).filter(is_kept).cloned().collect();
    for index in 0..case.faults.len() {
        let (fault, part) = (&case.faults[index], Some(Origin::Fault(case.faults[index].id)));
        // `anchored_breaks` anchors the only service faults that can have an anchor.
        if fault.is_service_only() {
            continue;
        }
        if all.iter().all(|anchor| anchor.places != part) {
            all.extend(of_fault(&case, fault, run, fit));
        }
        if let Some((at, _)) = run.hits.get(&fault.id)
            && all.iter().any(|anchor| anchor.places == part)
            && !matches!(fault.place, Place::At(old) if nanos(old).abs_diff(*at) < LATE)
        {
            case.faults[index].place = Place::At(Duration::from_nanos(at + 1).min(case.heal_at));
        }
    }
    if fit != Fit::Syscalls && !case.settings.unpaced {
        all.extend((0..case.calls.len()).filter_map(|index| of_call(&case, index, run)));
    }
    anchors::with(&case, all)
}

fn is_stop_of(fault: &Fault, effect: &Effect) -> bool {
    let mut kind = fault.kind.clone();
    STOPPING.has(kind.kind()) && kind.nodes_mut().iter().any(|node| **node == effect.node)
}

/// Returns the latest call before an effect, or a later fault that has restarted its machine.
fn origin_of(case: &ServiceCase, effect: &Effect, run: &Timeline) -> Option<Origin> {
    let stops = faults::generic(case).filter(|fault| is_stop_of(fault, effect));
    let origins = stops.map(|fault| Origin::Fault(fault.id));
    let origins = origins.chain(run.latest_call(effect.at - 1).map(Origin::Call));
    let earlier =
        origins.filter_map(|origin| Some((run.time(origin).filter(|at| *at < effect.at)?, origin)));
    earlier.max().map(|(_, origin)| origin)
}

fn of_fault(case: &ServiceCase, fault: &Fault, run: &Timeline, fit: Fit) -> Option<Anchor> {
    let (at, victim) = *run.hits.get(&fault.id)?;
    let anchor = |since, event, delay| {
        let (places, delay) = (Some(Origin::Fault(fault.id)), Duration::from_nanos(delay));
        Anchor { places, since, has_ended: false, delay, event }
    };
    let at_effect = |effect: &Effect, edge, delay| {
        let since = origin_of(case, effect, run)?;
        Some(anchor(since, Some(run.event(since, effect, edge)), delay))
    };
    match fault.place {
        Place::Effect { edge, .. } => at_effect(
            run.insight().effects.iter().find(|effect| effect.fault == Some(fault.id))?,
            edge,
            0,
        ),
        Place::At(_) if fit != Fit::Syscalls && !is_wrong_clock(fault) => {
            let call = run.latest_call(at)?;
            let since = Origin::Call(call);
            // The fault may come before the latest call has reached its machine.
            let is_own = |effect: &&Effect| effect.node == victim;
            let last_own = run.effects(Origin::Boot(0), at).rfind(is_own);
            let last_own = last_own.filter(|effect| origin_of(case, effect, run).is_some());
            let is_related =
                |effect: &&Effect| effect.node == victim || effect.is_send_to(run.host(victim));
            match (last_own.filter(|_| fit == Fit::Tight), run.effects(since, at).rfind(is_related))
            {
                (Some(own), _)
                    if own.call == Some(Syscall::Sync) && at < own.at + nanos(case.sync) =>
                {
                    at_effect(own, Edge::During, 0)
                }
                (Some(own), _) => at_effect(own, Edge::After, 0),
                (None, Some(related)) => at_effect(related, Edge::After, at - related.at),
                (None, None) => Some(anchor(since, None, at - run.began[&call])),
            }
        }
        _ => None,
    }
}

/// Returns variants of a case in which a fault on a connection has an anchor, the likeliest first:
/// at the nearest messages of its machine, or else at its old time after the previous one.
pub(in crate::scenario) fn anchored_breaks(
    case: &ServiceCase,
    id: u32,
    run: &Timeline,
) -> Vec<ServiceCase> {
    let (part, fault) = (Origin::Fault(id), faults::find(case, id));
    let fault = fault.filter(|fault| matches!(fault.kind, Kind::Break { .. }));
    let old = anchors::find(case, part);
    let at = run.time(part).or_else(|| run.time(old?.since));
    let Some((fault, at)) = fault.zip(at) else { return Vec::new() };
    let victim = faults::victim(&fault.kind);
    let mut sends: Vec<_> = run.effects(Origin::Boot(0), nanos(case.heal_at)).collect();
    sends.retain(|send| {
        send.call == Some(Syscall::Send) && send.node == victim || send.is_send_to(run.host(victim))
    });
    let previous =
        sends.iter().rfind(|send| send.at < at).map(|send| (*send, Edge::After, at - send.at));
    sends.sort_by_key(|send| send.at.abs_diff(at));
    let with = |(effect, edge, delay): (&Effect, Edge, u64)| {
        let (since, delay) = (origin_of(case, effect, run)?, Duration::from_nanos(delay));
        let event = Some(run.event(since, effect, edge));
        let new = Anchor { places: Some(part), since, has_ended: false, delay, event };
        let others = anchors::of(case).filter(|anchor| Some(*anchor) != old).cloned();
        Some(anchors::with(case, others.chain([new])))
    };
    let nearest = sends.into_iter().take(MAX_SENDS).map(|send| (send, Edge::During, 0));
    nearest.chain(previous).filter_map(with).collect()
}

/// Makes a call wait for the last of these before it: another call's start or end, a fault, or a
/// machine that begins to listen.
fn of_call(case: &ServiceCase, index: usize, run: &Timeline) -> Option<Anchor> {
    let (due, mut candidates) = (nanos(case.calls[index].at), Vec::new());
    for Call { id, .. } in &case.calls[..index] {
        candidates.extend(run.began.get(id).map(|at| (*at, Origin::Call(*id), false, None)));
        candidates.extend(run.ended.get(id).map(|at| (*at, Origin::Call(*id), true, None)));
    }
    for fault in faults::generic(case).filter(|fault| !is_wrong_clock(fault)) {
        let (Place::At(_) | Place::Effect { .. }) = fault.place else { continue };
        let since = Origin::Fault(fault.id);
        candidates.extend(run.time(since).map(|at| (at, since, false, None)));
        let listens = |effect: &&Effect| effect.is_listen() && is_stop_of(fault, effect);
        let listen = run.effects(since, due).find(listens);
        candidates.extend(listen.map(|listen| (listen.at, since, false, Some(listen))));
    }
    candidates.retain(|(at, ..)| *at <= due);
    // A server need not listen before the call's first packet arrives.
    let arrival = due + nanos(case.network.fastest);
    for node in (0..case.nodes.len() as u16).filter(|_| starts::of(case).is_none()) {
        let since = Origin::Boot(node);
        let listen =
            run.effects(since, arrival).find(|effect| effect.node.0 == node && effect.is_listen());
        candidates.extend(listen.map(|listen| (listen.at.min(due), since, false, Some(listen))));
    }
    let (at, since, has_ended, listen) = candidates.into_iter().max_by_key(|(at, ..)| *at)?;
    // The call's own time keeps the run as it is, so the delay can be round.
    let delay = Duration::from_micros((due - at) / 100_000 * 100);
    let event = listen.map(|effect| run.event(since, effect, Edge::After));
    Some(Anchor {
        places: Some(Origin::Call(case.calls[index].id)),
        since,
        has_ended,
        delay,
        event,
    })
}

/// Returns a long preemption before an effect, counted since the oldest open call.
pub(super) fn hold(
    case: &ServiceCase,
    effect: &Effect,
    run: &Timeline,
    service: &Service,
) -> Option<Anchor> {
    let may_pause = service.can_hit(&case.nodes.get(effect.node.index())?.name, FaultKind::Pause);
    let delay = if may_pause { LONG_HOLD } else { HOLD };
    let open = case.calls.iter().filter(|call| run.is_open(call.id, effect.at - 1));
    let since = Origin::Call(open.min_by_key(|call| run.began[&call.id])?.id);
    let event = Some(run.event(since, effect, Edge::Before));
    Some(Anchor { places: None, since, has_ended: false, delay, event })
}

/// Returns long preemptions that may each replace all of a run's short ones: before the next effect
/// of each preempted thread. Those during more of the cited calls, and longer ones, come first.
pub(in crate::scenario) fn holds(
    case: &ServiceCase,
    run: &Timeline,
    service: &Service,
) -> Vec<Anchor> {
    let (mut ranked, effects) = (Vec::new(), &run.insight().effects);
    for (at, node, preemption) in run.preemptions.iter().filter(|entry| entry.2.client.is_none()) {
        let mut later = effects[effects.partition_point(|effect| effect.at < *at)..].iter();
        let next = later.find(|effect| (effect.node, effect.thread) == (*node, preemption.thread));
        let cited = run.insight().cited.iter().filter(|call| run.is_open(**call, *at)).count();
        ranked.extend(next.map(|effect| (Reverse((cited, preemption.delay_us)), effect)));
    }
    ranked.sort_by_key(|(rank, _)| *rank);
    let mut holds: Vec<Anchor> = Vec::new();
    for hold in ranked.into_iter().filter_map(|(_, effect)| hold(case, effect, run, service)) {
        if !holds.contains(&hold) {
            holds.push(hold);
        }
    }
    holds
}

/// Returns a case with only the anchor of its last fault, moved to the first such event since the
/// latest call. The other faults and calls may have served only to get there.
pub(in crate::scenario) fn isolated(case: &ServiceCase, run: &Timeline) -> Option<ServiceCase> {
    let faults = anchors::of(case).filter(|anchor| anchor.is_for_fault());
    let (at, last) = faults
        .filter_map(|anchor| Some((run.time(anchor.places?)?, anchor)))
        .max_by_key(|entry| entry.0)?;
    let event = last.event.clone().map(|event| Event {
        nth: 1,
        step: event.step.filter(|_| event.nth == 1),
        ..event
    });
    let anchor = Anchor { since: Origin::Call(run.latest_call(at)?), event, ..last.clone() };
    Some(anchors::with(case, [anchor]))
}
