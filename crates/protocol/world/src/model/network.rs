//! The links between machines: latency, random message faults, partitions and connections.

use super::clock::nanos;
use crate::case::{Network as Config, Profile};
use crate::fault::kind::Sides;
use crate::fault::{Address, Direction, Kind};
use node::{NodeId, Rng, mix};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// What happens to one message.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Fate {
    /// The normal latency, in nanoseconds.
    pub delay: u64,
    /// The extra delay caused by a fault, if any.
    pub late: Option<Late>,
    /// Whether the message is lost.
    pub lost: bool,
    /// Whether one of its bits is flipped.
    pub corrupt: bool,
    /// If the message is duplicated, the time that the duplicate takes to arrive, in nanoseconds.
    pub copy: Option<u64>,
}

/// An extra delay in nanoseconds. The variant is the kind of fault that causes it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Late {
    /// A long delay.
    Delay(u64),
    /// A short delay, enough for later messages to overtake.
    Reorder(u64),
}

struct Cut {
    fault: usize,
    sides: Sides,
    direction: Direction,
}

struct SlowLink {
    fault: usize,
    from: NodeId,
    to: NodeId,
    by: u64,
}

#[derive(Clone, Copy, Default)]
struct Stream {
    /// The connection's generation. Messages sent on an earlier one are lost.
    epoch: u32,
    /// The latest arrival time so far. Later messages cannot arrive before it.
    last: u64,
    /// The fault that broke the previous connection.
    broken_by: Option<usize>,
}

impl Stream {
    fn break_off(&mut self, by: Option<usize>) {
        *self = Self { epoch: self.epoch + 1, last: 0, broken_by: by };
    }
}

/// The state of all links in a cluster.
pub struct Network {
    fastest: u64,
    span: u64,
    tail: u64,
    /// The probability of a loss, out of 65,536. The next four fields use the same scale.
    loss: u64,
    duplicate: u64,
    delay: u64,
    reorder: u64,
    corrupt: u64,
    random: bool,
    key: u64,
    machines: usize,
    streams: Vec<Stream>,
    cuts: Vec<Cut>,
    slow: Vec<SlowLink>,
}

const FATE_KEY: u64 = 0x6e65_7477_6f72_6b21;

fn bound(per_mille: u16) -> u64 {
    u64::from(per_mille.min(1000)) * 65_536 / 1000
}

impl Network {
    /// Creates the links between `machines` machines.
    pub fn new(config: &Config, seed: u64, machines: usize) -> Self {
        let stream = config.profile == Profile::Stream;
        let streams =
            if stream { vec![Stream::default(); machines * machines] } else { Vec::new() };
        Self { machines, streams, ..Self::from_config(config, seed) }
    }

    /// Creates a network with these settings, and no connection state.
    pub fn from_config(config: &Config, seed: u64) -> Self {
        let fastest = nanos(config.fastest);
        let stream = config.profile == Profile::Stream;
        Self {
            fastest,
            span: nanos(config.slowest).saturating_sub(fastest) + 1,
            tail: nanos(config.tail),
            loss: bound(config.loss),
            duplicate: if stream { 0 } else { bound(config.duplicate) },
            delay: bound(config.delay),
            reorder: bound(config.reorder),
            corrupt: bound(config.corrupt),
            random: !config.fates().is_empty(),
            key: mix(seed, FATE_KEY),
            machines: 0,
            streams: Vec::new(),
            cuts: Vec::new(),
            slow: Vec::new(),
        }
    }

    /// Replaces the settings and the seed that decide what happens to future messages. Existing
    /// connections, partitions and slow links are kept.
    pub fn redraw(&mut self, config: &Config, seed: u64) {
        let Self { machines, streams, cuts, slow, .. } =
            std::mem::replace(self, Self::from_config(config, seed));
        (self.machines, self.streams) = (machines, streams);
        (self.cuts, self.slow) = (cuts, slow);
    }

    /// Replaces the seed that decides what happens to future messages.
    pub fn reseed(&mut self, seed: u64) {
        self.key = mix(seed, FATE_KEY);
    }

    /// Ends all random message faults, partitions and slow links.
    pub fn heal(&mut self) {
        self.random = false;
        self.cuts.clear();
        self.slow.clear();
    }

    /// Randomly chooses a message's latency and faults. The result depends only on the seed and the
    /// message's address, which the arguments make up.
    #[inline]
    pub fn fate(&self, from: NodeId, to: NodeId, origin: u64, nth: u32) -> Fate {
        let roll = self.roll(from, to, origin, nth);
        let mut fate = Fate { delay: self.latency(roll), ..Fate::default() };
        if self.random {
            self.draw_faults(roll, &mut fate);
        }
        fate
    }

    /// Returns whether there are no random message faults and no slow links.
    #[inline]
    pub(crate) fn is_calm(&self) -> bool {
        !self.random && self.slow.is_empty()
    }

    /// Returns the latency that a message has if no fault affects it.
    #[inline]
    pub(crate) fn calm_latency(&self, from: NodeId, to: NodeId, origin: u64, nth: u32) -> u64 {
        if self.span == 1 { self.fastest } else { self.latency(self.roll(from, to, origin, nth)) }
    }

    #[inline]
    fn roll(&self, from: NodeId, to: NodeId, origin: u64, nth: u32) -> u64 {
        let link = u64::from(from.0) << 48 | u64::from(to.0) << 32 | u64::from(nth);
        mix(self.key ^ origin.rotate_left(24), link)
    }

    #[inline]
    fn latency(&self, roll: u64) -> u64 {
        self.fastest + ((u128::from(roll) * u128::from(self.span)) >> 64) as u64
    }

    fn draw_faults(&self, roll: u64, fate: &mut Fate) {
        let mut rng = Rng::new(roll);
        let chances = rng.bits();
        let hit = |shift: u32, bound: u64| (chances >> shift & 0xffff) < bound;
        fate.lost = hit(0, self.loss);
        fate.late = if hit(16, self.delay) {
            Some(Late::Delay(rng.below(self.tail)))
        } else if hit(32, self.reorder) {
            Some(Late::Reorder(rng.below(self.tail / 10)))
        } else {
            None
        };
        if hit(48, self.duplicate) {
            let spread = if rng.below(2) == 0 { self.tail } else { self.span * 2 };
            let takes = self.fastest + rng.below(spread);
            // The duplicate can be lost too.
            fate.copy = (rng.bits() & 0xffff >= self.loss).then_some(takes);
        }
        fate.corrupt = rng.bits() & 0xffff < self.corrupt;
    }

    /// Returns whether the links are ordered connections.
    #[inline]
    pub fn is_stream(&self) -> bool {
        !self.streams.is_empty()
    }

    #[inline]
    fn stream(&mut self, from: NodeId, to: NodeId) -> Option<&mut Stream> {
        self.streams.get_mut(from.index() * self.machines + to.index()).filter(|_| from != to)
    }

    /// Queues a message on a stream, behind all earlier ones. Returns its arrival time and the
    /// connection's generation.
    pub fn enqueue(&mut self, from: NodeId, to: NodeId, at: u64) -> (u64, u32) {
        let Some(stream) = self.stream(from, to) else { return (at, 0) };
        stream.last = stream.last.max(at);
        (stream.last, stream.epoch)
    }

    /// Returns `Some` if the connection that a message was sent on (generation `epoch`) has since
    /// broken. The inner value is the index of the fault that broke it, if any. Always returns
    /// `None` for datagrams.
    #[inline]
    pub fn broken(&mut self, from: NodeId, to: NodeId, epoch: u32) -> Option<Option<usize>> {
        if !self.is_stream() {
            return None;
        }
        let stream = self.stream(from, to).filter(|stream| stream.epoch != epoch)?;
        Some(stream.broken_by)
    }

    /// Breaks the connection on which a message was lost. The messages in flight behind it are lost
    /// too, and messages sent from now on use a new connection.
    pub fn break_off(&mut self, from: NodeId, to: NodeId, epoch: u32) {
        if let Some(stream) = self.stream(from, to).filter(|stream| stream.epoch == epoch) {
            stream.break_off(None);
        }
    }

    /// Breaks all connections of a node whose process has ended.
    pub fn disconnect(&mut self, node: NodeId, by: Option<usize>) {
        for other in (0..self.machines as u16).map(NodeId) {
            for (from, to) in [(node, other), (other, node)] {
                if let Some(stream) = self.stream(from, to) {
                    stream.break_off(by);
                }
            }
        }
    }

    /// Starts a partition, and breaks the connections that cross it.
    pub fn cut(&mut self, fault: usize, nodes: &[NodeId], direction: Direction) {
        let cut = Cut { fault, sides: Sides::of(nodes), direction };
        for (link, stream) in self.streams.iter_mut().enumerate() {
            let (from, to) = (link / self.machines, link % self.machines);
            if cut.blocks(NodeId(from as u16), NodeId(to as u16)) {
                stream.break_off(Some(fault));
            }
        }
        self.cuts.push(cut);
    }

    /// Adds a delay to every message on a link.
    pub fn slow(&mut self, fault: usize, from: NodeId, to: NodeId, by: Duration) {
        self.slow.push(SlowLink { fault, from, to, by: nanos(by) });
    }

    /// Ends a partition or a slow link.
    pub fn lift(&mut self, fault: usize) {
        self.cuts.retain(|cut| cut.fault != fault);
        self.slow.retain(|slow| slow.fault != fault);
    }

    /// Returns whether any partition is active.
    pub fn has_cuts(&self) -> bool {
        !self.cuts.is_empty()
    }

    /// Lists what the partitions block among `machines`, as pairs of senders and receivers.
    pub fn blocked(&self, machines: &[NodeId]) -> Vec<[Vec<NodeId>; 2]> {
        let mut blocked = Vec::new();
        for cut in &self.cuts {
            let affected = machines.iter().filter(|machine| !cut.sides.bridges.contains(machine));
            let (inside, outside): (Vec<_>, Vec<_>) =
                affected.partition(|machine| cut.sides.cut_off.contains(machine));
            for [senders, receivers] in [[&inside, &outside], [&outside, &inside]] {
                // A partition treats all machines on one side alike.
                if let Some(from) = senders.first()
                    && let Some(to) = receivers.first()
                    && cut.blocks(*from, *to)
                {
                    blocked.push([senders.clone(), receivers.clone()]);
                }
            }
        }
        blocked
    }

    /// Returns a key that is equal for the machines that all partitions treat alike.
    pub fn sides_of(&self, machine: NodeId) -> impl Ord + use<> {
        let side = |Cut { sides, .. }: &Cut| {
            (sides.cut_off.contains(&machine), sides.bridges.contains(&machine))
        };
        Vec::from_iter(self.cuts.iter().map(side))
    }

    /// Iterates over the links that have a slow-link fault, each as its sender and its receiver.
    pub fn slow_links(&self) -> impl Iterator<Item = (NodeId, NodeId)> {
        self.slow.iter().map(|slow| (slow.from, slow.to))
    }

    /// Returns the index of the fault that partitions this link, if any.
    #[inline]
    pub fn cut_by(&self, from: NodeId, to: NodeId) -> Option<usize> {
        self.cuts.iter().find(|cut| cut.blocks(from, to)).map(|cut| cut.fault)
    }

    /// Returns the delay that slow-link faults add to this link.
    #[inline]
    pub fn slowness(&self, from: NodeId, to: NodeId) -> u64 {
        let slow = self.slow.iter().filter(|s| s.from == from && s.to == to);
        slow.fold(0, |sum, slow| sum.saturating_add(slow.by))
    }
}

impl Cut {
    fn blocks(&self, from: NodeId, to: NodeId) -> bool {
        self.sides.blocks(from, to, self.direction)
    }
}

/// A message fault that happened in a run. It is recorded with the message's address, so that a
/// case can list it as an explicit fault.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Drawn {
    /// The affected message.
    pub address: Address,
    /// The fault.
    pub kind: Kind,
}

impl Fate {
    /// Returns the faults that reproduce this fate when they are placed on the message.
    pub fn as_placed(&self) -> impl Iterator<Item = Kind> {
        let late = self.late.map(|late| match late {
            Late::Delay(by) => Kind::Delay { by: Duration::from_nanos(by) },
            Late::Reorder(by) => Kind::Reorder { by: Duration::from_nanos(by) },
        });
        let copy = self.copy.map(|takes| Kind::Duplicate { takes: Duration::from_nanos(takes) });
        let lost = self.lost.then_some(Kind::Loss);
        let corrupt = self.corrupt.then_some(Kind::Corrupt);
        [lost, corrupt, late, copy].into_iter().flatten()
    }

    /// Changes this fate to include a fault that the case places on the message.
    pub fn place(&mut self, kind: &Kind) {
        match kind {
            Kind::Loss => self.lost = true,
            Kind::Corrupt => self.corrupt = true,
            Kind::Delay { by } => self.late = Some(Late::Delay(nanos(*by))),
            Kind::Reorder { by } => self.late = Some(Late::Reorder(nanos(*by))),
            Kind::Duplicate { takes } => self.copy = Some(nanos(*takes)),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_blocked_sides_have_exactly_the_links_that_are_cut() {
        let machines = Vec::from_iter((0..5).map(NodeId));
        for direction in [Direction::Both, Direction::Into, Direction::OutOf] {
            let mut network = Network::from_config(&Config::default(), 0);
            // Machine 2 is listed twice, and so is a bridge.
            network.cut(0, &[0, 1, 2, 2].map(NodeId), direction);
            network.cut(1, &[NodeId(4)], Direction::Into);
            let blocked = network.blocked(&machines);

            for from in &machines {
                for to in &machines {
                    let is_blocked = blocked.iter().any(|[senders, receivers]| {
                        senders.contains(from) && receivers.contains(to)
                    });
                    let is_cut = network.cut_by(*from, *to).is_some();
                    assert_eq!(is_blocked, is_cut, "{from} to {to}, {direction:?}");
                }
            }
        }
    }
}
