//! Sources of choices for the generator: a seed, or a fuzzer's bytes.

use crate::case::erased::test_runner;
use node::{NodeId, mix};
use proptest::test_runner::TestRunner;
use std::time::Duration;

/// A source of choices.
pub(crate) trait Choices {
    /// Returns a number below `bound`, which must be at least 1.
    fn below(&mut self, bound: u64) -> u64;

    /// Returns the proptest runner with which to generate the next operation or configuration.
    fn runner(&mut self) -> &mut TestRunner;

    fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.below(all.len() as u64) as usize]
    }

    /// Returns true with a probability of `chance` in 1,000. Always false once a fuzzer's bytes run
    /// out.
    fn per_mille(&mut self, chance: u64) -> bool {
        self.below(1000) >= 1000 - chance
    }

    /// Returns a duration up to `most`, roughly log-uniform.
    fn span(&mut self, most: Duration) -> Duration {
        let shift = self.below(10) as u32;
        Duration::from_micros(1 + self.below((most.as_micros() as u64 >> shift).max(1)))
    }

    /// Returns a duration up to `most`, usually long enough to affect several messages.
    fn long_span(&mut self, most: Duration) -> Duration {
        let shift = self.below(4) as u32;
        Duration::from_micros(1 + self.below((most.as_micros() as u64 >> shift).max(1)))
    }

    fn moment(&mut self, before: Duration) -> Duration {
        Duration::from_micros(self.below((before.as_micros() as u64).max(1)))
    }

    fn node(&mut self, nodes: usize) -> NodeId {
        NodeId(self.below(nodes as u64) as u16)
    }

    /// Returns a sender and a receiver, at least one of them a node. Machine ids below `nodes` are
    /// nodes, and the rest are clients.
    fn link(&mut self, nodes: usize, machines: usize) -> (NodeId, NodeId) {
        let node = self.node(nodes);
        let among = self.pick(&[nodes, machines]);
        let other = match self.node(among) {
            same if same == node => NodeId((same.0 + 1) % machines as u16),
            other => other,
        };
        if self.below(2) == 0 { (node, other) } else { (other, node) }
    }
}

pub(crate) struct SeededChoices {
    key: u64,
    drawn: u64,
    runner: TestRunner,
}

impl SeededChoices {
    pub(crate) fn new(key: u64) -> Self {
        Self { key, drawn: 0, runner: test_runner(key) }
    }
}

impl Choices for SeededChoices {
    fn below(&mut self, bound: u64) -> u64 {
        self.drawn += 1;
        ((u128::from(mix(self.key, self.drawn)) * u128::from(bound)) >> 64) as u64
    }

    fn runner(&mut self) -> &mut TestRunner {
        &mut self.runner
    }
}

/// Choices read from a fuzzer's bytes. Once they run out, every choice is zero.
pub(super) struct ByteChoices<'a> {
    rest: &'a [u8],
    picked: u64,
    runner: TestRunner,
}

impl<'a> ByteChoices<'a> {
    pub(super) fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes, picked: 0, runner: test_runner(0) }
    }

    fn take(&mut self) -> u64 {
        let Some((first, rest)) = self.rest.split_first() else { return 0 };
        self.rest = rest;
        u64::from(*first)
    }
}

impl Choices for ByteChoices<'_> {
    fn below(&mut self, bound: u64) -> u64 {
        let mut value = 0;
        let mut reach = 1u64;
        while reach < bound {
            value = value << 8 | self.take();
            reach = reach.saturating_mul(256);
        }
        value % bound
    }

    /// Seeds a new runner from two bytes and a counter. Without the counter, repeated bytes would
    /// repeat values that must be unique.
    fn runner(&mut self) -> &mut TestRunner {
        let small = self.take() << 8 | self.take();
        self.picked += 1;
        self.runner = test_runner(self.picked << 16 | small);
        &mut self.runner
    }
}
