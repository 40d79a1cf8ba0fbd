//! The state of one simulated node.

use crate::fault::Edge;
use crate::model::adversary::Host;
use crate::model::disk::Disk;
use crate::model::origin::OriginId;
use node::{Context, Dice, Effect, Incarnation, Node, NodeId, RequestId};
use std::collections::VecDeque;
use std::panic::Location;

/// What a node is told.
#[repr(u64)] // aligns the message, which is then copied in whole words
pub(super) enum Input<N: Node> {
    Request(RequestId, N::Op),
    Message(NodeId, N::Msg),
    Timer(N::Timer),
}

/// What waits for a node that cannot go on.
pub(super) enum Waiting<N: Node> {
    Input(Input<N>, OriginId),
    /// A timer has run out. What waits before it may still cancel it.
    Timer(u64),
}

pub(super) struct ArmedTimer<T> {
    pub(super) key: u64,
    pub(super) timer: T,
    pub(super) origin: OriginId,
}

/// An effect behind a slow sync or a pause.
pub(super) struct Queued<N: Node> {
    pub(super) effect: Effect<N>,
    pub(super) place: &'static Location<'static>,
    pub(super) origin: OriginId,
    /// The faults that are placed on it, if what was due before it has struck.
    pub(super) due: Option<Vec<(Edge, usize)>>,
}

/// One machine of the cluster.
pub(super) struct SimNode<N: Node> {
    /// The process; none while it is down.
    pub(super) node: Option<N>,
    pub(super) incarnation: Incarnation,
    pub(super) disk: Disk<N::Record>,
    pub(super) host: Host,
    pub(super) timers: Vec<ArmedTimer<N::Timer>>,
    /// Effects that wait, the next one last.
    pub(super) effects: Vec<Queued<N>>,
    pub(super) inputs: VecDeque<Waiting<N>>,
    pub(super) syncing: bool,
    /// Grows with every sync: the end of an earlier one is void.
    pub(super) syncs: u32,
    /// Faults that strike when the sync is done.
    pub(super) after_sync: Vec<usize>,
    pub(super) steps: u32,
    /// When and for what it ran last, and how often in a row.
    last: (u64, u64, u64),
}

/// What becomes of a node's remaining effects.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Flow {
    /// They go on.
    Running,
    /// They wait, with what arrives meanwhile.
    Blocked,
    /// The process has ended, and they with it.
    Dead,
}

const NODE_DICE: u64 = 0x6e6f_6465_6469_6365;

impl<N: Node> SimNode<N> {
    pub(super) fn new(boot: OriginId) -> Self {
        Self {
            node: None,
            incarnation: 0,
            disk: Disk::new(),
            host: Host::new(boot),
            timers: Vec::new(),
            effects: Vec::new(),
            inputs: VecDeque::new(),
            syncing: false,
            syncs: 0,
            after_sync: Vec::new(),
            steps: 0,
            last: (u64::MAX, 0, 0),
        }
    }

    #[inline]
    pub(super) fn flow(&self) -> Flow {
        if self.node.is_none() {
            Flow::Dead
        } else if self.syncing || self.host.paused.is_some() {
            Flow::Blocked
        } else {
            Flow::Running
        }
    }

    /// A handler's context. Its dice are keyed by the life, the cause and the time, so that other
    /// causes' draws stay as they are; calls that have all three in common are counted.
    #[inline(always)]
    pub(super) fn context(&mut self, me: NodeId, now: u64, seed: u64, origin: u64) -> Context {
        self.last = match self.last {
            (at, cause, calls) if (at, cause) == (now, origin) => (at, cause, calls + 1),
            _ => (now, origin, 0),
        };
        let life = u64::from(me.0) << 32 | u64::from(self.incarnation);
        let key = seed ^ NODE_DICE ^ origin.rotate_left(17);
        let (now_nanos, wall_nanos) = self.host.clock.both(now);
        Context {
            me,
            incarnation: self.incarnation,
            now_nanos,
            wall_nanos,
            dice: Dice::at(key, [life ^ self.last.2 << 48, now]),
            next_step: self.steps,
            read_now: false,
            read_wall: false,
        }
    }
}
