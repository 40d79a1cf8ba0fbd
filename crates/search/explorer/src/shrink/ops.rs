//! Simplifies the operations of a case, using only values that the scenario's proptest strategy can
//! generate. For example, if amounts start at 1, a failure with an amount of 0 is not a bug in the
//! protocol.
//!
//! Every candidate comes from a proptest value tree, and then passes through `Scenario::fit`:
//!
//! 1. If the case's seed drew the operation, its own tree is shrunk as proptest would.
//! 2. The operation is then replaced by similar but simpler ones from a pool of other trees. This
//!    also covers operations that came from a search strategy, a fuzzer or a file.

use super::Shrinker;
use crate::case::erased::{AnyCase, AnyOp, test_runner};
use crate::case::runner::Runner;
use crate::case::space::CaseSpace;
use crate::run::panic::catch;
use node::Rng;
use proptest::test_runner::TestRunner;
use std::collections::BTreeMap;

/// The number of operations that are drawn for the pool.
const DRAWS: usize = 512;
/// How many of the pool's operations are also simplified, and the maximum number of steps for each.
const SIMPLIFIED: (usize, usize) = (128, 48);
/// The maximum number of shrinking steps in an operation's own value tree.
const OWN_STEPS: usize = 256;
/// How many replacements to try for an operation: the most similar ones, and the simplest ones.
const TRIES: (usize, usize) = (24, 4);

/// An operation's `Debug` text, split into words and numbers.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Words(Vec<Word>);

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Word {
    Number(u128),
    Text(String),
}

impl Words {
    fn of(op: &AnyOp) -> Self {
        let text = format!("{op:?}");
        let words = text.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty());
        Self(words.map(|word| word.parse().map_or(Word::Text(word.into()), Word::Number)).collect())
    }

    /// Returns a key that sorts simpler operations first: fewer words, then smaller ones.
    fn complexity(&self) -> (usize, &[Word]) {
        (self.0.len(), &self.0)
    }

    /// Counts the words of `self` that differ from `other`. If both have the same length, compares
    /// them position by position. Otherwise counts the words outside their common prefix and
    /// suffix.
    fn distance(&self, other: &Self) -> usize {
        let (a, b) = (&self.0, &other.0);
        if a.len() == b.len() {
            return a.iter().zip(b).filter(|(a, b)| a != b).count();
        }
        let start = a.iter().zip(b).take_while(|(a, b)| a == b).count();
        let ends = a[start..].iter().rev().zip(b[start..].iter().rev());
        a.len() - start - ends.take_while(|(a, b)| a == b).count()
    }
}

/// Candidate operations, simplest first. Each was drawn from the scenario's strategy, or obtained
/// by simplifying one that was.
pub(super) struct Pool(Vec<(Words, AnyOp)>);

impl Pool {
    fn of(scenario: &dyn CaseSpace) -> Self {
        let (draw, mut runner, mut rng) = (scenario.op(), test_runner(0), Rng::new(0));
        let mut ops = Vec::new();
        for nth in 0..DRAWS {
            // A filtered strategy can panic when it finds no acceptable simplification.
            let _exhausted = catch(|| {
                let Ok(mut tree) = draw(&mut runner) else { return };
                ops.push(tree.current());
                for _ in 0..if nth < SIMPLIFIED.0 { SIMPLIFIED.1 } else { 0 } {
                    // Rejecting some steps leads to values in which only some parts are simple.
                    if !(rng.below(4) == 0 && tree.complicate() || tree.simplify()) {
                        return;
                    }
                    ops.push(tree.current());
                }
            });
        }
        let mut ops: Vec<_> = ops.into_iter().map(|op| (Words::of(&op), op)).collect();
        ops.sort_by(|(a, _), (b, _)| a.complexity().cmp(&b.complexity()));
        ops.dedup_by(|(_, a), (_, b)| a == b);
        Self(ops)
    }

    /// Returns operations that are simpler than `op`: first the simplest, then the most similar,
    /// and then a series of increasingly complex ones, in case the failure needs a large value.
    fn candidates(&self, op: &Words, similar: usize) -> Vec<AnyOp> {
        let count = self.0.partition_point(|(other, _)| other.complexity() < op.complexity());
        let (simplest, rest) = self.0[..count].split_at(count.min(TRIES.1));
        let mut nearest: Vec<_> = rest.iter().collect();
        nearest.sort_by_cached_key(|(other, _)| other.distance(op));
        nearest.truncate(similar);
        if rest.len() > similar {
            let lengths = rest.chunk_by(|(a, _), (b, _)| a.0.len() == b.0.len());
            // Take the largest operation of each shorter length. One of the same length as `op`
            // would be barely simpler.
            let shorter =
                lengths.filter_map(<[_]>::last).filter(|(last, _)| last.0.len() < op.0.len());
            nearest.extend(shorter.take(similar / 6));
            nearest
                .extend((1..=similar / 3).filter_map(|k| rest.get(rest.len() - (rest.len() >> k))));
        }
        simplest.iter().chain(nearest).map(|(_, op)| op.clone()).collect()
    }
}

/// Returns the generator's state before it drew each call's operation, for the operations that came
/// from the case's seed.
pub(super) fn own_draws(runner: Runner<'_>, case: &AnyCase) -> BTreeMap<u32, TestRunner> {
    let scenario = runner.scenario();
    let mut draws = BTreeMap::new();
    let shape = runner.simulator.shape();
    // A seed draws the cluster first, and then one operation after another.
    let (draw, mut state) = (scenario.op(), test_runner(case.seed.0));
    let _cluster = scenario.cluster(&shape, &mut state);
    for _ in 0..shape.calls {
        let before = state.clone();
        let Ok(mut op) = draw(&mut state).map(|tree| tree.current()) else { break };
        scenario.fit(&mut op, &case.nodes);
        for call in case.calls.iter().filter(|call| call.op == op) {
            draws.insert(call.id, before.clone());
        }
    }
    draws
}

impl Shrinker<'_> {
    /// Replaces the operation of a call by a simpler one that the scenario's strategy can generate.
    pub(super) fn simplify_op(&mut self, index: usize) {
        if self.runner.scenario().has_sequence() {
            return;
        }
        if let Some(state) = self.draws.get(&self.best.calls[index].id).cloned() {
            let _exhausted = catch(|| self.shrink_tree(index, state));
        }
        let is_expensive = !self.runner.properties.sees_effects;
        let similar = if is_expensive { TRIES.0 / 4 } else { TRIES.0 };
        while !self.is_exhausted() {
            let pool = self.pool.get_or_init(|| Pool::of(self.runner.scenario()));
            let now = Words::of(&self.best.calls[index].op);
            let mut candidates = pool.candidates(&now, similar).into_iter();
            let replaced = candidates.any(|op| {
                let case = self.with_op(index, op);
                Words::of(&case.calls[index].op).complexity() < now.complexity() && self.offer(case)
            });
            if !replaced {
                return;
            }
        }
    }

    /// Shrinks the value tree generated from `state`, and keeps each simpler value that still
    /// fails.
    fn shrink_tree(&mut self, index: usize, mut state: TestRunner) {
        let scenario = self.runner.scenario();
        let Ok(mut tree) = scenario.op()(&mut state) else { return };
        let mut fails = true;
        for _ in 0..OWN_STEPS {
            if self.is_exhausted() || !if fails { tree.simplify() } else { tree.complicate() } {
                return;
            }
            let case = self.with_op(index, tree.current());
            fails = case == self.best || self.fails(self.runner, &case).is_some();
            let [new, old] = [&case, &self.best].map(|case| Words::of(&case.calls[index].op));
            if fails && new.complexity() < old.complexity() {
                self.best = case;
            }
        }
    }

    fn with_op(&self, index: usize, mut op: AnyOp) -> AnyCase {
        let mut case = self.best.clone();
        self.runner.scenario().fit(&mut op, &case.nodes);
        case.calls[index].op = op;
        case
    }
}
