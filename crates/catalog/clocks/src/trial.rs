//! Property tests for clocks. Each of four properties is checked separately on traces of a few
//! nodes.
//!
//! A trace is a list of steps: a node sends a message, a node receives any earlier message (so
//! messages are delayed, duplicated and lost), a wall clock jumps, or a node restarts. proptest
//! generates the traces and shrinks counterexamples.

use crate::{Clock, Close};
use proptest::prelude::{Strategy, prop_oneof};
use proptest::test_runner::{Config, RngAlgorithm, TestCaseError, TestError, TestRng, TestRunner};
use std::collections::BTreeMap;
use std::fmt;

/// A property of a logical clock.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Property {
    /// The clock condition: if a precedes b on one node, even across a restart, or if a sends the
    /// message that b receives, then a has the smaller timestamp. Every causal chain consists of
    /// such steps.
    Condition,
    /// No two events have the same timestamp, so the order is total.
    Total,
    /// A timestamp's wall time is not behind the local wall clock, and not ahead of the highest
    /// reading of any wall clock, except for the time that restarts reserve.
    Close,
    /// A message is rejected if and only if its timestamp is too far ahead.
    Refusal,
}

impl Property {
    /// All properties.
    pub const ALL: [Self; 4] = [Self::Condition, Self::Total, Self::Close, Self::Refusal];
}

/// A violated property, with a counterexample.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Violation {
    /// The property that is violated.
    pub property: Property,
    /// The offending events and the steps that led to them.
    pub counterexample: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}: {}", self.property, self.counterexample)
    }
}

/// The settings for testing a clock.
#[derive(Clone, Debug)]
pub struct Trial {
    /// The seed from which all traces are generated.
    pub seed: u64,
    /// The number of traces per property.
    pub cases: u32,
}

impl Default for Trial {
    fn default() -> Self {
        Self { seed: 7, cases: 2_000 }
    }
}

const NODES: usize = 3;
const STEPS: usize = 60;
/// The initial wall time, which is high enough for clocks to be set back.
const DAWN: u64 = 10_000;

/// One step of a trace.
#[derive(Clone, Copy, Debug)]
enum Step {
    /// A node sends a message.
    Tick { node: usize },
    /// A node receives the message of this tick, or of the last tick if the index is too high.
    Receive { node: usize, tick: usize },
    /// A node's wall clock jumps by this offset.
    Jump { node: usize, by: i64 },
    /// A node restarts and keeps only its reservation.
    Restart { node: usize },
    /// All wall clocks advance.
    Wait { by: u64 },
}

fn any_step() -> impl Strategy<Value = Step> {
    let node = 0..NODES;
    prop_oneof![
        4 => node.clone().prop_map(|node| Step::Tick { node }),
        4 => (node.clone(), 0..STEPS / 4).prop_map(|(node, tick)| Step::Receive { node, tick }),
        1 => (node.clone(), -2_000..2_000i64).prop_map(|(node, by)| Step::Jump { node, by }),
        1 => node.prop_map(|node| Step::Restart { node }),
        2 => (0..50u64).prop_map(|by| Step::Wait { by }),
    ]
}

/// A timestamped event.
struct Event<S> {
    node: usize,
    /// The local wall-clock reading.
    wall: u64,
    /// The highest reading of any wall clock so far.
    highest: u64,
    /// The number of restarts so far, of all nodes.
    restarts: u64,
    /// For a receive event, the index of its send event.
    sent: Option<usize>,
    /// `None` if the message was rejected.
    stamp: Option<S>,
}

/// Runs a trace and returns its events in a causal order.
fn run<C: Clock>(steps: &[Step]) -> Vec<Event<C::Stamp>> {
    let mut clocks: Vec<C> = (0..NODES).map(|node| C::start(node as u8, 0)).collect();
    let mut walls = [DAWN as i64; NODES];
    let (mut highest, mut restarts) = (0, 0);
    let mut ticks = Vec::new();
    let mut events: Vec<Event<C::Stamp>> = Vec::new();
    for step in steps {
        let (node, sent) = match *step {
            Step::Tick { node } => {
                ticks.push(events.len());
                (node, None)
            }
            Step::Receive { .. } if ticks.is_empty() => continue,
            Step::Receive { node, tick } => (node, Some(ticks[tick.min(ticks.len() - 1)])),
            Step::Jump { node, by } => {
                walls[node] = (walls[node] + by).max(0);
                continue;
            }
            Step::Restart { node } => {
                restarts += 1;
                clocks[node] = C::start(node as u8, clocks[node].reserved());
                continue;
            }
            Step::Wait { by } => {
                walls = walls.map(|wall| wall + by as i64);
                continue;
            }
        };
        let wall = walls[node] as u64;
        highest = wall.max(highest);
        let stamp = match sent.and_then(|sent| events[sent].stamp.clone()) {
            Some(stamp) => clocks[node].receive(wall, stamp),
            None => Some(clocks[node].tick(wall)),
        };
        events.push(Event { node, wall, highest, restarts, sent, stamp });
    }
    events
}

fn condition<C: Clock>(events: &[Event<C::Stamp>]) -> Result<(), String> {
    let mut last: BTreeMap<usize, &C::Stamp> = BTreeMap::new();
    for Event { node, sent, stamp, .. } in events {
        let Some(stamp) = stamp else { continue };
        if let Some(before) = last.insert(*node, stamp).filter(|before| *before >= stamp) {
            return Err(format!("n{node} issued timestamp {stamp:?} after {before:?}"));
        }
        let cause = sent.and_then(|sent| events[sent].stamp.as_ref());
        if let Some(cause) = cause.filter(|cause| *cause >= stamp) {
            return Err(format!("n{node} received timestamp {cause:?}, but then issued {stamp:?}"));
        }
    }
    Ok(())
}

fn total<C: Clock>(events: &[Event<C::Stamp>]) -> Result<(), String> {
    let mut stamped: BTreeMap<&C::Stamp, usize> = BTreeMap::new();
    for Event { node, stamp, .. } in events {
        let Some(stamp) = stamp else { continue };
        if let Some(other) = stamped.insert(stamp, *node) {
            return Err(format!("n{other} and n{node} both issued timestamp {stamp:?}"));
        }
    }
    Ok(())
}

fn close<C: Clock>(events: &[Event<C::Stamp>], claim: Close) -> Result<(), String> {
    for Event { node, wall, highest, restarts, stamp, .. } in events {
        let Some(stamp) = stamp else { continue };
        let (l, most) = (C::wall(stamp), highest + restarts * claim.block);
        if l < *wall {
            return Err(format!(
                "n{node} issued {stamp:?}, which is behind its wall clock, {wall}"
            ));
        }
        if l > most {
            return Err(format!("n{node} issued {stamp:?}, but no clock has passed {most}"));
        }
    }
    Ok(())
}

fn refusal<C: Clock>(events: &[Event<C::Stamp>], claim: Option<Close>) -> Result<(), String> {
    for Event { node, wall, sent, stamp, .. } in events {
        let Some(cause) = sent.and_then(|sent| events[sent].stamp.as_ref()) else { continue };
        let far = claim.is_some_and(|claim| C::wall(cause) > wall + claim.epsilon);
        if far == stamp.is_some() {
            let did = if far { "accepts" } else { "refuses" };
            return Err(format!("n{node} {did} timestamp {cause:?} at wall time {wall}"));
        }
    }
    Ok(())
}

impl Trial {
    /// Checks every property of the clock `C` and returns the violations.
    pub fn violations<C: Clock>(&self) -> Vec<Violation> {
        Property::ALL.into_iter().filter_map(|property| self.judge::<C>(property).err()).collect()
    }

    /// Checks one property. A property that the clock does not claim passes.
    ///
    /// # Errors
    ///
    /// Returns the violation, with a shrunk counterexample.
    pub fn judge<C: Clock>(&self, property: Property) -> Result<(), Violation> {
        let config = Config { cases: self.cases, failure_persistence: None, ..Config::default() };
        let mut seed = [0; 32];
        seed[..8].copy_from_slice(&self.seed.to_le_bytes());
        let rng = TestRng::from_seed(RngAlgorithm::ChaCha, &seed);
        let traces = proptest::collection::vec(any_step(), 1..=STEPS);
        let found = TestRunner::new_with_rng(config, rng).run(&traces, |steps| {
            let events = run::<C>(&steps);
            let judged = match property {
                Property::Condition => condition::<C>(&events),
                Property::Total => total::<C>(&events),
                Property::Close => C::close().map_or(Ok(()), |claim| close::<C>(&events, claim)),
                Property::Refusal => refusal::<C>(&events, C::close()),
            };
            judged.map_err(TestCaseError::fail)
        });
        found.map_err(|error| match error {
            TestError::Fail(reason, steps) => {
                Violation { property, counterexample: format!("{reason}; after {steps:?}") }
            }
            TestError::Abort(reason) => {
                Violation { property, counterexample: format!("no trace: {reason}") }
            }
        })
    }
}
