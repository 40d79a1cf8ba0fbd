//! Workloads whose operations conflict. Most rare bugs need a few operations of the right types on
//! one key, and a read that shows the damage. This module never constructs operations: it draws
//! them from the scenario's proptest strategy, and selects among them by their `Debug` text.

use super::space::Space;
use crate::case::erased::{AnyCase, AnyConfig, AnyOp};
use crate::generate::seeds::campaign_of;
use crate::generate::{Choices, SeededChoices, unfitted_ops};
use std::collections::BTreeMap;

/// The features of an operation that can be inferred from its `Debug` text.
#[derive(Clone, Copy, PartialEq, Debug)]
struct Traits {
    /// A hash of the text without its numbers and strings.
    variant: u64,
    /// A hash of its first number or string, which is most often its key.
    key: Option<u64>,
    /// The count of its numbers and strings. Reads tend to have the fewest.
    values: usize,
}

impl Traits {
    fn of(text: &str) -> Self {
        let (mut rest, mut frame, mut key, mut values) = (text, String::new(), None, 0);
        while let Some(start) = rest.find(|c: char| c == '"' || c == '-' || c.is_ascii_digit()) {
            frame.push_str(&rest[..start]);
            let end = match rest[start..].split_at(1) {
                ("\"", string) => string.find('"').map(|end| end + 1),
                (_, number) => number.find(|c: char| !c.is_ascii_digit()),
            };
            let (value, after) = rest[start..].split_at(end.map_or(rest.len() - start, |n| n + 1));
            // A node's id, such as `n2`, is not a key.
            let is_node =
                frame.strip_suffix('n').is_some_and(|start| !start.ends_with(char::is_alphabetic));
            if values == 0 && !is_node {
                key = Some(campaign_of(value));
            }
            (rest, values) = (after, values + 1);
        }
        frame.push_str(rest);
        Self { variant: campaign_of(&frame), key, values }
    }
}

/// Operations to select from. Many cases share one pool, because drawing it is slow.
pub(super) struct Pool {
    ops: Vec<(AnyOp, Traits)>,
    /// Each variant, with the number of its operations.
    variants: Vec<(u64, usize)>,
    /// The variant of each operation that looks like a read. A variant can appear more than once.
    reads: Vec<u64>,
    /// The positions in `ops` of each class, in order.
    classes: BTreeMap<Class, Vec<usize>>,
}

/// A set of a pool's operations: those of one variant, or of any, that have such a key.
type Class = (Option<u64>, Keyed);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Keyed {
    Any,
    With(Option<u64>),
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

/// The pool of the last scheduled case, with its key.
#[derive(Default)]
pub(super) struct CachedPool(Option<(u64, Pool)>);

impl CachedPool {
    /// Returns the pool with this key.
    pub(super) fn get(&mut self, space: &Space<'_>, key: u64) -> &Pool {
        self.0.take_if(|(cached, _)| *cached != key);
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
        let describe = |op: AnyOp| (op.clone(), Traits::of(&space.scenario.op_text(&op)));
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
                for keyed in [Keyed::Any, Keyed::With(traits.key)] {
                    classes.entry((variant, keyed)).or_default().push(at);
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
        // few.
        let (few, draws) = c.pick(&[(0, 0), (1, 3), (2, 3), (2, 3), (16, 1), (16, 1)]);
        let mut rarest = || (0..draws).map(|_| c.pick(&self.variants)).min_by_key(|(_, n)| *n);
        let favored: Vec<u64> = (0..few).filter_map(|_| Some(rarest()?.0)).collect();
        let (ends_with_read, reads_in_three) =
            c.pick(&[(false, 0), (true, 0), (true, 0), (true, 1)]);
        let variant = |nth| {
            let is_read = ends_with_read && nth == count || c.below(3) < reads_in_three;
            let among = if is_read { &self.reads } else { &favored };
            (!among.is_empty()).then(|| c.pick(among))
        };
        let variants: Vec<Option<u64>> = (1..=count).map(variant).collect();
        self.take(space, nodes, c.below(4) != 0, &variants, c)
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
        let updates: Vec<u64> = variants.filter(|variant| !self.reads.contains(variant)).collect();
        let one_key = c.below(4) != 0;
        if updates.is_empty() || c.below(4) == 0 {
            return (self.take(space, nodes, one_key, &vec![None; calls], c), calls);
        }
        let each = (3 * calls).div_ceil(4);
        let variant = |nth| Some(c.pick(if nth < each { &updates } else { &self.reads }));
        let variants: Vec<_> = (0..2 * each).map(variant).collect();
        (self.take(space, nodes, one_key, &variants, c), each)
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
        one_key: bool,
        variants: &[Option<u64>],
        c: &mut SeededChoices,
    ) -> Vec<AnyOp> {
        let size = self.ops.len();
        let (mut stock, mut key) = (Stock { pool: self, taken: vec![false; size] }, None);
        let take = |&variant: &Option<u64>| {
            let start = c.below(size as u64) as usize;
            // An operation without a key fits any.
            let fitting = [(variant, Keyed::With(key)), (variant, Keyed::With(None))];
            let at = (key.and_then(|_| stock.next(start, &fitting)))
                .or_else(|| stock.next(start, &[(variant, Keyed::Any)]))
                .or_else(|| stock.next(start, &[(None, Keyed::Any)]))?;

            let (mut op, traits) = self.ops[at].clone();
            (stock.taken[at], key) = (true, key.or(traits.key).filter(|_| one_key));
            space.scenario.fit(&mut op, nodes);
            Some(op)
        };
        variants.iter().map_while(take).collect()
    }
}

/// Makes a case's calls contend for one key.
pub(super) fn hot_key(space: &Space<'_>, case: &mut AnyCase, c: &mut SeededChoices) {
    let count = case.calls.len();
    let pool = Pool::new(space, 1 + 8 * count, c);
    let ops = pool.take(space, &case.nodes, true, &vec![None; count], c);
    replace_ops(space, case, ops);
}

/// Replaces the operations of a case's calls, unless the scenario rejects the result.
fn replace_ops(space: &Space<'_>, case: &mut AnyCase, ops: Vec<AnyOp>) {
    let before = case.calls.clone();
    case.calls.iter_mut().zip(ops).for_each(|(call, op)| call.op = op);
    if !space.scenario.valid(case) {
        case.calls = before;
    }
}

#[cfg(test)]
mod tests {
    use super::Traits;

    #[test]
    fn the_first_value_is_the_key_and_no_value_changes_the_variant() {
        let [put, other_value, other_key, get] = [
            r#"Put { key: "größe", value: Some(-1) }"#,
            r#"Put { key: "größe", value: Some(20) }"#,
            r#"Put { key: "鍵", value: Some(3) }"#,
            r#"Get { key: "größe" }"#,
        ]
        .map(Traits::of);
        assert_eq!(put, other_value);
        assert!(put.variant == other_key.variant && put.key != other_key.key);
        assert!(put.variant != get.variant && put.key == get.key);
        assert_eq!((put.values, get.values), (2, 1));
        assert_eq!(Traits::of("Read(k7)").key, Traits::of("Write(k7, 1)").key);
    }

    #[test]
    fn some_operations_have_no_key() {
        for text in ["Acquire", "Remove(n2)", ""] {
            assert_eq!(Traits::of(text).key, None, "{text}");
        }
        for unfinished in ["\"", "Say(\"é", "-", "7"] {
            assert_eq!(Traits::of(unfinished).values, 1, "{unfinished}");
        }
    }
}
