//! Synchronous storage calls as effects.

use super::Foreign;
use explorer::serde::de::DeserializeOwned;
use explorer::serde::{self, Deserialize, Serialize};
use node::{Cx, Node};
use std::cell::RefCell;
use std::fmt::{self, Debug};
use std::hash::{Hash, Hasher};
use std::rc::Rc;

/// The storage calls of one handler, in their order. A crate calls its storage while it runs, and a
/// node answers with effects when it has run: the storage writes down here what it is asked, and
/// [`apply`](Journal::apply) makes one effect of each call. So a crash can fall between any two.
///
/// Clones are the same journal: give one to the storage and keep one in the node.
pub struct Journal<Call>(Rc<RefCell<Calls<Call>>>);

struct Calls<Call> {
    /// Those of this handler, and whether each is forced.
    new: Vec<(Stored<Call>, bool)>,
    /// Something was written since the last sync, in this handler or an earlier one.
    unsynced: bool,
}

impl<Call> Clone for Journal<Call> {
    fn clone(&self) -> Self {
        Self(Rc::clone(&self.0))
    }
}

impl<Call> Default for Journal<Call> {
    fn default() -> Self {
        Self(Rc::new(RefCell::new(Calls { new: Vec::new(), unsynced: false })))
    }
}

impl<Call> Journal<Call> {
    /// A call whose result is durable when it returns.
    pub fn force(&self, call: Call) {
        self.write(call);
        self.sync();
    }

    /// A call whose result is durable after the next [`sync`](Journal::sync).
    pub fn write(&self, call: Call) {
        let mut calls = self.0.borrow_mut();
        calls.new.push((Stored::Call(call), false));
        calls.unsynced = true;
    }

    /// All that was written is durable from now on, also what earlier handlers wrote.
    pub fn sync(&self) {
        let mut calls = self.0.borrow_mut();
        if std::mem::take(&mut calls.unsynced) {
            match calls.new.last_mut() {
                Some((_, forced)) => *forced = true,
                None => calls.new.push((Stored::Sync, true)),
            }
        }
    }

    /// Asks for the calls so far, and forgets them.
    ///
    /// # Panics
    /// If a sync comes in a later handler than its write, and the node's records are not
    /// [`Stored`]. Such a sync needs a record of its own.
    pub fn apply<N: Node<Record: Records<Call>>>(&self, cx: &mut Cx<N>) {
        for (stored, forced) in self.0.borrow_mut().new.drain(..) {
            let record = N::Record::of(stored)
                .expect("a handler that only syncs needs `type Record = Stored<Call>` in its node");
            if forced { cx.force(record) } else { cx.persist(record) }
        }
    }
}

/// A record of a node with a [`Journal`].
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(crate = "serde")]
pub enum Stored<Call> {
    /// A call that changes something.
    Call(Call),
    /// Says nothing. It is forced, and so syncs what was written before it.
    Sync,
}

impl<Call: Clone> Stored<Call> {
    /// The calls among these records.
    pub fn calls(records: &[Self]) -> Vec<Call> {
        records.iter().cloned().filter_map(<Call as Records<Call>>::of).collect()
    }
}

// A call keeps its own hash and text: digests and the places of faults are made of them.
impl<Call: Hash> Hash for Stored<Call> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        if let Self::Call(call) = self {
            call.hash(hasher);
        }
    }
}

impl<Call: Debug> Debug for Stored<Call> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Call(call) => call.fmt(f),
            Self::Sync => f.write_str("Sync"),
        }
    }
}

/// The records that a [`Journal`] can write: [`Stored`] calls, or the calls themselves.
pub trait Records<Call>: Sized {
    /// The record that says this, if there is one.
    fn of(stored: Stored<Call>) -> Option<Self>;
}

impl<Call> Records<Call> for Call {
    fn of(stored: Stored<Call>) -> Option<Self> {
        match stored {
            Stored::Call(call) => Some(call),
            Stored::Sync => None,
        }
    }
}

impl<Call> Records<Call> for Stored<Call> {
    fn of(stored: Self) -> Option<Self> {
        Some(stored)
    }
}

/// A storage call as a record: what was called, and all that the storage holds since. The last one
/// that survives is what a server starts with, and no call need be played again.
#[derive(Clone, Serialize, Deserialize)]
#[serde(crate = "serde", bound = "State: Debug + Serialize + DeserializeOwned")]
pub struct Wrote<State: Debug + Serialize + DeserializeOwned> {
    call: String,
    state: Foreign<State>,
}

// Derived, these would ask the crate's types for what `Foreign` does without.
impl<State: Debug + Serialize + DeserializeOwned> PartialEq for Wrote<State> {
    fn eq(&self, other: &Self) -> bool {
        self.call == other.call && self.state == other.state
    }
}

impl<State: Debug + Serialize + DeserializeOwned> Eq for Wrote<State> {}

impl<State: Debug + Serialize + DeserializeOwned> Hash for Wrote<State> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        (&self.call, &self.state).hash(hasher);
    }
}

impl<State: Clone + Debug + Serialize + DeserializeOwned> Wrote<State> {
    /// A call, whose first word faults are placed by, and what the storage holds after it.
    pub fn new(call: impl Debug, state: &State) -> Self {
        Self { call: format!("{call:?}"), state: Foreign::new(state.clone()) }
    }

    /// What the storage holds after these calls; `None` if there are none.
    pub fn last(calls: &[Self]) -> Option<State> {
        calls.last().map(|wrote| wrote.state.0.clone())
    }
}

impl<State: Debug + Serialize + DeserializeOwned> Debug for Wrote<State> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.call)
    }
}
