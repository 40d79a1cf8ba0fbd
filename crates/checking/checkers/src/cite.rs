//! How messages refer to operations.

use history::Actor;

/// Names an operation in a message, given its actor and its call number. A checker of recorded
/// histories can thus refer to the lines of a file.
pub type Cite<'a> = &'a dyn Fn(Actor, u32) -> String;

/// The default [`Cite`], which writes `client 1 (call 4)`.
pub fn by_call(actor: Actor, call: u32) -> String {
    format!("{actor} (call {call})")
}
