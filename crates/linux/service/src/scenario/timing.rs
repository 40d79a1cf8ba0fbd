//! Varies the time scales of generated cases.
//!
//! The generator places calls and faults within about two seconds. That keeps cases fast, but no
//! fault then outlasts a lease or a session timeout. So some cases are stretched, either by scaling
//! all their times or by lengthening one fault.
//!
//! `warp` and `postpone` leave a case's end as it is, so their callers must set it afterwards.
//! `stretch` and `delay_heal` move it themselves.

use super::{Service, ServiceCase, starts};
use crate::kinds::pick;
use crate::test::Test;
use node::{Rng, mix};
use std::time::Duration;
use world::{Fault, Kind, Origin, Place};

/// The maximum length of the fault period in a case that is not stretched.
pub(crate) const FAULT_PERIOD: Duration = Duration::from_secs(2);
/// How long a client usually waits for an answer.
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(1);
/// How long the body may run after the faults and the calls have ended.
pub(crate) const FINISH_TIMEOUT: Duration = Duration::from_secs(15 * 60);

/// The salt that makes this module's random choices independent of other uses of the case's seed.
const KEY: u64 = u64::from_be_bytes(*b"timescal");

// A choice is drawn from its list, so a value that repeats is likelier.
/// The divisors of the time between the heal and a later call.
const GAP_DIVISORS: [u64; 4] = [1, 2, 5, 5];
/// The factors by which a scaled case is slower.
const SCALES: [u64; 4] = [2, 4, 4, 8];
/// The factors of a client's timeout. A patient client sees the replies that come after an outage.
const PATIENCE: [u64; 8] = [1, 1, 1, 1, 1, 1, 3, 10];
/// The seconds that a long fault gains. They outlast the usual leases and session timeouts.
const ADDED_SECONDS: [u64; 8] = [4, 4, 6, 6, 12, 12, 20, 40];
/// In one of this many cases, faults may hit a service's startup.
const EARLY_FAULTS_ONE_IN: u64 = 4;
/// In one of this many cases, the scheduler aims at idle connections.
const IDLE_RACES_ONE_IN: u64 = 3;
/// One in this many scheduled cases of a Rust test has quiet gaps.
const QUIET_ONE_IN: u64 = 6;

/// Randomly varies a case's timing, except for durations that the test's options fix.
pub(super) fn vary(case: &mut ServiceCase, service: &Service) {
    let rng = &mut Rng::new(mix(case.seed.0, KEY));
    let test = &service.test;

    // Usually shorten the gap between the heal and the calls that follow it. The time saved offsets
    // the cost of stretched cases.
    let heal_at = case.heal_at;
    let divisor = pick(rng, &GAP_DIVISORS);
    for call in case.calls.iter_mut().filter(|call| call.at > heal_at) {
        call.at = heal_at + Duration::from_micros((call.at - heal_at).as_micros() as u64 / divisor);
    }

    // A tenth of the cases are scaled, and a fifth get one long fault.
    match rng.below(10) {
        _ if test.times.fault_period.is_some() => {}
        0 => {
            let factor = pick(rng, &SCALES) as u32;
            warp(case, |at| at * factor);
        }
        1 | 2 => prolong_one_fault(case, rng),
        _ => {}
    }

    if test.times.call_timeout.is_none() {
        case.clients.give_up *= pick(rng, &PATIENCE) as u32;
    }

    // A node that is down until the heal must have time to start before the last calls.
    let startup = test.times.startup_time.unwrap_or_default();
    let heal_at = case.heal_at;
    case.calls.iter_mut().filter(|call| call.at > heal_at).for_each(|call| call.at += startup);
    let setup = setup_time(service);
    case.end_at = case.heal_at + setup + startup + service.finish_timeout();

    // In most cases, calls and faults wait until the setup is done. In the rest, faults can also
    // hit the service's startup.
    let waits = if service.shares_starts() {
        starts::of(case).is_some()
    } else {
        rng.below(EARLY_FAULTS_ONE_IN) > 0
    };
    if waits || test.awaits_startup() {
        postpone(case, setup);
    }
}

/// Returns whether the scheduler aims some calls of this case at the end of idle connections.
pub(crate) fn races_idle_timers(case: &ServiceCase) -> bool {
    mix(KEY, case.seed.0).is_multiple_of(IDLE_RACES_ONE_IN)
}

/// Returns whether the scheduler leaves the machines of this case idle for long. A test's own
/// `fault_period` is a limit on its time.
pub(crate) fn has_quiet_gaps(case: &ServiceCase, test: &Test) -> bool {
    let allows_gaps = test.policy().has_sites_and_gaps && test.times.fault_period.is_none();
    allows_gaps && mix(!KEY, case.seed.0).is_multiple_of(QUIET_ONE_IN)
}

/// Returns when the calls can begin, after the test has started its clients.
pub fn setup_time(Service { test, setup, .. }: &Service) -> Duration {
    if test.awaits_startup() {
        return *setup;
    }
    test.times.startup_time.unwrap_or_default().max(*setup)
}

/// Removes the calls of a case whose test makes only scripted ones, and moves its faults into the
/// time that the script takes.
pub(super) fn fit_to_script(case: &mut ServiceCase, length: Duration) {
    let rng = &mut Rng::new(mix(case.seed.0, !KEY));
    case.calls.clear();
    case.faults.retain(|fault| start(fault).is_some());
    for fault in case.faults.iter_mut().filter(|fault| start(fault) != Some(Duration::ZERO)) {
        fault.place = Place::At(moment(rng, length));
    }
    let later = length.saturating_sub(case.heal_at);
    case.heal_at += later;
    case.end_at += later;
}

/// Returns how long `Trial::heal` waits after the faults have ended.
///
/// TCP and most services back off exponentially, so after an outage, their next attempt can take as
/// long to come as the outage lasted. Without this wait, a test that allows enough time for short
/// faults would report a correct service as stuck after a long one.
///
/// Outages may overlap or follow each other closely, so they usually count as one. With `servers`,
/// a case has many in turn and waits for answers between them, so only the longest counts.
pub(crate) fn recovery_time(case: &ServiceCase, test: &Test) -> Duration {
    let shortest = shortest_recovery_time(case);
    if test.servers().is_some() {
        return shortest;
    }
    shortest.max(time_since_first_outage(case).saturating_sub(FAULT_PERIOD))
}

/// Like [`recovery_time`], if every retry has succeeded between two outages.
pub(crate) fn shortest_recovery_time(case: &ServiceCase) -> Duration {
    let stalls = case.faults.iter().filter_map(|fault| match fault.kind {
        Kind::StalledSync { lasts, .. } => Some(lasts.min(case.heal_at)),
        _ => None,
    });
    let longest_stall = stalls.max().unwrap_or_default();

    let longest = case.faults.iter().filter_map(lasts).max().unwrap_or_default();
    let outage = longest.min(time_since_first_outage(case));
    outage.max(longest_stall).saturating_sub(FAULT_PERIOD)
}

/// Returns the time from the start of the first lasting fault to the heal.
fn time_since_first_outage(case: &ServiceCase) -> Duration {
    let lasting = case.faults.iter().filter(|fault| lasts(fault).is_some());
    let earliest = |fault: &Fault| match fault.place {
        Place::Effect { origin: Some(Origin::Call(id)), .. } => {
            case.calls.iter().find(|call| call.id == id).map(|call| call.at)
        }
        Place::Effect { .. } => Some(Duration::ZERO),
        _ => start(fault),
    };
    // A fault that counts system calls from another fault cannot precede that one.
    let earliest = |fault: &Fault| match fault.place {
        Place::Effect { origin: Some(Origin::Fault(id)), .. } => {
            earliest(case.faults.iter().find(|origin| origin.id == id)?)
        }
        _ => earliest(fault),
    };
    let first = lasting.filter_map(earliest).min().unwrap_or(case.heal_at);
    case.heal_at.saturating_sub(first)
}

/// Draws a time in whole microseconds below `before`, or zero if there is none.
pub(super) fn moment(rng: &mut Rng, before: Duration) -> Duration {
    Duration::from_micros(rng.below((before.as_micros() as u64).max(1)))
}

/// Returns the time of a fault, unless it is placed at a call or an event.
pub(super) fn start(fault: &Fault) -> Option<Duration> {
    match fault.place {
        Place::At(at) => Some(at),
        _ => None,
    }
}

/// Returns how long a fault lasts, if it ends by itself.
pub fn lasts(fault: &Fault) -> Option<Duration> {
    length(&mut fault.kind.clone()).copied()
}

/// Like [`lasts`], for changing that time.
pub(crate) fn length(kind: &mut Kind) -> Option<&mut Duration> {
    match kind {
        Kind::Cut { lasts: time, .. }
        | Kind::SlowLink { lasts: time, .. }
        | Kind::SlowSync { lasts: time, .. }
        | Kind::Pause { lasts: time, .. }
        | Kind::Crash { down: time, .. }
        | Kind::PowerLoss { down: time, .. }
        | Kind::Reboot { down: time, .. } => Some(time),
        _ => None,
    }
}

/// Maps the times of calls, faults and the heal through an increasing function. Calls after the
/// heal keep their distance from it.
fn warp(case: &mut ServiceCase, to: impl Fn(Duration) -> Duration) {
    let before = case.heal_at;
    let after = to(before);
    case.heal_at = after;
    for call in &mut case.calls {
        call.at = call.at.checked_sub(before).map_or(to(call.at), |late| after + late);
    }
    for fault in &mut case.faults {
        let Some(at) = start(fault) else { continue };
        if let Some(length) = length(&mut fault.kind) {
            *length = to(at + *length) - to(at);
        }
        fault.place = Place::At(to(at));
    }
}

/// Stretches the time from the start of the calls to the heal, until it is at least this long.
pub(super) fn stretch(case: &mut ServiceCase, service: &Service, length: Duration) {
    let first = case.calls.first().map_or(service.setup, |call| call.at);
    let heal_at = case.heal_at;
    let from = first.min(heal_at / 2).max(service.setup);
    let span = heal_at.saturating_sub(from).max(Duration::from_millis(1));
    let factor = length.as_micros().div_ceil(span.as_micros()).max(1) as u32;
    warp(case, |at| at.checked_sub(from).map_or(at, |late| from + late * factor));
    case.end_at += case.heal_at - heal_at;
}

/// Lengthens one fault by several seconds, and moves a quarter of the calls into the added time.
/// The other calls and faults keep their spacing. Does nothing if no fault has a duration.
fn prolong_one_fault(case: &mut ServiceCase, rng: &mut Rng) {
    let span = |fault: &Fault| Some((start(fault)?, lasts(fault)?));
    let spans: Vec<_> = case.faults.iter().filter_map(span).collect();
    let index = rng.below(spans.len().max(1) as u64) as usize;
    let Some(&(at, duration)) = spans.get(index) else { return };

    let from = at + moment(rng, duration.min(case.heal_at.saturating_sub(at)));
    let gap = Duration::from_secs(pick(rng, &ADDED_SECONDS));
    warp(case, |at| if at > from { at + gap } else { at });

    let mut times: Vec<Duration> = case.calls.iter().map(|call| call.at).collect();
    for at in &mut times {
        if rng.below(4) == 0 {
            *at = from + moment(rng, gap);
        }
    }
    times.sort_unstable();
    for (call, at) in case.calls.iter_mut().zip(times) {
        call.at = at;
    }
}

/// Makes room for a long fault before the heal, and for as long a wait after it.
pub(super) fn delay_heal(case: &mut ServiceCase, by: Duration) {
    let heal_at = case.heal_at;
    case.calls.iter_mut().filter(|call| call.at > heal_at).for_each(|call| call.at += by);
    case.heal_at += by;
    case.end_at += 2 * by;
}

/// Postpones the calls, the faults and the heal. Faults at time zero, such as clock errors, are not
/// moved.
pub(super) fn postpone(case: &mut ServiceCase, by: Duration) {
    case.heal_at += by;
    case.calls.iter_mut().for_each(|call| call.at += by);
    for fault in &mut case.faults {
        if let Some(at) = start(fault).filter(|at| !at.is_zero()) {
            fault.place = Place::At(at + by);
        }
    }
}
