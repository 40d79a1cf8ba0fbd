//! A sharded key-value store: ranges move between servers while clients read and write with stale
//! maps.
//!
//! Checks:
//!
//! - **At every step**: a range has at most one owner, and only the owner writes to it. A handover
//!   loses no data. A write is applied once, and is durable before it is acknowledged.
//! - **At the end**: each key's history is linearizable, every operation has finished, and each
//!   range is where the authority assigned it.

use crate::built_in::{BuiltIn, LogCursor, common_methods, usual_shape};
use crate::{views, violated};
use checkers::{Judged, Model, Verdict, linearizable};
use explorer::{CaseFor, Run, Scenario, Shape};
use history::{Event, What};
use node::{Node, NodeId, Observe};
use proptest::prelude::*;
use protocols::Shards;
use protocols::naive::ShardsWithoutEpochs;
use protocols::sharded_kv::{Config, INITIAL, Op, Range, Ret, Role, Step, View};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use world::ClusterView;

const AUTHORITY: NodeId = NodeId(0);

/// How many ranges there are, and how many keys in all.
const RANGES: u16 = 2;
const KEYS: u8 = 4;

/// The workload: reads, writes and range moves through routers.
#[derive(Clone, Copy)]
pub struct KeyValue;

/// Ownership with epochs and durable handovers.
pub fn sharded() -> BuiltIn<Shards, KeyValue> {
    let about = "a sharded key-value store: ranges move while clients write with stale maps";
    let marks = &[
        "a client came before its range",
        "a client's map was old",
        "a move waited for the one before",
        "a range came again",
        "a range was to go on before it had come",
        "a restarted server went on with a move",
        "a write came again",
    ];
    BuiltIn::new("sharded_kv", about, Shape { marks, ..usual_shape() }, KeyValue)
}

/// Broken: moves have no epochs.
pub fn without_epochs() -> BuiltIn<ShardsWithoutEpochs, KeyValue> {
    let about = "ranges move without epochs: a delayed transfer creates a second owner";
    BuiltIn::naive("naive::shards_without_epochs", about, usual_shape(), KeyValue)
}

/// Builds a cluster: the authority, the servers, then the routers. Ranges are assigned to the
/// servers round-robin.
fn cluster(servers: u16, routers: u16, resend: Duration) -> Vec<Config> {
    let owners: Vec<NodeId> = (0..RANGES).map(|range| NodeId(1 + range % servers)).collect();
    let config = |role| Config { role, authority: AUTHORITY, owners: owners.clone(), resend };
    let servers = (0..servers).map(|_| Role::Server);
    let routers = (0..routers).map(|_| Role::Router);
    [Role::Authority].into_iter().chain(servers).chain(routers).map(config).collect()
}

/// Returns the number of servers and of routers.
fn sizes(nodes: &[Config]) -> (u16, u16) {
    let count = |role| nodes.iter().filter(|config| config.role == role).count() as u16;
    (count(Role::Server), count(Role::Router))
}

impl<N> Scenario for BuiltIn<N, KeyValue>
where
    N: Node<Config = Config, Op = Op, Ret = Ret> + Observe<Durable = Vec<Step>, View = View>,
{
    type Node = N;

    common_methods!(legend: SHARDS);

    /// Draws operations, mostly on one key, whose range also moves most often.
    fn op(&self) -> impl Strategy<Value = Op> {
        let key = prop_oneof![6 => Just(0u8), 1 => 1..KEYS];
        let written = (key.clone(), 1..=i32::MAX as u32);
        let write = written.prop_map(|(key, value)| Op::Write { key, value });
        let range = prop_oneof![4 => Just(Range(0)), 1 => Just(Range(1))];
        let moved = (range, 1..=3u16).prop_map(|(range, to)| Op::Move { range, to: NodeId(to) });
        prop_oneof![3 => key.prop_map(|key| Op::Read { key }), 3 => write, 2 => moved]
    }

    fn cluster(&self, _: &Shape) -> impl Strategy<Value = Vec<Config>> {
        (2..=3u16, 2..=3u16, 10..=200u64).prop_map(|(servers, routers, resend)| {
            cluster(servers, routers, Duration::from_millis(resend))
        })
    }

    /// Makes sure that the destination of a move is a server.
    fn fit(&self, op: &mut Op, nodes: &[Config]) {
        if let Op::Move { to, .. } = op {
            to.0 = to.0.clamp(1, sizes(nodes).0);
        }
    }

    fn entries(&self, nodes: &[Config], _: u16) -> Vec<NodeId> {
        let (servers, routers) = sizes(nodes);
        (1 + servers..1 + servers + routers).map(NodeId).collect()
    }

    /// Routers have no durable state, so they may fail permanently.
    fn losable(&self, nodes: &[Config]) -> Vec<NodeId> {
        self.entries(nodes, 0)
    }

    fn without_node(&self, nodes: &[Config], node: NodeId) -> Option<Vec<Config>> {
        let (servers, routers) = sizes(nodes);
        let (servers, routers) = match nodes.get(node.index())?.role {
            Role::Server if servers > 1 => (servers - 1, routers),
            Role::Router if routers > 1 => (servers, routers - 1),
            _ => return None,
        };
        Some(cluster(servers, routers, nodes.first()?.resend))
    }

    fn role(&self, nodes: &[Config], node: NodeId) -> String {
        let (servers, _) = sizes(nodes);
        match nodes.get(node.index()).map(|config| config.role) {
            Some(Role::Authority) => "authority".to_owned(),
            Some(Role::Server) => format!("server {}", node.0),
            Some(Role::Router) => format!("router {}", node.0 - servers),
            None => node.to_string(),
        }
    }

    fn valid(&self, case: &CaseFor<Self>) -> bool {
        let (servers, routers) = sizes(&case.nodes);
        let entries = self.entries(&case.nodes, 0);
        let Some(first) = case.nodes.first() else { return false };
        let mut written = BTreeSet::from([INITIAL]);
        let mut fits = |op: Op| match op {
            Op::Read { key } => key < KEYS,
            Op::Write { key, value } => key < KEYS && written.insert(value),
            Op::Move { range, to } => u16::from(range.0) < RANGES && (1..=servers).contains(&to.0),
        };
        servers > 0
            && routers > 0
            && case.nodes == cluster(servers, routers, first.resend)
            && case.calls.iter().all(|call| entries.contains(&call.to) && fits(call.op))
            && (routers > 1 || case.lost().next().is_none())
    }

    fn invariant(&self) -> impl FnMut(&dyn ClusterView<N>) -> Verdict {
        let mut seen = Observed::default();
        move |scene: &dyn ClusterView<N>| {
            let judged = scene.changed().map_or(Ok(()), |node| seen.check_log(scene, node));
            Verdict::from(judged.and_then(|()| seen.check_events(&scene.history().events)))
        }
    }

    fn progress(&self, run: &Run<N>) -> Verdict {
        let views: BTreeMap<NodeId, View> = views(run.scene).collect();
        let violated = |what, message| Verdict::violated("progress", what, message);
        for (node, view) in &views {
            if let Some(request) = view.running.first() {
                let message = format!("{node} still runs {request:?} at the end");
                return violated("operation never ends", message);
            }
            if let Some(range) = view.moving.first() {
                let message = format!("{node} is still moving {range:?} at the end");
                return violated("move never ends", message);
            }
        }
        let wanted = views.get(&AUTHORITY).map_or_default(|view| view.owners.clone());
        for (range, owner) in &wanted {
            let serves = views.get(owner).is_some_and(|view| view.owners.get(range) == Some(owner));
            if !serves {
                let message = format!("{range:?} is assigned to {owner}, which does not serve it");
                return violated("move never ends", message);
            }
        }
        Verdict::Holds
    }

    fn check(&self, run: &Run<N>) -> Verdict {
        linearizable(&Keys, run.history())
    }
}

/// The state of the check that runs at every step: the server logs and client responses checked so
/// far.
#[derive(Default)]
struct Observed {
    /// Each range's owner, or `None` while it is in transit.
    owners: BTreeMap<Range, Option<NodeId>>,
    /// The current value of each key.
    cells: BTreeMap<u8, u32>,
    written: BTreeSet<u32>,
    asked: BTreeMap<u32, u32>,
    heard: usize,
    looked: LogCursor,
}

impl Observed {
    fn check_log<N>(&mut self, scene: &dyn ClusterView<N>, node: NodeId) -> Judged
    where
        N: Node<Config = Config> + Observe<Durable = Vec<Step>>,
    {
        if self.owners.is_empty() {
            let first = scene.config(AUTHORITY).into_iter().flat_map(Config::ranges);
            self.owners = first.map(|(range, owner)| (range, Some(owner))).collect();
        }
        for step in self.looked.news(scene, node) {
            self.step(node, step)?;
        }
        Ok(())
    }

    fn step(&mut self, node: NodeId, step: Step) -> Judged {
        match step {
            Step::Wrote { key, value } => {
                let range = Range::of(key);
                self.owned(range, node, "write by another one than the owner")?;
                self.cells.insert(key, value);
                if !self.written.insert(value) {
                    let message = format!(
                        "{value} was written twice, the second time to key {key} at {node}"
                    );
                    return violated("ownership", "double effect", message);
                }
            }
            Step::Gave { range } => {
                self.owned(range, node, "range given away by another one than the owner")?;
                self.owners.insert(range, None);
            }
            Step::Took { range, cells } => {
                if let Some(owner) = self.owners.insert(range, Some(node)).flatten() {
                    let message =
                        format!("{node} took over {range:?} while {owner} still owned it");
                    return violated("ownership", "two owners", message);
                }
                let here = self.cells.iter().filter(|(key, _)| Range::of(**key) == range);
                let left: BTreeMap<u8, u32> = here.map(|(key, value)| (*key, *value)).collect();
                if cells != left {
                    let message = format!(
                        "{range:?} contained {left:?}, but {node} took it over with {cells:?}"
                    );
                    return violated("ownership", "lost write", message);
                }
            }
        }
        Ok(())
    }

    fn owned(&self, range: Range, node: NodeId, what: &'static str) -> Judged {
        match self.owners.get(&range) {
            Some(Some(owner)) if *owner == node => Ok(()),
            owner => violated(
                "ownership",
                what,
                format!("{node} does not own {range:?}; the owner is {owner:?}"),
            ),
        }
    }

    /// Checks that every acknowledged write is durable.
    fn check_events(&mut self, events: &[Event<Op, Ret>]) -> Judged {
        for event in &events[self.heard..] {
            match (&event.what, self.asked.get(&event.op)) {
                (What::Invoke(Op::Write { value, .. }), _) => {
                    self.asked.insert(event.op, *value);
                }
                (What::Ok(_), Some(value)) if !self.written.contains(value) => {
                    let message = format!(
                        "the write of {value} was acknowledged, but is not durable on any node"
                    );
                    return violated("ownership", "answer without a record", message);
                }
                _ => {}
            }
        }
        self.heard = events.len();
        Ok(())
    }
}

/// The sequential model: one register per key. Moves change nothing.
struct Keys;

impl Model for Keys {
    type Op = Op;
    type Ret = Ret;
    type State = u32;
    /// The key, or `None` for a move.
    type Key = Option<u8>;

    fn key(&self, op: &Op) -> Option<u8> {
        match op {
            Op::Read { key } | Op::Write { key, .. } => Some(*key),
            Op::Move { .. } => None,
        }
    }

    fn initial(&self, _: &Option<u8>) -> u32 {
        INITIAL
    }

    fn step(&self, value: &u32, op: &Op, ret: Option<&Ret>) -> Option<u32> {
        match (op, ret) {
            (Op::Read { .. }, Some(Ret::Value(read))) => (read == value).then_some(*value),
            (Op::Write { value, .. }, None | Some(Ret::Written)) => Some(*value),
            (Op::Read { .. }, None) | (Op::Move { .. }, None | Some(Ret::Moves)) => Some(*value),
            _ => None,
        }
    }

    fn observes(&self, op: &Op, _: Option<&Ret>) -> bool {
        matches!(op, Op::Read { .. })
    }
}
