//! Mutual exclusion locks, with and without fencing tokens.
//!
//! A hold begins when the holder handles the grant. It ends when the holder sends the release or
//! reaches its own deadline, whichever is first. The history must reflect that: an `Acquire`
//! completes when the grant is handled, and an expired hold is a `Release` at its deadline. A
//! crashed holder leaves a `Release` with an unknown outcome; without one, its hold would never
//! end.

use crate::polynomial::{Span, Values, answer, fences, lock};
use crate::{Decision, Model};
use history::Operation;
use serde::{Deserialize, Serialize};

/// A lock that one owner holds at a time.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Mutex;

/// An operation on a [`Mutex`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum MutexOp {
    /// Acquires the lock for this owner.
    Acquire(u64),
    /// Releases this owner's lock.
    Release(u64),
}

/// The result of an operation on a [`Mutex`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum MutexRet {
    /// The lock was acquired or released.
    Done,
    /// Nothing changed: an acquire found the lock held, or a release came from a non-holder.
    Refused,
}

impl Model for Mutex {
    type Op = MutexOp;
    type Ret = MutexRet;
    type State = Option<u64>;
    type Key = ();

    fn key(&self, _: &MutexOp) {}

    fn initial(&self, (): &()) -> Option<u64> {
        None
    }

    fn step(
        &self,
        holder: &Option<u64>,
        op: &MutexOp,
        ret: Option<&MutexRet>,
    ) -> Option<Option<u64>> {
        use {MutexOp::*, MutexRet::*};
        match (op, ret) {
            (Acquire(owner), None | Some(Done)) => holder.is_none().then_some(Some(*owner)),
            (Acquire(_), Some(Refused)) => holder.is_some().then_some(*holder),
            (Release(owner), None | Some(Done)) => (*holder == Some(*owner)).then_some(None),
            (Release(owner), Some(Refused)) => (*holder != Some(*owner)).then_some(*holder),
        }
    }

    fn observes(&self, _: &MutexOp, ret: Option<&MutexRet>) -> bool {
        ret == Some(&MutexRet::Refused)
    }

    fn alike(&self, a: &MutexOp, b: &MutexOp) -> bool {
        a == b
    }

    fn show(&self, holder: &Option<u64>) -> String {
        match holder {
            None => "free".to_owned(),
            Some(owner) => format!("held by {owner}"),
        }
    }

    /// Decides histories in which no owner's completed operations overlap each other.
    fn decide<'a>(
        &self,
        (): &(),
        operations: impl ExactSizeIterator<Item = Operation<'a, Self::Op, Self::Ret>> + Clone,
    ) -> Option<Decision> {
        use {MutexOp::*, MutexRet::*, lock::Turn};
        let mut owners = Values::with_capacity(0);
        let mut turns = Vec::with_capacity(operations.len());
        for (place, operation) in operations.enumerate() {
            let turn = match (operation.op, answer(&operation)) {
                (Acquire(owner), None | Some(Done)) => Turn::Acquire(owners.number(owner)),
                (Release(owner), None | Some(Done)) => Turn::Release(owners.number(owner)),
                (Acquire(_), Some(Refused)) => Turn::Held,
                (Release(owner), Some(Refused)) => Turn::NotHeldBy(owners.number(owner)),
            };
            turns.push((Span::of(place, &operation)?, turn));
        }
        lock::decide(&turns, owners.len(), |owner| owners.get(owner).to_string())
    }
}

/// A lock that one owner holds at a time, and whose grants have increasing fencing tokens.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct FencedMutex;

/// An operation on a [`FencedMutex`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum FencedOp {
    /// Acquires the lock.
    Acquire {
        /// The requesting owner.
        owner: u64,
    },
    /// Releases the lock.
    Release {
        /// The releasing owner.
        owner: u64,
        /// The fencing token of the hold to release.
        fence: u64,
    },
}

/// The result of an operation on a [`FencedMutex`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum FencedRet {
    /// The lock was acquired, with this fencing token.
    Granted(u64),
    /// The lock was released.
    Released,
    /// Nothing changed: an acquire found the lock held, or a release did not match the current
    /// owner and token.
    Refused,
}

/// The state of a [`FencedMutex`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct FencedState {
    /// The current holder.
    pub owner: Option<u64>,
    /// The token of the last grant, or a lower bound on it if it was not observed.
    pub fence: u64,
    /// Whether that token was observed.
    pub seen: bool,
}

impl FencedState {
    /// Returns `true` if the current hold can be that of `owner` with the token `fence`.
    fn is_held_by(self, owner: u64, fence: u64) -> bool {
        let fits = if self.seen { fence == self.fence } else { fence >= self.fence };
        self.owner == Some(owner) && fits
    }
}

impl Model for FencedMutex {
    type Op = FencedOp;
    type Ret = FencedRet;
    type State = FencedState;
    type Key = ();

    fn key(&self, _: &FencedOp) {}

    fn initial(&self, (): &()) -> FencedState {
        FencedState { owner: None, fence: 0, seen: true }
    }

    fn step(
        &self,
        state: &FencedState,
        op: &FencedOp,
        ret: Option<&FencedRet>,
    ) -> Option<FencedState> {
        use {FencedOp::*, FencedRet::*};
        let granted = |owner, fence, seen| FencedState { owner: Some(owner), fence, seen };
        let free = state.owner.is_none();
        match (*op, ret) {
            (Acquire { owner }, None) => {
                let least = state.fence.checked_add(1)?;
                free.then(|| granted(owner, least, false))
            }
            (Acquire { owner }, Some(&Granted(fence))) => {
                (free && fence > state.fence).then(|| granted(owner, fence, true))
            }
            (Acquire { .. }, Some(Refused)) => (!free).then_some(*state),
            (Release { owner, fence }, None | Some(Released)) => state
                .is_held_by(owner, fence)
                .then_some(FencedState { owner: None, fence, seen: true }),
            (Release { owner, fence }, Some(Refused)) => {
                let other = state.owner != Some(owner) || !state.seen || state.fence != fence;
                other.then_some(*state)
            }
            (Acquire { .. }, Some(Released)) | (Release { .. }, Some(Granted(_))) => None,
        }
    }

    fn observes(&self, _: &FencedOp, ret: Option<&FencedRet>) -> bool {
        ret == Some(&FencedRet::Refused)
    }

    fn alike(&self, a: &FencedOp, b: &FencedOp) -> bool {
        a == b
    }

    fn show(&self, state: &FencedState) -> String {
        let FencedState { owner, fence, seen } = state;
        match (owner, seen) {
            (None, _) => format!("free after fence {fence}"),
            (Some(owner), true) => format!("held by {owner} under fence {fence}"),
            (Some(owner), false) => format!("held by {owner} under a fence of at least {fence}"),
        }
    }

    /// Decides every history, unless refused operations are hard to place.
    fn decide<'a>(
        &self,
        (): &(),
        operations: impl ExactSizeIterator<Item = Operation<'a, Self::Op, Self::Ret>> + Clone,
    ) -> Option<Decision> {
        use {FencedOp::*, FencedRet::*, fences::Turn};
        let mut turns = Vec::with_capacity(operations.len());
        for (place, operation) in operations.enumerate() {
            let turn = match (*operation.op, answer(&operation)) {
                (Acquire { owner }, None) => Turn::Acquire(owner, None),
                (Acquire { owner }, Some(&Granted(fence))) => Turn::Acquire(owner, Some(fence)),
                (Acquire { .. }, Some(Refused)) => Turn::Held,
                (Release { owner, fence }, None | Some(Released)) => Turn::Release(owner, fence),
                (Release { owner, fence }, Some(Refused)) => Turn::NotHeldBy(owner, fence),
                // The search reports a result of the wrong kind.
                _ => return None,
            };
            turns.push((Span::of(place, &operation)?, turn));
        }
        fences::decide(&turns)
    }
}
