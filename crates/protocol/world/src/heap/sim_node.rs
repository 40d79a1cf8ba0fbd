//! The state of one simulated node.

use crate::fault::Edge;
use crate::model::adversary::Host;
use crate::model::disk::Disk;
use crate::model::origin::OriginId;
use node::{Context, Effect, Incarnation, Node, NodeId, RequestId, Rng};
use std::collections::VecDeque;
use std::panic::Location;

/// An event for one of a node's handlers.
#[repr(u64)] // aligns the message, which is then copied in whole words
pub(super) enum Input<N: Node> {
    Request(RequestId, N::Op),
    Message(NodeId, N::Msg),
    Timer(N::Timer),
}

/// An event that is queued while its node is blocked.
pub(super) enum Waiting<N: Node> {
    Input(Input<N>, OriginId),
    /// The key of an expired timer. An event that is ahead in the queue may still cancel the timer.
    Timer(u64),
}

pub(super) struct ArmedTimer<T> {
    pub(super) key: u64,
    pub(super) timer: T,
    pub(super) origin: OriginId,
}

/// An effect that is waiting for a slow sync or the end of a pause.
pub(super) struct Queued<N: Node> {
    pub(super) effect: Effect<N>,
    pub(super) place: &'static Location<'static>,
    pub(super) origin: OriginId,
    /// The faults that the effect triggers. This is `Some` once the faults due before the effect
    /// have been injected.
    pub(super) due: Option<Vec<(Edge, usize)>>,
}

/// A node with its disk, timers and pending work.
pub(super) struct SimNode<N: Node> {
    /// The process, or `None` while it is down.
    pub(super) node: Option<N>,
    pub(super) incarnation: Incarnation,
    pub(super) disk: Disk<N::Record>,
    pub(super) host: Host,
    pub(super) timers: Vec<ArmedTimer<N::Timer>>,
    /// Deferred effects, in reverse order.
    pub(super) effects: Vec<Queued<N>>,
    pub(super) inputs: VecDeque<Waiting<N>>,
    pub(super) syncing: bool,
    /// The number of syncs started. This number also identifies the current sync, so that the
    /// completion of an earlier one can be ignored.
    pub(super) syncs: u32,
    /// Faults to inject when the sync completes.
    pub(super) after_sync: Vec<usize>,
    pub(super) steps: u32,
    /// The time and origin of the last handler call, and how many calls in a row shared both.
    last: (u64, u64, u64),
}

/// Whether a node can apply its remaining effects.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Flow {
    /// The node is running, so effects are applied at once.
    Running,
    /// The node is syncing or paused, so effects and inputs are queued.
    Blocked,
    /// The node's process has ended, so effects are discarded.
    Dead,
}

const NODE_KEY: u64 = 0x6e6f_6465_6469_6365;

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

    /// Creates a handler's context. Its RNG is seeded from the node's incarnation, the event's
    /// origin and the time, so unrelated events never change the numbers it draws. A counter gives
    /// different seeds to consecutive handler calls that share all three.
    #[inline(always)]
    pub(super) fn context(&mut self, me: NodeId, now: u64, seed: u64, origin: u64) -> Context {
        self.last = match self.last {
            (at, cause, calls) if (at, cause) == (now, origin) => (at, cause, calls + 1),
            _ => (now, origin, 0),
        };
        let incarnation = u64::from(me.0) << 32 | u64::from(self.incarnation);
        let key = seed ^ NODE_KEY ^ origin.rotate_left(17);
        let (now_nanos, wall_nanos) = self.host.clock.read_both(now);
        Context {
            me,
            incarnation: self.incarnation,
            now_nanos,
            wall_nanos,
            dice: Rng::at(key, [incarnation ^ self.last.2 << 48, now]),
            next_step: self.steps,
            read_now: false,
            read_wall: false,
        }
    }

    /// Returns how many messages and requests have arrived, but have not been handled.
    #[cold]
    pub(super) fn backlog(&self) -> usize {
        self.inputs.iter().filter(|waiting| matches!(waiting, Waiting::Input(..))).count()
    }
}
