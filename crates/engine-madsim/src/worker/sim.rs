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
    self, Act, Calls, Environment, Host, OriginId, Queue, Recorder, STEP_LIMIT, nanos,
};
use world::{CaseOf, Clock, Edge, End, FaultKind, Mutant};

/// The stage, as its tasks share it.
pub(super) type Shared<N> = Rc<RefCell<Sim<N>>>;

/// What is still to happen.
pub(super) enum Event {
    Deliver(Frame),
    Act(Act),
    /// Somebody waits for this time.
    Alarm {
        id: NodeId,
        at: u64,
    },
}

/// A machine of the cluster: what stays when its process ends, and what belongs to the process.
pub(super) struct ShellNode<N: Node> {
    /// Its node in madsim's words, from its first start on.
    pub(super) task: Option<Task>,
    /// Its process runs.
    pub(super) up: bool,
    /// The node, when its start has read its log.
    pub(super) node: Option<Arc<Mutex<N>>>,
    pub(super) incarnation: Incarnation,
    pub(super) files: Files,
    pub(super) host: Host,
    /// The fault that this life has met on its disk, and how long the node is down then: for good
    /// if none.
    pub(super) disk_fault: Option<(usize, Option<Duration>)>,
    /// The records that the shell has written, and how many of them it believes to be synced.
    pub(super) log: Vec<N::Record>,
    pub(super) synced: usize,
    /// A snapshot that may take their place at any time.
    pub(super) beside: Option<Vec<N::Record>>,
    pub(super) rewrites: u32,
    /// Who set the timers that wait.
    pub(super) timers: FxHashMap<N::Timer, OriginId>,
    /// Who caused what the node has told itself.
    pub(super) own: VecDeque<OriginId>,
    /// Who caused the event at hand.
    pub(super) origin: OriginId,
    /// The faults that are placed on the effect at hand.
    pub(super) due: Vec<(Edge, usize)>,
    /// What the next frame is about, and who caused it.
    pub(super) sending: Option<(OriginId, FrameKind)>,
    /// Something has waited for the end of the pause.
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

/// What a client is doing.
#[derive(Clone, Default)]
pub(super) struct ActiveCall {
    /// The index of its current call.
    pub(super) index: u32,
    /// When faults make it repeat the request, and their kinds.
    pub(super) repeats: Vec<(u64, FaultKind)>,
}

/// What the stage keeps where frames go over TCP.
pub(super) struct Streams {
    pub(super) time: TimeHandle,
    pub(super) start: Instant,
    /// Tasks have done something since the supervisor looked.
    pub(super) activity: bool,
    pub(super) supervisor: Option<Waker>,
    /// Every machine in madsim's words, clients' included, from its first start on.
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
    pub(super) scenario: String,
    pub(super) mutant: Option<Mutation>,
    pub(super) configs: Vec<N::Config>,
    pub(super) queue: Queue<Event>,
    pub(super) machines: Vec<ShellNode<N>>,
    /// One for each node, then one for each client.
    pub(super) ports: Vec<Port>,
    pub(super) calls: Calls,
    /// The operation of each call.
    pub(super) ops: Vec<N::Op>,
    /// One for each client.
    pub(super) active: Vec<ActiveCall>,
    pub(super) recorder: Recorder<N::Op, N::Ret>,
    /// Nodes whose durable log may have changed since the invariant last ran.
    pub(super) changed: Vec<NodeId>,
    /// Tasks woken since all were last idle.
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

    /// Follows an event to its end, but for what the tasks do that it wakes.
    pub(super) fn step(&mut self, event: Event) {
        self.count_step();
        match event {
            Event::Deliver(frame) => self.deliver(frame),
            Event::Alarm { id, at } => self.fire_alarm(id, at),
            Event::Act(act) => parts::act(self, act),
        }
    }

    /// Counts a step; too many of them are a livelock.
    pub(super) fn count_step(&mut self) {
        self.steps += 1;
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

    /// A machine's clocks. Those of clients are right.
    pub(super) fn clock(&self, id: NodeId) -> Clock {
        self.machines.get(id.index()).map(|machine| machine.host.clock.clone()).unwrap_or_default()
    }

    /// The engine has found something wrong by itself: the first thing counts.
    pub(super) fn report(&mut self, verdict: checkers::Verdict) {
        self.violation.get_or_insert(verdict);
    }

    /// A node did what no shell can do for it.
    pub(super) fn misuse(&mut self, id: NodeId, message: String) {
        self.end = End::Misuse(id);
        self.report(explorer::judge::no_such_way(message));
    }
}
