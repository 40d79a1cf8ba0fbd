//! The state of a run that does not depend on the engine or the node type.

use super::adversary::{Act, Host};
use super::clock::{MONOTONIC, WALL, nanos};
use super::network::{Drawn, Network};
use super::origin::{OriginId, Origins};
use super::plan::Plan;
use crate::case::{Case, MAX_NODES};
use crate::fault::{Origin, describe};
use crate::trace::{EventKind, Trace, TraceEvent, describe_end, take_logs};
use history::What;
use node::{Context, Incarnation, NodeId};
use serde::{Deserialize, Serialize};
use std::fmt::Debug;
use std::hash::Hash;

/// The resources that the nodes used. A clock or disk fault cannot have an effect if no node uses
/// that clock or disk.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Uses {
    /// A node read its wall clock.
    pub wall: bool,
    /// A node read its monotonic clock or set a timer.
    pub clock: bool,
    /// A node wrote to its log.
    pub disk: bool,
}

/// The virtual time, network, fault plan and trace of one run. The heap and madsim engines both use
/// this type, so faults and traces mean the same on both.
pub struct Environment {
    /// Virtual nanoseconds since the start.
    pub now: u64,
    /// When the run ends.
    pub end_at: u64,
    /// The seed of all random choices.
    pub seed: u64,
    /// How long a disk sync takes.
    pub sync: u64,
    /// Whether all faults have ended.
    pub healed: bool,
    /// The links between machines.
    pub links: Network,
    /// The faults of the case.
    pub plan: Plan,
    /// The origins (root causes) of events, with a count of the messages that each has caused.
    pub origins: Origins,
    /// The digest and the recorded events.
    pub trace: Trace,
    /// The message faults so far, if the run is recorded.
    pub drawn: Option<Vec<Drawn>>,
    /// The coverage marks that nodes have reached, with how often each was reached.
    pub marks: Vec<(&'static str, u32)>,
    /// The resources that nodes have used.
    pub uses: Uses,
    /// The number of messages that reached a machine.
    pub deliveries: u64,
    /// The number of messages sent.
    pub(super) sent: u32,
    /// The latest incarnation of each server, for trace events.
    incarnations: [Incarnation; MAX_NODES],
    servers: u16,
}

impl Environment {
    /// Creates the initial state for a case.
    ///
    /// Origins are numbered in this order: the servers' first boots, the heal, calls, faults.
    pub fn new<Op, Config>(case: &Case<Op, Config>) -> Self {
        let servers = case.nodes.len();
        let mut origins = Origins::new(servers, servers + 1 + case.calls.len() + case.faults.len());
        for node in 0..servers {
            origins.add(Origin::Boot(node as u16));
        }
        origins.add(Origin::Heal);
        for call in &case.calls {
            origins.add(Origin::Call(call.id));
        }
        let machines = servers + usize::from(case.clients.count);
        Self {
            now: 0,
            end_at: nanos(case.end_at),
            seed: case.seed.0,
            sync: nanos(case.sync),
            healed: false,
            links: Network::new(&case.network, case.seed.0, machines),
            plan: Plan::new(&case.faults, &mut origins),
            origins,
            trace: Trace::default(),
            drawn: None,
            marks: Vec::new(),
            uses: Uses::default(),
            deliveries: 0,
            sent: 0,
            incarnations: [0; MAX_NODES],
            servers: servers as u16,
        }
    }

    /// Keeps trace events and message faults from now on. This does not change the digest.
    pub fn record(&mut self) {
        self.trace.events = Some(Vec::new());
        self.drawn = Some(Vec::new());
    }

    /// Calls `schedule` with the time and the action of each timed fault and of each node's first
    /// boot.
    #[inline]
    pub fn schedule_start(&self, mut schedule: impl FnMut(u64, Act)) {
        for fault in 0..self.plan.len() {
            if let Some(at) = self.plan.time(fault) {
                schedule(at, Act::Strike(fault));
            }
        }
        for node in 0..self.servers {
            schedule(0, Act::Boot { node: NodeId(node), token: 0 });
        }
    }

    /// Returns the origin of the call with this index.
    #[inline]
    pub fn call_origin(&self, call: u32) -> OriginId {
        OriginId(u32::from(self.servers) + 1 + call)
    }

    /// Ends all faults, and returns the origin of the heal.
    pub fn heal(&mut self) -> OriginId {
        self.healed = true;
        let origin = OriginId(self.servers.into());
        self.note(EventKind::Heal, NodeId(0), origin, &0u8, |event| {
            event.text = "all faults end".to_owned();
        });
        origin
    }

    /// Counts one hit of the coverage mark `label`.
    pub fn mark(&mut self, label: &'static str) {
        match self.marks.iter_mut().find(|(known, _)| *known == label) {
            Some((_, count)) => *count += 1,
            None => self.marks.push((label, 1)),
        }
    }

    /// Counts the clock faults of `host` as effective if a handler read the affected clock.
    #[inline(always)]
    pub fn count_clock_reads(&mut self, host: &Host, context: &Context) {
        if context.read_wall {
            self.uses.wall = true;
            self.plan.count(host.wrong.only(WALL));
        }
        if context.read_now {
            self.count_monotonic_use(host);
        }
    }

    /// Counts the monotonic clock faults of `host` as effective.
    #[inline]
    pub fn count_monotonic_use(&mut self, host: &Host) {
        self.uses.clock = true;
        self.plan.count(host.wrong.only(MONOTONIC));
    }

    /// Hashes an event into the digest. If the run is recorded, also adds it to the trace and lets
    /// `describe` fill in the details.
    #[inline]
    pub fn note(
        &mut self,
        what: EventKind,
        node: NodeId,
        origin: OriginId,
        about: &impl Hash,
        describe: impl FnOnce(&mut TraceEvent),
    ) {
        self.trace.hash(self.now, what, node, about);
        if let Some(event) = self.event(what, node, origin) {
            describe(event);
        }
    }

    /// Adds an event to the trace without hashing it. Returns `None` if the run is not recorded.
    #[inline(always)]
    pub fn event(
        &mut self,
        what: EventKind,
        node: NodeId,
        origin: OriginId,
    ) -> Option<&mut TraceEvent> {
        self.trace.events.as_ref()?;
        Some(self.push_event(what, node, origin))
    }

    fn push_event(&mut self, what: EventKind, node: NodeId, origin: OriginId) -> &mut TraceEvent {
        let incarnation = self.incarnations.get(node.index()).copied().unwrap_or(0);
        self.trace.event(self.now, what, (node, incarnation), self.origins.get(origin))
    }

    /// Adds a handler's log lines to the trace. They do not affect the digest.
    #[cold]
    pub(crate) fn trace_logs(&mut self, node: NodeId, origin: OriginId) {
        for line in take_logs() {
            self.push_event(EventKind::Mark, node, origin).set_log(line);
        }
    }

    /// Notes that a node starts with `records` records in its log.
    pub fn note_boot(&mut self, node: NodeId, origin: OriginId, nth: Incarnation, records: usize) {
        self.incarnations[node.index()] = nth;
        self.note(EventKind::Boot, node, origin, &nth, |event| {
            event.text = match (nth, records) {
                (1, _) => "incarnation 1".to_owned(),
                (_, 0) => format!("incarnation {nth}, its log is empty"),
                (_, 1) => format!("incarnation {nth}, 1 record in its log"),
                _ => format!("incarnation {nth}, {records} records in its log"),
            };
        });
    }

    /// Notes the outcome of a client's call, or of an operation that a node performs on its own.
    pub fn note_end<Op: Debug, Ret: Debug + Hash>(
        &mut self,
        node: NodeId,
        origin: OriginId,
        id: impl Hash,
        what: &What<Op, Ret>,
    ) {
        let (happening, ret) = match what {
            What::Ok(ret) => (EventKind::Ok, Some(ret)),
            What::Fail(_) => (EventKind::Fail, None),
            What::Info | What::Invoke(_) => (EventKind::Info, None),
        };
        self.note(happening, node, origin, &(id, ret), |event| event.text = describe_end(what));
    }

    /// Notes that the fault with this index starts or ends.
    pub fn note_fault(&mut self, what: EventKind, node: NodeId, index: usize) {
        self.trace.hash(self.now, what, node, &self.plan.fault(index).id);
        self.trace_fault(what, node, index);
    }

    /// Like [`Environment::note_fault`], but leaves the digest unchanged.
    pub(crate) fn trace_fault(&mut self, what: EventKind, node: NodeId, index: usize) {
        if self.trace.events.is_some() {
            let text = describe(&self.plan.fault(index).kind);
            self.push_event(what, node, self.plan.origin(index)).text = text;
        }
    }

    /// Describes the damage done by a fault, in the trace only.
    pub fn trace_damage(&mut self, node: NodeId, fault: OriginId, text: impl FnOnce() -> String) {
        if let Some(event) = self.event(EventKind::Fault, node, fault) {
            event.text = text();
        }
    }
}
