//! Workloads whose operations conflict. Most rare bugs need a few operations of the right types on
//! one key, and a read that shows the damage. This module never constructs operations: it draws
//! them from the scenario's proptest strategy, and selects among them by their `Debug` text.
//!
//! A *pool* holds the drawn operations. An operation's *variant* stands for its type, such as
//! `Put`, and its *key* for the object that it touches. Both are hashes: see [`OpTraits`].

use super::space::Space;
use crate::case::erased::{AnyCase, AnyConfig, AnyOp};
use crate::generate::{Choices, SeededChoices, unfitted_ops};
use crate::run::op_traits::OpTraits;
use std::collections::BTreeMap;

/// Operations to select from. Many cases share one pool, because drawing it is slow.
pub(super) struct Pool {
    ops: Vec<(AnyOp, OpTraits)>,
    /// Each variant, with the number of its operations.
    variants: Vec<(u64, usize)>,
    /// The variant of each operation that looks like a read. A variant can appear more than once.
    reads: Vec<u64>,
    /// The positions in `ops` of each class, in order.
    classes: BTreeMap<Class, Vec<usize>>,
}

/// A subset of a pool's operations.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Class {
    /// The operations' variant, or `None` for any.
    variant: Option<u64>,
    keyed: Keyed,
}

/// The key that the operations of a [`Class`] have.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Keyed {
    /// Any key, or none.
    Any,
    Without,
    With(u64),
}

/// Whether selected operations should contend for one key.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Keys {
    One,
    Any,
}

impl Keys {
    /// Returns `One` three times in four, and otherwise `Any`.
    fn draw(c: &mut SeededChoices) -> Self {
        if c.below(4) == 0 { Self::Any } else { Self::One }
    }
}

/// The operations of a pool that a case has not taken yet.
struct Stock<'a> {
    pool: &'a Pool,
    taken: Vec<bool>,
}

impl Stock<'_> {
    /// Returns the first free operation in these classes, from `start` on and wrapping around.
    fn next(&self, start: usize, classes: &[Class]) -> Option<usize> {
        let first_free = |class: &Class| {
            let members = self.pool.classes.get(class)?;
            let (before, after) = members.split_at(members.partition_point(|at| *at < start));
            after.iter().chain(before).copied().find(|at| !self.taken[*at])
        };
        classes.iter().filter_map(first_free).min_by_key(|at| (*at < start, *at))
    }
}

/// The size of a scheduled case's pool of operations, as a multiple of the number of calls.
const POOL_PER_CALL: usize = 12;
/// A favored kind of update is drawn about this many times as often as all others together.
const FAVORED_WEIGHT: usize = 5;

/// The pool of the last scheduled case, with the seed from which it was drawn.
#[derive(Default)]
pub(super) struct CachedPool(Option<(u64, Pool)>);

impl CachedPool {
    /// Returns the pool that is drawn from the seed `key`.
    pub(super) fn get(&mut self, space: &Space<'_>, key: u64) -> &Pool {
        if self.0.as_ref().is_some_and(|(cached, _)| *cached != key) {
            self.0 = None;
        }
        let (_, pool) = self.0.get_or_insert_with(|| {
            let size = POOL_PER_CALL * usize::from(space.shape.calls.max(1));
            (key, Pool::new(space, size, &mut SeededChoices::new(key)))
        });
        pool
    }
}

impl Pool {
    /// Draws a pool of `size` operations. `size` must be at least 1.
    pub(super) fn new(space: &Space<'_>, size: usize, c: &mut SeededChoices) -> Self {
        let describe = |op: AnyOp| (op.clone(), OpTraits::of(&space.scenario.op_text(&op)));
        let ops: Vec<_> = unfitted_ops(space.scenario, size, c).into_iter().map(describe).collect();
        let all = || ops.iter().map(|(_, traits)| traits);

        let mut variants: Vec<u64> = all().map(|traits| traits.variant).collect();
        variants.sort_unstable();
        let variants = variants.chunk_by(PartialEq::eq).map(|same| (same[0], same.len())).collect();

        let fewest = all().map(|traits| traits.values).min();
        let reads = all().filter(|traits| Some(traits.values) == fewest);
        let reads = reads.map(|traits| traits.variant).collect();

        let mut classes = BTreeMap::<Class, Vec<usize>>::new();
        for (at, traits) in all().enumerate() {
            for variant in [None, Some(traits.variant)] {
                for keyed in [Keyed::Any, traits.key.map_or(Keyed::Without, Keyed::With)] {
                    classes.entry(Class { variant, keyed }).or_default().push(at);
                }
            }
        }
        Self { ops, variants, reads, classes }
    }

    /// Selects `count` operations. They usually share one key, and are often limited to a few
    /// variants.
    pub(super) fn select(
        &self,
        space: &Space<'_>,
        nodes: &[AnyConfig],
        count: usize,
        c: &mut SeededChoices,
    ) -> Vec<AnyOp> {
        // Random cases already cover the common variants, so favor rare ones when picking only a
        // few. Each of the `few` favored variants is the rarest among `draws` random ones.
        let (few, draws) = c.pick(&[(0, 0), (1, 3), (2, 3), (2, 3), (16, 1), (16, 1)]);
        let mut rarest = || (0..draws).map(|_| c.pick(&self.variants)).min_by_key(|(_, n)| *n);
        let favored: Vec<u64> = (0..few).filter_map(|_| Some(rarest()?.0)).collect();

        // A final read reveals any lost or corrupt state. In some workloads, one in three of the
        // other operations is a read too.
        let (ends_with_read, reads_in_three) =
            c.pick(&[(false, 0), (true, 0), (true, 0), (true, 1)]);
        let variant = |nth| {
            let is_read = ends_with_read && nth == count || c.below(3) < reads_in_three;
            let among = if is_read { &self.reads } else { &favored };
            (!among.is_empty()).then(|| c.pick(among))
        };
        let variants: Vec<Option<u64>> = (1..=count).map(variant).collect();
        self.take(space, nodes, Keys::draw(c), &variants, c)
    }

    /// Selects operations for a case of `calls` calls: first updates, then reads. Also returns the
    /// index of the first read. A quarter of the time, all count as updates, so that they keep the
    /// mix of the scenario's strategy.
    pub(super) fn updates_and_reads(
        &self,
        space: &Space<'_>,
        nodes: &[AnyConfig],
        calls: usize,
        c: &mut SeededChoices,
    ) -> (Vec<AnyOp>, usize) {
        if space.scenario.has_sequence() {
            return (unfitted_ops(space.scenario, calls, c), calls);
        }
        let variants = self.variants.iter().map(|(variant, _)| *variant);
        let mut updates: Vec<u64> =
            variants.filter(|variant| !self.reads.contains(variant)).collect();
        let keys = Keys::draw(c);
        if updates.is_empty() || c.below(4) == 0 {
            return (self.take(space, nodes, keys, &vec![None; calls], c), calls);
        }

        // One kind of update may hide what another has lost, as a put does after an append. So in
        // half of the cases, one kind is far more common than the others.
        if c.below(2) == 0 {
            let favored = c.pick(&updates);
            updates.extend(vec![favored; FAVORED_WEIGHT * updates.len()]);
        }

        // The engine chooses the mix of updates and reads, so supply enough of each for three
        // quarters of the calls.
        let each = (3 * calls).div_ceil(4);
        let variant = |nth| Some(c.pick(if nth < each { &updates } else { &self.reads }));
        let variants: Vec<_> = (0..2 * each).map(variant).collect();
        (self.take(space, nodes, keys, &variants, c), each)
    }

    /// Replaces the operations of a case with conflicting ones selected from the pool.
    pub(super) fn contend(&self, space: &Space<'_>, case: &mut AnyCase, c: &mut SeededChoices) {
        if !space.scenario.has_sequence() {
            let ops = self.select(space, &case.nodes, case.calls.len(), c);
            replace_ops(space, case, ops);
        }
    }

    /// Takes one operation for each entry of `variants`, of that variant if the pool has one left.
    /// No operation is taken twice, because a scenario may need unique values.
    fn take(
        &self,
        space: &Space<'_>,
        nodes: &[AnyConfig],
        keys: Keys,
        variants: &[Option<u64>],
        c: &mut SeededChoices,
    ) -> Vec<AnyOp> {
        let size = self.ops.len();
        let mut stock = Stock { pool: self, taken: vec![false; size] };
        let mut shared_key = None;
        let mut ops = Vec::new();

        for &variant in variants {
            let start = c.below(size as u64) as usize;
            let class = |keyed| Class { variant, keyed };
            // Prefer an operation with both the variant and the shared key, then one with only the
            // variant, and then any. An operation without a key fits any key.
            let found = shared_key
                .and_then(|key| {
                    stock.next(start, &[class(Keyed::With(key)), class(Keyed::Without)])
                })
                .or_else(|| stock.next(start, &[class(Keyed::Any)]))
                .or_else(|| stock.next(start, &[Class { variant: None, keyed: Keyed::Any }]));
            let Some(at) = found else { break };

            let (mut op, traits) = self.ops[at].clone();
            stock.taken[at] = true;
            if keys == Keys::One {
                shared_key = shared_key.or(traits.key);
            }
            space.scenario.fit(&mut op, nodes);
            ops.push(op);
        }
        ops
    }
}

/// Makes a case's calls contend for one key.
pub(super) fn hot_key(space: &Space<'_>, case: &mut AnyCase, c: &mut SeededChoices) {
    let count = case.calls.len();
    let pool = Pool::new(space, 1 + 8 * count, c);
    let ops = pool.take(space, &case.nodes, Keys::One, &vec![None; count], c);
    replace_ops(space, case, ops);
}

/// Replaces the operations of a case's calls, unless the scenario rejects the result.
fn replace_ops(space: &Space<'_>, case: &mut AnyCase, ops: Vec<AnyOp>) {
    let before = case.calls.clone();
    for (call, op) in case.calls.iter_mut().zip(ops) {
        call.op = op;
    }
    if !space.scenario.valid(case) {
        case.calls = before;
    }
}
