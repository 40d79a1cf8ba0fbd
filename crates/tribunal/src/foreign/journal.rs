//! Turns a crate's synchronous storage calls into effects.

use super::Foreign;
use explorer::serde::de::DeserializeOwned;
use explorer::serde::{self, Deserialize, Serialize};
use node::{Cx, Node};
use std::cell::RefCell;
use std::fmt::{self, Debug};
use std::hash::{Hash, Hasher};
use std::rc::Rc;

/// Records the storage calls of one handler, in order.
///
/// A crate calls its storage during a handler, but a node's effects are applied after it. So the
/// storage records each call here, and [`apply`](Journal::apply) turns each into one effect. A
/// crash can then fall between any two.
///
/// Clones share one journal: give one to the storage and keep one in the node.
pub struct Journal<Call>(Rc<RefCell<Calls<Call>>>);

struct Calls<Call> {
    /// The calls of this handler, and whether each is forced.
    new: Vec<(Stored<Call>, bool)>,
    /// Whether anything was written since the last sync, in this handler or an earlier one.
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
    /// Records a call that is durable when it returns.
    pub fn force(&self, call: Call) {
        self.write(call);
        self.sync();
    }

    /// Records a call that is durable after the next [`sync`](Journal::sync).
    pub fn write(&self, call: Call) {
        let mut calls = self.0.borrow_mut();
        calls.new.push((Stored::Call(call), false));
        calls.unsynced = true;
    }

    /// Makes all earlier calls durable, including those of earlier handlers.
    pub fn sync(&self) {
        let mut calls = self.0.borrow_mut();
        if std::mem::take(&mut calls.unsynced) {
            match calls.new.last_mut() {
                Some((_, forced)) => *forced = true,
                None => calls.new.push((Stored::Sync, true)),
            }
        }
    }

    /// Turns the recorded calls into effects, and clears the journal.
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
    /// A storage call that writes.
    Call(Call),
    /// An empty record, forced only to sync the records before it.
    Sync,
}

impl<Call: Clone> Stored<Call> {
    /// Returns the calls among these records.
    pub fn calls(records: &[Self]) -> Vec<Call> {
        records.iter().cloned().filter_map(<Call as Records<Call>>::of).collect()
    }
}

// Hash and print like the call itself, because digests and fault places depend on both.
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
    /// Converts a journal entry to a record, if this type can represent it.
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

/// A record of a storage call and the storage's whole state after it. A server starts from the last
/// one that survived, so no call needs replaying.
#[derive(Clone, Serialize, Deserialize)]
#[serde(crate = "serde", bound = "State: Debug + Serialize + DeserializeOwned")]
pub struct Wrote<State: Debug + Serialize + DeserializeOwned> {
    call: String,
    state: Foreign<State>,
}

// Deriving these would put bounds on `State` that `Foreign` does not need.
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
    /// Creates a record of a call and the state after it. Faults are placed by the call's first
    /// word.
    pub fn new(call: impl Debug, state: &State) -> Self {
        Self { call: format!("{call:?}"), state: Foreign::new(state.clone()) }
    }

    /// Returns the state after these calls, or `None` if there are none.
    pub fn last(calls: &[Self]) -> Option<State> {
        calls.last().map(|wrote| wrote.state.0.clone())
    }
}

impl<State: Debug + Serialize + DeserializeOwned> Debug for Wrote<State> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.call)
    }
}
