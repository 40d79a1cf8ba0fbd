//! Checks histories of a string in which many updates are unanswered and some are equal.

use crate::brute::brute_force;
use crate::common::{Timed, timed};
use crate::truth::{Dice, show};
use checkers::models::{KeyValue, KeyValueOp, KeyValueRet};
use checkers::{Method, Options, check, linearizable, linearizable_within, validate};
use history::History;

/// The size of a generated history.
struct Workload<'a> {
    calls: u64,
    /// The percentage of calls without an answer.
    unanswered: u64,
    /// The strings that are written.
    pieces: &'a [String],
}

/// The time between the points at which two calls take effect.
const GAP: u64 = 10;

/// Generates the calls of a linearizable history. About three overlap at any time.
fn correct_calls(workload: &Workload<'_>, dice: &mut Dice) -> Vec<Timed<KeyValueOp, KeyValueRet>> {
    let mut held = String::new();
    let mut calls = Vec::new();
    for nth in 0..workload.calls {
        let piece = workload.pieces[dice.below(workload.pieces.len() as u64) as usize].clone();
        let is_answered = dice.below(100) >= workload.unanswered;
        let takes_effect = is_answered || dice.below(2) == 0;
        let mut next = held.clone();
        let (op, ret) = match dice.below(5) {
            0 | 1 => (KeyValueOp::Get(String::new()), KeyValueRet::Value(held.clone())),
            2 => {
                next.clone_from(&piece);
                (KeyValueOp::Put(String::new(), piece), KeyValueRet::Done)
            }
            _ => {
                next.push_str(&piece);
                (KeyValueOp::Append(String::new(), piece), KeyValueRet::Done)
            }
        };
        if takes_effect {
            held = next;
        }

        // An unanswered call may take effect long after it began.
        let lead = if is_answered { 3 * GAP } else { 10 * GAP };
        let point = (nth + 10) * GAP;
        let from = point - dice.below(lead);
        calls.push((from, point + dice.below(3 * GAP), op, is_answered.then_some(ret)));
    }
    calls
}

/// Generates a history. If `is_spoiled`, one read returns another's result or one piece too many.
fn generate(
    workload: &Workload<'_>,
    is_spoiled: bool,
    dice: &mut Dice,
) -> History<KeyValueOp, KeyValueRet> {
    let mut calls = correct_calls(workload, dice);
    let mut reads: Vec<&mut String> = Vec::new();
    for (.., ret) in &mut calls {
        if let Some(KeyValueRet::Value(text)) = ret {
            reads.push(text);
        }
    }
    if is_spoiled && !reads.is_empty() {
        let mut wrong = reads[dice.below(reads.len() as u64) as usize].clone();
        if dice.below(2) == 0 {
            wrong += &workload.pieces[dice.below(workload.pieces.len() as u64) as usize];
        }
        let read = dice.below(reads.len() as u64) as usize;
        *reads[read] = wrong;
    }
    timed(&calls)
}

#[test]
fn every_method_agrees_with_brute_force() {
    // These pieces repeat, and a string splits into them in several ways.
    let pieces = ["", "a", "b", "ab", "aa", "c"].map(String::from);
    let mut violations = 0;
    for seed in 0..6000 {
        let mut dice = Dice(seed);
        let workload =
            Workload { calls: 2 + dice.below(6), unanswered: 25 * dice.below(3), pieces: &pieces };
        let history = generate(&workload, seed % 3 != 0, &mut dice);
        let holds = brute_force(&KeyValue, &history, usize::MAX);
        violations += u64::from(!holds);

        let context = || format!("seed {seed}:\n{}", show(&history));
        assert_eq!(linearizable(&KeyValue, &history).holds(), holds, "{}", context());
        for method in [Method::DepthFirst, Method::JustInTime] {
            let options = Options { method: Some(method), orders: true, ..Options::default() };
            let report = check(&KeyValue, &history, &options);
            assert_eq!(report.verdict.is_violated(), !holds, "{method:?}, {}", context());
            if holds {
                assert_eq!(validate(&KeyValue, &history, &report.orders), Ok(()), "{}", context());
            }
        }
    }
    assert!(violations > 1000, "{violations}");
}

#[test]
fn unanswered_appends_take_few_steps() {
    const STEPS: u64 = 100_000;
    let pieces: Vec<String> = (100..140).map(|value| format!("{value},")).collect();
    let mut violations = 0;
    for seed in 0..200 {
        let mut dice = Dice(seed);
        let workload = Workload { calls: 60, unanswered: 20 + dice.below(50), pieces: &pieces };
        let is_spoiled = seed % 4 == 0;
        let history = generate(&workload, is_spoiled, &mut dice);

        let verdict = linearizable_within(STEPS, &KeyValue, &history);
        let is_correct = verdict.holds() || is_spoiled && verdict.is_violated();
        assert!(is_correct, "seed {seed}: {verdict}\n{}", show(&history));
        violations += u64::from(verdict.is_violated());
    }
    assert!(violations > 25, "{violations}");
}
