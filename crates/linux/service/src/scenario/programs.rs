//! Adapts generated cases to clients that are programs.
//!
//! In a *paced* case, a client's nth operation waits for the time of its nth call. That spreads the
//! operations over long faults. In an unpaced case the clients start together and never wait, which
//! gives the tightest races.
//!
//! Tribunal sees each operation of a client that writes a *history*. Of any other client it sees
//! only the start. A *late* fault comes after the time that the clients take without faults.

use super::timing::{length, moment, start};
use super::{Service, ServiceCase, places, roles, timing};
use crate::evidence::recovery::WELL;
use crate::test::Programs;
use explorer::Data;
use history::requests::Requests;
use node::{Rng, mix};
use std::time::Duration;
use world::{Call, Fault, FaultKind, Kind, Network, Origin, Place};

/// The salt that makes this module's random choices independent of other uses of the case's seed.
const KEY: u64 = u64::from_be_bytes(*b"programs");

/// The operation of a client that chooses its own.
pub const OPERATION: &str = "another operation";

/// A system gets no long outage unless it can idle for three times this long.
const MIN_OUTAGE: Duration = Duration::from_secs(10);
/// The maximum length of a long outage.
pub(super) const MAX_OUTAGE: Duration = Duration::from_secs(150);

/// If no machine has restarted, the recovery phase watches the system for at most the time that it
/// can idle at an acceptable cost, divided by this.
const WATCH_DIVISOR: u32 = 20;

/// One in this many cases has a slow machine.
const SLOW_ONE_IN: u64 = 6;
/// One in this many cases is unpaced although its clients could be paced.
const UNPACED_ONE_IN: u64 = 3;
/// One in this many cases has a long outage, unless the test limits its fault period.
const LONG_OUTAGE_ONE_IN: u64 = 3;
/// The first messages of a call are assumed to take this many one-way latencies.
const OPENING_LATENCIES: u32 = 12;

/// Chooses the calls of a case, its times, and the places of its faults.
pub(super) fn vary(case: &mut ServiceCase, service: &Service) {
    let rng = &mut Rng::new(mix(case.seed.0, KEY));
    let test = &service.test;
    let Some(&Programs { operations, has_history, may_pace, has_final, .. }) = test.programs()
    else {
        return;
    };
    deal_calls(case, operations, rng);
    timing::vary(case, service);
    if let Some(group) = test.servers() {
        roles::draw(case, group, test);
    }

    let can_pace = may_pace && has_history && !service.faults.is_empty();
    // Unpaced clients would not wait for the scheduler's calls.
    let must_pace = test.servers().is_some() && explorer::is_scheduled(case.seed);
    let mut late = Vec::new();
    if !can_pace || (rng.below(UNPACED_ONE_IN) == 0 && !must_pace) {
        late = choose_late_faults(case, has_final, rng);
        unpace(case, service.setup, service.calm_length, rng);
    }
    if let Some(requests) = test.requests() {
        choose_requests(case, requests, service.calm_length, rng);
    }

    // A long outage repeats a fault as it was drawn, before it is moved to a system call.
    let drawn = case.faults.clone();
    let runs_programs = true;
    places::draw(case, runs_programs);
    add_late_faults(case, late, service, rng);
    set_recovery(case, service);
    if test.times.fault_period.is_none() && rng.below(LONG_OUTAGE_ONE_IN) == 0 {
        add_long_outage(case, &drawn, service.idle_limit, rng);
    }
    if rng.below(SLOW_ONE_IN) == 0 {
        slow_down_one(case, service, rng);
    }

    // Without a history, a client's whole run looks like one call.
    let operations = if has_history { operations.max(1).into() } else { 1 };
    time_client_faults(case, service.calm_length / operations, has_history, rng);
    if !has_history {
        count_from_first_call(case);
    }
}

/// Returns the faults to add late to an unpaced case. With equal odds, the case's timed faults are
/// repeated late, moved there, or left as they are.
fn choose_late_faults(case: &mut ServiceCase, has_final: bool, rng: &mut Rng) -> Vec<Kind> {
    let timed = case.faults.iter().filter(|fault| is_timed(fault));
    let kinds = timed.map(|fault| fault.kind.clone()).collect();
    match rng.below(3) {
        0 => kinds,
        // Without a final command, no result would follow any fault if all of them were late.
        1 if has_final => {
            case.faults.retain(|fault| !is_timed(fault));
            kinds
        }
        _ => Vec::new(),
    }
}

/// Makes the faults at system calls count from call 0, for clients whose later calls are not
/// observable. The id of a fault's original call is added to its count, so that a fault of a later
/// call still tends to come later.
fn count_from_first_call(case: &mut ServiceCase) {
    for fault in &mut case.faults {
        if let Place::Effect { origin: Some(Origin::Call(id)), nth, .. } = &mut fault.place {
            *nth += *id;
            *id = 0;
        }
    }
}

/// Sets how long the recovery phase watches the system.
pub(super) fn set_recovery(case: &mut ServiceCase, service: &Service) {
    let watch = WELL.min(service.idle_limit / WATCH_DIVISOR);
    case.settings.watch_s = Some(watch.as_secs() as u32);
}

/// Gives each call a request. In half of the cases, they start up to `spread` apart.
fn choose_requests(case: &mut ServiceCase, requests: &Requests, spread: Duration, rng: &mut Rng) {
    case.settings.unpaced = false;
    let spread = if rng.below(2) == 0 { Duration::ZERO } else { spread };
    let mut delay = Duration::ZERO;
    for call in &mut case.calls {
        let request = &requests.list[rng.below(requests.list.len() as u64) as usize];
        call.op = Data::Text(request.name.clone());
        call.at += delay;
        delay += moment(rng, spread / requests.list.len() as u32);
    }
}

/// Returns whether a fault is placed at a time, and does not apply from the very start.
fn is_timed(fault: &Fault) -> bool {
    start(fault).is_some_and(|at| !at.is_zero())
}

/// Spreads faults over the whole fault period, to reach the work that follows the clients'.
fn add_late_faults(case: &mut ServiceCase, kinds: Vec<Kind>, service: &Service, rng: &mut Rng) {
    let period = service.test.times.fault_period.unwrap_or(timing::FAULT_PERIOD);
    let from = service.setup + service.calm_length;
    let old_heal = case.heal_at;
    for mut kind in kinds {
        // Work that the clients have caused is most likely to come soon after them.
        let reach = period / crate::kinds::pick(rng, &[1, 1, 1, 1, 10, 100]);
        let at = from + moment(rng, reach);
        let end = at + length(&mut kind).map_or(Duration::from_millis(1), |lasts| *lasts);
        case.heal_at = case.heal_at.max(end.min(from + period));
        let id = case.unused_fault_id();
        case.faults.push(Fault { id, place: Place::At(at), kind });
    }
    case.end_at += case.heal_at - old_heal;
}

/// Slows down a machine that may be paused, so that others overtake it between two of its calls.
fn slow_down_one(case: &mut ServiceCase, service: &Service, rng: &mut Rng) {
    let mut nodes: Vec<_> = case.nodes.iter_mut().collect();
    nodes.retain(|node| service.can_hit(&node.name, FaultKind::Pause));
    let index = rng.below(nodes.len().max(1) as u64) as usize;
    if let Some(node) = nodes.get_mut(index) {
        node.choices.slow = true;
    }
}

/// Repeats one of these faults late in the run, for longer than most timers and leases last.
fn add_long_outage(case: &mut ServiceCase, faults: &[Fault], limit: Duration, rng: &mut Rng) {
    let mut kinds: Vec<Kind> = faults.iter().map(|fault| fault.kind.clone()).collect();
    kinds.retain_mut(|kind| length(kind).is_some());
    // A refused connection reaches more error handlers than a silent one.
    let is_down = |kind: &Kind| matches!(kind, Kind::Crash { .. } | Kind::PowerLoss { .. });
    if kinds.iter().any(is_down) && rng.below(4) > 0 {
        kinds.retain(is_down);
    }
    if kinds.is_empty() || limit < 3 * MIN_OUTAGE {
        return;
    }
    let mut kind = kinds.swap_remove(rng.below(kinds.len() as u64) as usize);

    // The machines idle before the outage, during it, and as long again after the heal. All three
    // must fit within the limit.
    let longest = MAX_OUTAGE.min(limit / 3);
    let lead = moment(rng, longest / 4);
    let lasts = longest - moment(rng, longest / 2);
    if let Some(length) = length(&mut kind) {
        *length = lasts;
    }
    let id = case.unused_fault_id();
    case.faults.push(Fault { id, place: Place::At(case.heal_at + lead), kind });
    timing::delay_heal(case, lead + lasts);
}

/// Sets the delays of the faults on calls. The generator scaled them to a timeout that programs do
/// not have.
///
/// `usual` is the approximate length of a call without faults. If `aims` is set, half of the client
/// crashes fall within a call's first messages.
fn time_client_faults(case: &mut ServiceCase, usual: Duration, aims: bool, rng: &mut Rng) {
    let latency = case.network.slowest;
    for fault in &mut case.faults {
        match &mut fault.kind {
            Kind::DuplicateRequest { after } => {
                // Duplicates with an odd id arrive while the original request is still being
                // served.
                let span =
                    if fault.id % 2 == 1 { usual.min(Duration::from_secs(1)) } else { latency };
                *after = moment(rng, span);
            }
            Kind::ClientCrash { after } => {
                let span =
                    if aims && rng.below(2) == 0 { OPENING_LATENCIES * latency } else { usual };
                *after = moment(rng, span);
            }
            _ => {}
        }
    }
}

/// Gives every client `operations` calls. In half of the cases, their nth calls are simultaneous.
fn deal_calls(case: &mut ServiceCase, operations: u16, rng: &mut Rng) {
    let drawn = std::mem::take(&mut case.calls);
    let clients = usize::from(case.clients.count);
    let count = clients * usize::from(operations);
    let is_lockstep = rng.below(2) == 0;

    for id in 0..count {
        let client = id % clients;
        let position = if is_lockstep { id - client } else { id };
        let call = drawn[position * drawn.len() / count].clone();
        case.calls.push(Call { id: id as u32, client: client as u16, ..call });
    }
}

/// Moves the calls and the faults into the time that the clients take without faults.
fn unpace(case: &mut ServiceCase, from: Duration, took: Duration, rng: &mut Rng) {
    case.settings.unpaced = true;
    // That time was measured on the default network.
    let Network { fastest, slowest, .. } = Network::default();
    case.network.fastest = fastest;
    case.network.slowest = slowest;

    let clients = u32::from(case.clients.count);
    let count = case.calls.len() as u32;
    for call in &mut case.calls {
        call.at = from + took * (call.id - call.id % clients) / count;
    }
    for fault in case.faults.iter_mut().filter(|fault| is_timed(fault)) {
        fault.place = Place::At(from + moment(rng, took));
        // A client that does not retry would otherwise end before most faults do.
        if let Some(lasts) = length(&mut fault.kind)
            && rng.below(2) == 0
        {
            *lasts = moment(rng, took / 4).max(Duration::from_millis(1)).min(*lasts);
        }
    }

    case.heal_at += took;
    case.end_at += took;
}
