//! Inventory: the types shared by its protocols, clients and checks.

use node::{NodeId, RequestId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

/// The initial stock of each item.
pub const OPENING: i64 = 3;

id! {
    /// The id of an item for sale.
    Item(u8), "item {}"
}

/// The stored counts of one item.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Row {
    /// The units in stock.
    pub stock: i64,
    /// The units sold.
    pub sold: i64,
}

impl Row {
    /// The initial row.
    pub const OPENING: Self = Self { stock: OPENING, sold: 0 };

    /// Applies `op`, and returns the new row and the response. Returns `None` for a sale when the
    /// item is sold out.
    pub fn after(self, op: Op) -> Option<(Self, Ret)> {
        match op {
            Op::Look { .. } => Some((self, Ret::Row(self))),
            Op::Sell { .. } if self.stock <= 0 => None,
            Op::Sell { .. } => {
                let row = Self { stock: self.stock - 1, sold: self.sold + 1 };
                Some((row, Ret::Sold { number: row.sold }))
            }
            Op::Restock { amount, .. } => {
                let row = Self { stock: self.stock + i64::from(amount), ..self };
                Some((row, Ret::Stocked))
            }
        }
    }
}

impl fmt::Debug for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} in stock, {} sold", self.stock, self.sold)
    }
}

/// A client request.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Op {
    /// Reads the item's row.
    Look { item: Item },
    /// Sells one unit.
    Sell { item: Item },
    /// Adds units to the stock.
    Restock { item: Item, amount: u8 },
}

impl Op {
    /// Returns the item that the operation accesses.
    pub fn item(self) -> Item {
        let (Self::Look { item } | Self::Sell { item } | Self::Restock { item, .. }) = self;
        item
    }

    /// Returns whether the operation is read-only.
    pub fn only_reads(self) -> bool {
        matches!(self, Self::Look { .. })
    }
}

/// The response to a client. A sale of a sold-out item fails instead.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Ret {
    /// The response to `Look`.
    Row(Row),
    /// The response to `Sell`.
    Sold {
        /// The sale's sequence number for this item, from 1.
        number: i64,
    },
    /// The response to `Restock`.
    Stocked,
}

/// A node's configuration.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Config {
    pub role: Role,
    /// The node that stores the rows.
    pub store: NodeId,
    /// How long a worker computes between its read and its write.
    #[serde(with = "humantime_serde")]
    pub think: Duration,
    /// A worker's initial response timeout. It doubles after each timeout.
    #[serde(with = "humantime_serde")]
    pub patience: Duration,
    /// The longest pause after the first conflict. It doubles with each further conflict.
    #[serde(with = "humantime_serde")]
    pub backoff: Duration,
    /// The number of conflicts after which an operation fails.
    pub attempts: u32,
}

/// A node's role.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Role {
    /// Stores the rows.
    Store,
    /// Runs read-modify-write operations for clients.
    Worker,
}

/// A logged write of a row.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Written {
    /// The request that caused the write.
    pub operation: RequestId,
    pub item: Item,
    /// The row after the write.
    pub row: Row,
}

/// The state recorded in a node's log.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Durable {
    /// Store: all writes, in order.
    pub written: Vec<Written>,
}

/// The volatile state of a running node.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct View {
    /// The operations in progress.
    pub running: BTreeSet<RequestId>,
    /// The operations that hold a row lock.
    pub locked: Vec<RequestId>,
}
