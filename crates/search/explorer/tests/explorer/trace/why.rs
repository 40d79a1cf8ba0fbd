//! Tests explanations and state snapshots, on a case in which a power loss discards a backup's
//! unforced writes before a read.

use super::pair::{Op, Pair, Pairs};
use super::{at, case};
use checkers::Verdict;
use explorer::any::Commands as _;
use explorer::why::{Part, Without};
use explorer::{Repro, Run, Scenario, Shape, judge};
use history::Outcome;
use node::NodeId;
use std::path::Path;
use world::{CaseOf, EventKind, Faults, Kind};

fn pairs() -> impl Scenario<Node = Pair> {
    // Without faults, all random continuations behave the same.
    Pairs { name: "pair", shape: Shape { faults: Faults::NONE, ..Shape::default() }, check }
}

fn check(run: &Run<'_, Pair>) -> Verdict {
    let operations = run.history().operations();
    let added =
        operations.iter().filter_map(|operation| match (operation.op, &operation.outcome) {
            (Op::Add { amount }, Outcome::Ok(_)) => Some(*amount),
            _ => None,
        });
    let added: u32 = added.sum();
    let short = operations.iter().any(|operation| {
        let read = matches!(operation.op, Op::Read);
        read && matches!(&operation.outcome, Outcome::Ok(sum) if **sum < added)
    });
    if short { Verdict::violated("pair", "lost", "an amount is gone") } else { Verdict::Holds }
}

fn text(case: &CaseOf<Pair>) -> String {
    let outcome = judge(&pairs(), case);
    let lost = checkers::Anomaly::new("pair", "lost", "");
    let anomaly = outcome.verdict.anomaly().unwrap_or(&lost);
    Repro::open(anomaly, outcome.digest, case.clone()).to_text().expect("a case")
}

fn power_loss() -> CaseOf<Pair> {
    let kind = Kind::PowerLoss { nodes: vec![NodeId(0), NodeId(1)], down: super::ms(30) };
    case(vec![(at(20), kind)])
}

#[test]
fn why_finds_required_parts_and_the_decisive_step() {
    let why = pairs().why(Path::new("pair"), &text(&power_loss())).expect("a repro");
    let why = why.expect("it fails");
    let without = |part: &Part| part.without.clone();
    // Either of the two additions is enough to cause the failure, so neither is required.
    let expected = [Without::Same, Without::Same, Without::Passes, Without::Passes];
    assert_eq!(why.parts.iter().map(without).collect::<Vec<_>>(), expected, "{:?}", why.parts);

    let nearest = why.nearest.expect("a run that passes");
    assert_eq!(why.events[nearest.first].what, EventKind::Fault);
    assert_eq!(why.events[..nearest.first], nearest.events[..nearest.first]);

    let turning = why.turning.expect("a point of no return");
    assert_eq!((turning.before.failed, turning.after.failed), (0, turning.after.tried));
    let sealed = &why.events[turning.before.events..turning.after.events];
    assert!(sealed.iter().any(|event| event.what == EventKind::Fault), "{sealed:?}");
}

#[test]
fn a_case_that_passes_has_no_why() {
    let why = pairs().why(Path::new("pair"), &text(&case(Vec::new()))).expect("a repro");
    assert!(why.is_none(), "{why:?}");
}

#[test]
fn a_look_sees_states_and_logs_change() {
    let seen = pairs().look(Path::new("pair"), &text(&power_loss())).expect("a repro");
    let backup = seen.iter().filter(|seen| seen.node == NodeId(1));
    let states: Vec<_> = backup.map(|seen| (seen.state.as_deref(), seen.added.len())).collect();
    let sum = |sum: u32| format!("Pair {{ sum: {sum} }}");
    let (none, five, twelve) = (sum(0), sum(5), sum(12));
    assert_eq!(
        states,
        [(Some(&*none), 0), (Some(&*five), 0), (Some(&*twelve), 0), (None, 0), (Some(&*five), 1)]
    );
    let primary: Vec<_> = seen.iter().filter(|seen| seen.node == NodeId(0)).collect();
    let forced: Vec<&String> = primary.iter().flat_map(|seen| &seen.added).collect();
    assert!(forced[0].contains("amount: 5"), "{forced:?}");
}
