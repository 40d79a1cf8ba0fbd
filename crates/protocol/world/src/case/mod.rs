//! A case: the complete input of one run, as data. A seed is only a way to generate one.

mod anchor;
mod mutant;
mod settings;

pub use anchor::{Anchor, Event};
pub use mutant::Mutant;
pub use settings::{Settings, Start};

use crate::fault::{Fault, FaultKind, Faults, Kind, Place};
use node::{Node, NodeId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

/// The version of the case format that this code writes. A saved case of version 1 is converted
/// when it is loaded.
pub const CASE_VERSION: u32 = 2;

/// The maximum number of nodes of a protocol, whose engines keep a set of nodes in one word.
pub const MAX_NODES: usize = 64;

/// The maximum number of machines in any case, not counting clients. A service's have threads,
/// and Linux by default gives a process enough memory maps for about 16,000 of those.
pub const MAX_MACHINES: usize = 1024;

/// The maximum number of clients in a case. It is limited because a stream network keeps state for
/// every pair of machines (nodes and clients).
pub const MAX_CLIENTS: u16 = 1000;

/// The latest end of a run.
const MAX_END: Duration = Duration::from_secs(1_000_000);

/// The largest rate error of a clock, in parts per million. At -1,000,000 it would stand still.
const MAX_PPM: u64 = 900_000;

/// The seed of all random choices in a run. Written in hexadecimal, such as `0x29`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Seed(pub u64);

impl fmt::Display for Seed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:#x}", self.0)
    }
}

impl fmt::Debug for Seed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:#x}", self.0)
    }
}

impl FromStr for Seed {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let digits = text.strip_prefix("0x").or_else(|| text.strip_prefix("0X"));
        let parsed = match digits {
            Some(digits) => u64::from_str_radix(digits, 16),
            None => text.parse(),
        };
        parsed.map(Self).map_err(|_| {
            format!("seed {text:?}: expected a number from 0x0 to {:#x}, such as 0x29", u64::MAX)
        })
    }
}

impl TryFrom<String> for Seed {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<Seed> for String {
    fn from(seed: Seed) -> Self {
        seed.to_string()
    }
}

/// The delivery semantics of the links.
#[doc(alias = "transport")]
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Profile {
    /// Messages are independent: each may be lost, duplicated or overtaken.
    #[default]
    Datagram,
    /// Connections deliver in order and without duplicates. A broken connection loses its
    /// undelivered messages.
    Stream,
}

/// The network's latencies, and the probabilities of random message faults.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Network {
    /// Datagrams or streams.
    pub profile: Profile,
    /// The shortest delay.
    #[serde(with = "humantime_serde")]
    pub fastest: Duration,
    /// The longest delay without a fault.
    #[doc(alias = "latency")]
    #[serde(with = "humantime_serde")]
    pub slowest: Duration,
    /// The maximum extra delay of a random `delay` fault. A random `reorder` fault adds at most a
    /// tenth of this duration.
    #[serde(with = "humantime_serde")]
    pub tail: Duration,
    /// Lost messages, per thousand.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub loss: u16,
    /// Duplicated messages, per thousand.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub duplicate: u16,
    /// Delayed messages, per thousand.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub delay: u16,
    /// Reordered messages, per thousand.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub reorder: u16,
    /// Corrupted messages, per thousand.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub corrupt: u16,
}

fn is_zero(n: &u16) -> bool {
    *n == 0
}

impl Default for Network {
    /// Returns a fault-free datagram network with a latency of 1 to 5 ms.
    fn default() -> Self {
        Self {
            profile: Profile::Datagram,
            fastest: Duration::from_millis(1),
            slowest: Duration::from_millis(5),
            tail: Duration::from_millis(500),
            loss: 0,
            duplicate: 0,
            delay: 0,
            reorder: 0,
            corrupt: 0,
        }
    }
}

impl Network {
    /// Returns the message faults that have a nonzero probability.
    pub fn fates(&self) -> Faults {
        let mut kinds = Faults::NONE;
        for (chance, kind) in [
            (self.loss, FaultKind::Loss),
            (self.duplicate, FaultKind::Duplicate),
            (self.delay, FaultKind::Delay),
            (self.reorder, FaultKind::Reorder),
            (self.corrupt, FaultKind::Corrupt),
        ] {
            if chance > 0 {
                kinds.add(kind);
            }
        }
        kinds
    }

    /// Returns this network without random message faults.
    #[must_use]
    pub fn calm(&self) -> Self {
        Self { loss: 0, duplicate: 0, delay: 0, reorder: 0, corrupt: 0, ..self.clone() }
    }
}

/// The clients' settings.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Clients {
    /// The number of clients.
    pub count: u16,
    /// The timeout of a call. After it, the outcome is recorded as unknown.
    #[doc(alias = "timeout")]
    #[serde(with = "humantime_serde")]
    pub give_up: Duration,
    /// Whether the servers deduplicate requests. If so, a client can take a `Fail` answer to mean
    /// that the call never takes effect, even while other copies of the request are in flight.
    pub deduplicated: bool,
}

/// One operation of a client.
#[doc(alias("request", "operation"))]
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Call<Op> {
    /// The request id. It is unique in the case, and each client's calls have increasing ids.
    pub id: u32,
    /// The earliest start time. The call starts later if its client is still waiting for an earlier
    /// call.
    #[serde(with = "humantime_serde")]
    pub at: Duration,
    /// The client that makes the call.
    pub client: u16,
    /// The node that receives the first attempt.
    pub to: NodeId,
    /// The operation.
    pub op: Op,
}

/// The complete input of one run.
#[doc(alias = "schedule")]
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(
    deny_unknown_fields,
    bound(
        serialize = "Op: Serialize, Config: Serialize",
        deserialize = "Op: Deserialize<'de>, Config: Deserialize<'de>"
    )
)]
pub struct Case<Op, Config> {
    /// The version of the case format, which must be [`CASE_VERSION`].
    pub version: u32,
    /// The scenario's name.
    pub scenario: String,
    /// The mutant that the nodes run, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mutant: Option<Mutant>,
    /// The seed of all random choices.
    pub seed: Seed,
    /// The time of the heal, the moment at which all faults end.
    #[serde(with = "humantime_serde")]
    pub heal_at: Duration,
    /// When the run ends. The scenario's progress check must hold by then.
    #[serde(with = "humantime_serde")]
    pub end_at: Duration,
    /// How long a disk sync takes.
    #[serde(with = "humantime_serde")]
    pub sync: Duration,
    /// The clients.
    pub clients: Clients,
    /// The network.
    pub network: Network,
    /// The settings of a service's case.
    #[serde(default, skip_serializing_if = "settings::is_default")]
    pub settings: Settings,
    /// One configuration per node.
    #[serde(default = "Vec::new", with = "nodes")]
    pub nodes: Vec<Config>,
    /// The clients' operations.
    #[serde(default = "Vec::new")]
    pub calls: Vec<Call<Op>>,
    /// The faults to inject.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<Fault>,
    /// The events to which a service's case ties its faults, calls and preemptions.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub anchors: Vec<Anchor>,
}

/// Serializes the nodes' configurations, for `#[serde(with = "…")]`. If the configuration type is
/// zero-sized, only the number of nodes is written, because TOML cannot represent `()`.
pub mod nodes {
    use serde::de::Error;
    use serde::de::value::{MapDeserializer, UnitDeserializer};
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    /// Writes a list of configurations, or only its length if their type is zero-sized.
    ///
    /// # Errors
    /// If the serializer fails.
    pub fn serialize<C: Serialize, S: Serializer>(
        nodes: &[C],
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        match size_of::<C>() {
            0 => serializer.serialize_u64(nodes.len() as u64),
            _ => nodes.serialize(serializer),
        }
    }

    /// Reads a list of configurations, or a node count if their type is zero-sized.
    ///
    /// # Errors
    /// If the input does not have the expected form.
    pub fn deserialize<'de, C: Deserialize<'de>, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Vec<C>, D::Error> {
        // A constant condition, so the other branch generates no code.
        if const { size_of::<C>() > 0 } {
            return Vec::deserialize(deserializer);
        }
        (0..u16::deserialize(deserializer)?).map(|_| plain()).collect()
    }

    /// Creates a value of a zero-sized type. It tries two forms, because serde reads `()` and
    /// `struct Config;` as units, but `struct Config {}` as a map.
    pub(super) fn plain<'de, C: Deserialize<'de>, E: Error>() -> Result<C, E> {
        let unit = || C::deserialize(UnitDeserializer::<E>::new());
        let no_fields = std::iter::empty::<(&str, &str)>;
        let map = |_| C::deserialize(MapDeserializer::<_, E>::new(no_fields()));
        unit().or_else(map)
    }
}

/// Returns the only value of a zero-sized configuration type, or `None` for any other type.
pub fn plain<C: for<'de> Deserialize<'de>>() -> Option<C> {
    if const { size_of::<C>() == 0 } {
        nodes::plain::<C, serde::de::value::Error>().ok()
    } else {
        None
    }
}

/// The `Case` type for nodes of type `N`.
pub type CaseOf<N> = Case<<N as Node>::Op, <N as Node>::Config>;

impl<Op, Config> Case<Op, Config> {
    /// Returns the node id of a client. Clients are numbered after the servers.
    pub fn client_node(&self, client: u16) -> NodeId {
        NodeId(self.nodes.len() as u16 + client)
    }

    /// Returns the nodes that the case's faults remove permanently. A node appears once for each
    /// such fault.
    pub fn lost(&self) -> impl Iterator<Item = NodeId> {
        self.faults.iter().filter_map(|fault| match fault.kind {
            Kind::Retire { node } | Kind::BitRot { node, permanent: true } => Some(node),
            _ => None,
        })
    }

    /// Returns an id above those of all faults.
    pub fn unused_fault_id(&self) -> u32 {
        self.faults.iter().map(|fault| fault.id + 1).max().unwrap_or(0)
    }

    /// Returns the fault kinds in this case: those listed in `faults`, and the random message
    /// faults that `network` enables.
    pub fn drawn(&self) -> Faults {
        let mut kinds = self.network.fates();
        for fault in &self.faults {
            kinds.add(fault.kind.kind());
        }
        kinds
    }

    /// Checks that an engine can run this case.
    ///
    /// # Errors
    /// If it cannot. The message names the field and the expected value.
    #[doc(alias = "validate")]
    pub fn check(&self) -> Result<(), String> {
        let expect = |ok: bool, what: String| if ok { Ok(()) } else { Err(what) };
        expect(
            self.version == CASE_VERSION,
            format!("version {}: expected {CASE_VERSION}", self.version),
        )?;
        expect(
            (1..=MAX_MACHINES).contains(&self.nodes.len()),
            format!("nodes: found {}, expected 1 to {MAX_MACHINES}", self.nodes.len()),
        )?;
        expect(self.heal_at <= self.end_at, "heal_at: expected at most end_at".to_owned())?;
        expect(self.end_at <= MAX_END, "end_at: expected at most 1,000,000 s".to_owned())?;
        expect(
            self.network.fastest <= self.network.slowest,
            "network.fastest: expected at most network.slowest".to_owned(),
        )?;
        expect(
            self.clients.count <= MAX_CLIENTS,
            format!("clients.count: {}: expected at most {MAX_CLIENTS}", self.clients.count),
        )?;
        self.check_calls()?;
        self.check_faults()
    }

    /// Checks that the case has nothing that only the engine for services can run.
    ///
    /// # Errors
    /// If it has. The message names the field.
    pub fn check_for_protocol(&self) -> Result<(), String> {
        if self.nodes.len() > MAX_NODES {
            return Err(format!("nodes: found {}, expected 1 to {MAX_NODES}", self.nodes.len()));
        }
        let field = match self.faults.iter().find(|fault| fault.is_service_only()) {
            Some(fault) => format!("faults: id {} ({})", fault.id, fault.kind.kind()),
            None if !self.anchors.is_empty() => "anchors".to_owned(),
            None if self.settings != Settings::default() => "settings".to_owned(),
            None => return Ok(()),
        };
        Err(format!("{field}: only the cases of services and programs can have this"))
    }

    fn check_calls(&self) -> Result<(), String> {
        let mut ids = BTreeSet::new();
        let mut latest = vec![None; usize::from(self.clients.count)];
        for call in &self.calls {
            let reject = |what: String| Err(format!("calls: id {}: {what}", call.id));
            if !ids.insert(call.id) {
                return reject("duplicate id".to_owned());
            }
            let Some(latest) = latest.get_mut(usize::from(call.client)) else {
                return reject("no such client".to_owned());
            };
            let previous = latest.replace(call.id);
            if previous.is_some_and(|previous| previous > call.id) {
                return reject("each client's ids must increase".to_owned());
            }
            if call.to.index() >= self.nodes.len() {
                return reject(format!("no node {}", call.to));
            }
        }
        Ok(())
    }

    fn check_faults(&self) -> Result<(), String> {
        let machines = self.nodes.len() + usize::from(self.clients.count);
        let mut ids = BTreeSet::new();
        for fault in &self.faults {
            let place = format!("faults: id {} ({})", fault.id, fault.kind.kind());
            if !ids.insert(fault.id) {
                return Err(format!("{place}: duplicate id"));
            }

            // Only partitions and slow links can name clients.
            let limit = match fault.kind {
                Kind::Cut { .. } | Kind::SlowLink { .. } => machines,
                _ => self.nodes.len(),
            };
            if let Some(node) =
                fault.kind.clone().nodes_mut().into_iter().find(|n| n.index() >= limit)
            {
                return Err(format!("{place}: no node {node}"));
            }
            if let Place::Effect { node, .. } = fault.place
                && node.index() >= machines
            {
                return Err(format!("{place}: no node {node}"));
            }

            if !fault.has_valid_place() {
                return Err(format!("{place}: a fault of this kind cannot be placed there"));
            }
            if let Kind::Rate { ppm, .. } | Kind::WallDrift { ppm, .. } = fault.kind
                && ppm.unsigned_abs() > MAX_PPM
            {
                return Err(format!("{place}: expected at most 900,000 ppm"));
            }
        }
        Ok(())
    }
}
