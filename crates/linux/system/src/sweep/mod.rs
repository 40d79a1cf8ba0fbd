//! The sweep of a system: one fault or hold at each step of a call, and of its background work.
//!
//! A random fault rarely falls into the millisecond between two statements of a handler. So the
//! sweep runs each call without faults, lists its *steps* (messages and writes), and plans a case
//! for each step and each *deviation*, such as a crash. This file decides which of a search's
//! cases come from that plan, and which stay random.
//!
//! The plan depends only on runs without faults, so every shard and every rerun makes the same one.
//! A case from the plan is *swept*, and its seed encodes its position there. A *hold* is a
//! deviation that delays a step while another call runs.
//!
//! - `calls`: the calls to sweep, traced in runs without faults
//! - `steps`: the steps of one call
//! - `deviation`: the case for one step
//! - `plan`: the order of all cases
//!
//! A *journey*, the recorded requests of a user's script, has its own plan, which
//! `requests::journey_sweep` builds from these parts.

pub(crate) mod calls;
pub(crate) mod deviation;
pub(crate) mod plan;
pub(crate) mod steps;

use crate::requests::judge::SerialJudge;
use calls::TracedCalls;
use explorer::Data;
use plan::Plan;
use service::Processes;
use service::scenario::ServiceCase;
use service::scenario::sweep::{Size, Sweep, anchors_of, fault_length, position, seed_at, step_of};
use service::{Service, Test};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use world::parts::Breakage;
use world::{FaultKind, Kind, Origin, Seed};

/// A test's sweep. Planning takes several runs, so it waits until the first case is needed.
pub(crate) struct SystemSweep {
    engine: Arc<Processes>,
    /// The judge of `[requests]`, or `None` if the test has client programs instead.
    judge: Option<Arc<SerialJudge>>,
    mix: Mix,
    plan: OnceLock<Plan>,
}

impl SystemSweep {
    pub(crate) fn new(
        engine: Arc<Processes>,
        judge: Option<Arc<SerialJudge>>,
        test: &Test,
    ) -> Self {
        let mix = match test.servers() {
            _ if judge.is_some() => Mix::REQUESTS,
            Some(_) => Mix::CLUSTER,
            None => Mix::CLIENTS,
        };
        Self { engine, judge, mix, plan: OnceLock::new() }
    }

    /// Returns the plan. The first call makes the runs without faults that it needs.
    fn plan(&self, service: &Service) -> &Plan {
        self.plan.get_or_init(|| {
            let calls = match &self.judge {
                Some(judge) => Some(calls::of_requests(service, &self.engine, judge)),
                None => calls::of_clients(service, &self.engine)
                    .map(|list| TracedCalls { list, unswept: Vec::new() }),
            };

            // A system that fails without faults gets only random cases, which report that.
            Plan::new(service, calls.unwrap_or_default())
        })
    }
}

impl Sweep for SystemSweep {
    fn size(&self, service: &Service) -> Size {
        let cases = self.plan(service).case_count();
        Size { cases, seeds: self.mix.search_length(cases) }
    }

    fn unswept(&self) -> &[String] {
        self.plan.get().map_or(&[], |plan| &plan.unswept)
    }

    /// Returns the seed of the search's case with this index, if that case is swept.
    ///
    /// # Errors
    /// If the case is random, returns how many random cases precede it.
    fn seed(&self, service: &Service, index: u64) -> Result<Seed, u64> {
        let mix = self.mix;
        if index < mix.lead {
            return Err(index);
        }

        // Once the plan is used up, every further case is random.
        let planned = self.plan(service).case_count();
        let swept_before = mix.swept_before(index).min(planned);
        let swept_after = mix.swept_before(index.saturating_add(1)).min(planned);

        if swept_after > swept_before {
            Ok(seed_at(swept_before))
        } else {
            Err(index - swept_before)
        }
    }

    fn case(&self, service: &Service, seed: Seed) -> Option<ServiceCase> {
        let position = position(seed)?;
        let case = self.plan(service).case(service, position)?;
        Some(ServiceCase { seed, ..case })
    }

    /// Returns a saved case's deviation at every step that its call has now. After an edit, the
    /// saved case may pass only because its bug has moved to another step.
    fn other_steps(&self, service: &Service, saved: &ServiceCase) -> Vec<ServiceCase> {
        // Only `[requests]` names its calls, so only there can we find the same ones again.
        if self.judge.is_none() {
            return Vec::new();
        }

        let planned = (0..).map_while(|position| self.case(service, seed_at(position)));
        most_similar(saved, || planned.collect())
    }
}

/// Returns the `planned` cases that differ from a swept one only in their step.
pub(crate) fn most_similar(
    saved: &ServiceCase,
    planned: impl FnOnce() -> Vec<ServiceCase>,
) -> Vec<ServiceCase> {
    let Some(saved_step) = step_of(saved) else { return Vec::new() };
    let outline = Outline::of(saved);
    let mut similar = planned();
    similar.retain(|case| Outline::of(case) == outline);

    // The caller may try only the first few. So steps on the saved step's machine come first, and
    // among them those that do the same, such as `send COMMIT`.
    similar.sort_by_key(|case| {
        let step = step_of(case)?;
        Some((step.machine != saved_step.machine, step.does != saved_step.does))
    });
    similar
}

/// A swept case apart from its step: its requests, and its fault or hold.
#[derive(PartialEq)]
struct Outline {
    requests: Vec<Data>,
    fault_kind: Option<FaultKind>,
    fault_length: Option<Duration>,
    breakage: Option<Breakage>,
    /// The fault or the call that its first anchor ties to the step. `None` for a hold.
    anchored: Option<Origin>,
    /// That anchor's delay, which is the length of a hold.
    delay: Option<Duration>,
}

impl Outline {
    fn of(case: &ServiceCase) -> Self {
        let fault = case.faults.first();
        let anchor = anchors_of(case).next();

        Self {
            requests: case.calls.iter().map(|call| call.op.clone()).collect(),
            fault_kind: fault.map(|fault| fault.kind.kind()),
            fault_length: fault.and_then(fault_length),
            breakage: case.faults.iter().find_map(|fault| match fault.kind {
                Kind::Break { breakage, .. } => Some(outline_of(breakage)),
                _ => None,
            }),
            anchored: anchor.and_then(|anchor| anchor.places),
            delay: anchor.map(|anchor| anchor.delay),
        }
    }
}

/// Keeps of an error only its status, and whether it repeats. The shrinker lowers the `repeats` of
/// a saved case, and the rest follows the test's settings.
fn outline_of(breakage: Breakage) -> Breakage {
    match breakage {
        Breakage::Answer { status, repeats, .. } => Breakage::Answer {
            status,
            repeats: repeats.min(1),
            lasts: Duration::ZERO,
            only_dependencies: false,
        },
        other => other,
    }
}

/// How a search mixes its cases. It keeps random ones, because only those have several faults.
#[derive(Clone, Copy)]
struct Mix {
    /// The number of random cases at its start.
    lead: u64,
    /// The number of swept cases in a row. After the lead, streaks and gaps alternate.
    streak: u64,
    /// The number of random cases between two streaks.
    gap: u64,
}

impl Mix {
    /// For `[requests]`: swept, swept, random, and so on.
    const REQUESTS: Self = Self { lead: 0, streak: 2, gap: 1 };

    /// For client programs, whose random cases have many operations and so keep a larger share. The
    /// lead spares a very short search the cost of planning.
    const CLIENTS: Self = Self { lead: 4, streak: 1, gap: 1 };

    /// For a cluster. It is built to survive a single short fault, so few of its cases are swept.
    const CLUSTER: Self = Self { lead: 16, streak: 1, gap: 7 };

    /// Returns how many cases before this index are swept, if the plan never ends.
    fn swept_before(self, index: u64) -> u64 {
        let mixed = index.saturating_sub(self.lead);
        let period = self.streak + self.gap;
        mixed / period * self.streak + (mixed % period).min(self.streak)
    }

    /// Returns the length of the shortest search that has this many swept cases.
    fn search_length(self, swept: u64) -> u64 {
        let random_between = swept.saturating_sub(1) / self.streak * self.gap;
        self.lead + swept + random_between
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_suggested_campaign_is_the_shortest_with_all_cases() {
        for mix in [Mix::CLIENTS, Mix::REQUESTS, Mix::CLUSTER] {
            for cases in 1..50 {
                let length = mix.search_length(cases);

                assert_eq!(mix.swept_before(length), cases);
                assert_eq!(mix.swept_before(length - 1), cases - 1);
            }
        }
    }
}
