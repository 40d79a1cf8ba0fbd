//! Payments: the types shared by their protocols, clients and checks.

use node::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

/// An idempotency key. It identifies one intended payment across all retries. Each tenant's key
/// numbers increase.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Key {
    /// The tenant that chose the key. Tenants number their keys independently.
    pub tenant: u16,
    pub number: u32,
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "t{}/{}", self.tenant, self.number)
    }
}

/// The payment requested under a key. It also serves as the request's fingerprint.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Body {
    /// How much is credited to the tenant's account.
    pub amount: u32,
    /// Whether the amount is first charged to a card, at an external provider.
    pub by_card: bool,
}

impl fmt::Debug for Body {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.amount, if self.by_card { " by card" } else { "" })
    }
}

/// A payment request, to be applied once however often it is sent.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Op {
    pub key: Key,
    pub body: Body,
}

/// The response to a client, with its HTTP status.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Ret {
    /// 200: the payment succeeded.
    Paid {
        /// The payment's sequence number in the account; the same in every response for this key.
        receipt: u32,
    },
    /// 402: the provider declines, permanently.
    Declined,
    /// 422: the key was used for a different request. Nothing was done.
    Mismatch,
    /// 409: the payment is in progress; retry later.
    InProgress,
    /// 410: this key, or a higher-numbered key of the same tenant, has expired. Nothing was
    /// started.
    Expired,
}

/// A node's configuration.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Config {
    pub role: Role,
    /// The node with the accounts and the keys.
    pub store: NodeId,
    /// The node that charges cards.
    pub provider: NodeId,
    /// The workers, which receive client requests.
    pub workers: Vec<NodeId>,
    /// How long a payment's first worker has to finish it before another worker takes over. The
    /// time doubles with each takeover.
    #[serde(with = "humantime_serde")]
    pub lease: Duration,
    /// How long a finished key is remembered.
    #[serde(with = "humantime_serde")]
    pub ttl: Duration,
    /// How long a worker waits for a response before it resends.
    #[serde(with = "humantime_serde")]
    pub resend: Duration,
    /// The largest amount that the provider accepts.
    pub limit: u32,
    /// The percentage of charges that find the provider unavailable.
    pub trouble: u8,
}

/// A node's role.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Role {
    /// Stores the accounts and keys.
    Store,
    /// Charges cards.
    Provider,
    /// Handles client requests, using the store and the provider.
    Worker,
}

/// The state recorded in a node's log. Amounts are listed individually to reveal duplicates.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Durable {
    /// Store: what was credited for each key.
    pub credits: BTreeMap<Key, Vec<u32>>,
    /// Provider: what was charged for each key.
    pub charges: BTreeMap<Key, Vec<u32>>,
}

/// The volatile state of a running node.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct View {
    /// The payments in progress.
    pub running: BTreeSet<Key>,
}
