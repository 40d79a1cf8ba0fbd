//! Says how far the search for races between system calls has come, and what it has left out.
//!
//! [`scenario::races`](crate::scenario::races) explains that search: its breakpoints, its single
//! steps, and its plan of schedules.

use super::not_exercised;
use crate::evidence::Fact;
use crate::evidence::rules::Searched;
use crate::execution;
use crate::kinds::UNTESTED_RACES;
use crate::scenario::races::Coverage;
use explorer::trace::plural;
use explorer::{Field, field};
use serde_json::{Value, json};
use world::FaultKind;

/// What a search's breakpoints have seen.
struct BreakpointTotals {
    /// The number of cases that have passed any.
    cases: u64,
    /// The highest number of distinct breakpoint locations in one case.
    places: u32,
}

impl Searched<'_> {
    /// Returns `None` if no case has passed a breakpoint.
    fn breakpoints(&self) -> Option<BreakpointTotals> {
        let mut totals = None;
        for (fact, count) in &self.totals.facts {
            if let Fact::Breakpoints { places } = fact {
                let totals = totals.get_or_insert(BreakpointTotals { cases: 0, places: 0 });
                totals.cases += count.cases;
                totals.places = totals.places.max(*places);
            }
        }
        totals
    }

    /// Returns the lines of a pass, given the progress of the test's plan.
    pub(crate) fn races(&self, plan: Option<Coverage>) -> Vec<Field> {
        let mut lines = Vec::new();
        if let Some(BreakpointTotals { cases, places }) = self.breakpoints() {
            let cases = plural(cases as usize, "case");
            let places = plural(places as usize, "place");
            let mut line = field!("races", "{cases} had breakpoints, at up to {places}");
            if let cut_short @ 1.. = self.totals.cases(&Fact::BreakpointsRanOut) {
                line.text += &format!(" · {cut_short} had them only for a part of the run");
            }
            lines.push(line);
        }

        lines.extend(plan.filter(|plan| plan.places > 0).map(describe_plan));
        if !lines.is_empty() {
            let except = match self.totals.cases(&Fact::SingleStepped) as usize {
                0 => String::new(),
                cases => format!(", except by single steps in {}", plural(cases, "case")),
            };
            lines.push(not_exercised(&format!("races on plain memory or in interpreters{except}")));
        }
        if self.totals.has(&Fact::OpaqueCode) {
            lines.push(not_exercised(
                "races on the atomics of an executable that can get no breakpoints, as when it has \
                 neither symbols nor unwind tables",
            ));
        }
        lines
    }

    /// Returns what [`Self::races`] says, as JSON.
    pub(crate) fn races_as_json(&self, plan: Option<Coverage>) -> Option<Value> {
        let BreakpointTotals { cases, places } = self.breakpoints()?;
        let plan = plan.map(
            |Coverage { places, depth, schedules, deeper, is_partial, has_unseen_accesses }| {
                json!({
                    "meetings": places,
                    "exhausted_depth": depth,
                    "schedules": schedules + deeper.unwrap_or(0),
                    "is_partial": is_partial,
                "has_unseen_accesses": has_unseen_accesses,
                })
            },
        );
        let cut_short = self.totals.cases(&Fact::BreakpointsRanOut);
        Some(json!({ "cases": cases, "places": places, "cut_short": cut_short, "plan": plan }))
    }

    /// Returns a line if the test should have had preemptions between instructions, but they are
    /// unavailable.
    pub(super) fn stepping_gap(&self) -> Option<Field> {
        let is_wanted = self.test.may_be_solo() || self.kinds.has(FaultKind::Pause);
        let gap = execution::stepping_gap()?;
        is_wanted.then(|| not_exercised(&format!("races between instructions: {gap}")))
    }

    /// Describes the races that no case can have met.
    pub(super) fn untested_races(&self) -> &'static str {
        match self.totals.has(&Fact::Stepped) {
            true => "two threads at once: one runs at a time, so memory orderings have no effect",
            false => UNTESTED_RACES,
        }
    }
}

fn describe_plan(plan: Coverage) -> Field {
    let Coverage { places, depth, schedules, deeper, is_partial, has_unseen_accesses } = plan;
    let gaps = [
        is_partial.then_some("long loops"),
        has_unseen_accesses
            .then_some("preemptions at loads and stores, which are plain instructions here"),
    ];
    let gaps = Vec::from_iter(gaps.into_iter().flatten());

    let tried = match (depth, deeper) {
        (0, None) => "the test is too long to try its schedules in order".to_owned(),
        (0, Some(tried)) => format!("{tried} were tried: more seeds would try the rest"),
        (_, deeper) => {
            let most = plural(depth, "preemption");
            let more = deeper.filter(|more| *more > 0);
            let more = more.map(|more| format!(", and {more} with {}", depth + 1));
            let all = if gaps.is_empty() { "all " } else { "" };
            format!(
                "tried {all}{schedules} schedules with up to {most}{}",
                more.unwrap_or_default()
            )
        }
    };
    let left_out = match gaps.is_empty() || depth == 0 {
        true => String::new(),
        false => format!(" · left out: {}", gaps.join("; ")),
    };
    field!("order", "threads meet at {} · {tried}{left_out}", plural(places, "place"))
}
