//! Orders: stock, payment and shipping must agree on each order's outcome.
//!
//! Clients place orders, sometimes twice, and cancel some. Checks:
//!
//! - **At every step**: no account is overdrawn. Nothing is reserved, paid, sold, shipped or
//!   refunded twice, or paid without a reservation. Each order has one outcome, which all clients
//!   see.
//! - **At the end**: every order has finished. A completed one is paid, sold and shipped; any other
//!   is fully refunded and released. Each service's counts match its log.

use crate::built_in::{BuiltIn, NO_WALL_CLOCKS, common_methods};
use crate::{is_well_formed, views, violated};
use checkers::conservation::{Ledger, Reservations};
use checkers::idempotency::{Answer, Idempotency};
use checkers::{Judged, Verdict};
use explorer::{CaseFor, Pending, Run, Scenario, Shape};
use history::{Event, What};
use node::{Node, NodeId, Observe};
use proptest::prelude::*;
use protocols::naive::{OrderLockOnly, SagaUndoInMemory, TryWithoutRows};
use protocols::orders::{Config, Durable, End, Locks, Move, Op, Order, Ret, Role, Step, View};
use protocols::{OrdersLock, Saga, TryConfirmCancel};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;
use world::{Case, ClusterView, FaultKind, Faults, Kind};

/// The number of customers, and the maximum number of items.
const ACCOUNTS: u16 = 3;
const ROLES: [Role; 4] = [Role::Orchestrator, Role::Stock, Role::Payment, Role::Shipping];

/// The roles of the first nodes in a lock-based cluster. The workers follow them.
const SHARED: [Role; 4] = [Role::LockServer, Role::Stock, Role::Payment, Role::Shipping];

/// The drift bound ρ of monotonic clocks when leases are used, in parts per million.
const DRIFT_PPM: u32 = 50_000;

/// The kind of node that takes orders.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Entry {
    /// One orchestrator.
    Orchestrator,
    /// One coordinator, which asks all services at once.
    Coordinator,
    /// Several workers, which lock each order.
    Workers,
}

/// The workload: orders over three services.
#[derive(Clone, Copy)]
pub struct Orders {
    entry: Entry,
}

/// Orders as a saga.
pub fn saga() -> BuiltIn<Saga, Orders> {
    let about = "orders as sagas: each is paid, sold and shipped, or fully compensated";
    let marks = &[
        "a compensation came again",
        "a compensation came before its step",
        "a compensation found its step refused",
        "a late step found its compensation",
        "a restarted orchestrator found an order to unwind",
        "a restarted orchestrator found an order under way",
        "a step was called again",
        "an order was called off",
        "an order was given up for lack of answers",
        "an order was sold out",
        "it was too late to give an order up",
        "the pivot was refused",
    ];
    let entry = Entry::Orchestrator;
    BuiltIn::new("orders_saga", about, Shape { marks, ..shape(entry) }, Orders { entry })
}

/// Orders under a lease lock, with fencing tokens and a deduplication row for each step.
pub fn locked() -> BuiltIn<OrdersLock, Orders> {
    let about = "orders with a lock, fencing and deduplication: each is processed once";
    let marks = &[
        "a grant came too late to be used",
        "a lease ran out at the lock server",
        "a smaller fence was refused",
        "a step was called again",
        "a worker stopped at its bound",
        "an order that was left alone was handed on",
        "an order under way was taken over",
        "an order was called off",
        "an order was sold out",
        "an undo found nothing to undo",
        "restarted lock server extended a lease",
        "the pivot was refused",
    ];
    let entry = Entry::Workers;
    BuiltIn::new("orders_lock", about, Shape { marks, ..shape(entry) }, Orders { entry })
}

/// Orders with try-confirm-cancel (TCC).
pub fn tcc() -> BuiltIn<TryConfirmCancel, Orders> {
    let about = "orders by try-confirm-cancel: all reservations are confirmed or all cancelled";
    let marks = &[
        "a call came again",
        "a cancel came before its try",
        "a restarted coordinator found an order undecided",
        "a restarted coordinator found branches to tell",
        "a try came after its cancel",
        "an order could not be paid",
        "an order was called off",
        "an order was given up for lack of answers",
        "an order was sold out",
        "it was too late to give an order up",
    ];
    let entry = Entry::Coordinator;
    BuiltIn::new("orders_tcc", about, Shape { marks, ..shape(entry) }, Orders { entry })
}

/// Broken: keeps its compensation list in memory.
pub fn undo_in_memory() -> BuiltIn<SagaUndoInMemory, Orders> {
    let about = "a saga without a log: a crash or a lost response skips compensation";
    let entry = Entry::Orchestrator;
    BuiltIn::naive("naive::saga_undo_in_memory", about, shape(entry), Orders { entry })
}

/// Broken: services do not deduplicate calls.
pub fn without_rows() -> BuiltIn<TryWithoutRows, Orders> {
    let about = "try-confirm-cancel without deduplication: late and repeated calls take effect";
    let entry = Entry::Coordinator;
    BuiltIn::naive("naive::try_without_rows", about, shape(entry), Orders { entry })
}

/// Broken: relies on a lock alone.
pub fn lock_only() -> BuiltIn<OrderLockOnly, Orders> {
    let about = "only a lock: its lease expires mid-order, and the order runs twice";
    // Do not duplicate messages, so that a repeated step is caused by an expired lease and not by
    // the network.
    let spared = Faults::of(&[FaultKind::Duplicate]);
    let entry = Entry::Workers;
    let shape = Shape { faults: shape(entry).faults.without(spared), ..shape(entry) };
    BuiltIn::naive("naive::order_lock_only", about, shape, Orders { entry })
}

/// Returns the scenario's settings. Only a worker may fail permanently, since every other node has
/// unreplicated state.
fn shape(entry: Entry) -> Shape {
    let shape = Shape { nodes: ROLES.len() as u16, faults: NO_WALL_CLOCKS, ..Shape::default() };
    match entry {
        Entry::Orchestrator | Entry::Coordinator => {
            let retire = Faults::of(&[FaultKind::Retire]);
            Shape { faults: shape.faults.without(retire), ..shape }
        }
        Entry::Workers => Shape { may_lose: 1, rate_ppm: DRIFT_PPM, ..shape },
    }
}

impl<N> Scenario for BuiltIn<N, Orders>
where
    N: Node<Config = Config, Op = Op, Ret = Ret> + Observe<Durable = Durable, View = View>,
{
    type Node = N;

    common_methods!(legend: ORDERS);

    /// Draws operations. An order's contents are derived from its number.
    fn op(&self) -> impl Strategy<Value = Op> {
        (0..12u32, 0..4u32).prop_map(|(number, kind)| match kind {
            0 => Op::Cancel { number },
            _ => Op::Place { order: order(number) },
        })
    }

    fn cluster(&self, shape: &Shape) -> impl Strategy<Value = Vec<Config>> {
        assert_eq!(usize::from(shape.nodes), ROLES.len());
        let services = (2..=20u32, 2..=20u32, 10..=100u64, 20..=400u64);
        let services = services.prop_map(|(stock, coins, resend, patience)| {
            let config = |role| Config {
                role,
                stock: NodeId(1),
                payment: NodeId(2),
                shipping: NodeId(3),
                opening: match role {
                    Role::Stock => stock,
                    Role::Payment => coins,
                    _ => 0,
                },
                resend: Duration::from_millis(resend),
                patience: Duration::from_millis(patience),
                locks: None,
            };
            ROLES.map(config).to_vec()
        });
        match self.setup.entry {
            Entry::Orchestrator | Entry::Coordinator => services.boxed(),
            Entry::Workers => (services, 2..=3u16, 50..=600u64)
                .prop_map(|(nodes, workers, ttl)| shared(&nodes, workers, ttl))
                .boxed(),
        }
    }

    fn entries(&self, nodes: &[Config], _: u16) -> Vec<NodeId> {
        match self.setup.entry {
            Entry::Orchestrator | Entry::Coordinator => vec![NodeId(0)],
            Entry::Workers => workers(nodes),
        }
    }

    /// Workers have no durable state, so they may fail permanently.
    fn losable(&self, nodes: &[Config]) -> Vec<NodeId> {
        workers(nodes)
    }

    fn without_node(&self, nodes: &[Config], node: NodeId) -> Option<Vec<Config>> {
        let left = workers(nodes).len().checked_sub(1).filter(|left| *left > 0)?;
        let ttl = nodes.first()?.locks.as_ref()?.ttl.as_millis() as u64;
        let is_worker = node.index() >= SHARED.len();
        is_worker.then(|| shared(nodes, left as u16, ttl))
    }

    /// Allows a worker to fail permanently only if another remains.
    fn valid(&self, case: &CaseFor<Self>) -> bool {
        let nodes = &case.nodes;
        let Some(first) = nodes.first() else { return false };
        let Some(locks) = &first.locks else {
            return self.setup.entry != Entry::Workers
                && nodes.len() == ROLES.len()
                && is_well_formed(case, &[NodeId(0)], |node, first| Config {
                    role: ROLES[node.index()],
                    stock: NodeId(1),
                    payment: NodeId(2),
                    shipping: NodeId(3),
                    opening: nodes[node.index()].opening,
                    ..first
                });
        };
        let (ttl, workers) = (locks.ttl.as_millis() as u64, workers(nodes));
        self.setup.entry == Entry::Workers
            && nodes.len() > SHARED.len()
            && *nodes == shared(nodes, workers.len() as u16, ttl)
            && first.resend > Duration::ZERO
            && case.calls.iter().all(|call| workers.contains(&call.to))
            && (workers.len() > 1 || case.lost().next().is_none())
            && case.faults.iter().all(|fault| match fault.kind {
                Kind::Rate { ppm, .. } => ppm.unsigned_abs() <= u64::from(DRIFT_PPM),
                Kind::Retire { node } | Kind::BitRot { node, permanent: true } => {
                    workers.contains(&node)
                }
                _ => true,
            })
    }

    fn role(&self, nodes: &[Config], node: NodeId) -> String {
        match nodes.get(node.index()) {
            Some(Config { role: Role::LockServer, .. }) => "lock".to_owned(),
            Some(Config { role: Role::Worker, .. }) => {
                format!("worker {}", node.index() - SHARED.len() + 1)
            }
            Some(config) => format!("{:?}", config.role).to_lowercase(),
            None => node.to_string(),
        }
    }

    fn invariant(&self) -> impl FnMut(&dyn ClusterView<N>) -> Verdict {
        let (mut seen, entry) = (Observed::default(), self.setup.entry);
        move |scene: &dyn ClusterView<N>| {
            let judged =
                seen.check_events(&scene.history().events).and_then(|()| match scene.changed() {
                    // The coordinator calls the services in parallel, so a payment may come before
                    // the stock reservation, or without one. Skip `paid_is_reserved`.
                    Some(node) if entry == Entry::Coordinator => seen.look_at(scene, node),
                    Some(node) => seen.look_at(scene, node).and_then(|()| seen.paid_is_reserved()),
                    None => Ok(()),
                });
            Verdict::from(judged)
        }
    }

    fn progress(&self, run: &Run<N>) -> Verdict {
        match open(run) {
            Some(number) if leases_suffice(run.case) => {
                let message = format!("order {number} started, but never finished");
                Verdict::violated("progress", "order never ends", message)
            }
            _ => Verdict::Holds,
        }
    }

    /// Returns the unfinished orders.
    fn pending(&self, scene: &dyn ClusterView<N>) -> Vec<Pending> {
        let open = views(scene).flat_map(|(_, view)| view.open);
        open.map(|number| Pending::new("open_order", number)).collect()
    }

    fn check(&self, run: &Run<N>) -> Verdict {
        let mut seen = Observed::default();
        let judged = seen.check_events(&run.history().events).and_then(|()| {
            run.ids().try_for_each(|node| seen.look_at(run.scene, node))?;
            if open(run).is_none() {
                seen.end()?; // what is set aside for an order under way is no leak
            }
            run.ids().try_for_each(|node| match (run.config(node), run.state(node)) {
                (Some(config), Some(state)) => seen.counted(config.role, &state.view()),
                _ => Ok(()),
            })
        });
        Verdict::from(judged)
    }
}

/// Returns the number of an unfinished order, if there is one.
fn open<N: Observe<View = View>>(run: &Run<N>) -> Option<u32> {
    views(run.scene).find_map(|(_, view)| view.open.first().copied())
}

/// Returns whether a lease is long enough for a worker to wait for the other workers and then
/// process a whole order: eight round trips and eight syncs, at the worst clock drift.
fn leases_suffice(case: &Case<Op, Config>) -> bool {
    let Some(locks) = case.nodes.first().and_then(|config| config.locks.as_ref()) else {
        return true; // there are none
    };
    let calm = (case.network.slowest + case.sync * 2) * 18 * locks.workers.len() as u32;
    let (slow, fast) = (1_000_000 - DRIFT_PPM, 1_000_000 + DRIFT_PPM);
    calm * fast / slow < locks.ttl * slow / fast
}

/// Builds a cluster with a lock server and `workers` workers, otherwise configured like `nodes`.
fn shared(nodes: &[Config], workers: u16, ttl: u64) -> Vec<Config> {
    let services = SHARED.len() as u16;
    let locks = Locks {
        server: NodeId(0),
        workers: (services..services + workers).map(NodeId).collect(),
        ttl: Duration::from_millis(ttl),
        drift_ppm: DRIFT_PPM,
    };
    let roles = SHARED.into_iter().chain((0..workers).map(|_| Role::Worker));
    let opening = |role| nodes.iter().find(|config| config.role == role).map(|one| one.opening);
    let config = |role| Config {
        role,
        opening: opening(role).unwrap_or_default(),
        locks: Some(locks.clone()),
        ..nodes[0].clone()
    };
    roles.map(config).collect()
}

fn workers(nodes: &[Config]) -> Vec<NodeId> {
    let ids = (0u16..).map(NodeId).zip(nodes);
    ids.filter(|(_, config)| config.role == Role::Worker).map(|(id, _)| id).collect()
}

/// Returns the order with this number. Most orders are for the same item.
fn order(number: u32) -> Order {
    let (customer, item) = (number as u16 % ACCOUNTS, number as u16 % 4 / 3);
    Order { number, customer, item, quantity: 1 + number % 5 }
}

/// An account at a service: the stock of one item, or one customer's coins.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Account(Role, u16);

impl fmt::Debug for Account {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Role::Stock => write!(f, "i{}", self.1),
            _ => write!(f, "c{}", self.1),
        }
    }
}

/// One order's claim on stock or coins, identified by the step and the order's number.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Claim(Step, u32);

impl fmt::Debug for Claim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} of order {}", self.0, self.1)
    }
}

/// One service's accounts, reconstructed from its log.
struct Book {
    opening: i64,
    left: Ledger<Account>,
    /// The number of logged steps and compensations already checked.
    moves: usize,
}

impl Book {
    fn new(config: &Config) -> Self {
        let opening = config.opening.into();
        let accounts = (0..ACCOUNTS).map(|account| (Account(config.role, account), opening));
        Self { opening, left: Ledger::new(accounts), moves: 0 }
    }
}

/// The state of the check that runs at every step: the requests, responses and steps checked so
/// far.
#[derive(Default)]
struct Observed {
    orders: Idempotency<u32, (), Ret>,
    asked: BTreeMap<u32, u32>,
    heard: usize,
    books: BTreeMap<Role, Book>,
    claims: Reservations<Claim>,
    /// The steps of each order that are done and not compensated.
    done: BTreeMap<u32, BTreeSet<Step>>,
    ends: BTreeMap<u32, End>,
}

impl Observed {
    fn check_events(&mut self, events: &[Event<Op, Ret>]) -> Judged {
        for event in &events[self.heard..] {
            match event.what {
                What::Invoke(op) => {
                    self.asked.insert(event.op, op.number());
                    if let Op::Place { order } = op {
                        self.orders.asked(order.number, ());
                    }
                }
                What::Ok(ret) => {
                    let Some(number) = self.asked.get(&event.op) else { continue };
                    match ret {
                        Ret::Completed => self.orders.answered(*number, (), Answer::Done(ret))?,
                        Ret::Compensated { .. } => {
                            self.orders.answered(*number, (), Answer::Failed)?;
                        }
                        Ret::Unknown => {}
                    }
                }
                What::Fail(_) | What::Info => {}
            }
        }
        self.heard = events.len();
        Ok(())
    }

    fn look_at<N>(&mut self, scene: &dyn ClusterView<N>, node: NodeId) -> Judged
    where
        N: Node<Config = Config> + Observe<Durable = Durable>,
    {
        match scene.config(node) {
            Some(config) => self.check_log(config, &N::durable(scene.durable(node))),
            None => Ok(()),
        }
    }

    /// Checks the new records in a node's log.
    fn check_log(&mut self, config: &Config, durable: &Durable) -> Judged {
        let book = self.books.entry(config.role).or_insert_with(|| Book::new(config));
        let moves = durable.moves.get(book.moves..).unwrap_or_default();
        book.moves = durable.moves.len();
        for change in moves {
            self.moved(config.role, *change)?;
        }
        for (number, end) in &durable.ends {
            if *self.ends.entry(*number).or_insert(*end) != *end {
                let message = format!("order {number} is both completed and compensated");
                return violated("saga", "two ends", message);
            }
        }
        Ok(())
    }

    fn moved(&mut self, role: Role, Move { step, back, order }: Move) -> Judged {
        let (number, claim) = (order.number, Claim(step, order.number));
        if let (Some((account, amount)), Some(book)) =
            (step.takes(&order), self.books.get_mut(&role))
        {
            book.left.change(Account(role, account), if back { amount } else { -amount })?;
            match back {
                true => self.claims.given_back(claim, amount)?,
                false => self.claims.reserved(claim, amount)?,
            }
        }
        let amount = order.quantity.into();
        match step {
            Step::Sell if !back => self.claims.kept(Claim(Step::Reserve, number), amount)?,
            Step::Ship if !back => {
                self.orders.effect(number)?;
                self.claims.kept(Claim(Step::Charge, number), amount)?;
            }
            _ => {}
        }
        let done = self.done.entry(number).or_default();
        match back {
            true => done.remove(&step),
            false => done.insert(step),
        };
        Ok(())
    }

    /// Checks that every payment has a reservation. Valid only when all logs have been read up to
    /// the same moment.
    fn paid_is_reserved(&self) -> Judged {
        let paid = |done: &BTreeSet<Step>| done.contains(&Step::Charge);
        let mut unreserved = self.done.iter().filter(|(_, done)| !done.contains(&Step::Reserve));
        match unreserved.find(|(_, done)| paid(done)) {
            Some((number, _)) => {
                let message = format!("order {number} is paid, but has no reservation");
                violated("conservation", "paid without reservation", message)
            }
            None => Ok(()),
        }
    }

    /// Checks the final state.
    fn end(&self) -> Judged {
        self.claims.end()?;
        self.orders.end()?;
        for (number, done) in &self.done {
            let (all, none) = (done.len() == Step::ALL.len(), done.is_empty());
            let whole = match self.ends.get(number) {
                Some(End::Completed) => all,
                Some(End::Compensated) => none,
                None => all || none,
            };
            if !whole {
                let message = format!("order {number} has the steps {done:?} in effect at the end");
                return violated("conservation", "partial effect", message);
            }
        }
        Ok(())
    }

    /// Checks that a service's counts match its log.
    fn counted(&self, role: Role, view: &View) -> Judged {
        let Some(Book { opening, left, .. }) = self.books.get(&role) else { return Ok(()) };
        let mut taken = view.taken.iter();
        taken.try_for_each(|(account, taken)| left.ends(&Account(role, *account), opening - taken))
    }
}
