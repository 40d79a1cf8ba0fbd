//! Puts the cases of a sweep in order.
//!
//! There is a case for each traced call, each *deviation* (a fault or a hold) and each *step*
//! of that call. Most campaigns run only the first few of them, so every prefix of the plan should
//! be a fair sample: deviations and calls take turns, and steps are spread over the whole call.

use super::calls::{TracedCall, TracedCalls};
use super::deviation::{self, Deviation};
use service::Service;
use service::scenario::ServiceCase;

/// The cases of a sweep, in the order in which they run.
pub(super) struct Plan {
    calls: Vec<TracedCall>,
    cases: Vec<PlannedCase>,
    /// See [`TracedCalls::unswept`].
    pub(super) unswept: Vec<String>,
}

#[derive(Clone, Copy)]
struct PlannedCase {
    /// An index into the plan's calls.
    traced: usize,
    deviation: Deviation,
    /// An index into that call's steps.
    step: usize,
}

impl Plan {
    pub(super) fn new(
        service: &Service,
        TracedCalls { list: calls, unswept }: TracedCalls,
    ) -> Self {
        use Deviation::{
            Close, Crash, Duplicate, ErrorReply, Hold, IdleReset, LastingError, Outage, PowerLoss,
            Reset, Retry, Stall, Timeout,
        };

        // All holds share one turn. There is one for each request, and they would otherwise crowd
        // out the faults.
        let holds = match service.options().requests {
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
        deviation::case(service, &self.calls[planned.traced], planned.deviation, planned.step)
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
            let steps = ordered_steps(service, traced, deviation).into_iter();
            lists.push(steps.map(|step| PlannedCase { traced: index, deviation, step }).collect());
        }
    }

    interleave(&lists)
}

/// Returns the indices of the steps at which a deviation is possible, the most promising first.
pub(crate) fn ordered_steps(
    service: &Service,
    traced: &TracedCall,
    deviation: Deviation,
) -> Vec<usize> {
    // A retry needs no step, so even a call without any has the index 0.
    let indices = 0..traced.steps.len().max(1);
    let possible =
        indices.filter(|index| deviation::case(service, traced, deviation, *index).is_some());

    // Bugs cluster around commits, so the few steps near a sync get every other turn.
    let (mut near_sync, others): (Vec<_>, Vec<_>) =
        possible.partition(|index| traced.steps.get(*index).is_some_and(|step| step.is_near_sync));

    // These two make a caller repeat a write. That matters most for its commit, which comes last.
    if matches!(deviation, Deviation::Close | Deviation::ErrorReply) {
        near_sync.reverse();
        return [near_sync, bisect(&others)].concat();
    }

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

/// Orders items by bisection: the middle, the quarters, and so on. A bug's window often spans
/// several steps, and this order soon has one in every long window.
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
