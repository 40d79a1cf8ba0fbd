//! Order processing: the types shared by its protocols, clients and checks.

use node::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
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
    /// All steps, in order.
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

    /// Returns the account that this step debits (an item's stock or a customer's coins), and the
    /// amount. Returns `None` if the step debits nothing.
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
    /// The stock service.
    pub stock: NodeId,
    /// The payment service.
    pub payment: NodeId,
    /// The shipping service.
    pub shipping: NodeId,
    /// At the stock service, the initial stock of each item. At the payment service, the initial
    /// balance of each customer.
    pub opening: u32,
    /// How long the orchestrator waits for a response before it resends.
    #[serde(with = "humantime_serde")]
    pub resend: Duration,
    /// How long an order may stay unpaid before it is aborted. If `locks` is set, this is instead
    /// how long an unfinished order may stay idle before it is handed to a worker.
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
    /// The workers, which receive client requests.
    pub workers: Vec<NodeId>,
    /// How long a lease lasts, on the lock server's monotonic clock.
    #[serde(with = "humantime_serde")]
    pub ttl: Duration,
    /// The drift bound ρ, in parts per million: every monotonic clock runs at a rate within 1 ± ρ.
    pub drift_ppm: u32,
}

/// A node's role.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub enum Role {
    /// Takes orders and drives them to completion.
    Orchestrator,
    /// Tracks the stock of each item.
    Stock,
    /// Tracks each customer's balance.
    Payment,
    /// Ships orders. When locks are used, it also stores each order's state.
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
    /// Service: the steps done and undone.
    pub moves: Vec<Move>,
    /// The outcome of each order. The orchestrator logs these, or the shipping service does when
    /// locks are used.
    pub ends: Vec<(u32, End)>,
}

/// The volatile state of a running node.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct View {
    /// The unfinished orders. The orchestrator tracks these, or the workers and the shipping
    /// service do when locks are used.
    pub open: Vec<u32>,
    /// Stock and payment: the amount taken from each account.
    pub taken: BTreeMap<u16, i64>,
}
