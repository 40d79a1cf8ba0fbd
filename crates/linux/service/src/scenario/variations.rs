//! Varies how a Rust test's nodes and clients run, in ways that also occur in production.
//!
//! Each *variation* is on or off for a whole case: the multi-thread runtime, *busy* nodes, whose
//! requests arrive together and whose tasks can yield at a ready `await`, and clients that hang up
//! early. The shrinker turns off the variations that a failure does not need.

use super::config::Config;
use super::{Service, ServiceCase, starts};
use crate::evidence::{Fact, Variation};
use crate::kinds::pick;
use node::{Rng, mix};
use std::time::Duration;
use world::parts::{Breakage, Phase};
use world::{Fault, FaultKind, Kind, Place};

/// The salt that makes this module's random choices independent of other uses of a seed.
const KEY: u64 = u64::from_be_bytes(*b"variants");

/// One in this many cases has busy nodes. They delay many calls, so most cases go without.
const BUSY_ONE_IN: u64 = 5;
/// One in this many cases has early hang-ups. They fail many calls, so most cases go without.
const HANG_UPS_ONE_IN: u64 = 6;
/// One in this many of the other cases has clients that leave before their requests.
const SILENT_CLIENTS_ONE_IN: u64 = 12;
/// In a case with early hang-ups, one in this many calls is hung up on.
const CALLS_HUNG_UP_ONE_IN: u64 = 4;
/// The times from a request to its hang-up, in milliseconds. Most handlers take a few.
const HANG_UP_DELAYS_MS: [u64; 4] = [0, 0, 1, 3];
/// In a busy case, the calls within a period of this length start together, so that their tasks
/// overlap.
const BURST_PERIOD: Duration = Duration::from_secs(1);

impl Variation {
    /// Returns whether a case has this variation.
    pub(crate) fn is_in(self, case: &ServiceCase) -> bool {
        match self {
            Self::MultiThread => case.settings.multi_thread,
            Self::BusyNode => case.nodes.iter().any(|node| node.choices.busy),
            Self::EarlyHangUp => case.settings.hangs_up_early,
        }
    }

    /// Turns this variation off.
    pub(crate) fn remove(self, case: &mut ServiceCase) {
        match self {
            Self::MultiThread => case.settings.multi_thread = false,
            Self::BusyNode => case.nodes.iter_mut().for_each(|node| node.choices.busy = false),
            Self::EarlyHangUp => case.settings.hangs_up_early = false,
        }
    }
}

/// Draws the variations of a new case, whose calls and faults have been chosen.
pub(super) fn draw(case: &mut ServiceCase, service: &Service) {
    if !service.test.policy().hosts_closures || service.has_only_tester() {
        return;
    }
    let rng = &mut Rng::new(mix(case.seed.0, KEY));
    draw_flavor(case, service);

    if rng.below(BUSY_ONE_IN) == 0 && service.first_run.facts.contains(&Fact::Closure) {
        make_busy(case, service, rng);
    }
    if service.reserves_for_scheduler(case) {
        return;
    }
    if rng.below(HANG_UPS_ONE_IN) == 0 && service.faults.has(FaultKind::ClientCrash) {
        add_hang_ups(case, rng);
    } else if rng.below(SILENT_CLIENTS_ONE_IN) == 0 {
        add_silent_clients(case, service, rng);
    }
}

/// Gives the nodes of half of the cases the multi-thread runtime, unless the test chooses.
pub(super) fn draw_flavor(case: &mut ServiceCase, service: &Service) {
    let has_closures = service.first_run.facts.contains(&Fact::Closure);
    let may_choose = has_closures && !service.test.has_flavor() && !service.test.multi_thread();

    // A node builds its runtime as it starts, so cases that share a start must also share the
    // runtime's flavor.
    let start_seed = starts::of(case).and_then(|start| start.seed).unwrap_or(case.seed.0);
    case.settings.multi_thread = may_choose && Rng::new(mix(start_seed, !KEY)).below(2) == 0;
}

/// Closes the connections of some calls between the connect and the request. A server that leaks
/// something for each such client shows that only after several.
fn add_silent_clients(case: &mut ServiceCase, service: &Service, rng: &mut Rng) {
    let mut id = case.unused_fault_id();
    for call in case.calls.iter().filter(|call| call.at < case.heal_at) {
        let may_break = service.can_hit(&case.nodes[call.to.index()].name, FaultKind::Reset);
        if may_break && rng.below(2) == 0 {
            let (phase, breakage) = (Phase::Request, Breakage::Close);
            case.faults.push(Fault {
                id,
                place: Place::AfterCall { call: call.id, delay: Duration::ZERO },
                kind: Kind::Break { node: call.to, phase, nth: 1, breakage },
            });
            id += 1;
        }
    }
}

/// Makes each machine that may be paused busy, and lets the calls arrive in bursts.
fn make_busy(case: &mut ServiceCase, service: &Service, rng: &mut Rng) {
    for Config { name, choices, .. } in &mut case.nodes {
        choices.busy = service.can_hit(name, FaultKind::Pause);
    }
    if Variation::BusyNode.is_in(case) {
        make_bursts(case);
        // Only requests with the same delay arrive together. Others overlap if a handler waits.
        if rng.below(2) == 0 {
            case.network.slowest = case.network.fastest;
        }
    }
}

/// Moves the calls of each `BURST_PERIOD` before the heal to the time of that period's first call.
pub(super) fn make_bursts(case: &mut ServiceCase) {
    let mut burst_start: Option<Duration> = None;
    for call in case.calls.iter_mut().filter(|call| call.at < case.heal_at) {
        match burst_start {
            Some(start) if call.at < start + BURST_PERIOD => call.at = call.at.min(start),
            _ => burst_start = Some(call.at),
        }
    }
}

/// Replaces the clients' crashes by hang-ups right after some of their requests.
fn add_hang_ups(case: &mut ServiceCase, rng: &mut Rng) {
    let heal_at = case.heal_at;
    let early = case.calls.iter().filter(|call| call.at < heal_at);
    let Some(last) = early.map(|call| call.id).next_back() else { return };

    // A later call often repairs what a canceled one has left, so some cases end with a hang-up.
    let ends_with_hang_up = rng.below(2) == 0;
    if ends_with_hang_up {
        case.calls.retain(|call| call.at < heal_at);
        let is_kept = |id| case.calls.iter().any(|call| call.id == id);
        case.faults.retain(|fault| !matches!(fault.place, Place::Call(id) if !is_kept(id)));
    }

    case.faults.retain(|fault| fault.kind.kind() != FaultKind::ClientCrash);
    let mut id = case.unused_fault_id();
    for call in case.calls.iter().filter(|call| call.at < heal_at) {
        if rng.below(CALLS_HUNG_UP_ONE_IN) == 0 || ends_with_hang_up && call.id == last {
            let after = Duration::from_millis(pick(rng, &HANG_UP_DELAYS_MS));
            case.faults.push(Fault {
                id,
                place: Place::Call(call.id),
                kind: Kind::ClientCrash { after },
            });
            id += 1;
        }
    }
    case.settings.hangs_up_early = true;
}

/// Returns the lines of a failure's message that explain its variations.
pub(crate) fn describe(case: &ServiceCase) -> String {
    let explain = |variation: Variation| match variation {
        Variation::MultiThread => {
            "the nodes have tokio's multi-thread runtime, as under `#[tokio::main]`. \
             If yours never do, set `flavor = \"current_thread\"`"
        }
        Variation::BusyNode => {
            "the nodes are busy (the fault `pause`): requests arrive together, and a \
             task can yield at an await that is ready"
        }
        // The trace shows each of these.
        Variation::EarlyHangUp => "",
    };
    let texts = Variation::ALL.into_iter().filter(|variation| variation.is_in(case)).map(explain);
    let texts = texts.filter(|text| !text.is_empty());
    texts.map(|text| checkers::field!("varied", "{text}").below()).collect()
}
