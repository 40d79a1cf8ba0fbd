//! Sets, with and without an operation that lists all members.

use crate::polynomial::flips::{self, Look};
use crate::polynomial::{Span, answer};
use crate::{Decision, Model};
use history::Operation;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt::{self, Debug};
use std::hash::Hash;
use std::marker::PhantomData;
use std::sync::Arc;

/// An initially empty set. Each element is checked as an independent object.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Set<V = u64>(PhantomData<V>);

/// An operation on a set.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum SetOp<V = u64> {
    /// Adds an element.
    Add(V),
    /// Removes an element.
    Remove(V),
    /// Tests whether an element is present.
    Contains(V),
}

/// The result of a set operation.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum SetRet {
    /// The addition or removal succeeded, whether or not it changed the set.
    Done,
    /// The addition or removal changed the set, or the tested element is present.
    Yes,
    /// The addition or removal changed nothing, or the tested element is absent.
    No,
}

impl<V> Set<V> {
    /// Creates the model of an empty set.
    pub fn new() -> Self {
        Self(PhantomData)
    }
}

impl<V> SetOp<V> {
    fn element(&self) -> &V {
        let (Self::Add(element) | Self::Remove(element) | Self::Contains(element)) = self;
        element
    }
}

/// Returns whether the element is present after `op`, or `None` if `ret` is impossible.
fn step<V>(present: bool, op: &SetOp<V>, ret: Option<SetRet>) -> Option<bool> {
    let (yes, after) = match op {
        SetOp::Add(_) => (!present, true),
        SetOp::Remove(_) => (present, false),
        SetOp::Contains(_) => (present, present),
    };
    let fits = match ret {
        None => true,
        Some(SetRet::Done) => !matches!(op, SetOp::Contains(_)),
        Some(SetRet::Yes) => yes,
        Some(SetRet::No) => !yes,
    };
    fits.then_some(after)
}

/// Returns `true` if `op` with this result changes nothing.
fn observes<V>(op: &SetOp<V>, ret: Option<SetRet>) -> bool {
    matches!(op, SetOp::Contains(_)) || ret == Some(SetRet::No)
}

impl<V: Ord + Clone + Debug + 'static> Model for Set<V> {
    type Op = SetOp<V>;
    type Ret = SetRet;
    type State = bool;
    type Key = V;

    fn key(&self, op: &SetOp<V>) -> V {
        op.element().clone()
    }

    fn initial(&self, _: &V) -> bool {
        false
    }

    fn step(&self, present: &bool, op: &SetOp<V>, ret: Option<&SetRet>) -> Option<bool> {
        step(*present, op, ret.copied())
    }

    fn observes(&self, op: &SetOp<V>, ret: Option<&SetRet>) -> bool {
        observes(op, ret.copied())
    }

    fn overwrites(&self, op: &SetOp<V>, ret: Option<&SetRet>) -> bool {
        !matches!(op, SetOp::Contains(_)) && matches!(ret, None | Some(SetRet::Done))
    }

    fn alike(&self, a: &SetOp<V>, b: &SetOp<V>) -> bool {
        a == b
    }

    fn show(&self, present: &bool) -> String {
        if *present { "in the set".to_owned() } else { "not in the set".to_owned() }
    }

    /// Decides histories in which additions and removals report whether they changed the set.
    fn decide<'a>(
        &self,
        element: &V,
        operations: impl ExactSizeIterator<Item = Operation<'a, Self::Op, Self::Ret>> + Clone,
    ) -> Option<Decision> {
        let mut looks = Vec::with_capacity(operations.len());
        for (place, operation) in operations.enumerate() {
            let look = match (operation.op, answer(&operation)) {
                (SetOp::Add(_), None | Some(SetRet::Yes)) => Look::Turns(true),
                (SetOp::Remove(_), None | Some(SetRet::Yes)) => Look::Turns(false),
                (SetOp::Add(_), Some(SetRet::No)) | (SetOp::Contains(_), Some(SetRet::Yes)) => {
                    Look::Sees(true)
                }
                (SetOp::Remove(_), Some(SetRet::No)) | (SetOp::Contains(_), Some(SetRet::No)) => {
                    Look::Sees(false)
                }
                (SetOp::Contains(_), None) => continue,
                (_, Some(SetRet::Done)) => return None,
            };
            looks.push((Span::of(place, &operation)?, look));
        }
        Some(flips::decide(&looks, || format!("{element:?}")))
    }
}

/// An initially empty set whose members can be listed. That makes it a single object, which is more
/// expensive to check than a [`Set`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ListedSet<V = u64>(PhantomData<V>);

/// An operation on a set whose members can be listed.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ListedSetOp<V = u64> {
    /// An operation on one element.
    One(SetOp<V>),
    /// Lists all members.
    List,
}

/// The result of an operation on such a set.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(bound(deserialize = "V: Ord + Deserialize<'de>"))]
pub enum ListedSetRet<V = u64> {
    /// The result of an operation on one element.
    One(SetRet),
    /// The members that a listing returned.
    Members(BTreeSet<V>),
}

/// Formats an operation on one element in the same way as for a [`Set`].
impl<V: Debug> Debug for ListedSetOp<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::One(op) => op.fmt(f),
            Self::List => f.write_str("List"),
        }
    }
}

impl<V: Debug> Debug for ListedSetRet<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::One(ret) => ret.fmt(f),
            Self::Members(members) => members.fmt(f),
        }
    }
}

impl<V> ListedSet<V> {
    /// Creates the model of an empty set.
    pub fn new() -> Self {
        Self(PhantomData)
    }
}

impl<V: Ord + Clone + Hash + Debug + 'static> Model for ListedSet<V> {
    type Op = ListedSetOp<V>;
    type Ret = ListedSetRet<V>;
    type State = Arc<BTreeSet<V>>;
    type Key = ();

    fn key(&self, _: &ListedSetOp<V>) {}

    fn initial(&self, (): &()) -> Arc<BTreeSet<V>> {
        Arc::default()
    }

    fn step(
        &self,
        members: &Arc<BTreeSet<V>>,
        op: &ListedSetOp<V>,
        ret: Option<&ListedSetRet<V>>,
    ) -> Option<Arc<BTreeSet<V>>> {
        use {ListedSetOp::*, ListedSetRet as Ret};
        let (op, ret) = match (op, ret) {
            (List, None) => return Some(members.clone()),
            (List, Some(Ret::Members(seen))) => {
                return (**members == *seen).then(|| members.clone());
            }
            (One(op), None) => (op, None),
            (One(op), Some(Ret::One(ret))) => (op, Some(*ret)),
            (List, Some(Ret::One(_))) | (One(_), Some(Ret::Members(_))) => return None,
        };
        let element = op.element();
        let present = members.contains(element);
        let after = step(present, op, ret)?;
        let mut members = members.clone();
        if after && !present {
            Arc::make_mut(&mut members).insert(element.clone());
        } else if present && !after {
            Arc::make_mut(&mut members).remove(element);
        }
        Some(members)
    }

    fn observes(&self, op: &ListedSetOp<V>, ret: Option<&ListedSetRet<V>>) -> bool {
        match (op, ret) {
            (ListedSetOp::List, _) => true,
            (ListedSetOp::One(op), Some(ListedSetRet::One(ret))) => observes(op, Some(*ret)),
            (ListedSetOp::One(op), _) => observes(op, None),
        }
    }

    fn show(&self, members: &Arc<BTreeSet<V>>) -> String {
        format!("{members:?}")
    }
}
