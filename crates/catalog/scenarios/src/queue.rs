//! Jobs through a durable queue: each accepted job is done once and in order, or dead-lettered.
//!
//! Clients share a few accounts. Some wait for the result and others only for acceptance, and some
//! jobs always fail. Checks:
//!
//! - **At every step**: no job is done twice, after being reported dead, or with the wrong amount
//!   or account. One account's jobs are done in the broker's order. Each reply matches its request.
//! - **At the end**: every accepted job is done or dead-lettered, the queues and the outbox are
//!   empty, and nobody waits.

use crate::built_in::{BuiltIn, common_methods, usual_shape};
use crate::{is_well_formed, views};
use checkers::delivery::Delivery;
use checkers::{Anomaly, Judged, Verdict};
use explorer::{CaseFor, Pending, Run, Scenario, Shape};
use history::{Event, What};
use node::{Node, NodeId, Observe};
use proptest::prelude::*;
use protocols::DurableQueue;
use protocols::naive::{QueueAcknowledgeFirst, QueuePopThenProcess};
use protocols::queue::{Config, Durable, Job, Op, Ret, Role, View};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;
use world::ClusterView;

const BROKER: NodeId = NodeId(0);
const STORE: NodeId = NodeId(1);

/// The workload: jobs through front ends, one broker, workers and one store.
#[derive(Clone, Copy)]
pub struct Jobs;

/// A durable queue.
pub fn queue() -> BuiltIn<DurableQueue, Jobs> {
    let about = "a durable queue: each accepted job is done once and in order, or dead-lettered";
    let marks = &[
        "a job was done and given up, and the first one stands",
        "a job was given back",
        "a job was given up",
        "a job waited for an older one of its account",
        "a lease ran out",
        "a message after a gap was not taken",
        "a message was published again",
        "a reply found nobody",
        "a restarted broker found messages",
        "a restarted store found replies to publish",
        "an old receipt was refused",
        "an older life of a producer was not heard",
        "the inbox forgot a job",
        "the inbox knew a job",
    ];
    BuiltIn::new("queue", about, Shape { marks, ..usual_shape() }, Jobs)
}

/// Broken: workers pop a job, then process it.
pub fn pop_then_process() -> BuiltIn<QueuePopThenProcess, Jobs> {
    let about = "a job is popped and then processed: a crash between loses it";
    BuiltIn::naive("naive::queue_pop_then_process", about, usual_shape(), Jobs)
}

/// Broken: workers acknowledge a job, then process it.
pub fn acknowledge_first() -> BuiltIn<QueueAcknowledgeFirst, Jobs> {
    let about = "a job is acknowledged and then processed: a crash between loses it";
    BuiltIn::naive("naive::queue_acknowledge_first", about, usual_shape(), Jobs)
}

impl<N> Scenario for BuiltIn<N, Jobs>
where
    N: Node<Config = Config, Op = Op, Ret = Ret> + Observe<Durable = Durable, View = View>,
{
    type Node = N;

    common_methods!(legend: QUEUE);

    fn op(&self) -> impl Strategy<Value = Op> {
        let poison = prop_oneof![15 => Just(false), 1 => Just(true)];
        (0..3u16, 1..100u32, poison, any::<bool>()).prop_map(|(account, amount, poison, wait)| Op {
            job: Job { account, amount, poison },
            wait,
        })
    }

    fn cluster(&self, _: &Shape) -> impl Strategy<Value = Vec<Config>> {
        let roles = (1..=2usize, 2..=3usize);
        let tries = prop_oneof![1 => 1..=2u32, 1 => Just(4)];
        let trouble = prop_oneof![1 => Just(0u8), 1 => Just(30)];
        // The retention must exceed the longest delay of a duplicate: faults end within 2 s, and
        // leases last at most 3.2 s.
        let retention = 8_000..=12_000u64;
        (roles, 10..=100u64, 10..=100u64, 50..=400u64, tries, trouble, retention, 2..=20u32)
            .prop_map(|(roles, lease, resend, poll, tries, trouble, retention, compact_after)| {
                let config = Config {
                    role: Role::Worker,
                    broker: BROKER,
                    store: STORE,
                    lease: Duration::from_millis(lease),
                    resend: Duration::from_millis(resend),
                    poll: Duration::from_millis(poll),
                    tries,
                    trouble,
                    retention: Duration::from_millis(retention),
                    compact_after,
                };
                let (fronts, workers) = roles;
                let fronts = vec![Role::Front; fronts];
                let workers = vec![Role::Worker; workers];
                [vec![Role::Broker, Role::Store], fronts, workers]
                    .concat()
                    .into_iter()
                    .map(|role| Config { role, ..config.clone() })
                    .collect()
            })
    }

    fn entries(&self, nodes: &[Config], _: u16) -> Vec<NodeId> {
        with_role(nodes, Role::Front).collect()
    }

    /// Workers have no durable state, so they may fail permanently.
    fn losable(&self, nodes: &[Config]) -> Vec<NodeId> {
        with_role(nodes, Role::Worker).collect()
    }

    fn without_node(&self, nodes: &[Config], node: NodeId) -> Option<Vec<Config>> {
        let mut fewer = nodes.to_vec();
        let role = (node.index() < fewer.len()).then(|| fewer.remove(node.index()).role)?;
        fewer.iter().any(|config| config.role == role).then_some(fewer)
    }

    fn role(&self, nodes: &[Config], node: NodeId) -> String {
        let Some(role) = nodes.get(node.index()).map(|config| config.role) else {
            return node.to_string();
        };
        let nth = with_role(nodes, role).take_while(|other| *other <= node).count();
        match role {
            Role::Broker => "broker".to_owned(),
            Role::Store => "store".to_owned(),
            Role::Front => format!("front {nth}"),
            Role::Worker => format!("worker {nth}"),
        }
    }

    /// Allows a worker to fail permanently only if another remains.
    fn valid(&self, case: &CaseFor<Self>) -> bool {
        let fronts: Vec<NodeId> = with_role(&case.nodes, Role::Front).collect();
        is_well_formed(case, &fronts, |node, first| {
            let role = match node {
                BROKER => Role::Broker,
                STORE => Role::Store,
                _ if fronts.contains(&node) => Role::Front,
                _ => Role::Worker,
            };
            Config { role, broker: BROKER, store: STORE, ..first }
        }) && match with_role(&case.nodes, Role::Worker).count() {
            0 => false,
            1 => case.lost().next().is_none(),
            _ => true,
        }
    }

    fn invariant(&self) -> impl FnMut(&dyn ClusterView<N>) -> Verdict {
        let mut seen = Observed::default();
        let mut order = Order::default();
        move |scene: &dyn ClusterView<N>| {
            let events = &scene.history().events;
            seen.ask(events);
            let durable = scene.changed().map(|node| N::durable(scene.durable(node)));
            let judged = durable.map_or(Ok(()), |durable| {
                order.queued(&durable);
                let new = seen.check_log(&durable)?;
                new.into_iter().try_for_each(|call| order.done(call))
            });
            Verdict::from(judged.and_then(|()| seen.check_events(events)))
        }
    }

    fn progress(&self, run: &Run<N>) -> Verdict {
        for (node, view) in views(run.scene) {
            if let Some(id) = view.open.first() {
                let role = self.role(&run.case.nodes, node);
                let message = format!("{:?} is still open at {role}", Call(id.call));
                return Verdict::violated("progress", "queue not drained", message);
            }
        }
        Verdict::Holds
    }

    /// Returns the queued messages that have been delivered more than once.
    fn pending(&self, scene: &dyn ClusterView<N>) -> Vec<Pending> {
        let again = scene.state(BROKER).map_or_default(|broker| broker.view().again);
        again.into_iter().map(|id| Pending::new("redelivery", id)).collect()
    }

    fn check(&self, run: &Run<N>) -> Verdict {
        let mut seen = Observed::default();
        let events = &run.history().events;
        seen.ask(events);
        let mut durable = run.ids().map(|node| N::durable(run.durable(node)));
        let judged = durable.try_for_each(|durable| seen.check_log(&durable).map(|_| ()));
        let judged = judged.and_then(|()| seen.check_events(events)).and_then(|()| seen.jobs.end());
        Verdict::from(judged)
    }
}

fn with_role(nodes: &[Config], role: Role) -> impl Iterator<Item = NodeId> {
    let ids = (0..).map(NodeId).zip(nodes);
    ids.filter(move |(_, config)| config.role == role).map(|(id, _)| id)
}

/// A job, identified by its call number.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Call(u32);

impl fmt::Debug for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "job {}", self.0)
    }
}

/// The state of the check that runs at every step: the requests, effects and responses checked so
/// far.
struct Observed {
    /// The delivery checker. A job counts as delivered once it is credited to its account.
    jobs: Delivery<Call, ()>,
    asked: BTreeMap<Call, Job>,
    lines: BTreeMap<u16, Vec<Call>>,
    /// The number of history events already checked for requests, and for responses.
    events: [usize; 2],
}

impl Default for Observed {
    fn default() -> Self {
        Self {
            jobs: Delivery::exactly_once(),
            asked: BTreeMap::new(),
            lines: BTreeMap::new(),
            events: [0; 2],
        }
    }
}

impl Observed {
    fn ask(&mut self, events: &[Event<Op, Ret>]) {
        for event in &events[self.events[0]..] {
            if let What::Invoke(op) = event.what {
                self.jobs.sent(Call(event.call), None);
                self.asked.insert(Call(event.call), op.job);
            }
        }
        self.events[0] = events.len();
    }

    /// Checks the effects since this method last ran, and returns their jobs.
    fn check_log(&mut self, durable: &Durable) -> Result<Vec<Call>, Box<Anomaly>> {
        let mut new = Vec::new();
        for (account, lines) in &durable.done {
            let known = self.lines.entry(*account).or_default();
            for (request, amount) in lines.iter().skip(known.len()) {
                let call = Call(request.call);
                self.jobs.delivered(call)?;
                known.push(call);
                new.push(call);
                let asked = self.asked.get(&call).map(|job| (job.account, job.amount));
                if asked != Some((*account, *amount)) {
                    let message = format!(
                        "{call:?} credited {amount} to a{account}, which does not match its \
                         request"
                    );
                    return Err(Box::new(Anomaly::new("delivery", "altered", message)));
                }
            }
        }
        for request in &durable.dead {
            self.jobs.buried(Call(request.call));
        }
        Ok(new)
    }

    fn check_events(&mut self, events: &[Event<Op, Ret>]) -> Judged {
        let new = &events[self.events[1]..];
        self.events[1] = events.len();
        for event in new {
            let call = Call(event.call);
            match event.what {
                What::Ok(Ret::Accepted) => self.jobs.acknowledged(call),
                What::Ok(Ret::Done { account, line }) => {
                    let lines = self.lines.get(&account);
                    let made_for = lines.and_then(|lines| lines.get(line as usize - 1));
                    self.jobs.replied(call, made_for.copied().unwrap_or(call))?;
                }
                What::Ok(Ret::Dead) | What::Fail(_) => self.jobs.failed(call)?,
                What::Invoke(_) | What::Info => {}
            }
        }
        Ok(())
    }
}

/// Checks that each account's jobs are done in the order in which the broker received them.
struct Order {
    jobs: Delivery<Call, u16>,
    queued: BTreeSet<Call>,
}

impl Default for Order {
    fn default() -> Self {
        Self { jobs: Delivery::at_least_once(), queued: BTreeSet::new() }
    }
}

impl Order {
    fn queued(&mut self, durable: &Durable) {
        for (request, job) in &durable.queued {
            let call = Call(request.call);
            if self.queued.insert(call) {
                self.jobs.sent(call, Some(job.account));
            }
        }
    }

    fn done(&mut self, call: Call) -> Judged {
        match self.queued.contains(&call) {
            true => self.jobs.delivered(call),
            false => Ok(()), // the broker keeps nothing, or not yet
        }
    }
}
