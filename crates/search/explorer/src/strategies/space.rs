//! The space of cases that a strategy may propose. Generates fault-free cases, and limits the
//! faults that can be added to them.

use crate::case::erased::AnyCase;
use crate::case::runner::Runner;
use crate::case::space::CaseSpace;
use crate::generate::{CaseOptions, MAX_DELAY, from_seed};
use crate::run::shape::Shape;
use node::NodeId;
use world::{Fault, FaultKind, Faults, Kind, Place, Profile, Seed};

/// The maximum number of faults in a case, not counting those on single messages.
const MOST_FAULTS: usize = 14;

pub(super) struct Space<'a> {
    runner: Runner<'a>,
    pub(super) scenario: &'a dyn CaseSpace,
    pub(super) narrow: &'a CaseOptions,
    pub(super) shape: Shape,
    pub(super) allowed: Faults,
}

impl<'a> Space<'a> {
    pub(super) fn new(runner: Runner<'a>, narrow: &'a CaseOptions) -> Self {
        let scenario = runner.scenario();
        let shape = scenario.shape();
        let allowed = shape.kinds().only(narrow.faults.unwrap_or(Faults::ALL));
        Self { runner, scenario, narrow, shape, allowed }
    }

    /// Returns whether a case is valid for the scenario, and small enough to be useful.
    pub(super) fn admits(&self, case: &AnyCase) -> bool {
        let faults = case.faults.iter().filter(|fault| !matches!(fault.place, Place::Message(_)));
        faults.count() <= MOST_FAULTS && self.scenario.valid(case) && case.check().is_ok()
    }

    /// Returns whether a fault that permanently removes this node may be added to a case.
    pub(super) fn may_lose(&self, case: &AnyCase, node: NodeId) -> bool {
        self.allowed.has(FaultKind::Retire)
            && case.lost().count() < self.shape.may_lose.into()
            && case.lost().all(|lost| lost != node)
            && self.scenario.losable(&case.nodes).contains(&node)
    }

    /// Lets messages overtake each other, if the scenario allows it.
    pub(super) fn unorder(&self, case: &mut AnyCase) {
        let drawn = std::mem::replace(&mut case.network.profile, Profile::Datagram);
        if !self.scenario.valid(case) {
            case.network.profile = drawn;
        }
    }

    /// Generates a fault-free case with at most `calls` calls.
    pub(super) fn calm(&self, seed: Seed, calls: u16) -> AnyCase {
        let (faults, max_calls) = (Some(Faults::NONE), Some(calls));
        let narrow = CaseOptions { faults, max_calls, ..self.narrow.clone() };
        from_seed(self.runner, seed, &narrow)
    }
}

/// Adds a fault to a case. A scenario need not tolerate longer delays than random cases have, so
/// this caps the fault's delay, and skips a fault that would slow a link for a second time.
pub(super) fn place_fault(case: &mut AnyCase, place: Place, mut kind: Kind) {
    let link = |kind: &Kind| match kind {
        Kind::SlowLink { from, to, .. } => Some((*from, *to)),
        _ => None,
    };
    if link(&kind).is_some_and(|own| case.faults.iter().any(|f| link(&f.kind) == Some(own))) {
        return;
    }
    if let Kind::Delay { by: late }
    | Kind::Duplicate { takes: late }
    | Kind::SlowLink { by: late, .. } = &mut kind
    {
        *late = MAX_DELAY.min(*late);
    }
    case.faults.push(Fault { id: free_id(case), place, kind });
}

/// Returns the id for a fault that is added to a case.
pub(super) fn free_id(case: &AnyCase) -> u32 {
    case.unused_fault_id()
}
