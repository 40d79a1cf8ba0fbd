//! Finds out [`Why`] a case fails, by running it without each of its parts, and with random
//! continuations.

use super::certainty;
use super::replay::place;
use crate::case::erased::AnyCase;
use crate::case::runner::Runner;
use crate::generate::alternative_faults;
use crate::report::story::{operation, terse, time};
use crate::report::why::{Futures, Nearest, Part, Turning, Why, Without};
use crate::run::outcome::{Outcome, Record};
use crate::run::watch::Turn;
use crate::shrink::{drop_call, simpler};
use checkers::Verdict;
use history::sort::SortIndirectly as _;
use node::{Map, NodeId, mix};
use world::parts::split_history;
use world::{EventKind, Fault, Kind, Origin, Place, TraceEvent, describe_with};

/// The number of random continuations to try from each branch point. A continuation replays the
/// failing run up to that point, and then goes on with a new seed and new faults.
const CONTINUATIONS: u32 = 200;
/// The maximum number of branch points.
const BRANCH_POINTS: usize = 40;
/// The maximum total of steps in all continuations.
const MAX_STEPS: u64 = 60_000_000;

/// Explains a failing case. Returns `None` if it does not fail.
pub(crate) fn explain(runner: Runner<'_>, case: &AnyCase) -> Option<Why> {
    let (outcome, record) = record(runner, case);
    let anomaly = outcome.verdict.anomaly()?.clone();
    let names = runner.scenario().machine_names(case);
    let probe = Probe { runner, case, signature: anomaly.signature(), names: &names };
    let (parts, nearest) = probe.changes(&record.events);
    if runner.sees_syscalls() {
        let (futures, turning) = certainty::bisect(runner, case, &anomaly, &record.events);
        return Some(Why {
            anomaly,
            parts,
            nearest,
            futures,
            turning,
            events: record.events,
            names,
        });
    }
    let futures = probe.futures(outcome.steps);
    let rise = |pair: &[Futures]| pair[1].share() - pair[0].share();
    let steepest = futures.windows(2).max_by(|a, b| rise(a).total_cmp(&rise(b)));
    let turning = steepest.filter(|pair| rise(pair) >= 0.2);
    let turning = turning.map(|pair| Turning { before: pair[0], after: pair[1] });
    Some(Why { anomaly, parts, nearest, futures, turning, events: record.events, names })
}

/// Records a run, without its attached history.
fn record(runner: Runner<'_>, case: &AnyCase) -> (Outcome, Record) {
    let (outcome, mut record) = runner.record(case);
    record.events.truncate(split_history(&record.events).0.len());
    (outcome, record)
}

struct Probe<'a> {
    runner: Runner<'a>,
    case: &'a AnyCase,
    signature: String,
    names: &'a [String],
}

impl Probe<'_> {
    /// Reruns the case with each call or fault removed in turn, and with faults replaced by simpler
    /// ones. Returns the result of each removal, and the nearest passing run.
    fn changes(&self, events: &[TraceEvent]) -> (Vec<Part>, Option<Nearest>) {
        let (mut parts, mut passing) = (Vec::new(), Vec::new());
        let is_expensive = self.runner.sees_syscalls();
        let start = |origin| events.iter().position(|event| event.origin == Some(origin));
        let mut note = |change: String, case: AnyCase, origin| {
            let without = self.classify(&case);
            if without == Without::Passes {
                passing.push((change, case, start(origin)));
            }
            without
        };
        for (index, call) in self.case.calls.iter().enumerate() {
            let (mut fewer, origin) = (self.case.clone(), Origin::Call(call.id));
            drop_call(&mut fewer, index..index + 1);
            let client = self.name(self.case.client_node(call.client));
            // A client that is a program chooses its operation during the run.
            let invoked = start(origin).filter(|_| is_expensive).map(|at| events[at].text.clone());
            let op = invoked.unwrap_or_else(|| self.runner.scenario().op_text(&call.op));
            let what = format!("{client}: {}", operation(events, &op));
            let is_last =
                self.case.calls[index + 1..].iter().all(|later| later.client != call.client);
            let without = match is_last || !self.runner.scenario().has_counted_calls() {
                true => note(format!("without {what}"), fewer, origin),
                false => Without::Impossible,
            };
            parts.push((start(origin), Part { what, without }));
        }
        for (index, fault) in self.case.faults.iter().enumerate() {
            let (mut fewer, origin) = (self.case.clone(), Origin::Fault(fault.id));
            fewer.faults.remove(index);
            let what = self.fault(fault, &fault.kind, events);
            let without = note(format!("without {what}"), fewer, origin);
            for kind in simpler(&fault.kind).into_iter().filter(|_| !is_expensive) {
                let mut milder = self.case.clone();
                let change = format!("with a milder fault, {}", self.fault(fault, &kind, events));
                milder.faults[index].kind = kind;
                note(change, milder, origin);
            }
            parts.push((start(origin), Part { what, without }));
        }
        for (id, text) in self.runner.scenario().own_faults(&self.case.nodes) {
            let (mut fewer, origin) = (self.case.clone(), Origin::Fault(id));
            self.runner.scenario().remove_own_fault(&mut fewer.nodes, id);
            let event = start(origin).map(|index| &events[index]);
            let what = event.map_or(text, |event| format!("{}: {}", time(event.at), event.text));
            let without = note(format!("without {what}"), fewer, origin);
            parts.push((start(origin), Part { what, without }));
        }
        for (what, nodes) in self.runner.scenario().unusual_settings(&self.case.nodes) {
            let without = self.classify(&AnyCase { nodes, ..self.case.clone() });
            parts.push((Some(0), Part { what, without }));
        }
        // Prefer runs that keep all calls: removing a call may only hide the failure from the
        // clients.
        let keeps_calls = |case: &AnyCase| case.calls.len() == self.case.calls.len();
        if is_expensive {
            parts.sort_dyn_by_key(|(start, _)| start.unwrap_or(usize::MAX));
            // Recording is slow, and a run differs soon after the start of the part that it lacks.
            passing.sort_dyn_by_key(|(_, case, start)| (keeps_calls(case), *start));
            passing.drain(..passing.len().saturating_sub(1));
        }
        let compared = passing
            .into_iter()
            .map(|(change, case, _)| (keeps_calls(&case), self.compare(change, events, &case)));
        let nearest = compared.rev().max_by_key(|(keeps, nearest)| (*keeps, nearest.first));
        (parts.into_iter().map(|(_, part)| part).collect(), nearest.map(|(_, nearest)| nearest))
    }

    fn name(&self, node: NodeId) -> String {
        self.names.get(node.index()).cloned().unwrap_or_default()
    }

    /// Describes a fault by what it hit in this run. `kind` may be a simpler replacement.
    fn fault(&self, fault: &Fault, kind: &Kind, events: &[TraceEvent]) -> String {
        let what = describe_with(kind, |node| self.name(node));
        match &fault.place {
            Place::Message(address) if !self.runner.sees_syscalls() => {
                let is_message = |event: &&TraceEvent| {
                    let at = (event.peer, event.node, event.origin, event.nth);
                    at == (Some(address.from), address.to, Some(address.origin), address.nth)
                };
                let message = events.iter().find(is_message).map_or("a message", |event| {
                    event.dropped().map_or(&*event.text, |(_, message)| message)
                });
                let (from, to) = (self.name(address.from), self.name(address.to));
                format!("{}, from {from} to {to}: {what}", terse(message))
            }
            Place::Call(id) => {
                let call = self.case.calls.iter().find(|call| call.id == *id);
                let client = call.map(|call| self.case.nodes.len() as u16 + call.client);
                let client = client.map_or(String::new(), |client| self.name(NodeId(client)));
                format!("{client}: {what}")
            }
            Place::At(_) | Place::Effect { .. } | Place::Message(_) => {
                let strikes = |event: &TraceEvent| {
                    (event.what, event.origin) == (EventKind::Fault, Some(Origin::Fault(fault.id)))
                };
                let Some(index) = events.iter().position(strikes) else {
                    return format!("{}: {what}", place(fault));
                };
                let (at, node) = (time(events[index].at), self.name(events[index].node));
                let what = match self.runner.sees_syscalls() {
                    true => certainty::describe_fault(&fault.place, events, index, self.names),
                    false => what,
                };
                if what.contains(&node) {
                    format!("{at}: {what}")
                } else {
                    format!("{at}, {node}: {what}")
                }
            }
        }
    }

    fn classify(&self, case: &AnyCase) -> Without {
        if !self.runner.scenario().can_run(case) {
            return Without::Impossible;
        }
        match self.runner.for_shrinking().judge(case).verdict {
            Verdict::Holds => Without::Passes,
            Verdict::Unknown(why) => Without::Otherwise(why),
            Verdict::Violated(anomaly) if anomaly.signature() == self.signature => Without::Same,
            Verdict::Violated(anomaly) => Without::Otherwise(anomaly.signature()),
        }
    }

    fn compare(&self, change: String, events: &[TraceEvent], case: &AnyCase) -> Nearest {
        let passing = record(self.runner.for_contrast(), case).1.events;
        let same = |(a, b): &(&TraceEvent, &TraceEvent)| {
            (a.at, a.node, a.what, &a.text) == (b.at, b.node, b.what, &b.text)
        };
        let first = events.iter().zip(&passing).take_while(same).count();
        Nearest { change, first, events: passing }
    }

    /// Measures how many random continuations fail the same way, bisecting toward the step at which
    /// that share jumps.
    fn futures(&self, steps: u64) -> Vec<Futures> {
        let each = MAX_STEPS / (steps.max(1) * BRANCH_POINTS as u64);
        let each = u32::try_from(each).unwrap_or(CONTINUATIONS).min(CONTINUATIONS);
        // A run this long is a livelock, and its continuations would be too expensive.
        if steps < 2 || each < 20 {
            return Vec::new();
        }
        let mut known = Map::new();
        for step in [1, steps] {
            known.insert(step, self.continue_from(step, steps, each));
        }
        while known.len() < BRANCH_POINTS {
            let pairs = known.values().zip(known.values().skip(1));
            let apart = pairs.filter(|(a, b)| b.step - a.step > 1);
            let rise = |(a, b): &(&Futures, &Futures)| b.share() - a.share();
            let widest = apart.max_by(|a, b| {
                rise(a).total_cmp(&rise(b)).then((a.1.step - a.0.step).cmp(&(b.1.step - b.0.step)))
            });
            let Some((before, after)) = widest else { break };
            let step = before.step.midpoint(after.step);
            known.insert(step, self.continue_from(step, steps, each));
        }
        known.into_values().collect()
    }

    /// Runs `tried` random continuations from one step.
    fn continue_from(&self, step: u64, steps: u64, tried: u32) -> Futures {
        let scenario = self.runner.scenario();
        let fails = |future: &u32| {
            let seed = mix(mix(self.case.seed.0, step), u64::from(*future));
            let schedule = alternative_faults(scenario, self.case, seed);
            let turn = Turn { after: step, seed, links: schedule.links, faults: schedule.faults };
            let run = self.runner.with_step_limit(steps * 20).branching(&turn).judge(self.case);
            run.verdict.anomaly().is_some_and(|anomaly| anomaly.signature() == self.signature)
        };
        let failed = (0..tried).filter(fails).count() as u32;
        let events = self.runner.with_step_limit(step).record(self.case).1.events.len();
        Futures { step, events, failed, tried }
    }
}
