//! The network between processes: the faults on each directed link, and which of them had an
//! effect.

use super::clock::RunClock;
use node::{NodeId, Rng, mix};
use node_runtime::Clock as _;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;
use world::{Direction, FaultKind, Faults, Network, parts};

/// What happens to one frame.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Fate {
    /// The transit time.
    pub(crate) takes: Duration,
    /// The slow-link fault that affects the frame.
    pub(crate) slow: Option<usize>,
    /// Whether a random fault delays it.
    pub(crate) delayed: bool,
    /// Whether the connection breaks, losing this frame and all behind it.
    pub(crate) lost: bool,
    /// Whether it is duplicated.
    pub(crate) twice: bool,
    /// Whether one of its bits is flipped.
    pub(crate) corrupt: bool,
}

struct Slow {
    fault: usize,
    from: NodeId,
    to: NodeId,
    by: Duration,
}

struct State {
    network: Network,
    rng: Rng,
    /// The active partitions. They behave as in the simulation.
    cuts: parts::Links,
    slow: Vec<Slow>,
    /// The paused nodes, with the responsible faults.
    stopped: BTreeMap<NodeId, usize>,
    /// The address of each running node.
    addresses: BTreeMap<NodeId, SocketAddr>,
    /// When a frame from each client was last duplicated.
    copied: BTreeMap<NodeId, u64>,
    /// The indices of the case's faults that had an effect.
    effective: BTreeSet<usize>,
    /// The kinds of random faults that had an effect.
    fates: Faults,
    /// The number of frames in flight.
    in_flight: usize,
    /// The number of frames delivered.
    arrived: u64,
}

/// A shared handle to all links of a cluster.
#[derive(Clone)]
pub(crate) struct Links {
    state: Rc<RefCell<State>>,
    pub(crate) clock: RunClock,
    servers: u16,
}

impl Links {
    pub(crate) fn new(network: &Network, seed: u64, servers: u16, clock: RunClock) -> Self {
        let state = State {
            network: network.clone(),
            rng: Rng::new(mix(seed, LINK_KEY)),
            cuts: parts::Links::new(network, seed, 0),
            slow: Vec::new(),
            stopped: BTreeMap::new(),
            addresses: BTreeMap::new(),
            copied: BTreeMap::new(),
            effective: BTreeSet::new(),
            fates: Faults::NONE,
            in_flight: 0,
            arrived: 0,
        };
        Self { state: Rc::new(RefCell::new(state)), clock, servers }
    }

    /// Sets a node's address, or `None` while it is down.
    pub(crate) fn place(&self, node: NodeId, address: Option<SocketAddr>) {
        let addresses = &mut self.state.borrow_mut().addresses;
        match address {
            Some(address) => addresses.insert(node, address),
            None => addresses.remove(&node),
        };
    }

    pub(crate) fn address(&self, node: NodeId) -> Option<SocketAddr> {
        self.state.borrow().addresses.get(&node).copied()
    }

    pub(crate) fn cut(&self, fault: usize, nodes: &[NodeId], direction: Direction) {
        self.state.borrow_mut().cuts.cut(fault, nodes, direction);
    }

    pub(crate) fn slow(&self, fault: usize, from: NodeId, to: NodeId, by: Duration) {
        self.state.borrow_mut().slow.push(Slow { fault, from, to, by });
    }

    /// Ends a partition or a slow link.
    pub(crate) fn lift(&self, fault: usize) {
        let state = &mut *self.state.borrow_mut();
        state.cuts.lift(fault);
        state.slow.retain(|slow| slow.fault != fault);
    }

    /// Records the fault that pauses a node, or `None` when it resumes.
    pub(crate) fn stopped(&self, node: NodeId, by: Option<usize>) {
        let stopped = &mut self.state.borrow_mut().stopped;
        match by {
            Some(fault) => stopped.insert(node, fault),
            None => stopped.remove(&node),
        };
    }

    /// Ends all network faults.
    pub(crate) fn heal(&self) {
        let state = &mut *self.state.borrow_mut();
        state.network = state.network.calm();
        state.cuts.heal();
        state.slow.clear();
    }

    /// Records that the fault with this index had an effect.
    pub(crate) fn effective(&self, fault: usize) {
        self.state.borrow_mut().effective.insert(fault);
    }

    /// Returns the indices of the case's faults that had an effect, and the kinds of random faults
    /// that had one.
    pub(crate) fn effects(&self) -> (BTreeSet<usize>, Faults) {
        let state = self.state.borrow();
        (state.effective.clone(), state.fates)
    }

    /// Returns the number of frames delivered.
    pub(crate) fn arrived(&self) -> u64 {
        self.state.borrow().arrived
    }

    /// Returns whether any frame is in flight.
    pub(crate) fn is_busy(&self) -> bool {
        self.state.borrow().in_flight > 0
    }

    /// Returns whether a frame from this client was duplicated at or after `since`.
    pub(crate) fn was_copied(&self, client: NodeId, since: u64) -> bool {
        self.state.borrow().copied.get(&client).is_some_and(|at| *at >= since)
    }

    /// Decides what happens to a frame that is being sent. `bare` frames (handshakes and empty
    /// frames) take time to arrive, but are exempt from random faults.
    pub(crate) fn leave(&self, from: NodeId, to: NodeId, bare: bool) -> Fate {
        let state = &mut *self.state.borrow_mut();
        state.in_flight += 1;
        let network = &state.network;
        let span = network.slowest.saturating_sub(network.fastest);
        let mut takes = network.fastest + below(&mut state.rng, span);
        let slow = state.slow.iter().find(|slow| (slow.from, slow.to) == (from, to));
        takes += slow.map_or(Duration::ZERO, |slow| slow.by);
        let mut fate = Fate { takes, slow: slow.map(|slow| slow.fault), ..Fate::default() };
        if !bare {
            fate.lost = state.rng.per_mille(network.loss);
            fate.twice = state.rng.per_mille(network.duplicate);
            fate.corrupt = state.rng.per_mille(network.corrupt);
            fate.delayed = state.rng.per_mille(network.delay);
            if fate.delayed {
                fate.takes += below(&mut state.rng, network.tail);
            }
        }
        fate
    }

    /// Records the arrival of a frame. Returns false if a partition drops it.
    pub(crate) fn arrive(&self, from: NodeId, to: NodeId, bare: bool, fate: Fate) -> bool {
        let state = &mut *self.state.borrow_mut();
        state.in_flight -= 1;
        if let Some(fault) = state.cuts.cut_by(from, to) {
            state.effective.insert(fault);
            return false;
        }
        if bare {
            return true;
        }
        state.arrived += 1;
        state.effective.extend(state.stopped.get(&to));
        state.effective.extend(fate.slow);
        for (injected, kind) in [
            (fate.delayed, FaultKind::Delay),
            (fate.lost, FaultKind::Loss),
            (fate.corrupt, FaultKind::Corrupt),
            (fate.twice, FaultKind::Duplicate),
        ] {
            if injected {
                state.fates.add(kind);
            }
        }
        if fate.twice && from.0 >= self.servers {
            state.copied.insert(from, parts::nanos(self.clock.now()));
        }
        true
    }

    /// Forgets frames that were in flight on a closed connection.
    pub(crate) fn gone(&self, frames: usize) {
        self.state.borrow_mut().in_flight -= frames;
    }
}

const LINK_KEY: u64 = 0x6c69_6e6b_6469_6365;

fn below(rng: &mut Rng, most: Duration) -> Duration {
    Duration::from_micros(rng.below(most.as_micros() as u64 + 1))
}
