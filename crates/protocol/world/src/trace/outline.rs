//! The outline: a summary of a run up to the heal (the end of all faults). A search uses it to
//! choose where to inject the next fault. Recording it costs a tenth as much as a full trace.

use super::digest::Digest;
use crate::fault::{Address, Origin};
use history::{Actor, History, What};
use node::{Effect, EffectKind, Node, NodeId};
use rustc_hash::FxHashMap;
use std::hash::{Hash, Hasher};

/// The effects and messages of a run, in order.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Outline {
    /// Every effect that was applied.
    pub effects: Vec<Acted>,
    /// Every message between two machines.
    pub messages: Vec<Sent>,
    /// Every input that a node handled. Once all faults have ended, only node starts are recorded.
    pub inputs: Vec<Handled>,
    /// The history of the whole run, without times.
    pub history: Vec<Observed>,
    /// The name of each effect variant, as an [`EffectPattern`](crate::EffectPattern) spells it.
    pub names: FxHashMap<(EffectKind, u64), String>,
    /// A cache of `Acted::variant` values, keyed by the effect's kind and the `hash_prefix` of its
    /// payload.
    variants: FxHashMap<(EffectKind, u64), u64>,
}

/// An effect that a node performed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Acted {
    /// The virtual time, in nanoseconds.
    pub at: u64,
    /// The node.
    pub node: NodeId,
    /// The root cause.
    pub origin: Origin,
    /// The kind of effect.
    pub kind: EffectKind,
    /// A hash of the enum variant name of the effect's record, message or timer. For a `Mark`
    /// effect, a hash of its label.
    pub variant: u64,
}

/// A message that was sent.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Sent {
    /// Its address.
    pub address: Address,
    /// The number of effects recorded when the message was sent. If the sender is a node and not a
    /// client, the last of those effects is the send.
    pub effects: usize,
    /// The send time, in virtual nanoseconds.
    pub at: u64,
    /// The scheduled arrival time.
    pub arrives: u64,
}

/// An input that a node handled: its start, a request, a message or a timer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Handled {
    /// The virtual time, in nanoseconds.
    pub at: u64,
    /// The node.
    pub node: NodeId,
    /// The sender of a request or message.
    pub from: Option<NodeId>,
    /// The root cause.
    pub origin: Origin,
    /// A hash of the request, message or timer. For a node's start, a hash of the log that it read.
    pub content: u64,
    /// The number of effects that were applied before this input's handler ran.
    pub effects: usize,
    /// Whether this is the node's start.
    pub is_start: bool,
}

/// The start or end of an operation in the history.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub struct Observed {
    /// The id of the call, if this is the end of a client's call.
    pub ends: Option<u32>,
    /// A hash of the actor, the call and the result.
    pub content: u64,
}

impl Outline {
    /// Adds an input whose handler is about to run.
    pub(crate) fn add_input(
        &mut self,
        (at, node): (u64, NodeId),
        from: Option<NodeId>,
        origin: Origin,
        content: &impl Hash,
    ) {
        let (content, effects) = (hash(content), self.effects.len());
        self.inputs.push(Handled { at, node, from, origin, content, effects, is_start: false });
    }

    /// Adds the start of a node that has read `log`.
    pub(crate) fn add_start(&mut self, place: (u64, NodeId), origin: Origin, log: &impl Hash) {
        self.add_input(place, None, origin, log);
        self.inputs.last_mut().expect("it was just added").is_start = true;
    }

    /// Sets the history, at the end of the run.
    pub(crate) fn set_history<Op, Ret: Hash>(&mut self, history: &History<Op, Ret>) {
        for event in &history.events {
            let (is_client, actor) = match event.actor {
                Actor::Client(client) => (true, client),
                Actor::Role(node) => (false, node),
            };
            let (what, ret) = match &event.what {
                What::Invoke(_) => (0_u8, None),
                What::Ok(ret) => (1, Some(ret)),
                What::Fail(_) => (2, None),
                What::Info => (3, None),
            };
            let content = hash(&(is_client, actor, event.call, what, ret));
            let ends = (is_client && what != 0).then_some(event.call);
            self.history.push(Observed { ends, content });
        }
    }

    /// Returns the [`Acted::variant`] of an effect, and remembers its name.
    pub(crate) fn variant<N: Node>(&mut self, effect: &Effect<N>) -> u64 {
        let prefix = match effect {
            Effect::Persist(record) | Effect::Force(record) => hash_prefix(record),
            Effect::Send(_, msg) => hash_prefix(msg),
            Effect::SetTimer { timer, .. } | Effect::CancelTimer(timer) => hash_prefix(timer),
            Effect::Reply(_, answer) => hash_prefix(answer),
            Effect::Invoke(_, op) => hash_prefix(op),
            Effect::Complete(_, step) => hash_prefix(step),
            Effect::Mark(label) => hash_prefix(label),
            Effect::Snapshot(_) => 0,
        };
        self.intern(effect.kind(), prefix, &|| match effect {
            Effect::Mark(label) => (*label).to_owned(),
            _ => effect.variant(),
        })
    }

    fn intern(&mut self, kind: EffectKind, prefix: u64, name: &dyn Fn() -> String) -> u64 {
        *self.variants.entry((kind, prefix)).or_insert_with(|| {
            let name = name();
            let variant = hash(&name);
            // A fault placed at a mark matches only the kind, not the label.
            let name = if kind == EffectKind::Mark { String::new() } else { name };
            self.names.insert((kind, variant), name);
            variant
        })
    }
}

fn hash(value: &impl Hash) -> u64 {
    let mut hasher = Digest::default();
    value.hash(&mut hasher);
    hasher.unmixed()
}

/// Hashes only the first item that a value feeds to a hasher, which for an enum is its
/// discriminant.
///
/// A node with a planted bug wraps its messages in an outer enum, which hashes like the inner one,
/// so this works for those messages too. If the first item is a length, the value may be an encoded
/// message with no visible discriminant, so it is hashed in full.
fn hash_prefix<T: Hash>(value: &T) -> u64 {
    let mut hasher = PrefixHasher::default();
    value.hash(&mut hasher);
    hasher.finish()
}

#[derive(Default)]
struct PrefixHasher {
    hasher: Digest,
    is_length: bool,
    is_known: bool,
}

impl Hasher for PrefixHasher {
    fn write(&mut self, bytes: &[u8]) {
        if !self.is_known {
            self.hasher.write(bytes);
            self.is_known = !self.is_length;
        }
    }

    fn write_usize(&mut self, length: usize) {
        self.is_length |= !self.is_known;
        self.write(&(length as u64).to_le_bytes());
    }

    fn write_isize(&mut self, variant: isize) {
        self.write(&(variant as i64).to_le_bytes());
    }

    fn finish(&self) -> u64 {
        self.hasher.unmixed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Hash)]
    enum Msg {
        Ask(u64),
        Tell(Vec<u8>),
    }

    #[test]
    fn an_enum_is_hashed_by_its_variant_and_bytes_in_full() {
        assert_eq!(hash_prefix(&Msg::Ask(1)), hash_prefix(&Msg::Ask(2)));
        assert_eq!(hash_prefix(&Msg::Tell(vec![1])), hash_prefix(&Msg::Tell(vec![2, 3])));
        assert_ne!(hash_prefix(&Msg::Ask(1)), hash_prefix(&Msg::Tell(vec![1])));
        assert_eq!(hash_prefix(&vec![1_u8, 2]), hash_prefix(&vec![1_u8, 2]));
        assert_ne!(
            hash_prefix(&vec![1_u8, 2]),
            hash_prefix(&vec![1_u8, 3]),
            "as long, and another message"
        );
    }
}
