//! Puts the cases of a sweep in order.
//!
//! There is a case for each traced call, each *step* of it (a message or a disk write), and each
//! *deviation* there: a fault, or a *hold*, which delays the step while another call runs.
//!
//! Most searches run only the first few cases, so every prefix of the plan should be a fair
//! sample. Deviations and calls therefore take turns, and steps are spread over the whole call. For
//! example, `add` and `pay` each get a crash at one step before either gets a crash at a second.

use super::calls::{TracedCall, TracedCalls};
use super::deviation::{self, Deviation, Placement};
use service::Service;
use service::scenario::ServiceCase;

/// The cases of a sweep, in the order in which they run.
pub(super) struct Plan {
    calls: Vec<TracedCall>,
    cases: Vec<PlannedCase>,
    /// See [`TracedCalls::unswept`].
    pub(super) unswept: Vec<String>,
}

/// The arguments from which a case is built when it runs.
#[derive(Clone, Copy)]
struct PlannedCase {
    /// An index into the plan's calls.
    traced: usize,
    deviation: Deviation,
    placement: Placement,
}

impl Plan {
    /// Plans all cases of the traced calls.
    pub(super) fn new(
        service: &Service,
        TracedCalls { list: calls, unswept }: TracedCalls,
    ) -> Self {
        use Deviation::{
            Close, Crash, Duplicate, ErrorReply, Hold, IdleReset, LastingError, Outage, PowerLoss,
            Reset, Retry, Stall, Timeout,
        };

        // Each group in `turns` contributes one case in turn. There is a hold for each request, so
        // all holds form one group, or they would crowd out the faults.
        let holds = match service.test().requests() {
            Some(requests) => (0..requests.list.len()).map(|other| Hold(Some(other))).collect(),
            None => vec![Hold(None)],
        };
        let turns = [
            &[Duplicate][..],
            &holds,
            &[Reset, IdleReset, Close],
            &[ErrorReply, LastingError],
            &[Crash],
            &[Stall, Timeout],
            &[PowerLoss, Outage],
        ];

        // Plain retries come first: a call needs only one, and it is the simplest failure.
        let mut cases = cases_with(service, &calls, &[Retry]);
        cases.extend(interleave(&turns.map(|turn| cases_with(service, &calls, turn))));

        Self { calls, cases, unswept }
    }

    pub(super) fn case_count(&self) -> u64 {
        self.cases.len() as u64
    }

    /// Builds the case at a position, unless the plan is shorter.
    pub(super) fn case(&self, service: &Service, position: u64) -> Option<ServiceCase> {
        let planned = self.cases.get(position as usize)?;
        deviation::case(service, &self.calls[planned.traced], planned.deviation, planned.placement)
    }
}

/// Returns all cases with these deviations, in which the deviations and the calls take turns.
fn cases_with(
    service: &Service,
    calls: &[TracedCall],
    deviations: &[Deviation],
) -> Vec<PlannedCase> {
    let mut lists = Vec::new();
    for &deviation in deviations {
        for (index, traced) in calls.iter().enumerate() {
            let placements = ordered_placements(service, traced, deviation).into_iter();
            let plan = |placement| PlannedCase { traced: index, deviation, placement };
            lists.push(placements.map(plan).collect());
        }
    }

    interleave(&lists)
}

/// Returns the placements at which a call has a case with this deviation, the most promising first.
pub(crate) fn ordered_placements(
    service: &Service,
    traced: &TracedCall,
    deviation: Deviation,
) -> Vec<Placement> {
    let has_case = |placement| deviation::case(service, traced, deviation, placement).is_some();
    let place: fn(usize) -> Placement = match deviation {
        Deviation::Retry if has_case(Placement::AfterCall) => return vec![Placement::AfterCall],
        Deviation::Retry => return Vec::new(),
        Deviation::Together(_) => Placement::Attempt,
        _ => Placement::Step,
    };

    // Attempts are counted and ordered as steps are, but even a call without steps gets one.
    let indices = 0..traced.steps.len().max(1);
    let possible: Vec<usize> = indices.filter(|index| has_case(place(*index))).collect();
    order_steps(traced, deviation, possible).into_iter().map(place).collect()
}

/// Orders indices of a call's steps, the most promising first.
fn order_steps(traced: &TracedCall, deviation: Deviation, indices: Vec<usize>) -> Vec<usize> {
    let is_near_sync =
        |index: &usize| traced.steps.get(*index).is_some_and(|step| step.is_near_sync);
    let (mut near_sync, others): (Vec<_>, Vec<_>) = indices.into_iter().partition(is_near_sync);

    // These two make a caller repeat a write. That matters most for its commit, which comes last.
    if matches!(deviation, Deviation::Close | Deviation::ErrorReply) {
        near_sync.reverse();
        return [near_sync, bisect(&others)].concat();
    }

    // Bugs cluster around commits, so the few steps near a sync get every other turn.
    interleave(&[bisect(&near_sync), bisect(&others)])
}

/// Takes one item of each list in turn.
fn interleave<T: Copy>(lists: &[Vec<T>]) -> Vec<T> {
    let longest = lists.iter().map(Vec::len).max().unwrap_or(0);

    let mut items = Vec::new();
    for rank in 0..longest {
        items.extend(lists.iter().filter_map(|list| list.get(rank)));
    }
    items
}

/// Orders items by bisection: the middle, the quarters, and so on. A bug often shows at any of
/// several consecutive steps, and this order soon tries one step of every long range.
fn bisect(items: &[usize]) -> Vec<usize> {
    let (early, [middle, late @ ..]) = items.split_at(items.len() / 2) else {
        return Vec::new();
    };

    let mut ordered = vec![*middle];
    ordered.extend(interleave(&[bisect(late), bisect(early)]));
    ordered
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bisection_visits_each_step_once_and_spreads_the_first() {
        assert_eq!(bisect(&[0, 1, 2, 3, 4, 5, 6]), [3, 5, 1, 6, 2, 4, 0]);
    }
}
