//! Checks that skipping equivalent schedules loses no outcome, by comparing a sweep that skips them
//! with one that does not, on generated protocols.

use super::*;
use crate::case::protocol::Protocol;
use crate::run::scenario::{Run, Scenario};
use crate::run::shape::Shape;
use checkers::Verdict;
use node::{Cx, Node, NodeId, RequestId, Rng, Step, StepId, mix};
use proptest::prelude::{Just, Strategy};
use std::collections::BTreeMap;
use std::time::Duration;
use world::{FaultKind, Faults};

/// The number of messages and timers that can follow from one another.
const MAX_HOPS: u8 = 2;

/// One of two nodes that run a random program. Its records, messages and results all depend on the
/// inputs that it has handled, so that different runs have different outcomes.
struct Generated {
    program: u64,
    other: NodeId,
    state: u64,
    step: Option<StepId>,
}

impl Generated {
    /// Runs the handler with this number: up to three effects, and the reply to `request`.
    fn handle(&mut self, handler: u64, hops: u8, request: Option<RequestId>, cx: &mut Cx<Self>) {
        let rng = &mut Rng::at(self.program, [handler, hops.into()]);
        self.state = mix(self.state, handler);
        let (state, count) = (self.state, rng.below(4));
        let reply_at = rng.below(count + 1);
        for nth in 0..=count {
            if let Some(request) = request.filter(|_| nth == reply_at) {
                cx.reply(request, state);
            }
            match rng.below(11) {
                _ if nth == count => {}
                0 | 1 => cx.persist(state),
                2 => cx.force(state),
                3 => cx.snapshot(vec![state]),
                4 | 5 if hops < MAX_HOPS => cx.send(self.other, (hops + 1, state)),
                6 if hops < MAX_HOPS => cx.set_timer(Duration::from_millis(30), hops + 1),
                7 => cx.cancel_timer(1),
                8 | 9 => match self.step.take() {
                    Some(step) => cx.complete(step, Step::Ok(state)),
                    None => self.step = Some(cx.invoke(0)),
                },
                _ => cx.mark("mark"),
            }
        }
    }
}

impl Node for Generated {
    type Config = u32;
    type Op = u8;
    type Ret = u64;
    type Msg = (u8, u64);
    type Record = u64;
    type Timer = u8;

    fn new(me: NodeId, program: &u32) -> Self {
        Self { program: (*program).into(), other: NodeId(1 - me.0), state: 0, step: None }
    }

    fn on_start(&mut self, log: &[u64], cx: &mut Cx<Self>) {
        self.state = log.iter().copied().fold(0, mix);
        if !log.is_empty() {
            self.handle(0, MAX_HOPS - 1, None, cx);
        }
    }

    fn on_request(&mut self, request: RequestId, _: u8, cx: &mut Cx<Self>) {
        self.handle(1, 0, Some(request), cx);
    }

    fn on_message(&mut self, _: NodeId, (hops, state): (u8, u64), cx: &mut Cx<Self>) {
        self.state = mix(self.state, state);
        self.handle(2, hops, None, cx);
    }

    fn on_timer(&mut self, hops: u8, cx: &mut Cx<Self>) {
        self.handle(3, hops, None, cx);
    }
}

struct Program {
    program: u32,
    faults: Faults,
    /// A hash of the nodes' memories and logs at the end of the latest run.
    last_state: Mutex<u64>,
}

impl Scenario for Program {
    type Node = Generated;

    fn name(&self) -> String {
        "generated".into()
    }

    fn shape(&self) -> Shape {
        Shape { faults: self.faults, ..Shape::default() }
    }

    fn op(&self) -> impl Strategy<Value = u8> {
        Just(0)
    }

    fn cluster(&self, _: &Shape) -> impl Strategy<Value = Vec<u32>> {
        Just(vec![self.program; 2])
    }

    fn check(&self, run: &Run<'_, Generated>) -> Verdict {
        let memory = |id| run.state(id).map_or(0, |node| node.state);
        let states = run.ids().map(|id| run.durable(id).iter().copied().fold(memory(id), mix));
        *self.last_state.lock().expect("no panic") = states.fold(0, mix);
        Verdict::Holds
    }
}

/// Sweeps one workload of three calls up to a depth. Returns the number of cases, and the faults of
/// the first case with each outcome: a history, and the nodes' final states.
fn outcomes(scenario: &Program, depth: usize, prunes: bool) -> (u64, BTreeMap<u64, String>) {
    let narrow = CaseOptions::default();
    let protocol = Protocol::new(scenario, None);
    let runner = Runner::new(&protocol);
    let space = Space::new(runner, &narrow);
    let workloads = vec![Workload::nth(0, scenario.program.into())];
    let (sweep, mut cursor) = (Sweep::of(runner, &space, workloads, prunes), Cursor::default());
    let (mut cases, mut outcomes) = (0, BTreeMap::new());
    while sweep.reach(runner, &narrow, cases + 1, &|| false) > Some(cases) {
        let case = sweep.case(runner, &space, cases, &mut cursor);
        if case.faults.len() > depth {
            break;
        }
        let history = runner.sketch(&case).1.history;
        let state = *scenario.last_state.lock().expect("no panic");
        let outcome = history.iter().map(|event| event.content).fold(state, mix);
        outcomes.entry(outcome).or_insert_with(|| format!("{:?}", case.faults));
        cases += 1;
    }
    (cases, outcomes)
}

/// Compares both sweeps on some programs, each with at most `kinds` random kinds of faults.
fn compare(programs: impl Iterator<Item = u32>, kinds: usize, depth: usize) {
    let (mut pruned_cases, mut all_cases, mut missed) = (0, 0, Vec::new());
    for program in programs {
        let rng = &mut Rng::new(program.into());
        let pick = |_| deviations::KINDS[rng.below(deviations::KINDS.len() as u64) as usize];
        let faults = Faults::of(&(0..kinds).map(pick).collect::<Vec<_>>());
        let scenario = &Program { program, faults, last_state: Mutex::default() };
        let ((few, pruned), (all, whole)) =
            (outcomes(scenario, depth, true), outcomes(scenario, depth, false));
        let first = whole.iter().find(|(outcome, _)| !pruned.contains_key(outcome));
        missed.extend(first.map(|(_, case)| format!("program {program}: {case}")));
        (pruned_cases, all_cases) = (pruned_cases + few, all_cases + all);
    }
    assert!(missed.is_empty(), "pruning loses the outcomes of:\n{}", missed.join("\n"));
    assert!(pruned_cases * 4 < all_cases * 3, "{pruned_cases} of {all_cases} cases");
}

#[test]
#[ignore = "slow"]
fn pruning_loses_no_outcome_of_one_deviation() {
    compare(0..100, 40, 1);
    compare(0..300, 2, 1);
}

#[test]
#[ignore = "slow"]
fn pruning_loses_no_outcome_of_two_deviations() {
    compare((0..120).chain([1216]), 3, 2);
}

#[test]
#[ignore = "slow"]
fn pruning_loses_no_outcome_of_three_deviations() {
    compare((0..25).chain([121]), 2, 3);
}

#[test]
fn power_losses_discard_every_possible_number_of_records() {
    for program in 0..50 {
        let faults = Faults::of(&[FaultKind::PowerLoss]);
        let scenario = &Program { program, faults, last_state: Mutex::default() };
        let narrow = CaseOptions::default();
        let protocol = Protocol::new(scenario, None);
        let runner = Runner::new(&protocol);
        let space = Space::new(runner, &narrow);
        let workloads = [Workload::nth(0, program.into())];
        let tree = Tree { runner, space: &space, workloads: &workloads, prunes: true };
        let root = Cursor::default().schedule(tree, 0, &|_| unreachable!("a root has no parent"));
        let outline = runner.sketch(&root.case).1;
        let outcome = |deviation: &Deviation| runner.sketch(&root.with(deviation).case).1.inputs;
        let listed = deviations::list(tree, &root, &outline, FaultKind::PowerLoss);
        // Any other id must give the logs that a listed one gives. Starts record their logs.
        let logs = |deviation: &Deviation| -> Vec<u64> {
            let starts = outcome(deviation).into_iter().filter(|input| input.is_start);
            starts.map(|start| start.content).collect()
        };
        let known: Vec<_> = listed.iter().map(logs).collect();
        for Deviation { position, place, kind, .. } in &listed {
            for id_offset in 1000..1008 {
                let (position, place, kind) = (*position, place.clone(), kind.clone());
                let other = Deviation { position, place, kind, id_offset };
                assert!(known.contains(&logs(&other)), "program {program}: {:?}", other.place);
            }
        }
    }
}
