//! A summary of a run up to the heal, with what a search needs to place the next fault. It costs a
//! tenth of a full trace.

use super::digest::Digest;
use crate::fault::{Address, FaultKind, Origin};
use node::{Effect, EffectKind, Incarnation, Node, NodeId};
use rustc_hash::FxHashMap;
use std::hash::{Hash, Hasher};

/// What nodes did and sent, in order.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Outline {
    /// Every effect that was applied.
    pub effects: Vec<Acted>,
    /// Every message between two machines.
    pub messages: Vec<Sent>,
    /// What variants of effects are called, as faults are placed by them.
    pub names: FxHashMap<(EffectKind, u64), String>,
    /// The phase after the last step.
    pub(crate) phase: u64,
    /// Variants by how the hashes of what effects carry begin.
    variants: FxHashMap<(EffectKind, u64), u64>,
}

/// An effect of a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Acted {
    /// Virtual nanoseconds.
    pub at: u64,
    /// Whose it was.
    pub node: NodeId,
    /// In which of its lives.
    pub incarnation: Incarnation,
    /// What caused it.
    pub origin: Origin,
    /// What it was.
    pub kind: EffectKind,
    /// Equal for effects of one kind that carry the same variant of a record, message or timer, and
    /// for the same mark.
    pub variant: u64,
    /// For how long a timer was set; 0 for the rest.
    pub after: u64,
    /// The phase in which its step began, as [`World::sketch_phase`] was told.
    pub phase: u64,
    /// The kind of fault that had struck last, if any had.
    pub fault: Option<FaultKind>,
}

/// A message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Sent {
    /// Which one.
    pub address: Address,
    /// How many effects there were by then: the last one has sent it, unless a client has.
    pub effects: usize,
    /// When it left, in virtual nanoseconds.
    pub at: u64,
    /// When it was to arrive.
    pub arrives: u64,
}

impl Outline {
    /// Returns the [`Acted::variant`] of an effect, and remembers its name.
    pub(crate) fn variant<N: Node>(&mut self, effect: &Effect<N>) -> u64 {
        let prefix = match effect {
            Effect::Persist(record) | Effect::Force(record) => first(record),
            Effect::Send(_, msg) => first(msg),
            Effect::SetTimer { timer, .. } | Effect::CancelTimer(timer) => first(timer),
            Effect::Reply(_, answer) => first(answer),
            Effect::Invoke(_, op) => first(op),
            Effect::Complete(_, step) => first(step),
            Effect::Mark(label) => first(label),
            Effect::Snapshot(_) => 0,
        };
        let kind = effect.kind();
        *self.variants.entry((kind, prefix)).or_insert_with(|| {
            let name = match effect {
                Effect::Mark(label) => (*label).to_owned(),
                _ => effect.variant(),
            };
            let mut hasher = Digest::default();
            name.hash(&mut hasher);
            let variant = hasher.unmixed();
            // A fault placed at a mark matches only the kind, not the label.
            let name = if kind == EffectKind::Mark { String::new() } else { name };
            self.names.insert((kind, variant), name);
            variant
        })
    }
}

/// How the hash of a value begins: for an enum with its variant. Planted bugs' messages are enums
/// of enums that hash as the inner one does, so that is what tells. What begins with a length may
/// be anything, such as a published crate's message: then all of it tells.
fn first<T: Hash>(value: &T) -> u64 {
    let mut first = First::default();
    value.hash(&mut first);
    first.finish()
}

#[derive(Default)]
struct First {
    hasher: Digest,
    is_length: bool,
    is_known: bool,
}

impl Hasher for First {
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
    fn a_variant_is_told_by_its_name_and_bytes_by_all_of_them() {
        assert_eq!(first(&Msg::Ask(1)), first(&Msg::Ask(2)));
        assert_eq!(first(&Msg::Tell(vec![1])), first(&Msg::Tell(vec![2, 3])));
        assert_ne!(first(&Msg::Ask(1)), first(&Msg::Tell(vec![1])));
        assert_eq!(first(&vec![1_u8, 2]), first(&vec![1_u8, 2]));
        assert_ne!(first(&vec![1_u8, 2]), first(&vec![1_u8, 3]), "as long, and another message");
    }
}
