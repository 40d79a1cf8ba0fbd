//! Finds and simplifies the *service faults* of a case, whose kinds only services and programs
//! have. The others are *generic*: `explorer` draws them, and `world`'s adversary injects them.

mod draw;
mod error_replies;

pub(super) use draw::{choose, draw};
pub use error_replies::OUTLASTING_REPEATS;
pub(crate) use error_replies::outlasts_caller;

use super::ServiceCase;
use node::NodeId;
use std::time::Duration;
use world::parts::{Breakage, Phase};
use world::{Fault, FaultKind, Kind, Place};

/// The time from one machine of a system being ready to the next one's deployment.
pub(crate) const ROLLOUT_PAUSE: Duration = Duration::from_secs(1);

/// Iterates over the service faults of a case.
pub(crate) fn of_service(case: &ServiceCase) -> impl Iterator<Item = &Fault> {
    case.faults.iter().filter(|fault| fault.is_service_only())
}

/// Iterates over the generic faults of a case.
pub(crate) fn generic(case: &ServiceCase) -> impl Iterator<Item = &Fault> {
    case.faults.iter().filter(|fault| !fault.is_service_only())
}

/// Returns the service fault with an id.
pub(crate) fn find(case: &ServiceCase, id: u32) -> Option<&Fault> {
    of_service(case).find(|fault| fault.id == id)
}

/// Returns the machine that a service fault hits.
pub(crate) fn victim(kind: &Kind) -> NodeId {
    **kind.clone().nodes_mut().first().expect("a service fault has a machine")
}

/// Returns whether a fault is an error reply that only a call to a dependency can get.
pub(crate) fn is_dependency_error(kind: &Kind) -> bool {
    matches!(kind, Kind::Break { breakage: Breakage::Answer { only_dependencies: true, .. }, .. })
}

/// Returns a fault's number of repeats, if it is an error reply.
pub(crate) fn repeats(kind: &mut Kind) -> Option<&mut u16> {
    match kind {
        Kind::Break { breakage: Breakage::Answer { repeats, .. }, .. } => Some(repeats),
        _ => None,
    }
}

/// Returns the variants of a service fault for the shrinker to try, which need fewer calls or are
/// plainer.
pub(super) fn simpler(fault: &Fault) -> Vec<Fault> {
    let mut all = Vec::new();
    if let Place::AfterCall { call, delay } = fault.place {
        for (call, delay) in [(0, delay), (call / 2, delay), (call, Duration::ZERO)] {
            all.push(Fault { place: Place::AfterCall { call, delay }, ..fault.clone() });
        }
    }
    all.extend(simpler_kinds(&fault.kind).into_iter().map(|kind| Fault { kind, ..fault.clone() }));
    all.retain(|other| other != fault);
    all
}

/// Returns faults of the same kind that are easier to understand.
fn simpler_kinds(kind: &Kind) -> Vec<Kind> {
    match *kind {
        Kind::Break { node, phase, breakage: breakage @ Breakage::Answer { .. }, .. } => {
            vec![Kind::Break { node, phase, nth: 1, breakage }]
        }
        Kind::Break { node, phase, nth, breakage } => {
            let plain =
                if let Phase::Reply { .. } = phase { Phase::Reply { bytes: 0 } } else { phase };
            let phases = [Phase::Open, plain].into_iter();
            phases.map(|phase| Kind::Break { node, phase, nth: nth.min(1), breakage }).collect()
        }
        Kind::NewAddress { node, .. } => vec![Kind::NewAddress { node, down: Duration::ZERO }],
        Kind::Replace { node, .. } => vec![Kind::Replace { node, away: Duration::ZERO }],
        Kind::EarlyCrash { node, after, change, .. } => {
            vec![Kind::EarlyCrash { node, after, change, loses_power: false }]
        }
        _ => Vec::new(),
    }
}

/// Returns whether a machine crashes during its first start, which cases then cannot share.
pub(super) fn has_early_crash(case: &ServiceCase) -> bool {
    case.drawn().has(FaultKind::EarlyCrash)
}

/// Returns whether a case has service faults and no generic ones. Small buffers and the errors of
/// dependencies do not count, because they are added beside any other faults.
pub(crate) fn are_alone(case: &ServiceCase) -> bool {
    let is_event = |fault: &Fault| {
        fault.kind.kind() != FaultKind::SmallBuffers && !is_dependency_error(&fault.kind)
    };
    generic(case).next().is_none() && of_service(case).any(is_event)
}
