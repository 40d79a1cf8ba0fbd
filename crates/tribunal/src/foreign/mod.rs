//! Published crates on trial: somebody else's code as a [`Node`], with scenarios that are ready.
//!
//! - [`log`]: a crate that keeps one log on many servers (Paxos, Raft). Implement
//!   [`ReplicatedLog`](log::ReplicatedLog), and put it on trial with a
//!   [`LogScenario`](log::LogScenario).
//! - [`document`]: a crate whose replicas are edited alone and converge (CRDTs). Implement
//!   [`Document`](document::Document), and take a [`DocumentScenario`](document::DocumentScenario).
//! - [`membership`]: a crate that knows who is alive (gossip, SWIM). Implement
//!   [`Membership`](membership::Membership), and take a
//!   [`MembershipScenario`](membership::MembershipScenario).
//!
//! Their parts also serve a `Node` of your own. [`Foreign`] makes data of a type that you did not
//! write, a [`Journal`] makes effects of synchronous storage calls, and [`progress`] says how long
//! a check must wait.
//!
//! `examples/crates` has adapters for published crates, and `docs/your-crate.md` shows how one is
//! made.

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

/// The kit gives a crate no wall clock, so a wrong one could change nothing.
fn no_wall_clocks() -> Faults {
    let wall = [FaultKind::WallOffset, FaultKind::WallDrift, FaultKind::WallJump];
    Faults::ALL.without(Faults::of(&wall))
}

/// A node's first message to a node that does not exist. The engine would end the run there. The
/// kit reports it after all other checks, so that it hides nothing when it is set aside.
#[derive(Default)]
struct Stray(Option<String>);

impl Stray {
    fn send<N: Node>(&mut self, cx: &mut Cx<N>, nodes: u16, to: NodeId, message: N::Msg) {
        if to.0 < nodes {
            return cx.send(to, message);
        }
        cx.mark("a message to a node that does not exist");
        self.0.get_or_insert_with(|| {
            let (me, last) = (cx.me(), NodeId(nodes - 1));
            format!("{me} sends {message:?} to {to}, but the nodes are n0 to {last}")
        });
    }

    fn verdict<'a>(mut all: impl Iterator<Item = &'a Self>) -> Verdict {
        let first = all.find_map(|stray| stray.0.clone());
        first.map_or(Verdict::Holds, |what| Verdict::violated("transport", "no such node", what))
    }
}

/// How a foreign type becomes bytes and text.
pub trait Codec<M: Debug>: 'static {
    /// Its bytes. Equal values have equal ones.
    fn encode(value: &M) -> Vec<u8>;
    /// The value again; `None` if these are not its bytes.
    fn decode(bytes: &[u8]) -> Option<M>;
    /// What stories say. Faults are placed by its first word: "Send(Prepare)". By itself the
    /// `Debug` text, without an envelope whose last field is `msg`.
    fn text(value: &M) -> String {
        text(value)
    }
}

/// What [`Codec::text`] says by itself.
pub fn text(value: &impl Debug) -> String {
    inside(&format!("{value:?}")).to_owned()
}

/// `Paxos(Letter { from: 1, msg: Vote(Vote { n: 3 }) })` without what is around `Vote { n: 3 }`.
fn inside(mut text: &str) -> &str {
    if let Some(at) = text.find(" msg: ") {
        let (envelope, inner) = text.split_at(at + " msg: ".len());
        let opened = envelope.matches(['(', '{']).count();
        let closed = envelope.matches([')', '}']).count();
        text = inner;
        for _ in closed..opened {
            text = text.strip_suffix([')', '}']).unwrap_or(text).trim_end();
        }
    }
    match text.split_once('(') {
        Some((name, inner)) if inner.starts_with(name) => inner.strip_suffix(')').unwrap_or(text),
        _ => text,
    }
}

#[test]
fn envelopes_are_left_out() {
    let cases = [
        ("Paxos(Letter { to: (1, 2), msg: Vote(Vote { n: 3 }) })", "Vote { n: 3 }"),
        ("Vote(Vote { n: 3 })", "Vote { n: 3 }"),
        ("Ack(3)", "Ack(3)"),
        ("Letter { msg: None }", "None"),
        ("", ""),
    ];
    for (text, expected) in cases {
        assert_eq!(inside(text), expected);
    }
}

/// The [`Codec`] of types that serde knows: postcard.
pub struct Serde;

impl<M: Debug + Serialize + DeserializeOwned> Codec<M> for Serde {
    fn encode(value: &M) -> Vec<u8> {
        codec::encode(value)
    }

    fn decode(bytes: &[u8]) -> Option<M> {
        codec::decode(bytes).ok()
    }
}

/// A value of somebody else's type, as the data that messages and records must be: compared, hashed
/// and saved by its bytes, shown by its text.
pub struct Foreign<M, C = Serde>(pub M, PhantomData<fn() -> C>);

impl<M, C> Foreign<M, C> {
    /// The value as data.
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
        C::encode(&self.0).serialize(serializer)
    }
}

impl<'de, M: Debug, C: Codec<M>> Deserialize<'de> for Foreign<M, C> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let value = C::decode(&Vec::<u8>::deserialize(deserializer)?);
        value.map(Self::new).ok_or_else(|| D::Error::custom("these are not its bytes"))
    }
}
