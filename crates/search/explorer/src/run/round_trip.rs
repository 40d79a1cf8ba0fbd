//! Checks that messages, records and replies survive serialization.
//!
//! The heap engine never serializes them, so a field that serde skips would survive a simulated
//! crash, but not a real one. Serializing a message costs many times more than simulating it, so
//! the check is sampled. A search already runs some cases twice to detect nondeterminism. Only
//! those second runs are checked, and only some of their values.

use super::panic::catch;
use codec::value::{Error, Sort, from_value, to_value};
use node::{Answer, Data, Effect, Node};
use std::any::type_name;
use std::fmt::Debug;
use std::mem::{Discriminant, discriminant};
use std::sync::{Arc, OnceLock};
use world::World;

/// The sampling rate. The first value of each enum variant is checked, and then one in this many.
const SAMPLE_EVERY: u64 = 64;

/// The most characters of a value that an error shows.
const MAX_SHOWN: usize = 400;

/// Receives the description of the first value that does not survive.
pub(crate) type FirstLoss = Arc<OnceLock<String>>;

/// The check of one run.
pub struct RoundTrips {
    /// Varies the sample from case to case.
    pub(crate) seed: u64,
    pub(crate) loss: FirstLoss,
}

impl RoundTrips {
    /// Makes `world` check its effects. Only this compiles the decoders of a node's types.
    pub fn install<N: Node>(self, world: &mut World<N>) {
        world.inspect_effects(inspector(self.seed, self.loss));
    }
}

fn inspector<N: Node>(
    seed: u64,
    loss: FirstLoss,
) -> impl FnMut(&Effect<N>) + Send + Sync + 'static {
    let mut messages = Sampler::new("message", seed, &loss);
    let mut records = Sampler::new("record", seed, &loss);
    let mut replies = Sampler::new("reply", seed, &loss);
    move |effect| match effect {
        Effect::Send(_, message) => messages.offer(message),
        Effect::Persist(record) | Effect::Force(record) => records.offer(record),
        Effect::Snapshot(snapshot) => snapshot.iter().for_each(|record| records.offer(record)),
        Effect::Reply(_, Answer::Ok(reply)) => replies.offer(reply),
        _ => {}
    }
}

/// Checks a sample of the values of one type.
struct Sampler<T> {
    what: &'static str,
    count: u64,
    seen: Vec<Discriminant<T>>,
    loss: FirstLoss,
}

impl<T: Data> Sampler<T> {
    fn new(what: &'static str, seed: u64, loss: &FirstLoss) -> Self {
        Self { what, count: seed % SAMPLE_EVERY, seen: Vec::new(), loss: Arc::clone(loss) }
    }

    fn offer(&mut self, value: &T) {
        self.count += 1;
        if !self.seen.contains(&discriminant(value)) {
            self.seen.push(discriminant(value));
        } else if !self.count.is_multiple_of(SAMPLE_EVERY) {
            return;
        }
        report(self.what, type_name::<T>(), &self.loss, &|| check(value));
    }
}

/// Runs a check, and stores its failure in `loss` unless an earlier one is there. Catches panics,
/// which a handwritten `Serialize` may raise.
fn report(what: &str, name: &str, loss: &FirstLoss, check: &dyn Fn() -> Result<(), String>) {
    let panicked = |_| Err(format!("`{name}` panics when it is serialized or deserialized"));
    if let Err(reason) = catch(check).unwrap_or_else(panicked) {
        loss.get_or_init(|| format!("a {what} of type {reason}"));
    }
}

/// Round-trips a value through the codec's value tree. Encoding the tree as bytes is lossless, so
/// that step is skipped.
fn check<T: Data>(value: &T) -> Result<(), String> {
    match to_value(value, Sort::Nothing).and_then(from_value::<T>) {
        Ok(back) if back == *value || is_reordered(value, &back) => Ok(()),
        back => Err(describe_change(type_name::<T>(), value, back.as_ref().map(|back| back as _))),
    }
}

/// Returns whether two values differ only in the order of their parts. A wrapper that compares
/// encodings, such as `Foreign`, is sensitive to a hash map's iteration order.
fn is_reordered(a: &dyn Debug, b: &dyn Debug) -> bool {
    let (a, b) = (format!("{a:?}"), format!("{b:?}"));
    a != b && is_permutation(&a, &b)
}

/// Returns whether two texts have the same words, in any order.
pub(crate) fn is_permutation(a: &str, b: &str) -> bool {
    fn words(text: &str) -> Vec<&str> {
        let mut words: Vec<_> = text.split([' ', ',', '{', '}']).collect();
        words.sort();
        words
    }
    a == b || words(a) == words(b)
}

/// Describes how a value of the type `name` changed in a round trip.
pub(crate) fn describe_change(
    name: &str,
    value: &dyn Debug,
    back: Result<&dyn Debug, &Error>,
) -> String {
    let show = |value: &dyn Debug| {
        let text = format!("{value:?}");
        let cut = text.char_indices().nth(MAX_SHOWN).map(|(at, _)| format!("{}…", &text[..at]));
        cut.unwrap_or(text)
    };
    let change = match back {
        Ok(back) => format!("is read back as {}", show(back)),
        Err(error) => format!("cannot be read back: {error}"),
    };
    format!("`{name}` does not survive serialization: {} {change}", show(value))
}
