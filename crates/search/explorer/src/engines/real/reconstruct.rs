//! Replays a run in time order, from the nodes' journals, the clients' history and the faults that
//! the engine injected.
//!
//! All processes share the machine's monotonic clock, and each entry is stamped after its causes
//! and before its consequences. So sorting by time gives a possible order, and checkers see the run
//! step by step, as on the heap engine.

use super::journal::{Entry, Input, InputOf};
use derive_where::derive_where;
use history::{History, What};
use node::{Context, Cx, Effect, Incarnation, Node, NodeId, RequestId, Rng, mix};
use std::collections::{BTreeMap, VecDeque};
use std::fmt::Debug;
use world::parts::{Recorder, describe_end, told_of};
use world::{CaseOf, Clock, ClusterView, EventKind, Mutant, Origin, TraceEvent, Uses};

/// An event in the merged timeline of a run.
#[derive_where(Clone)]
pub(crate) enum Moment<N: Node> {
    /// An entry of a node's journal.
    Entry(NodeId, Entry<InputOf<N>>),
    /// A client's call starts or ends.
    Client {
        /// The client.
        client: u16,
        /// The call's id.
        call: u32,
        /// The invocation or the outcome.
        what: What<N::Op, N::Ret>,
    },
    /// A process was killed by the fault with this index, or was asked to stop.
    Ended(NodeId, Option<usize>),
    /// A node is permanently lost.
    Retired(NodeId),
    /// A fault starts or ends: the node, the fault's id and a description.
    Fault(EventKind, NodeId, u32, String),
    /// All faults end.
    Heal,
}

/// A discrepancy found by the replay: either a node does not behave as its journal says, or its log
/// differs from the records that it wrote.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Mismatch {
    /// The class in the violation's signature.
    pub(crate) class: &'static str,
    /// A description.
    pub(crate) message: String,
}

fn mismatch(class: &'static str, message: String) -> Mismatch {
    Mismatch { class, message }
}

/// One incarnation of a node.
struct RunningNode<N: Node> {
    node: N,
    incarnation: Incarnation,
    rng: u64,
    calls: u64,
    next_step: u32,
    /// Effects that the last handler requested and that have not completed.
    effects: VecDeque<Effect<N>>,
    timers: Vec<N::Timer>,
}

#[derive_where(Default)]
struct ReplayedNode<N: Node> {
    current: Option<RunningNode<N>>,
    /// The effect in progress when the last incarnation ended. It may or may not have reached the
    /// log.
    pending: Option<Effect<N>>,
    log: Vec<N::Record>,
    synced: usize,
    rewrites: u32,
    retired: bool,
}

/// Replays a timeline, and holds the cluster's state at the current moment.
pub(crate) struct Replayer<'a, N: Node> {
    case: &'a CaseOf<N>,
    now: u64,
    healed: bool,
    changed: Option<NodeId>,
    machines: Vec<ReplayedNode<N>>,
    recorder: Recorder<N::Op, N::Ret>,
    cx: Cx<N>,
    /// The marks reached, with their counts.
    pub(crate) marks: BTreeMap<&'static str, u32>,
    /// Whether the nodes used their clocks and disks.
    pub(crate) uses: Uses,
    /// The number of messages and requests handled.
    pub(crate) deliveries: u64,
    /// How often each request was handled.
    pub(crate) handled: BTreeMap<RequestId, u32>,
    /// The indices of the faults that killed a process after it had handled an event.
    pub(crate) deaths: Vec<usize>,
    /// Every event, if they are recorded.
    pub(crate) events: Option<Vec<TraceEvent>>,
}

impl<'a, N: Node> Replayer<'a, N> {
    pub(crate) fn new(case: &'a CaseOf<N>, recording: bool) -> Self {
        Self {
            case,
            now: 0,
            healed: false,
            changed: None,
            machines: case.nodes.iter().map(|_| ReplayedNode::default()).collect(),
            recorder: Recorder::new(case.nodes.len(), case.clients.count, case.calls.len()),
            cx: Cx::default(),
            marks: BTreeMap::new(),
            uses: Uses::default(),
            deliveries: 0,
            handled: BTreeMap::new(),
            deaths: Vec::new(),
            events: recording.then(Vec::new),
        }
    }

    /// Returns whether a running node has a timer set or an effect in progress.
    pub(crate) fn is_waiting(&self) -> bool {
        let mut lives = self.machines.iter().filter_map(|machine| machine.current.as_ref());
        lives.any(|current| !current.timers.is_empty() || !current.effects.is_empty())
    }

    /// Returns the records that a node's log must hold after a clean stop.
    pub(crate) fn written(&self, node: NodeId) -> &[N::Record] {
        self.machines.get(node.index()).map_or(&[], |machine| &machine.log)
    }

    /// Replays one event of the timeline.
    ///
    /// # Errors
    /// If the process behaved differently from the replayed node.
    pub(crate) fn step(&mut self, at: u64, moment: &Moment<N>) -> Result<(), Mismatch> {
        self.now = self.now.max(at);
        self.changed = None;
        match moment {
            Moment::Entry(node, Entry::Input { at, wall, input }) => {
                self.handle(*node, *at, *wall, input)?;
            }
            Moment::Entry(node, Entry::Done { kind, .. }) => {
                let current = self.machines[node.index()].current.as_mut();
                let effect = current.and_then(|current| current.effects.pop_front());
                let Some(effect) = effect.filter(|effect| effect.kind() == *kind) else {
                    let message = format!(
                        "{node} did a {kind:?} that a replay of its journal does not produce"
                    );
                    return Err(mismatch("replay differs", message));
                };
                self.apply(*node, effect);
            }
            Moment::Client { client, call, what } => self.client(*client, *call, what.clone()),
            Moment::Ended(node, by) => self.end(*node, *by),
            Moment::Retired(node) => self.machines[node.index()].retired = true,
            Moment::Fault(what, node, id, text) => {
                self.note(*what, *node, Some(Origin::Fault(*id)), None, text.clone());
            }
            Moment::Heal => {
                self.healed = true;
                let text = "all faults end".to_owned();
                self.note(EventKind::Heal, NodeId(0), Some(Origin::Heal), None, text);
            }
        }
        Ok(())
    }

    fn handle(
        &mut self,
        id: NodeId,
        at: u64,
        wall: u64,
        input: &InputOf<N>,
    ) -> Result<(), Mismatch> {
        if let Input::Start(incarnation, log) = input {
            return self.start(id, at, wall, *incarnation, log);
        }
        let current = self.machines[id.index()].current.take();
        let Some(mut current) = current.filter(|current| current.effects.is_empty()) else {
            let message = format!("{id} gets an event while it is down or busy");
            return Err(mismatch("replay differs", message));
        };
        current.calls += 1;
        self.cx.context = context(id, &current, at, wall);
        let (node, cx) = (&mut current.node, &mut self.cx);
        let (happening, peer, text) = match input.clone() {
            Input::Request(request, op) => {
                *self.handled.entry(request).or_default() += 1;
                self.deliveries += 1;
                let text = format!("{op:?}");
                match self.case.mutant.as_ref().and_then(Mutant::generic) {
                    None => node.on_request(request, op, cx),
                    Some(bug) => bug.on_request(node, request, op, cx),
                }
                (EventKind::Request, Some(request.client), text)
            }
            Input::Message(from, msg) => {
                self.deliveries += 1;
                let text = format!("{msg:?}");
                match self.case.mutant.as_ref().and_then(Mutant::generic) {
                    None => node.on_message(from, msg, cx),
                    Some(bug) => bug.on_message(node, from, msg, cx),
                }
                (EventKind::Receive, Some(from), text)
            }
            Input::Timer(timer) => {
                current.timers.retain(|armed| *armed != timer);
                let text = format!("{timer:?}");
                match self.case.mutant.as_ref().and_then(Mutant::generic) {
                    None => node.on_timer(timer, cx),
                    Some(bug) => bug.on_timer(node, timer, cx),
                }
                (EventKind::Timer, None, text)
            }
            Input::Start(..) => (EventKind::Boot, None, String::new()),
        };
        self.queue_effects(&mut current);
        self.machines[id.index()].current = Some(current);
        self.note(happening, id, None, peer, text);
        Ok(())
    }

    /// Queues the effects that a handler requested.
    fn queue_effects(&mut self, current: &mut RunningNode<N>) {
        let context = &self.cx.context;
        current.next_step = context.next_step;
        self.uses.wall |= context.read_wall;
        self.uses.clock |= context.read_now;
        current.effects = self.cx.take().into();
    }

    fn start(
        &mut self,
        id: NodeId,
        at: u64,
        wall: u64,
        incarnation: Incarnation,
        log: &[N::Record],
    ) -> Result<(), Mismatch> {
        self.boot(id, log)?;
        let seed = self.case.seed.0;
        let mut current = RunningNode {
            node: N::new(id, &self.case.nodes[id.index()]),
            incarnation,
            rng: mix(seed, u64::from(id.0) << 32 | u64::from(incarnation)),
            calls: 1,
            next_step: 0,
            effects: VecDeque::new(),
            timers: Vec::new(),
        };
        self.cx.context = context(id, &current, at, wall);
        match self.case.mutant.as_ref().and_then(Mutant::generic) {
            None => current.node.on_start(log, &mut self.cx),
            Some(bug) => bug.on_start(&mut current.node, log, &mut self.cx),
        }
        self.queue_effects(&mut current);
        self.machines[id.index()].current = Some(current);
        self.changed = Some(id);
        self.note(EventKind::Boot, id, None, None, format!("boot {incarnation}"));
        Ok(())
    }

    /// Checks the log that a starting process found. SIGKILL loses no written data, so it must
    /// match the journal, with or without the write that was in progress.
    fn boot(&mut self, id: NodeId, found: &[N::Record]) -> Result<(), Mismatch> {
        let machine = &mut self.machines[id.index()];
        let pending = machine.pending.take();
        let (known, kept) = (machine.log.len(), found.len());
        let grown = found.starts_with(&machine.log);
        let fits = match pending {
            Some(Effect::Persist(record) | Effect::Force(record)) => {
                grown && (kept == known || found[known..] == [record])
            }
            Some(Effect::Snapshot(records)) => {
                let taken = found == records && !(grown && kept == known);
                machine.rewrites += u32::from(taken);
                taken || grown && kept == known
            }
            _ => grown && kept == known,
        };
        if !fits {
            let message = format!(
                "{id} had written {known} records, {} of them synced, and starts with {kept} that \
                 do not match",
                machine.synced
            );
            return Err(mismatch("log lost", message));
        }
        machine.log = found.to_vec();
        machine.synced = machine.log.len();
        Ok(())
    }

    fn end(&mut self, id: NodeId, by: Option<usize>) {
        let machine = &mut self.machines[id.index()];
        let Some(mut current) = machine.current.take() else { return };
        machine.pending = current.effects.pop_front();
        if let Some(fault) = by.filter(|_| current.calls > 1) {
            self.deaths.push(fault);
        }
        self.recorder.abandon_steps(self.now, id);
    }

    fn apply(&mut self, id: NodeId, effect: Effect<N>) {
        if let Some((what, peer, text)) = told_of(&effect) {
            self.note(what, id, None, peer, text);
        }
        let machine = &mut self.machines[id.index()];
        let Some(current) = &mut machine.current else { return };
        match effect {
            Effect::Persist(record) => {
                self.uses.disk = true;
                machine.log.push(record);
            }
            Effect::Force(record) => {
                self.uses.disk = true;
                machine.log.push(record);
                machine.synced = machine.log.len();
                self.changed = Some(id);
            }
            Effect::Snapshot(records) => {
                self.uses.disk = true;
                machine.log = records;
                machine.synced = machine.log.len();
                machine.rewrites += 1;
                self.changed = Some(id);
            }
            Effect::SetTimer { timer, .. } => {
                self.uses.clock = true;
                current.timers.retain(|armed| *armed != timer);
                current.timers.push(timer);
            }
            Effect::CancelTimer(timer) => current.timers.retain(|armed| *armed != timer),
            Effect::Invoke(step, op) => {
                self.note(EventKind::Invoke, id, None, None, format!("{op:?}"));
                self.recorder.begin_step(self.now, id, step, op);
            }
            Effect::Complete(step, outcome) => {
                if let Some(what) = self.recorder.end_step(self.now, id, step, outcome) {
                    let (happening, text) = describe(what);
                    self.note(happening, id, None, None, text);
                }
            }
            Effect::Mark(label) => *self.marks.entry(label).or_default() += 1,
            Effect::Send(..) | Effect::Reply(..) => {}
        }
    }

    fn client(&mut self, client: u16, call: u32, what: What<N::Op, N::Ret>) {
        let (happening, text) = describe(&what);
        self.note(happening, self.case.client_node(client), Some(Origin::Call(call)), None, text);
        self.recorder.call(self.now, client, call, what);
    }

    fn note(
        &mut self,
        what: EventKind,
        node: NodeId,
        origin: Option<Origin>,
        peer: Option<NodeId>,
        text: String,
    ) {
        let current = self.machines.get(node.index()).and_then(|machine| machine.current.as_ref());
        let incarnation = current.map_or(0, |current| current.incarnation);
        if let Some(events) = &mut self.events {
            let event = TraceEvent::new(self.now, node, what, text);
            events.push(TraceEvent { incarnation, origin, peer, ..event });
        }
    }
}

/// Returns the kind and text of the trace event for an invocation or outcome.
fn describe<Op: Debug, Ret: Debug>(what: &What<Op, Ret>) -> (EventKind, String) {
    let happening = match what {
        What::Invoke(_) => EventKind::Invoke,
        What::Ok(_) => EventKind::Ok,
        What::Fail(_) => EventKind::Fail,
        What::Info => EventKind::Info,
    };
    (happening, describe_end(what))
}

/// Recreates the context that the shell gave to a handler.
fn context<N: Node>(
    me: NodeId,
    current: &RunningNode<N>,
    now_nanos: u64,
    wall_nanos: u64,
) -> Context {
    Context {
        me,
        incarnation: current.incarnation,
        now_nanos,
        wall_nanos,
        dice: Rng::new(mix(current.rng, current.calls)),
        next_step: current.next_step,
        read_now: false,
        read_wall: false,
    }
}

impl<N: Node> ClusterView<N> for Replayer<'_, N> {
    fn now(&self) -> u64 {
        self.now
    }

    fn nodes(&self) -> usize {
        self.machines.len()
    }

    fn state(&self, id: NodeId) -> Option<&N> {
        self.machines.get(id.index())?.current.as_ref().map(|current| &current.node)
    }

    fn durable(&self, id: NodeId) -> &[N::Record] {
        self.machines.get(id.index()).map_or(&[], |machine| &machine.log[..machine.synced])
    }

    fn rewrites(&self, id: NodeId) -> u32 {
        self.machines.get(id.index()).map_or(0, |machine| machine.rewrites)
    }

    fn changed(&self) -> Option<NodeId> {
        self.changed
    }

    fn config(&self, id: NodeId) -> Option<&N::Config> {
        self.case.nodes.get(id.index())
    }

    /// Returns `None`, because all nodes share the run's clock.
    fn clock(&self, _: NodeId) -> Option<&Clock> {
        None
    }

    fn is_retired(&self, id: NodeId) -> bool {
        self.machines.get(id.index()).is_some_and(|machine| machine.retired)
    }

    fn is_healed(&self) -> bool {
        self.healed
    }

    fn history(&self) -> &History<N::Op, N::Ret> {
        self.recorder.history()
    }
}

#[cfg(test)]
mod tests;
