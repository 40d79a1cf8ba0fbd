//! Order processing: the types shared by its protocols, clients and checks.

use macros::Deserialize;
use node::{Map, NodeId};
use serde::Serialize;
use std::fmt;
use std::time::Duration;

/// An order for some units of an item, at one coin each.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Order {
    /// The order's unique id, chosen by the client.
    pub number: u32,
    pub customer: u16,
    pub item: u16,
    pub quantity: u32,
}

impl fmt::Debug for Order {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { number, customer, item, quantity } = self;
        write!(f, "{quantity} of i{item} for c{customer} as o{number}")
    }
}

/// A client request.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Op {
    /// Places an order.
    Place { order: Order },
    /// Cancels an order, unless it is too late.
    Cancel {
        /// The order's id.
        number: u32,
    },
}

impl Op {
    /// Returns the id of the order.
    pub fn number(self) -> u32 {
        let (Self::Place { order: Order { number, .. } } | Self::Cancel { number }) = self;
        number
    }
}

/// The order's outcome, which is the response to both `Place` and `Cancel`.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Ret {
    /// The order is paid and shipped.
    Completed,
    /// The order was aborted, and all its steps undone.
    Compensated { cause: Cause },
    /// No such order has been placed so far.
    Unknown,
}

/// Why an order was aborted.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub enum Cause {
    /// The item is out of stock.
    SoldOut,
    /// The customer's balance is too low.
    Declined,
    /// A client cancelled it.
    Cancelled,
    /// A service did not answer in time.
    Late,
}

/// The steps of an order, in sequence. Each runs at a service with its own log.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub enum Step {
    /// Reserves the items. Refused if there are too few.
    Reserve,
    /// Charges the customer. Refused if they cannot pay.
    Charge,
    /// Sells the reserved items.
    Sell,
    /// Ships the order, which cannot be undone.
    Ship,
}

impl Step {
    /// All of them, in order.
    pub const ALL: [Self; 4] = [Self::Reserve, Self::Charge, Self::Sell, Self::Ship];

    /// Returns the next step.
    pub fn next(self) -> Option<Self> {
        Self::ALL.get(self as usize + 1).copied()
    }

    /// Returns the previous step.
    pub fn before(self) -> Option<Self> {
        (self as usize).checked_sub(1).map(|before| Self::ALL[before])
    }

    /// Returns the node that runs this step.
    pub fn at(self, config: &Config) -> NodeId {
        match self {
            Self::Reserve | Self::Sell => config.stock,
            Self::Charge => config.payment,
            Self::Ship => config.shipping,
        }
    }

    /// Returns the account that this step draws from and the amount: an item's stock or a
    /// customer's coins.
    pub fn takes(self, order: &Order) -> Option<(u16, i64)> {
        let quantity = order.quantity.into();
        match self {
            Self::Reserve => Some((order.item, quantity)),
            Self::Charge => Some((order.customer, quantity)),
            Self::Sell | Self::Ship => None,
        }
    }
}

/// A node's configuration.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, serde::Deserialize)]
pub struct Config {
    pub role: Role,
    /// The node with the items.
    pub stock: NodeId,
    /// The node with the customers' coins.
    pub payment: NodeId,
    /// The shipping service.
    pub shipping: NodeId,
    /// The initial stock of each item or balance of each customer, depending on the role.
    pub opening: u32,
    /// How long the orchestrator waits for an answer before it asks again.
    #[serde(with = "humantime_serde")]
    pub resend: Duration,
    /// The time to reach payment before an order is aborted. With locks, the idle time before it is
    /// handed to a worker.
    #[serde(with = "humantime_serde")]
    pub patience: Duration,
    /// Set if workers process orders under locks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub locks: Option<Locks>,
}

/// The configuration of the workers and their lock server.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Locks {
    /// The node that grants leases.
    pub server: NodeId,
    /// The nodes that clients ask.
    pub workers: Vec<NodeId>,
    /// How long a lease lasts, on the lock server's monotonic clock.
    #[serde(with = "humantime_serde")]
    pub ttl: Duration,
    /// Every monotonic clock runs at a rate within 1 ± this, in parts per million.
    pub drift_ppm: u32,
}

/// A node's role.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub enum Role {
    /// Takes orders and drives them to completion.
    Orchestrator,
    /// Keeps the items.
    Stock,
    /// Keeps customers' coins.
    Payment,
    /// Ships; under a lock it keeps the state of orders too.
    Shipping,
    /// Grants leases on orders.
    LockServer,
    /// Takes orders and drives each to completion under its lock.
    Worker,
}

/// A step that has taken effect, or been undone.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Move {
    pub step: Step,
    /// Whether the step was undone.
    pub back: bool,
    pub order: Order,
}

/// How an order ended.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum End {
    /// Every step is done.
    Completed,
    /// The order was aborted.
    Compensated,
}

/// The state recorded in a node's log, in log order.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Durable {
    /// At a service: what has been done and undone.
    pub moves: Vec<Move>,
    /// At the orchestrator, or where the state of orders is kept: what was decided.
    pub ends: Vec<(u32, End)>,
}

/// The volatile state of a running node.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct View {
    /// At the orchestrator, at workers, and where the state of orders is kept: orders that have
    /// begun and not ended.
    pub open: Vec<u32>,
    /// At stock and payment: what has been taken from each account.
    pub taken: Map<u16, i64>,
}
