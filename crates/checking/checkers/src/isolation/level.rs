//! Isolation levels and the implications between them.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// The degree to which transactions are isolated from each other.
///
/// These are Adya's levels (PL-1, PL-2, PL-2.99, PL-3), and snapshot isolation as Cerone and
/// Gotsman characterize it: a dependency cycle is allowed only if it has two adjacent
/// anti-dependencies. Histories here have no predicate reads, so repeatable read and serializable
/// forbid the same cycles.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Isolation {
    /// The writes of different transactions are not interleaved (PL-1).
    ReadUncommitted,
    /// Only committed, final versions are read, and there is no circular information flow (PL-2).
    ReadCommitted,
    /// Data that a transaction has read does not change under it (PL-2.99).
    RepeatableRead,
    /// Reads come from one snapshot, and at most one of two concurrent transactions that write the
    /// same key commits.
    SnapshotIsolation,
    /// The history is equivalent to a serial execution (PL-3).
    Serializable,
}

/// The order that transactions must respect in addition to their data dependencies.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Order {
    /// No additional order.
    Any,
    /// Each process's own order.
    Session,
    /// Real-time order: a transaction follows all those that completed before it was invoked.
    RealTime,
}

/// An isolation level: `snapshot-isolation`, `strong-session-serializable`, `strict-serializable`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Level {
    /// The degree of isolation.
    pub isolation: Isolation,
    /// The additional order to respect.
    pub order: Order,
}

impl Isolation {
    /// All isolation degrees, weakest first.
    pub const ALL: [Self; 5] = [
        Self::ReadUncommitted,
        Self::ReadCommitted,
        Self::RepeatableRead,
        Self::SnapshotIsolation,
        Self::Serializable,
    ];

    /// Returns `true` if this is at least as strong as `other`. Repeatable read and snapshot
    /// isolation are incomparable (Adya, Liskov and O'Neil, ICDE 2000).
    pub fn implies(self, other: Self) -> bool {
        match (self, other) {
            (Self::SnapshotIsolation, Self::RepeatableRead) => false,
            (mine, other) => mine >= other,
        }
    }

    fn name(self) -> &'static str {
        match self {
            Self::ReadUncommitted => "read-uncommitted",
            Self::ReadCommitted => "read-committed",
            Self::RepeatableRead => "repeatable-read",
            Self::SnapshotIsolation => "snapshot-isolation",
            Self::Serializable => "serializable",
        }
    }
}

impl Order {
    /// All orders, weakest first.
    pub const ALL: [Self; 3] = [Self::Any, Self::Session, Self::RealTime];
}

impl Level {
    /// Strict serializability: a serial order that respects real time, as most people expect.
    pub const STRICT_SERIALIZABLE: Self =
        Self { isolation: Isolation::Serializable, order: Order::RealTime };
    /// Serializability: some serial order explains the history.
    pub const SERIALIZABLE: Self = Self { isolation: Isolation::Serializable, order: Order::Any };
    /// Snapshot isolation.
    pub const SNAPSHOT_ISOLATION: Self =
        Self { isolation: Isolation::SnapshotIsolation, order: Order::Any };
    /// Repeatable read.
    pub const REPEATABLE_READ: Self =
        Self { isolation: Isolation::RepeatableRead, order: Order::Any };
    /// Read committed.
    pub const READ_COMMITTED: Self =
        Self { isolation: Isolation::ReadCommitted, order: Order::Any };
    /// Read uncommitted.
    pub const READ_UNCOMMITTED: Self =
        Self { isolation: Isolation::ReadUncommitted, order: Order::Any };

    /// Iterates over all levels, each before those that are stronger.
    pub fn all() -> impl Iterator<Item = Self> {
        Isolation::ALL
            .into_iter()
            .flat_map(|isolation| Order::ALL.map(|order| Self { isolation, order }))
    }

    /// Returns `true` if this level is at least as strong as `other`.
    pub fn implies(self, other: Self) -> bool {
        self.isolation.implies(other.isolation) && self.order >= other.order
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let strong = match (self.isolation, self.order) {
            (_, Order::Any) => "",
            (_, Order::Session) => "strong-session-",
            (Isolation::Serializable, Order::RealTime) => "strict-",
            (_, Order::RealTime) => "strong-",
        };
        write!(f, "{strong}{}", self.isolation.name())
    }
}

/// The error for a name that is not an isolation level.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct UnknownLevel(pub String);

impl fmt::Display for UnknownLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<String> = Level::all().map(|level| level.to_string()).collect();
        write!(f, "no isolation level `{}`, expected one of {}", self.0, names.join(", "))
    }
}

impl std::error::Error for UnknownLevel {}

impl FromStr for Level {
    type Err = UnknownLevel;

    /// Parses a level's name.
    fn from_str(name: &str) -> Result<Self, UnknownLevel> {
        Self::all()
            .find(|level| level.to_string() == name)
            .ok_or_else(|| UnknownLevel(name.to_owned()))
    }
}

impl TryFrom<String> for Level {
    type Error = UnknownLevel;

    fn try_from(name: String) -> Result<Self, UnknownLevel> {
        name.parse()
    }
}

impl From<Level> for String {
    fn from(level: Level) -> Self {
        level.to_string()
    }
}
