//! The model of a set whose members can be listed. Its states share structure, so a search can
//! afford to keep one state per operation.
//!
//! An addition or removal with an unknown outcome can take effect at any later time, so it can be
//! deferred until another operation depends on it. The model therefore stores it in the state as a
//! *token*, and spends the token when a result has no other explanation. The search then need not
//! try every position for such an operation.

mod cells;
mod growing;
mod lifetimes;

use cells::{Cell, Cells};
use checkers::models::{ListedSetOp, ListedSetRet, SetOp, SetRet};
use checkers::{Decision, Model};
use history::Operation;
use history::value::Scalar;
use rustc_hash::FxHashMap;
use std::collections::BTreeSet;
use std::fmt;

/// An operation of [`Members`].
#[derive(Clone, PartialEq)]
pub(super) enum MemberOp {
    Known(ListedSetOp<Scalar>),
    /// A token that allows one later addition (`true`) or removal (`false`) of this element. `None`
    /// stands for any element.
    Token(bool, Option<Scalar>),
}

impl fmt::Debug for MemberOp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Known(op) => op.fmt(f),
            Self::Token(adds, element) => {
                let element = element.as_ref().map_or("?".to_owned(), Scalar::to_string);
                write!(f, "Maybe{}({element})", if *adds { "Add" } else { "Remove" })
            }
        }
    }
}

/// The model of a set that can hold the elements that one history mentions.
pub(super) struct Members {
    elements: Vec<Scalar>,
    numbers: FxHashMap<Scalar, u32>,
    /// Whether the history has tokens.
    tokens: bool,
}

/// The members and the unspent tokens.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct State {
    cells: Cells,
    /// The number of wildcard tokens, which fit any element, as `[removals, additions]`.
    any: [u32; 2],
}

impl State {
    /// Makes element `number` present or absent, spending a token if that is a change. Returns
    /// `None` if a token is needed and none is left.
    fn require(&mut self, number: u32, present: bool) -> Option<()> {
        let mut cell = self.cells.get(number);
        if cell.present == present {
            return Some(());
        }
        let kind = usize::from(present);
        // Prefer the element's own token, because a wildcard token may be needed for another.
        let tokens = if cell.tokens[kind] > 0 { &mut cell.tokens } else { &mut self.any };
        tokens[kind] = tokens[kind].checked_sub(1)?;
        self.cells.set(number, Cell { present, ..cell });
        Some(())
    }
}

impl Members {
    pub(super) fn new<'a>(mentioned: impl Iterator<Item = &'a Scalar>, tokens: bool) -> Self {
        let mut members = Self { elements: Vec::new(), numbers: FxHashMap::default(), tokens };
        for element in mentioned {
            if !members.numbers.contains_key(element) {
                members.numbers.insert(element.clone(), members.elements.len() as u32);
                members.elements.push(element.clone());
            }
        }
        members
    }

    fn list(&self, mut state: State, seen: &BTreeSet<Scalar>) -> Option<State> {
        if !self.tokens && state.cells.len() != seen.len() {
            return None;
        }
        seen.iter().try_for_each(|element| state.require(self.numbers[element], true))?;
        if state.cells.len() > seen.len() {
            let before = state.cells.clone();
            before.try_for_each(
                &mut |number| match seen.contains(&self.elements[number as usize]) {
                    true => Some(()),
                    false => state.require(number, false),
                },
            )?;
        }
        Some(state)
    }

    fn one(&self, mut state: State, op: &SetOp<Scalar>, ret: Option<SetRet>) -> Option<State> {
        let (element, after) = match op {
            SetOp::Add(element) => (element, Some(true)),
            SetOp::Remove(element) => (element, Some(false)),
            SetOp::Contains(element) => (element, None),
        };
        let number = self.numbers[element];
        if let Some(ret @ (SetRet::Yes | SetRet::No)) = ret {
            // `Yes` to an addition means that the element was absent.
            state.require(number, (ret == SetRet::Yes) != (after == Some(true)))?;
        }
        if let Some(present) = after {
            state.cells.set(number, Cell { present, ..state.cells.get(number) });
        }
        Some(state)
    }
}

impl Model for Members {
    type Op = MemberOp;
    type Ret = ListedSetRet<Scalar>;
    type State = State;
    type Key = ();

    fn key(&self, _: &MemberOp) {}

    fn initial(&self, (): &()) -> State {
        State { cells: Cells::new(self.elements.len()), any: [0; 2] }
    }

    fn step(&self, state: &State, op: &MemberOp, ret: Option<&Self::Ret>) -> Option<State> {
        let mut state = state.clone();
        match (op, ret) {
            (MemberOp::Token(adds, None), _) => state.any[usize::from(*adds)] += 1,
            (MemberOp::Token(adds, Some(element)), _) => {
                let number = self.numbers[element];
                let mut cell = state.cells.get(number);
                cell.tokens[usize::from(*adds)] += 1;
                state.cells.set(number, cell);
            }
            (MemberOp::Known(ListedSetOp::List), Some(ListedSetRet::Members(seen))) => {
                return self.list(state, seen);
            }
            (MemberOp::Known(ListedSetOp::List), _) => {}
            (MemberOp::Known(ListedSetOp::One(op)), Some(ListedSetRet::One(ret))) => {
                return self.one(state, op, Some(*ret));
            }
            (MemberOp::Known(ListedSetOp::One(op)), _) => return self.one(state, op, None),
        }
        Some(state)
    }

    fn observes(&self, op: &MemberOp, ret: Option<&Self::Ret>) -> bool {
        let reads =
            matches!(op, MemberOp::Known(ListedSetOp::List | ListedSetOp::One(SetOp::Contains(_))));
        match ret {
            None => reads,
            Some(ret) => !self.tokens && (reads || *ret == ListedSetRet::One(SetRet::No)),
        }
    }

    fn alike(&self, a: &MemberOp, b: &MemberOp) -> bool {
        a == b
    }

    fn decide<'a>(
        &self,
        (): &(),
        operations: impl ExactSizeIterator<Item = Operation<'a, Self::Op, Self::Ret>> + Clone,
    ) -> Option<Decision> {
        let operations: Vec<_> = operations.collect();
        let exact = if self.tokens { None } else { growing::decide(&operations) };
        exact.or_else(|| lifetimes::refute(&operations))
    }

    fn show(&self, state: &State) -> String {
        const SHOWN: usize = 12;
        let mut first = BTreeSet::new();
        state.cells.try_for_each(&mut |number| {
            first.insert(&self.elements[number as usize]);
            (first.len() < SHOWN).then_some(())
        });
        match state.cells.len() - first.len() {
            0 => format!("{first:?}"),
            more => format!("{first:?} and {more} more"),
        }
    }
}
