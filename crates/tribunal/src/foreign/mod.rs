//! Kits that wrap a third-party crate as a [`Node`], with ready-made scenarios.
//!
//! - [`log`]: replicated logs (Paxos, Raft). Implement [`ReplicatedLog`](log::ReplicatedLog), and
//!   test it with a [`LogScenario`](log::LogScenario).
//! - [`document`]: replicas that are edited independently and converge (CRDTs). Implement
//!   [`Document`](document::Document), and use a [`DocumentScenario`](document::DocumentScenario).
//! - [`membership`]: failure detectors (gossip, SWIM). Implement
//!   [`Membership`](membership::Membership), and use a
//!   [`MembershipScenario`](membership::MembershipScenario).
//!
//! Their parts also work in a `Node` of your own. [`Foreign`] makes a third-party type usable as a
//! message or record, a [`Journal`] turns synchronous storage calls into effects, and [`progress`]
//! computes how long a check must wait.
//!
//! `examples/crates` has adapters for published crates, and `examples/crates/README.md` shows
//! how to write one.
//!
//! Crates that do their own I/O, such as redb and openraft, need no kit. They run as services, on
//! the tokio that their users deploy.

pub mod document;
mod journal;
pub mod log;
pub mod membership;
pub mod progress;

pub use journal::{Journal, Records, Stored, Wrote};

use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt::{self, Debug};
use std::hash::{Hash, Hasher};
use std::marker::PhantomData;

use checkers::Verdict;
use explorer::serde;
use node::{Cx, Node, NodeId};
use world::{FaultKind, Faults};

/// Returns all faults except those of wall clocks, which the kits do not expose.
fn no_wall_clocks() -> Faults {
    let wall = [FaultKind::WallOffset, FaultKind::WallDrift, FaultKind::WallJump];
    Faults::ALL.without(Faults::of(&wall))
}

/// The description of a node's first message to a node that does not exist, if it has sent one.
///
/// The engine would end the run at such a message. The kit instead reports it after all other
/// checks, so that ignoring this failure hides no others.
#[derive(Default)]
struct Stray(Option<String>);

impl Stray {
    /// Sends a message if `to` is one of the cluster's `nodes`. Otherwise drops it, and records it
    /// if it is the first such message.
    fn send<N: Node>(&mut self, cx: &mut Cx<N>, nodes: u16, to: NodeId, message: N::Msg) {
        if to.0 < nodes {
            return cx.send(to, message);
        }

        cx.mark("a message to a node that does not exist");
        self.0.get_or_insert_with(|| {
            let me = cx.me();
            let last = NodeId(nodes - 1);
            format!("{me} sends {message:?} to {to}, but the nodes are n0 to {last}")
        });
    }

    /// Returns a violation for the first of these nodes that has recorded a message, if any has.
    fn verdict<'a>(mut all: impl Iterator<Item = &'a Self>) -> Verdict {
        let first = all.find_map(|stray| stray.0.clone());
        first.map_or(Verdict::Holds, |what| Verdict::violated("transport", "no such node", what))
    }
}

/// Encodes and describes a third-party type, for [`Foreign`].
///
/// # Examples
///
/// A codec for a type that has its own text format:
///
/// ```
/// use std::net::IpAddr;
/// use tribunal::foreign::{Codec, Foreign};
///
/// struct AsText;
///
/// impl Codec<IpAddr> for AsText {
///     fn encode(value: &IpAddr) -> Vec<u8> {
///         value.to_string().into_bytes()
///     }
///     fn decode(bytes: &[u8]) -> Option<IpAddr> {
///         str::from_utf8(bytes).ok()?.parse().ok()
///     }
/// }
///
/// type Msg = Foreign<IpAddr, AsText>;
/// ```
pub trait Codec<M: Debug>: 'static {
    /// Encodes `value` deterministically: equal values must give equal bytes.
    fn encode(value: &M) -> Vec<u8>;
    /// Encodes `value` for a real socket or log, in a form that [`Codec::decode`] reads. The
    /// default is [`Codec::encode`], whose bytes are also used to compare and hash values.
    fn store(value: &M) -> Vec<u8> {
        Self::encode(value)
    }
    /// Decodes a value. Returns `None` if the bytes are invalid.
    fn decode(bytes: &[u8]) -> Option<M>;
    /// Describes a value for traces. Faults are placed by its first word, as in `Send(Prepare)`.
    /// The default is the `Debug` text, without an envelope whose last field is `msg`.
    fn text(value: &M) -> String {
        text(value)
    }
}

/// The default implementation of [`Codec::text`].
pub fn text(value: &impl Debug) -> String {
    strip_envelope(&format!("{value:?}")).to_owned()
}

/// Reduces a `Debug` text to the message in it, so that its first word is the message's kind.
///
/// For example, `Paxos(Letter { from: 1, msg: Vote(Vote { n: 3 }) })` gives `Vote { n: 3 }`.
///
/// Saved cases place their faults by the result, so it must not change, despite these limits:
///
/// - The first `msg` field is taken for the envelope's last. Any later field stays in the result.
/// - Strings are not parsed, so brackets or a `msg:` inside one are taken for syntax.
/// - A variant is unwrapped if its contents merely start with its name: `Vote(VoteReply)` gives
///   `VoteReply`.
fn strip_envelope(mut text: &str) -> &str {
    // Drop everything up to the field `msg`, and the brackets that close the envelope.
    if let Some(at) = text.find(" msg: ") {
        let (envelope, inner) = text.split_at(at + " msg: ".len());
        let opened = envelope.matches(['(', '{']).count();
        let closed = envelope.matches([')', '}']).count();
        text = inner;
        for _ in closed..opened {
            text = text.trim_suffix([')', '}']).trim_end();
        }
    }

    // Unwrap a variant that repeats the name of its contents, as in `Vote(Vote { n: 3 })`.
    match text.split_once('(') {
        Some((name, inner)) if inner.starts_with(name) => inner.strip_suffix(')').unwrap_or(text),
        _ => text,
    }
}

/// The [`Codec`] for types that implement serde's traits. It compares and hashes values as
/// postcard, which is fast, and stores them as CBOR, which every serde attribute works with.
pub struct Serde;

impl<M: Debug + Serialize + DeserializeOwned> Codec<M> for Serde {
    fn encode(value: &M) -> Vec<u8> {
        codec::encode_positional(value).unwrap_or_else(|| codec::encode(value))
    }

    fn store(value: &M) -> Vec<u8> {
        codec::encode(value)
    }

    fn decode(bytes: &[u8]) -> Option<M> {
        codec::decode(bytes).ok()
    }
}

/// Wraps a third-party value as a message or record. It is compared, hashed and saved by its
/// encoding.
pub struct Foreign<M, C = Serde>(pub M, PhantomData<fn() -> C>);

impl<M, C> Foreign<M, C> {
    /// Wraps a value.
    pub fn new(value: M) -> Self {
        Self(value, PhantomData)
    }
}

impl<M: Clone, C> Clone for Foreign<M, C> {
    fn clone(&self) -> Self {
        Self::new(self.0.clone())
    }
}

impl<M: Debug, C: Codec<M>> PartialEq for Foreign<M, C> {
    fn eq(&self, other: &Self) -> bool {
        C::encode(&self.0) == C::encode(&other.0)
    }
}

impl<M: Debug, C: Codec<M>> Eq for Foreign<M, C> {}

impl<M: Debug, C: Codec<M>> Hash for Foreign<M, C> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        C::encode(&self.0).hash(state);
    }
}

impl<M: Debug, C: Codec<M>> Debug for Foreign<M, C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&C::text(&self.0))
    }
}

impl<M: Debug, C: Codec<M>> Serialize for Foreign<M, C> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        C::store(&self.0).serialize(serializer)
    }
}

impl<'de, M: Debug, C: Codec<M>> Deserialize<'de> for Foreign<M, C> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let value = C::decode(&Vec::<u8>::deserialize(deserializer)?);
        value.map(Self::new).ok_or_else(|| D::Error::custom("invalid encoding of the value"))
    }
}
