//! One machine: how its process starts and ends, what it is told, and what waits while it cannot
//! go on.

use crate::adversary::{self, Cluster as _, Host};
use crate::disk::Disk;
use crate::engine::World;
use crate::fault::{Edge, FaultKind, Faults};
use crate::origin::OriginId;
use crate::trace::Happening;
use node::{Context, Dice, Effect, Incarnation, Node, NodeId, RequestId, StepId};
use std::collections::VecDeque;
use std::panic::Location;
use std::time::Duration;

/// What a node is told.
#[repr(u64)] // aligns the message, which is then copied in whole words
pub(crate) enum Input<N: Node> {
    Request(RequestId, N::Op),
    Message(NodeId, N::Msg),
    Timer(N::Timer),
}

/// What waits for a node that cannot go on.
pub(crate) enum Waiting<N: Node> {
    Input(Input<N>, OriginId),
    /// A timer has run out. What waits before it may still cancel it.
    Ring(u64),
}

pub(crate) struct ArmedTimer<T> {
    pub(crate) key: u64,
    pub(crate) timer: T,
    pub(crate) origin: OriginId,
}

/// An effect behind a slow sync or a pause.
pub(crate) struct Queued<N: Node> {
    pub(crate) effect: Effect<N>,
    pub(crate) place: &'static Location<'static>,
    pub(crate) origin: OriginId,
    /// The faults that are placed on it, if what was due before it has struck.
    pub(crate) due: Option<Vec<(Edge, usize)>>,
}

/// One machine of the cluster.
pub(crate) struct Machine<N: Node> {
    /// The process; none while it is down.
    pub(crate) node: Option<N>,
    pub(crate) incarnation: Incarnation,
    pub(crate) disk: Disk<N::Record>,
    pub(crate) host: Host,
    pub(crate) timers: Vec<ArmedTimer<N::Timer>>,
    /// Effects that wait, the next one last.
    pub(crate) effects: Vec<Queued<N>>,
    pub(crate) inputs: VecDeque<Waiting<N>>,
    pub(crate) syncing: bool,
    /// Grows with every sync: the end of an earlier one is void.
    pub(crate) syncs: u32,
    /// Faults that strike when the sync is done.
    pub(crate) after_sync: Vec<usize>,
    pub(crate) steps: u32,
    /// Open steps of a role: step, operation, process.
    pub(crate) open: Vec<(StepId, u32, u32)>,
    /// Processes of a role that are free for its next steps.
    pub(crate) processes: Vec<u32>,
    /// When and for what it ran last, and how often in a row.
    last: (u64, u64, u64),
}

/// What becomes of a node's remaining effects.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Flow {
    /// They go on.
    On,
    /// They wait, with what arrives meanwhile.
    Blocked,
    /// The process has ended, and they with it.
    Dead,
}

const NODE_DICE: u64 = 0x6e6f_6465_6469_6365;

/// Until a start that met bad data reads it again.
const READ_AGAIN: Duration = Duration::from_millis(10);

impl<N: Node> Machine<N> {
    pub(crate) fn new(boot: OriginId) -> Self {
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
            open: Vec::new(),
            processes: Vec::new(),
            last: (u64::MAX, 0, 0),
        }
    }

    #[inline]
    pub(crate) fn flow(&self) -> Flow {
        if self.node.is_none() {
            Flow::Dead
        } else if self.syncing || self.host.paused.is_some() {
            Flow::Blocked
        } else {
            Flow::On
        }
    }

    /// A handler's context. Its dice are keyed by the life, the cause and the time, so that other
    /// causes' draws stay as they are; calls that have all three in common are counted.
    #[inline(always)]
    fn context(&mut self, me: NodeId, now: u64, seed: u64, origin: u64) -> Context {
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

impl<N: Node> World<N> {
    pub(crate) fn machine(&mut self, id: NodeId) -> &mut Machine<N> {
        &mut self.machines[id.index()]
    }

    /// Tells a node something, or lets it wait behind a slow sync or a pause.
    #[inline(always)]
    pub(crate) fn tell(&mut self, id: NodeId, input: Input<N>, origin: OriginId) {
        match self.machine(id).flow() {
            Flow::On => self.handle(id, input, origin),
            Flow::Blocked => self.machine(id).inputs.push_back(Waiting::Input(input, origin)),
            Flow::Dead => {}
        }
    }

    /// A timer runs out, unless it was cancelled or set again.
    pub(crate) fn ring(&mut self, id: NodeId, key: u64) {
        let machine = self.machine(id);
        let Some(at) = machine.timers.iter().position(|armed| armed.key == key) else { return };
        if machine.flow() == Flow::Blocked {
            return machine.inputs.push_back(Waiting::Ring(key));
        }
        let ArmedTimer { timer, origin, .. } = machine.timers.swap_remove(at);
        self.note(Happening::Timer, id, origin, &timer, |event| {
            event.text = format!("{timer:?}");
        });
        self.handle(id, Input::Timer(timer), origin);
    }

    /// Runs one handler, and then its effects.
    #[inline(always)]
    fn handle(&mut self, id: NodeId, input: Input<N>, origin: OriginId) {
        let machine = &mut self.machines[id.index()];
        machine.host.busy = true;
        self.running = Some(id);
        let cx = &mut self.cx;
        cx.context = machine.context(id, self.now, self.seed, self.origins.code(origin));
        let Some(node) = machine.node.as_mut() else { return };
        match (&self.mutation, input) {
            (None, Input::Message(from, msg)) => node.on_message(from, msg, cx),
            (None, Input::Timer(timer)) => node.on_timer(timer, cx),
            (None, Input::Request(request, op)) => node.on_request(request, op, cx),
            (Some(bug), Input::Message(from, msg)) => bug.on_message(node, from, msg, cx),
            (Some(bug), Input::Timer(timer)) => bug.on_timer(node, timer, cx),
            (Some(bug), Input::Request(request, op)) => bug.on_request(node, request, op, cx),
        }
        self.settle(id, origin);
    }

    /// After a handler: does what it asked for.
    #[inline]
    fn settle(&mut self, id: NodeId, origin: OriginId) {
        self.running = None;
        self.machines[id.index()].steps = self.cx.context.next_step;
        if self.cx.context.read_wall {
            self.uses.wall = true;
            self.clock_used(id, WALL);
        }
        if self.cx.context.read_now {
            self.uses.clock = true;
            self.clock_used(id, MONOTONIC);
        }
        // The next one last, as where they wait.
        if self.cx.buffer().len() > 1 {
            self.cx.buffer().reverse();
        }
        let watched = self.is_watched(id);
        while let Some((effect, place)) = self.cx.buffer().pop() {
            let flow = match effect {
                Effect::Send(to, msg) if !watched => {
                    self.send_peer(id, to, origin, msg);
                    continue;
                }
                effect => self.apply(id, effect, place, origin),
            };
            if flow != Flow::On {
                return self.stall(id, flow, origin);
            }
        }
    }

    /// The rest of a handler's effects wait, or end with the process.
    #[inline(never)]
    fn stall(&mut self, id: NodeId, flow: Flow, origin: OriginId) {
        // One that was itself held up comes before them.
        let behind = self.machine(id).effects.len().saturating_sub(1);
        while let Some((effect, place)) = self.cx.buffer().pop() {
            if flow == Flow::Dead {
                self.tell_undone(id, &effect);
            } else {
                let queued = Queued { effect, place, origin, due: None };
                self.machine(id).effects.insert(behind, queued);
            }
        }
    }

    /// What a node reads from a clock that is wrong is the effect of what made it so.
    pub(crate) fn clock_used(&mut self, id: NodeId, kinds: Faults) {
        let wrong = self.machine(id).host.wrong.only(kinds);
        self.plan.count(wrong);
    }

    /// A node can go on: first with the effects that waited, then with what arrived meanwhile.
    pub(crate) fn proceed(&mut self, id: NodeId) {
        while self.machine(id).flow() == Flow::On {
            if let Some(queued) = self.machine(id).effects.pop() {
                let Queued { effect, place, origin, due } = queued;
                match due {
                    None => self.apply(id, effect, place, origin),
                    Some(due) => self.apply_due(id, effect, place, origin, due),
                };
                continue;
            }
            match self.machine(id).inputs.pop_front() {
                Some(Waiting::Input(input, origin)) => self.handle(id, input, origin),
                Some(Waiting::Ring(key)) => self.ring(id, key),
                None => return,
            }
        }
    }

    /// A process starts, if its disk lets it.
    pub(crate) fn start(&mut self, id: NodeId) {
        let machine = &mut self.machines[id.index()];
        // The incarnation is forced at boot, which a full disk does not allow.
        if let Some(fault) = machine.host.full {
            self.plan.effective(fault);
            let text = "the disk is full: it cannot start";
            return self.tell_harm(id, self.plan.origin(fault), text);
        }
        if let Some((permanent, fault)) = machine.host.rot.take()
            && !machine.disk.written().is_empty()
        {
            return self.meet_rot(id, permanent, fault);
        }
        machine.disk.sync();
        machine.incarnation += 1;
        machine.host.start();
        let (origin, incarnation) = (machine.host.boot, machine.incarnation);
        let records = machine.disk.written().len();
        self.changed = Some(id);
        self.note(Happening::Boot, id, origin, &incarnation, |event| {
            event.text = match (incarnation, records) {
                (1, _) => "incarnation 1".to_owned(),
                (_, 0) => format!("incarnation {incarnation}, its log is empty"),
                (_, 1) => format!("incarnation {incarnation}, 1 record in its log"),
                _ => format!("incarnation {incarnation}, {records} records in its log"),
            };
        });
        self.running = Some(id);
        let machine = &mut self.machines[id.index()];
        let cx = &mut self.cx;
        cx.context = machine.context(id, self.now, self.seed, self.origins.code(origin));
        let node = machine.node.insert((self.make)(id, &self.configs[id.index()]));
        match &self.mutation {
            None => node.on_start(machine.disk.written(), cx),
            Some(bug) => bug.on_start(node, machine.disk.written(), cx),
        }
        self.settle(id, origin);
    }

    /// A start meets bad data: read again, it is good; or the node stays down.
    fn meet_rot(&mut self, id: NodeId, permanent: bool, fault: usize) {
        self.plan.effective(fault);
        let origin = self.plan.origin(fault);
        if permanent {
            self.tell_harm(id, origin, "its log cannot be read: it stays down");
            self.machine(id).host.retired = true;
        } else {
            self.tell_harm(id, origin, "a record cannot be read: it tries again");
            adversary::boot_later(self, id, READ_AGAIN);
        }
    }
}

/// Kinds that make a wall clock wrong.
pub const WALL: Faults =
    Faults::of(&[FaultKind::WallOffset, FaultKind::WallDrift, FaultKind::WallJump]);
/// Kinds that make a monotonic clock wrong.
pub const MONOTONIC: Faults = Faults::of(&[FaultKind::Rate, FaultKind::Reboot]);
