//! Extreme configurations, such as a very short timeout with a very long one, the fewest retries or
//! the smallest batch. Random cases rarely combine two of these.

use super::space::Space;
use crate::case::erased::{AnyCase, AnyConfig};
use crate::generate::{Choices, SeededChoices};
use node::mix;

/// The number of clusters to choose from.
const DRAWN: usize = 48;

/// Gives the nodes of a case other configurations, in which some numbers are small and some large.
/// Nodes keep their roles, so calls and faults keep their meaning.
pub(super) fn configure(space: &Space<'_>, case: &mut AnyCase, c: &mut SeededChoices) {
    let scenario = space.scenario;
    let layout = |nodes: &[AnyConfig]| {
        let entries = (0..case.clients.count).map(|client| scenario.entries(nodes, client));
        (scenario.losable(nodes), entries.collect::<Vec<_>>())
    };
    let (own, direction) = (layout(&case.nodes), c.below(u64::MAX));
    let drawn = (0..DRAWN).flat_map(|_| scenario.cluster(&space.shape, c.runner()));
    let alike = drawn.filter(|nodes| nodes.len() == case.nodes.len() && layout(nodes) == own);
    let farthest = alike.max_by_key(|nodes| reach(&format!("{:?}", nodes.last()), direction));
    let Some(nodes) = farthest else { return };
    let mut other = AnyCase { nodes, ..case.clone() };
    other.calls.iter_mut().for_each(|call| scenario.fit(&mut call.op, &other.nodes));
    if scenario.valid(&other) {
        *case = other;
    }
}

/// Scores the numbers in a text by their logarithms. `direction` is a seed that decides for each
/// number whether small or large values score higher, or neither.
fn reach(text: &str, direction: u64) -> i64 {
    let words = text.split(|c: char| !c.is_alphanumeric() && c != '.');
    let numbers = words.filter_map(|word| {
        let number: u32 = word.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()?;
        let seconds = word.trim_start_matches(|c: char| !c.is_alphabetic()) == "s";
        Some(u128::from(number) * if seconds { 1000 } else { 1 })
    });
    let sign = |nth| (mix(direction, nth) % 3) as i64 - 1;
    (0..).zip(numbers).map(|(nth, n)| sign(nth) * i64::from((n + 1).pow(3).ilog2())).sum()
}

#[test]
fn only_configurations_at_an_edge_are_the_farthest() {
    let texts = ["C { wait: 5ms }", "C { wait: 90ms }", "C { wait: 1.5s }"];
    let farthest = |direction| (0..3).max_by_key(|at| reach(texts[*at], direction));
    let chosen: node::Set<usize> = (0..20).filter_map(farthest).collect();
    assert_eq!(Vec::from_iter(chosen), [0, 2]);
}
