//! The state of a run, shared by its tasks.

use super::files::Files;
use super::port::{Frame, FrameKind, Port};
use madsim::runtime::Handle;
use madsim::task::NodeId as Task;
use madsim::time::{Instant, TimeHandle};
use node::{Incarnation, Mutation, Node, NodeId};
use rustc_hash::FxHashMap;
use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::{Arc, Mutex};
use std::task::Waker;
use std::time::Duration;
use world::parts::{
    self, Act, Calls, Environment, Host, OriginId, Queue, Recorder, STEP_LIMIT, Stall, nanos,
};
use world::{CaseOf, Clock, Edge, End, FaultKind, Mutant};

/// A shared handle to the run's state.
pub(super) type Shared<N> = Rc<RefCell<Sim<N>>>;

/// A scheduled event.
pub(super) enum Event {
    Deliver(Frame),
    Act(Act),
    /// Wakes a machine's task that sleeps until `at`.
    Alarm {
        id: NodeId,
        at: u64,
    },
}

/// A node's disk, fault state and current process.
pub(super) struct ShellNode<N: Node> {
    /// Its madsim node, once it has started.
    pub(super) task: Option<Task>,
    /// Whether its process is running.
    pub(super) up: bool,
    /// The protocol's state, once the log has been read.
    pub(super) node: Option<Arc<Mutex<N>>>,
    pub(super) incarnation: Incarnation,
    pub(super) files: Files,
    pub(super) host: Host,
    /// The index of the disk fault that this incarnation has hit, and how long the node then stays
    /// down (`None` means forever).
    pub(super) disk_fault: Option<(usize, Option<Duration>)>,
    /// The records that the shell has written. It believes the first `synced` of them to be
    /// durable.
    pub(super) log: Vec<N::Record>,
    pub(super) synced: usize,
    /// A snapshot that is being written, and may replace `log` at any moment.
    pub(super) beside: Option<Vec<N::Record>>,
    pub(super) rewrites: u32,
    /// The origin (root cause) of each pending timer.
    pub(super) timers: FxHashMap<N::Timer, OriginId>,
    /// The origins of the messages that the node has sent to itself.
    pub(super) own: VecDeque<OriginId>,
    /// The origin of the current event.
    pub(super) origin: OriginId,
    /// The faults placed on the current effect.
    pub(super) due: Vec<(Edge, usize)>,
    /// The origin and kind of the next frame to be sent.
    pub(super) sending: Option<(OriginId, FrameKind)>,
    /// Whether the current pause has delayed an event.
    pub(super) held_up: bool,
}

impl<N: Node> ShellNode<N> {
    fn new(boot: OriginId) -> Self {
        Self {
            task: None,
            up: false,
            node: None,
            incarnation: 0,
            files: Files::default(),
            host: Host::new(boot),
            disk_fault: None,
            log: Vec::new(),
            synced: 0,
            beside: None,
            rewrites: 0,
            timers: FxHashMap::default(),
            own: VecDeque::new(),
            origin: boot,
            due: Vec::new(),
            sending: None,
            held_up: false,
        }
    }
}

/// The state of a client's current call.
#[derive(Clone, Default)]
pub(super) struct ActiveCall {
    /// The index of the call.
    pub(super) index: u32,
    /// The time and kind of each fault that makes the client resend the request.
    pub(super) repeats: Vec<(u64, FaultKind)>,
}

/// The state that is needed only when madsim's TCP carries the frames.
pub(super) struct Streams {
    pub(super) time: TimeHandle,
    pub(super) start: Instant,
    /// Whether a task has run since the event loop last checked.
    pub(super) activity: bool,
    pub(super) supervisor: Option<Waker>,
    /// The madsim node of each node and client, once it has started.
    pub(super) tasks: Vec<Option<Task>>,
}

/// The state of one run.
pub(super) struct Sim<N: Node> {
    pub(super) env: Environment,
    /// No call starts after this time, even if the run is extended.
    pub(super) closes_at: u64,
    pub(super) end: End,
    /// A violation found by the engine itself.
    pub(super) violation: Option<checkers::Verdict>,
    pub(super) steps: u64,
    pub(super) stall: Stall,
    pub(super) scenario: String,
    pub(super) mutant: Option<Mutation>,
    pub(super) configs: Vec<N::Config>,
    pub(super) queue: Queue<Event>,
    pub(super) machines: Vec<ShellNode<N>>,
    /// The port of each node, followed by that of each client.
    pub(super) ports: Vec<Port>,
    pub(super) calls: Calls,
    /// The operation of each call.
    pub(super) ops: Vec<N::Op>,
    /// The current call of each client.
    pub(super) active: Vec<ActiveCall>,
    pub(super) recorder: Recorder<N::Op, N::Ret>,
    /// Nodes whose durable log may have changed since the invariant last ran.
    pub(super) changed: Vec<NodeId>,
    /// The number of tasks woken since all tasks were last idle.
    pub(super) woken: u32,
    /// Set if madsim's own TCP carries the frames.
    pub(super) streams: Option<Streams>,
    pub(super) handle: Handle,
    /// A handle to this value, for the tasks that it spawns.
    pub(super) me: std::rc::Weak<RefCell<Self>>,
}

impl<N: Node> Sim<N> {
    pub(super) fn new(case: &CaseOf<N>, recording: bool, handle: Handle) -> Shared<N> {
        let (servers, clients) = (case.nodes.len(), usize::from(case.clients.count));
        let mut env = Environment::new(case);
        if recording {
            env.record();
        }
        let mut queue = Queue::new();
        env.schedule_start(|at, act| queue.push(at, Event::Act(act)));
        queue.push(nanos(case.heal_at), Event::Act(Act::Heal));
        Rc::new_cyclic(|me| {
            RefCell::new(Self {
                env,
                closes_at: u64::MAX,
                end: End::Running,
                violation: None,
                steps: 0,
                stall: Stall::default(),
                scenario: case.scenario.clone(),
                mutant: case.mutant.as_ref().and_then(Mutant::generic).cloned(),
                configs: case.nodes.clone(),
                queue,
                machines: (0..servers as u32).map(|n| ShellNode::new(OriginId(n))).collect(),
                ports: (0..servers + clients).map(|_| Port::default()).collect(),
                calls: Calls::new(&case.clients, &case.calls, servers),
                ops: case.calls.iter().map(|call| call.op.clone()).collect(),
                active: vec![ActiveCall::default(); clients],
                recorder: Recorder::new(servers, case.clients.count, case.calls.len()),
                changed: Vec::new(),
                woken: 0,
                streams: None,
                handle,
                me: me.clone(),
            })
        })
    }

    /// Processes an event. The tasks that it wakes run afterwards.
    pub(super) fn step(&mut self, event: Event) {
        self.count_step();
        match event {
            Event::Deliver(frame) => self.deliver(frame),
            Event::Alarm { id, at } => self.fire_alarm(id, at),
            Event::Act(act) => parts::act(self, act),
        }
    }

    /// Counts a step, and stops the run at the limit.
    pub(super) fn count_step(&mut self) {
        self.steps += 1;
        self.stall.step(self.env.now);
        if self.steps >= STEP_LIMIT && self.end == End::Running {
            self.end = End::Steps;
        }
    }

    pub(super) fn servers(&self) -> u16 {
        self.machines.len() as u16
    }

    pub(super) fn machine(&mut self, id: NodeId) -> &mut ShellNode<N> {
        &mut self.machines[id.index()]
    }

    /// Returns a machine's clocks. Clients' clocks are exact.
    pub(super) fn clock(&self, id: NodeId) -> Clock {
        self.machines.get(id.index()).map_or_default(|machine| machine.host.clock.clone())
    }

    /// Reports a violation found by the engine itself. Only the first one is kept.
    pub(super) fn report(&mut self, verdict: checkers::Verdict) {
        self.violation.get_or_insert(verdict);
    }

    /// Ends the run because a node requested an invalid effect.
    pub(super) fn misuse(&mut self, id: NodeId, message: String) {
        self.end = End::Misuse(id);
        self.report(crate::engines::verdict::no_such_way(message));
    }
}
