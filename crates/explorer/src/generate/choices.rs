//! Sources of choices for the generator: a seed, or a fuzzer's bytes.

use crate::case::erased::test_runner;
use node::{NodeId, mix};
use proptest::test_runner::TestRunner;
use std::time::Duration;
use world::Seed;

/// The stream of seeds that a name stands for.
pub fn campaign_of(name: &str) -> u64 {
    name.bytes().fold(0x7472_6962_756e_616c, |hash, byte| mix(hash, byte.into()))
}

/// The seed of a campaign's case.
pub fn seed_of(campaign: u64, index: u64) -> Seed {
    Seed(mix(campaign, index))
}

/// Where choices come from.
pub(crate) trait Choices {
    /// A number below `bound`, which is at least 1.
    fn below(&mut self, bound: u64) -> u64;

    /// The runner that generates the next operation or configuration.
    fn runner(&mut self) -> &mut TestRunner;

    fn of<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.below(all.len() as u64) as usize]
    }

    /// Rarely true, and never where a fuzzer's bytes have ended.
    fn per_mille(&mut self, chance: u64) -> bool {
        self.below(1000) >= 1000 - chance
    }

    /// A span of time up to `most`, short ones as likely as long ones.
    fn span(&mut self, most: Duration) -> Duration {
        let shift = self.below(10) as u32;
        Duration::from_micros(1 + self.below((most.as_micros() as u64 >> shift).max(1)))
    }

    /// A span of time up to `most`, and seldom too short for a few messages to meet it.
    fn while_(&mut self, most: Duration) -> Duration {
        let shift = self.below(4) as u32;
        Duration::from_micros(1 + self.below((most.as_micros() as u64 >> shift).max(1)))
    }

    fn moment(&mut self, before: Duration) -> Duration {
        Duration::from_micros(self.below((before.as_micros() as u64).max(1)))
    }

    fn node(&mut self, nodes: usize) -> NodeId {
        NodeId(self.below(nodes as u64) as u16)
    }

    /// Sender and receiver, one of them a node: clients do not talk to each other. The first of all
    /// machines are the nodes.
    fn link(&mut self, nodes: usize, machines: usize) -> (NodeId, NodeId) {
        let node = self.node(nodes);
        let among = self.of(&[nodes, machines]);
        let other = match self.node(among) {
            same if same == node => NodeId((same.0 + 1) % machines as u16),
            other => other,
        };
        if self.below(2) == 0 { (node, other) } else { (other, node) }
    }
}

pub(crate) struct Stream {
    key: u64,
    drawn: u64,
    runner: TestRunner,
}

impl Stream {
    pub(crate) fn new(key: u64) -> Self {
        Self { key, drawn: 0, runner: test_runner(key) }
    }
}

impl Choices for Stream {
    fn below(&mut self, bound: u64) -> u64 {
        self.drawn += 1;
        ((u128::from(mix(self.key, self.drawn)) * u128::from(bound)) >> 64) as u64
    }

    fn runner(&mut self) -> &mut TestRunner {
        &mut self.runner
    }
}

/// A fuzzer's bytes. Where they end, every choice is the first one.
pub(super) struct Bytes<'a> {
    rest: &'a [u8],
    picked: u64,
    runner: TestRunner,
}

impl<'a> Bytes<'a> {
    pub(super) fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes, picked: 0, runner: test_runner(0) }
    }

    fn take(&mut self) -> u64 {
        let Some((first, rest)) = self.rest.split_first() else { return 0 };
        self.rest = rest;
        u64::from(*first)
    }
}

impl Choices for Bytes<'_> {
    fn below(&mut self, bound: u64) -> u64 {
        let mut value = 0;
        let mut reach = 1u64;
        while reach < bound {
            value = value << 8 | self.take();
            reach = reach.saturating_mul(256);
        }
        value % bound
    }

    /// Two bytes choose; equal ones choose differently each time, or values that must be unique
    /// would not be.
    fn runner(&mut self) -> &mut TestRunner {
        let small = self.take() << 8 | self.take();
        self.picked += 1;
        self.runner = test_runner(self.picked << 16 | small);
        &mut self.runner
    }
}
