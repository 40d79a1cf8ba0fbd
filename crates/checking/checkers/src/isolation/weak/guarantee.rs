//! Visibility guarantees for readers.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// A guarantee about which writes a transaction must see, unless it sees newer ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Guarantee {
    /// A transaction sees the earlier writes of its own process.
    ReadYourWrites,
    /// A transaction sees the writes that its process has read before.
    MonotonicReads,
    /// A process that has read a write also sees the earlier writes of that write's process.
    MonotonicWrites,
    /// A process that has read a write also sees the writes that its writer had read before.
    WritesFollowReads,
    /// The combination of read your writes, monotonic reads and monotonic writes.
    Pram,
    /// A transaction sees all writes of each transaction that it reads from, and of the earlier
    /// transactions in its process.
    ReadAtomic,
    /// A transaction sees its whole causal past: everything that its process wrote or read before,
    /// transitively.
    Causal,
}

impl Guarantee {
    /// All guarantees.
    pub const ALL: [Self; 7] = [
        Self::ReadYourWrites,
        Self::MonotonicReads,
        Self::MonotonicWrites,
        Self::WritesFollowReads,
        Self::Pram,
        Self::ReadAtomic,
        Self::Causal,
    ];

    /// Whether it also requires atomic transactions, and so forbids aborted and intermediate reads.
    pub(super) fn is_of_transactions(self) -> bool {
        matches!(self, Self::ReadAtomic | Self::Causal)
    }

    /// Whether this guarantee is `whole` or one of its components.
    pub(super) fn is_part_of(self, whole: Self) -> bool {
        let parts = [Self::ReadYourWrites, Self::MonotonicReads, Self::MonotonicWrites];
        self == whole || whole == Self::Pram && parts.contains(&self)
    }

    fn name(self) -> &'static str {
        match self {
            Self::ReadYourWrites => "read-your-writes",
            Self::MonotonicReads => "monotonic-reads",
            Self::MonotonicWrites => "monotonic-writes",
            Self::WritesFollowReads => "writes-follow-reads",
            Self::Pram => "pram",
            Self::ReadAtomic => "read-atomic",
            Self::Causal => "causal",
        }
    }
}

impl fmt::Display for Guarantee {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The error for a name that is not a guarantee.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct UnknownGuarantee(pub String);

impl fmt::Display for UnknownGuarantee {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = Guarantee::ALL.map(Guarantee::name).join(", ");
        write!(f, "no guarantee `{}`, expected one of {names}", self.0)
    }
}

impl std::error::Error for UnknownGuarantee {}

impl FromStr for Guarantee {
    type Err = UnknownGuarantee;

    /// Parses a guarantee's name.
    fn from_str(name: &str) -> Result<Self, UnknownGuarantee> {
        let named = Self::ALL.into_iter().find(|guarantee| guarantee.name() == name);
        named.ok_or_else(|| UnknownGuarantee(name.to_owned()))
    }
}
