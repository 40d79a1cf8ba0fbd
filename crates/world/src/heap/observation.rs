//! Type-erased summaries of handlers' inputs and effects, from which a search can tell the states
//! of any protocol apart.

use super::sim_node::Input;
use node::{Answer, Effect, Node, NodeId};
use std::hash::{Hash, Hasher};

/// One input or effect of a handler. A handler's effects directly follow its input.
#[derive(Clone, Copy, Debug)]
pub enum Observation {
    /// A handler has started on this node.
    Input(NodeId, Trigger, Fingerprint),
    /// The handler has requested an effect, on this source line.
    Effect(u32, Action, Fingerprint),
}

/// The kind of a handler's input.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Trigger {
    /// The start of the node's process.
    Start,
    /// A message from this node.
    Message(NodeId),
    /// A client's request.
    Request,
    /// A timer.
    Timer,
}

/// The kind of an effect.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Action {
    /// A write to the log.
    Write,
    /// A message.
    Send,
    /// A successful reply.
    Answer,
    /// Any other effect.
    Other,
}

impl Observation {
    /// Summarizes an input, which is `None` at a start.
    pub(super) fn input<N: Node>(node: NodeId, input: Option<&Input<N>>) -> Self {
        let (trigger, value) = match input {
            Some(Input::Message(from, msg)) => (Trigger::Message(*from), Fingerprint::of(msg)),
            Some(Input::Request(_, op)) => (Trigger::Request, Fingerprint::of(op)),
            Some(Input::Timer(timer)) => (Trigger::Timer, Fingerprint::of(timer)),
            None => (Trigger::Start, Fingerprint::default()),
        };
        Self::Input(node, trigger, value)
    }

    pub(super) fn effect<N: Node>(effect: &Effect<N>, line: u32) -> Self {
        let (action, value) = match effect {
            Effect::Persist(it) | Effect::Force(it) => (Action::Write, Fingerprint::of(it)),
            Effect::Send(_, msg) => (Action::Send, Fingerprint::of(msg)),
            Effect::Reply(_, Answer::Ok(_)) => (Action::Answer, Fingerprint::default()),
            _ => (Action::Other, Fingerprint::default()),
        };
        Self::Effect(line, action, value)
    }
}

/// The parts of a value that its `Hash` implementation reveals. Missing parts are zero.
#[derive(Clone, Copy, Debug, Default)]
pub struct Fingerprint {
    /// A hash of the whole value.
    pub hash: u64,
    /// The first enum discriminants, which `#[derive(Hash)]` writes as `isize`.
    pub variants: [u8; 2],
    /// The first integers, truncated. These are often a term, an index or a length.
    pub numbers: [u32; 3],
    variants_len: u8,
    numbers_len: u8,
}

impl Fingerprint {
    fn of(value: &impl Hash) -> Self {
        let mut fingerprint = Self::default();
        value.hash(&mut fingerprint);
        fingerprint
    }

    #[inline]
    fn absorb(&mut self, word: u64) {
        self.hash = (self.hash.rotate_left(23) ^ !word).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    }
}

impl Hasher for Fingerprint {
    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.absorb((*byte).into());
        }
    }

    fn write_u8(&mut self, number: u8) {
        self.write_u64(number.into());
    }

    fn write_u16(&mut self, number: u16) {
        self.write_u64(number.into());
    }

    fn write_u32(&mut self, number: u32) {
        self.write_u64(number.into());
    }

    fn write_usize(&mut self, number: usize) {
        self.write_u64(number as u64);
    }

    #[inline]
    fn write_u64(&mut self, number: u64) {
        self.absorb(number);
        if let Some(free) = self.numbers.get_mut(usize::from(self.numbers_len)) {
            *free = number as u32;
            self.numbers_len += 1;
        }
    }

    fn write_isize(&mut self, variant: isize) {
        self.absorb(variant as u64);
        if let Some(free) = self.variants.get_mut(usize::from(self.variants_len)) {
            *free = variant as u8;
            self.variants_len += 1;
        }
    }

    fn finish(&self) -> u64 {
        self.hash
    }
}

#[test]
fn a_fingerprint_has_the_first_variants_and_numbers() {
    let of = |last: u64| Fingerprint::of(&Some((7_u64, Err::<(), _>(2_u16), 5_usize, Some(last))));
    assert_eq!((of(1).variants, of(1).numbers), ([1, 1], [7, 2, 5]));
    assert_ne!(of(1).hash, of(2).hash);
}
